/*
 * muc/cluster.c - reacts to nodes that are lost or come back
 *
 * Each worker keeps its own view of the lost nodes, which all instances of the plugin share.
 */
#include "cluster.h"

enum { NODES = 1024 };                 /* ids have 10 bits for the node         */

static _Thread_local struct {
	uint64_t lost[NODES / 64];
	uint32_t lost_n;
	mk_usec last;                  /* of the last event; 0: there was none  */
} faults;

bool cluster_lacks_node(void) { return faults.lost_n != 0; }

int64_t cluster_quiet_ms(void) { return faults.last != 0 ? (mk_now_usec() - faults.last) / 1000 : INT64_MAX; }

static void note_node(int node, bool is_lost)
{
	uint64_t *word = &faults.lost[node % NODES / 64], bit = UINT64_C(1) << node % 64;

	if (((*word & bit) != 0) == is_lost)
		return;
	*word ^= bit;
	faults.lost_n = is_lost ? faults.lost_n + 1 : faults.lost_n - 1;
	faults.last = mk_now_usec();
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (what != MK_CLUSTER_LOST && what != MK_CLUSTER_UP)
		return;
	note_node(node, what == MK_CLUSTER_LOST);
	for (struct room *r = rooms_first(); r != NULL; r = r->next) {
		if (r->inst != i)
			continue;
		if (what == MK_CLUSTER_LOST)
			absent_look(r, node);
		else
			absent_look_soon(r);
	}
}

static int reconcile(struct mk_inst *i, struct mk_reconcile *ev)
{
	struct room *r = room_peek(ev->entity);

	if (r == NULL) {
		selfping_reconcile(i, ev);
		return 0;
	}
	if (ev->causes & MK_RECONCILE_ANY)
		absent_look_soon(r);
	if (ev->causes & MK_RECONCILE_DROPPED) {
		reload_since(r, mk_uid_since(ev->since_ms));
		absent_verify(r);
	}
	if (ev->causes & MK_RECONCILE_REGIONS)
		regions_reconcile(r, ev);
	return 0;
}

bool cluster_close(struct room *r)
{
	bool is_continued;

	if (r->cluster == NULL)
		return false;
	is_continued = replica_close(r);
	failover_close(r);
	reload_stop(r);
	recent_clear(r);
	mk_free(r->cluster);
	r->cluster = NULL;
	return is_continued;
}

void cluster_pack(const struct room *r, struct mk_pack *p)
{
	mk_pack_int(p, r->cluster != NULL);
	if (r->cluster == NULL)
		return;
	mk_pack_int(p, r->cluster->since);
	/* Two unused fields, which 0.4.0 reads and writes too. */
	mk_pack_int(p, 0);
	mk_pack_str(p, MK_STR_NONE);
	absent_pack(r, p);
	recent_pack(r, p);
}

bool cluster_unpack(struct room *r, struct mk_unpack *u)
{
	if (mk_unpack_int(u, 0, 1) == 0)
		return true;
	if (r->cluster == NULL)
		return false;
	r->cluster->since = mk_unpack_int(u, 0, INT64_MAX);
	mk_unpack_int(u, 0, 1);
	mk_unpack_str(u);
	absent_unpack(r, u);
	recent_unpack(r, u);
	return true;
}

int cluster_start(struct mk_inst *i, struct mk_replica_set **replicas_out)
{
	static const struct mk_reconcile_ops ops = { .size = sizeof ops, .priority = MK_RECONCILE_STATE,
		.causes = MK_RECONCILE_ANY | MK_RECONCILE_REGIONS, .run = reconcile };
	int err = failover_start(i, replicas_out);

	if (err == 0)
		err = mk_reconcile_register(i, &ops);
	if (err < 0 || *replicas_out == NULL)
		return err;
	err = selfping_start(i);
	return err < 0 ? err : mk_cluster_watch(i, on_node);
}
