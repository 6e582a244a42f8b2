/*
 * route/route.c - who gets a stanza (RFC 6120 10, RFC 6121 8)
 *
 * A stanza goes from its sender's home to its recipient's in one hop: the run
 * queue of this worker, or the mailbox of another. Both are FIFO, so order
 * holds between two entities. The receiver is never called directly.
 */
#include "base/cluster_ops.h"
#include "domain/region.h"
#include "plugin/workaround.h"
#include "route/route.h"
#include "route/fanout.h"
#include "route/hold.h"
#include "route/nodes.h"
#include "route/recheck.h"
#include "route/retractions.h"
#include "route/outage_queue.h"
#include "route/shared.h"
#include "route/stage.h"
#include "route/unarchived.h"

#include <meerkat/bounce.h>
#include <meerkat/compatibility.h>
#include <meerkat/delivery.h>
#include <meerkat/refusal.h>
#include "base/metric.h"
#include "base/probe.h"
#include "loop/worker.h"
#include "session/delivered.h"
#include "session/event.h"
#include "quarantine/quarantine.h"
#include "session/sender.h"
#include "session/tables.h"
#include "session/trace.h"
#include "route/unchecked.h"
#include "store/journal.h"
#include "base/ban.h"

static void recover(struct mk_parcel *p, struct mk_entity *e);

void mk_route_refuse(struct mk_parcel *p)
{
	static _Atomic uint32_t metric;

	if (atomic_load(&metric) == 0)
		atomic_store(&metric, mk_metric_id("meerkat_stanzas_refused_total",
			"Stanzas refused because too many waited for their recipient.",
			MK_COUNTER, NULL));
	mk_metric_bump(atomic_load(&metric), 1);
	mk_bounce_from(p->stanza, p->to, MK_ERR_RESOURCE_CONSTRAINT, NULL);
	mk_parcel_free(p);
}

static void deliver(struct mk_parcel *p, struct mk_entity *e);
static void deliver_once(struct mk_parcel *p, struct mk_entity *e);

static bool follow(struct mk_parcel *p)
{
	mk_route_again(p);
	return true;
}

static const struct mk_parcel_kind deliveries = { deliver, mk_route_refuse, follow };
static const struct mk_parcel_kind redeliveries = { deliver, NULL, follow };
static const struct mk_parcel_kind onces = { deliver_once, mk_route_refuse, follow };
static const struct mk_parcel_kind recoveries = { recover, NULL, follow };
static const struct mk_parcel_kind *const errands[] = { [MK_ERRAND_DELIVER] = &deliveries,
	[MK_ERRAND_REDELIVER] = &redeliveries, [MK_ERRAND_RECOVER] = &recoveries,
	[MK_ERRAND_ONCE] = &onces };

#define HOPS_MAX 3

/* ---- routing ----------------------------------------------------------------------- */

/* Unless the error has the type wait, Monal deletes the bookmark of a room that it can't query or enter. */
static bool is_temporary(const struct mk_stanza *s, const struct mk_jid *to, uint16_t error)
{
	return s->kind != MK_MESSAGE && to != NULL && (error == MK_ERR_REMOTE_SERVER_NOT_FOUND ||
	       error == MK_ERR_SERVICE_UNAVAILABLE || error == MK_ERR_NOT_ALLOWED) && mk_claim_may_return(to);
}

/* Of one for many (mk_send_to) each recipient has an error of its own. */
static struct mk_stanza *answer_to(struct mk_stanza *s, const struct mk_jid *to, uint16_t error,
	const char *text)
{
	struct mk_stanza *answer = mk_stanza_error(s, error, text);

	mk_send_note_refusal(s, error, text);
	if (answer != NULL && is_temporary(s, to != NULL ? to : s->to, error))
		mk_elem_set(mk_elem_child(answer->root, "error", MK_NS_CLIENT), "type", "wait");
	if (answer != NULL && to != NULL && (s->to == NULL || (s->flags & MK_STANZA_FANOUT)))
		mk_stanza_set_from(answer, to);
	if (answer != NULL && answer->to == NULL)
		mk_stanza_unref(&answer);
	return answer;
}

void mk_bounce_from(struct mk_stanza *s, const struct mk_jid *to, uint16_t error,
	const char *text)
{
	struct mk_stanza *answer = answer_to(s, to, error, text);

	if (to == NULL)
		to = s->to;
	if (answer != NULL && s->match == MK_M_MESSAGE && to != NULL && mk_bounce_announce(s, to))
		mk_stanza_unref(&answer);
	if (answer != NULL)
		mk_send_refusal(&answer, s);
}

