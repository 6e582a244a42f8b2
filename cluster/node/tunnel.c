/*
 * node/tunnel.c - see tunnel.h
 */
#include "cluster/node/tunnel.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <unistd.h>
#include "cluster/node/pipe.h"
#include "base/ban.h"

#define DIAL_TIME    (2000 * MS)
#define PING_TIME    (1000 * MS)
#define SILENCE_TIME (4000 * MS)

/* ---- opening -------------------------------------------------------------------- */

static bool wait_for(int fd, short events, mk_usec until)
{
	for (mk_usec left; (left = until - mk_now_usec()) > 0; )
		if (poll(&(struct pollfd){ .fd = fd, .events = events }, 1, (int)(left / MS) + 1) > 0)
			return true;
	return false;
}

/* True if the call of GnuTLS that returned r is to be repeated. */
static bool may_repeat(const struct mk_tunnel *t, ssize_t r, mk_usec until)
{
	return is_later((int)r) &&
		wait_for(t->fd, gnutls_record_get_direction(t->tls) == 1 ? POLLOUT : POLLIN, until);
}

static bool send_record(struct mk_tunnel *t, const void *p, size_t n, mk_usec until)
{
	ssize_t r;

	do
		r = gnutls_record_send(t->tls, p, n);
	while (may_repeat(t, r, until));
	return r == (ssize_t)n;
}

static bool read_record(struct mk_tunnel *t, void *out, size_t n, mk_usec until)
{
	ssize_t r;

	do
		r = gnutls_record_recv(t->tls, out, n);
	while (may_repeat(t, r, until));
	return r == (ssize_t)n;
}

static int connect_to(const struct sockaddr_storage *to, mk_usec until)
{
	int fd = socket(to->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), error = 0, yes = 1;

	if (fd < 0)
		return -1;
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
	if ((connect(fd, (const struct sockaddr *)to, size_of(to)) == 0 || errno == EINPROGRESS) &&
	    wait_for(fd, POLLOUT, until) &&
	    getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){ sizeof(error) }) == 0 && error == 0)
		return fd;
	close(fd);
	return -1;
}

static int authenticate(struct mk_tunnel *t, const struct mk_peer_auth *auth, mk_usec until,
	const char **why_out)
{
	uint8_t proof[MK_PEER_PROOF];
	int r;

	if ((t->tls = mk_peer_auth_session(auth, t->fd, true)) == NULL)
		return -MK_ECLOSED;
	do
		r = gnutls_handshake(t->tls);
	while (may_repeat(t, r, until));
	if (r == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR) {
		*why_out = mk_handshake_describe_failure(t->tls, r);
		return -MK_EPERM;
	}
	if (r < 0)
		return -MK_ECLOSED;
	mk_peer_auth_prove(auth, t->tls, MK_PEER_TUNNEL, true, proof);
	if (!send_record(t, proof, sizeof(proof), until) || !read_record(t, proof, sizeof(proof), until))
		return -MK_ECLOSED;
	if (mk_peer_auth_check(auth, t->tls, false, proof) >= 0)
		return 0;
	*why_out = "it has another secret";
	return -MK_EPERM;
}

static mk_usec dial_deadline(const struct mk_tunnel *t)
{
	return mk_now_usec() + DIAL_TIME * t->timeout_factor;
}

int mk_tunnel_dial(struct mk_tunnel *t, const struct mk_peer_auth *auth, const char *address,
	const struct mk_greeting *g, struct mk_greeting *answer_out, const char **why_out)
{
	struct lookup l = { 0 };
	uint32_t dice;

	if (mk_lookup_parse(address, &l))
		mk_lookup_run(&l, 0);
	/* A host name may resolve to all nodes. */
	mk_random(&dice, sizeof(dice));
	mk_usec until = dial_deadline(t);
	for (uint32_t k = 0; k < (uint32_t)l.found_n && t->fd < 0; k++)
		t->fd = connect_to(&l.found[(dice + k) % (uint32_t)l.found_n], until);
	int r = t->fd >= 0 ? authenticate(t, auth, until, why_out) : -MK_ECLOSED;
	if (r < 0)
		return r;
	return send_record(t, g, sizeof(*g), until) && read_record(t, answer_out, sizeof(*answer_out), until)
		? 0 : -MK_ECLOSED;
}

