/*
 * node/health.c - the cluster's findings for `meerkatctl check`
 */
#include "cluster/node/health.h"

#include <meerkat/lease.h>
#include "cluster/node/id.h"
#include "cluster/node/inner.h"
#include "cluster/node/proof.h"
#include "cluster/settings/settings.h"
#include "store/store.h"
#include "base/ban.h"

/* The failure detector remembers a node for longer. A paused node must not wait for the database. */
static bool is_forgotten(const struct mk_node_seen *n)
{
	if (n->state == MK_MEMBER_SUSPECT || mk_server_is_paused())
		return false;
	struct mk_store *st = mk_store_new();
	bool is = mk_node_id_is_forgotten(st, n->name);

	mk_store_free(&st);
	return is;
}

static void report_peer(struct mk_check *c, const struct mk_node_seen *n)
{
	static const char advice[] = "start it, or open the way to its port; if it is gone for good, run "
		"'meerkatctl cluster forget NODE'";

	if (n->is_joining)
		mk_check_report(c, MK_CHECK_WARNING, "cluster", n->name,
			"see its log; it has to reach the database and all members", "is not a member yet");
	else if (n->state == MK_MEMBER_ALIVE)
		mk_check_report(c, MK_CHECK_OK, "cluster", n->name, NULL, "is alive");
	else if (n->state == MK_MEMBER_LEFT || is_forgotten(n))
		mk_check_report(c, MK_CHECK_SKIPPED, "cluster", n->name, NULL, "has stopped, or has left");
	else
		mk_check_report(c, n->state == MK_MEMBER_SUSPECT ? MK_CHECK_WARNING : MK_CHECK_ERROR,
			"cluster", n->name, advice, "does not answer at %s", n->address);
}

void mk_node_health(struct mk_check *c)
{
	struct mk_node_view v = { 0 };

	if (mk_node_look(&v) < 0)
		return;
	for (size_t k = 0; k < v.n; k++)
		if (!v.node[k].is_here)
			report_peer(c, &v.node[k]);
	if (v.trouble[0] != '\0')
		mk_check_report(c, MK_CHECK_ERROR, "cluster", "this node",
			"compare the nodes' cluster settings, or run 'meerkatctl cluster join' again", "%s",
			v.trouble);
	else if (v.n < 2)
		mk_check_report(c, MK_CHECK_WARNING, "cluster", "this node",
			"start the other nodes, or correct cluster.seeds", "knows no other node");
	if (mk_proof_doubts_host())
		mk_check_report(c, MK_CHECK_WARNING, "cluster", "this node",
			"bring either back; if the node is gone, run 'meerkatctl cluster forget NODE'",
			"keeps copies of messages, because a node and a host of the database are missing");
	mk_free(v.node);
	mk_settings_health(c);
}
