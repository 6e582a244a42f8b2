/*
 * adapter/move.c - moves an account or a room to another node while this one runs
 *
 * 1. An account's clients are disconnected. Resumable sessions (XEP-0198) are packed, and the others end. A
 *    room waits until its rows are written.
 * 2. The successor gets the packed state (OFFER), and holds the entity, so stanzas and logins queue there.
 * 3. This node releases the entity. A room's plugin sends its state to the successor itself. An account's
 *    rows may still be queued here, so the successor's write-behind waits for them (handover.h).
 * 4. Peers may still send here. This node forwards those stanzas until every worker of every node has sent
 *    MARK and all have arrived. After COMPLETE the successor sorts its queue and continues.
 */
#include "cluster/adapter/drain.h"

#include <stdio.h>

#include "base/log.h"
#include "cluster/adapter/handover.h"
#include "cluster/channel/channel.h"
#include "cluster/channel/order.h"
#include "cluster/proxy/proxy.h"
#include "cluster/table/counts.h"
#include "loop/worker.h"
#include "route/fanout.h"
#include "route/nodes.h"
#include "session/pack.h"
#include "store/journal.h"
#include "store/store.h"
#include "stream/settle.h"
#include "base/ban.h"

#define POLL_MS    2
#define BUSY_USEC  mk_nodes_timeout(5000000)   /* for work in progress to end */
#define INPUT_USEC mk_nodes_timeout(500000)    /* for the last acknowledgements */
#define MARKS_USEC mk_nodes_timeout(2000000)   /* for the MARK of every worker */
#define GRACE_USEC mk_nodes_timeout(50000)     /* for stanzas that come after the marks */
#define ASK_MS     mk_nodes_timeout(15000)

/* Messages between nodes. */
#define OFFER    "entity-comes"        /* to the successor; bytes: a packed account */
#define RELEASED "entity-given"        /* to all nodes: the sender is no longer the home */
#define MARK     "entity-mark"         /* from each worker, behind its last stanza for here */
#define COMPLETE "entity-all"          /* to the successor: everything is forwarded */
enum { VERSION = 1 };

static struct mk_counts leaving = MK_COUNTS_INIT, expected = MK_COUNTS_INIT;
static _Atomic uint64_t accounts, rooms, in_progress, failed;
/* Of this worker. */
static _Thread_local struct { struct mk_list departures, arrivals; bool is_stopping; } here;

bool mk_adapter_is_leaving(uint64_t account) { return mk_counts_has(&leaving, account); }

bool mk_adapter_is_expected(uint64_t account) { return mk_counts_has(&expected, account); }

struct mk_move_counts mk_adapter_move_counts(void)
{
	return (struct mk_move_counts){ atomic_load(&accounts), atomic_load(&rooms),
		atomic_load(&in_progress), atomic_load(&failed) };
}

static void add(struct mk_list *to, struct mk_list *node)
{
	if (to->next == NULL)
		mk_list_init(to);
	mk_list_push(to, node);
}

/* ---- the node that the entity leaves ------------------------------------------- */

struct departure {
	struct mk_adapter_later later;
	struct mk_list node;           /* here.departures */
	struct mk_wtimer timer;
	struct mk_jid *who;
	uint64_t account;
	struct mk_entity *entity;      /* NULL: it is not held yet */
	struct mk_append_point rows;   /* as of the beginning */
	mk_usec since;                 /* the start of the current step */
	int to;                        /* the successor; below 0: none */
	uint32_t marks, wanted;        /* MARK messages */
	bool is_room;
	bool is_deaf;                  /* its clients are no longer read */
	bool is_asked;                 /* a reply is pending */
	bool is_released, is_announced, is_complete;   /* steps 3 and 4 */
};

static void count_failure(const struct departure *l, const char *step, int err)
{
	atomic_fetch_add(&failed, 1);
	mk_log(NULL, MK_WARN, "an account could not move to another node; its sessions end",
		"user=%s step=%s error=\"%s\"", mk_jid_full(l->who), step, mk_strerror(-err));
}

typedef void answered_fn(struct mk_inst *i, const struct mk_cluster_reply *r, size_t n, void *departure);

static void departure_end(struct departure *l)
{
	struct mk_entity *e = l->entity;

	mk_list_remove(&l->later.node);
	mk_list_remove(&l->node);
	mk_wtimer_stop(&l->timer);
	mk_counts_decrement(&leaving, l->account);
	atomic_fetch_sub(&in_progress, 1);
	mk_jid_unref(&l->who);
	mk_free(l);
	if (e != NULL)
		mk_entity_release(e);
}

