/*
 * acme/wait.c - waiting in a job, without delaying a stop or an upgrade
 */
#include "acme.h"

#include <meerkat/async.h>
#include <poll.h>

#define STEP_MS 50

struct call {
	atomic_int refs;               /* of the job and of the worker          */
	_Atomic int64_t result;
	call_fn *fn;
	char text[];
};

bool wait_is_interrupted(const struct mk_inst *i) { return mk_inst_deadline(i) != 0; }

bool wait_ms(const struct mk_inst *i, int64_t ms)
{
	for (; ms > 0 && !wait_is_interrupted(i); ms -= STEP_MS)
		poll(NULL, 0, ms < STEP_MS ? (int)ms : STEP_MS);
	return !wait_is_interrupted(i);
}

static void call_unref(void *call)
{
	struct call *c = call;

	if (atomic_fetch_sub(&c->refs, 1) == 1)
		mk_free(c);
}

void wait_finish(struct call *c, int64_t result)
{
	c->result = result;
	call_unref(c);
}

static void on_worker(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *call)
{
	struct call *c = call;

	c->fn(i, c->text, c);
}

int64_t wait_for_worker(struct mk_inst *i, call_fn *fn, const char *text)
{
	struct call *c = mk_alloc(sizeof *c + strlen(text) + 1);
	struct mk_jid *anywhere = NULL;
	int64_t result;

	c->refs = 2;
	c->result = -MK_ECLOSED;
	c->fn = fn;
	memcpy(c->text, text, strlen(text) + 1);
	/* Always the same worker, so that messages to other nodes stay in order. */
	mk_jid_parsez("acme.invalid", &anywhere);
	mk_entity_post(i, anywhere, on_worker, c, call_unref);
	mk_jid_unref(&anywhere);
	for (int ms = 1; c->refs > 1 && wait_ms(i, ms);)
		ms += ms < STEP_MS;
	result = c->result;
	call_unref(c);
	return result;
}
