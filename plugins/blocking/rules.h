/*
 * blocking/rules.h - a user's lists, compiled for matching
 *
 * Made once from the lists as they are stored (document.h); then they never change. One thread at a
 * time.
 */
#ifndef BLOCKING_RULES_H
#define BLOCKING_RULES_H

#include <meerkat/svc/blocking.h>

#define RULES_ALL (MK_BLOCKING_MESSAGE_IN | MK_BLOCKING_IQ_IN | MK_BLOCKING_PRESENCE_IN | \
	MK_BLOCKING_PRESENCE_OUT | MK_BLOCKING_OTHER)

struct lists;                  /* all of an account                       */
struct list;                   /* one of them                             */

/* Compiles the document. NULL if it has no lists. The addresses that it has in common with an earlier
 * version, which may be NULL, are not parsed again. */
struct lists *lists_new(const struct mk_elem *document, const struct lists *earlier);
void lists_free(struct lists **l);
/* About how much memory they hold. l may be NULL. */
size_t lists_bytes(const struct lists *l);

/* Whether a rule asks for a group or a subscription: then the contacts are needed, too. */
bool lists_need_contacts(const struct lists *l);
/* subscription: MK_ROSTER_TO | MK_ROSTER_FROM, as far as they are so. All is copied. */
void lists_add_contact(struct lists *l, const char *contact, uint32_t subscription,
	const char *const *groups, uint32_t groups_n);
/* Call this after the last lists_add_contact. */
void lists_sort_contacts(struct lists *l);

/* Comparing two versions. l may be NULL in these. Hashes leave out the contacts, and are 0 if there is no
 * such list. */
uint64_t lists_hash(const struct lists *l);
uint64_t lists_hash_of(const struct lists *l, const char *name);
void lists_each(const struct lists *l, void (*fn)(const char *name, uint64_t hash, void *arg), void *arg);
const char *lists_default(const struct lists *l);      /* its name, or NULL     */
/* The block list (XEP-0191). jid lives as long as l. */
void lists_each_blocked(const struct lists *l, void (*fn)(const char *jid, void *arg), void *arg);

/* The active list of that name, or, without one, the default list; NULL: none. */
const struct list *lists_in_force(const struct lists *l, const char *active);
/* The verdict of the first matching rule (XEP-0016 2.2); true if none matches. list may be NULL. */
bool list_allows(const struct lists *l, const struct list *list, const struct mk_jid *other,
	uint32_t what);

#endif
