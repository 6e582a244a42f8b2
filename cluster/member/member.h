/*
 * member/member.h - membership and failure detection
 *
 * Each node decides for itself which nodes are alive, from the frames that it receives. This code opens no
 * connections: the mesh tells it about links and frames, and it answers with frames and state changes.
 *
 *	ALIVE --silent--> SUSPECT --no witness--> UNREACHABLE --a minute--> DEAD
 *	  ^---------a frame, or a witness---------------'                    |
 *	  ^--------------------------a new link------------------------------'
 *	any state --LEAVE frame--> LEFT
 */
#ifndef MK_CLUSTER_MEMBER_MEMBER_H
#define MK_CLUSTER_MEMBER_MEMBER_H

#include "cluster/env.h"
#include "cluster/wire/control.h"

enum mk_member_state {
	MK_MEMBER_ALIVE,
	MK_MEMBER_SUSPECT,             /* silent, but still used */
	MK_MEMBER_UNREACHABLE,         /* lookups ignore its directory entries */
	MK_MEMBER_DEAD,                /* its directory entries are dropped */
	MK_MEMBER_LEFT,                /* the same, after a planned shutdown */
};

struct mk_member {
	char name[MK_NODE_NAME_MAX + 1];
	uint64_t epoch;                /* of the process                        */
	enum mk_member_state state;
	mk_usec since;                 /* when that state began                 */
	bool is_linked;
};
/* True if the member is used for routing, and lookups see its directory entries. */
static inline bool mk_member_is_visible(const struct mk_member *m)
{
	return m->state <= MK_MEMBER_SUSPECT;
}

struct mk_members_conf {
	struct mk_env *env;            /* for the clock and random numbers */
	const char *name;              /* this node                             */
	void *arg;
	/*
	 * Sends to that node, or to all linked ones if `to` is NULL. A frame that can't be sent is dropped.
	 */
	void (*send)(void *arg, const struct mk_member *to, const struct mk_control *c);
	/*
	 * The member's state has changed from `was`. If a new process takes over its name, the old one
	 * becomes DEAD first, unless it had left.
	 */
	void (*changed)(void *arg, const struct mk_member *m, enum mk_member_state was);
};

struct mk_members;
struct mk_members *mk_members_new(const struct mk_members_conf *c);
void mk_members_free(struct mk_members **m);
/* From now on a silent node stays SUSPECT this much longer before it is UNREACHABLE. */
void mk_members_set_extra_time(struct mk_members *m, mk_usec time);

/*
 * Returns NULL for an unknown name. The pointer is valid until mk_members_run forgets the member, an hour
 * after it became DEAD or LEFT.
 */
const struct mk_member *mk_members_find(const struct mk_members *m, struct mk_str name);
/* Members are indexed from 0, in no particular order. This node is not among them. */
size_t mk_members_count(const struct mk_members *m);
const struct mk_member *mk_members_at(const struct mk_members *m, size_t k);

/*
 * Decides whether a process may have a link. If it is refused, *known_epoch_out is the epoch of the process
 * that holds the name.
 */
enum mk_refusal mk_members_judge(const struct mk_members *m, const struct mk_who *who,
                                 uint64_t *known_epoch_out);
/* Reports the control link of a process that mk_members_judge accepted. */
void mk_members_linked(struct mk_members *m, const struct mk_who *who);
/* Reports that its link has closed. That changes no state: only silence does. */
void mk_members_unlinked(struct mk_members *m, struct mk_str name);
/* Reports that its machine refuses connections, so the process has exited. */
void mk_members_gone(struct mk_members *m, struct mk_str name);
/* Reports any frame from that member. c is NULL if its type is unknown. */
void mk_members_receive(struct mk_members *m, struct mk_str from, const struct mk_control *c);
/* True if nothing has arrived from it for too long, so that a new link is worth trying. */
bool mk_members_is_silent(const struct mk_members *m, struct mk_str name);

/*
 * Picks a relay: a member that this node reaches, and that may reach the named node, which need not be a
 * member. Returns NULL if there is none.
 */
const struct mk_member *mk_members_between(const struct mk_members *m, struct mk_str name);

/* Runs timers, and returns when to call it next: in 50 ms, or with may_skip only for the next heartbeat. */
mk_usec mk_members_run(struct mk_members *m, bool may_skip);
/* True if each member was heard so recently that no timer is due before the next heartbeat. */
bool mk_members_are_healthy(const struct mk_members *m);
/*
 * From 0 to 8: how often this process has stalled lately. The higher it is, the longer it waits for others.
 */
unsigned mk_members_strain(const struct mk_members *m);

#endif
