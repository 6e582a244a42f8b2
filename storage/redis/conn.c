/*
 * redis/conn.c - one connection: opening, and calls of the script
 *
 * What fails before the whole command was sent, or what Redis answers with an error before the
 * script ran, has written nothing; silence after a command that writes is uncertain. A
 * connection is used by one thread at a time.
 */
#include "inner.h"

#include <stdio.h>
#include <meerkat/lease.h>

/* Logs at most one line a second, since every call fails while the server is down. */
static void complain(struct mk_backend_conn *c, const char *what)
{
	mk_usec now = mk_now_usec(), last = atomic_load(&c->db->complained);

	if ((last == 0 || now - last > 1000000) &&
	    atomic_compare_exchange_strong(&c->db->complained, &last, now))
		mk_log(c->db->inst, MK_ERROR, what, "host=%s reason=%s", c->db->conf->target.host,
			c->reason);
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
		argv[i] = w->bytes.p + from;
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

/* Runs a short command during connection setup. Returns 0 or an error. */
static int run(struct mk_backend_conn *c, redisReply **out, int n, const char **word)
{
	int e = redis_ask(&c->client, out, n, word);

	if (e < 0)
		lose(c, c->client.error);
	return e;
}
#define RUN(c, out, ...) run(c, out, sizeof((const char *[]){ __VA_ARGS__ }) / sizeof(char *), \
	(const char *[]){ __VA_ARGS__ })

static int refuse_eviction(struct mk_backend_conn *c)
{
	char policy[40], why[sizeof c->reason];

	if (!redis_eviction_policy(&c->client, policy, sizeof policy)) {
		if (c->client.error[0] == '\0' && !atomic_exchange(&c->db->hides_eviction, true))
			redis_check_eviction(&c->client, c->db->inst, c->db->conf->target.host);
		return 0;
	}
	if (!redis_policy_evicts(policy))
		return 0;
	snprintf(why, sizeof why, "it has maxmemory-policy %s, so it deletes data when its memory is full; "
		"set noeviction", policy);
	lose(c, why);
	c->evicts = true;
	return -MK_EIO;
}

static int enter(struct mk_backend_conn *c)
{
	redisReply *r = NULL;
	int e = c->db->sentinels != NULL ? failover_connect(c)
		: redis_open_master(&c->client, &c->db->conf->target);

	c->lost = false;
	if (e < 0) {
		lose(c, c->client.error);
		redis_close(&c->client);
		return e;
	}
	c->clock_offset = mk_wall_ms() * 1000 - mk_now_usec();         /* until the first answer */
	if ((e = RUN(c, &r, "SCRIPT", "LOAD", redis_script)) == 0) {
		snprintf(c->script, sizeof c->script, "%s", r->str);
		e = refuse_eviction(c);
	}
	freeReplyObject(r);
	return e;
}

/* A server that has lost data may have lost tables, too. This fails until the loss is settled (loss.c). */
static int remember(struct mk_backend_conn *c)
{
	struct mk_backend_db *db = c->db;
	redisReply *r = NULL;
	char key[80];

	snprintf(key, sizeof key, "%stables", db->conf->prefix);
	int e = RUN(c, &r, "EXISTS", key);
	bool is_empty = e == 0 && r->integer == 0;
	freeReplyObject(r);
	/* tables_apply comes here again if it has to reconnect. */
	if ((!is_empty && !db->losses.is_refused) || pthread_mutex_trylock(&db->lock) != 0)
		return e;
	if (db->n > 0)
		e = tables_apply(c, db->tables, db->n, false, NULL);
	pthread_mutex_unlock(&db->lock);
	return e;
}

int conn_init(struct mk_backend_conn *c, struct mk_backend_db *db)
{
	c->db = db;
	int e = enter(c);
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
	c->words.bytes.n = c->words.count = 0;
	word_text(&c->words, "EVALSHA");
	word_text(&c->words, c->script);
	word_text(&c->words, "0");
	word_text(&c->words, c->db->conf->prefix);
	word_text(&c->words, operation);
}

/* As command(), for the script. Its deadline can pass there but not here if clock_offset is wrong; the
 * answer corrects that. */
static redisReply *script_run(struct mk_backend_conn *c, bool *sent)
{
	size_t length = c->words.bytes.n;

	for (int late = 0; late < 2;) {
		word_int(&c->words, c->db->losses.seen);
		word_int(&c->words, mk_write_deadline(mk_now_usec() + c->db->conf->target.timeout * 1000) +
			c->clock_offset);
		redisReply *r = command(c, sent), *result = NULL;

		if (r == NULL || r->type != REDIS_REPLY_ARRAY || r->elements == 0)
			return r;
		c->clock_offset = r->element[0]->integer - mk_now_usec();
		bool is_behind = r->elements == 2;

		late += r->elements == 1;
		if (r->elements > 2) {
			losses_note(c, r->element[1]->integer);
			result = r->element[--r->elements];
		}
		freeReplyObject(r);
		if (result != NULL)
			return result;
		if (is_behind && !losses_settle(c)) {
			lose(c, c->client.error);
			*sent = false;
			return NULL;
		}
		c->words.bytes.n = length;
		c->words.count -= 2;
	}
	lose(c, "timeout: requests reach the database too late");
	*sent = false;
	return NULL;
}

static enum mk_store_status status_of(struct mk_backend_conn *c, const char *error, bool writes)
{
	enum redis_error meaning = redis_classify(error);

	snprintf(c->reason, sizeof c->reason, "%s", error);
	complain(c, "Redis refused");
	if (meaning == REDIS_FULL && writes)
		return MK_BACKEND_FULL;
	c->lost = true;
	c->is_refused = meaning == REDIS_REFUSED || meaning == REDIS_UNCERTAIN;
	return meaning == REDIS_UNCERTAIN && writes ? MK_STORE_UNCERTAIN : MK_STORE_RETRY;
}

redisReply *call_end(struct mk_backend_conn *c, bool writes, enum mk_store_status *s)
{
	bool sent = false, is_watched = c->db->sentinels != NULL;

	*s = MK_STORE_RETRY;
	c->is_refused = false;
	if (is_watched && !failover_prepare(c, writes)) {
		complain(c, "Redis can't be reached");
		return NULL;
	}
	if (c->client.h == NULL || c->lost || redis_is_stale(&c->client)) {
		struct words keep = c->words;
		c->words = (struct words){ 0 };
		redis_close(&c->client);
		int e = conn_init(c, c->db);
		words_fini(&c->words);
		c->words = keep;
		if (e < 0)
			return NULL;
	}
	redisReply *r = script_run(c, &sent);
	if (r == NULL) {
		complain(c, "Redis was lost");
		*s = sent && writes ? MK_STORE_UNCERTAIN : MK_STORE_RETRY;
		return NULL;
	}
	if (r->type == REDIS_REPLY_ERROR) {
		*s = status_of(c, r->str, writes);
	} else if (is_watched && writes && !failover_confirm(c)) {
		complain(c, "Redis may lose a write");
		c->lost = true;
		*s = MK_STORE_UNCERTAIN;
	} else {
		*s = MK_STORE_OK;
		return r;
	}
	freeReplyObject(r);
	return NULL;
}
