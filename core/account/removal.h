/*
 * account/removal.h - the core's side of meerkat/removal.h
 */
#ifndef MK_ACCOUNT_REMOVAL_H
#define MK_ACCOUNT_REMOVAL_H

#include <meerkat/store.h>

/* Calls the service MK_REMOVAL of all instances. -MK_EIO: one has failed; the others were called. Jobs. */
int mk_removal_notify(struct mk_store *st, const struct mk_jid *user);

/* The names that were removed, as hashes, for mk_account_removed_since. mk_removal_mark: 0 or -MK_EAGAIN. */
extern const struct mk_table mk_removed_table;
int mk_removal_mark(struct mk_store *st, const struct mk_jid *user);

#endif
