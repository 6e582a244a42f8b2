/*
 * http-client/pool.c - the threads that run requests, retry them and end them in time
 *
 * Each calling instance gets a pool at its first request: a thread, a libcurl multi handle with its
 * connections, and queues. So one plugin's TLS handshakes and file reads delay no other plugin. Requests
 * that may use private addresses have a separate pool, because the guard would not see a guarded request
 * reuse one of their connections. So has each group that the caller names.
 */
#include "pool.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <meerkat/async.h>
#include <meerkat/backoff.h>
#include <meerkat/descriptors.h>
#include <meerkat/drain.h>

#include "origin.h"
#include "share.h"
#include "transfer.h"

#define SWEEP_MS 25                    /* how often deadlines and retries are looked at */
#define IDLE_MS 3600000
#define IDLE_CONNECTIONS 64
#define LATER_STREAMS 1000             /* after first_streams; the server's limit applies too */
#define RETRY_DELAY_MAX_MS 60000
#define PROBE_MS 30000                 /* assumed for a probe that has no time limit */

struct pool {
	/* fixed */
	struct mk_list node;
	char *plugin, *type, *group;   /* group may be NULL                     */
	bool allows_private;
	pthread_t thread;
	int wake_fd;
	/* under the lock */
	struct mk_list inbox;          /* of request.node                       */
	/* the thread's own */
	CURLM *multi;
	struct mk_list requests;       /* of request.node                       */
	struct shares shares;
	struct origins origins;
	uint32_t first_streams;        /* of the policy                         */
	size_t first_requests;         /* likewise                              */
	uint32_t openers;              /* running attempts that have opened a socket */
	bool was_idle;                 /* no attempt has ended since it had no requests */
	bool is_cold;                  /* no attempt has ended since a socket was opened */
};

/* Static, because a job may still hold the service's functions when the client has stopped. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_list pools = { &pools, &pools };      /* under the lock        */
static bool is_running;                                /* likewise              */
static struct mk_inst *client;                         /* fixed while pools exist */

/* ---- the life of a request, on the pool's thread ----------------------------------------- */

static void finish(struct pool *p, struct request *r)
{
	if (r->share != NULL)
		share_leave(&p->shares, r);
	mk_list_remove(&r->node);
	mk_metric_add(client, M_PENDING, -1);
	if (r->res.error < 0)
		mk_metric_add(client, r->res.attempts == 0 ? M_REFUSED : M_FAILURES, 1);
	mk_metric_observe(client, M_DURATION, mk_now_usec() - r->created);
	r->done(r);
}

static void fail(struct pool *p, struct request *r, int error, const char *reason, int64_t retry_after_ms)
{
	if (r->transfer != NULL) {
		transfer_cancel(r, p->multi);
		share_release(&p->shares, r);
	}
	response_reset(r);
	response_fail(r, error, reason);
	r->res.retry_after_ms = retry_after_ms;
	finish(p, r);
}

/* libcurl 7.88 applies no time limit while a transfer waits because of max_connections. */
static bool is_queued(const struct request *r)
{
	return r->transfer == NULL || (r->policy.max_connections != 0 && transfer_is_queued(r));
}

/* Ends r if its time is over, or if a stop or an upgrade waits for it no longer. */
static bool expire(struct pool *p, struct request *r, mk_usec now)
{
	mk_usec deadline = mk_inst_deadline(r->caller);

	if (deadline != 0 && now >= deadline &&
	    (!(r->q.flags & MK_HTTP_CLIENT_MUST_FINISH) || mk_inst_is_ending(r->caller)))
		fail(p, r, -MK_ECLOSED, "the request was cancelled for a stop or an upgrade", 0);
	else if (now >= r->deadline && is_queued(r))           /* libcurl watches the others */
		fail(p, r, -MK_ETIMEOUT, "the time limit passed while the request waited for its turn", 0);
	else
		return false;
	return true;
}

/* False: r has no time for that. */
static bool delay(struct request *r, int64_t ms)
{
	mk_usec at = mk_now_usec() + ms * 1000;

	if (ms > HOLD_MAX_MS || at + SWEEP_MS * INT64_C(2000) >= r->deadline)
		return false;
	r->retry_at = at;
	return true;
}

/* The time that an attempt has from now on; 0: no limit. */
static int64_t attempt_ms(const struct request *r, mk_usec now)
{
	int64_t own = r->q.attempt_timeout_ms > 0 ? r->q.attempt_timeout_ms : 0, left;

	if (r->deadline == INT64_MAX)
		return own;
	left = (r->deadline - now) / 1000 + 1;
	return own != 0 && own < left ? own : left;
}

