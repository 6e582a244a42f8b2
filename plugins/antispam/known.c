/*
 * antispam/known.c - the addresses that a user knows
 *
 * These are the user's contacts, and the addresses that the user has written to, which are stored
 * in a table. A slot also caches a few hashes of those written to since login, so that a
 * conversation costs no storage call.
 */
#include <meerkat/cache.h>
#include <meerkat/removal.h>
#include <meerkat/status.h>
#include <meerkat/svc/roster.h>

#include "antispam.h"

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	[KNOWN_OTHER] = { "other", MK_TEXT, MK_COL_SORT },
	{ "since", MK_INT, 0 },
	{ 0 }
};
const struct mk_table known_table = { .size = sizeof known_table, .version = 1,
	.name = "antispam_known", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0),
	.traits = MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES({ "other", MK_ADDRESS_ERASED, NULL }) };

#define RECENT 64
struct recent { uint64_t hash[RECENT]; uint32_t next; };
static uint32_t slot;

int known_load(struct mk_module *m)
{
	/* In another process, the first message to each finds the row again. */
	static const struct mk_slot s = { .size = sizeof s,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT, .bytes = sizeof(struct recent) };

	return mk_slot_register(m, &s, &slot);
}

/* 0 is a free place. */
static uint64_t hash(const struct mk_jid *j) { return mk_jid_hash(j) | 1; }

bool known_peek(const struct mk_entity *e, const struct mk_jid *other)
{
	const struct recent *r = e != NULL ? mk_entity_slot_peek(e, slot) : NULL;
	uint64_t h = hash(other);

	for (uint32_t k = 0; r != NULL && k < RECENT; k++)
		if (r->hash[k] == h)
			return true;
	return false;
}

void known_note(struct mk_entity *e, const struct mk_jid *other)
{
	struct recent *r = mk_entity_slot(e, slot);

	r->hash[r->next++ % RECENT] = hash(other);
}

void known_forget(struct mk_entity *e)
{
	struct recent *r = e != NULL ? mk_entity_slot_peek(e, slot) : NULL;

	if (r != NULL)
		*r = (struct recent){ .next = 0 };
}

int known_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *other)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_text(mk_jid_bare(other)) };
	struct mk_roster_item item = { .flags = 0 };
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	struct mk_row row;
	enum mk_store_status s;
	int err = r != NULL ? r->get(ri, st, user, other, &item) : -MK_ENOENT;

	if (err < 0 && err != -MK_ENOENT)
		return err;
	/* A pending subscription request does not make its sender a contact. */
	if (item.flags & ~(uint32_t)MK_ROSTER_PENDING)
		return 1;
	s = mk_get(st, &known_table, key, &row);
	return s == MK_STORE_OK ? 1 : mk_store_failure(s);
}

int known_write(struct mk_store *st, const struct mk_jid *user, const struct mk_jid *other)
{
	struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_text(mk_jid_bare(other)), mk_int(mk_wall_ms()) };

	/* The slot says only who is known, which a new row leaves true. */
	mk_cache_bypass(st, true);
	enum mk_store_status s = mk_put(st, &known_table, row, MK_ANY);
	mk_cache_bypass(st, false);
	return mk_store_code(s);
}

static void forget_slot(struct mk_inst *, struct mk_entity *e, bool)
{
	known_forget(e);
}

int known_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &known_table, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .flags = MK_CACHE_AT_HOME,
		.name = "known", .tables = cached, .entity_forgotten = forget_slot, .message = "forget" };

	return mk_cache_add(i, &cache);
}
