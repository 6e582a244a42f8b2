/*
 * xml/pin.c - see pin.h
 *
 * All pins of a stanza are references to one object, and the stanza holds one, too. The
 * stanza fills the object in as it ends; whoever drops the last reference reads it.
 */
#include "xml/pin.h"

#include "base/cluster_ops.h"
#include "xml/stanza.h"
#include "base/ban.h"

struct mk_pin {
	_Atomic uint32_t refs;
	struct mk_stanza_record record;
	struct mk_pin *original;       /* ref: of what the stanza was a copy of */
};

void (*mk_stanza_retire)(const struct mk_stanza_record *r);

static void retire(const struct mk_stanza_record *r)
{
	if (r->journal == NULL)
		return;
	if (r->replica != NULL)
		mk_cluster->message_retired(r->replica);
	if (mk_stanza_retire != NULL)
		mk_stanza_retire(r);
}

struct mk_pin *mk_stanza_pin(struct mk_stanza *s)
{
	struct mk_pin *pin = atomic_load_explicit(&s->pin, memory_order_acquire), *made;

	if (pin == NULL) {
		made = mk_realloc(NULL, sizeof *made);
		atomic_init(&made->refs, 2);
		if (atomic_compare_exchange_strong_explicit(&s->pin, &pin, made, memory_order_acq_rel,
		                                            memory_order_acquire))
			return made;
		mk_free(made);
	}
	atomic_fetch_add_explicit(&pin->refs, 1, memory_order_relaxed);
	return pin;
}

void mk_pin_drop(struct mk_pin **pin)
{
	struct mk_pin *p = *pin, *original;

	*pin = NULL;
	while (p != NULL && atomic_fetch_sub_explicit(&p->refs, 1, memory_order_acq_rel) == 1) {
		retire(&p->record);
		original = p->original;
		mk_free(p);
		p = original;
	}
}

void mk_stanza_leave_record(struct mk_stanza *s)
{
	struct mk_stanza_record record = { s->journal, s->replica };
	struct mk_pin *pin = s->pin;

	if (pin == NULL) {
		retire(&record);
		return;
	}
	pin->record = record;
	pin->original = s->original != NULL ? mk_stanza_pin(s->original) : NULL;
	mk_pin_drop(&pin);
}
