/*
 * meerkat/content.h - the kinds of content that a message can have (since 1.70)
 */
#ifndef MK_CONTENT_H
#define MK_CONTENT_H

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
};

/* The kind of a message's child, or 0. */
MK_API unsigned mk_content_of(const struct mk_elem *child);
/* Whether a child of the message has one of these kinds. */
MK_API bool mk_message_contains(const struct mk_elem *message, unsigned kinds);

MK_END_DECLS
#endif
