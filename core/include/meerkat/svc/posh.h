/*
 * meerkat/svc/posh.h - "svc:posh/1": the certificates that the web server of a domain names (RFC 7711)
 *
 * For plugins that connect to other servers.
 */
#ifndef MK_SVC_POSH_H
#define MK_SVC_POSH_H

#include <meerkat/svc/names.h>

MK_BEGIN_DECLS

struct mk_posh_answer {
	/* A human-readable explanation. */
	const char *why;
	/* The published certificates, as records for mk_link_proof.tlsa. Also set
	 * mk_link_proof.in_time, to check the validity period. n is 0 if the domain publishes none or
	 * the lookup failed. */
	uint32_t n;
	const struct mk_names_tlsa *certificate;
};

struct mk_posh_svc {
	uint32_t size;
	/*
	 * Asks the web server of domain for /.well-known/posh/SERVICE.json ("xmpp-server"). All is
	 * borrowed for the call. done runs on this worker, once, and never before find returns; a lives
	 * until it returns. If asker stops, it runs before asker's worker_stop. Workers only.
	 */
	void (*find)(struct mk_inst *i, struct mk_inst *asker, struct mk_str domain,
		const char *service,
		void (*done)(struct mk_inst *asker, const struct mk_posh_answer *a, void *data),
		void *data);
};

MK_END_DECLS
#endif
