/*
 * credentials/scram_test.c - records that another program computed, and malformed ones
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "scram.h"

static struct mk_arena *arena;

/* Computed with Python's hashlib and hmac, by RFC 5802 3, from the password "kalahari". */
static const char all_hashes[] = "==MULTI_SCRAM==,4096"
	",===SHA1===HsW4VytyMPqXHYO5qgm/sg==|"
	"fm/pg0q+ZUW5DmdYoKJpqcsCmdA=|"
	"739k2IKg1fnQXQnIny95MYhOIPs="
	",==SHA224==BNZxOaES8YqxpmA+LMJ2qw==|"
	"3nZVm3LZGBuNhlSjr0yeWB2gl6jO1ZTvnMEZAQ==|"
	"ORuOlZ0Eyxzi52ASoWedE8HqymheyD1v+VLTlA=="
	",==SHA256==EyWA+uzIrU2c9O4BS9314A==|"
	"iiZiksjOqgM+w7V4cX+Ru596Do/jb0CvVhTQrRGbViI=|"
	"BoFdXLA65e6z0w1YL2iAqIOUhWRk67WCvftNLTCbThU="
	",==SHA384==gNfIWypnUcOuJfAkvTCUBQ==|"
	"E+AgJao+B7h50rxm9UnsdDVu7/0L/2GcGP2Jtwiu8QXQp0fd36HVNSsD34Bx+w6D|"
	"tkKvYkPv6+2TMFTlTKGnvOhH+XhnQiOcW/0UtOHZzwtV6WXX3/LzJyxiABY6HDzO"
	",==SHA512==P1Whvr7nt44l+ki5SfwhkA==|"
	"BqINi3eFmL2E4p3ebSa48TiHYiAHKkJf3q260OSZ/MdC2l2lAOOOAvODnaAzGVZwUzX3h6nU2zhyEhO8QrK+8Q==|"
	"7npJuGPhDyca9sZUs3B5Hg5JFU0pRDzp1yFdPM3MxsIgfQ8ibtl0CCofgvr8h7TSzM16u9MNmjt7bTzP0CmHGQ==";

static void is_of(const char *text, enum mk_hash h, const char *password)
{
	struct mk_scram_keys k, made;

	assert_int_equal(scram_read(arena, mk_strz(text), h, &k), 1);
	mk_scram_derive(h, mk_strz(password), k.salt, k.salt_n, k.iterations, &made);
	assert_memory_equal(made.stored_key, k.stored_key, mk_hash_len(h));
	assert_memory_equal(made.server_key, k.server_key, mk_hash_len(h));
}

static void test_known_records(void **)
{
	for (enum mk_hash h = MK_SHA1; h < MK_HASH_LAST_; h++)
		is_of(all_hashes, h, "kalahari");
	is_of("==SCRAM==,1uz4qu+KQUugwskB1Xc4HOe5reA=,SnUp1KDnibrCiYe3JelmuG2gAPg=,"
		"XCvryMKj9aaB6qUuK4AQSw==,4096", MK_SHA1, "burrow");
}

static void test_what_is_written_is_read(void **)
{
	struct mk_scram_keys k;
	struct mk_str s = scram_write(arena, 1u << MK_SHA1 | 1u << MK_SHA512, 5000, MK_STR("secret"));

	is_of(s.p, MK_SHA1, "secret");
	is_of(s.p, MK_SHA512, "secret");
	assert_int_equal(scram_read(arena, s, MK_SHA256, &k), 0);
}

static void test_what_is_wrong(void **)
{
	static const char *const texts[] = { "", "secret", "==SCRAM==,", "==SCRAM==,a,b,c,1",
		"==SCRAM==,1uz4qu+KQUugwskB1Xc4HOe5reA=,SnUp1KDnibrCiYe3JelmuG2gAPg=,,4096",
		"==SCRAM==,1uz4qu+KQUugwskB1Xc4HOe5reA=,SnUp1KDnibrCiYe3JelmuG2gAPg=,XCvryMKj9aaB6qUuK4AQSw==,0",
		"==MULTI_SCRAM==,4096,===SHA1===|||", "==MULTI_SCRAM==,x,===SHA1===QQ==|QQ==|QQ==" };
	struct mk_scram_keys k;

	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
		assert_int_equal(scram_read(arena, mk_strz(texts[i]), MK_SHA1, &k), -MK_EINVAL);
	assert_int_equal(scram_read(arena, MK_STR("==MULTI_SCRAM==,4096"), MK_SHA1, &k), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_known_records),
		cmocka_unit_test(test_what_is_written_is_read), cmocka_unit_test(test_what_is_wrong) };
	int r;

	arena = mk_arena_new();
	r = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	return r;
}
