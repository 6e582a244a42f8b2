/*
 * stream/relayed.h - flow control for a client whose connection and stream are on different servers
 *
 * One server has the connection, and passes its bytes on unparsed. The other has a stream without a socket
 * (apart.c), and the session. Input is limited by a window. Output is not, but the connection reports how
 * much the client has read, so that a slow client is treated as on a single server.
 *
 * Nodes (cluster/proxy) and regions (carry.h) both use this. Each has its own frame format, and its own way
 * to log in and to close. All functions run on the stream's worker.
 */
#ifndef MK_STREAM_RELAYED_H
#define MK_STREAM_RELAYED_H

#include "stream/stream.h"

/* Bytes of input that the connection may send before the stream reports them as consumed. */
#define MK_RELAYED_WINDOW 65536

/* A frame has a kind, a number and a text. Byte counts are totals since the stream began. */
enum mk_relayed_kind {
	/* Either way; one message if the stream is framed. Number 1 asks for CONSUMED. */
	MK_RELAYED_DATA,
	/* To the connection: the bytes of input that were processed. */
	MK_RELAYED_CONSUMED,
	/* To the stream: the bytes of output that the client has read. */
	MK_RELAYED_WRITTEN,
	/* The same, and the client reads no more for now. UINT64_MAX: it is away until the next WRITTEN. */
	MK_RELAYED_BLOCKED,
};

/* The way to the other server. send adds the text of DATA to `sent`. */
struct mk_relayed_wire {
	void (*send)(struct mk_relayed_wire *w, enum mk_relayed_kind kind, uint64_t n, struct mk_str text);
	uint64_t sent, received;
};

/* ---- the server with the connection --------------------------------------------------- */

/* It must begin its allocation, because the stream frees the pace that mk_stream_become_front gives it. */
struct mk_relayed_conn {
	struct mk_pace pace;
	struct mk_relayed_wire *wire;
	struct mk_task report;
	/* As last reported, by either side. */
	uint64_t consumed, written;
	bool is_blocked;
	bool is_away;
	/* Each piece of input waits for CONSUMED. */
	bool is_lockstep;
};

void mk_relayed_conn_init(struct mk_relayed_conn *c, struct mk_stream *st, struct mk_relayed_wire *wire);
void mk_relayed_conn_fini(struct mk_relayed_conn *c);
/* After login: puts the stream into MK_PHASE_FRONT, and sends the input that it has read ahead. */
void mk_relayed_conn_start(struct mk_relayed_conn *c);
/* In that phase: the client has sent bytes or a message; it has read its output. */
void mk_relayed_conn_input(struct mk_stream *st, const char *p, size_t n);
void mk_relayed_conn_drained(struct mk_stream *st);
void mk_relayed_conn_set_away(struct mk_stream *st, bool is_away);
bool mk_relayed_conn_has_room(const struct mk_relayed_conn *c);

/* Received frames; each may end the stream. Empty DATA is a ping. */
void mk_relayed_conn_on_data(struct mk_relayed_conn *c, struct mk_str text);
/* False: the report is impossible, and nothing was done. */
bool mk_relayed_conn_on_consumed(struct mk_relayed_conn *c, uint64_t bytes);
/* is_lost discards unsent output, as for a client that has read too slowly. */
void mk_relayed_conn_on_close(struct mk_relayed_conn *c, bool is_lost);

/* ---- the server with the stream ------------------------------------------------------- */

/* The link's data points to it. */
struct mk_relayed_stream {
	struct mk_relayed_wire *wire;
	/* Messages that came while the stream was blocked. */
	struct mk_list queued;
	/* As last reported, by either side. */
	uint64_t consumed, written;
	bool is_blocked;
	bool is_away;
	bool owes_consumed;
};

void mk_relayed_stream_init(struct mk_relayed_stream *s, struct mk_link *l, struct mk_relayed_wire *wire);
void mk_relayed_stream_fini(struct mk_relayed_stream *s);
/* For an upgrade. The caller packs the wire, and restores it first. */
void mk_relayed_stream_pack(const struct mk_relayed_stream *s, struct mk_pack *p);
void mk_relayed_stream_unpack(struct mk_relayed_stream *s, struct mk_unpack *u);

/* Members of the link's struct mk_framing. */
void mk_relayed_stream_write(struct mk_link *l, const char *xml, size_t n);
void mk_relayed_stream_ping(struct mk_link *l);
void mk_relayed_stream_resume(struct mk_link *l);
void mk_relayed_stream_flush(struct mk_link *l);
uint32_t mk_relayed_stream_unsent(struct mk_link *l);

/* Counts a received DATA frame. False: the other server ignores the window, and nothing was done. */
bool mk_relayed_stream_admit(struct mk_stream *st, size_t bytes, bool wants_report);
/* Handles or queues input, and overwrites text if it may hold a password. This may end the stream. */
void mk_relayed_stream_input(struct mk_stream *st, struct mk_str text);
/* WRITTEN or BLOCKED was received. */
void mk_relayed_stream_on_written(struct mk_stream *st, uint64_t bytes, bool is_blocked);

#endif
