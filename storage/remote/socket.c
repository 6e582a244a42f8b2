/*
 * remote/socket.c - a TCP connection to a database host, with or without TLS
 */
#include "socket.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include <meerkat/server.h>

static bool fail(struct remote_socket *s, const char *what, const char *why)
{
	snprintf(s->error, sizeof s->error, "%s%s", what, why);
	return false;
}

static bool poll_until(struct remote_socket *s, short events, mk_usec deadline)
{
	struct pollfd p = { .fd = s->fd, .events = events };

	for (mk_usec left; (left = deadline - mk_now_usec()) > 0; )
		if (poll(&p, 1, (int)(left / 1000) + 1) > 0)
			return true;
	return fail(s, "", "timeout");
}

static bool connect_to(struct remote_socket *s, const struct addrinfo *to, mk_usec deadline)
{
	int error = 0, yes = 1;
	socklen_t size = sizeof error;

	s->fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	s->is_open = s->fd >= 0;
	if (!s->is_open || (connect(s->fd, to->ai_addr, to->ai_addrlen) < 0 && errno != EINPROGRESS))
		return fail(s, "", strerror(errno));
	if (!poll_until(s, POLLOUT, deadline))
		return false;
	getsockopt(s->fd, SOL_SOCKET, SO_ERROR, &error, &size);
	setsockopt(s->fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
	return error == 0 || fail(s, "", strerror(error));
}

static bool dial(struct remote_socket *s, const struct remote_address *to, mk_usec deadline)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV };
	struct addrinfo *found = NULL;
	char port[8];

	snprintf(port, sizeof port, "%u", to->port);
	int e = getaddrinfo(to->name, port, &hints, &found);

	if (e != 0)
		return fail(s, "", gai_strerror(e));
	for (const struct addrinfo *a = found; a != NULL && !connect_to(s, a, deadline); a = a->ai_next)
		remote_socket_close(s);
	freeaddrinfo(found);
	return s->is_open;
}

static bool tls_fail(struct remote_socket *s, ssize_t code)
{
	return code == GNUTLS_E_FATAL_ALERT_RECEIVED
		? fail(s, "TLS alert: ", gnutls_alert_get_name(gnutls_alert_get(s->tls)))
		: fail(s, "TLS: ", gnutls_strerror((int)code));
}

static bool load_credentials(struct remote_socket *s, const struct remote_conf *c)
{
	const char *roots = c->root_certificate != NULL ? c->root_certificate : mk_ca_bundle();
	int e = gnutls_certificate_allocate_credentials(&s->credentials);

	if (e == 0 && c->tls != MK_TLS_REQUIRE && (roots == NULL ||
	    gnutls_certificate_set_x509_trust_file(s->credentials, roots, GNUTLS_X509_FMT_PEM) <= 0))
		return fail(s, "TLS: found no CA certificate in ", roots != NULL ? roots : "the system");
	if (e == 0 && c->certificate != NULL)
		e = gnutls_certificate_set_x509_key_file(s->credentials, c->certificate,
			c->private_key != NULL ? c->private_key : c->certificate, GNUTLS_X509_FMT_PEM);
	return e >= 0 || fail(s, "TLS: can't load certificate and private_key: ", gnutls_strerror(e));
}

static int tls_start(struct remote_socket *s, const char *name, const struct remote_conf *c, mk_usec deadline)
{
	struct in6_addr address;
	bool is_address = inet_pton(AF_INET, name, &address) == 1 || inet_pton(AF_INET6, name, &address) == 1;

	if (!load_credentials(s, c))
		return -MK_EIO;
	int e = gnutls_init(&s->tls,
		GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_FORCE_CLIENT_CERT);

	if (e == 0 && (e = gnutls_set_default_priority(s->tls)) == 0)
		e = gnutls_credentials_set(s->tls, GNUTLS_CRD_CERTIFICATE, s->credentials);
	if (e == 0 && !is_address)             /* RFC 6066 3                    */
		e = gnutls_server_name_set(s->tls, GNUTLS_NAME_DNS, name, strlen(name));
	if (e == 0) {
		if (c->tls != MK_TLS_REQUIRE)
			gnutls_session_set_verify_cert(s->tls, name, 0);
		gnutls_transport_set_int(s->tls, s->fd);
		while ((e = gnutls_handshake(s->tls)) < 0 && !gnutls_error_is_fatal(e))
			if (!poll_until(s, gnutls_record_get_direction(s->tls) ? POLLOUT : POLLIN, deadline))
				return -MK_EAGAIN;
	}
	if (e == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR) {
		gnutls_datum_t text = { 0 };

		gnutls_certificate_verification_status_print(gnutls_session_get_verify_cert_status(s->tls),
			GNUTLS_CRT_X509, &text, 0);
		fail(s, "TLS: ", text.data != NULL ? (const char *)text.data : gnutls_strerror(e));
		gnutls_free(text.data);
		return -MK_EIO;
	}
	return e == 0 || tls_fail(s, e) ? 0 : -MK_EAGAIN;
}

int remote_socket_start_tls(struct remote_socket *s, const struct remote_address *to,
	const struct remote_conf *c, int64_t timeout_ms)
{
	int e = tls_start(s, to->name, c, mk_now_usec() + timeout_ms * 1000);

	if (e < 0)
		remote_socket_close(s);
	return e;
}

int remote_socket_open(struct remote_socket *s, const struct remote_address *to, const struct remote_conf *c,
	int64_t timeout_ms)
{
	if (!dial(s, to, mk_now_usec() + timeout_ms * 1000))
		return -MK_EAGAIN;
	return mk_tls_for(c->tls, to->name) != MK_TLS_DISABLE ? remote_socket_start_tls(s, to, c, c->timeout)
		: 0;
}

void remote_socket_close(struct remote_socket *s)
{
	if (s->tls != NULL)
		gnutls_deinit(s->tls);
	if (s->credentials != NULL)
		gnutls_certificate_free_credentials(s->credentials);
	if (s->is_open)
		close(s->fd);
	s->tls = NULL;
	s->credentials = NULL;
	s->is_open = false;
}

/* n: what the library or the system returned. */
static ssize_t transferred(struct remote_socket *s, ssize_t n)
{
	if (n > 0)
		return n;
	if (n == 0)
		fail(s, "", "the server closed the connection");
	else if (s->tls != NULL ? !gnutls_error_is_fatal((int)n) : errno == EAGAIN || errno == EINTR)
		return 0;
	else if (s->tls != NULL)
		tls_fail(s, n);
	else
		fail(s, "", strerror(errno));
	return -1;
}

ssize_t remote_socket_send(struct remote_socket *s, const void *p, size_t n)
{
	return transferred(s,
		s->tls != NULL ? gnutls_record_send(s->tls, p, n) : send(s->fd, p, n, MSG_NOSIGNAL));
}

ssize_t remote_socket_receive(struct remote_socket *s, void *p, size_t n)
{
	return transferred(s, s->tls != NULL ? gnutls_record_recv(s->tls, p, n) : recv(s->fd, p, n, 0));
}

bool remote_socket_wait(struct remote_socket *s, bool for_output, mk_usec deadline)
{
	return (s->tls != NULL && gnutls_record_check_pending(s->tls) != 0) ||
		poll_until(s, for_output ? POLLIN | POLLOUT : POLLIN, deadline);
}
