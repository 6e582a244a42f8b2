/*
 * redis-client/client.c - a blocking connection to Redis, with or without TLS
 *
 * The socket has time limits for reading and writing. With TLS, hiredis never touches it after connecting:
 * commands go through GnuTLS, and what that decrypts is fed to hiredis' parser.
 */
#include "client.h"

#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include <meerkat/server.h>

/* Keeps the first error. Returns false. */
static bool fail(struct redis_client *c, const char *what, const char *why)
{
	if (c->error[0] == '\0')
		snprintf(c->error, sizeof c->error, "%s%s", what, why);
	return false;
}

static bool is_set(const char *z)
{
	return z != NULL && *z != '\0';
}

/* ---- TLS --------------------------------------------------------------------------- */

static bool tls_fail(struct redis_client *c, ssize_t code)
{
	if (code == GNUTLS_E_FATAL_ALERT_RECEIVED)
		return fail(c, "TLS: the server says: ", gnutls_alert_get_name(gnutls_alert_get(c->tls)));
	if (code == GNUTLS_E_AGAIN)
		return fail(c, "TLS: ", "timeout");
	return fail(c, "TLS: ", code == 0 ? "the server closed the connection" : gnutls_strerror((int)code));
}

static mk_usec deadline_of(const struct redis_client *c)
{
	return mk_now_usec() + c->timeout_ms * 1000;
}

/* GNUTLS_E_AGAIN stands for the socket's time limit, but also for a session ticket that was read. */
static bool may_repeat(ssize_t code, mk_usec deadline)
{
	return (code == GNUTLS_E_AGAIN || code == GNUTLS_E_INTERRUPTED) && mk_now_usec() < deadline - 20000;
}

static bool credentials_load(struct redis_client *c, const struct redis_tls *tls)
{
	int r = gnutls_certificate_allocate_credentials(&c->credentials);

	if (r < 0)
		return tls_fail(c, r);
	if (tls->mode != MK_TLS_REQUIRE) {
		const char *roots = is_set(tls->root_certificate) ? tls->root_certificate : mk_ca_bundle();

		if (roots == NULL)
			return fail(c, "TLS: ", "the certificates that this system trusts were not found");
		if (gnutls_certificate_set_x509_trust_file(c->credentials, roots, GNUTLS_X509_FMT_PEM) <= 0)
			return fail(c, "TLS: no certificate can be read from ", roots);
	}
	if (!is_set(tls->certificate))
		return true;
	r = gnutls_certificate_set_x509_key_file(c->credentials, tls->certificate,
		is_set(tls->private_key) ? tls->private_key : tls->certificate, GNUTLS_X509_FMT_PEM);
	return r >= 0 || fail(c, "TLS: certificate and private_key can't be used: ", gnutls_strerror(r));
}

static int session_make(struct redis_client *c, const char *host)
{
	struct in6_addr address;
	int r = gnutls_init(&c->tls, GNUTLS_CLIENT | GNUTLS_NO_SIGNAL | GNUTLS_FORCE_CLIENT_CERT);

	if (r == 0)
		r = gnutls_set_default_priority(c->tls);
	if (r == 0)
		r = gnutls_credentials_set(c->tls, GNUTLS_CRD_CERTIFICATE, c->credentials);
	/* RFC 6066 3: the server name is no address. */
	if (r == 0 && inet_pton(AF_INET, host, &address) != 1 && inet_pton(AF_INET6, host, &address) != 1)
		r = gnutls_server_name_set(c->tls, GNUTLS_NAME_DNS, host, strlen(host));
	return r;
}

static bool certificate_check(struct redis_client *c, const char *host)
{
	gnutls_datum_t text = { 0 };
	unsigned status = 0;
	int r = gnutls_certificate_verify_peers3(c->tls, host, &status);

	if (r == 0 && status == 0)
		return true;
	if (r == 0)
		r = gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &text, 0);
	fail(c, "TLS: ", r == 0 ? (const char *)text.data : gnutls_strerror(r));
	gnutls_free(text.data);
	return false;
}

static int tls_start(struct redis_client *c, const char *host, const struct redis_tls *tls)
{
	if (!credentials_load(c, tls))
		return -MK_EIO;
	mk_usec deadline = deadline_of(c);
	int r = session_make(c, host);

	if (r == 0) {
		gnutls_transport_set_int(c->tls, c->h->fd);
		gnutls_handshake_set_timeout(c->tls, (unsigned)c->timeout_ms);
		do
			r = gnutls_handshake(c->tls);
		while (may_repeat(r, deadline));
	}
	if (r < 0) {
		tls_fail(c, r);
		return -MK_EAGAIN;
	}
	return tls->mode == MK_TLS_REQUIRE || certificate_check(c, host) ? 0 : -MK_EIO;
}

static bool tls_write(struct redis_client *c, const char *p, size_t n)
{
	while (n != 0) {
		mk_usec deadline = deadline_of(c);
		ssize_t r;

		do
			r = gnutls_record_send(c->tls, p, n);
		while (may_repeat(r, deadline));
		if (r <= 0)
			return tls_fail(c, r);
		p += r;
		n -= (size_t)r;
	}
	return true;
}

