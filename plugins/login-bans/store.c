/*
 * login-bans/store.c - keeps bans across restarts and upgrades, and for nodes that have missed them
 *
 * A ban is in force before it is stored, and cluster.c sends it to the other nodes. So the writes here bypass
 * the cache, and reading everything also stores what only memory has.
 */
#include "login-bans.h"

#include <meerkat/cache.h>
#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/rights.h>
#include <meerkat/table_home.h>
#include <stdio.h>

enum { MAINTENANCE_MS = 30 * 1000 };
enum { C_DOMAIN, C_NETWORK, C_NAME, C_CHANGED, C_UNTIL, C_COUNT, C_MANUAL, C_REASON, COLUMNS };

static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },  /* "": the whole server */
	[C_NETWORK] = { "network", MK_TEXT, MK_COL_SORT },
	[C_NAME] = { "name", MK_TEXT, MK_COL_SORT },
	[C_CHANGED] = { "changed", MK_INT, 0 },
	[C_UNTIL] = { "expires", MK_INT, 0 },
	[C_COUNT] = { "repeats", MK_INT, 0 },
	[C_MANUAL] = { "is_manual", MK_INT, 0 },
	[C_REASON] = { "reason", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table ban_table = { .size = sizeof ban_table, .version = 1, .name = "login_ban",
	.columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "name", MK_ADDRESS_ERASED, NULL },
		{ "network reason", MK_ADDRESS_NONE, NULL }) };

static struct mk_table_cache *cache;
/* Writes that are under way, or have failed since the last complete read. Meanwhile a missing row does not
 * mean that somebody has deleted it. */
static _Atomic unsigned writing, failed;
static _Atomic bool is_read, has_seen_sessions;

bool store_is_read(void) { return is_read; }

static void sync_soon(void) { mk_table_cache_refresh(cache, NULL, MK_STR_NONE); }

static bool write_row(struct mk_store *st, enum mk_write_op op, const struct mk_value *row)
{
	writing++;
	/* Other nodes may have dropped a ban whose write was uncertain. */
	mk_cache_bypass(st, failed == 0);
	bool ok = mk_batch(st, &(struct mk_write){ op, &ban_table, row, MK_ANY }, 1, NULL) == MK_STORE_OK;
	mk_cache_bypass(st, false);
	failed += !ok;
	writing--;
	return ok;
}

bool store_put(struct mk_inst *i, struct mk_store *st, const struct ban *b)
{
	char network[NETWORK_TEXT];
	const struct mk_value row[COLUMNS] = { mk_textz(""),
		mk_textz(network_format(&b->target.network, network)), mk_textz(b->target.name),
		mk_int(b->changed), mk_int(b->until), mk_int(b->count), mk_int(b->is_manual),
		mk_textz(b->reason) };
	bool ok = write_row(st, MK_WRITE_PUT, row);

	/* The write of a later record may have overtaken this one. */
	if (!ok || table_get(table_of(i), &b->target).changed != b->changed)
		sync_soon();
	return ok;
}

static void put_job(struct mk_inst *i, struct mk_store *st, void *ban) { store_put(i, st, ban); }

static void put_done(struct mk_inst *, void *ban)
{
	mk_free(ban);
}

void store_put_later(struct mk_inst *i, const struct ban *b)
{
	mk_job(i, put_job, put_done, memcpy(mk_alloc(sizeof *b), b, sizeof *b));
}

static void delete_job(struct mk_inst *, struct mk_store *st, void *ban)
{
	const struct target *target = &((const struct ban *)ban)->target;
	char network[NETWORK_TEXT];
	const struct mk_value key[] = { mk_textz(""), mk_textz(network_format(&target->network, network)),
		mk_textz(target->name) };

	write_row(st, MK_WRITE_DELETE, key);
	/* A write or a read of this ban may be under way. */
	sync_soon();
}

void store_delete_later(struct mk_inst *i, const struct ban *b)
{
	mk_job(i, delete_job, put_done, memcpy(mk_alloc(sizeof *b), b, sizeof *b));
}

/* Whether the ban names an account that was removed since: 1, 0 or -MK_EAGAIN. */
static int is_of_removed(struct mk_store *st, const struct ban *b)
{
	struct mk_jid *account = NULL;
	int r = 0;

	if (strchr(b->target.name, '@') != NULL && mk_jid_parsez(b->target.name, &account) == 0)
		r = mk_account_removed_since(st, account, mk_uid_at(b->changed));
	mk_jid_unref(&account);
	return r;
}

