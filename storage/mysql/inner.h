/*
 * mysql/inner.h - inside of the backend for MariaDB and MySQL
 *
 * Everything is a round trip (conn.c): statements that are sent as one text, run by the
 * server until one fails, and answered before a deadline. A connection is used by one
 * thread at a time; nothing but the settings is shared.
 */
#ifndef MYSQL_INNER_H
#define MYSQL_INNER_H

#include <stdatomic.h>
#include <meerkat/plugin.h>
#include <meerkat/backend.h>

#include "../remote/audit.h"
#include "../sql/call.h"
#include "../../plugins/lib/mariadb/mariadb.h"
#include "../sql/ops.h"
#include "../sql/primary.h"
#include "../sql/trips.h"

extern const struct sql_dialect mysql_dialect;

struct mk_backend_db {
	struct mk_inst *inst;
	const struct mysql_conf *conf; /* borrowed: lives as long               */
	_Atomic mk_usec complained;    /* last time a failure was logged        */
	struct primary primary;
	_Atomic int ahead;             /* the month whose successor has its
	                                * partitions (parts.c)                  */
	_Atomic unsigned unanswered;   /* commits that may wait for a replica (standby.c) */
	_Atomic bool warned;           /* that commits are not durable          */
};

struct mk_backend_conn {
	struct mk_backend_db *db;
	MYSQL *h;
	bool is_mariadb;
	bool shares_data;              /* a member of Galera, or a reader of Aurora */
	size_t packet_max;             /* the longest text that it takes        */
	mk_usec clock_offset;          /* the server's clock minus ours, or a little less */
	bool has_wrong_clock;          /* connect again to read it              */
	struct primary_link link;
	bool may_lack_table;           /* a missing table is NOTFOUND, and no failure */
	/* the round trip under way, or the last one */
	struct sql_gen gen;            /* what is to be sent                    */
	enum trip trip;
	int factor;                    /* times statement_timeout               */
	mk_usec began, deadline;
	unsigned sent, done;           /* statements; how many were answered    */
	bool has_begun;                /* a transaction that isn't committed    */
	bool lost;                     /* of no use any more                    */
	bool refused;                  /* connecting failed, and needs an operator */
	bool is_open;                  /* inside a transaction of several trips */
	bool is_held_back;             /* a write that trip_begin has refused   */
	bool again;                    /* deadlock and the like: try once more  */
	unsigned failed;               /* number of the statement that failed   */
	unsigned code;                 /* of the last failure                   */
	char reason[256];
};

/* ---- conn.c ---------------------------------------------------------------- */

extern const struct primary_ops conn_ops;
/* Connects to the host that primary.h chooses; each has connect_timeout. 0, or after a line in the log, with
 * the reason in c->reason: -MK_EAGAIN (the server is unavailable), or -MK_EIO (it refuses us, or isn't what
 * we need). */
int  conn_init(struct mk_backend_conn *c, struct mk_backend_db *db);
void conn_fini(struct mk_backend_conn *c);

/*
 * Begins a round trip of a kind, whose deadline is statement_timeout (factor times that) and a
 * second. A connection that was found closed before anything is sent is opened again (not while
 * is_open). False: the backend is unavailable (RETRY); c->reason says why.
 */
bool trip_begin(struct mk_backend_conn *c, enum trip kind, int factor);
/* The status of a write whose trip_begin has failed. */
enum mk_store_status trip_refused(struct mk_backend_conn *c);
/* What follows is one transaction, until trip_end(END_COMMITS) or trip_undo. */
void trip_open(struct mk_backend_conn *c);
/* Adds a statement; `?` stands for the next of v. */
void trip_text(struct mk_backend_conn *c, const char *sql, const struct mk_value *v);
void trip_call(struct mk_backend_conn *c, const struct mk_table *t, const struct sql_call *q);
/* Begins a statement whose text the caller adds to c->gen. */
void trip_next(struct mk_backend_conn *c, const struct mk_value *v);
/* Adds a condition that fails the statement if it begins after the deadline. With a factor of 1, trip_end
 * checks that by a statement in front. A longer trip can't have one: only its first answer may take long. */
