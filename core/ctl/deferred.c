/*
 * ctl/deferred.c - commands that answer after their job has ended (meerkat/app_command.h)
 *
 * The plugin brings the answer and the core brings its receiver, in either order and on any threads.
 * Whoever comes second passes the answer on.
 */
#include "ctl/cmd.h"

#include <semaphore.h>
#include <stdatomic.h>
#include "base/assert.h"
#include "base/ban.h"

struct mk_cmd_deferred {
	atomic_bool has_one_half;
	json_t *answer;
	void (*receive)(void *arg, json_t *answer);
	void *arg;
};

struct mk_cmd_deferred *mk_cmd_defer(struct mk_cmd *c)
{
	mk_assert(c->deferred == NULL);
	c->deferred = mk_alloc(sizeof *c->deferred);
	return c->deferred;
}

static void add_half(struct mk_cmd_deferred *d)
{
	if (!atomic_exchange(&d->has_one_half, true))
		return;
	d->receive(d->arg, d->answer);
	mk_free(d);
}

void mk_cmd_answer(struct mk_cmd_deferred **d, struct mk_json *answer)
{
	struct mk_cmd_deferred *taken = *d;

	*d = NULL;
	taken->answer = (json_t *)answer;
	add_half(taken);
}

void mk_cmd_deferred_then(struct mk_cmd_deferred *d, void (*receive)(void *arg, json_t *answer), void *arg)
{
	d->receive = receive;
	d->arg = arg;
	add_half(d);
}

struct waiter {
	sem_t answered;
	json_t *answer;
};

static void wake(void *waiter, json_t *answer)
{
	struct waiter *w = waiter;

	w->answer = answer;
	sem_post(&w->answered);
}

json_t *mk_cmd_deferred_wait(struct mk_cmd_deferred *d)
{
	struct waiter w = { .answer = NULL };

	sem_init(&w.answered, 0, 0);
	mk_cmd_deferred_then(d, wake, &w);
	while (sem_wait(&w.answered) != 0)
		continue; /* after a signal */
	sem_destroy(&w.answered);
	return w.answer;
}
