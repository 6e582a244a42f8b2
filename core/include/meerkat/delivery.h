/*
 * meerkat/delivery.h - the id and the progress of a message at its recipient
 *
 * The journal notes how far a message has got, so that a replay after a crash continues from there:
 *
 * - A message that the recipient's guards have not seen passes the whole chain stanza_deliver.
 * - A message that they let pass skips them: these are the handlers with a priority below
 *   MK_PRIO_AFTER_GUARDS. Rules that came later don't apply to it.
 * - A message that a guard dropped, or that any handler refused, is not delivered. Only
 *   stanza_recovered sees it. A guard that holds a message in memory and sends it later
 *   returns MK_DONE instead.
 * - A replayed message that a handler of stanza_deliver refuses with
 *   MK_ERR_INTERNAL_SERVER_ERROR is not returned, but tried again every second.
 */
#ifndef MK_DELIVERY_H
#define MK_DELIVERY_H

#include <meerkat/hook.h>

MK_BEGIN_DECLS

#define MK_PRIO_AFTER_GUARDS 200

/*
 * For the plugin that keeps the recipient's archive. Call it in stanza_deliver, after the guards and
 * before any handler uses the message's id. It makes the id final.
 *
 * newest is the highest id in the recipient's archive, or 0 if this message may keep its id in any
 * case. A client may have seen that id already, and reads on from there. So a message with a lower id
 * gets a new mk_stanza_uid for the rest of the chain. So does a replayed message that had not arrived
 * before the crash, unless newest is 0. The sender's side keeps the old id. With newest 0, a further copy
 * of a private message, which a room sends to each client, gets the id of the first. Nodes of a cluster
 * recognize a message by its id, so there it never changes.
 *
 * Returns whether the id has changed.
 */
MK_API bool mk_ev_accept(struct mk_ev_stanza *ev, int64_t newest);

/*
 * For an open stanza that was read from storage and goes on to its 'to': the sender's side has dealt
 * with it, so stanza_recovered does not see it after a crash. is_accepted: it has passed the
 * recipient's guards, too, and has its final id.
 */
MK_API void mk_stanza_set_stored(struct mk_stanza *s, bool is_accepted);

/*
 * A dormant session has no connection and may wait days for its client. It stays available and
 * gets every stanza, but it does not count as the recipient of a storable message: after mk_ev_deliver
 * the event is not taken, so the message goes on to offline storage unless another session takes it.
 * A new session may always replace a dormant one, if it needs its resource or its place among the account's
 * sessions.
 *
 * For the plugin that keeps the session (session_lost); to be called in unpack, too. The session's worker.
 */
MK_API void mk_session_set_dormant(struct mk_session *s, bool is_dormant);
MK_API bool mk_session_is_dormant(const struct mk_session *s);

/*
 * Whether a crash would bring the message back to this point, because the journal has it: from
 * stanza_in to stanza_recovered, from other hooks to ev->to. In stanza_in the record is written when the
 * chain lets the message pass. False for a message that is being replayed.
 */
MK_API bool mk_ev_is_journaled(const struct mk_ev_stanza *ev);

/*
 * True for a replayed message that was completely handled before the crash. The journal kept it
 * only for rows of mk_append_deferred. Their plugin appends them again, and then ends the chain with
 * MK_DONE, so that the message is not delivered twice.
 */
MK_API bool mk_ev_replays_rows_only(const struct mk_ev_stanza *ev);

/*
 * A client has acknowledged s, which was delivered to it by the address `to`. The journal may
 * still keep s, for unwritten rows or another client. A replay then ends before MK_PRIO_ROUTE, unless the
 * account has a session that is older than s.
 */
MK_API void mk_stanza_acknowledged(const struct mk_stanza *s, const struct mk_jid *to);

/* In the handler of a claim: whether the stanza was sent with mk_send_once. Another one with its
 * uid and addresses is then a repeat, whatever else differs. */
MK_API bool mk_ev_is_sent_once(const struct mk_ev_stanza *ev);

/*
 * A session has a record of the messages that it has got lately, by mk_stanza_uid. mk_ev_deliver
 * leaves out a storable or replayed message that is in the record, and counts it as delivered. So do
 * mk_session_forward and mk_session_send_only for any message that has a uid. Give a copy the uid of its
 * message, and the client gets only one of them. mk_session_send always sends.
 *
 * The following functions are for the plugin that keeps unacknowledged stanzas. The session's worker.
 */

/* In stanza_out. True: s got a copy of this storable message earlier, so do not send it. If the copy is
 * unacknowledged, keep the message in its place, because the session now answers for it. */
MK_API bool mk_session_has_copy(const struct mk_session *s, const struct mk_stanza *message);

enum mk_record_flag {
	MK_RECORD_COPY = 1,            /* s has it only in a form that is not storable */
	MK_RECORD_PINNED = 2,          /* it does not expire before mk_session_unpin_record */
};
/* Adds a message that is in the queue of s to the record, in which it may be missing or about to expire. */
MK_API void mk_session_record(struct mk_session *s, int64_t uid, uint32_t flags);
MK_API void mk_session_unpin_record(struct mk_session *s);

MK_END_DECLS
#endif
