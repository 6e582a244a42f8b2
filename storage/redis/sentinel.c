/*
 * redis/sentinel.c - asks the Sentinels where the master is, and whether that is about to change
 *
 * After SENTINEL FAILOVER, the old master takes writes for about ten more seconds, and then discards them.
 * At first only the Sentinel that runs the failover knows of it. So all Sentinels are asked, and the answers
 * with the highest configuration epoch count. They are asked only while the database is in use.
 */
#include "sentinel.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/array.h>

/* All calls wait while a Sentinel is asked. So one that fails rests for a multiple of the time it took. */
#define TIMEOUT_MS  1000
#define REST_FACTOR 20
/* Sentinel promotes no replica that has been silent for longer. */
#define SILENCE_MS  5000

struct sentinel {
	char host[256];
	struct redis_client client;
	mk_usec rests_until;
};

struct sentinels {
	struct mk_inst *inst;
	struct redis_target target;
	pthread_mutex_t lock;          /* for all below                         */
	struct sentinel_view view;
	int64_t epoch;                 /* of the view; -1: there is none        */
	mk_usec asked_at;
	int failure;                   /* of the last round, with its reason    */
	char error[200];
	size_t n;
	struct sentinel *all;
};

struct answer {
	struct sentinel_view view;
	int64_t epoch;
	bool is_reconfiguring;         /* replicas may still follow the old master */
};

