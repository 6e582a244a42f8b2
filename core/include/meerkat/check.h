/*
 * meerkat/check.h - a plugin's requirements and health checks
 *
 * A requirement is something without which the plugin starts, but can't do its work. An unmet one is a
 * warning of `meerkatd --check`, of a start and of a reload. mk_plugin.needs is for what it can't start
 * without. Health checks examine the running server, for `meerkatctl check`, the console and a metric.
 *
 *	static void requirements(struct mk_requirements *r, const void *conf)
 *	{
 *		mk_require_route(r, "webhook", "no webhook can be called");
 *	}
 *	static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };
 *	MK_PLUGIN(webhook, "webhook", ..., .checks = &checks)
 */
#ifndef MK_CHECK_H
#define MK_CHECK_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_requirements;        /* one plugin's place in a configuration    */
struct mk_check;               /* one run of the health checks             */
struct mk_connections;         /* meerkat/connection.h                     */

/* A setting that `meerkatd --outline` prints for `meerkatctl setup`, if the operator has written
 * it. It must not be a secret. */
enum mk_outline_kind {
	MK_OUTLINE_KEY = 1,            /* its key, in the domain's host type    */
	MK_OUTLINE_TEXT,               /* its value, in the domain's host type  */
	MK_OUTLINE_PATH,               /* its value as an absolute path, in each host type */
	MK_OUTLINE_ABSOLUTE_PATH,      /* likewise, but a relative path is left out */
};
struct mk_outline_item {
	const char *key;
	enum mk_outline_kind kind;
	const char *label;             /* the first word of the line; "writes" makes a folder writable
	                                * for the service                       */
};

/* Each function may be NULL. */
struct mk_checks {
	uint32_t size;
	/* conf is the plugin's struct of settings, which has passed mk_plugin.check. Runs on the main thread,
	 * once for each instance that the configuration asks for, possibly with nothing started. */
	void (*requirements)(struct mk_requirements *r, const void *conf);
	/* Runs in a job, once for each instance: every few minutes, and for `meerkatctl check`. A run
	 * with probes (meerkat/probe.h) calls it twice: first without mk_check_may_probe, then with it.
	 * Repeated findings are dropped. */
	void (*health)(struct mk_inst *i, struct mk_check *c, struct mk_store *st);
	/* Runs in the same job for each domain that the instance serves and the run covers. A run covers one
	 * domain or a small number of them, so use `health` for what must not be missed. */
	void (*domain_health)(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
		struct mk_store *st);
	/* The address that it claims is only for this server's users, so other servers need not reach it. */
	bool is_service_local;
	/*
	 * Tries each outside service that the plugin uses, with its real credentials and past any
	 * circuit breaker, and calls mk_check_service. Runs in a job, at the start of a run's probes.
	 *
	 * Without it, the core checks what the descriptor shows. If the plugin needs the HTTP client, each
	 * setting `url` or `NAME_url` that the operator has set gets an OPTIONS request. A source of accounts
	 * is asked whether MK_CHECK_USER exists.
	 */
	void (*services)(struct mk_inst *i, struct mk_check *c, struct mk_store *st);
	/* Ends with a NULL key; may be NULL. */
	const struct mk_outline_item *outline;
	/* Calls mk_connections_add (meerkat/connection.h) for each host in the settings. It may block, and
	 * may run with nothing started. */
	void (*connections)(struct mk_connections *all, const void *conf);
};

/* ---- requirements ------------------------------------------------------------------------ */

/*
 * These warn, and return false, if the configuration lacks something. `consequence` ends the sentence
 * "plugin 'register' is not enabled, so ...": "nobody can use an invitation". With NULL they only test.
 */
