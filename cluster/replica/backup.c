/*
 * replica/backup.c - the replicas that this node keeps for others, and the failover to them
 *
 * Each worker has a store, and only that worker adds or removes replicas. The lock is for mk_replicas_each.
 *
 * A failover has three steps. Each worker first reads what is left on the lost peer's channels. When all have
 * done so, every change has reached its store, and each worker calls take_over for its replicas. The last
 * worker to finish calls failed_over.
 */
#include "cluster/replica/internal.h"

#include <pthread.h>

#include "base/map.h"
#include "base/metric.h"
#include "cluster/channel/channel.h"
#include "cluster/replica/tail.h"
#include "route/nodes.h"
#include "base/ban.h"

struct replica {
	struct mk_map_node node;
	struct mk_list by_peer;        /* in store.of_peer, a sweep or a failover */
	struct mk_replica_set *set;
	struct mk_jid *about;          /* or NULL                               */
	int peer;
	uint64_t generation, serial;   /* serial: of the puts to this store     */
	void *state;                   /* if the set has apply                  */
	struct mk_buf bytes;           /* otherwise                             */
	struct mk_tail tail;           /* belongs into bytes, at tail_at        */
	uint32_t tail_at;
	size_t key_n;
	char key[];
};

/* Discards a peer's void replicas, some in each loop iteration. Until then, they count as absent. */
struct sweep {
	struct mk_task task;
	struct mk_list left;           /* taken from store.of_peer              */
	int peer;
	uint64_t from, below;          /* the void generations; below 0: no sweep runs */
};

static struct store {
	pthread_mutex_t lock;
	struct mk_map all;
	struct mk_list of_peer[MK_NODES_MAX];
	struct mk_list failovers;
	struct sweep sweep;
	uint64_t serial;
	bool has_ended;
} *stores;

static struct {
	_Atomic uint64_t generation;   /* the highest that was seen             */
	/* While failovers run, replicas up to this generation are theirs, even if the peer is back. */
	_Atomic uint32_t failovers;
	_Atomic uint64_t lost_generation;
} peers[MK_NODES_MAX];

static struct store *own_store(void) { return &stores[mk_self->index]; }

/* ---- the store ------------------------------------------------------------------------- */

static bool is_swept(const struct sweep *s, const struct replica *r)
{
	return r->generation < s->below && r->generation >= s->from && r->peer == s->peer;
}

/* The key of the map is a struct mk_replica_change. A peer below 0 matches all peers and generations. */
static bool matches(const struct mk_map_node *n, const void *change, size_t)
{
	const struct replica *r = MK_CONTAINER(n, struct replica, node);
	const struct mk_replica_change *c = change;

	return r->set == c->set && (c->peer < 0 || (r->peer == c->peer && r->generation == c->generation)) &&
	       !is_swept(&own_store()->sweep, r) &&
	       r->key_n == c->key.n && (r->key_n == 0 || memcmp(r->key, c->key.p, r->key_n) == 0) &&
	       (r->about == NULL ? c->about == NULL : c->about != NULL && mk_jid_bare_eq(r->about, c->about));
}

static uint64_t hash_of(const struct mk_replica_change *c)
{
	return (c->key.n != 0 ? mk_hash_bytes(c->key.p, c->key.n) : 0) ^ c->set->id ^
	       (c->about != NULL ? c->about->bare_hash >> 8 : 0);
}

static struct replica *find(const struct mk_replica_change *c)
{
	struct mk_map_node *n = mk_map_find(&own_store()->all, hash_of(c), c, 0);

	return n != NULL ? MK_CONTAINER(n, struct replica, node) : NULL;
}

static void count(const struct replica *r, int change)
{
	mk_metric_bump(mk_replica_metrics.stored, change);
	mk_metric_bump(r->set->gauge, change);
}

static struct replica *add(const struct mk_replica_change *c)
{
	struct store *s = own_store();
	struct replica *r = mk_alloc(sizeof *r + c->key.n);

