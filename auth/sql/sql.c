/*
 * sql.c - users in a table of somebody else's, found by the operator's own queries
 *
 * All functions run in jobs, on threads of the instance's own for logins. Each takes a connection for one
 * query.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <meerkat/auth.h>
#include <meerkat/backup.h>
#include <meerkat/check.h>
#include <meerkat/password.h>
#include <meerkat/plugin.h>
#include <meerkat/backoff.h>

#include "../../plugins/lib/credentials/scram.h"
#include "../../plugins/lib/text/order.h"
#include "db.h"
#include "query.h"
#include "stored.h"

#define IDLE_MAX 64
#define SAMPLE_MAX 1024

struct conf {
	struct db_conf db;
	const char *find, *set_password, *register_, *remove, *list;
	bool plain_passwords;
	int new_passwords;
	struct mk_conf_list hashes;
	int64_t iterations, remember, connections;
};

#define QUERY(f, name, flags, doc) \
	{ name, MK_CONF_STRING, flags, (uint32_t)offsetof(struct conf, f), NULL, NULL, doc, NULL }
#define DB(f, type, default_, range, doc) \
	{ #f, type, MK_CONF_RELOAD, (uint32_t)offsetof(struct conf, db.f), default_, range, doc, NULL }
static const struct mk_conf_item items[] = {
	DB(sqlite, MK_CONF_FILE, NULL, NULL, "File of a SQLite database."),
	DB(pgsql, MK_CONF_STRING, NULL, NULL,
		"A PostgreSQL database, as libpq takes it: \"host=db.example.org dbname=shop "
		"user=meerkat\". Without sslmode, another machine needs TLS with a valid certificate."),
	DB(mysql, MK_CONF_STRING, NULL, NULL,
		"Name or address of a MariaDB or MySQL server, or the path of its socket."),
	DB(port, MK_CONF_INT, "3306", "1..65535", "With mysql: port of the server."),
	DB(database, MK_CONF_STRING, NULL, NULL, "With mysql: name of the database."),
	DB(user, MK_CONF_STRING, "meerkat", NULL, "With mysql: user who logs in."),
	DB(tls, MK_CONF_ENUM, "verify", "verify|require|disable",
		"With mysql: how TLS is used. verify checks the server's certificate and its name. A socket "
		"has no TLS. With pgsql, write sslmode there."),
	DB(root_certificate, MK_CONF_FILE, NULL, NULL,
		"File of CA certificates that may sign the server's. Not set: those of the system. With "
		"pgsql, only if that has neither sslmode nor sslrootcert."),
	DB(password, MK_CONF_SECRET, NULL, NULL, "Password for the database server."),
	QUERY(find, "find", MK_CONF_RELOAD | MK_CONF_REQUIRED,
		"Query for the stored password of a user. No row: there is no such user. Parameters are "
		":user, :domain and :address."),
	QUERY(set_password, "set_password", 0,
		"Statement that stores a new :password. Not set: Meerkat changes none."),
	QUERY(register_, "register", 0, "Statement that makes a user. Not set: Meerkat makes none."),
	QUERY(remove, "remove", 0, "Statement that removes a user. Not set: Meerkat removes none."),
	QUERY(list, "list", 0, "Query for the names of all users of a :domain."),
	MK_CONF_B(struct conf, plain_passwords, "no",
		"Whether a stored password that has no known form is the password itself."),
	MK_CONF_E(struct conf, new_passwords, "scram", STORED_FORMATS, "How new passwords are stored."),
	MK_CONF_LST(struct conf, hashes, NULL, MK_SCRAM_HASHES,
		"Hash functions of the SCRAM mechanisms that clients may use. Only for tables with SCRAM "
		"keys of these, or with passwords in clear text."),
	MK_CONF_I(struct conf, iterations, "10000", "4096..10000000",
		"PBKDF2 iterations for SCRAM with passwords in clear text."),
	DB(timeout, MK_CONF_DURATION, "5s", "100ms..60s", "Time limit for a query."),
	MK_CONF_MS(struct conf, remember, "10m", "0..10m",
		"How long a right password is remembered. 0: the database is asked at each login."),
	MK_CONF_FIELD(struct conf, connections, int64_t, MK_CONF_INT, 0, "4", "1..64",
		"Threads that ask the database, each over a connection of its own."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

enum { M_QUERIES, M_FAILURES, M_LOGINS, M_REFUSED };

/* ---- connections ------------------------------------------------------------------------ */

