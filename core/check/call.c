/*
 * check/call.c - a health check waits for a worker (meerkat/probe.h)
 *
 * The job and the worker each hold a reference, since either may finish first.
 */
#include "check/probe.h"

#include "base/thread.h"
#include "plugin/inst.h"
#include "base/ban.h"

struct mk_probe_call {
	struct mk_msg msg;
	struct mk_inst *inst;          /* entered until fn has run              */
	mk_probe_fn *fn;
	char *arg;
	char *reply;                   /* under lock                            */
	unsigned refs;                 /* likewise                              */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t replied = PTHREAD_COND_INITIALIZER;

static void unref(struct mk_probe_call *call)
{
	if (--call->refs != 0)
		return;
	mk_free(call->arg);
	mk_free(call->reply);
	mk_free(call);
}

void mk_probe_reply(struct mk_probe_call *call, const char *text)
{
	pthread_mutex_lock(&lock);
	call->reply = mk_strdup(text);
	unref(call);
	pthread_cond_broadcast(&replied);
	pthread_mutex_unlock(&lock);
}

static void run(struct mk_msg *m)
{
	struct mk_probe_call *call = MK_CONTAINER(m, struct mk_probe_call, msg);
	struct mk_inst *inst = call->inst;

	call->fn(inst, call, call->arg);
	mk_inst_leave(inst);
}

const char *mk_probe_on_worker(struct mk_check *c, mk_probe_fn *fn, const char *arg)
{
	mk_usec deadline = mk_now_usec() + mk_check_timeout_ms(c) * 1000;
	struct mk_probe_call *call;
	const char *reply;

	if (mk_check_is_over(c) || !mk_inst_enter(c->inst))
		return NULL;
	call = mk_alloc(sizeof *call);
	call->msg.fn = run;
	call->inst = c->inst;
	call->fn = fn;
	call->arg = mk_strdup(arg);
	call->refs = 2;
	mk_worker_post(mk_worker(0), &call->msg);
	pthread_mutex_lock(&lock);
	while (call->reply == NULL && mk_now_usec() < deadline && !mk_check_is_over(c))
		mk_cond_wait(&replied, &lock, mk_now_usec() + MK_CHECK_POLL_MS * INT64_C(1000));
	reply = call->reply != NULL ? mk_arena_strdup(c->arena, call->reply) : NULL;
	unref(call);
	pthread_mutex_unlock(&lock);
	return reply;
}
