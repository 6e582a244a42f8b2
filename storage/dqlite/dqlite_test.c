/*
 * dqlite/dqlite_test.c - what the suite can't see: the wire, broken connections, and a full database
 */
#include "inner.h"

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"
#include "loop/pause.h"
#include "store/page.h"

#define WRITERS 4
#define ADDS    150

mk_plugin_entry_fn mk_plugin_entry_dqlite;

static const struct mk_column columns[] = { { "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT }, { "n", MK_INT, 0 }, { "data", MK_BLOB, MK_COL_NULL }, { 0 } };
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "things",
	.columns = columns };

static const struct mk_backend *backend;
static struct mk_backend_db *db;
static struct mk_backend_conn *conn;
static char folder[64];

static int open_with_limit(int64_t max_size, struct mk_backend_db **out)
{
	const struct dqlite_conf conf = { .folder = folder, .max_size = max_size, .timeout = 60000,
		.election_timeout = 1500, .snapshot_every = 16 };

	return backend->db_open(NULL, &conf, (const struct mk_table *[]){ &table, NULL }, false, NULL, out);
}

static int open_in_folder(struct mk_backend_db **out) { return open_with_limit(1 << 20, out); }

static int setup(void **)
{
	snprintf(folder, sizeof folder, "/tmp/mk-dqlite-XXXXXX");
	return mkdtemp(folder) == NULL || open_in_folder(&db) < 0 || backend->conn_open(db, &conn) < 0;
}

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

static void close_database(void)
{
	if (db != NULL) {
		backend->conn_close(conn);
		backend->db_close(db);
	}
	db = NULL;
}

static int teardown(void **)
{
	close_database();
	return nftw(folder, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

static void test_a_failure_behind_rows_is_found(void **)
{
	struct mk_buf b = { 0 };
	struct wire_reply r;
	size_t start = wire_begin(&b, (enum wire_request)WIRE_FAILURE);

	wire_add_number(&b, 5);
	wire_add_text(&b, MK_STR("a column"));
	wire_add_number(&b, 11);
	wire_add_text(&b, MK_STR("sixteen letters."));
	wire_end(&b, start);
	assert_true(wire_read((struct mk_str){ b.p, b.n }, &r));
	assert_int_equal(r.number, 11);
	assert_string_equal(r.text.p, "sixteen letters.");
	assert_false(wire_read((struct mk_str){ b.p, b.n - 8 }, &r));
	mk_free(b.p);
}

static _Atomic int writers_left, failures;

static void *add_ones(void *)
{
	const struct mk_value key[] = { mk_textz("d"), mk_int(1) };
	struct mk_backend_conn *c = NULL;

	failures += backend->conn_open(db, &c) < 0;
	for (int k = 0; k < ADDS && c != NULL; k++)
		failures += backend->add(c, &table, key, 2, 1, &(int64_t){ 0 }) != MK_STORE_OK;
	if (c != NULL)
		backend->conn_close(c);
	writers_left--;
	return NULL;
}

/* Most cuts fall into a commit, which takes longest. */
static void test_a_commit_without_an_answer_counts_once(void **)
{
	const struct mk_value key[] = { mk_textz("d"), mk_int(1) };
	pthread_t thread[WRITERS];
	int64_t sum = 0;

	writers_left = WRITERS;
	for (int k = 0; k < WRITERS; k++)
		assert_int_equal(pthread_create(&thread[k], NULL, add_ones, NULL), 0);
	for (unsigned cuts = 0; writers_left > 0 && cuts < 200; cuts++) {
		usleep(2000 + cuts * 50);
		connect_refuse_sql(db, true);
		connect_refuse_sql(db, false);
	}
	for (int k = 0; k < WRITERS; k++)
		pthread_join(thread[k], NULL);
	assert_int_equal(failures, 0);
	assert_int_equal(backend->add(conn, &table, key, 2, 0, &sum), MK_STORE_OK);
	assert_int_equal(sum, WRITERS * ADDS);
}

static enum mk_store_status store(int64_t id, bool appends)
{
	static const char data[16000];
	const struct mk_value row[] = { mk_textz("d"), mk_int(id), mk_int(0), mk_blob(data, sizeof data) };
	const struct mk_write w = { MK_WRITE_PUT, &table, row, MK_NEW };

	return appends ? backend->append(conn, &w, 1) : backend->write(conn, &w, 1, &(uint32_t){ 0 });
}

static void test_appends_stop_before_other_writes_and_deletions_make_room(void **)
{
	uint64_t bytes, limit, deleted;
	int64_t id = 0;

	while (store(id, true) == MK_STORE_OK)
		assert_true(++id < 100);
	assert_int_equal(store(id, true), MK_BACKEND_FULL);
	backend->usage(db, &bytes, &limit);
	assert_in_range(bytes, limit, limit + limit / 20);
	assert_int_equal(store(id++, false), MK_STORE_OK);
	while (store(id, false) == MK_STORE_OK)
		assert_true(++id < 100);
	assert_int_equal(store(id, false), MK_BACKEND_FULL);
	assert_int_equal(backend->drop_domain(conn, &table, MK_STR("d"), &deleted), MK_STORE_OK);
	assert_int_equal(deleted, id);
	assert_int_equal(store(0, true), MK_STORE_OK);
}

/* The core has let the write pass, and it has waited for a leader since. */
static void test_a_write_is_refused_once_the_lease_has_ended(void **)
{
	enum mk_store_status with_lease, late, exempt;

	mk_write_needs_lease = true;
	mk_pause_at(MK_NO_LEASE_NEEDED - 1);
	with_lease = store(1, false);
	mk_pause_at(mk_now_usec());
	late = store(2, false);
	mk_write_needs_lease = false;
	exempt = store(2, false);
	mk_pause_at(MK_NO_LEASE_NEEDED);
	assert_int_equal(with_lease, MK_STORE_OK);
	assert_int_equal(late, MK_STORE_RETRY);
	assert_int_equal(exempt, MK_STORE_OK);
}

static void test_a_copy_without_its_member_file_is_not_taken_for_a_new_one(void **)
{
	struct mk_backend_db *again = NULL;
	char path[100];

	assert_int_equal(open_in_folder(&again), -MK_EINVAL);
	close_database();
	snprintf(path, sizeof path, "%s/data/member", folder);
	assert_int_equal(truncate(path, 3), 0);
	assert_int_equal(open_in_folder(&again), -MK_EIO);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(open_in_folder(&again), -MK_EIO);
}

static uint64_t limit_after_reopening(void)
{
	uint64_t bytes, limit;

	close_database();
	assert_int_equal(open_with_limit(0, &db), 0);
	assert_int_equal(backend->conn_open(db, &conn), 0);
	backend->usage(db, &bytes, &limit);
	return limit;
}

static void test_an_older_database_keeps_its_default_limit(void **)
{
	assert_int_equal(limit_after_reopening(), 256 << 20);
	assert_int_equal(backend->ping(conn), MK_STORE_OK);
	link_run_once(&conn->link, "PRAGMA user_version = 0", NULL);
	assert_true(link_sync(&conn->link));
	assert_int_equal(limit_after_reopening(), 1 << 30);
}

static void test_a_page_of_large_rows_ends_early(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_rows page, all;

	limit_after_reopening();
	for (int64_t id = 0; id < 100; id++)
		assert_int_equal(store(id, true), MK_STORE_OK);
	mk_page_read_into(a);
	assert_int_equal(backend->scan(conn, &table, MK_STR_NONE, NULL, 200, a, &page), MK_STORE_OK);
	mk_page_read_into(NULL);
	assert_in_range(page.n, 1, 70);
	assert_int_equal(page.row[page.n - 1].v[1].as.i, page.n - 1);
	assert_true(page.more);
	assert_int_equal(backend->scan(conn, &table, MK_STR_NONE, NULL, 200, a, &all), MK_STORE_OK);
	assert_int_equal(all.n, 100);
	mk_arena_free(&a);
}

static void no_log(const char *, size_t) { }

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_failure_behind_rows_is_found),
		TEST(test_an_older_database_keeps_its_default_limit),
		TEST(test_a_page_of_large_rows_ends_early),
		TEST(test_a_commit_without_an_answer_counts_once),
		TEST(test_appends_stop_before_other_writes_and_deletions_make_room),
		TEST(test_a_write_is_refused_once_the_lease_has_ended),
		TEST(test_a_copy_without_its_member_file_is_not_taken_for_a_new_one),
	};

	if (getenv("MK_TEST_LOG") == NULL)
		mk_log_capture(no_log);
	backend = mk_plugin_entry_dqlite(MK_ABI_MAJOR)->backend;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