void mk_send_error(struct mk_stanza *s, const struct mk_jid *to, uint16_t error, const char *text)
{
	mk_bounce_from(s, to, error, text);
}

void mk_bounce_later(struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_stanza *answer = answer_to(s, to, MK_ERR_INTERNAL_SERVER_ERROR, NULL);

	if (answer != NULL)
		mk_send_refusal(&answer, s);
}

void mk_bounce_event(const struct mk_event *e, const struct mk_jid *to)
{
	mk_bounce_from(e->ev.stanza, to,
		e->ev.error != 0 ? e->ev.error : MK_ERR_SERVICE_UNAVAILABLE, e->ev.error_text);
}

void mk_bounce(struct mk_stanza *s, uint16_t error, const char *text)
{
	mk_bounce_from(s, NULL, error, text);
}

static __attribute__((noinline)) void bounce_unroutable(struct mk_stanza *s, const struct mk_jid *to)
{
	if (mk_claim_is_reserved(to))
		mk_bounce_from(s, to, MK_ERR_SERVICE_UNAVAILABLE, "The service is not connected.");
	else
		mk_bounce_from(s, to, MK_ERR_REMOTE_SERVER_NOT_FOUND, NULL);
}

/* A plugin on another node has claimed it while it runs. */
static bool is_claimed_far(const struct mk_jid *to, struct mk_destination *out)
{
	int node = mk_claim_far_find(to);

	if (MK_LIKELY(node == MK_CLAIMED_NOWHERE))
		return false;
	out->worker = mk_home_of(to);
	out->away = mk_cluster->route_to_node(node);
	return true;
}

static const struct mk_jid *region_of(const struct mk_stanza *s, const struct mk_jid *to,
	const struct mk_domain *d, const struct mk_claim_at *claim)
{
	const size_t tag = sizeof MK_REGION_RETURN_TAG - 1;

	if (s->match == MK_M_ANSWER && d != NULL && to->local_n == 0)
		return mk_region_of_id(s->id);
	const struct mk_jid *region = mk_region_locate(to, d, claim);
	if (s->match == MK_M_ANSWER && region == NULL && d == NULL && s->id != NULL &&
	    strncmp(s->id, MK_REGION_RETURN_TAG, tag) == 0)
		return mk_region_of_id(s->id + tag);
	return region;
}

/* Another region is its home. All stanzas for one region pass one entity, so that they stay in order. */
static __attribute__((noinline)) bool is_remote(const struct mk_stanza *s, const struct mk_jid *to,
	const struct mk_claim_at *claim, unsigned hops, struct mk_destination *out)
{
	const struct mk_jid *region = region_of(s, to, out->domain, claim);

	if (MK_LIKELY(region == NULL))
		return false;
	out->domain = NULL;
	out->entity = mk_jid_ref(region);
	out->is_region = true;
	out->worker = mk_home_of(region);
	if (mk_cluster != NULL)
		out->away = mk_cluster->route_to_home(region, hops);
	return true;
}

/* The one place that knows where an address is. false: nowhere. */
static bool find_destination(const struct mk_stanza *s, const struct mk_jid *to, unsigned hops,
	struct mk_destination *out)
{
	const struct mk_jid *home = to;
	struct mk_claim_at claim;
	bool is_claimed;

	out->domain = mk_domain_of(to);
	is_claimed = out->domain != NULL ? mk_claim_find_user(to, out->domain, &claim)
	                                 : mk_claim_find(to, &claim);
	if (MK_UNLIKELY(mk_has_regions()) && is_remote(s, to, is_claimed ? &claim : NULL, hops, out))
		return true;
	if (!(is_claimed && claim.is_named) && is_claimed_far(to, out))
		return true;
	if (out->domain == NULL && !is_claimed)
		return false;
	if (out->domain == NULL)
		out->entity = mk_claimed_entity(&claim, s, to);
	else if (is_claimed)
		out->domain = NULL;
	if (out->entity != NULL) {
		home = out->entity;
	} else if (to->local_n == 0 && s->from != NULL) {
		/* The host's own business, on whatever node the sender is. */
		out->worker = mk_home_of(s->from);
		return true;
	}
	out->worker = mk_home_of(home);
	if (MK_UNLIKELY(mk_cluster != NULL) && !(is_claimed && claim.is_named))
		out->away = mk_cluster->route_to_home(home, hops);
	return true;
}

