/*
 * acme/client.h - the conversation with the CA (RFC 8555). One job uses a client, and blocks.
 */
#ifndef ACME_CLIENT_H
#define ACME_CLIENT_H

#include <meerkat/svc/http-client.h>

#include "acme.h"

struct client {
	struct mk_inst *inst;
	struct mk_store *store;
	const struct settings *settings;
	struct account account;        /* its texts are in the store's arena    */
	struct mk_json *directory;     /* NULL until it is needed               */
	/* From client_begin to client_end. */
	const char *domain;
	struct mk_arena *arena;
	const char *nonce;             /* unused, or NULL                       */
	const char *error;             /* after a function has returned false   */
	int64_t limited_until;         /* by a Retry-After, or 0                */
	/* Until the next request. */
	const struct mk_http_client_response *response;
	struct mk_json *body;          /* NULL if it is not JSON                */
};

/* client.c */
void client_begin(struct client *c, const char *domain);
void client_end(struct client *c);
/* Sets the error, and returns false. */
bool client_fail(struct client *c, const char *error);
/* A problem document (RFC 8555 6.7) as a line of printable ASCII. */
const char *client_describe(struct client *c, const struct mk_json *problem);
/* Whether the last answer is a problem of that type, such as "badNonce". */
bool client_is_problem(const struct client *c, const char *type);
/* A signed request. payload is JSON, or "" to read a resource. */
bool client_post(struct client *c, const char *url, const char *payload);
/* Reads the directory, and registers or updates the account if necessary. */
bool client_log_in(struct client *c);
/* The CA's renewal window for a certificate (RFC 9773 4). False if it gives none. */
struct window { int64_t start, end, retry_after_ms; };
bool client_renewal_window(struct client *c, const char *id, struct window *out);

/* order.c */
struct order {
	const char *names;
	const char *replaces;          /* the id of a certificate, or NULL      */
	struct mk_certificate issued;  /* out                                   */
	const char *refused;           /* out: the names that caused a failure, as far as the CA tells */
};
bool order_run(struct client *c, struct order *o);

#endif
