/*
 * adapter/init.c - offers the cluster to the server that this is linked to
 */
#include "cluster/adapter/adapter.h"

#include "account/account.h"
#include "cluster/channel/channel.h"
#include "cluster/node/id.h"
#include "ctl/cmd.h"
#include "main/clustering.h"
#include "session/session.h"
#include "stream/far.h"
#include "base/ban.h"

static bool has_copies, has_standbys;  /* the settings                          */

static void on_up(int peer, const char *name, uint64_t epoch)
{
	(void)name;
	(void)epoch;
	mk_adapter_peer_is(peer, true);
	if (has_copies)
		mk_adapter_copies_peer_is(peer, true);
	if (has_standbys)
		mk_adapter_heir_peer_up(peer);
}

static void on_goes(int peer, bool is_on_purpose)
{
	mk_channel_going_down(peer);
	if (has_standbys)
		mk_adapter_heir_peer_goes(peer, is_on_purpose);
}

static void on_moved(void)
{
	mk_adapter_moved();
	if (has_standbys)
		mk_adapter_standby_renew(MK_NODE_HERE);
}

static void on_down(int peer)
{
	mk_adapter_peer_lost(peer);
	mk_adapter_peer_is(peer, false);
	if (has_copies)
		mk_adapter_copies_peer_is(peer, false);
}

static int open_node(const struct mk_config *c, struct mk_diag *d)
{
	int r = mk_node_open(c, d);

	if (r < 0)
		return r;
	has_copies = c->cluster.copies;
	mk_adapter_homes_begin();
	mk_adapter_post_begin();
	mk_adapter_news_begin();
	mk_adapter_nodes_begin();
	mk_adapter_move_begin();
	mk_adapter_drain_begin(c->cluster.public_address);
	has_standbys = c->cluster.session_copies;
	if (has_standbys) {
		mk_adapter_heir_begin();
		mk_adapter_standby_begin();
	}
	return 0;
}

static bool keep(struct mk_entity *e, void *arg)
{
	(void)arg;
	mk_node_inherit_account(mk_node_fingerprint(e->jid));
	return true;
}

static void keep_all(struct mk_worker *w, void *arg) { mk_entities_each(w, keep, arg); }

static int start(struct mk_diag *d)
{
	static const struct mk_node_events events = { .peer_up = on_up, .peer_going_down = on_goes,
		.peer_down = on_down,
		.channel = mk_channel_link, .settle = mk_adapter_settle, .lost = mk_adapter_lost,
		.moved = on_moved, .is_expected = mk_adapter_is_expected };

	if (has_copies)
		mk_adapter_copies_begin();
	/* An earlier process had them. */
	mk_workers_call(keep_all, NULL);
	return mk_node_start(&events, d);
}

static void stop(bool is_replaced)
{
	mk_node_stop(is_replaced);
	mk_workers_call(mk_adapter_post_end, NULL);
}

static bool is_at_rest(void) { return mk_far_is_at_rest() && mk_channels_are_at_rest(); }

static const struct mk_table *const tables[] = { &mk_node_id_table, &mk_ended_table, NULL };
static const struct mk_clustering part = { .tables = tables, .open = open_node, .start = start,
	.await = mk_node_await, .was_handed_on = mk_adapter_was_handed_on,
	.leave = mk_node_leave, .stop = stop, .renew = mk_node_renew,
	.is_at_rest = is_at_rest, .lend = mk_node_lend, .inherit = mk_node_inherit };

__attribute__((constructor)) static void offer(void)
{
	mk_clustering = &part;
	mk_commands_add(mk_node_commands);
	mk_commands_add(mk_adapter_commands);
}
