/*
 * plugin/async.c - jobs that wait without a thread, and the deadline that a stop or an upgrade sets
 *
 * A struct mk_async is the struct mk_job of whoever waits. The variants for events and IQ requests are
 * in session/event.c and route/iq.c.
 */
#include "plugin/async.h"

#include "base/ban.h"

static _Atomic mk_usec all_deadline;

void mk_async_run(struct mk_inst *i, struct mk_job *j, mk_async_start_fn *start, void *data)
{
	mk_job_begin(j);
	start(i, (struct mk_async *)j, data);
}

void mk_async_end(struct mk_async **a)
{
	struct mk_job *j = (struct mk_job *)*a;

	*a = NULL;
	mk_job_end(j);
}

struct async_job {
	struct mk_job job;
	struct mk_inst *inst;          /* ref                                   */
	void (*done)(struct mk_inst *i, void *data);
	void *data;
};

static void async_done(struct mk_job *j)
{
	struct async_job *a = MK_CONTAINER(j, struct async_job, job);

	a->done(a->inst, a->data);
	mk_inst_leave(a->inst);
	mk_inst_unref(a->inst);
	mk_free(a);
}

void mk_async(struct mk_inst *i, mk_async_start_fn *start, void (*done)(struct mk_inst *i, void *data),
	void *data)
{
	struct async_job *a;

	/* As in mk_job. */
	if (!mk_inst_enter(i)) {
		mk_worker_ask(i, mk_worker_here(), done, data);
		return;
	}
	a = mk_alloc(sizeof *a);
	*a = (struct async_job){ .job.done = async_done, .inst = i, .done = done, .data = data };
	mk_inst_ref(i);
	mk_async_run(i, &a->job, start, data);
}

static void hurry(struct mk_msg *m)
{
	mk_retries_hurry(NULL);
	mk_free(m);
}

void mk_insts_set_deadline(mk_usec deadline)
{
	atomic_store(&all_deadline, deadline);
	for (unsigned k = 0; deadline != 0 && k < mk_worker_count; k++) {
		struct mk_msg *m = mk_alloc(sizeof *m);

		m->fn = hurry;
		mk_worker_post(mk_worker(k), m);
	}
}

mk_usec mk_inst_deadline(const struct mk_inst *i)
{
	mk_usec all = atomic_load(&all_deadline), own = atomic_load(&i->deadline);

	return own != 0 && (all == 0 || own < all) ? own : all;
}

bool mk_inst_is_overdue(const void *inst)
{
	mk_usec deadline = inst != NULL ? mk_inst_deadline(inst) : atomic_load(&all_deadline);

	return deadline != 0 && mk_now_usec() >= deadline;
}
