/*
 * sql/server.h - what the backends for PostgreSQL and MySQL have in common
 *
 * Everything is a round trip: statements that are sent together, and answered before a deadline. A connection
 * is used by one thread at a time. The files server*.c hold the logic, and reach the database through the
 * backend's driver.h.
 */
#ifndef SQL_SERVER_H
#define SQL_SERVER_H

#include <stdatomic.h>
#include <meerkat/plugin.h>
#include <meerkat/backend.h>

#include "call.h"
#include "ops.h"
#include "primary.h"
#include "trips.h"

struct mk_backend_db {
	struct mk_inst *inst;
	const void *conf;            /* the backend's; borrowed, and lives as long */
	const char *host, *database; /* these four are from conf */
	const char *password;
	int64_t statement_timeout;
	_Atomic mk_usec complained; /* last time a failure was logged */
	struct primary primary;
	_Atomic int ahead;           /* the month whose successor has its partitions */
	_Atomic unsigned unanswered; /* commits that may wait for a standby */
	_Atomic bool has_remarked;   /* the backend has logged its one remark about the server */
};

struct mk_backend_conn {
	struct mk_backend_db *db;
	struct driver_conn *own;
	struct sql_gen gen;
	mk_usec clock_offset; /* the server's clock minus ours, or a little less */
	bool has_wrong_clock; /* connect again to read it */
	struct primary_link link;
	bool may_lack_table; /* a missing table is NOTFOUND, and no failure */
	/* the round trip under way, or the last one */
	enum trip trip;
	mk_usec began, deadline;
	unsigned sent;     /* statements */
	bool lost;         /* of no use any more */
	bool refused;      /* connecting failed, and needs an operator */
	bool is_open;      /* inside a transaction of several trips */
	bool is_held_back; /* a write that trip_begin has refused */
	bool again;        /* deadlock and the like: try once more */
	unsigned failed;   /* number of the statement that failed */
	unsigned code;     /* of the last failure, if the server numbers them */
	char reason[256];
};

/* Gets a statement's answer, before it is known whether the transaction stays. */
struct answer;
typedef void trip_fn(void *arg, unsigned index, struct answer *a);

/* ---- server.c -------------------------------------------------------------- */

/* For struct mk_backend. */
int db_open(struct mk_inst *i, const void *conf, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d, struct mk_backend_db **db_out);
int db_declare(struct mk_backend_db *db, const struct mk_table *const *tables, struct mk_diag *d);
void db_close(struct mk_backend_db *db);
int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out);
void conn_close(struct mk_backend_conn *c);
/* For struct mk_checks. */
void check_health(struct mk_inst *i, struct mk_check *check, struct mk_store *st);
void check_services(struct mk_inst *i, struct mk_check *check, struct mk_store *st);

/* ---- server_conn.c --------------------------------------------------------- */

/* Connects to the host that primary.h chooses; each has connect_timeout. 0, or after a line in the log, with
 * the reason in c->reason: -MK_EAGAIN (the server is unavailable), or -MK_EIO (it refuses us, or isn't what
 * we need). */
int conn_init(struct mk_backend_conn *c);
/* primary_ops.open */
int host_open(struct mk_backend_conn *c, const struct place *place, struct host_state *out);
/* For a connection that is being opened. False: c->reason says why. */
bool generation_read(struct mk_backend_conn *c, struct host_state *out);
/* Until the socket can do what is asked; 0 at the deadline. */
short wait_for(int fd, short events, mk_usec deadline);

/* Keeps the first line of text, which may overlap c->reason. */
void reason_set(struct mk_backend_conn *c, const char *text);
/* The connection is of no use any more. */
void lose(struct mk_backend_conn *c, const char *why);
/* The same, and retrying won't help. Returns -MK_EIO. */
int refuse(struct mk_backend_conn *c, const char *why);
/* True once a second, since every call fails while the server is down. */
bool may_complain(struct mk_backend_db *db);
void metric_add(struct mk_backend_conn *c, uint32_t index);

/* Begins a round trip of a kind, whose deadline is statement_timeout (factor times that) and a second. A
 * connection that was found closed before anything is sent is opened again (not while is_open). False:
 * trip_refused; c->reason says why. */
bool trip_begin(struct mk_backend_conn *c, enum trip kind, int factor);
/* The status of a trip that ends before anything was sent. */
enum mk_store_status trip_refused(struct mk_backend_conn *c);
/* A whole round trip, for a statement that has no parameters and writes nothing. */
enum mk_store_status trip_ask(struct mk_backend_conn *c, const char *sql, trip_fn *fn, void *arg);
/* Whether a transaction that met a deadlock is to be run again; waits a moment. */
bool try_again(struct mk_backend_conn *c, enum mk_store_status s, int attempt);
/* Whether commits of this user have long been waiting for a standby. Unless OK, *out is untouched. */
enum mk_store_status standby_is_awaited(struct mk_backend_conn *c, bool *out);

/* ---- server_ops.c ---------------------------------------------------------- */

struct reading {
	const struct mk_table *table;
	struct mk_arena *arena;
	uint32_t columns, limit;
	struct mk_rows rows;
};
struct reading reading_of(const struct mk_table *t, struct mk_arena *a, uint32_t limit);
/* The answer's current row, whose columns begin with field first. */
void row_read(const struct reading *x, const struct answer *a, unsigned first, struct mk_row *out);

struct pipeline {
	struct mk_read *reads;
	struct mk_arena *arena;
};

/* The results of a batch. */
struct writing {
	const struct mk_write *w;
	uint32_t n, failed; /* failed: n, or the one whose condition didn't hold */
	unsigned before;    /* statements in front of it */
	bool is_missing;    /* a delete found nothing */
};

#define NAMES 64 /* of tables */
struct names {
	unsigned n;
	char z[NAMES][64];
};

/* Each fills what its arg points to. */
trip_fn rows_read;     /* struct reading */
trip_fn count_read;    /* uint64_t: the first field */
trip_fn written;       /* uint64_t: the rows that were written */
trip_fn pipeline_read; /* struct pipeline */
trip_fn write_look;    /* struct writing */
trip_fn names_read;    /* struct names */

/* Whether row i is the first of its table. */
bool is_first_of_table(const struct mk_write *w, uint32_t i);

/* Partitions of a table, as the declaration has it: values of their columns. */
struct owners {
	const struct mk_table *table;
	struct mk_arena *arena;
	uint32_t parts, n;
	const struct mk_value **v;
};

/* ---- server_schema.c ------------------------------------------------------- */

/* Creates and migrates, one node at a time (or with dry_run says what it would do). 0, or -MK_E... after a
 * line in d; the connection is then only to be closed. */
int schema_apply(struct mk_backend_conn *c, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d);
/* The part of it that schema_attempt calls. recorded: meerkat_tables exists. */
int tables_apply(struct mk_backend_conn *c, const struct mk_table *const *tables, bool recorded, bool dry_run,
	struct mk_diag *d);

#endif
