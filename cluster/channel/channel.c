/*
 * channel/channel.c - see channel.h
 *
 * A worker has a sender for each peer, and a receiver for each worker of a peer that sends to it. Both
 * outlive their links, and end with the peer's process.
 *
 * A sender numbers its frames from 1. The receiver answers on the same link with an ACK frame, which has two
 * sequence numbers: the last frame that it received (and journaled, if the sender asked for that), and the
 * last one up to which all awaited frames are processed. If it forwarded frames to a third node and they are
 * still in flight, a FORWARDED frame before the ACK names the first of them.
 *
 * An acknowledgement that can wait may leave with those of other workers instead (shared_acks.h).
 */
#include "cluster/channel/channel.h"

#include <sys/socket.h>

#include "cluster/channel/batching.h"
#include "cluster/channel/order.h"
#include "cluster/channel/shared_acks.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"
#include "loop/worker.h"
#include "net/conn.h"
#include "route/nodes.h"
#include "store/journal.h"
#include "store/journal_delay.h"
#include "store/store.h"
#include "tls/record.h"
#include "tls/tls.h"
#include "base/ban.h"

#define BODY_MAX  (1u << 30)           /* fits a stanza of any configured size */
#define QUEUE_MAX (64u << 20)          /* bytes queued for one peer */
#define LINK_WAIT mk_nodes_timeout(10000)      /* ms that frames wait for a link */
#define JOURNAL_RETRY 100              /* ms until a failed journal write is retried */
#define PART_COST 256                  /* bytes that a part of an extended frame counts in the queue */
#define BATCH_MAX (1u << 20)           /* bytes at which a batch is closed */
#define OPEN_KEPT (16u << 10)          /* bytes up to which the buffer of an open frame is reused */
#define UNASKED_MAX (512u << 10)       /* bytes after which a frame asks for its ack at once */
#define SEQ_GAP   (1u << 24)           /* the old process may still send frames after it packed its state */

enum { TAG_CONFIRMED = 1 };            /* of an ACK */
enum { TAG_TAKES_ACKS = 1 };           /* of a BEGIN: the sender understands MK_FRAME_ACKS */

/* A frame, or a part of one that can be extended. A part has no bytes, and comes before its frame. */
struct unacked {
	struct mk_list node;
	uint64_t seq;
	void *context;
	struct mk_flight *flight;      /* or NULL; may be freed once the peer has received seq */
	bool is_awaited;
	bool has_parts;                /* the entries before it have its contexts */
	size_t n;
	char frame[];
};

struct link {
	struct mk_conn conn;
	struct mk_buf in;              /* an incomplete frame */
	struct sender *sender;         /* a link has a sender or a receiver */
	struct receiver *receiver;
	bool has_begun;                /* receiver: BEGIN has arrived */
	uint64_t seq;                  /* receiver: the last frame on this link */
};

struct sender {
	int peer;
	uint64_t generation;           /* a new one restarts the sequence numbers */
	struct link *link;             /* NULL while it is being dialled */
	struct mk_list unacked;        /* oldest first */
	size_t bytes;
	uint64_t seq;
	size_t unasked;                /* bytes of the last frames, whose acknowledgement may wait */
	struct mk_buf open;            /* the body of frame seq while it can be extended */
	uint8_t open_type;             /* 0: no frame is open */
	enum mk_channel_ack open_ack;
	bool is_batch;                 /* the open frame has no parts and no context */
	struct mk_task close;
	struct mk_wtimer timeout;
	bool is_lost;                  /* the peer is lost, but link may hold its last acks */
	bool is_inherited;             /* from an upgrade, and has had no link since */
	struct mk_flights flights;
	struct mk_flights unfinished;  /* awaited frames to a lost peer, which may be rerouted */
	bool has_unfinished;
	uint64_t received, forwarded[MK_ORDER_HOPS];   /* as the peer reported them */
};

struct unjournaled {
	struct mk_list node;
	uint64_t seq;
	struct mk_stanza *stanza;
	int64_t position;              /* in the journal; < 0: not written yet */
	struct mk_append_point rows;   /* as of when it was handled             */
	bool is_handled;               /* nothing else refers to the stanza     */
};

/* A frame, and the position in the journal of its last stanza. */
struct unsynced { uint64_t seq; int64_t position; };

struct receiver {
	struct receiver *next;
	int peer;
	unsigned worker;               /* the peer's worker */
	struct link *link;
	uint64_t generation;           /* the sender's */
	uint64_t seq, acked, done;     /* the last frame; the numbers of the last ACK */
	struct mk_buf unsynced;        /* of struct unsynced, oldest first */
	uint64_t synced;               /* the last frame before those */
	enum { NO_SYNC, SYNC_AT_COMMIT, SYNC_NOW } waits_for;
	bool shares;                   /* acknowledgements that can wait leave through worker 0 */
	uint64_t due;                  /* the last frame whose acknowledgement must not wait */
	uint64_t due_at_commit;        /* it becomes that at the next group commit */
	uint8_t flags;                 /* of the frame that is being handled */
	bool confirms_at_commit;
	bool must_confirm;             /* a frame since the last ACK asks for it */
	struct mk_list unjournaled;    /* stanzas that the journal refused, until they are on disk */
	struct mk_wtimer retry, grace;         /* grace runs while the peer is lost */
	struct mk_task ack, batched_ack, commit_ack, sync;
	struct mk_commits commits;
	struct mk_forwarded forwarded;
	uint64_t reported[MK_ORDER_HOPS];
};

static struct mk_channel_ops ops;
/*
 * rerouting counts the workers that have yet to reroute their frames for a lost peer. losses counts how often
 * each peer was lost, and rerouted how many of those losses this worker has handled.
 */
static _Atomic uint32_t rerouting, losses[MK_NODES_MAX];
/* Worker 0 has a link from that peer on which it can send MK_FRAME_ACKS. */
static _Atomic bool takes_acks[MK_NODES_MAX];
static _Thread_local uint32_t rerouted[MK_NODES_MAX];
static _Thread_local bool is_down[MK_NODES_MAX];
static _Thread_local struct sender *senders[MK_NODES_MAX];
static _Thread_local struct receiver *receivers;
static _Thread_local struct receiver *current; /* the receiver whose frame is being handled */
static _Thread_local bool record_may_wait;

