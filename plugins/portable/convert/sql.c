/*
 * convert/sql.c - the database of an ejabberd or a MongooseIM, in PostgreSQL, MariaDB, MySQL or SQLite
 *
 * psql or mariadb give each table in the order of domains and users (rows.c). The columns show
 * which of the two servers wrote the database.
 */
#include "convert.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "archives.h"
#include "groups.h"
#include "marks.h"
#include "progress.h"
#include "sqlite.h"
#include "unreadable.h"
#include "base/ban.h"

#define PROBES_BYTES (64u << 10)       /* an argument of a program is limited   */

/* The differences between the SQL dialects, as format strings that take an expression. */
struct dialect {
	const char *ordered;           /* as strcmp() orders them               */
	const char *local, *host;      /* of an address                         */
	const char *joined;            /* of many rows, with bytes 1 between    */
	const char *list;              /* the same as what a list has           */
	const char *text_hex;          /* of a text's bytes                     */
	const char *hex, *nothing;
	const char *columns, *tables;  /* as those of information_schema        */
	const char *instant;           /* a TIMESTAMP as text, whatever the session's time zone */
	const char *quoted;            /* the name of a table                   */
};
#define LISTED(schema) "information_schema.tables WHERE table_type = 'BASE TABLE' AND table_schema = " schema
/* information_schema hides a table that the role may not read, which would then pass for absent. */
#define PGSQL_COLUMNS "(SELECT relname table_name, attname column_name, " \
	"CASE WHEN attnum = 1 AND relkind = 'r' AND relpages = 0 AND has_table_privilege(t.oid, 'SELECT') " \
	"THEN 'unused ' ELSE '' END || " \
	"format_type(atttypid, NULL) data_type FROM pg_class t JOIN pg_attribute ON attrelid = t.oid " \
	"JOIN pg_namespace s ON s.oid = relnamespace WHERE relkind IN ('r', 'p', 'v', 'f') AND attnum > 0 " \
	"AND NOT attisdropped AND pg_table_is_visible(t.oid) AND nspname = ANY (current_schemas(false))) c"
#define SQLITE_TABLES "(SELECT name table_name FROM sqlite_master WHERE type = 'table' " \
	"AND name NOT GLOB 'sqlite_*')"
static const struct dialect pgsql = {
	.ordered = "(%s) COLLATE \"C\"", .local = "split_part(%s, '@', 1)", .host = "split_part(%s, '@', 2)",
	.joined = "string_agg(%s, chr(1))", .list = "string_agg(%s, ',')", .hex = "encode(%s, 'hex')",
	.nothing = "''::text", .columns = PGSQL_COLUMNS,
	.tables = LISTED("ANY (current_schemas(false))"), .quoted = "\"%s\"",
	.instant = "to_char(%s, 'YYYYMMDDHH24MISSUS')",
	.text_hex = "encode(convert_to(%s, 'UTF8'), 'hex')",
};
static const struct dialect mysql = {
	.ordered = "CONVERT(%s USING utf8mb4) COLLATE utf8mb4_bin", .local = "SUBSTRING_INDEX(%s, '@', 1)",
	.host = "SUBSTRING_INDEX(%s, '@', -1)", .joined = "GROUP_CONCAT(%s SEPARATOR '\x01')",
	.list = "GROUP_CONCAT(%s SEPARATOR ',')", .hex = "HEX(%s)", .nothing = "''",
	.columns = "information_schema.columns WHERE table_schema = DATABASE()",
	.tables = LISTED("DATABASE()"),
	.quoted = "`%s`", .text_hex = "HEX(%s)", .instant = "UNIX_TIMESTAMP(%s)",
};
static const struct dialect sqlite = {
	.ordered = "%s", .local = "split_part(%s, '@', 1)", .host = "split_part(%s, '@', 2)",
	.joined = "group_concat(%s, char(1))", .list = "group_concat(%s, ',')", .hex = "hex(%s)",
	.nothing = "''", .quoted = "[%s]", .text_hex = "hex(%s)", .tables = SQLITE_TABLES, .instant = "%s",
	.columns = "(SELECT table_name, name column_name, type data_type FROM " SQLITE_TABLES
		", pragma_table_info(table_name))",
};

static const struct dialect *sql;
static const char *database[32];       /* the program and its arguments, before the query */
static unsigned words;
static struct mk_arena *forever;
static const char *columns;            /* "TABLE.COLUMN" in lines; also with ":bytea" */
static const char *empty = " ";        /* tables that are known to have no rows, a blank behind each */
static const char *server;             /* the column with the domain, or NULL   */
static const char *host_of_x;          /* the domain of table x in a query      */
static const char *snapshot;           /* of PostgreSQL, in which queries read; or NULL */
static struct mk_buf asked;            /* the queries for rows so far, a blank behind each */
static struct mk_buf passed_over;      /* queries that count the rows which those do not give */

/* Inserts an expression into one of the dialect's formats. */
static const char *as(const char *format, const char *expression)
{
	struct mk_buf b = { 0 };
	const char *at = strstr(format, "%s"), *s;

	mk_buf_printf(&b, "%.*s%s%s", (int)(at - format), format, expression, at + 2);
	s = mk_arena_strdup(forever, mk_buf_z(&b));
	mk_buf_free(&b);
	return s;
}

/* ---- where it is ------------------------------------------------------------------------------ */

static const char *decoded(const char *part)
{
	char *plain = uri_decoded(part);
	const char *s = mk_arena_strdup(forever, plain);

	mk_free(plain);
	return s;
}

static void use_mysql(const char *uri)
{
	/* mysql://USER[:PASSWORD]@HOST[:PORT]/DATABASE[?socket=PATH] */
	char *rest = mk_arena_strdup(forever, strstr(uri, "://") + 3), *path = strchr(rest, '/'), *at, *more;
	const char *options = "SET SESSION net_write_timeout = 31536000, group_concat_max_len = 16777216"
		" /*M!100101 , max_statement_time = 0 */ /*!50708 , max_execution_time = 0 */";

	if (path == NULL || path[1] == '\0' || path[1] == '?')
		fail("%s names no database: mysql://USER@HOST/DATABASE", uri);
	*path++ = '\0';
	more = strchr(path, '?');
	if (more != NULL)
		*more++ = '\0';
	sql = &mysql;
	database[words++] = "mariadb";
	database[words++] = "--quick";
	database[words++] = "--batch";
	database[words++] = "--skip-column-names";
	database[words++] = "--default-character-set=utf8mb4";
	/* A table may wait for hours until it is its turn. */
	database[words++] = mk_arena_printf(forever, "--init-command=%s", options);
	at = strrchr(rest, '@');
	if (at != NULL) {
		char *password = strchr(rest, ':');
		*at = '\0';
		if (password != NULL && password < at) {
			*password++ = '\0';
			/* Not on the command line, which others see. */
			setenv("MYSQL_PWD", decoded(password), 1);
		}
		if (*rest != '\0')
			database[words++] = mk_arena_printf(forever, "--user=%s", decoded(rest));
		rest = at + 1;
	}
	at = strrchr(rest, ':');
	if (at != NULL && strchr(at, ']') == NULL) {
		*at = '\0';
		database[words++] = mk_arena_printf(forever, "--port=%s", at + 1);
	}
	if (more != NULL && strncmp(more, "socket=", 7) == 0)
		database[words++] = mk_arena_printf(forever, "--socket=%s", decoded(more + 7));
	else if (*rest != '\0')
		database[words++] = mk_arena_printf(forever, "--host=%s", rest);
	database[words++] = decoded(path);
	database[words++] = "--execute";
}