	*r = (struct replica){ .set = c->set, .about = c->about != NULL ? mk_jid_to_bare(c->about) : NULL,
		.peer = c->peer, .generation = c->generation, .serial = ++s->serial, .key_n = c->key.n };
	if (c->key.n != 0)
		memcpy(r->key, c->key.p, c->key.n);
	pthread_mutex_lock(&s->lock);
	mk_map_insert(&s->all, &r->node, hash_of(c));
	pthread_mutex_unlock(&s->lock);
	mk_list_push(&s->of_peer[c->peer], &r->by_peer);
	count(r, 1);
	return r;
}

static void unlink_replica(struct replica *r)
{
	struct store *s = own_store();

	pthread_mutex_lock(&s->lock);
	mk_map_remove(&s->all, &r->node);
	pthread_mutex_unlock(&s->lock);
	mk_list_remove(&r->by_peer);
	count(r, -1);
}

static void free_replica(struct replica *r)
{
	if (r->bytes.n != 0)           /* those of sessions hold resumption secrets */
		explicit_bzero(r->bytes.p, r->bytes.n);
	mk_buf_free(&r->bytes);
	mk_shared_unref(&r->tail.record);
	mk_jid_unref(&r->about);
	mk_free(r);
}

static void discard(struct replica *r)
{
	unlink_replica(r);
	if (r->state != NULL)
		r->set->ops->discard(r->set->inst, r->state);
	free_replica(r);
}

/* Of a replica with a tail. The caller frees them. */
static struct mk_buf whole_bytes(const struct replica *r)
{
	struct mk_buf b = { 0 };

	mk_buf_need(&b, r->bytes.n + r->tail.n);
	mk_buf_add(&b, r->bytes.p, r->tail_at);
	mk_tail_write(&b, r->tail);
	mk_buf_add(&b, r->bytes.p + r->tail_at, r->bytes.n - r->tail_at);
	return b;
}

/* If r has a tail, it must be unlinked. */
static struct mk_replica_item item_of(struct replica *r)
{
	if (r->tail.n != 0) {
		const struct mk_buf whole = whole_bytes(r);

		mk_buf_free(&r->bytes);
		mk_shared_unref(&r->tail.record);
		r->bytes = whole;
		r->tail.n = 0;
	}
	return (struct mk_replica_item){ .about = r->about, .key = { r->key, r->key_n }, .node = r->peer,
		.bytes = { r->bytes.p, r->bytes.n }, .state = r->state };
}

/* ---- changes --------------------------------------------------------------------------- */

static bool is_void(int peer, uint64_t generation)
{
	return generation < atomic_load(&peers[peer].generation) &&
	       (atomic_load(&peers[peer].failovers) == 0 ||
	        generation > atomic_load(&peers[peer].lost_generation));
}

/* True: the sweep is over. */
static bool sweep_some(struct store *s)
{
	for (int k = 0; k < MK_REPLICAS_PER_TURN && !mk_list_empty(&s->sweep.left); k++) {
		struct replica *r = MK_CONTAINER(s->sweep.left.prev, struct replica, by_peer);

		mk_list_remove(&r->by_peer);
		if (is_swept(&s->sweep, r))
			discard(r);
		else
			mk_list_unshift(&s->of_peer[r->peer], &r->by_peer);
	}
	if (!mk_list_empty(&s->sweep.left))
		return false;
	pthread_mutex_lock(&s->lock);
	s->sweep.below = 0;
	pthread_mutex_unlock(&s->lock);
	return true;
}

static void sweep_on(struct mk_task *t)
{
	if (!sweep_some(own_store()))
		mk_worker_at_turn_end(t);
}

static void finish_sweep(void)
{
	while (!sweep_some(own_store()))
		;
}

