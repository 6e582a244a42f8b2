/*
 * meerkat/retention.h - the clock by which old data is deleted (since 1.70)
 */
#ifndef MK_RETENTION_H
#define MK_RETENTION_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/*
 * Milliseconds since 1970, for every decision to delete or drop something because of its age. Any thread.
 *
 * Usually this equals mk_wall_ms(), and it is never later. After the system clock has leapt forward, or after
 * a long gap between two runs, it goes on from its old time, and catches up after 24 hours of running. So a
 * clock that is wrong for less than a day deletes nothing early.
 *
 * Use mk_wall_ms() to refuse an expired credential.
 */
MK_API int64_t mk_retention_ms(void);
/* The time to store for something whose age begins now. It is later than mk_wall_ms() while the system clock
 * is behind, so that correcting that clock makes nothing old. */
MK_API int64_t mk_retention_start_ms(void);

/* Ids (mk_uid) below the result were made before this time, even if the clock was wrong when they were made.
 * mk_uid_since and mk_uid_time believe that clock, so they must not decide a deletion. */
MK_API int64_t mk_uid_surely_before(int64_t wall_ms);

/* Ids below the result are older than age_ms. */
static inline int64_t mk_retention_uid(int64_t age_ms)
{
	return mk_uid_surely_before(mk_retention_ms() - age_ms);
}

MK_END_DECLS
#endif
