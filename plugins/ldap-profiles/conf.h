/*
 * ldap-profiles/conf.h - the settings, and the searches that they describe
 */
#ifndef LDAP_PROFILES_CONF_H
#define LDAP_PROFILES_CONF_H

#include "../lib/ldap-client/lock.h"
#include "../lib/ldap-client/name.h"
#include "pattern.h"
#include "profile.h"

struct conf {
	struct mk_conf_list servers;
	bool starttls, verify;
	const char *ca_file, *bind_dn, *bind_password;
	const char *base, *filter, *user_attribute;
	const char *field[FIELDS], *photo;
	int64_t max_photo, refresh, timeout;
};
extern const struct mk_conf_schema conf_schema;

/* The plugin's check(). */
int conf_check(const struct mk_conf_view *v, struct mk_diag *d);
struct dir_conf conf_dir(const struct conf *c);
/* For all people of a domain, without attributes. */
struct dir_search conf_people(struct mk_arena *a, const struct conf *c, struct mk_str domain);

/* What is read of each person. The attributes of the fields follow those that are named here. */
enum { A_NAMES, A_LOCK = NAME_ATTRIBUTES, A_GROUPS = A_LOCK + LOCK_ATTRIBUTE_COUNT, A_FIELDS };
struct attributes conf_attributes(struct mk_arena *a, const struct conf *c);

#endif
