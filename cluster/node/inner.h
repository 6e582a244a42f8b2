/*
 * node/inner.h - what the commands in this folder share with the rest of it
 */
#ifndef MK_CLUSTER_NODE_INNER_H
#define MK_CLUSTER_NODE_INNER_H

#include "cluster/member/member.h"
#include "cluster/node/node.h"

/* What `meerkatctl cluster status` shows of a node. */
struct mk_node_seen {
	char name[MK_NODE_NAME_MAX + 1], address[MK_NODE_ADDRESS_MAX + 1];
	bool is_here;
	enum mk_member_state state;
	bool is_joining;               /* it is reachable, but it or this node is not a member yet */
	mk_usec since;
	bool is_complete;              /* this node has all of its directory entries */
};
struct mk_node_view {
	struct mk_node_seen *node;     /* the caller frees it */
	size_t n;
	size_t sessions;               /* entries in this node's directory, of all nodes */
	bool has_live_peer;
	char trouble[256];             /* why peers refuse this node, or "" */
	char unreachable[256];         /* the members that it can't reach, or "" */
};
/* Returns -MK_ECLOSED if there is no cluster. Any thread that may block. */
int mk_node_look(struct mk_node_view *out);
/* Likewise; -MK_EAGAIN while this node lacks the directory entries of a peer that is up. */
int mk_node_check_directory(void);
/* Takes over from the members that this node can't reach, and appends their names. As mk_node_look. */
int mk_node_declare_off(struct mk_buf *names);
/* If a pause of this node has just ended, the time since it began; otherwise 0. A peer that is taken over now
 * may have been silent for so much longer than usual. Any thread. */
int64_t mk_node_ms_since_pause(void);
/* See mk_lease_all_promised_at. Any thread. */
mk_usec mk_node_all_promised_at(void);

/* Returns the path of a file in data_dir/cluster. The caller frees it. */
char *mk_node_path(const char *data_dir, const char *name);
#define MK_NODE_CA     "ca.pem"        /* certificate of the cluster's CA       */
#define MK_NODE_CA_KEY "ca.key"        /* the same with its private key         */
#define MK_NODE_ISSUED "issued"        /* "name address" of each token made here */
#define MK_NODE_OWN    "node.pem"      /* this node's certificate and key       */
#define MK_NODE_SECRET "secret"
#define MK_NODE_LEASE  "lease"         /* see lease_row.c */
#define MK_NODE_STATE   "nodes"         /* see state.h */
/* 0, or -1 with errno. */
int mk_node_make_folder(const char *data_dir);
/* These return 0, or -MK_EIO with a line in d. Reading a missing file gives -MK_ENOENT without a line. The
 * caller passes *out to free(). */
int mk_node_read_file(const char *data_dir, const char *name, char **out, size_t *n_out, struct mk_diag *d);
int mk_node_write_file(const char *data_dir, const char *name, const void *p, size_t n, struct mk_diag *d);
void mk_node_remove_file(const char *data_dir, const char *name);
/* Frees a buffer that has held a key or a secret. */
void mk_node_wipe(struct mk_buf *b);

/* Follows the name of a node that runs a version with which this one can't form a cluster. */
#define MK_NODE_OUTDATED \
	"runs a version before 0.4.0; upgrade all nodes to 0.4.0 first, or stop all of them for the upgrade"

#endif
