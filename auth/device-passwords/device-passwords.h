/*
 * device-passwords.h - the table of device passwords, for the plugin and its commands
 */
#ifndef DEVICE_PASSWORDS_H
#define DEVICE_PASSWORDS_H

#include <meerkat/account.h>
#include <meerkat/credential.h>
#include <meerkat/quota.h>

enum { D_DOMAIN, D_USER, D_ID, D_NAME, D_KEYS, D_GENERATION, D_CREATED, D_USED, D_COLUMNS };
extern const struct mk_table device_table;
extern const struct mk_quota device_quota;

/* These run in jobs, and return 0 or -MK_EAGAIN. */

/* The valid rows of an account, the oldest first. */
int devices_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_rows *out);
/* Deletes a row, and ends its sessions and grants. */
int device_revoke(struct mk_store *st, const struct mk_jid *user, const struct mk_value *row);
/* Revokes the rows that a change of the account has ended. */
int devices_prune(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);

/* commands.c */
extern const struct mk_command *const device_commands[];

#endif
