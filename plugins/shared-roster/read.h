/*
 * shared-roster/read.h - the settings, and people and groups as the directory has them
 */
#ifndef SHARED_ROSTER_READ_H
#define SHARED_ROSTER_READ_H

#include "../lib/ldap-client/dir.h"
#include "people.h"

struct conf {
	struct mk_conf_list servers;
	bool starttls, verify;
	const char *ca_file, *bind_dn, *bind_password;
	const char *base, *user_filter, *user_attribute, *user_name;
	const char *group_base, *group_filter, *group_name, *group_attribute;
	struct mk_conf_list members;
	int sees;
	int64_t max_members, refresh, timeout;
};
extern const struct mk_conf_schema read_schema;
/* The plugin's check(). */
int read_check(const struct mk_conf_view *v, struct mk_diag *d);

/* In a job. NULL: the directory is unavailable; it is logged. */
struct people *read_people(struct mk_inst *i, struct dir *d, struct mk_arena *a);
void read_health(struct mk_inst *i, struct mk_check *check, const struct dir *d);

#endif