struct conn {
	struct db *db;
	const struct db_kind *kind;
	const struct conf *of;         /* its settings; only for comparison     */
	uint32_t reload;
};
struct state {
	struct mk_breaker *breaker;
	_Atomic uint32_t reloads;
	pthread_mutex_t lock;
	/* under the lock */
	struct conn idle[IDLE_MAX];
	unsigned idle_n;
	char sample[SAMPLE_MAX];       /* a stored password, for dummy checks */
	size_t sample_n;
};

static const struct db_kind *kind_of(const struct conf *c)
{
#ifdef SQL_PGSQL
	if (c->db.pgsql != NULL)
		return &db_pgsql;
#endif
#ifdef SQL_MYSQL
	if (c->db.mysql != NULL)
		return &db_mysql;
#endif
	(void)c;
	return &db_sqlite;
}

static bool take(struct mk_inst *i, struct mk_arena *a, struct conn *out, const char **why_out)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_inst_data(i);
	uint32_t reload = atomic_load(&s->reloads);
	struct conn x = { 0 };

	for (;;) {
		pthread_mutex_lock(&s->lock);
		x = s->idle_n > 0 ? s->idle[--s->idle_n] : (struct conn){ 0 };
		pthread_mutex_unlock(&s->lock);
		if (x.db == NULL || (x.reload == reload && x.of == c))
			break;
		x.kind->close(x.db);           /* of other settings                 */
	}
	*out = x;
	if (x.db != NULL)
		return true;
	*out = (struct conn){ .kind = kind_of(c), .of = c, .reload = reload };
	out->db = out->kind->open(a, &c->db, why_out);
	return out->db != NULL;
}

static void give_back(struct mk_inst *i, struct conn *x)
{
	struct state *s = mk_inst_data(i);

	pthread_mutex_lock(&s->lock);
	bool keep = s->idle_n < IDLE_MAX;
	if (keep)
		s->idle[s->idle_n++] = *x;
	pthread_mutex_unlock(&s->lock);
	if (!keep)
		x->kind->close(x->db);
}

/* ---- queries ------------------------------------------------------------------------------ */

static void fill(const struct query *q, const struct mk_jid *user, struct mk_str domain,
	struct mk_str password, struct mk_str values[QUERY_PLACES_MAX])
{
	const struct mk_str by_name[] = {
		[P_USER] = user != NULL ? mk_jid_local(user) : MK_STR_NONE, [P_DOMAIN] = domain,
		[P_ADDRESS] = user != NULL ? mk_jid_bare(user) : MK_STR_NONE, [P_PASSWORD] = password };

	for (unsigned i = 0; i < q->n; i++)
		values[i] = by_name[q->place[i]];
}

