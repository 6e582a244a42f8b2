/*
 * test/plugins/crashing.c - crashes in the way that a message's body says
 *
 * "here": in its own code; "libc": in a function that it calls; "abort"; "stack": by
 * calling itself without an end; "job": in a job.
 */
#include <stdlib.h>
#include <string.h>
#include <meerkat/plugin.h>

static char *volatile nowhere;
static volatile size_t length;

static int deeper(volatile char *above)
{
	volatile char here[1000];

	here[0] = above[0];
	return nowhere == NULL ? deeper(here) + here[0] : 0;
}

static void in_job(struct mk_inst *, struct mk_store *, void *)
{
	length = strlen(nowhere);
}

static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_str how = mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL);
	volatile char start = 0;

	if (mk_str_eqz(how, "here"))
		*nowhere = 1;
	if (mk_str_eqz(how, "libc"))
		length = strlen(nowhere);
	if (mk_str_eqz(how, "abort"))
		abort();
	if (mk_str_eqz(how, "stack"))
		deeper(&start);
	if (mk_str_eqz(how, "job"))
		mk_job(i, in_job, NULL, NULL);
	return MK_NEXT;
}

static int start(struct mk_inst *i)
{
	return mk_on_stanza_in(i, MK_PRIO_GUARD, MK_M_MESSAGE, on_message);
}

MK_PLUGIN(crashing, "crashing", .flags = MK_PLUGIN_PER_TYPE, .version = "1",
	.summary = "Made for tests.", .start = start)
