/*
 * wire/control.h - the frames of the handshake, of control links and of data links
 *
 * Each type has a fixed list of fields (the table in control.c). Newer minor versions may only append fields.
 */
#ifndef MK_CLUSTER_WIRE_CONTROL_H
#define MK_CLUSTER_WIRE_CONTROL_H

#include "cluster/wire/frame.h"

#define MK_NODES_MAX        128        /* in one cluster                    */
#define MK_NODE_NAME_MAX    63
#define MK_NODE_ADDRESS_MAX 255
#define MK_CLUSTER_ID       16

/*
 * Data has its own link, so that large frames don't delay heartbeats. A channel carries one worker's frames
 * to another node; only its handshake is defined here.
 */
enum mk_link_kind { MK_LINK_CONTROL, MK_LINK_DATA, MK_LINK_CHANNEL };

/* Why a HELLO is refused. */
enum mk_refusal {
	MK_REFUSED_NOT,                /* accepted */
	MK_REFUSED_CLUSTER,            /* another cluster                       */
	MK_REFUSED_VERSION,            /* no common version */
	MK_REFUSED_SELF,               /* it has dialled itself                 */
	MK_REFUSED_NAME,               /* a live process has its name */
	MK_REFUSED_EPOCH,              /* its epoch is older than known_epoch   */
	MK_REFUSED_FULL,               /* there are MK_NODES_MAX nodes          */
	MK_REFUSED_UNPROVEN,           /* not known yet to share the database (node/proof.h) */
	MK_REFUSED_LAST = 255,         /* newer nodes may have more reasons     */
};

/* A process of the cluster. */
struct mk_who {
	struct mk_str name;            /* letters, digits, '.', '_', '-'        */
	struct mk_str address;         /* host:port; may be empty if it is not for dialling */
	uint64_t epoch;
};

struct mk_control {
	enum mk_frame_type type;
	struct mk_who who;             /* HELLO, HELLO_ACK: the sender; PROBE_*: the node in question */
	/* HELLO */
	uint8_t cluster[MK_CLUSTER_ID];
	uint32_t minor_min, minor_max;
	uint32_t kind;                 /* enum mk_link_kind                     */
	uint32_t serial;               /* higher for each link between these two processes */
	uint32_t worker;               /* of a channel: the sending worker */
	/* HELLO_ACK */
	uint32_t refusal;              /* enum mk_refusal                       */
	uint32_t minor;
	uint64_t known_epoch;          /* for the dialling node's name; 0: none */
	/* PROBE_RES */
	uint32_t age_ms;               /* since its last frame; UINT32_MAX: never */
	/* OPS, FOLLOW, SNAPSHOT: see directory/share.h */
	uint64_t seq, sum;
	uint32_t is_first, is_last;
	/* OWNER_RES: see home/home.c */
	uint32_t is_ready;
	struct mk_str cells;           /* 16 bytes each; also in OWNER_REQ, OPS and SNAPSHOT */
	/* LEASE */
	struct mk_str bytes;
	/* PING: the nodes that the sender suspects. ALIVE: the nodes that it has links to. */
	uint32_t list_n;
	struct mk_who list[MK_NODES_MAX];
};

/*
 * Strings in out point into f. Returns -MK_ENOENT for an unknown type, -MK_EVERSION for another major
 * version, or -MK_EINVAL if the frame is malformed.
 */
int mk_control_read(const struct mk_frame *f, struct mk_control *out);
/* Appends the whole frame to b. */
void mk_control_write(struct mk_buf *b, const struct mk_control *c);
bool mk_node_name_is_valid(struct mk_str name);

#endif
