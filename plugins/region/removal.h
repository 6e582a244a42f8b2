/*
 * removal.h - the name of a removed account is erased in all regions before it is free again
 *
 * Functions with a store run in jobs.
 */
#ifndef REGION_REMOVAL_H
#define REGION_REMOVAL_H

#include "region.h"

extern const struct mk_table removal_table;

int removal_start(struct mk_inst *i);
/* Whether this region has removed the account, and the name is not free yet: 1, 0 or -MK_EAGAIN. */
int removal_is_pending(struct mk_store *st, const struct mk_jid *user);
/* Before an account is created here: tries to finish such a removal. 0, or -MK_EAGAIN. */
int removal_check(struct mk_store *st, const struct mk_jid *user);
/* Ends all subscriptions of the name, in all regions. */
int removal_end_contacts(struct mk_store *st, const struct mk_jid *user);
/* As mk_placement.give_up_lost. */
int removal_give_up_lost(struct mk_store *st, const struct mk_jid *user);

/*
 * After a restore: repeats here the removals of the last REMOVAL_DAYS that `from` knows, and that this region
 * took part in but has no note of. fn gets each name first.
 */
#define REMOVAL_DAYS 30
enum catch_up_mode {
	CATCH_UP_REPEAT,
	CATCH_UP_LIST,                 /* only calls fn                         */
	CATCH_UP_CHECK,                /* likewise, without those that `from` is still going to send */
};
int removal_catch_up(struct mk_store *st, region_id from, enum catch_up_mode mode,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_jid *user), void *arg);

#endif
