/*
 * net/listen.c - accepting connections on every worker
 *
 * A listener has a lane per worker: a socket of its own (SO_REUSEPORT), so that
 * the kernel deals connections out. A lane, and the connections whose PROXY
 * header is still on its way, are their worker's; the main thread makes and
 * ends lanes by mk_workers_call. If the sockets come from an earlier process, there may be
 * more lanes than workers: each socket has clients that wait.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>
#include <meerkat/conf.h>
#include "base/log.h"
#include "base/metric.h"
#include "net/address.h"
#include "net/descriptors.h"
#include "net/keepalive.h"
#include "net/limit.h"
#include "net/listen.h"
#include "net/proxy.h"
#include "net/reclaim.h"
#include "base/ban.h"

static _Atomic unsigned accepted_by_all;

#define ACCEPTS_PER_TURN 64
#define PAUSE_MS 100                   /* without descriptors, memory or room */
#define RECLAIM_MS 2                   /* while descriptors are being freed */
#define PROXY_MS 5000                  /* for a whole header                */
#define SHED_LOG_USEC 10000000         /* between two log lines             */

struct lane {
	struct mk_listener *l;
	struct mk_watch watch;         /* fd < 0: -errno                        */
	struct mk_wtimer pause;
	struct mk_list waiting;        /* of struct newcomer                    */
	int fd;
	int reserve;                   /* given up to accept and close when no
	                                * descriptor is left; -1 = none         */
	int parked;                    /* a connection that waits for room, or -1 */
	struct mk_addr parked_peer;
	mk_usec shed_logged;
	uint64_t turn;                 /* in which somebody came last           */
	int most;                      /* accepted in it at most                */
};
struct mk_listener {
	struct mk_list node;           /* of all that run; the main thread's    */
	char *name, *address;
	bool (*is_exempt)(const struct mk_listener *l, const struct mk_addr *peer);
	bool (*is_full)(void);
	void (*accepted)(struct mk_listener *l, int fd, const struct mk_addr *peer);
	void *arg;
	struct mk_prefix *trusted;
	unsigned trusted_n;
	uint32_t per_address, accepts_per_second;
	uint16_t port;
	bool proxy, is_for_own_servers;
	uint32_t m_accepted, m_many, m_fast, m_proxy, m_descriptors;   /* metrics */
	unsigned lane_n;
	struct lane *lanes;
};
/* A connection from a trusted proxy, before its header is complete. */
struct newcomer {
	struct mk_list node;
	struct lane *lane;
	struct mk_watch watch;
	struct mk_wtimer timer;
	struct mk_addr peer;
	int fd;
	unsigned n;
	char bytes[MK_PROXY_MAX];
};

/* ---- newcomers ---------------------------------------------------------------- */

static bool is_trusted(const struct mk_listener *l, const struct mk_addr *peer)
{
	for (unsigned i = 0; i < l->trusted_n; i++)
		if (mk_prefix_has(&l->trusted[i], &peer->ip))
			return true;
	return false;
}

static void admit(struct mk_listener *l, int fd, const struct mk_addr *peer)
{
	bool is_limited = l->is_exempt == NULL || !l->is_exempt(l, peer);

	switch (mk_limit_enter(peer, is_limited ? l->per_address : 0,
	                       is_limited ? l->accepts_per_second : 0, mk_self->now)) {
	case MK_LIMIT_OK:
		mk_metric_bump(l->m_accepted, 1);
		accepted_by_all++;
		l->accepted(l, fd, peer);
		return;
	case MK_LIMIT_MANY:
		mk_metric_bump(l->m_many, 1);
		break;
	case MK_LIMIT_FAST:
		mk_metric_bump(l->m_fast, 1);
		break;
	}
	close(fd);
}

/* fd isn't closed. */
static void newcomer_free(struct newcomer *c)
{
	mk_watch_set(&c->watch, 0);
	mk_wtimer_stop(&c->timer);
	mk_list_remove(&c->node);
	mk_free(c);
}

