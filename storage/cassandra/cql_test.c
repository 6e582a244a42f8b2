/*
 * cassandra/cql_test.c - frames, byte by byte as native_protocol_v4.spec defines them
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "errors.h"

static struct mk_arena *arena;

static void is_frame(struct mk_buf *b, struct mk_str want)
{
	assert_int_equal(b->n, want.n);
	assert_memory_equal(b->p, want.p, want.n);
	mk_buf_free(b);
}

static bool decode(int flags, int opcode, struct mk_str body, struct cql_reply *out)
{
	char *p = mk_arena_alloc(arena, CQL_HEADER + body.n);
	const char header[] = { (char)0x84, (char)flags, 1, 2, (char)opcode, 0, 0, (char)(body.n >> 8),
		(char)body.n };

	memcpy(p, header, CQL_HEADER);
	memcpy(p + CQL_HEADER, body.p, body.n);
	return cql_read_reply((struct mk_str){ p, CQL_HEADER + body.n }, arena, out);
}

static void test_startup_and_login_are_encoded(void **)
{
	struct mk_buf b = { 0 };

	cql_write_startup(&b, 1);
	is_frame(&b, MK_STR("\4\0\0\1\1\0\0\0\26" "\0\1\0\13CQL_VERSION\0\0053.0.0"));
	cql_write_login(&b, 0x102, "ann", "pw");
	is_frame(&b, MK_STR("\4\0\1\2\17\0\0\0\13" "\0\0\0\7\0ann\0pw"));
	cql_write_prepare(&b, 0, "q");
	is_frame(&b, MK_STR("\4\0\0\0\11\0\0\0\5" "\0\0\0\1q"));
}

static void test_values_and_options_are_encoded(void **state)
{
	const struct mk_value v[] = { mk_int(-2), mk_absent(), mk_blob(NULL, 0), mk_textz("x") };
	const struct cql_statement s[] = { { "q", v, 4, MK_STR("id") }, { "r", NULL, 0, MK_STR_NONE } };
	const struct cql_options o = { CQL_LOCAL_QUORUM, CQL_LOCAL_SERIAL, 300, MK_STR("p"), 0 };
	struct mk_buf b = { 0 };

	(void)state;
#define FOUR "\0\4" "\0\0\0\10\377\377\377\377\377\377\377\376" "\377\377\377\377" "\0\0\0\0" "\0\0\0\1x"
	cql_write_request(&b, 0, s, 1, &o);
	is_frame(&b, MK_STR("\4\0\0\0\12\0\0\0\55" "\0\2id\0\6\37" FOUR "\0\0\1\54" "\0\0\0\1p" "\0\11"));
	cql_write_request(&b, 0, s + 1, 1, &(struct cql_options){ .consistency = CQL_ONE });
	is_frame(&b, MK_STR("\4\0\0\0\7\0\0\0\12" "\0\0\0\1r\0\1\3\0\0"));
	cql_write_request(&b, 0, s, 2, &o);
	is_frame(&b, MK_STR("\4\0\0\0\15\0\0\0\60" "\1\0\2" "\1\0\2id" FOUR "\0\0\0\0\1r\0\0" "\0\6\20\0\11"));
}

/* A page with metadata: ks.t (a bigint, b map<text, list<int>>), and two rows. */
#define PAGE "\0\0\0\2" "\0\0\0\3" "\0\0\0\2" "\0\0\0\4more" "\0\2ks\0\1t" "\0\1a\0\2" \
	"\0\1b\0\41\0\15\0\40\0\11" "\0\0\0\2" "\0\0\0\10\377\377\377\377\377\377\377\376" "\377\377\377\377" \
	"\0\0\0\10\0\0\0\0\0\0\1\0" "\0\0\0\0"

static void test_rows_are_decoded_after_warnings(void **)
{
	struct cql_reply r;

	assert_true(decode(8, CQL_RESULT, MK_STR("\0\2\0\3one\0\3two" PAGE "ignored"), &r));
	assert_int_equal(r.stream, 0x102);
	assert_true(mk_str_eqz(r.warning, "one") && mk_str_eqz(r.paging_state, "more"));
	assert_true(r.rows == 2 && r.columns == 2);
	assert_true(cql_integer(cql_cell(&r, 0, 0)) == -2 && cql_integer(cql_cell(&r, 1, 0)) == 256);
	assert_null(cql_cell(&r, 0, 1).p);
	assert_non_null(cql_cell(&r, 1, 1).p);         /* empty is not null     */
	assert_null(cql_cell(&r, 0, 2).p);
}

