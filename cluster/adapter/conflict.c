/*
 * adapter/conflict.c - closes the accounts and rooms that another node keeps
 *
 * Two nodes can open a room while default owners change, and anything in a split before leases bind.
 * cluster/home decides which node keeps it.
 */
#include "cluster/adapter/adapter.h"

#include <pthread.h>
#include <stdlib.h>

#include <meerkat/array.h>
#include "base/log.h"
#include "loop/worker.h"
#include "session/walk.h"
#include "base/ban.h"

#define BATCH_MS 100

/* A split may cause many conflicts. They are collected, so that each worker scans its entities once. */
static struct { pthread_mutex_t lock; uint64_t *v; size_t n; } lost = {
	.lock = PTHREAD_MUTEX_INITIALIZER };
struct batch { _Atomic unsigned workers; size_t n; uint64_t account[]; };
struct task { struct mk_msg msg; struct mk_wtimer timer; struct batch *batch; uint32_t cursor; };

static int by_number(const void *a, const void *b)
{
	const uint64_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static bool end_if_lost(struct mk_entity *e, void *arg)
{
	const struct batch *l = arg;
	uint64_t account = mk_node_fingerprint(e->jid);
	struct mk_session *s, *next;

	if (bsearch(&account, l->account, l->n, sizeof account, by_number) == NULL)
		return true;
	mk_entity_keep(e);
	mk_slots_let_go(e);
	/* The clients reconnect, and are sent to the other node. */
	for (s = e->sessions; s != NULL; s = next) {
		next = s->next;
		mk_session_end(s, "reset", NULL);
	}
	mk_entity_unkeep(e);
	return true;
}

static void end_lost(struct mk_msg *m)
{
	struct task *x = MK_CONTAINER(m, struct task, msg);

	if (!mk_entities_slice(&x->cursor, end_if_lost, x->batch)) {
		mk_worker_post(mk_self, m);
		return;
	}
	if (atomic_fetch_sub(&x->batch->workers, 1) == 1)
		mk_free(x->batch);
	mk_free(x);
}

static void send_batch(struct mk_wtimer *t)
{
	struct batch *l;

	pthread_mutex_lock(&lost.lock);
	l = mk_alloc(sizeof *l + lost.n * sizeof l->account[0]);
	l->n = lost.n;
	memcpy(l->account, lost.v, lost.n * sizeof l->account[0]);
	lost.n = 0;
	pthread_mutex_unlock(&lost.lock);
	qsort(l->account, l->n, sizeof l->account[0], by_number);
	mk_log(NULL, MK_NOTICE, "another node has the same accounts or rooms, and keeps them", "number=%zu",
		l->n);
	atomic_init(&l->workers, mk_worker_count);
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct task *x = mk_alloc(sizeof *x);
		x->batch = l;
		x->msg.fn = end_lost;
		mk_worker_post(mk_worker(k), &x->msg);
	}
	mk_free(MK_CONTAINER(t, struct task, timer));
}

static void start_batch(struct mk_msg *m)
{
	mk_wtimer_start(&MK_CONTAINER(m, struct task, msg)->timer, BATCH_MS, send_batch);
}

void mk_adapter_lost(uint64_t account)
{
	bool is_first;

	pthread_mutex_lock(&lost.lock);
	MK_GROW(lost.v, lost.n + 1);
	is_first = lost.n == 0;
	lost.v[lost.n++] = account;
	pthread_mutex_unlock(&lost.lock);
	if (is_first) {
		struct task *x = mk_alloc(sizeof *x);
		x->msg.fn = start_batch;
		mk_worker_post(mk_worker(0), &x->msg);
	}
}
