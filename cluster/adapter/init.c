/*
 * adapter/init.c - fills struct mk_cluster_ops, and starts and stops the cluster
 */
#include "cluster/adapter/adapter.h"

#include <poll.h>

#include "account/account.h"
#include "cluster/adapter/counts.h"
#include "cluster/adapter/drain.h"
#include "cluster/adapter/handover.h"
#include "cluster/adapter/isolation.h"
#include "cluster/adapter/reconcile.h"
#include "cluster/adapter/replicas.h"
#include "cluster/adapter/shortage.h"
#include "cluster/adapter/spool.h"
#include "cluster/admin/admin.h"
#include "cluster/channel/batching.h"
#include "cluster/channel/channel.h"
#include "cluster/node/certificates.h"
#include "cluster/node/exchange.h"
#include "cluster/node/health.h"
#include "cluster/node/heartbeat.h"
#include "cluster/node/id.h"
#include "cluster/node/inner.h"
#include "cluster/node/promise.h"
#include "cluster/node/tunnels.h"
#include "cluster/proxy/proxy.h"
#include "ctl/cmd.h"
#include "route/nodes.h"
#include "session/session.h"
#include "tls/record.h"
#include "base/ban.h"

#define DIRECTORY_WAIT_USEC mk_nodes_timeout(5000000)

static bool is_tls_compact;

static void on_up(int peer, const char *, uint64_t)
{
	mk_adapter_set_up(peer, true);
	mk_replicas_peer_up(peer);
	mk_message_failover_peer_up(peer);
}

/* Only now is the peer's protocol version known, which decides whether it can be a backup node. */
static void on_channel(int peer, unsigned worker, bool is_ours, int fd, void *tls,
	const struct mk_record *secrets)
{
	/* Without the secrets, the link stays with GnuTLS. */
	mk_channel_link(peer, worker, is_ours, fd, tls, is_tls_compact ? secrets : &(struct mk_record){ 0 });
	if (is_ours && worker == 0)
		mk_replicas_rebalance();
}

static void on_going_down(int peer, bool is_on_purpose)
{
	mk_channel_going_down(peer);
	mk_isolation_peer_goes(peer, is_on_purpose);
	if (!is_on_purpose)
		mk_session_failover_begin(peer);
}

static void on_moved(void)
{
	mk_handover_owners_changed();
	mk_adapter_moved();
	mk_replicas_rebalance();
}

static void on_down(int peer)
{
	mk_handover_peer_down(peer);
	mk_adapter_peer_lost(peer);
	mk_adapter_set_up(peer, false);
	mk_saved_replicas_peer_down(peer);
	mk_message_failover_peer_down(peer);
	mk_replicas_peer_down(peer);
}

static bool is_open;                   /* false if the node was refused at its start */

static int mk_adapter_open(const struct mk_config *c, struct mk_diag *d)
{
	int r = mk_node_open(c, d);

	if (r < 0 || (r = mk_spool_review_open(c, d)) < 0)
		return r;
	mk_nodes_set_patience(c->cluster.patience);
	mk_adapter_forward_init();
	mk_adapter_claims_init();
	mk_flush_init(mk_adapter_works_for_others);
	mk_barrier_init();
	mk_locks_init();
	mk_isolation_set_limit(c->cluster.max_isolation);
	mk_healing_begin(&c->cluster);
	mk_adapter_move_begin();
	mk_adapter_settle_begin();
	mk_shortage_begin();
	mk_exchange_start(c);
	is_open = true;
	is_tls_compact = c->tls_compact;
	mk_adapter_drain_begin(c->cluster.public_address);
	mk_bad_disk_init();
	/* With session_copies, delivery waits for the replicas. */
	mk_batching_init(!c->cluster.session_copies);
	mk_replicas_init();
	mk_message_replicas_init(c->cluster.copies, c->cluster.session_copies);
	mk_session_replicas_init(c->cluster.session_copies);
	return 0;
}

static bool inherit(struct mk_entity *e, void *)
{
	mk_node_inherit_account(mk_node_fingerprint(e->jid));
	return true;
}

