/*
 * sm/spool.c - see spool.h
 */
#include "spool.h"

#include <gnutls/crypto.h>
#include <meerkat/auth.h>
#include <meerkat/cursor.h>
#include <meerkat/delivery.h>
#include <meerkat/relay.h>

#define NONCE 12
#define TAG   16
#define DAY_MS INT64_C(86400000)       /* the longest resume_timeout            */

enum { S_DOMAIN, S_USER, S_ID, S_SPOOL, S_NUMBER, S_POSITION, S_UID, S_STANZA, S_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "spool", MK_INT, MK_COL_FILTER },
	/* From 0. Ids don't give the order, because a session can move to a node with another clock. */
	{ "number", MK_INT, 0 },
	{ "place", MK_INT, 0 },
	{ "uid", MK_INT, 0 },
	{ "stanza", MK_TEXT, 0 },
	{ 0 }
};
/* Not exported: the rows are of no use without their session. */
const struct mk_table spool_table = {
	.size = sizeof spool_table, .version = 1, .name = "sm_spool", .columns = columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_TIME | MK_TABLE_SECRET,
	.needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_OVERWRITE,
	.addresses = MK_ADDRESSES({ "stanza", MK_ADDRESS_KEPT, "a stanza that waits for another user" }),
};

void spool_set_key(struct spool *sp, const char *session_id)
{
	mk_hash_digest(MK_SHA256, session_id, strlen(session_id), sp->key);
}

static bool cipher_open(const struct spool *sp, gnutls_aead_cipher_hd_t *out)
{
	return gnutls_aead_cipher_init(out, GNUTLS_CIPHER_AES_256_GCM,
		&(gnutls_datum_t){ (uint8_t *)sp->key, sizeof sp->key }) == 0;
}

/* Base64 of the nonce and the ciphertext. Empty if GnuTLS fails, which spool_read reports as damage. */
static struct mk_str encrypt_text(struct mk_arena *a, const struct spool *sp, struct mk_str text)
{
	size_t n = text.n + TAG;
	uint8_t *bytes = mk_arena_alloc(a, NONCE + n);
	char *encoded = mk_arena_alloc(a, (NONCE + n + 2) / 3 * 4 + 1);
	gnutls_aead_cipher_hd_t cipher;
	int r;

	if (!cipher_open(sp, &cipher))
		return MK_STR("");
	mk_random(bytes, NONCE);
	r = gnutls_aead_cipher_encrypt(cipher, bytes, NONCE, NULL, 0, TAG, text.p, text.n, bytes + NONCE, &n);
	gnutls_aead_cipher_deinit(cipher);
	return (struct mk_str){ encoded, r == 0 ? mk_base64_encode(encoded, bytes, NONCE + n) : 0 };
}

/* Empty if it is damaged. */
static struct mk_str decrypt_text(struct mk_arena *a, const struct spool *sp, struct mk_str stored)
{
	/* An older version has written it. */
	if (stored.n == 0 || stored.p[0] == '<')
		return stored;
	size_t n = stored.n;
	uint8_t *bytes = mk_arena_alloc(a, n);
	char *text = mk_arena_alloc(a, n);
	gnutls_aead_cipher_hd_t cipher;
	int r = mk_base64_decode(bytes, stored.p, stored.n);

	if (r < NONCE + TAG || !cipher_open(sp, &cipher))
		return MK_STR("");
	r = gnutls_aead_cipher_decrypt(cipher, bytes, NONCE, NULL, 0, TAG, bytes + NONCE, (size_t)r - NONCE,
		text, &n);
	gnutls_aead_cipher_deinit(cipher);
	return (struct mk_str){ text, r == 0 ? n : 0 };
}

void spool_append(struct mk_inst *i, struct spool *sp, const struct mk_jid *account, struct mk_str text,
	uint32_t position, int64_t uid)
{
	struct mk_arena *a = mk_arena_new();
	const struct mk_value row[S_COLUMNS] = { mk_text(mk_jid_domain(account)),
		mk_text(mk_jid_local(account)), mk_int(mk_uid()), mk_int(sp->id), mk_int(sp->rows),
		mk_int(position), mk_int(uid), mk_text(encrypt_text(a, sp, text)) };

	mk_append(i, NULL, &spool_table, row);
	mk_arena_free(&a);
	sp->mark = mk_append_mark(&spool_table);
	sp->rows++;
	sp->bytes += text.n;
}

static bool read_row(const struct mk_value *v, const struct spool *sp, struct spool_entry *all)
{
	int64_t number = v[S_NUMBER].as.i;
	struct spool_entry *entry;
	struct mk_arena *a;
	struct mk_elem *e;
	bool is_ok;

	if (number < 0 || number >= sp->rows || all[number].stanza != NULL)
		return false;
	entry = &all[number];
	a = mk_arena_new();
	is_ok = mk_elem_read(a, decrypt_text(a, sp, mk_value_str(&v[S_STANZA])), &e) == 0 &&
		mk_stanza_from_elem(e, &entry->stanza) == 0;
	mk_arena_free(&a);
	if (!is_ok)
		return false;
	entry->position = (uint32_t)v[S_POSITION].as.i;
	entry->uid = v[S_UID].as.i;
	if (entry->uid != 0) {
		mk_stanza_set_uid(entry->stanza, entry->uid);
		mk_stanza_set_stored(entry->stanza, true);
		/* A purge covers only what is older than itself, and the message has waited in memory before.
		 * The time of its id could be before the oldest tombstone. */
		mk_stanza_set_time(entry->stanza, mk_uid_wall_ms(v[S_ID].as.i) - DAY_MS);
	}
	return mk_stanza_to(entry->stanza) != NULL;
}

int spool_read(struct mk_store *st, const struct spool *sp, const struct mk_jid *account,
	struct spool_entry *out)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(account)),
		mk_text(mk_jid_local(account)) };
	const struct mk_value equals[S_COLUMNS] = { [S_SPOOL] = mk_int(sp->id) };
	struct mk_cursor c = { .table = &spool_table, .partition = partition, .equals = equals,
		.must_finish = true };
	uint32_t found = 0;

	if (mk_append_wait(st, &spool_table, sp->mark) != MK_STORE_OK)
		return -MK_EIO;
	MK_EACH_ROW(row, st, &c) {
		if (!read_row(row->v, sp, out))
			return -MK_ENOENT;
		found++;
	}
	return c.status != MK_STORE_OK ? -MK_EIO : found == sp->rows ? 0 : -MK_ENOENT;
}

void spool_delete(struct mk_store *st, const struct spool *sp, const struct mk_jid *account)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(account)),
		mk_text(mk_jid_local(account)) };
	const struct mk_value equals[S_COLUMNS] = { [S_SPOOL] = mk_int(sp->id) };
	const struct mk_range all = { .size = sizeof all, .equals = equals };
	uint64_t deleted;

	if (mk_append_wait(st, &spool_table, sp->mark) == MK_STORE_OK)
		mk_delete_range(st, &spool_table, partition, &all, &deleted);
}
