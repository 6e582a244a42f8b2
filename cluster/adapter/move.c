/*
 * adapter/move.c - accounts and rooms go to another node, while this one runs
 *
 * 1. Clients of an account are disconnected. Sessions that wait for their clients (XEP-0198) are packed;
 *    the others end as always. Of a room, all rows are written.
 * 2. The next home gets what was packed, and holds the entity: stanzas and logins wait there.
 * 3. This node gives it back. A plugin that keeps a room here tells the new home what it knows.
 * 4. Others may not know that yet. What still comes here follows, until each worker of each node has said
 *    that it sends no more, and all has arrived. Then the new home puts all in order, and goes on.
 */
#include "cluster/adapter/adapter.h"

#include <stdio.h>

#include "cluster/channel/order.h"
#include "cluster/proxy/proxy.h"
#include "cluster/table/counts.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "session/pack.h"
#include "store/journal.h"
#include "store/store.h"
#include "base/ban.h"

#define SOON     2                     /* ms                                    */
#define PATIENCE (5000 * INT64_C(1000))        /* for what is under way to end  */
#define MARKS_IN (2000 * INT64_C(1000))        /* for workers of all nodes to speak */
#define FOLLOW   (50 * INT64_C(1000))  /* for what nobody has counted on        */
#define ASK_MS   15000

/* Messages of the core to itself. */
#define COMES   "entity-comes"         /* to the next home; bytes: an account   */
#define GIVEN   "entity-given"         /* to all nodes: this one is its home no more */
#define MARK    "entity-mark"          /* from their workers, behind what they have sent here */
#define ALL     "entity-all"           /* to the new home: all has followed     */
enum { VERSION = 1 };

static struct mk_counts going = MK_COUNTS_INIT, expected = MK_COUNTS_INIT;
static _Atomic uint64_t accounts, rooms, on_way, failed;
/* Of this worker. */
static _Thread_local struct { struct mk_list leavers, comers; bool is_over; } here;

bool mk_adapter_is_going(uint64_t account) { return mk_counts_has(&going, account); }

bool mk_adapter_is_expected(uint64_t account) { return mk_counts_has(&expected, account); }

struct mk_adapter_moved mk_adapter_moved_so_far(void)
{
	return (struct mk_adapter_moved){ atomic_load(&accounts), atomic_load(&rooms), atomic_load(&on_way),
		atomic_load(&failed) };
}

static void add(struct mk_list *to, struct mk_list *node)
{
	if (to->next == NULL)
		mk_list_init(to);
	mk_list_push(to, node);
}

/* ---- what goes ------------------------------------------------------------------- */

struct leaver {
	struct mk_adapter_later later;
	struct mk_list node;           /* here.leavers                          */
	struct mk_wtimer timer;
	struct mk_jid *who;
	uint64_t account;
	struct mk_entity *entity;      /* NULL: it is not held yet              */
	struct mk_append_point rows;   /* as of the beginning                   */
	mk_usec since;                 /* of this part of the way               */
	int to;                        /* who holds it; < 0: nobody             */
	uint32_t marks, wanted;        /* of workers                            */
	bool is_room;
	bool is_asked;                 /* an answer has to come                 */
	bool is_given, is_known, is_told;      /* parts 3 and 4                 */
};

typedef void answered_fn(struct mk_inst *i, const struct mk_cluster_reply *r, size_t n, void *leaver);

static void leaver_end(struct leaver *l)
{
	struct mk_entity *e = l->entity;

	mk_list_remove(&l->later.node);
	mk_list_remove(&l->node);
	mk_wtimer_stop(&l->timer);
	mk_counts_decrement(&going, l->account);
	atomic_fetch_sub(&on_way, 1);
	mk_jid_unref(&l->who);
	mk_free(l);
	if (e != NULL)
		mk_entity_release(e);
}

static void leaver_drop(struct mk_adapter_later *x)
{
	struct leaver *l = MK_CONTAINER(x, struct leaver, later);

	mk_wtimer_stop(&l->timer);
	if (l->is_asked)               /* its answer comes in any case          */
		mk_list_remove(&x->node);
	else
		leaver_end(l);
}

