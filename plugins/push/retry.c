/*
 * push/retry.c - see retry.h
 */
#include "retry.h"

#include <stdatomic.h>

#include <meerkat/backoff.h>
#include <meerkat/cluster.h>
#include <meerkat/rights.h>

#include "publish.h"

#define FIRST_MS     2000
#define MAX_MS       60000
#define CALL_RETRIES 4                 /* 30 s at most: a later ring would find the caller gone */
#define CALL_WAIT_MS 15000             /* the delays that a service asks for, together */
#define WAIT_MAX_MS  (INT64_C(3600) * 1000)    /* a longer Retry-After counts as this long */
#define MOVED        "retry"           /* the message to the account's new home */
#define MOVED_MS     10000
#define QUEUE_BYTES  (4 << 20)         /* for each worker                       */

struct queue {
	struct mk_map waiting;         /* of struct retry, by user              */
	size_t bytes;
	struct running { struct running *next; struct mk_inst *inst; } *running;       /* on this worker */
};
static uint32_t queue_slot;
static _Atomic unsigned workers;

struct retry *retry_new(const struct device *d, const struct mk_jid *user, const struct mk_elem *notification,
	enum call_step step)
{
	struct retry *r = mk_alloc(sizeof *r);
	struct mk_str xml = mk_elem_write(mk_turn_arena(), notification);

	*r = (struct retry){ .user = mk_jid_ref(user), .service = mk_strdup(d->service),
		.node = mk_strdup(d->node), .client = mk_strdup(d->client), .xml = mk_alloc(xml.n + 1),
		.step = step };
	memcpy(r->xml, xml.p, xml.n);
	return r;
}

void retry_free(struct retry **rp)
{
	struct retry *r = *rp;

	if (r == NULL)
		return;
	*rp = NULL;
	mk_jid_unref(&r->user);
	mk_free(r->service);
	mk_free(r->node);
	mk_free(r->client);
	mk_free(r->xml);
	mk_free(r);
}

/* ---- the queue ----------------------------------------------------------------------------- */

static struct retry *retry_of(const struct mk_map_node *n)
{
	return n != NULL ? MK_CONTAINER(n, struct retry, in_queue) : NULL;
}

static bool is_of_user(const struct mk_map_node *n, const void *bare, size_t bare_n)
{
	return mk_str_eq(mk_jid_bare(retry_of(n)->user), (struct mk_str){ bare, bare_n });
}

static size_t bytes_of(const struct retry *r)
{
	return sizeof *r + mk_jid_bare(r->user).n + strlen(r->service) + strlen(r->node) + strlen(r->client) +
	       strlen(r->xml);
}

/* The user's waiting notification behind `after` (NULL: the first one), or NULL. */
static struct retry *next_of(const struct mk_jid *user, const struct retry *after)
{
	const struct queue *q = mk_worker_slot(queue_slot);
	struct mk_str bare = mk_jid_bare(user);

	if (q->waiting.count == 0)
		return NULL;
	return retry_of(after != NULL ? mk_map_find_next(&q->waiting, &after->in_queue, bare.p, bare.n)
		: mk_map_find(&q->waiting, mk_hash_bytes(bare.p, bare.n), bare.p, bare.n));
}

static void dequeue(struct retry *r)
{
	struct queue *q = mk_worker_slot(queue_slot);

	mk_timer_stop(&r->timer);
	mk_map_remove(&q->waiting, &r->in_queue);
	q->bytes -= bytes_of(r);
	if (q->waiting.count == 0)
		mk_map_fini(&q->waiting);
}

bool retry_cancel(const struct mk_jid *user, const char *service, const char *node, bool is_call)
{
	struct retry *r = next_of(user, NULL);
	bool is_proposal;

	while (r != NULL && !((r->step != CALL_NONE) == is_call && strcmp(r->service, service) == 0 &&
	                      strcmp(r->node, node) == 0))
		r = next_of(user, r);
	if (r == NULL)
		return false;
	is_proposal = r->step == CALL_PROPOSED;
	dequeue(r);
	retry_free(&r);
	return is_proposal;
}

bool retry_is_waiting(const struct mk_jid *user, const char *service, const char *node)
{
	const struct retry *r = next_of(user, NULL);

	while (r != NULL && !(strcmp(r->service, service) == 0 && strcmp(r->node, node) == 0))
		r = next_of(user, r);
	return r != NULL;
}

/* ---- retries ------------------------------------------------------------------------------- */

/* The device may have been disabled meanwhile, so a job reads it again. */
struct attempt { struct retry *retry; struct devices *devices; bool has_run; };

static void read_devices(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct attempt *a = data;

	a->has_run = true;
	devices_load(i, st, a->retry->user, &a->devices);
}

static void has_read(struct mk_inst *i, void *data)
{
	struct attempt *a = data;

	if (a->has_run && a->devices == NULL)
		retry_later(i, &a->retry, 0);
	for (uint32_t k = 0; a->retry != NULL && a->devices != NULL && k < a->devices->n; k++) {
		const struct device *d = &a->devices->v[k];
		const struct retry *r = a->retry;

		/* If another client has enabled it, the device has connected under a new resource. */
		if (strcmp(d->service, r->service) == 0 && strcmp(d->node, r->node) == 0 &&
		    strcmp(d->client, r->client) == 0 && mk_account_is_active(r->user) &&
		    !device_sees_messages(i, r->user, d))
			publish_again(i, d, &a->retry);
	}
	retry_free(&a->retry);
	devices_free(&a->devices);
	mk_free(a);
}

