/*
 * account/record_cache.c - see record_cache.h
 */
#include "account/record_cache.h"

#include <pthread.h>

#include "store/batched.h"
#include "base/ban.h"

struct entry {
	struct mk_map_node node;
	struct mk_name_hash name;
	struct mk_generations generations;
	bool is_stale;                 /* it only says that storage has to be read */
};

static bool has_name(const struct mk_map_node *n, const void *name, size_t name_n)
{
	return memcmp(&MK_CONTAINER(n, const struct entry, node)->name, name, name_n) == 0;
}

static struct {
	pthread_mutex_t lock;
	struct mk_map entries;
	uint64_t version;              /* grows when a record is forgotten      */
	uint64_t clears;
	bool is_complete, is_scanning, is_too_small;
} cache = { .lock = PTHREAD_MUTEX_INITIALIZER, .entries.eq = has_name };

struct mk_name_hash mk_name_hash(struct mk_str bare)
{
	struct mk_name_hash name;
	uint8_t hash[32];

	mk_hash_digest(MK_SHA256, bare.p, bare.n, hash);
	memcpy(name.bytes, hash, sizeof name.bytes);
	return name;
}

static struct entry *find(const struct mk_map *m, struct mk_name_hash name)
{
	struct mk_map_node *n = mk_map_find(m, mk_hash_bytes(&name, sizeof name), &name, sizeof name);

	return n != NULL ? MK_CONTAINER(n, struct entry, node) : NULL;
}

static struct entry *find_or_add(struct mk_map *m, struct mk_name_hash name)
{
	struct entry *e = find(m, name);

	if (e == NULL) {
		e = mk_alloc(sizeof *e);
		e->name = name;
		mk_map_insert(m, &e->node, mk_hash_bytes(&name, sizeof name));
	}
	return e;
}

/* Workers take the lock too, so a large map is freed outside it. */
static void free_entries(struct mk_map *m)
{
	MK_MAP_EACH(n, m)
		mk_free(MK_CONTAINER(n, struct entry, node));
	mk_map_fini(m);
}

/* Under the lock. Returns the former entries. */
static struct mk_map clear(void)
{
	struct mk_map former = cache.entries;

	mk_map_init(&cache.entries, has_name);
	cache.is_complete = false;
	cache.clears++;
	return former;
}

bool mk_record_cache_get(struct mk_name_hash name, struct mk_generations *out, uint64_t *version_out)
{
	pthread_mutex_lock(&cache.lock);
	const struct entry *e = find(&cache.entries, name);
	bool is_known = e != NULL ? !e->is_stale : cache.is_complete;

	*out = e != NULL ? e->generations : (struct mk_generations){ { 0 } };
	*version_out = cache.version;
	pthread_mutex_unlock(&cache.lock);
	return is_known;
}

void mk_record_cache_put(struct mk_name_hash name, const struct mk_generations *g, uint64_t version)
{
	struct mk_map former = { 0 };

	pthread_mutex_lock(&cache.lock);
	if (cache.entries.count >= MK_RECORDS_MAX)
		former = clear();
	if (version == cache.version) {
		struct entry *e = find_or_add(&cache.entries, name);

		e->generations = *g;
		e->is_stale = false;
	}
	pthread_mutex_unlock(&cache.lock);
	free_entries(&former);
}

void mk_record_cache_forget(const struct mk_name_hash *name)
{
	struct mk_map former = { 0 };

	mk_batched_reads_forget();
	pthread_mutex_lock(&cache.lock);
	cache.version++;
	if (name == NULL || cache.entries.count >= MK_RECORDS_MAX)
		former = clear();
	else
		find_or_add(&cache.entries, *name)->is_stale = true;
	pthread_mutex_unlock(&cache.lock);
	free_entries(&former);
}

void mk_record_forget(const struct mk_jid *account)
{
	mk_record_cache_forget(account != NULL ? (struct mk_name_hash[]){ mk_name_hash(mk_jid_bare(account)) }
		: NULL);
}

bool mk_record_scan_begin(struct mk_record_scan *s)
{
	pthread_mutex_lock(&cache.lock);
	bool begins = !cache.is_complete && !cache.is_scanning && !cache.is_too_small;

	cache.is_scanning |= begins;
	s->clears = cache.clears;
	pthread_mutex_unlock(&cache.lock);
	mk_map_init(&s->found, has_name);
	return begins;
}

int mk_record_scan_add(struct mk_record_scan *s, struct mk_name_hash name, enum mk_record_change change,
	int64_t generation)
{
	find_or_add(&s->found, name)->generations.of[change] = generation;
	/* Without room for later changes, one scan would follow another. */
	return s->found.count <= MK_RECORDS_MAX / 5 * 4 ? 0 : -MK_ELIMIT;
}

void mk_record_scan_end(struct mk_record_scan *s, int result)
{
	struct mk_map unused = s->found;

	pthread_mutex_lock(&cache.lock);
	cache.is_scanning = false;
	cache.is_too_small = result == -MK_ELIMIT;
	if (result == 0 && s->clears == cache.clears) {
		/* An entry of the cache may tell of a change that the scan has missed. */
		MK_MAP_EACH(n, &cache.entries) {
			const struct entry *newer = MK_CONTAINER(n, const struct entry, node);
			struct entry *e = find_or_add(&s->found, newer->name);

			e->generations = newer->generations;
			e->is_stale = newer->is_stale;
		}
		unused = cache.entries;
		cache.entries = s->found;
		cache.is_complete = true;
	}
	pthread_mutex_unlock(&cache.lock);
	free_entries(&unused);
}
