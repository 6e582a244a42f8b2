/*
 * net/consumers.h - for whom the workers' sockets are open
 *
 * A table leads from a descriptor to its watch. Owners are asked for the consumer only during a count, so a
 * socket costs ten bytes and no lock.
 */
#ifndef MK_NET_CONSUMERS_H
#define MK_NET_CONSUMERS_H

#include "base/map.h"
#include "net/conn.h"

#define MK_DESCRIPTORS_MAX (1 << 26)

enum mk_consumer_kind {
	MK_CONSUMER_SERVER,            /* its own links                         */
	MK_CONSUMER_SESSIONS,          /* all of them; max_resources limits these */
	MK_CONSUMER_ACCOUNT,           /* or a component's domain               */
	MK_CONSUMER_ADDRESS,
	MK_CONSUMER_OUTGOING,          /* the links that a plugin has opened    */
	MK_CONSUMER_CONNECTING,        /* all attempts to reach a server        */
	MK_CONSUMER_CLOSING,           /* all that wait for their peer's end    */
};
/* Borrows from the socket's owner. An address has `address`; other kinds may have a name. */
struct mk_consumer {
	enum mk_consumer_kind kind;
	const char *name;
	const struct mk_addr *address;
};
const char *mk_consumer_kind_name(enum mk_consumer_kind kind);

struct mk_socket_ops {
	struct mk_watch_ops watch;
	struct mk_consumer (*consumer)(struct mk_watch *w);
	/* Closes the socket without waiting for the peer. It may free w. */
	void (*evict)(struct mk_watch *w);
};
/* w is this worker's, and its ops are part of a struct mk_socket_ops. Without a socket, nothing happens. */
void mk_socket_track(struct mk_watch *w);
/* Before the socket is closed, or leaves w or this worker. It need not be tracked. */
void mk_socket_untrack(const struct mk_watch *w);
/* The lowest descriptor that was ever tracked, or MK_DESCRIPTORS_MAX. Any thread. */
int mk_consumers_lowest_fd(void);

/* Knows the owners of connections. Set before there are workers; NULL: all are the server's own. */
extern struct mk_consumer (*mk_conn_consumer)(const struct mk_conn *c);

/* An element of a map that is zeroed at first, and that one thread uses at a time. */
struct mk_consumer_count {
	struct mk_map_node node;
	enum mk_consumer_kind kind;
	unsigned sockets, to_evict;
	char name[];
};
/* Adds this worker's sockets. */
void mk_consumers_count(struct mk_map *counts);
/* Evicts this worker's sockets while their consumers' to_evict lasts, and returns how many. */
unsigned mk_consumers_evict(struct mk_map *counts);
void mk_consumers_free(struct mk_map *counts);

#endif
