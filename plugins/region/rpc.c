/*
 * rpc.c - requests from a job in one region to a job on any node of another
 *
 * Worker 0 keeps one connection to each reachable region, and sends the calls of all jobs over it. A call
 * lives on its job's stack, so the worker touches it only under the lock.
 *
 * A request that a handler makes is one level deeper than the one it serves, and each level has threads of
 * its own. So handlers never wait for a thread that waits for them.
 */
#include "rpc.h"

#include <meerkat/async.h>
#include <meerkat/list.h>
#include <meerkat/pool.h>
#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#include "codec.h"
#include "conn.h"
#include "members.h"

#define SERVICE "rpc"
#define HANDLERS_MAX 64
#define NAME_MAX_BYTES 64
#define LEVELS 3
/* Of the requests that this node has received and not answered; more get -MK_EAGAIN. */
#define PENDING_MAX (128u << 20)
#define PENDING_OVERHEAD (16u << 10)   /* counted for each, which limits their number */
/* How often a waiting job looks whether the server wants to stop or upgrade. */
#define LOOK_USEC 200000

static struct handler { const char *name; rpc_fn *fn; } handlers[HANDLERS_MAX];
static unsigned handler_count;
static struct mk_job_pool *pools[LEVELS];
static _Thread_local uint8_t level;    /* of the requests that this thread makes */

void rpc_serve(const char *name, rpc_fn *fn)
{
	if (handler_count < HANDLERS_MAX && strlen(name) <= NAME_MAX_BYTES)
		handlers[handler_count++] = (struct handler){ name, fn };
	else
		mk_log(region_inst, MK_ERROR, "a handler for regions can't be added", "name=%s", name);
}

static rpc_fn *find_handler(struct mk_str name)
{
	for (unsigned k = 0; k < handler_count; k++)
		if (mk_str_eqz(name, handlers[k].name))
			return handlers[k].fn;
	return NULL;
}

/* ---- serving -------------------------------------------------------------------------- */

/* An accepted connection, as long as it or one of its requests lasts. */
struct caller { struct conn *conn; unsigned refs; };

struct request {
	struct caller *caller;
	region_id from;
	uint64_t id;
	uint8_t level;
	mk_usec until;                 /* the caller waits */
	rpc_fn *fn;
	int result;
	struct mk_buf bytes;           /* the request, and then the reply */
	size_t charge;
};

static _Atomic size_t pending;

static void caller_unref(struct caller *c)
{
	if (--c->refs == 0)
		mk_free(c);
}

static void send_reply(struct conn *c, uint64_t id, int result, struct mk_str bytes)
{
	struct mk_buf head = { 0 };

	put_u64(&head, id);
	put_u8(&head, result < 0 ? (uint8_t)-result : 0);
	conn_send(c, writer_str(&head), bytes);
	mk_buf_free(&head);
}

static void serve(struct mk_inst *, struct mk_store *st, void *data)
{
	struct request *q = data;
	struct mk_str reply = MK_STR("");
	struct mk_buf copy = { 0 };

	if (mk_now_usec() > q->until)
		return;
	level = q->level + 1;
	q->result = q->fn(st, q->from, writer_str(&q->bytes), &reply);
	if (reply.n <= RPC_BYTES_MAX)
		put_bytes(&copy, reply);
	else
		q->result = -MK_ELIMIT;
	mk_buf_free(&q->bytes);
	q->bytes = copy;
	q->fn = NULL;
}

static void served(struct mk_inst *, void *data)
{
	struct request *q = data;

	if (q->caller->conn != NULL && q->fn == NULL)
		send_reply(q->caller->conn, q->id, q->result, writer_str(&q->bytes));
	else if (q->caller->conn != NULL)
		send_reply(q->caller->conn, q->id, -MK_EAGAIN, MK_STR_NONE);
	atomic_fetch_sub(&pending, q->charge);
	caller_unref(q->caller);
	mk_buf_free(&q->bytes);
	mk_free(q);
}

