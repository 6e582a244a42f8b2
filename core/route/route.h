/*
 * route/route.h - from a sender's home to a recipient's
 */
#ifndef MK_ROUTE_ROUTE_H
#define MK_ROUTE_ROUTE_H

#include "domain/claim.h"
#include "session/parcel.h"

/* On a new worker, after mk_sessions_worker_init, and when it ends, before that. */
void mk_routes_worker_init(void);
void mk_routes_worker_fini(void);

/* What a parcel that goes to another node is for. Nodes tell each other these numbers. */
enum mk_errand { MK_ERRAND_DELIVER, MK_ERRAND_REDELIVER, MK_ERRAND_RECOVER, MK_ERRAND_ONCE };
enum mk_errand mk_errand_of(const struct mk_parcel *p);
/* Whether p has one of these. */
bool mk_parcel_is_routed(const struct mk_parcel *p);
/* One that has come from another node goes on to its home, which is here unless it has moved. Takes
 * *s, which is sealed. hops: that of the parcel. Any worker. */
void mk_route_arrived(struct mk_stanza **s, const struct mk_jid *to, enum mk_errand e, unsigned hops);
/* p has waited, or went to a node that is lost: to whoever is its home now. Takes p. */
void mk_route_again(struct mk_parcel *p);

/* Takes *s (sealed here). to: where it goes (borrowed), not NULL. Any thread. */
void mk_route(struct mk_stanza **s, const struct mk_jid *to);
/* mk_send_once for a copy of route/fanout.c, whose parcel gets this weight. Takes s, which is sealed. */
void mk_route_copy(struct mk_stanza *s, const struct mk_jid *to, uint32_t weight);
/* What the journal handed back at start (sealed; borrowed): stanza_recovered at its
 * sender's home, if that is an account here, then it is routed again. */
void mk_recover(struct mk_stanza *s);
/* filter.c, for a stanza from another server or region. After a crash a room refuses the message, as its
 * sender is no occupant any more. So what the room makes of it has to be in the journal (mk_ev_keep). */
void mk_route_await_room(struct mk_stanza *s);
/* relay.c: does that if s was written by mk_stanza_keep_noted. Otherwise false. */
bool mk_relay_recovered(struct mk_stanza *s);
/* accepted.c: runs message_accepted for the message of `done`, an event whose chain has ended. */
void mk_accepted(const struct mk_event *done, const struct mk_jid *to, const struct mk_dispatch *d);
/* Whether stanzas of mk_recover have not been routed yet. Not for the nodes of a cluster. Any thread. */
bool mk_is_recovering(void);
/* Answers s (borrowed) with an error if it may be answered. */
void mk_bounce(struct mk_stanza *s, uint16_t error, const char *text);

/* The same as an answer of to: whom s did not reach, or who refuses it. */
void mk_bounce_from(struct mk_stanza *s, const struct mk_jid *to, uint16_t error,
	const char *text);
/* The same with what a handler said (MK_FAIL). */
void mk_bounce_event(const struct mk_event *e, const struct mk_jid *to);
/* The same with <internal-server-error/> of type 'wait': storage is away. */
void mk_bounce_later(struct mk_stanza *s, const struct mk_jid *to);
/* route/send.c: s is answered with that error, which mk_send_checked may wait for. Any thread. */
void mk_send_note_refusal(const struct mk_stanza *s, uint16_t error, const char *text);
/* The same for an error that a plugin has built. */
void mk_send_note_answer(const struct mk_stanza *s, const struct mk_stanza *answer);
/* The same for an error that has come to its account's home, from a room on another node. */
void mk_send_note_arrival(const struct mk_stanza *answer, const struct mk_jid *to);

/* As mk_redeliver, for a stanza from the journal. It goes ahead of nothing: a replay is in order. */
void mk_route_replayed(struct mk_stanza *s, const struct mk_jid *to);

/* Answers p, for which there is no room in a queue, with resource-constraint. Takes p. */
void mk_route_refuse(struct mk_parcel *p);

/* route/filter.c: runs stanza_service or s2s_out, and then mk_claimed again if p passes. Takes p, unless
 * no filter is due: then false. */
bool mk_filter_claimed(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e);
/* The journal has a stanza from another server as it arrived, so it has to pass s2s_in before it is
 * redelivered. false: s (borrowed) needs no filter. Any thread. */
bool mk_filter_recovered(struct mk_stanza *s);

/* route/claimed.c: what becomes of a stanza to a claimed address, at its home; e: the
 * entity there, or NULL. Takes p. */
void mk_claimed(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e);
/* The same for a stanza whose recipient lives in another region (meerkat/region.h). */
void mk_claimed_for_region(struct mk_parcel *p);
/* Routes p again in a second, because storage is unavailable. Takes p. */
void mk_route_postpone(struct mk_parcel *p);
/* Routes p again, ahead of the newer stanzas for its recipient on this worker. Takes p. */
void mk_route_ahead(struct mk_parcel *p);
void mk_claimed_worker_fini(void);
/* The entity that the claim names for s, to the service itself; a reference, or NULL. */
struct mk_jid *mk_claimed_entity(const struct mk_claim_at *at, const struct mk_stanza *s,
	const struct mk_jid *to);

/* route/iq.c */
/* An IQ get/set for the host (sender's home) or for an account (its home).
 * Takes *s. ses: the asking session, or NULL. */
void mk_iq_dispatch(struct mk_stanza **s, const struct mk_jid *to, uint32_t kind,
                    struct mk_session *ses, struct mk_host_type *type);
/* One for an address of owner's claim (MK_IQ_SERVICE, MK_IQ_ROOM); e: the entity that it is
 * for, or NULL. Takes *s, unless owner has no handler for it: then false. */
bool mk_iq_dispatch_claim(struct mk_stanza **s, const struct mk_jid *to, struct mk_entity *e,
                          const struct mk_dispatch *d, const struct mk_inst *owner);
/* An IQ result or error to the host or an account: somebody's mk_iq_ask.
 * true if it was awaited. Borrows s. */
bool mk_iq_answered(const struct mk_stanza *s);
/* How many questions of mk_iq_ask have no answer yet. Any thread. */
uint32_t mk_iq_pending(void);
/* For an upgrade: who waits for one of these is told that there is none. Main thread. */
void mk_iq_give_up(void);
void mk_iq_worker_init(void);
void mk_iq_worker_fini(void);
/* Answers NULL to what i asked on this worker, drops requests it holds. */
void mk_iq_drop(struct mk_inst *i);

#endif
