/*
 * sqlite/pages_test.c - checksums, read errors, and backups of damaged files (checksum.c, vfs.c, dump.c)
 *
 * FLIPS=N flips more bits.
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "damage.h"
#include "vfs.h"
#include "base/log.h"
#include "base/memory.h"
#include "store/store.h"

mk_plugin_entry_fn mk_plugin_entry_sqlite;

enum { PAGE = 1024, ROWS = 600, TABLES = 3, MARK = 6, TEXT_MAX = 3000 };

/* Two tables that look alike, with an index each, and one with rowids. Row n is in table n % TABLES. */
static const struct mk_column note_columns[] = { { "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT }, { "n", MK_INT, MK_COL_INDEX }, { "text", MK_TEXT, 0 }, { 0 } };
static const struct mk_column word_columns[] = { { "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT }, { "n", MK_INT, 0 }, { "text", MK_TEXT, MK_COL_SEARCH }, { 0 } };
static const struct mk_table tables[TABLES] = {
	{ .size = sizeof *tables, .version = 1, .name = "notes", .columns = note_columns },
	{ .size = sizeof *tables, .version = 1, .name = "twins", .columns = note_columns },
	{ .size = sizeof *tables, .version = 1, .name = "words", .columns = word_columns },
};

static char folder[64], file[96];
static const struct mk_backend *backend;
static struct mk_backend_db *db;
static struct mk_backend_conn *conn;
static uint8_t image[1 << 20];
static size_t image_size;
static uint64_t seed;

static size_t pick(size_t n)
{
	seed = seed * 6364136223846793005u + 1442695040888963407u;
	return (size_t)(seed >> 33) % n;
}

/* Repeats the row's mark, so that each page tells whose rows it has. Some need overflow pages. */
static struct mk_str text_of(int id)
{
	static char text[TEXT_MAX + 1];
	size_t n = id % 50 == 1 ? TEXT_MAX : 120;

	snprintf(text, sizeof text, "<%04u>", (unsigned)id % 10000);
	for (size_t at = MARK; at < n; at += MARK)
		memcpy(text + at, text, MARK);
	return (struct mk_str){ text, n };
}

/* Of each size that SQLite has for integers. */
static int64_t number_of(int id) { return (id % 2 != 0 ? -1 : 1) * (INT64_C(1) << id % 63); }

static enum mk_store_status append(int id)
{
	struct mk_value row[] = { mk_textz("d"), mk_int(id), mk_int(number_of(id)), mk_text(text_of(id)) };

	return backend->append(conn, &(struct mk_write){ MK_WRITE_PUT, &tables[id % TABLES], row, MK_NEW }, 1);
}

static void reconnect(void)
{
	backend->conn_close(conn);
	assert_int_equal(backend->conn_open(db, &conn), 0);
}

static bool db_open(int64_t mmap)
{
	struct sqlite_conf conf = { .file = file, .busy_timeout = 60000, .page_size = PAGE, .mmap = mmap };
	struct mk_diag d = { 0 };
	int r = backend->db_open(NULL, &conf, (const struct mk_table *[]){ tables, tables + 1, tables + 2, NULL },
		false, &d, &db);

	mk_diag_fini(&d);
	return r == 0 && backend->conn_open(db, &conn) == 0;
}

static void db_close(void)
{
	backend->conn_close(conn);
	backend->db_close(db);
}

static void as_another_program(const char *sql)
{
	sqlite3 *h;

	assert_int_equal(sqlite3_open(file, &h), SQLITE_OK);
	sqlite3_busy_timeout(h, 60000);
	assert_int_equal(sqlite3_exec(h, sql, NULL, NULL, NULL), SQLITE_OK);
	sqlite3_close(h);
}

static void overwrite(size_t at, const void *p, size_t n)
{
	assert_int_equal(pwrite(db->fd, p, n, (off_t)at), n);
}

/* *state: SQL that makes the file, or NULL. Rows from ROWS on are deleted again, which leaves free pages. */
static int setup(void **state)
{
	struct mk_value domain = mk_textz("d"), last = mk_int(ROWS - 1);

	snprintf(folder, sizeof folder, "%s/mk-pages-XXXXXX", access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	assert_non_null(mkdtemp(folder));
	snprintf(file, sizeof file, "%s/db", folder);
	if (*state != NULL)
		as_another_program(*state);
	assert_true(db_open(0));
	for (int id = 0; id < ROWS + 90; id++)
		assert_int_equal(append(id), MK_STORE_OK);
	for (int t = 0; t < TABLES; t++)
		assert_int_equal(backend->delete_range(conn, &tables[t], &domain,
			&(struct mk_range){ .after = &last }, &(uint64_t){ 0 }), MK_STORE_OK);
	db_close();
	assert_true(db_open(0));
	image_size = (size_t)pread(db->fd, image, sizeof image, 0);
	assert_in_range(image_size, PAGE, sizeof image - 1);
	seed = 41;
	return 0;
}

static int teardown(void **)
{
	db_close();
	unlink(file);
	snprintf(file, sizeof file, "%s/db-reserve", folder);
	unlink(file);
	return rmdir(folder);
}

struct found { int table, right, wrong; bool has[2 * ROWS], reports_damage; };

static bool take_row(void *arg, const struct mk_value *row)
{
	struct found *f = arg;

	if (row == NULL)
		return true;
	int id = row[1].type == MK_INT && row[1].as.i >= 0 && row[1].as.i < (int64_t)sizeof f->has
		? (int)row[1].as.i : -1;
	if (id % TABLES == f->table && !f->has[id] && mk_str_eqz(mk_value_str(&row[0]), "d") &&
	    row[2].as.i == number_of(id) && mk_str_eq(mk_value_str(&row[3]), text_of(id))) {
		f->has[id] = true;
		f->right++;
	} else {
		f->wrong++;
	}
	return true;
}

static struct found dump_snapshot(void)
{
	struct found f = { 0 };

	for (; f.table < TABLES; f.table++) {
		struct mk_dump_damage damage;

		assert_int_equal(backend->dump(conn, &tables[f.table], take_row, &f, &damage), MK_STORE_OK);
		f.reports_damage |= damage.pages + damage.rows != 0;
	}
	backend->snapshot_end(conn);
	return f;
}

static struct found dump(void)
{
	assert_int_equal(backend->snapshot_begin(conn), MK_STORE_OK);
	return dump_snapshot();
}

/* By SQL, without a cached page. */
static struct found scan(void)
{
	struct mk_arena *a = mk_arena_new();
	struct found f = { 0 };

	sqlite3_db_release_memory(conn->h);
	for (; f.table < TABLES; f.table++) {
		struct mk_rows rows = { 0 };

		f.reports_damage |= backend->scan(conn, &tables[f.table], MK_STR_NONE, NULL, ROWS, a, &rows) !=
			MK_STORE_OK;
		for (uint32_t k = 0; k < rows.n; k++)
			take_row(&f, rows.row[k].v);
	}
	mk_arena_free(&a);
	return f;
}

static void assert_whole(struct found f, int rows)
{
	assert_int_equal(f.right, rows);
	assert_int_equal(f.wrong, 0);
	assert_false(f.reports_damage);
}

static bool page_has(size_t at, const char *text, size_t n)
{
	return memmem(image + at / PAGE * PAGE, PAGE, text, n) != NULL;
}

static bool is_schema(size_t at) { return at < PAGE || page_has(at, "CREATE ", 7); }

static size_t place_of(int id)
{
	return (size_t)((uint8_t *)memmem(image, image_size, text_of(id).p, text_of(id).n) - image);
}

static int flips(void)
{
	const char *wanted = getenv("FLIPS");

	return wanted != NULL ? (int)strtol(wanted, NULL, 10) : 200;
}

/* ---- checksums ----------------------------------------------------------------------- */

static void test_one_bit_is_repaired_and_two_are_not(void **)
{
	static uint8_t page[65536];

	for (size_t size = 1024; size <= sizeof page; size *= 8) {
		for (size_t k = 0; k < size; k++)
			page[k] = (uint8_t)(k * k / 7);
		page_encode(page, size, 2);
		/* Stored files depend on it. */
		if (size == 1024)
			assert_int_equal(get32(page + size - 24), 0x5c37f120);
		for (size_t k = 0; k < sizeof page / size; k++) {
			/* The highest bit of a word causes no carries, so it is the hardest to locate. */
			size_t at = pick(size - 16) | 7;

			page[at] ^= 0x80;
			assert_false(page_is_intact(page, size));
			page[0] ^= 1;
			assert_int_equal(page_repair(page, size), -1);
			page[0] ^= 1;
			assert_int_equal(page_repair(page, size), at);
			assert_true(page_is_intact(page, size));
		}
	}
}

static void test_no_flipped_bit_changes_an_answer(void **)
{
	for (int k = 0; k < flips(); k++) {
		size_t at = DB_HEADER_BYTES + pick(image_size - DB_HEADER_BYTES);

		overwrite(at, &(uint8_t){ image[at] ^ 1u << pick(8) }, 1);
		reconnect();
		assert_whole(k % 2 == 0 ? scan() : dump(), ROWS);
		overwrite(at, image + at, 1);
	}
	assert_true(db->reported_repair != 0 && db->reported_damage == 0);
}

static void test_no_flipped_bit_of_the_header_turns_checksums_off(void **)
{
	for (size_t bit = 0; bit < (size_t)8 * DB_HEADER_BYTES; bit++) {
		overwrite(bit / 8, &(uint8_t){ image[bit / 8] ^ 1u << bit % 8 }, 1);
		reconnect();
		assert_int_equal(conn_ask(conn, "PRAGMA page_count"), image_size / PAGE);
		assert_int_equal(vfs_checksums(conn), CHECKSUMS_ON);
		overwrite(bit / 8, image + bit / 8, 1);
	}
}

static void test_a_mapped_page_is_verified_and_repaired_in_the_file(void **)
{
	char byte = '=';

	overwrite(place_of(300), &byte, 1);
	db_close();
	assert_true(db_open(sizeof image));
	assert_whole(scan(), ROWS);
	assert_int_equal(pread(db->fd, &byte, 1, (off_t)place_of(300)), 1);
	assert_int_equal(byte, '<');
}

static void test_a_page_in_the_wrong_place_is_damage(void **)
{
	overwrite(place_of(302) / PAGE * PAGE, image + place_of(32) / PAGE * PAGE, PAGE);
	assert_true(scan().reports_damage);
	assert_int_equal(dump().wrong, 0);
}

static void test_another_program_may_read_and_checkpoint_but_its_write_ends_checksums(void **)
{
	assert_int_equal(append(ROWS + 1), MK_STORE_OK);
	as_another_program("SELECT * FROM twins; PRAGMA wal_checkpoint(TRUNCATE)");
	assert_whole(scan(), ROWS + 1);
	assert_int_equal(vfs_checksums(conn), CHECKSUMS_ON);
	/* One bit, which must not be repaired. */
	as_another_program("UPDATE notes SET text = '=' || substr(text, 2) WHERE id = 300");
	assert_int_equal(append(ROWS + 51), MK_STORE_OK);
	struct found f = scan();
	assert_true(f.right == ROWS + 1 && f.wrong == 1 && !f.reports_damage);
	assert_int_equal(vfs_checksums(conn), CHECKSUMS_OFF);
}

/* ---- backups ------------------------------------------------------------------------- */

static void assert_lost_only_rows_of(size_t at, const struct found *f)
{
	for (int id = 0; id < ROWS; id++)
		if (!f->has[id] && !page_has(at, text_of(id).p, MARK))
			fail_msg("damage at %zu has cost row %d", at, id);
}

static void test_any_page_costs_only_its_own_rows(void **)
{
	uint8_t garbage[PAGE];
	int interior = 0;

	memset(garbage, 0x5a, sizeof garbage);
	for (size_t at = 0; at < image_size; at += PAGE) {
		if (is_schema(at))
			continue;
		overwrite(at, garbage, PAGE);
		struct found f = dump();
		assert_lost_only_rows_of(at, &f);
		assert_true(f.wrong == 0 && memchr(f.has + ROWS, true, ROWS) == NULL);
		assert_true(f.right == ROWS || f.reports_damage);
		overwrite(at, image + at, PAGE);
		interior += image[at] == 2 || image[at] == 5;
	}
	assert_true(interior > 10);
}

/* A wrong value can't be noticed there, but a missing row is. Half of the bits are in headers and pointers. */
static void test_a_flipped_bit_without_checksums_loses_no_row_silently(void **)
{
	for (int k = 0; k < flips(); k++) {
		size_t at = pick(image_size / PAGE) * PAGE + pick(k % 2 == 0 ? PAGE : 16);

		if (is_schema(at))
			continue;
		overwrite(at, &(uint8_t){ image[at] ^ 1u << pick(8) }, 1);
		struct found f = dump();
		assert_true(f.wrong <= 1 && (f.right + f.wrong == ROWS || f.reports_damage));
		/* If both of the tables that look alike point to a page, it is given to neither. */
		if (image[at / PAGE * PAGE] != 2)
			assert_lost_only_rows_of(at, &f);
		overwrite(at, image + at, 1);
	}
}

static void test_a_damaged_list_of_tables_prevents_no_backup(void **)
{
	int64_t page = conn_ask(conn, "SELECT rootpage FROM sqlite_master WHERE name = 'meerkat_tables'");

	overwrite((size_t)(page - 1) * PAGE, "damaged", 7);
	db_close();
	assert_true(db_open(0) && db->reported_damage != 0);
	assert_whole(dump(), ROWS);
}

static void test_a_dump_has_the_wal_up_to_its_snapshot(void **)
{
	for (int rows = ROWS + 1; rows < ROWS + 9; rows += 2) {
		assert_int_equal(append(rows - 1), MK_STORE_OK);
		if (rows % 4 == 1)
			as_another_program("PRAGMA wal_checkpoint");
		assert_int_equal(backend->snapshot_begin(conn), MK_STORE_OK);
		assert_int_equal(append(rows), MK_STORE_OK);
		as_another_program("PRAGMA wal_checkpoint");
		assert_whole(dump_snapshot(), rows);
	}
}

/* ---- read errors --------------------------------------------------------------------- */

/* Reads that begin in this range fail so many times. */
static struct { _Atomic int64_t from, to, times; } broken;

static ssize_t broken_pread(int fd, void *p, size_t n, int64_t at)
{
	if (at < broken.from || at >= broken.to || broken.times-- <= 0)
		return pread(fd, p, n, at);
	errno = EIO;
	return -1;
}

static void break_reads(int64_t from, int64_t bytes, int64_t times)
{
	broken.from = from;
	broken.to = from + bytes;
	broken.times = times;
}

static void test_a_failing_disk_is_no_damage(void **)
{
	assert_int_equal(backend->snapshot_begin(conn), MK_STORE_OK);
	break_reads(0, sizeof image, INT64_MAX);
	assert_int_equal(append(ROWS), MK_STORE_RETRY);
	assert_int_equal(backend->dump(conn, tables, take_row, &(struct found){ 0 },
		&(struct mk_dump_damage){ 0 }), MK_STORE_RETRY);
	backend->snapshot_end(conn);
	break_reads((conn_ask(conn, "SELECT rootpage FROM sqlite_master WHERE name = 'notes'") - 1) * PAGE, 1, 3);
	assert_int_equal(append(ROWS), MK_STORE_OK);
	assert_true(broken.times <= 0 && db->reported_damage == 0);
	assert_whole(scan(), ROWS + 1);
}

static void test_rows_that_a_bad_sector_sets_aside_are_saved_and_deleted(void **)
{
	struct mk_value domain = mk_textz("d"), after = mk_int(ROWS);

	break_reads((conn_ask(conn, "SELECT rootpage FROM sqlite_master WHERE name = 'notes.n'") - 1) * PAGE, 1,
		INT64_MAX);
	assert_int_equal(append(ROWS), MK_STORE_OK);
	assert_int_equal(append(ROWS + TABLES), MK_STORE_OK);
	assert_whole(scan(), ROWS);
	assert_whole(dump(), ROWS + 2);
	assert_int_equal(backend->delete_range(conn, tables, &domain, &(struct mk_range){ .after = &after },
		&(uint64_t){ 0 }), MK_STORE_OK);
	db_close();
	break_reads(0, 0, 0);
	assert_true(db_open(0));
	assert_whole(scan(), ROWS + 1);
}

static void no_log(const char *, size_t)
{
}

static char old_file[] = "PRAGMA page_size = 1024; CREATE TABLE other (x)";

static void test_the_writers_cache_follows_a_small_memory_limit(void **)
{
	assert_int_equal(conn_ask(&db->writer, "PRAGMA cache_size"), -8192);
	db_close();
	mk_memory_set_limits(64 << 20, INT64_MAX);
	assert_true(db_open(0));
	mk_memory_set_limits(INT64_MAX, INT64_MAX);
	assert_int_equal(conn_ask(&db->writer, "PRAGMA cache_size"), -2048);
}

#define TEST(name)     cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_OLD(name) cmocka_unit_test_prestate_setup_teardown(name, setup, teardown, old_file)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_one_bit_is_repaired_and_two_are_not),
		TEST(test_no_flipped_bit_changes_an_answer),
		TEST(test_no_flipped_bit_of_the_header_turns_checksums_off),
		TEST(test_a_mapped_page_is_verified_and_repaired_in_the_file),
		TEST(test_a_page_in_the_wrong_place_is_damage),
		TEST(test_another_program_may_read_and_checkpoint_but_its_write_ends_checksums),
		TEST(test_any_page_costs_only_its_own_rows),
		TEST_OLD(test_any_page_costs_only_its_own_rows),
		TEST_OLD(test_a_flipped_bit_without_checksums_loses_no_row_silently),
		TEST(test_a_damaged_list_of_tables_prevents_no_backup),
		TEST(test_a_dump_has_the_wal_up_to_its_snapshot),
		TEST(test_a_failing_disk_is_no_damage),
		TEST(test_rows_that_a_bad_sector_sets_aside_are_saved_and_deleted),
		TEST(test_the_writers_cache_follows_a_small_memory_limit),
	};
	sqlite3_vfs *unix_vfs = sqlite3_vfs_find(NULL);

	unix_vfs->xSetSystemCall(unix_vfs, "pread64", (sqlite3_syscall_ptr)broken_pread);
	if (sizeof(long) == sizeof(int64_t))
		unix_vfs->xSetSystemCall(unix_vfs, "pread", (sqlite3_syscall_ptr)broken_pread);
	backend = mk_plugin_entry_sqlite(MK_ABI_MAJOR)->backend;
	if (getenv("MK_TEST_LOG") == NULL)
		mk_log_capture(no_log);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
