/*
 * adapter/session_failover.c - restores the sessions of a lost node from their replicas (session_replicas.c)
 *
 * The control thread takes ownership of the accounts just before it declares their node lost, so no login
 * elsewhere can be first. Each account's worker then restores the sessions, which wait for their clients.
 *
 * The account is held for GATHER_MS. Meanwhile the messages that the lost node had not queued yet arrive from
 * the journal's replay and from the other nodes' channels. They are sorted by id before they are delivered.
 */
#include "cluster/adapter/replicas.h"

#include <pthread.h>

#include "base/log.h"
#include "base/map.h"
#include "base/metric.h"
#include "session/session.h"
#include "base/ban.h"

#define GATHER_MS 500

struct account {
	struct mk_map_node node;       /* in pending; its hash is the fingerprint */
	struct mk_msg msg;
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	struct mk_jid *jid;
	struct mk_entity *entity;      /* held while its messages are gathered  */
};

static struct mk_replica_set *set;
/* Accounts that are taken over, but not restored yet. */
static struct { pthread_mutex_t lock; struct mk_map map; _Atomic uint32_t count; } pending = {
	.lock = PTHREAD_MUTEX_INITIALIZER };

static bool has_same_hash(const struct mk_map_node *n, const void *key, size_t size)
{
	(void)n, (void)key, (void)size;
	return true;
}

bool mk_session_failover_is_pending(uint64_t account)
{
	bool is_found;

	if (MK_LIKELY(atomic_load(&pending.count) == 0))
		return false;
	pthread_mutex_lock(&pending.lock);
	is_found = mk_map_find(&pending.map, account, NULL, 0) != NULL;
	pthread_mutex_unlock(&pending.lock);
	return is_found;
}

static void set_pending(struct account *a, bool is_pending)
{
	pthread_mutex_lock(&pending.lock);
	if (is_pending)
		mk_map_insert(&pending.map, &a->node, mk_node_fingerprint(a->jid));
	else
		mk_map_remove(&pending.map, &a->node);
	atomic_store(&pending.count, pending.map.count);
	pthread_mutex_unlock(&pending.lock);
}

static void end_gathering(struct mk_adapter_later *l)
{
	struct account *a = MK_CONTAINER(l, struct account, later);
	struct mk_entity *e = a->entity;

	mk_list_remove(&l->node);
	mk_wtimer_stop(&a->timer);
	mk_jid_unref(&a->jid);
	mk_free(a);
	mk_entity_sort(e);
	mk_entity_release(e);
}

static void on_gathered(struct mk_wtimer *t)
{
	end_gathering(&MK_CONTAINER(t, struct account, timer)->later);
}

static void restore(struct mk_msg *m)
{
	struct account *a = MK_CONTAINER(m, struct account, msg);
	struct mk_replica_item item;

	a->entity = mk_entity_get(a->jid);
	mk_entity_hold(a->entity);
	if (mk_replicas_take(set, a->jid, MK_STR_NONE, &item))
		mk_session_replicas_restore(a->entity, item.bytes);
	set_pending(a, false);
	mk_adapter_later(&a->later, end_gathering);
	mk_wtimer_start(&a->timer, GATHER_MS, on_gathered);
}

struct loss { int peer; size_t accounts; };

static void adopt(void *loss, const struct mk_jid *about, struct mk_buf *bytes)
{
	struct loss *l = loss;
	struct account *a;
	bool is_open;

	(void)bytes;
	if (about == NULL || mk_node_look_for(mk_node_fingerprint(about), &is_open) != l->peer || !is_open ||
	    mk_node_successor_of(about) != MK_NODE_HERE)
		return;
	l->accounts++;
	a = mk_alloc(sizeof *a);
	a->jid = mk_jid_ref(about);
	a->msg.fn = restore;
	set_pending(a, true);
	mk_node_adopt(mk_node_fingerprint(about));
	mk_worker_post(mk_home_of(about), &a->msg);
}

void mk_session_failover_begin(int peer)
{
	struct loss l = { .peer = peer };

	mk_replicas_each(set, peer, adopt, &l);
	if (l.accounts > 0)
		mk_log(NULL, MK_NOTICE, "failover: sessions of a lost node wait here for their clients",
			"accounts=%zu", l.accounts);
}

/* A replica that is still there was not adopted: its account has another home, or its node left on purpose
 * and has ended its sessions. */
static void take_over(struct mk_inst *i, const struct mk_replica_item *item) { (void)i, (void)item; }

struct mk_replica_set *mk_session_failover_init(struct mk_replica_ops *ops)
{
	ops->take_over = take_over;
	mk_map_init(&pending.map, has_same_hash);
	set = mk_replicas_register_core(ops, mk_metric_id("meerkat_cluster_session_copies",
		"Accounts of other nodes whose sessions have a replica here.", MK_GAUGE, NULL), NULL);
	return set;
}