static bool is_debian_wrapper(const char *program)
{
	char *folders = mk_arena_strdup(forever, getenv("PATH") != NULL ? getenv("PATH") : "");
	char path[PATH_MAX];

	for (const char *folder; (folder = strsep(&folders, ":")) != NULL;)
		if (realpath(mk_arena_printf(forever, "%s/%s", folder, program), path) != NULL)
			return mk_streq(strrchr(path, '/'), "/pg_wrapper");
	return false;
}

/* That script takes longer to start than most queries. So it is run once, to learn which program it starts,
 * and with which settings. */
static void skip_debian_wrapper(void)
{
	struct rows r = { 0 };

	if (getenv("PGCLUSTER") != NULL || !is_debian_wrapper(database[0]))
		return;
	database[words] = "\\! readlink /proc/$PPID/exe; env | grep '^PG[A-Z]*='";
	for (rows_run(&r, database, "the database can't be read", NULL); !r.is_over; rows_next(&r)) {
		char *value = r.col[0];

		if (mk_streq(strrchr(value, '/'), "/psql") && access(value, X_OK) == 0)
			database[0] = mk_arena_strdup(forever, value);
		else if (strchr(value, '=') != NULL && strsep(&value, "=") != NULL)
			setenv(r.col[0], value, 0);
	}
}

static void use_pgsql(const char *uri)
{
	sql = &pgsql;
	setenv("PGCLIENTENCODING", "UTF8", 1);
	for (const char *const *w = (const char *const []){ "psql", "-X", "-qAt", "-v", "ON_ERROR_STOP=1",
		"-d", uri, "-c", NULL }; *w != NULL; w++)
		database[words++] = *w;
	skip_debian_wrapper();
}

/* ---- tables ----------------------------------------------------------------------------------- */

/* A table may wait for hours until it is its turn, so the limits of the site's application are lifted. That
 * holds for this transaction only, because a pool may give the connection to others. Compiling a query takes
 * longer than it saves. It prints nothing. */
static const char *begin_pgsql(bool by_index)
{
	return mk_arena_printf(forever, "BEGIN ISOLATION LEVEL REPEATABLE READ; %s"
		"SELECT 1 WHERE (SELECT count(set_config(name, '0', true)) FROM pg_settings WHERE name IN "
		"('statement_timeout', 'lock_timeout', 'idle_in_transaction_session_timeout', "
		"'transaction_timeout', 'jit'%s)) < 0;",
		snapshot != NULL ? as("SET TRANSACTION SNAPSHOT '%s'; ", snapshot) : "",
		by_index ? ", 'enable_seqscan'" : "");
}

static void query_part(struct rows *r, const char *select, const struct source_part *part)
{
	const char **word = database + words;

	if (sql == &sqlite) {
		sqlite_query(r, select);
		return;
	}
	if (sql == &pgsql) {
		*word++ = begin_pgsql(false);
		*word++ = "-c";
		*word++ = mk_arena_printf(forever, "COPY (%s) TO STDOUT", select);
		*word++ = "-c";
	}
	*word++ = sql == &pgsql ? "COMMIT" : select;
	*word = NULL;
	r->part = part;
	rows_run(r, database, "the database can't be read", NULL);
}

static void query(struct rows *r, const char *select) { query_part(r, select, part_of_query(select)); }

/* Returns the input of the database's client. */
static FILE *run_script(struct rows *r)
{
	const char *argv[sizeof database / sizeof *database] = { NULL };
	FILE *to;

	memcpy(argv, database, (words - 1) * sizeof *argv);
	rows_run(r, argv, "the database can't be read", &to);
	return to;
}

bool sql_is_pgsql(void) { return sql == &pgsql; }

const char *sql_ordered(const char *expression) { return as(sql->ordered, expression); }

/* Users choose these texts, so whatever could mean something in SQL is written in hexadecimal digits. */
const char *sql_text(struct mk_arena *a, const char *text)
{
	struct mk_buf b = { 0 };

	mk_buf_addz(&b, sql == &pgsql ? "E'" : "_utf8mb4 X'");
	for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++)
		if (sql != &pgsql)
			mk_buf_printf(&b, "%02x", *c);
		else if (*c < 0x80)
			mk_buf_printf(&b, "\\x%02x", *c);
		else
			mk_buf_addc(&b, (char)*c);
	text = mk_arena_printf(a, "%s'", mk_buf_z(&b));
	mk_buf_free(&b);
	return text;
}

/* PostgreSQL overestimates how many rows are new. It would read the whole table. */
void sql_query_by_index(struct rows *r, const char *select)
{
	FILE *to = run_script(r);

	r->part = part_of_query(select);
	if (sql == &pgsql)
		fprintf(to, "%s\nCOPY (%s) TO STDOUT;\nCOMMIT;\n", begin_pgsql(true), select);
	else
		fprintf(to, "%s;\n", select);
	if (fclose(to) != 0)
		fail("%s", r->error);
	rows_next(r);
}

static bool has(const char *column)
{
	size_t n = strlen(column);

	for (const char *p = columns + 1; (p = strstr(p, column)) != NULL; p += n)
		if (p[-1] == '\n' && p[n] == '\n')
			return true;
	return false;
}

/* text: begins with the name of a table. */
static bool is_known_empty(const char *text)
{
	return strstr(empty, mk_arena_printf(forever, " %.*s ", (int)strcspn(text, " ."), text)) != NULL;
}

/* The rows of `table` ("NAME ALIAS") that meet a condition are not read, and are reported as `which`. */
static void pass_over(const char *table, const char *condition, const char *which)
{
	mk_buf_printf(&passed_over, " UNION ALL SELECT '', '%.*s %s', count(*) FROM %s WHERE %s",
		(int)strcspn(table, " "), table, which, table, condition);
}

