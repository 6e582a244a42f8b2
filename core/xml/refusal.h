/*
 * xml/refusal.h - the element that marks an error as a refusal (meerkat/refusal.h)
 *
 * The mark is a child of the message, so it is kept wherever the stanza goes as text: journal, replicas,
 * other nodes and regions, offline storage. It is removed from every stanza that comes from outside.
 */
#ifndef MK_XML_REFUSAL_H
#define MK_XML_REFUSAL_H

#include <meerkat/refusal.h>
#include "base/assert.h"
#include "xml/stanza.h"

/* s is open. */
void mk_refusal_mark(struct mk_stanza *s);
void mk_refusal_unmark(struct mk_elem *message);

/* For a stanza from outside, which the caller alone holds. It is open afterwards if it had the mark. */
static inline void mk_refusal_distrust(struct mk_stanza **s)
{
	if (MK_UNLIKELY((*s)->type == MK_TYPE_ERROR) && mk_stanza_is_refusal(*s))
		mk_refusal_unmark(mk_stanza_edit_children(s)->root);
}

/* mk_stanza_outlives_session for a sealed stanza, without a call. */
static inline bool mk_sealed_is_durable(const struct mk_stanza *s)
{
	return (s->flags & MK_STANZA_STORABLE) ||
	       (MK_UNLIKELY(s->type == MK_TYPE_ERROR) && mk_stanza_is_refusal(s));
}

/* In stanza.c: mk_stanza_may_wait, but also for a groupchat message to a room. */
bool mk_message_has_content(const struct mk_stanza *s);

#endif