/* What only a node of a cluster does. */
static __attribute__((noinline)) void prepare_hop(struct mk_parcel *p, unsigned hops)
{
	struct mk_stanza *s = p->stanza;

	/* Nodes that don't agree yet on who is the home send it no further. */
	if (hops >= HOPS_MAX)
		p->dest.away = NULL;
	if (p->dest.away == NULL)
		return;
	/* Only a handler knows what becomes of it, and its node may be lost before that. */
	if (p->dest.domain == NULL && s->match == MK_M_MESSAGE && s->from != NULL &&
	    s->awaited == MK_AWAITED_NOT && p->kind == &deliveries)
		s->awaited = MK_AWAITED_HANDLED;
	p->hops = (uint8_t)hops;
}

/* Takes s, which is sealed. NULL: it goes nowhere. */
static inline struct mk_parcel *address_parcel(const struct mk_parcel_kind *kind, struct mk_stanza *s,
	const struct mk_jid *to, unsigned hops)
{
	struct mk_parcel *p = mk_parcel_new(kind);

	p->stanza = s;
	p->to = mk_jid_ref(to);
	if (!find_destination(s, to, hops, &p->dest)) {
		bounce_unroutable(s, to);
		mk_parcel_free(p);
		return NULL;
	}
	MK_PROBE(stanza_routed, s->kind, MK_PROBE_JID(s->from), MK_PROBE_JID(to));
	if (MK_UNLIKELY(mk_cluster != NULL))
		prepare_hop(p, hops);
	if (kind == &deliveries || kind == &onces)
		mk_stage_routed(s, to);
	/* Copies of one that is awaited are, too. What is delivered again was taken before. */
	if (MK_UNLIKELY(s->awaited != MK_AWAITED_NOT) && kind == &deliveries)
		p->ticket = mk_stanza_ref(mk_stanza_ticket(s));
	else if (MK_UNLIKELY(p->dest.away != NULL))
		mk_parcel_follows(p);
	return p;
}

static void send_parcel(const struct mk_parcel_kind *kind, struct mk_stanza *s,
	const struct mk_jid *to, unsigned hops)
{
	struct mk_parcel *p = address_parcel(kind, s, to, hops);

	if (p != NULL)
		mk_parcel_send(p);
}

/* For a stanza that this node routes for the first time. */
static inline void send_new(const struct mk_parcel_kind *kind, struct mk_stanza *s, const struct mk_jid *to)
{
	if (!mk_may_be_held(to) || !mk_hold_takes(kind, s, to))
		send_parcel(kind, s, to, 0);
}

struct mk_jid *mk_route_held(struct mk_parcel *p)
{
	struct mk_parcel *addressed = address_parcel(p->kind, mk_stanza_ref(p->stanza), p->to, 0);
	struct mk_jid *entity = addressed != NULL ? mk_jid_to_bare(mk_parcel_entity(addressed)) : NULL;

	if (addressed != NULL)
		mk_parcel_send(addressed);
	mk_parcel_free(p);
	return entity;
}

void mk_route(struct mk_stanza **sp, const struct mk_jid *to)
{
	struct mk_stanza *s = *sp;

	*sp = NULL;
	mk_stanza_seal(s);
	send_new(&deliveries, s, to);
}

/* ---- other nodes ------------------------------------------------------------------- */

enum mk_errand mk_errand_of(const struct mk_parcel *p)
{
	return p->kind == &deliveries ? MK_ERRAND_DELIVER
	     : p->kind == &redeliveries ? MK_ERRAND_REDELIVER
	     : p->kind == &onces ? MK_ERRAND_ONCE : MK_ERRAND_RECOVER;
}

bool mk_parcel_is_routed(const struct mk_parcel *p) { return p->kind->follow == follow; }

void mk_route_arrived(struct mk_stanza **sp, const struct mk_jid *to, enum mk_errand e, unsigned hops)
{
	struct mk_stanza *s = *sp;

	*sp = NULL;
	send_parcel(errands[e], s, to, hops + 1);
}

void mk_route_again(struct mk_parcel *p)
{
	mk_handled = p->ticket;
	send_parcel(p->kind, mk_stanza_ref(p->stanza), p->to, p->hops);
	mk_handled = NULL;
	mk_parcel_free(p);
}

void mk_route_ahead(struct mk_parcel *p)
{
	struct mk_parcel *again = address_parcel(p->kind, mk_stanza_ref(p->stanza), p->to, 0);

	mk_parcel_free(p);
	if (again == NULL)
		return;
	/* Only an open entity has a queue to go ahead in. */
	if (again->dest.away == NULL && again->dest.worker == mk_self)
		mk_entity_get(mk_parcel_entity(again));
	mk_parcel_give_back(again);
}

/* ---- clients ----------------------------------------------------------------------- */

