/*
 * jid/prep.h - preparing the parts of an address (RFC 7622)
 *
 * The localpart by nodeprep and the resourcepart by resourceprep (RFC 6122), the
 * domainpart by IDNA2008. Any thread. Unassigned code points (Unicode 3.2) are
 * refused in localparts, as for all strings that get stored. Preparing what was
 * prepared gives the same bytes: what would not is refused.
 */
#ifndef MK_JID_PREP_H
#define MK_JID_PREP_H

#include <meerkat/types.h>

#define MK_JID_PART_MAX 1023           /* bytes of one part, prepared       */

/*
 * Each writes the prepared bytes to out, which takes MK_JID_PART_MAX bytes,
 * and returns how many: 1 to MK_JID_PART_MAX, or -MK_EJID. s must not overlap
 * out.
 *
 * The domainpart: labels of letters, digits, hyphens and what IDNA allows of
 * other scripts (A-labels become U-labels), or an IPv6 address in brackets
 * in its shortest form. One final dot is taken off (RFC 7622 3.2).
 */
int mk_prep_local(struct mk_str s, char *out);
int mk_prep_domain(struct mk_str s, char *out);
int mk_prep_resource(struct mk_str s, char *out);
/* The same as mk_prep_domain, without regard to former names (see below). */
int mk_prep_domain_name(struct mk_str s, char *out);

/* Whether ASCII labels may have '_', as with MongooseIM. Only the first call counts, so that an address
 * stays valid or invalid for the life of the process. */
void mk_prep_decide_underscores(bool are_allowed);

/* A prepared domainpart as DNS, certificates and HTTP write it: A-labels. */
int mk_prep_domain_ascii(struct mk_str s, char *out);

/*
 * Versions that knew only IDNA2003 stored "straße.test" as "strasse.test". A domain
 * whose data lies under such a former name keeps it, and with it all addresses that
 * are stored anywhere: fn tells whether a name is that of such a domain, or ends
 * with it after a dot. Then mk_prep_domain makes it of every spelling of the domain.
 * NULL: there is none. Addresses made before are not changed: see mk_jid_forget.
 */
typedef bool mk_prep_former_fn(struct mk_str name);
void mk_prep_set_former(mk_prep_former_fn *fn);

/* The forms in which a prepared domainpart may have been stored by such a version,
 * which < MK_PREP_FORMER_MAX. They may be equal, and be s itself. */
#define MK_PREP_FORMER_MAX 3
int mk_prep_former_domain(struct mk_str s, unsigned which, char *out);

#endif
