/*
 * meerkat/svc/names.h - "svc:names/1": the DNS resolver that locates other domains' servers
 *
 * For plugins that connect to other servers. Names are looked up by DNS, checked by DNSSEC, and
 * cached for their TTL. Functions take the instance that mk_service_get gave.
 */
#ifndef MK_SVC_NAMES_H
#define MK_SVC_NAMES_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

enum mk_names_status {
	MK_NAMES_FOUND = 1,            /* at least one endpoint was found       */
	MK_NAMES_NO_DOMAIN,            /* the domain does not exist             */
	MK_NAMES_NO_SERVICE,           /* it exists, and offers no such service */
	MK_NAMES_NO_ANSWER,            /* no DNS server answers, or too many lookups are running: retry
	                                * later */
	MK_NAMES_FORGED,               /* DNSSEC validation failed              */
	MK_NAMES_STOPPED,              /* the caller or the service is stopping */
};

/* A TLSA record (RFC 6698 2.1). */
struct mk_names_tlsa { uint8_t usage, selector, matching; struct mk_str data; };

struct mk_names_place {
	const char *address;           /* as mk_link_connect takes it           */
	uint16_t port;
	bool is_direct;                /* TLS from the first byte on (XEP-0368) */
	/* The target of the SRV record, or the domain itself; in ASCII, without a dot at its end;
	 * NULL if the domain is an IP address. */
	const char *host;
	/* DNSSEC validated the records that lead to host, so a certificate may also name host (RFC 7673
	 * 4). */
	bool is_proved;
	/* The DNSSEC-validated TLSA records of host and port, if any. An endpoint is left out of the
	 * answer if the lookup or validation of these records failed. */
	uint32_t tlsa_n;
	const struct mk_names_tlsa *tlsa;
};

/* Made by the service; does not change. */
struct mk_names_answer {
	enum mk_names_status status;
	/* A human-readable explanation: "The domain example.org does not exist." */
	const char *why;
	bool is_proved;                /* DNSSEC validated the service's location, or its absence */
	uint32_t n;
	const struct mk_names_place *const *place;     /* to be tried in this order */
};

struct mk_names_svc {
	uint32_t size;
	/*
	 * Looks up where service is at domain. service names the SRV records of direct TLS and of
	 * STARTTLS: "_xmpps-server/_xmpp-server"; one of them may be left out ("/_xmpp-server").
	 * "https" is the web server of a domain, at its own address.
	 * domain is one of a JID: a name in Unicode or ASCII, or an IP address, with or without
	 * brackets. All is borrowed for the call.
	 *
	 * done runs on this worker, once, and never before find returns. If asker stops, it runs before
	 * asker's worker_stop, with MK_NAMES_STOPPED. Workers only.
	 */
	void (*find)(struct mk_inst *i, struct mk_inst *asker, struct mk_str domain,
		const char *service,
		void (*done)(struct mk_inst *asker, const struct mk_names_answer *a, void *data),
		void *data);
	/* An answer is valid until done returns. To use it longer, call keep in done, and free later.
	 * Any thread; also when the service has stopped. */
	const struct mk_names_answer *(*keep)(const struct mk_names_answer *a);
	void (*free)(const struct mk_names_answer **a);
	/* Empties the cache, so that later lookups ask DNS again. It reads files:
	 * not on a worker. */
	void (*forget)(struct mk_inst *i);
};

MK_END_DECLS
#endif
