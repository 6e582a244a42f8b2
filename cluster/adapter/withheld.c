/*
 * adapter/withheld.c - gates a client's output until the backup node has a replica of its session
 *
 * XEP-0198 counts stanzas in both directions. A client must not learn of a stanza or a count that the
 * replica lacks, because it could not resume that replica.
 */
#include "cluster/adapter/adapter.h"

#include "stream/stream.h"
#include "loop/worker.h"
#include "base/ban.h"

#define SLOW_BYTES 65536               /* with more withheld, the client counts as slow */

struct withheld {
	struct mk_map_node node;
	struct mk_stream *stream;
	struct mk_buf elements;        /* each behind its length, a size_t */
	size_t marked;                 /* bytes that the pending replica covers */
};
static _Thread_local struct mk_map all;

static bool is_of(const struct mk_map_node *n, const void *stream, size_t)
{
	return MK_CONTAINER(n, struct withheld, node)->stream == stream;
}

static uint64_t hash_of(const struct mk_stream *st) { return st->jid->bare_hash >> 8; }

/* NULL if no output of the stream is withheld. */
static struct withheld *find(const struct mk_stream *st)
{
	return st->flags & MK_ST_WITHHELD
		? MK_CONTAINER(mk_map_find(&all, hash_of(st), st, 0), struct withheld, node) : NULL;
}

bool mk_withheld_add(struct mk_stream *st, const char *p, size_t n)
{
	struct withheld *w = find(st);

	if (st->session != NULL && (st->session->flags & MK_SES_COPIED))
		mk_session_changed(st->session);
	else if (w == NULL)
		return false;
	if (w == NULL) {
		if (all.eq == NULL)
			mk_map_init(&all, is_of);
		w = mk_alloc(sizeof *w);
		w->stream = st;
		mk_map_insert(&all, &w->node, hash_of(st));
		st->flags |= MK_ST_WITHHELD;
	}
	mk_buf_add(&w->elements, &n, sizeof n);
	mk_buf_add(&w->elements, p, n);
	return true;
}

uint32_t mk_withheld_bytes(const struct mk_stream *st)
{
	const struct withheld *w = find(st);

	return w != NULL && (w->elements.n > SLOW_BYTES || w->elements.n > mk_stream_mark_bytes(st) / 2)
		? (uint32_t)w->elements.n : 0;
}

void mk_withheld_mark(struct mk_stream *st)
{
	struct withheld *w = find(st);

	if (w != NULL)
		w->marked = w->elements.n;
}

void mk_withheld_release(struct mk_stream *st)
{
	struct withheld *w = find(st);
	struct mk_buf out;
	size_t n;

	if (w == NULL || w->marked == 0)
		return;
	/* Detach the bytes first, because writing may end the stream. */
	out = w->elements;
	w->elements = (struct mk_buf){ 0 };
	if (w->marked < out.n) {
		mk_buf_add(&w->elements, out.p + w->marked, out.n - w->marked);
		out.n = w->marked;
		w->marked = 0;
	} else {
		mk_map_remove(&all, &w->node);
		mk_free(w);
		st->flags &= (uint16_t)~MK_ST_WITHHELD;
	}
	for (size_t at = 0; at < out.n && st->phase != MK_PHASE_CLOSED && !(st->flags & MK_ST_LOST);
	     at += sizeof n + n) {
		memcpy(&n, out.p + at, sizeof n);
		mk_stream_put_now(st, out.p + at + sizeof n, n);
	}
	mk_buf_free(&out);
	mk_stream_drained(st);
}

void mk_withheld_flush(struct mk_stream *st)
{
	mk_withheld_mark(st);
	mk_withheld_release(st);
}

static void flush_all(struct mk_worker *, void *had_any)
{
	*(bool *)had_any |= all.count != 0;
	/* A stream that is flushed may withhold more, and then stays in the map. */
	for (uint32_t n = all.count; n > 0 && all.count != 0; n--)
		mk_withheld_flush(MK_CONTAINER(mk_map_next(&all, NULL), struct withheld, node)->stream);
}

bool mk_withheld_flush_all(void)
{
	bool had_any = false;

	mk_workers_call(flush_all, &had_any);
	return had_any;
}

void mk_withheld_worker_fini(void) { mk_map_fini(&all); }
