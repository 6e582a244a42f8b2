/*
 * muc/ctl_address.h - refuses a mistyped address in a command that gives an affiliation
 *
 * Whoever later got such a name would have the room. Clients and imports are not checked, since XEP-0045 lets
 * an owner name any address.
 */
#ifndef MUC_CTL_ADDRESS_H
#define MUC_CTL_ADDRESS_H

#include "room.h"

#define FORCE_ARG { "force", MK_ARG_FLAG, true, "also if the address has no account yet, or is a domain" }

/* For a command with the arguments `room` and FORCE_ARG. Returns 0, or the error with which it failed c. */
int ctl_address_check(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *jid, enum affil to);

#endif
