/*
 * member/member.h - which nodes there are, and which of them are alive
 *
 * Each node decides for itself, from what it hears. It takes what came from others and the
 * time, and returns messages and changes. It opens no connection: who does tells it which
 * processes have a link with this one.
 *
 *	ALIVE --silent--> SUSPECT --nobody hears it--> UNREACHABLE --a minute--> DEAD
 *	  ^----------------heard again, or a witness----------'                   |
 *	  ^--------------------------a new link-----------------------------------'
 *	any --it says so--> LEFT
 */
#ifndef MK_CLUSTER_MEMBER_MEMBER_H
#define MK_CLUSTER_MEMBER_MEMBER_H

#include "cluster/env.h"
#include "cluster/wire/control.h"

enum mk_member_state {
	MK_MEMBER_ALIVE,
	MK_MEMBER_SUSPECT,             /* silent, but still counted on          */
	MK_MEMBER_UNREACHABLE,         /* what it has is hidden, and kept       */
	MK_MEMBER_DEAD,                /* what it has is forgotten              */
	MK_MEMBER_LEFT,                /* the same, at its own wish             */
};

struct mk_member {
	char name[MK_NODE_NAME_MAX + 1];
	uint64_t epoch;                /* of the process                        */
	enum mk_member_state state;
	mk_usec since;                 /* when that state began                 */
	bool is_linked;
};
/* Whether others may count on it, and see what it has. */
static inline bool mk_member_is_visible(const struct mk_member *m)
{
	return m->state <= MK_MEMBER_SUSPECT;
}

struct mk_members_conf {
	struct mk_env *env;            /* for time and chance                   */
	const char *name;              /* this node                             */
	void *arg;
	/* To that node, or to all that have a link (NULL). What can't be sent is dropped. */
	void (*send)(void *arg, const struct mk_member *to, const struct mk_control *c);
	/* A member has another state than `was`. If another process takes over its name, the
	 * old one becomes DEAD first, unless it had left. */
	void (*changed)(void *arg, const struct mk_member *m, enum mk_member_state was);
};

struct mk_members;
struct mk_members *mk_members_new(const struct mk_members_conf *c);
void mk_members_free(struct mk_members **m);
/* From now on a silent node stays SUSPECT this much longer before it is UNREACHABLE. */
void mk_members_set_extra_time(struct mk_members *m, mk_usec time);

/* NULL: there is none. Members stay where they are until they are forgotten: an hour after
 * they became DEAD or LEFT, at the next mk_members_run. */
const struct mk_member *mk_members_find(const struct mk_members *m, struct mk_str name);
/* 0 <= k < mk_members_count, in no order; this node is not among them. */
size_t mk_members_count(const struct mk_members *m);
const struct mk_member *mk_members_at(const struct mk_members *m, size_t k);

/* A process wants a link. MK_REFUSED_NOT: it may have one. Otherwise *known_epoch_out is the
 * epoch of the process that has the name. */
enum mk_refusal mk_members_judge(const struct mk_members *m, const struct mk_who *who,
                                 uint64_t *known_epoch_out);
/* A process that was not refused has a link now. */
void mk_members_linked(struct mk_members *m, const struct mk_who *who);
/* It has none any more. That alone says little: the clock of its silence goes on. */
void mk_members_unlinked(struct mk_members *m, struct mk_str name);
/* Its machine says that the process is gone. */
void mk_members_gone(struct mk_members *m, struct mk_str name);
/* Any frame came from that member; c is NULL if the frame is for somebody else. */
void mk_members_heard(struct mk_members *m, struct mk_str from, const struct mk_control *c);
/* Nothing has come from it for too long: a new link may do better. */
bool mk_members_is_silent(const struct mk_members *m, struct mk_str name);

/* A member that this node hears, and that may reach the one of that name, which need not be a member. NULL:
 * there is none. */
const struct mk_member *mk_members_between(const struct mk_members *m, struct mk_str name);

/* Does what is due, and returns when to call it next. */
mk_usec mk_members_run(struct mk_members *m);
/* 0 to 8: how much this process seems to be late itself. It waits longer for others then. */
unsigned mk_members_strain(const struct mk_members *m);

#endif
