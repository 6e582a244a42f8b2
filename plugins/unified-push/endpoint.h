/*
 * unified-push/endpoint.h - the endpoints that clients have registered, in storage. Jobs only.
 *
 * An endpoint's URL ends in a token: its id and its account's name, encrypted with a key of the server. So
 * the app's server learns neither, and the rows can be the account's.
 */
#ifndef UNIFIED_PUSH_ENDPOINT_H
#define UNIFIED_PUSH_ENDPOINT_H

#include <meerkat/credential.h>
#include <meerkat/plugin.h>

/* The texts are in the job's arena, or the caller's. */
struct endpoint {
	int64_t id;
	struct mk_str application, instance;   /* opaque names from the client  */
	struct mk_str client;          /* the resource that registered it last  */
	struct mk_str token;
	int64_t expires_ms;
	bool has_ended;                /* by a password reset, or with its account */
	int64_t credential;            /* of the session that registered it last */
};
struct endpoints { struct endpoint *v; uint32_t n; };

extern const struct mk_table endpoint_table;
extern const struct mk_credential_grants endpoint_grants;

/* These return 0 or -MK_EIO. user may be a full address. Expired and ended endpoints are included. */
int endpoints_read(struct mk_store *st, const struct mk_jid *user, struct endpoints *out);
/* If e->id is 0, the endpoint is new, and gets its id and token. */
int endpoint_write(struct mk_store *st, const struct mk_jid *user, struct endpoint *e);
int endpoint_delete(struct mk_store *st, const struct mk_jid *user, int64_t id);
/* 0, and *user_out has a reference; -MK_ENOENT: the token is wrong, revoked or expired; -MK_EIO. */
int endpoint_find(struct mk_store *st, struct mk_str domain, struct mk_str token, struct mk_jid **user_out,
	struct endpoint *out);

#endif
