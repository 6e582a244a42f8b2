/*
 * route/hold.c - stanzas wait for an account that moves to another region
 *
 * They wait where they are first routed, before their destination is known. So each sender's stanzas take one
 * way before the move, and one afterwards. What a session gives back is not held.
 *
 * A job sends most of them on, a part at a time. Each worker then sends the rest of its own and stops holding
 * in the same step, so that none of its later stanzas overtakes them.
 */
#include "route/hold.h"

#include <pthread.h>

#include "base/cluster_ops.h"
#include "base/thread.h"
#include "route/route.h"
#include "route/stage.h"
#include "base/ban.h"

#define STANZAS_MAX 100000
#define BYTES_MAX (128u << 20)
#define REQUEST_MS 10000
#define PART 500                       /* far fewer than may wait for an entity */
#define AWAIT_USEC 30000000

_Atomic uint64_t mk_held_hash;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
	struct mk_jid *account;
	struct mk_list parcels;        /* dest.worker: the worker that it belongs to, or NULL */
	uint32_t n;
	size_t bytes;
	unsigned released;             /* workers below this index hold no longer */
} held;

bool mk_account_is_moving(const struct mk_jid *j)
{
	bool is;

	if (!mk_may_be_held(j))
		return false;
	pthread_mutex_lock(&lock);
	is = held.account != NULL && mk_jid_bare_eq(held.account, j);
	pthread_mutex_unlock(&lock);
	return is;
}

struct mk_jid *mk_move_held(void)
{
	struct mk_jid *account;

	pthread_mutex_lock(&lock);
	account = held.account != NULL ? mk_jid_ref(held.account) : NULL;
	pthread_mutex_unlock(&lock);
	return account;
}

/* As it was at first: a stanza grows when it is rendered. */
static size_t bytes_of(const struct mk_parcel *p) { return (uintptr_t)p->data; }

static unsigned worker_of(const struct mk_parcel *p)
{
	return (p->dest.worker != NULL ? p->dest.worker
		: mk_home_of(p->stanza->from != NULL ? p->stanza->from : p->to))->index;
}

/* Under the lock. */
static void add(struct mk_parcel *p)
{
	struct mk_stanza *s = p->stanza;

	mk_stage_routed(s, p->to);
	if (mk_self != NULL && s->to != NULL && mk_jid_bare_eq(s->to, p->to))
		mk_stanza_keep(s);
	if (s->awaited != MK_AWAITED_NOT)
		p->ticket = mk_stanza_ref(mk_stanza_ticket(s));
	mk_list_push(&held.parcels, &p->task.node);
	held.n++;
	held.bytes += bytes_of(p);
}

bool mk_hold_takes(const struct mk_parcel_kind *kind, struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_parcel *p = mk_parcel_new(kind);
	bool is_held, is_full;

	p->stanza = s;
	p->to = mk_jid_ref(to);
	p->dest.worker = mk_self;
	p->data = (void *)(uintptr_t)mk_stanza_bytes(s);
	pthread_mutex_lock(&lock);
	is_held = held.account != NULL && mk_jid_bare_eq(held.account, to) && worker_of(p) >= held.released;
	is_full = (held.n >= STANZAS_MAX || held.bytes >= BYTES_MAX) && kind->refuse != NULL;
	if (is_held && !is_full)
		add(p);
	pthread_mutex_unlock(&lock);
	if (!is_held) {
		p->stanza = NULL;
		mk_parcel_free(p);
	} else if (is_full) {
		kind->refuse(p);
	}
	return is_held;
}

/* Under the lock: moves up to `most` parcels to out, in their order. is_wanted may be NULL. */
static uint32_t take(struct mk_list *out, uint32_t most,
	bool (*is_wanted)(const struct mk_parcel *p, int64_t arg), int64_t arg)
{
	uint32_t n = 0;

	mk_list_init(out);
	MK_LIST_EACH(node, &held.parcels) {
		struct mk_parcel *p = MK_CONTAINER(node, struct mk_parcel, task.node);

		if (n == most)
			break;
		if (is_wanted != NULL && !is_wanted(p, arg))
			continue;
		mk_list_remove(node);
		mk_list_push(out, node);
		held.bytes -= bytes_of(p);
		n++;
	}
	held.n -= n;
	return n;
}

static struct mk_parcel *pop(struct mk_list *list)
{
	struct mk_list *node = mk_list_pop(list);

	return node != NULL ? MK_CONTAINER(node, struct mk_parcel, task.node) : NULL;
}

static bool is_request_before(const struct mk_parcel *p, int64_t time_ms)
{
	return p->stanza->match == MK_M_IQ && mk_stanza_time(p->stanza) < time_ms;
}