static void send_shared_acks(int peer, struct mk_str frame);
static void on_shared_ack(int peer, const struct mk_channel_acked *a);

void mk_channels_init(const struct mk_channel_ops *o)
{
	ops = *o;
	mk_shared_acks_init(&(struct mk_shared_acks_ops){ send_shared_acks, on_shared_ack });
}

/* ---- links --------------------------------------------------------------------- */

static void link_done(struct mk_conn *c)
{
	struct link *l = MK_CONTAINER(c, struct link, conn);

	mk_buf_free(&l->in);
	mk_free(l);
}

static void link_end(struct link *l)
{
	if (l->sender != NULL)
		l->sender->link = NULL;
	if (l->receiver != NULL)
		l->receiver->link = NULL;
	l->sender = NULL;
	l->receiver = NULL;
	mk_conn_close(&l->conn, 0, link_done);
}

/* ---- sending -------------------------------------------------------------------- */

static size_t cost_of(const struct unacked *s) { return s->n != 0 ? s->n : PART_COST; }

static void close_frame(struct sender *tx);

static void unacked_free(struct sender *tx, struct unacked *s)
{
	mk_list_remove(&s->node);
	tx->bytes -= cost_of(s);
	mk_free(s);
}

void mk_channel_going_down(int peer)
{
	atomic_fetch_add(&rerouting, mk_worker_count);
	atomic_fetch_add(&losses[peer], 1);
}

bool mk_channels_are_rerouting(void) { return atomic_load_explicit(&rerouting, memory_order_relaxed) != 0; }

static void count_rerouted(int peer)
{
	rerouted[peer]++;
	atomic_fetch_sub(&rerouting, 1);
}

/*
 * The peer is being declared lost, so frames queued now will be rerouted. Don't send them: a peer that is
 * only stalled would process them as well.
 */
static bool is_going_down(int peer)
{
	return mk_channels_are_rerouting() && rerouted[peer] != atomic_load(&losses[peer]);
}

static void note_unfinished(struct sender *tx)
{
	tx->has_unfinished = true;
	MK_LIST_EACH(n, &tx->unacked) {
		const struct unacked *s = MK_CONTAINER(n, struct unacked, node);

		if (s->is_awaited)
			mk_flights_keep(&tx->unfinished, tx->peer, s->context);
	}
}

/* Somebody waits for acknowledgements that were allowed to come later. */
static void ask_for_acks(struct mk_task *)
{
	for (int k = 0; k < MK_NODES_MAX; k++) {
		if (senders[k] == NULL)
			continue;
		close_frame(senders[k]);
		if (senders[k]->unasked != 0)
			mk_channel_send(k, MK_FRAME_ACK_NOW, MK_STR(""), NULL, MK_ACK_RECEIVED);
	}
}

struct mk_away *mk_channel_wait(uint64_t entity, unsigned hops, int peer)
{
	static _Thread_local struct mk_task ask = { .run = ask_for_acks };
	struct mk_away *wait;

	for (int k = 0; MK_UNLIKELY(mk_channels_are_rerouting()) && k < MK_NODES_MAX; k++)
		if (senders[k] != NULL && !senders[k]->has_unfinished && is_going_down(k))
			note_unfinished(senders[k]);
	wait = mk_order_wait(entity, hops, peer);
	if (MK_UNLIKELY(wait != NULL))
		mk_worker_at_turn_end(&ask);
	return wait;
}

/*
 * Discards the kernel's send buffer. Otherwise its frames would arrive when the network heals, after later
 * stanzas that took another route.
 */
