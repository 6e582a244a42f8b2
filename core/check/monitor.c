/*
 * check/monitor.c - runs the checks, also unattended, and keeps their last findings
 *
 * A run has a local pass, and may have a second one with probes. The findings of each are kept apart, so
 * that the frequent local runs do not hide what the last probes have found. While there are no results of
 * probes, a third pass checks the settings of the database servers alone.
 */
#include "check/monitor.h"

#include <pthread.h>
#include "base/memory.h"
#include "base/metric.h"
#include "check/checks.h"
#include "ctl/cmd.h"
#include "ctl/server.h"
#include "store/capacity.h"
#include "store/store.h"
#include "base/ban.h"

#define FRESH_USEC       (INT64_C(60) * 1000000)
#define PROBES_KEPT_USEC (MK_DAY_S * 1000000)  /* unless they run unattended */

enum pass { LOCAL, PROBES, DATABASES, PASSES };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t job_ended = PTHREAD_COND_INITIALIZER;
/* reloads: their number when the run began. */
static struct { struct mk_check *report; mk_usec since; unsigned reloads; } kept[PASSES];  /* under lock */
static bool is_stale, has_job;                                                 /* under lock */
static mk_usec last_started[PASSES];                                           /* main thread */
static _Atomic unsigned reloads;

/* Under the lock. */
static void each_kept(mk_finding_fn *fn, void *arg)
{
	for (int pass = 0; pass < PASSES; pass++) {
		const struct mk_finding *f = kept[pass].report != NULL ? kept[pass].report->first : NULL;
		/* A reload settles what the probes have said of the files. */
		bool is_reloaded = pass == PROBES && kept[pass].reloads != reloads;

		for (; f != NULL; f = f->next)
			if (!is_reloaded || !mk_streq(f->check, "config"))
				fn(arg, f);
	}
}

static void log_finding(const struct mk_finding *f)
{
	mk_log(NULL, MK_WARN, "a health check has found a problem", "check=%s subject=%s reason=%s advice=%s",
		f->check, f->subject, f->text, f->advice);
}

static void keep(enum pass pass, const struct mk_finding *first, unsigned reloads_before)
{
	struct mk_check *copy = mk_check_new();

	pthread_mutex_lock(&lock);
	for (const struct mk_finding *f = first; f != NULL; f = f->next) {
		const char *text = mk_finding_text(copy->arena, f);
		/* The start and each reload log the configuration's warnings. */
		bool is_logged = (pass == LOCAL && mk_streq(f->check, "config")) ||
			(kept[pass].report != NULL &&
			 mk_check_has(kept[pass].report, f->check, f->subject, text));

		mk_check_report(copy, f->status, f->check, f->subject, f->advice, "%s", text);
		if (f->status >= MK_CHECK_WARNING && !is_logged)
			log_finding(f);
	}
	mk_check_free(&kept[pass].report);
	kept[pass].report = copy;
	kept[pass].reloads = reloads_before;
	kept[pass].since = mk_now_usec();
	if (kept[PROBES].report != NULL)
		mk_check_free(&kept[DATABASES].report);
	if (mk_server->config()->check.probe_interval_ms == 0 &&
	    mk_now_usec() - kept[PROBES].since > PROBES_KEPT_USEC)
		mk_check_free(&kept[PROBES].report);
	pthread_mutex_unlock(&lock);
}

bool mk_monitor_run(const struct mk_domain *only, const char *peer, bool probes, struct mk_store *st,
	mk_finding_fn *fn, void *arg)
{
	struct mk_check *c = mk_check_new_run();
	bool is_whole = only == NULL || mk_domain_count() == 1, is_done;
	unsigned reloads_before = reloads;

	c->peer = peer;
	probes &= c->prober != NULL;
	for (int pass = LOCAL; pass <= (probes ? PROBES : LOCAL) && !c->is_interrupted; pass++) {
		struct mk_finding **added = c->tail;

		c->may_probe = pass == PROBES;
		mk_check_run(c, only, st);
		if (is_whole && !c->is_interrupted)
			keep((enum pass)pass, *added, reloads_before);
	}
	is_done = !c->is_interrupted;
	for (struct mk_finding *f = c->first; f != NULL && is_done && fn != NULL; f = f->next) {
		f->text = mk_finding_text(c->arena, f);
		fn(arg, f);
	}
	mk_check_free(&c);
	if (probes)
		mk_memory_trim(0);     /* the authorities have taken megabytes  */
	return is_done;
}

bool mk_monitor_status(struct mk_store *st, mk_finding_fn *fn, void *arg)
{
	bool is_due;

	pthread_mutex_lock(&lock);
	is_due = is_stale || kept[LOCAL].report == NULL || mk_now_usec() - kept[LOCAL].since > FRESH_USEC;
	is_stale = false;
	pthread_mutex_unlock(&lock);
	if (is_due && !mk_monitor_run(NULL, NULL, false, st, NULL, NULL))
		return false;
	pthread_mutex_lock(&lock);
	each_kept(fn, arg);
	pthread_mutex_unlock(&lock);
	return true;
}