static void discard_void(int peer)
{
	struct store *s = own_store();

	finish_sweep();
	pthread_mutex_lock(&s->lock);
	s->sweep.peer = peer;
	s->sweep.below = atomic_load(&peers[peer].generation);
	s->sweep.from = atomic_load(&peers[peer].failovers) != 0 ? peers[peer].lost_generation + 1 : 0;
	pthread_mutex_unlock(&s->lock);
	mk_list_move(&s->sweep.left, &s->of_peer[peer]);
	sweep_on(&s->sweep.task);
}

void mk_backup_see_generation(int peer, uint64_t generation)
{
	uint64_t seen = atomic_load(&peers[peer].generation);

	while (seen < generation) {
		if (atomic_compare_exchange_weak(&peers[peer].generation, &seen, generation)) {
			mk_replica_post(discard_void, peer);
			return;
		}
	}
}

static void add_bytes(struct replica *r, struct mk_str bytes)
{
	struct store *s = own_store();

	if (r->set->ops->apply != NULL) {
		struct mk_replica_item item = item_of(r);

		item.bytes = bytes;
		r->state = r->set->ops->apply(r->set->inst, &item);
	} else if (bytes.n != 0) {
		pthread_mutex_lock(&s->lock);
		mk_buf_add(&r->bytes, bytes.p, bytes.n);
		pthread_mutex_unlock(&s->lock);
	}
}

/* Records of a journal have no address, and end with their stage. */
static void put_bytes(struct replica *r, struct mk_str bytes)
{
	struct store *s = own_store();
	const bool is_record = r->about == NULL && r->set->ops->apply == NULL && bytes.n != 0;
	const struct mk_tail tail = mk_tail_of((struct mk_str){ bytes.p, is_record ? bytes.n - 1 : 0 });

	if (tail.n == 0) {
		add_bytes(r, bytes);
		return;
	}
	pthread_mutex_lock(&s->lock);
	r->tail = tail;
	r->tail_at = (uint32_t)(bytes.n - 1 - tail.n);
	mk_buf_need(&r->bytes, r->tail_at + 1);
	mk_buf_add(&r->bytes, bytes.p, r->tail_at);
	mk_buf_add(&r->bytes, bytes.p + bytes.n - 1, 1);
	pthread_mutex_unlock(&s->lock);
}

void mk_backup_apply(const struct mk_replica_change *c)
{
	struct replica *r;

	/* Plugins rely on an address. */
	if (!mk_replica_set_is_running(c->set) || (c->set->inst != NULL && c->about == NULL)) {
		mk_metric_bump(mk_replica_metrics.refused, 1);
		return;
	}
	if (own_store()->has_ended || is_void(c->peer, c->generation))
		return;
	r = find(c);
	if (r != NULL && c->op != MK_REPLICA_APPEND)
		discard(r);
	if (c->op == MK_REPLICA_PUT)
		put_bytes(add(c), c->bytes);
	else if (c->op == MK_REPLICA_APPEND && r != NULL)
		add_bytes(r, c->bytes);
	else if (c->op == MK_REPLICA_APPEND && c->set->ops->late != NULL)
		c->set->ops->late(c->set->inst, &(struct mk_replica_item){ .about = c->about, .key = c->key,
			.node = c->peer, .bytes = c->bytes });
}

/* ---- reading --------------------------------------------------------------------------- */

bool mk_replicas_exists(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key)
{
	return find(&(struct mk_replica_change){ .peer = MK_NODE_NONE, .set = set, .about = about,
		.key = key }) != NULL;
}

struct taken { struct mk_task task; struct replica *replica; };

static void free_taken(struct mk_task *t)
{
	struct taken *x = MK_CONTAINER(t, struct taken, task);

	free_replica(x->replica);
	mk_free(x);
}

bool mk_replicas_take(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key,
	struct mk_replica_item *out)
{
	const struct mk_replica_change any = { .peer = MK_NODE_NONE, .set = set, .about = about, .key = key };
	struct replica *newest = NULL, *r;
	struct taken *x;

