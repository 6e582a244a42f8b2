/*
 * sqlite/sqlite_test.c - what only SQLite promises: the file, full disks, others
 *
 * The operations are proven by storage/suite.
 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "sqlite.h"
#include "store/store.h"
#include "base/log.h"

mk_plugin_entry_fn mk_plugin_entry_sqlite;

static const struct mk_column note_columns[] = { { "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION }, { "id", MK_INT, MK_COL_SORT },
	{ "group", MK_TEXT, MK_COL_INDEX }, { "text", MK_TEXT, MK_COL_SEARCH }, { 0 } };
static const struct mk_table notes = { .size = sizeof notes, .version = 1, .name = "order",
	.columns = note_columns };
static const struct mk_column account_columns[] = { { "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION }, { "key", MK_BLOB, 0 }, { 0 } };
static const struct mk_table accounts = { .size = sizeof accounts, .version = 1, .name = "accounts",
	.columns = account_columns };
static const struct mk_table *const tables[] = { &notes, &accounts, NULL };

static char folder[64], file[96];
static struct mk_store *st;
static struct sqlite_conf conf;

static int remove_one(const char *path, const struct stat *s, int flag, struct FTW *f)
{
	(void)s, (void)flag, (void)f;
	return remove(path);
}

static int open_db(bool dry_run, struct mk_diag *d)
{
	struct mk_config c = { .data_dir = folder, .storage_default = "db" };
	struct mk_store_backend_conf b = { .name = "db", .conf = &conf, .threads = 2,
		.backend = mk_plugin_entry_sqlite(MK_ABI_MAJOR)->backend };

	return mk_stores_open(&c, &b, 1, tables, dry_run, d);
}

static int setup(void **state)
{
	(void)state;
	snprintf(folder, sizeof folder, "/tmp/mk-sqlite-XXXXXX");
	assert_non_null(mkdtemp(folder));
	snprintf(file, sizeof file, "%s/meerkat.db", folder);
	/* no file is named: it is made in the data folder */
	conf = (struct sqlite_conf){ .busy_timeout = 100, .cache = 1 << 20, .mmap = 1 << 26 };
	return 0;
}

static void open_or_fail(void)
{
	struct mk_diag d = { 0 };

	if (open_db(false, &d) < 0)
		fail_msg("%s", mk_buf_z(&d.text));
	mk_diag_fini(&d);
	st = mk_store_new();
}

static void close_db(void)
{
	if (st != NULL)
		mk_store_free(&st);
	mk_stores_close();
}

static int teardown(void **state)
{
	(void)state;
	close_db();
	nftw(folder, remove_one, 16, FTW_DEPTH | FTW_PHYS);
	return 0;
}

static enum mk_store_status put(int64_t id, size_t bytes)
{
	char *text = mk_alloc(bytes + 1);

	memset(text, 'x', bytes);
	struct mk_value row[] = { mk_textz("d"), mk_textz("u"), mk_int(id), mk_textz("g"),
		mk_textz(text) };
	enum mk_store_status s = mk_put(st, &notes, row, MK_ANY);
	mk_store_job_end(st);
	mk_free(text);
	return s;
}

static uint64_t count(void)
{
	struct mk_value partition[] = { mk_textz("d"), mk_textz("u") };
	uint64_t n = 0;

	assert_int_equal(mk_count_rows(st, &notes, partition, NULL, &n), MK_STORE_OK);
	return n;
}

static void test_the_files_are_their_owners_alone(void **state)
{
	struct stat s;
	char log[128];

	(void)state;
	umask(0);
	open_or_fail();
	assert_int_equal(put(1, 10), MK_STORE_OK);
	assert_int_equal(stat(file, &s), 0);
	assert_int_equal(s.st_mode & 0777, 0600);
	snprintf(log, sizeof log, "%s-wal", file);
	assert_int_equal(stat(log, &s), 0);
	assert_int_equal(s.st_mode & 0777, 0600);
}

