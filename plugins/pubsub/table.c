/*
 * pubsub/table.c - nodes, items, affiliations and subscriptions in storage
 *
 * Nodes and items are in the partition of the account that has them; those of a service in the one of
 * an account without a name. A publication is one transaction, which also writes the node's row, and
 * only if nobody else has: so counts are exact, on all nodes of a cluster. Affiliations and
 * subscriptions are in the partition of the domain, where they are found by node and by user.
 * Nothing here reads a node's items or subscriptions as a whole. An item is found by its id in a table of
 * its own: with an index on the ids, SQLite would rather walk along the node.
 *
 * Further subscriptions of an address have their id in the key, behind the address and a tab. No address
 * has a tab, so they follow the first one.
 */
#include "pubsub.h"

#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/move.h>
#include <meerkat/reads.h>
#include <meerkat/removal.h>
#include <meerkat/row_filter.h>
#include <meerkat/reconcile.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>

#include "pep.h"

enum { N_DOMAIN, N_USER, N_NODE, N_CONFIG, N_CREATOR, N_CREATED, N_ITEMS, N_LAST, N_UNRESTRICTED, N_COLUMNS };
static const struct mk_column node_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },     /* empty: of a service       */
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "config", MK_TEXT, 0 },                  /* as config_write has it    */
	{ "creator", MK_TEXT, MK_COL_INDEX | MK_COL_NULL },
	{ "created", MK_INT, 0 },                  /* ms since 1970             */
	{ "items", MK_INT, 0 },
	{ "last", MK_INT, 0 },                     /* seq of the newest; 0: none */
	{ "unrestricted", MK_INT, MK_COL_NULL },   /* node.unrestricted_seq     */
	{ 0 }
};
const uint32_t node_creator_column = N_CREATOR;
const struct mk_table node_table = { .size = sizeof node_table, .version = 2,
	.name = "pubsub_node", .columns = node_columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "pubsub", .feature = "pubsub",
	.traits = MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "creator", MK_ADDRESS_ERASED, NULL },
		{ "config", MK_ADDRESS_KEPT, "settings of somebody else's node" },
		{ "node", MK_ADDRESS_NONE, NULL }) };

enum { I_DOMAIN, I_USER, I_NODE, I_SEQ, I_ITEM, I_PUBLISHER, I_PAYLOAD, I_COLUMNS };
static const struct mk_column item_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "seq", MK_INT, MK_COL_SORT },            /* an id of mk_uid's kind    */
	{ "item", MK_TEXT, 0 },
	{ "publisher", MK_TEXT, MK_COL_NULL },
	{ "payload", MK_TEXT, MK_COL_NULL },
	{ 0 }
};
static const struct mk_table item_table = { .size = sizeof item_table, .version = 1,
	.name = "pubsub_item", .columns = item_columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "pubsub", .feature = "pubsub",
	.addresses = MK_ADDRESSES(
		{ "item publisher payload", MK_ADDRESS_KEPT, "an item of somebody else's node" },
		{ "node", MK_ADDRESS_NONE, NULL }) };

enum { P_DOMAIN, P_USER, P_NODE, P_ITEM, P_SEQ, P_BYTES, P_COLUMNS };
static const struct mk_column place_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "item", MK_TEXT, MK_COL_SORT },
	{ "seq", MK_INT, 0 },                      /* of the item with this id  */
	{ "bytes", MK_INT, MK_COL_NULL },          /* of its payload            */
	{ 0 }
};
static const struct mk_table place_table = { .size = sizeof place_table, .version = 2,
	.name = "pubsub_place", .columns = place_columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH), .group = "pubsub", .feature = "pubsub",
	.addresses = MK_ADDRESSES(
		{ "item", MK_ADDRESS_KEPT, "an item of somebody else's node" },
		{ "node", MK_ADDRESS_NONE, NULL }) };

/* Which nodes a collection has. */
enum { C_DOMAIN, C_USER, C_COLLECTION, C_NODE, C_SINCE, C_COLUMNS };
static const struct mk_column child_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "collection", MK_TEXT, MK_COL_SORT },
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "since", MK_INT, 0 },                    /* ms since 1970             */
	{ 0 }
};
static const struct mk_table child_table = { .size = sizeof child_table, .version = 1,
	.name = "pubsub_child", .columns = child_columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH), .group = "pubsub", .feature = "pubsub",
	.addresses = MK_ADDRESSES({ "collection node", MK_ADDRESS_NONE, NULL }) };

/* How much an account stores. There is no row until it is counted. */
enum { U_DOMAIN, U_USER, U_BYTES, U_COLUMNS };
static const struct mk_column used_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "bytes", MK_INT, 0 },
	{ 0 }
};
static const struct mk_table used_table = { .size = sizeof used_table, .version = 1,
	.name = "pubsub_used", .columns = used_columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "pubsub", .feature = "pubsub" };

enum { A_DOMAIN, A_ACCOUNT, A_NODE, A_JID, A_USER, A_AFFILIATION, A_COLUMNS };
static const struct mk_column affil_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "account", MK_TEXT, MK_COL_SORT },       /* bare JID; empty: the service */
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "jid", MK_TEXT, MK_COL_SORT },
	{ "user", MK_TEXT, MK_COL_INDEX },         /* the same, to look for     */
	{ "affiliation", MK_INT, 0 },              /* enum affil                */
	{ 0 }
};
static const struct mk_table affil_table = { .size = sizeof affil_table, .version = 1,
	.name = "pubsub_affiliation", .columns = affil_columns, .user = "user",
	.needs = MK_NEEDS(0), .feature = "pubsub",
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP | MK_TRAIT_SURVIVES_ERASE,
	.addresses = MK_ADDRESSES(
		{ "account jid", MK_ADDRESS_ERASED, NULL },
		{ "node", MK_ADDRESS_NONE, NULL }) };

enum { S_DOMAIN, S_ACCOUNT, S_NODE, S_JID, S_USER, S_SUBID, S_PENDING, S_SILENT, S_EXPIRES, S_TOLD, S_DEPTH,
	S_TEMPORARY, S_SHOWS, S_SAYS, S_ORIGIN, S_COLUMNS };
static const struct mk_column sub_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "account", MK_TEXT, MK_COL_SORT },
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "jid", MK_TEXT, MK_COL_SORT },           /* bare or full              */
	{ "user", MK_TEXT, MK_COL_INDEX },         /* bare                      */
	{ "subid", MK_TEXT, 0 },
	{ "is_pending", MK_INT, 0 },
	{ "is_silent", MK_INT, 0 },
	{ "expires", MK_INT, 0 },                  /* ms since 1970; 0: never   */
	{ "told", MK_INT, MK_COL_NULL },           /* enum told                 */
	{ "depth", MK_INT, MK_COL_NULL },
	{ "is_temporary", MK_INT, MK_COL_NULL },
	{ "shows", MK_INT, MK_COL_NULL },          /* enum show                 */
	{ "says", MK_INT, MK_COL_NULL },
	{ "origin", MK_INT, MK_COL_NULL },         /* enum origin               */
	{ 0 }
};
static const struct mk_table sub_table = { .size = sizeof sub_table, .version = 4,
	.name = "pubsub_subscription", .columns = sub_columns, .user = "user",
	.needs = MK_NEEDS(0), .feature = "pubsub",
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "account jid", MK_ADDRESS_ERASED, NULL },
		{ "node subid", MK_ADDRESS_NONE, NULL }) };

