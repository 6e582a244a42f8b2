/*
 * store/turns.h - lets the writers of one owner's rows take turns
 *
 * They do so for each write to a backend with MK_CAP_SERIAL_CONDITIONS, and after a conflict (update.c).
 * Threads of this node queue here. In a cluster, the first of them then takes a lock on the node that is
 * responsible for the owner (cluster/admin/locks.c). Any thread that may block.
 */
#ifndef MK_STORE_TURNS_H
#define MK_STORE_TURNS_H

#include "store/inner.h"

/* On the caller's stack. Zeroed: no turn is held. */
struct mk_turn {
	struct mk_list node;
	uint64_t owner, token;
	bool is_held, has_lock;        /* in this node; in the cluster          */
};
#define MK_TURN_WAIT_USEC (10 * INT64_C(1000000))

/* Whether writes to this table in b have to take turns. */
static inline bool mk_turns_apply(const struct mk_store_backend *b, const struct mk_table_info *i)
{
	return (b->caps & MK_CAP_SERIAL_CONDITIONS) && (i->needs & (MK_NEED_HOME_CONDITIONS | MK_NEED_BATCH));
}
/* How many columns name the owner. If the partition is the domain, the whole domain takes turns. */
static inline uint32_t mk_owner_columns(const struct mk_table_info *i) { return i->parts < 2 ? 1 : 2; }

/* Waits for the turn of the partition's owner, if turns apply. False: it has not come within 10 s. */
bool mk_turn_begin(struct mk_turn *turn, const struct mk_store_backend *b, const struct mk_table_info *i,
	const struct mk_value *partition);
void mk_turn_end(struct mk_turn *turn);

/* The two steps of mk_turn_begin, for a turn whose owner is set. False: the time is over. If the second
 * step fails, the turn in this node is still held. */
bool mk_turn_wait_in_node(struct mk_turn *turn, mk_usec until);
bool mk_turn_wait_in_cluster(struct mk_turn *turn, mk_usec until);
/* Whether a thread of this node holds or awaits that owner's turn. */
bool mk_turn_is_taken(uint64_t owner);

#endif
