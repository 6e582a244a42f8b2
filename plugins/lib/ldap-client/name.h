/*
 * ldap-client/name.h - converts between LDAP names and localparts
 *
 * An address can't hold some characters of a directory's names, which are escaped there
 * (XEP-0106), and folds others that a directory tells apart.
 */
#ifndef LDAP_CLIENT_NAME_H
#define LDAP_CLIENT_NAME_H

#include <meerkat/plugin.h>

#include "dir.h"

/* What a directory calls the user of this localpart; arena memory, or local itself. */
struct mk_str name_of_local(struct mk_arena *a, struct mk_str local);
/* The user of this domain whom the directory calls name; -MK_EJID: the name makes no valid address. */
int name_to_jid(struct mk_str name, struct mk_str domain, struct mk_jid **out);

/*
 * A localpart holds "ss" where its user may have written "ß", and "σ" for "ς" (RFC 3454
 * B.2); directories fold neither. The spellings that a name may have there: itself, then
 * others, at most NAME_SPELLINGS.
 */
#define NAME_SPELLINGS 8
unsigned name_spellings(struct mk_arena *a, struct mk_str name, struct mk_str out[NAME_SPELLINGS]);

/* The attributes that name an entry's user: user_attribute, which may be NULL or empty, and for an entry
 * without it, the one that the filter compares with %u. */
#define NAME_ATTRIBUTES 2
void name_attributes(struct mk_arena *a, const char *filter, const char *user_attribute,
	const char *out[NAME_ATTRIBUTES]);
/* The users' names in the values of these attributes, without what the filter has around %u. */
struct dir_values names_of_entry(struct mk_arena *a, const char *filter, struct mk_str domain,
	const char *const attrs[NAME_ATTRIBUTES], const struct dir_values values[NAME_ATTRIBUTES]);

#endif