bool mk_tunnel_read_greeting(struct mk_tunnel *t, struct mk_greeting *out)
{
	/* The kernel's limit would also end a tunnel whose reader is only busy. */
	setsockopt(t->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){ 0 }, sizeof(int));
	return read_record(t, out, sizeof(*out), dial_deadline(t));
}

bool mk_tunnel_answer(struct mk_tunnel *t, const struct mk_greeting *g)
{
	return send_record(t, g, sizeof(*g), dial_deadline(t));
}

/* ---- copying -------------------------------------------------------------------- */

struct copy {
	struct mk_tunnel *t;
	char out[RECORD_MAX];
	bool is_unsent;                /* GnuTLS holds a record that the socket did not take */
	struct flow in;
	mk_usec sent, heard;
};

static bool is_blocked(void) { return errno == EAGAIN || errno == EINTR; }

/* These return false when the tunnel has ended. */
static bool copy_out(struct copy *c, bool is_readable, mk_usec now)
{
	ssize_t r, n = 0;

	if (c->is_unsent) {
		r = gnutls_record_send(c->t->tls, NULL, 0);
	} else {
		if (is_readable) {
			n = recv(c->t->local, c->out + 1, sizeof(c->out) - 1, MSG_DONTWAIT);
			if (n <= 0)
				return n < 0 && is_blocked();
		} else if (now - c->sent < PING_TIME) {
			return true;
		}
		r = gnutls_record_send(c->t->tls, c->out, (size_t)n + 1);
	}
	c->sent = now;
	c->is_unsent = is_later((int)r);
	return r >= 0 || c->is_unsent;
}

static bool copy_in(struct copy *c, bool is_readable, mk_usec now)
{
	struct flow *f = &c->in;
	ssize_t r;

	if (f->at == f->n && is_readable) {
		r = gnutls_record_recv(c->t->tls, f->bytes, sizeof(f->bytes));
		if (r <= 0 && !is_later((int)r))
			return false;
		f->at = r > 0;
		f->n = r > 0 ? (size_t)r : 0;
		c->heard = now;
	}
	if (f->at == f->n)
		return now - c->heard < SILENCE_TIME * c->t->timeout_factor;
	/* While nothing is read, silence says nothing. */
	c->heard = now;
	r = send(c->t->local, f->bytes + f->at, f->n - f->at, MSG_DONTWAIT | MSG_NOSIGNAL);
	f->at += r > 0 ? (size_t)r : 0;
	return r >= 0 || is_blocked();
}

/* Without events, poll would still report a hang-up, again and again. */
static struct pollfd watch(int fd, bool reads, bool writes)
{
	return (struct pollfd){ .fd = reads || writes ? fd : -1,
		.events = (short)((reads ? POLLIN : 0) | (writes ? POLLOUT : 0)) };
}

void mk_tunnel_copy(struct mk_tunnel *t)
{
	struct copy c = { .t = t, .sent = mk_now_usec(), .heard = mk_now_usec() };
	struct pollfd p[2];
	mk_usec now;

	do {
		bool has_input = c.in.at < c.in.n;

		p[0] = watch(t->fd, !has_input, c.is_unsent);
		p[1] = watch(t->local, !c.is_unsent, has_input);
		/* Read before poll, so that a stall of this thread does not count as silence. */
		now = mk_now_usec();
		poll(p, 2, PING_TIME / MS);
	} while (copy_in(&c, (p[0].revents & ~POLLOUT) != 0, now) &&
	         copy_out(&c, (p[1].revents & ~POLLOUT) != 0, mk_now_usec()));
}

void mk_tunnel_close(struct mk_tunnel *t)
{
	if (t->tls != NULL)
		gnutls_deinit(t->tls);
	if (t->fd >= 0)
		close(t->fd);
	if (t->local >= 0) {
		shutdown(t->local, SHUT_RDWR);         /* the backend may hold a duplicate */
		close(t->local);
	}
}
