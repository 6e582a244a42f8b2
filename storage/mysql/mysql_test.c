/*
 * mysql/mysql_test.c - what only this backend promises: servers that go, stop, refuse; months
 *
 * The operations are proven by storage/suite. Every test has a database of its own on one
 * server, which the program starts.
 */
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "mysql_server.h"
#include "../suite/served.h"
#include "base/log.h"

mk_plugin_entry_fn mk_plugin_entry_mysql;

#define PART MK_COL_PARTITION
#define LONG "a_name_of_forty_eight_bytes_which_is_the_longest"
static const struct mk_column long_columns[] = { { "domain", MK_TEXT, PART },
	{ "user", MK_TEXT, PART }, { "node", MK_TEXT, MK_COL_SORT }, { "item", MK_TEXT, MK_COL_SORT },
	{ LONG, MK_TEXT, MK_COL_INDEX }, { "a_name_of_forty_eight_bytes_which_is_the_longes2",
	MK_TEXT, MK_COL_INDEX }, { 0 } };
static const struct mk_table longs = { .size = sizeof longs, .version = 1, .name = LONG,
	.columns = long_columns };
static const struct mk_column timed_columns[] = { { "domain", MK_TEXT, PART },
	{ "user", MK_TEXT, PART }, { "id", MK_INT, MK_COL_SORT }, { 0 } };
static const struct mk_table timed = { .size = sizeof timed, .version = 1, .name = "timed",
	.columns = timed_columns, .flags = MK_TABLE_TIME };
static const struct mk_table *const tables[] = { &notes, &longs, &timed, NULL };

static struct mysql_conf conf;
static char database[32];
struct served served = { .conf = &conf, .statement_timeout = &conf.statement_timeout, .tables = tables,
	.end = SIGTERM, .crash = SIGKILL, .restart = server_restart,
	.away = "the MySQL server can't be reached" };

static int setup(void **)
{
	static unsigned n;

	snprintf(database, sizeof database, "test %u", n++);   /* needs quoting  */
	conf = server_conf(database);
	conf.statement_timeout = 30000;
	logged[0] = '\0';
	return 0;
}

/* In the test's database; %s of a format is its name in quotes. */
static const char *run(const char *format)
{
	char sql[800], name[40];

	snprintf(name, sizeof name, "`%s`", database);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
	snprintf(sql, sizeof sql, format, name, name);
#pragma GCC diagnostic pop
	return server_run(sql);
}

/* ---- the database as an operator finds it ---------------------------------------- */

static void test_tables_are_plain_tables_for_an_operator(void **)
{
	open_or_fail();
	assert_int_equal(put(1), MK_STORE_OK);
	assert_string_equal(run("SELECT CONCAT(domain, `user`, id, text) FROM %s.`order`"), "du1text");
	assert_string_equal(run("SELECT version FROM %s.meerkat_tables WHERE name = 'order'"), "1");
	assert_string_equal(run("SELECT COUNT(DISTINCT index_name) FROM information_schema.statistics "
		"WHERE CONCAT('`', table_schema, '`') = '%s' AND table_name = '" LONG "'"), "3");
	/* Queries name an index, so the hash in a shortened name must never change. */
	assert_string_equal(run("SELECT DISTINCT index_name FROM information_schema.statistics "
		"WHERE CONCAT('`', table_schema, '`') = '%s' AND column_name = '" LONG "'"),
		LONG "96b4e690d4abd709");
}

static void test_a_dry_run_makes_nothing(void **)
{
	struct mk_diag d = { 0 };

	assert_int_equal(open_db(true, &d), 0);
	assert_non_null(strstr(mk_buf_z(&d.text), "table order: is created"));
	mk_diag_fini(&d);
	assert_string_equal(run("SELECT COUNT(*) FROM information_schema.tables "
		"WHERE CONCAT('`', table_schema, '`') = '%s'"), "0");
}