enum { T_DOMAIN, T_ACCOUNT, T_NODE, T_JID, T_USER, T_SINCE, T_COLUMNS };
static const struct mk_column tie_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "account", MK_TEXT, MK_COL_SORT },
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "jid", MK_TEXT, MK_COL_SORT },           /* bare or full              */
	{ "user", MK_TEXT, MK_COL_INDEX },         /* bare                      */
	{ "since", MK_INT, 0 },                    /* an id of mk_uid's kind    */
	{ 0 }
};
static const struct mk_table tie_table = { .size = sizeof tie_table, .version = 1,
	.name = "pubsub_tie", .columns = tie_columns, .user = "user",
	.needs = MK_NEEDS(0), .feature = "pubsub",
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "account jid", MK_ADDRESS_ERASED, NULL },
		{ "node", MK_ADDRESS_NONE, NULL }) };

const struct mk_table *const pubsub_tables[] = { &node_table, &item_table, &place_table, &child_table,
	&used_table, &service_used_table, &affil_table, &sub_table, &tie_table, &removed_table, NULL };

static _Atomic int64_t started_ms;

int table_start(void)
{
	/* The people of an account's nodes go along with it. */
	static const struct mk_move_table own[] = { { sizeof *own, &affil_table, "account", false, NULL },
		{ sizeof *own, &sub_table, "account", false, NULL },
		{ sizeof *own, &tie_table, "account", false, NULL } };
	int err = 0;

	started_ms = mk_wall_ms();
	for (size_t k = 0; err == 0 && k < sizeof own / sizeof *own; k++)
		err = mk_move_table_add(&own[k]);
	return err;
}

/* Sorts after all node names and JIDs: the highest code point. */
#define BEHIND_ALL "\xf4\x8f\xbf\xbf"
#define STEP       10000               /* rows that are deleted at a time       */

static int status(struct call *c, enum mk_store_status s)
{
	if (s >= MK_STORE_RETRY)
		mk_metric_add(c->inst, FAILED, 1);
	return mk_store_code(s);
}

/* Like status(), for a query where finding nothing is not an error. */
static int status_rows(struct call *c, enum mk_store_status s)
{
	return s == MK_STORE_NOTFOUND ? 0 : status(c, s);
}

static const char *text(struct call *c, const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);

	return v->type != 0 ? mk_arena_strndup(c->arena, s.p, s.n) : NULL;
}

/* The value of an optional column; 0 if it is absent. */
static int64_t number(const struct mk_value *v) { return v->type != 0 ? v->as.i : 0; }

static struct mk_value text_or_none(const char *z)
{
	return z != NULL ? mk_textz(z) : mk_absent();
}

/* ---- nodes ------------------------------------------------------------------------------ */

static void node_of(struct call *c, const struct mk_row *row, struct node *n)
{
	*n = (struct node){ .name = text(c, &row->v[N_NODE]), .creator = text(c, &row->v[N_CREATOR]),
		.created_ms = row->v[N_CREATED].as.i, .items = row->v[N_ITEMS].as.i,
		.last = row->v[N_LAST].as.i, .version = row->version,
		.unrestricted_seq = number(&row->v[N_UNRESTRICTED]) };
	config_read(&n->config, c->arena, mk_value_str(&row->v[N_CONFIG]), c->at.is_account);
}

int64_t node_row_last(const struct mk_row *row) { return row->v[N_LAST].as.i; }

static void node_row(struct call *c, const struct node *n, struct mk_value *v)
{
	v[N_DOMAIN] = mk_text(c->at.domain);
	v[N_USER] = mk_text(c->at.user);
	v[N_NODE] = mk_textz(n->name);
	v[N_CONFIG] = mk_text(config_write(c->arena, &n->config, c->at.is_account));
	v[N_CREATOR] = text_or_none(n->creator);
	v[N_CREATED] = mk_int(n->created_ms);
	v[N_ITEMS] = mk_int(n->items);
	v[N_LAST] = mk_int(n->last);
	v[N_UNRESTRICTED] = n->unrestricted_seq != 0 ? mk_int(n->unrestricted_seq) : mk_absent();
}

int node_get(struct call *c, const char *name, struct node *out)
{
	const struct mk_value key[] = { mk_text(c->at.domain), mk_text(c->at.user), mk_textz(name) };
	struct mk_row row;
	int err = status(c, mk_get(c->st, &node_table, key, &row));

	if (err == 0)
		node_of(c, &row, out);
	return err;
}

/* For each of collections that is not in others: a write about n's place in it. */
static uint32_t child_writes(struct call *c, const struct node *n, const struct texts *collections,
	const struct texts *others, uint32_t op, struct mk_write *w)
{
	uint32_t count = 0;

	for (uint32_t k = 0; k < collections->n; k++) {
		if (texts_have(others, collections->v[k]))
			continue;
		struct mk_value *row = mk_arena_alloc(c->arena, C_COLUMNS * sizeof *row);
		row[C_DOMAIN] = mk_text(c->at.domain);
		row[C_USER] = mk_text(c->at.user);
		row[C_COLLECTION] = mk_textz(collections->v[k]);
		row[C_NODE] = mk_textz(n->name);
		row[C_SINCE] = mk_int(mk_wall_ms());
		w[count++] = (struct mk_write){ op, &child_table, row, MK_ANY };
	}
	return count;
}

/* The node's row, and in which collections it is. before: as with node_put. */
static uint32_t node_writes(struct call *c, const struct node *n, const struct texts *before,
	struct mk_value *v, struct mk_write *w)
{
	static const struct texts none;
	uint32_t count = 1;

	node_row(c, n, v);
	w[0] = (struct mk_write){ MK_WRITE_PUT, &node_table, v, n->version };
	if (n->version == MK_NEW)
		before = &none;
	if (before == NULL)
		return count;
	count += child_writes(c, n, before, &n->config.collections, MK_WRITE_DELETE, w + count);
	return count + child_writes(c, n, &n->config.collections, before, MK_WRITE_PUT, w + count);
}

int node_put(struct call *c, const struct node *n, const struct texts *before)
{
	struct mk_value v[N_COLUMNS];
	uint32_t most = 1 + n->config.collections.n + (before != NULL ? before->n : 0);
	struct mk_write *w = mk_arena_alloc(c->arena, most * sizeof *w);

	return status(c, mk_batch(c->st, w, node_writes(c, n, before, v, w), NULL));
}

int children_read(struct call *c, const char *collection, const char *after, uint32_t limit,
	const char ***out, uint32_t *n_out, bool *more_out)
{
	const struct mk_value partition[] = { mk_text(c->at.domain), mk_text(c->at.user) };
	const struct mk_value from[] = { mk_textz(collection), mk_textz(after != NULL ? after : "") };
	const struct mk_value to[] = { mk_textz(collection), mk_textz(BEHIND_ALL) };
	const struct mk_range r = { .size = sizeof r, .after = from, .before = to, .limit = limit };
	struct mk_rows rows = { 0 };
	int err = status_rows(c, mk_query(c->st, &child_table, partition, &r, &rows));

	if (err < 0)
		return err;
	*out = mk_arena_alloc(c->arena, (rows.n + 1) * sizeof **out);
	for (uint32_t k = 0; k < rows.n; k++)
		(*out)[k] = text(c, &rows.row[k].v[C_NODE]);
	*n_out = rows.n;
	*more_out = rows.more;
	return 0;
}

