/*
 * sqlite/sqlite.h - inside of the SQLite backend
 *
 * A database has a connection per job thread, for reading, and one writer,
 * which whoever leads the waiting writes uses (writer.c). Small reads borrow it.
 */
#ifndef SQLITE_SQLITE_H
#define SQLITE_SQLITE_H

#include <pthread.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <meerkat/plugin.h>
#include <meerkat/backend.h>
#include <meerkat/full.h>
#include <meerkat/reads.h>

#include "../sql/call.h"
#include "../sql/ops.h"

struct sqlite_conf {
	const char *file;
	int synchronous;               /* 0 full, 1 normal                      */
	int64_t busy_timeout;          /* ms                                    */
	int64_t cache, mmap, max_rewrite;      /* bytes; cache 0: see conn.c    */
	int64_t page_size;             /* bytes, of a new file; 0: SQLite's default */
};
extern const struct sql_dialect sqlite_dialect;

/* Prepared statements of a connection, by what they are made from. */
#define STMT_SLOTS 512
struct stmt {
	const struct mk_table *table;
	uint32_t kind, bits, columns;  /* see sql_stmt                          */
	sqlite3_stmt *s;
};

/* Rows in the order in which they are to be written. */
struct place {
	uint32_t partition;            /* a number made from it                 */
	const struct mk_write *w;
};

struct mk_backend_conn {
	struct mk_backend_db *db;
	sqlite3 *h;
	struct sql_gen gen;
	unsigned stmts;
	struct stmt stmt[STMT_SLOTS];
	sqlite3_stmt *begin, *begin_writing, *commit;  /* of conn_exec_kept     */
	fts5_api *fts5;                /* of search.c, or NULL                  */
	pthread_cond_t wake;           /* of its request, under db->lock        */
	const struct place *appended, *appended_end;   /* what ROWS_TABLE has   */
	bool met_damage, met_full;     /* set by status_of                      */
	struct { int64_t page_size; unsigned commits; } wal;   /* of checkpoint.c */
	uint64_t commits_seen;         /* db->commits at its last read          */
	struct dump *dump;             /* during a snapshot                     */
};

/* A write that waits to be part of a transaction; on its caller's stack. */
struct request {
	struct request *next;
	/* On the writer. Anything but OK and NOTFOUND undoes it. */
	enum mk_store_status (*run)(struct mk_backend_conn *writer, struct request *r);
	pthread_cond_t *wake;
	enum mk_store_status status;
	bool one_statement;            /* undoes itself if it fails             */
	bool is_repeatable;            /* may run again after a rollback, as one_statement may */
	bool is_outside;               /* runs behind the transaction, not in it */
	bool done, leads;
	bool met_damage;               /* it failed because of a damaged page   */
	bool met_full;                 /* its last attempt found the disk full  */
	enum mk_reserve reserve;       /* what it may use then (space.h)        */
};

/* The thread of sweep.c. */
struct sweeper {
	pthread_mutex_t lock;
	pthread_cond_t wake;
	pthread_t thread;
	bool is_started, is_due, is_stopped;
	_Atomic bool was_written;      /* since shrink.c has looked             */
	bool is_shrinking, keeps_file; /* of shrink.c; keeps_file: no rewrite is tried */
	int changes;                   /* of the writer, when shrink.c last looked */
	int64_t unused_punched;        /* the fewest free pages since holes.c ended a pass */
	uint32_t trunks_punched;       /* of the freelist, in that pass; 0: none is under way */
	_Atomic int64_t stuck_bytes;   /* free pages that still take space on the disk */
};

struct mk_backend_db {
	bool was_in_use;               /* by another process when it was opened, as in an upgrade */
	struct mk_inst *inst;
	char *path;
	int fd;                        /* of space.c; closing it drops SQLite's locks */
	_Atomic bool has_holes;        /* see holes.c                           */
	int synchronous;
	int64_t busy_timeout, cache, mmap, max_rewrite, page_size;
	pthread_mutex_t lock;          /* of the waiting requests               */
	struct request *first, **last;
	bool is_led;
	_Atomic uint64_t commits;
	struct mk_backend_conn writer; /* of the request that leads             */
	_Atomic mk_usec complained;    /* last time a failure was logged        */
	_Atomic mk_usec reported_damage, reported_aside, reported_repair;      /* the same, of damage.c */
	mk_usec aside_retry_at;        /* the writer's; 0: no rows are set aside */
	struct sweeper sweeper;
};

/* ---- conn.c ---------------------------------------------------------------- */

int  conn_init(struct mk_backend_conn *c, struct mk_backend_db *db, bool writes);
void conn_fini(struct mk_backend_conn *c);
/* Text to run once, without parameters. */
int  conn_exec(struct mk_backend_conn *c, const char *sql);
/* The same for one statement that runs often: it is prepared if *kept is NULL. */
int  conn_exec_kept(struct mk_backend_conn *c, sqlite3_stmt **kept, const char *sql);
/* The number that a pragma answers with, or -1. */
int64_t conn_ask(struct mk_backend_conn *c, const char *sql);
/*
 * A statement of t, prepared once for each (kind, bits, columns): bits are
 * those of sql_range (STMT_ROWS, _COUNT, _ERASE) or has_domain | has_after << 1
 * (STMT_SCAN), columns the mask of equals or the number of a column (STMT_SET).
 * NULL: SQLite failed. Ends with sqlite3_reset.
 */
sqlite3_stmt *stmt_get(struct mk_backend_conn *c, const struct mk_table *t,
	enum sql_stmt kind, uint32_t bits, uint32_t columns);
