/*
 * route/node_requests.c - requests between nodes that wait for their replies
 *
 * A request that this node has made is in a table of its worker. The requests of peers (questions) are in
 * one list, because any thread may answer them.
 */
#include "route/node_inner.h"

#include <pthread.h>
#include "base/map.h"
#include "loop/worker.h"
#include "plugin/dispatch.h"
#include "base/ban.h"

/* ---- requests of this node ---------------------------------------------------------- */

struct request {
	struct mk_map_node by_id;
	struct mk_list node;
	uint32_t id;
	struct mk_inst *inst;
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data);
	void *data;
	struct mk_wtimer timer;
	size_t n, missing;
	struct mk_cluster_reply reply[];       /* bytes.p NULL: it is missing      */
};
static _Thread_local struct { struct mk_map by_id; struct mk_list all; uint32_t last; } here;
static _Atomic uint32_t pending;       /* requests of all workers, and of peers to this node */

uint32_t mk_nodes_pending(void) { return atomic_load(&pending); }

static bool id_eq(const struct mk_map_node *n, const void *key, size_t)
{
	return MK_CONTAINER(n, struct request, by_id)->id == *(const uint32_t *)key;
}

static void finish(struct request *w, bool has_replies)
{
	mk_map_remove(&here.by_id, &w->by_id);
	mk_list_remove(&w->node);
	mk_wtimer_stop(&w->timer);
	atomic_fetch_sub(&pending, 1);
	w->done(w->inst, has_replies ? w->reply : NULL, has_replies ? w->n : 0, w->data);
	for (size_t k = 0; k < w->n; k++)
		mk_free((char *)(uintptr_t)w->reply[k].bytes.p);
	mk_free(w);
}

static void time_out(struct mk_wtimer *t) { finish(MK_CONTAINER(t, struct request, timer), true); }

void mk_node_reply_received(uint32_t id, int node, int err, struct mk_str bytes)
{
	struct mk_map_node *n = mk_map_find(&here.by_id, id, &id, sizeof id);
	struct request *w = n != NULL ? MK_CONTAINER(n, struct request, by_id) : NULL;

	for (size_t k = 0; w != NULL && k < w->n; k++) {
		struct mk_cluster_reply *r = &w->reply[k];

		/* A request for a home node may have been forwarded, so that another node replies. */
		if (r->bytes.p != NULL || (r->node != node && w->n != 1))
			continue;
		*r = (struct mk_cluster_reply){ node, err, { mk_strndup(bytes.n != 0 ? bytes.p : "", bytes.n),
			bytes.n } };
		if (--w->missing == 0)
			finish(w, true);
		return;
	}
}

void mk_node_requests_lost(int node)
{
	MK_LIST_EACH(n, &here.all) {
		struct request *w = MK_CONTAINER(n, struct request, node);

		for (size_t k = 0; k < w->n; k++)
			if (w->reply[k].node == node && w->reply[k].bytes.p == NULL) {
				mk_node_reply_received(w->id, node, -MK_ECLOSED, MK_STR_NONE);
				break;         /* w may be gone                         */
			}
	}
}

void mk_node_request_begin(struct mk_inst *i, struct mk_node_message *s, const int *node, size_t n,
	int64_t limit_ms, void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n,
	void *data), void *data)
{
	struct request *w = mk_alloc(sizeof *w + n * sizeof w->reply[0]);

	mk_assert(mk_self != NULL);
	w->id = ++here.last;
	w->inst = i;
	w->done = done;
	w->data = data;
	w->n = w->missing = n;
	for (size_t k = 0; k < n; k++)
		w->reply[k] = (struct mk_cluster_reply){ .node = node[k], .err = -MK_ETIMEOUT };
	mk_map_insert(&here.by_id, &w->by_id, w->id);
	mk_list_push(&here.all, &w->node);
	atomic_fetch_add(&pending, 1);
	mk_wtimer_start(&w->timer, limit_ms, time_out);
	s->kind = MK_NODE_REQUEST;
	s->worker = (uint16_t)mk_self->index;
	s->id = w->id;
}

void mk_cluster_ask(struct mk_inst *i, const struct mk_cluster_msg *m, int64_t limit_ms,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data)
{
	struct mk_node_message s = mk_node_message_of(i, m);
	size_t n;
	int *node = mk_node_destinations(m, &n);

	mk_node_request_begin(i, &s, node, n, limit_ms, done, data);
	for (size_t k = 0; k < n; k++)
		mk_node_message_send(&s, m->about, node[k]);
	mk_free(node);
}

/* ---- requests to this node ---------------------------------------------------------- */

