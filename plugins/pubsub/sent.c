/*
 * pubsub/sent.c - see sent.h
 *
 * The worker's table (mk_reconcile_note_sent) has the last version of each item that a session has got. It
 * stays in this process. So each session also lists its notes of the last seconds, which are those that
 * catching up asks for when a node is lost. The list goes along in a failover, a drain or an upgrade, and
 * is entered into the table there. It is freed when its last note expires, so an idle session has none.
 *
 * An event is noted when it leaves the backlog, because a replica has the queue of sm, but not the backlog.
 */
#include "sent.h"

#include <meerkat/cache.h>
#include <meerkat/compact.h>
#include <meerkat/hash.h>
#include <meerkat/reconcile.h>

#include "pubsub.h"

#define CATCH_UP "catch-up-"           /* begins the id of such an event        */
#define IN_FLIGHT_MS 2000              /* an equal event that is made later is a new publication */
enum { NOTES_MAX = 4096 };             /* then the older half is dropped        */
enum { RETRACTED = 1 };                /* a version                             */

/* A login leaves one for each last item of each contact. */
struct note {
	uint64_t key;
	uint32_t version;
	uint32_t at_ms : 31;           /* wraps after 24 days                   */
	uint32_t is_catch_up : 1;      /* and its original has not come         */
};
struct notes {
	struct note *v;                /* oldest first                          */
	uint32_t n, room;
	struct mk_timer *timer;
	bool is_unpacked;              /* the worker's table lacks them         */
};
static uint32_t slot;

/* ---- keys and versions, which are the same on every node ------------------------------------- */

static uint64_t add_field(uint64_t hash, const char *text)
{
	return mk_fnv64(mk_fnv64_step(hash, 0x100), mk_strz(text));
}

/* item NULL: the node as a whole, whose version is that of its last purge. */
static uint64_t key_of_names(const struct mk_session *s, const struct mk_jid *from, const char *node,
	const char *item)
{
	uint64_t hash = mk_fnv64_step(MK_FNV64_INIT, (uint64_t)mk_session_since_ms(s));

	hash = add_field(add_field(hash, mk_jid_full(mk_session_jid(s))), mk_jid_full(from));
	hash = add_field(hash, node);
	return item != NULL ? add_field(hash, item) : hash;
}

static uint64_t key_of(const struct mk_session *s, const struct mk_jid *from, const struct mk_elem *what,
	const struct mk_elem *item)
{
	return key_of_names(s, from, mk_elem_attr(what, "node"),
		item != NULL ? mk_elem_attr(item, "id") : NULL);
}

static bool is_catch_up(const struct mk_stanza *event)
{
	const char *id = mk_stanza_id(event);

	return id != NULL && strncmp(id, CATCH_UP, strlen(CATCH_UP)) == 0;
}

/* e is an <item/> or a <retract/> of the event, or NULL for a purge, which is known by the event's id. */
static uint32_t version_of(const struct mk_stanza *event, const struct mk_elem *e)
{
	const struct mk_elem *payload = e != NULL ? mk_elem_first(e) : NULL;
	const char *id = mk_stanza_id(event);

	if (e == NULL)
		return mk_fnv32(MK_FNV32_INIT, mk_strz(is_catch_up(event) ? id + strlen(CATCH_UP) : id));
	if (mk_elem_is(e, "retract", NULL))
		return RETRACTED;
	return payload != NULL ? mk_fnv32(MK_FNV32_INIT, mk_elem_write(mk_turn_arena(), payload)) : 0;
}

const struct mk_elem *sent_content_of(const struct mk_stanza *message)
{
	const struct mk_elem *event = mk_stanza_child(message, "event", NS_EVENT);

	return event != NULL ? mk_elem_first(event) : NULL;
}

static bool is_purged_since(const struct mk_session *s, uint64_t key, uint64_t node_key)
{
	const struct notes *l = mk_session_slot_peek(s, slot);

	for (uint32_t k = l != NULL ? l->n : 0; k-- > 0 && l->v[k].key != key;)
		if (l->v[k].key == node_key)
			return true;
	return false;
}

bool sent_has(const struct mk_session *s, const struct mk_stanza *event)
{
	const struct mk_elem *what = sent_content_of(event), *item = mk_elem_first(what);
	const struct mk_jid *from = mk_stanza_from(event);
	uint64_t key = key_of(s, from, what, item);

	return mk_reconcile_was_sent(key, version_of(event, item)) &&
	       !is_purged_since(s, key, key_of(s, from, what, NULL));
}

