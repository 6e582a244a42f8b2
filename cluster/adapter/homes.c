/*
 * adapter/homes.c - when an account, a room or a remote domain is at home here, and until when
 *
 * Who logs in asks for the account. It stays here until nothing is open of it, no login is under way,
 * and all that it stored is written: then another node reads what there is. The same holds for the
 * registrar of an account that is open nowhere, which stores what comes for it.
 */
#include "cluster/adapter/adapter.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/log.h"
#include "cluster/adapter/replicas.h"
#include "cluster/channel/channel.h"
#include "cluster/channel/order.h"
#include "loop/worker.h"
#include "route/route.h"
#include "session/session.h"
#include "store/store.h"
#include "base/ban.h"

#define LOOK_AGAIN 100                 /* ms                                    */
#define GOING      10                  /* ms until it may have gone to another node */
#define TOUCHED    5000                /* ms: what was stored longer ago is written */

/* Logins that have begun, and those of them that are over, by a part of the account's fingerprint. A
 * release and a claim must not cross on their way to the control thread, so both are posted under the
 * lock. */
#define BUCKETS 4096
static struct bucket { pthread_mutex_t lock; uint32_t begun, over; } buckets[BUCKETS];
/* When something came for an account that is at home here; ms, wrapping. */
#define MARKS 65536
static _Atomic uint32_t marks[MARKS];
static _Atomic uint32_t held[MARKS];   /* jobs at work for an account           */

static struct bucket *bucket_of(uint64_t account) { return &buckets[account % BUCKETS]; }
static uint32_t now_ms(void) { return (uint32_t)(mk_now_usec() / 1000); }

struct mk_away *mk_adapter_route_to_home(const struct mk_jid *entity, unsigned hops)
{
	uint64_t account = mk_node_fingerprint(entity);
	struct mk_away *wait;
	bool is_open;
	int home;

	if (MK_UNLIKELY(mk_self == NULL) && mk_channels_are_rerouting())
		return mk_adapter_away_later();
	home = mk_node_look_for(account, &is_open);
	/* What a job has sent before, the home worker of its recipient has sent on. */
	if (MK_UNLIKELY(mk_self == NULL) && home == MK_NODE_HERE && mk_order_is_in_flight(account))
		return mk_adapter_away_later();
	wait = mk_channel_wait(account, hops, home);
	if (MK_UNLIKELY(wait != NULL))
		return wait;
	if (home == MK_NODE_HERE && mk_session_failover_is_pending(account))
		return mk_adapter_away_later();
	if (home == MK_NODE_HERE)
		atomic_store_explicit(&marks[account % MARKS], now_ms() | 1, memory_order_relaxed);
	return mk_adapter_route_to_node(home);
}

void mk_adapter_entity_held(const struct mk_jid *who, bool is_held)
{
	_Atomic uint32_t *n = &held[mk_node_fingerprint(who) % MARKS];

	if (is_held)
		atomic_fetch_add(n, 1);
	else
		atomic_fetch_sub(n, 1);
}

static _Thread_local struct mk_list waiting;

void mk_adapter_later(struct mk_adapter_later *l, void (*drop)(struct mk_adapter_later *l))
{
	if (waiting.next == NULL)
		mk_list_init(&waiting);
	l->drop = drop;
	mk_list_push(&waiting, &l->node);
}

void mk_adapter_homes_end(void)
{
	struct mk_list *n;

	while (waiting.next != NULL && (n = mk_list_pop(&waiting)) != NULL) {
		struct mk_adapter_later *l = MK_CONTAINER(n, struct mk_adapter_later, node);
		l->drop(l);
	}
}

/* ---- logins -------------------------------------------------------------------- */

struct claim {
	struct mk_ownership_request c;
	void (*found)(void *arg, struct mk_away *node);
	void *arg;
};

static void login_over(uint64_t account)
{
	struct bucket *b = bucket_of(account);

	pthread_mutex_lock(&b->lock);
	b->over++;
	pthread_mutex_unlock(&b->lock);
}

static void answered(struct mk_ownership_request *c)
{
	struct claim *x = MK_CONTAINER(c, struct claim, c);

	if (c->home != MK_NODE_HERE)
		login_over(c->account);
	x->found(x->arg, mk_adapter_route_to_node(c->home));
	mk_free(x);
}

void mk_adapter_claim(const struct mk_jid *account, void (*found)(void *arg, struct mk_away *node),
	void *arg)
{
	struct claim *x = mk_alloc(sizeof *x);
	struct bucket *b;

	*x = (struct claim){ { .account = mk_node_fingerprint(account), .done = answered }, found, arg };
	b = bucket_of(x->c.account);
	pthread_mutex_lock(&b->lock);
	b->begun++;
	mk_node_acquire(&x->c);
	pthread_mutex_unlock(&b->lock);
}

/* While this node is drained, nothing new is at home here. Nor is a client faster than its session. */
struct search {
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	struct mk_jid *account;
	void (*found)(void *arg, struct mk_away *node);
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

	s->found(s->arg, NULL);
	search_end(s);
}

