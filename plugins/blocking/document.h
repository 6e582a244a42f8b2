/*
 * blocking/document.h - a user's lists as clients read and write them, and as they are stored
 *
 * One element: <query xmlns='jabber:iq:privacy'> with the lists, in the order of their making, and
 * <default/>. The items of a list are in their order. The block list (XEP-0191) is made of those items
 * of the default list that deny an address everything. No state; any thread.
 */
#ifndef BLOCKING_DOCUMENT_H
#define BLOCKING_DOCUMENT_H

#include <meerkat/map.h>
#include <meerkat/plugin.h>

#define NS_PRIVACY  "jabber:iq:privacy"
#define NS_BLOCKING "urn:xmpp:blocking"
/* The list that is made when somebody blocks an address and has no default list. */
#define BLOCKING_LIST "blocking"

struct mk_elem *document_new(struct mk_arena *a);
struct mk_elem *document_list(const struct mk_elem *d, const char *name);      /* or NULL */
const char *document_default(const struct mk_elem *d);                         /* or NULL */
void document_set_default(struct mk_elem *d, const char *name);
/* Items of all lists. */
uint32_t document_count(const struct mk_elem *d);

/* Puts a client's list in the place of the one with that name; without items, removes it. a: that of
 * d. 0, or enum mk_stanza_error. */
uint16_t document_put(struct mk_arena *a, struct mk_elem *d, const struct mk_elem *list);

/* ---- the block list --------------------------------------------------------------------- */

/* The address that an item blocks; NULL: it does something else. */
const char *item_blocks(const struct mk_elem *item);
/* A set of addresses. Its nodes are in the arena, and it borrows the texts; call addresses_fini. */
struct addresses { struct mk_arena *arena; struct mk_map map; };
bool addresses_have(const struct addresses *a, const char *jid);
/* false: the set has it already. */
bool addresses_add(struct addresses *a, const char *jid);
void addresses_fini(struct addresses *a);
/* Calls fn for each blocked address. */
void document_each_blocked(const struct mk_elem *d, void (*fn)(const char *jid, void *arg), void *arg);
/* Blocks these prepared JIDs, by items at the front of the list. */
void document_block(struct mk_arena *a, struct mk_elem *d, const char *const *jid, uint32_t n);
/* Unblocks these JIDs, or all if n is 0. A list that becomes empty is removed. */
void document_unblock(struct mk_elem *d, const char *const *jid, uint32_t n);

#endif
