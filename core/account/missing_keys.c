/*
 * account/missing_keys.c - the hashes of which some accounts of a domain have no SCRAM keys
 *
 * The whole table is in memory, so that stream features ask no storage.
 */
#include "account/missing_keys.h"

#include <meerkat/cursor.h>
#include <meerkat/table_home.h>

#include <pthread.h>

#include "account/inner.h"
#include "base/map.h"
#include "base/ban.h"

#define PAGE 1000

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

struct missing { struct mk_map_item item; uint32_t hashes; char domain[]; };

static pthread_mutex_t loading = PTHREAD_MUTEX_INITIALIZER;    /* no older reading replaces a newer one */
static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct mk_map all;
static _Atomic bool has_any;

uint32_t mk_missing_keys(struct mk_str domain)
{
	if (!has_any)
		return 0;
	pthread_rwlock_rdlock(&lock);
	const struct missing *m = (const struct missing *)mk_map_get(&all, domain);
	uint32_t hashes = m != NULL ? m->hashes : 0;
	pthread_rwlock_unlock(&lock);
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

static int error_of(enum mk_store_status s)
{
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? 0 : s == MK_STORE_RETRY ? -MK_EAGAIN : -MK_EIO;
}

static void add_row(struct mk_map *map, const struct mk_value *v)
{
	struct mk_str domain = mk_value_str(&v[DOMAIN]);
	struct missing *m = (struct missing *)mk_map_get(map, domain);

	if (domain.n == 0)
		return;
	if (m == NULL) {
		m = mk_alloc(sizeof *m + domain.n);
		memcpy(m->domain, domain.p, domain.n);
		mk_map_add(map, &m->item, (struct mk_str){ m->domain, domain.n });
	}
	if (v[HASH].as.i >= MK_SHA1 && v[HASH].as.i < MK_HASH_LAST_)
		m->hashes |= 1u << v[HASH].as.i;
}

static int read_table(struct mk_store *st, struct mk_map *map)
{
	const struct mk_value *after = NULL;
	struct mk_rows rows;

	do {
		enum mk_store_status s = mk_scan(st, &mk_missing_keys_table, MK_STR_NONE, after, PAGE, &rows);

		if (s != MK_STORE_OK)
			return error_of(s);
		for (uint32_t k = 0; k < rows.n; k++)
			add_row(map, after = rows.row[k].v);
	} while (rows.more && rows.n > 0);
	return 0;
}

int mk_missing_keys_load(struct mk_store *st)
{
	struct mk_map map = { 0 };

	pthread_mutex_lock(&loading);
	int r = read_table(st, &map);
	if (r == 0) {
		pthread_rwlock_wrlock(&lock);
		struct mk_map old = all;
		all = map;
		map = old;
		has_any = mk_map_next(&all, NULL) != NULL;
		pthread_rwlock_unlock(&lock);
	}
	pthread_mutex_unlock(&loading);
	for (struct mk_map_node *n = mk_map_next(&map, NULL), *next; n != NULL; n = next) {
		next = mk_map_next(&map, n);
		mk_free(n);
	}
	mk_map_fini(&map);
	return r;
}

static int change(struct mk_store *st, struct mk_str domain, uint32_t add, uint32_t remove)
{
	int r = 0;

	for (int h = MK_SHA1; h < MK_HASH_LAST_ && r == 0; h++) {
		const struct mk_value row[] = { mk_text(domain), mk_int(h), mk_int(mk_wall_ms()) };

		if (add >> h & 1)
			r = error_of(mk_put(st, &mk_missing_keys_table, row, MK_ANY));
		else if (remove >> h & 1)
			r = error_of(mk_delete(st, &mk_missing_keys_table, row));
	}
	return r < 0 ? r : mk_missing_keys_load(st);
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
