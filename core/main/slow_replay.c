/*
 * main/slow_replay.c - see slow_replay.h
 */
#include "main/slow_replay.h"

#include <meerkat/memory.h>
#include <poll.h>

#include "base/suspect.h"
#include "route/route.h"
#include "quarantine/crashes.h"
#include "store/store.h"
#include "base/ban.h"

#define ONE_USEC 1000000
/* The rest is replayed as usual. Finished messages leave the journal, so the next start gets further. */
#define ALL_USEC (10 * INT64_C(1000000))
#define MEMORY_SHARE 64 /* of limits.memory, between two waits */
#define STALLED_USEC (3 * INT64_C(1000000))
#define BUSY_USEC 200000 /* a node's workers may never be quiet */

void mk_replay_pace(size_t bytes)
{
	static int64_t ahead;
	static bool is_stalled;

	ahead += (int64_t)bytes;
	if (ahead < mk_memory_limit() / MEMORY_SHARE || is_stalled)
		return;
	ahead = 0;
	const mk_usec began = mk_now_usec();

	while (!is_stalled &&
		(mk_append_full() || (!mk_workers_are_quiet() && mk_now_usec() - began < BUSY_USEC))) {
		poll(NULL, 0, 1);
		/* The server has to start even if its database takes no rows. */
		is_stalled = mk_now_usec() - began >= STALLED_USEC;
	}
}

void mk_recover_alone(struct mk_stanza *s)
{
	static mk_usec until;
	const mk_usec began = mk_now_usec();

	if (until == 0 && mk_crash_is_unclear()) {
		until = began + ALL_USEC;
		mk_log(NULL, MK_NOTICE, "replaying one message at a time, to find the cause of the crash",
			NULL);
	}
	if (began >= until) {
		mk_recover(s);
		return;
	}
	mk_suspect_alone = mk_message_fingerprint(s);
	mk_recover(s);
	while (!mk_workers_are_quiet() && mk_now_usec() - began < ONE_USEC)
		poll(NULL, 0, 1);
	mk_append_flush();
	mk_suspect_alone = 0;
}
