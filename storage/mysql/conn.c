/*
 * mysql/conn.c - one connection: opening, round trips, values
 *
 * A round trip is one text of several statements (CLIENT_MULTI_STATEMENTS), which the server
 * runs in turn until one fails: so a COMMIT at its end is only reached if all before it went
 * well, and a transaction costs one answer's time, not one for each statement. Prepared
 * statements can't be sent together. Values are therefore written into the text (dialect.c).
 *
 * What fails before all of the text was sent, or what the server answers with an error, has
 * written nothing; only silence after a text that commits is uncertain. The library's own
 * time limits are whole seconds for each piece that is read, so the first answer, which is
 * what takes time, is waited for with poll.
 *
 * A write may reach the server after we have given up, and must not replace a newer one. So it fails there
 * after our deadline.
 *
 * A connection is used by one thread at a time.
 */
#include "inner.h"

#include <errmsg.h>
#include <mysqld_error.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include <meerkat/server.h>
#include <meerkat/lease.h>
#include <meerkat/outage.h>

#define TEXT_LONG  (2 << 20)           /* bytes that are collected before they are sent */
#define TEXT_KEPT  (1 << 20)           /* bytes of memory that stay with a connection */
/* MySQL's own numbers (MariaDB's are in mysqld_error.h). */
#define MYSQL_CHECK_VIOLATED 3819
#define SERVER_USEC "CAST(@@timestamp * 1000000 AS SIGNED)"

/* ---- failures ---------------------------------------------------------------------- */

void complain(struct mk_backend_conn *c, const char *what)
{
	if (may_complain(c->db))
		mk_log(c->db->inst, MK_ERROR, what, "host=%s database=%s code=%u reason=%s", c->db->host,
			c->db->database, c->code, c->reason);
}

static void lose_my(struct mk_backend_conn *c)
{
	bool was = c->lost;

	lose(c, mysql_error(c->own->h));
	if (!was)
		c->code = mysql_errno(c->own->h);
}

/*
 * Maps a server error to a status. Unless the row is at fault, that is RETRY: the operator can fix
 * it, and the row must be kept. *again: two transactions conflicted.
 */
static enum mk_store_status status_of(const struct mk_backend_conn *c, bool *again)
{
	*again = false;
	switch (c->code) {
	case ER_DUP_ENTRY:
	case ER_DUP_ENTRY_WITH_KEY_NAME:
		return MK_STORE_CONFLICT;
	case ER_DATA_OUT_OF_RANGE:
		/* A version that can't be: another key has the value of a UNIQUE column. */
		return strstr(c->reason, "_version") != NULL ? MK_STORE_CONFLICT : MK_STORE_INVALID;
	case ER_DATA_TOO_LONG:
	case ER_WARN_DATA_OUT_OF_RANGE:
	case ER_TRUNCATED_WRONG_VALUE_FOR_FIELD:
	case ER_BAD_NULL_ERROR:
	case ER_TOO_BIG_ROWSIZE:
	case ER_NET_PACKET_TOO_LARGE:
	/* constraints that an operator added */
	case ER_CONSTRAINT_FAILED:
	case MYSQL_CHECK_VIOLATED:
	case ER_NO_REFERENCED_ROW_2:
	case ER_ROW_IS_REFERENCED_2:
		return MK_STORE_INVALID;
	case ER_NO_SUCH_TABLE:
		return c->may_lack_table ? MK_STORE_NOTFOUND : MK_STORE_RETRY;
	case ER_DISK_FULL:
	case ER_RECORD_FILE_FULL:
		return MK_BACKEND_FULL;
	case ER_LOCK_DEADLOCK:
	case ER_CHECKREAD:
		*again = true;
		return MK_STORE_RETRY;
	}
	return MK_STORE_RETRY;
}

static bool says_read_only(unsigned code)
{
	return code == ER_OPTION_PREVENTS_STATEMENT || code == ER_READ_ONLY_MODE ||
		code == ER_OPEN_AS_READONLY || code == ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION;
}

/* The server, or the library while it reads, says that a statement failed. */
static enum mk_store_status failure(struct mk_backend_conn *c)
{
	unsigned code = mysql_errno(c->own->h);

