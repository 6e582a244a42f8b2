/*
 * meerkat/svc/probe.h - "svc:probe/1": between the core's health checks and the plugin probe
 *
 * The core has sockets, TLS and the list of findings. The plugin knows DNS, HTTP, and what clients and other
 * servers expect of a domain. Other plugins use meerkat/probe.h instead of this header.
 *
 * All functions run in the job of a health check, and their results last until the run ends. A run goes on
 * when the plugin stops, so the plugin keeps all its state in mk_probe_run.data.
 */
#ifndef MK_SVC_PROBE_H
#define MK_SVC_PROBE_H

#include <meerkat/probe.h>
#include <meerkat/transport.h>

MK_BEGIN_DECLS

#define MK_PROBER "probe"

/* A listener of the configuration. */
struct mk_probe_listener {
	const struct mk_probe_listener *next;
	const char *kind;
	const char *address;           /* "": all                               */
	const char *public_url;        /* or NULL                               */
	uint16_t port;
	bool has_tls, is_direct;
	bool xmpp, proxy_protocol, zero_handshake;     /* the settings of these names */
};

/* A host below a domain. It is listed once for each claim or reservation. */
struct mk_probe_host {
	const struct mk_probe_host *next;
	const char *label;
	bool is_local;                 /* mk_checks.is_service_local            */
	bool is_reserved;              /* meerkat/reserve.h                     */
};
struct mk_probe_domain {
	const struct mk_jid *jid;
	const char *name, *type;
	const struct mk_probe_host *hosts;
};

/* What the core does for the plugin. */
struct mk_probe_core {
	/* mk_probe_open for an IP address. */
	struct mk_probe *(*connect)(struct mk_check *c, enum mk_probe_transport transport,
		const char *address, uint16_t port);
	/* A probe that has failed for that reason. */
	struct mk_probe *(*failed)(struct mk_check *c, const char *error);
	/* Like mk_probe_start_tls, but accepts any certificate. The next two examine it, also after
	 * mk_probe_close. */
	void (*handshake)(struct mk_probe *p, const char *name, const char *alpn);
	/* Why the certificate does not prove what is asked, or NULL. proof->tls is ignored. */
	const char *(*verify)(struct mk_probe *p, const struct mk_link_proof *proof);
	bool (*shows_own_certificate)(const struct mk_probe *p, const char *name);
	/* Reports on the certificates that this server shows for name, which is domain or a host below it.
	 * advice says how to get a new one. */
	void (*check_certificates)(struct mk_check *c, const char *domain, const char *name,
		const char *advice);
	/* How many connections the listeners have accepted. The number wraps. */
	unsigned (*accepted)(void);
	/* Whether an interface of this machine has the IP address. */
	bool (*is_local)(const char *address);
	/* Like mk_check_cause, but only later findings are merged into the next one by it. */
	void (*explains)(struct mk_check *c, const char *kind, const char *name);
	/* Forgets the causes that were named for the next finding. */
	void (*clear_causes)(struct mk_check *c);
	/*
	 * What the operator has written for a global plugin, whether it runs or not. path is the plugin's
	 * name, the keys below it, and NULL. The result has one text, or those of a list; v is NULL if the
	 * key is absent. MK_CONF_BOOL gives "yes" or "no", and MK_CONF_FILE a path that can be opened.
	 */
	struct mk_conf_list (*setting)(struct mk_check *c, const char *const *path, enum mk_conf_type type);
};

struct mk_probe_run {
	struct mk_check *check;
	struct mk_arena *arena;
	const struct mk_probe_core *core;
	const struct mk_probe_listener *listeners;
	struct mk_conf_list addresses; /* check.addresses                       */
	const char *resolver;          /* check.resolver, or NULL               */
	bool is_clustered;
	void *data;                    /* the plugin's; NULL at first           */
};

struct mk_probe_svc {
	uint32_t size;
	/* These implement the functions of meerkat/probe.h. */
	struct mk_probe *(*open)(struct mk_probe_run *run, enum mk_probe_transport transport,
		const char *host, uint16_t port);
	struct mk_probe_response (*http)(struct mk_probe_run *run, const char *method, const char *url,
		const char *body, const char *marker);
	bool (*lacks_address)(struct mk_probe_run *run, const char *name);
	struct mk_conf_list (*addresses)(struct mk_probe_run *run, const char *host);
	struct mk_probe_caa (*caa)(struct mk_probe_run *run, const char *name);

	/* Whether DNS answers that the domain has no XMPP server. False if a query fails. */
	bool (*lacks_server)(struct mk_probe_run *run, struct mk_str domain);
	/* Called in both passes, for each domain that the run covers. */
	void (*check_domain)(struct mk_probe_run *run, const struct mk_probe_domain *domain);
	/* Called after them, in the pass that may probe. */
	void (*check_public_urls)(struct mk_probe_run *run);
	/* The DNS records that the domain needs, as lines of a zone file. */
	const char *(*zone)(struct mk_probe_run *run, const struct mk_probe_domain *domain);
};

MK_END_DECLS
#endif
