/*
 * route/hold.c - stanzas wait for an account that moves to another region, or for a room that is placed
 *
 * They wait where they are first routed, before their destination is known. So each sender's stanzas take one
 * way before the move, and one afterwards. What a session gives back is not held.
 *
 * A job sends most of an account's stanzas on, a part at a time. Each worker then sends the rest of its own
 * and stops holding in the same step, so that none of its later stanzas overtakes them.
 */
#include "route/hold.h"

#include <meerkat/placement.h>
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

struct hold {
	struct hold *next;
	struct mk_jid *address;
	struct mk_list parcels;        /* dest.worker: the worker that it belongs to, or NULL */
	mk_usec since;
	unsigned released;             /* workers below this index hold no longer */
	bool is_ending;                /* of a room: a job is releasing it      */
};

_Atomic uint64_t mk_held_bits;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
	struct hold *first;
	struct hold *account;          /* one of them, or NULL; the others are for rooms */
	uint32_t n;                    /* parcels of all holds                  */
	size_t bytes;
} held;

/* Under the lock, as are the next three. */
static struct hold *hold_of(const struct mk_jid *j)
{
	struct hold *h = held.first;

	while (h != NULL && !mk_jid_bare_eq(h->address, j))
		h = h->next;
	return h;
}

static void publish_bits(void)
{
	uint64_t bits = 0;

	for (const struct hold *h = held.first; h != NULL; h = h->next)
		bits |= UINT64_C(1) << h->address->bare_hash % 64;
	atomic_store(&mk_held_bits, bits);
}

static struct hold *hold_new(const struct mk_jid *j)
{
	struct hold *h = mk_alloc(sizeof *h);

	*h = (struct hold){ .next = held.first, .address = mk_jid_to_bare(j), .since = mk_now_usec() };
	mk_list_init(&h->parcels);
	held.first = h;
	publish_bits();
	return h;
}

/* h has no parcels left. */
static void hold_free(struct hold *h)
{
	struct hold **link = &held.first;

	while (*link != h)
		link = &(*link)->next;
	*link = h->next;
	if (held.account == h)
		held.account = NULL;
	publish_bits();
	mk_jid_unref(&h->address);
	mk_free(h);
}

bool mk_account_is_moving(const struct mk_jid *j)
{
	bool is;

	if (!mk_may_be_held(j))
		return false;
	pthread_mutex_lock(&lock);
	is = held.account != NULL && mk_jid_bare_eq(held.account->address, j);
	pthread_mutex_unlock(&lock);
	return is;
}

struct mk_jid *mk_move_held(void)
{
	struct mk_jid *account;

