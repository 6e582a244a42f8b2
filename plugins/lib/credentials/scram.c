/*
 * credentials/scram.c - SCRAM keys as the text that MongooseIM writes
 *
 * ==MULTI_SCRAM==,ITERATIONS,===SHA1===SALT|STORED KEY|SERVER KEY,==SHA224==... and, of old versions,
 * ==SCRAM==,STORED KEY,SERVER KEY,SALT,ITERATIONS for SHA-1. All but the number is base64.
 */
#include "../text/encode.h"
#include "../text/text.h"
#include "scram.h"

#define HEAD_SHA1 "==SCRAM==,"
#define HEAD_MANY "==MULTI_SCRAM==,"
#define MARK_N 10
static const char marks[][MARK_N + 1] = { [MK_SHA1] = "===SHA1===", [MK_SHA224] = "==SHA224==",
	[MK_SHA256] = "==SHA256==", [MK_SHA384] = "==SHA384==", [MK_SHA512] = "==SHA512==" };

void scram_derive(const struct mk_jid *user, enum mk_hash h, struct mk_str password, unsigned iterations,
	struct mk_scram_keys *out)
{
	struct mk_str whose = mk_jid_bare(user);
	uint8_t key[32], salt[32];

	mk_server_key(mk_hash_name(h), key);
	mk_hmac(MK_SHA256, key, sizeof key, whose.p, whose.n, salt);
	mk_scram_derive(h, password, salt, 16, iterations, out);
	explicit_bzero(key, sizeof key);
}

/* ---- writing ---------------------------------------------------------------------------- */

struct mk_str scram_write(struct mk_arena *a, uint32_t hashes, unsigned iterations, struct mk_str password)
{
	uint8_t packed[MK_SCRAM_KEYS_MAX];
	struct mk_str all = { (const char *)packed,
		mk_scram_keys_make(hashes, iterations, password, packed) };
	const char *text = mk_arena_printf(a, HEAD_MANY "%u", iterations);
	struct mk_scram_keys k;

	for (enum mk_hash h = MK_SHA1; h < MK_HASH_LAST_; h++)
		if (mk_scram_keys_find(all, h, &k) > 0)
			text = mk_arena_printf(a, "%s,%s%s|%s|%s", text, marks[h],
				base64_str(a, k.salt, k.salt_n).p,
				base64_str(a, k.stored_key, mk_hash_len(h)).p,
				base64_str(a, k.server_key, mk_hash_len(h)).p);
	explicit_bzero(&k, sizeof k);
	explicit_bzero(packed, sizeof packed);
	return mk_strz(text);
}

/* ---- reading ---------------------------------------------------------------------------- */

static bool skip(struct mk_str *s, const char *head)
{
	size_t n = strlen(head);

	if (s->n < n || memcmp(s->p, head, n) != 0)
		return false;
	*s = (struct mk_str){ s->p + n, s->n - n };
	return true;
}

/* Decodes base64 into at most `room` bytes. Returns their number, or -MK_EINVAL. */
static int decode(struct mk_arena *a, struct mk_str text, uint8_t *out, size_t room)
{
	uint8_t *b = mk_arena_alloc(a, 3 * (text.n / 4) + 4);
	int n = mk_base64_decode(b, text.p, text.n);

	if (n < 0 || (size_t)n > room)
		return -MK_EINVAL;
	memcpy(out, b, (size_t)n);
	return n;
}

static int fill(struct mk_arena *a, enum mk_hash h, struct mk_str iterations, struct mk_str salt,
	struct mk_str stored, struct mk_str server, struct mk_scram_keys *out)
{
	int len = (int)mk_hash_len(h), salt_n;
	int64_t times;

	*out = (struct mk_scram_keys){ .hash = (uint8_t)h };
	salt_n = decode(a, salt, out->salt, sizeof out->salt);
	if (salt_n <= 0 || mk_parse_int(iterations, 1, UINT32_MAX, &times) < 0 ||
	    decode(a, stored, out->stored_key, sizeof out->stored_key) != len ||
	    decode(a, server, out->server_key, sizeof out->server_key) != len)
		return -MK_EINVAL;
	out->salt_n = (uint8_t)salt_n;
	out->iterations = (uint32_t)times;
	return 1;
}

int scram_read(struct mk_arena *a, struct mk_str text, enum mk_hash want, struct mk_scram_keys *out)
{
	struct mk_str iterations, part, salt, stored, server;

	if (skip(&text, HEAD_SHA1)) {
		stored = take_field(&text, ',');
		server = take_field(&text, ',');
		salt = take_field(&text, ',');
		return want == MK_SHA1 ? fill(a, want, text, salt, stored, server, out) : 0;
	}
	if (!skip(&text, HEAD_MANY))
		return -MK_EINVAL;
	iterations = take_field(&text, ',');
	while (text.n != 0) {
		part = take_field(&text, ',');
		if (!skip(&part, marks[want]))
			continue;
		salt = take_field(&part, '|');
		stored = take_field(&part, '|');
		return fill(a, want, iterations, salt, stored, part, out);
	}
	return 0;
}
