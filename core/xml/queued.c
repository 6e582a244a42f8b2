/*
 * xml/queued.c - charges a stanza to the memory budget while any queue holds it (meerkat/memory.h)
 *
 * An edited copy shares most of its original, so it counts as one more queue of that. Any thread.
 */
#include "base/memory.h"
#include "xml/stanza.h"
#include "base/ban.h"

/* It does not change once s is sealed. */
static int64_t own_bytes(const struct mk_stanza *s)
{
	return (int64_t)(mk_stanza_is_compact(s) ? sizeof *s + mk_stanza_wire(s)->n
		: mk_arena_bytes(s->arena));
}

struct mk_stanza *mk_stanza_ref_queued(struct mk_stanza *s)
{
	mk_stanza_seal(s);
	for (struct mk_stanza *part = s; part != NULL && part->queues++ == 0; part = part->original)
		mk_memory_count(MK_MEMORY_QUEUES, own_bytes(part));
	return mk_stanza_ref(s);
}

void mk_stanza_unref_queued(struct mk_stanza **s)
{
	for (struct mk_stanza *part = *s; part != NULL && --part->queues == 0; part = part->original)
		mk_memory_count(MK_MEMORY_QUEUES, -own_bytes(part));
	mk_stanza_unref(s);
}
