/*
 * adapter/replay_order.c - holds the accounts and rooms of a lost node until its journal is replayed
 *
 * Their last archive rows come from that replay. The other nodes reroute later messages at the same time, and
 * those must not enter an archive first.
 */
#include "cluster/adapter/replicas.h"

#include <meerkat/array.h>

#include "route/nodes.h"
#include "session/parcel.h"
#include "session/session.h"
#include "base/ban.h"

#define POLL_MS 20

static _Thread_local struct {
	struct mk_buf entities; /* held */
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	bool is_stopping;
} here;

/*
 * Replayed and rerouted messages go first, by id. The others have come in their order. A plugin's message has
 * no id, and may be rerouted too, so it stays right behind all that came before it.
 */
static void put_in_order(struct mk_entity *e)
{
	struct follower {
		struct mk_list *node, *behind;
	} *followers = NULL;
	struct mk_parcel *newest = NULL;
	struct mk_list others, *other;
	size_t count = 0;

	mk_list_init(&others);
	MK_LIST_EACH(n, e->queue) {
		struct mk_parcel *p = MK_CONTAINER(n, struct mk_parcel, task.node);

		if (p->stanza != NULL && (p->stanza->flags & MK_STANZA_REPLAYED)) {
			if (newest == NULL || mk_stanza_uid(p->stanza) >= mk_stanza_uid(newest->stanza))
				newest = p;
			continue;
		}
		mk_list_remove(n);
		if (p->kind == &mk_messages && newest != NULL && mk_list_empty(&others))
			MK_PUSH(followers, count) = (struct follower){ n, &newest->task.node };
		else
			mk_list_push(&others, n);
	}
	mk_entity_sort(e);
	while (count-- > 0)
		mk_list_push(followers[count].behind->next, followers[count].node);
	mk_free(followers);
	while ((other = mk_list_pop(&others)) != NULL)
		mk_list_push(e->queue, other);
}

static void release_all(void)
{
	struct mk_buf all = here.entities;
	struct mk_entity **e = (void *)all.p;

	here.entities = (struct mk_buf){ 0 };
	mk_list_remove(&here.later.node);
	mk_wtimer_stop(&here.timer);
	for (size_t k = 0; k < all.n / sizeof(struct mk_entity *); k++) {
		if (e[k]->queue != NULL)
			put_in_order(e[k]);
		mk_entity_release(e[k]);
	}
	mk_buf_free(&all);
}

static void drop(struct mk_adapter_later *)
{
	here.is_stopping = true;
	release_all();
}

static void check(struct mk_wtimer *t)
{
	if (mk_session_failover_is_gathering())
		mk_wtimer_start(t, POLL_MS, check);
	else
		release_all();
}

bool mk_replay_order_hold(struct mk_parcel *p)
{
	struct mk_entity *e;

	if (here.is_stopping)
		return false;
	e = mk_entity_get(mk_parcel_entity(p));
	if (e->sessions != NULL)
		return false;
	if (here.entities.n == 0) {
		mk_adapter_later(&here.later, drop);
		mk_wtimer_start(&here.timer, POLL_MS, check);
	}
	mk_buf_add(&here.entities, (void *)&e, sizeof(struct mk_entity *));
	mk_entity_hold(e);
	mk_entity_queue_first(e, p);
	return true;
}
