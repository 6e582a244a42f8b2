/*
 * sql/pgsql.c - a connection to PostgreSQL, by libpq
 */
#include "db.h"

#include <errno.h>
#include <poll.h>
#include <strings.h>

#include <libpq-fe.h>
#include <meerkat/server.h>
#include <meerkat/secret.h>

struct db { PGconn *h; int64_t timeout; };

static void close_it(struct db *d)
{
	PQfinish(d->h);
	mk_free(d);
}

/* Until there is something to read or, with POLLOUT, room to write; false: too late. */
static bool wait_for(PGconn *h, short what, mk_usec until)
{
	struct pollfd p = { .fd = PQsocket(h), .events = what };

	for (;;) {
		mk_usec left = until - mk_now_usec();
		int r = poll(&p, 1, left > 0 ? (int)(left / 1000) + 1 : 0);
		if (r > 0)
			return true;
		if ((r == 0 && left <= 0) || (r < 0 && errno != EINTR))
			return false;
	}
}

static const char *fault(struct mk_arena *a, const PGconn *h)
{
	char *text = mk_arena_strdup(a, PQerrorMessage(h));

	text[strcspn(text, "\n")] = '\0';
	return text;
}

/* ---- TLS ------------------------------------------------------------------------------------ */

/* What libpq makes of the setting, its environment and its service file. Lists have commas; "": not set. */
struct target {
	const char *hosts, *addresses, *ports;
	const char *trusted;           /* NULL: the system's CAs                */
	enum mk_tls_policy tls;
};

static const char *option(struct mk_arena *a, const PQconninfoOption *o, const char *keyword)
{
	for (; o != NULL && o->keyword != NULL; o++)
		if (strcmp(o->keyword, keyword) == 0 && o->val != NULL)
			return mk_arena_strdup(a, o->val);
	return "";
}

static struct target target_of(struct mk_arena *a, const struct db_conf *c)
{
	/* Only a connection tells all its options. The invalid one keeps it from connecting. */
	PGconn *h = PQconnectStartParams((const char *[]){ "dbname", "target_session_attrs", NULL },
		(const char *[]){ c->pgsql, "invalid", NULL }, 1);
	PQconninfoOption *all = PQconninfo(h), *written = PQconninfoParse(c->pgsql, NULL);
	const char *mode = option(a, all, "sslmode"), *trusted = option(a, all, "sslrootcert");
	struct target t = { option(a, all, "host"), option(a, all, "hostaddr"), option(a, all, "port"),
		*trusted != '\0' ? trusted : c->root_certificate, MK_TLS_DISABLE };

	if (mk_streq(mode, "require") || strncmp(mode, "verify-", 7) == 0)
		t.tls = MK_TLS_REQUIRE;
	/* prefer is libpq's default. */
	if (mk_streq(mode, "prefer") && *option(a, written, "sslmode") == '\0' && c->tls != DB_TLS_DISABLE)
		t.tls = MK_TLS_AUTO;
	PQconninfoFree(written);
	PQconninfoFree(all);
	PQfinish(h);
	return t;
}

/* Takes the first entry, which may be empty, off a list. */
static const char *next_entry(struct mk_arena *a, const char **list)
{
	const char *entry = *list;
	size_t n = strcspn(entry, ",");

	*list += n + (entry[n] == ',');
	return mk_arena_strndup(a, entry, n);
}

/* Takes the next host that is no socket off t. False: there is none. */
static bool next_host(struct mk_arena *a, struct target *t, struct mk_connection *out)
{
	static const char ssl_request[] = { 0, 0, 0, 8, 0x04, (char)0xd2, 0x16, 0x2f };

	while (*t->hosts != '\0' || *t->addresses != '\0') {
		const char *host = next_entry(a, &t->hosts), *address = next_entry(a, &t->addresses);
		/* A single port is that of all hosts. */
		const char *digits = strchr(t->ports, ',') != NULL ? next_entry(a, &t->ports) : t->ports;
		int64_t port = 5432;

		if (*address == '\0' && (*host == '\0' || *host == '/' || *host == '@'))
			continue;
		mk_parse_int(mk_strz(digits), 1, UINT16_MAX, &port);
		*out = (struct mk_connection){ .size = sizeof *out, .key = "pgsql",
			.host = *host != '\0' ? host : address, .address = *address != '\0' ? address : host,
			.port = (uint16_t)port, .tls = (int)t->tls, .trusted = t->trusted,
			.request = { ssl_request, sizeof ssl_request }, .answer_ends = "SNE",
			.to_disable = "'sslmode=disable' to pgsql",
			.to_trust = "'sslmode=verify-full sslrootcert=FILE' to pgsql" };
		return true;
	}
	return false;
}

void db_pgsql_connections(struct mk_connections *all, const struct db_conf *c)
{
	struct mk_arena *a = mk_arena_new();
	struct target t = target_of(a, c);

	for (struct mk_connection to; next_host(a, &t, &to);)
		mk_connections_add(all, &to);
	mk_arena_free(&a);
}

/* libpq has one sslmode for all hosts, so the strictest counts. */
static bool needs_default_tls(struct mk_arena *a, struct target t)
{
	for (struct mk_connection to; t.tls == MK_TLS_AUTO && next_host(a, &t, &to);)
		if (mk_tls_for(to.tls, to.address) == MK_TLS_VERIFY)
			return true;
	return false;
}

/* ---- the connection ------------------------------------------------------------------------- */