static void newcomer_drop(struct newcomer *c)
{
	int fd = c->watch.fd;

	newcomer_free(c);
	close(fd);
}

static void newcomer_refuse(struct newcomer *c, const char *why)
{
	static const char msg[] = "no PROXY header from a trusted proxy";
	static _Thread_local struct mk_log_crowd closed, refused;
	char ip[INET6_ADDRSTRLEN];

	mk_addr_format(&c->peer, ip);
	/* A load balancer's health check may just connect and close. */
	if (mk_streq(why, "closed")) {
		if (mk_log_may(&closed, MK_INFO, msg))
			mk_log(NULL, MK_INFO, msg, "listener=%s ip=%s reason=%s", c->lane->l->name, ip, why);
	} else if (mk_log_may(&refused, MK_WARN, msg)) {
		mk_log(NULL, MK_WARN, msg, "listener=%s ip=%s reason=%s advice=%s", c->lane->l->name, ip, why,
			"its clients are refused until it sends one (HAProxy: send-proxy; nginx: "
			"proxy_protocol on), or you remove proxy_protocol from the listener");
	}
	mk_metric_bump(c->lane->l->m_proxy, 1);
	newcomer_drop(c);
}

static void on_proxy_timeout(struct mk_wtimer *t)
{
	newcomer_refuse(MK_CONTAINER(t, struct newcomer, timer), "timeout");
}

static void on_proxy_bytes(struct mk_watch *w, unsigned events)
{
	struct newcomer *c = MK_CONTAINER(w, struct newcomer, watch);
	struct mk_listener *l = c->lane->l;
	struct mk_proxy head;
	struct mk_addr peer;
	ssize_t got, taken;
	int fd = w->fd, r;

	(void)events;
	/* What follows the header is the stream's: look first, then take only
	 * what belongs to it. */
	got = recv(fd, c->bytes + c->n, sizeof c->bytes - c->n, MSG_PEEK);
	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (got <= 0) {
		newcomer_refuse(c, "closed");
		return;
	}
	r = mk_proxy_parse(c->bytes, c->n + (size_t)got, &head);
	if (r < 0) {
		newcomer_refuse(c, "not a header");
		return;
	}
	taken = r > 0 ? r - (ssize_t)c->n : got;
	if (recv(fd, c->bytes + c->n, (size_t)taken, 0) != taken) {
		newcomer_refuse(c, "closed");
		return;
	}
	c->n += (unsigned)taken;
	if (r == 0)
		return;
	peer = head.has_peer ? head.peer : c->peer;
	newcomer_free(c);
	admit(l, fd, &peer);
}

static const struct mk_watch_ops newcomer_ops = { .event = on_proxy_bytes };

static void newcomer_add(struct lane *lane, int fd, const struct mk_addr *peer)
{
	struct newcomer *c = mk_alloc(sizeof *c);

	c->lane = lane;
	c->peer = *peer;
	mk_list_push(&lane->waiting, &c->node);
	mk_wtimer_start(&c->timer, PROXY_MS, on_proxy_timeout);
	mk_watch_init(&c->watch, fd, &newcomer_ops);
	if (mk_watch_set(&c->watch, MK_WATCH_IN) < 0)
		newcomer_drop(c);
}

/* ---- lanes --------------------------------------------------------------------- */

static void on_pause_end(struct mk_wtimer *t);

static void lane_pause(struct lane *lane, int32_t ms)
{
	mk_watch_set(&lane->watch, 0);
	mk_wtimer_stop_exact(&lane->pause);
	mk_wtimer_start_exact(&lane->pause, ms, on_pause_end);
}

static void lane_go(struct lane *lane)
{
	if (mk_watch_set(&lane->watch, MK_WATCH_IN) < 0)
		lane_pause(lane, PAUSE_MS);
}

static void take(struct lane *lane, int fd, const struct mk_addr *peer)
{
	if (lane->l->proxy && is_trusted(lane->l, peer))
		newcomer_add(lane, fd, peer);
	else
		admit(lane->l, fd, peer);
}