/* A plugin of the same host type, or a global one. If the caller is global, any host type will do. */
MK_API bool mk_require_plugin(struct mk_requirements *r, const char *name, const char *consequence);
MK_API bool mk_require_listener(struct mk_requirements *r, const char *kind, const char *consequence);
/* A listener of any kind with `tls: direct`. */
MK_API bool mk_require_direct_tls(struct mk_requirements *r, const char *consequence);
/* A listener of kind http that serves the routes of that name (mk_http_route.name). */
MK_API bool mk_require_route(struct mk_requirements *r, const char *name, const char *consequence);
/* A port on which outsiders insist, for plain HTTP to a route or, with NULL, for direct TLS. It accepts
 * signs that the port is forwarded: check.addresses, or a listener that seems made for that. */
MK_API bool mk_require_public_port(struct mk_requirements *r, uint16_t port, const char *route,
	const char *consequence);
/* A listener of any kind that has `key: yes`. */
MK_API bool mk_require_listener_with(struct mk_requirements *r, const char *key, const char *consequence);
/* Warns of each listener that serves the route and has the setting `key`, which the route ignores. */
MK_API void mk_require_route_without(struct mk_requirements *r, const char *name, const char *key);
/* Any other warning. key is the setting that it is about, or NULL; advice says what to do. */
MK_API void mk_require_warn(struct mk_requirements *r, const char *key, const char *advice,
	const char *fmt, ...) __attribute__((format(printf, 4, 5)));

/* ---- health checks ----------------------------------------------------------------------- */

enum mk_check_status {
	MK_CHECK_OK,
	MK_CHECK_SKIPPED,              /* could not be tested, or does not apply */
	MK_CHECK_WARNING,              /* works in part, or will fail later     */
	MK_CHECK_ERROR,                /* something does not work for users now */
};

/*
 * Adds a finding; all strings are copied. check is a fixed word ("turn"), subject what was examined (a
 * domain, a path). advice says what to do; it may be NULL unless this is a warning or an error. Finding and
 * advice begin in lower case and have no full stop.
 */
MK_API void mk_check_report(struct mk_check *c, enum mk_check_status status, const char *check,
	const char *subject, const char *advice, const char *fmt, ...) __attribute__((format(printf, 6, 7)));
/*
 * Names a cause of the next finding. If an earlier problem has the same cause, the two become one
 * finding. Probes do this by themselves. The core's causes: "certificate" DOMAIN, "dns" NAME, "incoming"
 * DOMAIN (other servers can't connect), "listener" KIND, "plugin" NAME (its outside service), "route" NAME,
 * "zone" DOMAIN (records are missing); and with the name "", "disk", "resolver" and "storage".
 */
MK_API void mk_check_cause(struct mk_check *c, const char *kind, const char *name);
/* Reports the outside service at `place`: that it works if fault is NULL, and else an error.
 * settings lists those that may be wrong. consequence ends the sentence "fails, so ...". */
MK_API void mk_check_service(struct mk_check *c, const char *place, const char *settings,
	const char *consequence, const char *fault);
/* MK_CHECK_USER at a domain that the instance serves, to ask a service about. For `services`. */
#define MK_CHECK_USER "meerkat-check"
MK_API const struct mk_jid *mk_check_user(const struct mk_check *c);
/* The domain of `check --peer`, or NULL. */
MK_API const char *mk_check_peer(const struct mk_check *c);
/* False in an unattended run, unless the operator has allowed more. A check must then send nothing over
 * the network, not even a DNS query, and need not report that it was left out. */
MK_API bool mk_check_may_probe(const struct mk_check *c);
/* False if the operator has asked for another domain: `health` then leaves this one out. */
MK_API bool mk_check_covers(const struct mk_check *c, const char *domain);
/* How long the next probe may wait, at least 1. It shrinks as the run nears its time limit. */
MK_API int64_t mk_check_timeout_ms(const struct mk_check *c);
/* Memory that lasts until the run ends. */
MK_API struct mk_arena *mk_check_arena(struct mk_check *c);
/* Reports whether a folder can be written, and has room. */
MK_API void mk_check_disk(struct mk_check *c, const char *folder);
/* Whether the certificate that this server shows for a domain or service has its name. Workers and jobs. */
MK_API bool mk_check_has_certificate(const char *name);

MK_END_DECLS
#endif
