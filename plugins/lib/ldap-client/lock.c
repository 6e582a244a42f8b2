/*
 * ldap-client/lock.c - reads the locks of Active Directory, and of OpenLDAP's password policy
 */
#include "lock.h"

#define ACCOUNT_DISABLED     0x2
#define MS_FROM_1601_TO_1970 INT64_C(11644473600000)

static int64_t number_of(const struct dir_values *v)
{
	int64_t n;

	return v->n != 0 && mk_parse_int(v->v[0], 0, INT64_MAX, &n) == 0 ? n : 0;
}

/* Active Directory counts 100 ns since 1601. 0 stays 0, and 2^63 - 1 is in the year 30828. */
int64_t windows_time(const struct dir_values *v)
{
	return number_of(v) != 0 ? number_of(v) / 10000 - MS_FROM_1601_TO_1970 : 0;
}

/* Any other pwdAccountLockedTime is a lockout after wrong passwords, which anybody can cause. */
bool lock_is_set(const struct dir_values *v)
{
	struct mk_str since = v[LOCK_TIME].n != 0 ? v[LOCK_TIME].v[0] : MK_STR("");

	return (number_of(&v[LOCK_CONTROL]) & ACCOUNT_DISABLED) ||
		(number_of(&v[LOCK_EXPIRES]) != 0 && windows_time(&v[LOCK_EXPIRES]) <= mk_wall_ms()) ||
		mk_str_eqz(since, "000001010000Z") || mk_str_eqz(since, "00000101000000Z");
}
