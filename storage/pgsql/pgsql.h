/*
 * pgsql/pgsql.h - inside of the PostgreSQL backend
 *
 * Everything is a round trip (conn.c): statements that are sent together, run
 * by the server as one transaction, and read together, before a deadline. A
 * connection is used by one thread at a time; nothing but the settings is shared.
 */
#ifndef PGSQL_PGSQL_H
#define PGSQL_PGSQL_H

#include <libpq-fe.h>
#include <stdatomic.h>
#include <meerkat/plugin.h>
#include <meerkat/backend.h>

#include "../remote/audit.h"
#include "../sql/call.h"
#include "../sql/ops.h"
#include "../sql/primary.h"
#include "../sql/trips.h"

struct pgsql_conf {
	const char *host;              /* several: with commas                  */
	int64_t port;
	const char *database, *user, *password, *schema;
	int sslmode;                   /* index in SSLMODES                     */
	const char *root_certificate, *certificate, *private_key;
	int64_t connect_timeout, statement_timeout;    /* ms                    */
	int synchronous_commit;        /* index in COMMIT_MODES                 */
	int pool_mode;                 /* enum pool_mode                        */
};
enum pool_mode { POOL_AUTO, POOL_SESSION, POOL_TRANSACTION };
#define PGSQL_POOL_MODES "auto|session|transaction"
#define PGSQL_SSLMODES "verify-full|verify-ca|require|prefer|disable"
#define PGSQL_SSLMODE_PREFER 3         /* this and later ones allow plain text  */
#define PGSQL_COMMIT_MODES "on|remote_apply|remote_write|local|off"
extern const struct sql_dialect pgsql_dialect;

struct mk_backend_db {
	struct mk_inst *inst;
	const struct pgsql_conf *conf; /* borrowed: lives as long               */
	_Atomic mk_usec complained;    /* last time a failure was logged        */
	struct primary primary;
	_Atomic int ahead;             /* the month whose successor has its
	                                * partitions (parts.c)                  */
	_Atomic bool has_logged_pooler;
	_Atomic unsigned unanswered;   /* commits that may wait for a standby (standby.c) */
};

/* Prepared statements of a connection, by what they are made from. */
#define STMT_SLOTS 1024
#define CAREFUL    100                 /* appends, see ops.c                */
struct stmt {
	const struct mk_table *table;  /* NULL: bits and columns are a hash of its text */
	uint32_t kind, bits, columns;  /* see sql_stmt                          */
	uint32_t name;                 /* its number at the server; 0 = unused  */
	/* of STMT_APPEND with ON CONFLICT */
	uint32_t careful;              /* appends that are to use it            */
	unsigned end;                  /* statements when the table's were sent */
};

/* Parameters, in binary. Values are borrowed until trip_send returns. */
#define PARAMS_MAX CALL_VALUES
struct params {
	int n;
	const char *v[PARAMS_MAX];
	int length[PARAMS_MAX];
	int64_t number[PARAMS_MAX];    /* in the order of the network           */
};

struct mk_backend_conn {
	struct mk_backend_db *db;
	PGconn *h;
	struct sql_gen gen;
	unsigned stmts;
	uint32_t last_name;
	bool is_pooled;                /* each transaction may get another session */
	bool sets_isolation;           /* pooled, and the default isn't READ COMMITTED */
	mk_usec clock_offset;          /* the server's clock minus ours, or a little less */
	bool has_wrong_clock;          /* connect again to read it              */
	struct primary_link link;
	bool may_lack_table;           /* a missing table is NOTFOUND, and no failure */
	/* the round trip under way, or the last one */
	enum trip trip;
	mk_usec began, deadline;
	unsigned sent;                 /* statements                            */
	size_t unflushed;              /* bytes of them that libpq may still hold */
	unsigned hidden;               /* statements before them, whose answers are skipped */
	bool needs_settings;           /* pooled: they go before the next statement */
	bool lost;                     /* of no use any more                    */
	bool refused;                  /* connecting: only a person can mend it */
	bool is_open;                  /* inside a transaction of several trips */
	bool is_migrating;             /* schema_run waits much longer          */
	bool is_held_back;             /* a write that trip_begin has refused   */
	bool again;                    /* deadlock and the like: try once more  */
	unsigned failed;               /* number of the statement that failed   */
	char reason[256], state[8];    /* of the last failure: words, SQLSTATE  */
	struct mk_buf column[33];      /* arrays of a statement                 */
	struct stmt stmt[STMT_SLOTS];
};

/* ---- places.c -------------------------------------------------------------- */

/* primary_ops.resolve. Asks the system's resolver, with its time limits. */
void places_resolve(struct places *p);

/* ---- conn.c ---------------------------------------------------------------- */

extern const struct primary_ops conn_ops;
/* Connects to the host that primary.h chooses; each has connect_timeout. 0, or after a line in the log, with
 * the reason in c->reason: -MK_EAGAIN (the server is unavailable), or -MK_EIO (it refuses us, or isn't what
 * we need). */
int  conn_init(struct mk_backend_conn *c, struct mk_backend_db *db);
void conn_fini(struct mk_backend_conn *c);

/*
 * Begins a round trip of a kind, whose deadline is statement_timeout (factor
 * times that) and a second. A connection that was found closed before anything
 * is sent is opened again (not while is_open). False: the backend is away
 * (RETRY); c->reason says why.
 */
bool trip_begin(struct mk_backend_conn *c, enum trip kind, int factor);
/* The first thing of a round trip: opens a read-only transaction that sees one moment. */
void trip_snapshot(struct mk_backend_conn *c);
/* A statement of t, prepared (which is a round trip of its own) the first time, unless is_pooled;
 * bits and columns: see sql_stmt. NULL: trip_refused. */
