/*
 * base/suspect.h - the message that a thread works for, which is blamed if the thread crashes
 *
 * A message is known by a fingerprint (core/quarantine); 0 is none. While its handlers run, the thread only
 * points at it, so most messages never need their fingerprint. Jobs inherit the fingerprint.
 */
#ifndef MK_BASE_SUSPECT_H
#define MK_BASE_SUSPECT_H

#include <stdbool.h>
#include <stdint.h>

struct mk_stanza;
struct mk_suspect {
	struct mk_stanza *const *stanza;       /* of the event whose handlers run, or NULL */
	uint64_t inherited;                    /* counts if there is no such event */
	struct mk_stanza *const *in_job;       /* of the event whose job runs or ends, or NULL */
};
extern _Thread_local struct mk_suspect mk_suspect;

/* Both are set before workers start. */
extern uint64_t (*mk_suspect_fingerprint)(const struct mk_stanza *s);
/* Timers inherit it too. Ordinary messages start timers, so this is on only after a crash. */
extern bool mk_suspect_follows_timers;

/* While not 0, this is the only message that is being routed. It is then blamed for any thread, and for the
 * stanzas that it causes. */
extern _Atomic uint64_t mk_suspect_alone;

/* Safe in a signal handler. */
uint64_t mk_suspect_now(void);

#endif