static void on_request(struct conn *c, struct mk_str bytes)
{
	struct reader r = reader_of(bytes);
	struct request head = { .caller = conn_data(c), .from = conn_peer(c) }, *q;

	head.id = get_u64(&r);
	head.level = get_u8(&r);
	head.until = mk_now_usec() + (mk_usec)get_u32(&r) * 1000;
	head.fn = find_handler(get_text(&r, NAME_MAX_BYTES));
	head.charge = r.n + PENDING_OVERHEAD;
	if (r.is_bad) {
		head.caller->conn = NULL;
		caller_unref(head.caller);
		conn_close(c, "a request is malformed");
	} else if (head.fn == NULL || head.level >= LEVELS) {
		send_reply(c, head.id, head.fn == NULL ? -MK_EVERSION : -MK_ELIMIT, MK_STR_NONE);
	} else if (atomic_load(&pending) + head.charge > PENDING_MAX) {
		send_reply(c, head.id, -MK_EAGAIN, MK_STR_NONE);
	} else {
		q = mk_alloc(sizeof *q);
		*q = head;
		put_bytes(&q->bytes, get_bytes(&r, r.n));
		q->caller->refs++;
		atomic_fetch_add(&pending, q->charge);
		mk_job_in(region_inst, pools[q->level], serve, served, q);
	}
}

static void on_caller(struct conn *c)
{
	struct caller *caller = mk_alloc(sizeof *caller);

	*caller = (struct caller){ c, 1 };
	conn_set_data(c, caller);
}

static void on_caller_gone(struct conn *c, const char *)
{
	struct caller *caller = conn_data(c);

	caller->conn = NULL;
	caller_unref(caller);
}

static const struct conn_ops incoming = { .opened = on_caller, .frame = on_request,
	.closed = on_caller_gone };

/* ---- calling: worker 0 ---------------------------------------------------------------- */

struct call {
	struct mk_list node;           /* in calls until it has a result */
	region_id to;
	uint64_t id;
	struct mk_str head, body;
	bool is_sent;
	int result;
	struct mk_buf reply;
	pthread_cond_t finished;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_list calls = { &calls, &calls };      /* under the lock */
static struct mk_wait *bell;           /* likewise; NULL: worker 0 is about to look at the calls */
static bool is_running;                /* likewise */
static _Atomic uint64_t last_id;
static struct conn *conns[REGION_MAX + 1];

static void finish(struct call *c, int result)
{
	c->result = result;
	mk_list_remove(&c->node);
	pthread_cond_signal(&c->finished);
}

/* Those that were sent to that region get no answer any more. */
static void forget_conn(region_id r)
{
	conns[r] = NULL;
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &calls) {
		struct call *c = MK_CONTAINER(n, struct call, node);
		if (c->to == r && c->is_sent)
			finish(c, -MK_ETIMEOUT);
	}
	pthread_mutex_unlock(&lock);
}

static void on_reply(struct conn *conn, struct mk_str bytes)
{
	struct reader r = reader_of(bytes);
	uint64_t id = get_u64(&r);
	int result = -get_u8(&r);

	if (r.is_bad) {
		forget_conn(conn_peer(conn));
		conn_close(conn, "a reply is malformed");
		return;
	}
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &calls) {
		struct call *c = MK_CONTAINER(n, struct call, node);
		if (c->id == id && c->to == conn_peer(conn)) {
			put_bytes(&c->reply, get_bytes(&r, r.n));
			finish(c, result);
		}
	}
	pthread_mutex_unlock(&lock);
}

static void on_opened(struct conn *) { }

static void on_closed(struct conn *c, const char *)
{
	forget_conn(conn_peer(c));
}

static const struct conn_ops outgoing = { .opened = on_opened, .frame = on_reply, .closed = on_closed };

/* NULL if the region can't be reached. */
static struct conn *conn_to(region_id r)
{
	if (!region_is_reachable(r))
		return NULL;
	if (conns[r] == NULL)
		conns[r] = conn_open(r, SERVICE, &outgoing, NULL);
	return conns[r];
}

static void on_reachable(region_id r, bool is_reachable)
{
	if (mk_worker_here() != 0)
		return;
	if (is_reachable) {
		conn_to(r);
	} else if (conns[r] != NULL) {
		conn_abort(conns[r]);
		forget_conn(r);
	}
}

static void keep_answer(void *) { }