static void unpark(struct lane *lane)
{
	int fd = lane->parked;

	lane->parked = -1;
	if ((lane->l->is_for_own_servers ? mk_descriptor_admit(fd) : mk_descriptor_admit_client(fd)) < 0)
		mk_metric_bump(lane->l->m_descriptors, 1);
	else
		take(lane, fd, &lane->parked_peer);
}

/* The connection is judged when the largest consumers have given way. A paused node runs no timers, and must
 * still accept health checks. */
static void park(struct lane *lane, int fd, const struct mk_addr *peer)
{
	lane->parked = fd;
	lane->parked_peer = *peer;
	if (mk_self->poll.is_paused)
		unpark(lane);
	else
		lane_pause(lane, RECLAIM_MS);
}

static void on_pause_end(struct mk_wtimer *t)
{
	struct lane *lane = MK_CONTAINER(t, struct lane, pause);

	if (lane->parked >= 0 && mk_descriptor_awaits_room(&lane->parked)) {
		lane_pause(lane, RECLAIM_MS);
		return;
	}
	if (lane->parked >= 0)
		unpark(lane);
	lane_go(lane);
}

static int accept_one(struct lane *lane, struct mk_addr *peer)
{
	struct sockaddr_storage from;
	socklen_t n = sizeof from;
	int fd = accept4(lane->watch.fd, (struct sockaddr *)&from, &n, SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd >= 0)
		mk_addr_set(peer, &from);
	return fd;
}

/* No descriptor is left. Waiting clients get a clean close instead of silence,
 * and the socket doesn't stay readable, which would make the loop spin. */
static void lane_shed(struct lane *lane)
{
	struct mk_addr peer;
	int fd = 0;

	if (lane->shed_logged == 0 || mk_self->now - lane->shed_logged > SHED_LOG_USEC) {
		lane->shed_logged = mk_self->now;
		mk_log(NULL, MK_ERROR, "no file descriptor is left for a new connection",
			"listener=%s", lane->l->name);
	}
	for (int i = 0; i < ACCEPTS_PER_TURN && fd >= 0 && lane->reserve >= 0; i++) {
		close(lane->reserve);
		fd = accept_one(lane, &peer);
		if (fd >= 0) {
			close(fd);
			mk_metric_bump(lane->l->m_descriptors, 1);
		}
		/* Somebody may have been quicker; then the next pause tries. */
		lane->reserve = open("/dev/null", O_RDONLY | O_CLOEXEC);
	}
}

static void on_accept(struct mk_watch *w, unsigned events)
{
	struct lane *lane = MK_CONTAINER(w, struct lane, watch);

	uint64_t turn = atomic_load_explicit(&mk_self->turns, memory_order_relaxed);

	(void)events;
	if (lane->reserve < 0)
		lane->reserve = open("/dev/null", O_RDONLY | O_CLOEXEC);
	/* Mostly one has come, and asking for another costs as much. A crowd is there in the
	 * next turn, too. */
	lane->most = turn == lane->turn + 1 ? 2 * lane->most + 1 : 1;
	if (lane->most > ACCEPTS_PER_TURN)
		lane->most = ACCEPTS_PER_TURN;
	lane->turn = turn;
	for (int i = 0; i < lane->most; i++) {
		struct mk_addr peer;
		int fd;

		if (lane->l->is_full != NULL && lane->l->is_full()) {
			lane_pause(lane, PAUSE_MS);
			return;
		}
		fd = accept_one(lane, &peer);
		if (fd >= 0 && mk_descriptors_make_room(fd)) {
			park(lane, fd, &peer);
			return;
		}
		if (fd >= 0) {
			take(lane, fd, &peer);
			continue;
		}
		switch (errno) {
		case EAGAIN:
			return;
		case EMFILE:
		case ENFILE:
			mk_reclaim(ACCEPTS_PER_TURN);
			lane_shed(lane);
			lane_pause(lane, PAUSE_MS);
			return;
		/* Errors of the connection, which is gone (accept(2)). */
		case EINTR: case ECONNABORTED: case EPROTO: case ENETDOWN:
		case ENOPROTOOPT: case EHOSTDOWN: case ENONET: case EHOSTUNREACH:
		case EOPNOTSUPP: case ENETUNREACH: case EPERM:
			break;
		default:
			mk_log(NULL, MK_ERROR, "accept failed", "listener=%s reason=%s",
				lane->l->name, strerror(errno));
			lane_pause(lane, PAUSE_MS);
			return;
		}
	}
}