/* Rows of `table` are read only through their row in `parent`. */
static void depends(const char *table, const char *parent, const char *on)
{
	pass_over(table, mk_arena_printf(forever, "NOT EXISTS (SELECT 1 FROM %s WHERE %s)", parent, on),
		mk_arena_printf(forever, "that belong to no row of %.*s", (int)strcspn(parent, " "), parent));
}

static const char *joined(const char *table, const char *parent, const char *on)
{
	const char *from = mk_arena_printf(forever, "%s JOIN %s ON %s", table, parent, on);

	if (strstr(mk_buf_z(&asked), from) == NULL)
		depends(table, parent, on);
	return from;
}

/* Selects values from `from`, sorted by host, user, and then `order` (may be NULL). Rows that come in
 * another order than last time change their owner's digest. */
static void rows_from(struct rows *r, const char *host, const char *user, const char *values,
	const char *from, const char *order)
{
	mk_buf_addz(&asked, values);
	MK_BUF_LIT(&asked, " FROM ");
	mk_buf_addz(&asked, from);
	mk_buf_addc(&asked, ' ');
	if ((r->is_over = is_known_empty(from)))
		return;
	query(r, mk_arena_printf(forever, "SELECT %s, %s, %s FROM %s ORDER BY %s, %s%s%s", host, user, values,
		from, as(sql->ordered, host), as(sql->ordered, user), order != NULL ? ", " : "",
		order != NULL ? order : ""));
}

/* Opens the rows of a table, aliased as x, if it exists with a column `username`. */
static void table_open(struct rows *r, const char *table, const char *values, const char *order)
{
	if (has(mk_arena_printf(forever, "%s.username", table)))
		rows_from(r, host_of_x, "x.username", values, mk_arena_printf(forever, "%s x", table), order);
}

/* The value of a query for one row, or "". */
static const char *value_of(const char *select)
{
	struct rows r = { 0 };
	const char *value = "";

	for (query(&r, mk_arena_printf(forever, "SELECT '', '', %s", select)); !r.is_over; rows_next(&r))
		value = mk_arena_strdup(forever, r.col[2]);
	return value;
}

static uint64_t count_rows(const char *table)
{
	return is_known_empty(table) ? 0 : strtoull(value_of(as("count(*) FROM %s", table)), NULL, 10);
}

static bool is_empty(const char *table) { return count_rows(table) == 0; }

/* " AND o.server = x.server", where there is such a column. */
static const char *same_server(const char *other)
{
	return server != NULL ? mk_arena_printf(forever, " AND %s.%s = x.%s", other, server, server) : "";
}

/* ---- whose database it is --------------------------------------------------------------------- */

/* A query costs a connection, and a site uses few of its tables. The statistics only tell where to look. */
static void find_empty(struct mk_buf *probes)
{
	struct rows r = { .is_over = true };

	if (probes->n != 0)
		query(&r, mk_buf_z(probes));
	for (; !r.is_over; rows_next(&r))
		empty = mk_arena_printf(forever, "%s%s ", empty, r.col[1]);
	mk_buf_free(probes);
}

static void look(void)
{
	struct rows r = { 0 };
	struct mk_buf all = { 0 }, probes = { 0 };

	/* A user with rights only to single tables sees no others, and is refused this statement. */
	if (sql == &mysql) {
		database[words] = "CHECKSUM TABLE meerkat_absent_table";
		rows_run(&r, database,
			"the database can't be read; its user needs SELECT on the whole database", NULL);
		while (!r.is_over)
			rows_next(&r);
	}
	query(&r, mk_arena_printf(forever, "SELECT '', '', concat(table_name, '.', column_name), data_type "
		"FROM %s", sql->columns));
	mk_buf_addc(&all, '\n');
	for (; !r.is_over; rows_next(&r)) {
		mk_buf_printf(&all, "%s\n", r.col[2]);
		if (strstr(r.col[3], "bytea") != NULL)
			mk_buf_printf(&all, "%s:bytea\n", r.col[2]);
		const char *table = strsep(&r.col[2], ".");

		if (strncmp(r.col[3], "unused ", 7) == 0 && name_ok(table) && probes.n < PROBES_BYTES)
			mk_buf_printf(&probes, "%sSELECT '', '%s' WHERE NOT EXISTS (SELECT 1 FROM \"%s\")",
				probes.n != 0 ? " UNION ALL " : "", table, table);
	}
	find_empty(&probes);
	columns = mk_arena_strdup(forever, mk_buf_z(&all));
	mk_buf_free(&all);
}

/* From now on, the tables that the survey could not read count as absent. */
static void hide_skipped(void)
{
	struct mk_buf all = { 0 };

	mk_buf_addc(&all, '\n');
	for (const char *line = columns + 1, *end; (end = strchr(line, '\n')) != NULL; line = end + 1)
		if (!table_is_skipped(mk_arena_strndup(forever, line, strcspn(line, ".\n"))))
			mk_buf_add(&all, line, (size_t)(end + 1 - line));
	columns = mk_arena_strdup(forever, mk_buf_z(&all));
	mk_buf_free(&all);
}

/* ---- one snapshot for a sync's survey and its tables ---------------------------------------------- */

static struct rows exporter;
static FILE *to_exporter;

/* Others that speak PostgreSQL's protocol can't share one. */
static void snapshot_begin(void)
{
	if (sql != &pgsql || survey_use < SURVEY_SYNC ||
	    strncmp(value_of("version()"), "PostgreSQL", 10) != 0)
		return;
	to_exporter = run_script(&exporter);
	fprintf(to_exporter, "%s\nSELECT pg_export_snapshot() AS exported;\n", begin_pgsql(false));
	fflush(to_exporter);
	rows_next(&exporter);
	if (!exporter.is_over)
		snapshot = mk_arena_strdup(forever, exporter.col[0]);
}

/* The queries that have begun keep it. */
static void snapshot_end(void)
{
	if (to_exporter == NULL || survey_is_running())
		return;
	fclose(to_exporter);
	to_exporter = NULL;
	snapshot = NULL;
	while (!exporter.is_over)
		rows_next(&exporter);
}

/* An address, of columns of which the first and the last may be empty. */
#define JID(user, host, resource) "concat(" user ", CASE WHEN " user " = '' THEN '' ELSE '@' END, " host \
	", CASE WHEN " resource " = '' THEN '' ELSE '/' END, " resource ")"

/* ---- nodes ------------------------------------------------------------------------------------ */

/* Whose nodes are read into which tables; x is the node's row. */
struct node_place { struct node_tables *t; const char *host, *user, *where; };

