/*
 * store/writers_test.c - write-behind through several connections, with a backend that checks the order
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>
#include <meerkat/tombstone.h>

#include "base/log.h"
#include "base/thread.h"
#include "store/call_size.h"
#include "store/inner.h"
#include "store/tombstone.h"

#define ROWS 6000
#define OWNERS 100
#define NONE (-1)

/* ---- tables -------------------------------------------------------------------------------- */

enum { USER = 1, ID, NUMBER, PEER, TEXT, COLUMNS };
static const struct mk_column columns[] = { { "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION }, { "id", MK_INT, MK_COL_SORT }, { "number", MK_INT, 0 },
	{ "peer", MK_TEXT, 0 }, { "text", MK_TEXT, MK_COL_NULL }, { 0 } };

static bool link_key(const struct mk_value *row, struct mk_value *key)
{
	key[0] = row[0];
	key[USER] = row[PEER];
	key[ID] = row[ID];
	return row[TEXT].type == 0;
}

static bool link_back(const struct mk_value *row, struct mk_value *key)
{
	return !link_key(row, key);
}
static void link_take(struct mk_value *row, const struct mk_value *held)
{
	row[TEXT] = held[TEXT];
}

static const struct mk_table_link box_link = { sizeof box_link, link_key, link_back, link_take };
static const struct mk_table boxes = { .size = sizeof boxes,
	.version = 1,
	.name = "boxes",
	.columns = columns,
	.flags = MK_TABLE_OWNED,
	.link = &box_link,
	.traits = MK_TRAIT_INDEPENDENT_OWNERS };
static const struct mk_table plain = { .size = sizeof plain,
	.version = 1,
	.name = "plain",
	.columns = columns,
	.flags = MK_TABLE_OWNED };

/* ---- a backend ----------------------------------------------------------------------------- */

/* Rows are numbered in the order in which they are appended. */
static struct state {
	int appended, last_of[OWNERS], last_tombstone;
	struct {
		int after[3]; /* rows that must not be durable later   */
		bool follows_all;
		unsigned call, writes;
	} row[ROWS];
	/* under the lock */
	unsigned calls, inside, most_inside, conns, most_conns, overtakers, copies, wrong_copies;
	unsigned together; /* calls wait until so many have met     */
	unsigned failing;  /* the call with this number fails       */
	unsigned timely;   /* calls with more rows time out; 0: none */
	bool is_blocked;
	int first_missing;
} db;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;

struct mk_backend_db {
	int unused;
};
struct mk_backend_conn {
	int unused;
};

static int fake_open(struct mk_inst *, const void *, const struct mk_table *const *, bool, struct mk_diag *,
	struct mk_backend_db **out)
{
	*out = mk_alloc(sizeof **out);
	return 0;
}

static void fake_close(struct mk_backend_db *x)
{
	mk_free(x);
}

static int fake_conn_open(struct mk_backend_db *, struct mk_backend_conn **out)
{
	*out = mk_alloc(sizeof **out);
	pthread_mutex_lock(&lock);
	if (++db.conns > db.most_conns)
		db.most_conns = db.conns;
	pthread_mutex_unlock(&lock);
	return 0;
}

static void fake_conn_close(struct mk_backend_conn *c)
{
	pthread_mutex_lock(&lock);
	db.conns--;
	pthread_mutex_unlock(&lock);
	mk_free(c);
}

static int number_of(const struct mk_write *w)
{
	return (int)w->row[w->table == &mk_tombstone_table ? 1 : NUMBER].as.i;
}

static bool is_safe(int number, unsigned call)
{
	return number == NONE || db.row[number].writes != 0 || db.row[number].call == call;
}

/* As if this call were the first of the running ones to commit. */
static void check_order(const struct mk_write *w, uint32_t n, unsigned call)
{
	int first_missing = db.first_missing;

	for (uint32_t k = 0; k < n; k++) {
		int number = number_of(&w[k]);
		const int *after = db.row[number].after;
		bool has_copy = after[2] != NONE && w[k].row[TEXT].type != 0;

		while (first_missing < number && is_safe(first_missing, call))
			first_missing++;
		db.overtakers += !is_safe(after[0], call) || !is_safe(after[1], call) ||
			(!has_copy && !is_safe(after[2], call)) ||
			(db.row[number].follows_all && first_missing < number);
		db.copies += has_copy;
		db.wrong_copies += has_copy && !mk_values_equal(&w[k].row[TEXT], &w[k].row[PEER], 1);
		db.row[number].call = call;
	}
}

/* Under the lock. */
static void stay_inside(void)
{
	mk_usec until = mk_now_usec() + 20 * INT64_C(1000000);

	if (++db.inside > db.most_inside)
		db.most_inside = db.inside;
	pthread_cond_broadcast(&changed);
	while ((db.most_inside < db.together || db.is_blocked) && mk_cond_wait(&changed, &lock, until))
		;
	db.inside--;
}

static enum mk_store_status fake_append(struct mk_backend_conn *, const struct mk_write *w, uint32_t n)
{
	if (db.timely != 0 && n > db.timely) {
		usleep(110 * 1000);
		return MK_STORE_RETRY;
	}
	pthread_mutex_lock(&lock);
	unsigned call = ++db.calls;
	check_order(w, n, call);
	stay_inside();
	for (uint32_t k = 0; k < n && call != db.failing; k++)
		db.row[number_of(&w[k])].writes++;
	while (db.first_missing < ROWS && db.row[db.first_missing].writes != 0)
		db.first_missing++;
	pthread_mutex_unlock(&lock);
	return call != db.failing ? MK_STORE_OK : MK_STORE_RETRY;
}

static enum mk_store_status fake_get(struct mk_backend_conn *, const struct mk_table *,
	const struct mk_value *key, struct mk_arena *, struct mk_row *)
{
	pthread_mutex_lock(&lock);
	if (key[ID].as.i != 0)
		stay_inside();
	pthread_mutex_unlock(&lock);
	return MK_STORE_NOTFOUND;
}

static const struct mk_backend backend = { .size = sizeof backend,
	.caps = MK_CAP_RANGE | MK_CAP_SHARED | MK_CAP_PARALLEL_APPEND,
	.db_open = fake_open,
	.db_close = fake_close,
	.conn_open = fake_conn_open,
	.conn_close = fake_conn_close,
	.get = fake_get,
	.append = fake_append };

/* ---- fixture ------------------------------------------------------------------------------- */

static int setup(void **)
{
	static const struct mk_table *const tables[] = { &boxes, &plain, &mk_tombstone_table, NULL };
	const struct mk_store_backend_conf b = { .name = "db", .backend = &backend, .threads = 4 };
	const struct mk_config c = { .storage_default = "db", .append_wait_ms = 60000 };

	memset(&db, 0, sizeof db);
	memset(db.last_of, NONE, sizeof db.last_of);
	db.last_tombstone = NONE;
	if (mk_stores_open(&c, &b, 1, tables, false, NULL) != 0)
		return -1;
	/* All rows of a test make one batch. */
	mk_store_backend_at(0)->queue->long_at = INT64_MAX;
	return 0;
}

static int teardown(void **)
{
	mk_stores_close();
	return db.most_conns > 6;
}

static int next_number(int owner, int held)
{
	int number = db.appended++, *after = db.row[number].after;

	after[0] = db.last_tombstone;
	after[1] = owner != NONE ? db.last_of[owner] : NONE;
	after[2] = held;
	db.row[number].follows_all = owner == NONE;
	if (owner != NONE)
		db.last_of[owner] = number;
	return number;
}

/* A row's text is the name of its owner. With `held` it links to that row of the peer instead. */
static int append(const struct mk_table *t, int owner, int peer, int held)
{
	int number = next_number(t == &boxes ? owner : NONE, held);
	char names[2][16];

	snprintf(names[0], sizeof names[0], "u%d", owner);
	snprintf(names[1], sizeof names[1], "u%d", peer);
	mk_append(NULL, NULL, t,
		(struct mk_value[]){ mk_textz("d"), mk_textz(names[0]), mk_int(held != NONE ? held : number),
			mk_int(number), mk_textz(names[1]),
			held != NONE ? mk_absent() : mk_textz(names[0]) });
	return number;
}

static void append_message(int from, int to)
{
	append(&boxes, to, from, append(&boxes, from, to, NONE));
}

static void append_tombstone(void)
{
	db.last_tombstone = next_number(NONE, NONE);
	mk_append(NULL, NULL, &mk_tombstone_table,
		(struct mk_value[]){ mk_textz("*"), mk_int(db.last_tombstone), mk_textz("s"), mk_textz("o"),
			mk_int(1), mk_absent() });
}

static void append_pairs(void)
{
	for (int k = 0; db.appended < ROWS; k++)
		append_message(k % OWNERS, (k % OWNERS) ^ 1);
}

static void assert_all_written_once_and_in_order(void)
{
	struct mk_store *st = mk_store_new();

	assert_int_equal(mk_append_wait(st, &boxes, mk_append_mark(&boxes)), MK_STORE_OK);
	mk_store_free(&st);
	for (int k = 0; k < db.appended; k++)
		assert_int_equal(db.row[k].writes, 1);
	assert_int_equal(db.overtakers, 0);
	assert_int_equal(db.wrong_copies, 0);
}

/* ---- order --------------------------------------------------------------------------------- */

static void test_half_of_the_connections_write_and_conversations_keep_their_links(void **)
{
	db.together = 3;
	append_pairs();
	assert_all_written_once_and_in_order();
	assert_int_equal(db.most_inside, 3);
	assert_int_equal(db.copies, 0);
}

static void test_rows_that_all_link_to_one_owner_are_shared_out_with_copies(void **)
{
	db.together = 2;
	for (int k = 0; db.appended < ROWS; k++)
		append_message(0, 1 + k % (OWNERS - 1));
	assert_all_written_once_and_in_order();
	assert_in_range(db.most_inside, 2, 3);
	assert_int_not_equal(db.copies, 0);
}

static void test_a_table_without_the_trait_has_one_connection(void **)
{
	while (db.appended < ROWS)
		append(&plain, db.appended % OWNERS, 0, NONE);
	assert_all_written_once_and_in_order();
	assert_int_equal(db.most_inside, 1);
}

static void test_other_rows_overtake_none_and_none_overtakes_a_tombstone(void **)
{
	db.together = 3;
	for (int k = 1; db.appended + 4 < ROWS; k++) {
		append_message(k % OWNERS, (k % OWNERS) ^ 1);
		if (k % 10 == 0)
			append(&plain, k % OWNERS, 0, NONE);
		if (k % 400 == 0 || k % 410 == 0)
			append_tombstone();
	}
	assert_all_written_once_and_in_order();
	assert_int_equal(db.most_inside, 3);
}

static pthread_t late_thread;
static _Atomic unsigned late_calls, late_elsewhere;

static void late_free(void *)
{
	if (late_calls++ == 0)
		late_thread = pthread_self();
	late_elsewhere += !pthread_equal(late_thread, pthread_self());
}

static void late_fill(void *data, struct mk_value *row)
{
	late_free(data);
	row[0] = row[USER] = row[PEER] = row[TEXT] = mk_textz("d");
	row[ID] = row[NUMBER] = mk_int(*(int *)data);
}

static void test_late_rows_of_a_table_without_the_trait_stay_on_one_thread(void **)
{
	static int numbers[ROWS / 3];

	db.together = 3;
	for (int k = 0; k < ROWS / 3; k++) {
		append_message(k % OWNERS, (k % OWNERS) ^ 1);
		numbers[k] = next_number(NONE, NONE);
		mk_append_late_for(NULL, 0, &plain, 0, late_fill, late_free, &numbers[k]);
	}
	assert_all_written_once_and_in_order();
	assert_int_equal(late_calls, 2 * (ROWS / 3));
	assert_int_equal(late_elsewhere, 0);
}

/* ---- failures ------------------------------------------------------------------------------ */

static void test_only_the_part_that_failed_is_written_again(void **)
{
	db.together = 3;
	db.failing = 2;
	append_pairs();
	assert_all_written_once_and_in_order();
}

static void test_calls_shrink_until_they_end_in_time(void **)
{
	db.timely = 300;
	while (db.appended < 1500)
		append(&plain, db.appended % OWNERS, 0, NONE);
	assert_all_written_once_and_in_order();
}

/* The share of the time that goes into calls that succeed, in percent. */
static int64_t simulate(struct mk_call_size *s, int64_t call_usec, int64_t row_usec, int64_t timeout_usec)
{
	int64_t useful = 0, all = 0;

	for (int k = 0; k < 200; k++) {
		int64_t usec = call_usec + s->rows * row_usec;
		bool has_failed = usec > timeout_usec;

		all += has_failed ? timeout_usec : usec;
		useful += has_failed ? 0 : usec;
		mk_call_size_note(s, s->rows, has_failed ? timeout_usec : usec, has_failed);
	}
	return 100 * useful / all;
}

static void test_the_size_of_a_call_follows_the_database(void **)
{
	const int64_t second = 1000000;
	struct mk_call_size s = mk_call_size_initial();

	assert_int_equal(simulate(&s, 1000, 20, 10 * second), 100);
	assert_int_equal(s.rows, MK_CALL_ROWS_MAX);
	assert_in_range(simulate(&s, 1000, 1000, 10 * second), 90, 99);
	assert_int_equal(s.rows, 1000);
	assert_in_range(simulate(&s, 1000, 1000, second / 5), 80, 99);
	assert_int_equal(simulate(&s, 20 * second, 20, 10 * second), 0);
	/* After that outage it is far away. Fewer rows would not make a call quicker. */
	assert_int_equal(simulate(&s, 2 * second, 20, 10 * second), 100);
	assert_int_equal(s.rows, 1000);
}

/* ---- threads and connections --------------------------------------------------------------- */

static _Atomic unsigned jobs_ended;

static void end_job(struct mk_job *j, void *)
{
	mk_free(j);
	pthread_mutex_lock(&lock);
	jobs_ended++;
	pthread_cond_broadcast(&changed);
	pthread_mutex_unlock(&lock);
}

static void wait_for_rows(struct mk_job *j, void *st)
{
	if (mk_append_wait(st, &boxes, mk_append_mark(&boxes)) == MK_STORE_OK)
		end_job(j, st);
}

/* Any other id than 0 stays inside the backend while that is blocked. */
static enum mk_store_status get(struct mk_store *st, int id)
{
	return mk_get(st, &plain, (struct mk_value[]){ mk_textz("d"), mk_textz("u"), mk_int(id) },
		&(struct mk_row){ 0 });
}

static void read_slowly(struct mk_job *j, void *st)
{
	get(st, 1);
	end_job(j, st);
}

static void submit(unsigned n, void (*run)(struct mk_job *j, void *st))
{
	while (n-- > 0) {
		struct mk_job *j = mk_alloc(sizeof *j);

		j->run = run;
		mk_pool_submit(mk_store_pool(NULL), j);
	}
}

/* Returns the number of jobs that have ended, once that and the number of running calls are reached. */
static unsigned await(unsigned ended, unsigned inside)
{
	mk_usec until = mk_now_usec() + 8 * INT64_C(1000000);

	pthread_mutex_lock(&lock);
	while ((jobs_ended < ended || db.inside < inside) && mk_cond_wait(&changed, &lock, until))
		;
	pthread_mutex_unlock(&lock);
	return jobs_ended;
}

static void block(bool is_blocked)
{
	pthread_mutex_lock(&lock);
	db.is_blocked = is_blocked;
	pthread_cond_broadcast(&changed);
	pthread_mutex_unlock(&lock);
}

static void test_jobs_that_wait_for_rows_hold_up_no_other(void **)
{
	for (int round = 0; round < 3; round++) {
		jobs_ended = 0;
		block(true);
		append_message(0, 1);
		submit(40, wait_for_rows);
		submit(1, end_job);
		assert_int_equal(await(1, 1), 1);
		block(false);
		assert_int_equal(await(41, 0), 41);
	}
}

static void test_the_lease_gets_a_connection_while_writers_and_jobs_have_all_others(void **)
{
	struct mk_store *lease = mk_store_new();

	jobs_ended = 0;
	mk_store_set_lease_table(&plain);
	mk_store_ignore_pause(lease);
	block(true);
	append_pairs();
	mk_append_hurry();
	await(0, 2);
	submit(4, read_slowly);
	await(0, 5);
	assert_int_equal(get(lease, 0), MK_STORE_NOTFOUND);
	assert_int_equal(db.most_inside, 5);
	block(false);
	assert_int_equal(await(4, 0), 4);
	assert_all_written_once_and_in_order();
	mk_store_free(&lease);
}

static void no_log(const char *, size_t)
{
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_half_of_the_connections_write_and_conversations_keep_their_links),
		TEST(test_rows_that_all_link_to_one_owner_are_shared_out_with_copies),
		TEST(test_a_table_without_the_trait_has_one_connection),
		TEST(test_other_rows_overtake_none_and_none_overtakes_a_tombstone),
		TEST(test_late_rows_of_a_table_without_the_trait_stay_on_one_thread),
		TEST(test_only_the_part_that_failed_is_written_again),
		TEST(test_calls_shrink_until_they_end_in_time),
		cmocka_unit_test(test_the_size_of_a_call_follows_the_database),
		TEST(test_jobs_that_wait_for_rows_hold_up_no_other),
		TEST(test_the_lease_gets_a_connection_while_writers_and_jobs_have_all_others),
	};

	mk_log_capture(no_log);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
