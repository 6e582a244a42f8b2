/*
 * xml/delay.h - only the recipient's server may say that it has delayed a message (XEP-0203 5)
 */
#ifndef MK_XML_DELAY_H
#define MK_XML_DELAY_H

#include "xml/stanza.h"

void mk_delay_remove_forged(struct mk_stanza **s);

/* For a stanza from outside, which the caller alone holds. It is open afterwards if it had such a delay. */
static inline void mk_delay_distrust(struct mk_stanza **s)
{
	const struct mk_elem *c = (*s)->kind == MK_MESSAGE ? (*s)->root->first : NULL;

	while (c != NULL && (c->name == NULL || c->name[0] != 'd' || c->name[1] != 'e'))
		c = c->next;
	if (c != NULL)
		mk_delay_remove_forged(s);
}

#endif
