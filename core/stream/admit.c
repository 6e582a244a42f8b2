/*
 * stream/admit.c - new clients wait until their worker has time for them
 *
 * While a worker has deferred work (loop/defer.h), a client that it accepts gets no stream yet. It waits
 * here, unread, and its time to log in does not run. One task stands in the worker's queue for all who
 * wait, and admits a few each time that it has passed through the queue. So the number of logins under way
 * stays small, each of them is quick, and they begin at the rate at which they end.
 *
 * Clients also wait while limits.preauth_total is reached by logins that make progress. If each new client
 * closed the oldest login at once, a crowd that tries again could keep all of its members out for ever.
 * They wait for room in the memory budget, too (crowd.h).
 *
 * Each worker has its own list.
 */
#include "stream/stream.h"

#include <poll.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/metric.h"
#include "loop/defer.h"
#include "net/limit.h"
#include "stream/crowd.h"
#include "base/ban.h"

#define ADMITTED_AT_ONCE 8
#define RECHECK_MS 100                 /* whether the oldest login has stalled  */
#define PATIENCE_USEC 1000000          /* after so long, a client may have given up */

struct arrival {
	struct mk_list node;
	struct mk_acceptor *acceptor;  /* ref                                   */
	struct mk_addr peer;
	int fd;
	mk_usec since;
};

static void admit_some(struct mk_task *t);

static _Thread_local struct {
	struct mk_list list;           /* oldest first; valid if count > 0      */
	uint32_t count;
	struct mk_task task;
	struct mk_wtimer timer;        /* runs instead while there is no room   */
} waiting = { .task.run = admit_some };

uint32_t mk_admission_waiting(void) { return waiting.count; }

/* Streams do not count here. Otherwise those who never log in could keep the listeners paused (S-09). */
bool mk_admission_is_full(void) { return mk_preauth_exceeds_limit(2 * waiting.count); }

/* Its handshake would take the time of a client that is still there. */
static bool has_given_up(const struct arrival *a)
{
	struct pollfd p = { .fd = a->fd, .events = POLLRDHUP };

	return mk_self->now - a->since > PATIENCE_USEC && poll(&p, 1, 0) > 0;
}

static bool has_room(void) { return !mk_preauth_is_busy() && mk_crowd_has_room(); }

static void take_first(bool may_admit)
{
	struct arrival *a = MK_CONTAINER(mk_list_pop(&waiting.list), struct arrival, node);

	waiting.count--;
	mk_metric_bump(mk_stream_metrics.waiting, -1);
	mk_memory_count(MK_MEMORY_SOCKETS, -MK_SOCKET_BYTES);
	if (may_admit && !has_given_up(a)) {
		mk_stream_new(a->acceptor, a->fd, &a->peer);
	} else {
		close(a->fd);
		mk_limit_waited(&a->peer);
		mk_listener_gone(&a->peer);
	}
	mk_acceptor_unref(&a->acceptor);
	mk_free(a);
}

static void recheck(struct mk_wtimer *)
{
	mk_defer(&waiting.task);
}

void mk_admission_has_room(void)
{
	if (waiting.count > 0)
		mk_defer(&waiting.task);
}

static void admit_some(struct mk_task *t)
{
	for (int i = 0; i < ADMITTED_AT_ONCE && waiting.count > 0; i++) {
		if (!has_room()) {
			mk_wtimer_start(&waiting.timer, RECHECK_MS, recheck);
			return;
		}
		take_first(true);
	}
	if (waiting.count > 0)
		mk_defer(t);
}

void mk_admit(struct mk_acceptor *c, int fd, const struct mk_addr *peer)
{
	struct arrival *a;

	if (!mk_deferred_any() && waiting.count == 0 && has_room()) {
		mk_stream_new(c, fd, peer);
		return;
	}
	a = mk_alloc(sizeof *a);
	*a = (struct arrival){ .acceptor = c, .peer = *peer, .fd = fd, .since = mk_self->now };
	atomic_fetch_add(&c->refs, 1);
	if (waiting.count++ == 0)
		mk_list_init(&waiting.list);
	mk_list_push(&waiting.list, &a->node);
	mk_metric_bump(mk_stream_metrics.waiting, 1);
	mk_memory_count(MK_MEMORY_SOCKETS, MK_SOCKET_BYTES);
	mk_defer(&waiting.task);
}

void mk_admission_close_all(void)
{
	while (waiting.count > 0)
		take_first(false);
	mk_defer_cancel(&waiting.task);
	mk_wtimer_stop(&waiting.timer);
}
