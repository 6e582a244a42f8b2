/*
 * adapter/spool_review.c - runs the reviews of the spool's files, one at a time (spool.h)
 *
 * A timer of worker 0 submits them. So none begins while the node is paused, or hands over in an upgrade.
 */
#include "cluster/adapter/spool.h"

#include <poll.h>

#include "cluster/adapter/replicas.h"
#include "cluster/node/id.h"
#include "cluster/node/lease_row.h"
#include "main/inside.h"
#include "main/rejoin.h"
#include "store/store.h"
#include "base/ban.h"

#define PERIOD_MS 1000
#define FIRST_WAIT_USEC 5000000

static struct {
	struct mk_wtimer timer;
	struct mk_job job;
	bool is_upgrade, is_busy;
	_Atomic bool has_stopped;
} here;

static void review(struct mk_job *, void *st)
{
	if (!here.has_stopped)
		mk_saved_replicas_review(st);
	if (!here.has_stopped && mk_kept_records_need_review())
		mk_kept_records_review(st);
	mk_store_job_end(st);
}

static void end_review(struct mk_job *)
{
	here.is_busy = false;
}

static void on_timer(struct mk_wtimer *t)
{
	static const struct mk_table *const tables[] = { &mk_node_id_table, NULL };

	if (here.has_stopped)
		return;
	mk_wtimer_start(t, PERIOD_MS, on_timer);
	/* A review needs the database, and a job that waits for it would delay a stop. */
	if (here.is_busy || mk_lease_row_has_failed() ||
		!(mk_saved_replicas_need_review() || mk_kept_records_need_review()))
		return;
	here.is_busy = true;
	here.job = (struct mk_job){ .run = review, .done = end_review };
	mk_pool_submit(mk_store_pool(tables), &here.job);
}

static void start_timer(struct mk_worker *w, void *)
{
	if (w->index == 0)
		mk_wtimer_start(&here.timer, PERIOD_MS, on_timer);
}

static void save_before_end(void)
{
	mk_saved_replicas_save_all();
	mk_kept_records_sync();
	mk_spool_wait();
}

int mk_spool_review_open(const struct mk_config *c, struct mk_diag *d)
{
	here.is_upgrade = mk_takeover_is_due();
	mk_saved_replicas_open(c->data_dir);
	mk_kept_records_open(c->journal_max);
	return mk_spool_open(c->data_dir, d);
}

void mk_spool_review_start(void)
{
	mk_saved_replicas_load();
	mk_kept_records_load();
	mk_rejoin_before_end(save_before_end);
	if (here.is_upgrade)
		mk_workers_call(start_timer, NULL);
}

void mk_spool_review_first(void)
{
	struct mk_store *st = mk_store_new();
	mk_usec until = mk_now_usec() + FIRST_WAIT_USEC;

	/* The main thread has to act on signals, and on the request to restart. */
	mk_store_ignore_pause(st);
	review(NULL, st);
	mk_store_free(&st);
	while (mk_message_failover_is_routing() && mk_now_usec() < until)
		poll(NULL, 0, 1);
	mk_workers_call(start_timer, NULL);
}

void mk_spool_review_stop(void)
{
	here.has_stopped = true;
	mk_kept_records_sync();
	mk_spool_wait();
}
