/*
 * channel/channel.h - what workers of two nodes say to each other, in order and once
 *
 * Each worker speaks to each other node over a link of its own. What it says is kept until the
 * other side has taken it, so a link that breaks loses nothing: a new one goes on. Only when the
 * node itself is lost, what it has not taken comes back.
 */
#ifndef MK_CLUSTER_CHANNEL_CHANNEL_H
#define MK_CLUSTER_CHANNEL_CHANNEL_H

#include <meerkat/pack.h>
#include "cluster/wire/frame.h"
#include "session/commit.h"
#include "session/parcel.h"

struct mk_channel_ops {
	/* A frame has come; borrowed. False: no node sends such a one, and its link ends. A worker. */
	bool (*received)(int peer, const struct mk_frame *f);
	/* A link of that peer ends because of what came on it. */
	void (*malformed)(int peer);
	/* The other node has taken what is the keeper's, or was lost first. The worker that said it. */
	void (*acked)(void *keeper);
	void (*lost)(void *keeper);
	/* This worker stops, and a parcel that waited (order.h) goes nowhere. */
	void (*dropped)(struct mk_parcel *p);
	/* Frames that nobody keeps were lost, though the node may be there: what they belong to can't go
	 * on. Both sides hear it. */
	void (*cut)(int peer);
	/* The link for this worker's words broke. */
	void (*broken)(int peer, unsigned worker);
	/* A peer, for another process. Below 0: u has failed. */
	void (*pack_peer)(int peer, struct mk_pack *p);
	int  (*unpack_peer)(struct mk_unpack *u);
};
/* Before there are workers. */
void mk_channels_init(const struct mk_channel_ops *ops);
/* Ends all that this worker has, before it stops. What was not taken is in the journal. */
void mk_channels_close(struct mk_worker *w, void *arg);

/* A moment before the homes of that peer are elsewhere; mk_channel_down follows. Control thread. */
void mk_channel_going_down(int peer);
/* What a lost node has not taken may come back soon, on some worker. Any thread. */
bool mk_channels_are_rerouting(void);
/* The process of that peer is gone, or hidden: nobody says anything to it from now on. For all
 * workers. Control thread. */
void mk_channel_down(int peer);
/* A link that is greeted: the one for what this node's worker says, or one of the peer's worker.
 * fd and tls as in node/node.h. Control thread. */
void mk_channel_link(int peer, unsigned worker, bool is_ours, int fd, void *tls);

/*
 * Says a frame, whose body is copied, on this worker; at once, or when there is a link. keeper: what
 * taken or lost gets back; NULL: nobody asks. is_awaited: taken comes not when it has arrived, but
 * when it was seen to (mk_channel_await).
 */
void mk_channel_send(int peer, uint8_t type, struct mk_str body, void *keeper, bool is_awaited);
/* The last frame to that peer is this parcel for a home: what follows must not overtake it (order.h). */
void mk_channel_track(int peer, const struct mk_parcel *p);
/* The way for a parcel that has to wait for such earlier ones, or NULL: it may go to that peer, or stay here
 * (below 0). To be asked after the entity's home was looked up. */
struct mk_away *mk_channel_wait(uint64_t entity, unsigned hops, int peer);
/* So much waits for that peer that nothing should be added which can be refused. */
bool mk_channel_is_full(int peer);
/* Whether all that was said has been taken and seen to, and the journal has all that was heard. It reads the
 * answers itself, as workers are hushed. Main thread. */
bool mk_channels_are_at_rest(void);
/* Where this worker stands with all peers, at rest. The worker of the same number in the next process goes
 * on from there: so peers repeat nothing that was heard, and nothing is cut. */
void mk_channels_pack(struct mk_pack *p);
void mk_channels_unpack(struct mk_unpack *u);
/* In heard: the frame is a stanza, whose sender waits until all is done for it: its tickets. s:
 * sealed, awaited, not routed yet. */
void mk_channel_await(struct mk_stanza *s);
/* In heard: the other side may forget the frame when the journal has this stanza (sealed), or nobody
 * needs it any more. */
void mk_channel_journal(struct mk_stanza *s);

#endif
