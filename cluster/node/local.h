/*
 * node/local.h - the state of this node, for the files that implement node.h
 */
#ifndef MK_CLUSTER_NODE_LOCAL_H
#define MK_CLUSTER_NODE_LOCAL_H

#include <pthread.h>
#include "base/list.h"
#include "cluster/lease/lease.h"
#include "cluster/node/dialer.h"
#include "cluster/node/inner.h"
#include "cluster/node/sockets.h"
#include "cluster/node/state.h"

struct peer {
	char name[MK_NODE_NAME_MAX + 1];       /* "": the slot is free */
	bool is_up;
	bool is_relayed;               /* a channel to it has gone through a third node */
	struct mk_member shown;        /* what was last reported of it; epoch 0: nothing */
	_Atomic uint64_t epoch;
};

/* Workers may still read these after the control thread has ended. */
struct tables { struct mk_directory *directory; struct mk_share *share; struct mk_homes *homes; };

struct mk_local_node {
	/* Set by mk_node_open. */
	const struct mk_config_cluster *conf;  /* valid until the start; a reload frees it */
	char name[MK_NODE_NAME_MAX + 1], address[MK_NODE_ADDRESS_MAX + 1];
	int64_t timeout_factor;
	const char *data_dir;                  /* as conf                       */
	char *file;                            /* path of the state file */
	uint8_t cluster[MK_CLUSTER_ID];
	uint64_t key[2];                       /* hash key for fingerprints */
	uint64_t epoch;
	struct mk_node_state state;
	struct mk_peer_auth *auth;
	/* Inherited from the previous process in an upgrade. */
	int listener;                          /* -1: none */
	int others;
	bool is_inherited;
	struct { uint64_t *v; size_t n; } open;
	/* Set by mk_node_start; control thread only. */
	const struct mk_node_events *events;
	struct mk_pool *pool;                  /* for DNS lookups and the state file */
	struct mk_sockets *sockets;
	struct mk_mesh *mesh;
	struct mk_dialer *dialer;
	struct mk_lease *lease;
	bool has_served;                       /* it has had a lease                    */
	struct tables tables;
	struct mk_list requests;               /* ownership requests without an answer */
	char trouble[256];
	bool is_leaving;
	int others_up;
	/* Shared with other threads. */
	pthread_t thread;
	_Atomic bool is_over, is_replaced;
	_Atomic(struct mk_homes *) homes;
	_Atomic uint32_t minor[MK_NODES_MAX];  /* wire version by peer; 0 before its first channel */
	pthread_mutex_t lock;                  /* protects the two fields below */
	struct peer peer[MK_NODES_MAX];        /* written by the control thread */
	bool is_running;                       /* the control thread accepts requests */
};
extern struct mk_local_node mk_local;

/* node.c */
#define MK_NODE_SEEDS_MAX (256 + MK_NODES_MAX)
/* Fills seeds from the settings, their file and the state. Returns how many there are. Some point into
 * *text_out, which the caller passes to free(). */
size_t mk_node_list_seeds(const struct mk_config_cluster *c, const struct mk_node_state *state,
	const char *seeds[MK_NODE_SEEDS_MAX], char **text_out);
/* mk_sockets_new, for a loop that also accepts tunnels. An error has a line in d. */
int  mk_node_new_sockets(const struct mk_peer_auth *auth, struct mk_pool *names, int64_t timeout_factor,
	struct mk_diag *d, struct mk_sockets **out);
void mk_node_explain_listening(const char *address, int error, struct mk_diag *d);

/* requests.c */
/* Runs m->fn on the control thread. Returns false if that has ended. */
bool mk_node_post(struct mk_msg *m);
/* Gives the lease back with these flags, and sends LEAVE to all peers, once. Control thread. */
void mk_node_send_leave(unsigned flags);
/* Completes an ownership request on its worker. */
void mk_node_answer(struct mk_ownership_request *c, int home);

/* lease.c. Control thread, unless noted. */
void mk_node_lease_start(void);                /* main thread, before the control thread starts */
void mk_node_lease_stop(bool is_replaced);     /* main thread, after it has ended */
void mk_node_lease_run(void);                  /* in each loop iteration        */
void mk_node_lease_configure(int64_t failover_delay_ms, int64_t takeover_wait_ms);
/* Events of the mesh. */
void mk_node_lease_ask(void);
void mk_node_lease_linked(const char *name, uint64_t process);
bool mk_node_lease_receive(const char *name, uint64_t process, struct mk_str message);
void mk_node_lease_renewed(uint64_t process);
void mk_node_lease_outdated(struct mk_str name, uint32_t minor);
/* Notes the stop on disk, and returns the flags for mk_node_lease_leave. Any thread that may block. */
unsigned mk_node_lease_prepare_leave(void);
void mk_node_lease_leave(unsigned flags);
/* True while this node serves. Otherwise it leaves the accounts of lost peers alone. */
bool mk_node_may_take_over(void);
void mk_node_name_unreachable_members(struct mk_buf *names);
/* Pauses this process for good, and has it executed again. */
void mk_node_restart(const char *reason);

/* visible.c */
/* The failure detector or the lease protocol may have another opinion of this peer, or of any. */
void mk_node_show(int peer);
void mk_node_show_all(void);

/* peers.c */
/* Returns the peer of this name, which is added if need be; MK_NODE_NONE if all slots are in use. */
int  mk_node_add_peer(const char *name);
/* These set the callbacks through which each part reports to this node. */
void mk_node_wire_mesh(struct mk_mesh_conf *c);
void mk_node_wire_tables(struct mk_share_conf *share, struct mk_homes_conf *homes);
void mk_node_wire_dialer(struct mk_dialer_conf *c);
extern const struct mk_relay_ops mk_node_relay_ops;

/* open.c */
int  mk_node_load_auth(const struct mk_config *c, struct mk_diag *d, struct mk_peer_auth **out);
/* Saves the epoch, and the addresses of all nodes that were seen within the last hour. */
void mk_node_save_state(void);

/* inherit.c: enters the accounts of the previous process in the new directory. */
void mk_node_adopt_inherited(void);

/* changes.c: the home node of that account, or with NULL of any, may be another one now. */
void mk_node_note_change(void *arg, const uint64_t *account);

#endif
