/*
 * redis/loss.c - notices that Redis has lost writes, as after a restart without its data or from a snapshot
 *
 * Each write raises a counter in Redis. The highest one that this node has seen goes with each call, and is
 * kept as the database's generation (meerkat/generation.h). The script does nothing below it. The first node
 * that notices sets the counter to -1, which stops the others too.
 */
#include "inner.h"

#include <meerkat/generation.h>
#include <meerkat/hash.h>
#include <stdio.h>
#include <stdlib.h>

#define SAVE_MS 2000
#define MARKED (-1)

/* Under the lock. mk_generation.server holds the time. */
static void save(struct mk_backend_db *db)
{
	struct losses *l = &db->losses;
	struct mk_generation g = { .number = l->seen };

	if (g.number <= 0)
		return;
	snprintf(g.host, sizeof g.host, "%s", db->conf->target.host);
	snprintf(g.server, sizeof g.server, "%lld", (long long)l->seen_ms);
	mk_generation_save(db->conf, db->conf->prefix, &g);
	l->saved = g.number;
	l->saved_ms = mk_now_usec() / 1000;
}

void losses_init(struct mk_backend_db *db, bool dry_run)
{
	struct losses *l = &db->losses;
	struct mk_generation g;

	pthread_mutex_init(&l->lock, NULL);
	mk_generation_load(db->conf, db->conf->prefix, &g);
	l->seen = l->saved = dry_run ? MARKED : g.number;
	l->seen_ms = strtoll(g.server, NULL, 10);
	l->saved_ms = mk_now_usec() / 1000 - SAVE_MS;
}

void losses_fini(struct mk_backend_db *db)
{
	struct losses *l = &db->losses;

	if (l->seen != l->saved && !l->is_refused)
		save(db);
	pthread_mutex_destroy(&l->lock);
}

static uint64_t master_of(const struct mk_backend_conn *c)
{
	return c->db->sentinels != NULL ? mk_hash_str(mk_strz(c->master.host)) + (uint64_t)c->master.port : 0;
}

void losses_note(struct mk_backend_conn *c, int64_t writes)
{
	struct mk_backend_db *db = c->db;
	struct losses *l = &db->losses;
	int64_t seen = l->seen;

	while (seen >= 0 && writes > seen)
		if (atomic_compare_exchange_weak(&l->seen, &seen, writes)) {
			l->seen_ms = mk_wall_ms();
			l->seen_master = master_of(c);
			break;
		}
	bool is_due = l->seen != l->saved && mk_now_usec() / 1000 - l->saved_ms >= SAVE_MS;

	/* A call that succeeds ends a refusal: Redis has its data again, or another node has accepted. */
	if ((is_due || l->is_refused) && pthread_mutex_trylock(&l->lock) == 0) {
		l->is_refused = false;
		save(db);
		pthread_mutex_unlock(&l->lock);
	}
}

/* Whether this server has been promoted in a failover: the counter was seen at another master of the
 * Sentinels, or while this one ran already. */
static bool was_replica(struct mk_backend_conn *c)
{
	static const char key[] = "uptime_in_seconds:";
	const uint64_t former = c->db->losses.seen_master;

	if (former != 0 && former != master_of(c))
		return true;
	redisReply *r = redis_call(&c->client, 2, (const char *[]){ "INFO", "server" });
	const char *at = r != NULL && r->type == REDIS_REPLY_STRING ? strstr(r->str, key) : NULL;
	/* Redis rounds both ends to whole seconds. */
	int64_t seconds = at != NULL ? strtoll(at + sizeof key - 1, NULL, 10) - 1 : 0;

	freeReplyObject(r);
	return seconds > 0 && seconds > (mk_wall_ms() - c->db->losses.seen_ms) / 1000;
}

static bool counter_set(struct mk_backend_conn *c, const char *key, int64_t n)
{
	redisReply *r = NULL;
	char text[24];

	snprintf(text, sizeof text, "%lld", (long long)n);
	int e = REDIS_ASK(&c->client, &r, "SET", key, text);

	freeReplyObject(r);
	return e == 0;
}

/* The time in microseconds is above every node's counter, since writes are slower than that. */
static bool accept_loss(struct mk_backend_conn *c, const char *key)
{
	struct losses *l = &c->db->losses;
	int64_t now = mk_wall_ms() * 1000, n = now > l->seen ? now : l->seen + 1;

	if (!counter_set(c, key, n))
		return false;
	l->seen = n;
	l->seen_ms = mk_wall_ms();
	l->is_refused = false;
	save(c->db);
	return true;
}

/* Under the lock. */
static bool settle(struct mk_backend_conn *c, const char *key)
{
	struct mk_backend_db *db = c->db;
	struct losses *l = &db->losses;
	redisReply *r = NULL;

	/* Another thread may have settled it meanwhile. */
	if (REDIS_ASK(&c->client, &r, "GET", key) < 0)
		return false;
	int64_t writes = r->type == REDIS_REPLY_STRING ? strtoll(r->str, NULL, 10) : 0;

	freeReplyObject(r);
	if (writes >= l->seen)
		return true;
	if (writes > 0 && was_replica(c)) {
		mk_log(db->inst, MK_ERROR, "a failover of Redis has lost writes", "host=%s writes=%lld",
			db->conf->target.host, (long long)(l->seen - writes));
		l->seen = writes;
		l->seen_master = master_of(c);
		save(db);
		return true;
	}
	if (c->client.error[0] != '\0')
		return false;
	if (!l->is_refused && l->seen != l->saved)
		save(db);
	switch (mk_generation_outdated(db->conf, db->conf->prefix, db->conf->target.host)) {
	case MK_OUTDATED_ACCEPTED:
		return accept_loss(c, key);
	case MK_OUTDATED_INSPECTED:
		l->seen = MARKED;
		return true;
	case MK_OUTDATED_REFUSED:
		break;
	}
	l->is_refused = true;
	if (writes != MARKED)
		counter_set(c, key, MARKED);
	snprintf(c->client.error, sizeof c->client.error, "it has lost data; " LOSS_ADVICE);
	return false;
}

bool losses_settle(struct mk_backend_conn *c)
{
	struct mk_buf key = { 0 };

	mk_buf_printf(&key, "%swrites", c->db->conf->prefix);
	pthread_mutex_lock(&c->db->losses.lock);
	bool may_go_on = settle(c, mk_buf_z(&key));

	pthread_mutex_unlock(&c->db->losses.lock);
	mk_buf_free(&key);
	return may_go_on;
}