static void test_a_dry_run_makes_nothing(void **state)
{
	struct mk_diag d = { 0 };

	(void)state;
	assert_int_equal(open_db(true, &d), 0);
	assert_non_null(strstr(mk_buf_z(&d.text), "table order: is created"));
	assert_int_equal(access(file, F_OK), -1);
	mk_diag_fini(&d);
	open_or_fail();
	close_db();
	assert_int_equal(open_db(true, &d), 0);
	assert_int_equal(d.count, 0);
	mk_diag_fini(&d);
}

static void test_what_is_no_database_is_refused(void **state)
{
	struct mk_diag d = { 0 };

	(void)state;
	FILE *f = fopen(file, "w");
	for (int i = 0; i < 1000; i++)
		fputs("this is no database, but somebody's diary\n", f);
	fclose(f);
	assert_true(open_db(false, &d) < 0);
	assert_non_null(strstr(mk_buf_z(&d.text), file));
	mk_diag_fini(&d);
	conf.file = "/nonexistent/folder/x.db";
	assert_true(open_db(false, &d) < 0);
	assert_non_null(strstr(mk_buf_z(&d.text), conf.file));
	mk_diag_fini(&d);
}

static void test_tables_are_plain_tables_for_an_operator(void **state)
{
	sqlite3 *h;
	sqlite3_stmt *s;

	(void)state;
	open_or_fail();
	assert_int_equal(put(1, 3), MK_STORE_OK);
	assert_int_equal(sqlite3_open_v2(file, &h, SQLITE_OPEN_READONLY, NULL), SQLITE_OK);
	assert_int_equal(sqlite3_prepare_v2(h, "SELECT text, typeof(id) FROM \"order\" WHERE "
		"domain = 'd' AND \"group\" = 'g'", -1, &s, NULL), SQLITE_OK);
	assert_int_equal(sqlite3_step(s), SQLITE_ROW);
	assert_string_equal((const char *)sqlite3_column_text(s, 0), "xxx");
	assert_string_equal((const char *)sqlite3_column_text(s, 1), "integer");
	sqlite3_finalize(s);
	sqlite3_close(h);
}

/* Also before anybody has counted its rows. */
static void test_a_range_uses_the_index_of_its_column(void **state)
{
	const uint32_t group = UINT32_C(1) << 3;
	struct sql_gen g = { 0 };
	sqlite3_stmt *s;
	sqlite3 *h;

	(void)state;
	open_or_fail();
	assert_int_equal(sqlite3_open_v2(file, &h, SQLITE_OPEN_READONLY, NULL), SQLITE_OK);
	for (uint32_t bits = 0; bits <= (SQL_AFTER | SQL_BEFORE); bits++) {
		sql_begin(&g, &sqlite_dialect);
		sql_add(&g, "EXPLAIN QUERY PLAN ");
		sql_range(&g, &notes, SQL_ROWS, bits | SQL_LIMIT, group);
		assert_int_equal(sqlite3_prepare_v2(h, g.text.p, -1, &s, NULL), SQLITE_OK);
		assert_int_equal(sqlite3_step(s), SQLITE_ROW);
		assert_non_null(strstr((const char *)sqlite3_column_text(s, 3), "order.group"));
		sqlite3_finalize(s);
	}
	sql_fini(&g);
	sqlite3_close(h);
}

/* A limit on file size is what a full disk is to SQLite: writes fail. */
static void test_a_full_disk_answers_retry_and_heals(void **state)
{
	struct rlimit was, full;
	int64_t kept = 0;
	enum mk_store_status s;

	(void)state;
	open_or_fail();
	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &was), 0);
	full = was;
	full.rlim_cur = 600 * 1024;
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &full), 0);
	while ((s = put(kept, 20000)) == MK_STORE_OK)
		kept++;
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &was), 0);
	assert_int_equal(s, MK_STORE_RETRY);
	assert_true(kept > 5);
	assert_int_equal(count(), kept);       /* nothing lost, nothing half    */
	assert_int_equal(put(kept, 20000), MK_STORE_OK);
	assert_int_equal(count(), kept + 1);
	close_db();
	open_or_fail();
	assert_int_equal(count(), kept + 1);
}