/* Where a stanza of a client goes when its sender's chain has ended (mk_session_route). */
static void route_sent(struct mk_session *ses, struct mk_stanza **s, const struct mk_jid *to,
	uint16_t error, const char *text)
{
	struct mk_stanza *st = *s;
	struct mk_entity *e = ses->entity;
	bool to_self = st->to == NULL || (mk_jid_is_bare(to) && mk_jid_bare_eq(to, e->jid));
	bool to_host = !to_self && to->local_n == 0 && mk_jid_is_bare(to) &&
	               mk_domain_of(to) != NULL;

	if (error != 0) {
		mk_bounce(st, error, text);
	} else if (st->kind == MK_IQ && (to_self || to_host)) {
		if (st->type == MK_TYPE_GET || st->type == MK_TYPE_SET)
			mk_iq_dispatch(s, to_self ? e->jid : to,
				to_host ? MK_IQ_HOST : MK_IQ_ACCOUNT, ses, e->domain->type);
		else if (!mk_iq_answered(st) && to_host && mk_region_of_id(st->id) != NULL)
			mk_route(s, to);
	} else if (to_host) {
		/* The server itself has no use for messages and presence. */
		if (st->match == MK_M_MESSAGE)
			mk_bounce(st, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	} else {
		if (st->type != MK_TYPE_GROUPCHAT && MK_UNLIKELY(mk_may_be_retraction(st)))
			mk_retraction_seen(e->jid, st);
		mk_route(s, to);
		return;
	}
	if (*s != NULL)
		mk_stanza_unref(s);
}

void mk_send(struct mk_stanza **s)
{
	struct mk_jid *to;

	mk_assert((*s)->to != NULL);
	to = mk_jid_ref((*s)->to);
	mk_route(s, to);
	mk_jid_unref(&to);
}

static struct mk_stanza *one_of_many(struct mk_stanza *s)
{
	if (!(s->flags & MK_STANZA_SEALED)) {
		s->flags |= MK_STANZA_FANOUT;
		mk_stanza_seal(s);
	}
	return mk_stanza_ref(s);
}

void mk_send_to(struct mk_stanza *s, const struct mk_jid *to) { send_new(&deliveries, one_of_many(s), to); }

void mk_send_once(struct mk_stanza *s, const struct mk_jid *to) { send_new(&onces, one_of_many(s), to); }

static void send_weighed(const struct mk_parcel_kind *kind, struct mk_stanza *s, const struct mk_jid *to,
	uint32_t weight)
{
	struct mk_parcel *p;

	if ((mk_may_be_held(to) && mk_hold_takes(kind, s, to)) ||
	    (p = address_parcel(kind, s, to, 0)) == NULL)
		return;
	mk_parcel_weigh(p, weight);
	mk_parcel_send(p);
}

void mk_route_copy(struct mk_stanza *s, const struct mk_jid *to, uint32_t weight)
{
	send_weighed(&onces, s, to, weight);
}

void mk_route_weighed(struct mk_stanza *s, const struct mk_jid *to, uint32_t weight)
{
	send_weighed(&deliveries, one_of_many(s), to, weight);
}

/* XEP-0203: it is late, and who says so is the recipient's server. The copy has the
 * journal's record by its original. */
void mk_route_stamp(struct mk_stanza **sp, const struct mk_jid *to)
{
	struct mk_str domain = mk_jid_domain(to);
	struct mk_stanza *s = *sp;
	int64_t since;

	if (mk_delay_find(mk_stanza_elem(s), domain, &since) == 0)
		return;
	s = mk_stanza_edit(sp);
	mk_delay_add(s->root, domain, s->time_ms);
	mk_stanza_seal(s);
}

static struct mk_stanza *late_ref(struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_stanza *late = mk_stanza_ref(s);

	if (s->match == MK_M_MESSAGE || mk_stanza_is_refusal(s))
		mk_route_stamp(&late, to);
	return late;
}

void mk_redeliver(struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_parcel *p = address_parcel(&redeliveries, late_ref(s, to), to, 0);

	if (p != NULL)
		mk_parcel_give_back(p);
}

void mk_route_replayed(struct mk_stanza *s, const struct mk_jid *to)
{
	send_new(&redeliveries, late_ref(s, to), to);
}

/* Recoveries whose chain has not ended. Not exact in a cluster, where they go to other nodes. */
static _Atomic int64_t recovering;

bool mk_is_recovering(void) { return atomic_load(&recovering) > 0; }

static void recover_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_parcel *p = e->arg;

	(void)v;
	p->stanza = e->ev.stanza;
	/* The room has its own records of a groupchat message; this one was kept only for the handlers. */
	if (p->stanza->type != MK_TYPE_GROUPCHAT && mk_stage_of(p->stanza) != MK_STAGE_FINISHED)
		mk_route_replayed(p->stanza, e->ev.to);
	mk_parcel_free(p);
	atomic_fetch_sub(&recovering, 1);
}

