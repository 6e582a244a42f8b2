/*
 * meerkat/region.h - addresses of this server's domains that live in another region
 *
 * A region is a cluster, or a single server, with its own database. Several regions can serve one domain.
 * Each account and each service with state then has one home region, which has all its data and sessions.
 * So "at a domain of this server" does not imply "in this database". Most plugins need not care, because
 * stanzas for such an address never reach their handlers.
 */
#ifndef MK_REGION_H
#define MK_REGION_H

#include <meerkat/claim.h>
#include <meerkat/cluster.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

/* Whether another region is the home of the address. Always false without regions. Any thread. */
MK_API bool mk_region_is_remote(const struct mk_jid *j);

/*
 * mk_cluster_tell and mk_cluster_ask for MK_CLUSTER_HOME, which also reach a home in another region; those
 * two stay within the cluster. A message between regions takes at most MK_REGION_BYTES, keeps its order with
 * stanzas, and has the node MK_CLUSTER_NONE. While the region can't be reached, a notification waits for it,
 * and a request fails with -MK_ECLOSED.
 */
#define MK_REGION_BYTES (512u << 10)
MK_API void mk_region_tell(struct mk_inst *i, const struct mk_cluster_msg *m);
MK_API void mk_region_ask(struct mk_inst *i, const struct mk_cluster_msg *m, int64_t limit_ms,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data);

/* How the region of an address can be reached; all 0 if it is this one. Any thread. */
enum mk_region_outage {
	MK_OUTAGE_NONE,                /* or only a short one                   */
	MK_OUTAGE_PRESENCE,            /* its clients are to be shown as unavailable */
	MK_OUTAGE_ROOMS,               /* and they are to leave the rooms here, and ours its rooms */
};
struct mk_region_link {
	enum mk_region_outage outage;
	int64_t healed_ms;             /* since_ms of its last MK_RECONCILE_REGION_BACK (reconcile.h) */
};
MK_API struct mk_region_link mk_region_link_to(const struct mk_jid *j);

/* ---- for the one plugin that connects regions ----------------------------------------- */

enum mk_region_address {
	MK_REGION_ACCOUNT,             /* it has a local part, at a domain of this server */
	MK_REGION_STATEFUL,            /* at a service whose claim has load or entity: rooms, PubSub */
	MK_REGION_OTHER,               /* at any other host, which may be another server */
};
MK_API enum mk_region_address mk_region_address_of(const struct mk_jid *j);
/* SipHash-1-3 of the bare address: the same for the same key on all machines of one byte order. */
MK_API uint64_t mk_region_hash(const uint64_t key[2], const struct mk_jid *j);

/* The plugin claims this host, and has an address there for each region. */
#define MK_REGION_HOST "region.invalid"
/* An answer to a service or a component goes to region N if its id begins with this, N and a dot. */
#define MK_REGION_RETURN_TAG MK_REGION_HOST ":"

struct mk_regions {
	uint32_t size;
	/*
	 * Called for each stanza, on any thread, and for a moment even after mk_regions_close. It must not
	 * block. NULL: the address is handled here. Otherwise the address of its region, which is never
	 * freed. The claim's handler then gets the stanza on the home node of that address, with it as
	 * ev->entity and the recipient as ev->to. IQ handlers and filters do not run for the stanza.
	 */
	const struct mk_jid *(*locate)(const struct mk_jid *j, enum mk_region_address kind);
	/*
	 * In a job, before an account is created here. 0: this region is its home now; -MK_EEXIST: another
	 * region has the name; -MK_EPERM: a rule places it in another region; -MK_EAGAIN.
	 */
	int (*reserve)(struct mk_store *st, const struct mk_jid *user);
	/* The address of this region, or NULL. As locate. Stanzas from it carry mk_region_tell and _ask. */
	const struct mk_jid *(*self)(void);
	/* For mk_region_link_to; region is what locate returned. As locate. May be NULL. */
	struct mk_region_link (*link)(const struct mk_jid *region);
};
/* From start() of a global plugin. r is not copied. -MK_EEXIST: another plugin has done so. */
MK_API int mk_regions_open(struct mk_inst *i, const struct mk_regions *r);
/* From stop(), or a start() that fails. has_others: there are other regions, so until the next
 * mk_regions_open no account can be created, as its name may be taken. */
MK_API void mk_regions_close(bool has_others);

MK_END_DECLS
#endif
