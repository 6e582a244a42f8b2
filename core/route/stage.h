/*
 * route/stage.h - notes how far a message has got on its way to an account (meerkat/delivery.h)
 *
 * The stage is in the stanza and in its journal record. It is only about the stanza's own 'to',
 * because a replay goes there. The functions ignore other recipients of the same stanza.
 */
#ifndef MK_ROUTE_STAGE_H
#define MK_ROUTE_STAGE_H

#include "session/session.h"

/* The enum mk_stage of s, without its flags. */
static inline uint8_t mk_stage_of(const struct mk_stanza *s)
{
	return mk_stanza_stage(s) & MK_STAGE_FINISHED;
}

/* s (sealed) is sent to `to`. Any thread. */
void mk_stage_routed(struct mk_stanza *s, const struct mk_jid *to);
/* The chain stanza_deliver for `to` has ended with the verdict v. */
void mk_stage_judged(struct mk_stanza *s, const struct mk_jid *to, enum mk_verdict v);
/* The first delivery of s has failed, and its sender gets an error. */
void mk_stage_returned(struct mk_stanza *s, const struct mk_jid *to);
/* s is being refused, and its error has no record. So the two calls above must not finish it. */
void mk_stage_leave_unfinished(const struct mk_stanza *s);
/* Another node has s in its journal now, so a replay here must not deliver it. */
void mk_stage_forwarded(struct mk_stanza *s, const struct mk_jid *to);

/* Whether s is a replay that no session needs, because a client has acknowledged it. e: the recipient's
 * entity, or NULL. */
bool mk_stage_is_received(const struct mk_stanza *s, const struct mk_entity *e);

/* Adds <delay/> to a message that has to wait, unless it has one. *sp is sealed, and may be replaced. */
void mk_route_stamp(struct mk_stanza **sp, const struct mk_jid *to);

/* A room sends a private message to each client of the occupant (XEP-0045 7.5). Returns the uid of the copy
 * that another client of this account got first, or 0. At the account's home (accepted.c). */
int64_t mk_first_copy(const struct mk_stanza *s, const struct mk_jid *to);

#endif
