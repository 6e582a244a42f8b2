/*
 * sql/server.c - a database, from db_open to db_close, and its checks
 *
 * It is little but its settings. The core opens connections for its job threads. What concerns tables uses a
 * connection of its own for a moment.
 */
#include "driver.h"

#include <meerkat/connection_limit.h>
#include <stdlib.h>

static struct mk_backend_conn *conn_new(struct mk_backend_db *db)
{
	struct mk_backend_conn *c = mk_alloc(sizeof *c);

	c->db = db;
	c->own = mk_alloc(sql_driver.conn_size);
	return c;
}

void conn_close(struct mk_backend_conn *c)
{
	conn_fini(c);
	sql_fini(&c->gen);
	mk_free(c->own);
	mk_free(c);
}

int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out)
{
	struct mk_backend_conn *c = conn_new(db);

	if (conn_init(c) < 0) {
		conn_close(c);
		return -MK_EIO;
	}
	*out = c;
	return 0;
}

static void tell_allowed(void *arg, unsigned, struct answer *a)
{
	const struct mk_backend_db *db = arg;

	if (answer_next(a))
		mk_backend_allows_connections(db->conf, strtoll(answer_text(a, 0), NULL, 10));
}

static int with_connection(struct mk_backend_db *db, const struct mk_table *const *tables, bool dry_run,
	bool is_start, struct mk_diag *d)
{
	struct mk_backend_conn *c = conn_new(db);
	int r = conn_init(c);

	if (r < 0)
		mk_diag_add(d, "%s at %s: %s", sql_driver.product, db->host, c->reason);
	else
		r = schema_apply(c, tables, dry_run, d);
	if (r == 0 && is_start)
		trip_ask(c, sql_driver.connections_query, tell_allowed, db);
	if (r == -MK_EIO && (c->lost || c->link.is_read_only) && !c->refused)
		r = -MK_EAGAIN;
	conn_close(c);
	return r;
}

static enum mk_host_comparison compare_hosts(void *db)
{
	struct mk_backend_conn *c = conn_new(db);
	enum mk_host_comparison answer = primary_compare(&c->db->primary, c);

	conn_close(c);
	return answer;
}

void db_close(struct mk_backend_db *db)
{
	mk_generation_unwatch(db);
	audit_detach(db->inst, db);
	primary_fini(&db->primary);
	mk_free(db);
}

int db_open(struct mk_inst *i, const void *conf, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d, struct mk_backend_db **db_out)
{
	struct mk_backend_db *db = mk_alloc(sizeof *db);

	db->inst = i;
	db->conf = conf;
	db->primary = (struct primary){ .ops = &conn_ops, .inst = i, .conf = conf, .is_dry_run = dry_run };
	int r = db_configure(db, d);
	db->primary.hosts = db->host;
	primary_init(&db->primary);
	if (r == 0)
		r = with_connection(db, tables, dry_run, !dry_run, d);
	if (r < 0 || dry_run) {
		db_close(db);
		return r;
	}
	audit_attach(i, db);
	if (strchr(db->host, ',') != NULL)
		mk_generation_watch(db, compare_hosts);
	*db_out = db;
	return r;
}

int db_declare(struct mk_backend_db *db, const struct mk_table *const *tables, struct mk_diag *d)
{
	return with_connection(db, tables, false, false, d);
}

/* ---- for `meerkatctl check` --------------------------------------------------------- */

static bool takes_writes(struct mk_backend_conn *c)
{
	static const char *const probe[] = WRITE_PROBE;

	if (!trip_begin(c, TRIP_WRITE, 1)) {
		trip_refused(c);
		return false;
	}
	trip_plain(c, sql_driver.begin);
	for (const char *const *sql = probe; *sql != NULL; sql++)
		trip_plain(c, *sql);
	return trip_end(c, END_READS, NULL, NULL) == MK_STORE_OK;
}

static void audit_server(struct mk_backend_conn *c, struct audit *a)
{
	if (!takes_writes(c)) {
		audit_writes_refused(a, c->reason);
		c->lost = true; /* ends the transaction */
	}
	trip_ask(c, sql_driver.settings_query, settings_compare, a);
}

void check_health(struct mk_inst *i, struct mk_check *check, struct mk_store *)
{
	const struct mk_backend_db *db = mk_inst_data(i);

	if (db != NULL)
		primary_health(&db->primary,
			&(struct audit){ .check = check, .plugin = sql_driver.plugin, .host = db->host });
}

void check_services(struct mk_inst *i, struct mk_check *check, struct mk_store *)
{
	struct mk_backend_db *db = mk_inst_data(i);

	if (db == NULL)
		return;
	struct audit a = { .check = check, .plugin = sql_driver.plugin, .host = db->host };
	struct mk_backend_conn *c = conn_new(db);
	bool is_awaited = false;

	primary_audit(&db->primary, c, &a);
	if (conn_init(c) == 0 && standby_is_awaited(c, &is_awaited) == MK_STORE_OK && is_awaited)
		mk_check_report(check, MK_CHECK_ERROR, a.plugin, a.host, sql_driver.standby_advice,
			"waits for a synchronous standby, so writes fail");
	else if (c->refused)
		audit_refused(&a, c->reason);
	else if (c->lost)
		audit_unreachable(&a, c->reason);
	else
		audit_server(c, &a);
	conn_close(c);
}
