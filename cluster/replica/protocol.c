/*
 * replica/protocol.c - the frames of the service, and what it does when peers come and go
 *
 * A frame has an operation and the sender's generation for that peer. PUT, APPEND and DROP go on with the
 * set's id, the address, the key and the bytes. A batch has several such bodies (wire/delta.h).
 *
 * A node starts a new generation when it meets the peer, and when frames were lost. The peer then discards
 * the replicas of earlier generations, because it may have missed their DROP.
 */
#include "cluster/replica/internal.h"

#include <poll.h>

#include "base/metric.h"
#include "cluster/channel/channel.h"
#include "cluster/wire/delta.h"
#include "base/ban.h"

#define JID_MAX 3071
#define PAUSE_EVERY (1000 * INT64_C(1000))

static struct { _Atomic bool is_up; _Atomic uint64_t generation; } peers[MK_NODES_MAX];
static _Thread_local struct {
	struct mk_buf body;
	struct mk_buf batched;         /* the last body that went into a batch; may be empty */
	int batched_peer;
	bool has_ended;
} here;

bool mk_replica_peer_is_up(int peer) { return atomic_load(&peers[peer].is_up); }

/* ---- work for all workers ------------------------------------------------------------ */

struct event { struct mk_msg msg; void (*fn)(int peer); int peer; };

static void run_event(struct mk_msg *m)
{
	struct event *e = MK_CONTAINER(m, struct event, msg);

	if (!here.has_ended)
		e->fn(e->peer);
	mk_free(e);
}

void mk_replica_post(void (*fn)(int peer), int peer)
{
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct event *e = mk_alloc(sizeof *e);

		*e = (struct event){ { NULL, run_event }, fn, peer };
		mk_worker_post(mk_worker(k), &e->msg);
	}
}

/* ---- sending ------------------------------------------------------------------------- */

static struct mk_str text_of(const struct mk_buf *b) { return (struct mk_str){ b->p, b->n }; }

/* Sends here.body, and returns the number of its frame. */
static uint64_t send_body(int peer, bool is_batched, enum mk_channel_ack ack)
{
	uint64_t seq = 0;
	struct mk_buf *batch = is_batched ? mk_channel_batch(peer, MK_FRAME_REPLICA_BATCH, &seq) : NULL;
	struct mk_buf last = here.batched;

	if (batch == NULL)
		return mk_channel_send(peer, MK_FRAME_REPLICA, text_of(&here.body), NULL, ack);
	mk_field_add_delta(batch, batch->n != 0 && here.batched_peer == peer ? text_of(&last) : MK_STR_NONE,
		text_of(&here.body));
	here.batched = here.body;
	here.batched_peer = peer;
	here.body = last;
	return seq;
}

void mk_replica_send(const struct mk_replica_change *c)
{
	/* The confirmation of a plugin's item holds up only acknowledgements (mk_confirm_hold_ack). */
	const bool may_wait = c->set != NULL && c->set->inst != NULL;
	struct mk_buf *b = &here.body;

	if (here.has_ended || !mk_replica_peer_is_up(c->peer))
		return;
	mk_buf_clear(b);
	mk_field_add_int(b, c->op);
	mk_field_add_u64(b, atomic_load(&peers[c->peer].generation));
	if (c->set != NULL) {
		mk_field_add_u64(b, c->set->id);
		mk_field_add_str(b, c->about != NULL ? mk_jid_bare(c->about) : MK_STR_NONE);
		mk_field_add_str(b, c->key);
		mk_field_add_str(b, c->bytes);
	}
	mk_confirm_sent(c->peer,
		send_body(c->peer, c->is_batched, may_wait ? MK_ACK_CONFIRMED : MK_ACK_BATCHED));
	if (b->n > MK_READ_BUF)
		mk_buf_free(b);
}

static void send_op(enum mk_replica_op op, int peer)
{
	mk_replica_send(&(struct mk_replica_change){ .op = op, .peer = peer });
}

void mk_replica_request_resend(void)
{
	for (int k = 0; k < MK_NODES_MAX; k++)
		send_op(MK_REPLICA_RESEND, k);
}

static void send_pause(struct mk_worker *w, void *)
{
	for (int k = 0; w->index == 0 && k < MK_NODES_MAX; k++)
		send_op(MK_REPLICA_PAUSE, k);
}

void mk_replicas_pause(void)
{
	static mk_usec last;

	if (last != 0 && mk_now_usec() - last < PAUSE_EVERY)
		return;
	last = mk_now_usec();
	mk_workers_call(send_pause, NULL);
}

static void send_ping(struct mk_worker *w, void *peer)
{
	if (w->index == 0)
		send_op(MK_REPLICA_PING, *(int *)peer);
}

bool mk_replicas_ping(int peer, mk_usec timeout)
{
	mk_usec until = mk_now_usec() + timeout;

	mk_workers_call(send_ping, &peer);
	while (mk_confirm_is_pending(peer) && mk_now_usec() < until)
		poll(NULL, 0, 1);
	return !mk_confirm_is_pending(peer);
}

