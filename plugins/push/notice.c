#include "notice.h"

#include <meerkat/chat.h>
#include <meerkat/compact.h>
#include <meerkat/content.h>

#include <strings.h>

#define NS_HINTS   "urn:xmpp:hints"
#define NS_MUC     "http://jabber.org/protocol/muc#user"
#define NS_MUTED   "tigase:push:filter:muted:0"
#define NS_ROOMS   "tigase:push:filter:groupchat:0"
#define NS_MENTION "urn:xmpp:reference:0"
#define NS_PUBSUB  "http://jabber.org/protocol/pubsub"
#define NS_STANZAS "urn:ietf:params:xml:ns:xmpp-stanzas"

/* XEP-0045 7.2.13 */
static bool is_history(const struct mk_stanza *s)
{
	const struct mk_jid *room = mk_stanza_type(s) == MK_TYPE_GROUPCHAT ? mk_stanza_from(s) : NULL;

	for (const struct mk_elem *e = room != NULL ? mk_elem_first(mk_stanza_elem(s)) : NULL; e != NULL;
	     e = mk_elem_next(e))
		if (mk_elem_is(e, "delay", "urn:xmpp:delay") && mk_elem_attr(e, "from") != NULL &&
		    mk_str_eqz(mk_jid_bare(room), mk_elem_attr(e, "from")))
			return true;
	return false;
}

struct child { const char *name, *xmlns; };

/* The first child of message that is in list, which ends with a NULL name. */
static const struct mk_elem *find_child(const struct mk_elem *message, const struct child *list)
{
	for (const struct mk_elem *e = mk_elem_first(message); e != NULL; e = mk_elem_next(e))
		for (const struct child *c = list; c->name != NULL; c++)
			if (mk_elem_is(e, c->name, c->xmlns))
				return e;
	return NULL;
}

bool push_is_encrypted(const struct mk_elem *message)
{
	return mk_message_contains(message, MK_CONTENT_ENCRYPTED) ||
	       mk_elem_child(message, "encryption", "urn:xmpp:eme:0") != NULL;
}

bool push_has_encrypted_text(const struct mk_elem *message)
{
	return push_is_encrypted(message) && !mk_message_contains(message, MK_CONTENT_AUTOMATIC);
}

/* To a room (XEP-0249, XEP-0045 7.8.2) or a call (XEP-0482). A MUC Light room tells a new member its
 * version, and the other members the previous version, too. */
static bool is_invitation(const struct mk_elem *message)
{
	static const struct child direct[] = { { "x", "jabber:x:conference" },
		{ "invite", "urn:xmpp:call-invites:0" }, { NULL, NULL } };
	const struct mk_elem *muc = mk_elem_child(message, "x", NS_MUC);
	const struct mk_elem *light = mk_elem_child(message, "x", "urn:xmpp:muclight:0#affiliations");

	return find_child(message, direct) != NULL ||
	       (muc != NULL && mk_elem_child(muc, "invite", NULL) != NULL) ||
	       (light != NULL && mk_elem_child(light, "version", NULL) != NULL &&
	        mk_elem_child(light, "prev-version", NULL) == NULL);
}

/* It may have a body for clients that don't understand it. Older clients and rooms use XEP-0422. */
static bool is_retraction(const struct mk_elem *message)
{
	const struct mk_elem *e = mk_elem_child(message, "apply-to", "urn:xmpp:fasten:0");

	return mk_elem_child(message, "retract", "urn:xmpp:message-retract:1") != NULL ||
	       (e != NULL && (mk_elem_child(e, "retract", NULL) != NULL ||
	                      mk_elem_child(e, "moderated", NULL) != NULL));
}

/* Some rooms explain their status codes in a body, such as "This room is not anonymous". */
static bool is_room_status(const struct mk_stanza *s)
{
	const struct mk_elem *x = mk_stanza_type(s) == MK_TYPE_GROUPCHAT
		? mk_elem_child(mk_stanza_elem(s), "x", NS_MUC) : NULL;

	return x != NULL && mk_elem_child(x, "status", NULL) != NULL && mk_stanza_from(s) != NULL &&
	       mk_jid_is_bare(mk_stanza_from(s));
}

