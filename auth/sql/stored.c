/*
 * sql/stored.c - passwords as other programs store them
 */
#include "stored.h"

#ifdef SQL_CRYPT
#include <crypt.h>
#endif
#ifdef SQL_ARGON2
#include <argon2.h>
#endif
#include <meerkat/buf.h>

#include "../../plugins/lib/credentials/scram.h"
#include "../../plugins/lib/text/text.h"

#define DJANGO_ITERATIONS 600000       /* as Django 4.2 makes them          */
#define SCRAM_ITERATIONS 10000
#define SCRYPT_BYTES_MAX (INT64_C(1) << 30)

static struct mk_str after(struct mk_str s, size_t n) { return (struct mk_str){ s.p + n, s.n - n }; }

static struct mk_str field(struct mk_str *left, char end)
{
	const char *at = left->n != 0 ? memchr(left->p, end, left->n) : NULL;
	size_t n = at != NULL ? (size_t)(at - left->p) : left->n;
	struct mk_str f = { left->p, n };

	*left = at != NULL ? after(*left, n + 1) : MK_STR_NONE;
	return f;
}

static enum stored_answer is(bool right) { return right ? STORED_YES : STORED_NO; }

/* Decodes base64; empty if it is invalid. */
static struct mk_str decoded(struct mk_arena *a, struct mk_str text)
{
	char *b = mk_arena_alloc(a, text.n + 4), *out = mk_arena_alloc(a, text.n + 4);
	size_t n = text.n;

	if (n == 0)
		return MK_STR_NONE;
	memcpy(b, text.p, n);
	while (n % 4 != 0)             /* some leave the padding out            */
		b[n++] = '=';
	int out_n = mk_base64_decode(out, b, n);
	return out_n > 0 ? (struct mk_str){ out, (size_t)out_n } : MK_STR_NONE;
}

/* ---- crypt(3), Argon2 --------------------------------------------------------------------- */

#ifdef SQL_CRYPT
/* Not crypt_r: AddressSanitizer has one of its own, which finds no library that only a plugin loads. */
static enum stored_answer check_crypt(struct mk_arena *a, struct mk_str stored, struct mk_str password)
{
	struct crypt_data *d = mk_alloc(sizeof *d);
	const char *setting = str_text(a, stored), *key = str_text(a, password), *made;
	enum stored_answer r = STORED_UNKNOWN;

	made = crypt_rn(key, setting, d, (int)sizeof *d);
	if (made != NULL)
		r = is(strlen(made) == stored.n && mk_equal_ct(made, setting, stored.n));
	explicit_bzero((char *)key, password.n);
	explicit_bzero(d, sizeof *d);
	mk_free(d);
	return r;
}

static struct mk_str make_crypt(struct mk_arena *a, const char *prefix, unsigned long count,
	struct mk_str password)
{
	char setting[CRYPT_GENSALT_OUTPUT_SIZE], random[32];
	struct crypt_data *d = mk_alloc(sizeof *d);
	const char *key = str_text(a, password), *made = NULL;

	mk_random(random, sizeof random);
	if (crypt_gensalt_rn(prefix, count, random, sizeof random, setting, sizeof setting) != NULL)
		made = crypt_rn(key, setting, d, (int)sizeof *d);
	struct mk_str out = made != NULL ? mk_strz(mk_arena_strdup(a, made)) : MK_STR_NONE;
	explicit_bzero((char *)key, password.n);
	explicit_bzero(d, sizeof *d);
	mk_free(d);
	return out;
}
#else
static enum stored_answer check_crypt(struct mk_arena *, struct mk_str, struct mk_str)
{
	return STORED_UNKNOWN;
}
static struct mk_str make_crypt(struct mk_arena *, const char *, unsigned long,
	struct mk_str)
{
	return MK_STR_NONE;
}
#endif

#ifdef SQL_ARGON2
static enum stored_answer check_argon2(struct mk_arena *a, struct mk_str stored, struct mk_str password)
{
	argon2_type type = str_begins(stored, "$argon2id$") ? Argon2_id
		: str_begins(stored, "$argon2i$") ? Argon2_i : Argon2_d;
	int r = argon2_verify(str_text(a, stored), password.p, password.n, type);

	return r == ARGON2_OK ? STORED_YES : r == ARGON2_VERIFY_MISMATCH ? STORED_NO : STORED_UNKNOWN;
}

static struct mk_str make_argon2(struct mk_arena *a, struct mk_str password)
{
	enum { PASSES = 2, KIB = 19456, LANES = 1, HASH = 32, SALT = 16, ROOM = 256 };    /* OWASP */
	char salt[SALT], *out = mk_arena_alloc(a, ROOM);