static void test_another_programs_lock_is_waited_for(void **state)
{
	sqlite3 *h;

	(void)state;
	open_or_fail();
	assert_int_equal(sqlite3_open(file, &h), SQLITE_OK);
	assert_int_equal(sqlite3_exec(h, "BEGIN IMMEDIATE", NULL, NULL, NULL), SQLITE_OK);
	assert_int_equal(put(1, 10), MK_STORE_RETRY);
	assert_int_equal(count(), 0);          /* reading goes on               */
	assert_int_equal(sqlite3_exec(h, "COMMIT", NULL, NULL, NULL), SQLITE_OK);
	assert_int_equal(put(1, 10), MK_STORE_OK);
	sqlite3_close(h);
}

static void test_a_conflict_undoes_nothing_of_others(void **state)
{
	/* Two requests of one transaction: what the queue makes of callers that
	 * come while another leads. */
	(void)state;
	open_or_fail();
	assert_int_equal(put(1, 10), MK_STORE_OK);
	struct mk_value row[] = { mk_textz("d"), mk_textz("u"), mk_int(2), mk_textz("g"),
		mk_textz("t") };
	struct mk_value taken[] = { mk_textz("d"), mk_textz("u"), mk_int(1), mk_textz("g"),
		mk_textz("t") };
	struct mk_write w[] = { { MK_WRITE_PUT, &notes, row, MK_NEW },
		{ MK_WRITE_PUT, &notes, taken, MK_NEW } };
	uint32_t failed = 9;
	assert_int_equal(mk_batch(st, w, 2, &failed), MK_STORE_CONFLICT);
	assert_int_equal(failed, 1);
	assert_int_equal(count(), 1);
}

/* What this process has read from files so far. */
static long long bytes_read(void)
{
	FILE *f = fopen("/proc/self/io", "r");
	char line[64];

	if (f == NULL)
		skip();
	assert_non_null(fgets(line, sizeof line, f));
	fclose(f);
	assert_memory_equal(line, "rchar: ", 7);
	return strtoll(line + 7, NULL, 10);
}

/* As another program would. The first value, or 0. */
static int64_t ask(const char *sql)
{
	sqlite3 *h;
	sqlite3_stmt *s;
	int64_t value;

	assert_int_equal(sqlite3_open(file, &h), SQLITE_OK);
	sqlite3_busy_timeout(h, 60000);
	assert_int_equal(sqlite3_prepare_v2(h, sql, -1, &s, NULL), SQLITE_OK);
	value = sqlite3_step(s) == SQLITE_ROW ? sqlite3_column_int64(s, 0) : 0;
	assert_int_equal(sqlite3_finalize(s), SQLITE_OK);
	sqlite3_close(h);
	return value;
}

static int64_t pages_with_the_secret(void)
{
	return ask("SELECT count(*) FROM \"order.fts_data\" WHERE instr(block, CAST('quagga' AS BLOB))");
}

static void test_an_update_with_the_same_words_leaves_the_index_alone(void **)
{
	static const char segments[] = "SELECT count(*) FROM \"order.fts_data\"";

	for (int is_older = 0; is_older < 2; is_older++) {
		if (is_older) {
			ask("DROP TRIGGER \"order.fts_update\"");
			ask("CREATE TRIGGER \"order.fts_update\" AFTER UPDATE ON \"order\" BEGIN "
			    "INSERT INTO \"order.fts\" (rowid, text) VALUES (new._rowid, 'older'); END");
		}
		open_or_fail();
		assert_int_equal(put(1, 3), MK_STORE_OK);
		const int64_t before = ask(segments);

		assert_int_equal(put(1, 3), MK_STORE_OK);
		assert_int_equal(ask(segments), before);
		assert_int_equal(put(1, 5), MK_STORE_OK);
		assert_int_equal(ask("SELECT count(*) FROM \"order.fts\"('xxx')"), 0);
		assert_int_equal(ask("SELECT count(*) FROM \"order.fts\"('xxxxx')"), 1);
		close_db();
	}
}

