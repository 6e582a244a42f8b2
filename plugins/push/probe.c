/*
 * push/probe.c - see probe.h
 *
 * The job may give up before the worker has finished, so what they share is counted and has its own copies.
 */
#include "probe.h"

#include <pthread.h>
#include <time.h>

#include <meerkat/async.h>

#include "publish.h"
#include "retry.h"

#define WAIT_USEC (INT64_C(30) * 1000 * 1000)

struct call {
	pthread_mutex_t lock;          /* for all below                         */
	pthread_cond_t changed;
	struct mk_arena *arena;        /* holds this struct, too                */
	uint32_t refs;                 /* the job, the post, each notification under way */
	bool notifies, has_looked;
	uint32_t n;
	struct item { struct call *call; struct device device; struct probed probed; } *v;
};

static void call_unref(void *data)
{
	struct call *c = data;
	struct mk_arena *a = c->arena;
	uint32_t left;

	pthread_mutex_lock(&c->lock);
	left = --c->refs;
	pthread_cond_signal(&c->changed);
	pthread_mutex_unlock(&c->lock);
	if (left != 0)
		return;
	pthread_cond_destroy(&c->changed);
	pthread_mutex_destroy(&c->lock);
	mk_arena_free(&a);
}

static struct call *call_new(const struct devices *all, bool notifies)
{
	struct mk_arena *a = mk_arena_new();
	struct call *c = mk_arena_alloc(a, sizeof *c);
	pthread_condattr_t monotonic;

	*c = (struct call){ .arena = a, .refs = 2, .notifies = notifies, .n = all->n,
		.v = mk_arena_alloc(a, (all->n + 1) * sizeof *c->v) };
	pthread_mutex_init(&c->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&c->changed, &monotonic);
	pthread_condattr_destroy(&monotonic);
	for (uint32_t k = 0; k < all->n; k++) {
		const struct device *d = &all->v[k];

		c->v[k] = (struct item){ .call = c, .device = { mk_arena_strdup(a, d->service),
			mk_arena_strdup(a, d->node), mk_arena_strdup(a, d->client),
			mk_elem_copy(a, d->enable), d->errors, d->since_ms, d->credential } };
	}
	return c;
}

/* ---- on the account's worker --------------------------------------------------------------- */

static void on_result(const char *result, const char *detail, void *data)
{
	struct item *item = data;
	struct call *c = item->call;

	pthread_mutex_lock(&c->lock);
	item->probed.result = result;
	item->probed.detail = mk_arena_strdup(c->arena, detail);
	pthread_mutex_unlock(&c->lock);
	call_unref(c);
}

static void look(struct mk_inst *i, struct mk_entity *, const struct mk_jid *user, void *data)
{
	struct call *c = data;

	pthread_mutex_lock(&c->lock);
	for (uint32_t k = 0; k < c->n; k++) {
		const struct device *d = &c->v[k].device;

		c->v[k].probed.sees_messages = device_sees_messages(i, user, d);
		c->v[k].probed.is_retrying = retry_is_waiting(user, d->service, d->node);
	}
	c->has_looked = true;
	c->refs += c->notifies ? c->n : 0;
	pthread_mutex_unlock(&c->lock);
	for (uint32_t k = 0; c->notifies && k < c->n; k++)
		publish_test(i, &c->v[k].device, user, on_result, &c->v[k]);
	call_unref(c);
}

/* ---- in the job ---------------------------------------------------------------------------- */

/* Under the lock. A stop sends no signal, so it looks each second. */
static void wait_for_worker(struct mk_inst *i, struct call *c)
{
	const mk_usec until = mk_now_usec() + WAIT_USEC;

	while (c->refs > 1 && mk_now_usec() < until && mk_inst_deadline(i) == 0) {
		struct timespec t;

		clock_gettime(CLOCK_MONOTONIC, &t);
		t.tv_sec++;
		pthread_cond_timedwait(&c->changed, &c->lock, &t);
	}
}

const struct probed *probe(struct mk_inst *i, const struct mk_jid *user, const struct devices *all,
	bool notifies, struct mk_arena *a)
{
	struct call *c = call_new(all, notifies);
	struct probed *out = NULL;

	mk_entity_post(i, user, look, c, call_unref);
	pthread_mutex_lock(&c->lock);
	wait_for_worker(i, c);
	if (c->has_looked)
		out = mk_arena_alloc(a, (c->n + 1) * sizeof *out);
	for (uint32_t k = 0; out != NULL && k < c->n; k++) {
		out[k] = c->v[k].probed;
		if (out[k].detail != NULL)
			out[k].detail = mk_arena_strdup(a, out[k].detail);
	}
	pthread_mutex_unlock(&c->lock);
	call_unref(c);
	return out;
}
