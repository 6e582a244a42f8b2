/*
 * node/handshake.c - the TLS handshake of a connection, and the exchange of proofs (auth.h)
 */
#include <linux/tcp.h>
#include <netdb.h>
#include <stdio.h>
#include <meerkat/log.h>
#include "base/metric.h"
#include "cluster/node/pipe.h"
#include "base/ban.h"

#define AUTH_BYTES_MAX 4096            /* bytes received before authentication */
#define LOG_INTERVAL    (60000 * MS)
#define REJECTION_LASTS (10000 * MS)   /* longer than the pause between two dials */

static const char *const reasons[REFUSALS] = { "certificate-or-secret", "too-late", "too-much",
	"too-many", "closed" };

static const char *summary_of(const struct mk_pipe *p, enum refusal why)
{
	if (why == CLOSED_EARLY)
		return "a cluster connection was closed before authentication";
	return p->is_dialled ? "another node is not of this cluster, or has rejected this node"
		: "a connection to the cluster's port was refused";
}

void mk_pipe_refuse(struct mk_pipe *p, enum refusal why, const char *text)
{
	mk_usec now = mk_now_usec(), *logged = &p->sockets->logged[p->is_dialled][why];
	char labels[64], host[64] = "?", port[8] = "?";

	snprintf(labels, sizeof(labels), "reason=\"%s\"", reasons[why]);
	mk_metric_bump(mk_metric_id("meerkat_cluster_refused_total",
		"Connections between nodes on which one side failed to authenticate.",
		MK_COUNTER, labels), 1);
	getnameinfo((struct sockaddr *)&p->other, size_of(&p->other), host, sizeof(host), port, sizeof(port),
		NI_NUMERICHOST | NI_NUMERICSERV);
	if (p->is_dialled && why == BAD_CREDENTIALS) {
		snprintf(p->sockets->rejection, sizeof(p->sockets->rejection),
			"authentication with the node at %s fails: %.140s", host, text);
		p->sockets->rejection_expires = mk_sockets_now(p->sockets) + REJECTION_LASTS;
	}
	if (*logged != 0 && now - *logged < LOG_INTERVAL)
		return;
	*logged = now;
	mk_log(NULL, MK_WARN, summary_of(p, why), "address=%s port=%s reason=%s text=%s", host, port,
		reasons[why], text);
}

const char *mk_sockets_rejection(const struct mk_sockets *s)
{
	return mk_sockets_now(s) < s->rejection_expires ? s->rejection : "";
}

/* error is a result of GnuTLS, or 0 for the end of the stream. text describes any other failure. */
static void refuse_after_error(struct mk_pipe *p, int error, const char *text)
{
	if (error == 0 || error == GNUTLS_E_PULL_ERROR || error == GNUTLS_E_PUSH_ERROR ||
	    error == GNUTLS_E_PREMATURE_TERMINATION)
		mk_pipe_refuse(p, CLOSED_EARLY,
			"the other side has stopped or timed out, or its log says why it rejects this node");
	else
		mk_pipe_refuse(p, BAD_CREDENTIALS, text);
}

const char *mk_handshake_describe_failure(gnutls_session_t tls, int error)
{
	unsigned status = error == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR ?
		gnutls_session_get_verify_cert_status(tls) : 0;

	if (status & GNUTLS_CERT_EXPIRED)
		return "its certificate has expired";
	if (status & GNUTLS_CERT_NOT_ACTIVATED)
		return "its certificate is not valid yet";
	if (status != 0)
		return "its certificate is not from this cluster's CA";
	return gnutls_strerror(error);
}

/* Counts what the kernel has received, whether or not it was read. */
static bool has_sent_too_much(const struct mk_pipe *p)
{
	struct tcp_info info = { 0 };
	socklen_t n = sizeof(info);

	return !p->is_dialled && getsockopt(p->fd, IPPROTO_TCP, TCP_INFO, &info, &n) == 0 &&
		info.tcpi_bytes_received > AUTH_BYTES_MAX;
}

