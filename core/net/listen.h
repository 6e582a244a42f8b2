/*
 * net/listen.h - accepting connections on every worker
 *
 * One SO_REUSEPORT socket per worker and address; EMFILE is handled with a
 * reserve descriptor; addresses are limited (per /32, /64) before anything is
 * allocated; a PROXY header (v1, v2) is read first where the listener says so
 * and the peer is trusted.
 */
#ifndef MK_NET_LISTEN_H
#define MK_NET_LISTEN_H

#include "net/conn.h"

struct mk_listener;
struct mk_listener_conf {
	const char *name;              /* for logs and metrics                  */
	const char *address;           /* "::", "127.0.0.1"; "" = all, v4 and v6 */
	uint16_t port;
	int backlog;
	bool proxy;                    /* PROXY header expected from proxy_from;
	                                * others are clients by themselves      */
	const char *const *proxy_from; /* "192.0.2.0/24", "::1"; NULL-terminated */
	uint32_t per_address;          /* connections of an address; 0 = any    */
	uint32_t accepts_per_second;   /* per address; 0 = any                  */
	/* May be NULL: whether these two limits do not apply to peer. On the accepting worker. */
	bool (*is_exempt)(const struct mk_listener *l, const struct mk_addr *peer);
	/* May be NULL: whether the owner has no room for another connection on this worker. Then clients
	 * wait in the kernel, and it is asked again after a pause. */
	bool (*is_full)(void);
	/* On the accepting worker. fd taken: non-blocking, TCP_NODELAY. peer:
	 * borrowed; what the PROXY header said, if there was one. */
	void (*accepted)(struct mk_listener *l, int fd, const struct mk_addr *peer);
	void *arg;                     /* mk_listener_arg                       */
	bool accepts_in_pause;         /* of the node (loop/pause.h)            */
	bool is_for_own_servers;       /* may have descriptors that clients can't */
};
/* Before the first start: whether the port is free. A second server of the same user would
 * otherwise share it, and get half of the connections. -MK_EIO with a line in d. */
int  mk_listener_probe(const char *address, uint16_t port, struct mk_diag *d);
/* Main thread, workers running; conf is copied. port 0: the kernel picks one.
 * -MK_EIO with a line in d. */
int  mk_listener_start(const struct mk_listener_conf *conf, struct mk_diag *d,
                       struct mk_listener **out);
/* No accept after it returns, and *l is gone; connections live on. Main thread,
 * workers running. */
void mk_listener_stop(struct mk_listener **l);
/* While it pauses, new connections wait in the kernel. Main thread, workers running. */
void mk_listener_pause(struct mk_listener *l, bool pauses);
/*
 * Sockets outlive a process, and with them the clients that wait there. Calls fn for each
 * listener that runs; its sockets stay its own. Main thread.
 */
void mk_listeners_each(void (*fn)(void *arg, const char *address, uint16_t port, const int *fd,
	unsigned n), void *arg);
/* The next listener for this address and port takes over these n sockets, and those of earlier
 * calls, instead of making some. Main thread. */
void mk_listener_inherit(const char *address, uint16_t port, const int *fd, unsigned n);
/* Closes them, once all listeners have what is theirs. */
void mk_listener_disinherit(void);
/* The errno with which a new socket can't be bound there, or 0. */
int mk_listener_bind_error(const char *address, uint16_t port);
/* Rises with each connection that any listener accepts. Any thread. */
unsigned mk_listeners_accepted(void);
void *mk_listener_arg(const struct mk_listener *l);
uint16_t mk_listener_port(const struct mk_listener *l);
/* A connection that accepted() was called for ended: once for each, with the
 * peer it came with, whatever the limits. Any thread. */
void mk_listener_gone(const struct mk_addr *peer);

#endif
