/*
 * loop/gather.c - see gather.h
 */
#include "loop/gather.h"

#include "base/ban.h"

#define WAIT_MS       20
#define BURST_STANZAS 256
#define BURST_USEC    1000000
#define FEW_WORKERS   4                /* so few are woken for many recipients anyway */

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

static void run_all(struct mk_wtimer *)
{
	struct mk_list *n;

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

/* ---- waking other workers ---------------------------------------------------------------------- */

/* Once a burst has begun, the workers only read the count. Until then it need not be exact. */
static struct {
	_Alignas(64) _Atomic mk_usec since;
	_Atomic unsigned posts;
	/* The workers to wake, by their index modulo 64. Who sets the first bit also gathers wake_all. */
	_Alignas(64) _Atomic uint64_t workers;
} node;

static bool count_post(void)
{
	if (mk_self->now - node.since >= BURST_USEC) {
		node.since = mk_self->now;
		node.posts = 0;
	}
	return node.posts >= BURST_STANZAS || ++node.posts > BURST_STANZAS;
}

/* This skips the workers that have emptied their mailboxes meanwhile. */
static void wake_all(struct mk_task *)
{
	const uint64_t workers = atomic_exchange(&node.workers, 0);

	for (unsigned k = 0; k < mk_worker_count; k++)
		if (workers >> k % 64 & 1)
			mk_mailbox_wake(&mk_worker(k)->mailbox);
}

void mk_gather_post(struct mk_worker *w, struct mk_msg *m)
{
	static _Thread_local struct mk_task wake = { .run = wake_all };
	const uint64_t bit = UINT64_C(1) << w->index % 64;

	/* m must not overtake the posts that wait for the journal. */
	if (mk_worker_count <= FEW_WORKERS || mk_self == NULL || mk_self->before_output != NULL ||
	    !count_post()) {
		mk_worker_post_batched(w, m);
		return;
	}
	mk_mailbox_add(&w->mailbox, m);
	if (!(node.workers & bit) && atomic_fetch_or(&node.workers, bit) == 0)
		mk_gather(&wake);
}
