/*
 * replica/set.c - the registered sets, and the service's start, end and metrics
 */
#include "cluster/replica/internal.h"

#include "base/metric.h"
#include "plugin/dispatch.h"
#include "base/ban.h"

#define START_POLL_MS 50

struct mk_replica_metrics mk_replica_metrics;

static _Atomic(struct mk_replica_set *) sets;
static struct { struct mk_msg msg; struct mk_wtimer timer; _Atomic bool is_posted; } announcement;
static _Thread_local bool has_ended;

struct mk_replica_set *mk_replica_sets(void) { return atomic_load(&sets); }

bool mk_replica_set_is_running(const struct mk_replica_set *set)
{
	return atomic_load(&set->is_active) &&
	       (set->inst == NULL || atomic_load(&set->inst->state) == MK_INST_RUNNING);
}

static uint64_t id_of(const struct mk_inst *i, const struct mk_replica_ops *ops)
{
	struct mk_buf b = { 0 };
	uint64_t id;

	mk_buf_printf(&b, "%s/%s/%s/%u", i != NULL ? i->module->plugin->name : "",
		i != NULL ? i->type->name : "", ops->name, ops->version);
	id = mk_node_hash((struct mk_str){ b.p, b.n });
	mk_buf_free(&b);
	return id;
}

/* Only the main thread adds sets. */
static struct mk_replica_set *find_or_add(uint64_t id)
{
	struct mk_replica_set *set = mk_replica_sets();

	while (set != NULL && set->id != id)
		set = set->next;
	if (set == NULL) {
		set = mk_alloc(sizeof *set);
		set->id = id;
		set->next = mk_replica_sets();
		atomic_store(&sets, set);
	}
	return set;
}

/* An instance refuses replicas until it runs, so the peers are asked for them only then. Worker 0. */
static void announce(struct mk_wtimer *t)
{
	for (const struct mk_replica_set *set = mk_replica_sets(); set != NULL; set = set->next) {
		if (atomic_load(&set->is_active) && !mk_replica_set_is_running(set)) {
			mk_wtimer_start(t, START_POLL_MS, announce);
			return;
		}
	}
	mk_replica_request_resend();
}

static void announce_soon(struct mk_msg *)
{
	atomic_store(&announcement.is_posted, false);
	if (!has_ended)
		mk_wtimer_start(&announcement.timer, START_POLL_MS, announce);
}

int mk_replicas_register(struct mk_inst *i, const struct mk_replica_ops *ops, struct mk_replica_set **out)
{
	struct mk_replica_set *set = find_or_add(id_of(i, ops));

	if (atomic_load(&set->is_active))
		return mk_registration_refuse(i, -MK_EEXIST, "mk_replica_register",
			"the plugin has other replicas of this name");
	set->inst = i;
	set->ops = ops;
	atomic_store(&set->is_active, true);
	if (mk_node_is_running() && !atomic_exchange(&announcement.is_posted, true)) {
		announcement.msg.fn = announce_soon;
		mk_worker_post(mk_worker(0), &announcement.msg);
	}
	*out = set;
	return 0;
}

struct mk_replica_set *mk_replicas_register_core(const struct mk_replica_ops *ops, uint32_t gauge,
	void (*failed_over)(int peer))
{
	struct mk_replica_set *set = find_or_add(id_of(NULL, ops));

	set->ops = ops;
	set->gauge = gauge;
	set->failed_over = failed_over;
	atomic_store(&set->is_active, true);
	return set;
}

/* Runs on each worker. */
static void instance_stops(struct mk_inst *i)
{
	for (struct mk_replica_set *set = mk_replica_sets(); set != NULL; set = set->next) {
		if (set->inst != i)
			continue;
		atomic_store(&set->is_active, false);
		mk_backup_discard_set(set);
	}
}

static void update_lag(void *)
{
	mk_metric_set(mk_replica_metrics.lag, mk_confirm_lag());
}

void mk_replicas_init(void)
{
	mk_replica_metrics = (struct mk_replica_metrics){
		.stored = mk_metric_id("meerkat_cluster_replicas",
			"Replicas that this node keeps for other nodes.", MK_GAUGE, NULL),
		.unreplicated = mk_metric_id("meerkat_cluster_unreplicated_items",
			"Messages, sessions, rooms and other items of this node that have no replica.",
			MK_GAUGE, NULL),
		.lag = mk_metric_id("meerkat_cluster_replication_lag_seconds",
			"Age of the oldest change that a backup node has not confirmed.", MK_GAUGE, NULL),
		.refused = mk_metric_id("meerkat_cluster_replicas_refused_total",
			"Changes of replicas that were ignored, because their plugin does not run on this "
			"node or has another version.", MK_COUNTER, NULL),
	};
	mk_confirm_init();
	mk_backup_init();
	mk_metric_on_read(update_lag, NULL);
	mk_inst_ends(MK_ENDS_REPLICAS, instance_stops);
}

void mk_replicas_worker_end(void)
{
	has_ended = true;
	if (mk_self->index == 0)
		mk_wtimer_stop(&announcement.timer);
	mk_replica_protocol_end();
	mk_primary_worker_end();
	mk_confirm_worker_end();
	mk_backup_worker_end();
}