	c->failed = c->own->done;
	if (mariadb_is_lost(code)) {
		lose_my(c);
		return MK_STORE_RETRY;
	}
	c->code = code;
	reason_set(c, mysql_error(c->own->h));
	/* trip_add_deadline: it has passed there but not here, so the server's clock has jumped. */
	if (code == ER_DATA_OUT_OF_RANGE && strstr(c->reason, "@@") != NULL) {
		c->again = c->has_wrong_clock = true;
		return MK_STORE_RETRY;
	}
	if (says_read_only(code) && !c->link.is_read_only)
		primary_note_read_only(&c->db->primary);
	enum mk_store_status s = status_of(c, &c->again);
	/* A table that is in use is migrated, or loses its partition, another time. */
	bool is_busy = (c->trip == TRIP_EXPIRE || c->trip == TRIP_OTHER) && code == ER_LOCK_WAIT_TIMEOUT;
	if ((s == MK_STORE_RETRY && !c->again && !is_busy) || s == MK_BACKEND_FULL ||
	    code == ER_NET_PACKET_TOO_LARGE)
		complain(c, "the MySQL server refused");
	return s;
}

/* ---- values ------------------------------------------------------------------------ */

int64_t row_int(MYSQL_ROW row, unsigned f)
{
	return row[f] != NULL ? strtoll(row[f], NULL, 10) : 0;
}

bool answer_next(struct answer *a)
{
	if (a->rows == NULL || (a->row = mysql_fetch_row(a->rows)) == NULL)
		return false;
	a->length = mysql_fetch_lengths(a->rows);
	return true;
}

const char *answer_text(const struct answer *a, unsigned f)
{
	return a->row[f] != NULL ? a->row[f] : "";
}

int64_t answer_int(const struct answer *a, unsigned f)
{
	return row_int(a->row, f);
}

struct mk_value answer_value(const struct answer *a, unsigned f, uint16_t type, struct mk_arena *arena)
{
	if (a->row[f] == NULL)
		return mk_absent();
	if (type == MK_INT)
		return mk_int(answer_int(a, f));
	struct mk_value v = mk_blob(mk_arena_strndup(arena, a->row[f], a->length[f]), a->length[f]);
	v.type = (uint8_t)type;
	return v;
}

uint64_t answer_count(const struct answer *a)
{
	return a->count;
}

/* ---- opening ----------------------------------------------------------------------- */

static void disconnect(struct mk_backend_conn *c)
{
	/* Saying goodbye would wait for a server that does not read. */
	if (c->own->h != NULL && c->lost && mysql_get_socket(c->own->h) >= 0)
		shutdown(mysql_get_socket(c->own->h), SHUT_RDWR);
	mysql_close(c->own->h);             /* NULL is fine                          */
	c->own->h = NULL;
	c->own->has_begun = false;
}

/* True for errors that only an operator can fix. */
static bool is_refusal(unsigned code, const char *text)
{
	static const char *const tls[] = { "ertificate", "required", "match" };

	switch (code) {
	case ER_ACCESS_DENIED_ERROR:
	case ER_ACCESS_DENIED_NO_PASSWORD_ERROR:
	case ER_DBACCESS_DENIED_ERROR:
	case ER_BAD_DB_ERROR:
	case ER_HOST_NOT_PRIVILEGED:
	case CR_AUTH_PLUGIN_CANNOT_LOAD:
	case CR_AUTH_PLUGIN_ERR:
		return true;
	case CR_SSL_CONNECTION_ERROR:
		for (size_t i = 0; i < sizeof tls / sizeof *tls; i++)
			if (strstr(text, tls[i]) != NULL)
				return true;
	}
	return false;
}

static void library_begin(void)
{
	mysql_library_init(0, NULL, NULL);
}

static int start(struct mk_backend_conn *c, const char *host)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, library_begin);
	if ((c->own->h = mysql_init(NULL)) == NULL) {
		lose(c, "out of memory");
		return -MK_EIO;
	}
	const char *refusal;
	int r = mariadb_open(c->own->h, c->db->conf, host, CLIENT_MULTI_STATEMENTS, &refusal);
	if (refusal != NULL)
		return refuse(c, refusal);
	if (r < 0) {
		lose_my(c);
		c->refused = is_refusal(c->code, c->reason);
	}
	return r;
}

/* The properties that are read from the server. */
struct server { int64_t packet, is_read_only, is_durable, clock_offset, id; bool is_galera, is_reader; };

