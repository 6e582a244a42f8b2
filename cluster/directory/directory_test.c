/*
 * directory/directory_test.c - the table of fingerprints against a plain list, and its readers
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include "cluster/directory/directory.h"
#include "cluster/sim/dice.h"
#include "loop/quiesce.h"

/* Accounts that are neighbours in the same part. */
static uint64_t account_of(unsigned k) { return (uint64_t)k << 40 | k % 3; }

static bool is_same(const struct mk_place *a, const struct mk_place *b)
{
	return a->account == b->account && a->resource == b->resource && a->owner == b->owner;
}

static void assert_same(const struct mk_place *a, const struct mk_place *b)
{
	assert_true(is_same(a, b));
	assert_int_equal(a->priority, b->priority);
	assert_int_equal(a->flags, b->flags);
}

static int index_of(const struct mk_place *all, int n, const struct mk_place *p)
{
	for (int k = 0; k < n; k++)
		if (is_same(&all[k], p))
			return k;
	return -1;
}

static struct mk_place some_place(struct mk_dice *d)
{
	return (struct mk_place){ .account = account_of((unsigned)mk_dice_in(d, 0, 300)),
		.resource = (uint32_t)mk_dice_in(d, 0, 2), .owner = (uint16_t)mk_dice_in(d, 0, 3),
		.priority = (int8_t)mk_dice_in(d, -128, 127), .flags = (uint32_t)mk_dice_in(d, 0, 1) };
}

static void assert_found(const struct mk_directory *t, const struct mk_place *all, int n, uint64_t account)
{
	struct mk_place found[16];
	int got = mk_directory_find(t, account, found, 16), want = 0;

	for (int k = 0; k < n; k++)
		want += all[k].account == account && all[k].owner != 3;        /* owner 3 is hidden */
	assert_int_equal(got, want);
	for (int k = 0; k < got; k++) {
		int at = index_of(all, n, &found[k]);

		assert_true(at >= 0);
		assert_same(&found[k], &all[at]);
	}
}

static void test_it_holds_what_a_list_would_hold(void **)
{
	static struct mk_place all[4000];

	for (uint64_t seed = 0; seed < 20; seed++) {
		struct mk_directory *t = mk_directory_new();
		struct mk_dice d = { seed };
		int n = 0;

		for (uint16_t owner = 0; owner < 3; owner++)
			mk_directory_show(t, owner, true);
		for (int step = 0; step < 6000; step++) {
			struct mk_place p = some_place(&d), was;
			int at = index_of(all, n, &p);

			/* It grows, then shrinks. */
			if (mk_dice_is(&d, step < 4000 ? 70 : 15)) {
				assert_int_equal(mk_directory_put(t, &p, &was), at >= 0);
				if (at >= 0)
					assert_same(&was, &all[at]);
				all[at < 0 ? n++ : at] = p;
			} else {
				assert_int_equal(mk_directory_remove(t, &p, &was), at >= 0);
				if (at >= 0)
					assert_same(&was, &all[at]);
				if (at >= 0)
					all[at] = all[--n];
			}
			assert_int_equal(mk_directory_count(t), n);
			if (step % 16 == 0)
				assert_found(t, all, n, p.account);
		}
		for (unsigned k = 0; k <= 300; k++)
			assert_found(t, all, n, account_of(k));
		mk_directory_free(&t);
	}
}

static uint64_t spread(unsigned k) { return k * UINT64_C(0x9e3779b97f4a7c15) >> 8; }

static bool is_not_of(const struct mk_place *p, void *arg)
{
	return p->owner != *(const uint16_t *)arg;
}

