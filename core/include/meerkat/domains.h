/*
 * meerkat/domains.h - following and repeating changes of dynamic domains
 *
 * For a plugin that keeps the domains of several databases alike. Domains of the configuration file and the
 * paths of certificates are not covered.
 */
#ifndef MK_DOMAINS_H
#define MK_DOMAINS_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/* These numbers may be stored. */
enum mk_domain_state {
	MK_DOMAIN_ENABLED = 1,
	MK_DOMAIN_DISABLED,
	MK_DOMAIN_REMOVED,             /* its data stays (--keep-data)          */
	MK_DOMAIN_ERASED,              /* removed with its data                 */
};
struct mk_domain_info {
	const char *name;
	const char *type;              /* "" if it is removed                   */
	uint32_t state;                /* enum mk_domain_state                  */
};

/* A global plugin offers this in start(), version 1. */
#define MK_DOMAIN_WATCH "domain-watch"
struct mk_domain_watch_svc {
	uint32_t size;
	/* Runs once, in the job of a command that has named these domains; some may be as they were. Returns
	 * 0, or an error that the command reports. */
	int (*changed)(struct mk_inst *i, struct mk_store *st, const struct mk_domain_info *v, uint32_t n);
};

/* Calls fn for each enabled domain, also those of the configuration file, until it returns
 * false. Workers and jobs. */
MK_API void mk_domains_each(bool (*fn)(const struct mk_jid *domain, void *arg), void *arg);
/* Calls fn for each host below an enabled domain that a plugin has claimed with mk_claim_add, or
 * has reserved (meerkat/reserve.h). A host may come twice. Workers and jobs. */
MK_API void mk_domain_services_each(const struct mk_jid *domain, void (*fn)(void *arg, const char *host),
	void *arg);
/* Whether this server has the domain of j, and it is disabled. Workers and jobs. */
MK_API bool mk_domain_is_disabled(const struct mk_jid *j);
/* All dynamic domains, in a. Jobs only. */
MK_API uint32_t mk_domains_list(struct mk_arena *a, struct mk_domain_info **out);
/*
 * Runs the commands that bring a domain into that state, on all nodes, without telling the watchers. It
 * empties st's arena. An existing domain keeps its host type, and one of the configuration file stays as it
 * is. Returns 0, or -MK_EIO with the reason in *why_out, which is in the arena. Jobs only.
 */
MK_API int mk_domains_apply(struct mk_store *st, const struct mk_domain_info *d, const char **why_out);

MK_END_DECLS
#endif