/* owner: the column with the bare address of the account or the service. */
static struct node_place place_by(const char *owner, bool is_service)
{
	const char *where = mk_arena_printf(forever, "%s %sLIKE '%%@%%'", owner, is_service ? "NOT " : "");

	return is_service ? (struct node_place){ &tables.service, owner, sql->nothing, where }
		: (struct node_place){ &tables.personal, as(sql->host, owner), as(sql->local, owner), where };
}

static void of_nodes(struct rows *r, struct node_place at, const char *values, const char *from,
	const char *order)
{
	rows_from(r, at.host, at.user, values, mk_arena_printf(forever, "%s WHERE %s", from, at.where),
		order);
}

static const char *by_node(const char *name, const char *time)
{
	return mk_arena_printf(forever, "%s, %s", as(sql->ordered, name), time);
}

static void open_ejabberd_nodes(struct node_place at)
{
	of_nodes(&at.t->nodes, at, mk_arena_printf(forever, "x.node, "
		"(SELECT concat('[', %s, ']') FROM pubsub_node_option o WHERE o.nodeid = x.nodeid), "
		"coalesce((SELECT min(s.jid) FROM pubsub_state s WHERE s.nodeid = x.nodeid "
		"AND s.affiliation = 'o'), ''), x.parent",
		as(sql->list, "concat('{', o.name, ',', o.val, '}')")), "pubsub_node x", "3");
	of_nodes(&at.t->items, at, "x.node, i.itemid, i.payload, i.publisher, i.modification",
		joined("pubsub_item i", "pubsub_node x", "i.nodeid = x.nodeid"),
		by_node("x.node", "i.modification"));
	of_nodes(&at.t->affiliations, at, "x.node, s.jid, CASE s.affiliation "
		"WHEN 'o' THEN 'owner' WHEN 'p' THEN 'publisher' WHEN 'u' THEN 'publish-only' "
		"WHEN 'm' THEN 'member' WHEN 'c' THEN 'outcast' ELSE 'none' END",
		joined("pubsub_state s", "pubsub_node x", "s.nodeid = x.nodeid"), "3, 4");
	of_nodes(&at.t->subscriptions, at, "x.node, s.jid, s.subscriptions",
		joined("pubsub_state s", "pubsub_node x", "s.nodeid = x.nodeid"), "3, 4");
}

static void open_older_nodes(struct node_place at)
{
	bool has_people = has("pubsub_affiliations.aff");

	of_nodes(&at.t->nodes, at, !has_people ? "x.name, x.options" : "x.name, x.options, "
		"coalesce((SELECT min(concat(s.luser, '@', s.lserver)) FROM pubsub_affiliations s "
		"WHERE s.nidx = x.nidx AND s.aff = 1), ''), '', x.type", "pubsub_nodes x", "3");
	of_nodes(&at.t->items, at, "x.name, i.itemid, i.payload, "
		JID("i.modified_luser", "i.modified_lserver", "i.modified_lresource") ", i.modified_at",
		joined("pubsub_items i", "pubsub_nodes x", "i.nidx = x.nidx"),
		by_node("x.name", "i.modified_at"));
	if (has_people)
		of_nodes(&at.t->affiliations, at, "x.name, " JID("s.luser", "s.lserver", "''")
			", CASE s.aff WHEN 1 THEN 'owner' WHEN 2 THEN 'publisher' "
			"WHEN 3 THEN 'publish-only' WHEN 4 THEN 'member' WHEN 5 THEN 'outcast' "
			"ELSE 'none' END",
			joined("pubsub_affiliations s", "pubsub_nodes x", "s.nidx = x.nidx"), "3, 4");
	if (has("pubsub_subscriptions.sub_id"))
		of_nodes(&at.t->subscriptions, at, "x.name, " JID("s.luser", "s.lserver", "s.lresource")
			", concat(CASE s.type WHEN 1 THEN 'p:' WHEN 3 THEN 's:' ELSE 'n:' END, s.sub_id)",
			joined("pubsub_subscriptions s", "pubsub_nodes x", "s.nidx = x.nidx"), "3, 4");
}

/* The older tables still have nodes of this place, which the newer ones have replaced. */
static void pass_over_older_nodes(struct node_place at)
{
	static const char *const parts[] = { "pubsub_items", "pubsub_affiliations", "pubsub_subscriptions" };
	const char *which = "that the table pubsub_node has replaced";

	pass_over("pubsub_nodes x", at.where, which);
	for (size_t k = 0; k < sizeof parts / sizeof *parts; k++)
		if (has(mk_arena_printf(forever, "%s.nidx", parts[k])))
			pass_over(mk_arena_printf(forever, "%s s JOIN pubsub_nodes x ON s.nidx = x.nidx",
				parts[k]), at.where, which);
}

/* max_items NULL: any. */
static void open_newer_nodes(struct node_place at)
{
	of_nodes(&at.t->nodes, at, "x.node_id, concat('{\"access_model\": \"', x.access_model, "
		"'\", \"max_items\": \"', CASE WHEN x.max_items IS NULL THEN 'max' "
		"ELSE concat(x.max_items) END, '\"}')", "pubsub_node x", "3");
	of_nodes(&at.t->items, at, "x.node_id, x.item_id, x.payload, "
		JID("x.publisher_user", "x.publisher_domain", "x.publisher_resource") ", x.published_at",
		"pubsub_item x", by_node("x.node_id", "x.published_at"));
	if (has("pubsub_subscription.subscriber_user"))
		of_nodes(&at.t->subscriptions, at, "x.node_id, "
			JID("x.subscriber_user", "x.subscriber_domain", "x.subscriber_resource") ", 's'",
			"pubsub_subscription x", "3, 4");
}

/* MongooseIM 6.8 has tables of other names, and keeps the older ones. Those are still in use for services, or
 * for accounts, as long as the newer ones have no such node. */
static void open_mongooseim_nodes(bool is_service)
{
	const struct node_place newer = { is_service ? &tables.service : &tables.personal, "x.service_domain",
		"x.service_user", is_service ? "x.service_user = ''" : "x.service_user <> ''" };
	bool has_older = has("pubsub_nodes.p_key");

	if (has("pubsub_node.service_user") &&
	    !is_empty(mk_arena_printf(forever, "pubsub_node x WHERE %s", newer.where))) {
		open_newer_nodes(newer);
		if (has_older)
			pass_over_older_nodes(place_by("x.p_key", is_service));
	} else if (has_older) {
		open_older_nodes(place_by("x.p_key", is_service));
	}
}

/* ---- archives --------------------------------------------------------------------------------- */

static bool has_rows(const char *table, const char *column)
{
	return has(mk_arena_printf(forever, "%s.%s", table, column)) && !is_empty(table);
}

