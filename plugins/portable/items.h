/*
 * portable/items.h - the elements of an account as items that can be compared
 *
 * An item is a contact, a waiting message, an option of a node. Its key tells it from the account's other
 * items. Its digest is the same for all ways in which servers write the same thing. Both are stored
 * (baseline.c), so a changed rule makes the next --sync see changed items. Any thread.
 */
#ifndef MK_PORTABLE_ITEMS_H
#define MK_PORTABLE_ITEMS_H

#include <meerkat/jid.h>
#include <meerkat/xml.h>

enum item_flag {
	ITEM_OPTION = 1,            /* it has a default, and servers have different ones */
	ITEM_EXACT = 2,             /* the server makes none by itself       */
	ITEM_MEMBER = 4,            /* of a room                             */
	ITEM_NAMES_LIST = 8,        /* the default privacy list              */
};

struct item {
	uint64_t key, parent;          /* parent: the key of what contains it   */
	uint64_t refers_to;            /* the key of the item that it names, or 0 */
	uint64_t digest;               /* 0: it says nothing, like an option without a value */
	uint32_t flags;
	const struct mk_elem *e, *top;
	const struct item *outer;      /* of e's parent; NULL for top          */
};

/* Calls fn for each item of e, a child of the user's <user/> or <room/>. cut: of mk_portable_takes. An item
 * for which fn returns false is removed from e. Returns whether one is left. */
bool items_filter(struct mk_elem *e, uint32_t cut, const struct mk_jid *user,
	bool (*fn)(const struct item *item, void *arg), void *arg);
/* Adds a copy of e for items_filter. A PubSub item keeps only its id and its digest, because a service's
 * payloads need not fit into memory. */
void items_add(struct mk_elem *parent, const struct mk_elem *e);
/* For people, without the item's content. */
const char *item_name(struct mk_arena *a, const struct item *item);

#endif