static void link_abort(struct link *l)
{
	const struct linger at_once = { .l_onoff = 1 };

	setsockopt(l->conn.watch.fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
	link_end(l);
}

/* Reroutes all unacknowledged frames. If the peer is back by now, they may be queued here again. */
static void reroute(struct sender *tx)
{
	struct mk_list *n, lost;
	struct mk_flights flights;
	uint64_t received = tx->received;
	bool is_cut = tx->is_inherited;

	close_frame(tx);
	if (tx->is_lost)
		count_rerouted(tx->peer);
	mk_wtimer_stop(&tx->timeout);
	if (tx->link != NULL)
		link_abort(tx->link);
	mk_list_init(&lost);
	mk_list_move(&lost, &tx->unacked);
	mk_flights_init(&flights);
	mk_flights_lost(&tx->flights, &flights);
	mk_flights_lost(&tx->unfinished, &flights);
	memset(tx->forwarded, 0, sizeof tx->forwarded);
	tx->bytes = tx->unasked = 0;
	tx->seq = tx->received = 0;
	tx->generation++;
	tx->is_lost = tx->has_unfinished = tx->is_inherited = false;
	while ((n = mk_list_pop(&lost)) != NULL) {
		struct unacked *s = MK_CONTAINER(n, struct unacked, node);

		if (s->context != NULL)
			mk_flight_reroute(s->seq > received ? s->flight : NULL, ops.lost, s->context);
		is_cut |= s->context == NULL && !s->has_parts;
		mk_free(s);
	}
	mk_flights_end(&flights);
	if (is_cut)
		ops.cut(tx->peer);
}

static void on_timeout(struct mk_wtimer *t)
{
	struct sender *tx = MK_CONTAINER(t, struct sender, timeout);

	if (tx->link == NULL || tx->is_lost)
		reroute(tx);
}

/* Limits how long queued frames wait for a new link. */
static void wait_for_link(struct sender *tx)
{
	if ((!mk_list_empty(&tx->unacked) || tx->is_inherited) && !mk_wtimer_is_running(&tx->timeout))
		mk_wtimer_start(&tx->timeout, LINK_WAIT, on_timeout);
}

static void receiver_drop(struct receiver *rx);
static void stop_sharing_on(const struct receiver *rx);

static void link_break(struct link *l)
{
	struct sender *tx = l->sender;
	struct receiver *rx = l->receiver;

	link_end(l);
	if (rx != NULL)
		stop_sharing_on(rx);
	if (rx != NULL && mk_wtimer_is_running(&rx->grace))
		receiver_drop(rx);
	if (tx == NULL)
		return;
	if (tx->is_lost) {
		reroute(tx);
		return;
	}
	wait_for_link(tx);
	ops.broken(tx->peer, mk_self->index);
}

static void on_closed(struct mk_conn *c, enum mk_conn_close)
{
	struct link *l = MK_CONTAINER(c, struct link, conn);

	mk_conn_hear_out(c);
	if (l->sender != NULL || l->receiver != NULL)
		link_break(l);
}

static struct sender *sender_of(int peer)
{
	struct sender *tx = senders[peer];

	if (tx == NULL) {
		tx = senders[peer] = mk_alloc(sizeof *tx);
		tx->peer = peer;
		tx->generation = (uint64_t)mk_now_usec();
		mk_list_init(&tx->unacked);
		mk_flights_init(&tx->flights);
		mk_flights_init(&tx->unfinished);
	}
	return tx;
}

bool mk_channel_is_full(int peer) { return sender_of(peer)->bytes > QUEUE_MAX; }

/* Queues room for a frame of n bytes. */
static struct unacked *unacked_add(struct sender *tx, uint64_t seq, size_t n)
{
	struct unacked *s = mk_alloc(sizeof *s + n);

	s->seq = seq;
	s->n = n;
	mk_list_push(&tx->unacked, &s->node);
	tx->bytes += cost_of(s);
	return s;
}

static struct unacked *last_unacked(struct sender *tx)
{
	return MK_CONTAINER(tx->unacked.prev, struct unacked, node);
}

/* Older nodes know only MK_FRAME_ACK_LATER, and never delay a confirmation. */
static uint8_t delay_flags(enum mk_channel_ack ack)
{
	if (ack == MK_ACK_RECEIVED || !mk_batching_is_on())
		return 0;
	return (ack == MK_ACK_BATCHED || ack == MK_ACK_CONFIRMED ? MK_FRAME_ACK_LATER : 0) |
	       (ack != MK_ACK_BATCHED && mk_batching_groups_commits() ? MK_FRAME_ACK_SOON : 0);
}

/* Queues the frame with the number tx->seq, and sends it if there is a link. */
static struct unacked *send_frame(struct sender *tx, uint8_t type, struct mk_str body,
	enum mk_channel_ack ack)
{
	struct unacked *s = unacked_add(tx, tx->seq, MK_FRAME_HEAD + body.n);
	uint8_t flags = tx->unasked + s->n < UNASKED_MAX ? delay_flags(ack) : 0;

	tx->unasked = flags != 0 ? tx->unasked + s->n : 0;
	if (ack == MK_ACK_PROCESSED && mk_journal_acks_may_wait())
		flags |= MK_FRAME_UNHURRIED;
	mk_batching_count_frame();
	mk_frame_head(s->frame, &(struct mk_frame){ .type = type, .flags = flags,
		.seq = tx->seq, .body = body });
	memcpy(s->frame + MK_FRAME_HEAD, body.p, body.n);
	if (tx->link == NULL)
		wait_for_link(tx);
	else if (MK_LIKELY(!is_going_down(tx->peer)))
		mk_conn_send(&tx->link->conn, s->frame, s->n);
	return s;
}

/* Sends the open frame, if there is one. */
static void close_frame(struct sender *tx)
{
	uint8_t type = tx->open_type;

	if (MK_LIKELY(type == 0))
		return;
	tx->open_type = 0;
	mk_list_remove(&tx->close.node);
	send_frame(tx, type, (struct mk_str){ tx->open.p, tx->open.n }, tx->open_ack)->has_parts =
		!tx->is_batch;
	tx->is_batch = false;
	if (tx->open.n > OPEN_KEPT)
		mk_buf_free(&tx->open);
	else
		mk_buf_clear(&tx->open);
}

static void close_at_turn_end(struct mk_task *t) { close_frame(MK_CONTAINER(t, struct sender, close)); }

uint64_t mk_channel_send(int peer, uint8_t type, struct mk_str body, void *context, enum mk_channel_ack ack)
{
	struct sender *tx = sender_of(peer);
	struct unacked *s;

	close_frame(tx);
	tx->seq++;
	s = send_frame(tx, type, body, ack);
	s->context = context;
	s->is_awaited = ack == MK_ACK_PROCESSED;
	return tx->seq;
}

static void add_part(struct sender *tx, uint8_t type, struct mk_str bytes, void *context)
{
	struct unacked *s = unacked_add(tx, tx->seq, 0);

	s->context = context;
	s->is_awaited = tx->open_ack == MK_ACK_PROCESSED;
	tx->open_type = type;
	mk_buf_add(&tx->open, bytes.p, bytes.n);
}

void mk_channel_send_open(int peer, uint8_t type, struct mk_str body, void *context, enum mk_channel_ack ack)
{
	struct sender *tx = sender_of(peer);

	/* The peer's version is known only once there is a link. */
	if (tx->link == NULL) {
		mk_channel_send(peer, type, body, context, ack);
		return;
	}
	close_frame(tx);
	tx->seq++;
	tx->open_ack = ack;
	add_part(tx, type, body, context);
	tx->close.run = close_at_turn_end;
	mk_worker_at_turn_end(&tx->close);
}

void *mk_channel_open_context(int peer)
{
	struct sender *tx = senders[peer];

	if (tx == NULL || tx->open_type == 0 || tx->is_batch || tx->open.n >= BATCH_MAX)
		return NULL;
	return last_unacked(tx)->context;
}

void mk_channel_extend(int peer, uint8_t type, struct mk_str bytes, void *context)
{
	add_part(senders[peer], type, bytes, context);
}

struct mk_buf *mk_channel_batch(int peer, uint8_t type, uint64_t *seq_out)
{
	struct sender *tx = sender_of(peer);

	if (tx->link == NULL)
		return NULL;
	if (tx->open_type != type || tx->open.n >= BATCH_MAX) {
		close_frame(tx);
		tx->seq++;
		tx->open_type = type;
		tx->open_ack = MK_ACK_BATCHED;
		tx->is_batch = true;
		tx->close.run = close_at_turn_end;
		mk_worker_at_turn_end(&tx->close);
	}
	*seq_out = tx->seq;
	return &tx->open;
}

void mk_channel_track(int peer, const struct mk_parcel *p)
{
	struct sender *tx = senders[peer];

	last_unacked(tx)->flight = mk_flights_add(&tx->flights, peer, tx->seq, p);
}

static bool on_forwarded(struct sender *tx, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	uint64_t first[MK_ORDER_HOPS];

	for (int k = 0; k < MK_ORDER_HOPS; k++)
		first[k] = mk_field_int(&b, UINT64_MAX);
	if (mk_fields_end(&b) < 0)
		return false;
	memcpy(tx->forwarded, first, sizeof first);
	return true;
}

/* Returns false if it names frames that were never sent. */
static bool apply_ack(struct sender *tx, uint64_t received, uint64_t done, uint64_t confirmed)
{
	close_frame(tx);
	if (received > tx->seq || confirmed > tx->seq)
		return false;
	ops.confirmed(tx->peer, confirmed > received ? confirmed : received);
	if (received > tx->received)
		tx->received = received;
	MK_LIST_EACH(n, &tx->unacked) {
		struct unacked *s = MK_CONTAINER(n, struct unacked, node);
		void *context = s->context;

		if (s->seq > received)
			break;
		if (s->is_awaited && s->seq > done)
			continue;
		unacked_free(tx, s);
		if (context != NULL)
			ops.acked(context);
	}
	if (tx->unasked > tx->bytes)
		tx->unasked = tx->bytes;
	mk_flights_arrived(&tx->flights, tx->received, tx->forwarded);
	return true;
}

static bool on_ack(struct sender *tx, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	uint64_t received = mk_field_int(&b, UINT64_MAX), done = mk_field_int(&b, UINT64_MAX);
	uint64_t confirmed = mk_field_tagged(&b, TAG_CONFIRMED);

	return mk_fields_end(&b) == 0 && apply_ack(tx, received, done, confirmed);
}

static void on_shared_ack(int peer, const struct mk_channel_acked *a)
{
	struct sender *tx = senders[peer];

	if (tx != NULL && tx->generation == a->generation &&
	    !apply_ack(tx, a->received, a->done, a->confirmed))
		ops.malformed(peer);
}

static void acknowledge_directly(int peer);

/* Ends the delays of this worker, and those that its peers have for it. */
static void flush(struct mk_task *)
{
	acknowledge_directly(-1);
	mk_batching_flush();
	ask_for_acks(NULL);
}

void mk_channels_hurry(void)
{
	static _Thread_local struct mk_task task = { .run = flush };

	mk_batching_hurry();
	mk_worker_run(&task);
}

static void read_acks(struct mk_worker *, void *arg)
{
	bool holds = mk_order_holds(NULL);

	flush(NULL);
	for (int k = 0; k < MK_NODES_MAX; k++) {
		const struct sender *tx = senders[k];

		if (tx == NULL || (mk_list_empty(&tx->unacked) && !tx->is_batch && !holds))
			continue;
		close_frame(senders[k]);
		/* A lost peer acknowledges nothing, and LINK_WAIT is longer than an upgrade waits. */
		if (tx->link != NULL)
			mk_conn_read(&tx->link->conn);
		else if (is_down[k])
			reroute(senders[k]);
		*(bool *)arg &= mk_list_empty(&tx->unacked);
	}
	for (const struct receiver *rx = receivers; rx != NULL; rx = rx->next)
		*(bool *)arg &= mk_list_empty(&rx->unjournaled);
	/* Reading the acks may have released held parcels, whose frames are now unacknowledged. */
	*(bool *)arg &= !holds;
}

bool mk_channels_are_at_rest(void)
{
	bool is_at_rest = true;

	mk_workers_call(read_acks, &is_at_rest);
	return is_at_rest;
}

static void stop_batching(struct mk_worker *, void *)
{
	mk_batching_stop();
	flush(NULL);
}

void mk_channels_stop_batching(void) { mk_workers_call(stop_batching, NULL); }

/* ---- receiving ------------------------------------------------------------------ */

static _Atomic bool is_leaving;

void mk_channels_stop_receiving(void) { is_leaving = true; }

static struct receiver *receiver_of(int peer, unsigned worker)
{
	for (struct receiver *rx = receivers; rx != NULL; rx = rx->next)
		if (rx->peer == peer && rx->worker == worker)
			return rx;
	return NULL;
}

/* Adds a FORWARDED frame if its numbers have changed, or if the link is new. */
static void add_forwarded(struct receiver *rx, struct mk_buf *b)
{
	bool is_new = rx->acked == UINT64_MAX;
	size_t at;

	for (unsigned k = 0; k < MK_ORDER_HOPS; k++) {
		uint64_t first = mk_forwarded_first(&rx->forwarded, k);

		is_new |= first != rx->reported[k];
		rx->reported[k] = first;
	}
	if (!is_new)
		return;
	at = mk_frame_begin(b, &(struct mk_frame){ .type = MK_FRAME_FORWARDED });
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		mk_field_add_int(b, rx->reported[k]);
	mk_frame_end(b, at);
}

/* Updates rx->synced. Returns true if a record has become durable. */
static bool note_synced(struct receiver *rx)
{
	const int64_t durable = mk_journal_is_open() ? mk_journal_synced(MK_DURABLE_WAL) : INT64_MAX;
	struct unsynced *all = (struct unsynced *)rx->unsynced.p;
	const size_t n = rx->unsynced.n / sizeof *all;
	size_t k = 0;

	while (k < n && all[k].position <= durable)
		k++;
	if (k == n)
		rx->synced = rx->seq;
	else if (all[k].seq > rx->synced)
		rx->synced = all[k].seq - 1;
	if (k == 0)
		return false;
	memmove(all, all + k, (n - k) * sizeof *all);
	rx->unsynced.n -= k * sizeof *all;
	return true;
}

/* A receiver that does not share has timers, which make its frames due. */
static void wait_for_sync(struct receiver *rx)
{
	const struct unsynced *all = (const struct unsynced *)rx->unsynced.p;

	if (rx->unsynced.n == 0 || rx->waits_for == SYNC_NOW)
		return;
	if (rx->due > rx->synced) {
		if (rx->waits_for == SYNC_AT_COMMIT)
			mk_journal_unwait(&rx->sync);
		rx->waits_for = SYNC_NOW;
		mk_journal_wait(all[rx->unsynced.n / sizeof *all - 1].position, &rx->sync);
	} else if (rx->shares) {
		if (rx->waits_for == NO_SYNC)
			mk_journal_wait_for_commit(all[0].position, &rx->sync);
		rx->waits_for = SYNC_AT_COMMIT;
		mk_batching_request_sync(rx->due_at_commit > rx->synced ? MK_BATCH_COMMIT : MK_BATCH_LATER);
	}
}

/* A shared acknowledgement could overtake the FORWARDED frame that limits it. */
static bool may_share_ack(const struct receiver *rx)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		if (rx->reported[k] != 0)
			return false;
	return rx->shares && !rx->must_confirm && rx->due <= rx->done && atomic_load(&takes_acks[rx->peer]);
}

