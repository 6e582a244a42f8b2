/*
 * login-bans/table.c - this node's bans and recent failures, in bounded memory
 */
#include "table.h"

#include <meerkat/map.h>
#include <pthread.h>

struct entry {
	struct mk_map_item item;
	struct mk_list link;           /* table.automatic, unless it is manual  */
	struct ban ban;
};

struct name_count { uint64_t hash; int64_t until; uint32_t failures; };

/* The recent failures of one network. */
struct tally {
	struct mk_map_item item;
	struct mk_list link;           /* table.recent                          */
	struct network network;
	int64_t until;
	uint32_t n;
	struct name_count *names;
};

struct table {
	pthread_mutex_t lock;
	_Atomic bool is_used;
	bool has_dropped;
	struct mk_map bans, tallies;
	struct mk_list automatic, recent;      /* oldest first                  */
	uint32_t manual, bans_by_bits[NETWORK_BITS + 1];
};

static struct mk_str network_key(const struct network *n)
{
	return (struct mk_str){ (const char *)n, sizeof *n };
}

static struct mk_str target_key(const struct target *target)
{
	return (struct mk_str){ (const char *)target, offsetof(struct target, name) + strlen(target->name) };
}

static void unlock(struct table *t)
{
	t->is_used = t->bans.count != 0 || t->tallies.count != 0;
	pthread_mutex_unlock(&t->lock);
}

bool table_is_empty(const struct table *t) { return !t->is_used; }

/* ---- failures --------------------------------------------------------------------------- */

static struct tally *tally_find(const struct table *t, const struct target *target)
{
	return MK_MAP_GET(&t->tallies, network_key(&target->network), struct tally, item);
}

static void tally_remove(struct table *t, struct tally *tally)
{
	mk_map_remove(&t->tallies, &tally->item.node);
	mk_list_remove(&tally->link);
	mk_free(tally->names);
	mk_free(tally);
}

static struct tally *tally_touch(struct table *t, const struct target *target)
{
	struct tally *tally = tally_find(t, target);

	if (tally == NULL) {
		tally = mk_alloc(sizeof *tally);
		tally->network = target->network;
		mk_map_add(&t->tallies, &tally->item, network_key(&tally->network));
	}
	mk_list_remove(&tally->link);
	if (t->tallies.count > MAX_NETWORKS)
		tally_remove(t, MK_CONTAINER(t->recent.next, struct tally, link));
	mk_list_push(&t->recent, &tally->link);
	return tally;
}

static struct name_count *name_find(const struct tally *tally, const struct target *target)
{
	uint64_t hash = mk_hash_str(mk_strz(target->name));

	for (uint32_t k = 0; tally != NULL && k < tally->n; k++)
		if (tally->names[k].hash == hash)
			return &tally->names[k];
	return NULL;
}

struct failures table_add_failure(struct table *t, const struct target *target, int64_t now, int64_t window)
{
	struct failures result;
	struct name_count *name;
	struct tally *tally;

	pthread_mutex_lock(&t->lock);
	tally = tally_touch(t, target);
	tally->until = now + window;
	for (uint32_t k = tally->n; k-- > 0;)
		if (tally->names[k].until <= now)
			tally->names[k] = tally->names[--tally->n];
	name = name_find(tally, target);
	if (name == NULL) {
		if (tally->n < MAX_NAMES)
			tally->names = mk_realloc(tally->names, ++tally->n * sizeof *name);
		name = &tally->names[tally->n - 1];
		*name = (struct name_count){ mk_hash_str(mk_strz(target->name)), now + window, 0 };
	}
	result = (struct failures){ ++name->failures, tally->n };
	unlock(t);
	return result;
}

uint32_t table_count_names(struct table *t, const struct target *target, int64_t now)
{
	const struct tally *tally;
	uint32_t n = 0;

	pthread_mutex_lock(&t->lock);
	tally = tally_find(t, target);
	for (uint32_t k = 0; tally != NULL && k < tally->n; k++)
		n += tally->names[k].until > now;
	unlock(t);
	return n;
}

bool table_clear_failures(struct table *t, const struct target *target)
{
	struct name_count *name;
	struct tally *tally;

	pthread_mutex_lock(&t->lock);
	tally = tally_find(t, target);
	name = name_find(tally, target);
	if (name != NULL)
		*name = tally->names[--tally->n];
	unlock(t);
	return name != NULL;
}

/* A banned name still counts as one of its network's names. */
static void restart_count(struct table *t, const struct target *target)
{
	struct tally *tally = tally_find(t, target);
	struct name_count *name = name_find(tally, target);

	if (name != NULL)
		name->failures = 0;
	else if (tally != NULL && target->name[0] == '\0')
		tally_remove(t, tally);
}

/* ---- bans ------------------------------------------------------------------------------- */

static struct entry *entry_find(const struct table *t, const struct target *target)
{
	return MK_MAP_GET(&t->bans, target_key(target), struct entry, item);
}

static void entry_remove(struct table *t, struct entry *e)
{
	t->manual -= e->ban.is_manual;
	t->bans_by_bits[e->ban.target.network.bits]--;
	mk_map_remove(&t->bans, &e->item.node);
	mk_list_remove(&e->link);
	mk_free(e);
}

