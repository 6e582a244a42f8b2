/*
 * meerkat/backend.h - how a storage backend is written
 *
 * A backend is a plugin (descriptor flag MK_PLUGIN_GLOBAL) whose descriptor's
 * .backend points to a struct mk_backend. The core checks every argument
 * against the declarations before it calls, so a backend only translates.
 * Functions are called on job threads, several at once, each with a
 * connection that the core pools (open/close); they block, with a deadline.
 * With MK_CAP_SHARED, a connection may be used by another thread in each call.
 * BACKENDS.md of the test kit is the guide, and meerkat-storage-suite tests this contract.
 */
#ifndef MK_BACKEND_H
#define MK_BACKEND_H

#include <meerkat/store.h>
#include <meerkat/conf.h>
#include <meerkat/reads.h>

MK_BEGIN_DECLS

enum mk_backend_cap {
	MK_CAP_SEARCH = 1,             /* MK_COL_SEARCH                         */
	MK_CAP_RANGE = 2,              /* tables with SORT columns; a server needs it */
	MK_CAP_DURABLE = 4,            /* survives the process                  */
	MK_CAP_SHARED = 8,             /* other nodes of a cluster see the same data */
	/*
	 * The backend has only those of the capabilities below that it lists. Without this flag
	 * it has TRANSACTIONS, CONDITIONS, UNIQUE, KEY_ORDER and DELETE_COUNT. The core gives a backend only
	 * tables whose needs (mk_table_needs) it meets.
	 */
	MK_CAP_EXPLICIT = 16,
	/* Each write and append is all or nothing, whatever its tables and partitions. */
	MK_CAP_TRANSACTIONS = 32,
	/* A write to tables with MK_NEED_BATCH is all or nothing. The core then passes only rows of one
	 * partition and one group (mk_table_group). They may have several conditions, and a row may occur
	 * twice; the last write to it counts. */
	MK_CAP_PARTITION_BATCH = 64,
	/* Conditions hold among concurrent writers on all nodes. The core passes conditions only for tables
	 * with MK_NEED_CONDITIONS or MK_NEED_HOME_CONDITIONS, but these get unconditional writes too. */
	MK_CAP_CONDITIONS = 128,
	/*
	 * Instead of CONDITIONS: the backend reads, compares and writes, which is right only without a
	 * concurrent writer. For tables with MK_NEED_HOME_CONDITIONS or MK_NEED_BATCH, the core then holds a
	 * lock for the owner, which all nodes respect, during each write, append and delete_range. It passes
	 * rows of one owner only.
	 */
	MK_CAP_SERIAL_CONDITIONS = 256,
	MK_CAP_UNIQUE = 512,           /* MK_COL_UNIQUE                         */
	/* scan returns partitions in key order. Otherwise: see mk_scan. The place of a partition must follow
	 * from its key, as with a hash, because the partition of `after` may have been deleted. */
	MK_CAP_KEY_ORDER = 1024,
	/* A single deletion returns NOTFOUND for a missing row, and delete_range and drop_domain count.
	 * Otherwise they may return OK and 0, and the core reads first if its caller wants to know. */
	MK_CAP_DELETE_COUNT = 2048,
	/*
	 * For last-write-wins databases. `expect` of each appended row says what the backend may do:
	 *   MK_NEW  leave an existing row; a read before the write is check enough. Write with the present
	 *           time, so that an import, a restore or a copy works after an erasure.
	 *   MK_ANY  write with the present time, without a check.
	 *   other   write with this time (microseconds since 1970, not in the future), without a check. All
	 *           other writes and deletions must get a later time, and a deletion must hide rows that come
	 *           later with an earlier time. A replay of the journal then revives nothing.
	 * Treating a row as MK_NEW is always allowed. Without this capability, expect is always MK_NEW.
	 */
	MK_CAP_APPEND_TIMES = 4096,
};

/* enum mk_need, with what is implied; all needs for a table that declares none. */
MK_API uint32_t mk_table_needs(const struct mk_table *t);
/* The name that t shares with the tables it is written with; NULL without MK_NEED_BATCH. Tables
 * of a group may be declared at different times. */
MK_API const char *mk_table_group(const struct mk_table *t);
/* mk_table.feature, or NULL. */
MK_API const char *mk_table_feature(const struct mk_table *t);

/* A status of write, add and append: nothing was written, because the database has reached its
 * size limit. Callers see RETRY and appended rows wait, but reads and deletions go on. */
#define MK_BACKEND_FULL ((enum mk_store_status)7)