static void look_elsewhere(struct mk_wtimer *t)
{
	struct search *s = MK_CONTAINER(t, struct search, timer);
	uint64_t account = mk_node_fingerprint(s->account);
	bool is_open;
	int home = mk_node_look_for(account, &is_open);

	if (mk_adapter_is_going(account) || mk_adapter_is_expected(account)) {
		mk_wtimer_start(t, GOING, look_elsewhere);
		return;
	}
	if (home == MK_NODE_HERE)
		mk_adapter_claim(s->account, s->found, s->arg);
	else
		s->found(s->arg, mk_adapter_route_to_node(home));
	search_end(s);
}

void mk_adapter_find_home(const struct mk_jid *account, void (*found)(void *arg, struct mk_away *node),
	void *arg)
{
	struct search *s;

	if (MK_LIKELY(!mk_adapter_is_drained() && !mk_adapter_is_expected(mk_node_fingerprint(account)))) {
		mk_adapter_claim(account, found, arg);
		return;
	}
	s = mk_alloc(sizeof *s);
	s->account = mk_jid_ref(account);
	s->found = found;
	s->arg = arg;
	mk_adapter_later(&s->later, search_drop);
	mk_wtimer_start(&s->timer, 1, look_elsewhere);
}

/* ---- the end ------------------------------------------------------------------- */

struct leaving {
	struct mk_adapter_later later;
	struct mk_msg msg;
	struct mk_wtimer timer;
	struct mk_jid *who;
	struct mk_append_point rows;   /* as of since                           */
	uint32_t since;
};

static void leaving_free(struct leaving *l)
{
	mk_list_remove(&l->later.node);
	mk_wtimer_stop(&l->timer);
	mk_jid_unref(&l->who);
	mk_free(l);
}

static void leaving_drop(struct mk_adapter_later *l) { leaving_free(MK_CONTAINER(l, struct leaving, later)); }

static void begin_to_leave(struct leaving *l);

/* Something came for it meanwhile, and may have been stored. */
static bool was_touched(uint64_t account, uint32_t since)
{
	uint32_t mark = atomic_load_explicit(&marks[account % MARKS], memory_order_relaxed);

	return (int32_t)(mark - since) >= 0;
}

bool mk_adapter_give_back(uint64_t account)
{
	struct bucket *b = bucket_of(account);
	bool has_login;

	pthread_mutex_lock(&b->lock);
	has_login = b->begun != b->over;
	if (!has_login)
		mk_node_release(account);
	pthread_mutex_unlock(&b->lock);
	return !has_login;
}

static void leave(struct mk_wtimer *t)
{
	struct leaving *l = MK_CONTAINER(t, struct leaving, timer);
	uint64_t account = mk_node_fingerprint(l->who);

	/* It is open again: its next end comes here, too. */
	if (mk_entity_find(l->who) != NULL) {
		leaving_free(l);
		return;
	}
	if (was_touched(account, l->since)) {
		begin_to_leave(l);
		return;
	}
	if (!mk_append_is_past(&l->rows)) {
		mk_wtimer_start(t, LOOK_AGAIN, leave);
		return;
	}
	/* A login that is under way ends here, whatever becomes of it. */
	mk_adapter_give_back(account);
	leaving_free(l);
}

static void begin_to_leave(struct leaving *l)
{
	if (!mk_list_linked(&l->later.node))
		mk_adapter_later(&l->later, leaving_drop);
	l->since = now_ms();
	mk_append_point(&l->rows);
	mk_wtimer_start(&l->timer, LOOK_AGAIN, leave);
}

static void at_home(struct mk_msg *m) { begin_to_leave(MK_CONTAINER(m, struct leaving, msg)); }

/* Maybe nothing is open of it any more. */
void mk_adapter_entity_ended(const struct mk_jid *who)
{
	struct mk_worker *home = mk_home_of(who);
	struct leaving *l;

	if ((home == mk_self && mk_entity_find(who) != NULL) || !mk_node_has(mk_node_fingerprint(who)))
		return;
	l = mk_alloc(sizeof *l);
	l->who = mk_jid_to_bare(who);
	l->msg.fn = at_home;
	if (home == mk_self)
		begin_to_leave(l);
	else
		mk_worker_post(home, &l->msg);
}

void mk_adapter_login_ended(const struct mk_jid *account)
{
	login_over(mk_node_fingerprint(account));
	mk_adapter_entity_ended(account);
}

/* ---- rooms and remote domains ---------------------------------------------------- */

static void let_go(void *arg, struct mk_away *node)
{
	struct mk_jid *who = arg;
	struct mk_entity *e = mk_entity_find(who);

	/* Another node opened it at the same time, and was first. */
	if (node != NULL && e != NULL)
		mk_slots_let_go(e);
	if (node == NULL)
		mk_adapter_login_ended(who);
	mk_jid_unref(&who);
}

/* Its registrar opens it without asking, but may not stay the registrar. */
void mk_adapter_entity_kept(const struct mk_jid *who)
{
	mk_adapter_find_home(who, let_go, mk_jid_ref(who));
}

/* ---- what the control thread wants ------------------------------------------------ */