static void share_ack(struct receiver *rx, uint64_t received, uint64_t done)
{
	const bool is_awaited = rx->confirms_at_commit || rx->due_at_commit > rx->acked;

	if (received == rx->acked && done == rx->done && !rx->confirms_at_commit)
		return;
	mk_shared_acks_add(rx->peer, &(struct mk_channel_acked){ rx->worker, rx->generation, received, done,
		rx->confirms_at_commit ? rx->seq : 0, is_awaited });
	rx->acked = received;
	rx->done = done;
	rx->confirms_at_commit = false;
}

static void send_ack(struct mk_task *t)
{
	struct receiver *rx = MK_CONTAINER(t, struct receiver, ack);
	const uint32_t processing = rx->commits.n;
	uint64_t received, done;
	struct mk_buf *b = &mk_self->scratch;
	/* A client's acknowledgement that has waited for one group commit must not wait for a second one. */
	bool has_waited = note_synced(rx) && rx->due_at_commit > rx->done;
	size_t at;

	wait_for_sync(rx);
	received = rx->synced;
	/*
	 * mk_commits has 32-bit numbers, which wrap. That is safe, as only thousands are pending at a time.
	 */
	done = rx->seq - (uint32_t)((uint32_t)rx->seq - mk_commits_reached(&rx->commits, (uint32_t)rx->seq));
	has_waited |= rx->commits.n < processing;
	if (done < rx->seq)
		mk_commits_wait(&rx->commits);
	if (!mk_list_empty(&rx->unjournaled)) {
		const struct unjournaled *first =
			MK_CONTAINER(mk_list_first(&rx->unjournaled), struct unjournaled, node);

		if (first->seq <= received)
			received = first->seq - 1;
	}
	/* The sender has no use for more, so it is not worth an ACK. */
	if (done > received)
		done = received;
	if (rx->link == NULL || !rx->link->has_begun)
		return;
	mk_buf_clear(b);
	add_forwarded(rx, b);
	if (b->n == 0 && !has_waited && may_share_ack(rx)) {
		share_ack(rx, received, done);
		return;
	}
	if (b->n == 0 && received == rx->acked && done == rx->done && !rx->must_confirm)
		return;
	rx->acked = received;
	rx->done = done;
	at = mk_frame_begin(b, &(struct mk_frame){ .type = MK_FRAME_ACK });
	mk_field_add_int(b, received);
	mk_field_add_int(b, done);
	if ((rx->must_confirm || rx->confirms_at_commit) && received < rx->seq)
		mk_field_add_tagged(b, TAG_CONFIRMED, rx->seq);
	rx->must_confirm = rx->confirms_at_commit = false;
	mk_frame_end(b, at);
	mk_conn_send(&rx->link->conn, b->p, b->n);
}