/* answer is NULL if the plugin stops. */
static void on_bell(struct mk_inst *i, void *answer, void *data)
{
	pthread_mutex_lock(&lock);
	is_running = answer != NULL;
	if (is_running)
		bell = mk_wait_begin(i, on_bell, data, keep_answer);
	else if (bell != NULL)
		mk_wait_end(&bell, NULL);
	MK_LIST_EACH(n, &calls) {
		struct call *c = MK_CONTAINER(n, struct call, node);
		struct conn *conn;
		if (c->is_sent)
			continue;
		c->is_sent = true;
		if (is_running && (conn = conn_to(c->to)) != NULL)
			conn_send(conn, c->head, c->body);
		else
			finish(c, -MK_EAGAIN);
	}
	pthread_mutex_unlock(&lock);
}

/* ---- calling: the job ----------------------------------------------------------------- */

/* Under the lock. */
static void await(struct call *c, mk_usec until)
{
	while (mk_list_linked(&c->node)) {
		mk_usec now = mk_now_usec(), deadline = mk_inst_deadline(region_inst);
		mk_usec left = (deadline != 0 && deadline < until ? deadline : until) - now;
		struct timespec at;

		if (left <= 0) {
			finish(c, c->is_sent ? -MK_ETIMEOUT : -MK_EAGAIN);
			return;
		}
		clock_gettime(CLOCK_MONOTONIC, &at);
		at.tv_nsec += (long)(left < LOOK_USEC ? left : LOOK_USEC) * 1000;
		at.tv_sec += at.tv_nsec / 1000000000;
		at.tv_nsec %= 1000000000;
		pthread_cond_timedwait(&c->finished, &lock, &at);
	}
}

static void run(struct call *c, mk_usec until)
{
	pthread_condattr_t attributes;

	pthread_condattr_init(&attributes);
	pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
	pthread_cond_init(&c->finished, &attributes);
	pthread_condattr_destroy(&attributes);
	pthread_mutex_lock(&lock);
	if (is_running) {
		mk_list_push(&calls, &c->node);
		if (bell != NULL)
			mk_wait_end(&bell, &calls);
		await(c, until);
	}
	pthread_mutex_unlock(&lock);
	pthread_cond_destroy(&c->finished);
}

int rpc_call(struct mk_store *st, region_id to, const char *name, struct mk_str request,
	struct mk_str *reply_out, int64_t limit_ms)
{
	uint32_t limit = limit_ms < 0 ? 0 : limit_ms < UINT32_MAX ? (uint32_t)limit_ms : UINT32_MAX;
	struct call c = { .to = to, .body = request, .result = -MK_EAGAIN };
	struct mk_buf head = { 0 };
	struct mk_str unused;

	if (reply_out == NULL)
		reply_out = &unused;
	*reply_out = MK_STR("");
	if (!region_is_reachable(to))
		return -MK_EAGAIN;
	if (request.n > RPC_BYTES_MAX)
		return -MK_ELIMIT;
	if (to == region_self()) {
		rpc_fn *fn = find_handler(mk_strz(name));
		return fn != NULL ? fn(st, to, request, reply_out) : -MK_EVERSION;
	}
	c.id = atomic_fetch_add(&last_id, 1);
	put_u64(&head, c.id);
	put_u8(&head, level);
	put_u32(&head, limit);
	put_str(&head, mk_strz(name));
	c.head = writer_str(&head);
	run(&c, mk_now_usec() + (mk_usec)limit * 1000);
	mk_buf_free(&head);
	*reply_out = writer_finish(&c.reply, mk_store_arena(st));
	return c.result;
}

/* ---- start and stop ------------------------------------------------------------------- */

void rpc_start(void)
{
	static const char *const names[LEVELS] = { "region-rpc", "region-rpc-2", "region-rpc-3" };
	static const unsigned threads[LEVELS] = { 16, 4, 2 };

	handler_count = 0;
	for (unsigned k = 0; k < LEVELS; k++)
		pools[k] = mk_job_pool_new(names[k], threads[k]);
	conn_serve(SERVICE, &incoming);
	region_watch(on_reachable);
}

void rpc_worker_start(void)
{
	if (mk_worker_here() == 0)
		on_bell(region_inst, &calls, NULL);
}

void rpc_stop(void)
{
	for (unsigned k = 0; k < LEVELS; k++)
		mk_job_pool_free(&pools[k]);
}