	mk_random(salt, sizeof salt);
	return argon2id_hash_encoded(PASSES, KIB, LANES, password.p, password.n, salt, SALT, HASH, out,
		ROOM) == ARGON2_OK
		? mk_strz(out) : MK_STR_NONE;
}
#else
static enum stored_answer check_argon2(struct mk_arena *, struct mk_str, struct mk_str)
{
	return STORED_UNKNOWN;
}
static struct mk_str make_argon2(struct mk_arena *, struct mk_str)
{
	return MK_STR_NONE;
}
#endif

/* ---- Django ---------------------------------------------------------------------------------- */

/* ALGORITHM$ITERATIONS$SALT$BASE64, behind the algorithm */
static enum stored_answer check_pbkdf2(struct mk_arena *a, enum mk_hash h, struct mk_str rest,
	struct mk_str password)
{
	struct mk_str count = field(&rest, '$'), salt = field(&rest, '$'), hash = decoded(a, rest);
	uint8_t made[64];
	int64_t iterations;

	if (mk_parse_int(count, 1, 100000000, &iterations) < 0 || hash.n != mk_hash_len(h))
		return STORED_UNKNOWN;
	mk_pbkdf2(h, password, salt.p, salt.n, (unsigned)iterations, made);
	return is(mk_equal_ct(made, hash.p, hash.n));
}

/* Its bcrypt gets the hash of the password, in hexadecimal, as bcrypt reads 72 bytes alone. */
static struct mk_str in_hex(struct mk_arena *a, struct mk_str password)
{
	char *hex = mk_arena_alloc(a, 65);
	uint8_t hash[32];

	mk_hash_digest(MK_SHA256, password.p, password.n, hash);
	mk_hex_encode(hex, hash, sizeof hash);
	return (struct mk_str){ hex, 64 };
}

static const char crypt_digits[] = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/* The low bits of value in the base 64 of crypt(5), lowest first. Returns the end. */
static char *put_bits(char *out, uint32_t value, int bits)
{
	for (; bits > 0; bits -= 6, value >>= 6)
		*out++ = crypt_digits[value & 63];
	return out;
}

/*
 * N$SALT$R$P$BASE64, behind the algorithm. The system's crypt has scrypt as "$7$", with a hash of 32 bytes.
 * Those are the first 32 of Django's 64 (RFC 7914 6), so the stored password is rewritten in that form.
 */
static enum stored_answer check_scrypt(struct mk_arena *a, struct mk_str rest, struct mk_str password)
{
	struct mk_str cost = field(&rest, '$'), salt = field(&rest, '$'), block = field(&rest, '$'),
		lanes = field(&rest, '$'), hash = decoded(a, rest);
	char settings[12] = "", digits[44] = "", *at = settings;
	int64_t n, r, p;

	if (mk_parse_int(cost, 2, 1 << 24, &n) < 0 || (n & (n - 1)) != 0 || hash.n != 64 || salt.n == 0 ||
	    mk_parse_int(block, 1, SCRYPT_BYTES_MAX / 128 / n, &r) < 0 || mk_parse_int(lanes, 1, 64, &p) < 0)
		return STORED_UNKNOWN;
	at = put_bits(at, (uint32_t)__builtin_ctzll((uint64_t)n), 6);
	put_bits(put_bits(at, (uint32_t)r, 30), (uint32_t)p, 30);
	at = digits;
	for (int i = 0; i < 32; i += 3) {
		const uint8_t *b = (const uint8_t *)hash.p + i;
		uint32_t two = b[0] | (uint32_t)b[1] << 8;
		at = i < 30 ? put_bits(at, two | (uint32_t)b[2] << 16, 24) : put_bits(at, two, 16);
	}
	return check_crypt(a, mk_strz(mk_arena_printf(a, "$7$%s%s$%s", settings, str_text(a, salt), digits)),
		password);
}

static struct mk_str make_django(struct mk_arena *a, struct mk_str password)
{
	char salt[40], hash[64];
	uint8_t made[32];

	mk_token(salt, sizeof salt, 16);
	mk_pbkdf2(MK_SHA256, password, salt, strlen(salt), DJANGO_ITERATIONS, made);
	mk_base64_encode(hash, made, sizeof made);
	return mk_strz(mk_arena_printf(a, "pbkdf2_sha256$%d$%s$%s", DJANGO_ITERATIONS, salt, hash));
}

/* ---- WordPress ------------------------------------------------------------------------------- */

/* Since 6.8 it stores "$wp" and the bcrypt of an HMAC of the password, in base64. */
static enum stored_answer check_wordpress(struct mk_arena *a, struct mk_str bcrypt, struct mk_str password)
{
	static const char key[] = "wp-sha384";
	uint8_t mac[48];
	char text[65];

