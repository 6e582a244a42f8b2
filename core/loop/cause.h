/*
 * loop/cause.h - which account has caused the work in progress, and how much of it is pending
 *
 * A cause is the hash of an account's bare JID; 0 is nobody. Parcels and jobs inherit the cause of the code
 * that makes them, so fan-out counts for the account that began it. Job pools share their threads by cause
 * (job.h), and streams stop reading while their account has too much pending work (stream/share.h).
 *
 * Any thread may call these functions, unless they say otherwise.
 */
#ifndef MK_LOOP_CAUSE_H
#define MK_LOOP_CAUSE_H

#include "loop/worker.h"

/* Of the code that runs on this thread now. */
extern _Thread_local uint64_t mk_cause;

/* Returns the previous cause, which the caller restores when its work ends. */
static inline uint64_t mk_cause_swap(uint64_t cause)
{
	uint64_t previous = mk_cause;

	mk_cause = cause;
	return previous;
}

/* Counts the parcels and deliveries of this thread, and wraps. The difference over a call is its fan-out. */
extern _Thread_local unsigned mk_fan_out;
/* One of the account's jobs had this fan-out. A large one narrows its window for the next jobs, whose results
 * would otherwise reach the worker in one long turn. */
void mk_cause_note_fan_out(uint64_t cause, unsigned fan_out);

/* Pending work: a job until its `done`, or a parcel while it waits for a held entity. Workers only. */
enum mk_pending { MK_PENDING_JOB, MK_PENDING_PARCEL };
void mk_cause_add(uint64_t cause, enum mk_pending kind);
void mk_cause_remove(uint64_t cause, enum mk_pending kind);
bool mk_cause_has_pending(uint64_t cause);

/* True if another account has had pending work within the last second. */
bool mk_cause_has_rivals(uint64_t cause);

/* The window: how much pending work an account may have, with rivals and without. */
#define MK_WINDOW_SHARED 16
#define MK_WINDOW_ALONE 128
/* What is left of the window. */
unsigned mk_cause_room(uint64_t cause);
/* False if it has room. Otherwise m is posted to this worker when half of the window is free. Only the
 * account's home worker may wait, with one message at a time. */
bool mk_cause_wait(uint64_t cause, struct mk_msg *m);
/* Takes the message back, if it has not been posted. */
void mk_cause_cancel(uint64_t cause);
/*
 * The waiting worker calls this periodically. If no work has ended since the last call, the window doubles:
 * the work may depend on the client's next stanza, and one stalled recipient must not silence the sender.
 * The window shrinks again as work ends.
 */
void mk_cause_check_progress(uint64_t cause);

#endif