/* An index of several steps, in which only the user "gone" has said the secret. */
static void write_many_words(void)
{
	open_or_fail();
	close_db();
	ask("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000) "
	    "INSERT INTO \"order\" (domain, user, id, \"group\", text, _version) "
	    "SELECT 'd', iif(i % 1000, 'u', 'gone'), i, 'g', iif(i % 1000, 'w' || hex(randomblob(20)), "
	    "'zquagga'), 1 FROM n");
	assert_true(pages_with_the_secret() > 0);
}

static void check_swept(void)
{
	for (int k = 0; k < 6000 && ask("SELECT count(*) FROM meerkat_sweeps") != 0; k++)
		usleep(10000);
	assert_int_equal(ask("SELECT count(*) FROM meerkat_sweeps"), 0);
	assert_int_equal(pages_with_the_secret(), 0);
	assert_int_equal(ask("SELECT count(*) FROM \"order.fts\" WHERE \"order.fts\" MATCH 'w*'"), 19980);
}

static void test_erased_words_leave_the_search_index(void **state)
{
	struct mk_value partition[] = { mk_textz("d"), mk_textz("gone") };

	(void)state;
	write_many_words();
	open_or_fail();
	assert_int_equal(mk_delete_range(st, &notes, partition, NULL, NULL), MK_STORE_OK);
	check_swept();
}

static void test_a_sweep_goes_on_after_a_restart(void **state)
{
	struct mk_value partition[] = { mk_textz("d"), mk_textz("gone") };

	(void)state;
	write_many_words();
	open_or_fail();
	assert_int_equal(mk_delete_range(st, &notes, partition, NULL, NULL), MK_STORE_OK);
	close_db();
	open_or_fail();
	check_swept();
}

/* Gives a user the rows 1 to n. text is an SQL expression of i. */
static void write_rows(const char *user, int n, const char *text)
{
	char sql[1024];

	snprintf(sql, sizeof sql,
		"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) "
		"INSERT INTO \"order\" (domain, user, id, \"group\", text, _version) "
		"SELECT 'd', '%s', i, 'g' || (i %% 2), %s, 1 FROM n", n, user, text);
	ask(sql);
}

/* The sum of the ids that all pages have. It checks their order, and that the count agrees. */
static int64_t sum_of_found(const char *user, struct mk_range range)
{
	const struct mk_value partition[] = { mk_textz("d"), mk_textz(user) };
	struct mk_value last = mk_int(range.backward ? INT64_MAX : 0);
	struct mk_rows page = { .more = true };
	int64_t sum = 0;
	uint64_t n;

	range.size = sizeof range;
	assert_int_equal(mk_count_rows(st, &notes, partition, &range, &n), MK_STORE_OK);
	for (range.limit = 7; page.more; n -= page.n) {
		assert_int_equal(mk_query(st, &notes, partition, &range, &page), MK_STORE_OK);
		for (uint32_t k = 0; k < page.n; k++) {
			assert_int_equal(page.row[k].v[2].as.i < last.as.i, range.backward);
			last = page.row[k].v[2];
			sum += last.as.i;
		}
		*(range.backward ? &range.before : &range.after) = &last;
	}
	assert_int_equal(n, 0);
	return sum;
}

