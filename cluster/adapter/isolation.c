/*
 * adapter/isolation.c - bounds the time for which a node accepts credentials that may have been revoked
 *
 * A node keeps passwords, tokens, suspensions and domains in memory, and learns of changes from the node that
 * made them. That memory is confirmed up to now, until a node is lost or a catch-up is pending. Then it has
 * to be read from storage. Once is enough, because a lost node has no lease, and changes nothing more. Logins
 * are accepted for max_isolation after the confirmation, or after the last promise of the lost nodes
 * (cluster/lease).
 *
 * The result is a deadline, so logins are refused in time even if storage hangs or this process stalls.
 * The state belongs to worker 0.
 */
#include "cluster/adapter/isolation.h"

#include <sys/param.h>
#include <meerkat/array.h>
#include <meerkat/server.h>

#include "account/account.h"
#include "base/log.h"
#include "base/metric.h"
#include "cluster/adapter/adapter.h"
#include "cluster/admin/admin.h"
#include "cluster/node/id.h"
#include "cluster/node/inner.h"
#include "loop/job.h"
#include "loop/waiting.h"
#include "store/store.h"
#include "base/ban.h"

#define CHECKS       8                 /* within max_isolation, at least        */
#define CHECK_MAX_MS 1000
#define DUE_MAX_MS   15000             /* until storage is read, at most        */

struct names { char **v; size_t n; };

static _Atomic int64_t limit_ms;
static _Atomic bool has_left[MK_NODES_MAX];
static struct {
	struct mk_wtimer timer;
	struct names others;           /* the nodes that may have served since storage was read */
	mk_usec checked;
	mk_usec confirmed;             /* no change before this time was missed */
	mk_usec gap_end;               /* a change up to this time may have been missed */
	bool is_running, is_listing, is_refusing;
} here;

void mk_isolation_set_limit(int64_t ms) { atomic_store(&limit_ms, ms); }

void mk_isolation_peer_goes(int peer, bool is_on_purpose) { atomic_store(&has_left[peer], is_on_purpose); }

/* ---- which nodes could change something ---- */

static void names_add(struct names *all, struct mk_str name)
{
	char own[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, own);
	if (name.n == 0 || mk_str_eqz(name, own))
		return;
	for (size_t k = 0; k < all->n; k++)
		if (mk_str_eqz(name, all->v[k]))
			return;
	MK_PUSH(all->v, all->n) = mk_strndup(name.p, name.n);
}

static void names_free(struct names *all)
{
	while (all->n > 0)
		mk_free(all->v[--all->n]);
	mk_free(all->v);
	all->v = NULL;
}

static bool add_peer(void *, int peer)
{
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(peer, name);
	names_add(&here.others, mk_strz(name));
	return true;
}

static void on_node(struct mk_inst *, enum mk_cluster_event what, int peer)
{
	if (what == MK_CLUSTER_UP && mk_worker_here() == 0 && here.is_running)
		add_peer(NULL, peer);
}

/* The name of a node that may be running unheard, or NULL. */
static const char *missing_node(void)
{
	const char *missing = NULL;

	for (size_t k = 0; k < here.others.n; k++) {
		int peer = mk_node_named(mk_strz(here.others.v[k]));

		if (!mk_adapter_is_up(peer) && (peer < 0 || !atomic_load(&has_left[peer])))
			missing = here.others.v[k];
	}
	return missing;
}

/* ---- reading storage ---- */

struct listing { struct mk_job job; bool is_read; };

static bool is_due(mk_usec since)
{
	int64_t half = atomic_load(&limit_ms) / 2;

	return mk_now_usec() - since >= MIN(half, DUE_MAX_MS) * 1000;
}

static void read_nodes(struct mk_job *job, void *store)
{
	struct listing *l = MK_CONTAINER(job, struct listing, job);
	const struct mk_range range = { .size = sizeof range, .limit = 1 };
	const struct mk_value scope = mk_textz("*");
	struct mk_rows rows;

	l->is_read = mk_query(store, &mk_node_id_table, &scope, &range, &rows) == MK_STORE_OK;
	mk_store_job_end(store);
}

/* A refresh empties the login cache even if it fails, so it starts only after storage has answered. */
static void on_nodes_read(struct mk_job *job)
{
	struct listing *l = MK_CONTAINER(job, struct listing, job);

	here.is_listing = false;
	if (l->is_read && here.is_running) {
		if (missing_node() != NULL)
			here.gap_end = mk_now_usec();
		names_free(&here.others);
		mk_cluster_each(add_peer, NULL);
		mk_admin_refresh_soon();
	}
	mk_free(l);
}

static void start_listing(void)
{
	static const struct mk_table *const tables[] = { &mk_node_id_table, NULL };
	struct listing *l;

	if (here.is_listing)
		return;
	here.is_listing = true;
	l = mk_alloc(sizeof *l);
	l->job.run = read_nodes;
	l->job.done = on_nodes_read;
	mk_pool_submit(mk_store_pool(tables), &l->job);
}

/* ---- the deadline ---- */

static uint32_t metric(void)
{
	return mk_metric_id("meerkat_cluster_isolated", "1 while this node refuses logins, because it may "
		"have missed changes to accounts for longer than cluster.max_isolation.", MK_GAUGE, NULL);
}

static void report(const char *missing)
{
	bool is_refusing = mk_logins_are_refused();

	if (is_refusing == here.is_refusing)
		return;
	here.is_refusing = is_refusing;
	mk_metric_bump(metric(), is_refusing ? 1 : -1);
	mk_waiting_set(MK_WAITING_ISOLATED, is_refusing ? "" : NULL);
	if (is_refusing)
		mk_log(NULL, MK_ERROR, MK_LOGINS_REFUSED, "unreachable=%s max_isolation_ms=%lld",
			missing != NULL ? missing : "", (long long)atomic_load(&limit_ms));
	else
		mk_log(NULL, MK_NOTICE, "this node accepts logins again", "max_isolation_ms=%lld",
			(long long)atomic_load(&limit_ms));
}

static void check(struct mk_wtimer *timer)
{
	int64_t limit = atomic_load(&limit_ms);
	mk_usec now = mk_now_usec(), refreshed = mk_accounts_last_refresh();
	mk_usec promised = mk_node_all_promised_at();
	const char *missing = missing_node();

	/* After a stall, the failure detector has not yet noticed whether the peers are still there. */
	if (missing != NULL || (limit != 0 && here.others.n != 0 && is_due(here.checked)))
		here.gap_end = now;
	here.checked = now;
	if (refreshed >= here.gap_end && refreshed >= mk_admin_last_missed())
		here.confirmed = now;
	else if (refreshed > here.confirmed)
		here.confirmed = refreshed;
	mk_logins_accept_until(limit != 0 ? MAX(here.confirmed, promised) + limit * 1000 : 0);
	report(missing);
	if (limit != 0 && is_due(here.confirmed))
		start_listing();
	mk_wtimer_start(timer, limit != 0 && limit / CHECKS < CHECK_MAX_MS ? limit / CHECKS : CHECK_MAX_MS,
		check);
}

void mk_isolation_start(struct mk_worker *w, void *)
{
	if (w->index != 0)
		return;
	mk_cluster_watch(NULL, on_node);
	mk_metric_bump(metric(), 0);
	here.is_running = true;
	here.checked = here.confirmed = mk_now_usec();
	mk_cluster_each(add_peer, NULL);
	check(&here.timer);
}

void mk_isolation_stop(struct mk_worker *w, void *)
{
	if (w->index != 0)
		return;
	here.is_running = false;
	mk_wtimer_stop(&here.timer);
	names_free(&here.others);
}
