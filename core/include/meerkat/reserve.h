/*
 * meerkat/reserve.h - domains that a plugin claims only at times
 */
#ifndef MK_RESERVE_H
#define MK_RESERVE_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* The layout never changes, so it has no size field. */
struct mk_reservation {
	const char *host;              /* "irc.example.org", or "irc.@HOST@"    */
	const char *host_type;         /* with @HOST@: only below the domains of this type; or NULL */
};
/*
 * Names the domains that i may claim later with mk_claim_open, such as those of configured components. While
 * no node claims such a domain, stanzas for it are answered with service-unavailable, and do not go to other
 * servers. The list is copied and replaces i's earlier one; it ends when i stops. Any thread, from start()
 * on, of a global plugin.
 *
 * -MK_EINVAL: a host has neither form, and nothing has changed.
 */
MK_API int mk_claim_reserve(struct mk_inst *i, const struct mk_reservation *v, uint32_t n);

MK_END_DECLS
#endif
