/*
 * plugin/retry.c - jobs that are repeated until storage or a service answers
 *
 * Between two attempts a job is in a list of its worker. It is not inside its instance then, and no thread
 * waits for it.
 */
#include "plugin/async.h"

#include <meerkat/backoff.h>
#include "store/batched.h"
#include "base/ban.h"

#define FIRST_MS    100
#define MAX_MS      2000
#define LIFE_USEC   (INT64_C(3600) * 1000000)
#define LOG_USEC    (INT64_C(10) * 1000000)
#define FAILING_MAX 10000              /* jobs of a worker                      */

struct retry {
	struct mk_wtimer timer;
	struct mk_list node;
	struct mk_inst *inst;
	bool (*fn)(struct mk_inst *i, struct mk_store *st, void *data);
	void (*done)(struct mk_inst *i, void *data);
	void *data;
	mk_usec until;
	unsigned failures;
	bool has_failed;               /* the last attempt that has run         */
};
static _Thread_local struct mk_list waiting;
static _Thread_local unsigned failing;

static void attempt_run(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct retry *r = data;

	r->has_failed = !r->fn(i, st, r->data);
}

static void attempt_done(struct mk_inst *i, void *data);

static void on_due(struct mk_wtimer *t)
{
	struct retry *r = MK_CONTAINER(t, struct retry, timer);

	mk_list_remove(&r->node);
	mk_job(r->inst, attempt_run, attempt_done, r);
}

/* NULL: there is another attempt. */
static const char *reason_to_give_up(const struct retry *r)
{
	if (mk_inst_deadline(r->inst) != 0 || atomic_load(&r->inst->state) > MK_INST_RUNNING)
		return "the plugin stops";
	if (r->failures == 0)
		return failing < FAILING_MAX ? NULL : "too much work waits";
	return mk_now_usec() < r->until ? NULL : "it has failed for an hour";
}

static void attempt_done(struct mk_inst *i, void *data)
{
	static _Thread_local mk_usec quiet_until;
	struct retry *r = data;
	const char *reason = r->has_failed ? reason_to_give_up(r) : NULL;

	if (r->has_failed && reason == NULL) {
		if (r->failures == 0) {
			r->until = mk_now_usec() + LIFE_USEC;
			failing++;
		}
		if (waiting.next == NULL)
			mk_list_init(&waiting);
		mk_list_push(&waiting, &r->node);
		mk_wtimer_start(&r->timer, mk_jitter(mk_backoff(FIRST_MS, MAX_MS, r->failures++)), on_due);
		return;
	}
	if (reason != NULL && mk_now_usec() >= quiet_until) {
		quiet_until = mk_now_usec() + LOG_USEC;
		mk_log(i, MK_WARN, "work that waits for storage or a service is given up", "reason=%s",
			reason);
	}
	failing -= r->failures != 0;
	r->done(i, r->data);
	mk_free(r);
}

void mk_job_batched(struct mk_inst *i, const struct mk_jid *account,
	bool (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data)
{
	struct retry *r = mk_alloc(sizeof *r);

	r->inst = i;
	r->fn = fn;
	r->done = done;
	r->data = data;
	if (account != NULL && mk_jid_local(account).n != 0)
		mk_job_in_batch(i, (uintptr_t)fn, account, attempt_run, attempt_done, r);
	else
		mk_job(i, attempt_run, attempt_done, r);
}

void mk_job_retried(struct mk_inst *i, bool (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data)
{
	mk_job_batched(i, NULL, fn, done, data);
}

void mk_retries_hurry(struct mk_inst *i)
{
	if (waiting.next == NULL)
		return;
	MK_LIST_EACH(n, &waiting) {
		struct retry *r = MK_CONTAINER(n, struct retry, node);

		if (i == NULL || r->inst == i) {
			mk_wtimer_stop(&r->timer);
			on_due(&r->timer);
		}
	}
}
