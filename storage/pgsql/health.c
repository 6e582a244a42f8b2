/*
 * pgsql/health.c - for `meerkatctl check`: the settings of PostgreSQL that keep data safe
 */
#include "pgsql.h"

#include <meerkat/connection.h>

#include "../../plugins/lib/host-list/host_list.h"

const char settings_query[] =
	"SELECT current_setting('fsync'), current_setting('full_page_writes'), "
	"current_setting('synchronous_commit'), current_setting('synchronous_standby_names') <> '', "
	"(SELECT min(name) FROM meerkat_tables JOIN pg_catalog.pg_class ON oid = "
	"to_regclass(quote_ident(name)) WHERE NOT pg_has_role(relowner, 'USAGE')), "
	"has_schema_privilege(current_schema(), 'CREATE')";
enum { FSYNC, FULL_PAGES, COMMIT_MODE, HAS_STANDBY, NOT_OWNED, MAY_CREATE };

#define NO_PARTITIONS "so upgrades and the archives of later months will fail"

static const struct audit_setting settings[] = {
	[FSYNC] = { "fsync", "on", "off", "a power cut can destroy the database" },
	[FULL_PAGES] = { "full_page_writes", "on", "off",
		"a power cut can damage the database, unless its file system writes whole pages" },
};

void settings_compare(void *arg, unsigned, struct answer *r)
{
	struct audit *a = arg;

	if (!answer_next(r))
		return;
	const char *mode = answer_text(r, COMMIT_MODE);
	bool waits_for_standby = mk_streq(answer_text(r, HAS_STANDBY), "t") && !mk_streq(mode, "local");

	for (int k = FSYNC; k <= FULL_PAGES; k++)
		audit_compare(a, &settings[k], answer_text(r, k));
	if (mk_streq(mode, "off"))
		audit_warn(a, "remove synchronous_commit from the backend's settings",
			"has synchronous_commit off, so a crash loses its latest writes");
	else if (strchr(a->host, ',') != NULL && !waits_for_standby)
		audit_warn(a, "set synchronous_standby_names in PostgreSQL, and leave the backend's "
			"synchronous_commit on", "waits for no standby, so a failover can lose writes");
	if (!PQgetisnull(r->res, 0, NOT_OWNED))
		audit_warn(a, "make the backend's user the owner of all tables, with ALTER TABLE",
			"its table %s belongs to another role, " NO_PARTITIONS, answer_text(r, NOT_OWNED));
	if (mk_streq(answer_text(r, MAY_CREATE), "f"))
		audit_warn(a, "grant CREATE on the schema to the backend's user",
			"does not let Meerkat create tables, " NO_PARTITIONS);
	audit_end(a);
}

static void connections(struct mk_connections *all, const void *conf)
{
	const struct pgsql_conf *c = conf;
	char host[256];

	for (const char *list = c->host; list != NULL && host_list_next(&list, host, sizeof host);)
		mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection),
			.key = "host", .host = host, .port = (uint16_t)c->port,
			.tls = c->sslmode >= PGSQL_SSLMODE_PREFER ? MK_TLS_DISABLE : MK_TLS_VERIFY });
}

const struct mk_checks health_checks = { .size = sizeof health_checks, .health = check_health,
	.services = check_services, .connections = connections };
