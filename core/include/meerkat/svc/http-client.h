/*
 * meerkat/svc/http-client.h - "svc:http-client/1": requests to web services
 *
 * List MK_HTTP_CLIENT in the plugin's needs. The server then loads the client by itself, and the
 * plugin links no HTTP library.
 *
 *	static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
 *	{
 *		const struct mk_http_client_request q = { .size = sizeof q, .url = "https://example.org/" };
 *
 *		return mk_http_client_send_ev(i, ev, &q, on_response, NULL);
 *	}
 *	static const char *const needs[] = { MK_HTTP_CLIENT, NULL };
 *
 * The client speaks HTTP/2 if a server offers it over TLS, else HTTP/1.1, and reuses connections. It
 * follows no redirect, and uses a proxy only if the operator sets one. It refuses addresses that are not
 * public, 127.0.0.1 included, unless the request has MK_HTTP_CLIENT_ALLOW_PRIVATE.
 *
 * When the plugin or the server stops, or the server is upgraded, a request has about one more second.
 * Then it ends with -MK_ECLOSED; the web service may have received it.
 */
#ifndef MK_SVC_HTTP_CLIENT_H
#define MK_SVC_HTTP_CLIENT_H

#include <meerkat/plugin.h>
#include <meerkat/url.h>

MK_BEGIN_DECLS

#define MK_HTTP_CLIENT "svc:http-client/1"
#define MK_HTTP_CLIENT_NO_TIMEOUT (-1)
#define MK_HTTP_CLIENT_ACTIVE_MAX 1024

enum mk_http_client_flag {
	/* Allows loopback, private and other non-public addresses. Set it for a URL from the operator's
	 * settings, and never for a URL that a user chose. */
	MK_HTTP_CLIENT_ALLOW_PRIVATE  = 1u << 0,
	MK_HTTP_CLIENT_NO_VERIFY      = 1u << 1,       /* accepts any server certificate */
	MK_HTTP_CLIENT_DISCARD_BODY   = 1u << 2,       /* only status and headers are wanted */
	/*
	 * The circuit breaker opens when a request gets no response, or when five in a row get 502, 503
	 * or 504. Requests then fail at once for 1 s, doubling up to 10 s, until a probe succeeds. A plugin
	 * has one breaker for each origin and share, so one user's failures do not affect the others.
	 * SHARED_BREAKER: all shares use one breaker, which suits a service that the operator runs.
	 */
	MK_HTTP_CLIENT_SHARED_BREAKER = 1u << 3,
	MK_HTTP_CLIENT_NO_BREAKER     = 1u << 4,
	/* `retries` also applies to status 500, as Amazon's services ask. */
	MK_HTTP_CLIENT_RETRY_500      = 1u << 5,
	/* For a service that is seldom called: closes the connection afterwards. An idle TLS
	 * connection keeps the parsed CA bundle, which takes 5 MB. */
	MK_HTTP_CLIENT_NO_REUSE       = 1u << 6,
	/* With SHARED_BREAKER, for requests whose content may be what makes them fail. The breaker opens
	 * after five failures in a row, each of another share than the one before. Even then it refuses a
	 * request only while half of max_active are running. */
	MK_HTTP_CLIENT_LATE_BREAKER   = 1u << 7,
	/* An upgrade or a plugin's reload does not end the request, and fails if that takes too long. */
	MK_HTTP_CLIENT_MUST_FINISH    = 1u << 8,
};

/* The client copies all of it before the call returns. Only size and url are required. */
struct mk_http_client_request {
	uint32_t size, flags;          /* sizeof it; enum mk_http_client_flag   */
	const char *url;               /* http:// or https://                   */
	const char *method;            /* NULL: POST with a body, PUT with a file, else GET */
	const char *const *headers;    /* "Name: value", NULL-terminated        */
	const char *content_type;
	struct mk_str body;            /* p NULL: none                          */
	/* Sent instead of body, from file_offset on. The descriptor must stay open until the response. */
	const struct mk_http_client_file { int fd; int64_t bytes; } *file;
	size_t max_response_bytes;     /* of the body; 0: 1 MiB                 */

