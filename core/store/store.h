/*
 * store/store.h - backends, pools, and what a job holds
 *
 * A configured backend is a database (backend.h), a bounded pool of job
 * threads, and a breaker. A table belongs to one of them by configuration.
 * struct mk_store is a job thread's: it reaches every backend, a database
 * server through shared connections (conns.c), others by a connection of its
 * own that is opened when first needed.
 */
#ifndef MK_STORE_STORE_H
#define MK_STORE_STORE_H

#include <meerkat/store.h>
#include <meerkat/backend.h>
#include "loop/job.h"
#include "conf/config.h"

struct mk_store_set;                   /* all backends of the process       */
struct mk_store_backend_conf {
	const char *name;              /* configured name                       */
	const struct mk_backend *backend;
	struct mk_inst *inst;
	const void *conf;
	unsigned threads;
	unsigned connections;          /* at most; 0: threads + 2               */
	int64_t idle_ms;               /* until a surplus connection is closed  */
};

/* Whether each table has a backend that can keep it. Opens no database, so an instance may be
 * NULL. Main thread, while no storage is open. */
int  mk_stores_check(const struct mk_config *c, const struct mk_store_backend_conf *b, size_t n,
	const struct mk_table *const *tables, struct mk_diag *d);
/*
 * Opens backends, maps tables (mapping.h), checks what tables need against capabilities.
 * Main thread; tables NULL-terminated, may be extended by mk_stores_declare.
 * -MK_EAGAIN: nothing is wrong but that a backend can't be reached now; like
 * after every failure nothing is open, and it may be called again.
 */
int  mk_stores_open(const struct mk_config *c, const struct mk_store_backend_conf *b,
	size_t n, const struct mk_table *const *tables, bool dry_run, struct mk_diag *d);
int  mk_stores_declare(const struct mk_table *const *tables, struct mk_diag *d);
void mk_stores_close(void);
/* The pool in which handlers of a plugin with these tables run (tables may be
 * NULL: the default backend's). For password hashing and the like: mk_cpu_pool. */
struct mk_pool *mk_store_pool(const struct mk_table *const *tables);
struct mk_pool *mk_cpu_pool(void);
/* A pool of somebody's own, whose jobs have storage too; to be freed (mk_pool_free)
 * before mk_stores_close. Main thread. */
struct mk_pool *mk_store_pool_new(const char *name, unsigned threads);
/* For a job of any pool: thread_data of mk_job.run is a struct mk_store *.
 * Call mk_store_job_end at the end of each job. */
/* The first session of an account is being bound (mk_read_at_login). Any thread. */
void mk_login_reads_begin(const struct mk_jid *account);
/* Another node may have changed the rows of this account, or with NULL of any. Any thread. */
void mk_login_reads_forget(const struct mk_jid *account);
/* A store for the main thread and tests (blocks). Free it before
 * mk_stores_close. */
struct mk_store *mk_store_new(void);
void mk_store_free(struct mk_store **st);
/* Calls wait while the node is paused (meerkat/lease.h), except those with the store that gets the lease. */
void mk_store_ignore_pause(struct mk_store *st);
/* The lease is kept in this table. Its backend reserves a connection for that. */
void mk_store_set_lease_table(const struct mk_table *t);
/* From that time on, all other calls to that backend fail, as another node may own its rows. Any thread. */
void mk_store_use_until(mk_usec end);

/*
 * Write-behind takes every row, so that no chain fails in its middle. When as many wait as
 * storage.append_queue says, or as much memory as storage.append_memory says, streams are not
 * read from until there is room again. What is over the limit is what chains under way append.
 * Any thread.
 */
bool mk_append_full(void);
/* Whether to ask mk_append_has_room: half of the memory is in use, or all of the rows. */
bool mk_append_is_crowded(void);
/* Whether who sent a stanza of so many bytes may go on. As memory runs short, senders of large
 * stanzas wait first, so that one who floods does not stop all others. */
bool mk_append_has_room(size_t bytes);
/* How far write-behind had got at some moment, and whether all rows of then are written or deferred now.
 * A node of a cluster defers none. */