static void inherit_all(struct mk_worker *w, void *arg) { mk_entities_each(w, inherit, arg); }

static int mk_adapter_start(struct mk_diag *d)
{
	static const struct mk_node_events events = { .peer_up = on_up, .peer_going_down = on_going_down,
		.peer_down = on_down, .peer_heard = mk_saved_replicas_peer_heard, .redial = mk_channel_redial,
		.probe = mk_channel_probe, .channel = on_channel, .settle = mk_adapter_settle,
		.lost = mk_adapter_lost, .moved = on_moved, .is_expected = mk_adapter_is_expected };

	/* After an upgrade, this process owns the entities that it has unpacked. */
	mk_workers_call(inherit_all, NULL);
	mk_counts_start();
	mk_workers_call(mk_isolation_start, NULL);
	mk_workers_call(mk_bad_disk_start, NULL);
	mk_spool_review_start();
	return mk_node_start(&events, d);
}

/* Routing begins with the replay, even an empty one. Without the directory, every account seems offline. */
static void prepare_replay(void)
{
	mk_usec until = mk_now_usec() + DIRECTORY_WAIT_USEC;

	while (mk_node_check_directory() == -MK_EAGAIN && mk_now_usec() < until)
		poll(NULL, 0, 5);
	mk_spool_review_first();
	mk_replayed_load();
}

static void leave(void)
{
	mk_saved_replicas_save_unanswered();
	if (is_open)
		mk_handover_all();
	mk_node_leave();
}

static int mk_adapter_renew(const struct mk_config *c, struct mk_diag *d)
{
	int r = mk_node_renew(c, d);

	if (r == 0)
		mk_isolation_set_limit(c->cluster.max_isolation);
	return r;
}

static void mk_adapter_stop(bool is_replaced)
{
	mk_exchange_stop();
	mk_heartbeat_stop(is_replaced);
	if (is_open) {
		mk_workers_call(mk_isolation_stop, NULL);
		mk_workers_call(mk_bad_disk_stop, NULL);
		mk_workers_call(mk_counts_stop, NULL);
	}
	mk_node_stop(is_replaced);
	mk_handover_cancel();
	mk_spool_review_stop();
	if (is_open)
		mk_workers_call(mk_adapter_forward_stop, NULL);
}

static void mk_adapter_worker_fini(void)
{
	mk_flush_worker_fini();
	mk_locks_worker_fini();
	/* Their answers, and what ran after mk_adapter_stop, may have queued frames or other work. */
	if (is_open)
		mk_adapter_forward_stop(mk_self, NULL);
	mk_proxies_worker_fini();
	mk_withheld_worker_fini();
}

static bool mk_adapter_is_at_rest(void)
{
	mk_handover_cancel();
	mk_replicas_pause();
	return !mk_withheld_flush_all() && mk_proxies_are_at_rest() && mk_channels_are_at_rest() &&
	       !mk_replicas_are_failing_over();
}

static const struct mk_table *const tables[] = { &mk_node_id_table, &mk_ended_table, NULL };

