/*
 * remote/http.h - blocking HTTP requests to the hosts of a database
 *
 * A client keeps its connections open between calls. One thread at a time may use it, so a backend has
 * one in each struct mk_backend_conn.
 */
#ifndef REMOTE_HTTP_H
#define REMOTE_HTTP_H

#include <meerkat/store.h>

#include "hosts.h"
#include "metrics.h"

#define REMOTE_IN_FLIGHT 16            /* requests of one client at once        */
#define REMOTE_ANSWER_MAX (512u << 20) /* bytes; a longer answer counts as none */

enum remote_outcome {
	REMOTE_NOT_SENT,               /* no host has received the whole request */
	REMOTE_NO_ANSWER,              /* a host may have carried it out        */
	REMOTE_ANSWERED,
};

struct remote_request {
	const char *method;
	const char *path;              /* from "/" on, with the query; percent-encoded */
	const char *const *headers;    /* "Name: value", ending with NULL; or NULL */
	struct mk_str body;            /* p NULL: none                          */
	/* Whether carrying it out twice does no harm. If so, it goes to the next host also after silence,
	 * and after the status 502, 503 or 504. Other requests do so only if they were not sent. */
	bool is_repeatable;

	/* The result, in the caller's arena. */
	enum remote_outcome outcome;
	int status;                    /* 0 unless REMOTE_ANSWERED              */
	struct mk_str answer;          /* the body, followed by a NUL           */
	const char *host;              /* NAME:PORT that was tried last         */
	const char *reason;            /* why there is no answer; otherwise ""  */
	bool is_misconfigured;         /* no answer because of a certificate: waiting will not help */
};

struct remote_http;

/* hosts and c outlive the result. i is for metrics, and may be NULL. NULL if libcurl fails to start. */
struct remote_http *remote_http_new(struct mk_inst *i, struct remote_hosts *hosts,
	const struct remote_conf *c);
/* Clears *h, which may be NULL. */
void remote_http_free(struct remote_http **h);

/* Runs n requests, REMOTE_IN_FLIGHT at a time and in no order, and returns when each has its result. The
 * setting timeout applies to each request at each host. Redirects and proxies are not used. */
void remote_http_run(struct remote_http *h, struct remote_request *q, size_t n, struct mk_arena *a);

/* The status of a request that failed. A write is UNCERTAIN after silence and after a status from 500 on. */
static inline enum mk_store_status remote_failure(const struct remote_request *q, bool is_write)
{
	return is_write && (q->outcome == REMOTE_NO_ANSWER || q->status >= 500) ? MK_STORE_UNCERTAIN
		: MK_STORE_RETRY;
}

#endif
