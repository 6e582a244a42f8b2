/*
 * net/ring.h - sends to many sockets by one system call, with io_uring
 *
 * Each worker may have a ring. No send waits for its socket, so nothing is under way between two calls.
 */
#ifndef MK_NET_RING_H
#define MK_NET_RING_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#define MK_RING_SENDS 64

struct mk_ring_send {
	int fd;
	const char *p;
	size_t n;
	ssize_t result;                /* bytes that the socket took (0: it is full), or -errno */
};

/* False if a filter of system calls would kill this process for using io_uring. Main thread. */
bool mk_ring_is_safe(void);
/* Gives this thread a ring, unless the kernel is too old or refuses. */
void mk_ring_open(void);
void mk_ring_close(void);
bool mk_ring_is_open(void);
/* Sets the result of n sends, at most MK_RING_SENDS. What the ring does not take goes by send(2). */
void mk_ring_send(struct mk_ring_send *sends, unsigned n);

#endif
