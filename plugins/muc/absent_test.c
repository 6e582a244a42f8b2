/*
 * absent_test.c - who is absent from a room, and who is back
 *
 * A room made by hand. Its timers and questions end when the test says so.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <cmocka.h>

#include "room.h"

/* ---- the world ------------------------------------------------------------------------ */

static struct muc_conf conf = { .grace = 60000 };
static struct room room;
static bool is_online;                 /* any account, as far as this node knows */
static int questions, heard, gone, shown;
static void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data);
static void *done_data;
struct mk_timer { int64_t delay_ms; mk_timer_fn *fn; void *data; };
static struct mk_timer *timers[2];

const void *__wrap_mk_inst_conf(const struct mk_inst *i);
const char *__wrap_mk_domain_type(const struct mk_jid *j);
bool __wrap_mk_cluster_is_open(const struct mk_jid *bare);
struct mk_entity *__wrap_mk_entity_find(const struct mk_jid *bare);
void __wrap_mk_cluster_ask(struct mk_inst *i, const struct mk_cluster_msg *m, int64_t limit_ms,
	void (*fn)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data), void *data);
struct mk_timer *__wrap_mk_timer_start(struct mk_inst *i, int64_t delay_ms, mk_timer_fn *fn, void *data);
void __wrap_mk_timer_stop(struct mk_timer **t);
struct mk_arena *__wrap_mk_turn_arena(void);

const void *__wrap_mk_inst_conf(const struct mk_inst *i) { (void)i; return &conf; }
const char *__wrap_mk_domain_type(const struct mk_jid *j) { (void)j; return "people"; }
bool __wrap_mk_cluster_is_open(const struct mk_jid *bare) { (void)bare; return is_online; }
struct mk_entity *__wrap_mk_entity_find(const struct mk_jid *bare) { (void)bare; return NULL; }

void __wrap_mk_cluster_ask(struct mk_inst *i, const struct mk_cluster_msg *m, int64_t limit_ms,
	void (*fn)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data), void *data)
{
	(void)i, (void)limit_ms;
	assert_string_equal(mk_jid_full(m->about), "bob@example.org");
	assert_true(mk_str_eqz(m->bytes, "room@muc.example.org\nphone"));
	questions++;
	done = fn;
	done_data = data;
}

struct mk_timer *__wrap_mk_timer_start(struct mk_inst *i, int64_t delay_ms, mk_timer_fn *fn, void *data)
{
	struct mk_timer *t = mk_alloc(sizeof *t);

	(void)i;
	*t = (struct mk_timer){ delay_ms, fn, data };
	for (int k = 0; k < 2; k++)
		if (timers[k] == NULL)
			return timers[k] = t;
	fail();
	return NULL;
}

void __wrap_mk_timer_stop(struct mk_timer **t)
{
	for (int k = 0; k < 2; k++)
		if (*t != NULL && timers[k] == *t) {
			mk_free(timers[k]);
			timers[k] = NULL;
		}
	*t = NULL;
}

static struct mk_arena *arena;
struct mk_arena *__wrap_mk_turn_arena(void) { return arena; }

struct room *room_peek(const struct mk_entity *e) { (void)e; return &room; }
struct seat *room_seat(const struct room *r, const struct mk_jid *full)
{
	(void)full;
	return r->seats_n != 0 ? r->seats[0] : NULL;
}
struct occupant *room_occupant(const struct room *r, struct mk_str nick)
{
	(void)r, (void)nick;
	return NULL;
}
bool room_shows_jids(const struct room *r, const struct occupant *to) { (void)r, (void)to; return false; }
struct mk_jid *occupant_address(const struct room *r, const struct occupant *o)
{
	(void)o;
	return mk_jid_ref(r->jid);
}
void watch_left(const struct room *r, const struct mk_jid *client, const char *nick,
	enum mk_leave_reason reason, const struct mk_jid *actor)
{
	(void)r, (void)client, (void)nick, (void)reason, (void)actor;
}
void room_leave(struct room *r, struct seat *s) { (void)r, (void)s; }
bool presence_is_visible(const struct room *r, enum role role) { (void)r, (void)role; return true; }
void presence_own(struct room *r, const struct seat *s, const struct entry *e) { (void)r, (void)s, (void)e; }
struct mk_stanza *presence_shown(struct room *r, struct occupant *o, bool with_jid)
{
	(void)r, (void)o, (void)with_jid;
	return NULL;
}
struct mk_stanza *presence_past(const struct mk_jid *address, const char *now, bool is_own)
{
	(void)now, (void)is_own;
	return mk_stanza_new(MK_PRESENCE, "unavailable", address, NULL);
}
void seat_send(const struct seat *to, struct mk_stanza *s) { (void)s; shown += !to->is_absent; }
int64_t history_settled(const struct room *r) { (void)r; return 7; }