static void test_a_search_finds_what_the_index_has(void **)
{
	static const char *const searches[][2] = { { "cafe", "cafe*" }, { "CAFÉ", "CAFÉ*" },
		{ "caf zür", "caf* zür*" }, { "zur caf", "zur* caf*" }, { "σοφ", "σοφ*" },
		{ "straß", "straß*" }, { "strass", "strass*" }, { "viet", "viet*" }, { "VIỆT", "VIỆT*" },
		{ "don’t", "\"don’t\"*" }, { "t’don", "\"t’don\"*" }, { "— cafe", "\"—\"* cafe*" },
		{ "—", "\"—\"*" }, { "東京", "東京*" }, { "afe", "afe*" }, { "n29", "n29*" },
		{ "n299 n2", "n299* n2*" }, { "cafe n7", "cafe* n7*" } };
	static const char texts[] = "CASE i % 7 WHEN 0 THEN 'Café in ZÜRICH' "
		"WHEN 1 THEN 'cafe' || char(769) WHEN 2 THEN 'ΣΟΦΊΑ, Straße' WHEN 3 THEN 'Việt—東京都' "
		"WHEN 4 THEN 'don’t' WHEN 5 THEN 'x_cafeteria t don' ELSE '' END || ' n' || i";
	static const struct { const char *name; int rows; } users[] = { { "few", 20 }, { "some", 300 },
		{ "many", 600 } };
	const struct mk_value odd[5] = { [3] = mk_textz("g1") };
	char sql[512];

	open_or_fail();
	write_rows("others", 5000, "'cafe'");
	for (int u = 0; u < 3; u++)
		write_rows(users[u].name, users[u].rows, texts);
	for (size_t k = 0; k < sizeof searches / sizeof *searches; k++)
		for (int n = 0; n < 6; n++) {
			const bool is_odd = n >= 3;
			const struct mk_range range = { .search = searches[k][0], .backward = is_odd,
				.equals = is_odd ? odd : NULL };

			snprintf(sql, sizeof sql, "SELECT sum(id) FROM \"order\" WHERE user = '%s' "
				"AND id %% 2 >= %d AND _rowid IN (SELECT rowid FROM \"order.fts\"('%s'))",
				users[n % 3].name, is_odd, searches[k][1]);
			assert_int_equal(sum_of_found(users[n % 3].name, range), ask(sql));
		}
}

/* With an empty index, only those searches find anything that do not use it. */
static void test_only_a_rare_word_of_a_large_range_needs_the_index(void **)
{
	open_or_fail();
	write_rows("few", 10, "'hello n' || i");
	write_rows("some", 300, "'hello n' || i");
	write_rows("many", 5000, "iif(i % 10, '', 'hello') || ' n' || i");
	assert_int_equal(sum_of_found("many", (struct mk_range){ .search = "n4999" }), 4999);
	ask("INSERT INTO \"order.fts\" (\"order.fts\") VALUES ('delete-all')");
	assert_int_equal(sum_of_found("few", (struct mk_range){ .search = "n7" }), 7);
	assert_int_equal(sum_of_found("some", (struct mk_range){ .search = "hel n299" }), 299);
	assert_int_equal(sum_of_found("many", (struct mk_range){ .search = "hello" }), 5010 * 250);
	assert_int_equal(sum_of_found("many", (struct mk_range){ .search = "n4999" }), 0);
}

static void test_a_rare_word_does_not_read_a_large_range(void **)
{
	char user[201] = "";

	memset(user, 'u', sizeof user - 1);
	open_or_fail();
	write_rows(user, 20000, "iif(i % 5000, '', 'rare') || ' common'");
	close_db();
	conf.mmap = 0;
	open_or_fail();
	const long long before = bytes_read();

	assert_int_equal(sum_of_found(user, (struct mk_range){ .search = "rare" }), 50000);
	assert_in_range(bytes_read() - before, 1, 2 << 20);    /* the keys alone have 4 MB */
}

static void test_a_million_rows_open_at_once(void **state)
{
	sqlite3 *h;
	char *error = NULL;

	(void)state;
	open_or_fail();
	close_db();
	assert_int_equal(sqlite3_open(file, &h), SQLITE_OK);
	sqlite3_exec(h, "PRAGMA synchronous = OFF", NULL, NULL, NULL);
	assert_int_equal(sqlite3_exec(h, "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 "
		"FROM n WHERE i < 1000000) INSERT INTO accounts SELECT 'example.org', "
		"printf('user%07d', i), zeroblob(60), 1 FROM n", NULL, NULL, &error), SQLITE_OK);
	sqlite3_close(h);
	conf.mmap = 0;                         /* so all that is read is counted */
	long long before = bytes_read();
	open_or_fail();
	struct mk_value key[] = { mk_textz("example.org"), mk_textz("user0777777") };
	struct mk_row row;
	assert_int_equal(mk_get(st, &accounts, key, &row), MK_STORE_OK);
	assert_in_range(bytes_read() - before, 1, 1 << 20);    /* of 90 MB      */
}