/* The domain that was found for p's address, unless it is disabled meanwhile. */
static struct mk_domain *domain_of(const struct mk_parcel *p)
{
	struct mk_domain *d = p->dest.domain;

	return d != NULL && atomic_load_explicit(&d->enabled, memory_order_acquire) ? d : NULL;
}

/* Takes p. */
static __attribute__((noinline)) void await_storage(struct mk_parcel *p)
{
	mk_stanza_keep(p->stanza);
	mk_route_postpone(p);
}

/* True: p has to wait for its tombstones, and is taken. */
static __attribute__((noinline)) bool awaits_recheck(struct mk_parcel *p)
{
	if (p->recheck != MK_RECHECK_FAILED)
		return mk_recheck_start(p);
	await_storage(p);
	return true;
}

/* Whether the handlers of this hook must not get p's message. */
static bool has_ended(const struct mk_parcel *p, enum mk_hook hook)
{
	/* For the sender's handlers, p->to is the sender. */
	const struct mk_jid *to = hook == MK_HOOK_stanza_recovered ? p->stanza->to : NULL;

	if (p->recheck == MK_RECHECK_TOO_OLD)
		mk_quarantine_add(p->stanza, to != NULL ? to : p->to, hook, "older than the tombstones");
	return p->recheck == MK_RECHECK_ERASED || p->recheck == MK_RECHECK_TOO_OLD ||
	       mk_unarchived_takes(p, hook);
}

static void recover(struct mk_parcel *p, struct mk_entity *e)
{
	struct mk_domain *d = domain_of(p);
	struct mk_stanza *s = p->stanza;
	struct mk_event ev;

	if (awaits_recheck(p))
		return;
	if (has_ended(p, MK_HOOK_stanza_recovered))
		d = NULL;
	if (d != NULL && mk_is_unchecked(s)) {
		mk_unchecked_send(p, d);
		atomic_fetch_sub(&recovering, 1);
		return;
	}
	if (d != NULL && s->type != MK_TYPE_GROUPCHAT && mk_may_be_retraction(s))
		mk_retraction_seen(p->to, s);
	mk_event_init(&ev, MK_HOOK_stanza_recovered, recover_then, p);
	ev.ev = (struct mk_ev_stanza){ .stanza = s, .entity = e, .from = s->from,
		.to = s->to != NULL ? s->to : p->to, .match = s->match };
	p->stanza = NULL;
	/* Handlers rely on a sender, which a faulty node may have left out. */
	if (d != NULL && s->from != NULL)
		mk_event_run(&ev, mk_dispatch(d->type));
	else
		recover_then(&ev, MK_NEXT);
}

void mk_recover(struct mk_stanza *s)
{
	/* Clients' have a full 'from'; without 'to' they are to the account. For bare ones, see sender.h. */
	bool is_clients = s->from != NULL && s->from->local_n != 0 &&
		(!mk_jid_is_bare(s->from) || mk_has_bare_sender(s) || mk_is_unchecked(s)) &&
		mk_domain_of(s->from) != NULL && !mk_region_is_remote(s->from);
	struct mk_jid *account;

	if (mk_relay_recovered(s) || mk_shared_recovered(s))
		return;
	if (!is_clients || (mk_stanza_stage(s) & MK_STAGE_RECIPIENT_ONLY)) {
		/* A client's groupchat message is kept only for its sender's handlers: see recover_then. */
		if (is_clients && s->type == MK_TYPE_GROUPCHAT)
			return;
		if (s->to != NULL && mk_stage_of(s) != MK_STAGE_FINISHED &&
		    (mk_stage_of(s) == MK_STAGE_ACCEPTED || !mk_filter_recovered(s)))
			mk_route_replayed(s, s->to);
		return;
	}
	atomic_fetch_add(&recovering, 1);
	account = mk_jid_to_bare(s->from);
	send_parcel(&recoveries, mk_stanza_ref(s), account, 0);
	mk_jid_unref(&account);
}

bool mk_ev_is_redelivery(const struct mk_ev_stanza *ev)
{
	const struct mk_event *e = MK_CONTAINER(ev, const struct mk_event, ev);

	return (e->hook == MK_HOOK_stanza_deliver || e->hook == MK_HOOK_stanza_failed) &&
	       ((const struct mk_parcel *)e->arg)->kind == &redeliveries &&
	       !(ev->stanza->flags & MK_STANZA_REPLAYED);
}

