/*
 * account/record.c - reads and changes the record of an account (meerkat/account.h)
 *
 * Each kind of change has its own row, so that concurrent changes need no conditional write. Removals and
 * suspensions are in the tables that older nodes write as well. Runs in jobs.
 */
#include "account/record.h"

#include <meerkat/cache.h>
#include <meerkat/export.h>
#include <meerkat/rights.h>
#include <stdatomic.h>

#include "account/account.h"
#include "account/record_cache.h"
#include "account/removal.h"
#include "store/store.h"
#include "base/ban.h"

enum { C_DOMAIN, C_USER, C_CHANGE, C_GENERATION };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_USER] = { "user", MK_TEXT, MK_COL_PARTITION },      /* "" for the domain's own password */
	[C_CHANGE] = { "kind", MK_INT, MK_COL_SORT },          /* enum mk_record_change */
	[C_GENERATION] = { "generation", MK_INT, 0 },          /* of the last such change */
	{ 0 }
};
const struct mk_table mk_generation_table = { .size = sizeof mk_generation_table, .version = 1,
	.name = "account_generation", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(0),
	.traits = MK_TRAIT_SURVIVES_ERASE | MK_TRAIT_EXPORTED };

static int64_t later(int64_t a, int64_t b) { return a > b ? a : b; }

static int64_t latest(const struct mk_generations *g)
{
	int64_t generation = 0;

	for (int k = 0; k < MK_RECORD_CHANGES; k++)
		generation = later(generation, g->of[k]);
	return generation;
}

/* A newer version may store further kinds. */
static bool has_known_kind(const struct mk_row *row)
{
	return row->v[C_CHANGE].as.i > MK_RECORD_REMOVED && row->v[C_CHANGE].as.i < MK_RECORD_CHANGES;
}

/* ---- all records ----------------------------------------------------------------------------- */

static int scan_change(void *scan, struct mk_store *st, const struct mk_row *row)
{
	const struct mk_str domain = mk_value_str(&row->v[C_DOMAIN]), user = mk_value_str(&row->v[C_USER]);
	const struct mk_str bare = user.n == 0 ? domain : mk_strz(mk_arena_printf(mk_store_arena(st),
		"%.*s@%.*s", (int)user.n, user.p, (int)domain.n, domain.p));

	return !has_known_kind(row) ? 0 : mk_record_scan_add(scan, mk_name_hash(bare),
		(enum mk_record_change)row->v[C_CHANGE].as.i, row->v[C_GENERATION].as.i);
}

static int scan_removal(void *scan, struct mk_store *, const struct mk_row *row)
{
	struct mk_name_hash name;
	uint8_t hash[32];
	int64_t removed;

	if (!mk_removal_parse(row, hash, &removed))
		return 0;                      /* no address has this key               */
	memcpy(name.bytes, hash, sizeof name.bytes);
	return mk_record_scan_add(scan, name, MK_RECORD_REMOVED, removed);
}

/* The record is read again at its next use. */
static int forget_key(struct mk_inst *, struct mk_store *, const char *key)
{
	struct mk_name_hash name = mk_name_hash(mk_strz(key + (*key == '@')));
	bool is_one = strchr(key, '@') != NULL;
	uint8_t hash[32];

	if (strncmp(key, "*/", 2) == 0) {
		const struct mk_value v[] = { mk_textz("*"), mk_textz(key + 2), mk_int(0) };

		if ((is_one = mk_removal_parse(&(struct mk_row){ v, 3, 1 }, hash, &(int64_t){ 0 })))
			memcpy(name.bytes, hash, sizeof name.bytes);
	}
	mk_record_cache_forget(is_one ? &name : NULL);
	return 0;
}

void mk_records_start(void)
{
	static const struct mk_table *const tables[] = { &mk_generation_table, &mk_removed_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "records",
		.tables = tables, .key_columns = 2, .load = forget_key };
	static struct mk_table_cache *cache;

	mk_table_cache_add(NULL, &spec, &cache);
}

int mk_records_load(struct mk_store *st)
{
	struct mk_record_scan scan;
	int r;

	if (!mk_record_scan_begin(&scan))
		return 0;
	r = mk_store_each_row(st, &mk_generation_table, scan_change, &scan);
	if (r == 0)
		r = mk_store_each_row(st, &mk_removed_table, scan_removal, &scan);
	mk_record_scan_end(&scan, r);
	return r == 0 || r == -MK_ELIMIT ? 0 : -MK_EAGAIN;
}

/* ---- one record ------------------------------------------------------------------------------ */

/* A removal erases the other rows after it has stored its own, so its row is read last. */
static int read_stored(struct mk_store *st, const struct mk_jid *account, struct mk_generations *out)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(account)),
		mk_text(mk_jid_local(account)) };
	const struct mk_range all = { .size = sizeof all };
	struct mk_rows rows = { 0 };
	int64_t removed;

	if (mk_query(st, &mk_generation_table, partition, &all, &rows) > MK_STORE_NOTFOUND ||
	    mk_removal_time(st, account, &removed) < 0)
		return -MK_EAGAIN;
	*out = (struct mk_generations){ .of[MK_RECORD_REMOVED] = later(removed, 0) };
	for (uint32_t k = 0; k < rows.n; k++)
		if (has_known_kind(&rows.row[k]))
			out->of[rows.row[k].v[C_CHANGE].as.i] = rows.row[k].v[C_GENERATION].as.i;
	return 0;
}

