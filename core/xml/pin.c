/*
 * xml/pin.c - see pin.h
 *
 * All pins of a stanza are references to one object, and the stanza holds one, too. The
 * stanza fills the object in as it ends; whoever drops the last reference reads it.
 * The stanza and the ordinary pins have one reference together, and each weak pin has its own.
 */
#include "xml/pin.h"

#include "base/cluster_ops.h"
#include "xml/stanza.h"
#include "base/ban.h"

struct mk_pin {
	_Atomic uint32_t strong, refs;
	_Atomic bool is_for_recipient;
	struct mk_stanza_record record;
	struct mk_pin *original;       /* of what the stanza was a copy of; weak once strong is 0 */
};

void (*mk_stanza_retire)(const struct mk_stanza_record *r);
void (*mk_stanza_settle)(const struct mk_stanza_record *r, bool is_for_recipient);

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
		atomic_init(&made->strong, 2);
		atomic_init(&made->refs, 1);
		atomic_init(&made->is_for_recipient, false);
		if (atomic_compare_exchange_strong_explicit(&s->pin, &pin, made, memory_order_acq_rel,
		                                            memory_order_acquire))
			return made;
		mk_free(made);
	}
	atomic_fetch_add_explicit(&pin->strong, 1, memory_order_relaxed);
	return pin;
}

/* Returns its pin of the original. */
static struct mk_pin *pin_free(struct mk_pin *p)
{
	struct mk_pin *original = p->original;

	retire(&p->record);
	mk_free(p);
	return original;
}

void mk_pin_drop_weak(struct mk_pin **pin)
{
	struct mk_pin *p = *pin;

	*pin = NULL;
	while (p != NULL && atomic_fetch_sub_explicit(&p->refs, 1, memory_order_acq_rel) == 1)
		p = pin_free(p);
}

/* Only weak pins are left. */
static void settle(struct mk_pin *p)
{
	bool is_for_recipient = atomic_load_explicit(&p->is_for_recipient, memory_order_relaxed);

	if (p->record.journal != NULL && mk_stanza_settle != NULL)
		mk_stanza_settle(&p->record, is_for_recipient);
	if (p->original != NULL)
		mk_pin_weaken(p->original, is_for_recipient);
	mk_pin_drop_weak(&p);
}

void mk_pin_drop(struct mk_pin **pin)
{
	struct mk_pin *p = *pin;

	*pin = NULL;
	while (p != NULL && atomic_fetch_sub_explicit(&p->strong, 1, memory_order_acq_rel) == 1) {
		if (atomic_load_explicit(&p->refs, memory_order_acquire) > 1) {
			settle(p);
			return;
		}
		p = pin_free(p);
	}
}

void mk_pin_weaken(struct mk_pin *pin, bool is_for_recipient)
{
	if (is_for_recipient)
		atomic_store_explicit(&pin->is_for_recipient, true, memory_order_relaxed);
	atomic_fetch_add_explicit(&pin->refs, 1, memory_order_relaxed);
	mk_pin_drop(&pin);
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
