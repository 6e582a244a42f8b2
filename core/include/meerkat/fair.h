/*
 * meerkat/fair.h - jobs that count for an account
 *
 * Job threads are shared fairly among accounts. A job counts for the account whose stanza has led to it,
 * without any help from the plugin. Work that begins elsewhere, as with an HTTP request, has to name its
 * account. What the job and its `done` cause in turn counts for the same account.
 */
#ifndef MK_FAIR_H
#define MK_FAIR_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* As mk_job. account is borrowed. With NULL the job counts for nobody, which suits work that a plugin does
 * for all users together. The job begins later if the account has used up limits.account_share. */
MK_API void mk_job_for(struct mk_inst *i, const struct mk_jid *account,
	void (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data);

/* In a job that has written to files: counts that for the job's account. CPU time and the
 * calls of store.h are counted anyway. */
MK_API void mk_job_count_file(size_t bytes, unsigned syncs);

/* How many job threads the backend of a feature has, such as "archive"; 0 if that backend also
 * keeps the table t, or there is no such feature. */
MK_API unsigned mk_feature_threads(const char *feature, const struct mk_table *t);

/* From start(). For a plugin whose first table is t, and whose jobs also wait for the tables of
 * a feature. If these are in another backend, its jobs get threads of their own (mk_job_threads), so that
 * they can't occupy those of t's backend while the other one is slow. */
static inline int mk_job_threads_if_apart(struct mk_inst *i, const struct mk_table *t, const char *feature)
{
	unsigned threads = mk_feature_threads(feature, t);

	return threads != 0 ? mk_job_threads(i, threads) : 0;
}

MK_END_DECLS
#endif
