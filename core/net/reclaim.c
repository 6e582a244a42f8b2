/*
 * net/reclaim.c - see reclaim.h
 *
 * A round visits the workers one after the other, twice: to count their sockets, and to evict some. Its state
 * belongs to the worker that it is visiting.
 */
#include "net/reclaim.h"

#include <limits.h>

#include "base/log.h"
#include "base/metric.h"
#include "net/consumers.h"
#include "net/descriptors.h"
#include "base/ban.h"

#define ORDINARY_SOCKETS 10            /* of an account or an address           */
#define REST_FACTOR 20                 /* after a round that found little, times its duration */
#define REST_MAX_USEC 5000000

static struct {
	struct mk_msg visit;
	struct mk_wtimer timer;
	struct mk_map counts;
	unsigned wanted, evicted;
	mk_usec counting_usec;
} state;
static _Atomic bool is_running, has_helped;
static _Atomic mk_usec rest_until;
static uint32_t metric_evicted;

void mk_reclaim_init(void)
{
	metric_evicted = mk_metric_id("meerkat_connections_evicted_total",
		"Connections of the largest consumers that were closed because file descriptors ran short.",
		MK_COUNTER, "");
}

/* ---- who gives way ---------------------------------------------------------------------------- */

/* So many sockets are never taken away. */
static unsigned allowance(enum mk_consumer_kind kind)
{
	switch (kind) {
	case MK_CONSUMER_ACCOUNT:
	case MK_CONSUMER_ADDRESS:
	case MK_CONSUMER_CLOSING:
		return ORDINARY_SOCKETS;
	case MK_CONSUMER_OUTGOING:
	case MK_CONSUMER_CONNECTING:
		return mk_descriptors_per_pool();
	case MK_CONSUMER_SERVER:
	case MK_CONSUMER_SESSIONS:
		break;
	}
	return UINT_MAX;
}

static unsigned above(unsigned n, unsigned level) { return n > level ? n - level : 0; }

/* Plans that nobody keeps more than `level` beyond the allowance, and returns how many sockets that frees. */
static unsigned cut_at(struct mk_consumer_count **large, size_t n, unsigned level)
{
	unsigned sum = 0;

	for (size_t k = 0; k < n; k++) {
		large[k]->to_evict = above(large[k]->sockets, allowance(large[k]->kind) + level);
		sum += large[k]->to_evict;
	}
	return sum;
}

static void report(const struct mk_consumer_count *c)
{
	static const char msg[] = "file descriptors run short, so a large consumer loses connections";
	static _Thread_local struct mk_log_crowd crowd;

	if (c->to_evict > 0 && mk_log_may(&crowd, MK_WARN, msg))
		mk_log(NULL, MK_WARN, msg, "kind=%s name=%s open=%u closed=%u",
			mk_consumer_kind_name(c->kind), c->name, c->sockets, c->to_evict);
}

/* Finds the highest level that frees enough. False: nobody exceeds the allowance. */
static bool plan(void)
{
	struct mk_consumer_count **large = mk_alloc((state.counts.count + 1) * sizeof *large);
	unsigned level = 0;
	size_t n = 0;

	MK_MAP_EACH(node, &state.counts) {
		struct mk_consumer_count *c = MK_CONTAINER(node, struct mk_consumer_count, node);

		if (c->sockets > allowance(c->kind))
			large[n++] = c;
	}
	for (unsigned step = MK_DESCRIPTORS_MAX; step > 0; step /= 2)
		if (cut_at(large, n, level + step) >= state.wanted)
			level += step;
	cut_at(large, n, level);
	for (size_t k = 0; k < n; k++)
		report(large[k]);
	mk_free(large);
	return n > 0;
}

/* ---- a round ---------------------------------------------------------------------------------- */

static void visit(unsigned worker, void (*fn)(struct mk_msg *m))
{
	state.visit.fn = fn;
	mk_worker_post(mk_worker(worker), &state.visit);
}

/* A node that is full of ordinary users must not count them again for each new client. */
static void finish(struct mk_wtimer *)
{
	bool helped = state.evicted > state.wanted / 4;
	mk_usec rest = helped ? 0 : REST_FACTOR * state.counting_usec;

	mk_metric_bump(metric_evicted, state.evicted);
	mk_consumers_free(&state.counts);
	atomic_store(&rest_until, mk_self->now + (rest < REST_MAX_USEC ? rest : REST_MAX_USEC));
	atomic_store(&has_helped, helped);
	atomic_store(&is_running, false);
}

static void evict_soon(struct mk_msg *m);

static void evict(struct mk_wtimer *t)
{
	state.evicted += mk_consumers_evict(&state.counts);
	if (mk_self->index > 0)
		visit(mk_self->index - 1, evict_soon);
	else
		mk_wtimer_start_exact(t, 1, finish);   /* when they are closed */
}

/* By a timer, because none runs while an upgrade hands the sockets over. */
static void evict_soon(struct mk_msg *)
{
	mk_wtimer_start_exact(&state.timer, 1, evict);
}

static void count(struct mk_msg *m)
{
	mk_usec began = mk_now_usec();

	mk_consumers_count(&state.counts);
	state.counting_usec += mk_now_usec() - began;
	if (mk_self->index + 1 < mk_worker_count)
		visit(mk_self->index + 1, count);
	else if (plan())
		evict_soon(m);
	else
		finish(NULL);
}

void mk_reclaim(unsigned wanted)
{
	if (mk_worker_count == 0 || mk_now_usec() < atomic_load(&rest_until) ||
	    atomic_exchange(&is_running, true))
		return;
	state.wanted = wanted;
	state.evicted = 0;
	state.counting_usec = 0;
	visit(0, count);
}

bool mk_is_reclaiming(void) { return atomic_load(&is_running); }
bool mk_reclaim_has_helped(void) { return atomic_load(&has_helped); }
