/*
 * meerkat/content.h - the kinds of content that a message can have, and what becomes of it
 */
#ifndef MK_CONTENT_H
#define MK_CONTENT_H

#include <meerkat/refusal.h>
#include <meerkat/xml.h>

MK_BEGIN_DECLS

/* Each of these makes a message worth storing. Chat states, hints, ids and unknown elements have no kind. */
enum mk_content {
	MK_CONTENT_BODY = 0x1,
	MK_CONTENT_ENCRYPTED = 0x2,
	MK_CONTENT_FILE = 0x4,
	MK_CONTENT_RECEIPT = 0x8,
	/* Also sent without the user: OMEMO keys alone, a file's sources, or that a phone is ringing. */
	MK_CONTENT_AUTOMATIC = 0x10,
	MK_CONTENT_SUBJECT = 0x20,
	/* A marker, reaction, correction, retraction, direct invitation or step of a call. */
	MK_CONTENT_OTHER = 0x40,
	MK_CONTENT_ANY = 0xffff,
	/* What apps show as a message of its own. */
	MK_CONTENT_SHOWN = MK_CONTENT_BODY | MK_CONTENT_ENCRYPTED | MK_CONTENT_FILE,
};

/* The kind of a message's child, or 0. */
MK_API unsigned mk_content_of(const struct mk_elem *child);
/* Whether a child of the message has one of these kinds. */
MK_API bool mk_message_contains(const struct mk_elem *message, unsigned kinds);

/* Whether a child only describes its message, as a thread, a hint, an id or a delay does. */
MK_API bool mk_content_is_metadata(const struct mk_elem *child);

/*
 * Hints, settings and a user's preferences can give a message less than its class allows.
 * mk_message_archiving has the exact rule for archives.
 *
 *	class       journal, offline storage   stanza id, archive, inbox   if no client takes it
 *	TRANSIENT   no                         no                          an error, as RFC 6121 8.5 says
 *	CHAT_STATE  no                         no                          it is dropped
 *	PAYLOAD     yes                        no                          it waits
 *	CONTENT     yes                        yes                         it waits, unless it is a headline
 */
enum mk_message_class {
	/* Errors, headlines, <no-store/>, in-band data, a room's traffic; also presence and IQs. */
	MK_MESSAGE_TRANSIENT,
	MK_MESSAGE_CHAT_STATE,         /* and nothing else but metadata         */
	MK_MESSAGE_PAYLOAD,            /* of an app: the server does not know it */
	MK_MESSAGE_CONTENT,            /* mk_stanza_storable: one of the kinds above, or <store/> */
};
/* A sealed stanza is classified only once. */
MK_API enum mk_message_class mk_stanza_class(const struct mk_stanza *s);
/* The same for a stored <message/>, by its type and children alone. */
MK_API enum mk_message_class mk_stored_message_class(const struct mk_elem *message);

/* mk_stanza_storable, or a payload. */
static inline bool mk_stanza_may_wait(const struct mk_stanza *s)
{
	return mk_stanza_class(s) >= MK_MESSAGE_PAYLOAD;
}

/* Whether s has to reach its account even if the session that it addresses ends. */
static inline bool mk_stanza_outlives_session(const struct mk_stanza *s)
{
	return mk_stanza_may_wait(s) || mk_stanza_is_refusal(s);
}

/* Whether archives take a message. Settings and preferences can still leave it out. */
enum mk_archiving {
	MK_ARCHIVING_FORBIDDEN,        /* by <no-store/> or <no-permanent-store/> */
	MK_ARCHIVING_NO_CONTENT,
	/* A receipt or a room's notice. A MUC room leaves these out, since each occupant may send a receipt
	 * for each message. */
	MK_ARCHIVING_MINOR,
	/* One of the other kinds, <store/>, <markable/>, or <encrypted/> of any namespace. */
	MK_ARCHIVING_CONTENT,
};
MK_API enum mk_archiving mk_message_archiving(const struct mk_elem *message);

/* Whether the message is one of an account's conversation, and so has an id (XEP-0359). */
static inline bool mk_stanza_is_conversation(const struct mk_stanza *s)
{
	const enum mk_message_class found = mk_stanza_class(s);

	/* The class is final for a headline, so a compact one need not be parsed. */
	if (found == MK_MESSAGE_CONTENT || mk_stanza_type(s) == MK_TYPE_HEADLINE)
		return found == MK_MESSAGE_CONTENT;
	return found != MK_MESSAGE_CHAT_STATE && mk_stanza_type(s) != MK_TYPE_GROUPCHAT &&
	       mk_message_archiving(mk_stanza_elem(s)) == MK_ARCHIVING_CONTENT;
}

MK_END_DECLS
#endif
