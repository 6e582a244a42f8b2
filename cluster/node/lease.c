/*
 * node/lease.c - runs the lease protocol (cluster/lease) on the control thread, and acts on its results
 *
 * It pauses this node, restarts it, and tells visible.c when the members have changed.
 */
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>
#include <meerkat/io.h>
#include <meerkat/log.h>
#include "base/metric.h"
#include "cluster/admin/admin.h"
#include "cluster/node/inner.h"
#include "cluster/node/lease_row.h"
#include "cluster/node/local.h"
#include "cluster/node/proof.h"
#include "loop/pause.h"
#include "loop/waiting.h"
#include "main/rejoin.h"
#include "store/store.h"
#include "base/ban.h"

#define RUN_INTERVAL (25 * INT64_C(1000))      /* without an event              */
#define SHORT_PAUSE  INT64_C(1000000)          /* longer than most joins        */
#define LONG_PAUSE   INT64_C(5000000)          /* longer than a join or a takeover by a half */
#define PAUSE_MEMORY INT64_C(12000000)         /* a takeover so soon after a pause may be part of it */
#define REDIAL_TIME  INT64_C(10000000)         /* longer than the pause between two dials of a peer */
#define STATE_MAX    (1 << 20)                 /* bytes that an upgrade hands on */

static struct {
	struct mk_lease_conf conf;
	mk_usec next_run;
	uint64_t changes, epoch;       /* as last acted on                      */
	mk_usec paused_at;             /* or when it started                    */
	uint64_t paused_epoch;
	mk_usec served_until;          /* the end of its last lease; 0: it has had none */
	_Atomic mk_usec recent_since, recent_until;    /* the start of a pause, and how long it counts */
	bool is_serving, has_reported, is_restarting;
	unsigned leaves_as;            /* flags; 0: it has not given its lease back */
	int handed_on;                 /* a file with the state, or -1          */
	_Atomic uint64_t member;       /* this process, once it has been in the view */
	_Atomic uint64_t highest_epoch;
	_Atomic mk_usec all_promised_at;
	char outdated[MK_NODE_NAME_MAX + 1];   /* the last node that was too old for a link */
	mk_usec outdated_until;                /* it counts as running for so long */
	mk_usec yields_until;                  /* the same, for one that serves without a lease */
} here = { .handed_on = -1 };

static void run_soon(void) { here.next_run = 0; }

/* ---- what the protocol needs ----------------------------------------------------------- */

static void send_message(void *, const char *name, struct mk_str message)
{
	mk_mesh_send_lease(mk_local.mesh, name, message);
}

static bool is_reachable(void *, const char *name, uint64_t process)
{
	const struct mk_member *m = mk_members_find(mk_mesh_members(mk_local.mesh), mk_strz(name));

	if (m == NULL || m->epoch != process || !mk_member_is_visible(m))
		return mk_proof_is_awaited_by(process);
	return true;
}

static void on_stored(const struct mk_lease_row *row)
{
	if (mk_local.lease != NULL)
		mk_lease_stored(mk_local.lease, row, mk_now_usec());
	run_soon();
}

static void access_row(void *, const struct mk_view *next, uint64_t version)
{
	mk_lease_row_access(mk_local.lease, next, version, on_stored);
}

void mk_node_lease_ask(void)
{
	if (here.is_serving && !here.is_restarting && here.leaves_as == 0)
		mk_lease_ask(mk_local.lease, mk_now_usec());
}

void mk_node_lease_linked(const char *name, uint64_t process)
{
	mk_lease_linked(mk_local.lease, name, process, mk_now_usec());
	run_soon();
}

bool mk_node_lease_receive(const char *name, uint64_t process, struct mk_str message)
{
	run_soon();
	return mk_lease_receive(mk_local.lease, name, process, message, mk_now_usec());
}

void mk_node_lease_outdated(struct mk_str name, uint32_t minor)
{
	const mk_usec now = mk_now_usec();

	snprintf(here.outdated, sizeof here.outdated, "%.*s", (int)name.n, name.p);
	if (now >= here.outdated_until)
		mk_log(NULL, MK_ERROR, "a node " MK_NODE_OUTDATED, "node=%s", here.outdated);
	here.outdated_until = now + REDIAL_TIME;
	if (minor < MK_LEASES_SINCE)
		here.yields_until = here.outdated_until;
	run_soon();
}

