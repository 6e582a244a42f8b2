/*
 * adapter/acquire.c - makes this node the home of an account for a login, or finds the node that is
 *
 * The account stays here until no login is in progress and release.c finds it idle.
 */
#include "cluster/adapter/adapter.h"

#include "cluster/adapter/replicas.h"
#include "cluster/table/counts.h"
#include "domain/domain.h"
#include "loop/worker.h"
#include "main/reclaim.h"
#include "session/session.h"
#include "base/ban.h"

/* Logins in progress. An ownership request and a release of one account must reach the control thread in the
 * order in which they saw this count, so both are posted under the account's lock. */
static struct mk_counts logins = MK_COUNTS_INIT;
static pthread_mutex_t locks[MK_SHARDS] = { [0 ... MK_SHARDS - 1] = PTHREAD_MUTEX_INITIALIZER };

static pthread_mutex_t *lock_of(uint64_t account) { return &locks[mk_shard_index(account)]; }

struct request {
	struct mk_ownership_request ownership;
	struct mk_adapter_later later; /* while the former default owner settles the account */
	struct mk_jid *login;          /* the account (ref); NULL for a move, a room or a remote domain */
	mk_home_found_fn *found;
	void *arg;
};

static void request_free(struct request *r)
{
	if (r->login != NULL)
		mk_jid_unref(&r->login);
	mk_free(r);
}

static void stop_waiting(struct mk_adapter_later *l)
{
	const struct request *r = MK_CONTAINER(l, struct request, later);

	mk_list_remove(&l->node);
	r->found(r->arg, NULL);
}

static void settled(struct mk_inst *, const struct mk_cluster_reply *, size_t, void *request)
{
	struct request *r = request;

	if (mk_list_linked(&r->later.node))
		stop_waiting(&r->later);
	request_free(r);
}

static void answered(struct mk_ownership_request *o)
{
	struct request *r = MK_CONTAINER(o, struct request, ownership);

	if (o->home == MK_NODE_HERE && r->login != NULL && o->former_owner != MK_NODE_NONE) {
		mk_adapter_later(&r->later, stop_waiting);
		mk_adapter_settle_at(o->former_owner, r->login, settled, r);
		return;
	}
	if (o->home != MK_NODE_HERE)
		mk_counts_decrement(&logins, o->account);
	r->found(r->arg, mk_adapter_route_to_node(o->home));
	request_free(r);
}

/* An account with a session is not released, so its next login need not wake the control thread. */
static bool has_session_here(const struct mk_jid *who, uint64_t account)
{
	const struct mk_entity *e = mk_home_of(who) == mk_self ? mk_entity_find(who) : NULL;
	bool is_open;

	return e != NULL && e->sessions != NULL && mk_node_look_for(account, &is_open) == MK_NODE_HERE &&
	       is_open && !mk_adapter_is_leaving(account) && !mk_adapter_is_expected(account);
}

static void answer_here(struct mk_msg *m) { answered(MK_CONTAINER(m, struct mk_ownership_request, msg)); }

static void acquire(const struct mk_jid *who, bool is_login, mk_home_found_fn *found, void *arg)
{
	const uint64_t account = mk_node_fingerprint(who);
	struct request *r = mk_alloc(sizeof *r);

	*r = (struct request){ .ownership = { .account = account, .done = answered }, .found = found,
		.arg = arg };
	if (has_session_here(who, account)) {
		mk_counts_increment(&logins, account);
		r->ownership.home = MK_NODE_HERE;
		r->ownership.msg.fn = answer_here;
		mk_worker_post(mk_self, &r->ownership.msg);
		return;
	}
	if (is_login)
		r->login = mk_jid_to_bare(who);
	pthread_mutex_lock(lock_of(account));
	mk_counts_increment(&logins, account);
	mk_node_acquire(&r->ownership);
	pthread_mutex_unlock(lock_of(account));
}

void mk_adapter_acquire(const struct mk_jid *who, mk_home_found_fn *found, void *arg)
{
	acquire(who, false, found, arg);
}

void mk_adapter_login_ended(const struct mk_jid *account)
{
	mk_counts_decrement(&logins, mk_node_fingerprint(account));
	mk_adapter_entity_ended(account);
	mk_reclaim_count_login();
}

bool mk_adapter_try_release(uint64_t account)
{
	bool has_login;

	pthread_mutex_lock(lock_of(account));
	has_login = mk_counts_has(&logins, account);
	if (!has_login)
		mk_node_release(account);
	pthread_mutex_unlock(lock_of(account));
	return !has_login;
}

/* ---- during a drain or a failover ----------------------------------------------- */

#define POLL_MS 10

/* While this node drains, logins go to the account's next home node. A login waits while its account
 * moves, so that the client finds its session. */
struct search {
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	struct mk_jid *account;
	mk_home_found_fn *found;
	void *arg;
};

static void search_end(struct search *s)
{
	mk_list_remove(&s->later.node);
	mk_wtimer_stop(&s->timer);
	mk_jid_unref(&s->account);
	mk_free(s);
}

static void search_drop(struct mk_adapter_later *l)
{
	struct search *s = MK_CONTAINER(l, struct search, later);

	/* The caller will end this login like any that found its home here. */
	mk_counts_increment(&logins, mk_node_fingerprint(s->account));
	s->found(s->arg, NULL);
	search_end(s);
}

/* Rooms and remote domains are open already when they ask. */
static bool awaits_failover(const struct mk_jid *who)
{
	return mk_session_failover_delays_login(who) && mk_domain_of(who) != NULL;
}

static void poll_home(struct mk_wtimer *t)
{
	struct search *s = MK_CONTAINER(t, struct search, timer);
	uint64_t account = mk_node_fingerprint(s->account);
	bool is_open;
	int home = mk_node_look_for(account, &is_open);

	if (mk_adapter_is_leaving(account) || mk_adapter_is_expected(account) ||
	    awaits_failover(s->account)) {
		mk_wtimer_start(t, POLL_MS, poll_home);
		return;
	}
	if (home == MK_NODE_HERE)
		acquire(s->account, mk_domain_of(s->account) != NULL, s->found, s->arg);
	else
		s->found(s->arg, mk_adapter_route_to_node(home));
	search_end(s);
}

void mk_adapter_find_home(const struct mk_jid *account, mk_home_found_fn *found, void *arg)
{
	struct search *s;

	if (MK_LIKELY(!mk_adapter_is_drained() && !mk_adapter_is_expected(mk_node_fingerprint(account)) &&
	              !awaits_failover(account))) {
		acquire(account, mk_domain_of(account) != NULL, found, arg);
		return;
	}
	s = mk_alloc(sizeof *s);
	s->account = mk_jid_ref(account);
	s->found = found;
	s->arg = arg;
	mk_adapter_later(&s->later, search_drop);
	mk_wtimer_start(&s->timer, 1, poll_home);
}

/* ---- rooms and remote domains ---------------------------------------------------- */

static void on_home_found(void *arg, struct mk_away *node)
{
	struct mk_jid *who = arg;
	struct mk_entity *e = mk_entity_find(who);

	/* Another node opened it at the same time, and was first. */
	if (node != NULL && e != NULL)
		mk_slots_let_go(e);
	if (node == NULL) {
		mk_replicas_home_acquired();
		mk_adapter_login_ended(who);
	}
	mk_jid_unref(&who);
}

/* The default owner opens a room without asking. It acquires the room afterwards, because the default
 * owner changes when nodes come and go. */
void mk_adapter_entity_kept(const struct mk_jid *who)
{
	mk_adapter_find_home(who, on_home_found, mk_jid_ref(who));
}
