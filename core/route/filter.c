/*
 * route/filter.c - the hooks stanza_service, s2s_in and s2s_out (meerkat/hook.h)
 *
 * While a handler's job runs, later stanzas must not overtake. If the stanza is for an entity, the parked
 * event holds that. Stanzas to a service itself and stanzas that arrive from another server have no entity,
 * so they wait here, in a queue for each sender. The queues belong to the worker, and exist only while a job
 * runs.
 */
#include "route/route.h"

#include "loop/worker.h"
#include "store/journal.h"
#include "base/ban.h"

/* Messages and requests that may wait for one sender; MK_QUEUE_OTHERS for all senders of a worker.
 * Presence and answers may be ten times as many. */
#define SENDER_MAX 1000

struct queue {
	struct mk_map_node node;
	struct mk_jid *sender;         /* ref; only its bare part counts        */
	struct mk_list waiting;        /* of mk_parcel.task.node                */
	uint32_t n;                    /* with the one that is in a job         */
};
struct queues { struct mk_map by_sender; uint32_t n; };
static _Thread_local struct queues incoming, for_services;

static struct queues *queues_of(unsigned hook) { return hook == MK_HOOK_s2s_in ? &incoming : &for_services; }

static bool sender_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return mk_str_eq(mk_jid_bare(MK_CONTAINER(n, struct queue, node)->sender),
		(struct mk_str){ key, key_n });
}

static struct queue *queue_find(const struct queues *all, const struct mk_jid *sender)
{
	struct mk_map_node *n = all->n == 0 ? NULL
		: mk_map_find(&all->by_sender, sender->bare_hash, sender->text, sender->bare_n);

	return n != NULL ? MK_CONTAINER(n, struct queue, node) : NULL;
}

/* Takes the reference to sender. */
static void queue_open(struct queues *all, struct mk_jid *sender)
{
	struct queue *q = mk_alloc(sizeof *q);

	if (all->n++ == 0)
		mk_map_init(&all->by_sender, sender_eq);
	q->sender = sender;
	q->n = 1;
	mk_list_init(&q->waiting);
	mk_map_insert(&all->by_sender, &q->node, sender->bare_hash);
}

static void queue_close(struct queues *all, struct queue *q)
{
	mk_map_remove(&all->by_sender, &q->node);
	if (all->n == 0)
		mk_map_fini(&all->by_sender);
	mk_jid_unref(&q->sender);
	mk_free(q);
}

/* ---- running a chain -------------------------------------------------------------------- */

static void arrive_again(struct mk_parcel *p, struct mk_entity *e);
static const struct mk_parcel_kind arrivals = { .refuse = mk_route_refuse };
static const struct mk_parcel_kind recovered = { .run = arrive_again };

static void pass_on(struct mk_parcel *p, unsigned hook, struct mk_entity *e)
{
	struct mk_claim_at at;

	if (hook == MK_HOOK_s2s_in) {
		if (p->kind == &recovered)
			mk_route_replayed(p->stanza, p->to);
		else
			mk_route(&p->stanza, p->to);
	} else if (mk_claim_any(p->to, &at)) {         /* it may have been closed during a job */
		p->is_filtered = true;
		mk_claimed(p, &at, e);
		return;
	} else {
		mk_bounce_from(p->stanza, p->to, MK_ERR_REMOTE_SERVER_NOT_FOUND, NULL);
	}
	mk_parcel_free(p);
}

static void chain_ended(struct mk_event *ev, enum mk_verdict v);

/* Takes p. Returns whether the chain has ended; if not, it waits for a job. */
static bool run_chain(struct mk_parcel *p, enum mk_hook hook, struct mk_entity *e)
{
	struct mk_stanza *s = p->stanza;
	struct mk_event ev;

	mk_event_init(&ev, hook, chain_ended, p);
	ev.ev = (struct mk_ev_stanza){ .stanza = s, .entity = e, .from = s->from, .to = p->to,
		.match = s->match };
	p->stanza = NULL;
	/* With this second reference an edit makes a copy, so chain_ended can tell that there was one. */
	p->data = hook == MK_HOOK_s2s_in ? mk_stanza_ref(s) : NULL;
	mk_event_run(&ev, mk_dispatch_of_address(hook == MK_HOOK_s2s_out ? s->from : p->to));
	return ev.arg == NULL;
}

/* The job for the first stanza of q has ended. */
static void queue_resume(unsigned hook, struct queue *q)
{
	struct queues *all = queues_of(hook);
	struct mk_list *next;

	do {
		q->n--;
		all->n--;
		if ((next = mk_list_pop(&q->waiting)) == NULL) {
			queue_close(all, q);
			return;
		}
	} while (run_chain(MK_CONTAINER(next, struct mk_parcel, task.node), (enum mk_hook)hook, NULL));
}

