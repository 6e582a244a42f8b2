/*
 * sql/stored_test.c - passwords as Python's crypt, hashlib and the reference implementation of Argon2 store them;
 * queries
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "query.h"
#include "stored.h"

static struct mk_arena *arena;
static const char gruesse[] = "Gr\u00fc\u00dfe 12";

static enum stored_answer check(const char *stored, const char *password)
{
	return stored_check(arena, mk_strz(stored), mk_strz(password), false);
}

static void test_known_forms(void **state)
{
	static const char scram_sha256[] = "SCRAM-SHA-256$4096:MDEyMzQ1Njc4OWFiY2RlZg=="
		"$RZNGPhgBp/sy9NrVaCXl+QFRU/FO+8mWb3F3/dE+fCg=:PXpmApVMjj/VF+uDaPNEilr2WKqMQeoyObM+pR/8ww8=";
#ifdef SQL_CRYPT
	static const char django_scrypt[] = "scrypt$1024$Xq3vT9aLm2PzR7bKc5WdYe$8$5$"
		"EeTCrosva6WZhWdXRtIo8UeWKmfTkUTh6qLRYEtkWA6yTsn9ato7rawOiN9+/hV6JNLApahupRXhniTea4vC5w==";
#endif
	static const char *const forms[] = {
#ifdef SQL_CRYPT
		"$2b$04$abcdefghijklmnopqrstuutj9RcfrO5Ujmz6i7oeX9eDTyu97TdW6",
		"$6$saltsalt$txd2Okk8n/6ROgVIJwwzaGzZ4fksZOPSQZ3FxUKkRLaqh9bMck9OtTWQTn9E3Ch.JQO4MU1g46tUzYQ.pjgXj0",
		"$5$saltsalt$BID662lwkmerrR6v0Z1BUmMKyp88L4I8Xq6uTgTUtw7",
		"{BLF-CRYPT}$2b$04$abcdefghijklmnopqrstuutj9RcfrO5Ujmz6i7oeX9eDTyu97TdW6",
		"bcrypt$$2b$04$abcdefghijklmnopqrstuutj9RcfrO5Ujmz6i7oeX9eDTyu97TdW6",
		"bcrypt_sha256$$2b$04$abcdefghijklmnopqrstuupjVMrtJIzcTVbTJw/7gh3iT5StHN2hy",
		"$wp$2y$04$abcdefghijklmnopqrstuunQNhueBCa40k5YdcfL0/RhP.N1G7hnK", django_scrypt,
#endif
		"pbkdf2_sha256$1000$seasalt$qt4LlXLPl8WYEjGryr27s1Np9dW0FNUm9JQ7DwfeDVI=",
		"pbkdf2_sha1$1000$seasalt$nI+BFqXMNYLJhqWwCKdNz0ro7Hg=", "{SHA}EmoRFwv52D4V0z7sk7b+DgdZBfU=",
		"{SSHA}6qrZz8I/wpqvwxwET0YRfr0zYIFzYWx0", "{SHA256}0AvDg9cNzmD7vdofSTZqxFTK0D8kzoF6DETjKKq3NAA=",
		"{SSHA256}SaeeJ3ImYRI3/gP3pFYpM8t301/VFjWytUjSKMpQf7hzYWx0",
		"{SSHA512}w2PF113DAvrgXbNcuthyi6ov+eh/uaDYFnYsrgW4WKEMGxiuBKiMy6Dju9gLT5F5yXtdTdPAteC9LW2o67BklnNhbHQ=",
		scram_sha256,
		"SCRAM-SHA-1$4096:MDEyMzQ1Njc4OWFiY2RlZg==$6nIuux2N8XnPns9OiejuiGou88c=:MsS4LrnTHuzFmQIcYwHYZMiSmJA=",
		"{PLAIN}Gr\u00fc\u00dfe 12" };

	(void)state;
	for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
		assert_int_equal(check(forms[i], gruesse), STORED_YES);
		assert_int_equal(check(forms[i], "Gr\u00fc\u00dfe 13"), STORED_NO);
		assert_int_equal(check(forms[i], ""), STORED_NO);
	}
#ifdef SQL_ARGON2
	static const char argon2id[] = "$argon2id$v=19$m=65536,t=2,p=1$c29tZXNhbHQ$"
		"CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc";
	assert_int_equal(check(argon2id, "password"), STORED_YES);
	assert_int_equal(check(mk_arena_printf(arena, "argon2%s", argon2id), "password"), STORED_YES);
	assert_int_equal(check(argon2id, "passwore"), STORED_NO);
#endif
}

static void test_what_has_no_known_form(void **)
{
	static const char *const forms[] = { "secret", "$99$x$y", "$argon2id$v=19$x", "{SHA}?", "{SHA}", "pbkdf2_sha256$x$y$z",
		"pbkdf2_sha256$", "SCRAM-SHA-256$", "SCRAM-MD5$1:a$b:c", "==SCRAM==,", "bcrypt$$", "*", "!",
		"$wp$", "scrypt$", "scrypt$1000$salt$8$1$AAAA" };

	for (size_t i = 0; i < sizeof forms / sizeof *forms; i++)
		assert_int_equal(check(forms[i], forms[i]), STORED_UNKNOWN);
	assert_int_equal(stored_check(arena, MK_STR("$ecret"), MK_STR("$ecret"), true), STORED_YES);
	assert_int_equal(stored_check(arena, MK_STR("secret"), MK_STR("Secret"), true), STORED_NO);
	/* Who has stolen a hash can't log in with it. */
	assert_int_equal(stored_check(arena, MK_STR("$5$saltsalt$x"), MK_STR("$5$saltsalt$x"), true) == STORED_YES, false);
}

