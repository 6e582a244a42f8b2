#include "known.h"

#include <meerkat/cache.h>
#include <meerkat/hash.h>

#define CACHE   "devices"
#define SENT    64                     /* messages to rooms that are remembered */

struct sent { uint32_t hash[SENT]; uint32_t next; };
struct here { struct devices *devices; struct sent *sent; bool is_partial; };  /* both may be NULL */
static uint32_t entity_slot;

static void here_fini(void *data)
{
	struct here *h = data;

	devices_free(&h->devices);
	mk_free(h->sent);
}

static void cached_free(void *devices) { devices_free(&(struct devices *){ devices }); }

int known_load(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT, .bytes = sizeof(struct here), .fini = here_fini };

	return mk_slot_register(m, &of_entity, &entity_slot);
}

static void forget_slot(struct mk_inst *i, struct mk_entity *e, bool)
{
	struct here *h = mk_entity_slot_peek(e, entity_slot);

	mk_entity_heed(i, e);
	if (h != NULL)
		devices_free(&h->devices);
}

int known_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &device_table, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = CACHE, .max_bytes = 4 << 20,
		.max_entries = 1024, .max_age_ms = 60 * 1000, .free = cached_free, .tables = cached,
		.flags = MK_CACHE_HOME_WORKER, .entity_forgotten = forget_slot, .message = "changed" };

	return mk_cache_add(i, &cache);
}

const struct devices *known_find(const struct mk_inst *i, const struct mk_entity *e,
	const struct mk_jid *user)
{
	const struct here *h = e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;
	void *cached;

	if (h != NULL && h->devices != NULL)
		return h->devices;
	if (e != NULL && mk_entity_sessions(e) != NULL && (h == NULL || !h->is_partial))
		return NULL;
	return mk_cache_get(i, CACHE, mk_jid_bare(user), &cached) ? cached : NULL;
}

uint64_t known_state(const struct mk_inst *i, const struct mk_jid *user)
{
	return mk_cache_ticket(i, CACHE, mk_jid_bare(user));
}

static size_t bytes_of(const struct devices *d)
{
	return d->arena != NULL ? mk_arena_bytes(d->arena) : sizeof *d;
}

void known_keep(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *user, struct devices **d,
	uint64_t state)
{
	/* A change reaches only the instance of the user's own host type. */
	if (state != known_state(i, user) || !mk_streq(mk_domain_type(user), mk_inst_type(i)))
		return;
	struct here *h = e != NULL && mk_entity_sessions(e) != NULL ? mk_entity_slot(e, entity_slot) : NULL;
	/* No write tells when a partial list is out of date, so it goes into the cache, where it expires. */
	if (h != NULL)
		h->is_partial = (*d)->is_partial;
	if (h != NULL && !h->is_partial) {
		devices_free(&h->devices);
		h->devices = *d;
		if ((*d)->n == 0)
			mk_entity_skip(i, e);
	} else if (!mk_cache_put(i, CACHE, mk_jid_bare(user), *d, bytes_of(*d), state)) {
		return;
	}
	*d = NULL;
}

static uint32_t sent_hash(struct mk_str room, const struct mk_stanza *s)
{
	uint64_t hash = mk_fnv64(mk_fnv64(mk_fnv64(MK_FNV64_INIT, room), mk_strz(mk_stanza_id(s))),
		mk_elem_child_text(mk_stanza_elem(s), "body", NULL));

	return (uint32_t)(hash ^ hash >> 32);
}

void known_note_sent(struct mk_entity *e, const struct mk_jid *room, const struct mk_stanza *s)
{
	struct here *h = mk_entity_slot(e, entity_slot);

	if (h->sent == NULL)
		h->sent = mk_alloc(sizeof *h->sent);
	h->sent->hash[h->sent->next++ % SENT] = sent_hash(mk_jid_bare(room), s);
}

bool known_was_sent(const struct mk_entity *e, const struct mk_stanza *s)
{
	const struct here *h = e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;
	const struct mk_jid *from = mk_stanza_from(s);
	uint32_t hash, at_service;

	if (h == NULL || h->sent == NULL)
		return false;
	hash = sent_hash(mk_jid_bare(from), s);
	/* A request for a room whose name the service chooses. */
	at_service = mk_jid_is_bare(from) ? sent_hash(mk_jid_domain(from), s) : hash;
	for (uint32_t k = 0; k < SENT; k++)
		if (h->sent->hash[k] == hash || h->sent->hash[k] == at_service)
			return true;
	return false;
}

void known_forget(struct mk_inst *i, const struct mk_jid *user)
{
	struct mk_entity *e = mk_entity_find(user);

	mk_cache_remove(i, CACHE, mk_jid_bare(user));
	if (e != NULL)
		forget_slot(i, e, true);
}

void known_forget_everywhere(struct mk_inst *i, const struct mk_jid *user)
{
	mk_cache_forget(i, CACHE, mk_jid_bare(user));
}
