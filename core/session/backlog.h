/*
 * session/backlog.h - the core's side of meerkat/backlog.h
 *
 * A session has a backlog (MK_SES_BACKLOG) from the moment its connection is congested until the last
 * stanza has left it. Everything runs on the session's worker.
 */
#ifndef MK_SESSION_BACKLOG_H
#define MK_SESSION_BACKLOG_H

#include <meerkat/backlog.h>
#include "session/session.h"

enum { MK_SES_AWAY = 2048 };           /* a mk_session_flag: mk_stream_set_away */

/* Sets limits.backlog. Main thread; the first call comes before there are workers. */
void mk_backlog_limit(int64_t bytes);

/* Whether stanzas for s have to go through its backlog now. */
static inline bool mk_backlog_is_needed(const struct mk_session *s)
{
	return (s->flags & MK_SES_BACKLOG) || ((s->flags & MK_SES_PAUSED) && s->stream != NULL);
}
/* The connection of s is congested. The stream must call mk_backlog_wake when that may have ended. */
void mk_backlog_begin(struct mk_session *s);
/* Sends what the session can take, later in this turn. */
void mk_backlog_wake(struct mk_session *s);

/*
 * s has replaced a session with acknowledgements, and gets its messages. The client can enable them only
 * after binding, so messages wait in the backlog until then, and are routed again if s ends before.
 * may_stay_silent: the old session had no presence, so this client may only listen, and the wait is short.
 * Otherwise silence does not end it, since the connection may be broken.
 */
void mk_backlog_await_acks(struct mk_session *s, bool may_stay_silent);
bool mk_backlog_awaits_acks(const struct mk_session *s);
/* Ends that wait, if there is one. */
void mk_backlog_release(struct mk_session *s);
/* The client has sent st. Ends the wait if that shows that it goes on without acknowledgements. */
void mk_backlog_note_input(struct mk_session *s, const struct mk_stanza *st);
/* Whether st overtakes the messages that wait so. The client may need an answer before it goes on. */
bool mk_backlog_lets_pass(struct mk_session *s, const struct mk_stanza *st);

/* Whether the backlog has room for st, which counts against origin (NULL: the server). */
bool mk_backlog_admits(struct mk_session *s, const struct mk_stanza *st, const struct mk_jid *origin);
/* st was not admitted. True: st is a message that the caller must store or return, which is only
 * possible if can_return. False: it has been answered or dropped. */
bool mk_backlog_refuse(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to,
	const struct mk_jid *origin, bool can_return);
/* Runs the first handlers of stanza_out and queues st, whatever the limit says. Borrows. */
void mk_backlog_add(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to,
	const struct mk_jid *origin);

/* s has no stream: gives the whole backlog to the last handlers of stanza_out, which keep it. */
void mk_backlog_flush(struct mk_session *s);
/* s has ended. If reroutes, messages and requests go back to routing. */
void mk_backlog_end(struct mk_session *s, bool reroutes);

/* Writes nothing if there is no backlog, so it must come last in its part. */
void mk_backlog_pack(const struct mk_session *s, struct mk_pack *p);
void mk_backlog_unpack(struct mk_session *s, struct mk_unpack *u);
void mk_backlogs_worker_fini(void);

/* session.c: runs the handlers of stanza_out from MK_PRIO_LAST on, then writes st. Borrows. */
void mk_session_write(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to);

#endif