int mk_move_hold(const struct mk_jid *user)
{
	struct mk_list expired;
	bool is_same;

	pthread_mutex_lock(&lock);
	if (held.account == NULL) {
		held.account = mk_jid_to_bare(user);
		held.released = 0;
		mk_list_init(&held.parcels);
		atomic_store(&mk_held_hash, user->bare_hash | 1);
	}
	is_same = mk_jid_bare_eq(held.account, user);
	take(&expired, UINT32_MAX, is_request_before, mk_wall_ms() - REQUEST_MS);
	pthread_mutex_unlock(&lock);
	for (struct mk_parcel *p; (p = pop(&expired)) != NULL; mk_parcel_free(p))
		mk_bounce_from(p->stanza, p->to, MK_ERR_RECIPIENT_UNAVAILABLE, NULL);
	return is_same ? 0 : -MK_ECONFLICT;
}

/* ---- waiting for an entity ------------------------------------------------------------- */

static pthread_cond_t reached = PTHREAD_COND_INITIALIZER;
/* The waiter and the parcel have one reference each, as the waiter may give up. Under the lock. */
struct marker { unsigned refs; };

static void marker_unref(struct marker *m)
{
	if (--m->refs == 0)
		mk_free(m);
}

static void on_reached(struct mk_parcel *p, struct mk_entity *e)
{
	(void)e;
	pthread_mutex_lock(&lock);
	marker_unref(p->data);
	pthread_cond_broadcast(&reached);
	pthread_mutex_unlock(&lock);
	mk_parcel_free(p);
}

void mk_entity_await(const struct mk_jid *entity)
{
	static const struct mk_parcel_kind markers = { .run = on_reached };
	struct mk_parcel *p = mk_parcel_new(&markers);
	struct marker *m = mk_alloc(sizeof *m);
	mk_usec until = mk_now_usec() + AWAIT_USEC;

	m->refs = 2;
	p->data = m;
	p->to = mk_jid_to_bare(entity);
	p->dest.worker = mk_home_of(entity);
	mk_parcel_send(p);
	pthread_mutex_lock(&lock);
	while (m->refs == 2 && mk_cond_wait(&reached, &lock, until))
		;
	marker_unref(m);
	pthread_mutex_unlock(&lock);
}

/* ---- the end of a hold ----------------------------------------------------------------- */

/* Returns the entity of the last one, as mk_route_held. */
static struct mk_jid *send_all(struct mk_list *parcels)
{
	struct mk_jid *entity = NULL;

	for (struct mk_parcel *p; (p = pop(parcels)) != NULL; ) {
		mk_jid_unref(&entity);
		entity = mk_route_held(p);
	}
	return entity;
}

static uint32_t release_part(void)
{
	struct mk_list part;
	struct mk_jid *entity;
	uint32_t n;

	pthread_mutex_lock(&lock);
	n = take(&part, PART, NULL, 0);
	pthread_mutex_unlock(&lock);
	entity = send_all(&part);
	if (entity != NULL)
		mk_entity_await(entity);
	/* Its request follows the stanzas to the entity's home node. */
	if (entity != NULL && mk_cluster != NULL)
		mk_cluster->flush_nodes(entity);
	mk_jid_unref(&entity);
	return n;
}

static bool is_of_worker(const struct mk_parcel *p, int64_t index) { return worker_of(p) <= index; }

static void release_on_worker(struct mk_worker *w, void *count)
{
	struct mk_list own;
	struct mk_jid *entity;

	pthread_mutex_lock(&lock);
	held.released = w->index + 1;
	*(uint32_t *)count += take(&own, UINT32_MAX, is_of_worker, w->index);
	pthread_mutex_unlock(&lock);
	entity = send_all(&own);
	mk_jid_unref(&entity);
}

static void end_hold(struct mk_list *rest_out)
{
	mk_list_init(rest_out);
	pthread_mutex_lock(&lock);
	if (held.account != NULL)
		take(rest_out, UINT32_MAX, NULL, 0);
	mk_jid_unref(&held.account);
	atomic_store(&mk_held_hash, 0);
	pthread_mutex_unlock(&lock);
}

uint32_t mk_move_release(void)
{
	uint32_t count = 0, n = PART;
	struct mk_list none;

	if (atomic_load(&mk_held_hash) == 0)
		return 0;
	/* The bound is for senders that are faster than this. */
	for (; n == PART && count < 2 * STANZAS_MAX; count += n)
		n = release_part();
	mk_workers_call(release_on_worker, &count);
	end_hold(&none);
	return count;
}

void mk_hold_fini(void)
{
	struct mk_list rest;

	end_hold(&rest);
	for (struct mk_parcel *p; (p = pop(&rest)) != NULL; )
		mk_parcel_free(p);
}
