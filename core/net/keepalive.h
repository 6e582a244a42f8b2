/*
 * net/keepalive.h - lets the kernel find peers that have vanished
 *
 * Its probes wake no worker, and no program at the other end. Connections inherit the options of their
 * listener, so a login pays nothing for them.
 */
#ifndef MK_NET_KEEPALIVE_H
#define MK_NET_KEEPALIVE_H

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

/* A probe wakes a phone's radio. This is just short enough for a NAT that forgets after ten minutes. */
#define MK_KEEPALIVE_IDLE_S 540

/* Probes after idle_s of silence, and gives up two minutes later. A socket that is not TCP gets none. */
static inline void mk_socket_keepalive(int fd, int idle_s)
{
	const int on = 1, interval_s = 15, probes = 8;

	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
}

#endif