/* Returns 1 when done, 0 to wait, or -MK_E... */
static int tls_handshake(struct mk_pipe *p)
{
	int r;

	do
		r = gnutls_handshake(p->tls);
	while (r < 0 && r != GNUTLS_E_AGAIN && !gnutls_error_is_fatal(r));
	if (r == 0)
		return 1;
	if (r != GNUTLS_E_AGAIN) {
		refuse_after_error(p, r, mk_handshake_describe_failure(p->tls, r));
		return -MK_ECLOSED;
	}
	if (gnutls_record_get_direction(p->tls) == 1)
		wait_for_room(p);
	return 0;
}

static int exchange_proofs(struct mk_pipe *p)
{
	ssize_t r;
	int kind;

	if (!p->has_sent_proof) {
		/* The proof always fits into the empty send buffer. */
		mk_peer_auth_prove(p->sockets->auth, p->tls, p->route == REQUESTING ? MK_PEER_RELAY :
			p->is_dialled ? p->side->kind : MK_PEER_MESH, p->is_dialled, p->proof_out);
		r = gnutls_record_send(p->tls, p->proof_out, MK_PEER_PROOF);
		if (r != MK_PEER_PROOF)
			return -MK_ECLOSED;
		p->has_sent_proof = true;
	}
	while (p->proof_in_n < MK_PEER_PROOF) {
		r = gnutls_record_recv(p->tls, p->proof_in + p->proof_in_n, MK_PEER_PROOF - p->proof_in_n);
		if (is_later((int)r))
			return 0;
		if (r <= 0) {
			/* In TLS 1.3 the dialling side learns only now that its certificate was rejected. */
			refuse_after_error(p, (int)r, r != GNUTLS_E_FATAL_ALERT_RECEIVED
				? gnutls_strerror((int)r) : gnutls_alert_get_name(gnutls_alert_get(p->tls)));
			return -MK_ECLOSED;
		}
		p->proof_in_n += (size_t)r;
	}
	kind = mk_peer_auth_check(p->sockets->auth, p->tls, !p->is_dialled, p->proof_in);
	if (kind < 0) {
		mk_pipe_refuse(p, BAD_CREDENTIALS, "it has another secret");
		return -MK_ECLOSED;
	}
	if (p->route == REQUESTING && gnutls_record_send(p->tls, p->address, strlen(p->address)) < 0)
		return -MK_ECLOSED;
	if (p->route == REQUESTING || (!p->is_dialled && kind == MK_PEER_RELAY))
		p->stage = RELAY_REQUEST;
	else if (!p->is_dialled && kind == MK_PEER_TUNNEL)
		p->is_tunnel = true;
	else if (!p->is_dialled)
		p->side = &p->sockets->side[kind];
	return 1;
}

static int on_secret(gnutls_session_t tls, const char *label, const gnutls_datum_t *secret)
{
	struct mk_pipe *p = gnutls_session_get_ptr(tls);

	mk_record_secret(&p->secrets, label, secret);
	return 0;
}

int mk_pipe_handshake(struct mk_pipe *p)
{
	int r = 1;

	if (p->stage == CONNECT)
		p->stage = HANDSHAKE;
	if (p->stage == RELAY_REQUEST &&
		(r = p->is_dialled ? mk_relay_read_answer(p) : mk_relay_read_request(p)) <= 0)
		return r;
	if (has_sent_too_much(p)) {
		mk_pipe_refuse(p, TOO_MUCH, "it sent too much before it authenticated");
		return -MK_ECLOSED;
	}
	if (p->tls == NULL) {
		p->tls = mk_peer_auth_session(p->sockets->auth, p->fd, p->is_dialled);
		if (p->tls == NULL)
			return -MK_ECLOSED;
		event_add(p->readable, NULL);
	}
	if (p->stage == HANDSHAKE) {
		gnutls_session_set_ptr(p->tls, p);
		gnutls_session_set_keylog_function(p->tls, on_secret);
		r = tls_handshake(p);
		/* The session may outlive p. */
		gnutls_session_set_keylog_function(p->tls, NULL);
		if (r > 0)
			p->stage = AUTHENTICATE;
	}
	if (r > 0)
		r = exchange_proofs(p);
	/* The next record makes the socket readable. */
	return p->stage == RELAY_REQUEST ? 0 : r;
}