/* Whatever was made before the record was written. */
static void test_an_interrupted_start_is_taken_up(void **)
{
	struct mk_diag d = { 0 };

	open_or_fail();
	close_db();
	run("DELETE FROM %s.meerkat_tables WHERE name = 'order'");
	open_or_fail();
	assert_int_equal(put(1), MK_STORE_OK);
	close_db();
	/* A column and an index that a newer version added are there, an index is not. */
	run("UPDATE %s.meerkat_tables SET version = 0, columns = REPLACE(REPLACE(columns, "
		"', data BLOB NULL', ''), 'group TEXT INDEX', 'group TEXT') WHERE name = 'order'");
	open_or_fail();
	assert_true(is_there(1));
	assert_string_equal(run("SELECT version FROM %s.meerkat_tables WHERE name = 'order'"), "1");
	close_db();
	/* What has rows is somebody's. */
	run("DELETE FROM %s.meerkat_tables WHERE name = 'order'");
	assert_int_equal(open_db(false, &d), -MK_EINVAL);
	assert_non_null(strstr(mk_buf_z(&d.text), "table order: is in the database"));
	mk_diag_fini(&d);
}

/* ---- months ------------------------------------------------------------------------- */

#define CUTS "SELECT GROUP_CONCAT(partition_name ORDER BY partition_ordinal_position) FROM " \
	"information_schema.partitions WHERE CONCAT('`', table_schema, '`') = '%s' AND " \
	"table_name = 'timed'"
#define DAY_MS INT64_C(86400000)
#define Y2020  INT64_C(1577836800000)

static int64_t id_at(int64_t day)
{
	return mk_uid_at(Y2020 + day * DAY_MS);
}

/* January and February of 2020 are months of their own. */
static void cut_past(void)
{
	char sql[400];

	snprintf(sql, sizeof sql, "ALTER TABLE %%s.timed REORGANIZE PARTITION past INTO (PARTITION "
		"`2020_01` VALUES LESS THAN (%lld), PARTITION `2020_02` VALUES LESS THAN (%lld), "
		"PARTITION past VALUES LESS THAN (%lld))", (long long)id_at(31), (long long)id_at(60),
		atoll(run("SELECT partition_description FROM information_schema.partitions WHERE "
			"CONCAT('`', table_schema, '`') = '%s' AND table_name = 'timed' AND "
			"partition_name = 'past'")));
	run(sql);
}

static void put_timed(const char *domain, int64_t day)
{
	assert_int_equal(mk_put(st, &timed, NOTE(domain, id_at(day), "t"), MK_NEW), MK_STORE_OK);
}

static void expire(int64_t day, bool (*wanted)(void *, struct mk_str))
{
	struct mk_expiry e = { .size = sizeof e, .before = id_at(day), .wanted = wanted, .more = true };

	while (e.more)
		assert_int_equal(mk_expire(st, &timed, &e), MK_STORE_OK);
	mk_store_job_end(st);
}

static bool is_d(void *, struct mk_str domain)
{
	return mk_str_eqz(domain, "d");
}

static void test_months_are_made_ahead(void **)
{
	char cuts[256];

	open_or_fail();
	snprintf(cuts, sizeof cuts, "%s", run(CUTS));
	assert_int_equal(strncmp(cuts, "past,20", 7), 0);
	assert_int_equal(strlen(cuts), strlen("past,2020_01,2020_02,future"));
	/* Months ago: the next ones are still part of `future`, in which there are rows. */
	put_timed("d", 20000);
	close_db();
	snprintf(cuts + 4, sizeof cuts - 4, ",future");
	char sql[400], from[40], to[40];
	snprintf(from, sizeof from, "%s", run("SELECT partition_name FROM information_schema.partitions "
		"WHERE CONCAT('`', table_schema, '`') = '%s' AND table_name = 'timed' AND "
		"partition_ordinal_position = 2"));
	snprintf(to, sizeof to, "%s", run("SELECT partition_name FROM information_schema.partitions "
		"WHERE CONCAT('`', table_schema, '`') = '%s' AND table_name = 'timed' AND "
		"partition_ordinal_position = 3"));
	snprintf(sql, sizeof sql, "ALTER TABLE %%s.timed REORGANIZE PARTITION `%s`, `%s`, future INTO "
		"(PARTITION future VALUES LESS THAN MAXVALUE)", from, to);
	run(sql);
	assert_string_equal(run(CUTS), cuts);
	open_or_fail();
	snprintf(cuts + 4, sizeof cuts - 4, ",%s,%s,future", from, to);
	assert_string_equal(run(CUTS), cuts);
	assert_int_equal(count_of(&timed, "d"), 1);
	/* An operator wants none. */
	close_db();
	run("ALTER TABLE %s.timed REMOVE PARTITIONING");
	open_or_fail();
	put_timed("d", 1);
	expire(2, NULL);
	assert_int_equal(count_of(&timed, "d"), 1);
}