/* Whether the document tells when these archives begin and end. That needs their owners' table. */
static bool has_signs(const struct rows *r)
{
	if (r == &tables.archive)
		return tables.is_mongooseim || has_rows("users", "username");
	return has_rows("muc_room", "created_at") || has_rows("muc_rooms", "id") ||
		has_rows("muc_light_rooms", "id");
}

/* on: how a row finds its owner in mam_server_user, or NULL. */
static void open_archive(struct rows *r, struct archive_table t, const char *on)
{
	const char *from = mk_arena_printf(forever, "%s x", t.table);

	t.has_signs = survey_is_running() && sql != &sqlite && has_signs(r);
	if (marks_exist() || t.has_signs) {
		mk_buf_printf(&asked, "FROM %s JOIN mam_server_user ", from);
		t.join = on != NULL ? as("JOIN mam_server_user u ON %s", on) : NULL;
		if (!is_known_empty(t.table))
			archives_open(r, &t);
		return;
	}
	from = on != NULL ? joined(from, "mam_server_user u", on)
		: mk_arena_printf(forever, "%s WHERE %s", from, t.where);
	if (progress_is_wanted())
		progress_expect(PROGRESS_MESSAGE, count_rows(from));
	rows_from(r, t.host, t.name, t.values, from, t.order);
}

/* MongooseIM replaces a retracted message with a tombstone. It finds the message by its id in the archive, or
 * by its origin id among the rows that meet the condition `of_peer`. */
static const char *retracted_row(struct mk_arena *a, const struct rows *r, const char *of_peer)
{
	const struct mk_elem *message = message_in(a, r->col[3], "", "");
	const struct mk_elem *e = message != NULL ? mk_elem_child(message, "apply-to", NULL) : NULL;
	const char *id = e != NULL ? retracted_id(message) : NULL;

	if (id == NULL || (e = mk_elem_child(e, "retract", NULL)) == NULL)
		return NULL;
	if (strcmp(mk_elem_xmlns(e), "urn:esl:message-retract-by-stanza-id:0") == 0)
		return mk_arena_printf(a, "x.id = %lld", strtoll(id, NULL, 32));
	return mk_arena_printf(a, "%s AND x.origin_id = %s", of_peer, sql_text(a, id));
}

static const char *retracted_in_chat(struct mk_arena *a, const struct rows *r)
{
	return retracted_row(a, r, mk_arena_printf(a, "x.remote_bare_jid = %s", sql_text(a, r->col[5])));
}

static const char *retracted_in_room(struct mk_arena *a, const struct rows *r)
{
	return retracted_row(a, r, mk_arena_printf(a, "x.sender_id = %lld", strtoll(r->col[6], NULL, 10)));
}

static void open_mongooseim_archives(const char *only)
{
	const char *message = as(sql->hex, "x.message");
	struct archive_table t = { .table = "mam_message", .owner = { "user_id" }, .key = "id",
		.is_numbered = true, .host = "u.server", .name = "u.user_name", .order = "x.id", .only = only,
		.values = as("x.id, %s, x.direction, x.remote_bare_jid, x.from_jid", message),
		.changes = has("mam_message.origin_id") ? retracted_in_chat : NULL };

	if (has("mam_server_user.user_name") && !table_is_skipped("mam_message"))
		open_archive(&tables.archive, t, "u.id = x.user_id");
	t.table = "mam_muc_message";
	t.owner[0] = "room_id";
	t.only = NULL;
	t.values = as("x.id, %s, x.nick_name, coalesce((SELECT " JID("s.user_name", "s.server", "''")
		" FROM mam_server_user s WHERE s.id = x.sender_id), ''), x.sender_id", message);
	t.changes = has("mam_muc_message.origin_id") ? retracted_in_room : NULL;
	if (has("mam_muc_message.nick_name"))
		open_archive(&tables.said, t, "u.id = x.room_id");
}

static void open_ejabberd_archives(const char *only)
{
	/* With compress_xml it is no text. */
	const char *xml = has("archive.xml:bytea") ? as(sql->hex, "x.xml") : mk_arena_printf(forever,
		"CASE WHEN x.xml LIKE '<%%' THEN x.xml ELSE %s END", as(sql->text_hex, "x.xml"));
	struct archive_table t = { .table = "archive", .key = "timestamp", .order = "x.timestamp, x.id",
		.owner = { server != NULL ? server : "username", server != NULL ? "username" : NULL },
		.where = "x.username NOT LIKE '%@%'", .host = host_of_x, .name = "x.username", .only = only,
		.values = as("x.timestamp, %s, '', x.peer", xml) };

	if (!has("archive.username"))
		return;
	tables.deletes_retracted = has("archive.origin_id");
	open_archive(&tables.archive, t, NULL);
	if (table_is_skipped("muc_room"))
		return;
	/* Rooms are stored under their whole address. */
	t.where = "x.username LIKE '%@%'";
	t.host = as(sql->host, "x.username");
	t.name = as(sql->local, "x.username");
	t.only = NULL;
	t.values = as("x.timestamp, %s, coalesce(x.nick, ''), x.peer", xml);
	open_archive(&tables.said, t, NULL);
}

/* ---- the two servers -------------------------------------------------------------------------- */

static void read_ejabberd_groups(void)
{
	struct rows r = { 0 };

	for (rows_from(&r, host_of_x, "x.name", "x.opts", "sr_group x", NULL); !r.is_over; rows_next(&r))
		groups_from_ejabberd(r.col[0], r.col[1], term_options(forever, r.col[2]));
	for (rows_from(&r, host_of_x, "x.grp", "x.jid", "sr_user x", NULL); !r.is_over; rows_next(&r))
		groups_add_member(r.col[0], r.col[1], r.col[2]);
}

static void open_ejabberd(void)
{
	table_open(&tables.users, "users", "x.password, x.serverkey, x.salt, x.iterationcount", NULL);
	table_open(&tables.offline, "spool", "x.xml, ''", "x.seq");
	table_open(&tables.prefs, "archive_prefs", "'', x.def, x.always, x.never", NULL);
	/* The newest first, as an import takes no more than max_devices. */
	table_open(&tables.push_devices, "push_session", "x.service, x.node, x.xml", "x.timestamp DESC");
	if (has("sr_group.opts") && has("sr_user.grp"))
		read_ejabberd_groups();
	if (has("muc_room.opts"))
		rows_from(&tables.rooms, "x.host", "x.name", "x.opts", "muc_room x", NULL);
	if (has("muc_registered.nick"))
		rows_from(&tables.nicknames, "x.host", sql->nothing, "x.jid, x.nick", "muc_registered x",
			NULL);
	if (has("pubsub_node.host")) {
		open_ejabberd_nodes(place_by("x.host", false));
		open_ejabberd_nodes(place_by("x.host", true));
	}
}

