/*
 * main/drain.c - lets plugins finish with their peers before an upgrade or a stop (meerkat/drain.h)
 *
 * Main thread.
 */
#include <meerkat/drain.h>
#include "main/inside.h"

#include <poll.h>

#include "base/log.h"
#include "loop/worker.h"
#include "route/fanout.h"
#include "session/walk.h"
#include "store/journal.h"
#include "stream/settle.h"
#include "stream/stream.h"
#include "base/ban.h"

#define ROUND_MS  3                    /* between two rounds of calls           */
#define INPUT_MS  20                   /* between two looks for unread input    */
#define FAN_OUTS_MS 10000
#define DRAIN_MS  5000                 /* before an upgrade, or a plugin's stop */
#define BUSY_MS   3000                 /* clients wait so long for a busy plugin */
#define SETTLE_MS 500                  /* for stanzas to pass workers and jobs  */

static const struct mk_drain *drain_of(const struct mk_inst *i)
{
	MK_LIST_EACH(n, &i->services) {
		const struct mk_reg_service *s = MK_CONTAINER(n, struct mk_reg_service, node);
		if (s->version == 1 && strcmp(s->name, MK_DRAIN) == 0)
			return s->fns;
	}
	return NULL;
}

bool mk_drain_is_offered(const struct mk_inst *i) { return i != NULL && drain_of(i) != NULL; }

struct round {
	enum mk_drain_stage stage;
	const struct mk_inst *only;    /* NULL: all instances                   */
	_Atomic(struct mk_inst *) busy;/* one that has not finished, or NULL    */
};

static void step(struct mk_worker *, void *arg)
{
	struct round *r = arg;

	MK_LIST_EACH(n, &mk_all_running) {
		struct mk_inst *i = MK_CONTAINER(n, struct mk_running, node)->inst;
		const struct mk_drain *d = r->only == NULL || r->only == i ? drain_of(i) : NULL;
		if (d != NULL && !d->step(i, r->stage))
			r->busy = i;
	}
}

/* Returns an instance that has not finished, or NULL. */
static struct mk_inst *run_round(enum mk_drain_stage stage, const struct mk_inst *only)
{
	struct round r = { stage, only, NULL };

	mk_workers_call_together(step, &r);
	return r.busy;
}

static void run_stage(enum mk_drain_stage stage, const struct mk_inst *only, int64_t limit_ms)
{
	mk_usec until = mk_now_usec() + limit_ms * 1000;
	struct mk_inst *busy;

	while ((busy = run_round(stage, only)) != NULL && mk_now_usec() < until)
		poll(NULL, 0, ROUND_MS);
	if (busy != NULL)
		mk_log(busy, MK_NOTICE, "a peer did not answer in time; its connection ends anyway",
			"waited_ms=%lld", (long long)limit_ms);
}

/* Waits until the stanzas that are between workers, or in jobs, have reached the plugins' queues. */
static void settle(void)
{
	mk_usec until = mk_now_usec() + SETTLE_MS * INT64_C(1000);

	mk_workers_hush(true);
	while (!mk_workers_are_quiet() && mk_now_usec() < until)
		poll(NULL, 0, 1);
	mk_workers_hush(false);
}

struct unread {
	bool is_stop;
	_Atomic unsigned sessions;
};

static bool hurry(struct mk_session *s, void *unread)
{
	struct unread *u = unread;

	if (mk_settle_hurry(s, u->is_stop))
		u->sessions++;
	return true;
}

static void hurry_all(struct mk_worker *, void *unread)
{
	mk_sessions_slice(mk_call_cursor(), hurry, unread);
}

void mk_drain_input(bool is_stop, mk_usec until)
{
	for (;; poll(NULL, 0, INPUT_MS)) {
		struct unread u = { .is_stop = is_stop };

		mk_workers_call_together(hurry_all, &u);
		if (u.sessions == 0)
			return;
		if (mk_now_usec() >= until) {
			mk_log(NULL, MK_WARN, "the time is up for input that clients will not send again",
				"clients=%u", u.sessions);
			return;
		}
	}
}