static bool tls_read(struct redis_client *c)
{
	mk_usec deadline = deadline_of(c);
	char buffer[16384];
	ssize_t r;

	do
		r = gnutls_record_recv(c->tls, buffer, sizeof buffer);
	while (may_repeat(r, deadline));
	if (r <= 0)
		return tls_fail(c, r);
	return redisReaderFeed(c->h->reader, buffer, (size_t)r) == REDIS_OK ||
		fail(c, "", c->h->reader->errstr);
}

/* ---- the connection ---------------------------------------------------------------- */

int redis_open(struct redis_client *c, const char *host, int port, int64_t timeout_ms,
	const struct redis_tls *tls)
{
	const struct timeval limit = { timeout_ms / 1000, timeout_ms % 1000 * 1000 };
	bool is_socket = *host == '/';

	*c = (struct redis_client){ .timeout_ms = timeout_ms };
	c->h = is_socket ? redisConnectUnixWithTimeout(host, limit)
		: redisConnectWithTimeout(host, port, limit);
	if (c->h == NULL || c->h->err != 0 || redisSetTimeout(c->h, limit) != REDIS_OK) {
		fail(c, "", c->h != NULL ? c->h->errstr : "out of memory");
		return -MK_EAGAIN;
	}
	return mk_tls_for(tls->mode, host) == MK_TLS_DISABLE ? 0 : tls_start(c, host, tls);
}

void redis_close(struct redis_client *c)
{
	if (c->tls != NULL)
		gnutls_deinit(c->tls);
	if (c->credentials != NULL)
		gnutls_certificate_free_credentials(c->credentials);
	if (c->h != NULL)
		redisFree(c->h);
	*c = (struct redis_client){ 0 };
}

bool redis_send(struct redis_client *c, int n, const char **word, const size_t *length)
{
	if (c->error[0] != '\0')
		return false;
	if (c->tls != NULL) {
		char *text = NULL;
		long long size = redisFormatCommandArgv(&text, n, word, length);
		bool is_sent = size >= 0 ? tls_write(c, text, (size_t)size) : fail(c, "", "out of memory");

		redisFreeCommand(text);
		return is_sent;
	}
	int r = redisAppendCommandArgv(c->h, n, word, length);

	for (int done = 0; r == REDIS_OK && !done; )
		r = redisBufferWrite(c->h, &done);
	return r == REDIS_OK || fail(c, "", c->h->errstr);
}

redisReply *redis_receive(struct redis_client *c)
{
	void *reply = NULL;

	while (reply == NULL && c->error[0] == '\0') {
		int r = c->tls != NULL ? redisGetReplyFromReader(c->h, &reply) : redisGetReply(c->h, &reply);

		if (r != REDIS_OK)
			fail(c, "", c->h->errstr);
		else if (reply == NULL && c->tls != NULL)
			tls_read(c);
	}
	return reply;
}

redisReply *redis_call(struct redis_client *c, int n, const char **word)
{
	return redis_send(c, n, word, NULL) ? redis_receive(c) : NULL;
}

bool redis_is_stale(const struct redis_client *c)
{
	struct pollfd p = { .fd = c->h->fd, .events = POLLIN };

	return poll(&p, 1, 0) != 0;
}

/* ---- eviction ---------------------------------------------------------------------- */

/* Hosted services allow INFO but seldom CONFIG; an ACL may allow either. */
bool redis_eviction_policy(struct redis_client *c, char *out, size_t size)
{
	static const char key[] = "maxmemory_policy:";
	redisReply *r = redis_call(c, 2, (const char *[]){ "INFO", "memory" });
	const char *policy = r != NULL && r->type == REDIS_REPLY_STRING ? strstr(r->str, key) : NULL;

	if (policy != NULL) {
		policy += sizeof key - 1;
	} else {
		freeReplyObject(r);
		r = redis_call(c, 3, (const char *[]){ "CONFIG", "GET", "maxmemory-policy" });
		policy = r != NULL && r->elements == 2 ? r->element[1]->str : NULL;
	}
	if (policy != NULL)
		snprintf(out, size, "%.*s", (int)strcspn(policy, "\r\n"), policy);
	freeReplyObject(r);
	return policy != NULL;
}

/* The volatile- policies only take keys with an expiry, and ours have none. */
bool redis_policy_evicts(const char *policy) { return strncmp(policy, "allkeys-", 8) == 0; }

void redis_check_eviction(struct redis_client *c, struct mk_inst *i, const char *host)
{
	char policy[40];

	if (!redis_eviction_policy(c, policy, sizeof policy)) {
		if (c->error[0] == '\0')
			mk_log(i, MK_NOTICE, "Redis does not tell whether it evicts keys",
				"host=%s needs=maxmemory-policy=noeviction", host);
	} else if (redis_policy_evicts(policy)) {
		mk_log(i, MK_WARN, "Redis evicts keys when its memory is full, which loses data",
			"host=%s policy=%s needs=maxmemory-policy=noeviction", host, policy);
	}
}
