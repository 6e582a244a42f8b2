/*
 * store/inner.h - what the files of this folder share
 *
 * table.c checks declarations and values, store.c holds backends and makes
 * calls (with write.c), append.c writes behind (with writers.c), admin.c works over all declarations.
 */
#ifndef MK_STORE_INNER_H
#define MK_STORE_INNER_H

#include <pthread.h>
#include <stdatomic.h>

#include <meerkat/append.h>
#include <meerkat/outage.h>

#include "store/append_queue.h"
#include "store/scratch.h"
#include "store/store.h"
#include "base/arena.h"
#include "base/list.h"

#define MK_STORE_MAGIC 0x73746f72u
#define MK_COLUMNS_MAX 32              /* of a table                        */
#define MK_VALUE_MAX   (16u << 20)     /* bytes of one value                */
#define MK_LIMIT_MAX   10000u          /* rows of one answer, of one batch  */

struct mk_store_backend;

/* A declared table, resolved. Made when it is declared, kept to the end. */
struct mk_table_info {
	const struct mk_table *table;
	struct mk_store_backend *backend;
	uint32_t columns, parts, keys; /* all; PARTITION; PARTITION and SORT    */
	bool has_search;
	uint32_t needs;                /* mk_table_needs                        */
	const char *group;             /* NULL also if it declares no needs     */
	_Atomic unsigned *watched;     /* watch.c; shared by the declarations of a name */
};

enum mk_store_op { MK_OP_GET, MK_OP_QUERY, MK_OP_COUNT, MK_OP_ERASE,
	MK_OP_ADD, MK_OP_WRITE, MK_OP_APPEND, MK_OP_SCAN, MK_OP_DROP, MK_OP_EXPIRE, MK_OP_PING,
	MK_OP_COUNT_ };

struct mk_append_row;
#define MK_BREAKER_AFTER 5             /* failures in a row that open the breaker */
#define MK_REFUSAL_USEC 2000000        /* a slower failure to connect is taken as an outage */

struct mk_store_backend {
	/* fixed at open */
	unsigned index;
	char *name;
	const struct mk_backend *be;
	uint32_t caps;                 /* mk_backend_caps                       */
	struct mk_inst *inst;
	const void *conf;
	unsigned threads;
	struct mk_conns *conns;        /* NULL: each thread has its own connection */
	struct mk_backend_db *db;
	struct mk_pool *pool;
	struct mk_append_queue *queue; /* of write-behind                       */
	uint32_t metric_ops[MK_OP_COUNT_], metric_usec, metric_failures,
		metric_open, metric_queued, metric_bytes, metric_limit, metric_lag;
	/* size limit: any thread */
	_Atomic bool is_nearly_full;
	_Atomic bool is_full;          /* the last append found it so           */
	_Atomic mk_usec full_logged_at;
	/* partial outages */
	_Atomic bool is_read_only;     /* the last append found it so           */
	_Atomic bool refuses_writes;   /* the last append or other write found it so */
	mk_partition_probe_fn *probe;  /* or NULL                               */
	/* breaker: any thread */
	_Atomic uint32_t failures;     /* in a row                              */
	_Atomic mk_usec open_until;    /* 0 = closed: calls go ahead            */
	_Atomic bool probing;
	pthread_mutex_t breaker_lock;
	mk_usec breaker_delay;         /* under breaker_lock                    */
	uint64_t failed_owner[MK_BREAKER_AFTER];       /* the same; one for each of `failures` */
	/* write-behind: under append_lock */
	pthread_mutex_t append_lock;
	pthread_cond_t append_wake;
	_Atomic uint64_t append_inherited;     /* queue->last when a plugin last stopped */
	uint64_t append_flush_wanted;  /* somebody waits for append_stored to get there */
	uint64_t append_reserve_wanted;        /* rows up to here may use the reserve */
	uint64_t append_overdue;       /* a reader has waited in vain for this many rows */
	_Atomic uint64_t append_durable;       /* rows ever written or deferred: any thread */
	_Atomic uint64_t append_stored;        /* up to here none is deferred any more: any thread */
	struct mk_deferred *deferred;  /* NULL: this backend defers no rows     */
	bool append_has_reader;        /* who waits for a deferred partition    */
	pthread_cond_t append_written;
	bool append_stop;
	pthread_t append_thread;
	bool append_started;
	bool append_was_full;          /* at the writer's last attempt          */
	uint64_t append_stuck;         /* rows up to this one have waited for space */
	_Atomic bool append_may_be_written;    /* of the current batch          */
	/* lag.c */
	_Atomic mk_usec append_since;  /* no older row is queued; 0: none is */
	mk_usec append_late_since;     /* all batches since then were late, and succeeded */
	_Atomic bool is_behind;
};