static void on_synced(struct mk_task *t)
{
	struct receiver *rx = MK_CONTAINER(t, struct receiver, sync);

	rx->waits_for = NO_SYNC;
	mk_worker_at_turn_end(&rx->ack);
}

/* Each receiver of that peer (below 0: of all) acknowledges on its own link, also what it has shared. */
static void acknowledge_directly(int peer)
{
	for (struct receiver *rx = receivers; rx != NULL; rx = rx->next) {
		if (!rx->shares || (peer >= 0 && rx->peer != peer))
			continue;
		rx->shares = false;
		rx->due = rx->seq;
		rx->must_confirm = true;
		send_ack(&rx->ack);
	}
}

static void send_shared_acks(int peer, struct mk_str frame)
{
	const struct receiver *rx = receiver_of(peer, 0);

	if (rx != NULL && rx->link != NULL && atomic_load(&takes_acks[peer]))
		mk_conn_send(&rx->link->conn, frame.p, frame.n);
}

static void send_batched_ack(struct mk_task *t)
{
	struct receiver *rx = MK_CONTAINER(t, struct receiver, batched_ack);

	rx->due = rx->seq;
	send_ack(&rx->ack);
}

static void send_commit_ack(struct mk_task *t)
{
	struct receiver *rx = MK_CONTAINER(t, struct receiver, commit_ack);

	if (rx->due < rx->due_at_commit)
		rx->due = rx->due_at_commit;
	rx->must_confirm |= rx->confirms_at_commit;
	send_ack(&rx->ack);
}

static void on_processed(struct mk_commits *c)
{
	mk_worker_at_turn_end(&MK_CONTAINER(c, struct receiver, commits)->ack);
}

void mk_channel_confirm(void)
{
	if (current->flags & MK_FRAME_ACK_SOON)
		current->confirms_at_commit = true;
	else
		current->must_confirm = true;
}

void mk_channel_await(struct mk_stanza *s)
{
	struct mk_stanza *original = mk_stanza_ref(mk_stanza_ticket(s));

	if (!(current->flags & MK_FRAME_ACK_SOON))
		mk_journal_hurry();
	/* Only the client's own node asks for this. Otherwise the nodes would keep each other in a hurry. */
	if (!(current->flags & MK_FRAME_UNHURRIED))
		mk_batching_hurry();
	original->awaiter = (uint16_t)(mk_self->index + 1);
	mk_commits_add(&current->commits, (uint32_t)current->seq, original);
	mk_stanza_ticket_done(original);
	mk_stanza_unref(&original);
}

static void unjournaled_free(struct unjournaled *u)
{
	mk_list_remove(&u->node);
	mk_stanza_unref(&u->stanza);
	mk_free(u);
}

static int64_t journal_write(struct receiver *rx, struct mk_stanza *s)
{
	int64_t position = mk_journal_write(s);

	if (position >= 0)
		mk_buf_add(&rx->unsynced, &(struct unsynced){ rx->seq, position }, sizeof(struct unsynced));
	return position;
}

/*
 * True if the stanza is on disk, or if it is handled and its rows are written. Later stanzas may be on disk
 * long before.
 */
static bool is_journaled(struct receiver *rx, struct unjournaled *u)
{
	if (!u->is_handled && atomic_load(&u->stanza->refs) == 1) {
		u->is_handled = true;
		mk_append_point(&u->rows);
	}
	if (u->is_handled && mk_append_is_past(&u->rows))
		return true;
	if (u->position < 0)
		u->position = journal_write(rx, u->stanza);
	return u->position >= 0 && u->position <= mk_journal_synced(MK_DURABLE_WAL);
}