int children_count(struct call *c, const char *collection, uint32_t limit, uint64_t *n_out)
{
	const struct mk_value partition[] = { mk_text(c->at.domain), mk_text(c->at.user) };
	const struct mk_value from[] = { mk_textz(collection), mk_textz("") };
	const struct mk_value to[] = { mk_textz(collection), mk_textz(BEHIND_ALL) };
	const struct mk_range r = { .size = sizeof r, .after = from, .before = to, .limit = limit };

	*n_out = 0;
	return status_rows(c, mk_count_rows(c->st, &child_table, partition, &r, n_out));
}

static struct node *nodes_of(struct call *c, const struct mk_rows *rows)
{
	struct node *nodes = mk_arena_alloc(c->arena, (rows->n + 1) * sizeof *nodes);

	for (uint32_t k = 0; k < rows->n; k++)
		node_of(c, &rows->row[k], &nodes[k]);
	return nodes;
}

static int nodes_query(struct call *c, const struct mk_range *r, struct node **out, uint32_t *n_out,
	bool *more_out)
{
	const struct mk_value partition[] = { mk_text(c->at.domain), mk_text(c->at.user) };
	struct mk_rows rows = { 0 };
	int err = status_rows(c, mk_query(c->st, &node_table, partition, r, &rows));

	if (err < 0)
		return err;
	*out = nodes_of(c, &rows);
	*n_out = rows.n;
	*more_out = rows.more;
	return 0;
}

int nodes_read(struct call *c, const char *creator, const char *after, uint32_t limit,
	struct node **out, uint32_t *n_out, bool *more_out)
{
	const struct mk_value equals[N_COLUMNS] = { [N_CREATOR] = text_or_none(creator) };
	const struct mk_value behind = mk_textz(after);
	const struct mk_range r = { .size = sizeof r, .after = after != NULL ? &behind : NULL,
		.equals = equals, .limit = limit };

	return nodes_query(c, &r, out, n_out, more_out);
}

int node_lists_read(struct node_list *lists, uint32_t n, uint32_t limit)
{
	struct call *c = &lists[0].call;
	const struct mk_range first = { .size = sizeof first, .limit = limit };
	struct mk_value (*partition)[N_NODE] = mk_arena_alloc(c->arena, n * sizeof *partition);
	struct mk_read *reads = mk_arena_alloc(c->arena, n * sizeof *reads);
	int err;

	for (uint32_t k = 0; k < n; k++) {
		partition[k][N_DOMAIN] = mk_text(lists[k].call.at.domain);
		partition[k][N_USER] = mk_text(lists[k].call.at.user);
		reads[k] = (struct mk_read){ .op = MK_READ_QUERY, .table = &node_table, .key = partition[k],
			.range = &first };
	}
	err = status(c, mk_read_many(c->st, reads, n));
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		lists[k].v = nodes_of(&lists[k].call, &reads[k].rows);
		lists[k].n = reads[k].rows.n;
	}
	return err;
}

int nodes_each(struct call *c, const char *creator, const char *after, const char *before,
	int (*fn)(struct call *c, const struct node *n, void *arg), void *arg)
{
	const struct mk_value partition[] = { mk_text(c->at.domain), mk_text(c->at.user) };
	const struct mk_value equals[N_COLUMNS] = { [N_CREATOR] = text_or_none(creator) };
	const struct mk_value from = mk_textz(after), to = mk_textz(before);
	/* A creator has a limited number, and her removal needs them all. */
	struct mk_cursor nodes = { .table = &node_table, .partition = partition, .equals = equals,
		.after = after != NULL ? &from : NULL, .before = before != NULL ? &to : NULL,
		.must_finish = creator != NULL };
	struct mk_arena *callers = c->arena;
	struct node n;

	MK_EACH_ROW(row, c->st, &nodes) {
		c->arena = mk_store_arena(c->st);
		node_of(c, row, &n);
		int r = fn(c, &n, arg);

		c->arena = callers;
		if (r != 0)
			return r;
	}
	return status(c, nodes.status);
}

int nodes_count(struct call *c, const char *creator, uint32_t limit, uint64_t *n_out)
{
	const struct mk_value partition[] = { mk_text(c->at.domain), mk_text(c->at.user) };
	const struct mk_value equals[N_COLUMNS] = { [N_CREATOR] = text_or_none(creator) };
	const struct mk_range r = { .size = sizeof r, .equals = equals, .limit = limit };

	*n_out = 0;
	return status_rows(c, mk_count_rows(c->st, &node_table, partition, &r, n_out));
}

int nodes_orphan(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, struct mk_str domain)
{
	const struct mk_value partition[] = { mk_text(domain), mk_textz("") };
	const struct mk_value equals[N_COLUMNS] = { [N_CREATOR] = mk_text(mk_jid_bare(user)) };
	struct mk_cursor c = { .table = &node_table, .partition = partition, .equals = equals,
		.must_finish = true };
	struct mk_value v[N_COLUMNS];

	MK_EACH_ROW(row, st, &c) {
		memcpy(v, row->v, sizeof v);
		v[N_CREATOR] = mk_absent();
		if (mk_put(st, &node_table, v, row->version) != MK_STORE_OK)
			return -MK_EAGAIN;
	}
	return mk_store_code(c.status);
}

/* ---- items ------------------------------------------------------------------------------- */

static void item_of(struct call *c, const struct mk_row *row, struct item *out)
{
	*out = (struct item){ .seq = row->v[I_SEQ].as.i, .id = text(c, &row->v[I_ITEM]),
		.publisher = text(c, &row->v[I_PUBLISHER]), .payload = mk_value_str(&row->v[I_PAYLOAD]) };
	out->stored_bytes = out->payload.n;
}

int item_at(struct call *c, const char *node, int64_t seq, struct item *out)
{
	const struct mk_value key[] = { mk_text(c->at.domain), mk_text(c->at.user), mk_textz(node),
		mk_int(seq) };
	struct mk_row row;
	int err = status(c, mk_get(c->st, &item_table, key, &row));

	if (err == 0)
		item_of(c, &row, out);
	return err;
}

static int look_for_affils(struct last_item *items, uint32_t n);

int last_items_get(struct last_item *items, uint32_t n)
{
	struct call *c = items[0].call;
	struct mk_arena *a = mk_store_arena(c->st);
	struct mk_value (*key)[I_ITEM] = mk_arena_alloc(a, n * sizeof *key);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys);
	struct mk_row *rows = mk_arena_alloc(a, n * sizeof *rows);
	int err;

	for (uint32_t k = 0; k < n; k++) {
		key[k][I_DOMAIN] = mk_text(items[k].call->at.domain);
		key[k][I_USER] = mk_text(items[k].call->at.user);
		key[k][I_NODE] = mk_textz(items[k].node->name);
		key[k][I_SEQ] = mk_int(items[k].node->last);
		keys[k] = key[k];
	}
	err = status(c, mk_get_many(c->st, &item_table, keys, n, rows));
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		items[k].is_found = rows[k].v != NULL;
		if (items[k].is_found)
			item_of(c, &rows[k], &items[k].item);
	}
	return err < 0 ? err : look_for_affils(items, n);
}

int item_get(struct call *c, const char *node, const char *id, struct item *out)
{
	const struct mk_value key[] = { mk_text(c->at.domain), mk_text(c->at.user), mk_textz(node),
		mk_textz(id) };
	struct mk_row row;
	int err = -MK_ENOENT;

	/* The item may be republished with a new seq between the two reads. */
	for (int k = 0; err == -MK_ENOENT && k < 3; k++) {
		err = status(c, mk_get(c->st, &place_table, key, &row));
		if (err < 0)
			return err;
		err = item_at(c, node, row.v[P_SEQ].as.i, out);
	}
	return err;
}