static struct db *open_it(struct mk_arena *a, const struct db_conf *c, const char **why_out)
{
	/* pgsql overrides what precedes it. An empty password leaves the one in pgsql, or in the file. */
	const char *keys[] = { "client_encoding", "dbname", "password", "fallback_application_name",
		"sslmode", "sslrootcert", NULL };
	const struct target t = target_of(a, c);
	const bool verifies = needs_default_tls(a, t);
	const char *trusted = t.trusted != NULL ? t.trusted : mk_ca_bundle();
	const char *values[] = { "UTF8", c->pgsql, mk_secret(c->password), "meerkat users",
		verifies ? "verify-full" : NULL, verifies ? trusted : NULL, NULL };
	struct db *d = mk_alloc(sizeof *d);
	mk_usec until = mk_now_usec() + 1000 * c->timeout;
	PostgresPollingStatusType s = PGRES_POLLING_WRITING;

	d->timeout = c->timeout;
	d->h = PQconnectStartParams(keys, values, 1);
	*why_out = "it does not answer in time";
	while (d->h != NULL && PQstatus(d->h) != CONNECTION_BAD && s != PGRES_POLLING_OK &&
		s != PGRES_POLLING_FAILED) {
		if (!wait_for(d->h, s == PGRES_POLLING_READING ? POLLIN : POLLOUT, until))
			goto fail;
		s = PQconnectPoll(d->h);
	}
	if (s == PGRES_POLLING_OK && PQsetnonblocking(d->h, 1) == 0)
		return d;
	*why_out = fault(a, d->h);
	if (PQconnectionUsedPassword(d->h) && mk_secret_reread(c->password)) {
		close_it(d);
		return open_it(a, c, why_out);
	}
fail:
	close_it(d);
	return NULL;
}

/* Returns the last result; one query has only one. NULL on a timeout or a broken connection. */
static PGresult *wait_result(PGconn *h, mk_usec until)
{
	PGresult *last = NULL, *r;
	int flush;

	while ((flush = PQflush(h)) > 0)
		if (!wait_for(h, POLLIN | POLLOUT, until) || PQconsumeInput(h) == 0)
			return NULL;
	while (flush == 0) {
		while (PQisBusy(h))
			if (!wait_for(h, POLLIN, until) || PQconsumeInput(h) == 0) {
				PQclear(last);
				return NULL;
			}
		r = PQgetResult(h);
		if (r == NULL)
			break;
		PQclear(last);
		last = r;
	}
	return last;
}

static void take_rows(struct mk_arena *a, const PGresult *r, struct db_rows *out)
{
	unsigned room = 0;
	int n = PQntuples(r);

	out->columns = (unsigned)PQnfields(r);
	out->name = mk_arena_alloc(a, (out->columns + 1) * sizeof *out->name);
	for (unsigned i = 0; i < out->columns; i++)
		out->name[i] = mk_arena_strdup(a, PQfname(r, (int)i));
	for (int x = 0; x < n; x++) {
		struct mk_str *row = mk_arena_alloc(a, (out->columns + 1) * sizeof *row);
		for (unsigned i = 0; i < out->columns; i++)
			if (!PQgetisnull(r, x, (int)i)) {
				size_t size = (size_t)PQgetlength(r, x, (int)i);
				const char *value = PQgetvalue(r, x, (int)i);
				row[i] = (struct mk_str){ mk_arena_strndup(a, value, size), size };
			}
		db_grow(a, out, &room);
		out->row[out->n++] = row;
	}
	mk_parse_int(mk_strz(PQcmdTuples((PGresult *)r)), 0, INT64_MAX, &out->changed);
}

/* Whether a SELECT has looked for a value that the database's encoding lacks, which no row can have. 22P05 is
 * untranslatable_character. It has a context if it is about a parameter, and none if it is about a result. */
static bool cannot_match(const PGresult *r, const char *text)
{
	return mk_streq(PQresultErrorField(r, PG_DIAG_SQLSTATE), "22P05") &&
	       PQresultErrorField(r, PG_DIAG_CONTEXT) != NULL &&
	       strncasecmp(text + strspn(text, " \t\n"), "SELECT", 6) == 0;
}

static int run(struct db *d, struct mk_arena *a, const char *text, const struct mk_str *values, unsigned n,
	struct db_rows *out, const char **why_out)
{
	const char **v = mk_arena_alloc(a, (n + 1) * sizeof *v);
	mk_usec until = mk_now_usec() + 1000 * d->timeout;
	const char *state;
	PGresult *r;
	int e = -MK_EINVAL;

	*out = (struct db_rows){ 0 };
	for (unsigned i = 0; i < n; i++)
		v[i] = mk_arena_strndup(a, values[i].n != 0 ? values[i].p : "", values[i].n);
	*why_out = "it does not answer in time";
	r = PQsendQueryParams(d->h, text, (int)n, NULL, v, NULL, NULL, 0) != 0 ? wait_result(d->h, until)
		: NULL;
	for (unsigned i = 0; i < n; i++)
		explicit_bzero((char *)v[i], values[i].n);
	if (r == NULL) {
		if (PQstatus(d->h) == CONNECTION_BAD)
			*why_out = fault(a, d->h);
		return -MK_EAGAIN;
	}
	switch (PQresultStatus(r)) {
	case PGRES_TUPLES_OK: case PGRES_COMMAND_OK:
		take_rows(a, r, out);
		e = 0;
		break;
	default:
		*why_out = fault(a, d->h);
		state = PQresultErrorField(r, PG_DIAG_SQLSTATE);
		/* 23505: unique_violation. 08, 53, 57: connection, resources, an operator's stop. */
		if (mk_streq(state, "23505"))
			e = -MK_EEXIST;
		else if (cannot_match(r, text))
			e = 0;
		else if (state == NULL || strncmp(state, "08", 2) == 0 || strncmp(state, "53", 2) == 0 ||
		         strncmp(state, "57", 2) == 0)
			e = -MK_EAGAIN;
	}
	PQclear(r);
	return e;
}

const struct db_kind db_pgsql = { '$', open_it, run, close_it };
