/*
 * node/state.h - the state file: this node's last epoch, and the addresses of the other nodes
 */
#ifndef MK_CLUSTER_NODE_STATE_H
#define MK_CLUSTER_NODE_STATE_H

#include "base/buf.h"
#include "cluster/wire/control.h"

struct mk_node_state {
	uint64_t epoch;                /* of the previous process; 0: there was none */
	size_t n;
	char *address[MK_NODES_MAX];   /* of other nodes                        */
};

/* A missing file counts as empty. Returns -MK_EIO or -MK_EINVAL after adding an error to d. */
int  mk_node_state_read(const char *path, struct mk_node_state *out, struct mk_diag *d);
void mk_node_state_free(struct mk_node_state *k);
/* Appends the text of a state file to b. */
void mk_node_state_text(struct mk_buf *b, uint64_t epoch, const char *const *address, size_t n);

#endif