static off_t wal_size(void)
{
	char path[128];
	struct stat s;

	snprintf(path, sizeof path, "%s-wal", file);
	assert_int_equal(stat(path, &s), 0);
	return s.st_size;
}

static void put_accounts(int n, size_t bytes)
{
	char *key = mk_alloc(bytes), user[16];

	for (int k = 0; k < n; k++) {
		snprintf(user, sizeof user, "u%d", k);
		struct mk_value row[] = { mk_textz("d"), mk_textz(user), mk_blob(key, bytes) };
		assert_int_equal(mk_put(st, &accounts, row, MK_ANY), MK_STORE_OK);
		mk_store_job_end(st);
	}
	mk_free(key);
}

static void test_many_small_commits_get_short_checkpoints(void **state)
{
	(void)state;
	conf.synchronous = 1;
	open_or_fail();
	put_accounts(1000, 10000);
	assert_in_range(wal_size(), 1 << 20, 8 << 20);
}

static void test_few_large_commits_share_a_checkpoint(void **state)
{
	(void)state;
	conf.synchronous = 1;
	open_or_fail();
	put_accounts(90, 900000);
	assert_in_range(wal_size(), 60 << 20, 65 << 20);
}

/* name: syscr or syscw. A call of this function makes one read. */
static long system_calls(const char *name)
{
	char text[512] = "";
	const int fd = open("/proc/thread-self/io", O_RDONLY);

	if (fd < 0)
		skip();
	assert_true(read(fd, text, sizeof text - 1) > 0);
	close(fd);
	return strtol(strstr(text, name) + strlen("syscr:"), NULL, 10);
}

static void test_a_small_transaction_is_one_write(void **)
{
	open_or_fail();
	assert_int_equal(put(1, 10), MK_STORE_OK);
	const long before = system_calls("syscw");

	assert_int_equal(put(1, 10), MK_STORE_OK);
	assert_int_equal(system_calls("syscw") - before, 1);
}

static void test_a_small_read_after_a_commit_reads_no_page(void **)
{
	const struct mk_value key[] = { mk_textz("d"), mk_textz("u"), mk_int(1) };
	struct mk_rows rows;
	struct mk_row row;

	open_or_fail();
	assert_int_equal(count(), 0);
	assert_int_equal(put(1, 10), MK_STORE_OK);
	const long before = system_calls("syscr");

	assert_int_equal(mk_get(st, &notes, key, &row), MK_STORE_OK);
	assert_int_equal(mk_query(st, &notes, key, NULL, &rows), MK_STORE_OK);
	assert_int_equal(count(), 1);
	assert_int_equal(system_calls("syscr") - before, 1);
}

static void test_a_range_of_any_size_is_whole_after_a_commit(void **)
{
	const struct mk_value partition[] = { mk_textz("d"), mk_textz("u") };
	struct mk_rows rows;

	open_or_fail();
	for (uint32_t n = 1; n <= 10; n++)
		for (uint32_t limit = 7; limit <= 10; limit++) {
			const struct mk_range range = { .size = sizeof range, .limit = limit };
			uint64_t counted;

			assert_int_equal(put(n, 10), MK_STORE_OK);
			assert_int_equal(mk_query(st, &notes, partition, &range, &rows), MK_STORE_OK);
			assert_int_equal(rows.n, n < limit ? n : limit);
			assert_int_equal(rows.more, n > limit);
			assert_int_equal(put(n, 10), MK_STORE_OK);
			assert_int_equal(mk_count_rows(st, &notes, partition, &range, &counted), MK_STORE_OK);
			assert_int_equal(counted, n < limit ? n : limit);
		}
}

