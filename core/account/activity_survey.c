/*
 * account/activity_survey.c - records the accounts of which no login tells
 *
 * Each day, an account with an open session counts as used. After a start, and then each week, so does an
 * account without a row: it is older than the table, or was added to a directory. Its age counts from then.
 * A timer of worker 0 starts the job.
 */
#include "account/activity.h"

#include <meerkat/array.h>
#include <meerkat/move.h>
#include <meerkat/retention.h>

#include "session/session.h"
#include "session/walk.h"
#include "store/store.h"
#include "base/ban.h"

#define PERIOD_MS (50 * INT64_C(60000)) /* within the extra hour of MK_ACTIVITY_LAG_MS */
#define WEEK_USEC (7 * MK_ACTIVITY_DAY_MS * 1000)

static struct mk_wtimer timer;
static bool is_stopped;
static _Atomic bool gives_up; /* the job that runs now */
/* Only the job uses these. */
static int64_t sessions_day, started_ms;
static mk_usec next_listing;

struct uses {
	struct mk_use *v;
	size_t n;
	int64_t time_ms, uid;
};

static void add(struct uses *u, const struct mk_jid *account)
{
	MK_PUSH(u->v, u->n) = (struct mk_use){ mk_jid_ref(account), u->time_ms, u->uid };
}

static int store_and_clear(struct mk_store *st, struct uses *u, enum mk_use_mode mode)
{
	int r = 0;

	for (size_t at = 0; r == 0 && at < u->n; at += MK_ACTIVITY_BATCH) {
		const size_t n = u->n - at < MK_ACTIVITY_BATCH ? u->n - at : MK_ACTIVITY_BATCH;

		r = gives_up ? -MK_EAGAIN : mk_activity_store(st, u->v + at, (uint32_t)n, mode);
	}
	while (u->n != 0)
		mk_jid_unref(&u->v[--u->n].account);
	mk_free(u->v);
	u->v = NULL;
	return r;
}

static bool add_if_online(struct mk_entity *e, void *uses)
{
	if (e->sessions != NULL)
		add(uses, e->jid);
	return true;
}

static void add_online(struct mk_worker *, void *uses)
{
	mk_entities_slice(mk_call_cursor(), add_if_online, uses);
}

/* A guest has a session, but must get no row. */
static void record_sessions(struct mk_store *st)
{
	struct uses u = { .time_ms = mk_retention_start_ms(), .uid = mk_uid() };

	if (u.time_ms / MK_ACTIVITY_DAY_MS == sessions_day || gives_up)
		return;
	mk_workers_call(add_online, &u);
	if (store_and_clear(st, &u, MK_USE_IF_KNOWN) == 0)
		sessions_day = u.time_ms / MK_ACTIVITY_DAY_MS;
}

static int add_listed(void *uses, struct mk_store *st, const struct mk_jid *account)
{
	struct uses *u = uses;

	add(u, account);
	return u->n < MK_ACTIVITY_BATCH ? 0 : store_and_clear(st, u, MK_USE_IF_UNKNOWN);
}

/* The first listing stands for the start, which it does not delay. */
static void record_unknown(struct mk_store *st)
{
	struct uses u = { .time_ms = started_ms != 0 ? started_ms : mk_retention_start_ms(),
		.uid = mk_uid() };

	if (mk_now_usec() < next_listing || gives_up)
		return;
	started_ms = 0;
	const int listed = mk_move_each_account(st, add_listed, &u);
	const int stored = store_and_clear(st, &u, MK_USE_IF_UNKNOWN);

	next_listing = mk_now_usec() + (listed == 0 && stored == 0 ? WEEK_USEC : WEEK_USEC / 7);
}

static void run(struct mk_job *, void *st)
{
	record_unknown(st);
	record_sessions(st);
	mk_store_job_end(st);
}

static void submit(struct mk_wtimer *t);

static void done(struct mk_job *)
{
	mk_activity_flush();
	if (!is_stopped)
		mk_wtimer_start(&timer, PERIOD_MS, submit);
}

static void submit(struct mk_wtimer *)
{
	static struct mk_job job;

	gives_up = false;
	job = (struct mk_job){ .run = run, .done = done };
	mk_pool_submit(mk_store_pool(NULL), &job);
}

void mk_activity_survey_start(void)
{
	started_ms = mk_retention_start_ms();
	mk_wtimer_start(&timer, PERIOD_MS, submit);
}

void mk_activity_survey_interrupt(void)
{
	gives_up = true;
}

void mk_activity_survey_stop(void)
{
	is_stopped = true;
	mk_wtimer_stop(&timer);
}
