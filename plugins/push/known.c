#include "known.h"

#include <meerkat/hash.h>

#define AWAY    1024                   /* places of a worker's table            */
#define SENT    16                     /* messages to rooms that are remembered */
#define KEEP_US (60 * INT64_C(1000000))

struct away { struct mk_jid *user; mk_usec since; struct devices *devices; };
struct table { struct away *place; uint32_t state; };
struct sent { uint64_t hash[SENT]; uint32_t next; };
struct here { struct devices *devices; struct sent *sent; };   /* both may be NULL */
static uint32_t entity_slot, worker_slot;

static void here_fini(void *data)
{
	struct here *h = data;

	devices_free(&h->devices);
	mk_free(h->sent);
}

static void away_clear(struct away *a)
{
	if (a->user != NULL)
		mk_jid_unref(&a->user);
	devices_free(&a->devices);
}

static void table_fini(void *data)
{
	struct table *t = data;

	for (uint32_t n = 0; t->place != NULL && n < AWAY; n++)
		away_clear(&t->place[n]);
	mk_free(t->place);
}

int known_load(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT, .bytes = sizeof(struct here), .fini = here_fini };
	static const struct mk_slot of_worker = { .size = sizeof of_worker,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct table),
		.fini = table_fini };
	int r = mk_slot_register(m, &of_entity, &entity_slot);

	return r < 0 ? r : mk_slot_register(m, &of_worker, &worker_slot);
}

/* The only place that user may have. */
static struct away *place_of(const struct mk_jid *user)
{
	struct table *t = mk_worker_slot(worker_slot);

	if (t->place == NULL)
		t->place = mk_alloc(AWAY * sizeof *t->place);
	return &t->place[(mk_jid_hash(user) >> 20) % AWAY];
}

const struct devices *known_find(const struct mk_entity *e, const struct mk_jid *user)
{
	const struct here *h = e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;
	const struct away *a;

	if (h != NULL && h->devices != NULL)
		return h->devices;
	if (e != NULL && mk_entity_sessions(e) != NULL)
		return NULL;
	a = place_of(user);
	return a->user != NULL && mk_jid_bare_eq(a->user, user) && mk_now_usec() - a->since < KEEP_US
		? a->devices : NULL;
}

uint32_t known_state(void)
{
	const struct table *t = mk_worker_slot(worker_slot);

	return t->state;
}

void known_keep(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *user, struct devices **d)
{
	struct away *a;

	if (e != NULL && mk_entity_sessions(e) != NULL) {
		struct here *h = mk_entity_slot(e, entity_slot);
		devices_free(&h->devices);
		h->devices = *d;
		if ((*d)->n == 0)
			mk_entity_skip(i, e);
	} else {
		a = place_of(user);
		away_clear(a);
		*a = (struct away){ mk_jid_to_bare(user), mk_now_usec(), *d };
	}
	*d = NULL;
}

static uint64_t sent_hash(const struct mk_jid *room, const struct mk_stanza *s)
{
	return mk_fnv64(mk_fnv64(mk_jid_hash(room), mk_strz(mk_stanza_id(s))),
		mk_elem_child_text(mk_stanza_elem(s), "body", NULL));
}

void known_note_sent(struct mk_entity *e, const struct mk_jid *room, const struct mk_stanza *s)
{
	struct here *h = mk_entity_slot(e, entity_slot);

	if (h->sent == NULL)
		h->sent = mk_alloc(sizeof *h->sent);
	h->sent->hash[h->sent->next++ % SENT] = sent_hash(room, s);
}

bool known_was_sent(const struct mk_entity *e, const struct mk_stanza *s)
{
	const struct here *h = e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;
	uint64_t hash;

	if (h == NULL || h->sent == NULL)
		return false;
	hash = sent_hash(mk_stanza_from(s), s);
	for (uint32_t k = 0; k < SENT; k++)
		if (h->sent->hash[k] == hash)
			return true;
	return false;
}

void known_forget(struct mk_inst *i, const struct mk_jid *user)
{
	struct mk_entity *e = mk_entity_find(user);
	struct table *t = mk_worker_slot(worker_slot);
	struct away *a = place_of(user);

	t->state++;
	if (a->user != NULL && mk_jid_bare_eq(a->user, user))
		away_clear(a);
	if (e != NULL) {
		mk_entity_heed(i, e);
		mk_entity_slot_clear(e, entity_slot);
	}
}