/*
 * What the core has made sure of: the table was declared to this backend;
 * values have their column's type, keys have all their values, TEXT is UTF-8
 * without NUL, no value is above 16 MB; mk_range is whole, with a limit (for
 * delete_range and count 0 = none) and search in lower case, words separated
 * by single spaces. count ends at the limit. After RETRY or UNCERTAIN the core closes the connection
 * and opens another one, at growing intervals.
 *
 * Two tables of one name are versions of one table: the columns of the older
 * are the first columns of the newer. Both may be in use at once. A row is read with the columns of the
 * caller's version, and a put by the older version keeps the values of the newer columns.
 *
 * Every read sees all writes that have returned OK, on any connection. A value that the database can't hold
 * makes the call INVALID; log why. The core then repeats an append in parts, until only that row is lost.
 * The core counts and times all calls for each backend. Declare further metrics in the plugin's descriptor.
 */

/* Where a backend's files go unless its settings name another place
 * (server.data_dir), without a slash at its end. */
MK_API const char *mk_data_dir(void);

struct mk_backend_db;          /* the backend's own: one database           */
struct mk_backend_conn;        /* the backend's own: one connection         */
struct mk_row_filter;          /* meerkat/row_filter.h                      */

/* For mk_backend.dump. The row is borrowed. NULL is no row, and only lets the core cancel a long
 * call. False: stop, and return RETRY. */
typedef bool mk_dump_fn(void *arg, const struct mk_value *row);
/* What could not be read: pages with an unknown number of rows, and single rows. The layout never changes. */
struct mk_dump_damage { uint64_t pages, rows; };

struct mk_backend {
	uint32_t size, caps;
	/* One database from its settings (the plugin's schema); conf and tables
	 * (NULL-terminated) live as long as db. Creates and migrates the tables
	 * (each in a transaction). The stored and the declared version may differ by MK_COL_NULL columns at
	 * the end, whichever is newer. Other changes of columns are refused; name table and column in d.
	 * dry_run: only says in d which tables and columns would be added (db_out stays NULL). This process
	 * may have the database open meanwhile. i may be NULL.
	 * -MK_EAGAIN: it can't be reached, and may be later: the
	 * start waits for it (storage.start_wait) and calls again. Anything that
	 * a person has to mend first is another error. */
	int  (*db_open)(struct mk_inst *i, const void *conf,
	                const struct mk_table *const *tables, bool dry_run,
	                struct mk_diag *d, struct mk_backend_db **db_out);
	/* Tables that came later (a plugin started on a running server), or again.
	 * Any thread, while others use the rest. -MK_EINVAL after a line in d. */
	int  (*db_declare)(struct mk_backend_db *db, const struct mk_table *const *tables,
	                   struct mk_diag *d);
	void (*db_close)(struct mk_backend_db *db);
	int  (*conn_open)(struct mk_backend_db *db, struct mk_backend_conn **out);
	void (*conn_close)(struct mk_backend_conn *c);

