/*
 * session/trace.h - which handler said what of the stanzas of a JID
 *
 * `meerkatctl trace JID` sets the bare JID; the verdicts on a stanza from or
 * to it become log lines at level notice, up to the one that decides.
 */
#ifndef MK_SESSION_TRACE_H
#define MK_SESSION_TRACE_H

#include "session/session.h"

/* Bare JID text, or NULL to end it. Any thread. */
void mk_trace_set(const char *bare);
void mk_trace_verdict(const struct mk_event *e, const struct mk_inst *i, enum mk_verdict v);
/* At the end of a stanza's chain, in case no handler has decided. */
void mk_trace_end(const struct mk_event *e, enum mk_verdict v);
/* The error s is routed to `to`. Its line has the addresses of the message that it answers. */
void mk_trace_error(const struct mk_stanza *s, const struct mk_jid *to);

#endif