	mk_hmac(MK_SHA384, key, sizeof key - 1, password.p, password.n, mac);
	mk_base64_encode(text, mac, sizeof mac);
	return check_crypt(a, bcrypt, (struct mk_str){ text, 64 });
}

/* ---- {SCHEME} ---------------------------------------------------------------------------------- */

/* BASE64(HASH SALT) */
static enum stored_answer check_digest(struct mk_arena *a, enum mk_hash h, struct mk_str rest,
	struct mk_str password)
{
	struct mk_str raw = decoded(a, rest);
	size_t len = mk_hash_len(h);
	uint8_t made[64];

	if (raw.p == NULL || raw.n < len)
		return STORED_UNKNOWN;
	char *both = mk_arena_alloc(a, password.n + raw.n);
	memcpy(both, password.p, password.n);
	memcpy(both + password.n, raw.p + len, raw.n - len);
	mk_hash_digest(h, both, password.n + raw.n - len, made);
	explicit_bzero(both, password.n);
	return is(mk_equal_ct(made, raw.p, len));
}

static const struct {
	const char *name;
	enum { DIGEST, CRYPTED, ARGON2, CLEAR } kind;
	enum mk_hash hash;
} schemes[] = {
	{ "{SHA}", DIGEST, MK_SHA1 }, { "{SSHA}", DIGEST, MK_SHA1 }, { "{SHA256}", DIGEST, MK_SHA256 },
	{ "{SSHA256}", DIGEST, MK_SHA256 }, { "{SHA512}", DIGEST, MK_SHA512 },
	{ "{SSHA512}", DIGEST, MK_SHA512 },
	{ "{CRYPT}", CRYPTED, 0 }, { "{BLF-CRYPT}", CRYPTED, 0 }, { "{SHA256-CRYPT}", CRYPTED, 0 },
	{ "{SHA512-CRYPT}", CRYPTED, 0 }, { "{MD5-CRYPT}", CRYPTED, 0 }, { "{ARGON2I}", ARGON2, 0 },
	{ "{ARGON2ID}", ARGON2, 0 }, { "{PLAIN}", CLEAR, 0 }, { "{CLEAR}", CLEAR, 0 },
	{ "{CLEARTEXT}", CLEAR, 0 },
};
#define SCHEMES (sizeof schemes / sizeof *schemes)

static size_t scheme_of(struct mk_str stored)
{
	size_t i = 0;

	while (i < SCHEMES && !str_begins(stored, schemes[i].name))
		i++;
	return i;
}

static enum stored_answer check_scheme(struct mk_arena *a, size_t i, struct mk_str stored,
	struct mk_str password)
{
	struct mk_str rest = after(stored, strlen(schemes[i].name));

	switch (schemes[i].kind) {
	case DIGEST: return check_digest(a, schemes[i].hash, rest, password);
	case CRYPTED: return check_crypt(a, rest, password);
	case ARGON2: return check_argon2(a, rest, password);
	case CLEAR: break;
	}
	return is(rest.n == password.n && mk_equal_ct(rest.p, password.p, rest.n));
}

/* ---- SCRAM ---------------------------------------------------------------------------------------- */

/* SCRAM-SHA-256$ITERATIONS:SALT$STORED KEY:SERVER KEY (RFC 5803, PostgreSQL); behind the name */
static int read_5803(struct mk_arena *a, enum mk_hash h, struct mk_str rest, struct mk_scram_keys *out)
{
	struct mk_str count = field(&rest, ':'), salt = decoded(a, field(&rest, '$')),
		stored = decoded(a, field(&rest, ':')), server = decoded(a, rest);
	size_t len = mk_hash_len(h);
	int64_t iterations;

	if (mk_parse_int(count, 1, UINT32_MAX, &iterations) < 0 || salt.n == 0 || salt.n > sizeof out->salt ||
	    stored.n != len || server.n != len)
		return -MK_EINVAL;
	*out = (struct mk_scram_keys){ .hash = (uint8_t)h, .salt_n = (uint8_t)salt.n,
		.iterations = (uint32_t)iterations };
	memcpy(out->salt, salt.p, salt.n);
	memcpy(out->stored_key, stored.p, len);
	memcpy(out->server_key, server.p, len);
	return 1;
}

int stored_keys(struct mk_arena *a, struct mk_str stored, enum mk_hash want, struct mk_scram_keys *out)
{
	if (!str_begins(stored, "SCRAM-"))
		return scram_read(a, stored, want, out);
	for (enum mk_hash h = MK_SHA1; h < MK_HASH_LAST_; h++) {
		const char *name = mk_arena_printf(a, "SCRAM-%s$", mk_hash_name(h));
		if (str_begins(stored, name))
			return h == want ? read_5803(a, h, after(stored, strlen(name)), out) : 0;
	}
	return -MK_EINVAL;
}