void trip_add_deadline(struct mk_backend_conn *c);
/* So much was added that it should be sent (END_OPEN) before there is more. */
bool trip_is_long(const struct mk_backend_conn *c);

/* A statement's answer, before it is known whether the transaction stays. */
struct answer { MYSQL_RES *rows; uint64_t count; };    /* rows: NULL, or what it reads */
typedef void trip_fn(void *arg, unsigned index, const struct answer *a);
enum trip_end {
	END_READS,                     /* nothing is written: never UNCERTAIN   */
	END_WRITES,                    /* one statement, which commits itself   */
	END_OPEN,                      /* more of the transaction follows: what
	                                * is lost now was not written           */
	END_COMMITS,                   /* commits what trip_open began          */
};
/* Sends, and waits for the answers. OK: the transaction is durable. Any other status except UNCERTAIN:
 * it was rolled back; c->failed, c->again and c->reason tell more. */
enum mk_store_status trip_end(struct mk_backend_conn *c, enum trip_end end, trip_fn *fn,
	void *arg);
void trip_undo(struct mk_backend_conn *c);

/* Field f of the row that was fetched, copied to a. */
struct mk_value row_value(MYSQL_ROW row, const unsigned long *length, unsigned f, uint16_t type,
	struct mk_arena *a);
int64_t row_int(MYSQL_ROW row, unsigned f);

/* ---- generation.c ---------------------------------------------------------- */

/* For a connection that is being opened. False: c->reason says why. */
bool generation_read(struct mk_backend_conn *c, struct host_state *out);
bool generation_store(struct mk_backend_conn *c, const struct mk_generation *g);
/* primary_ops.why_standby */
const char *generation_why_standby(struct mk_backend_conn *c);

/* ---- standby.c ------------------------------------------------------------- */

/* Whether commits of this user have long been waiting for a standby. Unless OK, *out is untouched. */
enum mk_store_status standby_is_awaited(struct mk_backend_conn *c, bool *out);
/* Before a round trip of this kind. False: it must not be sent. */
bool standby_admits(struct mk_backend_conn *c, enum trip kind);

/* ---- schema.c -------------------------------------------------------------- */

/* Creates and migrates, one node at a time (or with dry_run says what it would do). 0, or
 * -MK_E... after a line in d. */
int schema_apply(struct mk_backend_conn *c, const struct mk_table *const *tables,
	bool dry_run, struct mk_diag *d);
/* Runs one statement, with a timeout of minutes. Returns 0, or -MK_EIO after a line in d (may be NULL). */
int schema_run(struct mk_backend_conn *c, const char *what, const char *sql,
	const struct mk_value *v, trip_fn *fn, void *arg, struct mk_diag *d);
/* One node at a time changes the schema; waits so many seconds for another. */
int schema_lock(struct mk_backend_conn *c, int wait, struct mk_diag *d);
void schema_unlock(struct mk_backend_conn *c);

/* ---- parts.c --------------------------------------------------------------- */

/* Adds the partitions of a new TIME table to the text that creates it. */
void parts_add(struct sql_gen *g);
/* Partitions of the named table up to the next month's, under schema_lock. */
int parts_ahead(struct mk_backend_conn *c, const char *table, struct mk_diag *d);
/* The same for all tables, once a month, before something is written. */
void parts_renew(struct mk_backend_conn *c);

/* ---- ops.c ----------------------------------------------------------------- */

/* Whether a transaction that met a deadlock is to be run again; waits a moment. */
bool try_again(struct mk_backend_conn *c, enum mk_store_status s, int attempt);

/* health.c */
extern const struct mk_checks health_checks;

#endif