/* An idle connection may have ended since: then a new one is asked. 0, -MK_EEXIST, -MK_EAGAIN. */
static int ask(struct mk_inst *i, struct mk_arena *a, const char *text, const struct mk_jid *user,
	struct mk_str domain, struct mk_str password, struct db_rows *out)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_inst_data(i);
	struct mk_str values[QUERY_PLACES_MAX];
	const char *why = NULL;
	int r = -MK_EAGAIN;
	struct query q;
	mk_usec asked;

	if (query_read(a, text, kind_of(c)->mark, &q) != NULL ||
	    !mk_breaker_allow(s->breaker, c->db.timeout, &asked))
		return -MK_EAGAIN;
	fill(&q, user, domain, password, values);
	mk_metric_add(i, M_QUERIES, 1);
	for (unsigned tries = 0; tries < IDLE_MAX + 1 && r == -MK_EAGAIN; tries++) {
		struct conn x;
		if (!take(i, a, &x, &why))
			break;
		mk_usec began = mk_now_usec();
		r = x.kind->run(x.db, a, q.text, values, q.n, out, &why);
		if (r != -MK_EAGAIN) {
			give_back(i, &x);
			break;
		}
		x.kind->close(x.db);
		if (mk_now_usec() - began >= 1000 * c->db.timeout)
			break;
	}
	if (r == -MK_EAGAIN && mk_breaker_failed(s->breaker, asked))
		mk_log(i, MK_WARN, "the database of users does not answer", "reason=%s", why);
	if (r != -MK_EAGAIN && mk_breaker_succeeded(s->breaker, asked))
		mk_log(i, MK_NOTICE, "the database of users is back", NULL);
	if (r == -MK_EINVAL) {
		if (mk_breaker_may_log(s->breaker))
			mk_log(i, MK_ERROR, "the database refuses a query", "query=%s reason=%s", text, why);
		r = -MK_EAGAIN;
	}
	if (r == -MK_EAGAIN)
		mk_metric_add(i, M_FAILURES, 1);
	return r;
}

/* ---- users ----------------------------------------------------------------------------------- */

static struct mk_str column(const struct db_rows *r, const char *name)
{
	for (unsigned i = 0; i < r->columns; i++)
		if (mk_streq(r->name[i], name))
			return r->row[0][i];
	return MK_STR_NONE;
}

/* Returns the stored password as one text, joining SCRAM keys that are in separate columns. */
static struct mk_str stored_text(struct mk_arena *a, const struct db_rows *r)
{
	struct mk_str stored = column(r, "stored_key"), server = column(r, "server_key"),
		salt = column(r, "salt"), iterations = column(r, "iterations"), hash = column(r, "hash");

	if (server.n == 0 || salt.n == 0 || iterations.n == 0)
		return r->columns != 0 ? r->row[0][0] : MK_STR_NONE;
	return mk_strz(mk_arena_printf(a, "SCRAM-%.*s$%.*s:%.*s$%.*s:%.*s", hash.n != 0 ? (int)hash.n : 5,
		hash.n != 0 ? hash.p : "SHA-1", (int)iterations.n, iterations.p, (int)salt.n, salt.p,
		(int)stored.n, stored.p, (int)server.n, server.p));
}

/* MK_AUTH_YES: there is the user; *stored_out may be empty. */
static enum mk_auth_answer find(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *user,
	struct mk_str *stored_out)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_inst_data(i);
	struct db_rows rows;

	if (ask(i, a, c->find, user, mk_jid_domain(user), MK_STR_NONE, &rows) < 0)
		return MK_AUTH_LATER;
	if (rows.n == 0)
		return MK_AUTH_UNKNOWN;
	if (rows.n > 1) {
		if (mk_breaker_may_log(s->breaker))
			mk_log(i, MK_ERROR, "several rows fit one user", "user=%s", mk_jid_full(user));
		return MK_AUTH_LATER;
	}
	*stored_out = stored_text(a, &rows);
	mk_account_report_password(mk_strz(c->find), *stored_out);
	return MK_AUTH_YES;
}

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_str stored;

	return find(i, mk_store_arena(st), user, &stored);
}

/* Makes an unknown user take as long as a known one (S-08), by checking against the last stored
 * password seen. */
static void work_for_nothing(struct mk_inst *i, struct mk_arena *a, struct mk_str password)
{
	struct state *s = mk_inst_data(i);
	struct mk_str sample;

	pthread_mutex_lock(&s->lock);
	sample = (struct mk_str){ mk_arena_strndup(a, s->sample, s->sample_n), s->sample_n };
	pthread_mutex_unlock(&s->lock);
	if (sample.n != 0)
		(void)stored_check(a, sample, password, false);
	explicit_bzero((char *)sample.p, sample.n);
}