static void retry_journal(struct mk_wtimer *t)
{
	struct receiver *rx = MK_CONTAINER(t, struct receiver, retry);

	MK_LIST_EACH(n, &rx->unjournaled) {
		struct unjournaled *u = MK_CONTAINER(n, struct unjournaled, node);

		if (is_journaled(rx, u))
			unjournaled_free(u);
		else if (u->position < 0 && !u->is_handled)
			break;
	}
	if (!mk_list_empty(&rx->unjournaled))
		mk_wtimer_start(t, JOURNAL_RETRY, retry_journal);
	mk_worker_at_turn_end(&rx->ack);
}

void mk_channel_journal(struct mk_stanza *s)
{
	struct receiver *rx = current;
	struct unjournaled *u;
	int64_t position;

	if (!mk_journal_is_open())
		return;
	record_may_wait = rx->due < rx->seq;
	position = journal_write(rx, s);
	record_may_wait = false;
	if (position >= 0)
		return;
	u = mk_alloc(sizeof *u);
	u->seq = rx->seq;
	u->stanza = mk_stanza_ref(s);
	u->position = -1;
	mk_list_push(&rx->unjournaled, &u->node);
	if (!mk_wtimer_is_running(&rx->retry))
		mk_wtimer_start(&rx->retry, JOURNAL_RETRY, retry_journal);
}

bool mk_channel_record_may_wait(void) { return record_may_wait; }

static void forget_unjournaled(struct receiver *rx)
{
	mk_wtimer_stop(&rx->retry);
	while (!mk_list_empty(&rx->unjournaled))
		unjournaled_free(MK_CONTAINER(mk_list_first(&rx->unjournaled), struct unjournaled, node));
}

/* A new generation means that the sender has declared this node lost, and numbers its frames from 1 again. */
static bool on_begin(struct receiver *rx, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	uint64_t generation = mk_field_int(&b, UINT64_MAX);
	bool takes = mk_field_tagged(&b, TAG_TAKES_ACKS) != 0;

	if (mk_fields_end(&b) < 0 || rx->link->has_begun)
		return false;
	rx->link->has_begun = true;
	if (rx->worker == 0)
		atomic_store(&takes_acks[rx->peer], takes);
	if (generation != rx->generation) {
		if (rx->generation != 0)
			ops.cut(rx->peer);
		mk_commits_end(&rx->commits);
		forget_unjournaled(rx);
		mk_forwarded_end(&rx->forwarded);
		mk_journal_unwait(&rx->sync);
		rx->waits_for = NO_SYNC;
		mk_buf_clear(&rx->unsynced);
		rx->seq = rx->due = rx->due_at_commit = rx->synced = 0;
		rx->generation = generation;
	}
	rx->acked = UINT64_MAX;
	mk_worker_at_turn_end(&rx->ack);
	return true;
}

/* Decides when and how the frame is acknowledged. */
static void note_frame(struct receiver *rx, const struct mk_frame *f)
{
	const bool has_shared = rx->shares;

	mk_batching_count_load(1);
	rx->seq = f->seq;
	rx->flags = f->flags;
	rx->shares = atomic_load(&takes_acks[rx->peer]) && mk_batching_shares();
	if (!(f->flags & (MK_FRAME_ACK_LATER | MK_FRAME_ACK_SOON)))
		rx->due = f->seq;
	else if (!(f->flags & MK_FRAME_ACK_LATER))
		rx->due_at_commit = f->seq;
	if (rx->shares)
		return;
	/* What it has shared may get lost, and acknowledge_directly no longer repeats that. */
	rx->confirms_at_commit |= has_shared;
	if ((f->flags & MK_FRAME_ACK_SOON) || has_shared)
		mk_batching_defer(&rx->commit_ack, MK_BATCH_COMMIT);
	if (f->flags & MK_FRAME_ACK_LATER)
		mk_batching_defer(&rx->batched_ack, MK_BATCH_LATER);
}

/* Returns false if the frame is malformed. */
static bool on_frame(struct link *l, const struct mk_frame *f)
{
	struct receiver *rx = l->receiver;
	bool is_good;

	if (l->sender != NULL && f->type == MK_FRAME_FORWARDED)
		return on_forwarded(l->sender, f);
	if (l->sender != NULL && f->type == MK_FRAME_ACKS)
		return mk_shared_acks_receive(l->sender->peer, f->body);
	if (l->sender != NULL)
		return f->type == MK_FRAME_ACK ? on_ack(l->sender, f) : !(f->flags & MK_FRAME_CRITICAL);
	if (f->type == MK_FRAME_BEGIN)
		return on_begin(rx, f);
	if (!l->has_begun || f->seq <= l->seq)
		return false;
	l->seq = f->seq;
	/*
	 * Skip what the sender repeats after a broken link. A malformed frame therefore closes only one link.
	 */
	if (f->seq <= rx->seq || is_leaving)
		return true;
	note_frame(rx, f);
	current = rx;
	mk_order_set_current(&rx->forwarded, f->seq);
	is_good = ops.received(rx->peer, f);
	mk_order_set_current(NULL, 0);
	current = NULL;
	if (rx->due == f->seq || rx->must_confirm || rx->shares)
		mk_worker_at_turn_end(&rx->ack);
	return is_good;
}

static void on_data(struct mk_conn *c, const char *p, size_t n)
{
	struct link *l = MK_CONTAINER(c, struct link, conn);
	size_t used = 0;
	struct mk_frame f;
	int r = 0;

	if (l->in.n > 0) {
		mk_buf_add(&l->in, p, n);
		p = l->in.p;
		n = l->in.n;
	}
	while ((l->sender != NULL || l->receiver != NULL) &&
	       (r = mk_frame_read(p + used, n - used, BODY_MAX, &f)) > 0) {
		used += (size_t)r;
		if (!on_frame(l, &f)) {
			r = -MK_EINVAL;
			break;
		}
	}
	if (l->sender == NULL && l->receiver == NULL)
		return;
	if (r < 0) {
		ops.malformed(l->sender != NULL ? l->sender->peer : l->receiver->peer);
		link_break(l);
		return;
	}
	if (l->in.n > 0) {
		memmove(l->in.p, l->in.p + used, n - used);
		l->in.n = n - used;
		if (l->in.n == 0)
			mk_buf_free(&l->in);
	} else if (used < n) {
		mk_buf_add(&l->in, p + used, n - used);
	}
}

