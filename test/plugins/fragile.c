/*
 * test/plugins/fragile.c - aborts at the place that a message's body names
 *
 * "in", "deliver" and "out" are hooks. "job", "timer" and "thread" are started by stanza_deliver. "kill"
 * ends the process there as `kill -9` would. "memory" runs out of memory in stanza_in, and "disk"
 * reads a mapped file there that has no such page.
 */
#define _POSIX_C_SOURCE 200809L
#include <meerkat/plugin.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

static bool says(const struct mk_ev_stanza *ev, const char *place)
{
	return mk_str_eqz(mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL), place);
}

static enum mk_verdict crash_if(bool condition)
{
	if (condition)
		abort();
	return MK_NEXT;
}

static enum mk_verdict in_job(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *)
{
	return crash_if(says(ev, "job"));
}

static void in_timer(struct mk_inst *, void *stanza)
{
	crash_if(stanza != NULL);
}

static void *in_thread(void *ev)
{
	crash_if(ev != NULL);
	return NULL;
}

static enum mk_verdict on_in(struct mk_inst *, struct mk_ev_stanza *ev)
{
	if (says(ev, "memory"))
		mk_free(mk_alloc(SIZE_MAX / 4));
	if (says(ev, "disk"))
		return crash_if(*(volatile char *)mmap(NULL, 1, PROT_READ, MAP_SHARED, fileno(tmpfile()), 0));
	return crash_if(says(ev, "in"));
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	pthread_t thread;

	if (says(ev, "kill"))
		raise(SIGKILL);
	if (says(ev, "thread") && pthread_create(&thread, NULL, in_thread, ev) == 0)
		pthread_join(thread, NULL);
	if (says(ev, "timer")) {
		mk_timer_start(i, 0, in_timer, mk_stanza_ref(ev->stanza));
		return MK_DONE;
	}
	return says(ev, "job") ? mk_ev_job(ev, in_job) : crash_if(says(ev, "deliver"));
}

static enum mk_verdict on_out(struct mk_inst *, struct mk_ev_stanza *ev)
{
	return crash_if(says(ev, "out"));
}

static int start(struct mk_inst *i)
{
	int r = mk_on_stanza_in(i, MK_PRIO_GUARD, MK_M_MESSAGE, on_in);

	if (r == 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_COPY, MK_M_MESSAGE, on_deliver);
	return r < 0 ? r : mk_on_stanza_out(i, MK_PRIO_GUARD, MK_M_MESSAGE, on_out);
}

MK_PLUGIN(fragile, "fragile", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .summary = "Made for tests.",
	.start = start)