#define MK_BACKENDS_SEEN 8
struct mk_append_point { uint64_t last[MK_BACKENDS_SEEN]; };
void mk_append_point(struct mk_append_point *out);
bool mk_append_is_past(const struct mk_append_point *p);
/* The same, but none of those rows is deferred or postponed. */
bool mk_append_is_stored(const struct mk_append_point *p);
/* What is queued now is written without waiting for more. Any thread. */
void mk_append_hurry(void);
/* A plugin's marks end with it, so every later mk_append_wait also waits for the rows that are queued now.
 * They are written at once, because a replay without the plugin could not make them again. */
void mk_append_plugin_stopped(void);
/* The backlog is what is queued and not deferred: the rows that a reader of any partition may wait for. */
void mk_append_backlog(int64_t *rows_out, int64_t *bytes_out);
/* mk_append_hurry, but rows that may be deferred are. */
void mk_append_hurry_backlog(void);
/* Queued for all backends: memory. */
int64_t mk_append_queued_bytes(void);

/* ---- over the declarations: administration --------------------------------- */

/* fn gets each row of tables owned by user (secret ones left out), which lives
 * until fn returns; non-zero from fn ends it and is returned. -MK_EIO; -MK_EAGAIN: rows
 * wait to be written, and storage does not accept them. */
int mk_store_export(struct mk_store *st, const struct mk_jid *user,
	int (*fn)(void *arg, const struct mk_table *t, const struct mk_row *row), void *arg);
int mk_store_erase_user(struct mk_store *st, const struct mk_jid *user, uint64_t *rows_out);
/* The same for an account that stays: it leaves the tables with MK_TRAIT_SURVIVES_ERASE. */
int mk_store_erase_data(struct mk_store *st, const struct mk_jid *user, uint64_t *rows_out);
/* Calls fn for each domain that has rows in t; what fn reads lasts until it returns. 0, or the first error
 * (fn's or -MK_EIO); after one of fn's the other domains still follow. */
int mk_store_each_domain(struct mk_store *st, const struct mk_table *t,
	int (*fn)(void *arg, struct mk_store *st, struct mk_str domain), void *arg);
/* Calls fn for each row of all domains, until it returns an error. Only one page is in memory at a time. */
int  mk_store_each_row(struct mk_store *st, const struct mk_table *t,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_row *row), void *arg);
/* What the declaration says of a column, or what follows from it; use 0: nothing. Any thread. */
struct mk_address mk_table_address(const struct mk_table *t, uint32_t column);
/* 1 if any table has a row of the domain, 0, or -MK_EIO. */
int mk_store_has_domain(struct mk_store *st, struct mk_str domain);
int mk_store_drop_domain(struct mk_store *st, struct mk_str domain, uint64_t *rows_out);
/* Rows of one table (insert or replace) whatever their partitions, n <= 10000,
 * in one transaction if the backend has transactions. 0 or -MK_EIO. */
int mk_store_put_rows(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *const *rows, uint32_t n);
/* Runs mk_backend.add_checksums of each backend that has it, until one fails. In a job. */
int mk_stores_add_checksums(void (*done)(void *arg, const char *backend, bool is_added), void *arg,
	struct mk_diag *d);
/* Calls fn for each table that a backend (NULL: any) has and nobody declares, as its plugin is
 * not loaded. See also inactive.h. On a thread that may block. */
void mk_stores_forgotten(const char *backend, void (*fn)(void *arg, const char *table), void *arg);
/* The name of the backend that keeps t; NULL if t is not in use. Any thread. */
const char *mk_table_backend_name(const struct mk_table *t);
/* What opening would create or migrate, as lines in d. */
int mk_store_plan(struct mk_diag *d);
void mk_stores_each(void (*fn)(void *arg, const char *name, const char *plugin,
	bool healthy, unsigned queued, unsigned threads), void *arg);
/* Has those that are not healthy asked whether they are back, as often as they may be
 * tried: without calls nobody else would find out. Any thread. */
void mk_stores_ask(void);
/* When a backend that is not healthy last failed an attempt, or 0. Any thread. */
mk_usec mk_stores_outage_at(void);
/* Asks each backend now. Jobs only. */
enum mk_store_health { MK_STORE_IS_WELL, MK_STORE_IS_NEARLY_FULL, MK_STORE_IS_FULL, MK_STORE_IS_DOWN };
void mk_stores_ping(struct mk_store *st, void (*fn)(void *arg, const char *name, enum mk_store_health health),
	void *arg);

#endif
