/*
 * redis/conn.c - one connection: opening, and calls of the script
 *
 * What fails before the whole command was sent, or what Redis answers with an error before the
 * script ran, has written nothing; silence after a command that writes is uncertain. A
 * connection is used by one thread at a time.
 */
#include "inner.h"

#include <stdio.h>
#include <stdlib.h>

#define EVICTION_PERIOD (INT64_C(3600) * 1000000)      /* usec between two checks */

/* One line a second: with the server away every call fails. */
static void complain(struct mk_backend_conn *c, const char *what)
{
	mk_usec now = mk_now_usec(), last = atomic_load(&c->db->complained);

	if ((last == 0 || now - last > 1000000) &&
	    atomic_compare_exchange_strong(&c->db->complained, &last, now))
		mk_log(c->db->inst, MK_ERROR, what, "host=%s reason=%s", c->db->conf->host, c->reason);
}

static void lose(struct mk_backend_conn *c, const char *why)
{
	if (!c->lost)
		snprintf(c->reason, sizeof c->reason, "%s", why);
	c->lost = true;
}

/* Runs c->words. NULL: *sent tells whether Redis may have all of it. */
static redisReply *command(struct mk_backend_conn *c, bool *sent)
{
	struct words *w = &c->words;
	const char **argv = mk_alloc(w->count * sizeof *argv);
	size_t *length = mk_alloc(w->count * sizeof *length), from = 0;

	for (uint32_t i = 0; i < w->count; from = w->end[i++]) {
		argv[i] = w->p + from;
		length[i] = w->end[i] - from;
	}
	*sent = redis_send(&c->client, (int)w->count, argv, length);
	mk_free(argv);
	mk_free(length);
	redisReply *reply = redis_receive(&c->client);
	if (reply == NULL)
		lose(c, c->client.error);
	return reply;
}

/* A command of few words at the start: 0, or what went wrong. */
static int run(struct mk_backend_conn *c, redisReply **out, uint32_t n, const char *const *word)
{
	bool sent;

	c->words.n = c->words.count = 0;
	for (uint32_t i = 0; i < n; i++)
		word_text(&c->words, word[i]);
	redisReply *r = command(c, &sent);
	if (r == NULL)
		return -MK_EAGAIN;
	if (r->type == REDIS_REPLY_ERROR) {
		bool waits = strncmp(r->str, "LOADING", 7) == 0 || strncmp(r->str, "MASTERDOWN", 10) == 0;
		lose(c, r->str);
		freeReplyObject(r);
		return waits ? -MK_EAGAIN : -MK_EIO;
	}
	*out = r;
	return 0;
}
#define RUN(c, out, ...) run(c, out, sizeof((const char *[]){ __VA_ARGS__ }) / sizeof(char *), \
	(const char *const[]){ __VA_ARGS__ })

static bool is_set(const char *z)
{
	return z != NULL && *z != '\0';
}

static int log_in(struct mk_backend_conn *c, const char *user, const char *password)
{
	redisReply *r = NULL;
	int e = 0;

	if (is_set(password))
		e = is_set(user) ? RUN(c, &r, "AUTH", user, password) : RUN(c, &r, "AUTH", password);
	freeReplyObject(r);
	return e;
}

/*
 * HELLO tells the role and needs no permission. ROLE is for servers that lack HELLO. A server that answers
 * neither counts as the master: if it is not, it refuses the first write.
 */
static bool is_replica(struct mk_backend_conn *c)
{
	redisReply *r = redis_call(&c->client, 2, (const char *[]){ "HELLO", "2" });
	const char *role = NULL;

	for (size_t i = 0; r != NULL && i + 1 < r->elements; i += 2)
		if (mk_streq(r->element[i]->str, "role"))
			role = r->element[i + 1]->str;
	if (role == NULL) {
		freeReplyObject(r);
		r = redis_call(&c->client, 1, (const char *[]){ "ROLE" });
		role = r != NULL && r->elements > 0 ? r->element[0]->str : NULL;
	}
	bool is = role != NULL && strcmp(role, "master") != 0;
	freeReplyObject(r);
	return is;
}

/* With a new connection, but not with each: after failures there are many. */
static void eviction_check(struct mk_backend_conn *c)
{
	mk_usec now = mk_now_usec(), last = atomic_load(&c->db->eviction_checked);

	if ((last == 0 || now - last > EVICTION_PERIOD) &&
	    atomic_compare_exchange_strong(&c->db->eviction_checked, &last, now))
		redis_check_eviction(&c->client, c->db->inst, c->db->conf->host);
}

static int enter(struct mk_backend_conn *c)
{
	const struct redis_conf *conf = c->db->conf;
	redisReply *r = NULL;
	char number[24];
	int e = log_in(c, conf->user, conf->password);

	snprintf(number, sizeof number, "%lld", (long long)conf->database);
	if (e == 0 && conf->database != 0) {
		e = RUN(c, &r, "SELECT", number);
		freeReplyObject(r);
		r = NULL;
	}
	/* Who follows another doesn't take what is written. */
	if (e == 0 && is_replica(c)) {
		lose(c, "it is a replica");
		e = -MK_EAGAIN;
	}
	if (e == 0)
		eviction_check(c);
	if (e == 0 && (e = RUN(c, &r, "SCRIPT", "LOAD", redis_script)) == 0)
		snprintf(c->script, sizeof c->script, "%s", r->str);
	freeReplyObject(r);
	return e;
}

