/*
 * node/pipe.c - the life cycle of a connection, and sending and receiving on it
 */
#include <errno.h>
#include <netinet/tcp.h>
#include <unistd.h>
#include "base/assert.h"
#include "cluster/node/pipe.h"
#include "base/ban.h"

#define UNANSWERED_MS 3000             /* TCP_USER_TIMEOUT */
#define RECEIVE_MAX   32768            /* bytes from one connection in one loop iteration */

static void on_socket(evutil_socket_t fd, short what, void *arg);

void mk_pipe_drop_socket(struct mk_pipe *p)
{
	if (p->readable != NULL)
		event_free(p->readable);
	if (p->writable != NULL)
		event_free(p->writable);
	if (p->tls != NULL)
		gnutls_deinit(p->tls);
	if (p->fd >= 0)
		close(p->fd);
	mk_record_wipe(&p->secrets);
	p->readable = p->writable = NULL;
	p->tls = NULL;
	p->fd = -1;
}

void mk_pipe_free(struct mk_pipe *p)
{
	struct relay *r = p->relay;

	mk_list_remove(&p->node);
	if (p->lookup != NULL)
		p->lookup->pipe = NULL;
	mk_pipe_drop_socket(p);
	if (p->stage == RELAY)
		mk_relay_count(-1);
	if (r != NULL) {
		event_free(r->readable);
		event_free(r->writable);
		if (r->tls != NULL)
			gnutls_deinit(r->tls);
		close(r->fd);
	}
	mk_free(r);
	mk_free(p->address);
	mk_free(p);
}

struct mk_pipe *mk_pipe_new(struct mk_sockets *s)
{
	struct mk_pipe *p = mk_alloc(sizeof(*p));

	p->sockets = s;
	p->fd = -1;
	p->since = mk_now_usec();
	mk_list_push(&s->pipes, &p->node);
	return p;
}

void mk_pipe_watch(struct mk_pipe *p, int fd)
{
	int yes = 1, ms = UNANSWERED_MS;

	p->fd = fd;
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
	setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof(ms));
	p->readable = event_new(p->sockets->base, fd, EV_READ | EV_PERSIST, on_socket, p);
	p->writable = event_new(p->sockets->base, fd, EV_WRITE, on_socket, p);
	mk_assert(p->readable != NULL && p->writable != NULL);
}

int mk_pipe_error_of(int error)
{
	switch (error) {
	case ECONNREFUSED:
		return -MK_ENOENT;
	case ETIMEDOUT:
	case EHOSTUNREACH:
	case ENETUNREACH:
		return -MK_ETIMEOUT;
	default:
		return -MK_ECLOSED;
	}
}

void mk_pipe_fail(struct mk_pipe *p, int error)
{
	p->error = error;
	if (p->readable != NULL)
		event_del(p->readable);
	if (p->writable == NULL) {             /* there was no socket            */
		p->writable = event_new(p->sockets->base, -1, 0, on_socket, p);
		mk_assert(p->writable != NULL);
	}
	event_active(p->writable, EV_WRITE, 0);
}

/* ---- open connections ----------------------------------------------------------- */

/* Returns 1 if GnuTLS holds no output any more, 0 if it does, or -MK_ECLOSED. */
static int send_rest(struct mk_pipe *p)
{
	ssize_t r = p->is_unsent ? gnutls_record_send(p->tls, NULL, 0) : 1;

	if (is_later((int)r)) {
		wait_for_room(p);
		return 0;
	}
	p->is_unsent = false;
	return r < 0 ? -MK_ECLOSED : 1;
}

int mk_pipe_send(struct mk_pipe *p, const void *bytes, size_t n)
{
	ssize_t r;

	if (p->error != 0)
		return p->error;
	if (p->stage < OPEN || n == 0)
		return 0;
	r = send_rest(p);
	if (r <= 0)
		return (int)r;
	n = n < RECORD_MAX ? n : RECORD_MAX;
	r = gnutls_record_send(p->tls, bytes, n);
	if (is_later((int)r)) {
		p->is_unsent = true;
		wait_for_room(p);
		return (int)n;
	}
	return r < 0 ? -MK_ECLOSED : (int)r;
}

