/*
 * http-client - requests to web services, for other plugins
 *
 * Offers "svc:http-client/1". This file connects each way of calling to the pools: callbacks on a worker
 * by <meerkat/async.h>, and blocking calls in a job by a condition variable.
 */
#include <pthread.h>

#include <meerkat/async.h>

#include "../lib/libcurl/init.h"
#include "pool.h"
#include "transfer.h"

#define BATCH_MAX 16

/* ---- on a worker ------------------------------------------------------------------------- */

struct call {
	struct mk_async *async;
	union {
		mk_http_client_fn *plain;
		mk_http_client_ev_fn *ev;
		mk_http_client_iq_fn *iq;
	} done;
	void *data;
	bool is_submitted;
};

static void call_ended(struct request *r)
{
	struct mk_async *async = ((struct call *)r->data)->async;

	mk_async_end(&async);
}

static struct request *call_new(struct mk_inst *i, const struct mk_http_client_request *q,
	const struct mk_jid *user, struct call c)
{
	struct request *r = request_new(i, q, user != NULL ? mk_jid_bare(user) : MK_STR_NONE);

	r->done = call_ended;
	r->data = memcpy(mk_arena_alloc(r->arena, sizeof c), &c, sizeof c);
	return r;
}

static void call_start(struct mk_inst *, struct mk_async *async, void *data)
{
	struct request *r = data;
	struct call *c = r->data;

	c->async = async;
	c->is_submitted = true;
	pool_submit(r);
}

/* The core skips call_start if the caller is stopping. */
static const struct call *call_result(struct request *r)
{
	const struct call *c = r->data;

	if (!c->is_submitted)
		response_fail(r, -MK_ECLOSED, "the plugin is stopping");
	return c;
}

static void plain_done(struct mk_inst *i, void *data)
{
	struct request *r = data;
	const struct call *c = call_result(r);

	c->done.plain(i, &r->res, c->data);
	request_free(&r);
}

static void send_plain(struct mk_inst *i, const struct mk_http_client_request *q, mk_http_client_fn *done,
	void *data)
{
	mk_async(i, call_start, plain_done,
		call_new(i, q, NULL, (struct call){ .done.plain = done, .data = data }));
}

static enum mk_verdict ev_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct request *r = data;
	const struct call *c = call_result(r);
	enum mk_verdict v = c->done.ev(i, ev, &r->res, c->data);

	request_free(&r);
	return v;
}

static enum mk_verdict send_ev(struct mk_inst *i, struct mk_ev_stanza *ev,
	const struct mk_http_client_request *q, mk_http_client_ev_fn *done, void *data)
{
	return mk_ev_async(ev, call_start, ev_done,
		call_new(i, q, ev->from, (struct call){ .done.ev = done, .data = data }));
}

static void iq_done(struct mk_inst *i, struct mk_iq_req *iq, void *data)
{
	struct request *r = data;
	const struct call *c = call_result(r);

	c->done.iq(i, iq, &r->res, c->data);
	request_free(&r);
}

static enum mk_verdict send_iq(struct mk_inst *i, struct mk_iq_req *iq,
	const struct mk_http_client_request *q, mk_http_client_iq_fn *done, void *data)
{
	return mk_iq_async(iq, call_start, iq_done,
		call_new(i, q, mk_iq_from(iq), (struct call){ .done.iq = done, .data = data }));
}

/* ---- in a job ---------------------------------------------------------------------------- */

struct waiter {
	pthread_mutex_t lock;
	pthread_cond_t cond;
	struct mk_list ended;          /* of request.node                       */
};
struct waited { struct waiter *waiter; void *tag; };

static void waiter_init(struct waiter *w)
{
	pthread_mutex_init(&w->lock, NULL);
	pthread_cond_init(&w->cond, NULL);
	mk_list_init(&w->ended);
}

static void waiter_fini(struct waiter *w)
{
	pthread_cond_destroy(&w->cond);
	pthread_mutex_destroy(&w->lock);
}

