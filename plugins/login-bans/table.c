/*
 * login-bans/table.c - this node's bans and recent failures, in bounded memory
 */
#include "table.h"

#include <meerkat/map.h>
#include <pthread.h>

struct entry {
	struct mk_map_item item;
	struct mk_list link;           /* table.automatic or .shared, if any    */
	struct ban ban;
};

/* The recent failures of one name at one network. A tally would not do, since other names can fill it. */
struct count_key { uint8_t hash[sizeof(uint64_t)]; struct network network; };
struct count {
	struct mk_map_item item;
	struct mk_list link;           /* table.recent_counts                   */
	struct count_key key;
	int64_t until;
	uint32_t failures, in_all;
};

struct failed_name { uint64_t hash; int64_t until; };

/* The names that have recently failed at one network. */
struct tally {
	struct mk_map_item item;
	struct mk_list link;           /* table.recent                          */
	struct network network;
	int64_t until;
	uint32_t n;
	struct failed_name *names;
};

struct table {
	pthread_mutex_t lock;
	_Atomic bool is_used;
	bool has_dropped;
	struct mk_map bans, tallies, counts;
	struct mk_list automatic, shared, recent, recent_counts;       /* oldest first */
	uint32_t manual, shared_count, bans_by_bits[NETWORK_BITS + 1];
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
	t->is_used = t->bans.count != t->shared_count || t->tallies.count != 0 || t->counts.count != 0;
	pthread_mutex_unlock(&t->lock);
}

bool table_is_empty(const struct table *t) { return !t->is_used; }

/* ---- failures --------------------------------------------------------------------------- */

static uint64_t name_hash(const struct target *target) { return mk_hash_str(mk_strz(target->name)); }

static struct count_key count_key(const struct network *network, uint64_t hash)
{
	struct count_key key = { .network = *network };

	memcpy(key.hash, &hash, sizeof hash);
	return key;
}

static struct count *count_find(const struct table *t, const struct network *network, uint64_t hash)
{
	const struct count_key key = count_key(network, hash);
	const struct mk_str bytes = { (const char *)&key, sizeof key };

	return MK_MAP_GET(&t->counts, bytes, struct count, item);
}

/* c may be NULL. */
static void count_remove(struct table *t, struct count *c)
{
	if (c == NULL)
		return;
	mk_map_remove(&t->counts, &c->item.node);
	mk_list_remove(&c->link);
	mk_free(c);
}

static struct count *count_touch(struct table *t, const struct target *target)
{
	struct count *c = count_find(t, &target->network, name_hash(target));

	if (c == NULL) {
		c = mk_alloc(sizeof *c);
		c->key = count_key(&target->network, name_hash(target));
		mk_map_add(&t->counts, &c->item, (struct mk_str){ (const char *)&c->key, sizeof c->key });
	}
	mk_list_remove(&c->link);
	if (t->counts.count > MAX_NETWORKS)
		count_remove(t, MK_CONTAINER(t->recent_counts.next, struct count, link));
	mk_list_push(&t->recent_counts, &c->link);
	return c;
}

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

static struct failed_name *name_find(const struct tally *tally, const struct target *target)
{
	uint64_t hash = name_hash(target);

	for (uint32_t k = 0; tally != NULL && k < tally->n; k++)
		if (tally->names[k].hash == hash)
			return &tally->names[k];
	return NULL;
}

struct failures table_add_failure(struct table *t, const struct target *target, int64_t now, int64_t window)
{
	struct failures result;
	struct failed_name *name;
	struct tally *tally;
	struct count *count;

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
		tally->names[tally->n - 1] = (struct failed_name){ name_hash(target), now + window };
	}
	count = count_touch(t, target);
	if (count->until <= now) {
		count->until = now + window;
		count->failures = count->in_all = 0;
	}
	result = (struct failures){ ++count->failures, ++count->in_all, tally->n };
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
	struct failed_name *name;
	struct tally *tally;
	struct count *count;
	bool had_some;

	pthread_mutex_lock(&t->lock);
	tally = tally_find(t, target);
	name = name_find(tally, target);
	if (name != NULL)
		*name = tally->names[--tally->n];
	count = count_find(t, &target->network, name_hash(target));
	had_some = name != NULL || (count != NULL && count->failures != 0);
	if (count != NULL)
		count->failures = 0;
	unlock(t);
	return had_some;
}

/* A banned name still counts as one of its network's names. */
static void restart_count(struct table *t, const struct target *target)
{
	struct tally *tally = tally_find(t, target);

	count_remove(t, count_find(t, &target->network, name_hash(target)));
	if (tally == NULL || target->name[0] != '\0')
		return;
	for (uint32_t k = 0; k < tally->n; k++)
		count_remove(t, count_find(t, &target->network, tally->names[k].hash));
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
	t->shared_count -= ban_marks_shared(&e->ban);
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
	const bool lacks_room = ban_marks_shared(b) && t->shared_count >= MAX_SHARED;
	if (e == NULL && (lacks_room || t->bans.count >= MAX_BANS)) {
		e = MK_CONTAINER((lacks_room ? &t->shared : &t->automatic)->next, struct entry, link);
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
		mk_list_push(ban_marks_shared(b) ? &t->shared : &t->automatic, &e->link);
	t->shared_count += ban_marks_shared(b);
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
	const uint64_t hash = name_hash(name);

	pthread_mutex_lock(&t->lock);
	MK_LIST_EACH(n, &t->recent_counts)
		if (memcmp(MK_CONTAINER(n, struct count, link)->key.hash, &hash, sizeof hash) == 0)
			count_remove(t, MK_CONTAINER(n, struct count, link));
	MK_LIST_EACH(n, &t->recent) {
		struct tally *tally = MK_CONTAINER(n, struct tally, link);
		struct failed_name *failed = name_find(tally, name);

		if (failed != NULL)
			*failed = tally->names[--tally->n];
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

	if (ban_is_forgotten(&e->ban, x->now)) {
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
	MK_LIST_EACH(n, &t->recent_counts)
		if (MK_CONTAINER(n, struct count, link)->until <= now)
			count_remove(t, MK_CONTAINER(n, struct count, link));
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
	mk_list_init(&t->shared);
	mk_list_init(&t->recent);
	mk_list_init(&t->recent_counts);
	return t;
}

void table_free(struct table **t)
{
	table_expire(*t, INT64_MAX);
	mk_map_fini(&(*t)->bans);
	mk_map_fini(&(*t)->tallies);
	mk_map_fini(&(*t)->counts);
	pthread_mutex_destroy(&(*t)->lock);
	mk_free(*t);
	*t = NULL;
}
