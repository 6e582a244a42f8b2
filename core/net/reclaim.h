/*
 * net/reclaim.h - when descriptors run short, the largest consumers give way
 */
#ifndef MK_NET_RECLAIM_H
#define MK_NET_RECLAIM_H

#include <stdbool.h>

/* Main thread, before there are workers. */
void mk_reclaim_init(void);
/* Has the workers close about so many sockets, unless they are doing that already. Any thread. */
void mk_reclaim(unsigned wanted);
/* Whether that is under way. It takes a few milliseconds. Any thread. */
bool mk_is_reclaiming(void);
/* Whether the last round found enough to close that another one is worth a try. Any thread. */
bool mk_reclaim_has_helped(void);

#endif
