/*
 * node/sockets.c - the world of env.h on libevent, GnuTLS and the kernel's TCP
 *
 * A connection goes through its stages in order. The node that it is for hears of it when it is
 * OPEN, or, if this side dialled, when it has failed. One that the node has closed stays until
 * what it took is sent.
 *
 * If nothing answers, the connection goes to a third node instead, as one of kind RELAY. It names the
 * address, and gets one byte when that node has connected to it. Both drop their TLS session, the third
 * node copies bytes from then on, and the connection begins anew at SHAKE.
 *
 * The control thread runs all of it. Others only post, and look up names.
 */
#include <dlfcn.h>
#include <errno.h>
#include <event2/event.h>
#include <linux/tcp.h>
#include <meerkat/log.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>
#include "base/assert.h"
#include "base/list.h"
#include "base/metric.h"
#include "cluster/node/sockets.h"
#include "cluster/wire/control.h"
#include "base/ban.h"

/* A server that is alone does without libevent: the first node loads it. */
#define CALLS(X) X(event_active) X(event_add) X(event_base_free) X(event_base_loop) \
	X(event_base_new_with_config) X(event_config_free) X(event_config_new) \
	X(event_config_set_flag) X(event_del) X(event_free) X(event_new)
#define POINTER(name) __typeof__(&(name)) (name);
static struct { CALLS(POINTER) } ev;

#define MS            INT64_C(1000)
#define UNPROVED_MAX  16               /* accepted, but who is it?              */
#define UNPROVED_TIME (5000 * MS)
#define UNPROVED_SAID 4096             /* bytes                                 */
#define LINGER_TIME   (2000 * MS)
#define TICK          (500 * MS)
#define UNANSWERED_MS 3000             /* the kernel gives a connection up      */
#define RECORD_MAX    16384
#define ADDRESSES_MAX 16               /* of one name                           */
#define BACKLOG       128
#define TELL_AGAIN    (60000 * MS)
#define DIRECT_TIME   (250 * MS)       /* then a third node is asked            */
#define RELAY_TIME    (60000 * MS)     /* then the direct way is tried again    */

enum stage {
	LOOKUP,                        /* of the name that was dialled          */
	CONNECT,
	SHAKE,                         /* TLS                                   */
	PROVE,
	ASK,                           /* for a relay                           */
	OPEN,
	LINGER,                        /* the node has closed it                */
	RELAY,                         /* it is that of two other nodes         */
};

struct side {                          /* an env, and its alarm                 */
	struct mk_env env;             /* first                                 */
	struct mk_sockets *sockets;
	enum mk_peer_auth_kind kind;
	struct event *alarm;
};

struct mk_pipe {
	struct mk_list node;
	struct mk_sockets *sockets;
	struct side *side;             /* NULL: accepted, and not yet known     */
	void *link;
	enum stage stage;
	bool is_dialled;
	bool is_unsent;                /* GnuTLS holds a record for which there was no room */
	int over;                      /* why it ended                          */
	mk_usec since;                 /* when it was accepted or closed        */
	struct lookup *lookup;
	int fd;                        /* -1: there is none yet                 */
	struct sockaddr_storage other; /* whose address                         */
	gnutls_session_t tls;
	struct event *readable, *writable;
	uint8_t heard[MK_PEER_PROOF], said[MK_PEER_PROOF];
	size_t heard_n;
	bool has_said;
	char *address;                 /* that was dialled                      */
	enum { DIRECT, ASKING, RELAYED } way;
	struct relay *relay;           /* NULL: it is this node's own           */
};

struct flow { char bytes[RECORD_MAX]; size_t at, n; bool is_over; };

/* The connection of the node that has asked for a pipe. */
struct relay {
	int fd;
	gnutls_session_t tls;          /* until the pipe is connected           */
	struct event *readable, *writable;
	struct flow there, back;
};

/* On its way to the pool and back. */
struct lookup {
	struct mk_job job;
	struct mk_sockets *sockets;
	struct mk_pipe *pipe;          /* NULL: nobody waits any more. Control thread only */
	char host[256], port[8];
	struct sockaddr_storage found[ADDRESSES_MAX];
	int found_n;
};

struct mk_sockets {
	const struct mk_peer_auth *pass;
	struct mk_pool *names;
	struct event_base *base;
	struct mk_mailbox mailbox;
	struct event *mail, *limit, *tick, *accepts;
	int listener;
	struct sockaddr_storage own;           /* where it listens              */
	struct side side[MK_PEER_RELAY];
	const struct mk_relay_ops *relays;     /* may be NULL                   */
	struct mk_list pipes;
	mk_usec told[2][4];            /* refuse(): the last line of each kind  */
	int64_t patience;
};