/* All requests of a pool have one policy, but a plugin that stops declares it no more. */
static void adopt_policy(struct pool *p, const struct mk_http_policy *policy)
{
	if (policy->size == 0)
		return;
	curl_multi_setopt(p->multi, CURLMOPT_MAX_HOST_CONNECTIONS, (long)policy->max_connections);
	p->first_streams = policy->first_streams;
	p->first_requests = policy->first_requests;
}

/* It is the turn of r. False: it did not start, and has ended or waits again. */
static bool attempt(struct pool *p, struct request *r)
{
	mk_usec now = mk_now_usec();
	int64_t limit_ms, wait_ms;

	if (expire(p, r, now))
		return false;
	limit_ms = attempt_ms(r, now);
	if ((wait_ms = origin_held_ms(&p->origins, r)) > 0) {
		if (r->q.retries == 0 || !delay(r, wait_ms))
			fail(p, r, -MK_EAGAIN, "the web server has asked us to retry later", wait_ms);
		return false;
	}
	if (r->res.attempts == 0 && (wait_ms = origin_admit(&p->origins, r,
			limit_ms != 0 ? limit_ms : PROBE_MS, p->shares.active)) > 0) {
		fail(p, r, -MK_EAGAIN, "the web server has failed recently, so the circuit breaker is open",
			wait_ms);
		return false;
	}
	adopt_policy(p, &r->policy);
	r->has_connected = &p->is_cold;
	r->openers = &p->openers;
	if (!transfer_start(r, p->multi, limit_ms)) {
		finish(p, r);
		return false;
	}
	if (r->res.attempts++ != 0)
		mk_metric_add(client, M_RETRIES, 1);
	return true;
}

static void attempt_ended(struct pool *p, struct request *r, bool is_transient)
{
	share_release(&p->shares, r);
	origin_hold(&p->origins, r);
	if (is_transient && r->res.attempts <= r->q.retries) {
		int64_t ms = mk_jitter(mk_backoff(r->q.retry_delay_ms, RETRY_DELAY_MAX_MS,
			r->res.attempts - 1));

		if (delay(r, ms > r->res.retry_after_ms ? ms : r->res.retry_after_ms))
			return;
	}
	origin_report(&p->origins, r);
	finish(p, r);
}

/* ---- the thread -------------------------------------------------------------------------- */

/* False: the client stops. */
static bool take_inbox(struct pool *p)
{
	struct mk_list taken, *n;
	bool goes_on;

	mk_list_init(&taken);
	pthread_mutex_lock(&lock);
	mk_list_move(&taken, &p->inbox);
	goes_on = is_running;
	pthread_mutex_unlock(&lock);
	while ((n = mk_list_pop(&taken)) != NULL) {
		struct request *r = MK_CONTAINER(n, struct request, node);

		p->was_idle |= mk_list_empty(&p->requests);
		mk_list_push(&p->requests, n);
		if (share_join(&p->shares, r))
			share_enqueue(&p->shares, r);
		else
			fail(p, r, -MK_ELIMIT, "too many requests are pending", 0);
	}
	return goes_on;
}

static void sweep(struct pool *p, mk_usec now)
{
	MK_LIST_EACH(n, &p->requests) {
		struct request *r = MK_CONTAINER(n, struct request, node);

		transfer_release_next(r, &p->requests, p->multi);
		if (!expire(p, r, now) && r->retry_at != 0 && now >= r->retry_at) {
			r->retry_at = 0;
			share_enqueue(&p->shares, r);
		}
	}
}

/* libcurl sends the requests that wait for a connection on each new one, before it knows the server's limit
 * of streams. It closes a connection that refuses one, so they would ruin one connection after another. */
static bool may_start_more(const struct pool *p)
{
	return p->first_requests == 0 || p->shares.active < p->first_requests ||
		(p->openers == 0 && !p->was_idle);
}

/* True if an attempt has ended, so that another may start. */
static bool run_transfers(struct pool *p)
{
	bool is_transient, has_ended = false;
	struct request *r;
	int running;

	while (may_start_more(p) && (r = share_next(&p->shares)) != NULL)
		if (attempt(p, r))
			share_activate(&p->shares, r);
	curl_multi_perform(p->multi, &running);
	while ((r = transfer_next_ended(p->multi, &is_transient)) != NULL) {
		attempt_ended(p, r, is_transient);
		has_ended = true;
		p->is_cold = p->was_idle = false;
	}
	/* libcurl does not wait for the server's limit, and closes a connection that refuses a stream. */
	if (p->first_streams != 0)
		curl_multi_setopt(p->multi, CURLMOPT_MAX_CONCURRENT_STREAMS,
			(long)(p->is_cold ? p->first_streams : LATER_STREAMS));
	return has_ended;
}

