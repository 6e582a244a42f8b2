/*
 * session/ending.h - what a client has sent takes effect before its session ends
 *
 * A client's stanzas may wait behind a job of its account. The end of its session takes a place in the same
 * queue, or a room would get the departure before the last message. mk_session_close does not wait, and is
 * for ends by force. Everything runs on the session's worker.
 */
#ifndef MK_SESSION_ENDING_H
#define MK_SESSION_ENDING_H

#include "session/session.h"

/* Storage may hang, so each wait has a limit. */
enum {
	MK_ENDING_CLIENT_MS = 5000,   /* if a client waits too: for the end tag, or to bind */
	MK_ENDING_SESSION_MS = 30000, /* for a session without a stream */
};

/* Whether a stanza that s has read is not routed yet, or a request that keeps its order is in a job. */
static inline bool mk_session_has_pending_input(const struct mk_session *s)
{
	return s->in_pending != 0 || s->has_ordered_request;
}

/* Calls fn once, and not from this call: when the input that s has read so far is handled, or after
 * limit_ms. s may have closed by then. */
void mk_session_after_input(struct mk_session *s, int64_t limit_ms, void (*fn)(void *arg), void *arg);
/* Closes s, which has lost its stream, behind its pending input. It can't be resumed meanwhile. */
void mk_session_close_in_turn(struct mk_session *s, enum mk_close_reason why);

#endif
