/*
 * store/reserve.h - the core's side of meerkat/full.h
 */
#ifndef MK_STORE_RESERVE_H
#define MK_STORE_RESERVE_H

#include <meerkat/full.h>

/* On a thread of write-behind: whether its next batch may use the reserve. */
void mk_reserve_for_batch(bool is_allowed);
/* mk_reserve_begin for a command. If a backend is full, the queued rows of all nodes are written first, so
 * that the command finds them. */
void mk_reserve_begin_command(const char *name);
/* The same flush, for a backend that becomes full while the command runs. Does nothing outside a command, or
 * if the command has had its flush. */
void mk_reserve_flush_for_command(void);

#endif
