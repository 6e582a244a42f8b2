/*
 * session/give_back.c - stanzas that a session gives back go ahead of newer ones
 *
 * Newer ones may be in the worker's run queue already. So the entity is held until the run queue has reached
 * a task of ours: by then they are in the entity's queue, and what was given back is put before them.
 */
#include "session/parcel.h"

#include "base/ban.h"

/* Parcels that were given back in a row. */
struct batch {
	struct mk_task task;
	struct mk_entity *entity;      /* held                                  */
	struct mk_list parcels;
	struct batch *next;
};
/* Those whose task has not run yet, oldest first. */
static _Thread_local struct batch *first, *last;

static bool is_given_back(const struct mk_list *n)
{
	return MK_CONTAINER(n, const struct mk_parcel, task.node)->is_given_back;
}

/* The first parcel in e's queue that was not given back, or NULL. */
static struct mk_list *first_newer(const struct mk_entity *e)
{
	if (e->queue == NULL)
		return NULL;
	MK_LIST_EACH(n, e->queue)
		if (!is_given_back(n))
			return n;
	return NULL;
}

static void queue_batch(struct mk_task *t)
{
	struct batch *b = MK_CONTAINER(t, struct batch, task);
	struct mk_list *newer = first_newer(b->entity), *n;

	mk_assert(b == first);
	first = b->next;
	if (first == NULL)
		last = NULL;
	while ((n = mk_list_pop(&b->parcels)) != NULL)
		mk_entity_queue_before(b->entity, newer, MK_CONTAINER(n, struct mk_parcel, task.node));
	mk_entity_release(b->entity);
	mk_free(b);
}

void mk_parcel_give_back(struct mk_parcel *p)
{
	bool is_here = p->dest.away == NULL && p->dest.worker == mk_self;
	struct mk_entity *e = is_here ? mk_entity_find(mk_parcel_entity(p)) : NULL;

	if (e == NULL) {
		mk_parcel_send(p);
		return;
	}
	if (last == NULL || last->entity != e) {
		struct batch *b = mk_alloc(sizeof *b);

		b->task.run = queue_batch;
		b->entity = e;
		mk_list_init(&b->parcels);
		*(last != NULL ? &last->next : &first) = b;
		last = b;
		mk_entity_hold(e);
		mk_worker_run(&b->task);
	}
	p->is_given_back = true;
	mk_list_push(&last->parcels, &p->task.node);
}

bool mk_entity_has_given_back(const struct mk_entity *e)
{
	for (const struct batch *b = first; b != NULL; b = b->next)
		if (b->entity == e)
			return true;
	return e->queue_n != 0 && is_given_back(e->queue->next);
}