static void waited_ended(struct request *r)
{
	struct waiter *w = ((struct waited *)r->data)->waiter;

	pthread_mutex_lock(&w->lock);
	mk_list_push(&w->ended, &r->node);
	pthread_cond_signal(&w->cond);
	pthread_mutex_unlock(&w->lock);
}

static void waiter_submit(struct waiter *w, struct mk_inst *i, const struct mk_http_client_request *q,
	void *tag)
{
	struct request *r = request_new(i, q, MK_STR_NONE);
	struct waited *x = mk_arena_alloc(r->arena, sizeof *x);

	*x = (struct waited){ w, tag };
	r->done = waited_ended;
	r->data = x;
	pool_submit(r);
}

static struct request *waiter_next(struct waiter *w)
{
	struct mk_list *n;

	pthread_mutex_lock(&w->lock);
	while ((n = mk_list_pop(&w->ended)) == NULL)
		pthread_cond_wait(&w->cond, &w->lock);
	pthread_mutex_unlock(&w->lock);
	return MK_CONTAINER(n, struct request, node);
}

static const struct mk_http_client_response *call(struct mk_inst *i, const struct mk_http_client_request *q,
	struct mk_arena *a)
{
	const struct mk_http_client_response *res;
	struct request *r;
	struct waiter w;

	waiter_init(&w);
	waiter_submit(&w, i, q, NULL);
	r = waiter_next(&w);
	res = response_copy(r, a);
	request_free(&r);
	waiter_fini(&w);
	return res;
}

static void call_many(struct mk_inst *i, const struct mk_http_client_batch *b)
{
	const struct mk_http_client_request *q;
	unsigned pending = 0;
	struct waiter w;

	waiter_init(&w);
	for (;;) {
		struct request *r;
		void *tag = NULL;

		for (; pending < BATCH_MAX && (q = b->next(b->data, &tag)) != NULL; pending++)
			waiter_submit(&w, i, q, tag);
		if (pending == 0)
			break;
		r = waiter_next(&w);
		pending--;
		b->done(b->data, ((struct waited *)r->data)->tag, &r->res);
		request_free(&r);
	}
	waiter_fini(&w);
}

/* ---- the plugin -------------------------------------------------------------------------- */

static int load(struct mk_module *)
{
	return libcurl_init();
}

static int start(struct mk_inst *i)
{
	static const struct mk_http_client_svc svc = { .size = sizeof svc, .send = send_plain,
		.send_ev = send_ev, .send_iq = send_iq, .call = call, .call_many = call_many };
	int r = mk_service_offer(i, "http-client", 1, &svc);

	if (r == 0)
		pools_start(i);
	return r;
}

static void stop(struct mk_inst *)
{
	pools_stop();
}

static const struct mk_metric
	requests = { sizeof requests, MK_COUNTER, "requests_total", "Requests that plugins have made." },
	retries = { sizeof retries, MK_COUNTER, "retries_total", "Attempts after the first of a request." },
	failures = { sizeof failures, MK_COUNTER, "failures_total",
		"Requests that were attempted and ended without a complete response." },
	refused = { sizeof refused, MK_COUNTER, "refused_total",
		"Requests never attempted: malformed, over a limit, or held back for their server." },
	pending = { sizeof pending, MK_GAUGE, "pending", "Requests that are running or waiting." },
	duration = { sizeof duration, MK_HISTOGRAM, "duration_seconds",
		"Time from a request to its result, with waiting and retries." };
static const struct mk_metric *const metrics[] = { [M_REQUESTS] = &requests, [M_RETRIES] = &retries,
	[M_FAILURES] = &failures, [M_REFUSED] = &refused, [M_PENDING] = &pending, [M_DURATION] = &duration,
	NULL };
static const char *const gives[] = { MK_HTTP_CLIENT, NULL };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = proxy_requirements };

MK_PLUGIN(http_client, "http-client", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Sends the HTTP requests of other plugins; the server starts it when one needs it.",
	.gives = gives, .conf = &proxy_schema, .check = proxy_check, .checks = &checks, .metrics = metrics,
	.load = load, .start = start, .stop = stop)
