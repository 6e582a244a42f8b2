/*
 * account/missing_keys.c - the hashes of which some accounts of a domain have no SCRAM keys
 *
 * The whole table is in memory, so that stream features ask no storage.
 */
#include "account/missing_keys.h"

#include <meerkat/cursor.h>
#include <meerkat/table_home.h>

#include "account/inner.h"
#include "cache/cache.h"
#include "base/ban.h"

enum { DOMAIN, HASH, SINCE };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[HASH] = { "hash", MK_INT, MK_COL_SORT },      /* enum mk_hash  */
	[SINCE] = { "since", MK_INT, 0 },              /* wall time, ms */
	{ NULL, 0, 0 }
};
const struct mk_table mk_missing_keys_table = { .size = sizeof mk_missing_keys_table, .version = 1,
	.traits = MK_HOME_REGION,
	.name = "account_missing_keys", .columns = columns, .needs = MK_NEEDS(0) };

static struct mk_table_cache *all;

static void add_hash(void *hashes, const struct mk_value *row)
{
	if (row[HASH].as.i >= MK_SHA1 && row[HASH].as.i < MK_HASH_LAST_)
		*(uint32_t *)hashes |= 1u << row[HASH].as.i;
}

uint32_t mk_missing_keys(struct mk_str domain)
{
	uint32_t hashes = 0;

	if (domain.n != 0)
		mk_table_cache_get(all, domain, add_hash, &hashes);
	return hashes;
}

uint32_t mk_hashes_kept(struct mk_str domain)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(domain);
	uint32_t kept = 0;

	for (uint32_t i = 0; d != NULL && i < d->source_count; i++)
		for (int h = MK_SHA1; h < MK_HASH_LAST_ && d->sources[i].s->has_scram != NULL; h++)
			if (d->sources[i].s->has_scram(d->sources[i].inst, (enum mk_hash)h))
				kept |= 1u << h;
	return kept;
}

uint32_t mk_hashes_lacking(struct mk_str keys, uint32_t kept)
{
	struct mk_scram_long k;
	uint32_t has = 0;

	for (int h = MK_SHA1; h < MK_HASH_LAST_ && keys.n != 0; h++)
		if (mk_scram_keys_find_long(keys, (enum mk_hash)h, &k) > 0)
			has |= 1u << h;
	explicit_bzero(&k, sizeof k);
	return has != 0 ? kept & ~has : 0;
}

/* ---- the table ------------------------------------------------------------------------------ */

int mk_missing_keys_load(struct mk_store *st)
{
	static const struct mk_table *const tables[] = { &mk_missing_keys_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "missing-keys",
		.tables = tables, .key_columns = 1 };

	return mk_table_cache_load(&spec, &all, st);
}

static int change(struct mk_store *st, struct mk_str domain, uint32_t add, uint32_t remove)
{
	int r = 0;

	for (int h = MK_SHA1; h < MK_HASH_LAST_ && r == 0; h++) {
		const struct mk_value row[] = { mk_text(domain), mk_int(h), mk_int(mk_wall_ms()) };

		if (add >> h & 1)
			r = mk_store_failure(mk_put(st, &mk_missing_keys_table, row, MK_ANY));
		else if (remove >> h & 1)
			r = mk_store_failure(mk_delete(st, &mk_missing_keys_table, row));
	}
	return r;
}

int mk_missing_keys_add(struct mk_store *st, struct mk_str domain, uint32_t hashes)
{
	return change(st, domain, hashes, 0);
}

/* ---- counting ------------------------------------------------------------------------------- */

struct counting {
	uint32_t kept, missing;
	uint64_t counts[MK_HASH_LAST_];
	bool (*go_on)(void *arg);
	void *arg;
};

static int count_one(void *arg, struct mk_store *st, const struct mk_jid *user)
{
	struct counting *c = arg;
	struct mk_str keys = MK_STR_NONE;
	int r = c->go_on(c->arg) ? mk_account_keys(st, user, &keys) : -MK_ECLOSED;
	uint32_t lacking = r == 0 ? mk_hashes_lacking(keys, c->kept) : 0;

	c->missing |= lacking;
	for (int h = MK_SHA1; h < MK_HASH_LAST_; h++)
		c->counts[h] += lacking >> h & 1;
	return r;
}

int mk_missing_keys_count(struct mk_store *st, struct mk_str domain, bool (*go_on)(void *arg), void *arg,
	uint64_t counts_out[MK_HASH_LAST_])
{
	struct counting c = { .kept = mk_hashes_kept(domain), .go_on = go_on, .arg = arg };
	int r = mk_account_each(st, domain, count_one, &c);

	if (r == 0)
		r = change(st, domain, c.missing, ~c.missing);
	if (r == 0)
		memcpy(counts_out, c.counts, sizeof c.counts);
	return r;
}
