/*
 * push/tokens.c - which accounts of a domain have registered a device's token
 *
 * A row may outlast its device, until the account's next registration. Jobs only.
 */
#include <meerkat/auth.h>
#include <meerkat/cluster.h>
#include <meerkat/cursor.h>
#include <meerkat/reads.h>
#include <meerkat/table_home.h>
#include <stdatomic.h>

#include "device.h"
#include "publish.h"

#define LOOK_MS 60000
#define WALK_MS (24 * 3600 * 1000)

enum { DOMAIN, TOKEN, JID, USER, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[TOKEN] = { "token", MK_INT, MK_COL_SORT }, /* a hash */
	[JID] = { "jid", MK_TEXT, MK_COL_SORT },
	[USER] = { "user", MK_TEXT, MK_COL_INDEX }, /* the same, to look for */
	{ 0 },
};
const struct mk_table token_table = {
	.size = sizeof token_table,
	.version = 1,
	.name = "push_token",
	.columns = columns,
	.user = "user",
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES({ "jid user", MK_ADDRESS_HOME, NULL }),
};

struct mk_str token_of(const struct mk_elem *enable)
{
	const struct mk_elem *options = mk_form_find(enable, NS_OPTIONS);

	if (options == NULL)
		return MK_STR_NONE;
	const struct mk_str id = mk_form_value(options, "device_id", 0);

	return id.n != 0 ? id : mk_form_value(options, "endpoint", 0);
}

/* Above 0. */
static int64_t hash_of(struct mk_str token)
{
	uint8_t digest[64];
	int64_t hash = 1;

	mk_hash_digest(MK_SHA256, token.p, token.n, digest);
	for (int k = 0; k < 7; k++)
		hash = hash << 8 | digest[k];
	return hash;
}

int tokens_note(struct mk_store *st, const struct mk_jid *user, const struct mk_str *tokens, uint32_t n)
{
	const struct mk_value jid = mk_text(mk_jid_bare(user)), equals[COLUMNS] = { [USER] = jid };
	const struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_int(hash_of(tokens[0])), jid, jid };
	struct mk_cursor c = { .table = &token_table, .partition = row, .equals = equals };
	bool is_noted = false;

	MK_EACH_ROW(old, st, &c) {
		uint32_t k = 0;

		while (k < n && hash_of(tokens[k]) != old->v[TOKEN].as.i)
			k++;
		is_noted |= k == 0;
		if (k == n && mk_store_failure(mk_delete(st, &token_table, old->v)) < 0)
			return -MK_EIO;
	}
	if (c.status != MK_STORE_OK)
		return -MK_EIO;
	return is_noted ? 0 : mk_store_failure(mk_put(st, &token_table, row, MK_ANY));
}

int token_take(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_str token)
{
	const int64_t hash = hash_of(token);
	const struct mk_value domain = mk_text(mk_jid_domain(user));
	const struct mk_value first[] = { mk_int(hash), mk_textz("") };
	const struct mk_value end[] = { mk_int(hash + 1), mk_textz("") };
	struct mk_cursor c = { .table = &token_table, .partition = &domain, .after = first, .before = end };

	MK_EACH_ROW(row, st, &c) {
		struct mk_jid *other = NULL;
		int r = 0;

		if (mk_jid_parse(mk_value_str(&row->v[JID]), &other) == 0 && !mk_jid_bare_eq(other, user) &&
			(r = device_disable_token(st, other, token)) == 0) {
			devices_changed_by_job(i, other);
			r = mk_store_failure(mk_delete(st, &token_table, row->v));
		}
		mk_jid_unref(&other);
		if (r < 0)
			return r;
	}
	return mk_store_failure(c.status);
}

/* ---- devices that were stored without a row here, as release 0.4.0 does ---- */

static enum mk_store_status note_missing(struct mk_store *st, const struct mk_row *devices, uint32_t count)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_read *reads = mk_arena_alloc(a, count * sizeof *reads);
	uint32_t n = 0;

	for (uint32_t k = 0; k < count; k++) {
		const struct mk_str token = device_stored_token(st, &devices[k]);
		const struct mk_str domain = mk_value_str(&devices[k].v[0]),
				    user = mk_value_str(&devices[k].v[1]);

		if (token.n == 0)
			continue;
		struct mk_value *row = mk_arena_alloc(a, COLUMNS * sizeof *row);

		row[DOMAIN] = mk_text(domain);
		row[TOKEN] = mk_int(hash_of(token));
		row[JID] = row[USER] = mk_textz(
			mk_arena_printf(a, "%.*s@%.*s", (int)user.n, user.p, (int)domain.n, domain.p));
		reads[n++] = (struct mk_read){ .op = MK_READ_GET, .table = &token_table, .key = row };
	}
	enum mk_store_status s = n != 0 ? mk_read_many(st, reads, n) : MK_STORE_OK;

	for (uint32_t k = 0; s == MK_STORE_OK && k < n; k++)
		if (reads[k].rows.n == 0)
			s = mk_put(st, &token_table, reads[k].key, MK_ANY);
	return s;
}

/* Repeated, because such a node may have run beside this one. */
static void walk_devices(struct mk_inst *, struct mk_store *st)
{
	static _Atomic int64_t next_ms;
	struct mk_cursor c = { .table = &device_table };

	if (mk_wall_ms() < next_ms)
		return;
	MK_EACH_PAGE(page, st, &c)
		if (note_missing(st, page->row, page->n) != MK_STORE_OK)
			return;
	if (c.status == MK_STORE_OK)
		next_ms = mk_wall_ms() + WALK_MS;
}

int tokens_start(struct mk_inst *i)
{
	return mk_cluster_every(i, LOOK_MS, walk_devices);
}
