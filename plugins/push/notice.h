/*
 * push/notice.h - which messages are worth a notification, and which answers end it
 */
#ifndef PUSH_NOTICE_H
#define PUSH_NOTICE_H

#include <meerkat/stanza.h>

#include "chats.h"

/* Whether the message deserves a notification: a text, also an encrypted one, an invitation or a call.
 * Not a retraction, nor the history that a room sends to a client that enters. */
bool push_is_notable(const struct mk_stanza *s);
/* Whether it is an edit or a reaction, and so no message of its own. An encrypted one does not count. */
bool push_is_change(const struct mk_stanza *s);
/* Whether the operator's rules may choose it. Not an error, nor a room's history or status. */
bool push_is_eligible(const struct mk_stanza *s);
/* Whether the sender asks that it be stored (XEP-0334). */
bool push_has_store_hint(const struct mk_stanza *s);
/* Whether a message is encrypted end to end. */
bool push_is_encrypted(const struct mk_elem *message);
bool push_has_encrypted_text(const struct mk_elem *message);
/* Whether what is set for the chat (or NULL) and the filters in <enable/> let it through: muted chats,
 * and rooms in which only a mention counts. account: whose it is. */
bool push_passes(const struct mk_elem *enable, const struct chat *chat, const struct mk_stanza *s,
	const struct mk_jid *account);
/* Whether the room filter in <enable/> names this room. */
bool push_names_room(const struct mk_elem *enable, const struct mk_jid *room);
/* Whether an error asks to try again later (XEP-0357 7.1), or comes from an outage. */
bool push_is_temporary(const struct mk_stanza *answer);
/* Whether an error says that this service will never take a notification for that node again. */
bool push_is_over(const struct mk_stanza *answer);
/* Whether a message of the service says the same (XEP-0357 8). *node_out is borrowed. */
bool push_is_stopped(const struct mk_stanza *s, const char **node_out);

#endif
