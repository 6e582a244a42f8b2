/*
 * meerkat/backlog.h - stanzas that wait until a slow client has read
 *
 * A plugin may send to a session at any rate. While the session's connection is congested, or its output
 * is paused, stanzas pass the handlers of stanza_out below MK_PRIO_LAST and then wait in the session's
 * backlog, in order. They reach the other handlers and the connection when the client has made room.
 * mk_session_unsent counts them.
 *
 * limits.backlog and the budget of memory.h bound the backlog. A stanza that does not fit is refused:
 * mk_ev_deliver leaves a message to stanza_failed, a request gets an error, and other stanzas are dropped and
 * counted. A plugin that can leave its data in storage should therefore wait until mk_session_unsent is low.
 *
 * All functions run on the session's worker.
 */
#ifndef MK_BACKLOG_H
#define MK_BACKLOG_H

#include <meerkat/session.h>

MK_BEGIN_DECLS

/*
 * For the plugin that keeps stanzas until the client acknowledges them: while is_paused, stanzas wait in
 * the backlog even if the connection could take them. It has no effect on a session without a stream. An
 * upgrade and the stop of any plugin end it, so call it again when the next stanza comes.
 */
MK_API void mk_session_pause(struct mk_session *s, bool is_paused);
/* Whether mk_session_acks_on was called. */
MK_API bool mk_session_has_acks(const struct mk_session *s);
/*
 * For a transport whose client has lost its connection and may return. Unless the client
 * acknowledges stanzas, this pauses its session, even on another node or in another region.
 */
struct mk_stream;
MK_API void mk_stream_set_away(struct mk_stream *st, bool is_away);

/*
 * Whether the client has sent something that the server has not handled yet, as in an overload. An answer
 * that is overdue may be in there, so a plugin should not end the session for its lack. During that time
 * mk_session_active_usec returns the present. Both may cost a system call.
 */
MK_API bool mk_session_has_unread_input(const struct mk_session *s);

/* mk_session_send for a stanza that the server has made from one of origin, such as a carbon copy. It
 * counts against origin's share of the backlog, not against that of the server. */
MK_API void mk_session_forward(struct mk_session *s, struct mk_stanza *stanza, const struct mk_jid *origin);

/* mk_session_send for a message to the bare address that the account's other sessions don't get, such as a
 * stored one. */
MK_API void mk_session_send_only(struct mk_session *s, struct mk_stanza *message);

/*
 * In a handler of stanza_out from MK_PRIO_LAST on, for a message to the bare address. True: do not count on
 * other, a session of the same account, to have that message, even if it is available now. Its backlog is
 * full, or the message was sent before it came, or with mk_session_send_only.
 */
MK_API bool mk_session_misses(const struct mk_session *other, const struct mk_stanza *message);

/*
 * For a handler of stanza_out that holds messages back. mk_session_other_recipient tells which
 * other session gets the message now, too, or NULL. mk_session_send_held sends it later, with what was told
 * then. It is never refused. If s has lost its stream and keeps nothing, it is handed on with the backlog.
 */
MK_API struct mk_session *mk_session_other_recipient(const struct mk_session *s,
	const struct mk_stanza *message, const struct mk_jid *to);
MK_API void mk_session_send_held(struct mk_session *s, struct mk_stanza *message, const struct mk_jid *to,
	struct mk_session *other);

/* Memory of the stanzas in the backlog that are from the server or from the account's bare address. Other
 * senders can't raise it, so it tells whether a client asks for more than it reads. */
MK_API size_t mk_session_backlog_own(const struct mk_session *s);
/* Memory of all its stanzas. The rest of mk_session_unsent waits in the connection. */
MK_API size_t mk_session_backlog_bytes(const struct mk_session *s);

/*
 * In a handler of session_close: offers each message of the backlog that the core would route again
 * (mk_redeliver), oldest first. If take returns true, the message is removed and is the caller's concern.
 * The arguments of take are borrowed.
 */
MK_API void mk_session_backlog_take(struct mk_session *s,
	bool (*take)(struct mk_stanza *message, const struct mk_jid *to, void *arg), void *arg);

MK_END_DECLS
#endif
