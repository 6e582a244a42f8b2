/*
 * adapter/claims.c - tells the peers which addresses plugins claim on this node at run time
 *
 * Stanzas for such an address go to the node that has the claim (claim_table.c). Worker 0 sends all
 * notices, so that they arrive in order.
 *
 * A node that sees a peer come up also asks for that peer's claims. The peer may not announce them by itself:
 * it does not know that it was declared lost while it stalled, or that this node was upgraded.
 */
#include "cluster/adapter/adapter.h"

#include "domain/claim.h"
#include "loop/worker.h"
#include "base/ban.h"

struct notice { struct mk_msg msg; int node; char text[]; };   /* "+" or "-" and the address; or ASK */

#define ASK "?"                        /* older nodes ignore it                 */

static void send_notice(struct mk_msg *m)
{
	struct notice *t = MK_CONTAINER(m, struct notice, msg);

	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "claim", .node = t->node, .bytes = mk_strz(t->text) });
	mk_free(t);
}

static void post_notice(int node, const char *host, bool is_open)
{
	size_t n = strlen(host);
	struct notice *t = mk_alloc(sizeof *t + n + 2);

	t->msg.fn = send_notice;
	t->node = node;
	t->text[0] = is_open ? '+' : '-';
	memcpy(t->text + 1, host, n);
	mk_worker_post(mk_worker(0), &t->msg);
}

void mk_adapter_claim_changed(const char *host, bool is_open)
{
	post_notice(MK_CLUSTER_ALL, host, is_open);
}

static void announce(void *arg, const char *host) { post_notice(*(int *)arg, host, true); }

static void on_node(struct mk_inst *, enum mk_cluster_event what, int node)
{
	if (mk_worker_here() != 0)
		return;
	if (what == MK_CLUSTER_LOST)
		mk_adapter_drop_claims(node);
	if (what != MK_CLUSTER_UP)
		return;
	mk_claims_each(announce, &node);
	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "claim", .node = node, .bytes = MK_STR(ASK) });
}

static void on_claim(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	int node = m->node;

	if (node >= 0 && mk_str_eqz(m->bytes, ASK))
		mk_claims_each(announce, &node);
	/* Messages of a peer may still arrive in the grace period after it was declared lost. */
	if (m->node >= 0 && mk_adapter_is_up(m->node) && m->bytes.n > 1)
		mk_adapter_set_claim(m->node, (struct mk_str){ m->bytes.p + 1, m->bytes.n - 1 },
			m->bytes.p[0] == '+');
}

void mk_adapter_claims_init(void)
{
	mk_cluster_handle(NULL, "claim", 1, on_claim);
	mk_cluster_watch(NULL, on_node);
}
