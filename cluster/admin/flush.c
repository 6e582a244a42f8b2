/*
 * admin/flush.c - has all nodes write their queued rows
 *
 * Write-behind queues a row on the node that made it. Erasing or exporting an account or a domain must wait
 * for the rows of all nodes. Workers answer the request, not jobs, so nodes can't wait for each other.
 */
#include "cluster/admin/admin.h"

#include "loop/worker.h"
#include "route/nodes.h"
#include "store/admission.h"
#include "base/ban.h"

#define LIMIT_MS mk_nodes_timeout(10000)
#define POLL_MS  5

struct flush {
	struct mk_list node;
	struct mk_wtimer timer;
	struct mk_cluster_question *question;
	struct mk_append_point rows;
	mk_usec until;
	bool is_for_handover, has_all_rows;
};
static bool (*has_more)(void);
_Atomic unsigned mk_flush_waiting_writers;
static _Thread_local struct mk_list waiting;

static void answer(struct flush *f, int err)
{
	mk_list_remove(&f->node);
	mk_wtimer_stop(&f->timer);
	mk_cluster_answer(&f->question, err, MK_STR_NONE);
	mk_free(f);
}

static void poll_rows(struct mk_wtimer *t)
{
	struct flush *f = MK_CONTAINER(t, struct flush, timer);

	if (!f->has_all_rows) {
		f->has_all_rows = !f->is_for_handover || !has_more();
		mk_append_point(&f->rows);
		mk_append_hurry();
	}
	if (f->has_all_rows && mk_append_is_stored(&f->rows))
		answer(f, 0);
	else if (f->is_for_handover && (mk_flush_waiting_writers != 0 || !mk_admission_takes_rows()))
		answer(f, -MK_EAGAIN);
	else if (mk_self->now >= f->until)
		answer(f, -MK_ETIMEOUT);
	else
		mk_wtimer_start(t, POLL_MS, poll_rows);
}

static void on_flush(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct flush *f;

	if (q == NULL)
		return;
	if (waiting.next == NULL)
		mk_list_init(&waiting);
	f = mk_alloc(sizeof *f);
	f->question = q;
	f->is_for_handover = m->bytes.n != 0;
	f->until = mk_self->now + LIMIT_MS * INT64_C(1000);
	mk_list_push(&waiting, &f->node);
	poll_rows(&f->timer);
}

/* A node that is lost, or of an older version, is not waited for. */
bool mk_flush_nodes(const struct mk_jid *about)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "flush",
		.node = MK_CLUSTER_ALL, .about = about };
	struct mk_node_replies r;
	bool is_done = true;

	if (mk_worker_count == 0)
		return true;
	r = mk_nodes_ask(&m, LIMIT_MS);
	for (size_t k = 0; k < r.n; k++)
		is_done &= r.v[k].err != -MK_ETIMEOUT;
	mk_node_replies_fini(&r);
	return is_done;
}

void mk_flush_for_handover(int node,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data)
{
	mk_cluster_ask(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "flush", .node = node, .bytes = MK_STR("handover") }, LIMIT_MS, done, data);
}

void mk_flush_init(bool (*has_work)(void))
{
	has_more = has_work;
	mk_cluster_handle(NULL, "flush", 1, on_flush);
}

void mk_flush_worker_fini(void)
{
	while (waiting.next != NULL && !mk_list_empty(&waiting))
		answer(MK_CONTAINER(mk_list_first(&waiting), struct flush, node), -MK_ECLOSED);
}
