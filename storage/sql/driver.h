/*
 * sql/driver.h - what a backend defines for the code of server.h
 *
 * That includes struct driver_conn and struct answer, and the operations of ops.h that server_ops.c lacks.
 */
#ifndef SQL_DRIVER_H
#define SQL_DRIVER_H

#include "server.h"

extern const struct sql_driver {
	const char *plugin, *product;
	size_t conn_size;     /* of struct driver_conn */
	const char *reserved; /* the prefix of the server's own tables, or NULL */
	/* Statements */
	const char *begin;
	const char *connections_query; /* how many we may open */
	const char *standby_query;     /* has a row if commits have long been waiting for a standby */
	const char *settings_query;    /* for settings_compare */
	/* Texts for the operator */
	const char *unreachable, *takes_no_writes, *standby_advice;
} sql_driver;

/* Sets host, database, statement_timeout and primary.database. 0, or -MK_E... after a line in d. */
int db_configure(struct mk_backend_db *db, struct mk_diag *d);
/* For `meerkatctl check`; arg is a struct audit. */
trip_fn settings_compare;

/* ---- connections ----------------------------------------------------------- */

extern const struct primary_ops conn_ops;
/* Connects to one host. After -MK_EIO, c->reason and c->refused say why. */
int conn_try(struct mk_backend_conn *c, const struct place *place, struct host_state *out);
/* Opens the connection again if it has to be. False if that fails. */
bool conn_refresh(struct mk_backend_conn *c);
/* Disconnects, and frees what c->own holds. */
void conn_fini(struct mk_backend_conn *c);
/* Logs c->reason, if may_complain. */
void complain(struct mk_backend_conn *c, const char *what);

/* ---- round trips ----------------------------------------------------------- */

/* The last step of trip_begin. */
void trip_reset(struct mk_backend_conn *c, int factor);
/* Adds a statement without parameters. */
void trip_plain(struct mk_backend_conn *c, const char *sql);
/* Adds the statement of q. False: trip_refused. */
bool trip_call(struct mk_backend_conn *c, const struct mk_table *t, const struct sql_call *q);

enum trip_end {
	END_READS,   /* nothing is written: never UNCERTAIN */
	END_STREAMS, /* the same for one statement, whose rows may reach fn one at a time */
	END_WRITES,  /* commits by itself */
	END_OPEN,    /* leaves a transaction open: what is lost now was not written */
	END_COMMITS, /* commits the open transaction */
};
/* Waits for the answers. OK: the transaction is durable. Any other status except UNCERTAIN: it was not
 * committed; c->failed, c->again and c->reason tell more. */
enum mk_store_status trip_end(struct mk_backend_conn *c, enum trip_end end, trip_fn *fn, void *arg);

/* Goes to the first row, or to the next one. False if there is none. */
bool answer_next(struct answer *a);
/* Field f of that row, for a statement in plain text. */
const char *answer_text(const struct answer *a, unsigned f);
/* The same for a statement of trip_call. A value is copied to the arena. */
int64_t answer_int(const struct answer *a, unsigned f);
struct mk_value answer_value(const struct answer *a, unsigned f, uint16_t type, struct mk_arena *arena);
/* Rows that the statement wrote. */
uint64_t answer_count(const struct answer *a);

/* ---- tables: 0, or -MK_E... after a line in d ------------------------------ */

/* Takes the lock, makes Meerkat's own tables, and calls tables_apply. */
int schema_attempt(struct mk_backend_conn *c, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d);
/* The last statement has not got a lock in time. schema_apply reports that. */
bool schema_is_blocked(const struct mk_backend_conn *c);
/* Gives fn the version and the columns that meerkat_tables has for t. */
int record_read(struct mk_backend_conn *c, const struct mk_table *t, trip_fn *fn, void *arg,
	struct mk_diag *d);
int table_create(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d);
/* Whether a table that has a record is there, and of the right kind. */
int table_check(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d);
int table_change(struct mk_backend_conn *c, const struct mk_table *t, const struct sql_change *what,
	struct mk_diag *d);
/* Makes the partitions of the named table up to the next month's. The caller has the schema's lock. */
int parts_ahead(struct mk_backend_conn *c, const char *table, struct mk_diag *d);

/* ---- retention ------------------------------------------------------------- */

/* Drops the months that have wholly expired. Rows below *below may have expired too; INT64_MIN: none. */
enum mk_store_status parts_expire(struct mk_backend_conn *c, const struct mk_table *t, struct mk_expiry *e,
	struct mk_arena *a, int64_t *below);
/* Deletes as many expired rows of x as one step should. x->n is then 0, unless there may be more. */
enum mk_store_status owners_expire(struct mk_backend_conn *c, struct owners *x, struct mk_expiry *e);

#endif
