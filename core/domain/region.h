/*
 * domain/region.h - asking the plugin that connects regions (meerkat/region.h)
 */
#ifndef MK_DOMAIN_REGION_H
#define MK_DOMAIN_REGION_H

#include <meerkat/region.h>

#include "domain/claim.h"

extern _Atomic(const struct mk_regions *) mk_regions;
static inline bool mk_has_regions(void)
{
	return atomic_load_explicit(&mk_regions, memory_order_relaxed) != NULL;
}
/* As mk_regions.self. */
const struct mk_jid *mk_region_self(void);
bool mk_is_regions_plugin(const struct mk_inst *i);

/* As mk_regions.locate. d is mk_domain_of(j), and claim its claim or NULL. Any thread. */
const struct mk_jid *mk_region_locate(const struct mk_jid *j, const struct mk_domain *d,
	const struct mk_claim_at *claim);
/* As mk_regions.reserve. Without regions the result is 0. In a job. */
int mk_region_reserve(struct mk_store *st, const struct mk_jid *user);

#endif