bool push_is_notable(const struct mk_stanza *s)
{
	enum mk_stanza_type type = mk_stanza_type(s);
	const struct mk_elem *e;

	if (type == MK_TYPE_ERROR)
		return false;
	if (mk_stanza_child(s, "propose", "urn:xmpp:jingle-message:0") != NULL)
		return true;
	if (type == MK_TYPE_HEADLINE)
		return false;
	e = mk_stanza_elem(s);
	/* A room's message does not wait itself, but the room's archive has it. */
	const enum mk_message_class found = type == MK_TYPE_GROUPCHAT ? mk_stored_message_class(e)
		: mk_stanza_class(s);
	if (found < MK_MESSAGE_PAYLOAD || is_retraction(e) || is_history(s) || is_room_status(s))
		return false;
	return mk_elem_child_text(e, "body", NULL).n != 0 || is_invitation(e) ||
	       push_has_encrypted_text(e) || mk_message_contains(e, MK_CONTENT_FILE);
}

bool push_is_change(const struct mk_stanza *s)
{
	static const struct child changes[] = { { "replace", MK_NS_CORRECTION },
		{ "reactions", MK_NS_REACTIONS }, { NULL, NULL } };

	return find_child(mk_stanza_elem(s), changes) != NULL && !push_is_encrypted(mk_stanza_elem(s));
}

bool push_is_eligible(const struct mk_stanza *s)
{
	return mk_stanza_type(s) != MK_TYPE_ERROR && !is_history(s) && !is_room_status(s) &&
	       (mk_elem_child(mk_stanza_elem(s), "body", NULL) != NULL ||
	        push_has_encrypted_text(mk_stanza_elem(s)) ||
	        mk_stanza_child(s, "propose", "urn:xmpp:jingle-message:0") != NULL);
}

bool push_has_store_hint(const struct mk_stanza *s)
{
	return mk_stanza_type(s) != MK_TYPE_ERROR && mk_stanza_child(s, "store", NS_HINTS) != NULL &&
	       mk_stanza_child(s, "no-store", NS_HINTS) == NULL;
}

/* The child of list whose jid is the sender's address. */
static const struct mk_elem *rule_for(const struct mk_elem *list, const struct mk_jid *from)
{
	const struct mk_elem *e = list != NULL && from != NULL ? mk_elem_first(list) : NULL;
	struct mk_jid *j;

	for (; e != NULL; e = mk_elem_next(e)) {
		const char *text = mk_elem_attr(e, "jid");
		bool fits = text != NULL && mk_jid_parsez(text, &j) == 0;
		if (fits) {
			fits = mk_jid_bare_eq(j, from);
			mk_jid_unref(&j);
		}
		if (fits)
			return e;
	}
	return NULL;
}

static bool is_word(unsigned char c)
{
	return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c >= 0x80;
}

/* Whether text has nick as a whole word, ignoring case. */
static bool says(struct mk_str text, const char *nick)
{
	size_t n = strlen(nick);

	for (size_t i = 0; n != 0 && i + n <= text.n; i++)
		if (strncasecmp(text.p + i, nick, n) == 0 &&
		    (i == 0 || !is_word((unsigned char)text.p[i - 1])) &&
		    (i + n == text.n || !is_word((unsigned char)text.p[i + n])))
			return true;
	return false;
}

static bool is_mentioned(const struct mk_elem *message, const struct mk_jid *account, const char *nick)
{
	struct mk_str bare = mk_jid_bare(account);

	for (const struct mk_elem *e = mk_elem_first(message); e != NULL; e = mk_elem_next(e)) {
		const char *uri = mk_elem_attr(e, "uri");
		if (!mk_elem_is(e, "reference", NS_MENTION) || uri == NULL || strncmp(uri, "xmpp:", 5) != 0)
			continue;
		const char *resource = strchr(uri, '/');
		if (mk_str_eqz(bare, uri + 5) || (resource != NULL && mk_streq(resource + 1, nick)))
			return true;
	}
	return nick != NULL && says(mk_elem_child_text(message, "body", NULL), nick);
}

