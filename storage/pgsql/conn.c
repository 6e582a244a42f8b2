/*
 * pgsql/conn.c - one connection: opening, round trips, statements, values
 *
 * libpq is always in pipeline mode and never blocks: a round trip queues its
 * statements and one Sync, and then waits with poll. What is queued before a
 * Sync is one transaction of the server's, committed by the Sync; so a failure
 * before the Sync was sent, or one that the server answers to a statement, has
 * written nothing, and only silence after the Sync is uncertain.
 *
 * There is no cancel request: libpq's blocks, on the very server that doesn't
 * answer. The server gives up by statement_timeout, we a second later. A write may still reach it
 * after that, and must not replace a newer one, so its last statement fails after our deadline.
 *
 * Behind a pooler in transaction mode, each transaction may run in another session of the server, which
 * other programs use, too. Statements are then not prepared by name, and the settings are local to
 * the transaction: they are its first statement, in the same round trip.
 *
 * A connection is used by one thread at a time.
 */
#include "pgsql.h"

#include <arpa/inet.h>
#include <endian.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include <meerkat/hash.h>
#include <meerkat/server.h>
#include <meerkat/lease.h>
#include <meerkat/outage.h>
#include <meerkat/secret.h>

#define FLUSH_AT (256 * 1024)          /* bytes queued until we wait for the socket */

#define SERVER_USEC "(extract(epoch FROM clock_timestamp()) * 1000000)::bigint"
/* Returns the server's time, or fails if that is past $1. */
#define DEADLINE_CHECK "SELECT (CASE WHEN t < $1::bigint THEN t::text " \
	"ELSE 'Meerkat has given up this write' END)::bigint FROM (SELECT " SERVER_USEC " AS t) AS clock"

/* ---- failures ---------------------------------------------------------------------- */

static void complain_of(struct mk_backend_conn *c, const char *what, const char *code)
{
	if (may_complain(c->db))
		mk_log(c->db->inst, MK_ERROR, what, "host=%s database=%s code=%s reason=%s", c->db->host,
			c->db->database, code, c->reason);
}

void complain(struct mk_backend_conn *c, const char *what)
{
	complain_of(c, what, "-");
}

/*
 * What an SQLSTATE (PostgreSQL, appendix A) means to a caller. What isn't the
 * row's fault is RETRY: the operator can cure it, and the row is to be kept.
 */
static enum mk_store_status status_of(const char *state)
{
	static const struct { const char *prefix; enum mk_store_status s; } map[] = {
		{ "23505", MK_STORE_CONFLICT },
		{ "23", MK_STORE_INVALID },    /* a constraint that an operator added  */
		{ "22", MK_STORE_INVALID },    /* out of range                         */
		{ "53100", MK_BACKEND_FULL },  /* its disk                             */
		{ "54", MK_STORE_INVALID },    /* too long for an index                */
	};

	for (size_t i = 0; i < sizeof map / sizeof *map; i++)
		if (strncmp(state, map[i].prefix, strlen(map[i].prefix)) == 0)
			return map[i].s;
	return MK_STORE_RETRY;
}

/* ---- waiting ----------------------------------------------------------------------- */

static void lose_pq(struct mk_backend_conn *c)
{
	const char *text = PQerrorMessage(c->own->h);

	lose(c, text != NULL && *text != '\0' ? text : "the database closed the connection");
}

/*
 * Whether a server refused to let us in: role, password, pg_hba.conf (class 28 of
 * the SQLSTATEs), no such database (3D), no privilege for it (42501). libpq tells the
 * state of a failed connection only in its (verbose) text: "FATAL:  28000: ...". Or
 * TLS can't be had with it, which libpq tells in English (nobody calls setlocale). PgBouncer gives all
 * its errors one state, so they are known by their words, too.
 * The line that says so, or NULL: there is one for each address of the host.
 */