static void test_old_months_are_dropped_when_all_want_it(void **)
{
	open_or_fail();
	cut_past();
	for (int day = 0; day < 100; day++) {
		put_timed("d", day);
		if (day >= 31)
			put_timed("other", day);
	}
	expire(61, is_d);
	assert_null(strstr(run(CUTS), "2020_01"));
	assert_non_null(strstr(run(CUTS), "2020_02"));
	assert_int_equal(count_of(&timed, "d"), 39);
	assert_int_equal(count_of(&timed, "other"), 69);
	expire(61, NULL);
	assert_null(strstr(run(CUTS), "2020_02"));
	assert_int_equal(count_of(&timed, "other"), 39);
	put_timed("d", 3);                     /* has its place nevertheless    */
	assert_int_equal(count_of(&timed, "d"), 40);
}

static MYSQL *administrator(const char *format)
{
	MYSQL *h = mysql_init(NULL);
	char sql[200];

	assert_non_null(mysql_real_connect(h, "localhost", "root", NULL, NULL, 0, conf.host,
		CLIENT_MULTI_STATEMENTS));
	snprintf(sql, sizeof sql, "START TRANSACTION; ");
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
	snprintf(sql + strlen(sql), sizeof sql - strlen(sql), format, database);
#pragma GCC diagnostic pop
	assert_int_equal(mysql_query(h, sql), 0);
	do
		mysql_free_result(mysql_store_result(h));
	while (mysql_next_result(h) == 0);
	return h;
}

static void test_a_month_that_is_in_use_is_dropped_later(void **)
{
	open_or_fail();
	cut_past();
	put_timed("d", 1);
	MYSQL *h = administrator("SELECT * FROM `%s`.timed");
	expire(40, NULL);
	assert_non_null(strstr(run(CUTS), "2020_01"));
	put_timed("d", 2);                     /* nobody waits for a lock       */
	mysql_close(h);
	mk_usec until = mk_now_usec() + 20 * 1000000;
	do {
		assert_true(mk_now_usec() < until);
		expire(40, NULL);
	} while (strstr(run(CUTS), "2020_01") != NULL);
	assert_int_equal(count_of(&timed, "d"), 0);
}

/* ---- values that only this database refuses ----------------------------------------- */

static void test_what_is_too_long_is_invalid_and_stops_nobody(void **)
{
	static char text[9 << 20];
	struct mk_value row[] = { mk_textz("d"), mk_textz("u"), mk_int(1), mk_textz("g"), mk_textz("t"),
		mk_absent(), mk_blob(text, sizeof text) };
	struct mk_value key[] = { mk_textz("d"), mk_textz("u"), mk_textz("n"), mk_textz("i"),
		mk_textz("x"), mk_textz("y") };
	struct mk_row got;

	open_or_fail();
	/* 16 MB is what the server takes, and each byte has two digits. */
	assert_int_equal(mk_put(st, &notes, row, MK_ANY), MK_STORE_INVALID);
	assert_non_null(strstr(logged, "max_allowed_packet"));
	row[6].as.b.n = 7 << 20;
	assert_int_equal(mk_put(st, &notes, row, MK_ANY), MK_STORE_OK);
	assert_int_equal(mk_get(st, &notes, row, &got), MK_STORE_OK);
	assert_int_equal(got.v[6].as.b.n, 7 << 20);
	assert_memory_equal(got.v[6].as.b.p, text, 7 << 20);
	/* Keys as long as there are, then one byte more; what is indexed may be of any length. */
	memset(text, 'x', sizeof text);
	key[3] = mk_text((struct mk_str){ text, 840 });
	key[4] = mk_text((struct mk_str){ text, 3000 });
	assert_int_equal(mk_put(st, &longs, key, MK_ANY), MK_STORE_OK);
	assert_int_equal(mk_get(st, &longs, key, &got), MK_STORE_OK);
	assert_int_equal(got.v[4].as.b.n, 3000);
	key[3].as.b.n = 860;
	mk_append(NULL, NULL, &longs, key);
	assert_int_equal(mk_put(st, &longs, key, MK_ANY), MK_STORE_INVALID);
	assert_int_equal(mk_get(st, &longs, key, &got), MK_STORE_NOTFOUND);
	mk_append(NULL, NULL, &notes, NOTE("d", 7, "t"));
	wait_appended();
	assert_true(is_there(7));
}