void mk_monitor_invalidate(void)
{
	pthread_mutex_lock(&lock);
	is_stale = true;
	reloads++;
	pthread_mutex_unlock(&lock);
}

/* ---- unattended runs --------------------------------------------------------------------- */

struct unattended { struct mk_job job; bool is_start, probes; };

/* Under the lock. */
static bool has_finding(enum pass pass, enum mk_check_status least)
{
	const struct mk_finding *f = kept[pass].report != NULL ? kept[pass].report->first : NULL;

	while (f != NULL && f->status < least)
		f = f->next;
	return f != NULL;
}

/* Daily, and in each run while there is a problem, so that it goes soon after the repair. */
static void check_databases_if_due(struct mk_store *st)
{
	pthread_mutex_lock(&lock);
	bool is_due = kept[PROBES].report == NULL && (kept[DATABASES].report == NULL ||
		has_finding(DATABASES, MK_CHECK_WARNING) ||
		mk_now_usec() - kept[DATABASES].since > PROBES_KEPT_USEC);
	pthread_mutex_unlock(&lock);
	if (!is_due)
		return;
	struct mk_check *c = mk_check_new_run();

	mk_check_databases(c, st);
	if (!c->is_interrupted)
		keep(DATABASES, c->first, reloads);
	mk_check_free(&c);
}

static void run_unattended(struct mk_job *j, void *store)
{
	struct unattended *u = MK_CONTAINER(j, struct unattended, job);

	if (u->is_start || mk_monitor_run(NULL, NULL, u->probes, store, NULL, NULL))
		check_databases_if_due(store);
	mk_store_job_end(store);
	mk_free(u);
	pthread_mutex_lock(&lock);
	has_job = false;
	pthread_cond_broadcast(&job_ended);
	pthread_mutex_unlock(&lock);
}

static void submit(int64_t probe_interval_ms, bool is_start)
{
	struct unattended *u;
	bool is_busy, has_error;

	pthread_mutex_lock(&lock);
	is_busy = has_job;
	has_job = true;
	/* Such probes are repeated in each run, so that the error goes soon after the repair. */
	has_error = has_finding(PROBES, MK_CHECK_ERROR);
	pthread_mutex_unlock(&lock);
	if (is_busy)
		return;
	u = mk_alloc(sizeof *u);
	u->job.run = run_unattended;
	u->is_start = is_start;
	u->probes = probe_interval_ms != 0 && (has_error || last_started[PROBES] == 0 ||
		mk_now_usec() - last_started[PROBES] >= probe_interval_ms * 1000);
	if (u->probes)
		last_started[PROBES] = mk_now_usec();
	mk_pool_submit(mk_cmd_pool, &u->job);
}

static bool has_database_server(void)
{
	struct mk_store_capacity s;

	for (unsigned k = 0; mk_store_capacity(k, &s); k++)
		if (s.connections != 0)
			return true;
	return false;
}

int mk_monitor_tick(int most_ms)
{
	const struct mk_config_check *conf = &mk_server->config()->check;
	int64_t left_ms = conf->interval_ms - (mk_now_usec() - last_started[LOCAL]) / 1000;

	if (conf->interval_ms == 0)
		return most_ms;
	if (last_started[DATABASES] == 0) {
		last_started[DATABASES] = mk_now_usec();
		if (has_database_server())
			submit(0, true);
	}
	if (left_ms <= 0) {
		last_started[LOCAL] = mk_now_usec();
		left_ms = conf->interval_ms;
		submit(conf->probe_interval_ms, false);
	}
	return left_ms < most_ms ? (int)left_ms : most_ms;
}

void mk_monitor_interrupt(void)
{
	mk_check_interrupt_all();
	pthread_mutex_lock(&lock);
	while (has_job)
		pthread_cond_wait(&job_ended, &lock);
	pthread_mutex_unlock(&lock);
}

/* ---- the metric -------------------------------------------------------------------------- */

static void count_finding(void *counts, const struct mk_finding *f)
{
	((int64_t *)counts)[f->status]++;
}

static void write_metric(struct mk_metrics *out)
{
	int64_t counts[MK_CHECK_ERROR + 1] = { 0 };

	pthread_mutex_lock(&lock);
	each_kept(count_finding, counts);
	pthread_mutex_unlock(&lock);
	mk_metrics_family(out, "meerkat_check_findings", "Problems that the last health checks have found.",
		MK_GAUGE);
	mk_metrics_sample(out, "status=\"error\"", counts[MK_CHECK_ERROR]);
	mk_metrics_sample(out, "status=\"warning\"", counts[MK_CHECK_WARNING]);
}

void mk_monitor_start(void)
{
	last_started[LOCAL] = mk_now_usec();
	mk_metrics_on_write(write_metric);
}

void mk_monitor_stop(void)
{
	pthread_mutex_lock(&lock);
	for (int pass = 0; pass < PASSES; pass++)
		mk_check_free(&kept[pass].report);
	pthread_mutex_unlock(&lock);
}
