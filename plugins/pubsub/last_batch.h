/*
 * pubsub/last_batch.h - the accounts that one client asks about share their reads across workers
 */
#ifndef PUBSUB_LAST_BATCH_H
#define PUBSUB_LAST_BATCH_H

#include "last_read.h"

/* is_read false: the job has failed, perhaps because of another account. */
typedef void last_batch_fn(struct mk_inst *i, struct last_read *r, bool is_read);
/* Has r read for that client. done runs on this worker, once; until then r belongs to the job. */
void last_batch_read(struct mk_inst *i, struct last_read *r, const struct mk_jid *client,
	last_batch_fn *done);

#endif
