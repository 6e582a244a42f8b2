/*
 * adapter/counts.c - makes rate limits hold for the whole cluster
 *
 * Each node keeps its own counters, so checking a limit never waits for another node. What a node counts, it
 * also sends to its peers, which add it to their counters. A count goes at once while they are rare. Under a
 * flood counts are batched, and those that exceed a batch hold on this node only. Each limit has its own
 * share of a batch, so that a busy firewall rule does not crowd out the counts of wrong passwords.
 *
 * Any thread adds counts; worker 0 sends them.
 */
#include "cluster/adapter/counts.h"

#include <pthread.h>

#include "base/buf.h"
#include "base/map.h"
#include "base/metric.h"
#include "base/rate.h"
#include "cluster/adapter/adapter.h"
#include "cluster/wire/field.h"
#include "net/limit.h"
#include "stream/stream.h"
#include "base/ban.h"

#define MESSAGE "counts"               /* any number of: name of the limit, key, window in ms */
enum {
	VERSION = 1,
	SHARE_BYTES = 16384,           /* of one limit in a batch               */
	SHARES = 32,                   /* further limits use the last one       */
	BATCH_MS = 100,                /* the average time between batches is at least this */
	BURST = 100,                   /* batches that may follow each other without a delay */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_buf batch;            /* under the lock                        */
static struct share { uint64_t name; size_t bytes; } shares[SHARES];    /* likewise; bytes 0: free */
static bool is_running, is_due;        /* under the lock                        */
static struct {
	struct mk_msg wake;            /* posted when is_due becomes true       */
	struct mk_wtimer timer;
	int64_t paid_ms;               /* until when the batches so far have used up the rate */
} sender;

static bool send_to_peer(void *arg, int peer)
{
	const struct mk_buf *b = arg;

	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = MESSAGE, .node = peer, .bytes = { b->p, b->n } });
	return true;
}

static void send_batch(struct mk_wtimer *timer)
{
	int64_t now = mk_now_usec() / 1000;
	struct mk_buf taken;

	if (sender.paid_ms - now > (int64_t)BURST * BATCH_MS) {
		mk_wtimer_start(timer, BATCH_MS, send_batch);
		return;
	}
	sender.paid_ms = (sender.paid_ms > now ? sender.paid_ms : now) + BATCH_MS;
	pthread_mutex_lock(&lock);
	taken = batch;
	batch = (struct mk_buf){ 0 };
	memset(shares, 0, sizeof shares);
	is_due = false;
	pthread_mutex_unlock(&lock);
	mk_cluster_each(send_to_peer, &taken);
	mk_buf_free(&taken);
}

static void on_wake(struct mk_msg *)
{
	/* Only this worker clears it. */
	if (is_running)
		send_batch(&sender.timer);
}

static struct share *share_of(const char *name)
{
	uint64_t hash = mk_hash_bytes(name, strlen(name));
	struct share *s = shares;

	while (s < shares + SHARES - 1 && s->bytes != 0 && s->name != hash)
		s++;
	s->name = hash;
	return s;
}

void mk_adapter_share_count(const char *name, const char *key, int64_t window_ms)
{
	struct share *share;
	bool has_room;

	pthread_mutex_lock(&lock);
	share = share_of(name);
	has_room = share->bytes < SHARE_BYTES;
	if (is_running && has_room) {
		size_t before = batch.n;

		mk_field_add_str(&batch, mk_strz(name));
		mk_field_add_int(&batch, key != NULL);
		mk_field_add_str(&batch, mk_strz(key != NULL ? key : ""));
		mk_field_add_int(&batch, (uint64_t)window_ms);
		share->bytes += batch.n - before;
		if (!is_due)
			mk_worker_post(mk_worker(0), &sender.wake);
		is_due = true;
	}
	pthread_mutex_unlock(&lock);
	if (!has_room)
		mk_metric_bump(mk_metric_id("meerkat_cluster_unshared_counts_total",
			"Attempts that count towards a rate limit on this node only, because there were too "
			"many to tell the other nodes.", MK_COUNTER, NULL), 1);
}

static const char *text_of(struct mk_str s)
{
	return s.n != 0 ? mk_arena_strndup(mk_turn_arena(), s.p, s.n) : "";
}

static void on_counts(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_fields f = mk_fields_of(m->bytes);

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	while (f.p != f.end) {
		const char *name = text_of(mk_field_str(&f, UINT16_MAX));
		bool has_key = mk_field_int(&f, 1) != 0;
		const char *key = text_of(mk_field_str(&f, MK_CLUSTER_BYTES));
		int64_t window_ms = (int64_t)mk_field_int(&f, INT64_MAX / 2);
		struct mk_addr address;

		if (f.is_bad)
			return;
		if (!mk_streq(name, MK_LIMIT_WRONG_PASSWORDS))
			mk_rate_add_remote(name, has_key ? key : NULL, window_ms, mk_now_usec() / 1000);
		else if (mk_addr_parse(key, &address))
			mk_limit_guessed_wrong(&address, (uint32_t)mk_limits()->wrong_passwords,
				mk_now_usec());
	}
}

void mk_counts_start(void)
{
	mk_cluster_handle(NULL, MESSAGE, VERSION, on_counts);
	pthread_mutex_lock(&lock);
	sender.wake.fn = on_wake;
	is_running = true;
	pthread_mutex_unlock(&lock);
}

void mk_counts_stop(struct mk_worker *w, void *)
{
	if (w->index != 0)
		return;
	mk_wtimer_stop(&sender.timer);
	pthread_mutex_lock(&lock);
	is_running = false;
	mk_buf_free(&batch);
	pthread_mutex_unlock(&lock);
}
