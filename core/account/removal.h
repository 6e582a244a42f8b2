/*
 * account/removal.h - the core's side of meerkat/removal.h
 */
#ifndef MK_ACCOUNT_REMOVAL_H
#define MK_ACCOUNT_REMOVAL_H

#include <meerkat/store.h>

/* Calls the service MK_REMOVAL of all instances. -MK_EIO: one has failed; the others were called. Jobs. */
int mk_removal_notify(struct mk_store *st, const struct mk_jid *user);

#endif
