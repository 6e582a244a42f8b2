/*
 * push/order.c - see order.h
 */
#include "order.h"

#include <meerkat/batched.h>
#include <meerkat/map.h>

/* Beyond these, the oldest turn that waits in the newcomer's queue loses its place. */
#define QUEUE_MAX 1000
#define WORKER_MAX 10000

struct turn_queue {
	struct mk_map_item item;
	struct mk_list turns;
	uint32_t n;
	bool is_advancing;
	char key[];
};

static _Thread_local struct mk_map queues;
static _Thread_local uint32_t all_turns;

const char *turn_key(const struct mk_jid *user, const char *name)
{
	const struct mk_str bare = mk_jid_bare(user);

	return mk_arena_printf(mk_turn_arena(), "%.*s %s", (int)bare.n, bare.p, name);
}

static struct turn_queue *find(const char *key)
{
	return MK_MAP_GET(&queues, mk_strz(key), struct turn_queue, item);
}

bool turn_is_taken(const char *key)
{
	return find(key) != NULL;
}

static struct turn *turn_of(struct mk_list *link)
{
	return MK_CONTAINER(link, struct turn, link);
}

static void leave(struct turn_queue *q, struct turn *t)
{
	mk_list_remove(&t->link);
	t->queue = NULL;
	q->n--;
	all_turns--;
}

static void start(struct turn *t)
{
	void (*go)(struct mk_inst *, void *) = t->go;

	t->go = NULL;
	if (go != NULL)
		go(t->inst, t->data);
}

/* A loop and no recursion, because a turn may end as soon as it starts. */
static void advance(struct turn_queue *q)
{
	if (q->is_advancing)
		return;
	q->is_advancing = true;
	while (q->n != 0 && turn_of(q->turns.next)->go != NULL)
		start(turn_of(q->turns.next));
	q->is_advancing = false;
	if (q->n != 0)
		return;
	mk_map_remove(&queues, &q->item.node);
	mk_free(q);
	if (queues.count == 0)
		mk_map_fini(&queues);
}

void turn_take(struct turn *t, const char *key)
{
	struct turn_queue *q = find(key);

	if (q == NULL) {
		const size_t n = strlen(key);

		q = mk_alloc(sizeof *q + n + 1);
		memcpy(q->key, key, n + 1);
		mk_list_init(&q->turns);
		mk_map_add(&queues, &q->item, (struct mk_str){ q->key, n });
	}
	t->queue = q;
	mk_list_push(&q->turns, &t->link);
	q->n++;
	all_turns++;
	if (q->n > 2 && (q->n > QUEUE_MAX || all_turns > WORKER_MAX)) {
		struct turn *oldest = turn_of(q->turns.next->next);

		leave(q, oldest);
		start(oldest);
	}
}

void turn_await(struct turn *t, struct mk_inst *i, void (*go)(struct mk_inst *i, void *data), void *data)
{
	t->inst = i;
	t->go = go;
	t->data = data;
	if (t->queue != NULL)
		advance(t->queue);
	else
		start(t);
}

bool turn_has_followers(const struct turn *t)
{
	return t->queue != NULL && t->link.next != &t->queue->turns;
}

void turn_end(struct turn *t)
{
	struct turn_queue *q = t->queue;

	if (q == NULL)
		return;
	leave(q, t);
	advance(q);
}

/* ---- jobs ------------------------------------------------------------------------------------ */

struct job {
	struct turn turn;
	bool (*fn)(struct mk_inst *i, struct mk_store *st, void *data);
	void (*done)(struct mk_inst *i, void *data);
	void *data;
};

static bool job_run(struct mk_inst *i, struct mk_store *st, void *job)
{
	const struct job *j = job;

	return j->fn(i, st, j->data);
}

static void job_end(struct mk_inst *i, void *job)
{
	struct job *j = job;

	j->done(i, j->data);
	turn_end(&j->turn);
	mk_free(j);
}

static void job_done(struct mk_inst *i, void *job)
{
	turn_await(&((struct job *)job)->turn, i, job_end, job);
}

void job_in_order(struct mk_inst *i, const char *key, const struct mk_jid *account,
	bool (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data)
{
	struct job *j = mk_alloc(sizeof *j);

	*j = (struct job){ .fn = fn, .done = done, .data = data };
	if (key != NULL)
		turn_take(&j->turn, key);
	mk_job_batched(i, account, job_run, job_done, j);
}
