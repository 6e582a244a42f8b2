/*
 * presence/unstored.c - subscription requests that a user's clients have got, although max_requests left
 * no room to store them
 *
 * She can answer them as long as she has a session. After that, an approval counts as a pre-approval. On
 * the user's home worker.
 */
#include "presence.h"

#define UNSTORED_MAX 1000

static uint32_t slot; /* struct names *: the senders' bare addresses */

static struct names **senders_of(const struct mk_entity *e)
{
	return e != NULL ? mk_entity_slot_peek(e, slot) : NULL;
}

bool unstored_has(const struct mk_entity *e, const struct mk_jid *contact)
{
	struct names **senders = senders_of(e);

	for (uint32_t k = 0; senders != NULL && k < names_count(*senders); k++)
		if (mk_jid_bare_eq((*senders)->v[k], contact))
			return true;
	return false;
}

bool unstored_add(struct mk_entity *e, const struct mk_jid *contact)
{
	const struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL;

	while (s != NULL && !(mk_session_is_open(s) && mk_session_is_available(s)))
		s = mk_session_next(s);
	if (s == NULL)
		return false;
	struct names **senders = mk_entity_slot(e, slot);

	if (names_count(*senders) >= UNSTORED_MAX)
		return false;
	names_add(senders, contact);
	return true;
}

bool unstored_remove(struct mk_entity *e, const struct mk_jid *contact)
{
	if (!unstored_has(e, contact))
		return false;
	struct mk_jid *bare = mk_jid_to_bare(contact);

	names_remove(senders_of(e), bare);
	mk_jid_unref(&bare);
	if (*senders_of(e) == NULL)
		mk_entity_slot_clear(e, slot);
	return true;
}

static void fini(void *data)
{
	names_free(data);
}

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *data,
	struct mk_pack *p)
{
	names_pack(*(struct names *const *)data, p);
	return 0;
}

static int unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data, struct mk_unpack *u,
	uint32_t)
{
	names_unpack(data, u);
	return 0;
}

int unstored_load_slots(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s,
		.scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct names *),
		.fini = fini,
		.name = "unstored-requests",
		.version = 1,
		.pack = pack,
		.unpack = unpack };

	return mk_slot_register(m, &s, &slot);
}
