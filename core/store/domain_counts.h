/*
 * store/domain_counts.h - counting a table's rows for each of many domains
 *
 * Most domains of a large server are small or empty. One walk over the table counts all of those, so only
 * the large ones need a call of their own.
 */
#ifndef MK_STORE_DOMAIN_COUNTS_H
#define MK_STORE_DOMAIN_COUNTS_H

#include <meerkat/reads.h>

struct mk_table_info;

/* In a job. Between the two, a count of all rows of a domain may be as old as the first one of its table. */
void mk_domain_counts_begin(void);
void mk_domain_counts_end(void);
/* True: the checked count r has its result now. */
bool mk_domain_counts_answer(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r);
/* False also if that is not known. */
bool mk_domain_is_empty(struct mk_store *st, const struct mk_table_info *i, const struct mk_value *domain);

#endif
