/*
 * offline/empty.c - open accounts that have no stored messages, so that a resumption need not read
 *
 * The note is made before a delivery reads, and whatever stores a message removes it. In a cluster there is
 * none, because a former home node may write rows late. On the account's worker.
 */
#include <meerkat/cache.h>
#include <meerkat/reconcile.h>

#include "offline.h"

static uint32_t slot;

void empty_note(struct mk_entity *e)
{
	if (!mk_reconcile_is_active())
		mk_entity_slot(e, slot);
}

bool empty_is_noted(const struct mk_entity *e) { return mk_entity_slot_peek(e, slot) != NULL; }

void empty_forget(const struct mk_jid *account)
{
	struct mk_entity *e = mk_entity_find(account);

	if (e != NULL)
		mk_entity_slot_clear(e, slot);
}

static void forget_note(struct mk_inst *, struct mk_entity *e, bool)
{
	mk_entity_slot_clear(e, slot);
}

int empty_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &offline_message, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = "empty", .tables = cached,
		.flags = MK_CACHE_AT_HOME | MK_CACHE_IGNORE_APPENDS, .entity_forgotten = forget_note };

	return mk_reconcile_is_active() ? 0 : mk_cache_add(i, &cache);
}

int empty_load(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT, .bytes = 1 };

	return mk_slot_register(m, &of_entity, &slot);
}
