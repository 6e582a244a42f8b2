/*
 * quarantine/crash_message.h - takes the message on which the process crashes to the next start
 *
 * The journal lacks it if its sender uses no acknowledgements, or if the crash came before the record was
 * written. So the signal handler saves it in a file, and the next start quarantines it unless it is replayed.
 */
#ifndef MK_SESSION_CRASH_MESSAGE_H
#define MK_SESSION_CRASH_MESSAGE_H

#include "quarantine/crashes.h"

/* Main thread, in this order: before workers start; before each stanza is replayed; after the replay. */
void mk_crash_messages_open(const char *data_dir);
void mk_crash_messages_replayed(const struct mk_stanza *s);
void mk_crash_messages_quarantine(void);

/* In the signal handler, on the thread that has crashed. */
void mk_crash_message_save(const struct mk_crash *c);

#endif
