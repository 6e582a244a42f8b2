/*
 * session/parcel.c - see parcel.h
 */
#include "session/parcel.h"

#include <meerkat/hash.h>
#include "base/assert.h"
#include "domain/domain.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/gather.h"
#include "session/busy.h"
#include "session/tables.h"
#include "store/admission.h"
#include "base/ban.h"

#define FREE_MAX 8192                  /* 1.4 MB a thread at most: a turn of a room with many
                                        * speakers has thousands              */
static _Thread_local struct { struct mk_list list; uint32_t n; } spare;

struct mk_parcel *mk_parcel_new(const struct mk_parcel_kind *kind)
{
	struct mk_parcel *p;

	if (spare.n > 0) {
		p = MK_CONTAINER(mk_list_pop(&spare.list), struct mk_parcel, task.node);
		spare.n--;
		/* A room takes many in a row, and thousands of them do not stay in the processor's cache. */
		mk_prefetch(spare.list.next, sizeof *p);
		memset(p, 0, sizeof *p);
	} else {
		p = mk_alloc(sizeof *p);
	}
	p->kind = kind;
	p->cause = mk_cause;
	mk_fan_out++;
	return p;
}

static _Atomic int64_t weight;

void mk_parcel_weigh(struct mk_parcel *p, uint32_t bytes)
{
	if (MK_UNLIKELY(bytes != p->weight))
		atomic_fetch_add_explicit(&weight, (int64_t)bytes - p->weight, memory_order_relaxed);
	p->weight = bytes;
}

int64_t mk_parcels_weight(void) { return atomic_load_explicit(&weight, memory_order_relaxed); }

uint64_t mk_payer_of(const struct mk_jid *from)
{
	if (from == NULL)
		return 0;
	return mk_domain_of(from) != NULL ? from->bare_hash : mk_hash_str(mk_jid_domain(from));
}

void mk_parcel_note_held(struct mk_parcel *p)
{
	mk_parcel_note_released(p);
	p->held_note = mk_admission_note_held(p->cause != 0 ? p->cause : mk_payer_of(p->stanza->from),
		mk_stanza_bytes(p->stanza));
}

void mk_parcel_note_released(struct mk_parcel *p)
{
	if (MK_UNLIKELY(p->held_note != 0))
		mk_admission_note_released(p->held_note);
	p->held_note = 0;
}

void mk_parcel_free(struct mk_parcel *p)
{
	mk_parcel_weigh(p, 0);
	mk_parcel_note_released(p);
	if (p->stanza != NULL)
		mk_stanza_unref(&p->stanza);
	if (p->to != NULL)
		mk_jid_unref(&p->to);
	if (MK_UNLIKELY(p->dest.entity != NULL))
		mk_jid_unref(&p->dest.entity);
	if (p->session != NULL)
		mk_session_unref(&p->session);
	if (MK_UNLIKELY(p->ticket != NULL)) {
		mk_stanza_ticket_done(p->ticket);
		mk_stanza_unref(&p->ticket);
	}
	if (spare.list.next == NULL)
		mk_list_init(&spare.list);
	if (spare.n >= FREE_MAX || mk_self == NULL) {
		mk_free(p);
		return;
	}
	mk_list_unshift(&spare.list, &p->task.node);
	spare.n++;
}

void mk_parcels_thread_end(void)
{
	struct mk_list *n;

	if (spare.list.next == NULL)
		return;
	while ((n = mk_list_pop(&spare.list)) != NULL)
		mk_free(MK_CONTAINER(n, struct mk_parcel, task.node));
	spare.n = 0;
}

static void run_task(struct mk_task *t)
{
	/* The next task is probably a parcel, too. */
	mk_prefetch(mk_self->run.next, sizeof(struct mk_parcel));
	mk_parcel_run(MK_CONTAINER(t, struct mk_parcel, task));
}

