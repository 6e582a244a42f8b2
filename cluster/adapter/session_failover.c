/*
 * adapter/session_failover.c - restores the sessions of a lost node from their replicas (session_replicas.c)
 *
 * The control thread takes ownership of the accounts just before it declares their node lost, so no login
 * elsewhere can be first. Each account's worker then restores the sessions, which wait for their clients.
 *
 * Messages that the lost node had not queued yet arrive from the replay of its journal and from the other
 * nodes' channels, in any order. So the accounts are held until all nodes report that they have finished
 * their failover, and a little longer. Then what has arrived is sorted by id, and delivered.
 *
 * The other accounts of the lost node can't log in for as long. Offline storage sorts what comes for them,
 * and what they send next can't overtake the replay of what they have sent.
 */
#include "cluster/adapter/replicas.h"

#include <pthread.h>

#include "base/log.h"
#include "base/map.h"
#include "base/metric.h"
#include "route/nodes.h"
#include "session/session.h"
#include "base/ban.h"

#define IS_DONE "failover-is-done"      /* the question; its bytes are the lost node's name */
#define ASK_EVERY_MS 50
#define ASK_FOR_MS mk_nodes_timeout(3000)      /* a node may stall, or still reach the lost one */
#define IN_FLIGHT_MS mk_nodes_timeout(200)     /* for messages that take another way than the answer */

struct account {
	struct mk_map_node node;       /* in pending; its hash is the fingerprint */
	struct mk_msg msg;
	struct mk_list held;           /* in here.accounts                      */
	int peer;
	struct mk_jid *jid;
	struct mk_entity *entity;      /* held while its messages are gathered  */
};

static struct mk_replica_set *set;
/* Accounts that are taken over, but not restored yet. */
static struct { pthread_mutex_t lock; struct mk_map map; _Atomic uint32_t count; } pending = {
	.lock = PTHREAD_MUTEX_INITIALIZER };

/* Losses whose messages worker 0 is gathering, or is about to. */
static _Atomic uint32_t losses;

/* If a second node is lost meanwhile, the gathering goes on for that one. */
static _Thread_local struct {
	struct mk_list accounts;
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	int peer;
	uint32_t losses;               /* that end with this gathering          */
	mk_usec until;
	bool is_gathering, is_asking;
} here;

static bool has_same_hash(const struct mk_map_node *, const void *, size_t)
{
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

bool mk_session_failover_is_gathering(void) { return atomic_load(&losses) != 0; }

bool mk_session_failover_awaits_replay(const struct mk_jid *entity)
{
	return MK_UNLIKELY(mk_session_failover_is_gathering()) && mk_node_was_at(entity, MK_CLUSTER_ALL);
}

bool mk_session_failover_delays_login(const struct mk_jid *account)
{
	return mk_session_failover_awaits_replay(account) && !mk_adapter_is_open_anywhere(account);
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
	struct mk_list *n;

	mk_list_remove(&l->node);
	mk_wtimer_stop(&here.timer);
	here.is_gathering = false;
	atomic_fetch_sub(&losses, here.losses);
	here.losses = 0;
	while ((n = mk_list_pop(&here.accounts)) != NULL) {
		struct account *a = MK_CONTAINER(n, struct account, held);

		mk_entity_sort(a->entity);
		mk_entity_release(a->entity);
		mk_jid_unref(&a->jid);
		mk_free(a);
	}
}

static void on_gathered(struct mk_wtimer *)
{
	end_gathering(&here.later);
}

static void on_question(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	int peer = mk_node_named(m->bytes);

	if (q != NULL)
		mk_cluster_answer(&q, peer < 0 || mk_message_failover_is_done(peer) ? 0 : -MK_EAGAIN,
			MK_STR_NONE);
}

static void ask(struct mk_wtimer *t);

static void on_answers(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *)
{
	bool is_done = true;

	here.is_asking = false;
	if (!here.is_gathering)
		return;
	for (size_t k = 0; k < n; k++)
		is_done &= replies[k].err != -MK_EAGAIN;
	if (is_done || mk_self->now >= here.until)
		mk_wtimer_start(&here.timer, IN_FLIGHT_MS, on_gathered);
	else
		mk_wtimer_start(&here.timer, ASK_EVERY_MS, ask);
}

static void ask(struct mk_wtimer *)
{
	char name[MK_CLUSTER_NAME];

	if (here.is_asking)
		return;
	here.is_asking = true;
	mk_node_name(here.peer, name);
	mk_cluster_ask(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = IS_DONE, .node = MK_CLUSTER_ALL, .bytes = mk_strz(name) }, ASK_FOR_MS, on_answers,
		NULL);
}

static void gather(int peer)
{
	if (!here.is_gathering) {
		mk_list_init(&here.accounts);
		mk_adapter_later(&here.later, end_gathering);
		here.is_gathering = true;
	}
	here.peer = peer;
	here.until = mk_self->now + ASK_FOR_MS * INT64_C(1000);
	mk_wtimer_start(&here.timer, ASK_EVERY_MS, ask);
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
	gather(a->peer);
	mk_list_push(&here.accounts, &a->held);
}

struct notice { struct mk_msg msg; int peer; };

static void gather_for_logins(struct mk_msg *m)
{
	struct notice *n = MK_CONTAINER(m, struct notice, msg);

	here.losses++;
	gather(n->peer);
	mk_free(n);
}

struct loss { int peer; size_t accounts; };

static void adopt(void *loss, const struct mk_jid *about, struct mk_buf *)
{
	struct loss *l = loss;
	struct account *a;
	bool is_open;

	if (about == NULL || mk_node_look_for(mk_node_fingerprint(about), &is_open) != l->peer || !is_open ||
	    mk_node_successor_of(about) != MK_NODE_HERE)
		return;
	l->accounts++;
	a = mk_alloc(sizeof *a);
	a->jid = mk_jid_ref(about);
	a->peer = l->peer;
	a->msg.fn = restore;
	set_pending(a, true);
	mk_node_adopt(mk_node_fingerprint(about));
	mk_worker_post(mk_home_of(about), &a->msg);
}

void mk_session_failover_begin(int peer)
{
	struct loss l = { .peer = peer };
	struct notice *n = mk_alloc(sizeof *n);

	*n = (struct notice){ .msg.fn = gather_for_logins, .peer = peer };
	atomic_fetch_add(&losses, 1);
	mk_worker_post(mk_worker(0), &n->msg);
	if (set != NULL)
		mk_replicas_each(set, peer, adopt, &l);
	if (l.accounts > 0)
		mk_log(NULL, MK_NOTICE, "failover: sessions of a lost node wait here for their clients",
			"accounts=%zu", l.accounts);
}

/* A replica that is still there was not adopted: its account has another home, or its node left on purpose
 * and has ended its sessions. */
static void take_over(struct mk_inst *, const struct mk_replica_item *) { }

struct mk_replica_set *mk_session_failover_init(struct mk_replica_ops *ops)
{
	mk_cluster_handle(NULL, IS_DONE, 1, on_question);
	if (ops == NULL)
		return NULL;
	ops->take_over = take_over;
	mk_map_init(&pending.map, has_same_hash);
	set = mk_replicas_register_core(ops, mk_metric_id("meerkat_cluster_session_copies",
		"Accounts of other nodes whose sessions have a replica here.", MK_GAUGE, NULL), NULL);
	return set;
}
