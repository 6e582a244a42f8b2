/*
 * admin/grants.h - administrators of the server who are in storage instead of the configuration
 */
#ifndef ADMIN_GRANTS_H
#define ADMIN_GRANTS_H

#include <meerkat/plugin.h>

extern const struct mk_table admin_grant_table;
extern const struct mk_command admin_command_grant, admin_command_revoke, admin_command_grants;

/* Workers and jobs. account may have a resource. */
bool admin_is_granted(const struct mk_jid *account);
/* On each worker: stores the administrators of the configuration soon, as after a reload. */
int admin_store_configured(struct mk_inst *i);
int admin_grants_start(struct mk_inst *i);
void admin_grants_unload(struct mk_module *m);

#endif