struct mk_cluster_question {
	struct mk_list node;
	int from;
	uint16_t worker;
	uint32_t id;
	struct mk_stanza *carrier;        /* ref; NULL unless it is from another region */
	bool is_refused;                  /* the requester has had an error instead */
};
static struct mk_list questions = { &questions, &questions };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;       /* of questions */

void mk_cluster_answer(struct mk_cluster_question **qp, int err, struct mk_str bytes)
{
	struct mk_cluster_question *q = *qp;
	bool is_refused;
	const struct mk_node_message s = { .kind = MK_NODE_REPLY, .err = (uint8_t)-err, .worker = q->worker,
		.id = q->id, .from = MK_CLUSTER_HERE, .bytes = bytes };

	*qp = NULL;
	mk_assert(err <= 0 && bytes.n <= MK_CLUSTER_BYTES);
	pthread_mutex_lock(&lock);
	is_refused = q->is_refused;
	mk_list_remove(&q->node);
	pthread_mutex_unlock(&lock);
	if (!is_refused) {
		if (q->carrier != NULL)
			mk_region_message_answer(q->carrier, err, bytes);
		else
			mk_node_message_send(&s, NULL, q->from);
		atomic_fetch_sub(&pending, 1);
	}
	if (q->carrier != NULL)
		mk_stanza_unref(&q->carrier);
	mk_free(q);
}

/* Fails the open requests of peers. The plugin may still answer, but that answer is discarded. */
static void refuse_questions(void)
{
	struct mk_cluster_question *q, *copy;
	struct mk_list refused;
	struct mk_list *n;

	mk_list_init(&refused);
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(x, &questions) {
		q = MK_CONTAINER(x, struct mk_cluster_question, node);
		if (q->is_refused)
			continue;
		copy = mk_alloc(sizeof *copy);
		*copy = *q;
		copy->node = (struct mk_list){ 0 };
		mk_list_push(&refused, &copy->node);
		q->carrier = NULL;
		q->is_refused = true;
	}
	pthread_mutex_unlock(&lock);
	while ((n = mk_list_pop(&refused)) != NULL) {
		copy = MK_CONTAINER(n, struct mk_cluster_question, node);
		mk_cluster_answer(&copy, -MK_ECLOSED, MK_STR_NONE);
	}
}

/* Cancels only the requests that exist now: their callbacks may make new ones. */
static void cancel_requests(struct mk_worker *, void *)
{
	uint32_t last = here.last;
	bool is_found = true;

	while (is_found) {
		is_found = false;
		MK_LIST_EACH(n, &here.all) {
			struct request *w = MK_CONTAINER(n, struct request, node);

			if ((int32_t)(w->id - last) > 0)
				continue;
			for (size_t k = 0; k < w->n; k++)
				if (w->reply[k].bytes.p == NULL)
					w->reply[k].err = -MK_ECLOSED;
			finish(w, true);
			is_found = true;
			break;
		}
	}
}

void mk_nodes_give_up(void)
{
	if (atomic_load(&pending) == 0)
		return;
	refuse_questions();
	mk_workers_call(cancel_requests, NULL);
}

struct mk_cluster_question *mk_node_question_new(const struct mk_node_message *s,
	const struct mk_stanza *carrier)
{
	struct mk_cluster_question *q;

	if (s->kind != MK_NODE_REQUEST)
		return NULL;
	q = mk_alloc(sizeof *q);
	*q = (struct mk_cluster_question){ .from = s->from, .worker = s->worker, .id = s->id,
		.carrier = carrier != NULL ? mk_stanza_ref(carrier) : NULL };
	pthread_mutex_lock(&lock);
	mk_list_push(&questions, &q->node);
	pthread_mutex_unlock(&lock);
	atomic_fetch_add(&pending, 1);
	return q;
}

/* ---- workers, and instances that stop ------------------------------------------------------ */

static void drop_inst(struct mk_inst *i)
{
	bool is_found = true;

	mk_node_handlers_remove(i);
	while (is_found) {
		is_found = false;
		MK_LIST_EACH(n, &here.all)
			if (MK_CONTAINER(n, struct request, node)->inst == i) {
				finish(MK_CONTAINER(n, struct request, node), false);
				is_found = true;       /* the callback may have made a new request */
				break;
			}
	}
}

void mk_nodes_worker_init(void)
{
	mk_map_init(&here.by_id, id_eq);
	mk_list_init(&here.all);
	/* Starts at a random id, because replies to the previous process may arrive after an upgrade. */
	mk_random(&here.last, sizeof here.last);
	mk_inst_ends(MK_ENDS_MESSAGES, drop_inst);
}

void mk_nodes_worker_fini(void)
{
	drop_inst(NULL);
	mk_map_fini(&here.by_id);
}