	enum mk_store_status (*get)(struct mk_backend_conn *, const struct mk_table *,
		const struct mk_value *key, struct mk_arena *, struct mk_row *out);
	enum mk_store_status (*query)(struct mk_backend_conn *, const struct mk_table *,
		const struct mk_value *partition, const struct mk_range *,
		struct mk_arena *, struct mk_rows *out);
	enum mk_store_status (*count)(struct mk_backend_conn *, const struct mk_table *,
		const struct mk_value *partition, const struct mk_range *, uint64_t *out);
	/* Never called; leave it NULL. */
	enum mk_store_status (*take)(struct mk_backend_conn *, const struct mk_table *,
		const struct mk_value *partition, const struct mk_range *,
		struct mk_arena *, struct mk_rows *out);
	enum mk_store_status (*delete_range)(struct mk_backend_conn *,
		const struct mk_table *, const struct mk_value *partition,
		const struct mk_range *, uint64_t *out);
	/* With MK_CAP_EXPLICIT it may be NULL; the core then adds by get and a conditional write. It sets
	 * *out only if it returns OK. */
	enum mk_store_status (*add)(struct mk_backend_conn *, const struct mk_table *,
		const struct mk_value *key, uint32_t column, int64_t n, int64_t *out);
	/* put, delete and batches of them: one transaction. A single delete of
	 * what isn't there is NOTFOUND.
	 * Without MK_CAP_TRANSACTIONS, several writes to a table that lacks MK_NEED_BATCH are all to that
	 * table, unconditional, and to different rows of any partitions. They may be made in any order;
	 * UNCERTAIN or INVALID may leave some of them made. */
	enum mk_store_status (*write)(struct mk_backend_conn *, const struct mk_write *,
		uint32_t n, uint32_t *failed_out);
	/* Write-behind: rows (MK_WRITE_PUT) of several partitions and tables, one
	 * transaction; a key, or a UNIQUE value, that is there already is left as
	 * it is. Without MK_CAP_TRANSACTIONS they may be written in any order, and UNCERTAIN or INVALID may
	 * leave some of them written. Of two rows with one key in a call, the first counts. */
	enum mk_store_status (*append)(struct mk_backend_conn *, const struct mk_write *,
		uint32_t n);
	enum mk_store_status (*scan)(struct mk_backend_conn *, const struct mk_table *,
		struct mk_str domain, const struct mk_value *after, uint32_t limit,
		struct mk_arena *, struct mk_rows *out);
	enum mk_store_status (*drop_domain)(struct mk_backend_conn *,
		const struct mk_table *, struct mk_str domain, uint64_t *out);
	/* For health checks; RETRY if the backend is away. */
	enum mk_store_status (*ping)(struct mk_backend_conn *);
	/* May be NULL: the core calls get for each. n whole keys; v NULL
	 * in the row of one that isn't there. */
	enum mk_store_status (*get_many)(struct mk_backend_conn *, const struct mk_table *,
		const struct mk_value *const *keys, uint32_t n, struct mk_arena *,
		struct mk_row *out);
	/* May be NULL: the core then walks with scan and delete_range. A
	 * step as of mk_expire, on a TIME table; e has the core's size, and after
	 * comes to lie in the arena. */
	enum mk_store_status (*expire)(struct mk_backend_conn *, const struct mk_table *,
		struct mk_expiry *e, struct mk_arena *);
	/*
	 * For backups; both or neither. From snapshot_begin (if it answers OK) to
	 * snapshot_end, scan on this connection shows all tables as they were at one moment,
	 * whatever others write meanwhile. Nothing but scan is called on it, for hours if
	 * there is much to read; nobody else may have to wait for it.
	 */
	enum mk_store_status (*snapshot_begin)(struct mk_backend_conn *);
	void (*snapshot_end)(struct mk_backend_conn *);
	/* May be NULL: calls fn with the name of each table that the database has,
	 * also of those that nobody declared. */
	enum mk_store_status (*tables)(struct mk_backend_conn *, void (*fn)(void *arg, const char *name),
		void *arg);
	/* May be NULL: runs n reads in their order, in one round trip, and fills in their
	 * results, which are zeroed. Each has a whole range. A row that is not there is no failure. */
	enum mk_store_status (*read_many)(struct mk_backend_conn *, struct mk_read *reads, uint32_t n,
		struct mk_arena *);
	/* May be NULL. Why this backend, with these settings, can't hold t although it has the
	 * capabilities: a static text that follows "because", such as "it holds only search indexes". NULL:
	 * it can. Called before db_open and by `meerkatd --check`, so it must not contact the database. */
	const char *(*refuses)(const void *conf, const struct mk_table *t);
	/* May be NULL. For a database with a size limit: the bytes in use as last seen, and the
	 * limit (0: none). Any thread; it must not block. The core exports both as metrics and warns from 80
	 * %. */
	void (*usage)(struct mk_backend_db *db, uint64_t *bytes_out, uint64_t *limit_out);
	/* For a database that limits the size of a partition: how many bytes of values plugins
	 * should let one have (mk_partition_bytes). Leave room for rows that can't be refused. 0: any. */
	uint64_t partition_bytes;
	/* May be NULL. A backup calls it in place of scan, once for each table of a snapshot. It
	 * passes all rows to fn, in any order, and goes on behind damage. Of rows with one key, the first
	 * counts. A failure that may pass is no damage, but RETRY. */
	enum mk_store_status (*dump)(struct mk_backend_conn *, const struct mk_table *, mk_dump_fn *fn,
		void *arg, struct mk_dump_damage *out);
	/* May be NULL. For `storage add-checksums`, in a job while others use the database.
	 * 1: they were added; 0: it has them; -MK_E... after a line in d. */
	int  (*add_checksums)(struct mk_backend_db *db, struct mk_diag *d);
	/* May be NULL. As scan, and in its order, but only the rows that the filter selects. It
	 * creates an index for that if there is none. NOTFOUND: it could not, and the core uses scan. */
	enum mk_store_status (*scan_where)(struct mk_backend_conn *, const struct mk_table *,
		struct mk_str domain, const struct mk_row_filter *, const struct mk_value *after,
		uint32_t limit, struct mk_arena *, struct mk_rows *out);
};

MK_END_DECLS
#endif
