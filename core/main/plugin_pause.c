/*
 * main/plugin_pause.c - pauses the workers for a plugin's reload, so that no stanza misses the plugin
 *
 * Unlike an upgrade, a reload lets the long jobs and open requests of other plugins go on. Main thread.
 */
#include "main/inside.h"

#include <poll.h>

#include "base/log.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "session/event.h"
#include "session/reload.h"
#include "store/journal.h"
#include "stream/sasl.h"
#include "base/ban.h"

#define ATTEMPTS 4
#define STEP_MS 200     /* each attempt pauses so much longer; clients are served so long in between */
#define REPAIR_MS 10000 /* for the repairs after a fault of another node */

static bool is_working(const struct mk_module *m)
{
	MK_LIST_EACH(n, &m->insts)
		if (atomic_load(&MK_CONTAINER(n, struct mk_inst, module_node)->busy) != 0)
			return true;
	return false;
}

static void add_parked(struct mk_worker *, void *sum)
{
	*(unsigned *)sum += mk_events_parked;
}

/* Lets the paused workers finish their work, for limit_ms at most. False: a stanza is still in a chain. */
static bool settle(const struct mk_module *m, int64_t limit_ms)
{
	mk_usec until = mk_now_usec() + limit_ms * 1000;
	unsigned parked = 0;

	while ((mk_journal_is_waited_for() || !mk_workers_are_quiet() || is_working(m)) &&
		mk_now_usec() < until)
		poll(NULL, 0, 1);
	mk_workers_call(add_parked, &parked);
	return parked == 0;
}

/* For the calls to outside services that the stop of m would end anyway: its own, and those through it. */
static void set_deadline(const struct mk_module *m, mk_usec deadline)
{
	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);

		if (x->module == m || mk_module_needs(x->module, m))
			atomic_store(&x->inst->deadline, deadline);
	}
}

/* A login keeps its mechanism's plugin busy, and can't finish while its socket is not read. */
static void end_logins(struct mk_worker *, void *arg)
{
	struct mk_reload *r = arg;

	r->sessions_ended += mk_streams_end_exchanges(r->module);
}

/* True: the workers are paused. The last attempt accepts busy sessions, and jobs that a stop can end. */
static bool come_to_rest(struct mk_reload *r)
{
	for (int64_t attempt = 1; attempt <= ATTEMPTS; attempt++) {
		bool is_last = attempt == ATTEMPTS, is_settled;

		mk_workers_hush(true);
		if (attempt > 1)
			mk_workers_call(end_logins, r);
		set_deadline(r->module, is_last ? mk_now_usec() : 0);
		is_settled = settle(r->module, attempt * STEP_MS);
		set_deadline(r->module, 0);
		if (is_settled && (is_last || !is_working(r->module))) {
			mk_reload_try(r);
			if (r->busy_entities == 0 && (is_last || r->busy_sessions == 0))
				return true;
		}
		mk_workers_hush(false);
		poll(NULL, 0, STEP_MS);
	}
	return false;
}

/* A drain can't be undone, so it comes when the reload can no longer be refused. */
static void drain(const struct mk_module *m)
{
	MK_LIST_EACH(n, &m->insts) {
		const struct mk_inst *i = MK_CONTAINER(n, struct mk_inst, module_node);

		if (mk_drain_plugin_at_once(i))
			continue;
		mk_workers_hush(false);
		mk_drain_plugin(i);
		mk_workers_hush(true);
		settle(m, STEP_MS);
	}
}

int mk_plugin_pause(struct mk_reload *r, struct mk_diag *d)
{
	for (int ms = 0; mk_nodes_have_repairs() && ms < REPAIR_MS; ms += STEP_MS)
		poll(NULL, 0, STEP_MS);
	if (mk_nodes_have_repairs() || !come_to_rest(r)) {
		mk_diag_add(d, "plugin '%s' was not reloaded, because %s; try again later",
			r->module->plugin->name,
			mk_nodes_have_repairs() ? "the cluster is still recovering from a fault"
						: "stanzas are waiting for storage or an outside service");
		return -MK_EAGAIN;
	}
	drain(r->module);
	if (r->busy_sessions + r->unpackable != 0) {
		mk_reload_end_unfit(r);
		settle(r->module, STEP_MS);
	}
	mk_reload_pack(r);
	return 0;
}

void mk_plugin_resume(struct mk_reload *r, struct mk_diag *d)
{
	unsigned sessions, rooms;

	mk_reload_unpack(r);
	settle(r->module, STEP_MS); /* the new instances fill their caches */
	mk_workers_hush(false);
	sessions = r->sessions_ended;
	rooms = r->rooms_closed;
	if (sessions + rooms == 0)
		return;
	mk_log(NULL, MK_WARN, "a plugin's reload could not carry all state over",
		"plugin=%s sessions_ended=%u rooms_closed=%u", r->module->plugin->name, sessions, rooms);
	mk_diag_add(d,
		"warning: plugin '%s' could not carry all its state over; "
		"sessions ended: %u, rooms closed: %u",
		r->module->plugin->name, sessions, rooms);
}