int items_read(struct call *c, const char *node, const struct span *s, struct item **out,
	uint32_t *n_out, bool *more_out)
{
	const struct mk_value partition[] = { mk_text(c->at.domain), mk_text(c->at.user) };
	const struct mk_value after[] = { mk_textz(node), mk_int(s->after) };
	const struct mk_value before[] = { mk_textz(node), mk_int(s->before != 0 ? s->before : INT64_MAX) };
	struct mk_cursor items = { .table = &item_table, .partition = partition, .after = after,
		.before = before, .backward = s->backward, .first_page = s->limit < 32 ? s->limit : 32 };
	size_t bytes = 0;
	uint32_t n = 0;

	*out = mk_arena_alloc(c->arena, s->limit * sizeof **out);
	*more_out = false;
	MK_EACH_PAGE(page, c->st, &items)
		for (uint32_t k = 0; k < page->n; k++) {
			struct item *item = &(*out)[n++];

			item_of(c, &page->row[k], item);
			bytes += item->stored_bytes;
			item->payload = s->omits_payloads ? MK_STR_NONE
				: mk_str_copy(c->arena, item->payload);
			if (n == s->limit || (s->bytes != 0 && bytes > s->bytes)) {
				*more_out = page->more || k + 1 < page->n;
				*n_out = n;
				return 0;
			}
		}
	*n_out = items.status == MK_STORE_OK ? n : 0;
	return status(c, items.status);
}

static void place_row(struct call *c, const char *node, const struct item *item, struct mk_value *v)
{
	v[P_DOMAIN] = mk_text(c->at.domain);
	v[P_USER] = mk_text(c->at.user);
	v[P_NODE] = mk_textz(node);
	v[P_ITEM] = mk_textz(item->id);
	v[P_SEQ] = mk_int(item->seq);
	v[P_BYTES] = mk_int((int64_t)item->payload.n);
}

static void item_row(struct call *c, const char *node, const struct item *item, struct mk_value *v)
{
	v[I_DOMAIN] = mk_text(c->at.domain);
	v[I_USER] = mk_text(c->at.user);
	v[I_NODE] = mk_textz(node);
	v[I_SEQ] = mk_int(item->seq);
	v[I_ITEM] = mk_textz(item->id);
	v[I_PUBLISHER] = text_or_none(item->publisher);
	v[I_PAYLOAD] = item->payload.n != 0 ? mk_text(item->payload) : mk_absent();
}

/* ---- bytes of an account ------------------------------------------------------------------- */

static int count_bytes(struct call *c, const struct mk_value *partition, int64_t *out)
{
	struct mk_cursor places = { .table = &place_table, .partition = partition, .first_page = PAGE };

	*out = 0;
	MK_EACH_ROW(row, c->st, &places)
		*out += number(&row->v[P_BYTES]);
	return status(c, places.status);
}

int items_add_bytes(struct call *c, const char *node, int64_t *sum)
{
	const struct mk_value partition[] = { mk_text(c->at.domain), mk_text(c->at.user) };
	const struct mk_value from[] = { mk_textz(node), mk_textz("") };
	const struct mk_value to[] = { mk_textz(node), mk_textz(BEHIND_ALL) };
	struct mk_cursor places = { .table = &place_table, .partition = partition, .after = from,
		.before = to, .first_page = PAGE };

	MK_EACH_ROW(row, c->st, &places)
		*sum += number(&row->v[P_BYTES]);
	return status(c, places.status);
}

static int measure_items(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(account)),
		mk_text(mk_jid_local(account)) };
	struct call c = { .inst = i, .st = st, .arena = mk_store_arena(st) };

	return count_bytes(&c, partition, &out->bytes);
}

/* At the service of the account's own domain. */
static int count_service_nodes(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct call c = { .inst = i, .st = st, .arena = mk_store_arena(st),
		.at.domain = mk_jid_domain(account) };
	struct mk_str creator = mk_jid_bare(account);
	uint64_t n;
	int err = nodes_count(&c, mk_arena_strndup(c.arena, creator.p, creator.n), 0, &n);

	out->count = (int64_t)n;
	return err;
}

/* Clients know not-allowed with <max-nodes-exceeded/> for too many nodes (XEP-0060). */
const struct mk_quota nodes_quota = { .size = sizeof nodes_quota, .name = "nodes", .what = "nodes",
	.count_setting = "max_nodes", .table = &node_table, .error = MK_ERR_NOT_ALLOWED };
const struct mk_quota service_nodes_quota = { .size = sizeof service_nodes_quota, .name = "service_nodes",
	.what = "nodes", .count_setting = "max_nodes", .measure = count_service_nodes,
	.error = MK_ERR_NOT_ALLOWED };
const struct mk_quota items_quota = { .size = sizeof items_quota, .name = "items", .what = "published items",
	.bytes_setting = "quota", .measure = measure_items };

/* Refused if the account has no room for more. v: the new row. */
static int used_change(struct call *c, int64_t more, struct mk_value *v, struct mk_write *w)
{
	struct mk_row row = { .version = MK_NEW };
	int64_t bytes = 0;
	int err;

	v[U_DOMAIN] = mk_text(c->at.domain);
	v[U_USER] = mk_text(c->at.user);
	/* Without a limit nothing is counted. The old sum would be wrong when a limit is set again. */
	if (mk_quota_limit(c->inst, &items_quota).bytes < 0) {
		*w = (struct mk_write){ MK_WRITE_DELETE, &used_table, v, 0 };
		return 0;
	}
	err = status(c, mk_get(c->st, &used_table, v, &row));
	if (err == 0)
		bytes = row.v[U_BYTES].as.i;
	else if (err == -MK_ENOENT)
		err = count_bytes(c, v, &bytes);
	if (err == 0 &&
	    mk_quota_fits(c->inst, &items_quota, (struct mk_quota_amount){ -1, bytes }, 0, more) < 0)
		return refuse_quota(c, &items_quota, NULL);
	v[U_BYTES] = mk_int(bytes + more);
	*w = (struct mk_write){ MK_WRITE_PUT, &used_table, v, row.version };
	return err;
}

/* Makes the writes together with the change of the owner's sum of bytes, for which w has room. All nodes of
 * an owner share that row, so only a conflict over another row is the caller's. */
static int write_with_sum(struct call *c, const char *creator, struct mk_write *w, uint32_t writes,
	int64_t more)
{
	const struct mk_str owner = c->at.is_account ? c->at.user : mk_strz(creator);
	struct mk_value used[U_COLUMNS];
	uint32_t failed = 0;
	int err = 0;

	if (more == 0 || (!c->at.is_account && creator == NULL))
		return status(c, mk_batch(c->st, w, writes, NULL));
	MK_UPDATE(&used_table, c->at.domain, owner, err == -MK_ECONFLICT && failed == writes) {
		err = c->at.is_account ? used_change(c, more, used, &w[writes])
			: service_used_change(c, creator, more, &w[writes]);
		if (err == 0)
			err = status(c, mk_batch(c->st, w, writes + 1, &failed));
	}
	return err;
}

int collected_write(struct call *c, const struct collected *all)
{
	return write_with_sum(c, NULL, all->w, all->n, all->bytes);
}