	pthread_mutex_lock(&lock);
	account = held.account != NULL ? mk_jid_ref(held.account->address) : NULL;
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
static void add(struct hold *h, struct mk_parcel *p)
{
	struct mk_stanza *s = p->stanza;

	mk_stage_routed(s, p->to);
	if (mk_self != NULL && s->to != NULL && mk_jid_bare_eq(s->to, p->to))
		mk_stanza_keep(s);
	if (s->awaited != MK_AWAITED_NOT)
		p->ticket = mk_stanza_ref(mk_stanza_ticket(s));
	mk_list_push(&h->parcels, &p->task.node);
	held.n++;
	held.bytes += bytes_of(p);
}

bool mk_hold_takes(const struct mk_parcel_kind *kind, struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_parcel *p = mk_parcel_new(kind);
	struct hold *h;
	bool is_held, is_full;

	p->stanza = s;
	p->to = mk_jid_ref(to);
	p->dest.worker = mk_self;
	p->data = (void *)(uintptr_t)mk_stanza_bytes(s);
	pthread_mutex_lock(&lock);
	h = hold_of(to);
	is_held = h != NULL && worker_of(p) >= h->released;
	is_full = (held.n >= STANZAS_MAX || held.bytes >= BYTES_MAX) && kind->refuse != NULL;
	if (is_held && !is_full)
		add(h, p);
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
static uint32_t take(struct hold *h, struct mk_list *out, uint32_t most,
	bool (*is_wanted)(const struct mk_parcel *p, int64_t arg), int64_t arg)
{
	uint32_t n = 0;

	mk_list_init(out);
	MK_LIST_EACH(node, &h->parcels) {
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
	if (held.account == NULL)
		held.account = hold_new(user);
	is_same = mk_jid_bare_eq(held.account->address, user);
	take(held.account, &expired, UINT32_MAX, is_request_before, mk_wall_ms() - REQUEST_MS);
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

static void on_reached(struct mk_parcel *p, struct mk_entity *)
{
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

static uint32_t release_part(struct hold *h)
{
	struct mk_list part;
	struct mk_jid *entity;
	uint32_t n;

	pthread_mutex_lock(&lock);
	n = take(h, &part, PART, NULL, 0);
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

struct release { struct hold *hold; uint32_t count; };

static void release_on_worker(struct mk_worker *w, void *release)
{
	struct release *r = release;
	struct mk_list own;
	struct mk_jid *entity;

	pthread_mutex_lock(&lock);
	r->hold->released = w->index + 1;
	r->count += take(r->hold, &own, UINT32_MAX, is_of_worker, w->index);
	pthread_mutex_unlock(&lock);
	entity = send_all(&own);
	mk_jid_unref(&entity);
}

/* Frees h, and returns the number of stanzas that it still had. */
static uint32_t release_rest(struct hold *h)
{
	struct release r = { h, 0 };

	mk_workers_call(release_on_worker, &r);
	pthread_mutex_lock(&lock);
	hold_free(h);
	pthread_mutex_unlock(&lock);
	return r.count;
}

uint32_t mk_move_release(void)
{
	uint32_t count = 0, n = PART;
	struct hold *h;

	pthread_mutex_lock(&lock);
	h = held.account;
	pthread_mutex_unlock(&lock);
	if (h == NULL)
		return 0;
	/* The bound is for senders that are faster than this. */
	for (; n == PART && count < 2 * STANZAS_MAX; count += n)
		n = release_part(h);
	return count + release_rest(h);
}

void mk_hold_fini(void)
{
	struct mk_list rest;

	pthread_mutex_lock(&lock);
	while (held.first != NULL) {
		take(held.first, &rest, UINT32_MAX, NULL, 0);
		hold_free(held.first);
		pthread_mutex_unlock(&lock);
		for (struct mk_parcel *p; (p = pop(&rest)) != NULL; )
			mk_parcel_free(p);
		pthread_mutex_lock(&lock);
	}
	pthread_mutex_unlock(&lock);
}

/* ---- rooms ----------------------------------------------------------------------------- */

void mk_placement_hold(const struct mk_jid *room)
{
	pthread_mutex_lock(&lock);
	if (hold_of(room) == NULL)
		hold_new(room);
	pthread_mutex_unlock(&lock);
}

/* Releases one room that has been held since `before`. room NULL: any. False if there is none. */
static bool release_room(const struct mk_jid *room, mk_usec before)
{
	struct hold *h;

	pthread_mutex_lock(&lock);
	for (h = held.first; h != NULL; h = h->next)
		if (h != held.account && !h->is_ending && h->since <= before &&
		    (room == NULL || mk_jid_bare_eq(h->address, room))) {
			h->is_ending = true;
			break;
		}
	pthread_mutex_unlock(&lock);
	if (h == NULL)
		return false;
	release_rest(h);
	return true;
}

void mk_placement_release(const struct mk_jid *room) { release_room(room, INT64_MAX); }

void mk_placement_expire(int64_t age_ms)
{
	while (release_room(NULL, mk_now_usec() - age_ms * 1000))
		;
}

static bool is_held_room(const struct mk_jid *j)
{
	const struct hold *h;
	bool is;

	if (!mk_may_be_held(j))
		return false;
	pthread_mutex_lock(&lock);
	h = hold_of(j);
	is = h != NULL && h != held.account;
	pthread_mutex_unlock(&lock);
	return is;
}

void mk_placement_send(struct mk_stanza **s)
{
	if (is_held_room((*s)->to)) {
		mk_stanza_seal(*s);
		mk_route_arrived(s, (*s)->to, MK_ERRAND_DELIVER, 0);
	} else {
		mk_send(s);
	}
}