bool mk_ev_is_sent_once(const struct mk_ev_stanza *ev)
{
	const struct mk_event *e = MK_CONTAINER(ev, const struct mk_event, ev);

	return e->hook == MK_EVENT_CLAIM && ((const struct mk_parcel *)e->arg)->is_once;
}

bool mk_ev_is_replay(const struct mk_ev_stanza *ev)
{
	return (ev->stanza->flags & MK_STANZA_REPLAYED) != 0;
}

/* ---- delivery ------------------------------------------------------------------------ */

/* The open session that to names, of e (or NULL), which is the entity of to. */
static struct mk_session *full_match(const struct mk_entity *e, const struct mk_jid *to)
{
	struct mk_session *s = e == NULL || mk_jid_is_bare(to) ? NULL
		: mk_entity_session(e, mk_jid_resource(to));

	return s != NULL && mk_session_is_open(s) ? s : NULL;
}

/* p's stanza was delivered or stored. A redelivery was reported when it first arrived. */
static inline void accepted(const struct mk_event *e, const struct mk_parcel *p, const struct mk_domain *d)
{
	if (p->stanza->match != MK_M_MESSAGE || d == NULL ||
	    (p->kind == &redeliveries && !(p->stanza->flags & MK_STANZA_REPLAYED)))
		return;
	if (MK_UNLIKELY(p->kind == &redeliveries))
		mk_unarchived_accepted(p);
	/* What a room sends to an occupant is for that session alone. */
	if ((p->stanza->type != MK_TYPE_GROUPCHAT || mk_jid_is_bare(p->to)) &&
	    MK_UNLIKELY(mk_may_be_retraction(p->stanza)))
		mk_retraction_seen(p->to, p->stanza);
	if (p->stanza->type == MK_TYPE_GROUPCHAT && mk_jid_is_bare(p->to) && p->stanza->from != NULL &&
	    mk_jid_is_bare(p->stanza->from))
		mk_room_announcement_seen(p->to, p->stanza);
	mk_accepted(e, p->to, mk_dispatch(d->type));
}

/* Storage has failed, which is no judgement of the message. So a replay tries again. */
static bool is_storage_failure(const struct mk_event *e, enum mk_verdict v)
{
	return v == MK_FAIL && e->ev.error == MK_ERR_INTERNAL_SERVER_ERROR;
}

/* A handler has refused p's stanza. If it is a redelivery, rows of the first one may still need a replay.
 * The error is journaled before the stage says so, or a crash in between would lose both. */
static void refused(const struct mk_event *e, const struct mk_parcel *p)
{
	mk_bounce_event(e, p->to);
	if (p->kind != &redeliveries && !is_storage_failure(e, MK_FAIL))
		mk_stage_returned(p->stanza, p->to);
}

/* A stopping node still gets messages while its plugins end. Its journal retires nothing then, so a replay
 * delivers them, and an error would make the sender repeat them. */
static bool is_left_for_replay(const struct mk_stanza *s)
{
	return mk_journal_is_frozen() && mk_stanza_may_wait(s) && mk_stanza_is_kept(s);
}

static void failed_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_parcel *p = e->arg;

	p->stanza = e->ev.stanza;
	if (v == MK_NEXT && !e->taken && !mk_stanza_may_wait(p->stanza) && mk_may_be_retraction(p->stanza))
		mk_retraction_untaken(p->to, p->stanza);
	if (v == MK_FAIL)
		refused(e, p);
	else if (v == MK_NEXT && !e->taken && !is_left_for_replay(p->stanza))
		mk_bounce_from(p->stanza, p->to,
			p->is_refused ? MK_ERR_RESOURCE_CONSTRAINT : MK_ERR_SERVICE_UNAVAILABLE, NULL);
	else if (v != MK_DROP)
		accepted(e, p, domain_of(p));
	mk_parcel_free(p);
}

/* Nobody took p's stanza: stanza_failed, then a bounce. */
static void failed(struct mk_parcel *p, struct mk_domain *d, struct mk_entity *e)
{
	struct mk_stanza *s = p->stanza;
	struct mk_event ev;

	mk_event_init(&ev, MK_HOOK_stanza_failed, failed_then, p);
	ev.ev = (struct mk_ev_stanza){ .stanza = s, .entity = e, .from = s->from, .to = p->to,
		.match = s->match };
	p->stanza = NULL;
	mk_event_run(&ev, mk_dispatch(d->type));
}