static void departure_drop(struct mk_adapter_later *x)
{
	struct departure *l = MK_CONTAINER(x, struct departure, later);

	mk_wtimer_stop(&l->timer);
	if (l->is_asked)               /* the reply callback always runs, and frees l */
		mk_list_remove(&x->node);
	else
		departure_end(l);
}

static void ask(struct departure *l, int node, const char *name, struct mk_str bytes, answered_fn *done)
{
	l->is_asked = true;
	mk_cluster_ask(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = name, .node = node,
		.about = mk_streq(name, OFFER) ? l->who : NULL, .bytes = bytes }, ASK_MS, done, l);
}

static struct mk_str name_of(const struct departure *l) { return mk_strz(mk_jid_full(l->who)); }

/* Frees l and returns true if the request ended because the worker stops. */
static bool was_cancelled(struct departure *l, const struct mk_cluster_reply *replies)
{
	l->is_asked = false;
	if (replies == NULL)
		departure_end(l);
	return replies == NULL;
}

/* ---- 4. forwarding ------------------------------------------------------------- */

/* Their undelivered stanzas are routed again, unless they moved with the session. */
static void end_sessions(struct mk_entity *e, enum mk_close_reason why)
{
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		mk_session_close(s, why, NULL, NULL);
	}
}

static void on_completed(struct mk_inst *, const struct mk_cluster_reply *r, size_t, void *departure)
{
	struct departure *l = departure;

	if (was_cancelled(l, r))
		return;
	if (l->is_room || r->err == 0)
		atomic_fetch_add(l->is_room ? &rooms : &accounts, 1);
	else
		count_failure(l, "complete", r->err);
	end_sessions(l->entity, r->err == 0 ? MK_CLOSE_MOVED : MK_CLOSE_KICKED);
	l->since = mk_now_usec();
}

/* A forwarded stanza may be on a detour: the successor sends it back until it knows that it is the home,
 * and later ones wait for it (channel/order.h). */
static bool has_all_arrived(const struct departure *l)
{
	return l->marks >= l->wanted && !mk_order_is_in_flight(l->account);
}

static void forward_rest(struct mk_wtimer *t)
{
	struct departure *l = MK_CONTAINER(t, struct departure, timer);
	mk_usec age = mk_now_usec() - l->since;

	mk_entity_forward(l->entity);
	if (l->is_announced && !l->is_complete && (has_all_arrived(l) || age > MARKS_USEC)) {
		l->is_complete = true;
		ask(l, l->to, COMPLETE, name_of(l), on_completed);
	}
	if (l->is_asked || !l->is_complete || age < GRACE_USEC)
		mk_wtimer_start(t, POLL_MS, forward_rest);
	else
		departure_end(l);
}

static void on_mark(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	for (struct mk_list *n = here.departures.next; n != NULL && n != &here.departures; n = n->next) {
		struct departure *l = MK_CONTAINER(n, struct departure, node);
		if (l->entity == e && mk_jid_eq(l->who, m->about))
			l->marks++;
	}
}

static void on_announced(struct mk_inst *, const struct mk_cluster_reply *r, size_t n, void *departure)
{
	struct departure *l = departure;

	if (was_cancelled(l, r))
		return;
	for (size_t k = 0; k < n; k++) {
		int64_t workers;
		if (r[k].err == 0 && mk_parse_int(r[k].bytes, 0, UINT16_MAX, &workers) == 0)
			l->wanted += (uint32_t)workers;
	}
	l->is_announced = true;
	l->since = mk_now_usec();
}

/* ---- 3. the release ------------------------------------------------------------ */

static void release(struct mk_wtimer *t)
{
	struct departure *l = MK_CONTAINER(t, struct departure, timer);

	if (!l->is_released)
		l->is_released = mk_adapter_try_release(l->account);
	if (!l->is_released || mk_node_has(l->account)) {
		mk_wtimer_start(t, 1, release);
		return;
	}
	mk_slots_let_go(l->entity);
	ask(l, MK_CLUSTER_ALL, RELEASED, name_of(l), on_announced);
	forward_rest(t);
}

/* ---- 2. the offer -------------------------------------------------------------- */

