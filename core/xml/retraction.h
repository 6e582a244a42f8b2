/*
 * xml/retraction.h - which messages a retraction names (public half: meerkat/tombstone.h)
 *
 * A retraction has one or two keys, and a message several. A key includes the author, so nobody can name
 * another's message. Keys are stored as hashes, so their form must not change. owner is a bare address.
 */
#ifndef MK_XML_RETRACTION_H
#define MK_XML_RETRACTION_H

#include <meerkat/tombstone.h>
#include "xml/stanza.h"

/* A cheap test that most messages fail. Compact stanzas are broadcasts, of which accounts store nothing. */
static inline bool mk_may_be_retraction(const struct mk_stanza *s)
{
	if (s->match != MK_M_MESSAGE || mk_stanza_is_compact(s))
		return false;
	for (const struct mk_elem *c = s->root->first; c != NULL; c = c->next)
		if (c->name != NULL && ((c->name[0] == 'r' && c->name[1] == 'e' && c->name[2] == 't') ||
		    (c->name[0] == 'a' && c->name[1] == 'p')))
			return true;
	return false;
}

const char *mk_retraction_key(struct mk_arena *a, struct mk_str owner, const struct mk_elem *retraction);
/* In a room, Converse names its message by its own id instead of the room's. NULL for other retractions. */
const char *mk_retraction_second_key(struct mk_arena *a, struct mk_str owner,
	const struct mk_elem *retraction);

enum { MK_KEY_ID, MK_KEY_CORRECTED, MK_KEY_ORIGIN, MK_KEY_STANZA, MK_KEY_MODERATED, MK_KEYS };
/* Those that it lacks are NULL. */
void mk_message_keys(struct mk_arena *a, struct mk_str owner, const struct mk_elem *message, int64_t uid,
	const char *keys_out[MK_KEYS]);

#endif