static void deliver_iq(struct mk_parcel *p, struct mk_domain *d, struct mk_entity *e)
{
	struct mk_stanza *s = p->stanza;
	bool is_request = s->type == MK_TYPE_GET || s->type == MK_TYPE_SET;
	struct mk_session *ses = full_match(e, p->to);

	if (ses != NULL) {
		mk_session_deliver(ses, s, p->to);
	} else if (!is_request) {
		mk_iq_answered(s);
	} else if (mk_jid_is_bare(p->to)) {
		p->stanza = NULL;
		mk_iq_dispatch(&s, p->to, p->to->local_n != 0 ? MK_IQ_ACCOUNT : MK_IQ_HOST,
			NULL, d->type);
	} else {
		failed(p, d, e);
		return;
	}
	mk_parcel_free(p);
}

/* The outage that has caused a refusal may also keep its recipient's guards from reading her rules. She has
 * written the message herself, so she gets its error without them. Takes p. */
static __attribute__((noinline)) void deliver_refusal_anyway(struct mk_parcel *p)
{
	if (p->skips_guards) {
		await_storage(p);
		return;
	}
	p->skips_guards = true;
	deliver(p, mk_entity_find(p->to));
}

static void deliver_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_parcel *p = e->arg;
	struct mk_domain *d = domain_of(p);
	struct mk_entity *entity;
	struct mk_session *ses;
	bool taken = e->taken, is_again;

	p->stanza = e->ev.stanza;
	if (is_storage_failure(e, v) && (p->stanza->flags & MK_STANZA_REPLAYED) &&
	    p->stanza->match == MK_M_MESSAGE) {
		await_storage(p);      /* it was acknowledged, and its sender may be gone */
		return;
	}
	if (is_storage_failure(e, v) && mk_stanza_is_refusal(p->stanza)) {
		deliver_refusal_anyway(p);
		return;
	}
	if (is_storage_failure(e, v) && mk_outage_queue_add(p))
		return;
	if (v == MK_FAIL)
		refused(e, p);
	if (!is_storage_failure(e, v))
		mk_stage_judged(p->stanza, p->to, v);
	if (v == MK_DONE || (v == MK_NEXT && taken))
		accepted(e, p, d);
	if (v != MK_NEXT || taken || d == NULL) {
		mk_parcel_free(p);
		return;
	}
	/* Somebody may have logged in while a job was at work. */
	entity = e->ev.entity != NULL || !e->parked ? e->ev.entity : mk_entity_find(p->to);
	if (p->stanza->kind == MK_IQ) {
		deliver_iq(p, d, entity);
		return;
	}
	ses = full_match(entity, p->to);
	/* A dormant session may have got it without taking it, and one with a full backlog has refused it. */
	if (ses != NULL && mk_ev_was_delivered_to(&e->ev, ses))
		ses = NULL;
	/* If the session came during a job, the message may be marked as waiting, and come again. */
	is_again = e->is_again || (e->parked && mk_stanza_may_wait(p->stanza));
	p->is_refused = ses != NULL ? !mk_session_offer(ses, p->stanza, p->to, is_again) : e->is_refused;
	if (ses != NULL && !p->is_refused) {
		accepted(e, p, d);
		mk_parcel_free(p);
	} else if (p->stanza->match == MK_M_MESSAGE || mk_stanza_is_refusal(p->stanza)) {
		failed(p, d, entity);
	} else {
		mk_parcel_free(p);     /* presence, other errors: silence (6121 8.5) */
	}
}

static __attribute__((noinline)) void run_redelivery(struct mk_event *ev, const struct mk_parcel *p,
	const struct mk_dispatch *d)
{
	const struct mk_stanza *s = ev->ev.stanza;
	bool has_passed_guards = p->skips_guards ||
		((s->flags & MK_STANZA_REPLAYED) && mk_stage_of(s) == MK_STAGE_ACCEPTED);

	ev->is_again = true;
	ev->taken = (p->recheck & MK_RECHECK_PURGED_OFFLINE) || mk_stage_is_received(s, ev->ev.entity);
	mk_event_run_between(ev, d, has_passed_guards ? MK_PRIO_AFTER_GUARDS : INT32_MIN,
		ev->taken ? MK_PRIO_ROUTE : INT32_MAX);
}

/* At a stop, all users tell their contacts that they leave. No session gets that any more, but the guards
 * would read the block list of each contact who has gone. */
static bool is_for_nobody(const struct mk_stanza *s)
{
	return s->type == MK_TYPE_UNAVAILABLE && mk_tables()->is_closing && mk_cluster == NULL &&
	       s->from != NULL && mk_domain_of(s->from) != NULL;
}

/* Takes p if earlier messages of its recipient may still come from a lost node's journal. A room that people
 * enter has those in its replica. */