int mk_pipe_receive(struct mk_pipe *p, void *out, size_t n)
{
	ssize_t r;

	if (p->error != 0)
		return p->error;
	if (p->stage < OPEN)
		return 0;
	/*
	 * A joining node gets megabytes of directory from each peer, and must send heartbeats meanwhile. The
	 * socket stays readable, so the next loop iteration continues. What GnuTLS has buffered would not
	 * wake the loop.
	 */
	if (p->received >= RECEIVE_MAX && gnutls_record_check_pending(p->tls) == 0)
		return 0;
	errno = 0;
	do
		r = gnutls_record_recv(p->tls, out, n);
	while (r == GNUTLS_E_INTERRUPTED);
	if (r > 0) {
		p->received += (size_t)r;
		return (int)r;
	}
	if (r == GNUTLS_E_AGAIN)
		return 0;
	p->error = r == 0 ? -MK_ECLOSED : mk_pipe_error_of(errno);
	event_del(p->readable);
	return p->error;
}

/* Returns true when the closed connection can be freed. */
static bool has_lingered(struct mk_pipe *p)
{
	char none[4096];
	ssize_t n;

	if (p->error != 0 || p->tls == NULL || p->side == NULL)
		return true;
	if (p->is_unsent && send_rest(p) == 0)
		return false;
	if (p->has_sent_proof) {
		p->has_sent_proof = false;     /* shut down only once */
		gnutls_bye(p->tls, GNUTLS_SHUT_WR);
		shutdown(p->fd, SHUT_WR);
	}
	/* Closing a socket with unread input resets it, which would discard the output in flight. */
	do
		n = read(p->fd, none, sizeof(none));
	while (n > 0);
	return n == 0 || errno != EAGAIN;
}

void mk_pipe_close(struct mk_pipe *p)
{
	bool was_open = p->stage == OPEN;

	p->stage = LINGER;
	p->since = mk_now_usec();
	p->link = NULL;
	if (p->lookup != NULL)
		p->lookup->pipe = NULL;
	p->lookup = NULL;
	if (!was_open)
		p->error = -MK_ECLOSED;
	/* Free it from the loop: the caller may be inside a callback for this pipe. */
	if (p->writable == NULL)
		mk_pipe_fail(p, -MK_ECLOSED);
	else
		event_active(p->writable, EV_WRITE, 0);
}

const struct mk_record *mk_sockets_secrets(const struct mk_pipe *p) { return &p->secrets; }

int mk_sockets_take(struct mk_pipe *p, gnutls_session_t *tls_out)
{
	int fd = p->fd;

	mk_assert(p->stage == OPEN);
	if (p->is_unsent)
		return -MK_EAGAIN;
	*tls_out = p->tls;
	p->tls = NULL;
	p->fd = -1;
	event_del(p->readable);
	event_del(p->writable);
	mk_pipe_close(p);
	return fd;
}

/* For an accepted connection that no env wants. Frees p. */
static void give_away(struct mk_pipe *p)
{
	mk_tunnel_fn *take = p->is_tunnel ? p->sockets->on_tunnel : NULL;
	gnutls_session_t tls = p->tls;
	int fd = p->fd;

	if (take != NULL) {
		p->tls = NULL;
		p->fd = -1;
	}
	mk_pipe_free(p);
	if (take != NULL)
		take(fd, tls);
}

static void on_socket(evutil_socket_t, short, void *arg)
{
	struct mk_pipe *p = arg;
	int r;

	p->received = 0;
	if (p->relay != NULL) {
		if (!mk_relay_copy(p))
			mk_pipe_free(p);
		return;
	}
	if (p->stage == CONNECT && !mk_pipe_has_connected(p))
		return;
	if (p->stage == LINGER) {
		if (has_lingered(p))
			mk_pipe_free(p);
		return;
	}
	if (p->is_unsent)
		send_rest(p);
	if (p->stage < OPEN && p->error == 0) {
		r = mk_pipe_handshake(p);
		if (r == 0)
			return;
		if (r < 0 && !p->is_dialled) {
			mk_pipe_free(p);
			return;
		}
		if (p->is_tunnel || p->side->env.events == NULL) {
			give_away(p);
			return;
		}
		if (r < 0) {
			p->error = r;
			if (p->readable != NULL)
				event_del(p->readable);
		} else {
			p->stage = OPEN;
			if (!p->is_dialled) {
				void *link = p->side->env.events->accepted(p->side->env.node, p);

				if (p->stage != OPEN)
					return;
				p->link = link;
			}
		}
	}
	p->side->env.events->ready(p->side->env.node, p->link);
}
