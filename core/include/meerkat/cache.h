/*
 * meerkat/cache.h - copies of stored rows in memory, which writes invalidate on all nodes
 *
 * There are two kinds. mk_cache_add keeps what was used lately, within limits. mk_table_cache_add, further
 * down, keeps whole tables on each node. Both name their tables, and then follow every write, whoever makes
 * it: the plugin, another node, an import, an erasure or a move.
 *
 * A cache belongs to an instance, which names it in each call, and ends with it. When it is full, the
 * least recently used entries go. It has no timer: expired entries go when others are put.
 * A plugin that runs on several host types has a cache on each, and mk_cache_forget reaches only the
 * one of i's type. So keep what belongs to an account in the instance of the account's host type.
 *
 *	// start()
 *	mk_cache_add(i, &(struct mk_cache_spec){ .size = sizeof(struct mk_cache_spec), .name = "prefs",
 *		.max_bytes = 1 << 20, .max_age_ms = 60000, .free = mk_free, .tables = tables });
 *	// a worker
 *	if (!mk_cache_get(i, "prefs", key, &value)) {
 *		ticket = mk_cache_ticket(i, "prefs", key);
 *		... a job reads the row; then, on this worker again:
 *		if (!mk_cache_put(i, "prefs", key, value, bytes, ticket))
 *			mk_free(value);
 *	}
 *
 * Metrics, with the labels plugin, cache and type: meerkat_cache_hits_total, _misses_total,
 * _evictions_total, _bytes and _entries. Both kinds have meerkat_cache_invalidations_total for each table.
 */
#ifndef MK_CACHE_H
#define MK_CACHE_H

#include <meerkat/store.h>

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
	 * Not with SHARED or FORGET_ALL. Keys are bare addresses, and an entry is used only on
	 * the home worker of its address. mk_cache_forget then tells at most three nodes instead of all, and
	 * only those run `forgotten`. mk_cache_put refuses an entry that this node would not hear about.
	 */
	MK_CACHE_AT_HOME = 8,
	/* Rows of mk_append invalidate nothing, because the plugin does that when it queues them. */
	MK_CACHE_IGNORE_APPENDS = 16,
	/*
	 * With AT_HOME: a node also keeps entries of an account that is logging in there and has
	 * no session yet. Its previous home may still be writing then, so each change must cause
	 * mk_cache_forget; mk_cache_remove is not enough.
	 */
	MK_CACHE_DURING_LOGIN = 32,
	/*
	 * Not with SHARED or FORGET_ALL. Keys are bare addresses, and only the worker of an
	 * address forgets it and runs `forgotten`, so a write wakes no other. AT_HOME without `forgotten`
	 * implies this.
	 */
	MK_CACHE_HOME_WORKER = 64,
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

	/*
	 * The rest may be NULL. After a write to one of these tables, also an uncertain
	 * one, the core calls mk_cache_forget for the row's owner. On the writer's node that takes effect
	 * before its job's completion runs. The first two key columns name the owner: the domain, and a local
	 * part or a whole bare address. With FORGET_ALL any table will do. At most 8; ends with NULL.
	 */
	const struct mk_table *const *tables;
	/*
	 * For a copy in a slot, in which case max_bytes may be 0. Runs at the home worker of an open entity
	 * whose address was forgotten. When all keys are, it runs for each open entity, with is_named false.
	 */
	void (*entity_forgotten)(struct mk_inst *i, struct mk_entity *e, bool is_named);
	/* If older versions of the plugin send a message of version 1 `about` the address in order to
	 * invalidate it: that message's name. The cache then sends and handles it. */
	const char *message;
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

/*
 * Around writes after which the caller updates all copies itself, or that change nothing in them.
 * While this is on, only an uncertain write invalidates. Turn it off right after the write.
 */
MK_API void mk_cache_bypass(struct mk_store *st, bool is_on);

/* ---- whole tables ------------------------------------------------------------------------- */

/*
 * For rows that a worker needs without a job. All instances of a plugin on a node share one copy. It is read
 * when the first one starts, after an upgrade, and when the node may have missed writes. After a write, only
 * its key is read again: before the write returns, and soon on other nodes. If that fails, the write is
 * UNCERTAIN. Failed reads are repeated, and the older rows stay meanwhile.
 *
 * A key is the first key_columns values of a row, which are TEXT, joined by "/". Two of an OWNED table are
 * "USER@DOMAIN". A key with fewer values stands for all rows that begin with them, and "" for all rows.
 */
struct mk_table_cache;
enum mk_table_cache_flags {
	/* For a large table. Neither a start nor a writer waits for it, and its first use starts the read. */
	MK_TABLE_CACHE_LAZY = 1,
	MK_TABLE_CACHE_REQUIRED = 2,   /* mk_table_cache_add fails if the first read does */
	MK_TABLE_CACHE_KEYS_ONLY = 4,  /* it knows only which keys have rows    */
};
struct mk_table_cache_spec {
	uint32_t size, flags;
	const char *name;              /* also the name for mk_cluster_forget   */
	const struct mk_table *const *tables;          /* at most 8; ends with NULL */
	uint32_t key_columns;
	/*
	 * NULL: the core keeps the rows, and charges them to the memory budget. That needs a single table,
	 * and one or two key_columns that are its partition or its whole key.
	 *
	 * Otherwise this reads the rows of a key into the plugin's own structure, and returns 0 or an error.
	 * It never runs twice at once, and may call mk_store_job_end. i is any of the instances. Unless the
	 * cache is LAZY, it also runs inside writes, so writers must not hold its locks.
	 */
	int (*load)(struct mk_inst *i, struct mk_store *st, const char *key);
	/* Without load; may be NULL. A read after the first has found rows of a key that had none. In a
	 * job. */
	void (*added)(const char *key);
};

/* From start(). spec must be static. *out is the same for all instances, and stays valid. Errors as for
 * mk_cache_add. */
MK_API int mk_table_cache_add(struct mk_inst *i, const struct mk_table_cache_spec *spec,
	struct mk_table_cache **out);
/* row is borrowed, and a NUL follows each text. It runs under a lock, so it must not block or use the
 * cache. */
typedef void mk_cached_row_fn(void *arg, const struct mk_value *row);
/*
 * Calls fn, which may be NULL, for the last known rows of a whole key (n 0: of all keys), in no order.
 * Returns 1, or 0 if the core keeps none. -MK_EAGAIN: storage may have other rows, which are not read yet.
 * Any thread.
 */
MK_API int mk_table_cache_get(struct mk_table_cache *c, struct mk_str key, mk_cached_row_fn *fn, void *arg);
/* Reads a key again on this node, and returns 0 or the read's error. With st NULL, any thread may call it,
 * and the read follows soon. */
MK_API int mk_table_cache_refresh(struct mk_table_cache *c, struct mk_store *st, struct mk_str key);

MK_END_DECLS
#endif
