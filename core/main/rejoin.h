/*
 * main/rejoin.h - how a node starts, stops and restarts while it has no lease (meerkat/lease.h)
 *
 * An orderly stop delivers stanzas and writes rows, which a node without a lease must not do. So such a
 * process ends as in a crash, and the next one replays the journal.
 */
#ifndef MK_MAIN_REJOIN_H
#define MK_MAIN_REJOIN_H

#include <meerkat/types.h>

/* ---- for the cluster; any thread ---- */

/* This process can't get a lease again, so the main thread executes the program anew. */
void mk_rejoin_request(void);
/* Before that request, at most once: bytes for the new program. They are copied. */
void mk_rejoin_hand_on(struct mk_str bytes);
/* Those bytes, in the new program; otherwise empty. */
struct mk_str mk_rejoin_handed_on(void);
/* The lease has ended. This ends the process if it is stopping. */
void mk_rejoin_note_pause(void);

/* Ends a process that has never had a lease, with the status of a failed start. */
_Noreturn void mk_rejoin_fail_start(void);

/* ---- main thread ---- */

/* fn runs right before this process ends or restarts without a lease, on any thread but a worker. */
void mk_rejoin_before_end(void (*fn)(void));
/* Before anything is open. */
void mk_rejoin_find_order(char **argv);
/* True if this program was executed for a rejoin. Nobody would start it again if it gave up. */
bool mk_is_rejoining(void);
/* For a start that has lost its storage. Executes the program again after a pause. */
_Noreturn void mk_rejoin_repeat_start(const char *why);
/* Returns when the node has its first lease. */
void mk_rejoin_await_lease(void);
/* Before an orderly stop. Does not return if a rejoin was requested, or if the node is paused. is_signalled:
 * the process is to end in any case. */
void mk_rejoin_before_stop(bool is_signalled);

#endif
