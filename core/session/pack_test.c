/*
 * session/pack_test.c - an entity that was packed and made again is the same one
 *
 * In one process: the entity is packed, ends, and is made again from the bytes. Clients are their
 * own "streams" (test_house.h).
 */
#include "session/pack.h"
#include "session/test_house.h"
#include "base/ban.h"

/* ---- numbers from a seed ------------------------------------------------------------- */

static uint64_t state_of_dice;

static uint32_t dice(uint32_t sides)
{
	state_of_dice = state_of_dice * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	return (uint32_t)(state_of_dice >> 33) % sides;
}

/* ---- a plugin with something to keep --------------------------------------------------- */

struct thing { int64_t n; char *text; struct mk_stanza *stanza; struct mk_session *friend; };
static uint32_t of_entity, of_session, unpacked_slot;
static bool is_busy, is_picky;

static void thing_fini(void *data)
{
	struct thing *t = data;

	mk_free(t->text);
	mk_stanza_unref(&t->stanza);
	mk_session_unref(&t->friend);
}

static int thing_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct thing *t = data;

	mk_assert(i != NULL && e != NULL && (s == NULL || mk_session_entity(s) == e));
	mk_pack_int(p, t->n);
	mk_pack_str(p, mk_strz(t->text));
	mk_pack_stanza(p, t->stanza);
	mk_pack_str(p, t->friend != NULL ? mk_jid_resource(mk_session_jid(t->friend)) : MK_STR_NONE);
	return is_busy ? -MK_EAGAIN : 0;
}

static int thing_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct thing *t = data;
	struct mk_session *friend;
	struct mk_str text;

	mk_assert(i != NULL && t->n == 0 && (s == NULL || mk_session_entity(s) == e));
	if (version != 3)
		return -MK_EVERSION;
	t->n = mk_unpack_int(u, 0, 1000);
	text = mk_unpack_str(u);
	t->text = text.p != NULL ? mk_strndup(text.p, text.n) : NULL;
	t->stanza = mk_unpack_stanza(u);
	text = mk_unpack_str(u);
	friend = text.p != NULL ? mk_entity_session(e, text) : NULL;
	t->friend = friend != NULL ? mk_session_ref(friend) : NULL;
	return is_picky ? -MK_EVERSION : 0;
}

static int load_things(struct mk_module *m)
{
	struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct thing), .fini = thing_fini, .name = "thing", .version = 3,
		.pack = thing_pack, .unpack = thing_unpack };
	const struct mk_slot stays = { .size = sizeof stays, .scope = MK_SLOT_SESSION, .bytes = 8 };
	int r = mk_slot_register(m, &slot, &of_session);

	slot.scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS;
	return r < 0 || (r = mk_slot_register(m, &slot, &of_entity)) < 0 ? r
		: mk_slot_register(m, &stays, &unpacked_slot);
}
PLUGIN(keeper, "keeper", .load = load_things);

static void opened(struct mk_inst *, const struct mk_ev_session *)
{
	note("open");
}
static enum mk_verdict lost(struct mk_inst *, struct mk_ev_session *)
{
	note("lost");
	return MK_NEXT;
}
static void closed(struct mk_inst *, const struct mk_ev_session *)
{
	note("close");
}
static int notes_life(struct mk_inst *i)
{
	int r = mk_on_session_open(i, 300, opened);

	if (r == 0)
		r = mk_on_session_lost(i, 300, MK_M_ALL, lost);
	return r < 0 ? r : mk_on_session_close(i, 300, closed);
}

/* ---- clients that go along --------------------------------------------------------------- */

#define CLIENTS 4
static struct client clients[CLIENTS];
static const char *const resources[CLIENTS] = { "one", "two", "three", "four" };
static bool may_go;

static int client_pack(struct mk_stream *st, struct mk_pack *p)
{
	if (!may_go)
		return -MK_EPERM;
	mk_pack_int(p, client_of(st) - clients);
	return 0;
}

static struct mk_stream *client_unpack(struct mk_session *s, struct mk_unpack *u)
{
	struct client *c = &clients[mk_unpack_int(u, 0, CLIENTS - 1)];

	/* Damaged bytes may name one twice. */
	if (!mk_unpack_ok(u) || c->session != NULL)
		return NULL;
	c->session = mk_session_ref(s);
	c->name = resources[c - clients];
	return (struct mk_stream *)c;
}

static void client_goes_on(struct mk_stream *st) { note("%s", client_of(st)->name); }

static struct mk_transport_ops house_that_moves;

/* ---- there and back ------------------------------------------------------------------------ */

struct trip { struct mk_jid *bare; struct mk_pack *p; int r; };

static void pack_it(void *arg)
{
	struct trip *t = arg;

	t->r = mk_entity_pack(mk_entity_find(t->bare), t->p);
}