/* Not every server has each of these variables. */
#define SWITCHES "'wsrep_on', 'innodb_read_only', 'tx_read_only', 'transaction_read_only'"

static void switches_read(struct server *s, MYSQL_RES *rows)
{
	for (MYSQL_ROW row; (row = mysql_fetch_row(rows)) != NULL;) {
		if (!mk_streq(row[1], "ON"))
			continue;
		s->is_galera |= mk_streq(row[0], "wsrep_on");
		s->is_reader |= mk_streq(row[0], "innodb_read_only");
		s->is_read_only |= !mk_streq(row[0], "wsrep_on");
	}
}

static void server_read(void *arg, unsigned, struct answer *a)
{
	struct server *s = arg;
	MYSQL_ROW row;

	if (a->rows != NULL && mysql_num_fields(a->rows) == 2) {
		switches_read(s, a->rows);
		return;
	}
	if (a->rows == NULL || (row = mysql_fetch_row(a->rows)) == NULL)
		return;
	s->packet = row_int(row, 0);
	/* 0 or 1; since MariaDB 12 a word: OFF, ON, NO_LOCK or NO_LOCK_NO_ADMIN. */
	s->is_read_only = !mk_streq(row[1], "0") && !mk_streq(row[1], "OFF");
	s->is_durable = row_int(row, 2);
	s->clock_offset = row_int(row, 3) - mk_now_usec();
	s->id = row_int(row, 4);
}

/* A member of Galera applies the others' commits later, unless reads and writes ask it to catch up. */
static int galera_set(struct mk_backend_conn *c)
{
	trip_text(c, "SET SESSION wsrep_sync_wait = @@wsrep_sync_wait | 7", NULL);
	return trip_end(c, END_READS, NULL, NULL) == MK_STORE_OK ? 0 : -MK_EIO;
}

static int session_set(struct mk_backend_conn *c, struct host_state *out)
{
	const struct mysql_conf *conf = c->db->conf;
	struct server server = { 0 };
	char sql[900];
	long long ms = conf->statement_timeout;

	/* Versioned comments (with '!') are run only by MySQL or MariaDB of that version or later. */
	snprintf(sql, sizeof sql, "SET NAMES utf8mb4 COLLATE utf8mb4_bin; "
		"SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', autocommit = 1, "
		"completion_type = 'NO_CHAIN', "
		"innodb_lock_wait_timeout = %u, lock_wait_timeout = %u "
		"/*M!100600 , max_statement_time = %lld.%03lld */ "
		"/*!80000 , max_execution_time = %lld */; "
		"SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; "
		"SELECT @@max_allowed_packet, @@read_only, @@innodb_flush_log_at_trx_commit = 1 AND "
		"(@@log_bin = 0 OR @@sync_binlog = 1), " SERVER_USEC ", @@server_id; "
		"SHOW VARIABLES WHERE Variable_name IN (" SWITCHES ")", mariadb_seconds(ms),
		mariadb_seconds(ms), ms / 1000, ms % 1000, ms);
	sql_begin(&c->gen, &mysql_dialect);
	trip_text(c, sql, NULL);
	if (trip_end(c, END_READS, server_read, &server) != MK_STORE_OK) {
		lose(c, c->reason);
		return -MK_EIO;
	}
	c->own->packet_max = (size_t)server.packet;
	c->clock_offset = server.clock_offset;
	c->has_wrong_clock = false;
	c->own->shares_data = server.is_galera || server.is_reader;
	out->is_read_only = server.is_read_only != 0;
	if (!server.is_durable && !out->is_read_only && !atomic_exchange(&c->db->has_remarked, true))
		mk_log(c->db->inst, MK_WARN, "what is stored can be lost if the database's machine "
			"fails", "host=%s needs=innodb_flush_log_at_trx_commit=1,sync_binlog=1",
			conf->host);
	/* All members have the same data, so a balancer that alternates between them changes no host. */
	if (server.is_galera)
		return galera_set(c);
	snprintf(out->server, sizeof out->server, "%lld", (long long)server.id);
	return 0;
}