struct mk_store {
	uint32_t magic;
	struct mk_arena *arena;        /* of the innermost scratch              */
	struct mk_scratch scratch;     /* the outermost                         */
	size_t charged;                /* to MK_MEMORY_JOBS                     */
	struct mk_walk *walk;          /* the innermost, or NULL                */
	struct mk_backend_conn **conn; /* by backend index; NULL = none is held */
	bool is_writer;                /* of write-behind or the lease: it may use the reserved connection */
	bool is_further_writer;        /* of write-behind: it writes beside the first */
	bool ignores_pause;
	bool bypasses_caches;
	struct mk_reads_ahead *ahead;  /* in the arena, or NULL                 */
};

/* ---- table.c --------------------------------------------------------------- */

bool mk_table_name_ok(const char *z);
/* Whether a declaration keeps the rules of meerkat/store.h; else a line in d. */
int  mk_table_check(const struct mk_table *t, struct mk_diag *d);
/* t->link, of a declaration that has room for one. */
const struct mk_table_link *mk_table_link(const struct mk_table *t);
/* t->user, of a declaration that has room for one. */
const char *mk_table_user(const struct mk_table *t);
/* address.c: whether mk_table.addresses fits the columns. */
int mk_table_check_addresses(const struct mk_table *t, struct mk_diag *d);
void mk_table_measure(const struct mk_table *t, struct mk_table_info *out);
/* Whether newer may follow older under one name: the same, or a greater
 * version whose first columns are the older's and whose others may be NULL. */
bool mk_table_follows(const struct mk_table *older, const struct mk_table *newer);
bool mk_values_ok(const struct mk_table *t, const struct mk_value *v, uint32_t first,
	uint32_t end);                 /* v[0] is column first                  */
bool mk_values_equal(const struct mk_value *a, const struct mk_value *b, uint32_t n);
/* In lower case (ASCII), separated by single spaces; NULL if there is none. */
const char *mk_search_words(const char *search, struct mk_arena *a);

/* ---- needs.c --------------------------------------------------------------- */

/* With those that a backend without MK_CAP_EXPLICIT has. */
uint32_t mk_backend_caps(const struct mk_backend *be);
bool mk_backend_has_snapshots(const struct mk_backend *be);
uint32_t mk_table_duplicates(const struct mk_table *t);
bool mk_table_has_unique(const struct mk_table *t);
/* What is wrong with the needs, group or duplicates of a declaration, or NULL. */
const char *mk_table_needs_fault(const struct mk_table *t);
/* If not, the reason is added to why, which may be NULL. */
bool mk_backend_can_hold(const struct mk_store_backend *b, const struct mk_table_info *i, struct mk_buf *why);

/* ---- usage.c --------------------------------------------------------------- */

void mk_usage_open(struct mk_store_backend *b, const char *label);
/* Whether it has reached its size limit. Without one: whether the last append found no room. */
bool mk_usage_is_full(const struct mk_store_backend *b);
/* After a call of the backend that returned s. Returns the status for the caller. */
enum mk_store_status mk_usage_note(struct mk_store_backend *b, enum mk_store_op op, enum mk_store_status s);

/* ---- write.c --------------------------------------------------------------- */

/* mk_write.expect for an appended row (MK_CAP_APPEND_TIMES). Only rows of a stanza may be backdated, so that
 * an import works after an erasure. */
uint64_t mk_append_expect(const struct mk_store_backend *b, const struct mk_table *t,
	const struct mk_value *row, bool may_backdate);
/* Appends checked rows to b, which need not be the backend that their tables are mapped to. */
enum mk_store_status mk_store_append(struct mk_store *st, struct mk_store_backend *b,
	const struct mk_write *w, uint32_t n);