static void keep_sample(struct mk_inst *i, struct mk_str stored)
{
	struct state *s = mk_inst_data(i);

	if (stored.n == 0 || stored.n > SAMPLE_MAX || stored_plain(stored, true).n != 0)
		return;
	pthread_mutex_lock(&s->lock);
	memcpy(s->sample, stored.p, stored.n);
	s->sample_n = stored.n;
	pthread_mutex_unlock(&s->lock);
}

static enum mk_auth_answer plain(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str typed, struct mk_str prepared)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_inst_data(i);
	struct mk_arena *a = mk_store_arena(st);
	enum stored_answer is = STORED_NO;
	struct mk_str stored = MK_STR_NONE;
	enum mk_auth_answer found = find(i, a, user, &stored);

	if (found == MK_AUTH_LATER)
		return found;
	if (found == MK_AUTH_YES && stored.n != 0) {
		is = stored_check(a, stored, typed, c->plain_passwords);
		if (is == STORED_NO && prepared.n != 0 && !mk_str_eq(typed, prepared))
			is = stored_check(a, stored, prepared, c->plain_passwords);
		keep_sample(i, stored);
		explicit_bzero((char *)stored.p, stored.n);
	} else {
		work_for_nothing(i, a, typed);
	}
	if (is == STORED_YES) {
		mk_metric_add(i, M_LOGINS, 1);
		mk_account_remember(c->remember);
		return MK_AUTH_YES;
	}
	mk_metric_add(i, M_REFUSED, 1);
	if (is == STORED_UNKNOWN && mk_breaker_may_log(s->breaker))
		mk_log(i, MK_ERROR, "the stored password of a user has no form that is known here", "user=%s",
			mk_jid_full(user));
	return found == MK_AUTH_YES ? MK_AUTH_NO : found;
}

static enum mk_auth_answer scram(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	enum mk_hash h, struct mk_scram_keys *out)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str stored = MK_STR_NONE, clear, prepared;
	enum mk_auth_answer found = find(i, a, user, &stored);

	/* Also for an unknown name, or the time of the answer would reveal which names exist. */
	mk_account_remember(c->remember);
	if (found != MK_AUTH_YES)
		return found;
	if (stored.n == 0)
		return MK_AUTH_NO;
	clear = stored_plain(stored, c->plain_passwords);
	if (clear.n == 0) {
		found = stored_keys(a, stored, h, out) > 0 ? MK_AUTH_YES : MK_AUTH_NO;
	} else if (mk_saslprep(a, clear, &prepared) < 0 || prepared.n == 0) {
		found = MK_AUTH_NO;            /* no client could prepare it        */
	} else {
		scram_derive(user, h, prepared, (unsigned)c->iterations, out);
	}
	explicit_bzero((char *)stored.p, stored.n);
	return found;
}

/* ---- changes ------------------------------------------------------------------------------------ */

static int set_password(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, bool create)
{
	const struct conf *c = mk_inst_conf(i);
	const char *text = create ? c->register_ : c->set_password;
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str stored;
	struct db_rows rows;
	int r;

	if (text == NULL)
		return -MK_ENOENT;             /* the next source may                */
	stored = stored_make(a, (enum stored_format)c->new_passwords, password);
	if (stored.p == NULL)
		return -MK_EIO;
	r = ask(i, a, text, user, mk_jid_domain(user), stored, &rows);
	return r < 0 ? r : create || rows.changed > 0 ? 0 : -MK_ENOENT;
}

static int remove_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	const struct conf *c = mk_inst_conf(i);
	struct db_rows rows;
	int r = ask(i, mk_store_arena(st), c->remove, user, mk_jid_domain(user), MK_STR_NONE, &rows);

	return r < 0 ? r : rows.changed > 0 ? 0 : -MK_ENOENT;
}