int conn_try(struct mk_backend_conn *c, const struct place *place, struct host_state *out)
{
	c->trip = TRIP_OTHER;
	c->sent = c->own->done = 0;
	c->own->factor = 1;
	c->lost = c->again = c->refused = false;
	c->own->packet_max = TEXT_LONG;
	c->began = mk_now_usec();
	c->deadline = c->began + 2 * conf_of(c)->connect_timeout * 1000;
	if (start(c, place->host) < 0)
		return -MK_EIO;
	c->own->is_mariadb = strstr(mysql_get_server_info(c->own->h), "MariaDB") != NULL;
	if (mysql_get_server_version(c->own->h) < (c->own->is_mariadb ? 100600 : 80000))
		return refuse(c, "MariaDB 10.6 or MySQL 8.0 or newer is needed");
	if (session_set(c, out) < 0 || !generation_read(c, out))
		return -MK_EIO;
	metric_add(c, METRIC_CONNECTS);
	return 0;
}

const struct primary_ops conn_ops = { NULL, host_open, disconnect, generation_store, generation_why_standby };

bool conn_refresh(struct mk_backend_conn *c)
{
	/* An idle connection that can be read was closed: the server was restarted. */
	if (c->own->h != NULL && !c->lost && !c->has_wrong_clock &&
	    !primary_is_due(&c->db->primary, &c->link) &&
	    wait_for(mysql_get_socket(c->own->h), POLLIN, 0) == 0)
		return true;
	c->lost = true;
	disconnect(c);
	return conn_init(c) == 0;
}

void conn_fini(struct mk_backend_conn *c)
{
	disconnect(c);
}

/* ---- round trips ------------------------------------------------------------------- */

void trip_reset(struct mk_backend_conn *c, int factor)
{
	c->own->factor = factor;
	c->own->done = 0;
	sql_begin(&c->gen, &mysql_dialect);
}

void trip_next(struct mk_backend_conn *c, const struct mk_value *v)
{
	char patience[64];

	if (c->gen.text.n != 0)
		sql_add(&c->gen, ";");
	c->gen.values = v;
	c->gen.params = 0;
	c->sent++;
	/* MySQL has no time limit for writes; only MariaDB does. */
	if (c->own->factor > 1 && c->trip == TRIP_ERASE && c->own->is_mariadb) {
		snprintf(patience, sizeof patience, "SET STATEMENT max_statement_time = %lld FOR ",
			(long long)(c->db->statement_timeout * c->own->factor / 1000));
		sql_add(&c->gen, patience);
	}
}

void trip_text(struct mk_backend_conn *c, const char *sql, const struct mk_value *v)
{
	trip_next(c, v);
	for (size_t n; *sql != '\0'; sql += n) {
		n = strcspn(sql, "?");
		sql_bytes(&c->gen, sql, n);
		if (sql[n] == '?') {
			sql_param(&c->gen);
			n++;
		}
	}
}

void trip_plain(struct mk_backend_conn *c, const char *sql)
{
	trip_text(c, sql, NULL);
}

bool trip_call(struct mk_backend_conn *c, const struct mk_table *t, const struct sql_call *q)
{
	trip_next(c, q->v);
	sql_stmt(&c->gen, t, q->kind, q->bits, q->columns);
	return true;
}

void trip_open(struct mk_backend_conn *c)
{
	trip_text(c, "START TRANSACTION", NULL);
	c->own->has_begun = true;
}

void trip_add_deadline(struct mk_backend_conn *c)
{
	char sql[100];

	/* The highest number overflows if 1 is added. */
	snprintf(sql, sizeof sql, "~0 + (" SERVER_USEC " >= %lld) > 0",
		(long long)mk_write_deadline(c->deadline) + c->clock_offset);
	sql_add(&c->gen, sql);
}

/* Puts a statement in front that checks the deadline and returns the server's time. */
static void deadline_prepend(struct mk_backend_conn *c)
{
	size_t others = c->gen.text.n, n;
	char check[200];

	sql_add(&c->gen, "SELECT " SERVER_USEC ", ");
	trip_add_deadline(c);
	sql_add(&c->gen, ";");
	n = c->gen.text.n - others;
	memcpy(check, c->gen.text.p + others, n);
	memmove(c->gen.text.p + n, c->gen.text.p, others);
	memcpy(c->gen.text.p, check, n);
}

bool trip_is_long(const struct mk_backend_conn *c)
{
	return c->gen.text.n > TEXT_LONG || c->gen.text.n > c->own->packet_max / 2;
}