static void test_words_are_found_in_other_alphabets(void **)
{
	static const struct { const char *search; uint32_t n; } t[] = {
		{ "\xd0\xbf\xd1\x80\xd0\xb8\xd0\xb2\xd0\xb5\xd1\x82", 1 },             /* lower case */
		{ "\xd1\x80\xd0\xb8\xd0\xb2\xd0\xb5\xd1\x82", 0 },                     /* not its beginning */
		{ "\xe2\x80\x9c\xd0\xbf\xd1\x80\xe2\x80\x9d end", 1 },                 /* in quotes */
		{ "\xe2\x80\xa6", 0 }, { "e", 1 }, { "en end", 1 }, { "en other", 0 },
	};
	struct mk_value partition[] = { mk_textz("d"), mk_textz("u") };
	struct mk_rows rows;

	open_or_fail();
	assert_int_equal(mk_put(st, &notes, NOTE("d", 1,
		"\xe2\x80\x9c\xd0\x9f\xd0\xa0\xd0\x98\xd0\x92\xd0\x95\xd0\xa2\xe2\x80\xa6\n the END"),
		MK_ANY), MK_STORE_OK);
	for (size_t i = 0; i < sizeof t / sizeof *t; i++) {
		struct mk_range r = { .size = sizeof r, .search = t[i].search };
		assert_int_equal(mk_query(st, &notes, partition, &r, &rows), MK_STORE_OK);
		if (rows.n != t[i].n)
			fail_msg("%s: %u", t[i].search, rows.n);
	}
}

/* ---- servers that go, stop, refuse -------------------------------------------------- */

/* A put that waits for the lock of an administrator, whose connection this is. */
/* A killed connection stays in the list for a moment. */
#define WAITING "FROM information_schema.processlist WHERE info LIKE 'INSERT%%' AND command <> 'Killed'"
static MYSQL *put_behind_lock(pthread_t *t, struct one_put *x)
{
	mk_usec until = mk_now_usec() + 20 * 1000000;
	MYSQL *h = administrator("SELECT * FROM `%s`.`order` FOR UPDATE");

	assert_int_equal(pthread_create(t, NULL, put_thread, x), 0);
	while (strcmp(run("SELECT COUNT(*) " WAITING), "1") != 0) {
		assert_true(mk_now_usec() < until);
		usleep(1000);
	}
	return h;
}

static void test_a_statement_ended_by_the_server_was_not_written(void **)
{
	/* A connection ends without a word: nobody can know. */
	static const struct { const char *what; enum mk_store_status s; } how[] = {
		{ "CONNECTION", MK_STORE_UNCERTAIN }, { "QUERY", MK_STORE_RETRY } };
	struct one_put x = { .id = 5 };
	char sql[80];
	pthread_t t;

	open_or_fail();
	assert_int_equal(put(5), MK_STORE_OK);
	run("UPDATE %s.`order` SET _version = 1");
	for (size_t i = 0; i < 2; i++) {
		MYSQL *h = put_behind_lock(&t, &x);
		snprintf(sql, sizeof sql, "KILL %s %s", how[i].what, run("SELECT id " WAITING));
		run(sql);
		pthread_join(t, NULL);
		mysql_close(h);
		assert_int_equal(x.s, how[i].s);
		assert_string_equal(run("SELECT _version FROM %s.`order`"), "1");
	}
	heals(5);
}

