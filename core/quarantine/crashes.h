/*
 * quarantine/crashes.h - counts crashes by message, in the file `crashes` of the data folder
 *
 * Only the signal handler of a crash adds to the file. So `kill -9` and a power cut count for nothing.
 */
#ifndef MK_SESSION_CRASHES_H
#define MK_SESSION_CRASHES_H

#include "xml/stanza.h"

#define MK_CRASH_PLUGIN 64

/* As the file has it. */
struct mk_crash {
	uint64_t message;              /* its fingerprint, or 0                 */
	int64_t time_ms;
	char plugin[MK_CRASH_PLUGIN];
	uint32_t blocks;               /* the message gets no further attempt   */
	uint32_t is_unclear;           /* the next start replays one message at a time */
};

/*
 * A hash of a message's addresses, id and texts; 0 for other stanzas. Unlike the uid, it stays the same if
 * the message is replayed, sent again by its client, or read from offline storage. Safe in a signal handler.
 */
uint64_t mk_message_fingerprint(const struct mk_stanza *s);

/* Before workers start. The signal handler calls save. */
void mk_crashes_open(const char *data_dir, void (*save)(const struct mk_crash *c));
/* The crashes that have blocked a message since the last mk_crashes_saved. Main thread. */
void mk_crashes_each_new(void (*fn)(const struct mk_crash *c));
void mk_crashes_saved(void);

/* Whether the previous process crashed, and a message in the journal may have been the cause. */
bool mk_crash_is_unclear(void);

/* For the cluster's control thread: the crash of another thread that peers must learn of, or NULL. The
 * process ends soon after mk_crash_reported. */
const struct mk_crash *mk_crash_to_report(void);
void mk_crash_reported(void);

#endif