static const struct mk_watch_ops lane_ops = { .event = on_accept };

static void lanes_open(struct mk_worker *w, void *arg)
{
	struct mk_listener *l = arg;

	for (unsigned i = w->index; i < l->lane_n; i += mk_worker_count)
		if (l->lanes[i].parked < 0)
			lane_go(&l->lanes[i]);
}

static void lane_close(struct lane *lane)
{
	struct mk_list *n;

	mk_watch_set(&lane->watch, 0);
	mk_wtimer_stop_exact(&lane->pause);
	if (lane->parked >= 0)
		unpark(lane);
	while ((n = mk_list_first(&lane->waiting)) != NULL) {
		struct newcomer *c = MK_CONTAINER(n, struct newcomer, node);
		newcomer_drop(c);
	}
}

static void lanes_close(struct mk_worker *w, void *arg)
{
	struct mk_listener *l = arg;

	for (unsigned i = w->index; i < l->lane_n; i += mk_worker_count)
		lane_close(&l->lanes[i]);
}

/* ---- from one process to the next ------------------------------------------------- */

static struct mk_list running = { &running, &running };

/* The sockets of a listener that an earlier process had. */
struct heritage {
	struct mk_list node;
	char *address;
	uint16_t port;
	unsigned n;
	int fd[];
};
static struct mk_list heritages = { &heritages, &heritages };

static struct heritage *heritage_of(const char *address, uint16_t port)
{
	MK_LIST_EACH(n, &heritages) {
		struct heritage *h = MK_CONTAINER(n, struct heritage, node);
		if (h->port == port && port != 0 && strcmp(h->address, address) == 0)
			return h;
	}
	return NULL;
}

void mk_listener_inherit(const char *address, uint16_t port, const int *fd, unsigned n)
{
	struct heritage *h = heritage_of(address, port);

	if (h != NULL) {
		mk_list_remove(&h->node);
		h = mk_realloc(h, sizeof *h + (h->n + n) * sizeof *fd);
	} else {
		h = mk_alloc(sizeof *h + n * sizeof *fd);
		h->address = mk_strdup(address);
		h->port = port;
	}
	memcpy(h->fd + h->n, fd, n * sizeof *fd);
	h->n += n;
	mk_list_push(&heritages, &h->node);
}

void mk_listener_disinherit(void)
{
	struct mk_list *n;

	while ((n = mk_list_pop(&heritages)) != NULL) {
		struct heritage *h = MK_CONTAINER(n, struct heritage, node);
		for (unsigned i = 0; i < h->n; i++)
			close(h->fd[i]);
		mk_free(h->address);
		mk_free(h);
	}
}

void mk_listeners_each(void (*fn)(void *arg, const char *address, uint16_t port, const int *fd,
	unsigned n), void *arg)
{
	MK_LIST_EACH(x, &running) {
		const struct mk_listener *l = MK_CONTAINER(x, struct mk_listener, node);
		int *fd = mk_alloc(l->lane_n * sizeof *fd);

		for (unsigned i = 0; i < l->lane_n; i++)
			fd[i] = l->lanes[i].watch.fd;
		fn(arg, l->address, l->port, fd, l->lane_n);
		mk_free(fd);
	}
}

/* ---- start and stop -------------------------------------------------------------- */

