/*
 * pgsql/health.c - for `meerkatctl check`: the settings of PostgreSQL that keep data safe
 */
#include "pgsql.h"

#include <meerkat/connection.h>

#include "../../plugins/lib/host-list/host_list.h"

static const char query[] = "SELECT current_setting('fsync'), current_setting('full_page_writes'), "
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

static void compare(void *arg, unsigned index, const PGresult *r)
{
	struct audit *a = arg;

	(void)index;
	if (PQntuples(r) != 1)
		return;
	const char *mode = PQgetvalue(r, 0, COMMIT_MODE);
	bool waits_for_standby = mk_streq(PQgetvalue(r, 0, HAS_STANDBY), "t") && !mk_streq(mode, "local");

	for (int k = FSYNC; k <= FULL_PAGES; k++)
		audit_compare(a, &settings[k], PQgetvalue(r, 0, k));
	if (mk_streq(mode, "off"))
		audit_warn(a, "remove synchronous_commit from the backend's settings",
			"has synchronous_commit off, so a crash loses its latest writes");
	else if (strchr(a->host, ',') != NULL && !waits_for_standby)
		audit_warn(a, "set synchronous_standby_names in PostgreSQL, and leave the backend's "
			"synchronous_commit on", "waits for no standby, so a failover can lose writes");
	if (!PQgetisnull(r, 0, NOT_OWNED))
		audit_warn(a, "make the backend's user the owner of all tables, with ALTER TABLE",
			"its table %s belongs to another role, " NO_PARTITIONS, PQgetvalue(r, 0, NOT_OWNED));
	if (mk_streq(PQgetvalue(r, 0, MAY_CREATE), "f"))
		audit_warn(a, "grant CREATE on the schema to the backend's user",
			"does not let Meerkat create tables, " NO_PARTITIONS);
	audit_end(a);
}

static bool takes_writes(struct mk_backend_conn *c)
{
	static const char *const probe[] = WRITE_PROBE;

	if (!trip_begin(c, TRIP_WRITE, 1)) {
		trip_refused(c);
		return false;
	}
	trip_text(c, "BEGIN", 0, NULL);
	for (const char *const *sql = probe; *sql != NULL; sql++)
		trip_text(c, *sql, 0, NULL);
	return trip_end(c, END_READS, NULL, NULL) == MK_STORE_OK;
}

static void audit_server(struct mk_backend_conn *c, struct audit *a)
{
	if (!takes_writes(c)) {
		audit_writes_refused(a, c->reason);
		c->lost = true;        /* ends the transaction                  */
	}
	if (trip_begin(c, TRIP_OTHER, 1)) {
		trip_text(c, query, 0, NULL);
		trip_end(c, END_READS, compare, a);
	}
}

static void check_health(struct mk_inst *i, struct mk_check *check, struct mk_store *st)
{
	const struct mk_backend_db *db = mk_inst_data(i);

	(void)st;
	if (db != NULL)
		primary_health(&db->primary,
			&(struct audit){ .check = check, .plugin = "pgsql", .host = db->conf->host });
}

static void check_services(struct mk_inst *i, struct mk_check *check, struct mk_store *st)
{
	struct mk_backend_db *db = mk_inst_data(i);

	if (db == NULL)
		return;
	struct audit a = { .check = check, .plugin = "pgsql", .host = db->conf->host };
	struct mk_backend_conn *c = mk_arena_alloc(mk_store_arena(st), sizeof *c);
	bool is_awaited = false;

	c->db = db;
	primary_audit(&db->primary, c, &a);
	if (conn_init(c, db) == 0 && standby_is_awaited(c, &is_awaited) == MK_STORE_OK && is_awaited) {
		mk_check_report(check, MK_CHECK_ERROR, a.plugin, a.host, "start the standby, or remove it "
			"from synchronous_standby_names", "waits for a synchronous standby, so writes fail");
	} else if (c->refused) {
		audit_refused(&a, c->reason);
	} else if (c->lost) {
		audit_unreachable(&a, c->reason);
	} else {
		audit_server(c, &a);
	}
	conn_fini(c);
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
