/*
 * pgsql/generation.c - writes the row of meerkat_generation (sql/primary.h)
 */
#include "pgsql.h"

#include <stdio.h>

void generation_begin(struct mk_backend_conn *c)
{
	c->began = mk_now_usec();
	c->deadline = c->began + conf_of(c)->connect_timeout * 1000;
	c->sent = 0;
	c->own->needs_settings = c->own->is_pooled;
}

bool generation_store(struct mk_backend_conn *c, const struct mk_generation *g)
{
	char number[24];
	const char *v[] = { number, g->host, g->server };

	snprintf(number, sizeof number, "%lld", (long long)g->number);
	generation_begin(c);
	/* A primary that was just promoted may have no standby yet, and reads must not wait for one. */
	trip_text(c, "SELECT set_config('synchronous_commit', 'local', true)", 0, NULL);
	trip_text(c, "INSERT INTO meerkat_generation AS g VALUES (1, $1::bigint, $2, $3) ON CONFLICT (id) "
		"DO UPDATE SET generation = GREATEST(g.generation, excluded.generation), "
		"host = excluded.host, server = excluded.server", 3, v);
	return trip_end(c, END_COMMITS, NULL, NULL) == MK_STORE_OK;
}

static void read_flag(void *arg, unsigned, struct answer *r)
{
	*(bool *)arg = PQntuples(r->res) == 1 && mk_streq(PQgetvalue(r->res, 0, 0), "t");
}

const char *generation_why_standby(struct mk_backend_conn *c)
{
	bool replicates = true;

	generation_begin(c);
	trip_text(c, "SELECT pg_is_in_recovery() OR EXISTS (SELECT 1 FROM pg_catalog.pg_stat_subscription "
		"w JOIN pg_catalog.pg_subscription s ON s.oid = w.subid JOIN pg_catalog.pg_database d "
		"ON d.oid = s.subdbid WHERE w.pid IS NOT NULL AND d.datname = current_database())", 0, NULL);
	if (trip_end(c, END_READS, read_flag, &replicates) != MK_STORE_OK)
		return "and does not tell whether it is a standby";
	return replicates ? "and is a standby" : NULL;
}
