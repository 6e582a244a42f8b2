/*
 * node/visible.c - decides which peers the rest of the server sees as up, and reports each change
 *
 * A peer is up from when it joins the view until its lease has certainly ended, however silent it is.
 * Control thread.
 */
#include <meerkat/log.h>
#include "cluster/lease/lease.h"
#include "cluster/node/local.h"
#include "base/ban.h"

static const struct mk_member *detected(const char *name)
{
	return mk_members_find(mk_mesh_members(mk_local.mesh), mk_strz(name));
}

/* ---- reporting a change ------------------------------------------------------------------ */

static void log_change(const struct mk_member *m, bool was_up, bool is_up)
{
	if (is_up && !was_up)
		mk_log(NULL, MK_NOTICE, "a node is up", "node=%s", m->name);
	else if (m->state == MK_MEMBER_LEFT)
		mk_log(NULL, MK_NOTICE, "a node has left", "node=%s", m->name);
	else if (!is_up && was_up)
		mk_log(NULL, MK_WARN, "a node can't be reached", "node=%s", m->name);
}

/* The lost node may have been a relay. If it only stalls, its connections stay open, and carry nothing. */
static void redial_relayed(void)
{
	for (int k = 0; k < MK_NODES_MAX; k++) {
		if (mk_local.peer[k].is_relayed && mk_local.peer[k].is_up && mk_local.events->redial != NULL)
			mk_local.events->redial(k);
		mk_local.peer[k].is_relayed = false;
	}
}

static void report(int k, uint64_t epoch, enum mk_member_state state)
{
	struct peer *p = &mk_local.peer[k];
	struct mk_member *m = &p->shown;
	bool was_up = p->is_up, is_up = state <= MK_MEMBER_SUSPECT;

	*m = (struct mk_member){ .epoch = epoch, .state = state, .since = mk_sockets_now(mk_local.sockets) };
	memcpy(m->name, p->name, sizeof m->name);
	if (is_up)
		p->epoch = epoch;
	if (was_up && !is_up && mk_local.events->peer_going_down != NULL)
		mk_local.events->peer_going_down(k, state == MK_MEMBER_LEFT);
	mk_share_changed(mk_local.tables.share, m);
	mk_homes_changed(mk_local.tables.homes, k, m);
	log_change(m, was_up, is_up);
	if (is_up && mk_local.events->peer_heard != NULL)
		mk_local.events->peer_heard(k, state == MK_MEMBER_ALIVE);
	if (is_up == was_up)
		return;
	p->is_up = is_up;
	mk_local.others_up += is_up ? 1 : -1;
	/* When this node joins, each peer dials a data link and a channel per worker. Assume equal nodes. */
	mk_sockets_expect(mk_local.sockets, (unsigned)mk_local.others_up * (1 + mk_worker_count));
	if (is_up) {
		mk_local.events->peer_up(k, m->name, epoch);
		mk_dialer_up(mk_local.dialer, k, m->name);
	} else {
		mk_dialer_down(mk_local.dialer, k);
		mk_local.events->peer_down(k);
		redial_relayed();
	}
}

static void show(int k, uint64_t epoch, enum mk_member_state state)
{
	const struct mk_member *m = &mk_local.peer[k].shown;

	if (m->epoch != 0 && m->epoch != epoch && m->state < MK_MEMBER_DEAD)
		report(k, m->epoch, MK_MEMBER_DEAD);
	if (m->epoch == epoch ? m->state != state : state < MK_MEMBER_DEAD)
		report(k, epoch, state);
}

/* ---- the interface ----------------------------------------------------------------------- */

void mk_node_show(int peer)
{
	if (peer < 0 || mk_local.is_leaving)
		return;
	const struct mk_lease *l = mk_local.lease;
	const struct mk_view *v = mk_lease_view(l);
	const struct peer *p = &mk_local.peer[peer];
	const struct mk_member *m = detected(p->name);
	int at = mk_view_find(v, mk_local.epoch) >= 0 ? mk_view_named(v, p->name) : -1;
	uint64_t epoch = p->shown.epoch;

	if (p->is_up && !mk_lease_is_member(l, epoch) && mk_node_may_take_over())
		show(peer, epoch, mk_lease_has_stopped(l, epoch) ? MK_MEMBER_LEFT : MK_MEMBER_UNREACHABLE);
	if (!p->is_up && at >= 0 && mk_lease_is_member(l, v->member[at].process))
		epoch = v->member[at].process;
	else if (!p->is_up) {
		if (p->shown.state == MK_MEMBER_UNREACHABLE && (m == NULL || m->state >= MK_MEMBER_DEAD))
			show(peer, epoch, MK_MEMBER_DEAD);
		return;
	}
	show(peer, epoch, m != NULL && m->epoch == epoch && m->state == MK_MEMBER_ALIVE ? MK_MEMBER_ALIVE
		: MK_MEMBER_SUSPECT);
}

void mk_node_show_all(void)
{
	const struct mk_view *v = mk_lease_view(mk_local.lease);

	for (const struct mk_view_member *m = v->member; m < v->member + v->n; m++)
		if (!mk_streq(m->name, mk_local.name))
			mk_node_add_peer(m->name);
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (mk_local.peer[k].name[0] != '\0')
			mk_node_show(k);
}