static void on_offer_answered(struct mk_inst *, const struct mk_cluster_reply *r, size_t, void *departure)
{
	struct departure *l = departure;

	if (was_cancelled(l, r))
		return;
	if (r->err == 0 || l->is_room) {
		release(&l->timer);
		return;
	}
	/* The successor has refused, for example because it is an older version. */
	count_failure(l, "offer", r->err);
	end_sessions(l->entity, MK_CLOSE_KICKED);
	departure_end(l);
}

static void offer(struct departure *l, struct mk_entity *e, struct mk_str bytes)
{
	mk_entity_hold(e);
	l->entity = e;
	ask(l, l->to, OFFER, bytes, on_offer_answered);
}

/* ---- 1. preparation ------------------------------------------------------------ */

static void begin(const struct mk_entity *e, bool is_room, void (*go)(struct mk_wtimer *t))
{
	uint64_t account = mk_node_fingerprint(e->jid);
	struct departure *l;

	if (mk_adapter_is_leaving(account))
		return;
	l = mk_alloc(sizeof *l);
	l->who = mk_jid_ref(e->jid);
	l->account = account;
	l->is_room = is_room;
	mk_channels_hurry();
	l->since = mk_now_usec();
	mk_append_point(&l->rows);
	mk_counts_increment(&leaving, account);
	atomic_fetch_add(&in_progress, 1);
	mk_adapter_later(&l->later, departure_drop);
	add(&here.departures, &l->node);
	mk_wtimer_start(&l->timer, 1, go);
}

static void prepare_room(struct mk_wtimer *t)
{
	struct departure *l = MK_CONTAINER(t, struct departure, timer);
	struct mk_entity *e = mk_entity_find(l->who);

	mk_fan_outs_finish(l->who);
	l->to = mk_node_successor_of(l->who);
	if (e == NULL || l->to < 0)
		departure_end(l);
	else if (!mk_append_is_past(&l->rows) || e->held != 0 || e->queue_n != 0 || mk_order_holds(l->who))
		mk_wtimer_start(t, POLL_MS, prepare_room);
	else
		offer(l, e, MK_STR_NONE);
}

void mk_adapter_move_room(const struct mk_entity *e) { begin(e, true, prepare_room); }

/* to: the node that its clients should try first; below 0: none. */
static void disconnect(struct mk_entity *e, int to)
{
	mk_entity_keep(e);
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		mk_settle_acknowledge(s);
		if (s->stream == NULL || (to >= 0 && mk_proxy_redirect(s->stream, to)))
			continue;
		mk_stream_send_error(s->stream, "system-shutdown", NULL, NULL, NULL);
		mk_stream_shut(s->stream, MK_CLOSE_LOST);
	}
	mk_entity_unkeep(e);
}

static bool owes_reading(struct mk_entity *e)
{
	bool owes = false;

	for (struct mk_session *s = e->sessions; s != NULL; s = s->next)
		owes |= mk_settle_hurry(s, true);
	return owes;
}

static void prepare_account(struct mk_wtimer *t)
{
	struct departure *l = MK_CONTAINER(t, struct departure, timer);
	struct mk_entity *e = mk_entity_find(l->who);
	struct mk_pack *p;
	int r;

	/* Before mk_settle_input, which stops reading. */
	if (e != NULL && !l->is_deaf && mk_now_usec() - l->since < INPUT_USEC && owes_reading(e)) {
		mk_wtimer_start(t, POLL_MS, prepare_account);
		return;
	}
	l->is_deaf = true;
	/* The successor may drain too, and then no client can resume. */
	if (e != NULL && !mk_settle_input(e) && mk_now_usec() - l->since < INPUT_USEC) {
		mk_journal_end_ack_delay();
		mk_wtimer_start(t, POLL_MS, prepare_account);
		return;
	}
	l->to = mk_node_successor_of(l->who);
	if (e != NULL) {
		disconnect(e, l->to);
		e = mk_entity_find(l->who);
	}
	if (e == NULL || e->sessions == NULL || l->to < 0) {
		departure_end(l);
		return;
	}
	/* Stanzas of this account are held here for ordering. What it sends from the successor would
	 * overtake them. */
	if (mk_order_holds(l->who)) {
		l->since = mk_now_usec();
		mk_wtimer_start(t, POLL_MS, prepare_account);
		return;
	}
	p = mk_pack_new(false);
	r = mk_entity_pack(e, p);
	if (r == 0 && p->n <= MK_CLUSTER_BYTES) {
		offer(l, e, (struct mk_str){ p->p, p->n });
	} else if (r == -MK_EAGAIN && mk_now_usec() - l->since < BUSY_USEC) {
		mk_wtimer_start(t, POLL_MS, prepare_account);
	} else {
		count_failure(l, "pack", r < 0 ? r : -MK_ELIMIT);
		mk_entity_keep(e);
		end_sessions(e, MK_CLOSE_KICKED);
		mk_entity_unkeep(e);
		departure_end(l);
	}
	mk_pack_free(&p);
}

