/*
 * http-client/request.h - one request, from the caller's call to its response
 *
 * The caller's thread makes and frees it. Between pool_submit and done, only the pool's thread uses it.
 */
#ifndef HTTP_CLIENT_REQUEST_H
#define HTTP_CLIENT_REQUEST_H

#include <meerkat/list.h>
#include <meerkat/svc/http-client.h>
#include <meerkat/svc/http-policy.h>

#include "proxy.h"

#define RESPONSE_HEADER_BYTES_MAX 65536

struct request {
	/* Fixed by request_new. */
	struct mk_inst *caller;                /* valid until done              */
	struct mk_arena *arena;                /* holds this struct, too        */
	struct mk_http_client_request q;       /* a copy, with the defaults filled in */
	const char *origin;                    /* "https://host:port"           */
	struct mk_http_policy policy;          /* zero if the caller declares none */
	struct proxy proxy;
	mk_usec created, deadline;             /* INT64_MAX: no deadline        */
	void (*done)(struct request *r);       /* once, on any thread           */
	void *data;

	struct mk_http_client_response res;    /* of the last attempt           */
	struct mk_arena *res_arena;            /* its headers and texts         */
	int64_t asked_ms;                      /* by its Retry-After, without the policy */
	size_t body_room;                      /* allocated for res.body        */

	struct mk_list node;                   /* in the pool; after done, the caller's */
	mk_usec retry_at;                      /* 0 unless it waits for a retry */
	mk_usec started;                       /* its first attempt             */
	bool *has_connected;                   /* the pool's; set when a socket is opened */
	uint32_t *openers;                     /* the pool's; counts running attempts that have opened one */
	struct share *share;                   /* share.c                       */
	struct mk_list share_node;
	struct transfer *transfer;             /* transfer.c; NULL between attempts */
};

/* Copies q. If q is malformed, res.error is set. share is used if q names none; it may be empty. */
struct request *request_new(struct mk_inst *caller, const struct mk_http_client_request *q,
	struct mk_str share);
/* Overwrites what may hold a password. */
void request_free(struct request **r);

/* Empties the response, but for its count of attempts. */
void response_reset(struct request *r);
/* Sets the error and keeps the rest. reason is copied. */
void response_fail(struct request *r, int error, const char *reason);
void response_append(struct request *r, const char *p, size_t n);
const struct mk_http_client_response *response_copy(const struct request *r, struct mk_arena *a);

#endif
