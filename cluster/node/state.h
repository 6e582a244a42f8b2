/*
 * node/state.h - what a node remembers of its last start, in a file
 */
#ifndef MK_CLUSTER_NODE_KEPT_H
#define MK_CLUSTER_NODE_KEPT_H

#include "base/buf.h"
#include "cluster/wire/control.h"

struct mk_node_state {
	uint64_t epoch;                /* of the last process; 0 = there was none */
	size_t n;
	char *address[MK_NODES_MAX];   /* of other nodes                        */
};

/* A file that is not there is an empty one. -MK_EIO, -MK_EINVAL after a line in d. */
int  mk_node_state_read(const char *path, struct mk_node_state *out, struct mk_diag *d);
void mk_node_state_free(struct mk_node_state *k);
/* The text of such a file. */
void mk_node_state_text(struct mk_buf *b, uint64_t epoch, const char *const *address, size_t n);

#endif
