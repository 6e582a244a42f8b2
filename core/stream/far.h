/*
 * stream/far.h - clients whose account has its home on another node
 *
 * The node that a client is connected to logs it in. If the account is at home elsewhere, that
 * node gets the stream, and the session with it: a guest, which has no connection. Here only
 * the connection stays: a front, which hands bytes on. To the client, and to all that deals
 * with sessions, this is a stream like any other.
 *
 * What connects nodes finds homes and carries words between workers of two nodes, in order.
 *
 * In an upgrade, fronts and guests keep their workers and ids, and words are counted on. So the other
 * node sees nothing but links that break.
 */
#ifndef MK_STREAM_FAR_H
#define MK_STREAM_FAR_H

#include "session/parcel.h"
#include "stream/stream.h"

/* Nodes tell each other these numbers. */
enum mk_far_kind {
	MK_FAR_OPEN = 1,               /* a client has logged in: text describes it */
	MK_FAR_TAKEN,                  /* n: worker << 32 | id of its guest     */
	MK_FAR_BYTES,                  /* from or for the client; of a link, a message each.
	                                * n: 1 = tell when this is used         */
	MK_FAR_USED,                   /* n: bytes of the client's, since the beginning */
	MK_FAR_TOOK,                   /* n: bytes that the client has taken, since the beginning */
	MK_FAR_SLOW,                   /* the same, and it takes no more for now */
	MK_FAR_END,                    /* n: 1 = the connection is lost         */
};
struct mk_far_word {
	uint8_t kind;                  /* enum mk_far_kind                      */
	uint16_t worker;               /* where it goes, and to which front or guest there; */
	uint32_t id;                   /* with OPEN: from which front it comes  */
	uint64_t n;
	struct mk_str text;            /* borrowed                              */
};

/* A word from node has come to this worker, which may be any: it is seen to by the right one, in
 * order. */
void mk_far_heard(struct mk_away *node, const struct mk_far_word *w);
/* The node is gone, and with it what this worker has together with it. */
void mk_far_lost(const struct mk_away *node);
/* This node stops: its clients are told so (condition), and their sessions go on elsewhere. Fronts that
 * are packed hear nothing. */
void mk_far_close_all(const char *condition);
/* Sends st's client to that node (RFC 6120 4.9.3.19). False: it has no address; nothing is done. */
bool mk_far_redirect(struct mk_stream *st, const struct mk_away *node);
void mk_far_worker_init(void);
void mk_far_worker_fini(void);

/* No client of another node waits to be taken. Any thread. */
bool mk_far_is_at_rest(void);
/* This worker's fronts, and what its guests need beside their sessions; after these are packed. */
void mk_far_pack(struct mk_pack *p);
void mk_far_stays_here(void);          /* what was packed goes nowhere          */
/* The worker with the same number in the new process, before its entities. As mk_entity_unpack. */
int  mk_far_unpack(struct mk_str bytes, int *fds, uint32_t fds_n);
/* Fronts are served, and other nodes hear of those fronts and guests that did not come. */
void mk_far_go_on(void);

/* ---- inside stream/ -------------------------------------------------------------- */

/* What a node's words are for: a front or a guest, in the table of its worker. */
struct mk_far_end {
	struct mk_map_node node;
	uint32_t id;                   /* odd: a front                          */
	bool is_packed;                /* of a front                            */
	struct mk_away *away;
	struct mk_far_place { uint16_t worker; uint32_t id; } other;   /* on the other side */
	uint64_t said, heard;          /* bytes                                 */
};
void mk_far_add(struct mk_far_end *e, struct mk_away *away, bool front);
void mk_far_remove(struct mk_far_end *e);
void mk_far_say(struct mk_far_end *e, enum mk_far_kind kind, uint64_t n, struct mk_str text);
/* This worker's proxy connections that have a session on another node and are not packed. */
void mk_far_each_unpacked_front(void (*fn)(struct mk_stream *st, void *arg), void *arg);
void mk_far_end_pack(const struct mk_far_end *e, struct mk_pack *p);
/* If u has not failed, mk_far_put_back gives e its old place in the table. */
void mk_far_end_unpack(struct mk_far_end *e, struct mk_unpack *u);
void mk_far_put_back(struct mk_far_end *e);

/* front.c: st, which has logged in and is blocked, goes to node. */
void mk_front_begin(struct mk_stream *st, struct mk_away *node);
/* What its client sent: bytes, or a message. */
void mk_front_input(struct mk_stream *st, const char *p, size_t n);
/* Its client has taken the output that had to wait. */
void mk_front_drained(struct mk_stream *st);
/* It is being shut: says so, unless the other side did. */
void mk_front_end(struct mk_stream *st);
void mk_front_heard(struct mk_far_end *e, const struct mk_far_word *w);
/* The other node is gone (condition NULL), or this one stops. */
void mk_front_lost(struct mk_far_end *e, const char *condition);
struct mk_stream *mk_front_stream(const struct mk_far_end *e);
bool mk_front_is_taken(const struct mk_far_end *e);
/* Below 0: it can't go along, and p is of no use. */
int  mk_front_pack(struct mk_far_end *e, struct mk_pack *p);
void mk_front_unpack(const struct mk_far_end *e, struct mk_unpack *u);
void mk_front_go_on(struct mk_far_end *e);

/* guest.c */
void mk_guest_open(struct mk_away *node, const struct mk_far_word *w, const struct mk_jid *account);
void mk_guest_heard(struct mk_far_end *e, const struct mk_far_word *w);
void mk_guest_lost(struct mk_far_end *e);
bool mk_stream_is_guest(const struct mk_stream *st);
void mk_guest_pack(const struct mk_stream *st, struct mk_pack *p);
/* Bound, but without its session; or NULL. */
struct mk_stream *mk_guest_unpack(struct mk_unpack *u);

#endif
