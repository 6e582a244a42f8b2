/*
 * adapter/late_writes.c - tells an account's home node of rows that this node has written late
 *
 * A login on another node waits only a few seconds for the work of this one (settle.c), and a drain does not
 * wait. So whenever this node stores something for an account that is open elsewhere by then, it tells that
 * node. How long the write took says nothing, since the stanza may have waited in any handler before.
 *
 * The account's worker keeps one entry for each account with unwritten rows, so the limits of write-behind
 * bound their number.
 */
#include "cluster/adapter/reconcile.h"

#include "cluster/adapter/adapter.h"
#include "session/session.h"
#include "store/store.h"
#include "base/ban.h"

#define POLL_MS      250
#define SLOW_POLL_MS 1000              /* for rows that have waited so long     */

enum stage { IN_JOBS, QUEUED, WRITTEN };

struct writes {
	struct mk_map_node node;       /* the hash is the fingerprint           */
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	struct mk_jid *account;
	mk_usec since;
	enum stage stage;
	struct mk_append_point rows;   /* from QUEUED on                        */
	bool has_more;                 /* rows beyond that point                */
};
static _Thread_local struct mk_map pending;

static bool is_of(const struct mk_map_node *n, const void *account, size_t)
{
	return mk_jid_bare_eq(MK_CONTAINER(n, const struct writes, node)->account, account);
}

static void writes_free(struct mk_adapter_later *l)
{
	struct writes *w = MK_CONTAINER(l, struct writes, later);

	mk_map_remove(&pending, &w->node);
	if (pending.count == 0)
		mk_map_fini(&pending);
	mk_list_remove(&l->node);
	mk_wtimer_stop(&w->timer);
	mk_jid_unref(&w->account);
	mk_free(w);
}

/* True when the rows are written. That takes one more call, by which time the directory shows a login
 * that has read just before the write. */
static bool advance(struct writes *w)
{
	const struct mk_entity *e = mk_entity_find(w->account);

	if (w->stage == WRITTEN)
		return true;
	if (w->stage == IN_JOBS && (e == NULL || e->held == 0)) {
		mk_append_point(&w->rows);
		w->stage = QUEUED;
		w->has_more = false;
	}
	if (w->stage == QUEUED && mk_append_is_past(&w->rows))
		w->stage = WRITTEN;
	return false;
}

static void check(struct mk_wtimer *t)
{
	struct writes *w = MK_CONTAINER(t, struct writes, timer);
	const int64_t age_ms = (mk_now_usec() - w->since) / 1000;
	const bool is_written = advance(w);

	if (mk_cluster_is_open(w->account) && mk_cluster_home(w->account) != MK_CLUSTER_HERE)
		mk_reconcile_at_home(w->account, is_written ? MK_RECONCILE_STORED : MK_RECONCILE_STORING,
			age_ms);
	if (is_written && !w->has_more) {
		writes_free(&w->later);
		return;
	}
	if (is_written) {
		w->stage = IN_JOBS;
		w->since = mk_now_usec();
	}
	mk_wtimer_start(t, age_ms >= SLOW_POLL_MS && w->stage != WRITTEN ? SLOW_POLL_MS : POLL_MS, check);
}

void mk_reconcile_when_stored(const struct mk_jid *account)
{
	struct mk_map_node *n;
	struct writes *w;
	uint64_t hash;

	if (mk_cluster == NULL)
		return;
	if (mk_self == NULL) {
		mk_reconcile_at_home(account, MK_RECONCILE_STORED, 0);
		return;
	}
	if (pending.eq == NULL)
		mk_map_init(&pending, is_of);
	hash = mk_node_fingerprint(account);
	if ((n = mk_map_find(&pending, hash, account, 0)) != NULL) {
		MK_CONTAINER(n, struct writes, node)->has_more = true;
		return;
	}
	w = mk_alloc(sizeof *w);
	w->account = mk_jid_to_bare(account);
	w->since = mk_now_usec();
	mk_map_insert(&pending, &w->node, hash);
	mk_adapter_later(&w->later, writes_free);
	mk_wtimer_start(&w->timer, POLL_MS, check);
}
