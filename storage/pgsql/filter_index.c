/*
 * pgsql/filter_index.c - builds the indexes of row filters while others go on writing
 *
 * CREATE INDEX CONCURRENTLY takes long on a large table, and waits for older snapshots such as a backup's. So
 * the caller waits only briefly, and then closes its connection; PostgreSQL finishes the statement anyway.
 * A partitioned table can't be indexed concurrently, so each partition gets an index of its own.
 */
#include "pgsql.h"

#include <stdio.h>

#define WAIT_USEC 2000000

enum state { READY = 'r', MISSING = 'm', BROKEN = 'b', BUSY = 'w', UNKNOWN = '?' };

/* Of the index $1 of the table $2. An interrupted build leaves an index that is not valid. */
#define STATE "SELECT CASE WHEN (SELECT indisvalid FROM pg_catalog.pg_index " \
	"WHERE indexrelid = to_regclass($1)) THEN 'r' " \
	"WHEN EXISTS (SELECT 1 FROM pg_catalog.pg_locks JOIN pg_catalog.pg_stat_activity USING (pid) " \
	"WHERE relation = to_regclass(quote_ident($2)) AND mode = 'ShareUpdateExclusiveLock' " \
	"AND backend_type = 'client backend') THEN 'w' WHEN to_regclass($1) IS NULL THEN 'm' ELSE 'b' END"
/* The partition of $1 that follows $2. Those that an operator has named otherwise get no index. */
#define NEXT_PARTITION "SELECT min(relname) FROM pg_partition_tree(quote_ident($1)::regclass) " \
	"JOIN pg_catalog.pg_class ON oid = relid WHERE isleaf AND relname > $2 " \
	"AND relname ~ '^[a-z0-9_]+$' AND pg_table_is_visible(oid)"
#define NO_LIMITS "SELECT set_config(name, '0', false) FROM pg_catalog.pg_settings WHERE name IN " \
	"('statement_timeout', 'lock_timeout', 'transaction_timeout', 'client_connection_check_interval')"

struct word { char z[64]; };

static void word_read(void *arg, unsigned, struct answer *r)
{
	struct word *w = arg;

	snprintf(w->z, sizeof w->z, "%s", PQgetvalue(r->res, 0, 0));
}

static enum state state_of(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_row_filter *f)
{
	struct word state = { "" };

	if (!trip_begin(c, TRIP_OTHER, 1))
		return UNKNOWN;
	sql_begin(&c->gen, &pgsql_dialect);
	sql_filter_index_name(&c->gen, t, f);
	trip_text(c, STATE, 2, (const char *[]){ c->gen.text.p, t->name });
	return trip_end(c, END_READS, word_read, &state) == MK_STORE_OK ? (enum state)state.z[0] : UNKNOWN;
}

/* True: the statement has succeeded in time. Behind a pooler it has no search path, since nothing may
 * precede it in its transaction. */
static bool run_concurrently(struct mk_backend_conn *c, const struct mk_table *t, const char *sql)
{
	enum mk_store_status s = MK_STORE_RETRY;
	bool is_ready = trip_begin(c, TRIP_OTHER, 1);

	if (is_ready && !c->own->is_pooled) {
		trip_text(c, NO_LIMITS, 0, NULL);
		is_ready = trip_end(c, END_READS, NULL, NULL) == MK_STORE_OK && trip_begin(c, TRIP_OTHER, 1);
	}
	if (is_ready) {
		c->own->needs_settings = false;
		trip_text(c, sql, 0, NULL);
		s = trip_end_within(c, WAIT_USEC);
	}
	if (s != MK_STORE_OK && s != MK_STORE_UNCERTAIN)
		mk_log(c->db->inst, MK_WARN, "an index could not be created, so the whole table is read",
			"table=%s reason=%s", t->name, c->reason);
	c->lost = true;                /* the next connection has its time limits again */
	return s == MK_STORE_OK;
}

static bool build(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_row_filter *f,
	enum state state)
{
	const char *schema = conf_of(c)->schema;
	struct sql_gen g = { 0 };

	if (state == BROKEN) {
		sql_begin(&g, &pgsql_dialect);
		sql_add(&g, "DROP INDEX CONCURRENTLY IF EXISTS ");
		sql_name(&g, schema, NULL);
		sql_add(&g, ".");
		sql_filter_index_name(&g, t, f);
		if (run_concurrently(c, t, g.text.p))
			state = MISSING;
	}
	if (state == MISSING) {
		mk_log(c->db->inst, MK_NOTICE, "creating an index in the background", "table=%s", t->name);
		sql_begin(&g, &pgsql_dialect);
		sql_add(&g, "CREATE INDEX CONCURRENTLY IF NOT EXISTS ");
		sql_filter_index(&g, schema, t, f);
		if (run_concurrently(c, t, g.text.p))
			state = state_of(c, t, f);
	}
	sql_fini(&g);
	return state == READY;
}

bool filter_index_ensure(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_row_filter *f)
{
	const enum state state = state_of(c, t, f);
	struct word name = { "" };
	const struct mk_table partition = { .name = name.z, .columns = t->columns };

	/* Older versions have indexed partitioned tables as a whole. */
	if (state == READY || !(t->flags & MK_TABLE_TIME))
		return build(c, t, f, state);
	while (trip_begin(c, TRIP_OTHER, 1)) {
		trip_text(c, NEXT_PARTITION, 2, (const char *[]){ t->name, name.z });
		if (trip_end(c, END_READS, word_read, &name) != MK_STORE_OK)
			break;
		if (name.z[0] == '\0')
			return true;
		if (!build(c, &partition, f, state_of(c, &partition, f)))
			break;
	}
	return false;
}
