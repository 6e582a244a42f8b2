/*
 * mysql/generation.c - reads and writes the row of meerkat_generation (sql/primary.h)
 *
 * All of this is a part of connecting, and has its deadline.
 */
#include "inner.h"

#include <stdio.h>

static void read_row(void *arg, unsigned index, const struct answer *a)
{
	MYSQL_ROW row = a->rows != NULL ? mysql_fetch_row(a->rows) : NULL;
	struct mk_generation *g = arg;

	(void)index;
	if (row == NULL)
		return;
	g->number = row_int(row, 0);
	snprintf(g->host, sizeof g->host, "%s", row[1]);
	snprintf(g->server, sizeof g->server, "%s", row[2]);
}

bool generation_read(struct mk_backend_conn *c, struct host_state *out)
{
	c->may_lack_table = true;
	trip_text(c, GENERATION_READ, NULL);
	enum mk_store_status s = trip_end(c, END_READS, read_row, &out->stored);
	c->may_lack_table = false;
	out->has_table = s == MK_STORE_OK;
	return s <= MK_STORE_NOTFOUND;
}

bool generation_store(struct mk_backend_conn *c, const struct mk_generation *g)
{
	const struct mk_value v[] = { mk_int(g->number), mk_textz(g->host), mk_textz(g->server) };

	trip_text(c, "INSERT INTO meerkat_generation VALUES (1, ?, ?, ?) ON DUPLICATE KEY UPDATE "
		"generation = GREATEST(generation, VALUES(generation)), host = VALUES(host), "
		"server = VALUES(server)", v);
	return trip_end(c, END_WRITES, NULL, NULL) == MK_STORE_OK;
}

/* MariaDB counts its running replication threads. MySQL has a row for each source. */
static void read_sources(void *arg, unsigned index, const struct answer *a)
{
	MYSQL_ROW row = a->rows != NULL ? mysql_fetch_row(a->rows) : NULL;

	(void)index;
	if (row != NULL)
		*(bool *)arg = !mk_streq(row[0], "Slaves_running") || row_int(row, 1) != 0;
}

const char *generation_why_standby(struct mk_backend_conn *c)
{
	bool replicates = false;

	if (c->shares_data)
		return "and is a replica";
	/* read_only does not bind administrators. */
	trip_text(c, "SET SESSION TRANSACTION READ ONLY", NULL);
	trip_text(c, c->is_mariadb ? "SHOW GLOBAL STATUS LIKE 'Slaves_running'" : "SHOW REPLICA STATUS",
		NULL);
	if (trip_end(c, END_READS, read_sources, &replicates) != MK_STORE_OK)
		return "and may be a replica; the privilege REPLICATION CLIENT is needed to tell";
	return replicates ? "and is a replica" : NULL;
}