static void ask(struct leaver *l, int node, const char *name, struct mk_str bytes, answered_fn *done)
{
	l->is_asked = true;
	mk_cluster_ask(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = name, .node = node,
		.about = mk_streq(name, COMES) ? l->who : NULL, .bytes = bytes }, ASK_MS, done, l);
}

static struct mk_str name_of(const struct leaver *l) { return mk_strz(mk_jid_full(l->who)); }

/* Whether l has ended with its worker. */
static bool is_over(struct leaver *l, const struct mk_cluster_reply *replies)
{
	l->is_asked = false;
	if (replies == NULL)
		leaver_end(l);
	return replies == NULL;
}

/* ---- 4. what follows ------------------------------------------------------------- */

/* What they have not delivered goes back to routing, unless it has gone along. */
static void end_sessions(struct mk_entity *e, enum mk_close_reason why)
{
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		mk_session_close(s, why, NULL, NULL);
	}
}

static void goes_on(struct mk_inst *i, const struct mk_cluster_reply *r, size_t n, void *leaver)
{
	struct leaver *l = leaver;

	(void)i, (void)n;
	if (is_over(l, r))
		return;
	atomic_fetch_add(l->is_room ? &rooms : r->err == 0 ? &accounts : &failed, 1);
	end_sessions(l->entity, r->err == 0 ? MK_CLOSE_MOVED : MK_CLOSE_KICKED);
	l->since = mk_now_usec();
}

/* What has followed may still be on a detour: the new home sends it back as long as it does not know that it
 * is the home, and later ones wait there for it (channel/order.h). */
static bool has_all_arrived(const struct leaver *l)
{
	return l->marks >= l->wanted && !mk_order_is_in_flight(l->account);
}

static void send_after(struct mk_wtimer *t)
{
	struct leaver *l = MK_CONTAINER(t, struct leaver, timer);
	mk_usec age = mk_now_usec() - l->since;

	mk_entity_forward(l->entity);
	if (l->is_known && !l->is_told && (has_all_arrived(l) || age > MARKS_IN)) {
		l->is_told = true;
		ask(l, l->to, ALL, name_of(l), goes_on);
	}
	if (l->is_asked || !l->is_told || age < FOLLOW)
		mk_wtimer_start(t, SOON, send_after);
	else
		leaver_end(l);
}

static void on_mark(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	(void)i, (void)q;
	for (struct mk_list *n = here.leavers.next; n != NULL && n != &here.leavers; n = n->next) {
		struct leaver *l = MK_CONTAINER(n, struct leaver, node);
		if (l->entity == e && mk_jid_eq(l->who, m->about))
			l->marks++;
	}
}

static void all_know(struct mk_inst *i, const struct mk_cluster_reply *r, size_t n, void *leaver)
{
	struct leaver *l = leaver;

	(void)i;
	if (is_over(l, r))
		return;
	for (size_t k = 0; k < n; k++) {
		int64_t workers;
		if (r[k].err == 0 && mk_parse_int(r[k].bytes, 0, UINT16_MAX, &workers) == 0)
			l->wanted += (uint32_t)workers;
	}
	l->is_known = true;
	l->since = mk_now_usec();
}

/* ---- 3. this node is its home no more -------------------------------------------- */

static void give(struct mk_wtimer *t)
{
	struct leaver *l = MK_CONTAINER(t, struct leaver, timer);

	if (!l->is_given)
		l->is_given = mk_adapter_try_release(l->account);
	if (!l->is_given || mk_node_has(l->account)) {
		mk_wtimer_start(t, 1, give);
		return;
	}
	mk_slots_let_go(l->entity);
	ask(l, MK_CLUSTER_ALL, GIVEN, name_of(l), all_know);
	send_after(t);
}

/* ---- 2. the next home ------------------------------------------------------------ */

static void is_held_there(struct mk_inst *i, const struct mk_cluster_reply *r, size_t n, void *leaver)
{
	struct leaver *l = leaver;

	(void)i, (void)n;
	if (is_over(l, r))
		return;
	if (r->err == 0 || l->is_room) {
		give(&l->timer);
		return;
	}
	/* An older version, for example. */
	atomic_fetch_add(&failed, 1);
	end_sessions(l->entity, MK_CLOSE_KICKED);
	leaver_end(l);
}

