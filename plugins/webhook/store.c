/*
 * webhook/store.c - the table of webhooks. It has only the SHA-256 of each secret.
 */
#include "webhook.h"

#include <meerkat/rights.h>
#include <meerkat/status.h>
#include <meerkat/table_home.h>

static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_ROOM] = { "room", MK_TEXT, MK_COL_PARTITION },
	[C_NAME] = { "name", MK_TEXT, MK_COL_SORT },
	[C_HASH] = { "hash", MK_BLOB, 0 },
	[C_CREATED] = { "created", MK_INT, 0 },                /* mk_uid_wall_ms        */
	/* Since version 2: struct mk_maker, with its name in the first or the last of these. */
	[C_MAKER] = { "maker", MK_TEXT, MK_COL_NULL },
	[C_GENERATION] = { "maker_generation", MK_INT, MK_COL_NULL },
	[C_MAKER_TOKEN] = { "maker_token", MK_TEXT, MK_COL_NULL },
	{ 0 }
};
const struct mk_table webhook_table = { .size = sizeof webhook_table, .version = 2, .name = "webhook",
	.columns = columns, .flags = MK_TABLE_SECRET, .needs = MK_NEEDS(MK_NEED_CONDITIONS),
	.feature = "rooms", .traits = MK_HOME_ROOM | MK_TRAIT_SURVIVES_ERASE,
	.addresses = MK_ADDRESSES({ "maker", MK_ADDRESS_ERASED, NULL },
		{ "room name hash maker_token", MK_ADDRESS_NONE, NULL }) };

int store_is_stale(struct mk_store *st, const struct mk_value *row)
{
	struct mk_jid *room = NULL;
	int r = 1;

	if (mk_jid_parse(mk_value_str(&row[C_ROOM]), &room) == 0)
		r = mk_account_removed_since(st, room, mk_uid_at(row[C_CREATED].as.i + 1));
	mk_jid_unref(&room);
	return r;
}

struct mk_maker store_maker(struct mk_store *st, const struct mk_value *row)
{
	const bool is_token = row[C_MAKER_TOKEN].type == MK_TEXT;
	const struct mk_str name = mk_value_str(&row[is_token ? C_MAKER_TOKEN : C_MAKER]);

	if (name.n == 0)
		return (struct mk_maker){ .name = "" };
	return (struct mk_maker){ mk_arena_strndup(mk_store_arena(st), name.p, name.n),
		row[C_GENERATION].as.i, is_token };
}

int store_check_maker(struct mk_store *st, const struct mk_value *row)
{
	const struct mk_maker maker = store_maker(st, row);
	const struct mk_maker_needs needs = { mk_value_str(&row[C_DOMAIN]), MK_RIGHTS_DOMAIN, false };

	return mk_maker_check(st, &maker, &needs);
}

int store_list(struct mk_store *st, const struct mk_jid *room, struct mk_rows *out)
{
	const struct mk_value key[] = { mk_text(mk_claim_domain(room)), mk_text(mk_jid_bare(room)) };
	/* Concurrent commands can exceed the maximum by a few. */
	const struct mk_range all = { .size = sizeof all, .limit = 2 * MAX_PER_ROOM };
	uint64_t count;
	int r;

	*out = (struct mk_rows){ 0 };
	r = mk_store_failure(mk_query(st, &webhook_table, key, &all, out));
	/* `webhook create` lists first, so either all rows of a room are stale, or none. */
	if (r < 0 || out->n == 0 || (r = store_is_stale(st, out->row[0].v)) <= 0)
		return r;
	out->n = 0;
	return mk_store_failure(mk_delete_range(st, &webhook_table, key, NULL, &count));
}

/* Reads first, so that rooms without webhooks cause no write. */
int store_erase_room(struct mk_inst *, struct mk_store *st, const struct mk_jid *room)
{
	struct mk_rows rows;
	uint64_t count;
	int r = store_list(st, room, &rows);

	if (r < 0 || rows.n == 0)
		return r;
	return mk_store_failure(mk_delete_range(st, &webhook_table, rows.row[0].v, NULL, &count));
}