static void test_a_lock_is_waited_for_until_the_timeout(void **)
{
	struct one_put x = { .id = 5 };
	pthread_t t;

	conf.statement_timeout = 1000;
	open_or_fail();
	assert_int_equal(put(5), MK_STORE_OK);
	MYSQL *h = put_behind_lock(&t, &x);
	pthread_join(t, NULL);
	mysql_close(h);
	assert_int_equal(x.s, MK_STORE_RETRY);
	heals(5);
}

/* More than one text holds: all of it or nothing. */
static void test_long_batches_are_one_transaction(void **)
{
	enum { N = 40 };
	static char text[200000];
	struct mk_value row[N][7];
	struct mk_write w[N];
	uint32_t failed = 0;

	memset(text, '\'', sizeof text - 1);
	open_or_fail();
	for (int i = 0; i < N; i++) {
		memcpy(row[i], NOTE("d", i, text), sizeof row[i]);
		w[i] = (struct mk_write){ MK_WRITE_PUT, &notes, row[i], MK_NEW };
	}
	row[N - 1][2] = mk_int(3);
	assert_int_equal(mk_batch(st, w, N, &failed), MK_STORE_CONFLICT);
	assert_int_equal(failed, N - 1);
	assert_int_equal(count_of(&notes, "d"), 0);
	row[N - 1][2] = mk_int(N);
	w[N - 1].expect = 12345;
	assert_int_equal(mk_batch(st, w, N, &failed), MK_STORE_CONFLICT);
	assert_int_equal(failed, N - 1);
	assert_int_equal(count_of(&notes, "d"), 0);
	w[N - 1].expect = MK_ANY;
	assert_int_equal(mk_batch(st, w, N, &failed), MK_STORE_OK);
	assert_int_equal(count_of(&notes, "d"), N);
	for (int i = 0; i < 2 * N; i++)
		mk_append(NULL, NULL, &notes, NOTE("d", i, text));
	wait_appended();
	assert_int_equal(count_of(&notes, "d"), 2 * N);
}

static long selects(void)
{
	return atol(server_run("SELECT variable_value FROM information_schema.global_status "
		"WHERE variable_name = 'COM_SELECT'"));
}

/* As a page of an archive has them: the newest first, and of several owners. */
static void test_many_keys_share_a_statement(void **)
{
	enum { N = 50 };
	struct mk_value key[N][7];
	const struct mk_value *keys[N];
	struct mk_row row[N];

	open_or_fail();
	if (strstr(server_run("SELECT VERSION()"), "MariaDB") == NULL)
		return;                        /* MySQL has its counters elsewhere */
	for (int i = 0; i < N; i++) {
		memcpy(key[i], NOTE(i % 2 ? "d" : "e", N - i, "text"), sizeof key[i]);
		keys[i] = key[i];
		assert_int_equal(mk_put(st, &notes, key[i], MK_ANY), MK_STORE_OK);
	}
	const long before = selects();

	assert_int_equal(mk_get_many(st, &notes, keys, N, row), MK_STORE_OK);
	assert_in_range(selects() - before, 1, 4);
	for (int i = 0; i < N; i++)
		assert_int_equal(row[i].v[2].as.i, N - i);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_tables_are_plain_tables_for_an_operator),
		TEST(test_a_dry_run_makes_nothing),
		TEST(test_an_interrupted_start_is_taken_up),
		TEST(test_months_are_made_ahead),
		TEST(test_old_months_are_dropped_when_all_want_it),
		TEST(test_a_month_that_is_in_use_is_dropped_later),
		TEST(test_what_is_too_long_is_invalid_and_stops_nobody),
		TEST(test_words_are_found_in_other_alphabets),
		TEST(test_a_statement_ended_by_the_server_was_not_written),
		TEST(test_a_lock_is_waited_for_until_the_timeout),
		TEST(test_long_batches_are_one_transaction),
		TEST(test_many_keys_share_a_statement),
		SERVED_TESTS(TEST),
	};

	served.backend = mk_plugin_entry_mysql(MK_ABI_MAJOR)->backend;
	mk_log_capture(keep_log);
	server_start(false);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