static void unpack_it(void *arg)
{
	struct trip *t = arg;
	struct mk_str bytes = { t->p->p, t->p->n };

	mk_assert(mk_packed_home(bytes) == mk_self);
	t->r = mk_entity_unpack(bytes, NULL, 0);
}

/* Whatever the bytes are. */
static void try_it(void *arg)
{
	struct trip *t = arg;

	if (mk_packed_home((struct mk_str){ t->p->p, t->p->n }) == mk_self)
		t->r = mk_entity_unpack((struct mk_str){ t->p->p, t->p->n }, NULL, 0);
}

static void go_on(struct mk_worker *, void *)
{
	mk_entities_go_on();
}

/* Without a word to anybody: its sessions have no slots, streams and hooks any more. */
static void forget_it(void *arg)
{
	struct trip *t = arg;
	struct mk_entity *e = mk_entity_find(t->bare);

	mk_entity_keep(e);
	for (struct mk_session *s = mk_entity_sessions(e), *next; s != NULL; s = next) {
		struct client *c = (struct client *)s->stream;
		next = mk_session_next(s);
		s->stream = NULL;
		if (c != NULL)
			mk_session_unref(&c->session);
		mk_session_close(s, MK_CLOSE_SHUTDOWN, NULL, NULL);
	}
	if (mk_entity_slot_peek(e, of_entity) != NULL)
		mk_entity_slot_clear(e, of_entity);
	mk_entity_unkeep(e);
}

static void fill(struct thing *t, struct mk_entity *e)
{
	t->n = dice(1000);
	t->text = dice(3) != 0 ? mk_strdup("something") : NULL;
	t->stanza = dice(2) != 0 ? stanza("<message from='a@example.org/x' to='b@example.org'>"
		"<body>&lt;hi&gt;</body></message>") : NULL;
	t->friend = dice(2) != 0 ? mk_session_ref(mk_entity_sessions(e)) : NULL;
}

static void furnish(void *arg)
{
	struct trip *t = arg;
	struct mk_entity *e = mk_entity_find(t->bare);

	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s)) {
		mk_session_set_presence(s, dice(2) != 0, (int)dice(256) - 128);
		if (dice(2) != 0)
			mk_session_acks_on(s);
		if (dice(3) != 0)
			fill(mk_session_slot(s, of_session), e);
		mk_session_slot(s, unpacked_slot);
	}
	if (dice(2) != 0)
		fill(mk_entity_slot(e, of_entity), e);
}

static void open_some(struct trip *t)
{
	uint32_t n = 1 + dice(CLIENTS);

	for (uint32_t k = 0; k < n; k++) {
		clients[k] = (struct client){ resources[k], NULL, t->bare, resources[k] };
		bind_begin(&clients[k]);
	}
	at_home(t->bare, furnish, t);
}

static void close_all(struct trip *t)
{
	if (sessions_of(t->bare) >= 0)
		at_home(t->bare, forget_it, t);
	memset(clients, 0, sizeof clients);
	trail_clear();
}

static void test_an_entity_is_the_same_again(void **)
{
	struct trip t = { jid("alice@example.org"), mk_pack_new(true), 0 }, again = t;
	struct mk_inst *i = keeper(notes_life);

	again.p = mk_pack_new(true);
	may_go = true;
	for (unsigned seed = 1; seed <= 200; seed++) {
		state_of_dice = seed;
		open_some(&t);
		at_home(t.bare, pack_it, &t);
		assert_int_equal(t.r, 0);
		at_home(t.bare, forget_it, &t);
		assert_int_equal(sessions_of(t.bare), -1);
		trail_clear();
		at_home(t.bare, unpack_it, &t);
		assert_int_equal(t.r, 0);
		assert_true(trail_is(""));     /* no hook ran                       */
		at_home(t.bare, pack_it, &again);
		assert_int_equal(again.r, 0);
		assert_int_equal(again.p->n, t.p->n);
		assert_memory_equal(again.p->p, t.p->p, t.p->n);
		mk_workers_call(go_on, NULL);
		assert_false(trail_has("lost") || trail_has("close") || trail_is(""));
		close_all(&t);
	}
	stop(i);
	mk_pack_free(&t.p);
	mk_pack_free(&again.p);
	mk_jid_unref(&t.bare);
}

#define BEHIND_ADDRESS (2 + sizeof "alice@example.org" - 1)

