/*
 * replica/primary.c - a worker's items, and keeping a replica of each on the right node
 */
#include "cluster/replica/internal.h"

#include "base/metric.h"
#include "cluster/channel/channel.h"
#include "base/ban.h"

#define RETRY_MS 1000                  /* after a channel was full              */

struct mk_replica {
	struct mk_list node;           /* in here.checked or here.unchecked     */
	struct mk_list due;            /* in here.due, if write is due          */
	struct mk_replica_set *set;
	struct mk_jid *about;          /* or NULL                               */
	void *data;
	int backup;                    /* the peer that has a replica, or MK_NODE_NONE */
	uint32_t epoch;                /* here.epoch[backup] at the last put    */
	uint32_t key_n;
	bool is_batched;
	char key[];
};

static _Thread_local struct {
	struct mk_list checked, unchecked, due;
	struct mk_task task;
	struct mk_wtimer retry;
	struct mk_replica *writing;    /* inside write; NULL if that has ended it */
	int next_node;                 /* the backup of items without an address */
	uint32_t epoch[MK_NODES_MAX];  /* grows when the peer has lost its replicas */
	bool has_unowned;              /* an item's address had its home on another node */
	bool has_ended;
} here;

static void run_due(struct mk_task *t);

/* ---- choosing the backup node ---------------------------------------------------------- */

static bool can_back_up(int peer)
{
	return peer >= 0 && mk_replica_peer_is_up(peer);
}

/* The nodes form a ring by their names, so each is the backup of exactly one other. */
static int find_next_node(void)
{
	char own[MK_NODE_NAME_MAX + 1], name[MK_NODE_NAME_MAX + 1], best[MK_NODE_NAME_MAX + 1] = "";
	int found = MK_NODE_NONE;
	bool is_best_after = false;

	mk_node_name(MK_NODE_HERE, own);
	for (int peer = 0; peer < MK_NODES_MAX; peer++) {
		bool is_after;

		if (!can_back_up(peer))
			continue;
		mk_node_name(peer, name);
		is_after = strcmp(name, own) > 0;
		if (found < 0 || (is_after != is_best_after ? is_after : strcmp(name, best) < 0)) {
			found = peer;
			is_best_after = is_after;
			memcpy(best, name, sizeof best);
		}
	}
	return found;
}

static int backup_for(const struct mk_replica *r)
{
	int peer = r->about != NULL ? mk_node_successor_of(r->about) : here.next_node;

	here.has_unowned |= peer == MK_NODE_HERE;
	return !here.has_ended && can_back_up(peer) ? peer : MK_NODE_NONE;
}

static void init_worker(void)
{
	if (here.due.next != NULL)
		return;
	mk_list_init(&here.checked);
	mk_list_init(&here.unchecked);
	mk_list_init(&here.due);
	here.task.run = run_due;
	here.next_node = find_next_node();
}

/* ---- sending --------------------------------------------------------------------------- */

static void send_change(const struct mk_replica *r, enum mk_replica_op op, struct mk_str bytes)
{
	mk_replica_send(&(struct mk_replica_change){ .op = op, .peer = r->backup, .set = r->set,
		.about = r->about, .key = { r->key, r->key_n }, .bytes = bytes,
		.is_batched = r->is_batched });
}

int mk_replicas_backup(const struct mk_replica *r)
{
	return r->backup >= 0 && r->epoch == here.epoch[r->backup] ? r->backup : MK_NODE_NONE;
}

void mk_replicas_withdraw(struct mk_replica *r)
{
	if (r->backup < 0)
		return;
	send_change(r, MK_REPLICA_DROP, MK_STR_NONE);
	r->backup = MK_NODE_NONE;
	mk_metric_bump(mk_replica_metrics.unreplicated, 1);
}

static void retry(struct mk_wtimer *)
{
	mk_primary_recheck(MK_NODE_NONE);
}

/* If too much waits for the peer, the item goes without a replica until a retry finds room. */
static bool has_room(struct mk_replica *r, int peer)
{
	if (!mk_channel_is_full(peer))
		return true;
	mk_replicas_withdraw(r);
	if (!mk_wtimer_is_running(&here.retry))
		mk_wtimer_start(&here.retry, RETRY_MS, retry);
	return false;
}

void mk_replicas_put(struct mk_replica *r, struct mk_str bytes)
{
	int peer = backup_for(r);

	if (peer != r->backup)
		mk_replicas_withdraw(r);
	if (peer < 0 || !has_room(r, peer))
		return;
	if (r->backup < 0)
		mk_metric_bump(mk_replica_metrics.unreplicated, -1);
	r->backup = peer;
	r->epoch = here.epoch[peer];
	send_change(r, MK_REPLICA_PUT, bytes);
	mk_confirm_hold_ack(peer);
}

