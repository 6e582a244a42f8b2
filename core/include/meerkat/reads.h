/*
 * meerkat/reads.h - several reads in one round trip to the database
 *
 * The reads of one round trip run in their order, and each sees what was committed before it. They are
 * not a snapshot. A backend that can't send them together runs them one by one.
 */
#ifndef MK_READS_H
#define MK_READS_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

enum mk_read_op { MK_READ_GET = 1, MK_READ_QUERY, MK_READ_COUNT };

/* The arguments and the result of mk_get, mk_query or mk_count_rows. */
struct mk_read {
	uint32_t op;                   /* enum mk_read_op                       */
	const struct mk_table *table;
	const struct mk_value *key;    /* GET: the key; otherwise the partition */
	const struct mk_range *range;  /* QUERY, COUNT; may be NULL             */
	struct mk_rows rows;           /* out, in the job's arena. GET: one row or none */
	uint64_t count;                /* out, of COUNT                         */
};

/* In a job: runs n reads. If one fails, its status is returned and no result is valid. A row that is not
 * there is no failure. */
MK_API enum mk_store_status mk_read_many(struct mk_store *st, struct mk_read *reads, uint32_t n);

/*
 * In a job: announces a read that the job will probably make, for code that can't collect its reads in one
 * place. The arguments are copied. When the job makes one of the announced reads, all of them are sent
 * together, and mk_get, mk_query and mk_count_rows answer calls with the same arguments from the results.
 * The results are dropped when the job ends, writes, or waits for newer rows with mk_append_wait.
 *
 * False: the read was not noted, because the backend gains nothing from it or 16 reads are noted already.
 * The job then reads as usual.
 */
MK_API bool mk_read_ahead(struct mk_store *st, const struct mk_read *read);

/*
 * From start(): most logins read the user's rows of t, with mk_get or with mk_query for the whole partition.
 * The first two columns of t are the domain and the local part, and are its key or its partition.
 *
 * For two seconds after the first session of an account is bound, the first such read fetches the user's rows
 * of all these tables in one round trip (up to 1,000 rows of each), and the others are answered from memory.
 * A write to the rows on this node ends that, and so do mk_cluster_forget and a message about the account
 * (mk_cluster_handle). Not for tables that are written with mk_append.
 *
 * -MK_EINVAL: t has other columns. -MK_ELIMIT: there are 16 such tables already.
 */
MK_API int mk_read_at_login(const struct mk_table *t);

MK_END_DECLS
#endif