static void *run(void *arg)
{
	struct pool *p = arg;
	mk_usec sweep_at = 0;

	while (take_inbox(p)) {
		struct curl_waitfd wake = { .fd = p->wake_fd, .events = CURL_WAIT_POLLIN };
		mk_usec now = mk_now_usec();
		eventfd_t count;

		if (now >= sweep_at) {
			sweep(p, now);
			sweep_at = now + SWEEP_MS * INT64_C(1000);
		}
		if (run_transfers(p))
			continue;
		if (curl_multi_poll(p->multi, &wake, 1, mk_list_empty(&p->requests) ? IDLE_MS : SWEEP_MS,
				NULL) != CURLM_OK)
			poll(NULL, 0, 100);    /* the next call would fail at once, too */
		eventfd_read(p->wake_fd, &count);
	}
	MK_LIST_EACH(n, &p->requests)
		fail(p, MK_CONTAINER(n, struct request, node), -MK_ECLOSED, "the HTTP client has stopped", 0);
	return NULL;
}

/* ---- pools ------------------------------------------------------------------------------- */

static void pool_free(struct pool *p)
{
	curl_multi_cleanup(p->multi);
	if (p->wake_fd >= 0)
		close(p->wake_fd);
	shares_fini(&p->shares);
	origins_fini(&p->origins);
	mk_free(p->plugin);
	mk_free(p->type);
	mk_free(p->group);
	mk_free(p);
}

/* Signals are for the main thread. */
static bool thread_start(struct pool *p)
{
	sigset_t all, before;
	int e;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	e = pthread_create(&p->thread, NULL, run, p);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (e == 0)
		pthread_setname_np(p->thread, "http-client");
	return e == 0;
}

/* Under the lock. NULL: the system has no thread or descriptor left. */
static struct pool *pool_of(const struct request *r)
{
	const char *plugin = mk_inst_plugin(r->caller), *type = mk_inst_type(r->caller);
	bool allows_private = r->q.flags & MK_HTTP_CLIENT_ALLOW_PRIVATE;
	struct pool *p;

	MK_LIST_EACH(n, &pools) {
		p = MK_CONTAINER(n, struct pool, node);
		if (p->allows_private == allows_private && mk_streq(p->plugin, plugin) &&
		    mk_streq(p->type, type) && mk_streq(p->group, r->q.group))
			return p;
	}
	p = mk_alloc(sizeof *p);
	*p = (struct pool){ .plugin = mk_strdup(plugin), .type = mk_strdup(type), .multi = curl_multi_init(),
		.allows_private = allows_private, .wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) };
	p->group = r->q.group != NULL ? mk_strdup(r->q.group) : NULL;
	mk_list_init(&p->inbox);
	mk_list_init(&p->requests);
	shares_init(&p->shares);
	origins_init(&p->origins);
	if (p->multi != NULL) {
		curl_multi_setopt(p->multi, CURLMOPT_MAXCONNECTS, (long)IDLE_CONNECTIONS);
		curl_multi_setopt(p->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, (long)mk_descriptors_per_pool());
	}
	if (p->multi == NULL || p->wake_fd < 0 || !thread_start(p)) {
		pool_free(p);
		return NULL;
	}
	mk_list_push(&pools, &p->node);
	return p;
}

void pool_submit(struct request *r)
{
	struct pool *p = NULL;

	pthread_mutex_lock(&lock);
	if (is_running) {
		if (r->res.error == 0 && (p = pool_of(r)) == NULL)
			response_fail(r, -MK_EIO, "no thread or file descriptor is left");
		mk_metric_add(client, M_REQUESTS, 1);
		mk_metric_add(client, p != NULL ? M_PENDING : M_REFUSED, 1);
	} else {
		response_fail(r, -MK_ECLOSED, "the HTTP client has stopped");
	}
	if (p != NULL) {
		if (mk_list_empty(&p->inbox))
			eventfd_write(p->wake_fd, 1);
		mk_list_push(&p->inbox, &r->node);
	}
	pthread_mutex_unlock(&lock);
	if (p == NULL)
		r->done(r);
}

void pools_start(struct mk_inst *i)
{
	pthread_mutex_lock(&lock);
	client = i;
	is_running = true;
	pthread_mutex_unlock(&lock);
}

void pools_stop(void)
{
	struct mk_list stopping;

	mk_list_init(&stopping);
	pthread_mutex_lock(&lock);
	is_running = false;
	mk_list_move(&stopping, &pools);
	pthread_mutex_unlock(&lock);
	MK_LIST_EACH(n, &stopping) {
		struct pool *p = MK_CONTAINER(n, struct pool, node);

		eventfd_write(p->wake_fd, 1);
		pthread_join(p->thread, NULL);
		pool_free(p);
	}
}
