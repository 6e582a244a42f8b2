/*
 * route/unchecked.h - a replayed message that has yet to pass its sender's rules
 *
 * The journal has only messages that have passed stanza_in. The exception is a retry of one that crashed the
 * server in that chain. It is marked by an attribute, which goes along into the journal and to other nodes.
 * A client that sets the attribute only has its message checked twice.
 */
#ifndef MK_ROUTE_UNCHECKED_H
#define MK_ROUTE_UNCHECKED_H

#include "session/parcel.h"

/* Replaces *s with a marked copy, if it is from a local account. Both are sealed. Any thread. */
void mk_unchecked_mark(struct mk_stanza **s);
bool mk_is_unchecked(const struct mk_stanza *s);
/* At the sender's home: runs stanza_in for p's message, and routes or returns it. Takes p. */
void mk_unchecked_send(struct mk_parcel *p, const struct mk_domain *d);

#endif
