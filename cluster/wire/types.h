/*
 * wire/types.h - all frame types that cluster nodes exchange
 *
 * Keep the table in the order of the numbers. A number never changes and is never reused. A node skips a
 * type that it does not know, unless the frame has the flag MK_FRAME_CRITICAL. Before you send a type that is
 * newer than MK_WIRE_MINOR_MIN, check the peer's version with mk_node_knows.
 *
 * The columns: name, number, direction, the minor version that introduced the type, meaning.
 *	out	from the node that opened the connection; on a channel that is the sender
 *	back	from the node that accepted it; on a channel that is the receiver
 *	both	from either node
 */
#ifndef MK_CLUSTER_WIRE_TYPES_H
#define MK_CLUSTER_WIRE_TYPES_H

/* Both nodes need the same major version. They use the highest minor version that both know. */
#define MK_WIRE_MAJOR 1
#define MK_WIRE_MINOR 7
#define MK_WIRE_MINOR_MIN 7            /* the oldest that is still understood */
#define MK_LEASES_SINCE 4              /* a node with an older one serves although it is refused */

enum mk_frame_type {
	/* The first frames of every connection (control.h). */
	MK_FRAME_HELLO = 1,            /* out   1  name, epoch, versions, and the kind of link           */
	MK_FRAME_HELLO_ACK = 2,        /* back  1  accepts or refuses the link                           */

	/* Control links: membership (control.h). */
	MK_FRAME_PING = 3,             /* both  1  heartbeat, with the nodes that the sender suspects    */
	MK_FRAME_PROBE_REQ = 5,        /* both  1  asks when the peer last heard from a third node       */
	MK_FRAME_PROBE_RES = 6,        /* both  1  the answer                                            */
	MK_FRAME_ALIVE = 8,            /* both  1  the nodes that the sender has links to                */
	MK_FRAME_LEAVE = 10,           /* both  1  the sender shuts down on purpose                      */
	MK_FRAME_LEASE = 11,           /* both  4  a message of the lease protocol (lease/message.c)     */

	/* Data links: directory and ownership (control.h). */
	MK_FRAME_OPS = 16,             /* both  1  changes to the sender's directory entries             */
	MK_FRAME_OWNER_REQ = 17,       /* both  1  ownership requests, to the default owner              */
	MK_FRAME_OWNER_RES = 18,       /* both  1  their answers, and whether the sender is ready        */
	MK_FRAME_FOLLOW = 19,          /* both  1  subscribes to directory changes after a given one     */
	MK_FRAME_SNAPSHOT = 21,        /* both  1  a part of all directory entries of the sender         */
	MK_FRAME_CRASH = 22,           /* both  3  the sender crashes on a message                       */

	/* Channels (channel/channel.c). Frames that go out are numbered, but for BEGIN. */
	MK_FRAME_STANZA = 32,          /* out   1  a stanza for an address whose home is the receiver    */
	MK_FRAME_ACK = 33,             /* back  1  the last frame received, and the last one processed   */
	MK_FRAME_BEGIN = 34,           /* out   1  first after the handshake: the sender's generation    */
	MK_FRAME_FORWARDED = 35,       /* back  1  the first frames still in flight to a third node      */
	MK_FRAME_ACK_NOW = 36,         /* out   6  empty; ends the delay of MK_FRAME_ACK_LATER           */
	MK_FRAME_ACKS = 37,            /* back  7  as 33, for several channels; only if BEGIN allows it  */
	MK_FRAME_PROXY = 48,           /* out   1  data or an event of a proxied client stream           */
	MK_FRAME_INVALIDATE = 49,      /* out   1  an account has changed: password, suspension, removal */
	MK_FRAME_MESSAGE = 50,         /* out   1  a message between plugins (meerkat/cluster.h)         */
	/* 51 to 54 have been used. */
	MK_FRAME_REPLICA = 55,         /* out   3  the replica service (meerkat/replica.h)               */
	MK_FRAME_REPLICA_BATCH = 56,   /* out   5  bodies of 55, each as its difference from the last    */
	MK_FRAME_FANOUT = 60,          /* out   3  as 32, followed by more recipients of the stanza      */
};

#endif
