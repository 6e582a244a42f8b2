/*
 * fast/imported.c - tokens that another server has issued
 *
 * Such a token can't be derived from a seed, so the seed's column has it encrypted: a MAC of the token, and
 * the token under a key stream that is derived from the MAC. Older nodes see no token there. Until its first
 * use here, a row has 0 in USED, and a sync replaces or deletes it. In jobs.
 */
#include "fast.h"

#include <meerkat/cursor.h>
#include <meerkat/full.h>
#include <meerkat/server.h>
#include <meerkat/svc/portable.h>

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "time", MK_INT, 0 }, /* ms since 1970 */
	{ 0 },
};
const struct mk_table fast_revocations = { .size = sizeof fast_revocations,
	.version = 1,
	.name = "fast_revocation",
	.columns = columns,
	.flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0) };

enum mk_store_status revocation_note(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(mk_wall_ms()) };

	mk_reserve_begin();
	const enum mk_store_status s = mk_put(st, &fast_revocations, row, MK_ANY);

	mk_reserve_end();
	return s;
}

static void make_mac(const uint8_t key[32], const struct mk_jid *user, struct mk_str token, uint8_t out[32])
{
	uint8_t own[32];

	mk_hmac(MK_SHA256, key, 32, mk_jid_bare(user).p, mk_jid_bare(user).n, own);
	mk_hmac(MK_SHA256, own, sizeof own, token.p, token.n, out);
	explicit_bzero(own, sizeof own);
}

static void add_key_stream(const uint8_t key[32], const void *mac, struct mk_str in, char *out)
{
	uint8_t stream[64];

	mk_hmac(MK_SHA512, key, 32, mac, SEED_LEN, stream);
	for (size_t k = 0; k < in.n; k++)
		out[k] = (char)((uint8_t)in.p[k] ^ stream[k]);
	explicit_bzero(stream, sizeof stream);
}

static struct mk_value encrypt_token(struct mk_arena *a, const struct mk_jid *user, struct mk_str token)
{
	uint8_t keys[MK_SIGNING_KEYS][32], *seed = mk_arena_alloc(a, SEED_LEN + TOKEN_SIZE);

	mk_server_signing_keys("fast imported token", keys);
	make_mac(keys[0], user, token, seed);
	add_key_stream(keys[0], seed, token, (char *)seed + SEED_LEN);
	explicit_bzero(keys, sizeof keys);
	return mk_blob(seed, SEED_LEN + token.n);
}

bool imported_token(const struct mk_jid *user, struct mk_str seed, char out[TOKEN_SIZE])
{
	const size_t n = seed.n - SEED_LEN;
	uint8_t keys[MK_SIGNING_KEYS][32], mac[32];
	unsigned k = mk_server_signing_keys("fast imported token", keys);
	bool fits = false;

	while (n < TOKEN_SIZE && !fits && k-- > 0) {
		add_key_stream(keys[k], seed.p, (struct mk_str){ seed.p + SEED_LEN, n }, out);
		out[n] = '\0';
		make_mac(keys[k], user, (struct mk_str){ out, n }, mac);
		fits = mk_equal_ct(mac, seed.p, SEED_LEN);
	}
	explicit_bzero(keys, sizeof keys);
	return fits;
}

struct importing {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *user;
	struct mk_portable *p;
	struct mk_account_record record;
};

/* e: <current/> or <next/>, or NULL. False if the place stays empty. */
static bool read_place(const struct importing *x, const struct mk_elem *e, struct mk_value *place)
{
	const struct conf *c = mk_inst_conf(x->inst);
	int64_t expires, count;

	if (e == NULL || mk_elem_text(e).n == 0 || mk_elem_text(e).n >= TOKEN_SIZE ||
		mk_elem_attr(e, "mechanism") == NULL ||
		mk_time_parse(mk_strz(mk_elem_attr(e, "expiry")), &expires) < 0 ||
		mk_parse_int(mk_strz(mk_elem_attr(e, "count")), 0, INT64_MAX, &count) < 0)
		return false;
	place[SEED] = encrypt_token(mk_store_arena(x->st), x->user, mk_elem_text(e));
	place[MECHANISM] = mk_textz(mk_elem_attr(e, "mechanism"));
	place[MADE] = mk_int(expires - c->lifetime);
	place[EXPIRES] = mk_int(expires);
	place[COUNT] = mk_int(count);
	return true;
}