static enum stored_answer check_scram(struct mk_arena *a, struct mk_str stored, struct mk_str password)
{
	struct mk_scram_keys k, made;

	for (enum mk_hash h = MK_SHA1; h < MK_HASH_LAST_; h++) {
		int r = stored_keys(a, stored, h, &k);
		if (r < 0)
			return STORED_UNKNOWN;
		if (r == 0)
			continue;
		mk_scram_derive(h, password, k.salt, k.salt_n, k.iterations, &made);
		return is(mk_equal_ct(made.stored_key, k.stored_key, mk_hash_len(h)));
	}
	return STORED_UNKNOWN;
}

/* "$6$...": a letter or a few, not just any password that begins so. */
static bool is_crypted(struct mk_str s)
{
	const char *end = s.n > 2 && s.p[0] == '$' ? memchr(s.p + 1, '$', s.n - 1) : NULL;

	return end != NULL && end != s.p + 1 && end - s.p <= 12;
}

/* ---- all of them ------------------------------------------------------------------------------------ */

/* Checks stored values whose prefix names their format. */
static enum stored_answer check_named(struct mk_arena *a, struct mk_str stored, struct mk_str password)
{
	size_t scheme = scheme_of(stored);

	if (scheme < SCHEMES)
		return check_scheme(a, scheme, stored, password);
	if (str_begins(stored, "==") || str_begins(stored, "SCRAM-"))
		return check_scram(a, stored, password);
	if (str_begins(stored, "$argon2"))
		return check_argon2(a, stored, password);
	if (str_begins(stored, "$wp$"))
		return check_wordpress(a, after(stored, 3), password);
	if (is_crypted(stored))
		return check_crypt(a, stored, password);
	if (str_begins(stored, "pbkdf2_sha256$"))
		return check_pbkdf2(a, MK_SHA256, after(stored, 14), password);
	if (str_begins(stored, "pbkdf2_sha1$"))
		return check_pbkdf2(a, MK_SHA1, after(stored, 12), password);
	if (str_begins(stored, "scrypt$"))
		return check_scrypt(a, after(stored, 7), password);
	if (str_begins(stored, "argon2$"))
		return check_argon2(a, after(stored, 6), password);
	if (str_begins(stored, "bcrypt$$"))
		return check_crypt(a, after(stored, 7), password);
	if (str_begins(stored, "bcrypt_sha256$$"))
		return check_crypt(a, after(stored, 14), in_hex(a, password));
	return STORED_UNKNOWN;
}

struct mk_str stored_plain(struct mk_str stored, bool may_be_plain)
{
	static const char *const others[] = { "==", "SCRAM-", "pbkdf2_", "argon2$", "bcrypt$",
		"bcrypt_sha256$", "scrypt$" };
	size_t scheme = scheme_of(stored);

	if (scheme < SCHEMES)
		return schemes[scheme].kind == CLEAR ? after(stored, strlen(schemes[scheme].name))
			: MK_STR_NONE;
	for (size_t i = 0; i < sizeof others / sizeof *others; i++)
		if (str_begins(stored, others[i]))
			return MK_STR_NONE;
	return may_be_plain && !is_crypted(stored) ? stored : MK_STR_NONE;
}

enum stored_answer stored_check(struct mk_arena *a, struct mk_str stored, struct mk_str password,
	bool may_be_plain)
{
	struct mk_str plain = stored_plain(stored, may_be_plain);

	if (plain.n != 0)
		return is(plain.n == password.n && mk_equal_ct(plain.p, password.p, plain.n));
	return check_named(a, stored, password);
}

bool stored_can(enum stored_format f)
{
#ifndef SQL_CRYPT
	if (f == STORE_BCRYPT || f == STORE_SHA512)
		return false;
#endif
#ifndef SQL_ARGON2
	if (f == STORE_ARGON2)
		return false;
#endif
	return f <= STORE_PLAIN;
}

struct mk_str stored_make(struct mk_arena *a, enum stored_format f, struct mk_str password)
{
	switch (f) {
	case STORE_SCRAM:
		return scram_write(a, 1u << MK_SHA1 | 1u << MK_SHA256 | 1u << MK_SHA512, SCRAM_ITERATIONS,
			password);
	case STORE_BCRYPT: return make_crypt(a, "$2b$", 12, password);
	case STORE_SHA512: return make_crypt(a, "$6$", 100000, password);
	case STORE_ARGON2: return make_argon2(a, password);
	case STORE_DJANGO: return make_django(a, password);
	case STORE_PLAIN: break;
	}
	return password;
}