	while ((r = find(&any)) != NULL) {
		struct replica *older = r;

		unlink_replica(r);
		if (newest == NULL || r->serial > newest->serial) {
			older = newest;
			newest = r;
		}
		if (older != NULL && older->state != NULL)
			set->ops->discard(set->inst, older->state);
		if (older != NULL)
			free_replica(older);
	}
	if (newest == NULL)
		return false;
	*out = item_of(newest);
	x = mk_alloc(sizeof *x);
	*x = (struct taken){ { .run = free_taken }, newest };
	mk_worker_at_turn_end(&x->task);
	return true;
}

static void visit(struct replica *r, void (*fn)(void *arg, const struct mk_jid *about, struct mk_buf *bytes),
	void *arg)
{
	if (r->tail.n == 0) {
		fn(arg, r->about, &r->bytes);
		return;
	}
	struct mk_buf whole = whole_bytes(r);
	const size_t n = whole.n;

	fn(arg, r->about, &whole);
	mk_buf_add(&r->bytes, whole.p + n, whole.n - n);
	mk_buf_free(&whole);
}

void mk_replicas_each(struct mk_replica_set *set, int peer,
	void (*fn)(void *arg, const struct mk_jid *about, struct mk_buf *bytes), void *arg)
{
	for (unsigned k = 0; k < mk_worker_count; k++) {
		pthread_mutex_lock(&stores[k].lock);
		MK_MAP_EACH(n, &stores[k].all) {
			struct replica *r = MK_CONTAINER(n, struct replica, node);

			if (r->set == set && (peer < 0 || r->peer == peer) && !is_swept(&stores[k].sweep, r))
				visit(r, fn, arg);
		}
		pthread_mutex_unlock(&stores[k].lock);
	}
}

/* ---- failover -------------------------------------------------------------------------- */

struct failover;
/* One worker's share. */
struct share {
	struct mk_list node;           /* in store.failovers                    */
	struct failover *failover;
	struct mk_msg begin, take;
	struct mk_wtimer grace;
	struct mk_task task;
	struct mk_list replicas;
	bool has_read;
};
struct failover {
	int peer;
	uint64_t generation;
	_Atomic unsigned reading, working;     /* workers                       */
	struct share shares[];
};

static void finish_share(struct share *s)
{
	struct failover *f = s->failover;

	mk_list_remove(&s->node);
	if (atomic_fetch_sub(&f->working, 1) != 1)
		return;
	/* A node that has lost its disk may come back with lower generations. */
	atomic_compare_exchange_strong(&peers[f->peer].generation, &(uint64_t){ f->generation }, 0);
	atomic_fetch_sub(&peers[f->peer].failovers, 1);
	for (struct mk_replica_set *set = mk_replica_sets(); set != NULL; set = set->next)
		if (set->failed_over != NULL && !own_store()->has_ended)
			set->failed_over(f->peer);
	mk_free(f);
}

static void take_over_some(struct mk_task *t)
{
	struct share *s = MK_CONTAINER(t, struct share, task);
	struct mk_list *n;

	for (int k = 0; k < MK_REPLICAS_PER_TURN && (n = mk_list_first(&s->replicas)) != NULL; k++) {
		struct replica *r = MK_CONTAINER(n, struct replica, by_peer);
		struct mk_replica_item item;

		if (!mk_replica_set_is_running(r->set)) {
			discard(r);
			continue;
		}
		unlink_replica(r);
		item = item_of(r);
		r->set->ops->take_over(r->set->inst, &item);
		free_replica(r);
	}
	if (mk_list_empty(&s->replicas))
		finish_share(s);
	else
		mk_worker_at_turn_end(t);
}

