/*
 * domains.h - all regions have the same dynamic domains
 */
#ifndef REGION_DOMAINS_H
#define REGION_DOMAINS_H

#include "region.h"

extern const struct mk_table domains_table, domain_log_table, domain_cursor_table;

int domains_start(struct mk_inst *i);
/* In a job, whose arena it empties: applies the changes that `from` knows. 0 or -MK_E... */
int domains_pull(struct mk_store *st, region_id from);

#endif