void mk_node_lease_configure(int64_t failover_delay_ms, int64_t takeover_wait_ms)
{
	here.conf.extra_time = failover_delay_ms * 1000;
	here.conf.takeover_wait = takeover_wait_ms * 1000;
	mk_lease_configure(mk_local.lease, here.conf.extra_time, here.conf.takeover_wait, mk_now_usec());
	run_soon();
}

/* ---- acting on its results ------------------------------------------------------------- */

static uint32_t paused_metric(void)
{
	return mk_metric_id("meerkat_cluster_paused", "1 while this node has no lease, and serves nobody.",
		MK_GAUGE, NULL);
}

static void note_view(const struct mk_view *v)
{
	mk_metric_bump(mk_metric_id("meerkat_cluster_epoch",
		"Rises with each change of the cluster's members.", MK_GAUGE, NULL),
		(int64_t)(v->epoch - here.epoch));
	here.highest_epoch = here.epoch = v->epoch;
	if (mk_view_find(v, here.conf.process) >= 0)
		here.member = here.conf.process;
}

void mk_node_name_unreachable_members(struct mk_buf *names)
{
	const struct mk_view *v = mk_lease_view(mk_local.lease);

	for (const struct mk_view_member *m = v->member; m < v->member + v->n; m++)
		if (m->process != here.conf.process && !(m->flags & MK_VIEW_GONE) &&
		    !is_reachable(NULL, m->name, m->process))
			mk_buf_printf(names, "%s%s", names->n != 0 ? ", " : "", m->name);
}

static void log_waiting(const char *text)
{
	struct mk_buf names = { 0 };

	mk_node_name_unreachable_members(&names);
	mk_log(NULL, MK_WARN, text, "epoch=%llu unreachable=%s advice=%s", (unsigned long long)here.epoch,
		mk_buf_z(&names), mk_waiting_advice(MK_WAITING_LEASE));
	mk_buf_free(&names);
}

static void explain_pause(void)
{
	struct mk_buf names = { 0 }, why = { 0 };

	if (here.is_serving) {
		mk_waiting_set(MK_WAITING_LEASE, NULL);
		return;
	}
	mk_node_name_unreachable_members(&names);
	if (mk_now_usec() < here.outdated_until)
		mk_buf_printf(&why, "node %s " MK_NODE_OUTDATED, here.outdated);
	else if (mk_proof_suspects_host())
		mk_buf_addz(&why, "it may use a former primary: other nodes refuse it, and a host of the "
			"database does not answer");
	else if (names.n != 0)
		mk_buf_printf(&why, "it can't reach %s%s", mk_buf_z(&names),
			mk_lease_row_has_failed() ? ", or the database" : "");
	else
		mk_buf_addz(&why, "it waits for the database, or for the members to admit it");
	mk_waiting_set(MK_WAITING_LEASE, mk_buf_z(&why));
	mk_buf_free(&why);
	mk_buf_free(&names);
}

static _Atomic mk_usec takeover_ordered_until;

void mk_node_order_takeover(mk_usec until) { takeover_ordered_until = until; }

/* By now the members that run have had time to open their links. */
static void follow_order(mk_usec now)
{
	struct mk_buf names = { 0 };

	if (mk_local.has_served || now - here.paused_at < LONG_PAUSE * here.conf.timeout_factor ||
	    now >= atomic_exchange(&takeover_ordered_until, 0))
		return;
	mk_proof_trust_host();
	mk_lease_declare_off(mk_local.lease, &names);
	mk_log(NULL, MK_NOTICE, "the operator states that nodes are off", "nodes=%s", mk_buf_z(&names));
	mk_buf_free(&names);
}