int items_change(struct call *c, const struct node *n, const struct item *add, const struct item *gone,
	uint32_t gone_n)
{
	const struct collected before = c->collected != NULL ? *c->collected : (struct collected){ 0 };
	struct mk_value *node = mk_arena_alloc(c->arena, (N_COLUMNS + I_COLUMNS + P_COLUMNS) * sizeof *node);
	struct mk_value *item = node + N_COLUMNS, *place = item + I_COLUMNS;
	struct mk_write *w = mk_arena_alloc(c->arena,
		(before.n + 2 * gone_n + 4 + n->config.collections.n) * sizeof *w);
	uint32_t writes = before.n + node_writes(c, n, NULL, node, w + before.n);
	int64_t more = before.bytes + (add != NULL ? (int64_t)add->payload.n : 0);

	for (uint32_t k = 0; k < before.n; k++)
		w[k] = before.w[k];
	for (uint32_t k = 0; k < gone_n; k++) {
		struct mk_value *row = mk_arena_alloc(c->arena, (I_COLUMNS + P_COLUMNS) * sizeof *row);
		item_row(c, n->name, &gone[k], row);
		place_row(c, n->name, &gone[k], row + I_COLUMNS);
		w[writes++] = (struct mk_write){ MK_WRITE_DELETE, &item_table, row, 0 };
		if (add == NULL || !mk_streq(add->id, gone[k].id))
			w[writes++] = (struct mk_write){ MK_WRITE_DELETE, &place_table, row + I_COLUMNS, 0 };
	}
	if (add != NULL) {
		item_row(c, n->name, add, item);
		place_row(c, n->name, add, place);
		w[writes++] = (struct mk_write){ MK_WRITE_PUT, &item_table, item, MK_NEW };
		w[writes++] = (struct mk_write){ MK_WRITE_PUT, &place_table, place, MK_ANY };
	}
	for (uint32_t k = 0; k < gone_n; k++)
		more -= (int64_t)gone[k].stored_bytes;
	if (c->collected == NULL)
		return write_with_sum(c, n->creator, w, writes, more);
	*c->collected = (struct collected){ w, writes, more };
	return 0;
}

/* Deletes a range in steps, so that a large one does not block other writers. */
static int erase(struct call *c, const struct mk_table *t, const struct mk_value *partition,
	struct mk_range r)
{
	uint64_t n = STEP;
	int err = 0;

	for (r.limit = STEP; err == 0 && n == STEP;) {
		n = 0;
		err = status_rows(c, mk_delete_range(c->st, t, partition, &r, &n));
	}
	return err;
}

int items_erase(struct call *c, const char *node)
{
	const struct mk_value partition[] = { mk_text(c->at.domain), mk_text(c->at.user) };
	const struct mk_value item_from[] = { mk_textz(node), mk_int(0) };
	const struct mk_value item_to[] = { mk_textz(node), mk_int(INT64_MAX) };
	const struct mk_value place_from[] = { mk_textz(node), mk_textz("") };
	const struct mk_value place_to[] = { mk_textz(node), mk_textz(BEHIND_ALL) };
	const struct mk_range items = { .size = sizeof items, .after = item_from, .before = item_to };
	const struct mk_range places = { .size = sizeof places, .after = place_from, .before = place_to };
	struct node n;
	int err = erase(c, &place_table, partition, places);

	if (err == 0 && !c->at.is_account) {
		err = node_get(c, node, &n);
		err = err == 0 ? service_used_forget(c, n.creator) : err == -MK_ENOENT ? 0 : err;
	}
	if (err == 0)
		err = erase(c, &item_table, partition, items);
	/* The remaining usage is recounted when it is next needed. */
	return err == 0 ? status_rows(c, mk_delete(c->st, &used_table, partition)) : err;
}

/* ---- of the domain: affiliations, subscriptions -------------------------------------------- */

/* A service's rows don't name its address, so they survive a change of it. */
static struct mk_value owner_of(const struct call *c)
{
	return mk_text(c->at.is_account ? mk_jid_bare(c->at.jid) : MK_STR_NONE);
}

/* The bounds of a node's rows, or, node NULL, of all that the service has. */
struct bounds { struct mk_value after[3], before[3]; };

static void bounds_of(struct call *c, const char *node, const char *after, struct bounds *b)
{
	b->after[0] = b->before[0] = owner_of(c);
	b->after[1] = mk_textz(node != NULL ? node : "");
	b->after[2] = mk_textz(after != NULL ? after : "");
	b->before[1] = mk_textz(node != NULL ? node : BEHIND_ALL);
	b->before[2] = mk_textz(BEHIND_ALL);
}

int people_exist(struct call *c, const char *first, const char *last, struct people_found *out)
{
	const struct mk_value domain = mk_text(c->at.domain);
	struct bounds low, high;
	const struct mk_range r = { .size = sizeof r, .after = low.after, .before = high.before, .limit = 1 };
	uint64_t affils = 0, subs = 0;

	bounds_of(c, first, NULL, &low);
	bounds_of(c, last, NULL, &high);
	int err = status(c, mk_count_rows(c->st, &affil_table, &domain, &r, &affils));

	if (err == 0)
		err = status(c, mk_count_rows(c->st, &sub_table, &domain, &r, &subs));
	*out = (struct people_found){ affils != 0, subs != 0 };
	return err;
}

static int erase_rows(struct call *c, const struct mk_table *t, const char *node)
{
	const struct mk_value domain = mk_text(c->at.domain);
	struct bounds b;
	const struct mk_range r = { .size = sizeof r, .after = b.after, .before = b.before };

	bounds_of(c, node, NULL, &b);
	return erase(c, t, &domain, r);
}

/* The node's row is deleted last, so that nobody can recreate the node and inherit the old one's data. */
int node_erase(struct call *c, const struct node *n)
{
	static const struct texts none;
	const struct mk_value key[] = { mk_text(c->at.domain), mk_text(c->at.user), mk_textz(n->name) };
	struct mk_write *w = mk_arena_alloc(c->arena, (1 + n->config.collections.n) * sizeof *w);
	uint32_t writes;
	int err = erase_rows(c, &sub_table, n->name);

	if (err == 0)
		err = erase_rows(c, &affil_table, n->name);
	if (err == 0)
		err = erase_rows(c, &tie_table, n->name);
	if (err == 0)
		err = items_erase(c, n->name);
	if (err == 0 && mk_reconcile_is_active())
		err = status_rows(c, mk_delete(c->st, &removed_table, key));
	if (err < 0)
		return err;
	writes = child_writes(c, n, &n->config.collections, &none, MK_WRITE_DELETE, w);
	w[writes++] = (struct mk_write){ MK_WRITE_DELETE, &node_table, key, 0 };
	return status(c, mk_batch(c->st, w, writes, NULL));
}

static void key_of(struct call *c, const char *node, struct mk_str jid, struct mk_value *key)
{
	key[A_DOMAIN] = mk_text(c->at.domain);
	key[A_ACCOUNT] = owner_of(c);
	key[A_NODE] = mk_textz(node);
	key[A_JID] = mk_text(jid);
}

int affil_get(struct call *c, const char *node, struct mk_str bare, enum affil *out)
{
	struct mk_value key[A_JID + 1];
	struct mk_row row;
	int err;

	key_of(c, node, bare, key);
	err = status(c, mk_get(c->st, &affil_table, key, &row));
	if (err == 0)
		*out = (enum affil)row.v[A_AFFILIATION].as.i;
	return err;
}

/* The first affiliations of a node or, if node is NULL, of all nodes of c->at. */
static struct mk_read affils_query(struct call *c, const char *node, uint32_t limit)
{
	struct { struct mk_value domain; struct bounds b; struct mk_range r; } *q =
		mk_arena_alloc(c->arena, sizeof *q);

