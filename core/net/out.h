/*
 * net/out.h - output that waits: a queue of blocks
 *
 * Part of a connection, owned by its worker. An empty queue holds no block; blocks come from a
 * cache per thread, which ends with the thread.
 */
#ifndef MK_NET_OUT_H
#define MK_NET_OUT_H

#include <sys/uio.h>
#include "base/buf.h"

struct mk_out_block;
struct mk_pack;                        /* meerkat/pack.h                    */
struct mk_unpack;
struct mk_out {
	struct mk_out_block *head;     /* also points to the last block         */
	uint32_t bytes;
	uint32_t limit;                /* of bytes, for the owner; 0 = none     */
};

void mk_out_copy(struct mk_out *out, const char *p, size_t n);
/* Removes the first n bytes, after they were written. */
void mk_out_consume(struct mk_out *out, size_t n);
void mk_out_drop(struct mk_out *out);
/* Empties this thread's cache of blocks. */
void mk_out_free_spares(void);
/* Serialise the queue for another process, and append it to a queue there. */
void mk_out_pack(const struct mk_out *out, struct mk_pack *p);
void mk_out_unpack(struct mk_out *out, struct mk_unpack *u);
/* Fills at most max iovecs from the head of the queue. Returns their number, with their size in *total. */
unsigned mk_out_pieces(const struct mk_out *out, struct iovec *v, unsigned max, size_t *total);

#endif
