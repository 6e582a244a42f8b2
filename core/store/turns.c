/*
 * store/turns.c - see turns.h
 */
#include "store/turns.h"

#include <meerkat/hash.h>

#include "base/cluster_ops.h"
#include "base/thread.h"
#include "base/ban.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
/* Held and awaited turns, oldest first: a few for each thread. */
static struct mk_list queue = { &queue, &queue };

/* The same on all nodes. Owners with the same hash merely wait for each other. */
static uint64_t owner_hash(const struct mk_table_info *i, const struct mk_value *partition)
{
	uint64_t h = 0;

	for (uint32_t k = 0; k < mk_owner_columns(i); k++) {
		struct mk_str s = mk_value_str(&partition[k]);

		h = mk_fnv64_step(h, partition[k].type == MK_INT ? (uint64_t)partition[k].as.i : s.n);
		for (size_t at = 0; at < s.n; at++)
			h = mk_fnv64_step(h, (unsigned char)s.p[at]);
	}
	return h;
}

static bool is_first(const struct mk_turn *turn)
{
	for (struct mk_list *x = queue.next; x != &turn->node; x = x->next)
		if (MK_CONTAINER(x, struct mk_turn, node)->owner == turn->owner)
			return false;
	return true;
}

static void leave_queue(struct mk_turn *turn)
{
	pthread_mutex_lock(&lock);
	mk_list_remove(&turn->node);
	pthread_cond_broadcast(&changed);
	pthread_mutex_unlock(&lock);
}

bool mk_turn_is_taken(uint64_t owner)
{
	bool is_taken = false;

	pthread_mutex_lock(&lock);
	for (struct mk_list *x = queue.next; x != &queue && !is_taken; x = x->next)
		is_taken = MK_CONTAINER(x, struct mk_turn, node)->owner == owner;
	pthread_mutex_unlock(&lock);
	return is_taken;
}

bool mk_turn_wait_in_node(struct mk_turn *turn, mk_usec until)
{
	pthread_mutex_lock(&lock);
	mk_list_push(&queue, &turn->node);
	while (!is_first(turn) && mk_cond_wait(&changed, &lock, until))
		;
	turn->is_held = is_first(turn);
	pthread_mutex_unlock(&lock);
	if (!turn->is_held)
		leave_queue(turn);
	return turn->is_held;
}

bool mk_turn_wait_in_cluster(struct mk_turn *turn, mk_usec until)
{
	if (mk_cluster == NULL)
		return true;
	mk_random(&turn->token, sizeof turn->token);
	turn->has_lock = mk_cluster->locks_take(turn->owner, turn->token, until);
	return turn->has_lock;
}

bool mk_turn_begin(struct mk_turn *turn, const struct mk_store_backend *b, const struct mk_table_info *i,
	const struct mk_value *partition)
{
	if (!mk_turns_apply(b, i))
		return true;
	mk_usec until = mk_now_usec() + MK_TURN_WAIT_USEC;
	turn->owner = owner_hash(i, partition);
	if (mk_turn_wait_in_node(turn, until) && !mk_turn_wait_in_cluster(turn, until))
		mk_turn_end(turn);
	return turn->is_held;
}

void mk_turn_end(struct mk_turn *turn)
{
	if (!turn->is_held)
		return;
	if (turn->has_lock)
		mk_cluster->locks_release(turn->owner, turn->token);
	turn->is_held = turn->has_lock = false;
	leave_queue(turn);
}
