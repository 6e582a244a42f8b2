/*
 * meerkat/batched.h - jobs that many members' copies of one message need at the same time
 *
 * The jobs that a worker starts in one turn, with the same function and for the same sender, run one after
 * the other on one thread. When one of them reads its account's rows with mk_get, mk_query, mk_count_rows or
 * a cursor, the same call reads those of the accounts that follow. That applies to tables whose first two
 * columns are the domain and the local part.
 *
 * A job's reads keep their order, and see what it has written or awaited with mk_append_wait. They are made
 * after the job was asked for, but maybe before its function runs. So take a mk_cache_ticket on the worker.
 */
#ifndef MK_BATCHED_H
#define MK_BATCHED_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/* Whether many accounts may be getting s now: it is a groupchat message, or a message from a domain or from a
 * room itself, such as an announcement or an invitation. Any thread. */
MK_API bool mk_stanza_is_batched(const struct mk_stanza *s);

/* mk_ev_job_then for the account of ev->to. The job is batched only if mk_stanza_is_batched. */
MK_API enum mk_verdict mk_ev_job_batched(struct mk_ev_stanza *ev, mk_ev_work_fn *work, mk_ev_done_fn *done,
	void *data);

/* mk_job_retried, whose first attempt is batched unless account is NULL. */
MK_API void mk_job_batched(struct mk_inst *i, const struct mk_jid *account,
	bool (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data);

/*
 * mk_batch as the last storage call of a job, for writes to its account's rows in which no row occurs twice.
 * They are copied, and may be made in any order, in one transaction with those of other batched jobs. `then`
 * gets them with the status, on the job's thread and before its `done`, but maybe after the job's arena is
 * freed.
 */
typedef void mk_written_fn(struct mk_store *st, const struct mk_write *w, uint32_t n, enum mk_store_status s,
	void *arg);
MK_API void mk_batch_later(struct mk_store *st, const struct mk_write *w, uint32_t n, mk_written_fn *then,
	void *arg);

/*
 * In a job: calls fn for each of n bare addresses, until it returns an error, which is returned. The calls
 * are like batched jobs, so none may change the rows of a later one. What they leave to mk_batch_later is
 * written before this returns. A room's rows are those that begin with mk_claim_domain and its address.
 */
MK_API int mk_each_batched(struct mk_store *st, const struct mk_jid *const *owners, uint32_t n,
	int (*fn)(void *arg, uint32_t k), void *arg);

MK_END_DECLS
#endif