static bool awaits_replay(struct mk_parcel *p, const struct mk_domain *d)
{
	return MK_UNLIKELY(mk_cluster->session_failover_awaits_replay(p->to)) && p->to->local_n != 0 &&
	       (d != NULL || mk_claim_writes_to_accounts(p->to)) && mk_cluster->replay_order_hold(p);
}

/* At the home of p->to: runs stanza_deliver and what follows. */
static void deliver(struct mk_parcel *p, struct mk_entity *e)
{
	struct mk_claim_at at;
	struct mk_domain *d = domain_of(p);
	struct mk_stanza *s = p->stanza;

	if (MK_UNLIKELY(p->dest.is_region)) {
		mk_claimed_for_region(p);
		return;
	}
	if (MK_UNLIKELY(mk_has_regions()) && mk_region_message_take(s, p->to, e)) {
		mk_parcel_free(p);
		return;
	}
	if (MK_UNLIKELY(mk_cluster != NULL) && s->match == MK_M_MESSAGE &&
	    (awaits_replay(p, d) || (d != NULL && mk_outage_queue_await_login(p, e))))
		return;
	if (MK_UNLIKELY(p->kind == &redeliveries || mk_recheck_may_be_due(s))) {
		if (awaits_recheck(p))
			return;
		if (has_ended(p, MK_HOOK_stanza_deliver)) {
			mk_parcel_free(p);
			return;
		}
	}
	if (MK_UNLIKELY(s->match == MK_M_ERROR)) {
		mk_trace_error(s, p->to);
		mk_send_note_arrival(s, p->to);
	}
	if (d == NULL) {
		if (mk_claim_any(p->to, &at)) {
			mk_claimed(p, &at, e);
			return;
		}
		bounce_unroutable(s, p->to);
		mk_parcel_free(p);
		return;
	}
	if (p->to->local_n == 0) {
		if (s->kind == MK_IQ) {
			deliver_iq(p, d, e);
			return;
		}
		/* A resource of the server's own (RFC 6120 10.5.2). */
		if (s->match == MK_M_MESSAGE)
			mk_bounce_from(s, p->to, MK_ERR_SERVICE_UNAVAILABLE, NULL);
		mk_parcel_free(p);
		return;
	}
	/* The answer to a request of the server is not for the user, so the user's guards don't apply. */
	if ((s->match == MK_M_ANSWER && mk_iq_answered(s)) || is_for_nobody(s)) {
		mk_parcel_free(p);
		return;
	}
	if (s->type == MK_TYPE_GROUPCHAT && mk_outage_queue_follow(p))
		return;
	struct mk_event ev;
	mk_event_init(&ev, MK_HOOK_stanza_deliver, deliver_then, p);
	ev.ev = (struct mk_ev_stanza){ .stanza = s, .entity = e, .from = s->from, .to = p->to,
		.match = s->match };
	ev.may_yield = !p->is_given_back;
	p->stanza = NULL;
	if (MK_UNLIKELY(p->kind == &redeliveries))
		run_redelivery(&ev, p, mk_dispatch(d->type));
	else if (MK_UNLIKELY(p->skips_guards))
		mk_event_run_from(&ev, mk_dispatch(d->type), MK_PRIO_AFTER_GUARDS);
	else
		mk_event_run(&ev, mk_dispatch(d->type));
}

/* Only a failover makes two nodes send the same message. p may run again after a job, and must pass then. */
static void deliver_once(struct mk_parcel *p, struct mk_entity *e)
{
	if (mk_cluster != NULL && mk_delivered_once(p->to, p->stanza)) {
		mk_parcel_free(p);
		return;
	}
	p->kind = &deliveries;
	p->is_once = true;
	deliver(p, e);
}

static bool errors_quote(const struct mk_jid *sender)
{
	return mk_domain_workaround_at(sender, MK_WA_ERROR_PAYLOAD);
}

void mk_routes_worker_init(void)
{
	/* Once: no stanza comes before all workers have started. */
	if (mk_self->index == 0) {
		mk_session_route = route_sent;
		mk_stanza_errors_quote = errors_quote;
		mk_stanza_writes_to_accounts = mk_room_writes_to_account;
	}
	mk_iq_worker_init();
	mk_nodes_worker_init();
}

void mk_routes_worker_fini(void)
{
	mk_fan_outs_worker_fini();
	mk_hold_fini();
	mk_erased_worker_fini();
	mk_claimed_worker_fini();
	mk_outage_queue_worker_fini();
	mk_nodes_worker_fini();
	mk_iq_worker_fini();
}
