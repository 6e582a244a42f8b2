/*
 * sqlite/damage_test.c - damaged logs and pages (wal.c, damage.c)
 */
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "damage.h"
#include "base/log.h"
#include "store/store.h"

mk_plugin_entry_fn mk_plugin_entry_sqlite;

enum { PAGE = 4096, FRAME = 24 + PAGE, HEADER = 32, USERS = 40, ROWS = 20 };

static const struct mk_column columns[] = { { "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_INT, MK_COL_PARTITION }, { "id", MK_INT, MK_COL_SORT }, { "text", MK_TEXT, 0 }, { 0 } };
static const struct mk_table notes = { .size = sizeof notes, .version = 1, .name = "notes", .columns = columns };

struct content { uint8_t bytes[1 << 20]; size_t size; };

static char folder[64], file[96], wal_file[96], logged[4096];
static const struct mk_backend *backend;
static struct mk_backend_db *db;
static struct mk_backend_conn *conn;
static struct content saved_db, saved_wal, scratch;

static void capture(const char *line, size_t n)
{
	size_t used = strlen(logged);

	snprintf(logged + used, sizeof logged - used, "%.*s", (int)n, line);
}

static void file_read(const char *path, struct content *out)
{
	int fd = open(path, O_RDONLY);
	ssize_t n = read(fd, out->bytes, sizeof out->bytes);

	assert_in_range(n, 0, sizeof out->bytes - 1);
	out->size = (size_t)n;
	close(fd);
}

static void file_write(const char *path, const struct content *c)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);

	assert_int_equal(write(fd, c->bytes, c->size), c->size);
	close(fd);
}

static void db_open(void)
{
	struct sqlite_conf conf = { .file = file, .busy_timeout = 100, .cache = 1 << 20 };
	struct mk_diag d = { 0 };

	logged[0] = '\0';
	if (backend->db_open(NULL, &conf, (const struct mk_table *[]){ &notes, NULL }, false, &d, &db) < 0)
		fail_msg("%s", mk_buf_z(&d.text));
	mk_diag_fini(&d);
	assert_int_equal(backend->conn_open(db, &conn), 0);
}

static void db_close(void)
{
	if (db == NULL)
		return;
	backend->conn_close(conn);
	backend->db_close(db);
	db = NULL;
}

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