/* ---- connections that were refused ------------------------------------------------- */

enum refusal { NOT_PROVED, TOO_LATE, TOO_MUCH, TOO_MANY, REFUSALS };

static const char *const reasons[REFUSALS] = { "certificate-or-secret", "too-late", "too-much",
	"too-many" };

static socklen_t size_of(const struct sockaddr_storage *a)
{
	return a->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
}

/* A line each minute for each reason, as whoever is refused tries again and again. */
static void refuse(struct mk_pipe *p, enum refusal why, const char *text)
{
	mk_usec now = mk_now_usec(), *told = &p->sockets->told[p->is_dialled][why];
	char labels[64], host[64] = "?", port[8] = "?";

	snprintf(labels, sizeof(labels), "reason=\"%s\"", reasons[why]);
	mk_metric_bump(mk_metric_id("meerkat_cluster_refused_total",
		"Connections between nodes on which one side did not prove to be of this cluster.",
		MK_COUNTER, labels), 1);
	if (*told != 0 && now - *told < TELL_AGAIN)
		return;
	*told = now;
	getnameinfo((struct sockaddr *)&p->other, size_of(&p->other), host, sizeof(host), port, sizeof(port),
		NI_NUMERICHOST | NI_NUMERICSERV);
	mk_log(NULL, MK_WARN, p->is_dialled ? "another node is not of this cluster, or says so of this one"
		: "a connection to the cluster's port was refused", "address=%s port=%s reason=%s text=%s",
		host, port, reasons[why], text);
}

static const char *doubt(gnutls_session_t tls, int error)
{
	unsigned status = error == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR ?
		gnutls_session_get_verify_cert_status(tls) : 0;

	if (status & GNUTLS_CERT_EXPIRED)
		return "its certificate has expired";
	if (status & GNUTLS_CERT_NOT_ACTIVATED)
		return "its certificate is not valid yet";
	if (status != 0)
		return "its certificate is not of this cluster's CA";
	return gnutls_strerror(error);
}

/* ---- life of a connection ---------------------------------------------------------- */

static void on_socket(evutil_socket_t fd, short what, void *arg);

static void drop_socket(struct mk_pipe *p)
{
	if (p->readable != NULL)
		ev.event_free(p->readable);
	if (p->writable != NULL)
		ev.event_free(p->writable);
	if (p->tls != NULL)
		gnutls_deinit(p->tls);
	if (p->fd >= 0)
		close(p->fd);
	p->readable = p->writable = NULL;
	p->tls = NULL;
	p->fd = -1;
}

static void count_relays(int change)
{
	mk_metric_bump(mk_metric_id("meerkat_cluster_relayed", "Connections that this node carries for two "
		"others, which don't reach each other.", MK_GAUGE, NULL), change);
}

static void pipe_free(struct mk_pipe *p)
{
	struct relay *r = p->relay;

	mk_list_remove(&p->node);
	if (p->lookup != NULL)
		p->lookup->pipe = NULL;
	drop_socket(p);
	if (p->stage == RELAY)
		count_relays(-1);
	if (r != NULL) {
		ev.event_free(r->readable);
		ev.event_free(r->writable);
		if (r->tls != NULL)
			gnutls_deinit(r->tls);
		close(r->fd);
	}
	mk_free(r);
	mk_free(p->address);
	mk_free(p);
}

static struct mk_pipe *pipe_new(struct mk_sockets *s)
{
	struct mk_pipe *p = mk_alloc(sizeof(*p));

	p->sockets = s;
	p->fd = -1;
	p->since = mk_now_usec();
	mk_list_push(&s->pipes, &p->node);
	return p;
}

static void watch(struct mk_pipe *p, int fd)
{
	int yes = 1, ms = UNANSWERED_MS;

	p->fd = fd;
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
	setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof(ms));
	p->readable = ev.event_new(p->sockets->base, fd, EV_READ | EV_PERSIST, on_socket, p);
	p->writable = ev.event_new(p->sockets->base, fd, EV_WRITE, on_socket, p);
	mk_assert(p->readable != NULL && p->writable != NULL);
}

static void wait_for_room(struct mk_pipe *p) { ev.event_add(p->writable, NULL); }

static int why(int error)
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

/* Its turn comes soon, and then its node hears why. */
static void fail(struct mk_pipe *p, int over)
{
	p->over = over;
	if (p->readable != NULL)
		ev.event_del(p->readable);
	if (p->writable == NULL) {             /* there was no socket            */
		p->writable = ev.event_new(p->sockets->base, -1, 0, on_socket, p);
		mk_assert(p->writable != NULL);
	}
	ev.event_active(p->writable, EV_WRITE, 0);
}