static void attempt(struct mk_inst *i, struct retry *r)
{
	struct attempt *a = mk_alloc(sizeof *a);

	a->retry = r;
	mk_job(i, read_devices, has_read, a);
}

/* If the home has not taken the retry, it is better to notify once too often. */
static void on_handed_over(struct mk_inst *i, const struct mk_cluster_reply *reply, size_t n, void *data)
{
	struct retry *r = data;

	if (n != 0 && reply->err < 0)
		attempt(i, r);
	else
		retry_free(&r);
}

/* Only the account's home knows whether the device is connected, and gets the app server's answer. */
static void hand_over(struct mk_inst *i, struct retry *r)
{
	struct mk_arena *a = mk_turn_arena();
	struct mk_elem *e = mk_elem_new(a, "retry", NS);

	mk_elem_set(e, "service", r->service);
	mk_elem_set(e, "node", r->node);
	mk_elem_set(e, "client", r->client);
	mk_elem_set(e, "step", mk_arena_printf(a, "%d", (int)r->step));
	mk_elem_set(e, "count", mk_arena_printf(a, "%u", r->count));
	mk_elem_text_add(e, mk_strz(r->xml));
	mk_cluster_ask(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = MOVED, .node = MK_CLUSTER_HOME, .about = r->user, .bytes = mk_elem_write(a, e) },
		MOVED_MS, on_handed_over, r);
}

static char *copy(struct mk_str s) { return mk_strndup(s.n != 0 ? s.p : "", s.n); }

static void on_moved(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_elem *e;
	struct retry *r;
	int64_t step, count;
	bool is_valid = m->about != NULL && mk_elem_read(mk_turn_arena(), m->bytes, &e) == 0 &&
		mk_parse_int(mk_strz(mk_elem_attr(e, "step")), CALL_NONE, CALL_ANSWERED, &step) == 0 &&
		mk_parse_int(mk_strz(mk_elem_attr(e, "count")), 0, INT32_MAX, &count) == 0;

	if (q != NULL)
		mk_cluster_answer(&q, is_valid ? 0 : -MK_EINVAL, MK_STR_NONE);
	if (!is_valid)
		return;
	r = mk_alloc(sizeof *r);
	*r = (struct retry){ .user = mk_jid_ref(m->about), .xml = copy(mk_elem_text(e)),
		.service = copy(mk_strz(mk_elem_attr(e, "service"))),
		.node = copy(mk_strz(mk_elem_attr(e, "node"))),
		.client = copy(mk_strz(mk_elem_attr(e, "client"))),
		.step = (enum call_step)step, .count = (uint32_t)count };
	attempt(i, r);
}

/* The instance of that host type, or NULL if it has stopped on this worker. */
static struct mk_inst *running_for(const struct queue *q, const char *type)
{
	const struct running *x = q->running;

	while (x != NULL && !mk_streq(mk_inst_type(x->inst), type))
		x = x->next;
	return x != NULL ? x->inst : NULL;
}

static void on_timer(struct mk_inst *i, void *data)
{
	struct retry *r = data;

	r->timer = NULL;
	dequeue(r);
	if (!r->is_unpacked && mk_cluster_home(r->user) == MK_CLUSTER_HERE)
		attempt(i, r);
	else
		hand_over(i, r);
}

/* Takes r. */
static void enqueue(struct mk_inst *i, struct queue *q, struct retry *r, int64_t delay_ms)
{
	struct mk_str bare = mk_jid_bare(r->user);

	if (q->waiting.count == 0)
		mk_map_init(&q->waiting, is_of_user);
	mk_map_insert(&q->waiting, &r->in_queue, mk_hash_bytes(bare.p, bare.n));
	q->bytes += bytes_of(r);
	r->inst = i;
	r->timer = mk_timer_start(i, delay_ms, on_timer, r);
}

bool retry_later(struct mk_inst *i, struct retry **rp, int64_t min_ms)
{
	const struct push_conf *c = mk_inst_conf(i);
	struct queue *q = mk_worker_slot(queue_slot);
	struct retry *r = *rp;
	int64_t delay_ms = mk_jitter(mk_backoff(FIRST_MS, MAX_MS, r->count));
	bool is_spent = r->count >= c->retries || (r->step != CALL_NONE &&
		(r->count >= CALL_RETRIES || min_ms > CALL_WAIT_MS / (r->count + 1)));
	/* A job may come back after retry_worker_stop. */
	const char *why = is_spent ? "no-retries-left" : running_for(q, mk_inst_type(i)) != i ? "stopping"
		: q->bytes + bytes_of(r) > QUEUE_BYTES ? "queue-full" : NULL;

	if (why != NULL) {
		mk_metric_add(i, ABANDONED, 1);
		mk_log(i, MK_INFO, "a notification was given up after a temporary error",
			"user=%s service=%s reason=%s", mk_jid_full(r->user), r->service, why);
		retry_free(rp);
		return false;
	}
	*rp = NULL;
	retry_cancel(r->user, r->service, r->node, r->step != CALL_NONE);
	r->count++;
	enqueue(i, q, r, delay_ms + (min_ms < WAIT_MAX_MS ? min_ms : WAIT_MAX_MS));
	return true;
}