static void listener_free(struct mk_listener *l)
{
	for (unsigned i = 0; i < l->lane_n; i++) {
		if (l->lanes[i].watch.fd >= 0)
			close(l->lanes[i].watch.fd);
		if (l->lanes[i].reserve >= 0)
			close(l->lanes[i].reserve);
	}
	mk_free(l->lanes);
	mk_list_remove(&l->node);
	mk_free(l->trusted);
	mk_free(l->address);
	mk_free(l->name);
	mk_free(l);
}

static int set_option(int fd, int level, int option, int value)
{
	return setsockopt(fd, level, option, &value, sizeof value);
}

/* Bound; -errno. TCP_NODELAY is inherited by what it accepts. shared: others of ours may
 * have the port, too. */
static int bound_socket(const char *address, uint16_t port, bool shared)
{
	struct sockaddr_storage at;
	socklen_t n = mk_addr_make(address, port, &at);
	int fd, r;

	if (n == 0)
		return -EINVAL;
	fd = socket(at.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0 && errno == EAFNOSUPPORT && address[0] == '\0')
		return bound_socket("0.0.0.0", port, shared);
	if (fd < 0)
		return -errno;
	if (set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1) < 0 ||
	    set_option(fd, SOL_SOCKET, SO_REUSEPORT, shared) < 0 ||
	    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1) < 0 ||
	    (at.ss_family == AF_INET6 && set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0) < 0) ||
	    bind(fd, (struct sockaddr *)&at, n) < 0) {
		r = -errno;
		close(fd);
		return r;
	}
	return fd;
}

static int open_socket(const char *address, uint16_t port, int backlog)
{
	int fd = bound_socket(address, port, true), r;

	if (fd >= 0 && listen(fd, backlog) < 0) {
		r = -errno;
		close(fd);
		return r;
	}
	return fd;
}

unsigned mk_listeners_accepted(void)
{
	return accepted_by_all;
}

int mk_listener_bind_error(const char *address, uint16_t port)
{
	int fd = bound_socket(address, port, false);

	if (fd < 0)
		return -fd;
	close(fd);
	return 0;
}

int mk_listener_probe(const char *address, uint16_t port, struct mk_diag *d)
{
	int error = heritage_of(address, port) != NULL ? 0 : mk_listener_bind_error(address, port);

	if (error == 0)
		return 0;
	mk_diag_add(d, "%s, port %u: %s", address[0] != '\0' ? address : "all addresses",
		(unsigned)port, strerror(error));
	return -MK_EIO;
}

/* Lanes share sockets if there are more of them. */
static int adopt_socket(const struct heritage *h, unsigned lane)
{
	int fd = fcntl(h->fd[lane % h->n], F_DUPFD_CLOEXEC, 3);

	return fd < 0 ? -errno : fd;
}

static uint16_t port_of(int fd)
{
	struct sockaddr_storage at;
	socklen_t n = sizeof at;
	struct mk_addr a;

	if (getsockname(fd, (struct sockaddr *)&at, &n) < 0)
		return 0;
	mk_addr_set(&a, &at);
	return a.port;
}

static uint32_t refused_metric(const struct mk_buf *label, const char *reason)
{
	struct mk_buf b = { 0 };
	uint32_t id;

	mk_buf_add(&b, label->p, label->n);
	mk_metric_label(&b, "reason", mk_strz(reason));
	id = mk_metric_id("meerkat_connections_refused_total",
		"connections closed before anything was read", MK_COUNTER, mk_buf_z(&b));
	mk_buf_free(&b);
	return id;
}

static void make_metrics(struct mk_listener *l)
{
	struct mk_buf b = { 0 };

	mk_metric_label(&b, "listener", mk_strz(l->name));
	l->m_many = refused_metric(&b, "address_limit");
	l->m_fast = refused_metric(&b, "address_rate");
	l->m_proxy = refused_metric(&b, "proxy_header");
	l->m_descriptors = refused_metric(&b, "no_descriptor");
	l->m_accepted = mk_metric_id("meerkat_connections_accepted_total",
		"connections taken", MK_COUNTER, mk_buf_z(&b));
	mk_buf_free(&b);
}

