/*
 * check/handshake.c - tries whether a service has TLS with a certificate that can be verified
 *
 * Needs no running server, unlike the probes of probe.c.
 */
#include "check/connection.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <meerkat/server.h>
#include <netdb.h>
#include <poll.h>
#include <unistd.h>
#include "check/address.h"
#include "base/ban.h"

#define CONNECT_MS 2000
/* A service without TLS may wait silently for the end of what it takes for a command. */
#define HANDSHAKE_MS 4000
#define NO_ANSWER "no answer in time"

static mk_usec after_ms(int64_t ms)
{
	return mk_now_usec() + ms * 1000;
}

static bool wait_for(int fd, short events, mk_usec deadline)
{
	struct pollfd p = { .fd = fd, .events = events };

	for (mk_usec left; (left = deadline - mk_now_usec()) > 0;)
		if (poll(&p, 1, (int)(left / 1000) + 1) > 0)
			return true;
	return false;
}

/* A socket, or -errno. */
static int connect_to(const struct addrinfo *to)
{
	int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), error = ETIMEDOUT;

	if (fd < 0)
		return -errno;
	if (connect(fd, to->ai_addr, to->ai_addrlen) < 0 && errno != EINPROGRESS)
		error = errno;
	else if (wait_for(fd, POLLOUT, after_ms(CONNECT_MS)))
		getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){ sizeof error });
	if (error == 0)
		return fd;
	close(fd);
	return -error;
}

/* NULL, or why there is no socket. */
static const char *dial(struct mk_arena *a, const struct mk_connection *c, int *fd_out)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV };
	struct addrinfo *found = NULL;
	int r = getaddrinfo(mk_connection_address(c), mk_arena_printf(a, "%u", c->port), &hints, &found);

	*fd_out = -EHOSTUNREACH;
	if (r != 0)
		return gai_strerror(r);
	for (const struct addrinfo *to = found; to != NULL && *fd_out < 0; to = to->ai_next)
		*fd_out = connect_to(to);
	freeaddrinfo(found);
	return *fd_out < 0 ? strerror(-*fd_out) : NULL;
}

/* The part of the protocol that precedes the handshake. NULL, or what went wrong. */
static const char *begin_in_clear(int fd, const struct mk_connection *c, mk_usec deadline)
{
	if (c->request.n != 0 && send(fd, c->request.p, c->request.n, MSG_NOSIGNAL) < 0)
		return strerror(errno);
	for (char byte = '\0'; c->answer_ends != NULL && (byte == '\0' || !strchr(c->answer_ends, byte));) {
		if (!wait_for(fd, POLLIN, deadline))
			return NO_ANSWER;
		if (recv(fd, &byte, 1, 0) <= 0)
			return "it has closed the connection";
	}
	return NULL;
}

static int load_credentials(gnutls_certificate_credentials_t credentials, const struct mk_connection *c)
{
	const char *trusted = c->trusted != NULL ? c->trusted : mk_ca_bundle();

	/* If nothing can be read, no certificate is trusted. */
	if (trusted != NULL)
		gnutls_certificate_set_x509_trust_file(credentials, trusted, GNUTLS_X509_FMT_PEM);
	if (c->certificate == NULL)
		return 0;
	return gnutls_certificate_set_x509_key_file(credentials, c->certificate,
		c->private_key != NULL ? c->private_key : c->certificate, GNUTLS_X509_FMT_PEM);
}

/* 0, or an error of GnuTLS. */
static int shake_hands(gnutls_session_t s, int fd, const char *host, mk_usec deadline)
{
	int r = gnutls_set_default_priority(s);

	if (r == 0 && !mk_address_is_literal(host)) /* RFC 6066 3 */
		r = gnutls_server_name_set(s, GNUTLS_NAME_DNS, host, strlen(host));
	if (r < 0)
		return r;
	gnutls_session_set_verify_cert(s, host, 0);
	gnutls_transport_set_int(s, fd);
	while ((r = gnutls_handshake(s)) < 0 && !gnutls_error_is_fatal(r))
		if (!wait_for(fd, gnutls_record_get_direction(s) ? POLLOUT : POLLIN, deadline))
			return GNUTLS_E_TIMEDOUT;
	return r;
}

/* NULL, or what went wrong. */
static const char *try_tls(struct mk_arena *a, int fd, const struct mk_connection *c, bool *has_tls_out)
{
	const mk_usec deadline = after_ms(HANDSHAKE_MS);
	const char *why = begin_in_clear(fd, c, deadline);
	gnutls_certificate_credentials_t credentials = NULL;
	gnutls_session_t s = NULL;
	gnutls_datum_t text = { 0 };

	if (why != NULL)
		return why;
	int r = gnutls_certificate_allocate_credentials(&credentials);

	if (r >= 0)
		r = load_credentials(credentials, c);
	if (r >= 0)
		r = gnutls_init(&s,
			GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_FORCE_CLIENT_CERT);
	if (r >= 0)
		r = gnutls_credentials_set(s, GNUTLS_CRD_CERTIFICATE, credentials);
	if (r >= 0)
		r = shake_hands(s, fd, c->host, deadline);
	*has_tls_out = r == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR;
	if (*has_tls_out)
		gnutls_certificate_verification_status_print(gnutls_session_get_verify_cert_status(s),
			GNUTLS_CRT_X509, &text, 0);
	if (r < 0) {
		const char *told = text.data != NULL ? (const char *)text.data : gnutls_strerror(r);
		size_t n = strlen(told);

		while (n > 0 && (told[n - 1] == ' ' || told[n - 1] == '.'))
			n--;
		why = r == GNUTLS_E_TIMEDOUT ? NO_ANSWER : mk_arena_strndup(a, told, n);
	}
	gnutls_free(text.data);
	if (s != NULL)
		gnutls_deinit(s);
	if (credentials != NULL)
		gnutls_certificate_free_credentials(credentials);
	return why;
}

struct mk_tls_trial mk_connection_try(struct mk_arena *a, const struct mk_connection *c)
{
	const char *place = mk_arena_printf(a, "%s port %u", c->host, c->port);
	bool has_tls = false;
	int fd;
	const char *why = dial(a, c, &fd);
	struct mk_tls_trial t = { .is_reached = why == NULL };

	if (!t.is_reached) {
		t.fault = mk_arena_printf(a, "%s needs TLS as another machine, which could not be tried: %s",
			place, why);
		t.advice = mk_arena_printf(a, "if it has no TLS, add %s", c->to_disable);
		return t;
	}
	why = try_tls(a, fd, c, &has_tls);
	close(fd);
	if (why == NULL)
		return t;
	t.fault = mk_arena_printf(a, "%s needs TLS as another machine, but %s: %s", place,
		has_tls ? "its certificate is refused" : "the handshake fails", why);
	if (has_tls)
		t.advice = mk_arena_printf(a,
			"use a name that the certificate has, and for a CA of your own add %s; "
			"to do without TLS, add %s",
			c->to_trust, c->to_disable);
	else
		t.advice = mk_arena_printf(a, "give it TLS, or add %s if nobody else can read that network",
			c->to_disable);
	return t;
}