static void test_an_owner_is_hidden_at_once_and_swept_later(void **)
{
	struct mk_directory *t = mk_directory_new();
	struct mk_place found[4];
	uint16_t gone = 1;
	uint32_t part = 0;

	mk_directory_show(t, 0, true);
	mk_directory_show(t, 1, true);
	for (unsigned k = 0; k < 30000; k++) {
		uint64_t account = spread(k);

		mk_directory_put(t, &(struct mk_place){ .account = account, .owner = 0 }, found);
		mk_directory_put(t, &(struct mk_place){ .account = account, .owner = 1 }, found);
	}
	assert_int_equal(mk_directory_find(t, 0, found, 4), 2);
	assert_int_equal(mk_directory_find(t, 0, found, 1), 1);
	mk_directory_show(t, 1, false);
	assert_int_equal(mk_directory_find(t, 0, found, 4), 1);
	assert_int_equal(found[0].owner, 0);
	assert_int_equal(mk_directory_find_hidden(t, 0, found, 4), 1);
	assert_int_equal(found[0].owner, 1);
	assert_int_equal(mk_directory_count(t), 60000);
	while (mk_directory_part(t, &part, is_not_of, &gone))
		;
	assert_int_equal(mk_directory_count(t), 30000);
	mk_directory_show(t, 1, true);
	for (unsigned k = 0; k < 30000; k++)
		assert_int_equal(mk_directory_find(t, spread(k), found, 4), 1);
	mk_directory_free(&t);
}

/* Every second account stays, and must always be found, while its neighbours come and go. */
static struct mk_directory *shared;
static _Atomic bool is_over;

static void *look(void *arg)
{
	struct mk_quiet quiet = { 0 };
	struct mk_dice d = { (uintptr_t)arg };
	uintptr_t missed = 0;

	mk_quiet_join(&quiet, NULL);
	while (!atomic_load(&is_over)) {
		struct mk_place found[8];
		unsigned k = (unsigned)mk_dice_in(&d, 0, 499) * 2;
		int n = mk_directory_find(shared, account_of(k), found, 8);

		missed += n != 1 || found[0].resource != k || found[0].account != account_of(k);
		mk_quiet_pass(&quiet);
	}
	mk_quiet_leave(&quiet);
	return (void *)missed;
}

static void test_a_reader_sees_no_partial_change(void **)
{
	struct mk_dice d = { 1 };
	pthread_t readers[2];
	struct mk_place was;
	void *missed;

	shared = mk_directory_new();
	mk_directory_show(shared, 0, true);
	for (unsigned k = 0; k < 1000; k += 2)
		mk_directory_put(shared, &(struct mk_place){ .account = account_of(k), .resource = k }, &was);
	for (uintptr_t k = 0; k < 2; k++)
		assert_int_equal(pthread_create(&readers[k], NULL, look, (void *)k), 0);
	for (int step = 0; step < 200000; step++) {
		unsigned k = (unsigned)mk_dice_in(&d, 0, 499) * 2 + 1;
		struct mk_place p = { .account = account_of(k), .resource = k };

		/* Waves, so that the part grows and shrinks. */
		if (mk_dice_is(&d, step / 2000 % 2 == 0 ? 90 : 10))
			mk_directory_put(shared, &p, &was);
		else
			mk_directory_remove(shared, &p, &was);
	}
	atomic_store(&is_over, true);
	for (int k = 0; k < 2; k++) {
		pthread_join(readers[k], &missed);
		assert_null(missed);
	}
	mk_quiet_drain();
	mk_directory_free(&shared);
}

/* All parts grow, and fill each other's holes in their slabs. */
static void test_a_reader_finds_a_part_that_is_moved(void **)
{
	pthread_t reader;
	struct mk_place was;
	void *missed;

	shared = mk_directory_new();
	atomic_store(&is_over, false);
	mk_directory_show(shared, 0, true);
	for (unsigned k = 0; k < 1000; k += 2)
		mk_directory_put(shared, &(struct mk_place){ .account = account_of(k), .resource = k }, &was);
	assert_int_equal(pthread_create(&reader, NULL, look, NULL), 0);
	for (unsigned wave = 0; wave < 10; wave++)
		for (unsigned k = 1; k < 30000; k++) {
			struct mk_place p = { .account = spread(k) >> 6 };

			if (wave % 2 == 0)
				assert_false(mk_directory_put(shared, &p, &was));
			else
				assert_true(mk_directory_remove(shared, &p, &was));
		}
	atomic_store(&is_over, true);
	pthread_join(reader, &missed);
	assert_null(missed);
	mk_quiet_drain();
	mk_directory_free(&shared);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_it_holds_what_a_list_would_hold),
		cmocka_unit_test(test_an_owner_is_hidden_at_once_and_swept_later),
		cmocka_unit_test(test_a_reader_sees_no_partial_change),
		cmocka_unit_test(test_a_reader_finds_a_part_that_is_moved),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
