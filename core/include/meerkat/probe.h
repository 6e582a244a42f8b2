/*
 * meerkat/probe.h - connections and waits for health checks
 *
 * For the job of a health check, if mk_check_may_probe. The functions block, observe the run's time limits,
 * and give up when the plugin or the server stops. Names are resolved by DNS alone, as a client elsewhere
 * would see them. Texts and probes last until the run ends.
 */
#ifndef MK_PROBE_H
#define MK_PROBE_H

#include <meerkat/check.h>

MK_BEGIN_DECLS

struct mk_probe;
enum mk_probe_transport { MK_PROBE_TCP, MK_PROBE_UDP };

/* host is a name or an address. Never NULL. After a failure, each further call on the probe does nothing, so
 * it is enough to look at mk_probe_error at the end. Each step may take mk_check_timeout_ms. */
MK_API struct mk_probe *mk_probe_open(struct mk_check *c, enum mk_probe_transport transport, const char *host,
	uint16_t port);
MK_API void mk_probe_close(struct mk_probe *p);
/* The first failure, or NULL. Also after mk_probe_close. */
MK_API const char *mk_probe_error(const struct mk_probe *p);
/* The peer's address; "" if the name has none. */
MK_API const char *mk_probe_address(const struct mk_probe *p);
/* Whether only this machine may have failed to connect, as behind a router without hairpin NAT: the address
 * is another machine's, and the run has reached no TCP port there. */
MK_API bool mk_probe_is_inconclusive(const struct mk_probe *p);
/* TCP only. Fails unless the certificate is trusted (check.ca_file) and has that name. alpn may be NULL. */
MK_API void mk_probe_start_tls(struct mk_probe *p, const char *name, const char *alpn);
MK_API void mk_probe_send(struct mk_probe *p, const void *data, size_t n);
/* One datagram, or the bytes that have arrived. 0: a failure, which includes the end of the connection. Over
 * UDP, the last datagram is sent again while no answer comes. */
MK_API size_t mk_probe_receive(struct mk_probe *p, void *data, size_t room);
/* TCP: exactly n bytes. */
MK_API bool mk_probe_read(struct mk_probe *p, void *data, size_t n);
/* TCP: reads until the text has marker, or 16 KB, or the probe fails. Returns what has arrived. */
MK_API const char *mk_probe_read_until(struct mk_probe *p, const char *marker);

/* One HTTP request with a text body, to an http or https URL. Reads the response until it has marker. */
struct mk_probe_response {
	const char *error;             /* NULL if the status is 2xx             */
	const char *text;              /* with its header                       */
	int status;                    /* 0: there was no HTTP response         */
};
MK_API struct mk_probe_response mk_probe_http(struct mk_check *c, const char *method, const char *url,
	const char *body, const char *marker);
/* Reports, under the route's name, whether url leads to a route that takes POST. It sends OPTIONS, so no
 * handler runs. setting is where the URL comes from; failure is the status if it does not lead there. */
MK_API void mk_probe_route(struct mk_check *c, const char *route, const char *url, const char *setting,
	enum mk_check_status failure);
/* Whether DNS answers that the name has no address. False if the query fails. */
MK_API bool mk_probe_lacks_address(struct mk_check *c, const char *name);
/* The addresses of a name, or the address itself. Empty if the query fails. */
MK_API struct mk_conf_list mk_probe_addresses(struct mk_check *c, const char *host);
/* The CAA records (RFC 8659) that limit who may certify a name, which may begin with "*.". */
struct mk_probe_caa {
	const char *owner;             /* their name; NULL: any CA may, or a query has failed */
	const char *tag;               /* "issue" or "issuewild"                */
	struct mk_conf_list issuers;   /* in lower case; "" allows nobody       */
};
MK_API struct mk_probe_caa mk_probe_caa(struct mk_check *c, const char *name);

/* False for loopback, private, link-local and shared (RFC 6598) addresses. Any thread. */
MK_API bool mk_probe_is_public(const char *address);

/* For what only a worker can do. Runs fn there with a copy of arg, and returns the text that the plugin then
 * passes to mk_probe_reply, exactly once. NULL: that did not happen in time. */
struct mk_probe_call;
typedef void mk_probe_fn(struct mk_inst *i, struct mk_probe_call *call, const char *arg);
MK_API const char *mk_probe_on_worker(struct mk_check *c, mk_probe_fn *fn, const char *arg);
MK_API void mk_probe_reply(struct mk_probe_call *call, const char *text);

MK_END_DECLS
#endif