static int list(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str after,
	uint32_t limit, struct mk_str **users_out)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	struct db_rows rows;
	int r = ask(i, a, c->list, NULL, domain, MK_STR_NONE, &rows);
	struct mk_str *names;
	uint32_t n = 0;

	if (r < 0)
		return r;
	names = mk_arena_alloc(a, (rows.n + 1) * sizeof *names);
	for (unsigned x = 0; x < rows.n && rows.columns != 0; x++) {
		struct mk_jid *j;
		/* A name that no address can have can't log in. */
		if (mk_jid_make(rows.row[x][0], domain, MK_STR_NONE, &j) < 0)
			continue;
		struct mk_str name = mk_jid_local(j);
		if (name.n != 0 && (after.n == 0 || order_strs(&name, &after) > 0))
			names[n++] = (struct mk_str){ mk_arena_strndup(a, name.p, name.n), name.n };
		mk_jid_unref(&j);
	}
	if (n > 1)
		qsort(names, n, sizeof *names, order_strs);
	*users_out = names;
	return (int)(n < limit ? n : limit);
}

/* ---- the source ------------------------------------------------------------------------------------ */

static bool has_scram(struct mk_inst *i, enum mk_hash h)
{
	return mk_scram_hashes(&((const struct conf *)mk_inst_conf(i))->hashes) >> h & 1;
}

static unsigned iterations(struct mk_inst *i, enum mk_hash)
{
	return (unsigned)((const struct conf *)mk_inst_conf(i))->iterations;
}

static unsigned threads(struct mk_inst *i)
{
	return (unsigned)((const struct conf *)mk_inst_conf(i))->connections;
}

/* Indexed by which statements are configured. The core does not call missing functions. */
#define SOURCE(can_set, can_remove, can_list) { .size = sizeof(struct mk_source), .name = "sql", \
	.exists = exists, .scram = scram, .plain_typed = plain, .set_password = (can_set), \
	.remove = (can_remove), \
	.list = (can_list), .has_scram = has_scram, .iterations = iterations, .threads = threads }
static const struct mk_source sources[2][2][2] = {
	{ { SOURCE(NULL, NULL, NULL), SOURCE(NULL, NULL, list) },
	  { SOURCE(NULL, remove_user, NULL), SOURCE(NULL, remove_user, list) } },
	{ { SOURCE(set_password, NULL, NULL), SOURCE(set_password, NULL, list) },
	  { SOURCE(set_password, remove_user, NULL), SOURCE(set_password, remove_user, list) } },
};

/* ---- the plugin --------------------------------------------------------------------------------------- */

/* NULL, or what is wrong with a query. */
static const char *query_fault(struct mk_arena *a, const char *text, enum parameter needs, bool stores)
{
	struct query q;
	const char *why = query_read(a, text, '?', &q);

	if (why != NULL)
		return why;
	if (needs == P_DOMAIN ? query_has(&q, P_USER) : !query_has(&q, P_USER) && !query_has(&q, P_ADDRESS))
		return needs == P_DOMAIN ? "is for all users, and has :user"
			: "has neither :user nor :address";
	if (stores != query_has(&q, P_PASSWORD))
		return stores ? "does not store :password" : "has no use for :password";
	return NULL;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *c = mk_conf_view_values(v);
	const struct { const char *key, *text; enum parameter needs; bool stores; } queries[] = {
		{ "find", c->find, P_USER, false }, { "set_password", c->set_password, P_USER, true },
		{ "register", c->register_, P_USER, true }, { "remove", c->remove, P_USER, false },
		{ "list", c->list, P_DOMAIN, false } };
	struct mk_arena *a = mk_arena_new();
	int r = 0;

	if ((c->db.sqlite != NULL) + (c->db.pgsql != NULL) + (c->db.mysql != NULL) != 1) {
		mk_conf_refuse(v, d, "sqlite", "one of sqlite, pgsql and mysql is needed");
		r = -MK_EINVAL;
	}
#ifndef SQL_PGSQL
	if (c->db.pgsql != NULL) {
		mk_conf_refuse(v, d, "pgsql", "needs a build with libpq");
		r = -MK_EINVAL;
	}
#endif
#ifndef SQL_MYSQL
	if (c->db.mysql != NULL) {
		mk_conf_refuse(v, d, "mysql", "needs a build with libmariadb");
		r = -MK_EINVAL;
	}
#endif
	for (size_t i = 0; i < sizeof queries / sizeof *queries; i++) {
		const char *why = queries[i].text != NULL
			? query_fault(a, queries[i].text, queries[i].needs, queries[i].stores) : NULL;
		if (why != NULL) {
			mk_conf_refuse(v, d, queries[i].key, "%s", why);
			r = -MK_EINVAL;
		}
	}
	if (!stored_can((enum stored_format)c->new_passwords)) {
		mk_conf_refuse(v, d, "new_passwords", "needs a build with the library for it");
		r = -MK_EINVAL;
	}
	mk_arena_free(&a);
	return r;
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	while (s->idle_n > 0) {
		struct conn *x = &s->idle[--s->idle_n];
		x->kind->close(x->db);
	}
	explicit_bzero(s->sample, sizeof s->sample);
	pthread_mutex_destroy(&s->lock);
	mk_breaker_free(&s->breaker);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_alloc(sizeof *s);

	if (c->db.sqlite != NULL)
		mk_backup_declare_file(c->db.sqlite, MK_BACKUP_NAME_ONLY);
	s->breaker = mk_breaker_new(1000, 10000);
	pthread_mutex_init(&s->lock, NULL);
	mk_inst_set_data(i, s);
	int r = mk_source_add(i, &sources[c->set_password != NULL || c->register_ != NULL][c->remove != NULL]
		[c->list != NULL]);
	if (r < 0)
		stop(i);
	return r;
}

