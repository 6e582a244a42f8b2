/*
 * backup/file_test.c - a backup's file is read as it was written, or refused
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "conf/node.h"
#include "backup/file.h"

static int make_file(void)
{
	int fd = memfd_create("backup", 0);
	struct mk_backup_out o;
	struct mk_diag d = { 0 };

	assert_true(fd >= 0);
	assert_int_equal(mk_backup_begin(&o, fd, false, &d), 0);
	mk_buf_addz(&o.piece, "created 1\n");
	assert_int_equal(mk_backup_piece(&o, MK_PIECE_HEAD, &d), 0);
	for (int i = 0; i < 2; i++) {          /* two pieces that are alike            */
		mk_put_u32(&o.piece, 7);
		mk_put_u64(&o.piece, UINT64_MAX);
		mk_put_bytes(&o.piece, MK_STR("text"));
		assert_int_equal(mk_backup_piece(&o, MK_PIECE_ROWS, &d), 0);
	}
	assert_int_equal(mk_backup_piece(&o, MK_PIECE_END, &d), 0);
	assert_int_equal(o.bytes, lseek(fd, 0, SEEK_CUR));
	mk_buf_free(&o.piece);
	return fd;
}

/* 0 if it is whole. */
static int read_file(int fd)
{
	struct mk_backup_in in;
	struct mk_diag d = { 0 };
	int r = mk_backup_open(&in, fd, &d);

	if (r == 0)
		do
			r = mk_backup_next(&in, &d);
		while (r > 0 && r != MK_PIECE_END);
	assert_true(r == MK_PIECE_END || d.text.n != 0);       /* a failure is told    */
	mk_buf_free(&in.piece);
	mk_diag_fini(&d);
	return r == MK_PIECE_END ? 0 : r;
}

static void test_pieces_come_back(void **)
{
	int fd = make_file();
	struct mk_backup_in in;
	struct mk_diag d = { 0 };
	struct mk_str s, text;
	uint32_t small;
	uint64_t large;

	assert_int_equal(mk_backup_open(&in, fd, &d), 0);
	assert_int_equal(mk_backup_next(&in, &d), MK_PIECE_HEAD);
	assert_int_equal(mk_backup_next(&in, &d), MK_PIECE_ROWS);
	s = (struct mk_str){ in.piece.p, in.piece.n };
	assert_true(mk_take_u32(&s, &small) && small == 7);
	assert_true(mk_take_u64(&s, &large) && large == UINT64_MAX);
	assert_true(mk_take_bytes(&s, &text) && mk_str_eqz(text, "text"));
	assert_false(mk_take_u32(&s, &small));
	mk_buf_free(&in.piece);
	assert_int_equal(read_file(fd), 0);
	close(fd);
}

static void test_any_changed_byte_is_found(void **)
{
	int fd = make_file();
	off_t n = lseek(fd, 0, SEEK_END);

	for (off_t at = 0; at < n; at++) {
		char was, is;
		if (at >= 12 && at < 16)
			continue;                      /* the head's zeros: not used yet        */
		assert_int_equal(pread(fd, &was, 1, at), 1);
		is = was ^ 0x10;
		assert_int_equal(pwrite(fd, &is, 1, at), 1);
		assert_true(read_file(fd) < 0);
		assert_int_equal(pwrite(fd, &was, 1, at), 1);
	}
	assert_int_equal(read_file(fd), 0);
	close(fd);
}

static void test_a_file_that_was_cut_off_is_found(void **)
{
	int fd = make_file();

	for (off_t n = lseek(fd, 0, SEEK_END) - 1; n >= 0; n--) {
		assert_int_equal(ftruncate(fd, n), 0);
		assert_int_equal(read_file(fd), -MK_EINVAL);
	}
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pieces_come_back),
		cmocka_unit_test(test_any_changed_byte_is_found),
		cmocka_unit_test(test_a_file_that_was_cut_off_is_found),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
