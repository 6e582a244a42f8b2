#include "kind.h"

#include <meerkat/content.h>

#define NS_CARBONS "urn:xmpp:carbons:2"
#define NS_EVENT   "http://jabber.org/protocol/pubsub#event"
#define NS_MUC     "http://jabber.org/protocol/muc#user"
/* The user has read something with another client, so a notification may go (XEP-0490). */
#define NODE_READ  "urn:xmpp:mds:displayed:0"

static const struct mk_elem *copied(const struct mk_elem *e)
{
	const struct mk_elem *forwarded = mk_elem_is(e, NULL, NS_CARBONS)
		? mk_elem_child(e, "forwarded", "urn:xmpp:forward:0") : NULL;

	return forwarded != NULL ? mk_elem_child(forwarded, "message", NULL) : NULL;
}

static bool is_read_marker(const struct mk_elem *event)
{
	const struct mk_elem *items = mk_elem_child(event, "items", NULL);

	return items != NULL && mk_streq(mk_elem_attr(items, "node"), NODE_READ);
}

/* Unknown content makes a message urgent. */
static enum csi_kind kind_of_message(const struct mk_elem *message, bool is_copy)
{
	enum csi_kind kind = CSI_NOW;

	for (const struct mk_elem *e = mk_elem_first(message); e != NULL; e = mk_elem_next(e)) {
		const struct mk_elem *inner = is_copy ? NULL : copied(e);
		if (mk_elem_is(e, NULL, "http://jabber.org/protocol/chatstates"))
			kind = CSI_STATE;
		else if (mk_elem_is(e, "event", NS_EVENT) && !is_read_marker(e))
			kind = CSI_EVENT;
		else if (inner != NULL && kind_of_message(inner, true) != CSI_NOW)
			kind = CSI_EVENT;
		else if (!mk_content_is_metadata(e))
			return CSI_NOW;
	}
	return kind;
}

/* True for a room's presence about the user's own occupant, including its removal. */
static bool is_own(const struct mk_elem *presence)
{
	const struct mk_elem *x = mk_elem_child(presence, "x", NS_MUC);

	for (const struct mk_elem *e = x != NULL ? mk_elem_first(x) : NULL; e != NULL; e = mk_elem_next(e))
		if (mk_elem_is(e, "status", NULL) && mk_streq(mk_elem_attr(e, "code"), "110"))
			return true;
	return false;
}

enum csi_kind csi_kind(const struct mk_stanza *s)
{
	enum mk_stanza_type type = mk_stanza_type(s);

	switch (mk_stanza_kind(s)) {
	case MK_PRESENCE:
		return (type == MK_TYPE_NONE || type == MK_TYPE_UNAVAILABLE) && !is_own(mk_stanza_elem(s))
			? CSI_PRESENCE : CSI_NOW;
	case MK_MESSAGE:
		return type != MK_TYPE_ERROR ? kind_of_message(mk_stanza_elem(s), false) : CSI_NOW;
	case MK_IQ:
		break;
	}
	return CSI_NOW;
}