static void test_errors_and_prepared_ids_are_decoded(void **)
{
	struct cql_reply r;

	assert_true(decode(0, CQL_ERROR, MK_STR("\0\0\20\0\0\4down\0\6"), &r));
	assert_true(r.error == CQL_UNAVAILABLE && mk_str_eqz(r.message, "down"));
	assert_true(decode(0, CQL_RESULT, MK_STR("\0\0\0\4\0\2id\0\0\0\0"), &r));
	assert_true(mk_str_eqz(r.id, "id"));
}

static void test_malformed_replies_are_refused(void **)
{
	const struct mk_str page = MK_STR(PAGE);
	char nested[200] = "\0\0\0\2" "\0\0\0\1" "\0\0\0\1" "\0\0\0\0\0\0";
	struct cql_reply r;

	for (size_t n = 0; n < page.n; n++)
		assert_false(decode(0, CQL_RESULT, (struct mk_str){ page.p, n }, &r));
	assert_false(decode(1, CQL_RESULT, page, &r));         /* compressed    */
	assert_false(decode(0, CQL_RESULT, MK_STR("\0\0\0\2\0\0\0\4\177\377\377\377\177\377\377\377"), &r));
	for (size_t i = 19; i < 100; i += 2)
		nested[i] = 0x20;
	assert_false(decode(0, CQL_RESULT, (struct mk_str){ nested, sizeof nested }, &r));
	assert_int_equal(cql_frame_size("\204\0\0\0\2\0\0\1\0"), CQL_HEADER + 256);
	assert_int_equal(cql_frame_size("\204\0\0\0\2\20\0\0\1"), 0);
	assert_int_equal(cql_frame_size("HTTP/1.1 "), 0);
}

static void test_errors_with_one_code_are_told_apart(void **)
{
	static const struct { int32_t code; enum cql_meaning meaning; const char *message; } cases[] = {
		{ CQL_BAD_CREDENTIALS, CQL_IS_REFUSED, "Provided username a and/or password are incorrect" },
		{ CQL_BAD_CREDENTIALS, CQL_IS_TEMPORARY,
			"Unable to perform authentication: Cannot achieve consistency level LOCAL_QUORUM" },
		{ CQL_UNAUTHORIZED, CQL_IS_REFUSED, "User a has no MODIFY permission" },
		{ CQL_UNAUTHORIZED, CQL_IS_TEMPORARY, "Unable to perform authorization of permissions" },
		{ CQL_INVALID, CQL_IS_FULL, "Write request failed because disk usage exceeds failure" },
		{ CQL_INVALID, CQL_IS_TOO_LARGE, "Batch too large" },
		{ CQL_INVALID, CQL_IS_TEMPORARY, "table meerkat_rows does not exist" },
		{ CQL_READ_FAILURE, CQL_HAS_TOMBSTONES, "1 failures: READ_TOO_MANY_TOMBSTONES" },
		{ CQL_READ_FAILURE, CQL_IS_UNCERTAIN, NULL },
	};

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		const struct cql_reply r = { .error = cases[k].code, .message = mk_strz(cases[k].message) };

		assert_int_equal(cql_classify(&r).meaning, cases[k].meaning);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_startup_and_login_are_encoded),
		cmocka_unit_test(test_values_and_options_are_encoded),
		cmocka_unit_test(test_rows_are_decoded_after_warnings),
		cmocka_unit_test(test_errors_and_prepared_ids_are_decoded),
		cmocka_unit_test(test_errors_with_one_code_are_told_apart),
		cmocka_unit_test(test_malformed_replies_are_refused),
	};

	arena = mk_arena_new();
	int failed = cmocka_run_group_tests_name("cql", tests, NULL, NULL);

	mk_arena_free(&arena);
	return failed;
}