static void test_new_ones(void **)
{
	for (enum stored_format f = STORE_SCRAM; f < STORE_PLAIN; f++) {
		if (!stored_can(f))
			continue;
		struct mk_str s = stored_make(arena, f, MK_STR("secret"));
		assert_int_equal(stored_check(arena, s, MK_STR("secret"), false), STORED_YES);
		assert_int_equal(stored_check(arena, s, MK_STR("Secret"), false), STORED_NO);
	}
}

static void test_queries(void **)
{
	static const struct { const char *from, *to; unsigned n, first; } cases[] = {
		{ "SELECT p FROM u WHERE n = :user", "SELECT p FROM u WHERE n = $1", 1, P_USER },
		{ "SELECT p::text FROM u WHERE a=:address AND d=:domain", "SELECT p::text FROM u WHERE a=$1 AND d=$2", 2,
		  P_ADDRESS },
		{ "SELECT ':user', \":x\" FROM u -- :user\nWHERE n=:user /* :y */", "SELECT ':user', \":x\" FROM u -- :user\n"
		  "WHERE n=$1 /* :y */", 1, P_USER },
		{ "UPDATE u SET p = :password", "UPDATE u SET p = $1", 1, P_PASSWORD },
		{ "SELECT 'it''s' , ':user", "SELECT 'it''s' , ':user", 0, 0 },
	};
	struct query q;

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_null(query_read(arena, cases[i].from, '$', &q));
		assert_string_equal(q.text, cases[i].to);
		assert_int_equal(q.n, cases[i].n);
		if (q.n != 0)
			assert_int_equal(q.place[0], cases[i].first);
	}
	assert_non_null(query_read(arena, "SELECT :name", '$', &q));
	assert_non_null(query_read(arena, "SELECT :", '$', &q));
	assert_non_null(query_read(arena, "SELECT :users", '$', &q));
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_known_forms),
		cmocka_unit_test(test_what_has_no_known_form), cmocka_unit_test(test_new_ones),
		cmocka_unit_test(test_queries) };
	int r;

	arena = mk_arena_new();
	r = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	return r;
}
