/*
 * meerkat/chat.h - the JSON form of a chat message, for apps that know no XMPP
 *
 * docs/develop/chat.md describes the form. The chat commands, events and client libraries all use it.
 */
#ifndef MK_CHAT_H
#define MK_CHAT_H

#include <meerkat/json.h>
#include <meerkat/xml.h>

MK_BEGIN_DECLS

#define MK_NS_CORRECTION "urn:xmpp:message-correct:0"        /* XEP-0308 */
#define MK_NS_CHAT_MARKERS "urn:xmpp:chat-markers:0"         /* XEP-0333 */
#define MK_NS_FALLBACK "urn:xmpp:fallback:0"                 /* XEP-0428 */
#define MK_NS_FILE_LINK "jabber:x:oob"                       /* XEP-0066 */
#define MK_NS_FILE_METADATA "urn:xmpp:file:metadata:0"       /* XEP-0446 */
#define MK_NS_FILE_SHARING "urn:xmpp:sfs:0"                  /* XEP-0447 */
#define MK_NS_JSON "urn:xmpp:json:0"                         /* XEP-0335 */
#define MK_NS_JSON_PAYLOAD "urn:xmpp:json-msg:0"             /* XEP-0432 */
#define MK_NS_REACTIONS "urn:xmpp:reactions:0"               /* XEP-0444 */
#define MK_NS_REPLY "urn:xmpp:reply:0"                       /* XEP-0461 */
#define MK_NS_URL_DATA "http://jabber.org/protocol/url-data" /* XEP-0103 */

/* <automatic/> in a message: a program has sent it in her name, so she has read nothing. */
#define MK_NS_AUTOMATIC "urn:meerkat:chat:automatic:0"

/*
 * The form of a <message/>, which the caller frees. NULL if it has none, as an error, a receipt or a chat
 * state. Any thread.
 *
 * account: the bare address of the user who has sent or received it; "chat" is the other side. It also
 *          stands in for a missing 'from' or 'to'. It may be empty for what a room has sent.
 * uid:     mk_stanza_uid, or the id of the archive's entry. It gives "cursor" and "time",
 *          and the ids of a message that has none.
 *
 * The type groupchat is read as MUC Light, whose occupants are named by their addresses. So leave out the
 * messages of other rooms, where anybody may choose such a nickname. A message on its way to a room has no
 * "id" yet.
 */
MK_API struct mk_json *mk_chat_json(const struct mk_elem *message, struct mk_str account, int64_t uid);

/* Gives the form of a message the content of an edit's. Its ids, place and time stay. */
MK_API void mk_chat_apply_edit(struct mk_json *message, const struct mk_json *edit);

/* Whether a file may have this URL: it begins with http:// or https://, and has no white space. */
MK_API bool mk_chat_is_file_url(const char *url);

MK_END_DECLS
#endif
