/*
 * ldap/members.h - the members of the groups that the setting `groups` demands, read at once
 *
 * The set may lack members, for example if a DN is spelled in two ways. So it only saves requests: ask
 * who_find about everybody who is not in it.
 */
#ifndef LDAP_MEMBERS_H
#define LDAP_MEMBERS_H

#include <meerkat/plugin.h>

struct members;

/* The set of the last minute, or a new one; never NULL. Pass it to members_keep afterwards. Jobs only. */
struct members *members_take(struct mk_inst *i, struct mk_store *st);
/* Takes m, and frees the set that was kept before. m may be NULL. Any thread. */
void members_keep(struct members *m);
/* primary_group: of dir_primary_group. */
bool members_has(const struct members *m, const char *dn, struct mk_str name, struct mk_str primary_group);

#endif