static const struct mk_cluster_ops ops = {
	.tables = tables,
	.open = mk_adapter_open,
	.start = mk_adapter_start,
	.node_await = mk_node_await,
	.renew = mk_adapter_renew,
	.channels_stop_batching = mk_channels_stop_batching,
	.node_leave = leave,
	.stop = mk_adapter_stop,
	.worker_fini = mk_adapter_worker_fini,
	.is_at_rest = mk_adapter_is_at_rest,
	.node_lend = mk_node_lend,
	.node_inherit = mk_node_inherit,
	.node_lend_lease = mk_node_lend_lease,
	.node_inherit_lease = mk_node_inherit_lease,
	.node_check_alone = mk_node_check_alone,
	.node_health = mk_node_health,
	.node_table_restored = mk_node_table_restored,
	.certificates_choose = mk_certificates_choose,
	.certificates_commit = mk_certificates_commit,
	.promises_start = mk_promises_start_early,
	.promises_stop = mk_promises_stop,
	.tunnels_open = mk_tunnels_open,
	.tunnels_listen = mk_tunnels_listen,
	.tunnels_dial = mk_tunnels_dial,
	.tunnels_close = mk_tunnels_close,
	.node_name = mk_node_name,
	.each_peer = mk_adapter_each_peer,
	.is_up = mk_adapter_is_up,
	.node_name_lost = mk_node_name_lost,
	.runs_shared_timers = mk_adapter_runs_shared_timers,
	.node_home_of = mk_node_home_of,
	.node_successor_of = mk_node_successor_of,
	.node_tenure_of = mk_node_tenure_of,
	.node_was_at = mk_node_was_at,
	.session_failover_awaits_replay = mk_session_failover_awaits_replay,
	.replay_order_hold = mk_replay_order_hold,
	.is_open_anywhere = mk_adapter_is_open_anywhere,
	.route_to_node = mk_adapter_route_to_node,
	.route_to_home = mk_adapter_route_to_home,
	.route_in_order = mk_adapter_route_in_order,
	.claim_changed = mk_adapter_claim_changed,
	.find_claim = mk_adapter_find_claim,
	.find_home = mk_adapter_find_home,
	.login_ended = mk_adapter_login_ended,
	.entity_kept = mk_adapter_entity_kept,
	.entity_held = mk_adapter_entity_held,
	.entity_ended = mk_adapter_entity_ended,
	.broadcast_account = mk_adapter_broadcast_account,
	.barrier_wait = mk_barrier_wait,
	.flush_nodes = mk_flush_nodes,
	.locks_take = mk_locks_take,
	.locks_release = mk_locks_release,
	.share_count = mk_adapter_share_count,
	.replicas_register = mk_replicas_register,
	.replicas_open = mk_replicas_open,
	.replicas_changed = mk_replicas_changed,
	.replicas_flush = mk_replicas_flush,
	.replicas_put = mk_replicas_put,
	.replicas_append = mk_replicas_append,
	.replicas_backup = mk_replicas_backup,
	.replicas_drop = mk_replicas_drop,
	.replicas_release = mk_replicas_release,
	.replicas_exists = mk_replicas_exists,
	.replicas_take = mk_replicas_take,
	.message_journaled = mk_adapter_message_journaled,
	.message_advanced = mk_adapter_message_advanced,
	.message_retired = mk_adapter_message_retired,
	.replayed_load = prepare_replay,
	.was_replayed = mk_replayed_has,
	.replayed_free = mk_replayed_free,
	.replicates_sessions = mk_adapter_replicates_sessions,
	.session_changed = mk_adapter_session_changed,
	.session_received = mk_adapter_session_received,
	.withheld_add = mk_withheld_add,
	.withheld_bytes = mk_withheld_bytes,
	.withheld_flush = mk_withheld_flush,
	.client_address = mk_adapter_client_address,
	.proxy_stream = mk_adapter_proxy_stream,
	.proxy_conn_close = mk_proxy_conn_close,
	.proxies_close_all = mk_proxies_close_all,
	.is_proxied = mk_is_proxied,
	.proxied_pack = mk_proxied_pack,
	.proxied_unpack = mk_proxied_unpack,
	.proxies_pack = mk_proxies_pack,
	.proxies_cancel_pack = mk_proxies_cancel_pack,
	.proxies_each_unpacked = mk_proxies_each_unpacked,
	.proxies_unpack = mk_proxies_unpack,
	.proxies_resume = mk_proxies_resume,
	.admin_start = mk_admin_start,
	.admin_stop = mk_admin_stop,
	.admin_is_remote = mk_admin_is_remote,
	.admin_run_remote = mk_admin_run_remote,
	.admin_broadcast = mk_admin_broadcast,
	.admin_plugins_changed = mk_admin_plugins_changed,
	.handover_await = mk_handover_await,
};

__attribute__((constructor)) static void register_ops(void)
{
	mk_cluster_linked = &ops;
	mk_commands_add(mk_node_commands);
	mk_commands_add(mk_adapter_commands);
}
