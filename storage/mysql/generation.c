/*
 * mysql/generation.c - writes the row of meerkat_generation (sql/primary.h)
 *
 * All of this is a part of connecting, and has its deadline.
 */
#include "inner.h"

bool generation_store(struct mk_backend_conn *c, const struct mk_generation *g)
{
	const struct mk_value v[] = { mk_int(g->number), mk_textz(g->host), mk_textz(g->server) };

	trip_text(c, "INSERT INTO meerkat_generation VALUES (1, ?, ?, ?) ON DUPLICATE KEY UPDATE "
		"generation = GREATEST(generation, VALUES(generation)), host = VALUES(host), "
		"server = VALUES(server)", v);
	return trip_end(c, END_WRITES, NULL, NULL) == MK_STORE_OK;
}

/* MariaDB counts its running replication threads. MySQL has a row for each source. */
static void read_sources(void *arg, unsigned, struct answer *a)
{
	if (answer_next(a))
		*(bool *)arg = !mk_streq(answer_text(a, 0), "Slaves_running") || answer_int(a, 1) != 0;
}

const char *generation_why_standby(struct mk_backend_conn *c)
{
	bool replicates = false;

	if (c->own->shares_data)
		return "and is a replica";
	/* read_only does not bind administrators. */
	trip_text(c, "SET SESSION TRANSACTION READ ONLY", NULL);
	trip_text(c, c->own->is_mariadb ? "SHOW GLOBAL STATUS LIKE 'Slaves_running'" : "SHOW REPLICA STATUS",
		NULL);
	if (trip_end(c, END_READS, read_sources, &replicates) != MK_STORE_OK)
		return "and may be a replica; the privilege REPLICATION CLIENT is needed to tell";
	return replicates ? "and is a replica" : NULL;
}
