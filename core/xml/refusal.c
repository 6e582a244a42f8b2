/*
 * xml/refusal.c - see refusal.h
 */
#include "xml/refusal.h"

#include "base/ban.h"

#define MARK       "refusal"
#define NS_REFUSAL "urn:meerkat:refusal"

void mk_refusal_mark(struct mk_stanza *s) { mk_elem_add(mk_stanza_root(s), MARK, NS_REFUSAL); }

static bool is_mark(const struct mk_elem *e, void *)
{
	return mk_elem_is(e, MARK, NS_REFUSAL);
}

void mk_refusal_unmark(struct mk_elem *message) { mk_elem_remove_if(message, is_mark, NULL); }

bool mk_stanza_is_refusal(const struct mk_stanza *s)
{
	return s->type == MK_TYPE_ERROR && s->kind == MK_MESSAGE &&
	       mk_elem_child(mk_stanza_elem(s), MARK, NS_REFUSAL) != NULL;
}
