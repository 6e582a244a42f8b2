/*
 * roster/shared_pushes.c - pushes that are the same for many users
 *
 * When a group gets a new title, each member is sent each other member. So a worker keeps a contact's push
 * for a moment, and it is built and rendered once. It has no 'from', which RFC 6121 2.1.6 allows.
 */
#include "roster.h"

#include <meerkat/compact.h>
#include <meerkat/map.h>

#define KEPT_MS 1000
#define TIMER_PUSHES 256 /* so many share a timer; that of an instance that stops is lost */

/* In the arena of its stanza. */
struct push {
	struct mk_map_item by_contact;
	struct mk_stanza *stanza; /* ref */
	const struct mk_roster_item *item;
	bool has_ver;
};

static uint32_t map_slot;

static void push_free(const struct push *p)
{
	struct mk_stanza *s = p->stanza;

	mk_stanza_unref(&s);
}

static void clear(void *map)
{
	MK_MAP_EACH(n, map)
		push_free((const struct push *)n);
	mk_map_fini(map);
}

static void expire(struct mk_inst *, void *)
{
	clear(mk_worker_slot(map_slot));
}

int shared_pushes_load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT,
		.bytes = sizeof(struct mk_map),
		.fini = clear };

	return mk_slot_register(m, &slot, &map_slot);
}

static bool is_same(const struct mk_roster_item *a, const struct mk_roster_item *b)
{
	bool is = a->flags == b->flags && a->groups_n == b->groups_n &&
		(a->name == b->name || mk_streq(a->name, b->name));

	for (uint32_t k = 0; is && k < a->groups_n; k++)
		is = mk_streq(a->groups[k], b->groups[k]);
	return is;
}

static struct push *push_new(const struct mk_roster_item *item, bool has_ver)
{
	struct mk_elem *query;
	struct mk_stanza *s = roster_push_new(NULL, NULL, -1, &query);
	struct push *p = mk_arena_alloc(mk_stanza_arena(s), sizeof *p);

	if (has_ver)
		mk_elem_set(query, "ver", ROSTER_NO_VERSION);
	roster_item_add(query, item->contact, item->flags, item->name, item->groups, item->groups_n);
	p->item = roster_item_keep(mk_stanza_arena(s), item);
	p->has_ver = has_ver;
	/* An IQ stays what it is, but is sealed as one for many. */
	p->stanza = mk_stanza_compact(s);
	mk_stanza_unref(&s);
	return p;
}

struct mk_stanza *shared_push(struct mk_inst *i, const struct mk_roster_item *item, bool has_ver)
{
	struct mk_map *map = mk_worker_slot(map_slot);
	struct push *p = MK_MAP_GET(map, mk_strz(item->contact), struct push, by_contact);

	if (p != NULL && p->has_ver == has_ver && is_same(p->item, item))
		return p->stanza;
	if (p != NULL) {
		mk_map_remove(map, &p->by_contact.node);
		push_free(p);
	} else if (map->count % TIMER_PUSHES == 0) {
		mk_timer_start(i, KEPT_MS, expire, NULL);
	}
	p = push_new(item, has_ver);
	mk_map_add(map, &p->by_contact, mk_strz(p->item->contact));
	return p->stanza;
}
