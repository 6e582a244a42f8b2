/*
 * main/reclaim.h - frees memory while the node is near limits.memory, and after a burst of logins
 */
#ifndef MK_MAIN_RECLAIM_H
#define MK_MAIN_RECLAIM_H

/* Main thread, before there are workers. */
void mk_reclaim_start(void);
/* Counts a login, or another entity that has come to this node of a cluster. Only workers count. */
void mk_reclaim_count_login(void);

#endif
