/*
 * meerkat/row_filter.h - finds a few rows among all partitions of a table
 *
 * For rare work, such as the removal of an account that other users' rows may name. Once a search has read a
 * thousand rows, the backend may create an index for its filter, without stopping writes: pgsql does so in
 * the background, and sqlite at the next start. The index stays, so the column and the word of a filter must
 * be constants. Other backends read the whole table.
 */
#ifndef MK_ROW_FILTER_H
#define MK_ROW_FILTER_H

#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

/* The layout never changes. */
struct mk_row_filter {
	uint32_t column;               /* of type TEXT                          */
	const char *contains;          /* a word of the letters a to z, which few rows contain; or NULL */
	struct mk_str equals;          /* without `contains`: the whole value, of a key or INDEX column */
};

/*
 * In jobs. Calls fn for each row in the domain (n 0: in all domains) that f selects (NULL: all rows), until
 * fn returns an error. fn may change or delete its row, and what it reads lasts until it returns. Returns 0,
 * fn's error, -MK_EINVAL for a bad filter, or -MK_EIO.
 */
MK_API int mk_each_row_where(struct mk_store *st, const struct mk_table *t, struct mk_str domain,
	const struct mk_row_filter *f, int (*fn)(void *arg, struct mk_store *st, const struct mk_row *row),
	void *arg);
/*
 * For `revoke` (rights.h), if grants are addresses within a text. If c is a removal, it calls fn for each row
 * that f selects and whose column contains the address, also as part of another one, in the domains of i's
 * host type. Returns 0, or the first error: fn's or -MK_EIO.
 */
MK_API int mk_rights_search_where(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c,
	const struct mk_table *t, const struct mk_row_filter *f, mk_rights_row_fn *fn);
/*
 * Calls `enabled` for each enabled domain of i's host type that has rows in t, and `disabled`, which may be
 * NULL, for each such disabled domain other than user's. The services of those do not run, so it can only
 * change rows. Most domains that have no row with user's bare address in `column`, a key or INDEX column, are
 * left out. Rows that a function reads last until it returns. Returns 0, its error, or -MK_EIO.
 */
MK_API int mk_removal_each_domain_naming(struct mk_inst *i, struct mk_store *st, const struct mk_table *t,
	uint32_t column, const struct mk_jid *user, mk_removal_fn *enabled, mk_removal_fn *disabled);

MK_END_DECLS
#endif