bool redis_address_is(const struct redis_address *a, const struct redis_address *b)
{
	return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* ---- one Sentinel -------------------------------------------------------------------- */

/* Of a reply that lists names and values. "" if it is missing. */
static const char *field(const redisReply *r, const char *name)
{
	for (size_t k = 0; k + 1 < r->elements; k += 2)
		if (mk_streq(r->element[k]->str, name) && r->element[k + 1]->str != NULL)
			return r->element[k + 1]->str;
	return "";
}

static int64_t number(const redisReply *r, const char *name)
{
	return strtoll(field(r, name), NULL, 10);
}

static bool is_connected(const redisReply *replica)
{
	const char *flags = field(replica, "flags");

	return strstr(flags, "_down") == NULL && strstr(flags, "disconnected") == NULL &&
	       mk_streq(field(replica, "master-link-status"), "ok") &&
	       number(replica, "last-ok-ping-reply") <= SILENCE_MS;
}

static struct answer answer_of(const struct redis_address *address, const redisReply *master,
	const redisReply *replicas)
{
	struct answer a = { .epoch = number(master, "config-epoch"), .view = { .master = *address,
		.sentinels = (int)number(master, "num-other-sentinels") + 1 } };
	bool is_in_failover = strstr(field(master, "flags"), "failover_in_progress") != NULL;
	/* SENTINEL MASTER shows the old address until the failover has ended. */
	bool has_promoted = number(master, "port") != address->port ||
		!mk_streq(field(master, "ip"), address->host);

	a.view.is_switching = is_in_failover && !has_promoted;
	a.is_reconfiguring = is_in_failover && has_promoted;
	for (size_t k = 0; k < replicas->elements; k++)
		a.view.replicas += is_connected(replicas->element[k]);
	return a;
}

/* The address is asked last, so that it is never older than the state of the failover. */
static int ask(struct sentinels *s, struct sentinel *x, struct answer *out)
{
	const char *name = s->target.sentinel_master;
	struct redis_client *c = &x->client;
	redisReply *master = NULL, *replicas = NULL;
	struct redis_address address;
	int e = 0;

	if (c->h == NULL || redis_is_stale(c))
		e = redis_open_sentinel(c, &s->target, x->host);
	/* It has the clearer error if the name is unknown. */
	if (e == 0 && s->epoch < 0)
		e = redis_sentinel_master(c, name, address.host, sizeof address.host, &address.port);
	if (e == 0)
		e = REDIS_ASK(c, &replicas, "SENTINEL", "replicas", name);
	if (e == 0)
		e = REDIS_ASK(c, &master, "SENTINEL", "master", name);
	if (e == 0)
		e = redis_sentinel_master(c, name, address.host, sizeof address.host, &address.port);
	if (e == 0)
		*out = answer_of(&address, master, replicas);
	freeReplyObject(master);
	freeReplyObject(replicas);
	return e;
}

/* ---- all of them --------------------------------------------------------------------- */

static void answer_merge(struct answer *into, const struct answer *a)
{
	int answered = into->view.answered + 1;

	if (a->epoch > into->epoch) {
		*into = *a;
	} else if (a->epoch == into->epoch) {
		into->view.is_switching |= a->view.is_switching;
		into->is_reconfiguring |= a->is_reconfiguring;
		if (a->view.replicas > into->view.replicas)
			into->view.replicas = a->view.replicas;
		if (a->view.sentinels > into->view.sentinels)
			into->view.sentinels = a->view.sentinels;
	}
	into->view.answered = answered;
}

/* Asks those that rest, or the others. */
static void ask_all(struct sentinels *s, bool resting, struct answer *merged)
{
	for (struct sentinel *x = s->all; x < s->all + s->n; x++) {
		mk_usec began = mk_now_usec();
		struct answer a;

		if ((s->asked_at < x->rests_until) != resting)
			continue;
		int e = ask(s, x, &a);

		if (e == 0) {
			x->rests_until = 0;
			answer_merge(merged, &a);
			continue;
		}
		if (s->failure != -MK_EIO) {
			s->failure = e;
			snprintf(s->error, sizeof s->error, "%s", x->client.error);
		}
		redis_close(&x->client);
		x->rests_until = began + (mk_now_usec() - began) * REST_FACTOR;
	}
}

static void refresh(struct sentinels *s)
{
	struct answer a = { .epoch = -1 };

	s->asked_at = mk_now_usec();
	s->failure = -MK_EAGAIN;
	ask_all(s, false, &a);
	if (a.view.answered == 0 && s->epoch < 0)
		ask_all(s, true, &a);
	s->view.answered = 0;
	/* Epochs begin anew if the Sentinels are set up again. */
	if (a.view.answered == 0 || (a.epoch < s->epoch && (size_t)a.view.answered < s->n))
		return;
	if (s->view.master.port != 0 && !redis_address_is(&s->view.master, &a.view.master)) {
		mk_log(s->inst, MK_NOTICE, "Redis has a new master", "host=%s port=%d", a.view.master.host,
			a.view.master.port);
		/* Other nodes may read from the old master until their lease ends. */
		usleep(SENTINEL_LEASE_USEC);
	}
	s->view = a.view;
	s->epoch = a.epoch;
	if (a.is_reconfiguring)
		s->view.replicas = 0;
}

int sentinels_view(struct sentinels *s, mk_usec since, struct sentinel_view *out, char *error, size_t size)
{
	int e = 0;

	pthread_mutex_lock(&s->lock);
	if (s->asked_at == 0 || s->asked_at < since)
		refresh(s);
	if (s->view.master.port != 0) {
		*out = s->view;
	} else {
		e = s->failure;
		snprintf(error, size, "%s", s->error);
	}
	pthread_mutex_unlock(&s->lock);
	return e;
}

void sentinels_forget(struct sentinels *s)
{
	pthread_mutex_lock(&s->lock);
	s->epoch = -1;
	s->asked_at = 0;
	pthread_mutex_unlock(&s->lock);
}

struct sentinels *sentinels_new(struct mk_inst *i, const struct redis_target *t)
{
	struct sentinels *s = mk_alloc(sizeof *s);
	struct sentinel next = { 0 };

	s->inst = i;
	s->target = *t;
	if (s->target.timeout > TIMEOUT_MS)
		s->target.timeout = TIMEOUT_MS;
	s->epoch = -1;
	pthread_mutex_init(&s->lock, NULL);
	for (const char *list = t->host; host_list_next(&list, next.host, sizeof next.host);) {
		MK_PUSH(s->all, s->n) = next;
	}
	return s;
}

void sentinels_free(struct sentinels **s)
{
	if (*s == NULL)
		return;
	for (size_t k = 0; k < (*s)->n; k++)
		redis_close(&(*s)->all[k].client);
	pthread_mutex_destroy(&(*s)->lock);
	mk_free((*s)->all);
	mk_free(*s);
	*s = NULL;
}