/* ---- watch.c --------------------------------------------------------------- */

/* After a call that has returned s, when it holds no connection and no turn. They return s, or UNCERTAIN if a
 * copy in memory could not follow. */
enum mk_store_status mk_watch_writes(struct mk_store *st, const struct mk_write *w, uint32_t n,
	enum mk_store_status s);
enum mk_store_status mk_watch_prefix(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *key, uint32_t columns, enum mk_store_status s);
/* The same after exactly these rows were deleted. */
enum mk_store_status mk_watch_rows(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_rows *rows);

/* ---- store.c --------------------------------------------------------------- */

/* Ids that are in storage: new ones follow them. Restored rows may be from a server whose
 * clock was ahead. */
static inline void mk_row_seen(const struct mk_table_info *i, const struct mk_value *row)
{
	if (i->table->flags & MK_TABLE_TIME)
		mk_uid_seen(row[i->parts].as.i);
}
static inline void mk_rows_seen(const struct mk_table_info *i, const struct mk_rows *rows)
{
	if (rows->n != 0) {
		mk_row_seen(i, rows->row[0].v);
		mk_row_seen(i, rows->row[rows->n - 1].v);
	}
}
/* NULL: nobody declared it. Any thread. */
const struct mk_table_info *mk_table_find(const struct mk_table *t);
/* The newest declaration of that name, or NULL. */
const struct mk_table_info *mk_table_named(const char *name);
/* Every table that is in use (the newest of a name). */
void mk_tables_each(void (*fn)(void *arg, const struct mk_table_info *t), void *arg);
struct mk_store_backend *mk_store_backend(const char *name);   /* or NULL   */
unsigned mk_store_backend_count(void);
struct mk_store_backend *mk_store_backend_at(unsigned index);
/* NULL: the backend is away, and the call's answer is RETRY. */
struct mk_backend_conn *mk_store_enter(struct mk_store *st, struct mk_store_backend *b,
	mk_usec *began_out);
/* Counts, feeds the breaker, drops a connection that failed; returns s. */
enum mk_store_status mk_store_leave(struct mk_store *st, struct mk_store_backend *b,
	enum mk_store_op op, mk_usec began, enum mk_store_status s);

/* mk_store_leave after a call about this partition. */
enum mk_store_status mk_store_leave_at(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *partition, enum mk_store_op op, mk_usec began, enum mk_store_status s);
/* Logs the caller's mistake; returns INVALID. */
enum mk_store_status mk_store_invalid(const struct mk_table *t, const char *what);
/* Declares info, or returns INVALID. */
#define MK_FIND_TABLE(info, t)                                             \
	const struct mk_table_info *info = mk_table_find(t);                   \
	if ((info) == NULL)                                                    \
		return mk_store_invalid(t, "it was not declared")
enum mk_store_status mk_key_check(const struct mk_table_info *i, const struct mk_value *key);
/* mk_get_many for checked keys, straight from b: without deferred rows or reads that were made ahead. */
enum mk_store_status mk_store_get_stored(struct mk_store *st, const struct mk_table_info *i,
	struct mk_store_backend *b, const struct mk_value *const *keys, uint32_t n, struct mk_row *rows_out);
/* mk_scan from the end of a partition (values of the PARTITION columns, or NULL). */
enum mk_store_status mk_scan_after_partition(struct mk_store *st, const struct mk_table_info *i,
	struct mk_str domain, const struct mk_value *partition, uint32_t limit, struct mk_rows *rows_out);
/* The backend that t is mapped to, or would be if it were declared. */
struct mk_store_backend *mk_store_backend_for(const struct mk_table *t);

/* mk_backend.get_many, also for a backend that lacks it. */
enum mk_store_status mk_backend_get_many(struct mk_backend_conn *conn, const struct mk_backend *be,
	const struct mk_table *t, const struct mk_value *const *keys, uint32_t n, struct mk_arena *a,
	struct mk_row *rows_out);

/* Checks the arguments of r, and makes a whole copy of its range. */
enum mk_store_status mk_read_check(struct mk_store *st, const struct mk_read *r, struct mk_range *range_out);

/* ---- admin.c --------------------------------------------------------------- */