static void open_mongooseim_rooms(void)
{
	if (has("muc_rooms.options")) {
		rows_from(&tables.rooms, "x.muc_host", "x.room_name", "x.options", "muc_rooms x", NULL);
		rows_from(&tables.people, "x.muc_host", "x.room_name",
			JID("a.luser", "a.lserver", "''") ", a.aff",
			joined("muc_room_aff a", "muc_rooms x", "a.room_id = x.id"), "3");
	}
	if (has("muc_registered.nick"))
		rows_from(&tables.nicknames, "x.muc_host", sql->nothing,
			JID("x.luser", "x.lserver", "''") ", x.nick", "muc_registered x", NULL);
	if (has("muc_light_rooms.luser")) {
		rows_from(&tables.light, "x.lserver", "x.luser", "x.version", "muc_light_rooms x", NULL);
		rows_from(&tables.light_people, "x.lserver", "x.luser",
			"concat(a.luser, '@', a.lserver), a.aff",
			joined("muc_light_occupants a", "muc_light_rooms x", "a.room_id = x.id"), "3");
		rows_from(&tables.light_settings, "x.lserver", "x.luser", "a.opt, a.val",
			joined("muc_light_config a", "muc_light_rooms x", "a.room_id = x.id"), "3");
	}
	/* MongooseIM adds a row each time that somebody blocks the same address. */
	if (has("muc_light_blocking.who"))
		rows_from(&tables.light_blocked, "x.lserver", "x.luser",
			"CASE x.what WHEN 1 THEN 'room' ELSE 'user' END, x.who",
			"(SELECT DISTINCT lserver, luser, what, who FROM muc_light_blocking b) x", "3, 4");
}

/* " OR" the condition that marker x went to a room of that table. */
static const char *or_in_room(const char *table, const char *host, const char *name)
{
	return !has(mk_arena_printf(forever, "%s.%s", table, name)) ? "" : mk_arena_printf(forever,
		" OR EXISTS (SELECT 1 FROM %s r WHERE r.%s = %s AND r.%s = %s)", table, host,
		as(sql->host, "x.to_jid"), name, as(sql->local, "x.to_jid"));
}

/* A new room erases the markers that its name has, so these must come with the room. */
static void open_mongooseim_markers(void)
{
	const char *values = "concat(x.luser, '@', x.lserver), x.to_jid, x.thread, x.type, x.msg_id, "
		"x.timestamp";
	const char *in_room = mk_arena_printf(forever, "1 = 0%s%s",
		or_in_room("muc_light_rooms", "lserver", "luser"),
		or_in_room("muc_rooms", "muc_host", "room_name"));

	rows_from(&tables.markers, "x.lserver", "x.luser", values,
		as("smart_markers x WHERE NOT (%s)", in_room), "4, 5, 6");
	rows_from(&tables.room_markers, as(sql->host, "x.to_jid"), as(sql->local, "x.to_jid"), values,
		as("smart_markers x WHERE %s", in_room), "3, 5, 6");
}

static void read_mongooseim_domains(void)
{
	bool has_admins = has("domain_admins.pass_details");
	const char *keys = !has_admins ? sql->nothing
		: "coalesce((SELECT a.pass_details FROM domain_admins a WHERE a.domain = x.domain), '')";
	struct rows r = { 0 };

	rows_from(&r, "x.domain", sql->nothing, mk_arena_printf(forever, "x.host_type, x.status, %s, %s",
		keys, has("domain_settings.id") ? "x.id" : sql->nothing), "domain_settings x", NULL);
	put_domains(&r);
	if (!has_admins)
		return;
	r = (struct rows){ 0 };
	rows_from(&r, "a.domain", sql->nothing, "'', 1, a.pass_details, ''", "domain_admins a WHERE NOT "
		"EXISTS (SELECT 1 FROM domain_settings x WHERE a.domain = x.domain)", NULL);
	put_domains(&r);
}

#define FAST_TOKEN(which) "coalesce(x." which "_token, ''), x." which "_expire, coalesce(x." which \
	"_count, 0), x." which "_mech_id"

static void open_mongooseim(void)
{
	if (has("domain_settings.status"))
		read_mongooseim_domains();
	if (has("smart_markers.msg_id"))
		open_mongooseim_markers();
	if (has("auth_token.seq_no"))
		rows_from(&tables.token_numbers, as(sql->host, "x.owner"), as(sql->local, "x.owner"),
			"x.seq_no", "auth_token x", NULL);
	table_open(&tables.fast_tokens, "fast_auth_token",
		"x.user_agent_id, " FAST_TOKEN("current") ", " FAST_TOKEN("new"),
		"coalesce(x.new_expire, x.current_expire) DESC");
	table_open(&tables.users, "users", "x.password, coalesce(x.pass_details, '')", NULL);
	if (has("blocklist.luser"))
		rows_from(&tables.suspended, "x.lserver", "x.luser", "coalesce(x.reason, '')", "blocklist x",
			NULL);
	table_open(&tables.offline, "offline_message", "x.packet, x.timestamp, x.expire, x.from_jid", "x.id");
	if (has("mam_server_user.user_name") && !table_is_skipped("mam_config"))
		rows_from(&tables.prefs, "u.server", "u.user_name", "x.remote_jid, x.behaviour",
			joined("mam_config x", "mam_server_user u", "u.id = x.user_id"), "3");
	if (has("inbox.unread_count"))
		rows_from(&tables.inbox, "x.lserver", "x.luser", mk_arena_printf(forever,
			"x.remote_bare_jid, %s, x.unread_count, x.timestamp, %s, %s",
			has("inbox.box") ? "x.box" : has("inbox.archive")
			? "CASE WHEN x.archive THEN 'archive' ELSE 'inbox' END" : "'inbox'",
			has("inbox.muted_until") ? "x.muted_until" : "0", as(sql->hex, "x.content")),
			"inbox x", "x.timestamp, 3");
	open_mongooseim_rooms();
	/* The newest first, as an import takes no more than max_devices. */
	if (has("event_pusher_push_subscription.form"))
		rows_from(&tables.push_devices, as(sql->host, "x.owner_jid"), as(sql->local, "x.owner_jid"),
			"x.pubsub_jid, x.node, x.form", "event_pusher_push_subscription x",
			"x.created_at DESC");
	open_mongooseim_nodes(false);
	open_mongooseim_nodes(true);
	if (has("pubsub_subscriptions.options"))
		pass_over("pubsub_subscriptions s", "concat(s.options) <> '{}'",
			"whose options are not taken; the subscriptions are");
}