static int import_client(const struct importing *x, const struct mk_elem *e, const char *client)
{
	struct mk_value v[COLUMNS] = { mk_text(mk_jid_domain(x->user)), mk_text(mk_jid_local(x->user)),
		mk_textz(client), [USED] = mk_int(0), [GENERATION] = mk_int(x->record.generation) };
	const bool has_current = read_place(x, mk_elem_child(e, "current", NULL), &v[CURRENT]);
	struct mk_row old;

	if (!read_place(x, mk_elem_child(e, "next", NULL), &v[NEXT]) && !has_current) {
		mk_portable_left(x->p, 1, "they are malformed");
		return 0;
	}
	enum mk_store_status s = mk_get(x->st, &fast_tokens, v, &old);

	if (s == MK_STORE_OK && old.v[USED].as.i != 0)
		return 0;
	if (s <= MK_STORE_NOTFOUND && !mk_portable_is_trial(x->p))
		s = mk_put(x->st, &fast_tokens, v, s == MK_STORE_OK ? old.version : MK_NEW);
	mk_portable_took(x->p, 1);
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* Deletes the unused rows of earlier imports, except those of the clients in `listed`. */
static int delete_others(const struct importing *x, const struct mk_value *owner, const char *listed)
{
	struct mk_cursor rows = { .table = &fast_tokens, .partition = owner };

	MK_EACH_ROW(row, x->st, &rows) {
		const struct mk_str client = mk_str_copy(mk_store_arena(x->st),
			mk_value_str(&row->v[CLIENT]));

		if (row->v[USED].as.i == 0 && client.p != NULL && strstr(listed, client.p) == NULL &&
			mk_delete(x->st, &fast_tokens, row->v) > MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
	}
	return mk_store_code(rows.status);
}

static int import(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *all, struct mk_portable *p)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct importing x = { i, st, user, p, { .size = sizeof x.record } };
	char listed[CLIENTS_MAX * CLIENT_SIZE + 1] = "";
	const char *why = NULL;
	size_t n = 0;
	int r = 0;

	if (mk_elem_first(all) == NULL && mk_portable_is_new(p))
		return 0;
	const enum mk_store_status s = mk_get(st, &fast_revocations, owner, &(struct mk_row){ 0 });

	if (s > MK_STORE_NOTFOUND || mk_account_record(st, user, &x.record) < 0)
		return -MK_EAGAIN;
	if (s == MK_STORE_OK || x.record.password > x.record.lifetime)
		why = "the account has had a new password or a revocation here";
	for (const struct mk_elem *e = mk_elem_first(all); e != NULL && r == 0; e = mk_elem_next(e)) {
		if (n == CLIENTS_MAX || mk_elem_attr(e, "id") == NULL) {
			mk_portable_left(p, 1,
				n == CLIENTS_MAX ? "the account has 100 newer ones" : "they are malformed");
			continue;
		}
		char *client = listed + n++ * CLIENT_SIZE;

		client_name(mk_elem_attr(e, "id"), client);
		if (why != NULL)
			mk_portable_left(p, 1, why);
		else
			r = import_client(&x, e, client);
	}
	return r < 0 || mk_portable_is_trial(p) ? r : delete_others(&x, owner, listed);
}

int imported_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "tokens", NS_FAST, 0 }, { 0 } };
	static const struct mk_portable_svc part = { .size = sizeof part,
		.what = "FAST tokens",
		.takes = takes,
		.read = import,
		.remove = import,
		.why_not_compared = "they are stored encrypted, and change with use" };

	return mk_service_offer(i, "portable", 1, &part);
}
