/*
 * route/claims.c - tells other nodes which addresses are claimed here while plugins run
 *
 * Such an address is at home where its plugin claimed it (domain/far.c). All is told from worker 0, so
 * that it arrives in order.
 */
#include "route/nodes.h"

#include "base/cluster_ops.h"
#include "domain/claim.h"
#include "loop/worker.h"
#include "base/ban.h"

struct told { struct mk_msg msg; int node; char text[]; };      /* "+" or "-", and the address */

static void tell(struct mk_msg *m)
{
	struct told *t = MK_CONTAINER(m, struct told, msg);

	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "claim", .node = t->node, .bytes = mk_strz(t->text) });
	mk_free(t);
}

static void tell_later(int node, const char *host, bool is_open)
{
	size_t n = strlen(host);
	struct told *t = mk_alloc(sizeof *t + n + 2);

	t->msg.fn = tell;
	t->node = node;
	t->text[0] = is_open ? '+' : '-';
	memcpy(t->text + 1, host, n);
	mk_worker_post(mk_worker(0), &t->msg);
}

void mk_claim_changed(const char *host, bool is_open) { tell_later(MK_CLUSTER_ALL, host, is_open); }

static void tell_new(void *arg, const char *host) { tell_later(*(int *)arg, host, true); }

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	(void)i;
	if (mk_worker_here() != 0)
		return;
	if (what == MK_CLUSTER_LOST)
		mk_claim_far_lost(node);
	if (what == MK_CLUSTER_UP)
		mk_claims_each(tell_new, &node);
}

static void on_claim(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	(void)i, (void)e, (void)q;
	/* The last words of a node may come when it is known to be lost. */
	if (m->node >= 0 && mk_cluster->is_up(m->node) && m->bytes.n > 1)
		mk_claim_far(m->node, (struct mk_str){ m->bytes.p + 1, m->bytes.n - 1 },
			m->bytes.p[0] == '+');
}

void mk_claims_begin(void)
{
	mk_cluster_handle(NULL, "claim", 1, on_claim);
	mk_cluster_watch(NULL, on_node);
}
