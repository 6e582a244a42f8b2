/*
 * meerkat/cache.h - a cache that is bounded in bytes and by age, with invalidation across nodes
 * (since 1.60)
 *
 * A cache belongs to an instance, which names it in each call, and ends with it. When it is full, the
 * least recently used entries go. It has no timer: expired entries go when others are put.
 * A plugin that runs on several host types has a cache on each, and mk_cache_forget reaches only the
 * one of i's type. So keep what belongs to an account in the instance of the account's host type.
 *
 *	// start()
 *	mk_cache_add(i, &(struct mk_cache_spec){ .size = sizeof(struct mk_cache_spec), .name = "prefs",
 *		.max_bytes = 1 << 20, .max_age_ms = 60000, .free = mk_free });
 *	// a worker
 *	if (!mk_cache_get(i, "prefs", key, &value)) {
 *		ticket = mk_cache_ticket(i, "prefs", key);
 *		... a job reads the row; then, on this worker again:
 *		if (!mk_cache_put(i, "prefs", key, value, bytes, ticket))
 *			mk_free(value);
 *	}
 *	// after the row was written
 *	mk_cache_forget(i, "prefs", key);
 *
 * Metrics, with the labels plugin, cache and type: meerkat_cache_hits_total, _misses_total,
 * _evictions_total, _bytes and _entries.
 */
#ifndef MK_CACHE_H
#define MK_CACHE_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

enum mk_cache_flags {
	/* One cache behind a lock, which any thread may use. Without this flag each worker has a cache of
	 * its own, with the full limits: use that for what belongs to an address, as it has one worker. */
	MK_CACHE_SHARED = 1,
	/* Forgetting any key empties the cache: for writers that do not know which keys they affect. */
	MK_CACHE_FORGET_ALL = 2,
	/* Expired entries stay until the cache is full, for mk_cache_get_stale. */
	MK_CACHE_KEEP_STALE = 4,
	/*
	 * Since 1.62; not with SHARED or FORGET_ALL. Keys are bare addresses, and an entry is used only on
	 * the home worker of its address. mk_cache_forget then tells at most three nodes instead of all, and
	 * only those run `forgotten`. mk_cache_put refuses an entry that this node would not hear about.
	 */
	MK_CACHE_AT_HOME = 8,
};

struct mk_cache_spec {
	uint32_t size, flags;
	const char *name;              /* not copied; also the name for mk_cluster_forget */
	size_t max_bytes;              /* of keys, values and bookkeeping       */
	size_t max_entries;            /* 0: only max_bytes limits them         */
	int64_t max_age_ms;            /* since the entry was put; 0: no limit  */
	/* These two may be NULL. They never get a NULL value, run on any thread, possibly after stop(),
	 * and must not call the cache. */
	void (*free)(void *value);
	/* Makes what mk_cache_get gives out: a copy or a reference, which the caller releases. A shared
	 * cache needs it if it has free. */
	void *(*copy)(void *value);
	/* May be NULL. Runs on each worker of each node after the cache forgot a key (n 0: all keys), for
	 * what the plugin keeps elsewhere, such as in slots. */
	void (*forgotten)(struct mk_inst *i, struct mk_str key);
};

/* From start(). spec is copied. -MK_EINVAL: it is incomplete or has an unknown flag; -MK_EEXIST: i has a
 * cache, or a handler of cluster messages, with that name. */
MK_API int mk_cache_add(struct mk_inst *i, const struct mk_cache_spec *spec);
/* New limits, as after a reload. They apply from the next mk_cache_put. Any thread. */
MK_API void mk_cache_resize(struct mk_inst *i, const char *name, size_t max_bytes, size_t max_entries);

/*
 * Whether the key is cached. *value_out is NULL for a negative entry. Without spec.copy it is borrowed,
 * until this worker puts, removes or forgets any key, or returns to its event loop. Workers; any thread
 * if shared.
 */
MK_API bool mk_cache_get(const struct mk_inst *i, const char *name, struct mk_str key, void **value_out);
/* The same, but it also finds an entry that has expired: for when storage does not answer. */
MK_API bool mk_cache_get_stale(const struct mk_inst *i, const char *name, struct mk_str key,
	void **value_out);
/* Take it before reading the value from storage. It changes when the key is forgotten or removed, and
 * now and then with another key. Any thread. */
MK_API uint64_t mk_cache_ticket(const struct mk_inst *i, const char *name, struct mk_str key);
/*
 * Adds or replaces an entry, and copies the key. value NULL is a negative entry: "storage has none".
 * bytes is about how much memory the value holds. true: the cache owns the value now. false: the caller
 * still does, because the ticket has changed, so that the value may be out of date, or because the entry
 * is larger than the cache. Threads as for mk_cache_get.
 */
MK_API bool mk_cache_put(struct mk_inst *i, const char *name, struct mk_str key, void *value,
	size_t bytes, uint64_t ticket);
/* The same for an entry that expires after age_ms, or after max_age_ms if that is less. */
MK_API bool mk_cache_put_for(struct mk_inst *i, const char *name, struct mk_str key, void *value,
	size_t bytes, uint64_t ticket, int64_t age_ms);
/* The memory that an arena holds: the bytes of a value that lives in one. */
MK_API size_t mk_arena_bytes(const struct mk_arena *a);

/* Removes a key (n 0: all keys) from the shared cache, or this worker's, and tells nobody else. Threads as
 * for mk_cache_get. */
MK_API void mk_cache_remove(struct mk_inst *i, const char *name, struct mk_str key);
/*
 * Storage has changed, and the new row can be read: all workers of all nodes forget the key (n 0: all
 * keys). A shared cache here, or the calling worker's, has forgotten it on return; the others follow
 * soon. A node that may have missed such messages empties its caches. Any thread.
 */
MK_API void mk_cache_forget(struct mk_inst *i, const char *name, struct mk_str key);

MK_END_DECLS
#endif
