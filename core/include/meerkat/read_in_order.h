/*
 * meerkat/read_in_order.h - reading the rows of many accounts or rooms, one after the other
 *
 * A job that visits a whole domain asks each table about each address. If it says where it is, the core reads
 * these tables page by page in key order, and answers mk_get, mk_query and mk_count_rows from the pages. A
 * read is about the address if it names the domain, and the local part or the bare JID in one of these ways:
 *
 *  - as the second column of the key, which for a range of a domain's partition begins the lower bound;
 *  - in a filter on the column mk_table.user. Then only a read that would find nothing is saved.
 *
 * While the address is a domain or a service, reads of tables in which the domain has no rows are saved, too.
 *
 * Such a read may miss what was written after the job's first call. So don't fill a cache from it, or decide
 * a right. Between two calls of mk_read_in_order, a read never sees an older state than the one before it,
 * and it sees the job's own writes.
 */
#ifndef MK_READ_IN_ORDER_H
#define MK_READ_IN_ORDER_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/*
 * In a job, after mk_append_flush_all: the next reads are about this address, whose rows belong to `domain`.
 * It is fast if accounts come in the order of their local parts, and rooms in that of their bare JIDs.
 * It keeps up to a megabyte for each table, until the job calls it with address NULL, which it must.
 */
MK_API void mk_read_in_order(struct mk_store *st, struct mk_str domain, const struct mk_jid *address);

MK_END_DECLS
#endif
