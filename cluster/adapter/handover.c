/*
 * adapter/handover.c - see handover.h
 */
#include "cluster/adapter/handover.h"

#include <poll.h>

#include "cluster/adapter/adapter.h"
#include "cluster/admin/admin.h"
#include "cluster/channel/channel.h"
#include "route/nodes.h"
#include "store/admission.h"
#include "base/ban.h"

#define WORK_USEC mk_nodes_timeout(3000000)   /* until the former home's handlers have queued their rows */
#define LIMIT_USEC mk_nodes_timeout(10000000) /* for those rows */
#define QUIET_USEC 500000
#define POLL_MS 2
#define ALL MK_NODES_MAX

/* For each peer, and for ALL: until when it may queue rows of accounts that are here now, or 0. */
static _Atomic mk_usec due[ALL + 1];
static _Atomic bool is_any_due;
/* No request is posted after mk_handover_cancel. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

struct request {
	struct mk_msg msg;
	int from;
	_Atomic bool is_answered; /* set by the first of the worker and the writer, and the second frees it */
};

void mk_handover_from(int peer)
{
	due[peer] = mk_now_usec() + WORK_USEC;
	is_any_due = true;
}

void mk_handover_peer_down(int peer)
{
	due[peer] = 0;
}

void mk_handover_owners_changed(void)
{
	static bool was_owner[ALL + 1];

	/* This node gains accounts when it becomes a default owner, or a peer ceases to be one. */
	for (int k = 0; k <= ALL; k++) {
		const bool is_owner = mk_node_is_default_owner(k == ALL ? MK_NODE_HERE : k);

		if (is_owner != was_owner[k] && is_owner == (k == ALL))
			mk_handover_from(k);
		was_owner[k] = is_owner;
	}
}

static void request_end(struct request *r)
{
	if (atomic_exchange(&r->is_answered, true))
		mk_free(r);
}

static void answered(struct mk_inst *, const struct mk_cluster_reply *, size_t, void *request)
{
	request_end(request);
}

static void ask(struct mk_msg *m)
{
	struct request *r = MK_CONTAINER(m, struct request, msg);

	mk_flush_for_handover(r->from == ALL ? MK_CLUSTER_ALL : r->from, answered, r);
}

/* False: it has not answered in time. */
static bool await_rows(int from)
{
	const mk_usec until = mk_now_usec() + LIMIT_USEC;
	struct request *r = mk_alloc(sizeof *r);

	*r = (struct request){ .msg.fn = ask, .from = from };
	mk_flush_waiting_writers++;
	mk_worker_post(mk_worker(0), &r->msg);
	pthread_mutex_unlock(&lock);
	while (!r->is_answered && due[from] != 0 && mk_now_usec() < until)
		poll(NULL, 0, POLL_MS);
	mk_flush_waiting_writers--;
	request_end(r);
	pthread_mutex_lock(&lock);
	return mk_now_usec() < until;
}

void mk_handover_await(void)
{
	if (!is_any_due)
		return;
	pthread_mutex_lock(&lock);
	is_any_due = false;
	for (int k = 0; k <= ALL; k++) {
		const mk_usec now = mk_now_usec();
		mk_usec until = due[k];

		/* The first batch after that time waits too, unless those rows are long written. */
		if (until != 0 && (now > until + LIMIT_USEC || !await_rows(k) || now > until))
			atomic_compare_exchange_strong(&due[k], &until, 0);
	}
	for (int k = 0; k <= ALL; k++)
		if (due[k] != 0)
			is_any_due = true;
	pthread_mutex_unlock(&lock);
}

void mk_handover_cancel(void)
{
	pthread_mutex_lock(&lock);
	for (int k = 0; k <= ALL; k++)
		due[k] = 0;
	pthread_mutex_unlock(&lock);
}

void mk_handover_all(void)
{
	const mk_usec until = mk_now_usec() + QUIET_USEC;

	mk_channels_stop_receiving();
	mk_workers_hush(true);
	while (!mk_workers_are_quiet() && mk_now_usec() < until)
		poll(NULL, 0, 1);
	mk_workers_hush(false);
	if (mk_admission_takes_rows())
		mk_append_flush();
}