void mk_adapter_move_account(const struct mk_entity *e) { begin(e, false, prepare_account); }

void mk_adapter_close_account(struct mk_entity *e)
{
	if (mk_adapter_is_leaving(mk_node_fingerprint(e->jid)))
		return;
	mk_entity_keep(e);
	disconnect(e, MK_NODE_NONE);
	atomic_fetch_add(&failed, e->sessions != NULL);
	end_sessions(e, MK_CLOSE_KICKED);
	mk_entity_unkeep(e);
}

/* ---- all other nodes ----------------------------------------------------------- */

/* Waits until this node's directory shows the release. Then each worker sends MARK. */
struct observer {
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	struct mk_jid *who;
	int home;                      /* the node that released it */
	mk_usec since;
	struct mk_cluster_question *question;
};
struct mark { struct mk_msg msg; struct mk_jid *who; int home; };

static void observer_end(struct observer *w, int err)
{
	char workers[16];

	snprintf(workers, sizeof workers, "%u", mk_worker_count);
	mk_cluster_answer(&w->question, err, err == 0 ? mk_strz(workers) : MK_STR_NONE);
	mk_list_remove(&w->later.node);
	mk_wtimer_stop(&w->timer);
	mk_jid_unref(&w->who);
	mk_free(w);
}

static void observer_drop(struct mk_adapter_later *x)
{
	observer_end(MK_CONTAINER(x, struct observer, later), -MK_ECLOSED);
}

static void send_mark(struct mk_msg *x)
{
	struct mark *m = MK_CONTAINER(x, struct mark, msg);

	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = MARK, .node = m->home, .about = m->who });
	mk_jid_unref(&m->who);
	mk_free(m);
}

static void poll_directory(struct mk_wtimer *t)
{
	struct observer *w = MK_CONTAINER(t, struct observer, timer);
	bool is_open;

	if (mk_node_look_for(mk_node_fingerprint(w->who), &is_open) == w->home &&
	    mk_now_usec() - w->since < BUSY_USEC) {
		mk_wtimer_start(t, 1, poll_directory);
		return;
	}
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct mark *m = mk_alloc(sizeof *m);
		*m = (struct mark){ { NULL, send_mark }, mk_jid_ref(w->who), w->home };
		mk_worker_post(mk_worker(k), &m->msg);
	}
	observer_end(w, 0);
}

static void on_released(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_jid *who = NULL;
	struct observer *w;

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
	mk_adapter_later(&w->later, observer_drop);
	poll_directory(&w->timer);
}

/* ---- the successor ------------------------------------------------------------- */

struct arrival {
	struct mk_adapter_later later;
	struct mk_list node;           /* here.arrivals */
	struct mk_wtimer timer;
	struct mk_task task;
	struct mk_jid *who;
	struct mk_entity *entity;      /* held */
	int from;
	bool is_expected;
	bool is_acquiring;             /* the ownership request is pending */
	mk_usec since;
	struct mk_cluster_question *question;  /* of COMPLETE */
	size_t n;
	char bytes[];                  /* empty for a room */
};

static void expect(struct arrival *c, bool is_expected)
{
	const uint64_t account = mk_node_fingerprint(c->who);

	if (is_expected && !c->is_expected)
		mk_counts_increment(&expected, account);
	else if (!is_expected && c->is_expected)
		mk_counts_decrement(&expected, account);
	c->is_expected = is_expected;
}

static void arrival_end(struct arrival *c, int err)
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

static void arrival_drop(struct mk_adapter_later *x)
{
	struct arrival *c = MK_CONTAINER(x, struct arrival, later);

	here.is_stopping = true;
	if (c->is_acquiring)
		mk_list_remove(&x->node);
	else
		arrival_end(c, -MK_ECLOSED);
}

/* The entity's stanzas are in this node's journal, so the old home may drop them. */
static void on_journaled(struct mk_task *t)
{
	struct arrival *c = MK_CONTAINER(t, struct arrival, task);
	struct mk_jid *who = mk_jid_ref(c->who);

	arrival_end(c, c->n == 0 || c->entity->sessions != NULL ? 0 : -MK_ENOENT);
	mk_adapter_login_ended(who);
	mk_jid_unref(&who);
}

