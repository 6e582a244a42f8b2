/*
 * channel/shared_acks.h - the acknowledgements of many channels in one frame
 *
 * Worker 0 collects the acknowledgements that can wait, and sends them back on the link that comes from the
 * peer's worker 0. That worker passes them on to the others.
 */
#ifndef MK_CLUSTER_CHANNEL_SHARED_ACKS_H
#define MK_CLUSTER_CHANNEL_SHARED_ACKS_H

#include "base/buf.h"

struct mk_channel_acked {
	unsigned worker;     /* the one that sent the frames          */
	uint64_t generation; /* of its sequence numbers               */
	uint64_t received, done;
	uint64_t confirmed; /* or 0                                  */
	bool is_awaited;    /* a client's acknowledgement waits for it */
};

struct mk_shared_acks_ops {
	/* Sends a whole frame, if the link is still there. Worker 0. */
	void (*send)(int peer, struct mk_str frame);
	/* Runs on a->worker. a may be older than what the channel's own link has brought. */
	void (*arrived)(int peer, const struct mk_channel_acked *a);
};
/* Call before the workers start. */
void mk_shared_acks_init(const struct mk_shared_acks_ops *ops);
/* Replaces an earlier acknowledgement for that channel which has not left yet. Workers. */
void mk_shared_acks_add(int peer, const struct mk_channel_acked *a);
/* Handles the body of an MK_FRAME_ACKS. Returns false if it is malformed. */
bool mk_shared_acks_receive(int peer, struct mk_str body);

#endif