static void begin_take_over(struct mk_msg *m)
{
	struct share *s = MK_CONTAINER(m, struct share, take);

	finish_sweep();
	MK_LIST_EACH(n, &own_store()->of_peer[s->failover->peer]) {
		if (MK_CONTAINER(n, struct replica, by_peer)->generation > s->failover->generation)
			continue;
		mk_list_remove(n);
		mk_list_push(&s->replicas, n);
	}
	s->task.run = take_over_some;
	take_over_some(&s->task);
}

static void finish_reading(struct mk_wtimer *t)
{
	struct share *s = MK_CONTAINER(t, struct share, grace);
	struct failover *f = s->failover;
	unsigned workers = mk_worker_count;

	s->has_read = true;
	if (atomic_fetch_sub(&f->reading, 1) != 1)
		return;
	for (unsigned k = 0; k < workers; k++)
		mk_worker_post(mk_worker(k), &f->shares[k].take);
}

/* The channels have started their grace period just before, so it ends first. */
static void begin_reading(struct mk_msg *m)
{
	struct share *s = MK_CONTAINER(m, struct share, begin);

	mk_list_push(&own_store()->failovers, &s->node);
	if (own_store()->has_ended)
		finish_reading(&s->grace);
	else
		mk_wtimer_start(&s->grace, MK_CHANNEL_GRACE_MS, finish_reading);
}

void mk_backup_fail_over(int peer)
{
	unsigned workers = mk_worker_count;
	struct failover *f = mk_alloc(sizeof *f + workers * sizeof f->shares[0]);

	f->peer = peer;
	f->generation = atomic_load(&peers[peer].generation);
	atomic_init(&f->reading, workers);
	atomic_init(&f->working, workers);
	atomic_store(&peers[peer].lost_generation, f->generation);
	atomic_fetch_add(&peers[peer].failovers, 1);
	for (unsigned k = 0; k < workers; k++) {
		struct share *s = &f->shares[k];

		s->failover = f;
		s->begin.fn = begin_reading;
		s->take.fn = begin_take_over;
		mk_list_init(&s->replicas);
		mk_worker_post(mk_worker(k), &s->begin);
	}
}

bool mk_replicas_are_failing_over(void)
{
	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		if (atomic_load(&peers[peer].failovers) != 0)
			return true;
	return false;
}

/* ---- life cycle -------------------------------------------------------------------------- */

void mk_backup_discard_set(const struct mk_replica_set *set)
{
	struct mk_list doomed, *first;

	mk_list_init(&doomed);
	MK_MAP_EACH(n, &own_store()->all) {
		struct replica *r = MK_CONTAINER(n, struct replica, node);

		if (set != NULL && r->set != set)
			continue;
		mk_list_remove(&r->by_peer);
		mk_list_push(&doomed, &r->by_peer);
	}
	while ((first = mk_list_pop(&doomed)) != NULL)
		discard(MK_CONTAINER(first, struct replica, by_peer));
}

void mk_backup_init(void)
{
	stores = mk_alloc(mk_worker_count * sizeof *stores);
	for (unsigned k = 0; k < mk_worker_count; k++) {
		pthread_mutex_init(&stores[k].lock, NULL);
		mk_map_init(&stores[k].all, matches);
		mk_list_init(&stores[k].failovers);
		mk_list_init(&stores[k].sweep.left);
		stores[k].sweep.task.run = sweep_on;
		for (int peer = 0; peer < MK_NODES_MAX; peer++)
			mk_list_init(&stores[k].of_peer[peer]);
	}
}

/* Failovers that are under way find no replicas, and so come to their end. */
void mk_backup_worker_end(void)
{
	struct store *store = own_store();

	store->has_ended = true;
	mk_backup_discard_set(NULL);
	mk_tails_worker_end();
	MK_LIST_EACH(n, &store->failovers) {
		struct share *s = MK_CONTAINER(n, struct share, node);

		if (s->has_read)
			continue;
		mk_wtimer_stop(&s->grace);
		finish_reading(&s->grace);
	}
}
