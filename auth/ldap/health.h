/*
 * ldap/health.h - the plugin's part of `meerkatctl check`. Jobs only.
 */
#ifndef LDAP_HEALTH_H
#define LDAP_HEALTH_H

#include <meerkat/check.h>

/* mk_checks.services */
void ldap_check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st);
/* mk_source_view_svc.is_empty */
bool ldap_is_empty(struct mk_inst *i, struct mk_store *st);

#endif
