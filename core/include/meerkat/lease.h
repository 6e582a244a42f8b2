/*
 * meerkat/lease.h - a node of a cluster serves only while it holds a lease
 *
 * Without one it is paused: workers read no socket and run no timer, and storage calls wait. The pause ends
 * when the node gets a lease again, or with the process. Most plugins need not know of it.
 */
#ifndef MK_LEASE_H
#define MK_LEASE_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* Always false on a server that is not a node. Any thread. */
MK_API bool mk_server_is_paused(void);

/*
 * For a backend that lets the database refuse a late write. Call it when you send the write, on the thread of
 * the core's call. deadline is the backend's own, by mk_now_usec. Returns that, or the end of the lease if it
 * is earlier and the write could replace a row of the next owner.
 */
MK_API mk_usec mk_write_deadline(mk_usec deadline);

MK_END_DECLS
#endif