/* Binds n values from parameter number at on; the next number. Values must
 * live until the statement is reset. */
int  stmt_bind(sqlite3_stmt *s, int at, const struct mk_value *v, uint32_t n);
/* The statement of q, with its values; NULL: SQLite failed. */
sqlite3_stmt *stmt_call(struct mk_backend_conn *c, const struct mk_table *t,
	const struct sql_call *q);
/* The row a statement stands on, copied to a. */
void stmt_row(sqlite3_stmt *s, const struct mk_table *t, struct mk_arena *a,
	struct mk_row *out);
/* Steps a statement that gives no rows and resets it. */
enum mk_store_status stmt_run(struct mk_backend_conn *c, sqlite3_stmt *s);
/* The same for a statement that is needed too seldom to be kept. */
enum mk_store_status stmt_run_once(struct mk_backend_conn *c, const char *sql, const struct mk_value *v,
	uint32_t n);
/* For the result of a failed call; logs what has no better answer. */
enum mk_store_status status_of(struct mk_backend_conn *c, int rc);

/* ---- writer.c -------------------------------------------------------------- */

/* Waits until r was part of a transaction that is durable, or failed. Only a request that runs in a
 * transaction gets MK_BACKEND_FULL. */
enum mk_store_status write_submit(struct mk_backend_conn *c, struct request *r);
/* The same for a thread that has no connection. */
enum mk_store_status write_submit_alone(struct mk_backend_db *db, struct request *r);
/*
 * A commit empties the cache of each connection but the writer. So this returns the writer if it is idle and
 * has committed since c last read, and otherwise c. Only for a read of a few rows, since writes wait until
 * reader_return.
 */
struct mk_backend_conn *reader_borrow(struct mk_backend_conn *c);
void reader_return(struct mk_backend_conn *borrowed);

/* ---- checkpoint.c ---------------------------------------------------------- */

/* A larger WAL is cut to this size when it begins anew. */
#define WAL_KEPT_BYTES (64 << 20)
/* Replaces SQLite's automatic checkpoints on this connection. */
void checkpoint_init(struct mk_backend_conn *writer);

/* ---- schema.c -------------------------------------------------------------- */

/* Creates and migrates, inside a transaction of c (or with dry_run says what
 * it would do). 0, or -MK_E... after a line in d. */
int schema_apply(struct mk_backend_conn *c, const struct mk_table *const *tables,
	bool dry_run, struct mk_diag *d);
/* Outside a transaction. A failure is ignored, since the older triggers are only slower. */
void schema_replace_triggers(struct mk_backend_conn *c, const struct mk_table *const *tables);
/* Whether the database has a table of that name. */
bool schema_has(struct mk_backend_conn *c, const char *name);

/* ---- filter_index.c -------------------------------------------------------- */

/* Whether the index for f exists. If not, it is recorded for filter_indexes_build. */
bool filter_index_request(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_row_filter *f);
/* Only while nobody else uses the database. Failures are logged. */
void filter_indexes_build(struct mk_backend_conn *writer);

/* ---- search.c -------------------------------------------------------------- */

/* Answers a query or a count that has words, without the search index. NOTFOUND: use the index. */
enum mk_store_status search_rows(struct mk_backend_conn *c, struct mk_read *r, struct mk_arena *a);
/* For sql_call.bits of a search by the index. words: of fts5_words, or NULL. */
uint32_t search_bits(struct mk_backend_conn *c, const struct mk_table *t, const char *words);

/* ---- sweep.c --------------------------------------------------------------- */

void sweep_init(struct mk_backend_db *db);
/* At the end of opening: with what an earlier process has marked. */
void sweep_go_on(struct mk_backend_db *db);
/* Ends the thread after its step. */
void sweep_fini(struct mk_backend_db *db);
/* On the writer: rows of t, which has a search index, were erased. */
enum mk_store_status sweep_mark(struct mk_backend_conn *c, const struct mk_table *t);
/* The same, but the merge begins a day after the first such call. */
enum mk_store_status sweep_mark_delayed(struct mk_backend_conn *c, const struct mk_table *t);
/* After a commit, which may have freed pages. */
void sweep_written(struct mk_backend_db *db);

/* ---- shrink.c -------------------------------------------------------------- */

/* A request that is_outside. OK: there are more steps. NOTFOUND: nothing is to be done. CONFLICT: call
 * again later. It also refills the reserve, and retries the rows that are set aside. */
enum mk_store_status shrink_step(struct mk_backend_conn *c, struct request *r);

/* ---- holes.c --------------------------------------------------------------- */

/* On the writer, outside a transaction: a short step over the free pages that lie behind the first `from`
 * bytes. CONFLICT: call again later. */
enum mk_store_status holes_step(struct mk_backend_conn *c, int64_t from);

/* ---- append.c -------------------------------------------------------------- */

/* A table of the writer's connection, which holds what is to be appended. */
#define ROWS_TABLE "meerkat_rows"
/* An SQLite code. */
int rows_table_make(struct mk_backend_conn *c);

/* ---- dump.c ---------------------------------------------------------------- */

enum mk_store_status op_dump(struct mk_backend_conn *c, const struct mk_table *t, mk_dump_fn *fn, void *arg,
	struct mk_dump_damage *out);

/* ---- admin.c --------------------------------------------------------------- */

extern const struct mk_checks admin_checks;
/* At the end of opening. */
void admin_opened(struct mk_backend_db *db);
int  admin_add_checksums(struct mk_backend_db *db, struct mk_diag *d);

#endif
