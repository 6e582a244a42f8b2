/*
 * meerkat/replicated.h - for a storage backend that keeps a copy of its database on each node
 *
 * A node gets its id from storage, so such a backend starts before the cluster does. The core gives it
 * tunnels to the same backend on other nodes, on the cluster's port and inside its TLS, and tells it when
 * nodes join, leave or are upgraded. A node of a cluster can have one such backend.
 */
#ifndef MK_REPLICATED_H
#define MK_REPLICATED_H

#include <meerkat/backend.h>

MK_BEGIN_DECLS

/* A tunnel begins with one greeting in each direction. The backend defines the bytes. */
struct mk_greeting { uint8_t bytes[16]; };

/* Those that return a status return 0, or -MK_E... after a line in d. Any thread; they may block. */
struct mk_replicated_ops {
	uint32_t size;
	/* An authenticated node has dialled. Returns a stream socket, which the core takes and connects to
	 * the tunnel, or -1. The answer is sent in both cases. */
	int  (*accept)(struct mk_backend_db *db, const struct mk_greeting *g, struct mk_greeting *answer_out);
	/* A number other than 0 that all copies of this database share. Tokens carry it. */
	uint64_t (*identity)(struct mk_backend_db *db);
	/* `cluster join` with the token of another database, whose copy this server has from its next start
	 * on. It should refuse if that would hide data. */
	int  (*join)(struct mk_backend_db *db, bool is_dry_run, struct mk_diag *d);
	/* `cluster forget`, or with node NULL `cluster leave`. A node without a copy is no error. */
	int  (*remove)(struct mk_backend_db *db, const char *node, struct mk_diag *d);
	/* Adds lines for `cluster status`. */
	void (*describe)(struct mk_backend_db *db, struct mk_diag *d);
	/* An upgrade has succeeded, and this process ends without db_close. The new one has opened the
	 * database already, and waits for the files. */
	void (*hand_over)(struct mk_backend_db *db);
};

struct mk_replicated_node {
	const char *name, *address;    /* NULL: this server is not a node */
	struct mk_conf_list seeds;     /* addresses at which other nodes may be */
	bool recovers;                 /* `cluster recover`: this copy is to become the only one */
};

/* In db_open. *node_out is valid until mk_replicated_close. 0, or -MK_E... after a line in d. */
MK_API int  mk_replicated_open(const struct mk_replicated_ops *ops, struct mk_backend_db *db,
	struct mk_diag *d, const struct mk_replicated_node **node_out);
/* Accepts tunnels from now on, although the cluster has not started. In an upgrade, they go to the old
 * process until the new one takes over. Any thread. 0, or -MK_E... after a line in d. */
MK_API int  mk_replicated_listen(struct mk_diag *d);
/*
 * Opens a tunnel, and returns a stream socket that the caller closes, or -MK_E... It blocks for up to 2
 * seconds. A tunnel ends after about 4 seconds if the other node hangs or can't be reached. cluster.patience
 * multiplies both times. Any thread.
 */
MK_API int  mk_replicated_dial(const char *address, const struct mk_greeting *g,
	struct mk_greeting *answer_out);
/* Ends all tunnels. No mk_replicated_dial may be in progress, and no op is called afterwards. */
MK_API void mk_replicated_close(struct mk_backend_db *db);

MK_END_DECLS
#endif
