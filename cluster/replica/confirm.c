/*
 * replica/confirm.c - waiting until a backup node has received a change
 *
 * A backup node that stalls must not hold up its primary for long. After SILENCE_MS without a confirmation,
 * all waits for that peer end, and none begins until it confirms again.
 */
#include "cluster/replica/internal.h"

#include "route/nodes.h"
#include "session/session.h"
#include "base/ban.h"

/* Grows with cluster.patience, as a lease does, so that a node that is cut off pauses before its waits end.
 * It does not grow with cluster.failover_delay, during which the others must go on beside a stalled node. */
#define SILENCE_MS mk_nodes_timeout(2000)

/* What one worker has sent to one peer. */
struct progress {
	int peer;
	uint64_t sent;                 /* sequence number of the last frame; 0: all are confirmed */
	uint64_t timed;                /* that of the frame whose age counts as the lag */
	bool is_silent;
	struct mk_list waits;          /* oldest first                          */
	struct mk_wtimer silence;
};
static _Thread_local struct progress *progress[MK_NODES_MAX];
/* For each worker and peer, when the timed frame was sent; or 0. */
static _Atomic mk_usec *timed_at;
static unsigned workers;

static void set_timed_at(const struct progress *p, mk_usec at)
{
	atomic_store_explicit(&timed_at[mk_self->index * MK_NODES_MAX + p->peer], at, memory_order_relaxed);
}

static void end_waits(struct progress *p, uint64_t seq)
{
	MK_LIST_EACH(n, &p->waits) {
		struct mk_replica_wait *w = MK_CONTAINER(n, struct mk_replica_wait, task.node);

		if (w->seq > seq)
			break;
		mk_list_remove(n);
		mk_worker_run(&w->task);
	}
}

static struct progress *progress_of(int peer)
{
	struct progress *p = progress[peer];

	if (p == NULL) {
		p = progress[peer] = mk_alloc(sizeof *p);
		p->peer = peer;
		mk_list_init(&p->waits);
	}
	return p;
}

void mk_confirm_suspend(int peer)
{
	struct progress *p = progress_of(peer);

	p->is_silent = true;
	end_waits(p, UINT64_MAX);
}

static void on_silence(struct mk_wtimer *t)
{
	mk_confirm_suspend(MK_CONTAINER(t, struct progress, silence)->peer);
}

static void start_timing(struct progress *p)
{
	p->timed = p->sent;
	set_timed_at(p, mk_self->now);
	mk_wtimer_start(&p->silence, SILENCE_MS, on_silence);
}

static void stop_timing(struct progress *p)
{
	p->sent = p->timed = 0;
	set_timed_at(p, 0);
	mk_wtimer_stop(&p->silence);
}

void mk_confirm_sent(int peer, uint64_t seq)
{
	struct progress *p = progress_of(peer);

	p->sent = seq;
	if (p->timed == 0)
		start_timing(p);
}

void mk_replicas_confirmed(int peer, uint64_t seq)
{
	struct progress *p = progress[peer];

	if (p == NULL || p->sent == 0)
		return;
	end_waits(p, seq);
	if (seq < p->timed)
		return;
	p->is_silent = false;
	if (seq >= p->sent)
		stop_timing(p);
	else
		start_timing(p);
}

void mk_confirm_reset(int peer)
{
	struct progress *p = progress_of(peer);

	p->is_silent = false;
	end_waits(p, UINT64_MAX);
	stop_timing(p);
}

bool mk_replicas_wait(int peer, struct mk_replica_wait *w)
{
	struct progress *p = peer >= 0 ? progress[peer] : NULL;

	if (p == NULL || p->sent == 0 || p->is_silent)
		return false;
	w->seq = p->sent;
	mk_list_push(&p->waits, &w->task.node);
	return true;
}

struct held_ack { struct mk_replica_wait wait; struct mk_stanza *ticket; };

static void release_ack(struct mk_task *t)
{
	struct held_ack *h = MK_CONTAINER(t, struct held_ack, wait.task);

	mk_stanza_ticket_done(h->ticket);
	mk_stanza_unref(&h->ticket);
	mk_free(h);
}

void mk_confirm_hold_ack(int peer)
{
	struct held_ack *h;

	if (mk_handled == NULL)
		return;
	h = mk_alloc(sizeof *h);
	h->wait.task.run = release_ack;
	if (mk_replicas_wait(peer, &h->wait))
		h->ticket = mk_stanza_ref(mk_stanza_ticket(mk_handled));
	else
		mk_free(h);
}

bool mk_confirm_is_pending(int peer) { return atomic_load(&timed_at[peer]) != 0; }

mk_usec mk_confirm_lag(void)
{
	mk_usec now = mk_now_usec(), oldest = now;

	for (unsigned k = 0; k < workers * MK_NODES_MAX; k++) {
		mk_usec at = atomic_load_explicit(&timed_at[k], memory_order_relaxed);

		if (at != 0 && at < oldest)
			oldest = at;
	}
	return now - oldest;
}

void mk_confirm_init(void)
{
	workers = mk_worker_count;
	timed_at = mk_alloc((size_t)workers * MK_NODES_MAX * sizeof *timed_at);
}

void mk_confirm_worker_end(void)
{
	for (int k = 0; k < MK_NODES_MAX; k++) {
		if (progress[k] == NULL)
			continue;
		mk_confirm_reset(k);
		mk_free(progress[k]);
		progress[k] = NULL;
	}
}
