/*
 * stream/alpn.c - chooses the listener for a connection by ALPN (RFC 7301, XEP-0368)
 *
 * The ClientHello stays in the socket. So the chosen listener does the whole handshake with its own settings,
 * such as the request for a server's certificate, and needs to know nothing of the shared port.
 *
 * ALPN is optional for XMPP clients. Without it, an HTTP listener does the handshake, and the first byte
 * decides (link.c).
 */
#include "stream/alpn.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "net/consumers.h"
#include "net/limit.h"
#include "tls/hello.h"
#include "base/ban.h"

#define PAUSE_MS 100

struct pending {
	struct mk_list node;
	struct mk_acceptor *acceptor;  /* ref                                   */
	struct mk_addr peer;
	struct mk_watch watch;
	struct mk_wtimer timeout, pause;
	bool is_undecided;
};

static _Thread_local struct mk_list all;       /* oldest first; valid if count > 0 */
static _Thread_local uint32_t count;

/* Frees p. to: who takes the connection; NULL closes it. */
static void finish(struct pending *p, struct mk_acceptor *to)
{
	mk_watch_set(&p->watch, 0);
	mk_socket_untrack(&p->watch);
	mk_wtimer_stop(&p->timeout);
	mk_wtimer_stop(&p->pause);
	mk_list_remove(&p->node);
	count--;
	if (p->is_undecided) {
		mk_link_accept_undecided(to, p->watch.fd, &p->peer);
	} else if (to != NULL) {
		atomic_store(&to->port, atomic_load(&p->acceptor->port));
		mk_acceptor_take(to, p->watch.fd, &p->peer);
	} else {
		close(p->watch.fd);
		mk_limit_waited(&p->peer);
		mk_listener_gone(&p->peer);
	}
	mk_acceptor_unref(&p->acceptor);
	mk_free(p);
}

static void close_oldest(void) { finish(MK_CONTAINER(mk_list_pop(&all), struct pending, node), NULL); }
static void on_timeout(struct mk_wtimer *t) { finish(MK_CONTAINER(t, struct pending, timeout), NULL); }
static void on_pause_end(struct mk_wtimer *t)
{
	mk_watch_again(&MK_CONTAINER(t, struct pending, pause)->watch);
}

/* The kind of listener for the first XMPP protocol that the client offers, or NULL. */
static const char *wanted_kind(struct mk_hello *h)
{
	for (struct mk_str name; (name = mk_hello_next_protocol(h)).n > 0;) {
		if (mk_str_eqz(name, "xmpp-client"))
			return "c2s";
		if (mk_str_eqz(name, "xmpp-server"))
			return "s2s";
	}
	return NULL;
}

/* While the node is paused (loop/pause.h), the port accepts for health checks, and no timer runs. */
static bool must_wait(const struct mk_acceptor *to)
{
	return mk_self->poll.is_paused ||
	       (to->transport != NULL ? atomic_load(&to->is_paused) : mk_admission_is_full());
}

static void on_input(struct mk_watch *w, unsigned events)
{
	static const char no_application_protocol[] = { 21, 3, 3, 0, 2, 2, 120 };
	struct pending *p = MK_CONTAINER(w, struct pending, watch);
	char bytes[MK_TLS_ROOM];
	ssize_t n = recv(w->fd, bytes, sizeof bytes, MSG_PEEK);
	struct mk_hello hello = { 0 };
	struct mk_acceptor *to;
	const char *kind;

	if (n < 0 && errno == EAGAIN)
		return;
	if (n > 0 && mk_hello_from_records(bytes, (size_t)n, &hello) == -MK_EAGAIN &&
	    (size_t)n < sizeof bytes && !(events & MK_WATCH_END))
		return;
	p->is_undecided = hello.protocols.n == 0 && mk_streq(p->acceptor->module->plugin->name, "http");
	/* The port's own listener also gets malformed input, and reports it as usual. */
	kind = wanted_kind(&hello);
	if (kind == NULL) {
		finish(p, p->acceptor);
		return;
	}
	to = mk_acceptor_sibling(p->acceptor, kind);
	/* Closing with unread input would reset the connection, and could discard the alert. */
	if (to == NULL && recv(w->fd, bytes, sizeof bytes, 0) > 0)
		send(w->fd, no_application_protocol, sizeof no_application_protocol, MSG_NOSIGNAL);
	if (to != NULL && must_wait(to))
		mk_wtimer_start(&p->pause, PAUSE_MS, on_pause_end);
	else
		finish(p, to);
	mk_acceptor_unref(&to);
}

static struct mk_consumer consumer(struct mk_watch *w)
{
	const struct pending *p = MK_CONTAINER(w, struct pending, watch);

	return (struct mk_consumer){ .kind = MK_CONSUMER_ADDRESS, .address = &p->peer };
}

static void evict(struct mk_watch *w) { finish(MK_CONTAINER(w, struct pending, watch), NULL); }

void mk_alpn_dispatch(struct mk_acceptor *c, int fd, const struct mk_addr *peer)
{
	/* Edge-triggered, or the unread part of a ClientHello would keep the worker spinning. */
	static const struct mk_socket_ops ops = { { .event = on_input, .reads_all = true }, consumer, evict };
	struct pending *p = mk_alloc(sizeof *p);

	if (count > 0 && mk_preauth_exceeds_limit(count + 1))
		close_oldest();
	if (count++ == 0)
		mk_list_init(&all);
	mk_list_push(&all, &p->node);
	atomic_fetch_add(&c->refs, 1);
	p->acceptor = c;
	p->peer = *peer;
	mk_wtimer_start(&p->timeout, mk_limits()->auth_timeout_ms, on_timeout);
	mk_watch_init(&p->watch, fd, &ops.watch);
	mk_socket_track(&p->watch);
	if (mk_watch_set(&p->watch, MK_WATCH_IN) < 0)
		finish(p, NULL);
}

/* The handshake has not asked for its certificate, so it can't go to s2s. c2s sends it a stream error. */
void mk_alpn_report_server(const struct mk_link *l, const char *p, size_t n)
{
	static const char msg[] = "a server has connected to a shared port without ALPN, and is refused";
	static const char xmlns[] = "jabber:server";
	static _Thread_local struct mk_log_crowd crowd;

	if (memmem(p, n, xmlns, sizeof xmlns - 1) != NULL && mk_log_may(&crowd, MK_INFO, msg))
		mk_log(NULL, MK_INFO, msg, "listener=%s ip=%s advice=%s", l->acceptor->name,
			mk_link_remote(l), "point the _xmpps-server SRV record to a listener of kind s2s");
}

void mk_alpn_close_all(void)
{
	while (count > 0)
		close_oldest();
}
