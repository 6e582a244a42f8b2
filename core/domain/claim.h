/*
 * domain/claim.h - finds the plugin that claims an address
 */
#ifndef MK_DOMAIN_CLAIM_H
#define MK_DOMAIN_CLAIM_H

#include "domain/domain.h"
#include "base/cluster_ops.h"

struct mk_claim_at {
	const struct mk_claim_entry *claim;    /* of dispatch                       */
	const struct mk_dispatch *dispatch;    /* borrowed until the callback ends  */
	struct mk_domain *domain;              /* of the address, or above it; enabled, or NULL */
	bool is_elsewhere;                     /* by MK_CLAIM_ELSEWHERE             */
	bool is_named;                         /* by mk_claim_open, and this very address: only here */
};
/* Finds the claim on an address whose domain is not this server's, or is disabled. False if there is
 * none, it is a service of a disabled domain, or it is only reserved. Any thread. */
bool mk_claim_find(const struct mk_jid *j, struct mk_claim_at *out);
/* Whether nobody here serves j, and the reason may be a stopped plugin or component, or a disabled domain. */
bool mk_claim_may_return(const struct mk_jid *j);
/* known_services.c. host is a domain or "LABEL.@HOST@", and name a domain. fn runs under a lock. */
void mk_known_services_add(struct mk_str host);
bool mk_known_services_have(struct mk_str name);
void mk_known_services_each(void (*fn)(void *arg, const char *host), void *arg);
/* Finds the claim on the address of a user of d. This costs nothing as long as nobody claims any. */
extern _Atomic uint32_t mk_claimed_users;
bool mk_claim_of_user(const struct mk_jid *j, struct mk_domain *d, struct mk_claim_at *out);
static inline bool mk_claim_find_user(const struct mk_jid *j, struct mk_domain *d,
	struct mk_claim_at *out)
{
	return MK_UNLIKELY(atomic_load_explicit(&mk_claimed_users, memory_order_relaxed) != 0) &&
	       mk_claim_of_user(j, d, out);
}
/* Calls mk_claim_find_user or mk_claim_find, depending on the address's domain. */
bool mk_claim_any(const struct mk_jid *j, struct mk_claim_at *out);
/* Writes "LABEL.@HOST@" to out with its label normalised. -MK_EJID if it is invalid. */
#define MK_CLAIM_HOST_MAX 1100
int mk_claim_host_prepare(const char *host, char out[MK_CLAIM_HOST_MAX]);
/* The domain above the address, whether enabled and claimed or not, or NULL. */
struct mk_domain *mk_claim_parent(const struct mk_jid *j);
/* The dispatch table of the host type of j's domain, or of the domain above it; else that of the global
 * plugins. */
const struct mk_dispatch *mk_dispatch_of_address(const struct mk_jid *j);
/* Copies c for host; the caller frees it. NULL if c lacks a required callback. */
struct mk_reg_claim *mk_claim_copy(const struct mk_claim *c, const char *host);

/* domain/named.c: looks among the addresses claimed by name (mk_claim_open). MK_CLAIMED_OFF: the domain
 * above is disabled. */
enum mk_claimed { MK_CLAIMED_NOT, MK_CLAIMED, MK_CLAIMED_OFF };
enum mk_claimed mk_claim_named(const struct mk_jid *j, struct mk_claim_at *out);
/* The same for "LABEL.@HOST@"; d: the domain below which it is. */
enum mk_claimed mk_claim_below(struct mk_str label, struct mk_domain *d, struct mk_claim_at *out);
bool mk_claim_elsewhere(struct mk_claim_at *out);
/* Whether this process has had such a claim, and has none now. */
bool mk_claim_elsewhere_has_ended(void);

/* Ends what i has claimed by name, or reserved. */
void mk_claims_end(struct mk_inst *i);
/* domain/reserved.c: whether a plugin has reserved j's domain (meerkat/reserve.h), claimed or not. */
bool mk_claim_is_reserved(const struct mk_jid *j);
/* Calls fn for each reserved domain LABEL.DOMAIN. */
void mk_claims_reserved_below(const struct mk_domain *d, void (*fn)(void *arg, struct mk_str label),
	void *arg);

/* The length of LABEL in "LABEL.@HOST@", or 0. */
size_t mk_claim_label(const char *host);
/* Calls fn for each address claimed by name. No claim is opened or closed meanwhile. */
void mk_claims_each(void (*fn)(void *arg, const char *host), void *arg);

#define MK_CLAIMED_NOWHERE (-2)
/* The peer on which a plugin has claimed j, or its domain, at run time; or MK_CLAIMED_NOWHERE. */
static inline int mk_claim_far_find(const struct mk_jid *j)
{
	return MK_LIKELY(mk_cluster == NULL) ? MK_CLAIMED_NOWHERE : mk_cluster->find_claim(j);
}

#endif
