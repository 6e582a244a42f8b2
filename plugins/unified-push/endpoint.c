/*
 * unified-push/endpoint.c - see endpoint.h
 */
#include "endpoint.h"

#include <gnutls/crypto.h>
#include <meerkat/account.h>
#include <meerkat/export.h>
#include <meerkat/person.h>

#include "../lib/base64url/base64url.h"

#define NONCE 12
#define TAG   16
#define ID    8
#define PAD   32                       /* hides the length of most names        */
#define READ_MAX 1000

enum { E_DOMAIN, E_USER, E_ID, E_APPLICATION, E_INSTANCE, E_CLIENT, E_TOKEN, E_EXPIRES, E_CREDENTIAL,
	E_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "application", MK_TEXT, 0 },
	{ "instance", MK_TEXT, 0 },
	{ "client", MK_TEXT, 0 },
	{ "token", MK_TEXT, 0 },
	{ "expires", MK_INT, 0 },                  /* ms since 1970             */
	{ "credential", MK_INT, MK_COL_NULL },     /* meerkat/credential.h; since version 2 */
	{ 0 }
};
const struct mk_table endpoint_table = {
	.size = sizeof endpoint_table, .version = 2, .name = "unified_push_endpoint", .columns = columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_SECRET, .needs = MK_NEEDS(0),
	.traits = MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(E_TOKEN),
	.addresses = MK_ADDRESSES({ "application instance client token", MK_ADDRESS_NONE, NULL }),
};
const struct mk_credential_grants endpoint_grants = { sizeof endpoint_grants, E_CREDENTIAL, &endpoint_table };

/* ---- tokens: nonce, then AES-256-GCM of the id and the padded name, bound to the domain ----- */

static bool cipher_open(gnutls_aead_cipher_hd_t *cipher)
{
	uint8_t key[32];

	mk_server_key("unified-push", key);
	return gnutls_aead_cipher_init(cipher, GNUTLS_CIPHER_AES_256_GCM,
		&(gnutls_datum_t){ key, sizeof key }) == 0;
}

/* n 0: GnuTLS has failed. */
static struct mk_str token_write(struct mk_arena *a, const struct mk_jid *user, int64_t id)
{
	const struct mk_str name = mk_jid_local(user), domain = mk_jid_domain(user);
	size_t plain_n = ID + (name.n + PAD - 1) / PAD * PAD, sealed_n = plain_n + TAG;
	uint8_t *plain = mk_arena_alloc(a, plain_n), *out = mk_arena_alloc(a, NONCE + sealed_n);
	gnutls_aead_cipher_hd_t cipher;
	int r;

	for (int k = 0; k < ID; k++)
		plain[k] = (uint8_t)((uint64_t)id >> 8 * k);
	memcpy(plain + ID, name.p, name.n);
	mk_random(out, NONCE);
	if (!cipher_open(&cipher))
		return MK_STR_NONE;
	r = gnutls_aead_cipher_encrypt(cipher, out, NONCE, domain.p, domain.n, TAG, plain, plain_n,
		out + NONCE, &sealed_n);
	gnutls_aead_cipher_deinit(cipher);
	return r == 0 ? mk_strz(base64url(a, out, NONCE + sealed_n)) : MK_STR_NONE;
}

static bool token_read(struct mk_arena *a, struct mk_str domain, struct mk_str token, struct mk_str *name_out,
	int64_t *id_out)
{
	const struct mk_str bytes = unbase64url(a, token);
	uint8_t *plain = mk_arena_alloc(a, bytes.n + 1);
	gnutls_aead_cipher_hd_t cipher;
	size_t plain_n = bytes.n;
	uint64_t id = 0;
	int r;

	if (bytes.n <= NONCE + ID + TAG || !cipher_open(&cipher))
		return false;
	r = gnutls_aead_cipher_decrypt(cipher, bytes.p, NONCE, domain.p, domain.n, TAG, bytes.p + NONCE,
		bytes.n - NONCE, plain, &plain_n);
	gnutls_aead_cipher_deinit(cipher);
	if (r != 0)
		return false;
	for (int k = 0; k < ID; k++)
		id |= (uint64_t)plain[k] << 8 * k;
	*id_out = (int64_t)id;
	*name_out = mk_strz((const char *)plain + ID);
	return true;
}

/* ---- rows ---------------------------------------------------------------------------------- */

/* The id of an endpoint serves as its generation. */
static struct endpoint from_row(const struct mk_value *v, const struct mk_account_record *record)
{
	return (struct endpoint){ v[E_ID].as.i, mk_value_str(&v[E_APPLICATION]), mk_value_str(&v[E_INSTANCE]),
		mk_value_str(&v[E_CLIENT]), mk_value_str(&v[E_TOKEN]), v[E_EXPIRES].as.i,
		v[E_ID].as.i < record->reset, v[E_CREDENTIAL].as.i };
}

int endpoints_read(struct mk_store *st, const struct mk_jid *user, struct endpoints *out)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	const struct mk_range all = { .size = sizeof all, .limit = READ_MAX };
	struct mk_account_record record = { .size = sizeof record };
	struct mk_rows rows;

	if (mk_account_record(st, user, &record) < 0 ||
	    mk_query(st, &endpoint_table, partition, &all, &rows) != MK_STORE_OK)
		return -MK_EIO;
	*out = (struct endpoints){ mk_arena_alloc(mk_store_arena(st), (rows.n + 1) * sizeof *out->v),
		rows.n };
	for (uint32_t k = 0; k < rows.n; k++)
		out->v[k] = from_row(rows.row[k].v, &record);
	return 0;
}

int endpoint_write(struct mk_store *st, const struct mk_jid *user, struct endpoint *e)
{
	if (e->id == 0) {
		e->id = mk_uid();
		e->token = token_write(mk_store_arena(st), user, e->id);
	}
	const struct mk_value row[E_COLUMNS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(e->id), mk_text(e->application), mk_text(e->instance), mk_text(e->client),
		mk_text(e->token), mk_int(e->expires_ms), mk_credential_value(e->credential) };

	return e->token.n != 0 && mk_put(st, &endpoint_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EIO;
}

int endpoint_delete(struct mk_store *st, const struct mk_jid *user, int64_t id)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(id) };

	return mk_delete(st, &endpoint_table, key) <= MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

int endpoint_find(struct mk_store *st, struct mk_str domain, struct mk_str token, struct mk_jid **user_out,
	struct endpoint *out)
{
	struct mk_account_record record = { .size = sizeof record };
	enum mk_store_status s;
	struct mk_str name;
	struct mk_row row;
	int64_t id;

	if (!token_read(mk_store_arena(st), domain, token, &name, &id))
		return -MK_ENOENT;
	s = mk_get(st, &endpoint_table,
		(const struct mk_value[]){ mk_text(domain), mk_text(name), mk_int(id) }, &row);
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? -MK_ENOENT : -MK_EIO;
	if (mk_jid_make(name, domain, MK_STR_NONE, user_out) < 0)
		return -MK_ENOENT;
	mk_person_follow(st, *user_out);
	int r = mk_account_record(st, *user_out, &record);

	*out = from_row(row.v, &record);
	if (r == 0)
		r = mk_credential_check(st, *user_out, out->credential);
	if (r == 1 && !out->has_ended && out->expires_ms > mk_wall_ms())
		return 0;
	mk_jid_unref(user_out);
	return r < 0 ? -MK_EIO : -MK_ENOENT;
}