/* ---- peers --------------------------------------------------------------------------- */

static void start_over(int peer)
{
	mk_confirm_reset(peer);
	mk_primary_recheck(peer);
}

static void begin_generation(int peer)
{
	start_over(peer);
	if (mk_self->index == 0)
		send_op(MK_REPLICA_RESEND, peer);
}

void mk_replicas_peer_up(int peer)
{
	uint64_t serial = mk_node_next_serial();

	if (atomic_fetch_add(&peers[peer].generation, 1) < serial)
		atomic_store(&peers[peer].generation, serial);
	atomic_store(&peers[peer].is_up, true);
	mk_replica_post(begin_generation, peer);
}

void mk_replicas_resynchronize(int peer)
{
	atomic_fetch_add(&peers[peer].generation, 1);
	mk_replica_post(begin_generation, peer);
}

void mk_replicas_peer_down(int peer)
{
	atomic_store(&peers[peer].is_up, false);
	mk_replica_post(start_over, peer);
	mk_backup_fail_over(peer);
}

void mk_replicas_rebalance(void) { mk_replica_post(mk_primary_recheck, MK_NODE_NONE); }

/* ---- receiving ----------------------------------------------------------------------- */

struct posted { struct mk_msg msg; struct mk_replica_change change; struct mk_jid *about; char text[]; };

static void apply_posted(struct mk_msg *m)
{
	struct posted *p = MK_CONTAINER(m, struct posted, msg);

	if (!here.has_ended)
		mk_backup_apply(&p->change);
	mk_jid_unref(&p->about);
	mk_free(p);
}

static void post_change(const struct mk_replica_change *c)
{
	struct posted *p = mk_alloc(sizeof *p + c->key.n + c->bytes.n);

	p->msg.fn = apply_posted;
	p->about = mk_jid_ref(c->about);
	p->change = *c;
	p->change.key.p = p->text;
	p->change.bytes.p = p->text + c->key.n;
	if (c->key.n != 0)
		memcpy(p->text, c->key.p, c->key.n);
	if (c->bytes.n != 0)
		memcpy(p->text + c->key.n, c->bytes.p, c->bytes.n);
	mk_worker_post(mk_home_of(c->about), &p->msg);
}

static bool receive_change(struct mk_replica_change c, struct mk_fields *f)
{
	uint64_t id = mk_field_u64(f);
	struct mk_str address = mk_field_str(f, JID_MAX);
	struct mk_jid *about = NULL;

	c.key = mk_field_str(f, MK_CLUSTER_BYTES);
	c.bytes = mk_field_str(f, UINT32_MAX);
	if (mk_fields_end(f) < 0 || (address.n != 0 && mk_jid_parse(address, &about) < 0))
		return false;
	mk_backup_see_generation(c.peer, c.generation);
	c.about = about;
	for (c.set = mk_replica_sets(); c.set != NULL && c.set->id != id;)
		c.set = c.set->next;
	if (c.set == NULL)
		mk_metric_bump(mk_replica_metrics.refused, 1);
	else if (about == NULL || mk_home_of(about) == mk_self)
		mk_backup_apply(&c);
	else
		post_change(&c);
	mk_jid_unref(&about);
	return true;
}

static bool receive_body(int peer, struct mk_str body)
{
	struct mk_fields f = mk_fields_of(body);
	struct mk_replica_change c = { .op = (enum mk_replica_op)mk_field_int(&f, UINT8_MAX), .peer = peer };

	c.generation = mk_field_u64(&f);
	mk_channel_confirm();
	if (c.op == MK_REPLICA_PUT || c.op == MK_REPLICA_APPEND || c.op == MK_REPLICA_DROP)
		return receive_change(c, &f);
	if (f.is_bad)
		return false;
	/* Operations of later versions are skipped. */
	mk_backup_see_generation(peer, c.generation);
	if (c.op == MK_REPLICA_RESEND)
		mk_replica_post(mk_primary_recheck, peer);
	else if (c.op == MK_REPLICA_PAUSE)
		mk_replica_post(mk_confirm_suspend, peer);
	return true;
}

static bool receive_batch(int peer, struct mk_str batch)
{
	struct mk_fields f = mk_fields_of(batch);
	struct mk_buf bodies[2] = { { 0 }, { 0 } };
	bool is_valid = true;

	for (int k = 0; is_valid && f.p < f.end; k = !k)
		is_valid = mk_field_delta(&f, text_of(&bodies[!k]), &bodies[k]) && bodies[k].n != 0 &&
			receive_body(peer, text_of(&bodies[k]));
	mk_buf_free(&bodies[0]);
	mk_buf_free(&bodies[1]);
	return is_valid;
}

bool mk_replicas_receive(int peer, const struct mk_frame *f)
{
	return f->type == MK_FRAME_REPLICA_BATCH ? receive_batch(peer, f->body) : receive_body(peer, f->body);
}

void mk_replica_protocol_end(void)
{
	here.has_ended = true;
	mk_buf_free(&here.body);
	mk_buf_free(&here.batched);
}
