/*
 * admin/request.c - lets a job send a request to other nodes, and block for the replies
 *
 * A worker sends it for the job. The job may give up first, as when the server stops, so the last of the
 * two frees the request.
 */
#include "cluster/admin/admin.h"

#include "base/thread.h"
#include "loop/worker.h"
#include "session/session.h"
#include "base/ban.h"

struct request {
	struct mk_msg msg;
	struct mk_cluster_msg what;
	struct mk_jid *about;
	char *bytes;
	int64_t limit_ms;
	pthread_mutex_t lock;
	pthread_cond_t changed;
	bool is_answered, is_abandoned;
	struct mk_node_replies replies;
};

void mk_node_replies_fini(struct mk_node_replies *r)
{
	for (size_t k = 0; k < r->n; k++)
		mk_free(r->v[k].text);
	mk_free(r->v);
	*r = (struct mk_node_replies){ 0 };
}

static void request_free(struct request *q)
{
	mk_node_replies_fini(&q->replies);
	mk_free(q->bytes);
	mk_jid_unref(&q->about);
	pthread_cond_destroy(&q->changed);
	pthread_mutex_destroy(&q->lock);
	mk_free(q);
}

static void answered(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct mk_node_replies all = { mk_alloc((n + 1) * sizeof *all.v), n };
	struct request *q = data;
	bool is_abandoned;

	for (size_t k = 0; k < n; k++) {
		mk_cluster_name(replies[k].node, all.v[k].node);
		all.v[k].err = replies[k].err;
		if (replies[k].err == 0)
			all.v[k].text = mk_strndup(replies[k].bytes.p, replies[k].bytes.n);
	}
	pthread_mutex_lock(&q->lock);
	q->replies = all;
	q->is_answered = true;
	is_abandoned = q->is_abandoned;
	pthread_cond_signal(&q->changed);
	pthread_mutex_unlock(&q->lock);
	if (is_abandoned)
		request_free(q);
}

static void ask(struct mk_msg *m)
{
	struct request *q = MK_CONTAINER(m, struct request, msg);

	mk_cluster_ask(NULL, &q->what, q->limit_ms, answered, q);
}

struct mk_node_replies mk_nodes_ask_from(struct mk_worker *w, const struct mk_cluster_msg *m,
	int64_t limit_ms)
{
	const mk_usec until = mk_now_usec() + 2 * limit_ms * 1000;
	struct request *q = mk_alloc(sizeof *q);
	struct mk_node_replies replies;
	bool is_answered;

	q->what = *m;
	q->what.about = q->about = m->about != NULL ? mk_jid_to_bare(m->about) : NULL;
	q->what.bytes.p = q->bytes = mk_strndup(m->bytes.p, m->bytes.n);
	q->limit_ms = limit_ms;
	pthread_mutex_init(&q->lock, NULL);
	pthread_cond_init(&q->changed, NULL);
	q->msg.fn = ask;
	mk_worker_post(w, &q->msg);
	pthread_mutex_lock(&q->lock);
	while (!q->is_answered && mk_cond_wait(&q->changed, &q->lock, until))
		;
	is_answered = q->is_answered;
	q->is_abandoned = true;
	replies = q->replies;
	q->replies = (struct mk_node_replies){ 0 };
	pthread_mutex_unlock(&q->lock);
	if (is_answered)
		request_free(q);
	return replies;
}

struct mk_node_replies mk_nodes_ask(const struct mk_cluster_msg *m, int64_t limit_ms)
{
	return mk_nodes_ask_from(m->about != NULL ? mk_home_of(m->about) : mk_worker(0), m, limit_ms);
}
