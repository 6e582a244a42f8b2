/*
 * remote/socket.h - a TCP connection to a database host, with or without TLS
 *
 * Sending and receiving never block, so a caller can do both at once; remote_socket_wait does. One thread at
 * a time may use a socket.
 */
#ifndef REMOTE_SOCKET_H
#define REMOTE_SOCKET_H

#include <gnutls/gnutls.h>
#include <sys/types.h>

#include "conf.h"

/* Zeroed: closed. */
struct remote_socket {
	bool is_open;
	int fd;
	gnutls_session_t tls;          /* NULL: plain text                      */
	gnutls_certificate_credentials_t credentials;
	char error[240];               /* of the last failure; outlives remote_socket_close */
};

/* Connects, and starts TLS as c says. 0; -MK_EAGAIN if a later attempt may succeed; -MK_EIO for a
 * certificate that is refused or can't be read. After a failure s is closed. */
int remote_socket_open(struct remote_socket *s, const struct remote_address *to, const struct remote_conf *c,
	int64_t timeout_ms);
/* For protocols that start TLS later: open s with tls disabled, then call this. Results as above. */
int remote_socket_start_tls(struct remote_socket *s, const struct remote_address *to,
	const struct remote_conf *c, int64_t timeout_ms);
void remote_socket_close(struct remote_socket *s);

/* How many bytes were transferred; 0: wait, and offer the same bytes again; -1: the connection is lost. */
ssize_t remote_socket_send(struct remote_socket *s, const void *p, size_t n);
ssize_t remote_socket_receive(struct remote_socket *s, void *p, size_t n);
/* Waits until there is input or, with for_output, room to send. False at the deadline (monotonic). */
bool remote_socket_wait(struct remote_socket *s, bool for_output, mk_usec deadline);

#endif
