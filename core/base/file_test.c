/*
 * base/file_test.c - what is read of files that other systems saved
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <meerkat/types.h>
#include "base/file.h"

#define SAVED(z) { z, sizeof(z) - 1 }

typedef char *reader(int fd, size_t max, size_t *n_out);

static char *read_by(reader *fn, const void *bytes, size_t n, size_t max, size_t *n_out)
{
	int fd[2];
	char *text;
	int error;

	assert_int_equal(pipe(fd), 0);
	assert_int_equal(write(fd[1], bytes, n), n);
	close(fd[1]);
	text = fn(fd[0], max, n_out);
	error = errno;
	close(fd[0]);
	errno = error;
	return text;
}

static void assert_read(reader *fn, struct mk_str saved, struct mk_str want)
{
	size_t n = 77;
	char *text = read_by(fn, saved.p, saved.n, 100, &n);

	if (want.p == NULL) {
		assert_null(text);
		assert_int_equal(errno, EILSEQ);
		return;
	}
	assert_non_null(text);
	assert_int_equal(n, want.n);
	assert_memory_equal(text, want.p, n + 1);
	free(text);
}

static void test_what_each_reader_takes(void **)
{
	static const struct { struct mk_str saved; size_t mark; bool is_secret, is_text; } files[] = {
		{ SAVED(""), 0, true, true },
		{ SAVED("a"), 0, true, true },
		{ SAVED("a\xc3\x9f\xe2\x82\xac\xf0\x9f\x98\x80\r\n"), 0, true, true },
		{ SAVED("\xef\xbb\xbf"), 3, true, true },
		{ SAVED("\xef\xbb\xbf" "a\xc3\x9f\r\n"), 3, true, true },
		{ SAVED("p\xe4ss\n"), 0, true, false },                /* Latin-1  */
		{ SAVED("\xef\xbb\xbf" "p\xe4ss\n"), 3, true, false },
		{ SAVED("a\xe2\x82"), 0, true, false },                /* cut off  */
		{ SAVED("\x30\x03\x02\x01\0"), 0, true, false },       /* DER      */
		{ SAVED("\xff\xfe"), 0, false, false },
		{ SAVED("\xff\xfe" "a\0b\0"), 0, false, false },
		{ SAVED("\xfe\xff" "\0a\0b"), 0, false, false },
		{ SAVED("a\0b\0"), 0, false, false },
		{ SAVED("\0a\0b"), 0, false, false },
	};

	for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
		const struct mk_str saved = files[i].saved, refused = { NULL, 0 };
		const struct mk_str rest = { saved.p + files[i].mark, saved.n - files[i].mark };

		assert_read(mk_file_bytes, saved, saved);
		assert_read(mk_file_secret, saved, files[i].is_secret ? rest : refused);
		assert_read(mk_file_text, saved, files[i].is_text ? rest : refused);
	}
}

static void test_size_is_bounded(void **)
{
	enum { N = 60000 };            /* fits into a pipe                      */
	char *bytes = mk_alloc(N), *text;
	size_t n;

	memset(bytes, 'x', N);
	text = read_by(mk_file_text, bytes, N, N, &n);
	assert_non_null(text);
	assert_int_equal(n, N);
	assert_memory_equal(text, bytes, N);
	assert_int_equal(text[N], '\0');
	free(text);
	assert_null(read_by(mk_file_text, bytes, N, N - 1, &n));
	assert_int_equal(errno, EFBIG);
	mk_free(bytes);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_what_each_reader_takes),
		cmocka_unit_test(test_size_is_bounded),
	};

	return cmocka_run_group_tests_name("file", tests, NULL, NULL);
}