static void test_damaged_bytes_end_in_an_error(void **)
{
	struct trip t = { jid("alice@example.org"), mk_pack_new(true), 0 };
	struct mk_inst *i = keeper(notes_life);

	may_go = true;
	for (unsigned seed = 1; seed <= 600; seed++) {
		state_of_dice = seed;
		open_some(&t);
		at_home(t.bare, pack_it, &t);
		close_all(&t);
		if (seed % 2 == 0)
			t.p->n = dice((uint32_t)t.p->n);
		else
			t.p->p[BEHIND_ADDRESS + dice((uint32_t)(t.p->n - BEHIND_ADDRESS))] ^= (char)(1 + dice(255));
		t.r = 1;
		at_home(t.bare, try_it, &t);
		assert_true(seed % 2 != 0 || t.r != 0);
		mk_workers_call(go_on, NULL);
		close_all(&t);
	}
	stop(i);
	mk_pack_free(&t.p);
	mk_jid_unref(&t.bare);
}

/* Its connection stays behind: that is a loss like any other, when all are there. */
static void test_a_client_that_can_not_come_is_lost(void **)
{
	struct trip t = { jid("alice@example.org"), mk_pack_new(true), 0 };
	struct mk_inst *i = keeper(notes_life);

	state_of_dice = 1;
	may_go = false;
	open_some(&t);
	at_home(t.bare, pack_it, &t);
	assert_int_equal(t.r, 0);
	close_all(&t);
	at_home(t.bare, unpack_it, &t);
	assert_true(trail_is(""));
	mk_workers_call(go_on, NULL);
	assert_true(trail_has("lost close"));
	assert_int_equal(sessions_of(t.bare), -1);
	stop(i);
	mk_pack_free(&t.p);
	mk_jid_unref(&t.bare);
}

/* Clients that will be served elsewhere: only those are not told when this process ends. */
static void count_packed(void *arg)
{
	struct trip *t = arg;

	t->r = 0;
	for (struct mk_session *s = mk_entity_sessions(mk_entity_find(t->bare)); s != NULL;
	     s = mk_session_next(s))
		t->r += (s->flags & MK_SES_PACKED) != 0;
}

static void test_who_is_busy_is_asked_again(void **)
{
	struct trip t = { jid("alice@example.org"), mk_pack_new(true), 0 };
	struct mk_inst *i = keeper(notes_life);

	may_go = is_busy = true;
	state_of_dice = 3;
	do {
		close_all(&t);
		open_some(&t);
		at_home(t.bare, pack_it, &t);
	} while (t.r == 0);            /* nobody had a thing                    */
	assert_int_equal(t.r, -MK_EAGAIN);
	assert_int_equal(t.p->n, 0);
	at_home(t.bare, count_packed, &t);
	assert_int_equal(t.r, 0);
	is_busy = false;
	at_home(t.bare, pack_it, &t);
	assert_int_equal(t.r, 0);
	at_home(t.bare, count_packed, &t);
	assert_int_equal(t.r, sessions_of(t.bare));
	/* A plugin that can't read its own ends the session, and nobody else's. */
	close_all(&t);
	is_picky = true;
	at_home(t.bare, unpack_it, &t);
	assert_int_equal(t.r, 0);
	mk_workers_call(go_on, NULL);
	assert_true(trail_has("close"));
	is_picky = false;
	close_all(&t);
	stop(i);
	mk_pack_free(&t.p);
	mk_jid_unref(&t.bare);
}

/* The new program reads its settings anew. */
static void test_an_account_whose_domain_is_gone_does_not_come(void **)
{
	struct trip t = { jid("alice@example.org"), mk_pack_new(true), 0 };
	struct mk_inst *i = keeper(notes_life);

	may_go = true;
	open_some(&t);
	at_home(t.bare, pack_it, &t);
	assert_int_equal(t.r, 0);
	close_all(&t);
	mk_jid_unref(&t.bare);
	t.bare = jid("alice@example.net");
	memcpy(memmem(t.p->p, t.p->n, "example.org", 11), "example.net", 11);
	at_home(t.bare, unpack_it, &t);
	assert_int_equal(t.r, -MK_ENOENT);
	assert_int_equal(sessions_of(t.bare), -1);
	stop(i);
	mk_pack_free(&t.p);
	mk_jid_unref(&t.bare);
}

static int open_house(void **state)
{
	int r = house_open(state);

	house_that_moves = house_transport;
	house_that_moves.pack = client_pack;
	house_that_moves.unpack = client_unpack;
	house_that_moves.go_on = client_goes_on;
	mk_transport = &house_that_moves;
	return r;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_an_entity_is_the_same_again),
		cmocka_unit_test(test_damaged_bytes_end_in_an_error),
		cmocka_unit_test(test_a_client_that_can_not_come_is_lost),
		cmocka_unit_test(test_who_is_busy_is_asked_again),
		cmocka_unit_test(test_an_account_whose_domain_is_gone_does_not_come),
	};
	return cmocka_run_group_tests(tests, open_house, house_close_all);
}