static int read_trusted(struct mk_listener *l, const char *const *from, struct mk_diag *d)
{
	unsigned n = 0;

	while (from != NULL && from[n] != NULL)
		n++;
	l->trusted = mk_alloc((n + 1) * sizeof *l->trusted);
	for (; l->trusted_n < n; l->trusted_n++)
		if (!mk_prefix_read(from[l->trusted_n], &l->trusted[l->trusted_n])) {
			mk_diag_add(d, "listener %s: '%s' is not an address or prefix",
				l->name, from[l->trusted_n]);
			return -MK_EIO;
		}
	return 0;
}

int mk_listener_start(const struct mk_listener_conf *conf, struct mk_diag *d,
                      struct mk_listener **out)
{
	const char *address = conf->address != NULL ? conf->address : "";
	int backlog = conf->backlog > 0 ? conf->backlog : SOMAXCONN;
	const struct heritage *h = heritage_of(address, conf->port);
	unsigned lanes = h != NULL && h->n > mk_worker_count ? h->n : mk_worker_count;
	struct mk_listener *l = mk_alloc(sizeof *l);

	l->address = mk_strdup(address);
	l->name = mk_strdup(conf->name != NULL ? conf->name : "listener");
	l->is_exempt = conf->is_exempt;
	l->is_full = conf->is_full;
	l->accepted = conf->accepted;
	l->arg = conf->arg;
	l->per_address = conf->per_address;
	l->accepts_per_second = conf->accepts_per_second;
	l->port = conf->port;
	l->proxy = conf->proxy;
	l->is_for_own_servers = conf->is_for_own_servers;
	if (read_trusted(l, conf->proxy_from, d) < 0)
		goto fail;
	l->lanes = mk_alloc(lanes * sizeof *l->lanes);
	for (; l->lane_n < lanes; l->lane_n++) {
		struct lane *lane = &l->lanes[l->lane_n];

		lane->l = l;
		lane->reserve = lane->parked = -1;
		mk_list_init(&lane->waiting);
		mk_watch_init(&lane->watch, h != NULL ? adopt_socket(h, l->lane_n)
			: open_socket(address, l->port, backlog), &lane_ops);
		if (lane->watch.fd < 0) {
			mk_diag_add(d, "listener %s: %s, port %u: %s", l->name,
				address[0] != '\0' ? address : "all addresses",
				(unsigned)l->port, strerror(-lane->watch.fd));
			goto fail;
		}
		mk_socket_keepalive(lane->watch.fd, MK_KEEPALIVE_IDLE_S);
		if (conf->accepts_in_pause)
			lane->watch.heard_in = MK_HEARD_ALWAYS;
		/* Port 0: the kernel picks one for the first, then all have it. */
		l->port = port_of(lane->watch.fd);
		lane->reserve = open("/dev/null", O_RDONLY | O_CLOEXEC);
	}
	make_metrics(l);
	mk_list_push(&running, &l->node);
	mk_workers_call(lanes_open, l);
	*out = l;
	return 0;
fail:
	listener_free(l);
	return -MK_EIO;
}

void mk_listener_stop(struct mk_listener **lp)
{
	struct mk_listener *l = *lp;

	*lp = NULL;
	if (l == NULL)
		return;
	mk_workers_call(lanes_close, l);
	listener_free(l);
}

static void lanes_pause(struct mk_worker *w, void *arg)
{
	struct mk_listener *l = arg;

	for (unsigned i = w->index; i < l->lane_n; i += mk_worker_count) {
		mk_watch_set(&l->lanes[i].watch, 0);
		mk_wtimer_stop(&l->lanes[i].pause);
	}
}

void mk_listener_pause(struct mk_listener *l, bool pauses)
{
	mk_workers_call(pauses ? lanes_pause : lanes_open, l);
}

void *mk_listener_arg(const struct mk_listener *l)
{
	return l->arg;
}

uint16_t mk_listener_port(const struct mk_listener *l)
{
	return l->port;
}

void mk_listener_gone(const struct mk_addr *peer)
{
	mk_limit_leave(peer);
}
