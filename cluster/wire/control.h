/*
 * wire/control.h - what nodes say to each other about nodes, and where sessions are
 *
 * Each frame has a fixed list of fields (the table in control.c), which newer minor versions can
 * only make longer.
 */
#ifndef MK_CLUSTER_WIRE_CONTROL_H
#define MK_CLUSTER_WIRE_CONTROL_H

#include "cluster/wire/frame.h"

#define MK_NODES_MAX        128        /* in one cluster                    */
#define MK_NODE_NAME_MAX    63
#define MK_NODE_ADDRESS_MAX 255
#define MK_CLUSTER_ID       16

/* Large frames must not delay a heartbeat. A lane carries what one worker says to another node; what
 * follows the greeting is not of this file. */
enum mk_link_kind { MK_LINK_CONTROL, MK_LINK_DATA, MK_LINK_CHANNEL };

/* Why a HELLO is refused. */
enum mk_refusal {
	MK_REFUSED_NOT,                /* it is not: the link is open           */
	MK_REFUSED_CLUSTER,            /* another cluster                       */
	MK_REFUSED_VERSION,            /* no version that both know             */
	MK_REFUSED_SELF,               /* it has dialled itself                 */
	MK_REFUSED_NAME,               /* another process has its name, and is alive */
	MK_REFUSED_EPOCH,              /* its epoch is older than known_epoch   */
	MK_REFUSED_FULL,               /* there are MK_NODES_MAX nodes          */
	MK_REFUSED_LAST = 255,         /* newer nodes may have more reasons     */
};

/* A process of the cluster: its node's name, and its epoch. */
struct mk_who {
	struct mk_str name;            /* letters, digits, '.', '_', '-'        */
	struct mk_str address;         /* host:port; may be empty where nobody dials it */
	uint64_t epoch;
};

struct mk_control {
	enum mk_frame_type type;
	struct mk_who who;             /* HELLO, HELLO_ACK: the sender; PROBE_*: who is meant */
	/* HELLO */
	uint8_t cluster[MK_CLUSTER_ID];
	uint32_t minor_min, minor_max;
	uint32_t kind;                 /* enum mk_link_kind                     */
	uint32_t serial;               /* higher for each link between these two processes */
	uint32_t worker;               /* LANE: who speaks, on the sender's side */
	/* HELLO_ACK */
	uint32_t refusal;              /* enum mk_refusal                       */
	uint32_t minor;
	uint64_t known_epoch;          /* of the dialling node's name; 0 = none */
	/* PROBE_RES */
	uint32_t age_ms;               /* since it was heard; UINT32_MAX = never */
	/* OPS, FOLLOW, COPY: see directory/share.h */
	uint64_t seq, sum;
	uint32_t is_first, is_last;
	/* HOMES: see home/home.c */
	uint32_t is_ready;
	struct mk_str cells;           /* 16 bytes each; of CLAIM, too          */
	/* PING: whom the sender accuses. ALIVE: whom it has links with. */
	uint32_t list_n;
	struct mk_who list[MK_NODES_MAX];
};

/*
 * The texts in out point into f. -MK_ENOENT: a type that this version doesn't know;
 * -MK_EVERSION: of another major version; -MK_EINVAL: broken.
 */
int mk_control_read(const struct mk_frame *f, struct mk_control *out);
/* Adds the whole frame. */
void mk_control_write(struct mk_buf *b, const struct mk_control *c);
bool mk_node_name_is_valid(struct mk_str name);

#endif