	/* For everything: waiting for a turn, DNS, all attempts and the delays between them. 0: 30 s. */
	int64_t timeout_ms;
	int64_t attempt_timeout_ms;    /* for one attempt, DNS included; 0: no limit of its own */
	int64_t idle_timeout_ms;       /* for an attempt that transfers nothing; 0: likewise */
	/*
	 * Further attempts after a network error, a timeout, or status 408, 429, 502, 503 or 504. Set it
	 * only if the service may get the request twice. The delay is retry_delay_ms (0: 500), doubled
	 * each time up to a minute, with jitter; or the response's Retry-After if that is longer. If the
	 * delay would pass timeout_ms, the last result is reported at once. A policy (http-policy.h) can
	 * name other statuses and delays.
	 */
	uint32_t retries, retry_delay_ms;

	/*
	 * Whom the request is for, usually a bare JID. A plugin instance runs max_active requests at a
	 * time (0: 128; at most MK_HTTP_CLIENT_ACTIVE_MAX), and the others wait. Shares take turns. One
	 * share runs at most 8, and a second one only while half of max_active is free. NULL: the
	 * sender's bare JID in _send_ev and _send_iq; elsewhere the plugin itself, which may use all of
	 * max_active.
	 */
	const char *share;
	uint32_t max_active;

	const char *ca_file;           /* PEM; NULL: the system's authorities   */
	const char *certificate_file;  /* PEM: a client certificate             */
	const char *key_file;          /* its key; NULL: in certificate_file    */
	const char *credentials;       /* "user:password", for HTTP Basic       */
	/* Signs with AWS Signature Version 4; aws_sigv4 is "aws:amz:REGION:SERVICE". */
	const char *aws_sigv4, *aws_key_id, *aws_secret;
	const char *addresses;         /* instead of DNS: "192.0.2.1,[2001:db8::1]" */
	int64_t file_offset;           /* where in file its bytes begin */
	/*
	 * Requests of different groups share no connection and no limit: for a service that ties
	 * a connection to one login, or that must not delay another when it is silent. Each group has a
	 * thread, so take the names from the settings. NULL is a group, too.
	 */
	const char *group;
};

struct mk_http_client_response {
	/*
	 * 0: a complete response arrived, whatever its status. Otherwise:
	 * -MK_EINVAL    the request is malformed
	 * -MK_EPERM     the host has no public address
	 * -MK_ETIMEOUT  a time limit has passed
	 * -MK_EIO       DNS, the connection or TLS failed
	 * -MK_ELIMIT    the response is too long; or 1,000 requests of the share, or 50,000 of the
	 *               instance, or 16 and 256 MiB of their bodies, are pending already
	 * -MK_EAGAIN    not sent: the circuit breaker is open, or an earlier Retry-After still applies
	 * -MK_ECLOSED   a stop or an upgrade ended it
	 */
	int error;
	const char *reason;            /* the error in words; "" without one    */
	int status;                    /* 0: none arrived                       */
	struct mk_str body;            /* NUL-terminated                        */
	const char *const *headers;    /* "Name: value", NULL-terminated        */
	const char *location;          /* the absolute URL of a redirect, or NULL */
	int64_t retry_after_ms;        /* from Retry-After; with -MK_EAGAIN the time left; else 0 */
	uint32_t attempts;
	uint32_t http_version;         /* 10, 11 or 20; 0: no response          */
};

/* The response is valid until the callback returns. */
typedef void mk_http_client_fn(struct mk_inst *i, const struct mk_http_client_response *res, void *data);
typedef enum mk_verdict mk_http_client_ev_fn(struct mk_inst *i, struct mk_ev_stanza *ev,
	const struct mk_http_client_response *res, void *data);
typedef void mk_http_client_iq_fn(struct mk_inst *i, struct mk_iq_req *r,
	const struct mk_http_client_response *res, void *data);

/* For mk_http_client_call_many. Both functions run in the calling job. */
struct mk_http_client_batch {
	uint32_t size;
	/* The next request, or NULL if none can start before another has ended. done gets *tag_out. */
	const struct mk_http_client_request *(*next)(void *data, void **tag_out);
	void (*done)(void *data, void *tag, const struct mk_http_client_response *res);
	void *data;
};

/* Use it through the functions below. i is the calling plugin's instance. */
struct mk_http_client_svc {
	uint32_t size;
	void (*send)(struct mk_inst *i, const struct mk_http_client_request *q, mk_http_client_fn *done,
		void *data);
	enum mk_verdict (*send_ev)(struct mk_inst *i, struct mk_ev_stanza *ev,
		const struct mk_http_client_request *q, mk_http_client_ev_fn *done, void *data);
	enum mk_verdict (*send_iq)(struct mk_inst *i, struct mk_iq_req *r,
		const struct mk_http_client_request *q, mk_http_client_iq_fn *done, void *data);
	const struct mk_http_client_response *(*call)(struct mk_inst *i,
		const struct mk_http_client_request *q, struct mk_arena *a);
	void (*call_many)(struct mk_inst *i, const struct mk_http_client_batch *b);
};

