/*
 * store/batched.h - batches of jobs (meerkat/batched.h)
 *
 * batched.c collects and runs them, and batched_reads.c shares their reads.
 */
#ifndef MK_STORE_BATCHED_H
#define MK_STORE_BATCHED_H

#include <meerkat/batched.h>
#include <meerkat/reads.h>

#include "loop/job.h"

#define MK_BATCH_JOBS 256

struct mk_store_backend;
struct mk_table_info;

/* mk_pool_submit for a job with a done, on a pool of struct mk_store. Only jobs of one `kind` are batched. */
void mk_pool_submit_batched(struct mk_pool *p, struct mk_job *j, uintptr_t kind,
	const struct mk_jid *account);
/* plugin/timer.c: the same for mk_job. */
void mk_job_in_batch(struct mk_inst *i, uintptr_t kind, const struct mk_jid *account,
	void (*fn)(struct mk_inst *, struct mk_store *, void *), void (*done)(struct mk_inst *, void *),
	void *data);

/* ---- batched_reads.c; without effect on a thread that runs no batch ------------------------- */

/* Around the jobs of these accounts or rooms, which are borrowed, and before the job of each. */
void mk_batched_reads_begin(const struct mk_jid *const *owners, uint32_t n);
void mk_batched_reads_turn(uint32_t index);
void mk_batched_reads_end(void);
/* True: the checked read r has its result, in the job's arena. */
bool mk_batched_read(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r);
/* The job has called a backend, so its next reads must not be older. */
void mk_batched_reads_note_call(bool is_read);
/* The job wants to see b's appended rows up to mark. */
void mk_batched_reads_wait(const struct mk_store_backend *b, uint64_t mark);
/* For caches that jobs fill from their reads: no read that has begun is used any more. Any thread. */
void mk_batched_reads_forget(void);

/* ---- reads.c -------------------------------------------------------------------------------- */

/* Both for checked reads of i. */
struct mk_range *mk_range_copy(struct mk_arena *a, const struct mk_table_info *i, const struct mk_range *r);
bool mk_reads_equal(const struct mk_table_info *i, const struct mk_read *x, const struct mk_read *y);

/* ---- write.c -------------------------------------------------------------------------------- */

struct mk_later_batch {
	const struct mk_write *w;
	uint32_t n;
	enum mk_store_status status; /* out */
	mk_written_fn *then;
	void *arg;
};
/* mk_batch for each; in one transaction if the backend has such, and no condition fails. */
void mk_batches(struct mk_store *st, struct mk_later_batch *v, uint32_t n);

#endif
