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
	MK_REGION_STATEFUL,            /* at a service whose claim has load or entity: rooms, PubSub */
	MK_REGION_OTHER,               /* at any other host, which may be another server */
};
MK_API enum mk_region_address mk_region_address_of(const struct mk_jid *j);
/* SipHash-1-3 of the bare address: the same for the same key on all machines of one byte order. */
MK_API uint64_t mk_region_hash(const uint64_t key[2], const struct mk_jid *j);

struct mk_regions {
	uint32_t size;
	/*
	 * Called for each stanza, on any thread, and for a moment even after mk_regions_close. It must not
	 * block. NULL: the address is handled here. Otherwise a bare address, never freed, at a host that the
	 * plugin claims. The claim's handler then gets the stanza on that address's home node, with it as
	 * ev->entity and the recipient as ev->to. IQ handlers and filters do not run for the stanza.
	 */
	const struct mk_jid *(*locate)(const struct mk_jid *j, enum mk_region_address kind);
	/*
	 * In a job, before an account is created here. 0: this region is its home now; -MK_EEXIST: another
	 * region has the name; -MK_EPERM: a rule places it in another region; -MK_EAGAIN.
	 */
	int (*reserve)(struct mk_store *st, const struct mk_jid *user);
};
/* From start() of a global plugin. r is not copied. -MK_EEXIST: another plugin has done so. */
MK_API int mk_regions_open(struct mk_inst *i, const struct mk_regions *r);
/* From stop(), or a start() that fails. has_others: there are other regions, so until the next
 * mk_regions_open no account can be created, as its name may be taken. */
MK_API void mk_regions_close(bool has_others);

MK_END_DECLS
#endif
