/*
 * ldap-client/lock.h - tells from an entry whether an administrator has locked the person
 */
#ifndef LDAP_CLIENT_LOCK_H
#define LDAP_CLIENT_LOCK_H

#include "dir.h"

#define LOCK_ATTRIBUTES "userAccountControl", "accountExpires", "pwdAccountLockedTime"
enum { LOCK_CONTROL, LOCK_EXPIRES, LOCK_TIME, LOCK_ATTRIBUTE_COUNT };

/* v: the values of LOCK_ATTRIBUTES. */
bool lock_is_set(const struct dir_values *v);
/* A time of Active Directory in ms since 1970; 0 if there is none. */
int64_t windows_time(const struct dir_values *v);

#endif