void history_send_after(struct room *r, struct seat *s, int64_t id)
{
	(void)r;
	assert_false(s->is_absent);
	assert_int_equal(id, 7);
	heard++;
}

void presence_gone(struct room *r, struct seat *s)
{
	gone++;
	r->seats_n = 0;
	absent_gone(r, s);
}

/* ---- stories -------------------------------------------------------------------------- */

/* The timer that looks, or that ends it; how long it was to wait. */
static int64_t time_passes(bool is_over)
{
	int k = timers[1] != NULL && (timers[1]->delay_ms == conf.grace) == is_over;
	struct mk_timer t = *timers[k];

	mk_free(timers[k]);
	timers[k] = NULL;
	t.fn(NULL, t.data);
	return t.delay_ms;
}

static void answer(int err)
{
	struct mk_cluster_reply r = { .err = err };

	done(NULL, &r, 1, done_data);
}

static struct seat *bob_is_lost(void)
{
	static struct seat seat, *seats[] = { &seat };
	static struct occupant bob;

	questions = heard = gone = shown = 0;
	is_online = false;
	seat = (struct seat){ .occupant = &bob };
	mk_jid_parsez("bob@example.org/phone", &seat.jid);
	room = (struct room){ .seats = seats, .seats_n = 1 };
	mk_jid_parsez("room@muc.example.org", &room.jid);
	absent_look(&room, 0);
	assert_true(seat.is_absent);
	return &seat;
}

static void end(struct seat *s)
{
	absence_end(&room);
	assert_true(timers[0] == NULL && timers[1] == NULL);
	mk_jid_unref(&s->jid);
	mk_jid_unref(&room.jid);
}

static void test_who_is_known_late_hears_what_was_said(void **state)
{
	struct seat *bob = bob_is_lost();
	int64_t pause;

	(void)state;
	pause = time_passes(false);
	assert_int_equal(questions, 0);
	/* It takes as long as it takes, until this node knows who is online on the other one. */
	assert_true(time_passes(false) > pause);
	is_online = true;
	time_passes(false);
	assert_int_equal(questions, 1);
	answer(0);
	assert_false(bob->is_absent);
	assert_int_equal(heard, 1);
	assert_null(room.absence);
	end(bob);
}

static void test_another_client_of_that_name_is_not_in_the_room(void **state)
{
	struct seat *bob = bob_is_lost();

	(void)state;
	is_online = true;
	for (int k = 1; k <= 3; k++) {
		time_passes(false);
		assert_int_equal(questions, k);
		answer(-MK_EAGAIN);
		assert_true(bob->is_absent);
	}
	is_online = false;
	time_passes(true);
	assert_int_equal(gone, 1);
	assert_int_equal(heard, 0);
	end(bob);
}

static void test_who_comes_back_sees_who_has_left(void **state)
{
	struct seat *bob = bob_is_lost();
	struct occupant *other = mk_alloc(sizeof *other + 6);

	(void)state;
	memcpy(other->nick, "alice", 6);
	absent_missed(&room, other);
	absent_missed(&room, other);
	mk_free(other);
	is_online = true;
	time_passes(false);
	answer(0);
	assert_int_equal(shown, 1);
	end(bob);
}

static int begin(void **state) { (void)state; arena = mk_arena_new(); return 0; }
static int finish(void **state) { (void)state; mk_arena_free(&arena); return 0; }

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_who_is_known_late_hears_what_was_said),
		cmocka_unit_test(test_another_client_of_that_name_is_not_in_the_room),
		cmocka_unit_test(test_who_comes_back_sees_who_has_left),
	};

	return cmocka_run_group_tests(tests, begin, finish);
}