static void set_serving(bool is_serving, mk_usec now)
{
	here.is_serving = is_serving;
	mk_metric_bump(paused_metric(), is_serving ? -1 : 1);
	if (!is_serving) {
		here.paused_at = now;
		here.paused_epoch = here.epoch;
		log_waiting(MK_PAUSED);
		mk_rejoin_note_pause();
	} else if (mk_local.has_served) {
		mk_log(NULL, MK_NOTICE, "this node has a lease again, and goes on", "epoch=%llu",
			(unsigned long long)here.epoch);
	}
	/* Nodes that are gone by now may have changed accounts and domains while this one waited. */
	if (is_serving && now - here.paused_at >= LONG_PAUSE && here.epoch != here.paused_epoch)
		mk_admin_refresh_soon();
	mk_local.has_served = true;
}

int64_t mk_node_ms_since_pause(void)
{
	mk_usec now = mk_now_usec();

	return now < here.recent_until ? (now - here.recent_since) / 1000 : 0;
}

/* A pause counts from the end of the last lease, so it includes a stall that this thread has not seen. */
static void note_lease(mk_usec end, mk_usec now)
{
	if (here.served_until != 0 && here.served_until < now) {
		if (here.served_until >= here.recent_until)
			here.recent_since = here.served_until;
		here.recent_until = now + PAUSE_MEMORY * here.conf.timeout_factor + here.conf.extra_time;
	}
	here.served_until = end;
}

void mk_node_restart(const char *reason)
{
	if (here.is_restarting || here.leaves_as != 0)
		return;
	here.is_restarting = true;
	mk_pause_at(0);
	mk_log(NULL, MK_WARN, "this node restarts to rejoin the cluster", "reason=%s", reason);
	mk_rejoin_request();
}

/* A process that has restarted to rejoin goes on waiting, since nobody would start it again. */
static void report_slow_start(mk_usec now)
{
	if (now < here.outdated_until && !mk_is_rejoining() && !mk_local.is_inherited) {
		mk_log(NULL, MK_ERROR, "the server can't start beside a node that " MK_NODE_OUTDATED,
			"node=%s", here.outdated);
		mk_rejoin_fail_start();
	}
	if (!here.has_reported)
		log_waiting("this node waits to become a member of the cluster");
	here.has_reported = true;
}

static void hand_on_wait(void)
{
	struct mk_buf b = { 0 };

	mk_lease_pack_wait(mk_local.lease, &b);
	mk_rejoin_hand_on((struct mk_str){ b.p, b.n });
	mk_buf_free(&b);
}

mk_usec mk_node_all_promised_at(void) { return here.all_promised_at; }

void mk_node_lease_run(void)
{
	struct mk_lease *l = mk_local.lease;
	mk_usec now = mk_now_usec(), end;
	bool was_serving = here.is_serving;

	if (now < here.next_run || here.is_restarting || here.leaves_as != 0)
		return;
	here.next_run = now + RUN_INTERVAL;
	mk_lease_run(l, now);
	if (mk_lease_is_over(l)) {
		hand_on_wait();
		mk_node_restart(mk_lease_was_excluded(l) ? "the other nodes have taken over from it"
			: "it has been paused for too long");
		return;
	}
	note_view(mk_lease_view(l));
	end = now < here.yields_until ? 0 : mk_lease_end(l);
	if (now < end)
		note_lease(end, now);
	if (was_serving != (now < end))
		set_serving(now < end, now);
	/* Before the workers go on, so that they never see a lease together with an older view. */
	if (here.changes != mk_lease_changes(l) || was_serving != here.is_serving)
		mk_node_show_all();
	here.changes = mk_lease_changes(l);
	here.all_promised_at = mk_lease_all_promised_at(l);
	mk_store_use_until(mk_lease_storage_end(l));
	mk_pause_at(end);
	explain_pause();
	mk_proof_compare_hosts(!here.is_serving && now - here.paused_at >= SHORT_PAUSE, now);
	follow_order(now);
	if (!mk_local.has_served && now - here.paused_at >= LONG_PAUSE)
		report_slow_start(now);
}

bool mk_node_may_take_over(void) { return here.is_serving && !here.is_restarting && here.leaves_as == 0; }

void mk_node_lease_renewed(uint64_t process)
{
	if (here.member != 0) {
		mk_node_restart("other nodes know a later process of it");
		return;
	}
	mk_lease_rename(mk_local.lease, here.conf.process = process);
}

