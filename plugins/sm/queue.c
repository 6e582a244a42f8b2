/*
 * sm/queue.c - see queue.h. On the session's worker.
 */
#include "queue.h"

#include <meerkat/compact.h>
#include <meerkat/delivery.h>
#include <meerkat/memory.h>

#define FIRST_SIZE 4
#define SHRINK_TO  16
#define PREFETCH_AHEAD 8               /* entries                               */
#define PREFETCH_BYTES 192             /* a stanza's counters lie within them   */

static struct sm_out *slot(const struct sm_queue *q, uint32_t n)
{
	return &q->ring[n & (q->size - 1)];
}

static void resize(struct sm_queue *q, uint32_t size)
{
	struct sm_out *ring = mk_alloc(size * sizeof *ring);

	for (uint32_t n = q->acked + 1; n != q->total + 1; n++)
		ring[n & (size - 1)] = *slot(q, n);
	mk_free(q->ring);
	q->ring = ring;
	q->size = size;
}

static void put(struct sm_queue *q, uint32_t n, struct mk_stanza *s, const struct mk_jid *to,
	struct mk_session *other)
{
	*slot(q, n) = (struct sm_out){ mk_stanza_ref_queued(s), mk_jid_ref(to),
		other != NULL ? mk_session_ref(other) : NULL, mk_stanza_bytes(s) };
	q->bytes += slot(q, n)->bytes;
}

void sm_queue_push(struct sm_queue *q, struct mk_stanza *s, const struct mk_jid *to,
	struct mk_session *other)
{
	if (sm_queue_n(q) == q->size)
		resize(q, q->size != 0 ? q->size * 2 : FIRST_SIZE);
	q->total++;
	q->is_round |= q->total == 0;
	put(q, q->total, s, to, other);
}

void sm_queue_replace_copy(struct sm_queue *q, struct mk_stanza *s, const struct mk_jid *to,
	struct mk_session *other)
{
	for (uint32_t n = q->total; n != q->acked; n--) {
		struct sm_out copy = *slot(q, n);

		if (mk_stanza_kind(copy.stanza) != MK_MESSAGE ||
		    mk_stanza_uid(copy.stanza) != mk_stanza_uid(s))
			continue;
		mk_stanza_keep(s);
		put(q, n, s, to, other);
		q->bytes -= copy.bytes;
		sm_out_free(&copy);
		return;
	}
}

struct sm_out *sm_queue_at(const struct sm_queue *q, uint32_t n)
{
	return slot(q, n);
}

bool sm_queue_pop(struct sm_queue *q, struct sm_out *out)
{
	if (q->acked == q->total)
		return false;
	if (q->sent == q->acked)
		q->sent++;
	q->acked++;
	*out = *slot(q, q->acked);
	q->bytes -= out->bytes;
	if (q->acked == q->total) {
		mk_free(q->ring);
		q->ring = NULL;
		q->size = 0;
	}
	return true;
}

void sm_out_free(struct sm_out *o)
{
	mk_stanza_unref_queued(&o->stanza);
	mk_jid_unref(&o->to);
	mk_session_unref(&o->other);
}

void sm_out_set_compact(struct sm_out *o, struct mk_stanza *s)
{
	struct mk_stanza *compact = mk_stanza_compact(s);

	mk_stanza_unref_queued(&o->stanza);
	o->stanza = mk_stanza_ref_queued(compact);
	mk_stanza_unref(&compact);
}

bool sm_queue_can_be(const struct sm_queue *q, uint32_t h)
{
	/* What is not among those under way is older than them, or was never sent. */
	return h - q->acked <= q->sent - q->acked ||
	       (q->is_round ? !sm_after(h, q->sent) : h < q->acked);
}

/* By the time of its acknowledgement, a stanza has left the processor's cache. */
static void prefetch(const struct sm_out *o)
{
	for (size_t at = 0; at < PREFETCH_BYTES; at += 64)
		__builtin_prefetch((const char *)o->stanza + at);
}

int sm_queue_ack(struct sm_queue *q, uint32_t h)
{
	struct sm_out o;
	int n = 0;

	if (!sm_queue_can_be(q, h))
		return -MK_EINVAL;
	for (; sm_after(h, q->acked) && sm_queue_pop(q, &o); n++) {
		if (sm_queue_n(q) >= PREFETCH_AHEAD)
			prefetch(slot(q, q->acked + PREFETCH_AHEAD));
		mk_stanza_acknowledged(o.stanza, o.to);
		sm_out_free(&o);
	}
	/* The last few stanzas of a burst may wait long for their acknowledgement. */
	if (q->size > SHRINK_TO && sm_queue_n(q) <= SHRINK_TO)
		resize(q, SHRINK_TO);
	return n;
}

void sm_queue_compact(struct sm_queue *q, uint32_t first)
{
	for (uint32_t n = first; n != q->total + 1; n++)
		sm_out_set_compact(slot(q, n), slot(q, n)->stanza);
}