static void poll_complete(struct mk_wtimer *t)
{
	struct arrival *c = MK_CONTAINER(t, struct arrival, timer);

	/* Without COMPLETE it continues after a while, because the old home may be lost. */
	if (c->question == NULL && mk_now_usec() - c->since < BUSY_USEC) {
		mk_wtimer_start(t, POLL_MS, poll_complete);
		return;
	}
	mk_entity_sort(c->entity);
	c->task.run = on_journaled;
	mk_journal_wait(mk_journal_synced(MK_DURABLE_ASYNC), &c->task);
}

static void on_acquired(void *arg, struct mk_away *node)
{
	struct arrival *c = arg;

	c->is_acquiring = false;
	if (here.is_stopping) {
		arrival_end(c, -MK_ECLOSED);
		return;
	}
	/* A login on another node acquired the account first. */
	if (node != NULL) {
		mk_entity_forward(c->entity);
		arrival_end(c, -MK_ECONFLICT);
		return;
	}
	if (c->n != 0) {
		mk_handover_from(c->from);
		mk_entity_unpack((struct mk_str){ c->bytes, c->n }, NULL, 0);
		mk_entity_go_on(c->entity);
	}
	expect(c, false);
	c->since = mk_now_usec();
	poll_complete(&c->timer);
}

static void poll_released(struct mk_wtimer *t)
{
	struct arrival *c = MK_CONTAINER(t, struct arrival, timer);
	bool is_open;

	if (mk_node_look_for(mk_node_fingerprint(c->who), &is_open) == c->from && is_open &&
	    mk_now_usec() - c->since < 2 * BUSY_USEC) {
		mk_wtimer_start(t, 1, poll_released);
		return;
	}
	c->is_acquiring = true;
	mk_adapter_acquire(c->who, on_acquired, c);
}

static void on_offer(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct arrival *c;
	int r = 0;

	if (m->about == NULL || q == NULL)
		return;
	if (m->bytes.n != 0 && mk_packed_home(m->bytes) != mk_self)
		r = -MK_EINVAL;
	else if (here.is_stopping || mk_streams_are_ending())
		r = -MK_ECLOSED;
	else if (mk_adapter_is_drained() || (m->bytes.n != 0 && mk_domain_of(m->about) == NULL))
		r = -MK_ENOENT;
	else if (e != NULL && e->sessions != NULL)
		r = -MK_ECONFLICT;
	mk_cluster_answer(&q, r, MK_STR_NONE);
	if (r < 0) {
		mk_log(NULL, MK_WARN, "an account or room from a draining node was refused",
			"jid=%s error=\"%s\"", mk_jid_full(m->about), mk_strerror(-r));
		return;
	}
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
	mk_adapter_later(&c->later, arrival_drop);
	add(&here.arrivals, &c->node);
	poll_released(&c->timer);
}

struct completion { struct mk_msg msg; struct mk_jid *who; struct mk_cluster_question *question; };

static void complete_here(struct mk_msg *x)
{
	struct completion *a = MK_CONTAINER(x, struct completion, msg);

	for (struct mk_list *n = here.arrivals.next; n != NULL && n != &here.arrivals; n = n->next) {
		struct arrival *c = MK_CONTAINER(n, struct arrival, node);
		if (!mk_jid_eq(c->who, a->who) || c->question != NULL)
			continue;
		/* The timer sees this after the stanzas that came before it are queued. */
		c->question = a->question;
		a->question = NULL;
		break;
	}
	if (a->question != NULL)
		mk_cluster_answer(&a->question, -MK_ENOENT, MK_STR_NONE);
	mk_jid_unref(&a->who);
	mk_free(a);
}

static void on_complete(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_jid *who = NULL;
	struct completion *a;

	if (q == NULL || mk_jid_parse(m->bytes, &who) < 0) {
		if (q != NULL)
			mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	a = mk_alloc(sizeof *a);
	a->who = who;
	a->question = q;
	a->msg.fn = complete_here;
	mk_worker_post(mk_home_of(who), &a->msg);
}

void mk_adapter_move_begin(void)
{
	mk_cluster_handle(NULL, OFFER, VERSION, on_offer);
	mk_cluster_handle(NULL, RELEASED, VERSION, on_released);
	mk_cluster_handle(NULL, MARK, VERSION, on_mark);
	mk_cluster_handle(NULL, COMPLETE, VERSION, on_complete);
}