static const char *refusal(const char *text)
{
	static const char *const states[] = { ":  28", ":  3D", ":  42501" };
	static const char *const words[] = { "certificate", "private key", "does not support SSL",
		"authentication failed", "no such database", "no such user" };

	const char *at = NULL;

	for (size_t i = 0; at == NULL && i < sizeof words / sizeof *words; i++)
		at = strstr(text, words[i]);
	for (size_t i = 0; at == NULL && i < sizeof states / sizeof *states; i++) {
		at = strstr(text, states[i]);
		if (at != NULL && (strspn(at + 3, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") != 5 ||
				at[8] != ':'))
			at = NULL;
	}
	while (at != NULL && at > text && at[-1] != '\n')
		at--;
	return at;
}

static int not_connected(struct mk_backend_conn *c)
{
	const char *why = refusal(PQerrorMessage(c->own->h));

	if (why != NULL)
		return refuse(c, why);
	lose_pq(c);
	c->refused = false;
	return -MK_EIO;
}

/* Sends what is queued; takes in what comes meanwhile, or the server, whose
 * answers nobody reads, would stop reading. */
static void flush(struct mk_backend_conn *c)
{
	int r;

	c->own->unflushed = 0;
	while (!c->lost && (r = PQflush(c->own->h)) != 0) {
		if (r < 0) {
			lose_pq(c);
			return;
		}
		short can = wait_for(PQsocket(c->own->h), POLLIN | POLLOUT, c->deadline);
		if (can == 0)
			lose(c, "timeout: the database does not read what is sent");
		else if ((can & (POLLIN | POLLERR | POLLHUP)) && PQconsumeInput(c->own->h) == 0)
			lose_pq(c);
	}
}

/* The next result; NULL: the end of a statement's, or lost. */
static PGresult *next_result(struct mk_backend_conn *c)
{
	while (PQisBusy(c->own->h)) {
		if (c->lost)
			break;
		if (wait_for(PQsocket(c->own->h), POLLIN, c->deadline) == 0) {
			/* PQgetResult would wait on. */
			lose(c, "timeout: the database does not answer");
			return NULL;
		}
		if (PQconsumeInput(c->own->h) == 0)
			lose_pq(c);    /* what came before the end is still read */
	}
	if (c->lost && PQstatus(c->own->h) != CONNECTION_BAD)
		return NULL;
	return PQgetResult(c->own->h);
}

/* ---- opening ----------------------------------------------------------------------- */

static const char *word_of(const char *words, int index, char out[24])
{
	for (; index > 0; index--)
		words = strchr(words, '|') + 1;
	snprintf(out, 24, "%.*s", (int)strcspn(words, "|"), words);
	return out;
}

static const char *or_null(const char *z)
{
	return z != NULL && *z != '\0' ? z : NULL;
}

/*
 * Who may sign the server's certificate: only asked for by verify-ca and verify-full. In the
 * other modes libpq verifies, too, if there is such a file, ~/.postgresql/root.crt if none
 * is named; so it gets one that can't be.
 */
static const char *roots(const struct pgsql_conf *conf, const char *sslmode)
{
	if (strncmp(sslmode, "verify-", 7) != 0)
		return "/dev/null/none";
	return or_null(conf->root_certificate) != NULL ? conf->root_certificate : mk_ca_bundle();
}

static int start(struct mk_backend_conn *c, const struct place *place)
{
	const struct pgsql_conf *conf = c->db->conf;
	const char *root;
	char port[24], timeout[24], sslmode[24];
	const char *keys[24], *values[24];
	unsigned n = 0;

	snprintf(port, sizeof port, "%lld", (long long)conf->port);
	snprintf(timeout, sizeof timeout, "%lld", (long long)conf->connect_timeout);
#define SET(key, value) (keys[n] = key, values[n++] = value)
	SET("host", place->host);
	SET("hostaddr", or_null(place->address));
	SET("port", port);
	SET("dbname", or_null(conf->database));
	SET("user", or_null(conf->user));
	SET("password", or_null(mk_secret(conf->password)));
	SET("application_name", "meerkat");
	SET("client_encoding", "UTF8");
	SET("gssencmode", "disable");
	SET("sslmode", word_of(PGSQL_SSLMODES, conf->sslmode, sslmode));
	root = roots(conf, sslmode);
	if (root == NULL && place->address[0] != '\0')
		return refuse(c, "the certificates that this system trusts were not found: set "
			"root_certificate");
	SET("sslrootcert", root);
	SET("sslcert", or_null(conf->certificate));
	SET("sslkey", or_null(conf->private_key));
	/* session_set recognizes a standby, which `meerkatctl check` must tell from a failure. */
	SET("target_session_attrs", "any");
	/* A machine that is gone is noticed. */
	SET("tcp_user_timeout", timeout);
	SET("keepalives_idle", "30");
	SET("keepalives_interval", "5");
	SET("keepalives_count", "3");
#undef SET
	keys[n] = values[n] = NULL;
	c->own->h = PQconnectStartParams(keys, values, 0);
	if (c->own->h == NULL) {
		lose(c, "out of memory");
		return -MK_EIO;
	}
	if (PQstatus(c->own->h) == CONNECTION_BAD)
		return not_connected(c);
	PQsetErrorVerbosity(c->own->h, PQERRORS_VERBOSE);
	return 0;
}

static int connect_wait(struct mk_backend_conn *c)
{
	PostgresPollingStatusType s = PGRES_POLLING_WRITING;

	while (s != PGRES_POLLING_OK) {
		if (s == PGRES_POLLING_FAILED)
			return not_connected(c);
		if (wait_for(PQsocket(c->own->h), s == PGRES_POLLING_READING ? POLLIN : POLLOUT,
		    c->deadline) == 0) {
			lose(c, "connecting: timeout");
			return -MK_EIO;
		}
		s = PQconnectPoll(c->own->h);
	}
	return 0;
}

static void ignore_notice(void *arg, const PGresult *r)
{
	(void)arg, (void)r;
}

/* A statement in front of those of a round trip, which callers neither count nor see the answer of. */
static void hidden_send(struct mk_backend_conn *c, const char *sql, int n, const char *const *v)
{
	if (c->lost)
		return;
	if (PQsendQueryParams(c->own->h, sql, n, NULL, v, NULL, NULL, 0) == 1)
		c->own->hidden++;
	else
		lose_pq(c);
}

/* For the session, or if is_pooled for the transaction. */
static void settings_send(struct mk_backend_conn *c)
{
	const struct pgsql_conf *conf = c->db->conf;
	char timeout[24], commit[24];
	const char *v[] = { conf->schema, timeout,
		word_of(PGSQL_COMMIT_MODES, conf->synchronous_commit, commit),
		c->own->is_pooled ? "t" : "f" };

	snprintf(timeout, sizeof timeout, "%lld", (long long)conf->statement_timeout);
	c->own->needs_settings = false;
	/* enable_...: every statement of ours has an index, but the planner
	 * doesn't trust it while a table is new and has no statistics. */
	hidden_send(c, "SELECT set_config('search_path', quote_ident($1), $4), "
		"set_config('statement_timeout', $2, $4), "
		"set_config('synchronous_commit', $3, $4), "
		"set_config('idle_in_transaction_session_timeout', $2, $4), "
		"set_config('default_transaction_isolation', 'read committed', $4), "
		"set_config('enable_seqscan', 'off', $4), "
		"set_config('enable_hashjoin', 'off', $4), "
		"set_config('enable_mergejoin', 'off', $4), "
		"set_config('jit', 'off', $4)", 4, v);
}

struct server { bool is_utf8, is_read_committed; long pid; mk_usec clock_offset; struct host_state *host; };

static mk_usec clock_offset_read(const PGresult *r, int field)
{
	return strtoll(PQgetvalue(r, 0, field), NULL, 10) - mk_now_usec();
}

static void server_read(void *arg, unsigned index, struct answer *r)
{
	struct server *s = arg;

	(void)index;
	if (PQntuples(r->res) != 1)
		return;
	s->is_utf8 = strcmp(PQgetvalue(r->res, 0, 0), "UTF8") == 0;
	s->is_read_committed = strcmp(PQgetvalue(r->res, 0, 1), "read committed") == 0;
	s->pid = strtol(PQgetvalue(r->res, 0, 2), NULL, 10);
	s->clock_offset = clock_offset_read(r->res, 3);
	s->host->is_read_only = strcmp(PQgetvalue(r->res, 0, 4), "on") == 0;
	snprintf(s->host->server, sizeof s->host->server, "%s", PQgetvalue(r->res, 0, 5));
}

/* Looks at the server, and sets up the session if it is ours alone. */
static int session_set(struct mk_backend_conn *c, struct host_state *out)
{
	int mode = conf_of(c)->pool_mode;
	struct server s = { .host = out };

	trip_text(c, "SELECT current_setting('server_encoding'), "
		"current_setting('default_transaction_isolation'), pg_backend_pid(), " SERVER_USEC ", "
		"current_setting('transaction_read_only'), inet_server_addr()", 0, NULL);
	if (trip_end(c, END_READS, server_read, &s) != MK_STORE_OK)
		return -MK_EIO;
	if (!s.is_utf8)
		return refuse(c, "the database's encoding must be UTF8");
	c->clock_offset = s.clock_offset;
	c->has_wrong_clock = false;
	/* A pooler makes up the process id that it reports at login: cancel requests must come to it. */
	c->own->is_pooled = mode == POOL_AUTO ? s.pid != PQbackendPID(c->own->h) : mode == POOL_TRANSACTION;
	c->own->sets_isolation = c->own->is_pooled && !s.is_read_committed;
	if (c->own->is_pooled) {
		if (!atomic_exchange(&c->db->has_remarked, true))
			mk_log(c->db->inst, MK_INFO, "PostgreSQL is used through a connection pooler",
				"host=%s", c->db->host);
		return 0;
	}
	c->sent = 0;
	settings_send(c);
	if (PQsendPrepare(c->own->h, "deadline", DEADLINE_CHECK, 0, NULL) == 1)
		c->own->hidden++;
	else
		lose_pq(c);
	return trip_end(c, END_READS, NULL, NULL) == MK_STORE_OK ? 0 : -MK_EIO;
}

int conn_try(struct mk_backend_conn *c, const struct place *place, struct host_state *out)
{
	c->trip = TRIP_OTHER;
	c->sent = c->own->hidden = 0;
	c->lost = c->again = c->refused = c->own->needs_settings = c->own->is_pooled = false;
	c->began = mk_now_usec();
	c->deadline = c->began + conf_of(c)->connect_timeout * 1000;
	if (start(c, place) < 0 || connect_wait(c) < 0)
		return -MK_EIO;
	PQsetNoticeReceiver(c->own->h, ignore_notice, NULL);
	if (PQparameterStatus(c->own->h, "crdb_version") != NULL)
		return refuse(c, "this is CockroachDB, which is not supported; use PostgreSQL");
	if (PQserverVersion(c->own->h) < 130000)
		return refuse(c, "PostgreSQL 13 or newer is needed");
	if (PQsetnonblocking(c->own->h, 1) != 0 || PQenterPipelineMode(c->own->h) != 1) {
		lose_pq(c);
		return -MK_EIO;
	}
	if (session_set(c, out) < 0)
		return -MK_EIO;
	generation_begin(c);
	if (!generation_read(c, out))
		return -MK_EIO;
	metric_add(c, METRIC_CONNECTS);
	return 0;
}

static void disconnect(struct mk_backend_conn *c)
{
	PQfinish(c->own->h);                /* NULL is fine                          */
	c->own->h = NULL;
}

const struct primary_ops conn_ops = { places_resolve, host_open, disconnect, generation_store,
	generation_why_standby };

void conn_fini(struct mk_backend_conn *c)
{
	disconnect(c);
	for (size_t i = 0; i < sizeof c->own->column / sizeof *c->own->column; i++)
		mk_buf_free(&c->own->column[i]);
}

/* Whether the server closed an idle connection (it was restarted). */
static bool is_stale(struct mk_backend_conn *c)
{
	while (PQstatus(c->own->h) == CONNECTION_OK && wait_for(PQsocket(c->own->h), POLLIN, 0) != 0)
		if (PQconsumeInput(c->own->h) == 0)
			return true;
	return PQstatus(c->own->h) != CONNECTION_OK;
}

bool conn_refresh(struct mk_backend_conn *c)
{
	if (c->own->h != NULL && !c->lost && !c->has_wrong_clock && c->own->stmts <= STMT_SLOTS / 4 * 3 &&
	    !primary_is_due(&c->db->primary, &c->link) && !is_stale(c))
		return true;
	disconnect(c);
	/* Statements are prepared anew. */
	memset(c->own->stmt, 0, sizeof c->own->stmt);
	c->own->stmts = 0;
	return conn_init(c) == 0;
}

/* ---- round trips ------------------------------------------------------------------- */

void trip_reset(struct mk_backend_conn *c, int)
{
	c->own->needs_settings = c->own->is_pooled && !c->is_open;
}

void trip_snapshot(struct mk_backend_conn *c)
{
	/* The isolation level can't be changed after a query, which the settings are. */
	hidden_send(c, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", 0, NULL);
	if (c->own->needs_settings)
		settings_send(c);
}

/* Before each statement: the first one of a pooled transaction is preceded by the settings. */
static void transaction_set_up(struct mk_backend_conn *c)
{
	if (!c->own->needs_settings)
		return;
	if (c->own->sets_isolation)
		hidden_send(c, "SET transaction_isolation = 'read committed'", 0, NULL);
	settings_send(c);
}

static void sent(struct mk_backend_conn *c, int ok, size_t bytes)
{
	static const mk_usec each = 500;       /* a batch has many: they need time */

	if (ok != 1) {
		lose_pq(c);
		return;
	}
	c->sent++;
	c->deadline += each;
	c->own->unflushed += bytes;
	if (c->own->unflushed > FLUSH_AT || c->sent % 256 == 0)
		flush(c);
}

static const int binary[PARAMS_MAX] = { [0 ... PARAMS_MAX - 1] = 1 };

/* Puts the text into c->gen. That of trip_prepared is there already. */
static void stmt_generate(struct mk_backend_conn *c, const struct stmt *s)
{
	if (s->table == NULL)
		return;
	sql_begin(&c->gen, &pgsql_dialect);
	sql_stmt(&c->gen, s->table, s->kind, s->bits, s->columns);
}

void trip_send(struct mk_backend_conn *c, const struct stmt *s, const struct params *p)
{
	char name[16];
	size_t bytes = 0;

	transaction_set_up(c);
	if (c->lost)
		return;
	for (int i = 0; i < p->n; i++)
		bytes += (size_t)p->length[i];
	if (c->own->is_pooled) {
		stmt_generate(c, s);
		sent(c, PQsendQueryParams(c->own->h, c->gen.text.p, p->n, NULL, p->v, p->length, binary, 1),
			bytes);
		return;
	}
	snprintf(name, sizeof name, "m%u", s->name);
	sent(c, PQsendQueryPrepared(c->own->h, name, p->n, p->v, p->length, binary, 1), bytes);
}

void trip_generated(struct mk_backend_conn *c, const struct params *p)
{
	transaction_set_up(c);
	if (!c->lost)
		sent(c, PQsendQueryParams(c->own->h, c->gen.text.p, p->n, NULL, p->v, p->length, binary, 1),
			0);
}

bool trip_prepared(struct mk_backend_conn *c, const struct params *p)
{
	const uint64_t hash = mk_hash_bytes(c->gen.text.p, c->gen.text.n);
	const struct stmt *s = stmt_get(c, NULL, STMT_ROWS, (uint32_t)(hash >> 32), (uint32_t)hash);

	if (s != NULL)
		trip_send(c, s, p);
	return s != NULL;
}

void trip_text(struct mk_backend_conn *c, const char *sql, int n, const char *const *v)
{
	transaction_set_up(c);
	if (!c->lost)
		sent(c, PQsendQueryParams(c->own->h, sql, n, NULL, v, NULL, NULL, 0), 0);
}

void trip_plain(struct mk_backend_conn *c, const char *sql)
{
	trip_text(c, sql, 0, NULL);
}

/* Follows the caller's statements. A transaction of several trips needs none: the server ends it after
 * idle_in_transaction_session_timeout. */
static void deadline_send(struct mk_backend_conn *c)
{
	char deadline[24];
	const char *v[] = { deadline };

	snprintf(deadline, sizeof deadline, "%lld",
		(long long)(mk_write_deadline(c->deadline) + c->clock_offset));
	if ((c->own->is_pooled ? PQsendQueryParams(c->own->h, DEADLINE_CHECK, 1, NULL, v, NULL, NULL, 0)
	                  : PQsendQueryPrepared(c->own->h, "deadline", 1, v, NULL, NULL, 0)) != 1)
		lose_pq(c);
}

/* What became of a trip. */
struct outcome {
	enum mk_store_status status;   /* what the server said first            */
	unsigned done;                 /* statements that have their answer     */
	bool synced;                   /* it said that the trip is over         */
	bool wants_single_rows;
	bool told;                     /* it ended the connection by a message  */
};

static void failure(struct mk_backend_conn *c, const PGresult *r, struct outcome *o)
{
	const char *state = PQresultErrorField(r, PG_DIAG_SQLSTATE);
	const char *severity = PQresultErrorField(r, PG_DIAG_SEVERITY_NONLOCALIZED);
	const char *text = PQresultErrorField(r, PG_DIAG_MESSAGE_PRIMARY);

	if (state == NULL) {           /* libpq's own: the connection is lost   */
		lose(c, PQresultErrorMessage(r));
		return;
	}
	/* The pooler's own: it closes the connection, and doesn't know what the server has done. */
	if (c->own->is_pooled && strcmp(state, "08P01") == 0 && text != NULL) {
		lose(c, text);
		c->refused = strstr(text, "statement pooling") != NULL;
		return;
	}
	if (o->status != MK_STORE_OK)
		return;
	reason_set(c, text != NULL ? text : "");
	snprintf(c->own->state, sizeof c->own->state, "%s", state);
	c->failed = o->done;
	c->again = strcmp(state, "40001") == 0 || strcmp(state, "40P01") == 0;
	o->status = c->may_lack_table && strcmp(state, "42P01") == 0 ? MK_STORE_NOTFOUND : status_of(state);
	/* A check_violation that names no constraint: the row has no partition, which is not its fault. */
	if (strcmp(state, "23514") == 0 && PQresultErrorField(r, PG_DIAG_CONSTRAINT_NAME) == NULL &&
	    PQresultErrorField(r, PG_DIAG_TABLE_NAME) != NULL)
		o->status = MK_BACKEND_READ_ONLY;
	if (strcmp(state, "25006") == 0 && !c->link.is_read_only)
		primary_note_read_only(&c->db->primary);
	/* The deadline has passed there but not here, so the server's clock has jumped. */
	if (o->done == c->sent && strcmp(state, "22P02") == 0) {
		c->again = c->has_wrong_clock = true;
		o->status = MK_STORE_RETRY;
	}
	if (severity != NULL && strcmp(severity, "ERROR") != 0) {
		o->told = o->done < c->sent;
		c->lost = true;
		o->status = MK_STORE_RETRY;
	}
	/* A table that is in use is migrated, or loses its partition, another time. */
	bool is_busy = (c->trip == TRIP_EXPIRE || c->trip == TRIP_OTHER) && strcmp(state, "55P03") == 0;
	if ((o->status == MK_STORE_RETRY && !c->again && !is_busy) || o->status == MK_BACKEND_FULL)
		complain_of(c, "PostgreSQL refused", state);
}

static void results_read(struct mk_backend_conn *c, trip_fn *fn, void *arg, struct outcome *o)
{
	while (!o->synced) {
		/* libpq refuses this until the statements in front have been read. */
		if (o->wants_single_rows && c->own->hidden == 0)
			o->wants_single_rows = o->done == 0 && PQsetSingleRowMode(c->own->h) == 0;
		PGresult *r = next_result(c);
		if (r == NULL) {
			if (c->lost || PQstatus(c->own->h) == CONNECTION_BAD)
				return;
			continue;
		}
		switch (PQresultStatus(r)) {
		case PGRES_SINGLE_TUPLE:
			if (fn != NULL)
				fn(arg, o->done, &(struct answer){ r, -1 });
			PQclear(r);
			continue;
		case PGRES_COMMAND_OK:
		case PGRES_TUPLES_OK:
			if (c->own->hidden == 0 && o->done == c->sent && PQntuples(r) == 1)
				c->clock_offset = clock_offset_read(r, 0);
			else if (fn != NULL && c->own->hidden == 0)
				fn(arg, o->done, &(struct answer){ r, -1 });
			break;
		case PGRES_PIPELINE_SYNC:
			o->synced = true;
			break;
		case PGRES_PIPELINE_ABORTED:
			break;
		default:
			failure(c, r, o);
		}
		if (c->own->hidden != 0)
			c->own->hidden--;
		else if (!o->synced)
			o->done++;
		PQclear(r);
	}
}

/* Before 14.6 and 15.1, libpq keeps single-row mode on for the later statements of a pipeline. */
static bool can_stream(void)
{
	return PQlibVersion() >= 140006 && PQlibVersion() != 150000;
}

enum mk_store_status trip_end(struct mk_backend_conn *c, enum trip_end end, trip_fn *fn,
	void *arg)
{
	struct outcome o = { .status = MK_STORE_OK };
	bool may_commit = false;

	o.wants_single_rows = end == END_STREAMS && can_stream();
	if (!c->lost && end == END_WRITES)
		deadline_send(c);
	if (!c->lost) {
		may_commit = end == END_WRITES || end == END_COMMITS;
		if (PQpipelineSync(c->own->h) != 1)
			lose_pq(c);
		flush(c);
		results_read(c, fn, arg, &o);
	}
	if (!o.synced) {
		c->lost = true;
		/* A statement that was refused together with the connection was
		 * not carried out; COMMIT may have been. */
		bool nothing = !may_commit || (o.told && end == END_WRITES);
		if (!o.told)
			complain(c, "PostgreSQL was lost");
		o.status = nothing ? MK_STORE_RETRY : MK_STORE_UNCERTAIN;
		c->db->unanswered += !nothing;
	}
	if (c->db->inst != NULL)
		mk_metric_observe(c->db->inst, c->trip, mk_now_usec() - c->began);
	if (o.status != MK_STORE_OK && o.status != MK_STORE_CONFLICT && o.status != MK_STORE_NOTFOUND)
		metric_add(c, TRIP_COUNT_ + c->trip);
	return o.status;
}

enum mk_store_status trip_end_within(struct mk_backend_conn *c, mk_usec wait)
{
	struct outcome o = { .status = MK_STORE_OK };

	if (!c->lost && PQpipelineSync(c->own->h) != 1)
		lose_pq(c);
	flush(c);
	c->deadline = mk_now_usec() + wait;
	results_read(c, NULL, NULL, &o);
	c->lost = c->lost || !o.synced;
	return o.synced ? o.status : MK_STORE_UNCERTAIN;
}

/* ---- statements -------------------------------------------------------------------- */

static bool stmt_prepare(struct mk_backend_conn *c, const struct stmt *s)
{
	enum trip trip = c->trip;
	char name[16];

	stmt_generate(c, s);
	snprintf(name, sizeof name, "m%u", s->name);
	c->trip = TRIP_OTHER;
	sent(c, PQsendPrepare(c->own->h, name, c->gen.text.p, 0, NULL), 0);
	bool prepared = trip_end(c, END_READS, NULL, NULL) == MK_STORE_OK;
	c->sent = 0;
	c->trip = trip;
	return prepared;
}

struct stmt *stmt_get(struct mk_backend_conn *c, const struct mk_table *t,
	enum sql_stmt kind, uint32_t bits, uint32_t columns)
{
	uint64_t hash = ((uint64_t)(uintptr_t)t ^ (uint64_t)kind << 48 ^ (uint64_t)bits << 40 ^
		columns) * UINT64_C(0x9e3779b97f4a7c15);
	unsigned i = (unsigned)(hash >> 40) % STMT_SLOTS;
	struct stmt *s;

	for (;; i = (i + 1) % STMT_SLOTS) {
		s = &c->own->stmt[i];
		if (s->name == 0)
			break;
		if (s->table == t && s->kind == kind && s->bits == bits && s->columns == columns)
			return s;
	}
	if (c->lost || c->own->stmts >= STMT_SLOTS - 1)
		return NULL;
	struct stmt want = { .table = t, .kind = kind, .bits = bits, .columns = columns,
		.name = ++c->own->last_name, .careful = CAREFUL };
	if (!c->own->is_pooled && !stmt_prepare(c, &want))
		return NULL;
	*s = want;
	c->own->stmts++;
	return s;
}

/* ---- values ------------------------------------------------------------------------ */

void params_add(struct params *p, const struct mk_value *v, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++) {
		int at = p->n++;
		switch (v[i].type) {
		case MK_INT:
			p->number[at] = (int64_t)htobe64((uint64_t)v[i].as.i);
			p->v[at] = (const char *)&p->number[at];
			p->length[at] = sizeof p->number[at];
			break;
		case MK_TEXT:
		case MK_BLOB:
			p->v[at] = v[i].as.b.n != 0 ? v[i].as.b.p : "";
			p->length[at] = (int)v[i].as.b.n;
			break;
		default:
			p->v[at] = NULL;
			p->length[at] = 0;
		}
	}
}

bool trip_call(struct mk_backend_conn *c, const struct mk_table *t, const struct sql_call *q)
{
	const struct stmt *stmt = stmt_get(c, t, q->kind, q->bits, q->columns);
	struct params p = { 0 };

	if (stmt == NULL)
		return false;
	params_add(&p, q->v, q->n);
	trip_send(c, stmt, &p);
	return true;
}

void params_bytes(struct params *p, const struct mk_buf *b)
{
	p->v[p->n] = b->p;
	p->length[p->n++] = (int)b->n;
}

bool answer_next(struct answer *a)
{
	return ++a->row < PQntuples(a->res);
}

const char *answer_text(const struct answer *a, unsigned f)
{
	return PQgetvalue(a->res, a->row, (int)f);
}

int64_t answer_int(const struct answer *a, unsigned f)
{
	uint64_t v = 0;

	if (!PQgetisnull(a->res, a->row, (int)f) && PQgetlength(a->res, a->row, (int)f) == sizeof v)
		memcpy(&v, answer_text(a, f), sizeof v);
	return (int64_t)be64toh(v);
}

struct mk_value answer_value(const struct answer *a, unsigned f, uint16_t type, struct mk_arena *arena)
{
	if (PQgetisnull(a->res, a->row, (int)f))
		return mk_absent();
	if (type == MK_INT)
		return mk_int(answer_int(a, f));
	size_t n = (size_t)PQgetlength(a->res, a->row, (int)f);
	struct mk_value v = mk_blob(mk_arena_strndup(arena, answer_text(a, f), n), n);
	v.type = (uint8_t)type;
	return v;
}

uint64_t answer_count(const struct answer *a)
{
	return strtoull(PQcmdTuples(a->res), NULL, 10);
}
