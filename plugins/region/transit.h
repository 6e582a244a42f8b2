/*
 * transit.h - what the files behind queue.h share
 *
 * All traffic with one region belongs to the entity N@REGION_HOST, so it has one home node and one worker.
 * Unless a comment says otherwise, everything here runs there.
 */
#ifndef REGION_TRANSIT_H
#define REGION_TRANSIT_H

#include <meerkat/list.h>
#include <meerkat/map.h>
#include <meerkat/region.h>
#include <meerkat/relay.h>

#include "codec.h"
#include "queue.h"

#define TRANSIT_SERVICE "stanzas"
#define NS_TRANSIT "meerkat:region"
/* In base64, a record of this size still has to pass mk_elem_read. */
#define ENTRY_BYTES_MAX (5u << 19)
#define BATCH_BYTES_MAX (4u << 20)
#define BATCH_STANZAS_MAX 256

/* ---- entry.c: what goes over the link --------------------------------------------------- */

/* A frame is a batch of stanzas of one kind, or a signal. Each is acknowledged by a frame with the byte 1,
 * and the receiver's mk_admission_shortage (u32), which older versions leave out. */
enum batch_kind {
	BATCH_DURABLE = 1,             /* kept until acknowledged               */
	BATCH_TRANSIENT,               /* survives a short cut: presence, answers, chat states */
	BATCH_URGENT,                  /* returned with an error at a cut: requests */
	BATCH_FLUSH,                   /* only to be acknowledged               */
	BATCH_MISSED,                  /* presence was lost; answered by BATCH_RECONCILE */
	BATCH_RECONCILE,               /* both backlogs are gone, so presence can be corrected */
};
struct batch_head {
	uint8_t kind;
	uint64_t queue;                /* random; another one whenever the queue is opened */
	int64_t sequence;              /* grows within a queue, but for BATCH_DURABLE */
	int64_t directory;             /* directory_serial of the sender        */
	int64_t now_ms;                /* the sender's clock                    */
};
struct entry {
	uint64_t key;                  /* of a durable one: the same in each repetition, and never 0 */
	int64_t time_ms;
	bool is_renamed;
	bool is_from_own_service;      /* a request from a host that each region serves itself */
	struct mk_str xml;
};

void batch_head_put(struct mk_buf *w, const struct batch_head *h);
struct batch_head batch_head_get(struct reader *r);
enum batch_kind entry_kind(const struct mk_stanza *s, const struct mk_jid *to);
/* Its text is in the turn's arena. */
struct entry entry_of(const struct mk_ev_stanza *ev);
void entry_put(struct mk_buf *w, const struct entry *e);
/* False at the end, or if r is bad. */
bool entry_get(struct reader *r, struct entry *out);
bool is_region_host(const struct mk_jid *j);
/* Whether a stanza with these addresses is one that the queue sends to itself. */
bool entry_is_own(const struct mk_jid *from, const struct mk_jid *to);
/* Open; NULL if it is no stanza that may be routed. */
struct mk_stanza *entry_stanza(const struct entry *e);
/* An open message from and to address, with one child that has the bytes in base64. */
struct mk_stanza *record_new(const struct mk_jid *address, const char *name, const char *xmlns,
	struct mk_str bytes);
/* The bytes of such a child, in the turn's arena; empty if it has none. */
struct mk_str record_bytes(const struct mk_elem *child);

/* ---- queue.c: the entity ---------------------------------------------------------------- */

struct peer {
	uint32_t refs;                 /* of the slot, and of each job or callback that is due */
	region_id id;
	const struct mk_jid *address;
	bool is_settled;               /* what a crash or a lost node has left has been replayed */
	bool is_stopping;              /* the plugin or the server is about to stop */
	bool is_continued;             /* it closes, and is opened again here or on another node */
	bool is_closed;                /* only its references are left          */
	mk_usec opened;
	struct mk_timer *timer;
	struct outbound *out;
	struct inbound *in;
	struct receipts *receipts;
	struct requests *requests;
};

struct peer *peer_ref(struct peer *p);
/* Drops a reference. False: p has been closed, and may be gone. */
bool peer_unref(struct peer *p);
/* outbound_tick and receipts_tick will run within 100 ms, and from then on until both return false. */
void peer_wake(struct peer *p);
/* Takes a journaled record from a peer that is closing, and sees that it is not lost. */
void peer_hand_on(struct peer *p, struct mk_stanza **record);
/* The peer of an entity, which may be NULL. If there is none, it is opened soon. */
struct peer *peer_of(const struct mk_entity *e, const struct mk_jid *address);
/* These on any thread. */
struct mk_cluster_msg peer_message(region_id r, const char *name, struct mk_str bytes);
/* Tells the queue for r that presence may be out of date. */
void peer_report_missed(region_id r);

/* ---- flush.c: for other threads and nodes ------------------------------------------------ */

int flush_start(struct mk_inst *i);
void flush_worker_start(void);
/* For queue_backlog. b NULL: the queue is not open on this node. */
void peer_publish(region_id r, const struct queue_backlog *b, int64_t oldest_ms);
bool peer_is_published(region_id r);