/* A boolean, which each database writes in its own way. */
#define FLAG(column) "CASE WHEN " column " THEN 't' ELSE 'f' END"

static void open_common(void)
{
	table_open(&tables.roster, "rosterusers", mk_arena_printf(forever, "x.jid, x.nick, x.subscription, "
		"x.ask, coalesce((SELECT %s FROM rostergroups g WHERE g.username = x.username "
		"AND g.jid = x.jid%s), ''), x.askmessage", as(sql->joined, "g.grp"), same_server("g")),
		as(sql->ordered, "x.jid"));
	if (has("rosterusers.username"))
		depends("rostergroups g", "rosterusers x", mk_arena_printf(forever,
			"g.username = x.username AND g.jid = x.jid%s", same_server("g")));
	table_open(&tables.last, "last", "x.seconds, x.state", NULL);
	table_open(&tables.vcards, "vcard", "x.vcard", NULL);
	table_open(&tables.private_data, "private_storage", "x.data", "x.namespace");
	if (has("privacy_list_data.id")) {
		pass_over("privacy_list x",
			"NOT EXISTS (SELECT 1 FROM privacy_list_data d WHERE d.id = x.id)",
			"that have no rules");
		depends("privacy_default_list p", "privacy_list x", mk_arena_printf(forever,
			"p.username = x.username AND p.name = x.name%s", same_server("p")));
		rows_from(&tables.lists, host_of_x, "x.username", mk_arena_printf(forever, "x.name, d.t, "
			"d.value, d.action, d.ord, " FLAG("d.match_all") ", " FLAG("d.match_iq") ", "
			FLAG("d.match_message") ", " FLAG("d.match_presence_in") ", "
			FLAG("d.match_presence_out") ", coalesce((SELECT p.name FROM privacy_default_list p "
			"WHERE p.username = x.username%s), '')", same_server("p")),
			joined("privacy_list_data d", "privacy_list x", "d.id = x.id"), "x.name, d.ord");
	}
}

/* ---- who holds a name ------------------------------------------------------------------------- */

/* Adds the rows of one attribute to a UNION, if the database has the column that it needs. */
static void add_sign(struct mk_buf *all, const char *column, const char *owner, const char *attribute,
	const char *value, const char *table)
{
	if (has(column))
		mk_buf_printf(all, "%sSELECT %s, '%s' k, concat(%s) v FROM %s x",
			all->n != 0 ? " UNION ALL " : "", owner, attribute, value, table);
}

static void open_signs(struct rows *r, struct mk_buf *all)
{
	if (all->n != 0)
		rows_from(r, "s.h", "s.u", "s.k, s.v", as("(%s) s", mk_buf_z(all)), "s.k, s.v");
	mk_buf_free(all);
}

/* add_sign for MK_PORTABLE_OLDEST and NEWEST. keys: selects those of an archive in their order. Lowers
 * *of_all, where 0 stands for none, to the lowest key. */
static void add_ends(struct mk_buf *all, const char *column, const char *owner, const char *keys,
	const char *table, long long *of_all)
{
	if (!has(column))
		return;
	const char *key = as("(%s LIMIT 1)", keys);
	const char *select = mk_arena_printf(forever, "coalesce(min(%s), 0) FROM %s x", key, table);
	const long long lowest = is_known_empty(column) ? 0 : strtoll(value_of(select), NULL, 10);

	if (lowest != 0 && (*of_all == 0 || lowest < *of_all))
		*of_all = lowest;
	add_sign(all, column, owner, MK_PORTABLE_OLDEST, as("coalesce(%s, 0)", key), table);
	add_sign(all, column, owner, MK_PORTABLE_NEWEST, as("coalesce((%s DESC LIMIT 1), 0)", keys), table);
}

/* Both servers write a room's row anew when the room changes, and ejabberd an account's when its password
 * does. For min() of an archive, MariaDB would read all rows. */
static void open_holders(void)
{
	const char *user = as("%s h, x.username u", host_of_x), *box = "x.server h, x.user_name u";
	const char *room = "x.host h, x.name u", *created = as(sql->instant, "x.created_at");
	const char *keys = mk_arena_printf(forever, "SELECT m.timestamp FROM archive m "
		"WHERE m.username = %%s%s ORDER BY m.timestamp", same_server("m"));
	struct mk_buf accounts = { 0 }, rooms = { 0 };
	long long of_all = 0;

	add_ends(&accounts, "archive.username", user, as(keys, "x.username"), "users", &of_all);
	if (has("archive.username"))
		add_ends(&rooms, "muc_room.created_at", room, as(keys, "concat(x.name, '@', x.host)"),
			"muc_room", &of_all);
	add_ends(&accounts, "mam_message.user_id", box,
		"SELECT m.id FROM mam_message m WHERE m.user_id = x.id ORDER BY m.id",
		"mam_server_user", &of_all);
	add_ends(&rooms, "mam_muc_message.room_id", box,
		"SELECT m.id FROM mam_muc_message m WHERE m.room_id = x.id ORDER BY m.id",
		"mam_server_user", &of_all);
	out_oldest(archive_key_ms(of_all));
	if (tables.is_mongooseim)
		add_sign(&accounts, "users.created_at", user, MK_PORTABLE_CREATED, created, "users");
	else
		add_sign(&accounts, "users.created_at", user, MK_PORTABLE_REVISION, created, "users");
	add_sign(&accounts, "mam_server_user.id", box, MK_PORTABLE_ARCHIVE, "x.id", "mam_server_user");
	open_signs(&holders_of_accounts, &accounts);
	add_sign(&rooms, "muc_light_rooms.id", "x.lserver h, x.luser u", MK_PORTABLE_CREATED, "x.id",
		"muc_light_rooms");
	add_sign(&rooms, "muc_rooms.id", "x.muc_host h, x.room_name u", MK_PORTABLE_REVISION, "x.id",
		"muc_rooms");
	add_sign(&rooms, "muc_room.created_at", room, MK_PORTABLE_REVISION, created, "muc_room");
	add_sign(&rooms, "mam_server_user.id", box, MK_PORTABLE_ARCHIVE, "x.id", "mam_server_user");
	open_signs(&holders_of_rooms, &rooms);
}

/* ---- what was not read ------------------------------------------------------------------------- */

static bool is_unread(const char *table)
{
	/* Indexes, copies and caches: nothing is lost without them. */
	static const char *const derived[] = { "vcard_search", "roster_version", "pubsub_last_item",
		"pubsub_node_owner", "caps_features", "domain_events", "discovery_nodes",
		"mongoose_cluster_id", "ofID", "ofVersion" };

	for (size_t k = 0; k < sizeof derived / sizeof *derived; k++)
		if (strcasecmp(table, derived[k]) == 0)
			return false;
	return strstr(mk_buf_z(&asked), mk_arena_printf(forever, "FROM %s ", table)) == NULL &&
		strstr(mk_buf_z(&asked), mk_arena_printf(forever, "JOIN %s ", table)) == NULL;
}