void sent_mark_catch_up(struct mk_stanza *event)
{
	mk_stanza_set_id(event, mk_arena_printf(mk_stanza_arena(event), CATCH_UP "%s", mk_stanza_id(event)));
}

/* ---- the list of a session ------------------------------------------------------------------- */

/* The node that takes over may look further back than this one would, as after a short pause of its own. */
static int64_t lifetime_ms(void) { return 4 * mk_cluster_detection_ms(); }

static uint32_t now_ms(void) { return (uint32_t)(mk_now_usec() / 1000); }

static int64_t age_of(const struct note *n, uint32_t now) { return (now - n->at_ms) & INT32_MAX; }

static void drop_oldest(struct notes *l, uint32_t n)
{
	l->n -= n;
	if (n != 0)
		memmove(l->v, l->v + n, l->n * sizeof *l->v);
}

static void append(struct notes *l, struct note n)
{
	if (l->n == NOTES_MAX)
		drop_oldest(l, NOTES_MAX / 2);
	if (l->n == l->room) {
		l->room += l->room / 8 + 8;
		l->v = mk_realloc(l->v, l->room * sizeof *l->v);
	}
	n.at_ms = now_ms() & INT32_MAX;
	l->v[l->n++] = n;
}

static void on_timer(struct mk_inst *i, void *session)
{
	struct notes *l = mk_session_slot(session, slot);
	const int64_t lifetime = lifetime_ms();
	const uint32_t now = now_ms();
	uint32_t expired = 0;

	l->timer = NULL;
	for (uint32_t k = 0; l->is_unpacked && k < l->n; k++)
		mk_reconcile_note_sent(l->v[k].key, l->v[k].version);
	l->is_unpacked = false;
	while (expired < l->n && age_of(&l->v[expired], now) >= lifetime)
		expired++;
	drop_oldest(l, expired);
	if (l->n == 0) {
		mk_session_slot_clear(session, slot);
		return;
	}
	/* A session that keeps getting events must not keep the room that its login needed. */
	l->room = l->n;
	l->v = mk_realloc(l->v, l->room * sizeof *l->v);
	l->timer = mk_timer_start(i, lifetime, on_timer, session);
}

static void add_note(struct mk_inst *i, struct mk_session *s, struct note n)
{
	struct notes *l = mk_session_slot(s, slot);

	mk_reconcile_note_sent(n.key, n.version);
	append(l, n);
	if (l->timer == NULL)
		l->timer = mk_timer_start(i, lifetime_ms(), on_timer, s);
}

/* ---- events on their way to the client ------------------------------------------------------- */

/* True, once, if catching up has sent an event with that key since this one was made. */
static bool take_catch_up(const struct mk_ev_stanza *ev, uint64_t key)
{
	struct notes *l = mk_session_slot_peek(ev->session, slot);
	int64_t age_ms = mk_wall_ms() - mk_stanza_time(ev->stanza);
	const int64_t max_age_ms = (age_ms > 0 ? age_ms : 0) + IN_FLIGHT_MS;
	const uint32_t now = now_ms();

	for (uint32_t k = l != NULL ? l->n : 0; k-- > 0 && age_of(&l->v[k], now) < max_age_ms;) {
		bool was_catch_up = l->v[k].is_catch_up;

		if (l->v[k].key != key)
			continue;
		l->v[k].is_catch_up = false;
		return was_catch_up;
	}
	return false;
}

/* e: as for version_of. False: the event has nothing else, and is a repeat. */
static bool note_part(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_elem *what,
	const struct mk_elem *e)
{
	const struct note n = { .key = key_of(ev->session, ev->from, what, e),
		.version = version_of(ev->stanza, e), .is_catch_up = is_catch_up(ev->stanza) };

	if (e == mk_elem_first(what) && (e == NULL || mk_elem_next(e) == NULL) &&
	    mk_reconcile_was_sent(n.key, n.version) && (n.is_catch_up || take_catch_up(ev, n.key)) &&
	    sent_has(ev->session, ev->stanza))
		return false;
	add_note(i, ev->session, n);
	return true;
}

static enum mk_verdict note_event(struct mk_inst *i, struct mk_ev_stanza *ev, const struct mk_elem *what)
{
	if (what == NULL || mk_elem_attr(what, "node") == NULL)
		return MK_NEXT;
	if (mk_elem_is(what, "purge", NULL))
		return note_part(i, ev, what, NULL) ? MK_NEXT : MK_DROP;
	for (const struct mk_elem *e = mk_elem_first(what); e != NULL; e = mk_elem_next(e))
		if (mk_elem_attr(e, "id") != NULL && !note_part(i, ev, what, e))
			return MK_DROP;
	return MK_NEXT;
}

