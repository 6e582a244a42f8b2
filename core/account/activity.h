/*
 * account/activity.h - the core's side of meerkat/activity.h
 */
#ifndef MK_ACCOUNT_ACTIVITY_H
#define MK_ACCOUNT_ACTIVITY_H

#include <meerkat/activity.h>
#include <meerkat/auth.h>

extern const struct mk_table mk_activity_table;

/* These run on the main thread. Before an upgrade, mk_activity_hurry starts the write that is due. */
void mk_activity_start(void);
void mk_activity_hurry(void);
/* While workers run, and after storage is closed. */
void mk_activity_stop(void);
void mk_activity_free(void);

/* In a job, for the accounts whose result is 0. After a failure they count as unknown, which is safe. */
void mk_activity_created(struct mk_store *st, const struct mk_source_account *accounts, uint32_t n,
	bool is_import);

/* ---- between activity.c and activity_survey.c ---- */

#define MK_ACTIVITY_DAY_MS INT64_C(86400000)
#define MK_ACTIVITY_BATCH 500

/* uid: of the moment when the account was seen. A later removal of the account cancels the use. */
struct mk_use {
	struct mk_jid *account;
	int64_t time_ms, uid;
};
enum mk_use_mode { MK_USE_ALWAYS, MK_USE_IF_KNOWN, MK_USE_IF_UNKNOWN };

/* In a job: stores up to MK_ACTIVITY_BATCH uses of different accounts. 0 or -MK_EAGAIN. */
int mk_activity_store(struct mk_store *st, const struct mk_use *uses, uint32_t n, enum mk_use_mode mode);
/* Has the queued uses written soon. Any thread. */
void mk_activity_flush(void);
/* These run on worker 0. */
void mk_activity_survey_start(void);
void mk_activity_survey_interrupt(void);
void mk_activity_survey_stop(void);

#endif
