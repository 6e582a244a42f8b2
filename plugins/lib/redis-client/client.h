/*
 * redis-client/client.h - a blocking connection to Redis, with or without TLS
 */
#ifndef REDIS_CLIENT_H
#define REDIS_CLIENT_H

#include <gnutls/gnutls.h>
#include <hiredis/hiredis.h>
#include <meerkat/connection.h>
#include <meerkat/plugin.h>

struct redis_tls {
	int mode;                      /* enum mk_tls_policy                    */
	const char *root_certificate;  /* NULL: the system's                    */
	const char *certificate, *private_key;
};

/* Zeroed: not connected. */
struct redis_client {
	redisContext *h;               /* NULL: not connected                   */
	gnutls_session_t tls;          /* NULL: plain text                      */
	gnutls_certificate_credentials_t credentials;
	int64_t timeout_ms;
	char error[200];               /* not empty: why the connection can only be closed */
};

/*
 * host: a name, an address, or the path of a socket, which never has TLS. Returns 0, -MK_EAGAIN if a later
 * attempt may succeed, or -MK_EIO for a certificate that is refused or can't be read. Close c in any case.
 */
int redis_open(struct redis_client *c, const char *host, int port, int64_t timeout_ms,
	const struct redis_tls *tls);
void redis_close(struct redis_client *c);

/* Writes a command; length NULL: the words end with NUL. False: Redis does not have all of it. */
bool redis_send(struct redis_client *c, int n, const char **word, const size_t *length);
/* The next reply, for freeReplyObject. NULL: see c->error. */
redisReply *redis_receive(struct redis_client *c);
/* Both, for words that end with NUL. */
redisReply *redis_call(struct redis_client *c, int n, const char **word);
/* Whether the server has closed the connection. Only while no reply is expected, or after a failure. */
bool redis_is_stale(const struct redis_client *c);

/* The server's maxmemory-policy. False: it does not tell. */
bool redis_eviction_policy(struct redis_client *c, char *out, size_t size);
bool redis_policy_evicts(const char *policy);
/* Logs a warning if the server may evict keys that have no expiry, or a notice if it does not tell. */
void redis_check_eviction(struct redis_client *c, struct mk_inst *i, const char *host);

#endif
