/*
 * loop/gather.c - see gather.h
 */
#include "loop/gather.h"

#include "base/ban.h"

#define WAIT_MS       20
#define BURST_STANZAS 256
#define BURST_USEC    1000000

_Thread_local bool mk_may_gather;

static _Thread_local struct mk_list waiting;
static _Thread_local struct mk_wtimer timer;

bool mk_gather_count(void)
{
	static _Thread_local mk_usec since;
	static _Thread_local unsigned stanzas;

	if (mk_self->now - since >= BURST_USEC) {
		since = mk_self->now;
		stanzas = 0;
	}
	return ++stanzas > BURST_STANZAS;
}

static void run_all(struct mk_wtimer *unused)
{
	struct mk_list *n;

	(void)unused;
	while ((n = mk_list_pop(&waiting)) != NULL) {
		struct mk_task *t = MK_CONTAINER(n, struct mk_task, node);

		t->run(t);
	}
}

void mk_gather(struct mk_task *t)
{
	if (!mk_wtimer_is_running(&timer)) {
		mk_list_init(&waiting);
		mk_wtimer_start_exact(&timer, WAIT_MS, run_all);
	}
	mk_list_push(&waiting, &t->node);
}

void mk_gather_flush(void)
{
	if (!mk_wtimer_is_running(&timer))
		return;
	mk_wtimer_stop_exact(&timer);
	run_all(&timer);
}
