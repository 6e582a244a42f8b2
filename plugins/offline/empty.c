/*
 * offline/empty.c - open accounts that have no stored messages, so that a resumption need not read
 *
 * The note is made before a delivery reads, and whatever stores a message removes it. In a cluster there is
 * none, because a former home node may write rows late. On the account's worker.
 */
#include <stdatomic.h>

#include <meerkat/reconcile.h>

#include "offline.h"

static _Atomic uint32_t generation;    /* notes with another value are stale    */
static uint32_t slot;

void empty_note(struct mk_entity *e)
{
	if (!mk_reconcile_is_active())
		*(uint32_t *)mk_entity_slot(e, slot) = generation;
}

bool empty_is_noted(const struct mk_entity *e)
{
	const uint32_t *note = mk_entity_slot_peek(e, slot);

	return note != NULL && *note == generation;
}

void empty_forget(const struct mk_jid *account)
{
	struct mk_entity *e = mk_entity_find(account);

	if (e != NULL)
		mk_entity_slot_clear(e, slot);
}

void empty_forget_all(void) { generation++; }

int empty_load(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT, .bytes = sizeof(uint32_t) };

	return mk_slot_register(m, &of_entity, &slot);
}
