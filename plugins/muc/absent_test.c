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

#include "cluster.h"

/* ---- the world ------------------------------------------------------------------------ */

static struct muc_conf conf = { .grace = 60000 };
static struct room room;
static bool is_online;                 /* any account, as far as this node knows */
static mk_usec now;
static int64_t quiet_ms;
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
int64_t __wrap_mk_timer_left(const struct mk_timer *t);
mk_usec __wrap_mk_now_usec(void);
struct mk_arena *__wrap_mk_turn_arena(void);

const void *__wrap_mk_inst_conf(const struct mk_inst *) { return &conf; }
const char *__wrap_mk_domain_type(const struct mk_jid *) { return "people"; }
bool __wrap_mk_cluster_is_open(const struct mk_jid *) { return is_online; }
struct mk_entity *__wrap_mk_entity_find(const struct mk_jid *) { return NULL; }

void __wrap_mk_cluster_ask(struct mk_inst *, const struct mk_cluster_msg *m, int64_t,
	void (*fn)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data), void *data)
{
	assert_string_equal(mk_jid_full(m->about), "bob@example.org");
	assert_true(mk_str_eqz(m->bytes, "room@muc.example.org\nphone"));
	questions++;
	done = fn;
	done_data = data;
}

struct mk_timer *__wrap_mk_timer_start(struct mk_inst *, int64_t delay_ms, mk_timer_fn *fn, void *data)
{
	struct mk_timer *t = mk_alloc(sizeof *t);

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

int64_t __wrap_mk_timer_left(const struct mk_timer *t) { return t->delay_ms; }
mk_usec __wrap_mk_now_usec(void) { return now; }

static struct mk_arena *arena;
struct mk_arena *__wrap_mk_turn_arena(void) { return arena; }

struct room *room_peek(const struct mk_entity *) { return &room; }
struct seat *room_seat(const struct room *r, const struct mk_jid *)
{
	return r->seats_n != 0 ? r->seats[0] : NULL;
}
struct mk_jid *occupant_address(const struct room *r, const struct occupant *)
{
	return mk_jid_ref(r->jid);
}
void watch_left(const struct room *, const struct mk_jid *, const char *,
	enum mk_leave_reason, const struct mk_jid *)
{
}
void room_leave(struct room *, struct seat *) { }
struct mk_stanza *presence_past(const struct mk_jid *address, bool)
{
	return mk_stanza_new(MK_PRESENCE, "unavailable", address, NULL);
}
void replica_client(struct room *, struct occupant *) { }
bool cluster_lacks_node(void) { return false; }
int64_t cluster_quiet_ms(void) { return quiet_ms; }
int64_t recent_settled_id(void) { return 7; }
void recent_send_presence(struct room *, struct seat *s) { shown += !s->is_absent; }

void recent_send_messages(struct room *, struct seat *s)
{
	assert_false(s->is_absent);
	assert_int_equal(s->since, 7);
	heard++;
}

void presence_gone(struct room *r, struct seat *s)
{
	gone++;
	r->seats_n = 0;
	absent_gone(r, s);
}

/* ---- stories -------------------------------------------------------------------------- */

/* Runs the timer that looks, or the one that ends the grace period, whose delay is not in whole seconds.
 * Returns the delay. */
static int64_t time_passes(bool is_over)
{
	int k = timers[1] != NULL && (timers[1]->delay_ms % 1000 != 0) == is_over;
	struct mk_timer t = *timers[k];

	mk_free(timers[k]);
	timers[k] = NULL;
	now += t.delay_ms * 1000;
	t.fn(NULL, t.data);
	return t.delay_ms;
}

static void answer(int err)
{
	struct mk_cluster_reply r = { .err = err };

	done(NULL, &r, 1, done_data);
}

static struct seat *bob_is_in(void)
{
	static struct room_cluster cluster;
	static struct seat seat, *seats[] = { &seat };
	static struct occupant bob;

	questions = heard = gone = shown = 0;
	is_online = false;
	seat = (struct seat){ .occupant = &bob };
	mk_jid_parsez("bob@example.org/phone", &seat.jid);
	room = (struct room){ .seats = seats, .seats_n = 1, .cluster = &cluster };
	mk_jid_parsez("room@muc.example.org", &room.jid);
	return &seat;
}

static struct seat *bob_is_lost(void)
{
	struct seat *bob = bob_is_in();

	absent_look(&room, 0);
	assert_true(bob->is_absent);
	return bob;
}

static void end(struct seat *s)
{
	absence_end(&room);
	assert_true(timers[0] == NULL && timers[1] == NULL);
	mk_jid_unref(&s->jid);
	mk_jid_unref(&room.jid);
}

static void test_who_is_known_late_hears_what_was_said(void **)
{
	struct seat *bob = bob_is_lost();
	int64_t pause;

	pause = time_passes(false);
	time_passes(false);
	assert_int_equal(questions, 0);
	/* It takes as long as it takes, until this node knows who is online on the other one. */
	assert_true(time_passes(false) > pause);
	is_online = true;
	time_passes(false);
	assert_int_equal(questions, 1);
	answer(0);
	assert_false(bob->is_absent);
	assert_int_equal(heard, 1);
	assert_int_equal(shown, 1);
	assert_null(room.absence);
	end(bob);
}

static void test_another_client_of_that_name_is_not_in_the_room(void **)
{
	struct seat *bob = bob_is_lost();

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

static void test_a_client_that_left_unnoticed_is_removed_soon(void **)
{
	struct seat *bob = bob_is_in();

	is_online = true;
	absent_verify(&room);
	answer(0);
	assert_false(bob->is_absent);
	absent_verify(&room);
	answer(-MK_EAGAIN);
	assert_true(bob->is_absent);
	assert_true(time_passes(true) < conf.grace / 10);
	assert_int_equal(gone, 1);
	end(bob);
}

static void test_a_bounce_removes_nobody_just_after_a_node_failure(void **)
{
	struct seat *bob = bob_is_in();

	is_online = true;
	quiet_ms = INT64_MAX;
	assert_false(absent_bounced(&room, bob));
	quiet_ms = 1000;
	assert_true(absent_bounced(&room, bob));
	time_passes(false);
	answer(0);
	assert_int_equal(heard, 1);
	assert_int_equal(gone, 0);
	end(bob);
}

static int begin(void **) { arena = mk_arena_new(); return 0; }
static int finish(void **) { mk_arena_free(&arena); return 0; }

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_who_is_known_late_hears_what_was_said),
		cmocka_unit_test(test_another_client_of_that_name_is_not_in_the_room),
		cmocka_unit_test(test_a_client_that_left_unnoticed_is_removed_soon),
		cmocka_unit_test(test_a_bounce_removes_nobody_just_after_a_node_failure),
	};

	return cmocka_run_group_tests(tests, begin, finish);
}
