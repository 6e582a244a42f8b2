/*
 * move_state.h - the one move that this region takes part in: its row, and what the nodes do about it
 *
 * Functions with a store run in jobs, and return 0 or -MK_E...
 */
#ifndef REGION_MOVE_STATE_H
#define REGION_MOVE_STATE_H

#include "region.h"

/* These numbers are stored. */
enum move_stage {
	MOVE_BEGUN = 1,                /* the old region waits for the others to hold */
	MOVE_HELD,                     /* stanzas for the account wait          */
	MOVE_COPIED,                   /* the same; the directory may have changed */
	MOVE_OVER,                     /* the directory has the outcome from `serial` on */
};
struct move {
	int64_t id, serial;
	struct mk_jid *user;           /* ref                                   */
	region_id from, to;
	uint8_t stage;
	char node[MK_CLUSTER_NAME];    /* that has written the row last         */
};

/* -MK_ENOENT: there is none. The caller drops out->user, which is NULL after a failure. */
int move_read(struct mk_store *st, struct move *out);
/* -MK_ECONFLICT: there is one already. */
int move_insert(struct mk_store *st, struct move *m);
/* Stores m with that stage. -MK_ECONFLICT: the row has changed since m was read. */
int move_advance(struct mk_store *st, struct move *m, enum move_stage stage);
int move_delete(struct mk_store *st);
/* Whether another node that is up has written the row last. */
bool move_is_at_other_node(const struct move *m);

/* These numbers go between nodes. */
enum node_step {
	NODE_FOLLOW = 1,               /* holds or releases the stanzas, as the row says */
	NODE_SETTLE,                   /* mk_move_settle                        */
	NODE_FORGET,                   /* mk_move_forget                        */
	NODE_CATCH_UP,                 /* directory_catch_up; newest_id is the serial */
	NODE_HOLD_ROOM,                /* mk_placement_hold; user is the room   */
	NODE_RELEASE_ROOM,             /* NODE_CATCH_UP, then mk_placement_release */
};
/* On all nodes that are up. New ids there are above newest_id afterwards. Returns the first error. */
int move_on_nodes(struct mk_store *st, enum node_step step, const struct mk_jid *user, int64_t newest_id);
/* NODE_FOLLOW on this node. */
int move_follow(struct mk_store *st);

int move_state_start(struct mk_inst *i);

#endif
