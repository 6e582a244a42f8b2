/*
 * flush.c - what other threads and nodes ask of a queue: its backlog, and a flush
 *
 * Stanzas reach the queue by a way of their own from each worker of each node. So a flush follows them on all
 * of these ways.
 */
#include "transit.h"

#include <pthread.h>
#include <stdatomic.h>

#include "locate.h"

#define FLUSH_NODE "flush-node"
#define FLUSH      "flush"

static _Atomic unsigned workers;

/* ---- the backlog ------------------------------------------------------------------------------- */

static struct { _Atomic int64_t stanzas, bytes, oldest_ms; _Atomic bool is_open; } published[REGION_MAX + 1];

void peer_publish(region_id r, const struct queue_backlog *b, int64_t oldest_ms)
{
	atomic_store_explicit(&published[r].is_open, b != NULL, memory_order_relaxed);
	atomic_store_explicit(&published[r].stanzas, b != NULL ? b->stanzas : 0, memory_order_relaxed);
	atomic_store_explicit(&published[r].bytes, b != NULL ? b->bytes : 0, memory_order_relaxed);
	atomic_store_explicit(&published[r].oldest_ms, oldest_ms, memory_order_relaxed);
}

bool peer_is_published(region_id r) { return atomic_load(&published[r].is_open); }

void queue_backlog(region_id to, struct queue_backlog *out)
{
	int64_t oldest_ms = atomic_load(&published[to].oldest_ms), now_ms = mk_wall_ms();

	*out = (struct queue_backlog){ atomic_load(&published[to].stanzas), atomic_load(&published[to].bytes),
		oldest_ms != 0 && oldest_ms < now_ms ? now_ms - oldest_ms : 0 };
}

/* ---- at the queue ------------------------------------------------------------------------------ */

static void on_flush(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct peer *p = peer_of(e, m->about);

	if (q != NULL && p != NULL)
		outbound_flush(p, q);
	else if (q != NULL)
		mk_cluster_answer(&q, -MK_EAGAIN, MK_STR_NONE);
}

/* ---- on each node ------------------------------------------------------------------------------ */

static int first_error(const struct mk_cluster_reply *replies, size_t n)
{
	for (size_t k = 0; replies != NULL && k < n; k++)
		if (replies[k].err < 0)
			return replies[k].err == -MK_ETIMEOUT ? -MK_ETIMEOUT : -MK_EAGAIN;
	return replies != NULL ? 0 : -MK_EAGAIN;
}

struct node_flush {
	struct mk_cluster_question *question;
	region_id to;
	int64_t limit_ms;
	_Atomic unsigned left;
	_Atomic int err;
};

static void worker_flushed(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct node_flush *f = data;
	int err = first_error(replies, n);

	if (err < 0)
		atomic_store(&f->err, err);
	if (atomic_fetch_sub(&f->left, 1) != 1)
		return;
	mk_cluster_answer(&f->question, atomic_load(&f->err), MK_STR_NONE);
	mk_free(f);
}

static void flush_worker(struct mk_inst *i, void *data)
{
	struct node_flush *f = data;
	struct mk_cluster_msg m = peer_message(f->to, FLUSH, MK_STR_NONE);

	mk_cluster_ask(i, &m, f->limit_ms, worker_flushed, f);
}

static void on_flush_node(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct reader r = reader_of(m->bytes);
	region_id to = get_u8(&r);
	uint32_t limit_ms = get_u32(&r);
	unsigned n = atomic_load(&workers);
	struct node_flush *f;

	if (q == NULL)
		return;
	if (r.is_bad || to == REGION_NONE || to > REGION_MAX || n == 0) {
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	f = mk_alloc(sizeof *f);
	*f = (struct node_flush){ q, to, limit_ms, n, 0 };
	for (unsigned k = 0; k < n; k++)
		mk_worker_ask(i, k, flush_worker, f);
}

/* ---- in the job ------------------------------------------------------------------------------- */

/* On the job's stack. */
struct waiter { region_id to; int64_t limit_ms; int err; bool is_over; };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ended = PTHREAD_COND_INITIALIZER;

static void all_flushed(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct waiter *w = data;

	pthread_mutex_lock(&lock);
	w->err = first_error(replies, n);
	w->is_over = true;
	pthread_cond_broadcast(&ended);
	pthread_mutex_unlock(&lock);
}

static void dropped(void *data) { all_flushed(NULL, NULL, 0, data); }

static void flush_all(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	const struct waiter *w = data;
	struct mk_buf bytes = { 0 };

	put_u8(&bytes, w->to);
	put_u32(&bytes, w->limit_ms < INT32_MAX ? (uint32_t)w->limit_ms : INT32_MAX);
	mk_cluster_ask(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = FLUSH_NODE, .node = MK_CLUSTER_ALL, .bytes = writer_str(&bytes) }, w->limit_ms,
		all_flushed, data);
	mk_buf_free(&bytes);
}

int queue_flush(region_id to, int64_t limit_ms)
{
	struct waiter w = { .to = to, .limit_ms = limit_ms };

	mk_entity_post(region_inst, locate_entity(to), flush_all, &w, dropped);
	pthread_mutex_lock(&lock);
	while (!w.is_over)
		pthread_cond_wait(&ended, &lock);
	pthread_mutex_unlock(&lock);
	return w.err;
}

int flush_start(struct mk_inst *i)
{
	int err = mk_cluster_handle(i, FLUSH, 1, on_flush);

	atomic_store(&workers, 0);
	return err < 0 ? err : mk_cluster_handle(i, FLUSH_NODE, 1, on_flush_node);
}

void flush_worker_start(void) { atomic_fetch_add(&workers, 1); }