	q->domain = mk_text(c->at.domain);
	bounds_of(c, node, NULL, &q->b);
	q->r = (struct mk_range){ .size = sizeof q->r, .after = q->b.after, .before = q->b.before,
		.limit = limit };
	return (struct mk_read){ MK_READ_QUERY, &affil_table, &q->domain, .range = &q->r };
}

static int affils_first(struct call *c, const char *node, uint32_t limit, struct mk_rows *out)
{
	const struct mk_read q = affils_query(c, node, limit);

	*out = (struct mk_rows){ 0 };
	return status_rows(c, mk_query(c->st, q.table, q.key, q.range, out));
}

int affils_exist(struct call *c, const struct node *n)
{
	enum { HOUR_MS = 60 * 60 * 1000 };
	const int64_t last_ms = mk_uid_time(n->last);
	struct mk_rows rows;

	/* Older releases add affiliations without clearing the mark, so it is verified after a start, and
	 * each hour for a cluster's other nodes. */
	if (n->unrestricted_seq == n->last && n->last != 0 && last_ms > started_ms &&
	    last_ms / HOUR_MS == mk_wall_ms() / HOUR_MS)
		return 0;
	int err = affils_first(c, n->name, 1, &rows);

	return err < 0 ? err : rows.n != 0;
}

/* Sets may_have_affils. An account takes one read, unless the rows of its nodes rule affiliations out. */
static int look_for_affils(struct last_item *items, uint32_t n)
{
	struct call *c = items[0].call, *previous = NULL;
	struct mk_read *reads = mk_arena_alloc(mk_store_arena(c->st), n * sizeof *reads);
	const struct mk_read **of = mk_arena_alloc(mk_store_arena(c->st), n * sizeof *of);
	uint32_t count = 0;

	for (uint32_t k = 0; k < n; k++) {
		const struct node *node = items[k].node;

		if (node->unrestricted_seq == node->last || !goes_to_contacts(items[k].call, node))
			continue;
		if (items[k].call != previous)
			reads[count++] = affils_query(items[k].call, NULL, 1);
		previous = items[k].call;
		of[k] = &reads[count - 1];
	}
	int err = count != 0 ? status(c, mk_read_many(c->st, reads, count)) : 0;

	for (uint32_t k = 0; err == 0 && k < n; k++)
		items[k].may_have_affils = of[k] != NULL && of[k]->rows.n != 0;
	return err;
}

static int affils_by_keys(struct call *c, const char *node, const struct sub *subs, uint32_t n,
	enum affil *affils)
{
	struct mk_value (*key)[A_JID + 1] = mk_arena_alloc(c->arena, n * sizeof *key);
	const struct mk_value **keys = mk_arena_alloc(c->arena, n * sizeof *keys);
	struct mk_row *rows = mk_arena_alloc(c->arena, n * sizeof *rows);
	int err = 0;

	for (uint32_t k = 0; k < n; k++) {
		key_of(c, node, sub_user(&subs[k]), key[k]);
		keys[k] = key[k];
	}
	for (uint32_t k = 0; err == 0 && k < n; k += PAGE)
		err = status(c, mk_get_many(c->st, &affil_table, keys + k, n - k < PAGE ? n - k : PAGE,
			rows + k));
	for (uint32_t k = 0; err == 0 && k < n; k++)
		if (rows[k].v != NULL)
			affils[k] = (enum affil)rows[k].v[A_AFFILIATION].as.i;
	return err;
}

int affils_of_subs(struct call *c, const char *node, const struct sub *subs, uint32_t n, enum affil *affils)
{
	enum { FEW = 32 };
	struct mk_rows rows = { .more = n == 1 };
	int err = n > 1 ? affils_first(c, node, FEW, &rows) : 0;

	if (err < 0 || rows.more)
		return err < 0 ? err : affils_by_keys(c, node, subs, n, affils);
	for (uint32_t k = 0; rows.n != 0 && k < n; k++) {
		struct mk_str user = sub_user(&subs[k]);

		for (uint32_t m = 0; m < rows.n; m++)
			if (mk_str_eq(mk_value_str(&rows.row[m].v[A_JID]), user))
				affils[k] = (enum affil)rows.row[m].v[A_AFFILIATION].as.i;
	}
	return 0;
}

/* The write also clears the cache of last items, and makes a concurrent publication begin again. */
static int node_restrict(struct call *c, const char *name)
{
	struct node n;
	int err = 0;

	NODE_UPDATE(c, name, err == -MK_ECONFLICT) {
		err = node_get(c, name, &n);
		n.unrestricted_seq = 0;
		if (err == 0)
			err = node_put(c, &n, NULL);
	}
	return err == -MK_ENOENT ? 0 : err == -MK_ECONFLICT ? -MK_EAGAIN : err;
}

int affil_put(struct call *c, const char *node, const char *bare, enum affil a)
{
	struct mk_value v[A_COLUMNS];

	key_of(c, node, mk_strz(bare), v);
	v[A_USER] = mk_textz(bare);
	v[A_AFFILIATION] = mk_int(a);
	int err = status(c, mk_put(c->st, &affil_table, v, MK_ANY));

	return err == 0 && c->at.is_account ? node_restrict(c, node) : err;
}

int affil_delete(struct call *c, const char *node, const char *bare)
{
	struct mk_value key[A_JID + 1];

	key_of(c, node, mk_strz(bare), key);
	return status_rows(c, mk_delete(c->st, &affil_table, key));
}

/* Whether a row is of this place, and, unless node is NULL, of this node. */
static bool is_of(const struct call *c, const struct mk_row *row, const char *node)
{
	return mk_str_eq(mk_value_str(&row->v[A_ACCOUNT]), c->at.is_account ? mk_jid_bare(c->at.jid)
			: MK_STR_NONE) &&
	       (node == NULL || mk_str_eqz(mk_value_str(&row->v[A_NODE]), node));
}

/* All rows of a range in a partition of the domain, however many queries that takes. */
static int query_all(struct call *c, const struct mk_table *t, const struct mk_value *domain,
	struct mk_range r, struct mk_rows *out)
{
	struct mk_cursor rows = { .table = t, .partition = domain, .after = r.after, .before = r.before,
		.equals = r.equals, .first_page = r.limit, .keeps_rows = true };

	*out = (struct mk_rows){ 0 };
	MK_EACH_PAGE(page, c->st, &rows) {
		struct mk_row *all = mk_arena_alloc(c->arena, ((size_t)out->n + page->n) * sizeof *all);

		if (out->n != 0)
			memcpy(all, out->row, out->n * sizeof *all);
		memcpy(all + out->n, page->row, page->n * sizeof *all);
		*out = (struct mk_rows){ all, out->n + page->n, false };
	}
	return status(c, rows.status);
}

int affils_read(struct call *c, const char *node, const char *user, struct affiliate **out,
	uint32_t *n_out)
{
	const struct mk_value domain = mk_text(c->at.domain);
	const struct mk_value equals[A_COLUMNS] = { [A_USER] = text_or_none(user) };
	struct bounds b;
	struct mk_range r = { .size = sizeof r, .limit = 10000 };
	struct mk_rows rows;
	uint32_t n = 0;
	int err;

	bounds_of(c, node, NULL, &b);
	if (user != NULL) {
		r.equals = equals;
	} else {
		r.after = b.after;
		r.before = b.before;
	}
	err = query_all(c, &affil_table, &domain, r, &rows);
	if (err < 0)
		return err;
	*out = mk_arena_alloc(c->arena, (rows.n + 1) * sizeof **out);
	for (uint32_t k = 0; k < rows.n; k++)
		if (is_of(c, &rows.row[k], node))
			(*out)[n++] = (struct affiliate){ text(c, &rows.row[k].v[A_NODE]),
				text(c, &rows.row[k].v[A_JID]),
				(enum affil)rows.row[k].v[A_AFFILIATION].as.i };
	*n_out = n;
	return 0;
}

