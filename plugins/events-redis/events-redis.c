/*
 * events-redis - puts events into a stream of a Redis server
 *
 * All that waits goes as one transaction, so that Redis takes it whole and in order, or not at all. The
 * connection belongs to the job of the instance, which runs once at a time.
 */
#include <meerkat/check.h>
#include <meerkat/svc/events.h>

#include <stdio.h>
#include <meerkat/secret.h>

#include "../lib/redis-client/client.h"

struct settings {
	const char *host, *user, *password, *stream;
	const char *trusted, *certificate, *private_key;
	int64_t port, database, entries, timeout;
	int tls;                       /* enum mk_tls_policy                    */
};
static const struct mk_conf_item items[] = {
	MK_CONF_STR(struct settings, host, "127.0.0.1",
		"The server's address or name, or the path of its socket."),
	MK_CONF_I(struct settings, port, "6379", "1..65535", "Its port."),
	MK_CONF_FIELD(struct settings, tls, int, MK_CONF_ENUM, MK_CONF_RELOAD | MK_CONF_PER_NODE, "auto",
		"auto|disable|verify",
		"How TLS is used. verify (or yes) checks the server's certificate and its name; disable (or "
		"no) does without. A socket has no TLS. " MK_TLS_AUTO_DOC),
	MK_CONF_FIELD(struct settings, trusted, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File of CA certificates that may sign the server's (PEM). Not set: those of the system."),
	MK_CONF_FIELD(struct settings, certificate, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"Certificate that Meerkat shows if the server asks for one."),
	MK_CONF_FIELD(struct settings, private_key, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"Private key of that certificate."),
	MK_CONF_STR(struct settings, user, NULL, "Who logs in; not set: the server's default user."),
	MK_CONF_FIELD(struct settings, password, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"That user's password."),
	MK_CONF_I(struct settings, database, "0", "0..65535", "The number of the database."),
	MK_CONF_STR(struct settings, stream, "meerkat:events", "The key of the stream."),
	MK_CONF_I(struct settings, entries, "1000000", "0..",
		"About how many entries the stream keeps; the oldest go first. 0: all."),
	MK_CONF_MS(struct settings, timeout, "5s", "100ms..1m", "Time for each answer."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static const struct mk_column columns[] = MK_EVENTS_COLUMNS;
static const struct mk_table waiting = MK_EVENTS_TABLE("event_waiting_redis", columns);
static const struct mk_table *const tables[] = { &waiting, NULL };

struct state {
	struct mk_events_pause pause;
	struct redis_client redis;
	const void *conf;              /* of the last connection that logged in */
};

/* ---- the server --------------------------------------------------------------------------- */

/* NULL, or what is wrong. */
static const char *fault_of(struct mk_arena *a, const struct state *s, const redisReply *r)
{
	if (r == NULL)
		return mk_arena_strdup(a, s->redis.error);
	return r->type == REDIS_REPLY_ERROR ? mk_arena_strdup(a, r->str) : NULL;
}

static const char *run(struct mk_arena *a, struct state *s, int n, const char **word)
{
	redisReply *r = redis_call(&s->redis, n, word);
	const char *why = fault_of(a, s, r);

	freeReplyObject(r);
	return why;
}

/* Replaces the connection. */
static const char *enter(struct mk_inst *i, struct mk_arena *a, struct state *s, const struct settings *c)
{
	const struct redis_tls tls = { c->tls, c->trusted, c->certificate, c->private_key };
	const char *why = NULL;

	redis_close(&s->redis);
	if (redis_open(&s->redis, c->host, (int)c->port, c->timeout, &tls) < 0)
		return fault_of(a, s, NULL);
	if (c->password != NULL && c->user != NULL)
		why = run(a, s, 3, (const char *[]){ "AUTH", c->user, mk_secret(c->password) });
	else if (c->password != NULL)
		why = run(a, s, 2, (const char *[]){ "AUTH", mk_secret(c->password) });
	if (why != NULL && mk_secret_reread(c->password))
		return enter(i, a, s, c);
	if (why == NULL && c->database != 0)
		why = run(a, s, 2, (const char *[]){ "SELECT",
			mk_arena_printf(a, "%lld", (long long)c->database) });
	if (why == NULL && s->conf != c) {
		redis_check_eviction(&s->redis, i, c->host);
		s->conf = c;
	}
	return why;
}

static void add(struct mk_arena *a, struct state *s, const struct settings *c, const struct mk_event *e)
{
	const char *word[12], *most = mk_arena_printf(a, "%lld", (long long)c->entries);
	size_t length[12];
	int n = 0;

#define WORD(text, bytes) (word[n] = (text), length[n++] = (bytes))
	WORD("XADD", 4);
	WORD(c->stream, strlen(c->stream));
	if (c->entries != 0) {
		WORD("MAXLEN", 6);
		WORD("~", 1);
		WORD(most, strlen(most));
	}
	WORD("*", 1);
	WORD("id", 2);
	WORD(e->id, strlen(e->id));
	WORD("user", 4);
	WORD(e->user.p, e->user.n);
	WORD("event", 5);
	WORD(e->json.p, e->json.n);
#undef WORD
	redis_send(&s->redis, n, word, length);
}

/* All of them, or none; NULL, or why. */
static const char *put(struct mk_arena *a, struct state *s, const struct settings *c, struct mk_event *e,
	uint32_t n)
{
	const char *why = NULL;

	redis_send(&s->redis, 1, (const char *[]){ "MULTI" }, NULL);
	for (uint32_t k = 0; k < n; k++)
		add(a, s, c, &e[k]);
	redis_send(&s->redis, 1, (const char *[]){ "EXEC" }, NULL);
	for (uint32_t left = n + 2; left > 0; left--) {
		redisReply *r = redis_receive(&s->redis);

		/* The first fault is the reason of the others. */
		if (why == NULL)
			why = fault_of(a, s, r);
		/* The reply to EXEC has the result of each command. */
		if (why == NULL && left == 1 && r != NULL && r->elements > 0)
			why = fault_of(a, s, r->element[0]);
		freeReplyObject(r);
	}
	for (uint32_t k = 0; why == NULL && k < n; k++)
		e[k].state = MK_EVENT_TAKEN;
	return why;
}

/* ---- telling it ------------------------------------------------------------------------------ */

/*
 * Redis closes the connection if a value exceeds proto-max-bulk-len, or a transaction
 * client-query-buffer-limit. So after a lost connection, events go one by one, up to the first that fails.
 */
static const char *put_singly(struct mk_inst *i, struct mk_arena *a, struct state *s, struct mk_event *e,
	uint32_t n)
{
	const struct settings *c = mk_inst_conf(i);
	const char *why = enter(i, a, s, c);

	for (uint32_t k = 0; why == NULL && k < n; k++) {
		why = put(a, s, c, &e[k], 1);
		/* The lowest value of both limits is 1 MB; the rest of the command takes a little. */
		if (why != NULL && e[k].json.n > 1000000)
			e[k].state = MK_EVENT_DECLINED;
	}
	return why;
}

static const char *tell(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n)
{
	struct state *s = mk_inst_data(i);
	const struct settings *c = mk_inst_conf(i);
	/* The server may have closed a connection that was idle. */
	bool is_usable = s->redis.h != NULL && s->conf == c && !redis_is_stale(&s->redis);
	const char *why = is_usable ? NULL : enter(i, a, s, c);

	if (why == NULL) {
		why = put(a, s, c, e, n);
		if (why != NULL && redis_is_stale(&s->redis))
			why = put_singly(i, a, s, e, n);
	}
	if (why != NULL)
		redis_close(&s->redis);
	return why;
}

static const struct mk_events_to to = { .size = sizeof to, .table = &waiting, .tell = tell };

static void turn(struct mk_inst *i, struct mk_store *st)
{
	struct state *s = mk_inst_data(i);

	mk_events_turn(i, st, &to, &s->pause);
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	redis_close(&s->redis);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	int r;

	mk_inst_set_data(i, mk_alloc(sizeof(struct state)));
	if ((r = mk_events_begin(i, &to, turn)) < 0)
		stop(i);
	return r;
}

static const char *const needs[] = { "svc:events/1", NULL };
static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	struct settings conf = *(const struct settings *)mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	struct state own = { .conf = &conf };
	const char *fault;

	conf.timeout = mk_check_timeout_ms(c);
	fault = enter(i, a, &own, &conf);
	/* Shows whether a password is needed. */
	if (fault == NULL && conf.password == NULL)
		fault = run(a, &own, 1, (const char *[]){ "PING" });
	redis_close(&own.redis);
	mk_check_service(c, mk_arena_printf(a, "%s port %d", conf.host, (int)conf.port),
		"host, port, user, password, tls", "events are not delivered", fault);
}

static void connections(struct mk_connections *all, const void *conf)
{
	const struct settings *c = conf;

	mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection), .key = "host",
		.host = c->host, .port = (uint16_t)c->port, .tls = c->tls, .trusted = c->trusted,
		.certificate = c->certificate, .private_key = c->private_key,
		.to_disable = "'tls: no'", .to_trust = "'tls: yes' and 'trusted: FILE'" });
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services,
	.connections = connections };

MK_PLUGIN(events_redis, "events-redis", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Puts what the plugin events notices into a Redis stream.",
	.needs = needs, .conf = &schema, .tables = tables, .start = start, .stop = stop,
	.checks = &checks)