static bool release_handled(struct mk_session *s, void *)
{
	(void)mk_session_in_durable(s);
	return true;
}

static void release_all(struct mk_worker *, void *arg)
{
	mk_sessions_slice(mk_call_cursor(), release_handled, arg);
}

/* A session holds the messages that it has sent to other domains until its client asks for an acknowledgement
 * (session/commit.h). That keeps them in the journal, which would route them a second time. */
void mk_drain_sessions(void) { mk_workers_call_together(release_all, NULL); }

void mk_drain_for_upgrade(void)
{
	mk_fan_outs_await(FAN_OUTS_MS);
	mk_app_pause_listeners(NULL, true);
	mk_fan_outs_hurry(MK_HURRY_ALL);
	run_stage(MK_DRAIN_UPGRADE, NULL, DRAIN_MS);
}

static bool has_busy_plugin(void)
{
	MK_LIST_EACH(n, &mk_all_running) {
		struct mk_inst *i = MK_CONTAINER(n, struct mk_running, node)->inst;
		const struct mk_drain *d = drain_of(i);
		if (d != NULL && d->is_busy != NULL && d->is_busy(i))
			return true;
	}
	return false;
}

void mk_drain_busy(void)
{
	mk_usec until = mk_now_usec() + BUSY_MS * INT64_C(1000);

	while (has_busy_plugin() && mk_now_usec() < until)
		poll(NULL, 0, 1);
}

/* A stop freezes the journal before it stops the first plugin. */
bool mk_inst_is_ending(const struct mk_inst *i)
{
	return atomic_load(&i->state) > MK_INST_RUNNING || mk_journal_is_frozen();
}

void mk_drain_cancel(void)
{
	run_round(MK_DRAIN_NONE, NULL);
	mk_fan_outs_hurry(MK_HURRY_NONE);
	mk_app_pause_listeners(NULL, false);
}

bool mk_drain_plugin_at_once(const struct mk_inst *i) { return run_round(MK_DRAIN_CLOSE, i) == NULL; }

void mk_drain_plugin(const struct mk_inst *i)
{
	if (drain_of(i) == NULL)
		return;
	mk_app_pause_listeners(i, true);
	run_stage(MK_DRAIN_CLOSE, i, DRAIN_MS);
	mk_app_pause_listeners(i, false);
}

/* ---- the server stops ------------------------------------------------------------------ */

/* Without a listener, a plugin has no peers; it may only have stanzas for those of other plugins. */
static bool has_peers(void)
{
	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
		if (x->module->plugin->transport != NULL && drain_of(x->inst) != NULL)
			return true;
	}
	return false;
}

static void stop_reading_clients(struct mk_worker *, void *)
{
	mk_streams_stop_reading();
}

/* A message that a peer acknowledges after the journal is frozen would be sent again at the next start. */
void mk_drain_flush(int64_t limit_ms)
{
	mk_drain_input(true, mk_now_usec() + limit_ms * 1000);
	/* What clients send later could be delivered without an acknowledgement, so they would repeat it. */
	mk_workers_call_together(stop_reading_clients, NULL);
	settle();
	/* A stream that was waiting for a job has been unblocked meanwhile. */
	mk_workers_call_together(stop_reading_clients, NULL);
	run_stage(MK_DRAIN_FLUSH, NULL, limit_ms);
}

void mk_drain_save(void)
{
	/* Rows that were written a moment ago release their messages on the workers. */
	if (has_peers())
		settle();
	mk_drain_sessions();
	run_round(MK_DRAIN_SAVE, NULL);
}

void mk_drain_close(int64_t limit_ms)
{
	/* First what the end of sessions has caused, then what plugins send in their first call. */
	if (has_peers()) {
		settle();
		run_round(MK_DRAIN_FAREWELL, NULL);
		settle();
	}
	run_stage(MK_DRAIN_FAREWELL, NULL, limit_ms * 2 / 3);
	mk_app_pause_listeners(NULL, true);
	run_stage(MK_DRAIN_CLOSE, NULL, limit_ms / 3);
}
