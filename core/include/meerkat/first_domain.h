/*
 * meerkat/first_domain.h - the domain that a host type had while it had only one
 *
 * It is the default of a setting that names domains, where a domain that is added later must not share what
 * the first one has. If the only domain of the file is replaced by another, that one takes its place, unless
 * the host type has had several.
 */
#ifndef MK_FIRST_DOMAIN_H
#define MK_FIRST_DOMAIN_H

#include <meerkat/check.h>

MK_BEGIN_DECLS

/*
 * Call this in mk_checks.requirements if the list `key` is not set. The server then remembers the first
 * domain. If it can't tell which one that is, it refuses the configuration, and asks for the setting. purpose
 * ends the sentence "write 'KEY: [ example.org ]' with the domains ...".
 */
MK_API void mk_require_first_domain(struct mk_requirements *r, const char *key, const char *purpose);
/* Whether this is the first domain of i's host type. Workers and jobs. */
MK_API bool mk_is_first_domain(const struct mk_inst *i, struct mk_str domain);

MK_END_DECLS
#endif