struct stmt *stmt_get(struct mk_backend_conn *c, const struct mk_table *t,
	enum sql_stmt kind, uint32_t bits, uint32_t columns);
/* Sends a statement; failures are told by trip_end. */
void trip_send(struct mk_backend_conn *c, const struct stmt *s, const struct params *p);
/* The same for the statement in c->gen, which is not prepared. */
void trip_generated(struct mk_backend_conn *c, const struct params *p);
/* The same, as the first statement of a trip, prepared when its text is first seen. False: trip_refused. */
bool trip_prepared(struct mk_backend_conn *c, const struct params *p);
/* The same for text that is run once; parameters are TEXT. */
void trip_text(struct mk_backend_conn *c, const char *sql, int n, const char *const *v);

/* A statement's answer, before it is known whether the transaction stays. */
typedef void trip_fn(void *arg, unsigned index, const PGresult *r);
enum trip_end {
	END_READS,                     /* nothing is written: never UNCERTAIN   */
	END_STREAMS,                   /* the same for one statement, whose rows
	                                * may reach fn one at a time            */
	END_WRITES,                    /* commits by itself                     */
	END_OPEN,                      /* leaves a transaction open: what is
	                                * lost now was not written              */
	END_COMMITS,                   /* COMMIT is the last statement          */
};
/* Waits for the answers. OK: the transaction is durable. Anything else: it
 * isn't (but UNCERTAIN); c->failed, c->again and c->reason tell more. */
enum mk_store_status trip_end(struct mk_backend_conn *c, enum trip_end end, trip_fn *fn,
	void *arg);
/* As trip_end, for a statement that may go on without us. UNCERTAIN, which is not logged: it takes longer. */
enum mk_store_status trip_end_within(struct mk_backend_conn *c, mk_usec wait);
/* The status of a trip that ends before anything was sent. */
enum mk_store_status trip_refused(struct mk_backend_conn *c);

void params_add(struct params *p, const struct mk_value *v, uint32_t n);
/* The statement of q, prepared, and its values sent. False: trip_refused. */
bool trip_call(struct mk_backend_conn *c, const struct mk_table *t, const struct sql_call *q);
void params_bytes(struct params *p, const struct mk_buf *b);
/* Field f of row r of a result, copied to a. */
struct mk_value result_value(const PGresult *res, int r, int f, uint16_t type,
	struct mk_arena *a);
int64_t result_int(const PGresult *res, int r, int f);
/* Rows that the last statement wrote. */
uint64_t result_count(const PGresult *res);

/* ---- generation.c ---------------------------------------------------------- */

/* For a connection that is being opened. False: c->reason says why. */
bool generation_read(struct mk_backend_conn *c, struct host_state *out);
bool generation_store(struct mk_backend_conn *c, const struct mk_generation *g);
/* primary_ops.why_standby */
const char *generation_why_standby(struct mk_backend_conn *c);

/* ---- standby.c ------------------------------------------------------------- */

/* Whether commits of this role have long been waiting for a standby. Unless OK, *out is untouched. */
enum mk_store_status standby_is_awaited(struct mk_backend_conn *c, bool *out);
/* Before a round trip of this kind. False: it must not be sent. */
bool standby_admits(struct mk_backend_conn *c, enum trip kind);

/* ---- schema.c -------------------------------------------------------------- */

/* Creates and migrates in one transaction, one node at a time (or with dry_run
 * says what it would do). 0, or -MK_E... after a line in d (-MK_EAGAIN: the
 * connection was lost); it is then only to be closed, which undoes all. */
int schema_apply(struct mk_backend_conn *c, const struct mk_table *const *tables,
	bool dry_run, struct mk_diag *d);

/* A statement of a transaction that is under way: 0, or -MK_EIO after a line in d (may
 * be NULL). */
int schema_run(struct mk_backend_conn *c, const char *what, const char *sql, int n,
	const char *const *v, trip_fn *fn, void *arg, struct mk_diag *d);
/* Begins such a one, in which one node at a time changes the schema; ends it: commits,
 * or after r < 0 closes the connection, which undoes all. r, or what went wrong. */
int schema_begin(struct mk_backend_conn *c, struct mk_diag *d);
int schema_end(struct mk_backend_conn *c, int r, struct mk_diag *d);

/* ---- filter_index.c -------------------------------------------------------- */

/* Whether the index for f can be used. If it is missing, this starts to build it, and waits briefly. */
bool filter_index_ensure(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_row_filter *f);

/* ---- parts.c --------------------------------------------------------------- */

/* Partitions of the named table for this month and the next, inside a transaction of
 * schema_begin. */
int parts_ahead(struct mk_backend_conn *c, const char *table, struct mk_diag *d);
/* The same for all tables, once a month, before something is written. */
void parts_renew(struct mk_backend_conn *c);
/* True: s came of a partition that wasn't there, and it was made: to be tried again. */
bool parts_missed(struct mk_backend_conn *c, enum mk_store_status s, const struct mk_write *w,
	uint32_t n);

/* ---- ops.c ----------------------------------------------------------------- */

/* Fills c->column[k] with n values, each row's column k, as parameters of p. */
void params_arrays(struct mk_backend_conn *c, struct params *p, const struct mk_table *t,
	uint32_t columns, const struct mk_value *const *rows, uint32_t n);
/* Whether a transaction that met a deadlock is to be run again; waits a moment. */
bool try_again(struct mk_backend_conn *c, enum mk_store_status s, int attempt);

/* ---- union.c --------------------------------------------------------------- */

/* Whether these reads should be one statement. union_read then runs it, after trip_begin. */
bool union_suits(const struct mk_read *reads, uint32_t n);
enum mk_store_status union_read(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a);

/* health.c */
extern const struct mk_checks health_checks;

#endif