static const struct mk_conn_ops conn_ops = { .data = on_data, .closed = on_closed };

/* ---- events from the control thread --------------------------------------------- */

struct event {
	struct mk_msg msg;
	int peer, fd;
	unsigned worker;
	bool is_ours;
	void *tls;
	struct mk_record secrets;
};

static void post_event(unsigned worker, void (*fn)(struct mk_msg *tx), struct event what)
{
	struct event *n = mk_alloc(sizeof *n);

	*n = what;
	n->msg.fn = fn;
	mk_worker_post(mk_worker(worker), &n->msg);
}

static void on_acks_lost(struct mk_msg *msg)
{
	struct event *n = MK_CONTAINER(msg, struct event, msg);

	acknowledge_directly(n->peer);
	mk_free(n);
}

/* The link of rx has ended. If it carried shared acknowledgements, some of those may be lost. */
static void stop_sharing_on(const struct receiver *rx)
{
	if (rx->worker != 0 || !atomic_exchange(&takes_acks[rx->peer], false))
		return;
	for (unsigned k = 0; k < mk_worker_count; k++)
		post_event(k, on_acks_lost, (struct event){ .peer = rx->peer });
}

static void receiver_free(struct receiver *rx)
{
	if (rx->worker == 0)
		atomic_store(&takes_acks[rx->peer], false);
	if (rx->link != NULL)
		link_end(rx->link);
	mk_list_remove(&rx->ack.node);
	mk_list_remove(&rx->batched_ack.node);
	mk_list_remove(&rx->commit_ack.node);
	mk_journal_unwait(&rx->sync);
	mk_list_remove(&rx->commits.node);
	mk_commits_end(&rx->commits);
	forget_unjournaled(rx);
	mk_forwarded_end(&rx->forwarded);
	mk_wtimer_stop(&rx->grace);
	mk_buf_free(&rx->unsynced);
	mk_free(rx);
}

static void receiver_drop(struct receiver *rx)
{
	struct receiver **p = &receivers;

	while (*p != rx)
		p = &(*p)->next;
	*p = rx->next;
	receiver_free(rx);
}

static void on_grace_end(struct mk_wtimer *t) { receiver_drop(MK_CONTAINER(t, struct receiver, grace)); }

/*
 * Frames that the peer sent before it was lost are still handled, since it may have told others that it sent
 * them.
 */
static void start_grace_period(int peer)
{
	for (struct receiver *rx = receivers, *next; rx != NULL; rx = next) {
		next = rx->next;
		if (rx->peer != peer)
			continue;
		if (rx->link == NULL)
			receiver_drop(rx);
		else if (!mk_wtimer_is_running(&rx->grace))
			mk_wtimer_start(&rx->grace, MK_CHANNEL_GRACE_MS, on_grace_end);
	}
}

static void on_down(struct mk_msg *msg)
{
	struct event *n = MK_CONTAINER(msg, struct event, msg);
	struct sender *tx = senders[n->peer];

	is_down[n->peer] = true;
	start_grace_period(n->peer);
	if (tx == NULL)
		count_rerouted(n->peer);
	mk_free(n);
	if (tx == NULL)
		return;
	if (tx->is_lost)
		reroute(tx);
	tx->is_lost = true;
	if (tx->link == NULL || mk_list_empty(&tx->unacked))
		reroute(tx);
	else
		mk_wtimer_start(&tx->timeout, MK_CHANNEL_GRACE_MS, on_timeout);
}

/* Ends the sender's grace period. Otherwise frames queued from now on would be rerouted with the old ones. */
static void on_up(struct mk_msg *msg)
{
	struct event *n = MK_CONTAINER(msg, struct event, msg);
	struct sender *tx = senders[n->peer];

	is_down[n->peer] = false;
	mk_free(n);
	if (tx != NULL && tx->is_lost && tx->link != NULL)
		mk_conn_read(&tx->link->conn);
	/* Reading the last acks may have found the link closed, and rerouted already. */
	if (tx != NULL && tx->is_lost)
		reroute(tx);
}

static void start_sending(struct sender *tx, struct link *l)
{
	struct mk_buf b = { 0 };
	size_t at = mk_frame_begin(&b, &(struct mk_frame){ .type = MK_FRAME_BEGIN });

	if (tx->is_lost)
		reroute(tx);
	close_frame(tx);
	if (tx->link != NULL)
		link_end(tx->link);
	mk_wtimer_stop(&tx->timeout);
	tx->is_inherited = false;
	tx->link = l;
	l->sender = tx;
	mk_conn_start(&l->conn);
	mk_field_add_int(&b, tx->generation);
	mk_field_add_tagged(&b, TAG_TAKES_ACKS, 1);
	mk_frame_end(&b, at);
	mk_conn_send(&l->conn, b.p, b.n);
	mk_buf_free(&b);
	MK_LIST_EACH(n, &tx->unacked) {
		const struct unacked *s = MK_CONTAINER(n, struct unacked, node);

		if (s->n != 0)
			mk_conn_send(&l->conn, s->frame, s->n);
	}
}

static struct receiver *receiver_new(int peer, unsigned worker)
{
	struct receiver *rx = mk_alloc(sizeof *rx);

	rx->peer = peer;
	rx->worker = worker;
	rx->ack.run = send_ack;
	rx->batched_ack.run = send_batched_ack;
	rx->commit_ack.run = send_commit_ack;
	rx->sync.run = on_synced;
	rx->commits.again = on_processed;
	mk_list_init(&rx->unjournaled);
	mk_forwarded_init(&rx->forwarded, &rx->ack);
	rx->next = receivers;
	receivers = rx;
	return rx;
}

static void start_receiving(int peer, unsigned worker, struct link *l)
{
	struct receiver *rx = receiver_of(peer, worker);

	if (rx != NULL)
		stop_sharing_on(rx);
	if (rx != NULL && mk_wtimer_is_running(&rx->grace)) {
		receiver_drop(rx);
		rx = NULL;
	}
	if (rx == NULL)
		rx = receiver_new(peer, worker);
	if (rx->link != NULL)
		link_end(rx->link);
	rx->link = l;
	l->receiver = rx;
	mk_conn_start(&l->conn);
}

