/*
 * route/former_members.h - who has left a room, and may still have copies of its messages
 *
 * A room sends a retraction only to its members. Without these rows, each one would need a search of all
 * inboxes. mk_copies_member_left (meerkat/copies.h) adds a row. The functions here run in jobs.
 */
#ifndef MK_ROUTE_FORMER_MEMBERS_H
#define MK_ROUTE_FORMER_MEMBERS_H

#include <meerkat/store.h>

extern const struct mk_table mk_former_members_table;

/* Calls fn for the accounts that have left after the id `since`, until it fails. 0 or an error. */
int mk_former_members_each(struct mk_store *st, const struct mk_jid *room, int64_t since,
	int (*fn)(struct mk_store *st, const struct mk_jid *account, const void *arg), const void *arg);
/* Deletes old rows, at most once an hour. One caller at a time. */
void mk_former_members_expire(struct mk_store *st);

#endif
