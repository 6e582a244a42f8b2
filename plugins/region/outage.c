/*
 * outage.c - decides when plugins correct presence, and raises the event of meerkat/reconcile.h for that
 *
 * A short cut needs no correction, because the queue keeps presence through it. After a longer one, a restart
 * or the loss of a node, one queue sends BATCH_MISSED and the other BATCH_RECONCILE. Both wait behind their
 * backlogs, so the probes that follow are answered at once.
 */
#include "transit.h"

#include <stdatomic.h>

#include <meerkat/reconcile.h>

#include "conf.h"
#include "members.h"

#define RECONCILE "reconcile"
/* Clients of a lost node that are back by then are not shown as unavailable. */
enum { NODES_CHANGED_MS = 5000 };

static _Atomic uint8_t levels[REGION_MAX + 1];         /* enum mk_region_outage */
static _Atomic int64_t healed_ms[REGION_MAX + 1];
/* Worker 0. */
static mk_usec unreachable_since[REGION_MAX + 1], report_at;

struct mk_region_link queue_link(const struct mk_jid *region)
{
	int64_t r = REGION_NONE;

	(void)mk_parse_int(mk_jid_local(region), 1, REGION_MAX, &r);
	return (struct mk_region_link){ atomic_load(&levels[r]), atomic_load(&healed_ms[r]) };
}

static enum mk_region_outage level_now(region_id r, mk_usec now)
{
	int64_t ms;

	if (region_is_reachable(r))
		unreachable_since[r] = 0;
	else if (unreachable_since[r] == 0)
		unreachable_since[r] = now;
	ms = (now - unreachable_since[r]) / 1000;
	if (unreachable_since[r] == 0 || ms < region_conf()->presence_grace)
		return MK_OUTAGE_NONE;
	return ms < region_conf()->room_grace ? MK_OUTAGE_PRESENCE : MK_OUTAGE_ROOMS;
}

void outage_tick(void)
{
	mk_usec now = mk_now_usec();
	bool must_report = report_at != 0 && now >= report_at;

	if (must_report)
		report_at = 0;
	for (region_id r = 1; r <= REGION_MAX; r++) {
		if (r == region_self() || !(region_members() >> r & 1))
			continue;
		enum mk_region_outage level = level_now(r, now), before = atomic_exchange(&levels[r], level);

		if (level > before)
			mk_reconcile_raise(MK_RECONCILE_REGION_LOST, mk_wall_ms());
		if (level < before || must_report)
			peer_report_missed(r);
	}
}

void outage_nodes_changed(void) { report_at = mk_now_usec() + NODES_CHANGED_MS * INT64_C(1000); }

void outage_reconcile(region_id r)
{
	mk_cluster_tell(region_inst, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = 1, .name = RECONCILE, .node = MK_CLUSTER_ALL,
		.bytes = { (const char *)&r, sizeof r } });
}

static void on_reconcile(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct reader bytes = reader_of(m->bytes);
	region_id r = get_u8(&bytes);
	int64_t now_ms = mk_wall_ms();

	if (r != REGION_NONE && r <= REGION_MAX) {
		/* outage_tick may not have noticed yet. */
		if (region_is_reachable(r))
			atomic_store(&levels[r], MK_OUTAGE_NONE);
		atomic_store(&healed_ms[r], now_ms);
		mk_reconcile_raise(MK_RECONCILE_REGION_BACK, now_ms);
	}
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

int outage_start(struct mk_inst *i) { return mk_cluster_handle(i, RECONCILE, 1, on_reconcile); }