/* Reads each statement's answer in turn, up to the first failure. */
static enum mk_store_status answers_read(struct mk_backend_conn *c, bool has_deadline, trip_fn *fn, void *arg)
{
	/* Pages are not buffered, so rows that don't fit into them take no memory. */
	const bool streams = c->trip == TRIP_QUERY || c->trip == TRIP_SCAN;
	struct answer a;

	if (!wait_for(mysql_get_socket(c->own->h), POLLIN, c->deadline)) {
		lose(c, "timeout: the database does not answer");
		return MK_STORE_RETRY;
	}
	for (int r = mysql_read_query_result(c->own->h) != 0; r >= 0; r = mysql_next_result(c->own->h)) {
		a.rows = r != 0 ? NULL :
			streams ? mysql_use_result(c->own->h) : mysql_store_result(c->own->h);
		if (r > 0 || (a.rows == NULL && mysql_field_count(c->own->h) != 0))
			return failure(c);
		if (has_deadline) {
			MYSQL_ROW row = mysql_fetch_row(a.rows);

			if (row != NULL)
				c->clock_offset = row_int(row, 0) - mk_now_usec();
			mysql_free_result(a.rows);
			has_deadline = false;
			continue;
		}
		a.count = mysql_affected_rows(c->own->h);
		if (fn != NULL)
			fn(arg, c->own->done, &a);
		while (streams && a.rows != NULL && mysql_fetch_row(a.rows) != NULL)
			continue;
		mysql_free_result(a.rows);     /* NULL is fine                  */
		if (streams && mysql_errno(c->own->h) != 0)
			return failure(c);
		c->own->done++;
	}
	return MK_STORE_OK;
}

void trip_undo(struct mk_backend_conn *c)
{
	if (c->own->has_begun && !c->lost && mysql_real_query(c->own->h, "ROLLBACK", 8) != 0)
		lose_my(c);
	c->own->has_begun = false;
}

/* A row that is longer than the server takes can't be written by any later attempt. */
static enum mk_store_status too_long(struct mk_backend_conn *c)
{
	c->code = ER_NET_PACKET_TOO_LARGE;
	snprintf(c->reason, sizeof c->reason, "max_allowed_packet is %zu, and a row needs %zu",
		c->own->packet_max, c->gen.text.n);
	complain(c, "the MySQL server refused");
	return MK_STORE_INVALID;
}

enum mk_store_status trip_end(struct mk_backend_conn *c, enum trip_end end, trip_fn *fn,
	void *arg)
{
	bool commits = end == END_WRITES || end == END_COMMITS, is_sent = false;
	bool has_deadline = commits && c->own->factor == 1;
	enum mk_store_status s = MK_STORE_RETRY;

	if (end == END_COMMITS)
		trip_text(c, "COMMIT", NULL);
	if (has_deadline)
		deadline_prepend(c);
	if (c->gen.text.n >= c->own->packet_max) {
		s = too_long(c);
	} else if (!c->lost) {
		is_sent = mysql_send_query(c->own->h, c->gen.text.p, c->gen.text.n) == 0;
		if (is_sent)
			s = answers_read(c, has_deadline, fn, arg);
		else
			lose_my(c);
	}
	if (c->gen.text.cap > TEXT_KEPT)
		sql_fini(&c->gen);
	sql_begin(&c->gen, &mysql_dialect);
	if (c->lost) {
		complain(c, "the MySQL server was lost");
		s = is_sent && commits ? MK_STORE_UNCERTAIN : MK_STORE_RETRY;
		c->db->unanswered += s == MK_STORE_UNCERTAIN;
	} else if (s != MK_STORE_OK) {
		/* The outcome of a failed COMMIT is unknown, unless it failed by a conflict with
		 * another transaction. */
		if (end == END_COMMITS && is_sent && c->failed + 1 == c->sent && !c->again)
			s = MK_STORE_UNCERTAIN;
		trip_undo(c);
	}
	if (end == END_COMMITS)
		c->own->has_begun = false;
	if (c->db->inst != NULL && (end != END_OPEN || s != MK_STORE_OK))
		mk_metric_observe(c->db->inst, c->trip, mk_now_usec() - c->began);
	if (s != MK_STORE_OK && s != MK_STORE_CONFLICT && s != MK_STORE_NOTFOUND)
		metric_add(c, TRIP_COUNT_ + c->trip);
	return s;
}