static void on_link(struct mk_msg *msg)
{
	struct event *n = MK_CONTAINER(msg, struct event, msg);
	struct link *l = mk_alloc(sizeof *l);

	mk_conn_init(&l->conn, n->fd, &conn_ops, 0);
	mk_conn_adopt_tls(&l->conn, mk_tls_adopt(n->tls, n->fd));
	mk_tls_take_over_records(l->conn.tls, &n->secrets, n->is_ours);
	mk_record_wipe(&n->secrets);
	if (n->is_ours)
		start_sending(sender_of(n->peer), l);
	else
		start_receiving(n->peer, n->worker, l);
	mk_free(n);
}

static void on_redial(struct mk_msg *msg)
{
	struct event *n = MK_CONTAINER(msg, struct event, msg);
	const struct sender *tx = senders[n->peer];

	if (tx != NULL && tx->link != NULL)
		link_break(tx->link);
	mk_free(n);
}

void mk_channel_redial(int peer)
{
	for (unsigned k = 0; k < mk_worker_count; k++)
		post_event(k, on_redial, (struct event){ .peer = peer });
}

/* TCP notices a cut only if it has something to send. */
static void on_probe(struct mk_msg *msg)
{
	struct event *n = MK_CONTAINER(msg, struct event, msg);
	const struct sender *tx = senders[n->peer];

	if (tx != NULL && tx->link != NULL)
		mk_channel_send(n->peer, MK_FRAME_ACK_NOW, MK_STR(""), NULL, MK_ACK_RECEIVED);
	mk_free(n);
}

void mk_channel_probe(int peer)
{
	for (unsigned k = 0; k < mk_worker_count; k++)
		post_event(k, on_probe, (struct event){ .peer = peer });
}

void mk_channel_up(int peer)
{
	for (unsigned k = 0; k < mk_worker_count; k++)
		post_event(k, on_up, (struct event){ .peer = peer });
}

void mk_channel_down(int peer)
{
	for (unsigned k = 0; k < mk_worker_count; k++)
		post_event(k, on_down, (struct event){ .peer = peer });
}

void mk_channel_link(int peer, unsigned worker, bool is_ours, int fd, void *tls,
	const struct mk_record *secrets)
{
	post_event(is_ours ? worker : worker % mk_worker_count, on_link, (struct event){ .peer = peer,
		.worker = worker, .is_ours = is_ours, .fd = fd, .tls = tls, .secrets = *secrets });
}

/* ---- handover in an upgrade ----------------------------------------------------- */

enum packed { END, SENDER, RECEIVER };

/*
 * Frames that are still unacknowledged were sent while the upgrade serialised sessions. Skip those that carry
 * a parcel: the journal has their stanzas.
 */
static void sender_pack(const struct sender *tx, struct mk_pack *p)
{
	mk_pack_int(p, (int64_t)tx->generation);
	mk_pack_int(p, (int64_t)tx->seq);
	MK_LIST_EACH(n, &tx->unacked) {
		const struct unacked *s = MK_CONTAINER(n, struct unacked, node);

		if (s->context != NULL || s->has_parts)
			continue;
		mk_pack_str(p, (struct mk_str){ s->frame, s->n });
		mk_pack_int(p, (int64_t)s->seq);
	}
	mk_pack_str(p, MK_STR_NONE);
}

static void sender_unpack(struct sender *tx, struct mk_unpack *u)
{
	tx->generation = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
	tx->seq = (uint64_t)mk_unpack_int(u, 0, INT64_MAX) + SEQ_GAP;
	for (struct mk_str frame = mk_unpack_str(u); frame.p != NULL; frame = mk_unpack_str(u))
		memcpy(unacked_add(tx, (uint64_t)mk_unpack_int(u, 0, INT64_MAX), frame.n)->frame, frame.p,
			frame.n);
	/* If the peer died during the upgrade, no event reports that, so the timeout has to. */
	tx->is_inherited = true;
	wait_for_link(tx);
}

void mk_channels_pack(struct mk_pack *p)
{
	for (int k = 0; k < MK_NODES_MAX; k++) {
		if (senders[k] == NULL)
			continue;
		if (senders[k]->is_batch)
			close_frame(senders[k]);
		mk_pack_int(p, SENDER);
		ops.pack_peer(k, p);
		sender_pack(senders[k], p);
	}
	for (const struct receiver *rx = receivers; rx != NULL; rx = rx->next) {
		mk_pack_int(p, RECEIVER);
		ops.pack_peer(rx->peer, p);
		mk_pack_int(p, rx->worker);
		mk_pack_int(p, (int64_t)rx->generation);
		mk_pack_int(p, (int64_t)rx->seq);
	}
	mk_pack_int(p, END);
}

void mk_channels_unpack(struct mk_unpack *u)
{
	enum packed what;
	struct receiver *rx;
	int peer;

	while ((what = (enum packed)mk_unpack_int(u, END, RECEIVER)) != END &&
		(peer = ops.unpack_peer(u)) >= 0) {
		if (what == SENDER) {
			sender_unpack(sender_of(peer), u);
			continue;
		}
		rx = receiver_new(peer, (unsigned)mk_unpack_int(u, 0, UINT16_MAX));
		rx->generation = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
		rx->seq = rx->synced = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
	}
}

/* ---- shutdown ------------------------------------------------------------------- */

void mk_channels_close(struct mk_worker *, void *)
{
	while (receivers != NULL)
		receiver_drop(receivers);
	mk_batching_stop();
	mk_order_close(ops.dropped);
	for (int k = 0; k < MK_NODES_MAX; k++) {
		struct mk_list *n;

		if (senders[k] == NULL)
			continue;
		close_frame(senders[k]);
		mk_wtimer_stop(&senders[k]->timeout);
		if (senders[k]->link != NULL)
			link_end(senders[k]->link);
		while ((n = mk_list_pop(&senders[k]->unacked)) != NULL) {
			struct unacked *s = MK_CONTAINER(n, struct unacked, node);
			if (s->context != NULL)
				ops.acked(s->context);
			mk_free(s);
		}
		mk_flights_end(&senders[k]->flights);
		mk_flights_end(&senders[k]->unfinished);
		mk_buf_free(&senders[k]->open);
		mk_free(senders[k]);
		senders[k] = NULL;
	}
}