static void connect_to(struct mk_pipe *p, const struct sockaddr_storage *to)
{
	int fd = socket(to->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	mk_usec wait = DIRECT_TIME * p->sockets->patience;
	const struct timeval limit = { wait / 1000000, wait % 1000000 };

	p->stage = CONNECT;
	p->other = *to;
	if (fd < 0) {
		fail(p, -MK_ECLOSED);
		return;
	}
	watch(p, fd);
	if (connect(fd, (const struct sockaddr *)to, size_of(to)) < 0 && errno != EINPROGRESS)
		fail(p, why(errno));
	else
		ev.event_add(p->writable, p->is_dialled && p->way == DIRECT ? &limit : NULL);
}

/* ---- names ------------------------------------------------------------------------- */

/* "host:port", "[address]:port" */
static bool cut(const char *address, struct lookup *l)
{
	const char *colon = strrchr(address, ':');
	size_t n = colon != NULL ? (size_t)(colon - address) : 0;

	if (n >= 2 && address[0] == '[' && address[n - 1] == ']') {
		address++;
		n -= 2;
	}
	if (n == 0 || n >= sizeof(l->host) || strlen(colon + 1) >= sizeof(l->port))
		return false;
	memcpy(l->host, address, n);
	l->host[n] = '\0';
	memcpy(l->port, colon + 1, strlen(colon + 1) + 1);
	return true;
}

static void look_up(struct lookup *l, int flags)
{
	const struct addrinfo hints = { .ai_flags = flags | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM };
	struct addrinfo *found = NULL;

	if (getaddrinfo(l->host, l->port, &hints, &found) != 0)
		return;
	for (const struct addrinfo *a = found; a != NULL && l->found_n < ADDRESSES_MAX; a = a->ai_next)
		memcpy(&l->found[l->found_n++], a->ai_addr, a->ai_addrlen);
	freeaddrinfo(found);
}

static bool is_own(const struct mk_sockets *s, const struct sockaddr_storage *a)
{
	const struct sockaddr_in *x = (const void *)a, *own = (const void *)&s->own;
	const struct sockaddr_in6 *x6 = (const void *)a, *own6 = (const void *)&s->own;

	if (a->ss_family != s->own.ss_family)
		return false;
	if (a->ss_family == AF_INET)
		return x->sin_port == own->sin_port && x->sin_addr.s_addr == own->sin_addr.s_addr;
	return x6->sin6_port == own6->sin6_port &&
		memcmp(&x6->sin6_addr, &own6->sin6_addr, sizeof(x6->sin6_addr)) == 0;
}

/* A name may stand for all nodes: one of the others, by chance. */
static void connect_to_one(struct mk_pipe *p, struct lookup *l)
{
	uint32_t chance;
	int others = 0;

	for (int k = 0; k < l->found_n; k++)
		if (!is_own(p->sockets, &l->found[k]))
			l->found[others++] = l->found[k];
	mk_random(&chance, sizeof(chance));
	if (l->found_n == 0)
		fail(p, -MK_ETIMEOUT);
	else
		connect_to(p, &l->found[others > 0 ? chance % (uint32_t)others : 0]);
}

static void on_looked_up(struct mk_msg *m)
{
	struct lookup *l = MK_CONTAINER(m, struct lookup, job.msg);

	if (l->pipe != NULL) {
		l->pipe->lookup = NULL;
		connect_to_one(l->pipe, l);
	}
	mk_free(l);
}

static void run_lookup(struct mk_job *j, void *thread_data)
{
	struct lookup *l = MK_CONTAINER(j, struct lookup, job);

	(void)thread_data;
	look_up(l, AI_ADDRCONFIG);
	l->job.msg.fn = on_looked_up;
	mk_sockets_post(l->sockets, &l->job.msg);
}

static void dial(struct mk_pipe *p, const char *address)
{
	struct lookup *l = mk_alloc(sizeof(*l));

	p->stage = LOOKUP;
	if (!cut(address, l)) {
		fail(p, -MK_ETIMEOUT);
		mk_free(l);
		return;
	}
	look_up(l, AI_NUMERICHOST);
	if (l->found_n > 0) {
		connect_to(p, &l->found[0]);
		mk_free(l);
		return;
	}
	l->pipe = p;
	l->sockets = p->sockets;
	l->job.run = run_lookup;
	p->lookup = l;
	mk_pool_submit(p->sockets->names, &l->job);
}

/* ---- through a third node ---------------------------------------------------------- */

static bool is_later(int r) { return r == GNUTLS_E_AGAIN || r == GNUTLS_E_INTERRUPTED; }

static int connect_error(const struct mk_pipe *p)
{
	int error = 0;
	socklen_t n = sizeof(error);

	return getsockopt(p->fd, SOL_SOCKET, SO_ERROR, &error, &n) < 0 || error != 0 ? why(error) : 0;
}

/* False: there is no other way. A machine that refuses has answered. */
static bool dial_between(struct mk_pipe *p)
{
	const struct mk_relay_ops *ops = p->sockets->relays;
	const char *between = ops != NULL && p->over != -MK_ENOENT ? ops->between(p->address) : NULL;

	if (between == NULL)
		return false;
	drop_socket(p);
	p->over = 0;
	p->way = ASKING;
	dial(p, between);
	return true;
}

/* The side that dials. 1: the third node has connected it; 0: later; -MK_E... */
static int hear_relay(struct mk_pipe *p)
{
	char yes;
	ssize_t r = gnutls_record_recv(p->tls, &yes, 1);

	if (r != 1)
		return is_later((int)r) ? 0 : -MK_ETIMEOUT;
	gnutls_deinit(p->tls);
	p->tls = NULL;
	p->has_said = false;
	p->heard_n = 0;
	p->way = RELAYED;
	p->stage = SHAKE;
	return 1;
}

/* The third node: p dials what it was asked for. 0, or -MK_E... */
static int hear_address(struct mk_pipe *p)
{
	const struct mk_relay_ops *ops = p->sockets->relays;
	char address[MK_NODE_ADDRESS_MAX + 1] = "";
	ssize_t n = gnutls_record_recv(p->tls, address, MK_NODE_ADDRESS_MAX);
	struct relay *r;

	if (is_later((int)n))
		return 0;
	if (n <= 0 || ops == NULL || !ops->reaches(address))
		return -MK_ECLOSED;
	ev.event_del(p->readable);
	ev.event_del(p->writable);
	r = p->relay = mk_alloc(sizeof(*r));
	r->fd = p->fd;
	r->tls = p->tls;
	r->readable = p->readable;
	r->writable = p->writable;
	p->readable = p->writable = NULL;
	p->tls = NULL;
	p->fd = -1;
	dial(p, address);
	return 0;
}

/* One read at most: heartbeats are written on this thread, too. False: a connection broke. */
static bool copy(struct flow *f, int from, struct event *readable, int to, struct event *writable)
{
	ssize_t n;

	if (f->at == f->n && !f->is_over) {
		n = read(from, f->bytes, sizeof(f->bytes));
		if (n < 0 && errno != EAGAIN)
			return false;
		f->at = 0;
		f->n = n > 0 ? (size_t)n : 0;
		f->is_over = n == 0;
		if (f->is_over)
			shutdown(to, SHUT_WR);
	}
	if (f->at < f->n) {
		n = send(to, f->bytes + f->at, f->n - f->at, MSG_NOSIGNAL);
		if (n < 0 && errno != EAGAIN)
			return false;
		f->at += n > 0 ? (size_t)n : 0;
	}
	if (f->at < f->n)
		ev.event_add(writable, NULL);
	if (f->at < f->n || f->is_over)
		ev.event_del(readable);
	else
		ev.event_add(readable, NULL);
	return true;
}

/* False: it has ended. */
static bool carry(struct mk_pipe *p)
{
	struct relay *r = p->relay;

	if (p->stage != RELAY) {
		if (p->over != 0 || connect_error(p) < 0 || gnutls_record_send(r->tls, "", 1) != 1)
			return false;
		gnutls_deinit(r->tls);
		r->tls = NULL;
		p->stage = RELAY;
		count_relays(1);
	}
	return copy(&r->there, r->fd, r->readable, p->fd, p->writable) &&
	       copy(&r->back, p->fd, p->readable, r->fd, r->writable) &&
	       !(r->there.is_over && r->back.is_over);
}

/* ---- greeting ---------------------------------------------------------------------- */

/* Of what the kernel has received, read or not. */
static bool has_said_too_much(const struct mk_pipe *p)
{
	struct tcp_info info = { 0 };
	socklen_t n = sizeof(info);

	return !p->is_dialled && getsockopt(p->fd, IPPROTO_TCP, TCP_INFO, &info, &n) == 0 &&
		info.tcpi_bytes_received > UNPROVED_SAID;
}

/* 1: done; 0: later; -MK_E... */
static int shake(struct mk_pipe *p)
{
	int r;

	do
		r = gnutls_handshake(p->tls);
	while (r < 0 && r != GNUTLS_E_AGAIN && !gnutls_error_is_fatal(r));
	if (r == 0)
		return 1;
	if (r != GNUTLS_E_AGAIN) {
		refuse(p, NOT_PROVED, r == GNUTLS_E_PULL_ERROR || r == GNUTLS_E_PREMATURE_TERMINATION ?
			"it hung up" : doubt(p->tls, r));
		return -MK_ECLOSED;
	}
	if (gnutls_record_get_direction(p->tls) == 1)
		wait_for_room(p);
	return 0;
}

static int prove(struct mk_pipe *p)
{
	ssize_t r;
	int kind;

	if (!p->has_said) {
		/* So little always finds room. */
		mk_peer_auth_prove(p->sockets->pass, p->tls, p->way == ASKING ? MK_PEER_RELAY :
			p->is_dialled ? p->side->kind : MK_PEER_MESH, p->is_dialled, p->said);
		r = gnutls_record_send(p->tls, p->said, MK_PEER_PROOF);
		if (r != MK_PEER_PROOF)
			return -MK_ECLOSED;
		p->has_said = true;
	}
	while (p->heard_n < MK_PEER_PROOF) {
		r = gnutls_record_recv(p->tls, p->heard + p->heard_n, MK_PEER_PROOF - p->heard_n);
		if (is_later((int)r))
			return 0;
		if (r <= 0) {
			/* Who dials learns only now what the other side thinks of its certificate. */
			refuse(p, NOT_PROVED, r == 0 ? "it hung up" : r != GNUTLS_E_FATAL_ALERT_RECEIVED ?
				gnutls_strerror((int)r) : gnutls_alert_get_name(gnutls_alert_get(p->tls)));
			return -MK_ECLOSED;
		}
		p->heard_n += (size_t)r;
	}
	kind = mk_peer_auth_check(p->sockets->pass, p->tls, !p->is_dialled, p->heard);
	if (kind < 0) {
		refuse(p, NOT_PROVED, "it has another secret");
		return -MK_ECLOSED;
	}
	if (p->way == ASKING && gnutls_record_send(p->tls, p->address, strlen(p->address)) < 0)
		return -MK_ECLOSED;
	if (p->way == ASKING || (!p->is_dialled && kind == MK_PEER_RELAY))
		p->stage = ASK;
	else if (!p->is_dialled)
		p->side = &p->sockets->side[kind];
	return 1;
}

/* As far as it goes: 1 when it is open, 0: later, or -MK_E... */
static int greet(struct mk_pipe *p)
{
	int r = 1;

	if (p->stage == CONNECT)
		p->stage = SHAKE;
	if (p->stage == ASK && (r = p->is_dialled ? hear_relay(p) : hear_address(p)) <= 0)
		return r;
	if (has_said_too_much(p)) {
		refuse(p, TOO_MUCH, "it said too much before it proved who it is");
		return -MK_ECLOSED;
	}
	if (p->tls == NULL) {
		p->tls = mk_peer_auth_session(p->sockets->pass, p->fd, p->is_dialled);
		if (p->tls == NULL)
			return -MK_ECLOSED;
		ev.event_add(p->readable, NULL);
	}
	if (p->stage == SHAKE) {
		r = shake(p);
		if (r > 0)
			p->stage = PROVE;
	}
	if (r > 0)
		r = prove(p);
	/* The next record makes the socket readable. */
	return p->stage == ASK ? 0 : r;
}

/* ---- open ones --------------------------------------------------------------------- */

/* 1: GnuTLS holds nothing; 0: it does; -MK_ECLOSED */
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

static int pipe_send(struct mk_pipe *p, const void *bytes, size_t n)
{
	ssize_t r;

	if (p->over != 0)
		return p->over;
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

static int pipe_receive(struct mk_pipe *p, void *out, size_t n)
{
	ssize_t r;

	if (p->over != 0)
		return p->over;
	if (p->stage < OPEN)
		return 0;
	errno = 0;
	do
		r = gnutls_record_recv(p->tls, out, n);
	while (r == GNUTLS_E_INTERRUPTED);
	if (r > 0)
		return (int)r;
	if (r == GNUTLS_E_AGAIN)
		return 0;
	p->over = r == 0 ? -MK_ECLOSED : why(errno);
	ev.event_del(p->readable);
	return p->over;
}

/* True: there is nothing more to do for it. */
static bool has_lingered(struct mk_pipe *p)
{
	char none[4096];
	ssize_t n;

	if (p->over != 0 || p->tls == NULL || p->side == NULL)
		return true;
	if (p->is_unsent && send_rest(p) == 0)
		return false;
	if (p->has_said) {
		p->has_said = false;           /* once                          */
		gnutls_bye(p->tls, GNUTLS_SHUT_WR);
		shutdown(p->fd, SHUT_WR);
	}
	/* If something were unread, the kernel would drop what is on its way. */
	do
		n = read(p->fd, none, sizeof(none));
	while (n > 0);
	return n == 0 || errno != EAGAIN;
}

static void pipe_close(struct mk_pipe *p)
{
	bool was_open = p->stage == OPEN;

	p->stage = LINGER;
	p->since = mk_now_usec();
	p->link = NULL;
	if (p->lookup != NULL)
		p->lookup->pipe = NULL;
	p->lookup = NULL;
	if (!was_open)
		p->over = -MK_ECLOSED;
	/* Whoever closes it may be called for it at this moment. */
	if (p->writable == NULL)
		fail(p, -MK_ECLOSED);
	else
		ev.event_active(p->writable, EV_WRITE, 0);
}

/* False: it goes on later. Otherwise it is connected, or over says why not. */
static bool has_connected(struct mk_pipe *p)
{
	/* If this thread was late itself, libevent tells only of the time limit. */
	bool is_late = p->over == 0 && poll(&(struct pollfd){ .fd = p->fd, .events = POLLOUT }, 1, 0) <= 0;

	if (p->over == 0 && !is_late)
		p->over = connect_error(p);
	if ((p->over != 0 || is_late) && p->way == DIRECT && dial_between(p))
		return false;
	if (p->over == 0 && is_late) {
		wait_for_room(p);
		return false;
	}
	/* That the third node is gone says nothing about the one that was dialled. */
	if (p->over != 0 && p->way == ASKING)
		p->over = -MK_ETIMEOUT;
	return true;
}

static void on_socket(evutil_socket_t fd, short what, void *arg)
{
	struct mk_pipe *p = arg;
	int r;

	(void)fd, (void)what;
	if (p->relay != NULL) {
		if (!carry(p))
			pipe_free(p);
		return;
	}
	if (p->stage == CONNECT && !has_connected(p))
		return;
	if (p->stage == LINGER) {
		if (has_lingered(p))
			pipe_free(p);
		return;
	}
	if (p->is_unsent)
		send_rest(p);
	if (p->stage < OPEN && p->over == 0) {
		r = greet(p);
		if (r == 0)
			return;
		if (r < 0 && !p->is_dialled) {
			pipe_free(p);
			return;
		}
		if (r < 0) {
			p->over = r;
			if (p->readable != NULL)
				ev.event_del(p->readable);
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

/* ---- accepting --------------------------------------------------------------------- */

/* Among those that nobody knows yet, the oldest one goes. */
static void make_room(struct mk_sockets *s)
{
	struct mk_pipe *oldest = NULL;
	int unproved = 0;

	MK_LIST_EACH(n, &s->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		if (p->is_dialled || p->stage >= OPEN || p->relay != NULL)
			continue;
		oldest = oldest != NULL ? oldest : p;
		unproved++;
	}
	if (unproved <= UNPROVED_MAX)
		return;
	refuse(oldest, TOO_MANY, "too many others want to prove who they are");
	pipe_free(oldest);
}

static void on_accept(evutil_socket_t listener, short what, void *arg)
{
	struct mk_sockets *s = arg;
	struct sockaddr_storage other = { 0 };
	socklen_t n = sizeof(other);
	int fd;

	(void)what;
	for (; (fd = accept4(listener, (struct sockaddr *)&other, &n, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0;
	     n = sizeof(other)) {
		struct mk_pipe *p = pipe_new(s);

		p->other = other;
		p->stage = SHAKE;
		watch(p, fd);
		ev.event_add(p->readable, NULL);
		make_room(s);
	}
	/* Without descriptors there is nothing to do until the next tick. */
	if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED)
		ev.event_del(s->accepts);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct mk_sockets *s = arg;
	mk_usec now = mk_now_usec();

	(void)fd, (void)what;
	if (s->accepts != NULL)
		ev.event_add(s->accepts, NULL);
	MK_LIST_EACH(n, &s->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		if (p->relay != NULL) {
			if (now - p->since >= RELAY_TIME * s->patience)
				pipe_free(p);
		} else if (p->stage == LINGER && now - p->since >= LINGER_TIME) {
			pipe_free(p);
		} else if (p->stage < OPEN && !p->is_dialled &&
		           now - p->since >= UNPROVED_TIME * s->patience) {
			refuse(p, TOO_LATE, "it did not prove who it is");
			pipe_free(p);
		}
	}
}

/* ---- the env ----------------------------------------------------------------------- */

static struct side *side_of(struct mk_env *e) { return (struct side *)e; }

mk_usec mk_sockets_now(const struct mk_sockets *s) { return mk_now_usec() / s->patience; }
void mk_sockets_slow(struct mk_sockets *s, int64_t patience) { s->patience = patience; }
static mk_usec env_now(struct mk_env *e) { return mk_sockets_now(side_of(e)->sockets); }

static void env_chance(struct mk_env *e, void *out, size_t n)
{
	(void)e;
	mk_random(out, n);
}

static struct timeval until_then(const struct mk_sockets *s, mk_usec at)
{
	mk_usec wait = at * s->patience - mk_now_usec();

	wait = wait > 0 ? wait : 0;
	return (struct timeval){ wait / 1000000, wait % 1000000 };
}

static void env_wake(struct mk_env *e, mk_usec at)
{
	struct timeval t = until_then(side_of(e)->sockets, at);

	ev.event_add(side_of(e)->alarm, &t);
}

static void on_alarm(evutil_socket_t fd, short what, void *arg)
{
	struct side *side = arg;

	(void)fd, (void)what;
	side->env.events->woken(side->env.node);
}

/* Many systems give their own name a loopback address (127.0.1.1), where no other node gets. */
static void listen_everywhere(struct sockaddr_storage *a)
{
	struct sockaddr_in *v4 = (void *)a;
	struct sockaddr_in6 *v6 = (void *)a;

	if (a->ss_family == AF_INET && ntohl(v4->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET)
		v4->sin_addr.s_addr = htonl(INADDR_ANY);
	else if (a->ss_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr))
		v6->sin6_addr = in6addr_any;
}

int mk_sockets_listener(const struct mk_sockets *s) { return s->listener; }
void mk_sockets_inherit(struct mk_sockets *s, int listener) { s->listener = listener; }

static int open_listener(struct mk_sockets *s)
{
	int yes = 1, r;

	s->listener = socket(s->own.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (s->listener < 0)
		return -MK_EIO;
	setsockopt(s->listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
	if (bind(s->listener, (struct sockaddr *)&s->own, size_of(&s->own)) == 0 &&
	    listen(s->listener, BACKLOG) == 0)
		return 0;
	r = errno == EADDRINUSE ? -MK_ECONFLICT : errno == EADDRNOTAVAIL ? -MK_ENOENT : -MK_EIO;
	close(s->listener);
	s->listener = -1;
	return r;
}

static int env_listen(struct mk_env *e, const char *address)
{
	struct mk_sockets *s = side_of(e)->sockets;
	struct lookup l = { 0 };
	int r = 0;

	if (!cut(address, &l))
		return -MK_EINVAL;
	look_up(&l, AI_NUMERICHOST);
	if (l.found_n == 0) {
		look_up(&l, 0);
		listen_everywhere(&l.found[0]);
	}
	if (l.found_n == 0)
		return -MK_ENOENT;
	s->own = l.found[0];
	if (s->listener < 0)
		r = open_listener(s);
	if (r < 0)
		return r;
	s->accepts = ev.event_new(s->base, s->listener, EV_READ | EV_PERSIST, on_accept, s);
	mk_assert(s->accepts != NULL);
	ev.event_add(s->accepts, NULL);
	return 0;
}

static struct mk_pipe *env_dial(struct mk_env *e, const char *address, void *link)
{
	struct mk_pipe *p = pipe_new(side_of(e)->sockets);

	p->side = side_of(e);
	p->link = link;
	p->is_dialled = true;
	p->address = mk_strdup(address);
	dial(p, address);
	return p;
}

static bool env_names(struct mk_pipe *p, struct mk_str node) { return mk_peer_auth_names(p->tls, node); }

/* ---- the whole --------------------------------------------------------------------- */

void mk_sockets_drain(struct mk_sockets *s)
{
	struct mk_msg *m, *next;

	for (m = mk_mailbox_take(&s->mailbox); m != NULL; m = next) {
		next = m->next;
		m->fn(m);
	}
}

/* The mailbox is emptied at the end of each turn. */
static void on_mail(evutil_socket_t fd, short what, void *arg)
{
	(void)fd, (void)what;
	mk_mailbox_unkick(&((struct mk_sockets *)arg)->mailbox);
}

void mk_sockets_post(struct mk_sockets *s, struct mk_msg *m) { mk_mailbox_put(&s->mailbox, m); }

static void on_limit(evutil_socket_t fd, short what, void *arg) { (void)fd, (void)what, (void)arg; }

void mk_sockets_turn(struct mk_sockets *s, mk_usec until)
{
	struct timeval t = until_then(s, until);
	bool may_wait = mk_mailbox_watch(&s->mailbox);

	ev.event_add(s->limit, &t);
	ev.event_base_loop(s->base, may_wait ? EVLOOP_ONCE : EVLOOP_NONBLOCK);
	mk_mailbox_unwatch(&s->mailbox);
	mk_sockets_drain(s);
}

bool mk_sockets_is_sending(const struct mk_sockets *s)
{
	MK_LIST_EACH(n, &s->pipes)
		if (MK_CONTAINER(n, struct mk_pipe, node)->stage == LINGER)
			return true;
	return false;
}

int mk_sockets_take(struct mk_pipe *p, gnutls_session_t *tls_out)
{
	int fd = p->fd;

	mk_assert(p->stage == OPEN);
	if (p->is_unsent)
		return -MK_EAGAIN;
	*tls_out = p->tls;
	p->tls = NULL;
	p->fd = -1;
	ev.event_del(p->readable);
	ev.event_del(p->writable);
	pipe_close(p);
	return fd;
}

void mk_sockets_relay(struct mk_sockets *s, const struct mk_relay_ops *ops) { s->relays = ops; }
void mk_sockets_renew(struct mk_sockets *s, const struct mk_peer_auth *pass) { s->pass = pass; }

static int load(void)
{
	static const char *const names[] = { "libevent_core-2.1.so.7", "libevent_core.so" };
	void *library = NULL;

	for (size_t k = 0; library == NULL && k < sizeof(names) / sizeof(*names); k++)
		library = dlopen(names[k], RTLD_NOW | RTLD_LOCAL);
	if (library == NULL) {
		mk_log(NULL, MK_ERROR, "a node of a cluster needs libevent", "reason=%s", dlerror());
		return -MK_ENOENT;
	}
#define FIND(name) ev.name = (__typeof__(ev.name))dlsym(library, #name);
#define IS_THERE(name) && ev.name != NULL
	CALLS(FIND)
	return true CALLS(IS_THERE) ? 0 : -MK_EVERSION;
}

struct mk_env *mk_sockets_env(struct mk_sockets *s, enum mk_peer_auth_kind kind)
{
	return &s->side[kind].env;
}

int mk_sockets_new(const struct mk_peer_auth *pass, struct mk_pool *names, struct mk_sockets **out)
{
	static const struct mk_env_ops ops = { .now = env_now, .chance = env_chance, .wake = env_wake,
		.listen = env_listen, .dial = env_dial, .send = pipe_send, .receive = pipe_receive,
		.close = pipe_close, .names = env_names };
	static const struct timeval tick = { TICK / 1000000, TICK % 1000000 };
	struct event_config *config;
	struct mk_sockets *s;
	int r = load();

	if (r < 0)
		return r;
	config = ev.event_config_new();
	if (config == NULL)
		return -MK_EIO;
	s = mk_alloc(sizeof(*s));
	s->pass = pass;
	s->names = names;
	s->patience = 1;
	s->listener = -1;
	mk_list_init(&s->pipes);
	/* Milliseconds matter here; no other thread touches the base. */
	ev.event_config_set_flag(config, EVENT_BASE_FLAG_PRECISE_TIMER | EVENT_BASE_FLAG_NOLOCK |
		EVENT_BASE_FLAG_IGNORE_ENV);
	s->base = ev.event_base_new_with_config(config);
	ev.event_config_free(config);
	if (s->base == NULL || mk_mailbox_init(&s->mailbox) < 0) {
		if (s->base != NULL)
			ev.event_base_free(s->base);
		mk_free(s);
		return -MK_EIO;
	}
	mk_mailbox_watch(&s->mailbox);         /* for ever: its turns ask for nothing else */
	s->mail = ev.event_new(s->base, s->mailbox.kick_fd, EV_READ | EV_PERSIST, on_mail, s);
	s->limit = ev.event_new(s->base, -1, 0, on_limit, s);
	s->tick = ev.event_new(s->base, -1, EV_PERSIST, on_tick, s);
	mk_assert(s->mail != NULL && s->limit != NULL && s->tick != NULL);
	ev.event_add(s->mail, NULL);
	ev.event_add(s->tick, &tick);
	for (int kind = 0; kind < MK_PEER_RELAY; kind++) {
		struct side *side = &s->side[kind];

		side->env.ops = &ops;
		side->sockets = s;
		side->kind = (enum mk_peer_auth_kind)kind;
		side->alarm = ev.event_new(s->base, -1, 0, on_alarm, side);
		mk_assert(side->alarm != NULL);
	}
	*out = s;
	return 0;
}

void mk_sockets_free(struct mk_sockets **out)
{
	struct mk_sockets *s = *out;

	if (s == NULL)
		return;
	MK_LIST_EACH(n, &s->pipes)
		pipe_free(MK_CONTAINER(n, struct mk_pipe, node));
	for (int kind = 0; kind < MK_PEER_RELAY; kind++)
		ev.event_free(s->side[kind].alarm);
	if (s->accepts != NULL)
		ev.event_free(s->accepts);
	ev.event_free(s->tick);
	ev.event_free(s->limit);
	ev.event_free(s->mail);
	ev.event_base_free(s->base);
	if (s->listener >= 0)
		close(s->listener);
	mk_mailbox_fini(&s->mailbox);
	mk_free(s);
	*out = NULL;
}
