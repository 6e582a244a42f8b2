/*
 * stream/share_test.c - the parts in which a stream's input is handled
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <semaphore.h>
#include "loop/cause.h"
#include "stream/stream.h"

#define TURN_STANZAS 20
#define COSTLY_USEC 60                 /* more than a part may take         */

/* A stream with input. Each stanza is read, and routed by a task. */
static struct {
	struct mk_share share;
	mk_usec to_read, to_route;
	unsigned left, parts;
	unsigned longest_measured;     /* the first two parts are not           */
	sem_t is_through;
} s;

static void spend(mk_usec usec)
{
	for (mk_usec until = mk_now_usec() + usec; usec != 0 && mk_now_usec() < until;)
		;
}

static void route(struct mk_task *t)
{
	spend(s.to_route);
	mk_free(t);
}

static void read_part(struct mk_share *share)
{
	unsigned n = 0;

	do {
		struct mk_task *t = mk_alloc(sizeof *t);
		t->run = route;
		spend(s.to_read);
		mk_worker_run(t);
		n++;
	} while (--s.left > 0 && !mk_share_is_used(share, 0, MK_STANZA_COST));
	if (++s.parts > 2 && n > s.longest_measured)
		s.longest_measured = n;
	if (s.left > 0)
		mk_share_wait(share, 0, read_part);
	else
		sem_post(&s.is_through);
}

static void begin(struct mk_worker *, void *)
{
	read_part(&s.share);
}

static void worker_fini(struct mk_worker *)
{
	mk_shares_worker_fini();
}

static void run(unsigned stanzas, mk_usec to_read, mk_usec to_route)
{
	memset(&s, 0, sizeof s);
	s.left = stanzas;
	s.to_read = to_read;
	s.to_route = to_route;
	sem_init(&s.is_through, 0, 0);
	assert_int_equal(mk_workers_start(1, NULL, worker_fini), 0);
	mk_workers_call(begin, NULL);
	while (sem_wait(&s.is_through) != 0)
		;
	mk_workers_stop();
	sem_destroy(&s.is_through);
}

static void test_a_few_are_one_part(void **)
{
	run(16, COSTLY_USEC, COSTLY_USEC);
	assert_int_equal(s.parts, 1);
}

static void test_stanzas_that_are_costly_to_read(void **)
{
	run(100, COSTLY_USEC, 0);
	assert_int_equal(s.longest_measured, 1);
}

static void test_stanzas_that_are_costly_to_route(void **)
{
	run(100, 0, COSTLY_USEC);
	assert_int_equal(s.longest_measured, 1);
}

/* Of so many parts, some are not interrupted. */
static void test_cheap_ones_stay_together_within_the_limit(void **)
{
	run(20000, 0, 0);
	assert_in_range(s.longest_measured, 2, TURN_STANZAS);
}

/* ---- the streams of one account --------------------------------------------------- */

enum { ACCOUNT = 7, STREAMS = 5, STANZAS = 400 };
static struct {
	struct mk_share shares[STREAMS];
	unsigned left[STREAMS], parts, pending, most_pending;
	uint64_t last_turn;
	bool leaves_work;              /* each stanza does, until the test ends it */
	struct mk_task finish;
} a;

/* Ends one piece of work in each turn, which is slower than the streams bring it. */
static void finish_one(struct mk_task *t)
{
	mk_cause_remove(ACCOUNT, MK_PENDING_JOB);
	if (--a.pending > 0)
		mk_worker_at_turn_end(t);
}

static void read_for_account(struct mk_share *share)
{
	unsigned *left = &a.left[share - a.shares];

	assert_true(a.parts++ == 0 || mk_self->turns > a.last_turn);
	a.last_turn = mk_self->turns;
	do {
		if (a.leaves_work) {
			mk_cause_add(ACCOUNT, MK_PENDING_JOB);
			a.most_pending = ++a.pending > a.most_pending ? a.pending : a.most_pending;
			mk_worker_at_turn_end(&a.finish);
		}
	} while (--*left > 0 && !mk_share_is_used(share, ACCOUNT, MK_STANZA_COST));
	if (*left > 0)
		mk_share_wait(share, ACCOUNT, read_for_account);
	else
		sem_post(&s.is_through);
}

static void begin_account(struct mk_worker *, void *)
{
	for (int k = 0; k < STREAMS; k++) {
		a.left[k] = STANZAS;
		mk_share_wait(&a.shares[k], ACCOUNT, read_for_account);
	}
}

static void run_account(bool leaves_work)
{
	memset(&a, 0, sizeof a);
	a.leaves_work = leaves_work;
	a.finish.run = finish_one;
	sem_init(&s.is_through, 0, 0);
	assert_int_equal(mk_workers_start(1, NULL, worker_fini), 0);
	mk_workers_call(begin_account, NULL);
	for (int k = 0; k < STREAMS; k++)
		while (sem_wait(&s.is_through) != 0)
			;
	mk_workers_stop();
	sem_destroy(&s.is_through);
}

static void test_an_account_gets_one_part_per_turn(void **)
{
	run_account(false);
	assert_true(a.parts >= STREAMS * STANZAS / TURN_STANZAS);
}

static void test_pending_work_stays_within_the_window(void **)
{
	run_account(true);
	assert_in_range(a.most_pending, 1, 2 * MK_WINDOW_ALONE);       /* a stalled test widens it */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_few_are_one_part),
		cmocka_unit_test(test_stanzas_that_are_costly_to_read),
		cmocka_unit_test(test_stanzas_that_are_costly_to_route),
		cmocka_unit_test(test_cheap_ones_stay_together_within_the_limit),
		cmocka_unit_test(test_an_account_gets_one_part_per_turn),
		cmocka_unit_test(test_pending_work_stays_within_the_window),
	};

	mk_limits_set(&(struct mk_config_limits){ .turn_stanzas = TURN_STANZAS, .hash_rate = 1 });
	return cmocka_run_group_tests(tests, NULL, NULL);
}
