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
 * Use mk_wall_ms() for the times that you store, and to refuse an expired credential.
 */
MK_API int64_t mk_retention_ms(void);

MK_END_DECLS
#endif
