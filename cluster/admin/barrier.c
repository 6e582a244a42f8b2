/*
 * admin/barrier.c - waits until all nodes have applied what this node has broadcast
 *
 * Each worker has its own ordered channel to a peer, so each sends a request behind its earlier frames. The
 * peer may have handed those to other workers, and therefore answers only after the request has passed
 * through the mailboxes of all. Then it gives its table caches a short time to read the changed rows. The
 * answer needs no job, so nodes can't wait for each other.
 */
#include "cluster/admin/admin.h"

#include "cache/cache.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "base/ban.h"

#define LIMIT_MS mk_nodes_timeout(10000)

enum { LOOK_MS = 5, LOOKS = 400 };

struct barrier {
	struct mk_msg msg;
	struct mk_wtimer timer;
	struct mk_cluster_question *question;
	unsigned next_worker, looks;
};

static void answer(struct mk_wtimer *t)
{
	struct barrier *b = MK_CONTAINER(t, struct barrier, timer);

	if (mk_table_caches_are_reading() && b->looks++ < LOOKS) {
		mk_wtimer_start(t, LOOK_MS, answer);
		return;
	}
	mk_cluster_answer(&b->question, 0, MK_STR_NONE);
	mk_free(b);
}

static void pass_on(struct mk_msg *m)
{
	struct barrier *b = MK_CONTAINER(m, struct barrier, msg);

	if (b->next_worker < mk_worker_count)
		mk_worker_post(mk_worker(b->next_worker++), m);
	else
		answer(&b->timer);
}

static void on_request(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct barrier *b;

	if (q == NULL)
		return;
	b = mk_alloc(sizeof *b);
	*b = (struct barrier){ .msg.fn = pass_on, .question = q };
	pass_on(&b->msg);
}

/* A node that is taken over meanwhile restarts, and reads storage. One of an older version answers with an
 * error, which still shows that it has received the earlier frames. */
void mk_barrier_wait(struct mk_buf *warning)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "barrier",
		.node = MK_CLUSTER_ALL };
	bool is_late = false;

	for (unsigned w = 0; w < mk_worker_count && !is_late; w++) {
		struct mk_node_replies r = mk_nodes_ask_from(mk_worker(w), &m, LIMIT_MS);

		if (r.n == 0) {
			is_late = true;
			mk_buf_printf(warning, "%sthis node is paused, and tells the others later",
				warning->n != 0 ? "\n" : "");
		}
		for (size_t k = 0; k < r.n; k++) {
			if (r.v[k].err != -MK_ETIMEOUT)
				continue;
			is_late = true;
			mk_buf_printf(warning, "%snode %s does not answer, and applies the change later",
				warning->n != 0 ? "\n" : "", r.v[k].node);
		}
		mk_node_replies_fini(&r);
	}
}

void mk_barrier_init(void)
{
	mk_cluster_handle(NULL, "barrier", 1, on_request);
}