/*
 * Each of an account's contacts gets the same last item, which comes as text. So that it is parsed only once,
 * a cache has what a note needs, by the hash of that text.
 */
#define CACHE "events"
enum { CACHE_BYTES = 1 << 20, CACHE_MS = 600000 };
struct parsed { uint32_t version; const char *item; char node[]; };

static void remember(struct mk_inst *i, struct mk_str key, const struct mk_stanza *event)
{
	const struct mk_elem *what = sent_content_of(event), *e = what != NULL ? mk_elem_first(what) : NULL;
	struct mk_str node, item;
	struct parsed *p;

	if (e == NULL || mk_elem_next(e) != NULL || !mk_elem_is(what, "items", NULL))
		return;
	node = mk_strz(mk_elem_attr(what, "node"));
	item = mk_strz(mk_elem_attr(e, "id"));
	if (node.n == 0 || item.n == 0)
		return;
	p = mk_alloc(sizeof *p + node.n + item.n + 2);
	p->version = version_of(event, e);
	memcpy(p->node, node.p, node.n);
	p->item = memcpy(p->node + node.n + 1, item.p, item.n);
	if (!mk_cache_put(i, CACHE, key, p, sizeof *p + node.n + item.n, mk_cache_ticket(i, CACHE, key)))
		mk_free(p);
}

/* False if the event is not in the cache, or may be a repeat. */
static bool note_remembered(struct mk_inst *i, struct mk_str key, const struct mk_ev_stanza *ev)
{
	const struct parsed *p;
	struct note n;
	void *found;

	if (!mk_cache_get(i, CACHE, key, &found))
		return false;
	p = found;
	n = (struct note){ .key = key_of_names(ev->session, ev->from, p->node, p->item),
		.version = p->version };
	if (mk_reconcile_was_sent(n.key, n.version))
		return false;
	add_note(i, ev->session, n);
	return true;
}

/* A last item is compact, and must not keep a tree until the client acknowledges it. Hence the clone. */
static enum mk_verdict on_out(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	uint64_t hash = 0;
	const struct mk_str key = { (const char *)&hash, sizeof hash };
	struct mk_stanza *clone;
	enum mk_verdict v;

	if (ev->from == NULL || !mk_jid_is_bare(ev->from))
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_HEADLINE && !is_catch_up(ev->stanza))
		hash = mk_hash_str(mk_stanza_write(mk_turn_arena(), ev->stanza));
	if (hash != 0 && note_remembered(i, key, ev))
		return MK_NEXT;
	clone = mk_stanza_clone(ev->stanza);
	if (hash != 0)
		remember(i, key, clone);
	v = note_event(i, ev, sent_content_of(clone));
	mk_stanza_unref(&clone);
	return v;
}

/* ---- to another process ---------------------------------------------------------------------- */

static int notes_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct notes *l = data;

	mk_pack_int(p, l->n);
	for (const struct note *n = l->v; n < l->v + l->n; n++) {
		mk_pack_int(p, (int64_t)n->key);
		mk_pack_int(p, n->version);
	}
	return 0;
}

static int notes_unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct notes *l = data;

	for (uint32_t left = mk_unpack_count(u); left > 0; left--) {
		struct note n = { .key = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX) };

		n.version = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
		append(l, n);
	}
	/* In an upgrade, the table takes notes only once this process serves. */
	l->is_unpacked = true;
	l->timer = mk_timer_start(i, 1, on_timer, s);
	return 0;
}

static void notes_fini(void *data)
{
	struct notes *l = data;

	mk_timer_stop(&l->timer);
	mk_free(l->v);
}

int sent_load(struct mk_module *m)
{
	static const struct mk_slot notes = { .size = sizeof notes, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct notes), .fini = notes_fini, .name = "sent", .version = 1,
		.pack = notes_pack, .unpack = notes_unpack };

	return mk_slot_register(m, &notes, &slot);
}

int sent_start(struct mk_inst *i)
{
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = CACHE,
		.max_bytes = CACHE_BYTES, .max_age_ms = CACHE_MS, .free = mk_free };
	int r;

	if (!mk_reconcile_is_active())
		return 0;
	r = mk_cache_add(i, &cache);
	/* Before that of sm: handlers of equal priority run in the order of their plugins' names. */
	return r < 0 ? r : mk_on_stanza_out(i, MK_PRIO_LAST, MK_M_MESSAGE, on_out);
}