/* ---- outbound.c: the queue and its connection -------------------------------------------- */

void outbound_open(struct peer *p);
void outbound_close(struct peer *p);
enum mk_verdict outbound_add(struct peer *p, struct mk_ev_stanza *ev);
/* A record of outbound_add that has been replayed, or comes from another node. */
void outbound_restore(struct peer *p, struct mk_stanza *record, const struct mk_elem *child);
/* These queue BATCH_FLUSH, BATCH_MISSED and BATCH_RECONCILE. q is answered with the acknowledgement. */
void outbound_flush(struct peer *p, struct mk_cluster_question *q);
void outbound_presence_missed(struct peer *p);
void outbound_reconcile(struct peer *p);
void outbound_disconnect(struct peer *p, const char *why);
bool outbound_tick(struct peer *p);
/* Whether stanzas that are only in memory may still be acknowledged in a moment. */
bool outbound_is_sending(const struct peer *p);
/* Whether the database has all durable stanzas. */
bool outbound_is_stored(const struct peer *p);

/* ---- spool.c: the table of the queue; in jobs --------------------------------------------- */

struct spool_key { int64_t sequence, id; };
struct spool_row {
	struct spool_key key;
	int64_t time_ms;               /* of the first stanza                   */
	uint32_t stanzas;
	struct mk_str entries;
};
bool spool_write(struct mk_store *st, region_id to, const struct spool_row *rows, uint32_t n);
bool spool_delete(struct mk_store *st, region_id to, const struct spool_key *keys, uint32_t n);
/* Empty if the row is gone. In st's arena. */
bool spool_read(struct mk_store *st, region_id to, struct spool_key key, struct mk_str *entries_out);
/* Up to max rows in their order, in st's arena. Returns their number, or -1. */
int spool_list(struct mk_store *st, region_id to, struct spool_key after, struct spool_row *rows_out,
	uint32_t max);

/* ---- inbound.c: frames from the other region, and routing ---------------------------------- */

int inbound_start(struct mk_inst *i);
void inbound_open(struct peer *p);
void inbound_close(struct peer *p);
/* Routes the frames that wait, as far as it can. */
void inbound_run(struct peer *p);
bool inbound_is_idle(const struct peer *p);

/* ---- accept.c: connections from other regions; on any node and worker ---------------------- */

/* The message that passes a frame to the peer's home: the connection's id (u64), a count (u64), the frame. */
#define ARRIVED "arrived"
void accept_start(void);

/* ---- pace.c: a backlog waits for its recipients -------------------------------------------- */

struct pace;
int pace_start(struct mk_inst *i);
struct pace *pace_new(struct peer *p);
void pace_free(struct pace **x);
/* After stanzas were routed to `to`. Then inbound_run is called when pace_is_waiting has become false. */
void pace_check(struct pace *x, const struct mk_jid *to);
bool pace_is_waiting(const struct pace *x);
/* He sends to a region that is short of room. Slows him down, on whichever node he is connected. */
void pace_sender(const struct mk_jid *sender, uint32_t shortage);

/* ---- receipts.c: the keys of the durable stanzas that have arrived -------------------------- */

void receipts_open(struct peer *p);
void receipts_close(struct peer *p);
/* False until the table is read, and while too many wait to be written. */
bool receipts_are_ready(const struct peer *p);
bool receipts_have(const struct peer *p, uint64_t key);
/* Remembers the key, and writes s, which is open, to the journal with it: see mk_stanza_keep_noted. */
int receipts_add(struct peer *p, struct mk_stanza *s, uint64_t key, struct mk_pin **pin_out);
/* These keys (put_u64) are to outlive the records of their stanzas, which are durable. */
void receipts_keep(struct peer *p, struct mk_str keys);
/* A note from the journal. */
void receipts_restore(struct peer *p, struct mk_stanza *record, const struct mk_elem *note);
bool receipts_tick(struct peer *p);
bool receipts_are_stored(const struct peer *p);

/* ---- requests.c: IQs that wait for their answer --------------------------------------------- */

void requests_open(struct peer *p);
void requests_close(struct peer *p);
void requests_add(struct peer *p, const struct mk_stanza *request, const struct mk_jid *to);
/* Both for an open stanza. The first makes the answer to it go to that region; the second undoes it there. */
void requests_tag(struct mk_stanza *request, region_id origin);
void requests_untag(struct mk_stanza *answer);
/* False: its request has been answered with an error already. */
bool requests_answered(struct peer *p, const struct mk_stanza *answer);
/* Answers all with remote-server-timeout. */
void requests_fail(struct peer *p);

/* ---- outage.c: when plugins correct presence; on each node ---------------------------------- */

int outage_start(struct mk_inst *i);
/* Both on worker 0. */
void outage_tick(void);
void outage_nodes_changed(void);
/* Makes all nodes correct the presence from and to r. Any thread. */
void outage_reconcile(region_id r);

#endif
