/*
 * ldap-profiles/pattern.h - how a setting makes a field out of attributes
 *
 * "displayName|cn" is the first of these attributes that has a value. In a text, such a choice stands in
 * braces: "{sn}, {givenName}". There %u is the user, %d the domain, %% a per cent sign, and {} nothing.
 */
#ifndef LDAP_PROFILES_PATTERN_H
#define LDAP_PROFILES_PATTERN_H

#include "../lib/ldap-client/dir.h"

#define ATTRIBUTES_MAX 80
struct attributes { const char *v[ATTRIBUTES_MAX + 1]; unsigned n; };

/* Adds the attributes that the pattern, which may be NULL, uses. Returns what is wrong with it, or NULL. */
const char *pattern_attributes(struct mk_arena *a, const char *pattern, struct attributes *all);
/* values: those of `all`. Empty if the entry has none of the pattern's attributes. */
struct mk_str pattern_fill(struct mk_arena *a, const char *pattern, const struct attributes *all,
	const struct dir_values *values, const struct mk_jid *user);
/* All values of the chosen attribute, one a line. Empty unless there are several. */
struct mk_str pattern_list(struct mk_arena *a, const char *pattern, const struct attributes *all,
	const struct dir_values *values);

#endif
