/*
 * events/health.c - reports each system that does not take its events
 *
 * No test event is made up. If real ones wait, the check has them tried again at once, and so sees a repair.
 */
#include "events.h"

#include <meerkat/async.h>
#include <meerkat/check.h>
#include <poll.h>

#define POLL_MS 50
#define STALE_USEC (INT64_C(120) * 1000000)    /* longer than a turn takes      */

bool health_begin_turn(struct backlogs *all, struct backlog *b)
{
	bool wants_retry;

	pthread_mutex_lock(&all->lock);
	b->last_turn = mk_now_usec();
	wants_retry = b->wants_retry;
	pthread_mutex_unlock(&all->lock);
	return wants_retry;
}

void health_end_turn(struct backlogs *all, struct backlog *b, const struct mk_inst *i, const char *fault)
{
	pthread_mutex_lock(&all->lock);
	mk_free(b->plugin);
	mk_free(b->fault);
	b->plugin = fault != NULL ? mk_strdup(mk_inst_plugin(i)) : NULL;
	b->fault = fault != NULL ? mk_strdup(fault) : NULL;
	b->last_turn = mk_now_usec();
	b->wants_retry = false;
	pthread_mutex_unlock(&all->lock);
}

/* Under the lock, which it releases while it waits. */
static bool still_fails(struct mk_inst *i, struct mk_check *c, struct backlogs *all, struct backlog *b)
{
	mk_usec began = mk_now_usec(), until = began + mk_check_timeout_ms(c) * 1000;

	b->wants_retry = b->fault != NULL && began - b->last_turn < STALE_USEC;
	while (b->wants_retry && mk_now_usec() < until && mk_inst_deadline(i) == 0) {
		pthread_mutex_unlock(&all->lock);
		poll(NULL, 0, POLL_MS);
		pthread_mutex_lock(&all->lock);
	}
	/* Without a turn, the plugin has stopped, or another node delivers. */
	return b->fault != NULL && b->last_turn >= began;
}

static void health(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	struct backlogs *all = &((struct state *)mk_inst_data(i))->backlogs;

	if (!mk_check_may_probe(c))
		return;
	pthread_mutex_lock(&all->lock);
	for (struct backlog *b = all->first; b != NULL; b = b->next) {
		if (!still_fails(i, c, all, b))
			continue;
		mk_check_cause(c, "plugin", b->plugin);
		mk_check_report(c, MK_CHECK_ERROR, b->plugin, mk_inst_type(i),
			"repair the receiver, or correct its address and credentials in the settings",
			"events are waiting, because the receiver does not take them: %s", b->fault);
	}
	pthread_mutex_unlock(&all->lock);
}

const struct mk_checks events_checks = { .size = sizeof events_checks, .health = health };
