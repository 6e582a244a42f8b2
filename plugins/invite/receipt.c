/*
 * invite/receipt.c - see receipt.h
 *
 * The row is written before the link is used, and has no account until that has succeeded. So a request that
 * finds the link dead also finds the row, on any node.
 */
#include "receipt.h"

#include <meerkat/auth.h>
#include <meerkat/buf.h>
#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/plugin.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>
#include <unistd.h>

#include "../lib/text/text.h"

#define COOKIE "meerkat-invite="
enum { KEEP_MS = 60 * 60 * 1000, BUSY_MS = 10 * 1000, POLL_MS = 50, HASH_BYTES = 32, COOKIE_BYTES = 32 };

enum { C_DOMAIN, C_ID, C_ACCOUNT, C_FLAGS, C_DIGEST, C_EXPIRES };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_ID] = { "id", MK_TEXT, MK_COL_SORT },
	[C_ACCOUNT] = { "account", MK_TEXT, MK_COL_INDEX },
	[C_FLAGS] = { "flags", MK_INT, 0 },
	[C_DIGEST] = { "digest", MK_INT, 0 },
	[C_EXPIRES] = { "expires", MK_INT, 0 },
	{ 0 },
};
const struct mk_table receipt_table = {
	.size = sizeof receipt_table,
	.version = 1,
	.name = "invite_receipt",
	.columns = columns,
	.flags = MK_TABLE_SECRET,
	.user = "account",
	.needs = MK_NEEDS(MK_NEED_CONDITIONS),
	.traits = MK_HOME_REGION | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_ID) | MK_SECRET_COLUMN(C_DIGEST),
	.addresses = MK_ADDRESSES({ "account", MK_ADDRESS_HOME, NULL }, { "id", MK_ADDRESS_NONE, NULL }),
};

const char *receipt_browser(const struct mk_http *h, struct mk_http_req *r)
{
	for (const char *p = h->header(r, "Cookie"); p != NULL && *p != '\0'; p += strspn(p, "; ")) {
		const size_t n = strcspn(p, ";"), name = strlen(COOKIE);

		if (n > name && strncmp(p, COOKIE, name) == 0)
			return mk_arena_strndup(h->arena(r), p + name, n - name);
		p += n;
	}
	return NULL;
}

/* Without Path, it holds for the folder of the invitations, whatever a proxy calls that. */
void receipt_set_cookie(const struct mk_http *h, struct mk_http_req *r)
{
	char value[COOKIE_BYTES];

	mk_token(value, sizeof value, 16);
	h->set(r, "Set-Cookie",
		mk_arena_printf(h->arena(r), COOKIE "%s; HttpOnly; SameSite=Lax%s", value,
			h->is_encrypted(r) ? "; Secure" : ""));
}

static struct mk_value id_of(struct mk_store *st, const struct receipt *x)
{
	char *id = mk_arena_alloc(mk_store_arena(st), 2 * HASH_BYTES + 1);
	uint8_t hash[HASH_BYTES];

	mk_hmac(MK_SHA256, x->browser, strlen(x->browser), x->token, strlen(x->token), hash);
	mk_hex_encode(id, hash, sizeof hash);
	return mk_textz(id);
}

/* Its key is the cookie, so the row is of no use for guessing the password. */
static int64_t digest_of(const struct receipt *x, const char *username, const char *password)
{
	uint8_t key[HASH_BYTES], hash[HASH_BYTES];
	uint64_t digest;

	mk_hmac(MK_SHA256, x->browser, strlen(x->browser), username, strlen(username) + 1, key);
	mk_hmac(MK_SHA256, key, sizeof key, password, strlen(password), hash);
	memcpy(&digest, hash, sizeof digest);
	return (int64_t)(digest >> 1);
}

int receipt_read(struct mk_store *st, struct receipt *x)
{
	x->account = NULL;
	x->version = MK_NEW;
	if (x->browser == NULL)
		return 0;
	const struct mk_value key[] = { mk_textz(x->domain), id_of(st, x) };

	for (int waited = 0; waited <= BUSY_MS; waited += POLL_MS) {
		struct mk_row row;
		const enum mk_store_status s = mk_get(st, &receipt_table, key, &row);

		if (s != MK_STORE_OK)
			return mk_store_failure(s);
		const bool has_expired = row.v[C_EXPIRES].as.i <= mk_wall_ms();

		if (has_expired || mk_value_str(&row.v[C_ACCOUNT]).n != 0) {
			x->account = has_expired ? NULL : column_text(st, &row.v[C_ACCOUNT]);
			x->flags = (uint32_t)row.v[C_FLAGS].as.i;
			x->digest = row.v[C_DIGEST].as.i;
			x->version = row.version;
			return 0;
		}
		usleep(POLL_MS * 1000);
	}
	return -MK_EAGAIN;
}

bool receipt_matches(const struct receipt *x, const char *username, const char *password)
{
	return x->account != NULL && x->digest == digest_of(x, username, password);
}

static int write_row(struct mk_store *st, const struct receipt *x, int64_t keep_ms, uint64_t version)
{
	const struct mk_value row[] = { mk_textz(x->domain), id_of(st, x),
		mk_textz(x->account != NULL ? x->account : ""), mk_int(x->flags), mk_int(x->digest),
		mk_int(mk_wall_ms() + keep_ms) };

	return mk_store_code(mk_put(st, &receipt_table, row, version));
}

int receipt_begin(struct mk_store *st, struct receipt *x, const char *username, const char *password)
{
	x->account = NULL;
	if (x->browser == NULL)
		return 0;
	x->digest = digest_of(x, username, password);
	return write_row(st, x, BUSY_MS, x->version);
}

/* If this fails, the row of receipt_begin expires. */
void receipt_end(struct mk_store *st, const struct receipt *x)
{
	if (x->browser != NULL && x->account != NULL)
		write_row(st, x, KEEP_MS, MK_ANY);
	else if (x->browser != NULL)
		mk_delete(st, &receipt_table, (struct mk_value[]){ mk_textz(x->domain), id_of(st, x) });
}

void receipt_expire(struct mk_store *st)
{
	struct mk_cursor all = { .table = &receipt_table };

	MK_EACH_ROW(row, st, &all)
		if (row->v[C_EXPIRES].as.i <= mk_retention_ms())
			mk_delete(st, &receipt_table, row->v);
}
