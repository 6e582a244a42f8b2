/*
 * meerkat/refusal.h - errors for messages that the server has acknowledged
 *
 * An acknowledged message can still be refused: by a room, a guard or a quota, possibly on another node or
 * hours later in another region. Its sender must learn of that. So such an error, a *refusal*, is journaled,
 * and if her session has ended it goes to her other clients or to offline storage, like a chat message. Other
 * errors reach only the session that they address (RFC 6121 8.5.3.2.1).
 *
 * The core makes refusals by itself for MK_FAIL, mk_ev_refuse and mk_send_error. A refusal that no session
 * takes passes the hook stanza_failed, as MK_M_ERROR.
 */
#ifndef MK_REFUSAL_H
#define MK_REFUSAL_H

#include <meerkat/stanza.h>

MK_BEGIN_DECLS

/*
 * mk_send for an open error that a plugin has built as the answer to `refused`. It becomes a refusal if that
 * is a message with content from a client of this server, and may have been acknowledged or gets
 * internal-server-error. Takes *error.
 */
MK_API void mk_send_refusal(struct mk_stanza **error, const struct mk_stanza *refused);
/* Clients, components and other servers can't send one. mk_stanza_storable is false for it. */
MK_API bool mk_stanza_is_refusal(const struct mk_stanza *s);

MK_END_DECLS
#endif