static void offer(struct leaver *l, struct mk_entity *e, struct mk_str bytes)
{
	mk_entity_hold(e);
	l->entity = e;
	ask(l, l->to, COMES, bytes, is_held_there);
}

/* ---- 1. what is under way here --------------------------------------------------- */

static void begin(const struct mk_entity *e, bool is_room, void (*go)(struct mk_wtimer *t))
{
	uint64_t account = mk_node_fingerprint(e->jid);
	struct leaver *l;

	if (mk_adapter_is_going(account))
		return;
	l = mk_alloc(sizeof *l);
	l->who = mk_jid_ref(e->jid);
	l->account = account;
	l->is_room = is_room;
	l->since = mk_now_usec();
	mk_append_point(&l->rows);
	mk_counts_increment(&going, account);
	atomic_fetch_add(&on_way, 1);
	mk_adapter_later(&l->later, leaver_drop);
	add(&here.leavers, &l->node);
	mk_wtimer_start(&l->timer, 1, go);
}

static void room_goes(struct mk_wtimer *t)
{
	struct leaver *l = MK_CONTAINER(t, struct leaver, timer);
	struct mk_entity *e = mk_entity_find(l->who);

	l->to = mk_node_successor_of(l->who);
	if (e == NULL || l->to < 0)
		leaver_end(l);
	else if (!mk_append_is_past(&l->rows) || e->held != 0 || e->queue_n != 0 || mk_order_holds(l->who))
		mk_wtimer_start(t, SOON, room_goes);
	else
		offer(l, e, MK_STR_NONE);
}

void mk_adapter_move_room(const struct mk_entity *e) { begin(e, true, room_goes); }

/* to: the node that its clients should try first; below 0: none. */
static void disconnect(struct mk_entity *e, int to)
{
	mk_entity_keep(e);
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		if (s->stream == NULL || (to >= 0 && mk_proxy_redirect(s->stream, to)))
			continue;
		mk_stream_send_error(s->stream, "system-shutdown", NULL, NULL, NULL);
		mk_stream_shut(s->stream, MK_CLOSE_LOST);
	}
	mk_entity_unkeep(e);
}

static void account_goes(struct mk_wtimer *t)
{
	struct leaver *l = MK_CONTAINER(t, struct leaver, timer);
	struct mk_entity *e = mk_entity_find(l->who);
	struct mk_pack *p;
	int r;

	l->to = mk_node_successor_of(l->who);
	if (e != NULL) {
		disconnect(e, l->to);
		e = mk_entity_find(l->who);
	}
	if (e == NULL || e->sessions == NULL || l->to < 0) {
		leaver_end(l);
		return;
	}
	/* What it sends from its next home would overtake that. */
	if (mk_order_holds(l->who)) {
		l->since = mk_now_usec();
		mk_wtimer_start(t, SOON, account_goes);
		return;
	}
	p = mk_pack_new(false);
	r = mk_entity_pack(e, p);
	if (r == 0 && p->n <= MK_CLUSTER_BYTES) {
		offer(l, e, (struct mk_str){ p->p, p->n });
	} else if (r == -MK_EAGAIN && mk_now_usec() - l->since < PATIENCE) {
		mk_wtimer_start(t, SOON, account_goes);
	} else {
		atomic_fetch_add(&failed, 1);
		mk_entity_keep(e);
		end_sessions(e, MK_CLOSE_KICKED);
		mk_entity_unkeep(e);
		leaver_end(l);
	}
	mk_pack_free(&p);
}

void mk_adapter_move_account(const struct mk_entity *e) { begin(e, false, account_goes); }

/* ---- what the other nodes do ----------------------------------------------------- */

/* Until this one knows that the home has changed. */
struct witness {
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	struct mk_jid *who;
	int home;                      /* that has given it back                */
	mk_usec since;
	struct mk_cluster_question *question;
};
struct mark { struct mk_msg msg; struct mk_jid *who; int home; };

static void witness_end(struct witness *w, int err)
{
	char workers[16];

	snprintf(workers, sizeof workers, "%u", mk_worker_count);
	mk_cluster_answer(&w->question, err, err == 0 ? mk_strz(workers) : MK_STR_NONE);
	mk_list_remove(&w->later.node);
	mk_wtimer_stop(&w->timer);
	mk_jid_unref(&w->who);
	mk_free(w);
}

