/*
 * store/call_size.h - how many appended rows go to a database server in one call
 *
 * A call that outlasts the database's time limit is wasted, and readers wait for its end. So the number
 * follows the duration of the last calls.
 */
#ifndef MK_STORE_CALL_SIZE_H
#define MK_STORE_CALL_SIZE_H

#include <meerkat/types.h>

#define MK_CALL_ROWS_MAX 32000

struct mk_call_size {
	unsigned rows;                  /* at most                               */
	int64_t row_nsec;               /* what a row of the last batch has taken; 0: not known */
	int64_t safe_usec;              /* calls of this duration are not expected to fail */
	int64_t batch_rows, batch_usec; /* of the batch's calls so far */
};

struct mk_call_size mk_call_size_initial(void);
/* After a call with so many rows. has_failed: with RETRY or UNCERTAIN. */
void mk_call_size_note(struct mk_call_size *s, unsigned rows, int64_t usec, bool has_failed);
/* Sets row_nsec. A single call would not do, because the last one of a batch has only its cheapest rows. */
void mk_call_size_end_batch(struct mk_call_size *s);

#endif