static int reload(struct mk_inst *i, const void *, struct mk_diag *)
{
	struct state *s = mk_inst_data(i);

	atomic_fetch_add(&s->reloads, 1);
	return 0;
}

static const struct mk_metric
	queries = { sizeof(struct mk_metric), MK_COUNTER, "queries_total", "Queries to the database." },
	failures = { sizeof(struct mk_metric), MK_COUNTER, "failures_total",
		"Queries that it did not answer, or refused." },
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Passwords that were right." },
	refused = { sizeof(struct mk_metric), MK_COUNTER, "refused_total",
		"Passwords that were wrong, or whose user does not exist." };
static const struct mk_metric *const metrics[] = { [M_QUERIES] = &queries, [M_FAILURES] = &failures,
	[M_LOGINS] = &logins, [M_REFUSED] = &refused, NULL };

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct conf *conf = mk_inst_conf(i);
	const struct mk_jid *user = mk_check_user(c);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str values[QUERY_PLACES_MAX];
	struct conn x = { .kind = kind_of(conf) };
	struct db_rows rows;
	struct query q;
	const char *why = query_read(a, conf->find, x.kind->mark, &q);

	if (why == NULL && (x.db = x.kind->open(a, &conf->db, &why)) != NULL) {
		fill(&q, user, mk_jid_domain(user), MK_STR_NONE, values);
		if (x.kind->run(x.db, a, q.text, values, q.n, &rows, &why) >= 0)
			why = NULL;
		x.kind->close(x.db);
	}
	mk_check_service(c, "the database of users", "the connection, find", "its users can't log in", why);
}

static void connections(struct mk_connections *all, const void *conf)
{
	const struct db_conf *c = &((const struct conf *)conf)->db;

#ifdef SQL_PGSQL
	if (c->pgsql != NULL)
		db_pgsql_connections(all, c);
#endif
	if (c->mysql != NULL)
		mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection),
			.key = "mysql", .host = c->mysql, .port = (uint16_t)c->port,
			.tls = c->tls == DB_TLS_DISABLE ? MK_TLS_DISABLE : MK_TLS_VERIFY });
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services,
	.connections = connections };

MK_PLUGIN(sql, "sql",
	.version = "1.0",
	.summary = "Users in a table of another program, by queries of your own",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.metrics = metrics,
	.check = check,
	.start = start,
	.reload = reload,
	.stop = stop,
	.checks = &checks)