bool push_passes(const struct mk_elem *enable, const struct chat *chat, const struct mk_stanza *s,
	const struct mk_jid *account)
{
	const struct mk_elem *room;
	const char *allow;

	if (chat != NULL && (chat->when == CHAT_NEVER || (chat->when == CHAT_MENTIONED &&
	    !is_mentioned(mk_stanza_elem(s), account, chat->nick))))
		return false;
	if (rule_for(mk_elem_child(enable, "muted", NS_MUTED), mk_stanza_from(s)) != NULL)
		return false;
	if (mk_stanza_type(s) != MK_TYPE_GROUPCHAT)
		return true;
	room = rule_for(mk_elem_child(enable, "groupchat", NS_ROOMS), mk_stanza_from(s));
	allow = room != NULL ? mk_elem_attr(room, "allow") : NULL;
	if (mk_streq(allow, "mentioned"))
		return is_mentioned(mk_stanza_elem(s), account, mk_elem_attr(room, "nick"));
	return !mk_streq(allow, "never");
}

bool push_names_room(const struct mk_elem *enable, const struct mk_jid *room)
{
	return rule_for(mk_elem_child(enable, "groupchat", NS_ROOMS), room) != NULL;
}

static const struct mk_elem *error_of(const struct mk_stanza *answer)
{
	return mk_stanza_type(answer) == MK_TYPE_ERROR ? mk_elem_child(mk_stanza_elem(answer), "error", NULL)
		: NULL;
}

bool push_is_temporary(const struct mk_stanza *answer)
{
	/* An outage of the app server, or of the way there. Servers send these with any type. Our own s2s
	 * says not-allowed while its settings exclude the app server. */
	static const struct child outages[] = { { "internal-server-error", NS_STANZAS },
		{ "remote-server-not-found", NS_STANZAS }, { "remote-server-timeout", NS_STANZAS },
		{ "recipient-unavailable", NS_STANZAS }, { "resource-constraint", NS_STANZAS },
		{ "service-unavailable", NS_STANZAS }, { "not-allowed", NS_STANZAS }, { NULL, NULL } };
	const struct mk_elem *e = error_of(answer);
	const char *type = e != NULL ? mk_elem_attr(e, "type") : NULL;

	/* fpush, Monal's app server, says bad-request of type cancel when Apple's service fails. */
	return e != NULL && (mk_streq(type, "wait") || find_child(e, outages) != NULL ||
	       (mk_streq(type, "cancel") && mk_elem_child(e, "bad-request", NS_STANZAS) != NULL));
}

bool push_is_over(const struct mk_stanza *answer)
{
	/* The node or its secret is no longer valid. Other errors may not be about the device. */
	static const struct child final[] = { { "item-not-found", NS_STANZAS }, { "gone", NS_STANZAS },
		{ "forbidden", NS_STANZAS }, { "device-not-registered", NS_PUBSUB "#errors" },
		{ NULL, NULL } };
	const struct mk_elem *e = error_of(answer);

	return e != NULL && !push_is_temporary(answer) && find_child(e, final) != NULL;
}

bool push_is_stopped(const struct mk_stanza *s, const char **node_out)
{
	const struct mk_elem *e = mk_stanza_child(s, "pubsub", NS_PUBSUB);
	const struct mk_elem *a = e != NULL ? mk_elem_child(e, "affiliation", NULL) : NULL;
	const char *now = a != NULL ? mk_elem_attr(a, "affiliation") : NULL;

	if (mk_stanza_type(s) == MK_TYPE_ERROR || (!mk_streq(now, "none") && !mk_streq(now, "outcast")) ||
	    mk_elem_attr(e, "node") == NULL)
		return false;
	*node_out = mk_elem_attr(e, "node");
	return true;
}
