/*
 * main/slow_replay.h - slows the replay down, to save memory or to find the cause of an unclear crash
 *
 * A crash in a plugin's own thread, or while a batch of rows is written, points at no message by itself.
 */
#ifndef MK_MAIN_SLOW_REPLAY_H
#define MK_MAIN_SLOW_REPLAY_H

#include <meerkat/stanza.h>

/* mk_recover, which after such a crash waits until all work for s is over. Main thread of a single server,
 * before it has clients. */
void mk_recover_alone(struct mk_stanza *s);
/* Before a stanza of so many bytes is replayed: waits for the earlier ones now and then. Main thread. */
void mk_replay_pace(size_t bytes);

#endif
