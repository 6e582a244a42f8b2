/*
 * channel/shared_acks.c - see shared_acks.h
 *
 * The body of the frame is a series of strings, each with the fields of one struct mk_channel_acked.
 */
#include "cluster/channel/shared_acks.h"

#include "cluster/channel/batching.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"
#include "base/ban.h"

struct entry {
	struct mk_msg msg;
	struct entry *next;
	int peer;
	struct mk_channel_acked ack;
};

static void send_all(struct mk_task *t);

static struct mk_shared_acks_ops ops;
/* These belong to worker 0. */
static struct entry *pending[MK_NODES_MAX];
static struct mk_task tasks[2] = { { .run = send_all }, { .run = send_all } };

void mk_shared_acks_init(const struct mk_shared_acks_ops *o)
{
	ops = *o;
}

static struct entry *entry_new(int peer, const struct mk_channel_acked *a, void (*fn)(struct mk_msg *m))
{
	struct entry *e = mk_alloc(sizeof *e);

	*e = (struct entry){ .msg.fn = fn, .peer = peer, .ack = *a };
	return e;
}

/* ---- sending ------------------------------------------------------------------- */

static enum mk_batching_time time_of(const struct mk_channel_acked *a)
{
	return a->is_awaited ? MK_BATCH_COMMIT : MK_BATCH_LATER;
}

static void write_ack(struct mk_buf *b, const struct mk_channel_acked *a)
{
	mk_buf_clear(b);
	mk_field_add_int(b, a->worker);
	mk_field_add_int(b, a->generation);
	mk_field_add_int(b, a->received);
	mk_field_add_int(b, a->done);
	mk_field_add_int(b, a->confirmed);
	mk_field_add_int(b, a->is_awaited);
}

static void send_to(int peer)
{
	struct mk_buf frame = { 0 }, *fields = &mk_self->scratch;
	const size_t at = mk_frame_begin(&frame, &(struct mk_frame){ .type = MK_FRAME_ACKS });

	while (pending[peer] != NULL) {
		struct entry *e = pending[peer];

		write_ack(fields, &e->ack);
		mk_field_add_str(&frame, (struct mk_str){ fields->p, fields->n });
		pending[peer] = e->next;
		mk_free(e);
	}
	mk_frame_end(&frame, at);
	ops.send(peer, (struct mk_str){ frame.p, frame.n });
	mk_buf_free(&frame);
}

static void send_all(struct mk_task *)
{
	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		if (pending[peer] != NULL)
			send_to(peer);
}

static void collect(struct mk_msg *m)
{
	struct entry *e = MK_CONTAINER(m, struct entry, msg), **at = &pending[e->peer], *old;

	while (*at != NULL && (*at)->ack.worker != e->ack.worker)
		at = &(*at)->next;
	old = *at;
	if (old != NULL && old->ack.generation == e->ack.generation) {
		e->ack.is_awaited |= old->ack.is_awaited;
		if (e->ack.confirmed < old->ack.confirmed)
			e->ack.confirmed = old->ack.confirmed;
	}
	e->next = old != NULL ? old->next : NULL;
	*at = e;
	mk_free(old);
	mk_batching_defer(&tasks[time_of(&e->ack)], time_of(&e->ack));
}

void mk_shared_acks_add(int peer, const struct mk_channel_acked *a)
{
	struct entry *e = entry_new(peer, a, collect);

	if (mk_self->index == 0)
		collect(&e->msg);
	else
		mk_batching_post(&e->msg, time_of(a));
}

/* ---- receiving ----------------------------------------------------------------- */

static bool read_ack(struct mk_str text, struct mk_channel_acked *out)
{
	struct mk_fields f = mk_fields_of(text);

	out->worker = (unsigned)mk_field_int(&f, UINT16_MAX);
	out->generation = mk_field_int(&f, UINT64_MAX);
	out->received = mk_field_int(&f, UINT64_MAX);
	out->done = mk_field_int(&f, UINT64_MAX);
	out->confirmed = mk_field_int(&f, UINT64_MAX);
	out->is_awaited = mk_field_int(&f, 1) != 0;
	return mk_fields_end(&f) == 0;
}

static void arrived(struct mk_msg *m)
{
	struct entry *e = MK_CONTAINER(m, struct entry, msg);

	ops.arrived(e->peer, &e->ack);
	mk_free(e);
}

bool mk_shared_acks_receive(int peer, struct mk_str body)
{
	struct mk_fields f = mk_fields_of(body);
	struct mk_channel_acked a;

	while (f.p < f.end) {
		const struct mk_str text = mk_field_str(&f, SIZE_MAX);

		if (f.is_bad || !read_ack(text, &a))
			return false;
		/* The process before an upgrade may have had more workers. */
		if (a.worker >= mk_worker_count)
			continue;
		if (a.worker == mk_self->index)
			ops.arrived(peer, &a);
		else if (a.is_awaited)
			mk_worker_post_batched(mk_worker(a.worker), &entry_new(peer, &a, arrived)->msg);
		else
			mk_batching_post_to(mk_worker(a.worker), &entry_new(peer, &a, arrived)->msg);
	}
	return true;
}
