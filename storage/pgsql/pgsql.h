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

#include "../sql/driver.h"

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

static inline const struct pgsql_conf *conf_of(const struct mk_backend_conn *c) { return c->db->conf; }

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

struct driver_conn {
	PGconn *h;
	unsigned stmts;
	uint32_t last_name;
	bool is_pooled;                /* each transaction may get another session */
	bool sets_isolation;           /* pooled, and the default isn't READ COMMITTED */
	/* the round trip under way, or the last one */
	size_t unflushed;              /* bytes of its statements that libpq may still hold */
	unsigned hidden;               /* statements before them, whose answers are skipped */
	bool needs_settings;           /* pooled: they go before the next statement */
	bool is_migrating;             /* schema_run waits much longer          */
	char state[8];                 /* SQLSTATE of the last failure          */
	struct mk_buf column[33];      /* arrays of a statement                 */
	struct stmt stmt[STMT_SLOTS];
};

struct answer { PGresult *res; int row; };     /* row: -1 before answer_next */

/* ---- places.c -------------------------------------------------------------- */

/* primary_ops.resolve. Asks the system's resolver, with its time limits. */
void places_resolve(struct places *p);

/* ---- conn.c ---------------------------------------------------------------- */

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

/* As trip_end, for a statement that may go on without us. UNCERTAIN, which is not logged: it takes longer. */
enum mk_store_status trip_end_within(struct mk_backend_conn *c, mk_usec wait);

void params_add(struct params *p, const struct mk_value *v, uint32_t n);
void params_bytes(struct params *p, const struct mk_buf *b);

/* ---- generation.c ---------------------------------------------------------- */

/* In place of trip_begin, which may connect again. */
void generation_begin(struct mk_backend_conn *c);
/* primary_ops.store */
bool generation_store(struct mk_backend_conn *c, const struct mk_generation *g);
/* primary_ops.why_standby */
const char *generation_why_standby(struct mk_backend_conn *c);

/* ---- schema.c -------------------------------------------------------------- */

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

/* parts_ahead for all tables, once a month, before something is written. */
void parts_renew(struct mk_backend_conn *c);
/* True: s came of a partition that wasn't there, and it was made: to be tried again. */
bool parts_missed(struct mk_backend_conn *c, enum mk_store_status s, const struct mk_write *w,
	uint32_t n);

/* ---- ops.c ----------------------------------------------------------------- */

/* Fills c->column[k] with n values, each row's column k, as a parameter of p. */
void params_array(struct mk_backend_conn *c, struct params *p, uint16_t type, uint32_t k,
	const struct mk_value *const *rows, uint32_t n);
/* The same for the first columns of t. */
void params_arrays(struct mk_backend_conn *c, struct params *p, const struct mk_table *t,
	uint32_t columns, const struct mk_value *const *rows, uint32_t n);
/* After the columns of n puts, one more array: the versions that they expect, or else new ones. */
void params_versions(struct mk_backend_conn *c, struct params *p, const struct mk_write *w, uint32_t n);
/* What the first columns of a row take in arrays. */
size_t row_bytes(const struct mk_write *w, uint32_t columns);
/* Ends the transaction that a trip has left open with the status s: commits if that is OK. */
enum mk_store_status end_judged(struct mk_backend_conn *c, enum mk_store_status s);

/* ---- owners.c -------------------------------------------------------------- */

/* Whether these reads differ only in their values. owners_read then runs them, after trip_begin. */
bool owners_read_suits(const struct mk_read *reads, uint32_t n);
enum mk_store_status owners_read(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a);
/* The same for long runs of writes of one kind. A conflict does not tell which of them has failed. */
bool owners_write_suits(const struct mk_write *w, uint32_t n);
enum mk_store_status owners_write(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n);

/* ---- union.c --------------------------------------------------------------- */

/* Whether these reads should be one statement. union_read then runs it, after trip_begin. */
bool union_suits(const struct mk_read *reads, uint32_t n);
enum mk_store_status union_read(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a);

/* health.c */
extern const char settings_query[];
extern const struct mk_checks health_checks;

#endif
