/*
 * net/stalled.h - the memory of connections whose sockets take no more output
 *
 * Only these are charged for their output, so a connection that keeps up costs no accounting. Each worker has
 * its own list.
 */
#ifndef MK_NET_STALLED_H
#define MK_NET_STALLED_H

#include "net/conn.h"

/* The connection is stalled: charges its output as it is now. */
void mk_stalled_charge(struct mk_conn_extra *x);
/* It is not stalled, leaves this worker, or ends. */
void mk_stalled_release(struct mk_conn_extra *x);
/* Resets the largest of the retryable connections whose peers have stopped reading. Returns how many. */
unsigned mk_stalled_reset_largest(void);
/* For a new socket: limits the unsent bytes that the kernel takes, in proportion to limits.memory. */
void mk_stalled_limit_socket(int fd);

#endif
