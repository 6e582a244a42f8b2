/*
 * presence/text.c - presence as text, one copy for all sessions that say the same
 *
 * Clients of one kind mostly send the same presence. So the text is without the address of
 * its sender, and sessions of a worker share it. The last text of each of a few hundred hash
 * values can be found again; what is not found has a copy of its own.
 */
#include <meerkat/hash.h>

#include "presence.h"

#define CELLS 256

struct text {
	uint32_t refs, n;
	uint32_t cell;
	char xml[];
};
struct recent { struct text *cell[CELLS]; };

static uint32_t slot;

int text_load_slots(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct recent) };
	return mk_slot_register(m, &s, &slot);
}

struct text *text_new(struct mk_str xml)
{
	struct recent *recent = mk_worker_slot(slot);
	uint32_t cell = (uint32_t)(mk_hash_str(xml) % CELLS);
	struct text *t = recent->cell[cell];

	if (t == NULL || t->n != xml.n || memcmp(t->xml, xml.p, xml.n) != 0) {
		t = mk_alloc(sizeof *t + xml.n);
		t->n = (uint32_t)xml.n;
		t->cell = cell;
		memcpy(t->xml, xml.p, xml.n);
		recent->cell[cell] = t;
	}
	t->refs++;
	return t;
}

struct mk_str text_of(const struct text *t) { return (struct mk_str){ t->xml, t->n }; }

void text_free(struct text **tp)
{
	struct text *t = *tp;
	struct recent *recent;

	*tp = NULL;
	if (t == NULL || --t->refs > 0)
		return;
	recent = mk_worker_slot(slot);
	if (recent->cell[t->cell] == t)
		recent->cell[t->cell] = NULL;
	mk_free(t);
}
