/*
 * base/helpers_test.c - meerkat/array.h, escape.h and io.h
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>
#include <meerkat/array.h>
#include <meerkat/escape.h>
#include <meerkat/io.h>

static void test_an_array_keeps_its_elements_and_rarely_moves(void **)
{
	uint64_t *v = NULL;
	unsigned n = 0, moves = 0;

	for (uint64_t k = 0; k < 100000; k++) {
		const uintptr_t before = (uintptr_t)v;

		MK_PUSH(v, n) = k * k;
		moves += before != (uintptr_t)v;
	}
	MK_GROW(v, 1);
	for (uint64_t k = 0; k < n; k++)
		assert_true(v[k] == k * k);
	assert_int_equal(n, 100000);
	assert_true(moves < 40);
	mk_free(v);
}

static void test_only_hex_digits_have_a_value(void **)
{
	static const char digits[] = "0123456789abcdef", capitals[] = "0123456789ABCDEF";

	for (int c = -128; c < 256; c++) {
		const char *small = c > 0 ? strchr(digits, c) : NULL;
		const char *capital = c > 0 ? strchr(capitals, c) : NULL;

		assert_int_equal(mk_hex_digit(c),
			small != NULL             ? small - digits
				: capital != NULL ? capital - capitals
						  : -1);
	}
	assert_true(mk_hex_number("fFfFfFfFfFfFfFf", 15) == INT64_MAX >> 3);
	assert_true(mk_hex_number("a", 4) == -1);
}

static void test_percent_signs(void **)
{
	static const struct {
		const char *text, *decoded;
		bool is_valid;
	} cases[] = {
		{ "a+b%2B%c3%A4", "a b+\xc3\xa4", true },
		{ "%2541", "%41", true },
		{ "", "", true },
		{ "100%", "100%", false },
		{ "%4", "%4", false },
		{ "%g1%41", "%g1A", false },
		{ "%ff", "\xff", false },
		{ "a%00b", "a", false },
	};

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		char *text = mk_strdup(cases[k].text);

		assert_int_equal(mk_percent_decode(text, mk_strz(text), ' '), cases[k].is_valid);
		assert_string_equal(text, cases[k].decoded);
		mk_free(text);
	}
}

static void test_a_json_string(void **)
{
	struct mk_buf b = { 0 };

	mk_buf_add_json_string(&b, MK_STR("a\"\\\n\0\xc3\xa4"));
	mk_buf_add_json_string(&b, MK_STR_NONE);
	assert_string_equal(mk_buf_z(&b), "\"a\\\"\\\\\\n\\u0000\xc3\xa4\"\"\"");
	mk_buf_free(&b);
}

static void test_reads_and_writes_are_whole(void **)
{
	int fd = memfd_create("test", MFD_CLOEXEC), full = open("/dev/full", O_WRONLY | O_CLOEXEC);
	char text[8] = "";

	assert_int_equal(mk_write_fully(fd, "abcd", 4, MK_NO_OFFSET), 0);
	assert_int_equal(mk_write_fully(fd, "X", 1, 1), 0);
	assert_int_equal(mk_read_fully(fd, text, sizeof text, 1), 3);
	assert_string_equal(text, "Xcd");
	assert_int_equal(mk_read_fully(fd, text, sizeof text, MK_NO_OFFSET), 0);
	assert_int_equal(mk_write_fully(full, "a", 1, MK_NO_OFFSET), -1);
	assert_int_equal(errno, ENOSPC);
	assert_int_equal(mk_sync_name("no-such-folder/file"), -1);
	assert_int_equal(errno, ENOENT);
	assert_int_equal(mk_sync_name("file"), 0);
	close(full);
	close(fd);
}

static void test_a_program_is_read_to_its_end(void **)
{
	struct mk_buf b = { 0 };
	int output, status;
	pid_t pid = mk_spawn_reading((const char *[]){ "head", "-c", "200000", "/dev/zero", NULL }, &output);

	assert_true(pid > 0);
	assert_int_equal(mk_buf_read(&b, output), 0);
	assert_int_equal(b.n, 200000);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	close(output);
	mk_buf_free(&b);

	/* A helper is not looked up in PATH. */
	assert_int_equal(mk_spawn((const char *[]){ "head", NULL }, STDIN_FILENO, STDOUT_FILENO, true), -1);
	assert_int_equal(errno, ENOENT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_an_array_keeps_its_elements_and_rarely_moves),
		cmocka_unit_test(test_only_hex_digits_have_a_value),
		cmocka_unit_test(test_percent_signs),
		cmocka_unit_test(test_a_json_string),
		cmocka_unit_test(test_reads_and_writes_are_whole),
		cmocka_unit_test(test_a_program_is_read_to_its_end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