/* The address in a key. */
static const char *address_of(struct call *c, const struct mk_value *key)
{
	struct mk_str s = mk_value_str(key);
	char *jid = mk_arena_strndup(c->arena, s.p, s.n);

	jid[strcspn(jid, "\t")] = '\0';
	return jid;
}

static void sub_of(struct call *c, const struct mk_row *row, struct sub *out)
{
	*out = (struct sub){ .node = text(c, &row->v[S_NODE]), .jid = address_of(c, &row->v[S_JID]),
		.subid = text(c, &row->v[S_SUBID]), .is_pending = row->v[S_PENDING].as.i != 0,
		.is_silent = row->v[S_SILENT].as.i != 0, .expires_ms = row->v[S_EXPIRES].as.i,
		.told = number(&row->v[S_TOLD]), .depth = number(&row->v[S_DEPTH]),
		.is_temporary = number(&row->v[S_TEMPORARY]) != 0, .shows = number(&row->v[S_SHOWS]),
		.says = number(&row->v[S_SAYS]), .origin = (enum origin)number(&row->v[S_ORIGIN]) };
	out->is_further = strlen(out->jid) != mk_value_str(&row->v[S_JID]).n;
}

static bool is_over(const struct sub *s)
{
	return s->expires_ms != 0 && s->expires_ms <= mk_retention_ms();
}

static void sub_key(struct call *c, const struct sub *s, struct mk_value *key)
{
	key_of(c, s->node, mk_strz(s->is_further ? mk_arena_printf(c->arena, "%s\t%s", s->jid, s->subid)
		: s->jid), key);
}

/* A bound that sorts after all keys of an address. */
static const char *behind(struct call *c, const char *jid)
{
	return mk_arena_printf(c->arena, "%s\t" BEHIND_ALL, jid);
}

static struct mk_value bare_of(const char *jid)
{
	return mk_text((struct mk_str){ jid, strcspn(jid, "/") });
}

int sub_put(struct call *c, const struct sub *s)
{
	struct mk_value v[S_COLUMNS];

	sub_key(c, s, v);
	v[S_USER] = bare_of(s->jid);
	v[S_SUBID] = mk_textz(s->subid);
	v[S_PENDING] = mk_int(s->is_pending);
	v[S_SILENT] = mk_int(s->is_silent);
	v[S_EXPIRES] = mk_int(s->expires_ms);
	v[S_TOLD] = mk_int(s->told);
	v[S_DEPTH] = mk_int(s->depth);
	v[S_TEMPORARY] = mk_int(s->is_temporary);
	v[S_SHOWS] = mk_int(s->shows);
	v[S_SAYS] = mk_int(s->says);
	v[S_ORIGIN] = mk_int(s->origin);
	return status(c, mk_put(c->st, &sub_table, v, MK_ANY));
}

int sub_delete(struct call *c, const struct sub *s)
{
	struct mk_value key[S_JID + 1];

	sub_key(c, s, key);
	return status_rows(c, mk_delete(c->st, &sub_table, key));
}

_Static_assert((int)A_ACCOUNT == (int)S_ACCOUNT && (int)A_NODE == (int)S_NODE &&
	(int)A_ACCOUNT == (int)T_ACCOUNT && (int)A_NODE == (int)T_NODE, "is_of reads all three");

/* Adds to the *n subscriptions in *v those of rows that are of node and not over. */
static void subs_add(struct call *c, const char *node, const struct mk_rows *rows, struct sub **v,
	uint32_t *n)
{
	struct sub *all = mk_arena_alloc(c->arena, (*n + rows->n + 1) * sizeof *all);

	for (uint32_t k = 0; k < *n; k++)
		all[k] = (*v)[k];
	*v = all;
	for (uint32_t k = 0; k < rows->n; k++) {
		if (!is_of(c, &rows->row[k], node))
			continue;
		sub_of(c, &rows->row[k], &all[*n]);
		if (is_over(&all[*n]))
			sub_delete(c, &all[*n]);
		else
			++*n;
	}
}

/* Appends the subscriptions of a range. last (may be NULL): if there are more, the key of its last row. */
static int subs_query(struct call *c, const char *node, const struct mk_range *r, struct sub **v,
	uint32_t *n, struct mk_value *last)
{
	const struct mk_value domain = mk_text(c->at.domain);
	struct mk_rows rows = { 0 };
	int err = status_rows(c, mk_query(c->st, &sub_table, &domain, r, &rows));

	if (err < 0)
		return err;
	subs_add(c, node, &rows, v, n);
	if (last != NULL && rows.more)
		*last = rows.row[rows.n - 1].v[S_JID];
	return 0;
}

/* Appends the subscriptions of an address that follow one of its keys. */
static int subs_further(struct call *c, const char *node, struct mk_value key, struct sub **v, uint32_t *n)
{
	struct bounds b;
	const struct mk_range r = { .size = sizeof r, .after = b.after, .before = b.before, .limit = PAGE };

	if (c->at.is_account)
		return 0;
	bounds_of(c, node, NULL, &b);
	b.after[2] = key;
	b.before[2] = mk_textz(behind(c, address_of(c, &key)));
	return subs_query(c, node, &r, v, n, NULL);
}

int subs_at(struct call *c, const char *node, const char *jid, struct sub **out, uint32_t *n_out)
{
	struct mk_value key[S_JID + 1];
	struct mk_row row;
	int err;

	*n_out = 0;
	key_of(c, node, mk_strz(jid), key);
	err = status(c, mk_get(c->st, &sub_table, key, &row));
	if (err < 0 && err != -MK_ENOENT)
		return err;
	subs_add(c, node, &(struct mk_rows){ &row, err == 0, false }, out, n_out);
	return subs_further(c, node, key[S_JID], out, n_out);
}

int subs_count(struct call *c, const char *node, uint32_t limit, uint64_t *n_out)
{
	const struct mk_value domain = mk_text(c->at.domain);
	struct bounds b;
	const struct mk_range r = { .size = sizeof r, .after = b.after, .before = b.before, .limit = limit };

	bounds_of(c, node, NULL, &b);
	return status(c, mk_count_rows(c->st, &sub_table, &domain, &r, n_out));
}

int subs_read(struct call *c, const char *node, const char **after, uint32_t limit, struct sub **out,
	uint32_t *n_out)
{
	struct bounds b;
	const struct mk_range r = { .size = sizeof r, .after = b.after, .before = b.before, .limit = limit };
	struct mk_value last = mk_absent();
	int err;

	*n_out = 0;
	bounds_of(c, node, *after != NULL ? behind(c, *after) : NULL, &b);
	err = subs_query(c, node, &r, out, n_out, &last);
	*after = last.type != 0 ? address_of(c, &last) : NULL;
	return err == 0 && *after != NULL ? subs_further(c, node, last, out, n_out) : err;
}

int subs_each(struct call *c, const char *node, int (*fn)(struct call *c, const struct sub *s, void *arg),
	void *arg)
{
	const struct mk_value domain = mk_text(c->at.domain);
	struct mk_arena *callers = c->arena;
	struct bounds b;
	struct mk_cursor rows = { .table = &sub_table, .partition = &domain, .after = b.after,
		.before = b.before, .must_finish = true };
	int err = 0;

	bounds_of(c, node, NULL, &b);
	MK_EACH_ROW(row, c->st, &rows) {
		struct sub s;

		c->arena = mk_store_arena(c->st);
		sub_of(c, row, &s);
		if (is_of(c, row, node) && !is_over(&s) && (err = fn(c, &s, arg)) != 0)
			break;
	}
	c->arena = callers;
	return err != 0 ? err : status(c, rows.status);
}

