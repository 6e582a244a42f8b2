/*
 * meerkat/password.h - replacing a password that was lost or stolen (since 1.66)
 */
#ifndef MK_PASSWORD_H
#define MK_PASSWORD_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* As mk_account_set_password for an existing account. It also ends the account's sessions on all nodes, and
 * revokes its tokens and devices (MK_CHANGE_RESET of meerkat/rights.h). Jobs only. */
MK_API int mk_account_reset_password(struct mk_store *st, const struct mk_jid *user, struct mk_str password);

MK_END_DECLS
#endif