/* A device that connects gets its messages. */
static void on_connected(struct mk_inst *, const struct mk_ev_session *ev)
{
	const struct mk_jid *client = mk_session_jid(ev->session);
	struct retry *r = next_of(client, NULL);

	while (r != NULL) {
		if (!mk_str_eqz(mk_jid_resource(client), r->client)) {
			r = next_of(client, r);
			continue;
		}
		dequeue(r);
		retry_free(&r);
		r = next_of(client, NULL);
	}
}

/* ---- the plugin ---------------------------------------------------------------------------- */

/* The core ends the timers, here and in retry_worker_stop. */
static void queue_fini(void *data)
{
	struct queue *q = data;

	MK_MAP_EACH(n, &q->waiting)
		retry_free(&(struct retry *){ retry_of(n) });
	mk_map_fini(&q->waiting);
	while (q->running != NULL) {
		struct running *next = q->running->next;

		mk_free(q->running);
		q->running = next;
	}
}

static int queue_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	struct queue *q = (struct queue *)data;

	mk_pack_int(p, mk_worker_here());
	MK_MAP_EACH(n, &q->waiting) {
		const struct retry *r = retry_of(n);
		const char *const texts[] = { r->service, r->node, r->client, r->xml };

		mk_pack_jid(p, r->user);
		for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
			mk_pack_str(p, mk_strz(texts[k]));
		mk_pack_int(p, r->step);
		mk_pack_int(p, r->count);
		mk_pack_int(p, mk_timer_left(r->timer));
	}
	mk_pack_jid(p, NULL);
	return 0;
}

static int queue_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct mk_jid *user;

	/* All workers see it if their number has changed, and only one may take it. */
	if (mk_unpack_int(u, 0, UINT32_MAX) % atomic_load(&workers) != mk_worker_here())
		return 0;
	while ((user = mk_unpack_jid(u)) != NULL) {
		struct mk_inst *i = running_for(data, mk_domain_type(user));
		struct retry *r = mk_alloc(sizeof *r);
		char **const texts[] = { &r->service, &r->node, &r->client, &r->xml };
		int64_t left_ms;

		*r = (struct retry){ .user = user, .is_unpacked = true };
		for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
			*texts[k] = copy(mk_unpack_str(u));
		r->step = (enum call_step)mk_unpack_int(u, CALL_NONE, CALL_ANSWERED);
		r->count = (uint32_t)mk_unpack_int(u, 0, INT32_MAX);
		left_ms = mk_unpack_int(u, 0, INT32_MAX);
		if (i != NULL && mk_unpack_ok(u))
			enqueue(i, data, r, left_ms);
		else
			retry_free(&r);
	}
	return 0;
}

int retry_load(struct mk_module *m)
{
	static const struct mk_slot of_worker = { .size = sizeof of_worker, .scope = MK_SLOT_WORKER,
		.bytes = sizeof(struct queue), .fini = queue_fini, .name = "retries", .version = 1,
		.pack = queue_pack, .unpack = queue_unpack };

	return mk_slot_register(m, &of_worker, &queue_slot);
}

int retry_start(struct mk_inst *i)
{
	int r = mk_on_session_open(i, MK_PRIO_LAST, on_connected);

	if (r == 0)
		r = mk_cluster_handle(i, MOVED, 1, on_moved);
	return r < 0 ? r : mk_on_session_resumed(i, MK_PRIO_LAST, on_connected);
}

int retry_worker_start(struct mk_inst *i)
{
	struct queue *q = mk_worker_slot(queue_slot);
	struct running *x = mk_alloc(sizeof *x);
	unsigned known = atomic_load(&workers), here = mk_worker_here() + 1;

	while (here > known && !atomic_compare_exchange_weak(&workers, &known, here))
		;
	*x = (struct running){ q->running, i };
	q->running = x;
	return 0;
}

static bool drop_if_of(struct mk_map_node *n, void *inst)
{
	struct queue *q = mk_worker_slot(queue_slot);
	struct retry *r = retry_of(n);

	if (r->inst != inst)
		return true;
	mk_map_remove(&q->waiting, n);
	q->bytes -= bytes_of(r);
	retry_free(&r);
	return true;
}

void retry_worker_stop(struct mk_inst *i)
{
	struct queue *q = mk_worker_slot(queue_slot);
	struct running **at = &q->running, *x;

	while (*at != NULL && (*at)->inst != i)
		at = &(*at)->next;
	if ((x = *at) != NULL)
		*at = x->next;
	mk_free(x);
	mk_map_each(&q->waiting, drop_if_of, i);
	if (q->waiting.count == 0)
		mk_map_fini(&q->waiting);
}
