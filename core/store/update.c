/*
 * store/update.c - repeats a read and a conditional write until no other writer comes between them
 *
 * See meerkat/update.h. Turns only prevent conflicts here, and the row's version keeps the data right. So a
 * job whose turn does not come goes on without it.
 */
#include <meerkat/update.h>

#include <unistd.h>

#include <meerkat/backoff.h>
#include <meerkat/hash.h>

#include "store/turns.h"
#include "base/ban.h"

#define PASSES_MAX 100
/* At most one job of each node waits there. */
#define CLUSTER_WAIT_USEC INT64_C(1000000)
#define PAUSE_USEC 200

enum stage { ALONE, IN_NODE, IN_CLUSTER };

struct mk_update {
	struct mk_turn turn;
	enum stage stage; /* which turns it has asked for */
	int64_t passes;
	struct mk_update *outer;
};
static _Thread_local struct mk_update *innermost;

static void wait_in_node(struct mk_update *u)
{
	const struct mk_update *outer = u->outer;

	while (outer != NULL && !(outer->turn.is_held && outer->turn.owner == u->turn.owner))
		outer = outer->outer;
	if (outer == NULL)
		mk_turn_wait_in_node(&u->turn, mk_now_usec() + MK_TURN_WAIT_USEC);
	u->stage = IN_NODE;
}

struct mk_update *mk_update_begin(const struct mk_table *t, struct mk_str scope, struct mk_str name)
{
	struct mk_update *u = mk_alloc(sizeof *u);
	const uint64_t hash = mk_fnv64(mk_fnv64(0, mk_strz(t->name)), scope);

	u->turn.owner = mk_fnv64(mk_fnv64_step(hash, scope.n), name);
	u->outer = innermost;
	innermost = u;
	/* Otherwise new jobs would keep overtaking those that wait. */
	if (mk_turn_is_taken(u->turn.owner))
		wait_in_node(u);
	return u;
}

void mk_update_next(struct mk_update **update, bool has_conflict)
{
	struct mk_update *u = *update;

	if (!has_conflict || ++u->passes == PASSES_MAX) {
		mk_update_end(update);
	} else if (u->stage == ALONE) {
		wait_in_node(u);
	} else if (u->stage == IN_NODE) {
		if (u->turn.is_held)
			mk_turn_wait_in_cluster(&u->turn, mk_now_usec() + CLUSTER_WAIT_USEC);
		u->stage = IN_CLUSTER;
	} else {
		/* The other writer takes no turns. It may be a node of an earlier version. */
		usleep((useconds_t)mk_jitter(u->passes * PAUSE_USEC));
	}
}

void mk_update_end(struct mk_update **u)
{
	if (*u == NULL)
		return;
	mk_turn_end(&(*u)->turn);
	innermost = (*u)->outer;
	mk_free(*u);
	*u = NULL;
}