static int read_cached(struct mk_store *st, const struct mk_jid *account, struct mk_generations *out)
{
	const struct mk_name_hash name = mk_name_hash(mk_jid_bare(account));
	uint64_t version;

	if (mk_record_cache_get(name, out, &version))
		return 0;
	if (read_stored(st, account, out) < 0)
		return -MK_EAGAIN;
	mk_record_cache_put(name, out, version);
	mk_records_load(st);           /* if it fails, the next miss repeats it */
	return 0;
}

static int store(struct mk_store *st, const struct mk_jid *account, enum mk_record_change change,
	int64_t generation)
{
	const struct mk_value row[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)),
		mk_int(change), mk_int(generation) };

	return mk_put(st, &mk_generation_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

/* ---- resets that versions without generations have stored only in session_ended -------------- */

static bool lacks_reset(const struct mk_generations *g, int64_t id)
{
	return later(g->of[MK_RECORD_REMOVED], g->of[MK_RECORD_RESET]) < id;
}

static int store_reset(struct mk_store *st, const struct mk_jid *account, int64_t id)
{
	struct mk_generations g;
	int r = read_cached(st, account, &g);

	/* Storage may have a later reset, which must stay, or another node has just stored this one. */
	if (r == 0 && lacks_reset(&g, id)) {
		r = read_stored(st, account, &g);
		mk_record_forget(account);
	}
	return r == 0 && lacks_reset(&g, id) ? store(st, account, MK_RECORD_RESET, id) : r;
}

static int read_resets(struct mk_store *st)
{
	static _Atomic bool are_read;

	if (are_read)
		return 0;
	if (mk_ended_each_reset(st, store_reset) < 0)
		return -MK_EAGAIN;
	are_read = true;
	return 0;
}

int mk_records_refresh(struct mk_store *st)
{
	mk_record_forget(NULL);
	return mk_ranks_load(st) < 0 ? -MK_EAGAIN : read_resets(st);
}

/* ---- the interface --------------------------------------------------------------------------- */

int mk_account_record(struct mk_store *st, const struct mk_jid *account, struct mk_account_record *out)
{
	struct mk_generations g;

	if (read_resets(st) < 0 || read_cached(st, account, &g) < 0)
		return -MK_EAGAIN;
	out->generation = latest(&g);
	out->lifetime = g.of[MK_RECORD_REMOVED];
	out->reset = later(out->lifetime, g.of[MK_RECORD_RESET]);
	out->credentials = later(out->reset, g.of[MK_RECORD_CREDENTIALS]);
	out->password = later(out->credentials, g.of[MK_RECORD_PASSWORD]);
	out->suspension = later(out->lifetime, g.of[MK_RECORD_SUSPENDED]);
	out->demotion = later(out->lifetime, g.of[MK_RECORD_DEMOTED]);
	out->rank = mk_account_rank(account);
	out->is_suspended = mk_account_is_suspended(account);
	/* The caller allocates it, and nothing at load tells whether its build has these members. */
	if (out->size > offsetof(struct mk_account_record, clients))
		out->clients = later(out->reset, g.of[MK_RECORD_CLIENTS]);
	if (out->size > offsetof(struct mk_account_record, second_factor))
		out->second_factor = later(out->lifetime, g.of[MK_RECORD_FACTOR]);
	/* A grant may use its own id as its generation, so ids from now on must be higher. */
	mk_uid_seen(out->generation);
	return 0;
}

int mk_record_next_generation(struct mk_store *st, const struct mk_jid *account, int64_t *generation_out)
{
	struct mk_generations g;

	if (read_stored(st, account, &g) < 0)
		return -MK_EAGAIN;
	*generation_out = later(mk_uid(), latest(&g) + 1);
	return 0;
}

int mk_record_change(struct mk_store *st, const struct mk_jid *account, enum mk_record_change change)
{
	int64_t generation;
	int r = mk_record_next_generation(st, account, &generation);

	return r < 0 ? r : store(st, account, change, generation);
}

int mk_account_end_second_factor(struct mk_store *st, const struct mk_jid *account)
{
	int r = mk_record_change(st, account, MK_RECORD_FACTOR);

	mk_rights_changed(account, MK_CHANGE_OTHER);
	return r;
}

int mk_record_end_clients(struct mk_store *st, const struct mk_jid *account, int64_t generation)
{
	return store(st, account, MK_RECORD_CLIENTS, generation);
}

/* Each region stores its own time for a removal. The grants of the name's next owner must be newer than all
 * of those, so that they stay valid when he moves. */
int mk_record_create(struct mk_store *st, const struct mk_jid *account)
{
	struct mk_generations g;

	if (read_cached(st, account, &g) < 0)
		return -MK_EAGAIN;
	return g.of[MK_RECORD_REMOVED] != 0 ? mk_record_change(st, account, MK_RECORD_CREATED) : 0;
}
