/*
 * account/credential_keys.c - makes further passwords, and keeps the salts of an account's passwords equal
 *
 * A credential's keys are the SHA-256 of its password, for PLAIN, and then a value of mk_scram_keys_make.
 * The password has 100 random bits, so neither a fast hash nor a shared salt helps to guess it.
 */
#include "account/credential.h"

#include "account/inner.h"
#include "account/missing_keys.h"
#include "base/ban.h"

#define DIGEST_BYTES 32
#define SALT_BYTES   16

static const char form[] = "mk-####-####-####-####-####";
static const char alphabet[] = "abcdefghijkmnpqrstuvwxyz23456789";     /* without l, o, 0 and 1 */

/* A wrong character still matches, so that a typing error does not count towards a directory's lockout. */
bool mk_credential_is_password(struct mk_str password)
{
	if (password.n != sizeof form - 1)
		return false;
	for (size_t k = 0; k < password.n; k++)
		if (form[k] != '#' && password.p[k] != form[k])
			return false;
	return true;
}

static const char *random_password(struct mk_arena *a)
{
	char *password = mk_arena_alloc(a, sizeof form);

	mk_random(password, sizeof form);
	for (size_t k = 0; k < sizeof form; k++)
		password[k] = form[k] == '#' ? alphabet[password[k] & 31] : form[k];
	return password;
}

bool mk_credential_has_password(const struct mk_credential *c, struct mk_str password)
{
	uint8_t digest[DIGEST_BYTES];

	mk_hash_digest(MK_SHA256, password.p, password.n, digest);
	return c->keys.n > DIGEST_BYTES && mk_equal_ct(digest, c->keys.p, DIGEST_BYTES);
}

bool mk_credential_keys(const struct mk_credential *c, enum mk_hash h, struct mk_scram_long *out)
{
	if (c->keys.n <= DIGEST_BYTES)
		return false;
	const struct mk_str value = { c->keys.p + DIGEST_BYTES, c->keys.n - DIGEST_BYTES };

	return mk_scram_keys_find_long(value, h, out) > 0;
}

/* ---- salts ----------------------------------------------------------------------------------- */

static _Thread_local unsigned ending;

void mk_credentials_will_end(unsigned ends) { ending = ends; }

static bool copy_salt(void *arg, const struct mk_credential *c)
{
	struct mk_scram_long *to = arg, from;

	if (!mk_credential_keys(c, (enum mk_hash)to->keys.hash, &from))
		return false;
	to->keys.iterations = from.keys.iterations;
	to->keys.salt_n = from.keys.salt_n;
	memcpy(to->salt, from.salt, from.keys.salt_n);
	memcpy(to->keys.salt, to->salt, sizeof to->keys.salt);
	explicit_bzero(&from, sizeof from);
	return true;
}

int mk_credentials_salt(struct mk_store *st, const struct mk_jid *user, struct mk_scram_long *k)
{
	struct mk_credential_search s = { .fits = copy_salt, .arg = k,
		.flags = ending != 0 ? MK_CREDENTIALS_OUTLIVE_PASSWORD : 0 };

	return ending & MK_ENDS_ACCOUNT_SESSIONS ? 0 : mk_credential_find(st, user, &s);
}

bool mk_credentials_exist(struct mk_store *st, const struct mk_jid *user)
{
	return mk_credentials_salt(st, user, &(struct mk_scram_long){ .keys.hash = MK_SHA256 }) != 0;
}

/* ---- keys ------------------------------------------------------------------------------------ */

/* Derives keys with the salt in k, and appends them to the n bytes of value. Returns the new size. */
static int append(uint8_t *value, int n, struct mk_str password, struct mk_scram_long *k)
{
	uint8_t salted[64];

	mk_pbkdf2(k->keys.hash, password, k->salt, k->keys.salt_n, k->keys.iterations, salted);
	mk_scram_finish(salted, &k->keys);
	n = mk_scram_keys_add_long((struct mk_str){ (char *)value, (size_t)n }, k, value);
	explicit_bzero(salted, sizeof salted);
	explicit_bzero(k, sizeof *k);
	return n;
}

int mk_scram_keys_make_for(struct mk_store *st, const struct mk_jid *user, uint32_t hashes,
	unsigned iterations, struct mk_str password, uint8_t out[MK_SCRAM_KEYS_MAX])
{
	int n = (int)mk_scram_keys_make(0, 0, password, out);

	for (uint8_t h = MK_SHA1; h < MK_HASH_LAST_ && n >= 0; h++) {
		struct mk_scram_long k = { .keys = { .hash = h, .salt_n = SALT_BYTES } };

		if (!(hashes >> h & 1))
			continue;
		k.keys.iterations = iterations;
		mk_random(k.salt, SALT_BYTES);
		n = mk_credentials_salt(st, user, &k) < 0 ? -MK_EAGAIN : append(out, n, password, &k);
	}
	return n;
}

int mk_credential_make(struct mk_store *st, const struct mk_jid *user, struct mk_credential *out,
	const char **password_out)
{
	const uint32_t hashes = MK_CREDENTIAL_HASHES | mk_hashes_kept(mk_jid_domain(user));
	const struct mk_str password = mk_strz(random_password(mk_store_arena(st)));
	uint8_t *keys = mk_arena_alloc(mk_store_arena(st), DIGEST_BYTES + MK_SCRAM_KEYS_MAX);
	int n = (int)mk_scram_keys_make(0, 0, password, keys + DIGEST_BYTES);

	mk_hash_digest(MK_SHA256, password.p, password.n, keys);
	for (int h = MK_SHA1; h < MK_HASH_LAST_ && n >= 0; h++) {
		struct mk_scram_long k = { 0 };

		if (!(hashes >> h & 1))
			continue;
		mk_account_scram_long(st, user, (enum mk_hash)h, &k);
		n = k.keys.hash == 0 ? -MK_EAGAIN : append(keys + DIGEST_BYTES, n, password, &k);
	}
	if (n < 0)
		return -MK_EAGAIN;
	/* Another node may have cached the salt of a credential that has ended. */
	mk_account_changed(user);
	*out = (struct mk_credential){ mk_uid(), { (char *)keys, DIGEST_BYTES + (size_t)n } };
	*password_out = password.p;
	return 0;
}