static inline const struct mk_http_client_svc *mk_http_client_svc_(struct mk_inst *i)
{
	struct mk_inst *provider;

	return (const struct mk_http_client_svc *)mk_service_get(i, "http-client", 1, &provider);
}

/* The result while the client does not run. Only with this one does a callback run inside the call. */
static inline const struct mk_http_client_response *mk_http_client_missing_(void)
{
	static const char *const none[] = { NULL };
	static const struct mk_http_client_response res = { -MK_ECLOSED,
		"the HTTP client is not running; the plugin's needs must list " MK_HTTP_CLIENT,
		0, { "", 0 }, none, NULL, 0, 0, 0 };

	return &res;
}

/* ---- on a worker: these return at once, and done runs exactly once on the same worker ---- */

/* Like the done of mk_job, done may run while i stops, after its slots and timers have ended. */
static inline void mk_http_client_send(struct mk_inst *i, const struct mk_http_client_request *q,
	mk_http_client_fn *done, void *data)
{
	const struct mk_http_client_svc *svc = mk_http_client_svc_(i);

	if (svc != NULL)
		svc->send(i, q, done, data);
	else
		done(i, mk_http_client_missing_(), data);
}

/* Return it from a stanza hook that may wait (hook.h). The entity's later stanzas wait too, so their
 * order is kept. The verdict of done counts as the handler's; done may return another call of this. */
static inline enum mk_verdict mk_http_client_send_ev(struct mk_inst *i, struct mk_ev_stanza *ev,
	const struct mk_http_client_request *q, mk_http_client_ev_fn *done, void *data)
{
	const struct mk_http_client_svc *svc = mk_http_client_svc_(i);

	return svc != NULL ? svc->send_ev(i, ev, q, done, data)
		: done(i, ev, mk_http_client_missing_(), data);
}

/* Return it from an inline IQ handler. done answers r, or calls this again. The sender's later stanzas
 * wait unless the handler has MK_IQ_UNORDERED. */
static inline enum mk_verdict mk_http_client_send_iq(struct mk_inst *i, struct mk_iq_req *r,
	const struct mk_http_client_request *q, mk_http_client_iq_fn *done, void *data)
{
	const struct mk_http_client_svc *svc = mk_http_client_svc_(i);

	if (svc != NULL)
		return svc->send_iq(i, r, q, done, data);
	done(i, r, mk_http_client_missing_(), data);
	return MK_DONE;
}

/* ---- in a job: these block, so give the plugin threads of its own (mk_job_threads) ------- */

/* The response is allocated in a, and is never NULL. */
static inline const struct mk_http_client_response *mk_http_client_call(struct mk_inst *i,
	const struct mk_http_client_request *q, struct mk_arena *a)
{
	const struct mk_http_client_svc *svc = mk_http_client_svc_(i);

	return svc != NULL ? svc->call(i, q, a) : mk_http_client_missing_();
}

/* Runs up to 16 requests at a time, until none is pending and next returns NULL. */
static inline void mk_http_client_call_many(struct mk_inst *i, const struct mk_http_client_batch *b)
{
	const struct mk_http_client_svc *svc = mk_http_client_svc_(i);
	void *tag = NULL;

	if (svc != NULL)
		svc->call_many(i, b);
	else
		while (b->next(b->data, &tag) != NULL)
			b->done(b->data, tag, mk_http_client_missing_());
}

/* ---- any thread -------------------------------------------------------------------------- */

/* The value of the first response header of that name, in any case; or NULL. */
static inline const char *mk_http_client_header(const struct mk_http_client_response *res, const char *name)
{
	for (const char *const *h = res->headers; *h != NULL; h++) {
		size_t n = 0;

		while (name[n] != '\0' && (*h)[n] != '\0' && ((*h)[n] | 0x20) == (name[n] | 0x20))
			n++;
		if (name[n] == '\0' && (*h)[n] == ':')
			return *h + n + 1 + strspn(*h + n + 1, " \t");
	}
	return NULL;
}

MK_END_DECLS
#endif