static int merge(struct table *t, const struct ban *b)
{
	struct entry *e = entry_find(t, &b->target);

	if (e != NULL && e->ban.changed >= b->changed)
		return 0;
	if (b->is_manual && t->manual >= MAX_MANUAL_BANS && (e == NULL || !e->ban.is_manual))
		return -MK_ELIMIT;
	if (e == NULL && t->bans.count >= MAX_BANS) {
		e = MK_CONTAINER(t->automatic.next, struct entry, link);
		if (!b->is_manual && e->ban.changed > b->changed)
			return -MK_ELIMIT;
		t->has_dropped = true;
	}
	if (e != NULL)
		entry_remove(t, e);
	e = mk_alloc(sizeof *e);
	e->ban = *b;
	mk_map_add(&t->bans, &e->item, target_key(&e->ban.target));
	if (!b->is_manual)
		mk_list_push(&t->automatic, &e->link);
	t->manual += b->is_manual;
	t->bans_by_bits[b->target.network.bits]++;
	restart_count(t, &b->target);
	return 0;
}

int table_merge(struct table *t, const struct ban *b)
{
	int r;

	pthread_mutex_lock(&t->lock);
	r = merge(t, b);
	unlock(t);
	return r;
}

struct ban table_get(struct table *t, const struct target *target)
{
	struct ban b = { .target = *target };
	const struct entry *e;

	pthread_mutex_lock(&t->lock);
	e = entry_find(t, target);
	if (e != NULL)
		b = e->ban;
	unlock(t);
	return b;
}

static int64_t later_end(const struct entry *e, bool only_manual, int64_t until)
{
	return e != NULL && (e->ban.is_manual || !only_manual) && e->ban.until > until ? e->ban.until : until;
}

int64_t table_banned_until(struct table *t, const struct target *client, bool only_manual)
{
	struct target one = *client, all = { 0 };
	int64_t until = 0;

	pthread_mutex_lock(&t->lock);
	/* An IPv6 prefix such as ::/64 does not cover IPv4. */
	for (unsigned bits = network_is_ipv4(&client->network) ? 96 : 0; bits <= NETWORK_BITS; bits++) {
		if (t->bans_by_bits[bits] == 0)
			continue;
		one.network = all.network = network_prefix(&client->network, bits);
		until = later_end(entry_find(t, &one), only_manual, until);
		until = later_end(entry_find(t, &all), only_manual, until);
	}
	unlock(t);
	return until;
}

struct ban *table_list(struct table *t, struct mk_arena *a, size_t *n_out)
{
	struct ban *all;

	pthread_mutex_lock(&t->lock);
	all = mk_arena_alloc(a, (t->bans.count + 1) * sizeof *all);
	*n_out = 0;
	MK_MAP_EACH(n, &t->bans)
		all[(*n_out)++] = MK_CONTAINER(n, struct entry, item.node)->ban;
	unlock(t);
	return all;
}

void table_remove(struct table *t, const struct target *target)
{
	struct entry *e;

	pthread_mutex_lock(&t->lock);
	if ((e = entry_find(t, target)) != NULL)
		entry_remove(t, e);
	unlock(t);
}

void table_forget_failures(struct table *t, const struct target *name)
{
	pthread_mutex_lock(&t->lock);
	MK_LIST_EACH(n, &t->recent) {
		struct tally *tally = MK_CONTAINER(n, struct tally, link);
		struct name_count *count = name_find(tally, name);

		if (count != NULL)
			*count = tally->names[--tally->n];
		if (tally->n == 0)
			tally_remove(t, tally);
	}
	unlock(t);
}

struct expiry { struct table *table; int64_t now; };

static bool expire_entry(struct mk_map_node *n, void *arg)
{
	struct entry *e = MK_CONTAINER(n, struct entry, item.node);
	const struct expiry *x = arg;

	if (e->ban.until <= x->now - REMEMBER_MS) {
		entry_remove(x->table, e);
		x->table->has_dropped = true;
	}
	return true;
}

bool table_expire(struct table *t, int64_t now)
{
	bool has_dropped;

	pthread_mutex_lock(&t->lock);
	mk_map_each(&t->bans, expire_entry, &(struct expiry){ t, now });
	MK_LIST_EACH(n, &t->recent)
		if (MK_CONTAINER(n, struct tally, link)->until <= now)
			tally_remove(t, MK_CONTAINER(n, struct tally, link));
	has_dropped = t->has_dropped;
	t->has_dropped = false;
	unlock(t);
	return has_dropped;
}

struct table *table_new(void)
{
	struct table *t = mk_alloc(sizeof *t);

	pthread_mutex_init(&t->lock, NULL);
	mk_list_init(&t->automatic);
	mk_list_init(&t->recent);
	return t;
}

void table_free(struct table **t)
{
	table_expire(*t, INT64_MAX);
	mk_map_fini(&(*t)->bans);
	mk_map_fini(&(*t)->tallies);
	pthread_mutex_destroy(&(*t)->lock);
	mk_free(*t);
	*t = NULL;
}