static int setup(void **)
{
	/* Hundreds of syncs take no time in memory. */
	snprintf(folder, sizeof folder, "%s/mk-damage-XXXXXX", access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	assert_non_null(mkdtemp(folder));
	snprintf(file, sizeof file, "%s/meerkat.db", folder);
	snprintf(wal_file, sizeof wal_file, "%s/meerkat.db-wal", folder);
	db_open();
	return 0;
}

static int teardown(void **)
{
	db_close();
	return nftw(folder, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* One batch, with a row for each user. */
static enum mk_store_status append(int64_t id)
{
	struct mk_value rows[USERS][4];
	struct mk_write w[USERS];
	char text[USERS][128];

	for (int user = 0; user < USERS; user++) {
		snprintf(text[user], sizeof text[user], "user %02d, row %090d", user, (int)id);
		memcpy(rows[user], (struct mk_value[]){ mk_textz("d"), mk_int(user), mk_int(id),
			mk_textz(text[user]) }, sizeof rows[user]);
		w[user] = (struct mk_write){ .op = MK_WRITE_PUT, .table = &notes, .row = rows[user] };
	}
	return backend->append(conn, w, USERS);
}

/* -1 if they can't be read. */
static int64_t rows_of(int user)
{
	uint64_t n;

	return backend->count(conn, &notes, (struct mk_value[]){ mk_textz("d"), mk_int(user) },
		&(struct mk_range){ .size = sizeof(struct mk_range) }, &n) == MK_STORE_OK ? (int64_t)n : -1;
}

/* ---- the log ------------------------------------------------------------------------- */

/* Saves the files as kill -9 leaves them after four batches. Returns where the second and the last begin. */
static void crash(size_t *second_out, size_t *last_out)
{
	for (int id = 0; id < 4; id++) {
		file_read(wal_file, &saved_wal);
		if (id == 1)
			*second_out = saved_wal.size;
		*last_out = saved_wal.size;
		assert_int_equal(append(id), MK_STORE_OK);
	}
	file_read(wal_file, &saved_wal);
	file_read(file, &saved_db);
	scratch = saved_wal;
}

/* With scratch as the log. */
static void restart(void)
{
	db_close();
	file_write(file, &saved_db);
	file_write(wal_file, &scratch);
	db_open();
}

static void restart_with_flip(size_t bit)
{
	scratch.bytes[bit / 8] ^= 1u << bit % 8;
	restart();
	scratch.bytes[bit / 8] ^= 1u << bit % 8;
}

static void assert_repaired(void)
{
	static struct content now;

	if (strstr(logged, "a flipped bit is repaired") == NULL)
		fail_msg("%s", logged);
	file_read(wal_file, &now);
	assert_memory_equal(now.bytes + HEADER, saved_wal.bytes + HEADER, saved_wal.size - HEADER);
	assert_int_equal(rows_of(0), 4);
}

static void test_any_bit_of_the_header_is_repaired(void **)
{
	size_t second, last;

	crash(&second, &last);
	for (size_t bit = 0; bit < (size_t)8 * HEADER; bit++) {
		restart_with_flip(bit);
		assert_repaired();
	}
}

static void test_a_flipped_bit_in_a_frame_loses_no_transaction(void **)
{
	size_t second, last, repaired = 0, remaining = 0;
	sqlite3 *h;

	/* This turns the checksums of pages off. */
	assert_int_equal(sqlite3_open(file, &h), SQLITE_OK);
	assert_int_equal(sqlite3_exec(h, "PRAGMA user_version = 1", NULL, NULL, NULL), SQLITE_OK);
	sqlite3_close(h);
	crash(&second, &last);
	/* Salt and checksum, then a sample of the page, which a later transaction replaces. */
	for (size_t bit = 64; bit < (size_t)8 * FRAME; bit += bit < 192 ? 1 : 163) {
		restart_with_flip(8 * second + bit);
		if (bit >= 192 && strstr(logged, "one page may have a wrong bit") != NULL) {
			assert_int_equal(rows_of(0), 4);
			remaining++;
		} else {
			assert_repaired();
			repaired += bit >= 192;
		}
	}
	assert_true(remaining > 0 && repaired > 2 * remaining);
}

static void test_a_low_bit_is_repaired_in_the_last_frame_too(void **)
{
	size_t second, last;

	crash(&second, &last);
	restart_with_flip(8 * (saved_wal.size - 100) + 9);
	assert_repaired();
}

static void test_a_high_bit_is_repaired_by_the_checksum_of_its_page(void **)
{
	size_t second, last;

	crash(&second, &last);
	restart_with_flip(8 * (saved_wal.size - 100) + 31);
	assert_repaired();
}

/* The frame of a new page stays valid, and that of an older page tears the transaction. */
static void test_a_power_cut_that_loses_only_a_trailer_is_no_damage(void **)
{
	size_t begin, whole = 0;

	file_read(wal_file, &saved_wal);
	begin = saved_wal.size;
	assert_int_equal(append(0), MK_STORE_OK);      /* more than the table's first page holds */
	file_read(wal_file, &saved_wal);
	file_read(file, &saved_db);
	for (size_t end = begin + FRAME; end <= saved_wal.size; end += FRAME) {
		int64_t rows;

		scratch = saved_wal;
		memset(scratch.bytes + end - 32, 0, 32);
		restart();
		rows = rows_of(0);
		assert_in_range(rows, 0, 1);
		for (int user = 1; user < USERS; user++)
			assert_int_equal(rows_of(user), rows);
		assert_string_equal(logged, "");
		whole += (size_t)rows;
	}
	assert_true(whole > 0);
}

static void test_a_torn_last_transaction_is_no_damage(void **)
{
	size_t second, last;

	crash(&second, &last);
	memset(scratch.bytes + last + 1024, 0x5a, 512);
	restart();
	assert_string_equal(logged, "");
	assert_int_equal(rows_of(0), 3);
}

static void test_a_lost_sector_is_reported_once_and_a_copy_is_kept(void **)
{
	static struct content copy;
	size_t second, last;
	char pattern[128];
	glob_t found;

	crash(&second, &last);
	memset(scratch.bytes + second, 0, 512);
	restart();
	assert_non_null(strstr(logged, "transactions from this offset on are lost"));
	assert_int_equal(rows_of(0), 1);
	snprintf(pattern, sizeof pattern, "%s.damaged-*", wal_file);
	assert_int_equal(glob(pattern, 0, NULL, &found), 0);
	file_read(found.gl_pathv[0], &copy);
	globfree(&found);
	assert_memory_equal(copy.bytes, scratch.bytes, scratch.size);

	file_read(wal_file, &scratch);
	restart();
	assert_string_equal(logged, "");
}

static void test_a_log_that_is_in_use_is_left_alone(void **)
{
	struct mk_backend_db other = { .path = file };
	size_t second, last;

	crash(&second, &last);
	scratch.bytes[second + 100] ^= 1;
	file_write(wal_file, &scratch);
	assert_int_equal(wal_check(&other, NULL), 0);
	assert_string_equal(logged, "");
}

/* ---- pages --------------------------------------------------------------------------- */

/* Fills the table, and flips two bits in the type of the leaf page with the last row of user 7. */
static void damage_a_page(size_t *offset_out)
{
	size_t page_size;
	char text[128];

	for (int id = 0; id < ROWS; id++)
		assert_int_equal(append(id), MK_STORE_OK);
	db_close();
	file_read(file, &scratch);
	page_size = (size_t)scratch.bytes[16] << 8;
	snprintf(text, sizeof text, "user 07, row %090d", ROWS - 1);
	for (size_t at = 0; at < scratch.size; at += page_size)
		if (scratch.bytes[at] == 0x0a && memmem(scratch.bytes + at, page_size, text, strlen(text)) != NULL)
			*offset_out = at;
	scratch.bytes[*offset_out] ^= 0x60;
	file_write(file, &scratch);
	db_open();
}

static void test_rows_for_a_damaged_page_stop_no_others_and_are_kept(void **)
{
	size_t offset = 0;
	int unreadable = 0;

	damage_a_page(&offset);
	assert_int_equal(append(ROWS), MK_STORE_OK);
	assert_non_null(strstr(logged, "the database is damaged"));
	assert_non_null(strstr(logged, "are set aside"));
	for (int user = 0; user < USERS; user++)
		unreadable += rows_of(user) < 0;
	assert_in_range(unreadable, 1, 4);
	assert_int_equal(rows_of(0), ROWS + 1);
	assert_int_equal(rows_of(USERS - 1), ROWS + 1);

	db_close();
	db_open();
	assert_non_null(strstr(logged, "the database is damaged"));
	db_close();
	file_read(file, &scratch);
	scratch.bytes[offset] ^= 0x60;
	file_write(file, &scratch);
	db_open();
	assert_non_null(strstr(logged, "are back in their table"));
	for (int user = 0; user < USERS; user++)
		assert_int_equal(rows_of(user), ROWS + 1);
}

struct update { struct request r; const char *sql; };

static enum mk_store_status update_run(struct mk_backend_conn *c, struct request *r)
{
	return status_of(c, conn_exec(c, ((struct update *)r)->sql));
}

static void test_a_write_that_meets_damage_does_not_fail_its_transaction(void **)
{
	struct update good = { .r.run = update_run, .sql = "DELETE FROM notes WHERE domain = 'd' AND user = 30" };
	struct update bad = { .r.run = update_run, .sql = "DELETE FROM notes WHERE domain = 'd' AND user = 7" };
	size_t offset = 0;

	damage_a_page(&offset);
	/* As if another thread waited with it. */
	bad.r.wake = &conn->wake;
	pthread_mutex_lock(&db->lock);
	*db->last = &bad.r;
	db->last = &bad.r.next;
	pthread_mutex_unlock(&db->lock);
	assert_int_equal(write_submit(conn, &good.r), MK_STORE_OK);
	assert_int_equal(bad.r.status, MK_STORE_RETRY);
	assert_int_equal(rows_of(30), 0);
}

static void test_a_write_that_fails_halfway_undoes_only_itself(void **)
{
	static const char *const sql[] = {
		"UPDATE notes SET user = user + 1000 WHERE user % 1000 = 1",
		"UPDATE notes SET user = 3 WHERE user = 2",
		"DELETE FROM notes WHERE user = 4; UPDATE notes SET user = 3 WHERE user = 2",
		"DELETE FROM notes WHERE user = 5",
	};
	struct update u[4];

	assert_int_equal(append(1), MK_STORE_OK);
	pthread_mutex_lock(&db->lock);
	for (int k = 0; k < 4; k++) {
		u[k] = (struct update){ { .run = update_run, .wake = &conn->wake, .is_repeatable = true }, sql[k] };
		if (k < 3) {
			*db->last = &u[k].r;
			db->last = &u[k].r.next;
		}
	}
	pthread_mutex_unlock(&db->lock);
	assert_int_equal(write_submit(conn, &u[3].r), MK_STORE_OK);
	assert_int_equal(u[0].r.status, MK_STORE_OK);
	assert_int_equal(u[1].r.status, MK_STORE_CONFLICT);
	assert_int_equal(u[2].r.status, MK_STORE_CONFLICT);
	assert_int_equal(rows_of(1001), 1);
	assert_int_equal(rows_of(4), 1);
	assert_int_equal(rows_of(5), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_any_bit_of_the_header_is_repaired),
		TEST(test_a_flipped_bit_in_a_frame_loses_no_transaction),
		TEST(test_a_low_bit_is_repaired_in_the_last_frame_too),
		TEST(test_a_high_bit_is_repaired_by_the_checksum_of_its_page),
		TEST(test_a_power_cut_that_loses_only_a_trailer_is_no_damage),
		TEST(test_a_torn_last_transaction_is_no_damage),
		TEST(test_a_lost_sector_is_reported_once_and_a_copy_is_kept),
		TEST(test_a_log_that_is_in_use_is_left_alone),
		TEST(test_rows_for_a_damaged_page_stop_no_others_and_are_kept),
		TEST(test_a_write_that_fails_halfway_undoes_only_itself),
		TEST(test_a_write_that_meets_damage_does_not_fail_its_transaction),
	};

	backend = mk_plugin_entry_sqlite(MK_ABI_MAJOR)->backend;
	mk_log_capture(capture);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
