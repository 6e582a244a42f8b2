/*
 * channel/channel.h - reliable, ordered delivery of frames from a worker to another node
 *
 * Each worker has its own link to each peer. It keeps a frame until the peer acknowledges it, and resends it
 * if the link breaks; the peer drops duplicates. If the peer itself is lost, unacknowledged frames are
 * returned to the caller.
 */
#ifndef MK_CLUSTER_CHANNEL_CHANNEL_H
#define MK_CLUSTER_CHANNEL_CHANNEL_H

#include <meerkat/pack.h>
#include "cluster/wire/frame.h"
#include "session/commit.h"
#include "session/parcel.h"

struct mk_record;

#define MK_CHANNEL_GRACE_MS mk_nodes_timeout(100) /* to read the last frames and acks of a lost peer */

struct mk_channel_ops {
	/* Handles a frame, which is borrowed. Returns false if it is malformed, which closes the link. */
	bool (*received)(int peer, const struct mk_frame *f);
	/* A link of that peer was closed because of a malformed frame. */
	void (*malformed)(int peer);
	/*
	 * The peer has acknowledged the frame with this context, or was lost before it did. On the worker
	 * that sent the frame.
	 */
	void (*acked)(void *context);
	void (*lost)(void *context);
	/* The peer has read this worker's frames up to that number. They may not be acknowledged yet. */
	void (*confirmed)(int peer, uint64_t seq);
	/* The worker stops, so a parcel that was held for ordering (order.h) is dropped. */
	void (*dropped)(struct mk_parcel *p);
	/*
	 * Frames without a context were lost, although the peer may still be running. Whatever depends on
	 * them, such as proxied streams, must end. Called on both nodes.
	 */
	void (*cut)(int peer);
	/* This worker's outgoing link to the peer broke, and has to be dialled again. */
	void (*broken)(int peer, unsigned worker);
	/* Serialise a peer for an upgrade. unpack_peer returns below 0 after it has failed u. */
	void (*pack_peer)(int peer, struct mk_pack *p);
	int  (*unpack_peer)(struct mk_unpack *u);
};
/* Call before the workers start. */
void mk_channels_init(const struct mk_channel_ops *ops);
/* Frees the channels of a worker that stops. Unacknowledged stanzas remain in the journal. */
void mk_channels_close(struct mk_worker *w, void *arg);
/* Before a stop: sends the batched acknowledgements, and asks for those of the peers. Main thread. */
void mk_channels_stop_batching(void);
/* Before this node leaves: further frames are neither handled nor acknowledged, so that the peers reroute
 * them. Main thread. */
void mk_channels_stop_receiving(void);
/* Before an account or room moves: as mk_channels_stop_batching for this worker, and there is no group commit
 * for a while. */
void mk_channels_hurry(void);

/* Call just before the directory stops naming the peer as a home; mk_channel_down follows. Control thread. */
void mk_channel_going_down(int peer);
/* True while some worker has yet to reroute its frames for a lost peer. Any thread. */
bool mk_channels_are_rerouting(void);
/* The peer has exited or is unreachable: all workers reroute their frames for it. Control thread. */
void mk_channel_down(int peer);
/* The peer is up, perhaps again. Call it before the workers hear of that and send to it. Control thread. */
void mk_channel_up(int peer);
/* Ends the links on which the workers send to that peer. New ones repeat what is missing. Control thread. */
void mk_channel_redial(int peer);
/* Each worker sends an empty frame to that peer, so that a link which is cut times out. Control thread. */
void mk_channel_probe(int peer);
/*
 * Hands a link to its worker after the handshake. is_ours: this node's worker sends on it; otherwise the
 * peer's worker does. For the rest see node/node.h. Control thread.
 */
void mk_channel_link(int peer, unsigned worker, bool is_ours, int fd, void *tls,
	const struct mk_record *secrets);

/* When the peer acknowledges a frame. */
enum mk_channel_ack {
	MK_ACK_RECEIVED,               /* as soon as it has received it         */
	MK_ACK_PROCESSED,              /* when it has processed it, too (mk_channel_await) */
	MK_ACK_BATCHED,                /* after receiving it, perhaps with a delay (batching.h) */
	MK_ACK_COMMITTED,              /* the same, but a client's acknowledgement waits for it */
	MK_ACK_CONFIRMED,              /* batched, and its confirmation may wait for a group commit */
};
/*
 * Sends a frame from this worker, now or as soon as there is a link. The body is copied. context is passed to
 * ops.acked or ops.lost; with NULL neither is called. Returns the frame's sequence number.
 */
uint64_t mk_channel_send(int peer, uint8_t type, struct mk_str body, void *context, enum mk_channel_ack ack);
/*
 * The same, but the frame stays open until the next one for the peer, or the end of this loop iteration.
 * Meanwhile mk_channel_extend appends a part to its body, and sets its type. Each part has its own context,
 * which must not be NULL, and is acknowledged or rerouted like a frame.
 */
void mk_channel_send_open(int peer, uint8_t type, struct mk_str body, void *context, enum mk_channel_ack ack);
/* The context of the open frame's last part, or NULL if no frame is open, or it is full. */
void *mk_channel_open_context(int peer);
void mk_channel_extend(int peer, uint8_t type, struct mk_str bytes, void *context);
/*
 * Returns the body of an open frame of this type that has no context, for the caller to append to at once.
 * The body is empty if the frame is new. Returns NULL while there is no link, since the peer's version is not
 * known then.
 */
struct mk_buf *mk_channel_batch(int peer, uint8_t type, uint64_t *seq_out);
/* In received: the sender hears that this frame was read, even if its acknowledgement has to wait for
 * earlier frames. Those may wait for a replica of their own, so two nodes would wait for each other. */
void mk_channel_confirm(void);
/*
 * Records that the frame or part just sent carries p, so that later parcels don't overtake it (order.h).
 */
void mk_channel_track(int peer, const struct mk_parcel *p);
/*
 * Returns a route that holds a parcel until earlier ones for the entity have arrived, or NULL if the parcel
 * may go to peer now (below 0: stay on this node). Call it after looking up the entity's home node.
 */
struct mk_away *mk_channel_wait(uint64_t entity, unsigned hops, int peer);
/* True if the queue for the peer is over its limit. Callers should then bounce what they can. */
bool mk_channel_is_full(int peer);
/*
 * True if all sent frames are acknowledged and all received stanzas are journaled. It reads the acks itself,
 * because the workers are paused for an upgrade. Main thread.
 */
bool mk_channels_are_at_rest(void);
/*
 * Serialise this worker's sequence numbers for an upgrade, once the channels are at rest. The worker with the
 * same index in the new process continues from them, so no frame is repeated or lost.
 */
void mk_channels_pack(struct mk_pack *p);
void mk_channels_unpack(struct mk_unpack *u);
/*
 * Call in ops.received if the sender waits until the stanza is processed, that is, until its pending
 * completions (tickets) have ended. s is sealed, marked as awaited, and not routed yet.
 */
void mk_channel_await(struct mk_stanza *s);
/* Call in ops.received to delay the ack until the sealed stanza is in the journal or no longer needed. */
void mk_channel_journal(struct mk_stanza *s);
/* True while mk_channel_journal writes a record whose acknowledgement is batched. */
bool mk_channel_record_may_wait(void);

#endif