/* ---- giving the lease back ------------------------------------------------------------- */

unsigned mk_node_lease_prepare_leave(void)
{
	const struct mk_lease_memory left = { .process = here.member, .epoch = here.highest_epoch,
		.has_left = true };

	/* The others stop counting on a node that has left, so its next process must know that. */
	return left.process != 0 && mk_lease_row_remember(&left) ? MK_VIEW_LEFT : MK_VIEW_EXITED;
}

void mk_node_lease_leave(unsigned flags)
{
	if (here.leaves_as != 0)
		return;
	if (!here.is_serving)
		mk_rejoin_note_pause();
	here.leaves_as = flags;
	/* Plugins that stop now still write their last rows. */
	if (here.member == 0 || mk_now_usec() < mk_lease_storage_end(mk_local.lease))
		mk_store_use_until(INT64_MAX);
	mk_pause_at(MK_NO_LEASE_NEEDED);
	mk_lease_give_back(mk_local.lease, flags, mk_now_usec());
	if (here.member != 0)
		mk_lease_row_mark_gone(here.member, flags);
}

/* ---- upgrade --------------------------------------------------------------------------- */

int mk_node_lend_lease(void)
{
	int fd = here.handed_on;

	here.handed_on = -1;
	return fd;
}

void mk_node_inherit_lease(int fd) { here.handed_on = fd; }

static void pack(void)
{
	struct mk_buf b = { 0 };

	mk_lease_pack(mk_local.lease, &b);
	here.handed_on = memfd_create("lease", MFD_CLOEXEC);
	if (here.handed_on >= 0 && mk_write_fully(here.handed_on, b.p, b.n, 0) < 0)
		close(mk_node_lend_lease());
	mk_buf_free(&b);
}

static bool unpack(void)
{
	int fd = mk_node_lend_lease();
	char *bytes = fd >= 0 ? mk_alloc(STATE_MAX) : NULL;
	ssize_t n = fd >= 0 ? pread(fd, bytes, STATE_MAX, 0) : -1;
	bool is_unpacked = n > 0 &&
		mk_lease_unpack(mk_local.lease, (struct mk_str){ bytes, (size_t)n }, mk_now_usec());

	if (fd >= 0)
		close(fd);
	mk_free(bytes);
	return is_unpacked;
}

/* ---- start and stop -------------------------------------------------------------------- */

void mk_node_lease_start(void)
{
	const struct mk_config_cluster *c = mk_local.conf;
	struct mk_lease_memory memory;

	mk_lease_row_open(mk_local.data_dir, &memory);
	here.conf = (struct mk_lease_conf){ .name = mk_local.name, .process = mk_local.epoch,
		.before = memory, .timeout_factor = mk_local.timeout_factor,
		.extra_time = c->failover_delay * 1000, .takeover_wait = c->takeover_wait * 1000,
		.send = send_message, .is_reachable = is_reachable, .access_row = access_row };
	/* After an upgrade, the file names this very process. */
	if (here.conf.before.process == here.conf.process)
		here.conf.before.process = 0;
	here.paused_at = mk_now_usec();
	mk_local.lease = mk_lease_new(&here.conf, here.paused_at);
	mk_lease_unpack_wait(mk_local.lease, mk_rejoin_handed_on(), here.paused_at);
	mk_metric_bump(paused_metric(), 1);
	mk_pause_at(0);
	if (mk_local.is_inherited && !unpack())
		mk_node_restart("the former program has not handed on its lease");
}

uint64_t mk_node_process(void) { return here.member; }
uint64_t mk_node_previous_process(void) { return here.conf.before.process; }

void mk_node_lease_stop(bool is_replaced)
{
	if (!is_replaced)
		mk_proof_close();
	if (mk_local.lease == NULL)
		return;
	if (is_replaced) {
		/* This process ends soon, and must not keep the new one waiting for a storage call. */
		pack();
	} else {
		mk_pause_at(MK_NO_LEASE_NEEDED);
		mk_lease_row_close();
	}
	mk_lease_free(&mk_local.lease);
}