static void witness_drop(struct mk_adapter_later *x)
{
	witness_end(MK_CONTAINER(x, struct witness, later), -MK_ECLOSED);
}

static void send_mark(struct mk_msg *x)
{
	struct mark *m = MK_CONTAINER(x, struct mark, msg);

	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = MARK, .node = m->home, .about = m->who });
	mk_jid_unref(&m->who);
	mk_free(m);
}

static void look_whether_known(struct mk_wtimer *t)
{
	struct witness *w = MK_CONTAINER(t, struct witness, timer);
	bool is_open;

	if (mk_node_look_for(mk_node_fingerprint(w->who), &is_open) == w->home &&
	    mk_now_usec() - w->since < PATIENCE) {
		mk_wtimer_start(t, 1, look_whether_known);
		return;
	}
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct mark *m = mk_alloc(sizeof *m);
		*m = (struct mark){ { NULL, send_mark }, mk_jid_ref(w->who), w->home };
		mk_worker_post(mk_worker(k), &m->msg);
	}
	witness_end(w, 0);
}

static void on_given(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_jid *who = NULL;
	struct witness *w;

	(void)i, (void)e;
	if (q == NULL || mk_jid_parse(m->bytes, &who) < 0) {
		if (q != NULL)
			mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	w = mk_alloc(sizeof *w);
	w->who = who;
	w->home = m->node;
	w->since = mk_now_usec();
	w->question = q;
	mk_adapter_later(&w->later, witness_drop);
	look_whether_known(&w->timer);
}

/* ---- what comes ------------------------------------------------------------------ */

struct comer {
	struct mk_adapter_later later;
	struct mk_list node;           /* here.comers                           */
	struct mk_wtimer timer;
	struct mk_task task;
	struct mk_jid *who;
	struct mk_entity *entity;      /* held                                  */
	int from;
	bool is_expected;
	bool is_claimed;               /* an answer has to come                 */
	mk_usec since;
	struct mk_cluster_question *question;  /* of ALL                        */
	size_t n;
	char bytes[];                  /* 0: a room                             */
};

static void expect(struct comer *c, bool is_expected)
{
	const uint64_t account = mk_node_fingerprint(c->who);

	if (is_expected && !c->is_expected)
		mk_counts_increment(&expected, account);
	else if (!is_expected && c->is_expected)
		mk_counts_decrement(&expected, account);
	c->is_expected = is_expected;
}

static void comer_end(struct comer *c, int err)
{
	struct mk_entity *e = c->entity;

	expect(c, false);
	if (c->question != NULL)
		mk_cluster_answer(&c->question, err, MK_STR_NONE);
	mk_list_remove(&c->later.node);
	mk_list_remove(&c->node);
	mk_journal_unwait(&c->task);
	mk_wtimer_stop(&c->timer);
	mk_jid_unref(&c->who);
	explicit_bzero(c->bytes, c->n);
	mk_free(c);
	mk_entity_release(e);
}

static void comer_drop(struct mk_adapter_later *x)
{
	struct comer *c = MK_CONTAINER(x, struct comer, later);

	here.is_over = true;
	if (c->is_claimed)
		mk_list_remove(&x->node);
	else
		comer_end(c, -MK_ECLOSED);
}

/* Its stanzas are on this node's disk, so the other one may forget them. */
static void is_kept(struct mk_task *t)
{
	struct comer *c = MK_CONTAINER(t, struct comer, task);
	struct mk_jid *who = mk_jid_ref(c->who);

	comer_end(c, c->n == 0 || c->entity->sessions != NULL ? 0 : -MK_ENOENT);
	mk_adapter_login_ended(who);
	mk_jid_unref(&who);
}

static void look_whether_all(struct mk_wtimer *t)
{
	struct comer *c = MK_CONTAINER(t, struct comer, timer);

	/* Or the other node is lost. */
	if (c->question == NULL && mk_now_usec() - c->since < PATIENCE) {
		mk_wtimer_start(t, SOON, look_whether_all);
		return;
	}
	mk_entity_sort(c->entity);
	c->task.run = is_kept;
	mk_journal_wait(mk_journal_synced(MK_DURABLE_ASYNC), &c->task);
}

static void found(void *arg, struct mk_away *node)
{
	struct comer *c = arg;

	c->is_claimed = false;
	if (here.is_over) {
		comer_end(c, -MK_ECLOSED);
		return;
	}
	/* Somebody has logged in meanwhile, and that node was asked first. */
	if (node != NULL) {
		mk_entity_forward(c->entity);
		comer_end(c, -MK_ECONFLICT);
		return;
	}
	if (c->n != 0) {
		mk_entity_unpack((struct mk_str){ c->bytes, c->n }, NULL, 0);
		mk_entity_go_on(c->entity);
	}
	expect(c, false);
	c->since = mk_now_usec();
	look_whether_all(&c->timer);
}

static void look_whether_given(struct mk_wtimer *t)
{
	struct comer *c = MK_CONTAINER(t, struct comer, timer);
	bool is_open;

	if (mk_node_look_for(mk_node_fingerprint(c->who), &is_open) == c->from && is_open &&
	    mk_now_usec() - c->since < 2 * PATIENCE) {
		mk_wtimer_start(t, 1, look_whether_given);
		return;
	}
	c->is_claimed = true;
	mk_adapter_acquire(c->who, found, c);
}

static void on_comes(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct comer *c;
	int r = 0;

	(void)i;
	if (m->about == NULL || q == NULL)
		return;
	if (m->bytes.n != 0 && mk_packed_home(m->bytes) != mk_self)
		r = -MK_EINVAL;
	else if (here.is_over || mk_streams_are_ending())
		r = -MK_ECLOSED;
	else if (mk_adapter_is_drained() || (m->bytes.n != 0 && mk_domain_of(m->about) == NULL))
		r = -MK_ENOENT;
	else if (e != NULL && e->sessions != NULL)
		r = -MK_ECONFLICT;
	mk_cluster_answer(&q, r, MK_STR_NONE);
	if (r < 0)
		return;
	c = mk_alloc(sizeof *c + m->bytes.n);
	c->who = mk_jid_to_bare(m->about);
	c->entity = mk_entity_get(c->who);
	c->from = m->node;
	c->since = mk_now_usec();
	c->n = m->bytes.n;
	if (c->n != 0)
		memcpy(c->bytes, m->bytes.p, c->n);
	mk_entity_hold(c->entity);
	expect(c, c->n != 0);
	mk_adapter_later(&c->later, comer_drop);
	add(&here.comers, &c->node);
	look_whether_given(&c->timer);
}

struct all { struct mk_msg msg; struct mk_jid *who; struct mk_cluster_question *question; };

static void all_came(struct mk_msg *x)
{
	struct all *a = MK_CONTAINER(x, struct all, msg);

	for (struct mk_list *n = here.comers.next; n != NULL && n != &here.comers; n = n->next) {
		struct comer *c = MK_CONTAINER(n, struct comer, node);
		if (!mk_jid_eq(c->who, a->who) || c->question != NULL)
			continue;
		/* What came before it in this turn is in the queue when the timer looks. */
		c->question = a->question;
		a->question = NULL;
		break;
	}
	if (a->question != NULL)
		mk_cluster_answer(&a->question, -MK_ENOENT, MK_STR_NONE);
	mk_jid_unref(&a->who);
	mk_free(a);
}

static void on_all(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_jid *who = NULL;
	struct all *a;

	(void)i, (void)e;
	if (q == NULL || mk_jid_parse(m->bytes, &who) < 0) {
		if (q != NULL)
			mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	a = mk_alloc(sizeof *a);
	a->who = who;
	a->question = q;
	a->msg.fn = all_came;
	mk_worker_post(mk_home_of(who), &a->msg);
}

void mk_adapter_move_begin(void)
{
	mk_cluster_handle(NULL, COMES, VERSION, on_comes);
	mk_cluster_handle(NULL, GIVEN, VERSION, on_given);
	mk_cluster_handle(NULL, MARK, VERSION, on_mark);
	mk_cluster_handle(NULL, ALL, VERSION, on_all);
}
