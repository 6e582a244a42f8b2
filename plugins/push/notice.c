#include "notice.h"

#include <strings.h>

#define NS_HINTS   "urn:xmpp:hints"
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

bool push_is_notable(const struct mk_stanza *s)
{
	const struct mk_elem *e = mk_stanza_elem(s);
	enum mk_stanza_type type = mk_stanza_type(s);

	if (type == MK_TYPE_ERROR)
		return false;
	if (mk_elem_child(e, "propose", "urn:xmpp:jingle-message:0") != NULL)
		return true;
	if (type == MK_TYPE_HEADLINE || mk_elem_child(e, "no-store", NS_HINTS) != NULL ||
	    mk_elem_child(e, "retract", "urn:xmpp:message-retract:1") != NULL || is_history(s))
		return false;
	return mk_elem_child_text(e, "body", NULL).n != 0 ||
	       mk_elem_child(e, "encrypted", "eu.siacs.conversations.axolotl") != NULL ||
	       mk_elem_child(e, "encrypted", "urn:xmpp:omemo:2") != NULL;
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

/* As a word of its own, in any case. */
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

bool push_is_busy(const struct mk_stanza *answer)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(answer), "error", NULL);

	return mk_stanza_type(answer) == MK_TYPE_ERROR && e != NULL &&
	       mk_streq(mk_elem_attr(e, "type"), "wait");
}

bool push_is_over(const struct mk_stanza *answer)
{
	/* These say something of the way there, or of now. */
	static const char *const passing[] = { "internal-server-error", "remote-server-not-found",
		"remote-server-timeout", "recipient-unavailable", "resource-constraint",
		"service-unavailable" };
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(answer), "error", NULL);

	if (mk_stanza_type(answer) != MK_TYPE_ERROR || e == NULL || push_is_busy(answer))
		return false;
	for (size_t i = 0; i < sizeof passing / sizeof *passing; i++)
		if (mk_elem_child(e, passing[i], NS_STANZAS) != NULL)
			return false;
	return true;
}

bool push_is_stopped(const struct mk_stanza *s, const char **node_out)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "pubsub", NS_PUBSUB);
	const struct mk_elem *a = e != NULL ? mk_elem_child(e, "affiliation", NULL) : NULL;
	const char *now = a != NULL ? mk_elem_attr(a, "affiliation") : NULL;

	if (mk_stanza_type(s) == MK_TYPE_ERROR || (!mk_streq(now, "none") && !mk_streq(now, "outcast")) ||
	    mk_elem_attr(e, "node") == NULL)
		return false;
	*node_out = mk_elem_attr(e, "node");
	return true;
}
