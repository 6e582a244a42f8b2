/*
 * meerkat/region.h - addresses of this server's domains that live in another region (since 1.64)
 *
 * A region is a cluster, or a single server, with its own database. Several regions can serve one domain.
 * Each account and each service with state then has one home region, which has all its data and sessions.
 * So "at a domain of this server" does not imply "in this database". Most plugins need not care, because
 * stanzas for such an address never reach their handlers.
 */
#ifndef MK_REGION_H
#define MK_REGION_H

#include <meerkat/claim.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

/* Whether another region is the home of the address. Always false without regions. Any thread. */
MK_API bool mk_region_is_remote(const struct mk_jid *j);

/* ---- for the one plugin that connects regions ----------------------------------------- */

enum mk_region_address {
	MK_REGION_ACCOUNT,             /* it has a local part, at a domain of this server */
	MK_REGION_STATEFUL,            /* at a service that loads its entities from storage: rooms, PubSub */
	MK_REGION_OTHER,               /* at any other host, which may be another server */
};

/* The plugin, a global one, offers this in start(), as service MK_REGIONS, version 1. */
#define MK_REGIONS "regions"
struct mk_regions {
	uint32_t size;
	/*
	 * Called for each stanza, on any thread; it must not block. NULL: the address is handled here.
	 * Otherwise a bare address at a host that the plugin claims, valid while it runs. The claim's
	 * handler then gets the stanza, with that address as ev->entity and the recipient as ev->to. IQ
	 * handlers and filters do not run for it.
	 */
	const struct mk_jid *(*locate)(struct mk_inst *i, const struct mk_jid *j, enum mk_region_address kind);
	/*
	 * In a job, before accounts are created here. Sets each result: 0, this region is its home now;
	 * -MK_EEXIST, another region has the name; -MK_EPERM, a rule places it in another region; -MK_EAGAIN.
	 */
	void (*reserve)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *const *users, uint32_t n,
		int *results_out);
};

MK_END_DECLS
#endif