static void copy_text(char out[TEXT_SIZE], const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);

	snprintf(out, TEXT_SIZE, "%.*s", (int)s.n, s.n != 0 ? s.p : "");
}

/* Reads the rows of a network (NULL: of all) into `stored` and into this node's table. Deletes those that it
 * has no use or room for. */
static bool read_rows(struct mk_inst *i, struct mk_store *st, const char *network, struct table *stored)
{
	const struct mk_value partition = mk_textz(""), end[] = { mk_textz(mk_arena_printf(mk_store_arena(st),
		"%s\x01", network != NULL ? network : "")), mk_textz("") };
	struct mk_cursor rows = { .table = &ban_table, .partition = &partition, .backward = network != NULL,
		.before = network != NULL ? end : NULL };

	MK_EACH_ROW(row, st, &rows) {
		const struct mk_value *v = row->v;
		struct ban b = { .changed = v[C_CHANGED].as.i, .until = v[C_UNTIL].as.i,
			.count = v[C_COUNT].as.i, .is_manual = v[C_MANUAL].as.i != 0 };

		if (network != NULL && !mk_str_eqz(mk_value_str(&v[C_NETWORK]), network))
			break;
		copy_text(b.target.name, &v[C_NAME]);
		copy_text(b.reason, &v[C_REASON]);
		int is_void = !network_parse(mk_value_str(&v[C_NETWORK]), &b.target.network) ||
			ban_is_forgotten(&b, mk_retention_ms());
		if (!is_void && table_get(table_of(i), &b.target).changed == 0 &&
		    (is_void = is_of_removed(st, &b)) < 0)
			return false;
		if (!is_void && table_merge(table_of(i), &b) == 0)
			table_merge(stored, &b);
		else
			write_row(st, MK_WRITE_DELETE, v);
	}
	return rows.status == MK_STORE_OK;
}

static bool write_missing(struct mk_inst *i, struct mk_store *st, struct table *stored)
{
	size_t n;
	const struct ban *all = table_list(table_of(i), mk_store_arena(st), &n);

	for (size_t k = 0; k < n; k++) {
		int removed;

		if (table_get(stored, &all[k].target).changed >= all[k].changed)
			continue;
		if ((removed = is_of_removed(st, &all[k])) > 0)
			table_remove(table_of(i), &all[k].target);
		else if (removed < 0 || !store_put(i, st, &all[k]))
			return false;
	}
	return true;
}

static void drop_deleted(struct mk_inst *i, struct mk_store *st, const char *network, struct table *stored)
{
	char text[NETWORK_TEXT];
	size_t n;
	const struct ban *all = table_list(table_of(i), mk_store_arena(st), &n);

	for (const struct ban *b = all; b < all + n; b++)
		if (mk_streq(network_format(&b->target.network, text), network) &&
		    table_get(stored, &b->target).changed == 0)
			table_remove(table_of(i), &b->target);
}

/* The key is "/NETWORK" after a write by somebody else, or else "". */
static int load(struct mk_inst *i, struct mk_store *st, const char *key)
{
	const char *network = *key == '/' ? key + 1 : NULL;
	const bool is_stored = writing == 0 && failed == 0;
	const unsigned repeated = failed;
	struct table *stored = table_new();
	bool ok = read_rows(i, st, network, stored) && (network != NULL || write_missing(i, st, stored));

	if (ok && network == NULL)
		is_read = true;
	if (ok && network == NULL)
		failed -= repeated;
	else if (ok && is_stored && writing == 0 && failed == 0)
		drop_deleted(i, st, network, stored);
	table_free(&stored);
	return ok ? 0 : -MK_EAGAIN;
}

bool store_sync(struct mk_store *st) { return mk_table_cache_refresh(cache, st, MK_STR_NONE) == 0; }

static void maintain(struct mk_inst *i, struct mk_store *st)
{
	if (!has_seen_sessions)
		note_open_sessions(i);
	has_seen_sessions = true;
	if (table_expire(table_of(i), mk_retention_ms()))
		store_sync(st);
}

int store_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &ban_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "bans",
		.tables = cached, .key_columns = 2, .load = load };

	is_read = has_seen_sessions = false;
	int r = mk_table_cache_add(i, &spec, &cache);

	return r < 0 ? r : mk_every(i, MAINTENANCE_MS, maintain);
}