struct settling {
	struct mk_adapter_later later;
	struct mk_msg msg;
	struct mk_wtimer timer;
	struct mk_append_point rows;
	bool has_point;
	uint64_t account, ticket;
};

static void settling_drop(struct mk_adapter_later *l)
{
	struct settling *s = MK_CONTAINER(l, struct settling, later);

	mk_list_remove(&l->node);
	mk_wtimer_stop(&s->timer);
	mk_free(s);
}

static void look_whether_written(struct mk_wtimer *t)
{
	struct settling *s = MK_CONTAINER(t, struct settling, timer);

	if (atomic_load(&held[s->account % MARKS]) == 0 && !s->has_point) {
		mk_append_point(&s->rows);
		s->has_point = true;
	}
	if (!s->has_point || !mk_append_is_past(&s->rows)) {
		mk_wtimer_start(t, LOOK_AGAIN, look_whether_written);
		return;
	}
	mk_node_settled(s->ticket);
	settling_drop(&s->later);
}

static void wait_for_rows(struct mk_msg *m)
{
	struct settling *s = MK_CONTAINER(m, struct settling, msg);

	mk_adapter_later(&s->later, settling_drop);
	mk_wtimer_start(&s->timer, LOOK_AGAIN, look_whether_written);
}

void mk_adapter_settle(uint64_t account, uint64_t ticket)
{
	uint32_t mark = atomic_load_explicit(&marks[account % MARKS], memory_order_relaxed);
	struct settling *s;

	if (mark == 0 || now_ms() - mark > TOUCHED) {
		mk_node_settled(ticket);
		return;
	}
	s = mk_alloc(sizeof *s);
	s->account = account;
	s->ticket = ticket;
	s->msg.fn = wait_for_rows;
	mk_worker_post(mk_worker(0), &s->msg);
}

/* After a split there may be many: they are looked for together. */
static struct { pthread_mutex_t lock; uint64_t *v; size_t n, room; } lost = {
	.lock = PTHREAD_MUTEX_INITIALIZER };
struct losing { _Atomic unsigned workers; size_t n; uint64_t account[]; };
struct loss { struct mk_msg msg; struct mk_wtimer timer; struct losing *what; };

static int by_number(const void *a, const void *b)
{
	const uint64_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static bool end_if_lost(struct mk_entity *e, void *arg)
{
	const struct losing *l = arg;
	uint64_t account = mk_node_fingerprint(e->jid);
	struct mk_session *s, *next;

	if (bsearch(&account, l->account, l->n, sizeof account, by_number) == NULL)
		return true;
	mk_entity_keep(e);
	mk_slots_let_go(e);
	mk_session_replicas_yield(e);
	/* Its clients come back, and find the other node. */
	for (s = e->sessions; s != NULL; s = next) {
		next = s->next;
		mk_session_end(s, "reset", NULL);
	}
	mk_entity_unkeep(e);
	return true;
}

static void end_lost(struct mk_msg *m)
{
	struct loss *x = MK_CONTAINER(m, struct loss, msg);

	mk_entities_each(mk_self, end_if_lost, x->what);
	if (atomic_fetch_sub(&x->what->workers, 1) == 1)
		mk_free(x->what);
	mk_free(x);
}

static void look_for_lost(struct mk_wtimer *t)
{
	struct losing *l;

	pthread_mutex_lock(&lost.lock);
	l = mk_alloc(sizeof *l + lost.n * sizeof l->account[0]);
	l->n = lost.n;
	memcpy(l->account, lost.v, lost.n * sizeof l->account[0]);
	lost.n = 0;
	pthread_mutex_unlock(&lost.lock);
	qsort(l->account, l->n, sizeof l->account[0], by_number);
	mk_log(NULL, MK_NOTICE, "another node has the same accounts or rooms, and keeps them", "number=%zu",
		l->n);
	atomic_init(&l->workers, mk_worker_count);
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct loss *x = mk_alloc(sizeof *x);
		x->what = l;
		x->msg.fn = end_lost;
		mk_worker_post(mk_worker(k), &x->msg);
	}
	mk_free(MK_CONTAINER(t, struct loss, timer));
}

static void wait_for_more(struct mk_msg *m)
{
	mk_wtimer_start(&MK_CONTAINER(m, struct loss, msg)->timer, LOOK_AGAIN, look_for_lost);
}

void mk_adapter_lost(uint64_t account)
{
	bool is_first;

	pthread_mutex_lock(&lost.lock);
	if (lost.n == lost.room) {
		lost.room = lost.room * 2 + 64;
		lost.v = mk_realloc(lost.v, lost.room * sizeof lost.v[0]);
	}
	is_first = lost.n == 0;
	lost.v[lost.n++] = account;
	pthread_mutex_unlock(&lost.lock);
	if (is_first) {
		struct loss *x = mk_alloc(sizeof *x);
		x->msg.fn = wait_for_more;
		mk_worker_post(mk_worker(0), &x->msg);
	}
}

void mk_adapter_homes_begin(void)
{
	for (int k = 0; k < BUCKETS; k++)
		pthread_mutex_init(&buckets[k].lock, NULL);
}
