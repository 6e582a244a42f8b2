/*
 * route/outage_queue.h - an account's messages that wait in memory while storage fails
 *
 * They wait for one of two reasons. All on the account's home worker.
 *
 * A room ignores an error from a member or an occupant, and the author has seen the message arrive. So such
 * a message must not be refused because a guard can't read its rules.
 *
 * The users of a lost node log in again within seconds. During an outage they can't read offline storage, so
 * newer messages would overtake what was stored for them meanwhile. Their messages wait here instead.
 */
#ifndef MK_ROUTE_OUTAGE_QUEUE_H
#define MK_ROUTE_OUTAGE_QUEUE_H

#include "session/parcel.h"

/* Takes a room's message, and routes it again in a second. False if p is none, or too many wait. */
bool mk_outage_queue_add(struct mk_parcel *p);
/* The same, but only if earlier ones wait for p's recipient. */
bool mk_outage_queue_follow(struct mk_parcel *p);
/* The same for a message that has to wait for a login. e is its recipient's entity, or NULL. */
bool mk_outage_queue_await_login(struct mk_parcel *p, const struct mk_entity *e);
void mk_outage_queue_worker_fini(void);

#endif