static int dial(struct mk_backend_conn *c, const char *host, int port)
{
	const struct redis_conf *conf = c->db->conf;
	const struct redis_tls tls = { conf->tls, conf->root_certificate, conf->certificate,
		conf->private_key };
	int e = redis_open(&c->client, host, port, conf->timeout, &tls);

	c->lost = false;
	if (e < 0)
		lose(c, c->client.error);
	return e;
}

/* Leaves the Sentinel that c is connected to, for the master that it names. */
static int follow_sentinel(struct mk_backend_conn *c)
{
	const struct redis_conf *conf = c->db->conf;
	redisReply *r = NULL;
	int e = log_in(c, NULL, conf->sentinel_password);

	if (e < 0 || (e = RUN(c, &r, "SENTINEL", "get-master-addr-by-name", conf->sentinel_master)) < 0)
		return e;
	if (r->elements == 2 && r->element[0]->type == REDIS_REPLY_STRING &&
	    r->element[1]->type == REDIS_REPLY_STRING) {
		redis_close(&c->client);
		e = dial(c, r->element[0]->str, (int)strtol(r->element[1]->str, NULL, 10));
	} else {
		lose(c, "the Sentinel knows no master by the name in sentinel_master");
		e = -MK_EIO;
	}
	freeReplyObject(r);
	return e;
}

static int connect_to(struct mk_backend_conn *c, const char *host)
{
	int e = dial(c, host, (int)c->db->conf->port);

	if (e == 0 && is_set(c->db->conf->sentinel_master))
		e = follow_sentinel(c);
	return e == 0 ? enter(c) : e;
}

/* Each host in turn, until one is the master or leads to it. */
static int connect_any(struct mk_backend_conn *c)
{
	const char *list = c->db->conf->host;
	int worst = -MK_EAGAIN;
	char host[256];

	for (size_t n; *list != '\0'; list += n + (list[n] == ',')) {
		n = strcspn(list, ",");
		snprintf(host, sizeof host, "%.*s", (int)n, list);
		int e = connect_to(c, host);
		if (e == 0)
			return 0;
		redis_close(&c->client);
		if (e == -MK_EIO)
			worst = e;
	}
	c->lost = true;
	return worst;
}

/* A server that was started anew without its data has lost the tables, too. */
static int remember(struct mk_backend_conn *c)
{
	struct mk_backend_db *db = c->db;
	redisReply *r = NULL;
	char key[80];

	snprintf(key, sizeof key, "%stables", db->conf->prefix);
	int e = RUN(c, &r, "EXISTS", key);
	bool is_empty = e == 0 && r->integer == 0;
	freeReplyObject(r);
	pthread_mutex_lock(&db->lock);
	if (is_empty && db->n > 0) {
		mk_log(db->inst, MK_ERROR, "Redis has forgotten what it kept", "host=%s", db->conf->host);
		e = tables_apply(c, db->tables, db->n, false, NULL);
	}
	pthread_mutex_unlock(&db->lock);
	return e;
}

int conn_init(struct mk_backend_conn *c, struct mk_backend_db *db)
{
	c->db = db;
	int e = connect_any(c);
	if (e == 0)
		e = remember(c);
	if (e < 0)
		complain(c, "Redis can't be reached");
	return e;
}

void conn_fini(struct mk_backend_conn *c)
{
	redis_close(&c->client);
	words_fini(&c->words);
}

/* ---- the script -------------------------------------------------------------------- */

void call_begin(struct mk_backend_conn *c, const char *operation)
{
	c->words.n = c->words.count = 0;
	word_text(&c->words, "EVALSHA");
	word_text(&c->words, c->script);
	word_text(&c->words, "0");
	word_text(&c->words, c->db->conf->prefix);
	word_text(&c->words, operation);
}

redisReply *call_end(struct mk_backend_conn *c, bool writes, enum mk_store_status *s)
{
	bool sent = false;

	if (c->client.h == NULL || c->lost || redis_is_stale(&c->client)) {
		struct words keep = c->words;
		c->words = (struct words){ 0 };
		redis_close(&c->client);
		int e = conn_init(c, c->db);
		words_fini(&c->words);
		c->words = keep;
		*s = MK_STORE_RETRY;
		if (e < 0)
			return NULL;
	}
	redisReply *r = command(c, &sent);
	if (r == NULL) {
		complain(c, "Redis was lost");
		*s = sent && writes ? MK_STORE_UNCERTAIN : MK_STORE_RETRY;
		return NULL;
	}
	*s = MK_STORE_OK;
	if (r->type != REDIS_REPLY_ERROR)
		return r;
	snprintf(c->reason, sizeof c->reason, "%s", r->str);
	complain(c, "Redis refused");
	/* A script that fails on its way isn't undone. */
	*s = writes && strstr(r->str, "script: ") != NULL ? MK_STORE_UNCERTAIN : MK_STORE_RETRY;
	c->lost = true;
	freeReplyObject(r);
	return NULL;
}