static void arrived(struct mk_msg *m)
{
	struct mk_parcel *p = MK_CONTAINER(m, struct mk_parcel, msg);
	p->task.run = run_task;
	mk_worker_run(&p->task);
}

/* Presence, events, room messages and plugins' messages seldom come alone. */
static bool is_one_of_many(const struct mk_parcel *p)
{
	return p->stanza == NULL || p->stanza->kind == MK_PRESENCE || (p->stanza->flags & MK_STANZA_FANOUT);
}

/* A client may wait for the answer to its directed presence, as when it joins a room. */
static bool is_presence_broadcast(const struct mk_stanza *s)
{
	return s->kind == MK_PRESENCE && (s->to == NULL || (s->flags & MK_STANZA_FANOUT));
}

static void post(struct mk_parcel *p)
{
	p->msg.fn = arrived;
	if (!is_one_of_many(p))
		mk_worker_post(p->dest.worker, &p->msg);
	else if (p->stanza != NULL && is_presence_broadcast(p->stanza))
		mk_gather_post(p->dest.worker, &p->msg);
	else
		mk_worker_post_batched(p->dest.worker, &p->msg);
}

/* No account's window of pending work limits the messages of components and other servers. Those may be read
 * faster than the recipient's worker takes them. */
static void count_without_account(struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;

	if (s == NULL || s->kind != MK_MESSAGE || (s->flags & MK_STANZA_FANOUT) || p->weight != 0)
		return;
	if (mk_stanza_bytes(s) >= MK_PARCEL_LARGE)
		mk_parcel_weigh(p, (uint32_t)mk_stanza_bytes(s));
	if (p->dest.away == NULL && p->dest.worker != mk_self && s->from != NULL &&
	    mk_domain_of(s->from) == NULL)
		mk_parcel_note_held(p);
}

void mk_parcel_send(struct mk_parcel *p)
{
	if (p->cause == 0)
		count_without_account(p);
	if (MK_UNLIKELY(p->dest.away != NULL)) {
		p->dest.away->take(p->dest.away, p);
	} else if (p->dest.worker == mk_self) {
		mk_entity_soon(mk_parcel_entity(p)->bare_hash);
		p->task.run = run_task;
		mk_worker_run(&p->task);
	} else {
		post(p);
	}
}

static bool is_too_much(const struct mk_parcel *p, const struct mk_entity *e)
{
	if (MK_LIKELY(e->queue_n < MK_QUEUE_OTHERS) || p->kind->refuse == NULL)
		return false;
	mk_assert(p->stanza != NULL);  /* nothing else can be refused           */
	if (p->stanza->flags & MK_STANZA_REPLAYED)
		return false;          /* a node has acknowledged it            */
	return p->stanza->match & (MK_M_MESSAGE | MK_M_IQ) || e->queue_n >= 10 * MK_QUEUE_OTHERS;
}

static void run(struct mk_parcel *p)
{
	struct mk_entity *e = mk_entity_find(mk_parcel_entity(p));

	if (e == NULL || e->held == 0)
		p->kind->run(p, e);
	else if (MK_UNLIKELY(is_too_much(p, e)))
		p->kind->refuse(p);
	else
		mk_entity_queue(e, p);
}

static __attribute__((noinline)) void run_watched(struct mk_parcel *p)
{
	mk_busy_begin(mk_parcel_entity(p));
	/* A client's stanza is counted with that client. */
	if (p->stanza != NULL && p->session == NULL)
		mk_busy_stanza();
	run(p);
	mk_busy_end();
}

void mk_parcel_run(struct mk_parcel *p)
{
	uint64_t previous = mk_cause_swap(p->cause);
	unsigned made = mk_fan_out;

	mk_parcel_note_released(p);
	if (MK_UNLIKELY(mk_is_watched()))
		run_watched(p);
	else
		run(p);
	mk_budget_charge_fan_out(mk_cause, mk_fan_out - made);
	mk_cause_swap(previous);
}
