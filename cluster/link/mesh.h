/*
 * link/mesh.h - a control link and a data link between each two nodes
 *
 * A node dials its seeds, and the nodes that its peers have links to. The first frame from each side
 * identifies it. If two links result, both sides keep the same one. Frames on control links go to member/,
 * which decides which nodes are alive.
 */
#ifndef MK_CLUSTER_LINK_MESH_H
#define MK_CLUSTER_LINK_MESH_H

#include "cluster/env.h"
#include "cluster/member/member.h"

struct mk_mesh_conf {
	struct mk_env *env;
	uint8_t cluster[MK_CLUSTER_ID];        /* nodes with another cluster id are refused */
	const char *name;                      /* of this node; copied          */
	const char *address;                   /* where this node listens; copied */
	/*
	 * Addresses of other nodes; copied. Include those that the previous process knew, or the node stays
	 * alone when its configured seeds are down.
	 */
	const char *const *seeds;
	size_t seeds_n;
	/*
	 * Higher than that of any earlier process of this name: the number of starts << 32, and 32 random
	 * bits.
	 */
	uint64_t epoch;

	void *arg;
	void (*changed)(void *arg, const struct mk_member *m, enum mk_member_state was);
	/* The node at that address refused this one. The mesh keeps trying. */
	void (*refused)(void *arg, const char *address, enum mk_refusal why);
	/*
	 * Peers know a higher epoch for this name, so this process took a new one. Save it for the next
	 * start.
	 */
	void (*renewed)(void *arg, uint64_t epoch);

	/*
	 * Events of the data link to a member: opened (or replaced), closed, a frame arrived, room to send
	 * again.
	 */
	void (*linked)(void *arg, const char *name, uint64_t epoch);
	void (*unlinked)(void *arg, const char *name);
	void (*received)(void *arg, const char *name, const struct mk_control *c);
	void (*writable)(void *arg);
	/* A link was closed because of a malformed frame. May be NULL. */
	void (*broken)(void *arg, const char *address);

	/* These four may be NULL. A control link is open, and `changed` may follow. */
	void (*greeted)(void *arg, const char *name, uint64_t epoch);
	/* That node has been refused, or has refused this one, because its wire version is too old. */
	void (*outdated)(void *arg, struct mk_str name, uint32_t minor);
	/* A LEASE frame has arrived; false if it is malformed. */
	bool (*lease_received)(void *arg, const char *name, uint64_t epoch, struct mk_str message);
	/* True if that process may have a data link and channels. Without it, each member may. */
	bool (*admits)(void *arg, const char *name, uint64_t epoch);

	/* A heartbeat is about to leave, and LEASE frames that are sent now share its packet. May be NULL. */
	void (*before_heartbeat)(void);

	/*
	 * All three or none. Whether that process shares the database: MK_REFUSED_NOT, _CLUSTER or
	 * _UNPROVEN. Until it does, nothing that it says is obeyed.
	 */
	enum mk_refusal (*verify)(const struct mk_who *who);
	/* A peer has a link to that process. */
	void (*vouched)(uint64_t epoch);
	/* That process has answered MK_REFUSED_CLUSTER or _UNPROVEN. */
	void (*doubted)(uint64_t epoch, enum mk_refusal why);
};

struct mk_mesh;
/* Returns -MK_ECONFLICT if the address is in use. */
int mk_mesh_new(const struct mk_mesh_conf *c, struct mk_mesh **out);
/* Sends LEAVE to all peers, closes all links, and opens no new ones. */
void mk_mesh_leave(struct mk_mesh *m);
void mk_mesh_free(struct mk_mesh **m);
/* Sends on the data link. Returns false if there is none or it is full; `linked` or `writable` follows. */
bool mk_mesh_send(struct mk_mesh *m, const char *name, const struct mk_control *c);
/* Sends on the control link, or drops the message. */
void mk_mesh_send_lease(struct mk_mesh *m, const char *name, struct mk_str message);
/* See mk_mesh_conf.admits. */
bool mk_mesh_admits(const struct mk_mesh *m, const char *name, uint64_t epoch);
const struct mk_members *mk_mesh_members(const struct mk_mesh *m);
/* See mk_members_set_extra_time. */
void mk_mesh_set_extra_time(struct mk_mesh *m, mk_usec time);
/* Name, address and epoch of this process. */
struct mk_who mk_mesh_self(const struct mk_mesh *m);
/* Returns the address of a node, or NULL if it is unknown. */
const char *mk_mesh_address(const struct mk_mesh *m, const char *name);

#endif
