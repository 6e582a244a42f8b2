/*
 * main/reclaim.h - frees memory while the node is near limits.memory
 */
#ifndef MK_MAIN_RECLAIM_H
#define MK_MAIN_RECLAIM_H

/* Main thread, before there are workers. */
void mk_reclaim_start(void);

#endif
