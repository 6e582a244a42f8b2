/*
 * base/retention.h - the state of the retention clock (meerkat/retention.h), for storing and checking it
 */
#ifndef MK_BASE_RETENTION_H
#define MK_BASE_RETENTION_H

#include <meerkat/retention.h>

struct mk_retention {
	int64_t time_ms;               /* may be later than the system clock    */
	int64_t leap_ms;               /* what is added after the wait; 0: it follows the system clock */
	int64_t waited_ms;
};

/* Any thread. Until the first mk_retention_set, the clock goes on from its first reading. */
struct mk_retention mk_retention_get(void);
void mk_retention_set(struct mk_retention state);

#endif
