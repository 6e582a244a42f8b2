/*
 * http/ready.c - /health, /ready, and the faults that other plugins report (struct mk_http_ready_svc)
 *
 * All nodes share the database, so they lose it together. If all then said that they are not ready, a
 * balancer would also turn away clients that can resume. A node without storage is therefore not ready only
 * while another node is.
 *
 * Plugins are added and removed on the main thread, and asked on workers. The lock is held while one is
 * asked, so its stop() cannot finish meanwhile.
 */
#include "http.h"

#include <meerkat/cluster.h>
#include <meerkat/list.h>
#include <meerkat/server.h>
#include <meerkat/waiting.h>
#include <pthread.h>
#include <stdatomic.h>

#define IS_READY    "is-ready"         /* the question to other nodes           */
#define ANSWER_MS   500
#define NOTICE_USEC (5 * INT64_C(1000000))     /* time for them to notice an outage, too */

struct reporter {
	struct mk_list node;
	struct mk_inst *inst;
	const char *(*fault)(struct mk_inst *i);
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_list reporters = { &reporters, &reporters };

static void reporter_add(struct mk_inst *i, const char *(*fault)(struct mk_inst *i))
{
	struct reporter *r = mk_alloc(sizeof *r);

	r->inst = i;
	r->fault = fault;
	pthread_mutex_lock(&lock);
	mk_list_push(&reporters, &r->node);
	pthread_mutex_unlock(&lock);
}

static void reporter_remove(struct mk_inst *i)
{
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &reporters) {
		struct reporter *r = MK_CONTAINER(n, struct reporter, node);

		if (r->inst == i) {
			mk_list_remove(n);
			mk_free(r);
			break;
		}
	}
	pthread_mutex_unlock(&lock);
}

static const struct mk_http_ready_svc service = { .size = sizeof service, .add = reporter_add,
	.remove = reporter_remove };

/* What a plugin cannot do now, or NULL. */
static const char *plugin_fault(void)
{
	const char *first = NULL;

	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &reporters) {
		const struct reporter *r = MK_CONTAINER(n, struct reporter, node);
		const char *fault = r->fault(r->inst);

		if (first == NULL)
			first = fault;
	}
	pthread_mutex_unlock(&lock);
	return first;
}

/* When /ready first found storage away; 0: it was there at the last request. */
static _Atomic mk_usec away_since;

static void answer(const struct mk_http *h, struct mk_http_req *r, int status, const char *text)
{
	h->status(r, status);
	h->set(r, "Content-Type", "text/plain; charset=utf-8");
	h->set(r, "Cache-Control", "no-store");
	h->write(r, mk_strz(text));
	h->write(r, MK_STR("\n"));
	h->answer(r);
}

static void answer_without_storage(const struct mk_http *h, struct mk_http_req *r, bool is_other_ready)
{
	if (is_other_ready)
		answer(h, r, 503, "a storage backend is away, but not for other nodes");
	else
		answer(h, r, 200, "ready, but a storage backend is away");
}

struct question { const struct mk_http *h; struct mk_http_req *r; };

static void on_replies(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct question *q = data;
	bool is_other_ready = false;

	for (size_t k = 1; replies != NULL && k < n; k++)
		is_other_ready |= replies[k].err == 0;
	answer_without_storage(q->h, q->r, is_other_ready);
	mk_free(q);
}

static void on_question(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	const char *why;

	if (q != NULL)
		mk_cluster_answer(&q, mk_server_is_ready(&why) && plugin_fault() == NULL ? 0 : -MK_EAGAIN,
			MK_STR_NONE);
}

static void ask_others(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = IS_READY,
		.node = MK_CLUSTER_ALL };
	mk_usec now = mk_now_usec(), since = 0;
	struct question *q;

	if (atomic_compare_exchange_strong(&away_since, &since, now) || now - since < NOTICE_USEC) {
		answer_without_storage(h, r, false);
		return;
	}
	q = mk_alloc(sizeof *q);
	*q = (struct question){ h, r };
	mk_cluster_ask(i, &m, ANSWER_MS, on_replies, q);
}

/* Names of nodes and errors of the database are only for those who may read the metrics. */
static const char *explain(const struct mk_http_req *r, const char *summary)
{
	const char *reason = r->is_trusted ? mk_server_wait_reason(r->arena) : NULL;

	return reason != NULL ? reason : summary;
}

void http_on_health(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	const char *why;

	answer(h, r, 200, mk_server_is_serving(&why) ? "alive"
		: mk_arena_printf(r->arena, "alive, but not ready: %s", explain(r, why)));
}

void http_on_ready(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const char *why, *fault;

	if (mk_server_is_ready(&why)) {
		atomic_store(&away_since, 0);
		fault = plugin_fault();
		answer(h, r, fault != NULL ? 503 : 200, fault != NULL ? fault : why);
	} else if (h->param(r, "storage") != NULL || !mk_server_is_serving(&why)) {
		answer(h, r, 503, explain(r, why));
	} else {
		ask_others(i, h, r);
	}
}

int http_ready_start(struct mk_inst *i)
{
	int r = mk_service_offer(i, "http-ready", 1, &service);

	return r < 0 ? r : mk_cluster_handle(i, IS_READY, 1, on_question);
}