int subs_of(struct call *c, const char *node, struct mk_str user, struct sub **out, uint32_t *n_out)
{
	const struct mk_value equals[S_COLUMNS] = { [S_USER] = mk_text(user) };
	const struct mk_range r = { .size = sizeof r, .equals = equals, .limit = 10000 };
	const struct mk_value domain = mk_text(c->at.domain);
	struct mk_rows rows;
	int err = query_all(c, &sub_table, &domain, r, &rows);

	*n_out = 0;
	if (err == 0)
		subs_add(c, node, &rows, out, n_out);
	return err;
}

int subs_in_domain(struct call *c, struct mk_str user,
	void (*fn)(void *arg, const char *account, const struct sub *s), void *arg)
{
	const struct mk_value equals[S_COLUMNS] = { [S_USER] = mk_text(user) };
	const struct mk_range r = { .size = sizeof r, .equals = equals, .limit = 10000 };
	const struct mk_value domain = mk_text(c->at.domain);
	struct mk_rows rows;
	int err = query_all(c, &sub_table, &domain, r, &rows);

	for (uint32_t k = 0; err == 0 && k < rows.n; k++) {
		struct sub *s = mk_arena_alloc(c->arena, sizeof *s);

		sub_of(c, &rows.row[k], s);
		if (!is_over(s))
			fn(arg, text(c, &rows.row[k].v[S_ACCOUNT]), s);
	}
	return err;
}

/* ---- ties ------------------------------------------------------------------------------------ */

static struct tie tie_of(struct call *c, const struct mk_row *row)
{
	return (struct tie){ mk_value_str(&row->v[T_DOMAIN]), text(c, &row->v[T_ACCOUNT]),
		text(c, &row->v[T_NODE]), text(c, &row->v[T_JID]), row->v[T_SINCE].as.i };
}

int tie_get(struct call *c, const char *node, const char *who, struct tie *out)
{
	struct mk_value key[T_JID + 1];
	struct mk_row row;
	int err;

	key_of(c, node, mk_strz(who), key);
	err = status(c, mk_get(c->st, &tie_table, key, &row));
	if (err == 0)
		*out = tie_of(c, &row);
	return err;
}

int tie_put(struct call *c, const char *node, const char *who, int64_t since)
{
	struct mk_value v[T_COLUMNS];

	key_of(c, node, mk_strz(who), v);
	v[T_USER] = bare_of(who);
	v[T_SINCE] = mk_int(since);
	return status(c, mk_put(c->st, &tie_table, v, MK_ANY));
}

int tie_delete(struct call *c, const char *node, const char *who)
{
	struct mk_value key[T_JID + 1];

	key_of(c, node, mk_strz(who), key);
	return status_rows(c, mk_delete(c->st, &tie_table, key));
}

int ties_of(struct call *c, struct mk_str user, struct tie **out, uint32_t *n_out)
{
	const struct mk_value domain = mk_text(c->at.domain);
	const struct mk_value equals[T_COLUMNS] = { [T_USER] = mk_text(user) };
	const struct mk_range r = { .size = sizeof r, .equals = equals, .limit = 10000 };
	struct mk_rows rows;
	int err = query_all(c, &tie_table, &domain, r, &rows);

	*n_out = 0;
	*out = mk_arena_alloc(c->arena, (rows.n + 1) * sizeof **out);
	for (uint32_t k = 0; err == 0 && k < rows.n; k++)
		if (is_of(c, &rows.row[k], NULL))
			(*out)[(*n_out)++] = tie_of(c, &rows.row[k]);
	return err;
}

int ties_each(struct call *c, void (*fn)(struct call *c, const struct tie *t))
{
	struct mk_cursor ties = { .table = &tie_table };

	MK_EACH_ROW(row, c->st, &ties) {
		struct call one = { .inst = c->inst, .st = c->st, .arena = mk_store_arena(c->st) };
		const struct tie t = tie_of(&one, row);

		fn(&one, &t);
	}
	return status(c, ties.status);
}

int people_erase(struct call *c)
{
	int err = erase_rows(c, &sub_table, NULL);

	if (err == 0)
		err = erase_rows(c, &tie_table, NULL);
	return err == 0 ? erase_rows(c, &affil_table, NULL) : err;
}

static int erase_affils_at(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	const struct mk_value key = mk_text(domain);
	const struct mk_value equals[A_COLUMNS] = { [A_USER] = mk_text(mk_jid_bare(user)) };
	struct mk_cursor c = { .table = &affil_table, .partition = &key, .equals = equals,
		.must_finish = true };

	MK_EACH_ROW(row, st, &c)
		if (row->v[A_AFFILIATION].as.i != AFFIL_OUTCAST &&
		    mk_delete(st, &affil_table, row->v) > MK_STORE_NOTFOUND)
			return -MK_EIO;
	return mk_store_code(c.status);
}

int affils_erase_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	int err = mk_domain_type(user) == NULL ? erase_affils_at(i, st, user, mk_jid_domain(user)) : 0;

	return err < 0 ? err : mk_removal_each_domain_naming(i, st, &affil_table, A_USER, user,
		erase_affils_at, erase_affils_at);
}

/* ---- a user's nodes and items at the service (meerkat/export.h) --------------------------- */

/* Only owners may read a node's options. Its creator is one, unless an affiliation says otherwise. */
static int export_node(const struct mk_export *e, const struct mk_row *row)
{
	const struct mk_value key[] = { row->v[N_DOMAIN], mk_textz(""), row->v[N_NODE], row->v[N_CREATOR] };
	struct mk_value v[N_COLUMNS];
	struct mk_row affil;
	enum mk_store_status s = mk_get(e->st, &affil_table, key, &affil);

	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return -MK_EIO;
	memcpy(v, row->v, sizeof v);
	if (s == MK_STORE_OK && affil.v[A_AFFILIATION].as.i != AFFIL_OWNER)
		v[N_CONFIG] = v[N_ITEMS] = v[N_LAST] = mk_absent();
	return e->add(e->arg, &node_table, &(struct mk_row){ v, N_COLUMNS, row->version });
}

static int export_item(const struct mk_export *e, const struct mk_row *row)
{
	const struct mk_str by = mk_value_str(&row->v[I_PUBLISHER]), user = mk_jid_bare(e->user);
	bool is_own = (by.n == user.n || (by.n > user.n && by.p[user.n] == '/')) &&
		mk_str_eq((struct mk_str){ by.p, user.n }, user);

	return is_own && row->v[I_SEQ].as.i > e->since ? e->add(e->arg, &item_table, row) : 0;
}

static int export_service(struct mk_inst *, const struct mk_export *e)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(e->user)), mk_textz("") };
	const struct mk_value equals[N_COLUMNS] = { [N_CREATOR] = mk_text(mk_jid_bare(e->user)) };
	const struct mk_range all = { .size = sizeof all }, own = { .size = sizeof own, .equals = equals };
	int err = mk_export_each_row(e, &node_table, partition, &own, export_node);

	return err == 0 ? mk_export_each_row(e, &item_table, partition, &all, export_item) : err;
}

int export_start(struct mk_inst *i)
{
	static const struct mk_export_svc svc = { sizeof svc, export_service };

	return mk_service_offer(i, MK_EXPORT, 1, &svc);
}