static void tell_unread(void)
{
	struct mk_buf counts = { 0 };
	struct rows r = { 0 };

	mk_buf_printf(&counts, "SELECT '', '', 0%s", mk_buf_z(&passed_over));
	query(&r, mk_arena_printf(forever, "SELECT DISTINCT '', '', table_name FROM %s", sql->tables));
	for (; !r.is_over; rows_next(&r))
		if (!name_ok(r.col[2]))
			out_left("tables with unusual names");
		else if (is_unread(r.col[2]) && !table_is_skipped(r.col[2]))
			mk_buf_printf(&counts, " UNION ALL SELECT '', '%s', count(*) FROM %s", r.col[2],
				as(sql->quoted, r.col[2]));
	for (query_part(&r, mk_buf_z(&counts), &other_tables); !r.is_over; rows_next(&r))
		out_left_many(strtoul(r.col[2], NULL, 10), mk_arena_printf(forever, "rows of the table %s%s",
			r.col[1], table_content(r.col[1])));
	mk_buf_free(&counts);
	mk_buf_free(&passed_over);
	mk_buf_free(&asked);
}

/* Copies a table into the temporary database, unless it is there. Each database has its own letter case. */
static void copy_table(const char *name)
{
	const char *prefix = mk_arena_printf(forever, "\n%s.", name), *at = strcasestr(columns, prefix);
	const char *select = "SELECT ''", *create = "";
	struct rows r = { 0 };
	unsigned n = 0;

	if (at == NULL)
		return;
	name = mk_arena_strndup(forever, at + 1, strlen(name));
	mk_buf_printf(&asked, "FROM %s ", name);
	if (sql == &sqlite)
		return;
	for (; at != NULL && n < COLUMNS - 1; at = strcasestr(at, prefix)) {
		at += strlen(prefix);
		const char *column = mk_arena_strndup(forever, at, strcspn(at, "\n"));

		if (!name_ok(column))
			continue;
		select = mk_arena_printf(forever, "%s, coalesce(concat(%s), '')", select,
			as(sql->quoted, column));
		create = mk_arena_printf(forever, "%s%s[%s] TEXT", create, n++ != 0 ? ", " : "", column);
	}
	sqlite_run(mk_arena_printf(forever, "CREATE TABLE %s (%s)", name, create), NULL, 0);
	for (query(&r, mk_arena_printf(forever, "%s FROM %s", select, name)); !r.is_over; rows_next(&r))
		sqlite_insert(name, r.col + 1, n);
}

static bool has_table(const char *name)
{
	return strstr(columns, mk_arena_printf(forever, "\n%s.", name)) != NULL;
}

/* MongooseIM's id of its cluster is also in a copy of the database that has another name. */
static const char *source_name(void)
{
	const char *name = "";

	if (has("mongoose_cluster_id.v"))
		name = value_of("v FROM mongoose_cluster_id WHERE k = 'cluster_id'");
	if (*name == '\0' && sql != &sqlite)
		name = value_of(sql == &pgsql ? "current_database()" : "DATABASE()");
	return *name != '\0' ? mk_arena_printf(forever, "sql:%s", name) : "sql";
}

static void convert_database(const char *domain)
{
	snapshot_begin();
	look();
	const char *source = source_name();

	marks_begin(source);
	survey_begin();
	hide_skipped();
	if (strcasestr(columns, "\nofUser.username\n") != NULL) {
		out_source("openfire", NULL);
		if (sql != &sqlite)
			sqlite_begin(NULL);
		for (const char *const *name = openfire_tables; *name != NULL; name++)
			copy_table(*name);
		openfire_convert(domain);
		return;
	}
	if (has("prosody.store")) {
		MK_BUF_LIT(&asked, "FROM prosody FROM prosodyarchive ");
		convert_prosody_sql(query);
		return;
	}
	tables_begin();
	tables.is_mongooseim = has("users.pass_details");
	server = tables.is_mongooseim ? "server" : has("users.server_host") ? "server_host" : NULL;
	if (!has("users.username"))
		fail("this database has no table of an ejabberd or a MongooseIM");
	if (server == NULL && domain == NULL)
		fail("this database does not tell whose accounts it has: name the domain behind it");
	if (domain != NULL)
		rows_domain = strchr(domain, '@') != NULL ? strchr(domain, '@') + 1 : domain;
	host_of_x = server != NULL ? mk_arena_printf(forever, "x.%s", server) : sql->nothing;
	/* First, so that a name that changes hands meanwhile does not get its former holder's rows. */
	open_holders();
	out_source(source, as(table_is_skipped("sr_user") ? "%s groups" : "%s",
		tables_lacking(forever, has_table)));
	if (tables.is_mongooseim)
		open_mongooseim();
	else
		open_ejabberd();
	open_common();
	if (progress_is_wanted())
		progress_expect(PROGRESS_ACCOUNT, count_rows("users"));
	if (tables.is_mongooseim)
		open_mongooseim_archives(domain);
	else
		open_ejabberd_archives(domain);
	snapshot_end();
	tables_convert();
	archives_end();
}

static void convert(const char *domain)
{
	convert_database(domain);
	snapshot_end();
	if (survey_needs_document() && !survey_skips(other_tables.name))
		tell_unread();
	marks_end();
	sqlite_end();
	mk_arena_free(&forever);
}

void convert_sql(const char *uri, const char *domain)
{
	forever = mk_arena_new();
	if (strncmp(uri, "postgres", 8) == 0)
		use_pgsql(uri);
	else if (strncmp(uri, "mysql", 5) == 0 || strncmp(uri, "mariadb", 7) == 0)
		use_mysql(uri);
	else
		fail("this build can't read %.*s://; see meerkat-convert(1)", (int)strcspn(uri, ":"), uri);
	convert(domain);
}

bool convert_sql_file(const char *path, const char *domain)
{
	forever = mk_arena_new();
	const char *script = mk_streq(strrchr(path, '.'), ".script") ? path
		: mk_arena_printf(forever, "%s/openfire.script", path);

	if (access(script, F_OK) == 0) {
		sqlite_begin(NULL);
		hsqldb_load(script);
	} else if (sqlite_file_has(path, "rosterusers")) {
		sqlite_begin(path);
	} else {
		mk_arena_free(&forever);
		return false;
	}
	sql = &sqlite;
	convert(domain);
	return true;
}