void mk_replicas_append(struct mk_replica *r, struct mk_str bytes)
{
	if (here.has_ended || mk_replicas_backup(r) < 0 || !has_room(r, r->backup))
		return;
	send_change(r, MK_REPLICA_APPEND, bytes);
	mk_confirm_hold_ack(r->backup);
}

/* ---- asking the owner to write ----------------------------------------------------------- */

void mk_replicas_changed(struct mk_replica *r)
{
	if (here.has_ended)
		return;
	if (!mk_list_linked(&r->due))
		mk_list_push(&here.due, &r->due);
	mk_worker_at_turn_end(&here.task);
}

void mk_replicas_flush(struct mk_replica *r)
{
	struct mk_replica *outer = here.writing;
	int peer;

	if (!mk_list_linked(&r->due))
		return;
	mk_list_remove(&r->due);
	peer = backup_for(r);
	if (peer != r->backup)
		mk_replicas_withdraw(r);
	if (peer < 0 || !has_room(r, peer))
		return;
	here.writing = r;
	r->set->ops->write(r->set->inst, r, r->data, mk_replicas_backup(r) < 0);
	/* The peer may still have an outdated replica, and write has not replaced it. */
	if (here.writing == r && mk_replicas_backup(r) < 0)
		mk_replicas_withdraw(r);
	here.writing = outer;
}

static void check_some(void)
{
	struct mk_list *n;

	for (int k = 0; k < MK_REPLICAS_PER_TURN && (n = mk_list_pop(&here.unchecked)) != NULL; k++) {
		struct mk_replica *r = MK_CONTAINER(n, struct mk_replica, node);

		mk_list_push(&here.checked, n);
		if (backup_for(r) != r->backup || mk_replicas_backup(r) != r->backup)
			mk_replicas_changed(r);
	}
	if (!mk_list_empty(&here.unchecked))
		mk_worker_at_turn_end(&here.task);
}

static void run_due(struct mk_task *)
{
	struct mk_list due, *n;

	check_some();
	/* An item that changes during its write is due in the next iteration. */
	mk_list_init(&due);
	mk_list_move(&due, &here.due);
	while ((n = mk_list_first(&due)) != NULL) {
		struct mk_replica *r = MK_CONTAINER(n, struct mk_replica, due);

		if (atomic_load(&r->set->is_active))
			mk_replicas_flush(r);
		else
			mk_list_remove(n);
	}
}

void mk_primary_recheck(int peer)
{
	init_worker();
	if (peer >= 0)
		here.epoch[peer]++;
	here.has_unowned = false;
	here.next_node = find_next_node();
	mk_list_move(&here.unchecked, &here.checked);
	mk_worker_at_turn_end(&here.task);
}

void mk_replicas_home_acquired(void)
{
	if (here.has_unowned && !here.has_ended)
		mk_primary_recheck(MK_NODE_NONE);
}

/* ---- life cycle -------------------------------------------------------------------------- */

struct mk_replica *mk_replicas_open(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key,
	void *data)
{
	struct mk_replica *r = mk_alloc(sizeof *r + key.n);

	init_worker();
	r->set = set;
	r->about = about != NULL ? mk_jid_to_bare(about) : NULL;
	r->data = data;
	r->backup = MK_NODE_NONE;
	r->key_n = (uint32_t)key.n;
	if (key.n != 0)
		memcpy(r->key, key.p, key.n);
	mk_list_push(&here.checked, &r->node);
	mk_metric_bump(mk_replica_metrics.unreplicated, 1);
	mk_replicas_changed(r);
	return r;
}

void mk_replicas_set_batched(struct mk_replica *r) { r->is_batched = true; }

void mk_replicas_release(struct mk_replica *r)
{
	if (r->backup < 0)
		mk_metric_bump(mk_replica_metrics.unreplicated, -1);
	if (here.writing == r)
		here.writing = NULL;
	mk_list_remove(&r->node);
	mk_list_remove(&r->due);
	mk_jid_unref(&r->about);
	mk_free(r);
}

void mk_replicas_drop(struct mk_replica *r)
{
	mk_replicas_withdraw(r);
	mk_replicas_release(r);
}

void mk_primary_worker_end(void)
{
	here.has_ended = true;
	mk_list_remove(&here.task.node);
	mk_wtimer_stop(&here.retry);
}
