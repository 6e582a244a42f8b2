/*
 * table/activity.h - when the last stanza came for an account that is open nowhere or being released
 *
 * Such a stanza may still be on its way to storage, so the account must not get another home node at once.
 * The table is exact. An entry expires MK_ACTIVITY_USEC after its last use. Any thread.
 */
#ifndef MK_CLUSTER_TABLE_ACTIVITY_H
#define MK_CLUSTER_TABLE_ACTIVITY_H

#include <meerkat/types.h>

#define MK_ACTIVITY_USEC INT64_C(5000000)      /* what was stored longer ago is taken as written */

/* Records a stanza for the account. If the account is open, it does so only during a watch. */
void mk_activity_record(uint64_t account, bool is_open);
/* Begins or extends a watch, which ends when the entry expires. Returns the same as mk_activity_last. */
mk_usec mk_activity_watch(uint64_t account);
/* The time of the last recorded stanza, or 0 if there is none or it has expired. */
mk_usec mk_activity_last(uint64_t account);
/* The number of entries, including expired ones that have not been removed yet. */
size_t mk_activity_count(void);

#endif
