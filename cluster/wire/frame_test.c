/*
 * wire/frame_test.c - valid and malformed fields and frame headers
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "cluster/wire/delta.h"
#include "cluster/wire/field.h"
#include "cluster/wire/frame.h"

#define BYTES(lit) MK_STR(lit)

static void test_numbers_have_one_form(void **)
{
	static const struct { struct mk_str bytes; uint64_t v; bool is_good; } cases[] = {
		{ BYTES("\0"), 0, true },
		{ BYTES("\x7f"), 127, true },
		{ BYTES("\x80\x01"), 128, true },
		{ BYTES("\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"), UINT64_MAX, true },
		{ BYTES(""), 0, false },
		{ BYTES("\x80"), 0, false },                   /* cut               */
		{ BYTES("\x80\0"), 0, false },                 /* longer than needed */
		{ BYTES("\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02"), 0, false },   /* 65 bits */
		{ BYTES("\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01"), 0, false },
	};

	for (size_t k = 0; k < sizeof(cases) / sizeof(*cases); k++) {
		struct mk_fields f = mk_fields_of(cases[k].bytes);
		struct mk_buf b = { 0 };

		assert_int_equal(mk_field_int(&f, UINT64_MAX), cases[k].v);
		assert_int_equal(f.is_bad, !cases[k].is_good);
		assert_ptr_equal(f.p, f.end);
		if (cases[k].is_good) {
			mk_field_add_int(&b, cases[k].v);
			assert_true(mk_str_eq((struct mk_str){ b.p, b.n }, cases[k].bytes));
		}
		mk_buf_free(&b);
	}
}

static void test_a_reader_stays_bad_after_a_mistake(void **)
{
	struct mk_fields f = mk_fields_of(BYTES("\x05" "abc"));

	assert_int_equal(mk_field_str(&f, 8).n, 0);            /* five are promised */
	assert_int_equal(mk_field_int(&f, 255), 0);
	assert_int_equal(mk_field_u64(&f), 0);
	assert_int_equal(mk_fields_end(&f), -MK_EINVAL);

	f = mk_fields_of(BYTES("\x03" "abc"));
	assert_int_equal(mk_field_str(&f, 2).n, 0);            /* two are allowed   */
	assert_int_equal(mk_fields_end(&f), -MK_EINVAL);
}

static void test_fields_of_newer_nodes_are_skipped(void **)
{
	struct mk_fields f = mk_fields_of(BYTES("\x07" "\x01\x02hi" "\x90\x01\0"));

	assert_int_equal(mk_field_int(&f, 7), 7);
	assert_int_equal(mk_fields_end(&f), 0);

	f = mk_fields_of(BYTES("\x07" "\x01\x03hi"));          /* its length is wrong */
	assert_int_equal(mk_field_int(&f, 7), 7);
	assert_int_equal(mk_fields_end(&f), -MK_EINVAL);
}

static void test_a_field_that_older_nodes_do_not_send(void **)
{
	struct mk_buf b = { 0 };
	struct mk_fields f = mk_fields_of(BYTES(""));

	assert_int_equal(mk_field_tagged(&f, 1), 0);
	assert_int_equal(mk_fields_end(&f), 0);

	mk_field_add_tagged(&b, 2, 77);
	f = mk_fields_of((struct mk_str){ b.p, b.n });
	assert_int_equal(mk_field_tagged(&f, 1), 0);
	assert_int_equal(mk_field_tagged(&f, 2), 77);
	assert_int_equal(mk_fields_end(&f), 0);
	f = mk_fields_of((struct mk_str){ b.p, b.n });
	assert_int_equal(mk_fields_end(&f), 0);                /* as they read it   */
	mk_buf_free(&b);

	f = mk_fields_of(BYTES("\x01\x02hi" "\x03\x04" "abcd"));
	assert_int_equal(mk_field_tagged(&f, 1), 0);
	assert_int_equal(mk_fields_end(&f), -MK_EINVAL);
}

static void test_the_header_layout_is_fixed(void **)
{
	static const struct mk_str bytes = BYTES("\x03\0\0\0" "\x05" "\x01" "\x02\x01"
		"\x08\x07\x06\x05\x04\x03\x02\x01" "abc");
	struct mk_frame f = { .type = 5, .flags = 1, .reserved = 258,
		.seq = UINT64_C(0x0102030405060708) }, got;
	struct mk_buf b = { 0 };
	size_t at;

	at = mk_frame_begin(&b, &f);
	MK_BUF_LIT(&b, "abc");
	mk_frame_end(&b, at);
	assert_true(mk_str_eq((struct mk_str){ b.p, b.n }, bytes));

	for (size_t n = 0; n < b.n; n++)
		assert_int_equal(mk_frame_read(b.p, n, 3, &got), 0);
	MK_BUF_LIT(&b, "the next one");
	assert_int_equal(mk_frame_read(b.p, b.n, 3, &got), 19);
	assert_int_equal(got.type, f.type);
	assert_int_equal(got.flags, f.flags);
	assert_int_equal(got.reserved, f.reserved);
	assert_int_equal(got.seq, f.seq);
	assert_true(mk_str_eqz(got.body, "abc"));
	/* The head is enough to refuse what is too long. */
	assert_int_equal(mk_frame_read(b.p, MK_FRAME_HEAD, 2, &got), -MK_EINVAL);
	mk_buf_free(&b);
}

static void test_a_delta_restores_the_bytes(void **)
{
	static const struct mk_str texts[] = { BYTES(""), BYTES("a"), BYTES("aaaa"), BYTES("aaaaaaaa"),
		BYTES("1 to ann: hello"), BYTES("2 to bob: hello"), BYTES("3 to carol: hello"),
		BYTES("3 to carol"), BYTES("hello") };
	const size_t n = sizeof texts / sizeof texts[0];
	struct mk_buf b = { 0 }, out = { 0 };

	for (size_t k = 0; k < n * n; k++) {
		const struct mk_str before = texts[k / n], now = texts[k % n];

		mk_buf_clear(&b);
		mk_field_add_delta(&b, before, now);
		for (size_t length = 0; length <= b.n; length++) {
			struct mk_fields f = mk_fields_of((struct mk_str){ b.p, length });

			assert_int_equal(mk_field_delta(&f, before, &out), length == b.n);
		}
		assert_string_equal(mk_buf_z(&out), now.p);
	}
	mk_buf_free(&b);
	mk_buf_free(&out);
}

static void test_a_delta_stays_within_its_lengths(void **)
{
	static const struct mk_str bad[] = { BYTES("\0\4"), BYTES("\4\0\4\0"), BYTES("\2\2\2\0"),
		BYTES("\2\0\1\2xy"), BYTES("\5\0\0\4wxyz\1\0") };
	struct mk_buf out = { 0 };

	for (size_t k = 0; k < sizeof bad / sizeof bad[0]; k++) {
		struct mk_fields f = mk_fields_of(bad[k]);

		assert_false(mk_field_delta(&f, MK_STR("abc"), &out));
	}
	mk_buf_free(&out);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_numbers_have_one_form),
		cmocka_unit_test(test_a_reader_stays_bad_after_a_mistake),
		cmocka_unit_test(test_fields_of_newer_nodes_are_skipped),
		cmocka_unit_test(test_a_field_that_older_nodes_do_not_send),
		cmocka_unit_test(test_the_header_layout_is_fixed),
		cmocka_unit_test(test_a_delta_restores_the_bytes),
		cmocka_unit_test(test_a_delta_stays_within_its_lengths),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
