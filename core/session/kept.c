/*
 * session/kept.c - what has to wait until the journal has reached the disk
 *
 * A job that deletes another copy of what sessions keep: from the call to the end of done it counts as
 * being inside its instance, so that a stop waits for it. And acknowledgements to other servers. On the
 * worker.
 */
#include "session/session.h"

#include "loop/waiting.h"
#include "loop/worker.h"
#include "plugin/inst.h"
#include "store/journal.h"
#include "base/ban.h"

struct kept_job {
	struct mk_task task;
	struct mk_inst *inst;
	void (*fn)(struct mk_inst *, struct mk_store *, void *);
	void (*done)(struct mk_inst *, void *);
	void *data;
};

static void run(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct kept_job *k = data;

	k->fn(i, st, k->data);
}

static void end(struct mk_inst *i, void *data)
{
	struct kept_job *k = data;

	k->done(i, k->data);
	mk_inst_leave(i);
	mk_free(k);
}

/* While a node drains for a bad disk, waits end without a sync. What its journal has refused has no replica
 * either, so the other copy must stay. */
static bool journal_keeps_nothing(void) { return mk_waiting_has(MK_WAITING_DISK); }

static void is_synced(struct mk_task *t)
{
	struct kept_job *k = MK_CONTAINER(t, struct kept_job, task);

	if (journal_keeps_nothing())
		end(k->inst, k);
	else
		mk_job(k->inst, run, end, k);
}

static void is_late(struct mk_task *t)
{
	struct kept_job *k = MK_CONTAINER(t, struct kept_job, task);

	end(k->inst, k);
}

void mk_job_kept(struct mk_inst *i, const struct mk_session *s,
	void (*fn)(struct mk_inst *, struct mk_store *, void *),
	void (*done)(struct mk_inst *, void *), void *data)
{
	int64_t position = mk_journal_synced(MK_DURABLE_ASYNC);
	struct kept_job *k;

	MK_CHECK(s, MK_SESSION_MAGIC);
	if ((position <= mk_journal_synced((enum mk_durability)s->durability) && !journal_keeps_nothing()) ||
	    !mk_inst_enter(i)) {
		/* The job may delete the other copy before this turn ends. */
		mk_journal_flush();
		mk_job(i, fn, done, data);
		return;
	}
	k = mk_alloc(sizeof *k);
	*k = (struct kept_job){ .inst = i, .fn = fn, .done = done, .data = data };
	/* The server stops: what is kept is replayed at the next start, beside
	 * the other copy. */
	k->task.run = mk_journal_is_frozen() || journal_keeps_nothing() ? is_late : is_synced;
	if (k->task.run == is_late)
		mk_worker_run(&k->task);
	else
		mk_journal_wait(position, &k->task);
}

/* ---- acknowledgements ------------------------------------------------------------ */

struct kept_wait {
	struct mk_task task;
	struct mk_wait *wait;
	void (*done)(struct mk_inst *, bool, void *);
	void *data;
	bool is_late;
};

static void tell(struct mk_inst *i, void *answer, void *data)
{
	const struct kept_wait *k = data;

	k->done(i, answer != NULL && !k->is_late, k->data);
}

static void wait_free(void *answer) { mk_free(answer); }

static void is_kept(struct mk_task *t)
{
	struct kept_wait *k = MK_CONTAINER(t, struct kept_wait, task);

	mk_wait_end(&k->wait, k);
}

void mk_kept_then(struct mk_inst *i, const struct mk_jid *to,
	void (*done)(struct mk_inst *, bool, void *), void *data)
{
	const struct mk_domain *d = to != NULL ? mk_domain_of(to) : NULL;
	enum mk_durability durability = d != NULL
		? (enum mk_durability)atomic_load(&d->type->durability) : MK_DURABLE_WAL;
	int64_t position = mk_journal_synced(MK_DURABLE_ASYNC);
	struct kept_wait *k = mk_alloc(sizeof *k);

	*k = (struct kept_wait){ .done = done, .data = data, .task.run = is_kept };
	k->wait = mk_wait_begin(i, tell, k, wait_free);
	/* done may tell another worker, which acknowledges before this turn ends. */
	if (durability == MK_DURABLE_ASYNC)
		mk_journal_flush();
	k->is_late = position > mk_journal_synced(durability) && mk_journal_is_frozen();
	if (k->is_late || position <= mk_journal_synced(durability))
		mk_worker_run(&k->task);
	else
		mk_journal_wait(position, &k->task);
}