/* The cache is too small for it, so SQLite writes, reads and overwrites frames before the commit. */
static void write_large_transaction(const char *end)
{
	struct mk_backend_db db = { .path = file, .fd = -1, .cache = 64 << 10, .synchronous = 1 };
	struct mk_backend_conn c = { 0 };

	assert_int_equal(conn_init(&c, &db, true), 0);
	assert_int_equal(conn_exec(&c, "BEGIN; WITH RECURSIVE n(k) AS (SELECT 1 UNION ALL SELECT k + 1 FROM n "
		"LIMIT 500) INSERT INTO large SELECT zeroblob(1000), 0 FROM n; UPDATE large SET n = n + 1"), 0);
	assert_int_equal(conn_exec(&c, end), SQLITE_OK);
	assert_int_equal(conn_exec(&c, "INSERT INTO large VALUES (NULL, 1)"), SQLITE_OK);
	conn_fini(&c);
}

/* Returns the path of the copy, until the next call. */
static const char *copy_file(const char *suffix)
{
	static char path[128];

	snprintf(path, sizeof path, "%s%s", file, suffix);
	const int from = open(path, O_RDONLY);

	snprintf(path, sizeof path, "%s/copy%s", folder, suffix);
	const int to = open(path, O_WRONLY | O_CREAT, 0600);

	assert_true(sendfile(to, from, NULL, 1 << 30) > 0);
	close(from);
	close(to);
	return path;
}

static void test_large_transactions_are_recovered_from_the_log(void **)
{
	struct mk_backend_conn copy = { 0 };
	sqlite3 *h;

	/* This connection keeps the others from emptying the log when they close. */
	assert_int_equal(sqlite3_open(file, &h), SQLITE_OK);
	assert_int_equal(sqlite3_exec(h, "PRAGMA journal_mode = WAL; CREATE TABLE large (bytes, n)", NULL, NULL,
		NULL), SQLITE_OK);
	write_large_transaction("ROLLBACK");
	write_large_transaction("COMMIT");
	copy_file("-wal");
	assert_int_equal(sqlite3_open(copy_file(""), &copy.h), SQLITE_OK);
	sqlite3_close(h);
	assert_int_equal(conn_ask(&copy, "SELECT sum(n) FROM large"), 2 + 500 + 1);
	sqlite3_close(copy.h);
}

static void no_log(const char *line, size_t n)
{
	(void)line, (void)n;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_the_files_are_their_owners_alone),
		TEST(test_a_dry_run_makes_nothing),
		TEST(test_what_is_no_database_is_refused),
		TEST(test_tables_are_plain_tables_for_an_operator),
		TEST(test_a_range_uses_the_index_of_its_column),
		TEST(test_a_full_disk_answers_retry_and_heals),
		TEST(test_another_programs_lock_is_waited_for),
		TEST(test_a_conflict_undoes_nothing_of_others),
		TEST(test_an_update_with_the_same_words_leaves_the_index_alone),
		TEST(test_erased_words_leave_the_search_index),
		TEST(test_a_sweep_goes_on_after_a_restart),
		TEST(test_a_search_finds_what_the_index_has),
		TEST(test_only_a_rare_word_of_a_large_range_needs_the_index),
		TEST(test_a_rare_word_does_not_read_a_large_range),
		TEST(test_a_million_rows_open_at_once),
		TEST(test_many_small_commits_get_short_checkpoints),
		TEST(test_few_large_commits_share_a_checkpoint),
		TEST(test_a_small_transaction_is_one_write),
		TEST(test_a_small_read_after_a_commit_reads_no_page),
		TEST(test_a_range_of_any_size_is_whole_after_a_commit),
		TEST(test_large_transactions_are_recovered_from_the_log),
	};

	if (getenv("MK_TEST_LOG") == NULL)
		mk_log_capture(no_log);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