static void chain_ended(struct mk_event *ev, enum mk_verdict v)
{
	struct mk_parcel *p = ev->arg;
	struct mk_stanza *arrived = p->data;
	struct queue *q = ev->parked && ev->ev.entity == NULL
		? queue_find(queues_of(ev->hook), ev->ev.from) : NULL;

	/* Tells run_chain that the chain has ended. A parked event is a copy, so that does not see it. */
	ev->arg = NULL;
	p->stanza = ev->ev.stanza;
	mk_stanza_seal(p->stanza);
	/* The replay of an accepted message skips s2s_in, so the journal must have the edit. Of two records
	 * with one uid it replays the later. */
	if (v == MK_NEXT && arrived != NULL && arrived != p->stanza && mk_stanza_is_kept(arrived))
		mk_journal_write_own(p->stanza);
	if (arrived != NULL)
		mk_stanza_unref(&arrived);
	if (v == MK_FAIL)
		mk_bounce_event(ev, p->to);
	if (v == MK_NEXT)
		pass_on(p, ev->hook, ev->ev.entity);
	else
		mk_parcel_free(p);
	if (q != NULL)
		queue_resume(ev->hook, q);
}

static bool is_too_much(const struct mk_parcel *p, const struct queues *all, const struct queue *q)
{
	const uint32_t factor = p->stanza->match & (MK_M_MESSAGE | MK_M_IQ) ? 1 : 10;

	return p->kind->refuse != NULL &&
	       (all->n >= factor * MK_QUEUE_OTHERS || (q != NULL && q->n >= factor * SENDER_MAX));
}

/* For a stanza without an entity. Takes p. */
static void run_in_order(struct mk_parcel *p, enum mk_hook hook)
{
	struct queues *all = queues_of(hook);
	struct queue *q = queue_find(all, p->stanza->from);
	struct mk_jid *sender;

	if (is_too_much(p, all, q)) {
		p->kind->refuse(p);
	} else if (q != NULL) {
		mk_list_push(&q->waiting, &p->task.node);
		q->n++;
		all->n++;
	} else {
		sender = mk_jid_ref(p->stanza->from);
		if (run_chain(p, hook, NULL))
			mk_jid_unref(&sender);
		else
			queue_open(all, sender);
	}
}

/* Queues outlast the last handler of a hook if its plugin stops during a job. */
static bool is_needed(enum mk_hook hook) { return mk_hook_is_used(hook) || queues_of(hook)->n != 0; }

/* ---- stanza_service, s2s_out ------------------------------------------------------------ */

bool mk_filter_claimed(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e)
{
	const enum mk_hook hook = at->is_elsewhere ? MK_HOOK_s2s_out : MK_HOOK_stanza_service;
	const struct mk_jid *from = p->stanza->from;

	/* Rooms send stanzas to themselves to recover their state: no filter may stop those. */
	if (MK_LIKELY(!is_needed(hook)) || p->is_filtered || from == NULL || mk_jid_eq(from, p->to))
		return false;
	if (e != NULL)
		run_chain(p, hook, e);
	else
		run_in_order(p, hook);
	return true;
}

/* ---- s2s_in ----------------------------------------------------------------------------- */

static struct mk_parcel *parcel_of(const struct mk_parcel_kind *kind, struct mk_stanza *s)
{
	struct mk_parcel *p = mk_parcel_new(kind);

	p->stanza = s;
	p->to = mk_jid_ref(s->to);
	return p;
}

void mk_route_await_room(struct mk_stanza *s)
{
	if (s->kind == MK_MESSAGE && mk_domain_of(s->to) == NULL)
		s->awaited = MK_AWAITED_HANDLED;
}

void mk_send_incoming(struct mk_stanza **s)
{
	mk_assert(mk_self != NULL && (*s)->from != NULL && (*s)->to != NULL);
	mk_route_await_room(*s);
	if (MK_LIKELY(!is_needed(MK_HOOK_s2s_in))) {
		mk_send(s);
		return;
	}
	mk_stanza_seal(*s);
	run_in_order(parcel_of(&arrivals, *s), MK_HOOK_s2s_in);
	*s = NULL;
}

static void arrive_again(struct mk_parcel *p, struct mk_entity *)
{
	run_in_order(p, MK_HOOK_s2s_in);
}

bool mk_filter_recovered(struct mk_stanza *s)
{
	struct mk_parcel *p;

	if (!mk_hook_is_used(MK_HOOK_s2s_in) || s->from == NULL || mk_claim_is_here(s->from))
		return false;
	p = parcel_of(&recovered, mk_stanza_ref(s));
	p->dest.worker = mk_home_of(s->from);
	mk_parcel_send(p);
	return true;
}
