/*
 * store/split.h - divides appended rows among several transactions that commit in any order
 *
 * All rows of an owner go into one transaction, and so does a row together with the one that it links to
 * (mk_table.link). Conversations connect most owners, so such a group can grow too large. A linking row
 * then gets its own copy of what it shares.
 */
#ifndef MK_STORE_SPLIT_H
#define MK_STORE_SPLIT_H

#include "store/append_row.h"

enum mk_split_kind {
	MK_SPLIT_SKIPPED,     /* nothing is to be written              */
	MK_SPLIT_INDEPENDENT, /* MK_TRAIT_INDEPENDENT_OWNERS           */
	MK_SPLIT_ORDERED,     /* it must not overtake any row          */
	MK_SPLIT_BARRIER,     /* nor may any row overtake it           */
};

/* All that the division needs to know of a row, so that the dividing thread need not read the rows. */
struct mk_split_row {
	struct mk_append_row *row;
	uint64_t owner, key, link; /* hashes; 0: no row can link to it, or it links to none */
	enum mk_split_kind kind;
};

bool mk_split_is_independent(const struct mk_table *t);
/* Any thread. */
struct mk_split_row mk_split_describe(struct mk_append_row *row);
/*
 * Adds the independent ones of n rows to `parts` batches of similar size, in their order. No link joins
 * owners that have more than group_max rows together.
 */
void mk_split(const struct mk_split_row *rows, unsigned n, unsigned group_max, struct mk_append_batch *out,
	unsigned parts);

#endif
