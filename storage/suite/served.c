/*
 * suite/served.c - tests for backends that ask a server, and what they are made of
 */
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "daemon.h"
#include "served.h"

static const struct mk_column note_columns[] = { { "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION }, { "id", MK_INT, MK_COL_SORT },
	{ "group", MK_TEXT, MK_COL_INDEX }, { "text", MK_TEXT, MK_COL_SEARCH },
	{ "n", MK_INT, MK_COL_NULL }, { "data", MK_BLOB, MK_COL_NULL }, { 0 } };
const struct mk_table notes = { .size = sizeof notes, .version = 1, .name = "order", .columns = note_columns };
struct mk_store *st;
char logged[8192];

void keep_log(const char *line, size_t n)
{
	size_t have = strlen(logged);

	if (have + n + 1 < sizeof logged)
		snprintf(logged + have, sizeof logged - have, "%.*s\n", (int)n, line);
	if (getenv("MK_TEST_LOG") != NULL)
		fprintf(stderr, "%.*s\n", (int)n, line);
}

int open_db(bool dry_run, struct mk_diag *d)
{
	struct mk_config c = { .data_dir = "/tmp", .storage_default = "db" };
	struct mk_store_backend_conf b = { .name = "db", .conf = served.conf, .threads = 2,
		.backend = served.backend };

	return mk_stores_open(&c, &b, 1, served.tables, dry_run, d);
}

void open_or_fail(void)
{
	struct mk_diag d = { 0 };

	if (open_db(false, &d) < 0)
		fail_msg("%s", mk_buf_z(&d.text));
	mk_diag_fini(&d);
	st = mk_store_new();
}

void close_db(void)
{
	if (st != NULL)
		mk_store_free(&st);
	mk_stores_close();
}

int teardown(void **)
{
	close_db();
	return 0;
}

/* ---- rows --------------------------------------------------------------------------- */

enum mk_store_status put_with(struct mk_store *with, int64_t id, const char *text)
{
	enum mk_store_status s = mk_put(with, &notes, NOTE("d", id, text), MK_ANY);

	mk_store_job_end(with);
	return s;
}

enum mk_store_status put(int64_t id) { return put_with(st, id, "text"); }

void *put_thread(void *one_put)
{
	struct mk_store *mine = mk_store_new();
	struct one_put *x = one_put;

	x->s = put_with(mine, x->id, "text");
	mk_store_free(&mine);
	return NULL;
}

uint64_t count_of(const struct mk_table *t, const char *domain)
{
	struct mk_value partition[] = { mk_textz(domain), mk_textz("u") };
	uint64_t n = 0;

	assert_int_equal(mk_count_rows(st, t, partition, NULL, &n), MK_STORE_OK);
	return n;
}

bool is_there(int64_t id)
{
	struct mk_value key[] = { mk_textz("d"), mk_textz("u"), mk_int(id) };
	mk_usec until = mk_now_usec() + 20 * 1000000;
	enum mk_store_status s;
	struct mk_row row;

	while ((s = mk_get(st, &notes, key, &row)) == MK_STORE_RETRY) {
		assert_true(mk_now_usec() < until);
		usleep(10000);
	}
	mk_store_job_end(st);
	return s == MK_STORE_OK;
}

void heals(int64_t id)
{
	mk_usec until = mk_now_usec() + 20 * 1000000;
	enum mk_store_status s;

	while ((s = put(id)) != MK_STORE_OK) {
		assert_int_equal(s, MK_STORE_RETRY);
		assert_true(mk_now_usec() < until);
		usleep(10000);
	}
}

void wait_appended(void)
{
	mk_usec until = mk_now_usec() + 20 * 1000000;

	while (mk_append_queued() > 0) {
		assert_true(mk_now_usec() < until);
		usleep(500);
	}
}

/* ---- nodes that start at the same time --------------------------------------------- */

static void *declare(void *)
{
	struct mk_backend_db *db = NULL;
	struct mk_diag d = { 0 };
	intptr_t r = served.backend->db_open(NULL, served.conf, served.tables, false, &d, &db);

	if (r == 0)
		served.backend->db_close(db);
	else
		print_error("%s", mk_buf_z(&d.text));
	mk_diag_fini(&d);
	return (void *)r;
}

void test_nodes_that_start_together_migrate_once(void **)
{
	pthread_t t[6];
	void *r;

	for (int i = 0; i < 6; i++)
		assert_int_equal(pthread_create(&t[i], NULL, declare, NULL), 0);
	for (int i = 0; i < 6; i++) {
		pthread_join(t[i], &r);
		assert_null(r);
	}
}

/* ---- servers that go, stop, refuse -------------------------------------------------- */

void test_a_restart_between_calls_is_not_noticed(void **)
{
	open_or_fail();
	assert_int_equal(put(1), MK_STORE_OK);
	daemon_stop(served.end);
	served.restart();
	assert_int_equal(put(2), MK_STORE_OK);
	assert_true(is_there(1));
}

void test_a_server_that_is_away_answers_retry_and_heals(void **)
{
	open_or_fail();
	assert_int_equal(put(1), MK_STORE_OK);
	daemon_stop(served.crash);
	for (int i = 0; i < 50; i++)
		assert_int_equal(put(2), MK_STORE_RETRY);
	assert_non_null(strstr(logged, served.away));
	for (int i = 10; i < 20; i++)          /* waits for its return          */
		mk_append(NULL, NULL, &notes, NOTE("d", i, "t"));
	served.restart();
	heals(2);
	wait_appended();
	for (int i = 10; i < 20; i++)
		assert_true(is_there(i));
}

void test_silence_after_a_write_is_uncertain(void **)
{
	struct mk_value partition[] = { mk_textz("d"), mk_textz("u") };
	uint64_t n;

	*served.statement_timeout = 1000;
	open_or_fail();
	heals(1);
	daemon_signal(SIGSTOP);
	enum mk_store_status s = put(2);
	daemon_signal(SIGCONT);
	assert_int_equal(s, MK_STORE_UNCERTAIN);
	heals(3);
	assert_true(is_there(3));
	daemon_signal(SIGSTOP);
	s = mk_count_rows(st, &notes, partition, NULL, &n);    /* reading is never uncertain */
	daemon_signal(SIGCONT);
	assert_int_equal(s, MK_STORE_RETRY);
	heals(4);
}

/* Batches in opposite orders: one of two must give way, and does it again. */
static void *crossing(void *arg)
{
	struct mk_store *mine = mk_store_new();
	bool backward = arg != NULL;
	intptr_t bad = 0;

	for (int i = 0; i < 150; i++) {
		struct mk_write w[] = {
			{ MK_WRITE_PUT, &notes, NOTE("d", backward, "t"), MK_ANY },
			{ MK_WRITE_PUT, &notes, NOTE("d", !backward, "t"), MK_ANY },
		};
		bad += mk_batch(mine, w, 2, NULL) != MK_STORE_OK;
		mk_store_job_end(mine);
	}
	mk_store_free(&mine);
	return (void *)bad;
}

void test_deadlocks_are_tried_again(void **)
{
	pthread_t t[2];
	void *bad[2];

	open_or_fail();
	for (int i = 0; i < 2; i++)
		assert_int_equal(pthread_create(&t[i], NULL, crossing, i == 0 ? NULL : &t), 0);
	for (int i = 0; i < 2; i++)
		pthread_join(t[i], &bad[i]);
	assert_null(bad[0]);
	assert_null(bad[1]);
}
