/*
 * mysql/inner.h - inside of the backend for MariaDB and MySQL
 *
 * Everything is a round trip (conn.c): statements that are sent as one text, run by the
 * server until one fails, and answered before a deadline. A connection is used by one
 * thread at a time; nothing but the settings is shared.
 */
#ifndef MYSQL_INNER_H
#define MYSQL_INNER_H

#include "../../plugins/lib/mariadb/mariadb.h"
#include "../sql/driver.h"

extern const struct sql_dialect mysql_dialect;

static inline const struct mysql_conf *conf_of(const struct mk_backend_conn *c) { return c->db->conf; }

struct driver_conn {
	MYSQL *h;
	bool is_mariadb;
	bool shares_data;              /* a member of Galera, or a reader of Aurora */
	size_t packet_max;             /* the longest text that it takes        */
	/* the round trip under way, or the last one */
	int factor;                    /* times statement_timeout               */
	unsigned done;                 /* statements that were answered         */
	bool has_begun;                /* a transaction that isn't committed    */
};

struct answer {
	MYSQL_RES *rows;               /* NULL, or what it reads                */
	uint64_t count;
	MYSQL_ROW row;                 /* these two are set by answer_next      */
	const unsigned long *length;
};

/* ---- conn.c ---------------------------------------------------------------- */

/* What follows is one transaction, until trip_end(END_COMMITS) or trip_undo. */
void trip_open(struct mk_backend_conn *c);
/* Adds a statement; `?` stands for the next of v. */
void trip_text(struct mk_backend_conn *c, const char *sql, const struct mk_value *v);
/* Begins a statement whose text the caller adds to c->gen. */
void trip_next(struct mk_backend_conn *c, const struct mk_value *v);
/* Adds a condition that fails the statement if it begins after the deadline. With a factor of 1, trip_end
 * checks that by a statement in front. A longer trip can't have one: only its first answer may take long. */
void trip_add_deadline(struct mk_backend_conn *c);
/* So much was added that it should be sent (END_OPEN) before there is more. */
bool trip_is_long(const struct mk_backend_conn *c);

void trip_undo(struct mk_backend_conn *c);

int64_t row_int(MYSQL_ROW row, unsigned f);

/* ---- generation.c ---------------------------------------------------------- */

/* primary_ops.store */
bool generation_store(struct mk_backend_conn *c, const struct mk_generation *g);
/* primary_ops.why_standby */
const char *generation_why_standby(struct mk_backend_conn *c);

/* ---- schema.c -------------------------------------------------------------- */

/* Runs one statement, with a timeout of minutes. Returns 0, or -MK_EIO after a line in d (may be NULL). */
int schema_run(struct mk_backend_conn *c, const char *what, const char *sql,
	const struct mk_value *v, trip_fn *fn, void *arg, struct mk_diag *d);
/* One node at a time changes the schema; waits so many seconds for another. */
int schema_lock(struct mk_backend_conn *c, int wait, struct mk_diag *d);
void schema_unlock(struct mk_backend_conn *c);

/* ---- parts.c --------------------------------------------------------------- */

/* Adds the partitions of a new TIME table to the text that creates it. */
void parts_add(struct sql_gen *g);
/* parts_ahead for all tables, once a month, before something is written. */
void parts_renew(struct mk_backend_conn *c);

/* health.c */
extern const char settings_query[];
extern const struct mk_checks health_checks;

#endif