/* mk_store_export and mk_store_erase_user for OWNED tables alone, secret ones too, and without a flush. */
int mk_store_read_owned(struct mk_store *st, const struct mk_jid *user,
	int (*fn)(void *arg, const struct mk_table *t, const struct mk_row *row), void *arg);
int mk_store_erase_owned(struct mk_store *st, const struct mk_jid *user);
/* Lets the stored row that leads to this one (mk_table.link) stand alone, if there is one. */
enum mk_store_status mk_store_hand_over(struct mk_store *st, const struct mk_table_info *t,
	const struct mk_value *row);

/* ---- conns.c --------------------------------------------------------------- */

/* Sets b->conns. limit: at least 2. -MK_EIO: its thread can't be started. */
int  mk_conns_start(struct mk_store_backend *b, unsigned limit, int64_t idle_ms);
/* When no thread holds a connection. */
/* Keeps one more connection from jobs, if that leaves them two. */
void mk_conns_reserve_for_lease(struct mk_conns *p);
void mk_conns_stop(struct mk_store_backend *b);
unsigned mk_conns_limit(const struct mk_conns *p);
/* How many more connections write-behind could have now, without a job having to give one up. */
unsigned mk_conns_lendable(struct mk_conns *p);
/* Keeps up to n of those from jobs until the loan ends, and returns their number. One loan at a time. */
unsigned mk_conns_lend(struct mk_conns *p, unsigned n);
void mk_conns_end_loan(struct mk_conns *p);
/* Blocks while all are in use. -MK_ETIMEOUT: none became free. -MK_EIO: a new one can't be opened. */
int  mk_conns_take(struct mk_conns *p, bool is_writer, struct mk_backend_conn **out);
/* A connection that has failed is closed. */
void mk_conns_release(struct mk_conns *p, bool is_writer, struct mk_backend_conn *conn, bool has_failed);
/* The pool's thread calls mk_login_reads_expire from now on, until that returns 0. */
void mk_conns_expire_logins(struct mk_conns *p);

/* ---- reads.c --------------------------------------------------------------- */

bool mk_backend_reads_many(const struct mk_backend *be);
/* With their bytes. NULL for NULL. */
struct mk_value *mk_values_copy(struct mk_arena *a, const struct mk_value *v, uint32_t n);
/* Runs checked reads of one backend; the rows are put in a. */
enum mk_store_status mk_reads_send(struct mk_store *st, struct mk_store_backend *b, struct mk_read *reads,
	uint32_t n, struct mk_arena *a);
/* True: the checked read r was announced or belongs to a login, and has its status and result now. */
bool mk_read_is_answered(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r,
	enum mk_store_status *status_out);
/* The job wants to see the appended rows up to mark: drops results that may lack them. */
void mk_reads_ahead_wait(struct mk_store *st, uint64_t mark);

/* ---- login.c --------------------------------------------------------------- */

/* b: the default backend. Main thread. */
void mk_login_reads_open(struct mk_store_backend *b);
void mk_login_reads_close(void);
/* As mk_read_is_answered. */
bool mk_login_read(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r,
	enum mk_store_status *status_out);
/* After a write to rows whose first `columns` values are those of key. */
void mk_login_reads_written(const struct mk_table_info *i, const struct mk_value *key, uint32_t columns);
/* Frees old entries. Returns when to call it again; 0: none is left. */
mk_usec mk_login_reads_expire(void);

/* ---- append.c -------------------------------------------------------------- */

void mk_append_open(const struct mk_config *c);
int  mk_append_start(struct mk_store_backend *b);
/* Writes what is queued, once more if that fails, and ends the thread. */
void mk_append_stop(struct mk_store_backend *b);
/* Whether calls have to wait for deferred rows of this table. */
bool mk_append_defers(const struct mk_table_info *i);
/* Waits until the deferred rows of the partitions that n keys begin with are written. RETRY as for
 * mk_append_wait. */
enum mk_store_status mk_append_wait_partitions(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *const *keys, uint32_t n);
/* The same for all deferred rows of the backend, if the table has any. A deletion needs that: while another
 * row of the same message is deferred, a replay would bring the deleted row back. */
enum mk_store_status mk_append_wait_table(struct mk_store *st, const struct mk_table_info *i);

#endif
