/*
 * link/mesh.h - links between each two nodes: one for control, one for data
 *
 * A node dials its seeds, and whom other nodes have a link with. The first frame of each side
 * says who it is; then both keep the link that both find better. What the mesh hears about
 * nodes it gives to member/, which decides who is alive.
 */
#ifndef MK_CLUSTER_LINK_MESH_H
#define MK_CLUSTER_LINK_MESH_H

#include "cluster/env.h"
#include "cluster/member/member.h"

struct mk_mesh_conf {
	struct mk_env *env;
	uint8_t cluster[MK_CLUSTER_ID];        /* nodes of others are refused   */
	const char *name;                      /* of this node; copied          */
	const char *address;                   /* where it listens, and others dial it; copied */
	/* Addresses of other nodes, copied. An earlier process may have known more of them than
	 * people have written down: without these, a node is alone if its seeds are gone. */
	const char *const *seeds;
	size_t seeds_n;
	/* Higher than that of any earlier process of this name: the number of starts << 32,
	 * and 32 bits by chance. */
	uint64_t epoch;

	void *arg;
	void (*changed)(void *arg, const struct mk_member *m, enum mk_member_state was);
	/* The node at that address refused this one. The mesh keeps trying. */
	void (*refused)(void *arg, const char *address, enum mk_refusal why);
	/* Others know a later process of this name, so this one has a new epoch. The next start
	 * needs a higher one. */
	void (*renewed)(void *arg, uint64_t epoch);

	/* The link for data with a member: it is new (or replaces the old one), it has ended, a
	 * frame has come, there is room again. */
	void (*linked)(void *arg, const char *name, uint64_t epoch);
	void (*unlinked)(void *arg, const char *name);
	void (*received)(void *arg, const char *name, const struct mk_control *c);
	void (*writable)(void *arg);
	/* Somebody of the cluster sent what no node sends, and that link has ended. May be NULL. */
	void (*broken)(void *arg, const char *address);
};

struct mk_mesh;
/* -MK_ECONFLICT: somebody else listens at that address. */
int mk_mesh_new(const struct mk_mesh_conf *c, struct mk_mesh **out);
/* Tells all others that this node ends on purpose. From then on it has no links. */
void mk_mesh_leave(struct mk_mesh *m);
void mk_mesh_free(struct mk_mesh **m);
/* Over the link for data. False: there is none, or no room: `linked` or `writable` follow. */
bool mk_mesh_send(struct mk_mesh *m, const char *name, const struct mk_control *c);
const struct mk_members *mk_mesh_members(const struct mk_mesh *m);
/* See mk_members_set_extra_time. */
void mk_mesh_set_extra_time(struct mk_mesh *m, mk_usec time);
/* This process. */
struct mk_who mk_mesh_self(const struct mk_mesh *m);
/* Where others dial a node that has had a link; NULL: nobody knows. */
const char *mk_mesh_address(const struct mk_mesh *m, const char *name);

#endif
