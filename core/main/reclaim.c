/*
 * main/reclaim.c - see reclaim.h
 *
 * A worker that has measured a shortage asks all workers to free what they can. They do that in a timer,
 * because timers stand still during an upgrade and a pause. Only work leads to measurements, so an idle
 * server does none of this.
 *
 * In a cluster, a burst of logins has megabytes of stanzas and frames in flight. When it has ended, the
 * workers free their spare buffers, and the allocator gives the pages back.
 */
#include "main/reclaim.h"

#include "base/memory.h"
#include "base/metric.h"
#include "cache/cache.h"
#include "ctl/cmd.h"
#include "main/inside.h"
#include "net/out.h"
#include "net/stalled.h"
#include "session/parcel.h"
#include "tls/record.h"
#include "base/ban.h"

#define WORKERS_MAX   256
#define ROUND_USEC    500000
#define CGROUP_USEC   100000
#define NO_LIMIT_USEC 5000000          /* between readings of a cgroup that may yet get a limit */
#define CALM_USEC     (INT64_C(600) * 1000000)     /* without a shortage, until the next one is logged */
#define TRIM_USEC     1000000
#define IN_VAIN_USEC  5000000          /* after a trim that freed little        */
#define TRIM_REST     20               /* times as long as the last trim took   */
#define BURST_END_MS  1000             /* without a login                       */
#define BURST_LOGINS  16               /* on a worker, at least                 */
#define BURST_SHARE   8                /* and one for so many of its sessions   */

static struct request {
	struct mk_msg msg;
	struct mk_wtimer timer;
	_Atomic bool is_pending;
} requests[WORKERS_MAX];
static _Atomic mk_usec next_round, next_warning, next_trim, next_cgroup;
static uint32_t metric_resets;

/* True for one caller when the time has come, which then moves to `later`. */
static bool take_turn(_Atomic mk_usec *next, mk_usec later)
{
	mk_usec due = *next;

	return mk_self->now >= due && atomic_compare_exchange_strong(next, &due, later);
}

/* Freed memory counts as used until the allocator gives it back. That locks each of its arenas in turn. */
static void give_back(struct mk_job *, void *)
{
	mk_memory_trim(0);
}

static void trim(struct mk_job *j, void *thread_data)
{
	int64_t before = mk_memory_measure();
	mk_usec began = mk_now_usec(), rest;

	give_back(j, thread_data);
	rest = before - mk_memory_measure() > mk_memory_limit() / 100 ? TRIM_USEC : IN_VAIN_USEC;
	next_trim = began + rest + TRIM_REST * (mk_now_usec() - began);
}

static void read_cgroup(struct mk_job *, void *)
{
	mk_memory_read_cgroup();
	mk_memory_measure();
	next_cgroup = mk_now_usec() + (mk_memory_limit_is_from_cgroup() ? CGROUP_USEC : NO_LIMIT_USEC);
}

static void free_job(struct mk_job *j) { mk_free(j); }

static void submit(void (*run)(struct mk_job *j, void *thread_data))
{
	struct mk_job *j = mk_alloc(sizeof *j);

	*j = (struct mk_job){ .run = run, .done = free_job };
	mk_pool_submit(mk_cmd_pool, j);
}

/* run has to set *next again. */
static void submit_if_due(_Atomic mk_usec *next, void (*run)(struct mk_job *j, void *thread_data))
{
	if (mk_app.serves && take_turn(next, INT64_MAX))
		submit(run);
}

static void reclaim(struct mk_wtimer *t)
{
	mk_caches_shrink();
	if (mk_memory_output_must_shrink())
		mk_metric_bump(metric_resets, mk_stalled_reset_largest());
	submit_if_due(&next_trim, trim);
	MK_CONTAINER(t, struct request, timer)->is_pending = false;
}

static void on_request(struct mk_msg *m)
{
	mk_wtimer_start(&MK_CONTAINER(m, struct request, msg)->timer, 0, reclaim);
}

static void on_measured(void)
{
	submit_if_due(&next_cgroup, read_cgroup);
	if (!mk_memory_is_short() || !mk_app.serves || !take_turn(&next_round, mk_self->now + ROUND_USEC))
		return;
	if (mk_self->now >= atomic_exchange(&next_warning, mk_self->now + CALM_USEC))
		mk_log(NULL, MK_WARN, "memory is short; 'meerkatctl memory' shows what uses it",
			"used=%lld limit=%lld", (long long)mk_memory_measure(), (long long)mk_memory_limit());
	mk_assert(mk_worker_count <= WORKERS_MAX);
	for (unsigned k = 0; k < mk_worker_count; k++)
		if (!atomic_exchange(&requests[k].is_pending, true)) {
			requests[k].msg.fn = on_request;
			mk_worker_post(mk_worker(k), &requests[k].msg);
		}
}

static _Thread_local struct { struct mk_wtimer timer; mk_usec last; uint32_t logins; } burst;
static _Atomic unsigned workers_in_burst;

static void on_burst_end(struct mk_wtimer *)
{
	burst.logins = 0;
	mk_records_rest();
	mk_out_free_spares();
	mk_parcels_thread_end();
	mk_arena_thread_end();
	if (--workers_in_burst == 0 && mk_app.serves)
		submit(give_back);
}

void mk_reclaim_count_login(void)
{
	if (mk_self == NULL)
		return;
	if (!mk_wtimer_is_running(&burst.timer)) {
		if (mk_self->now - burst.last > BURST_END_MS * INT64_C(1000))
			burst.logins = 0;
		burst.last = mk_self->now;
		if (++burst.logins < BURST_LOGINS || burst.logins < mk_sessions_count(mk_self) / BURST_SHARE)
			return;
		workers_in_burst++;
	}
	mk_wtimer_start(&burst.timer, BURST_END_MS, on_burst_end);
}

void mk_reclaim_start(void)
{
	metric_resets = mk_metric_id("meerkat_memory_resets_total",
		"Connections that were reset because they did not read while memory was short.",
		MK_COUNTER, "");
	mk_memory_measured = on_measured;
}
