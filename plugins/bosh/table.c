/*
 * bosh/table.c - sessions by their sid, and requests on their way to them
 *
 * Requests come in on any worker. They wait in the session's queue, under a lock, until its worker
 * takes them, or until it has arrived on the new one. After login their connections follow it there.
 */
#include "session.h"

#include <meerkat/cluster.h>
#include <meerkat/descriptors.h>
#include <pthread.h>

/* For the way to the session's node and back, beyond the longest time that a request waits there. */
#define FORWARD_MARGIN_MS 10000

/* A sid selects one of them. Its lock also guards the first fields of its sessions. */
#define SHARDS 64
static struct shard { pthread_mutex_t lock; struct mk_map sessions; } shards[SHARDS];

void sessions_init(void)
{
	for (int k = 0; k < SHARDS; k++)
		pthread_mutex_init(&shards[k].lock, NULL);
}

/* The map uses the low bits of the same hash. */
static struct shard *shard_of(const char *sid) { return &shards[(mk_hash_str(mk_strz(sid)) >> 32) % SHARDS]; }

static pthread_mutex_t *lock_of(const struct session *s) { return &shard_of(s->sid)->lock; }

void session_add(struct session *s)
{
	struct shard *shard = shard_of(s->sid);

	pthread_mutex_lock(&shard->lock);
	mk_map_add(&shard->sessions, &s->by_sid, mk_strz(s->sid));
	pthread_mutex_unlock(&shard->lock);
}

struct request *session_remove(struct session *s)
{
	struct request *came;

	pthread_mutex_lock(lock_of(s));
	mk_map_remove(&shard_of(s->sid)->sessions, &s->by_sid.node);
	s->is_over = true;
	came = s->came;
	s->came = NULL;
	pthread_mutex_unlock(lock_of(s));
	return came;
}

void session_drop(struct session *s)
{
	bool is_last;

	pthread_mutex_lock(lock_of(s));
	s->is_left = true;
	is_last = s->errands == 0;
	pthread_mutex_unlock(lock_of(s));
	if (is_last)
		session_free(s);
}

void sessions_end_here(struct mk_inst *)
{
	for (int k = 0; k < SHARDS; k++) {
		struct session **own;
		size_t count = 0;

		pthread_mutex_lock(&shards[k].lock);
		own = mk_alloc((shards[k].sessions.count + 1) * sizeof(struct session *));
		MK_MAP_EACH(n, &shards[k].sessions) {
			struct session *s = MK_CONTAINER(n, struct session, by_sid.node);

			if (s->worker == mk_worker_here() && !s->moves && s->stream == NULL)
				own[count++] = s;
		}
		pthread_mutex_unlock(&shards[k].lock);
		while (count > 0)
			session_stop(own[--count]);
		mk_free(own);
	}
}

void sessions_free(void)
{
	for (int k = 0; k < SHARDS; k++) {
		MK_MAP_EACH(n, &shards[k].sessions) {
			struct session *s = MK_CONTAINER(n, struct session, by_sid.node);

			mk_metric_add(s->inst, M_OPEN, -1);
			session_free(s);
		}
		mk_map_fini(&shards[k].sessions);
	}
}

/* ---- from one worker to another ----------------------------------------------------- */

/* Dequeues the next request. If there is none, *lost_out is the rid of one whose client hung up, or 0. */
static struct request *next_came(struct session *s, int64_t *lost_out)
{
	struct request *r;

	pthread_mutex_lock(lock_of(s));
	r = s->came;
	if (r != NULL)
		s->came = r->next;
	if (s->came == NULL)
		s->came_end = &s->came;
	*lost_out = r == NULL ? s->lost : 0;
	if (r == NULL)
		s->lost = 0;
	pthread_mutex_unlock(lock_of(s));
	return r;
}

static void serve(struct session *s)
{
	struct request *r;
	int64_t lost = 0;

	s->busy++;
	/* Requests after a login are left for the new worker. */
	while (!s->moves && (r = next_came(s, &lost)) != NULL)
		session_receive(s, r);
	if (lost != 0)
		session_give_up(s, lost);
	session_leave(s);
}

static void wake(struct mk_inst *, void *data)
{
	struct session *s = data;
	bool is_here, is_last;

	pthread_mutex_lock(lock_of(s));
	s->errands--;
	is_last = s->is_left && s->errands == 0;
	/* The session may have moved to another worker meanwhile. */
	is_here = !s->is_over && !s->moves && s->worker == mk_worker_here();
	if (is_here)
		s->is_woken = false;
	pthread_mutex_unlock(lock_of(s));
	if (is_last)
		session_free(s);
	else if (is_here)
		serve(s);
}

/* With the session's lock held: returns true if the caller must wake its worker. */
static bool must_wake(struct session *s)
{
	if (s->moves || s->is_woken || (s->came == NULL && s->lost == 0))
		return false;
	s->is_woken = true;
	s->errands++;
	return true;
}

void session_set_known(struct session *s)
{
	pthread_mutex_lock(lock_of(s));
	s->account = mk_jid_ref(mk_stream_jid(s->stream));
	pthread_mutex_unlock(lock_of(s));
}

void session_goes(struct session *s)
{
	pthread_mutex_lock(lock_of(s));
	s->moves = true;
	pthread_mutex_unlock(lock_of(s));
}

void session_stays(struct session *s)
{
	bool wakes;

	pthread_mutex_lock(lock_of(s));
	/* A wake-up call to the old worker no longer finds the session. */
	s->moves = s->is_woken = false;
	s->worker = mk_worker_here();
	wakes = must_wake(s);
	pthread_mutex_unlock(lock_of(s));
	if (wakes)
		mk_worker_ask(s->inst, s->worker, wake, s);
}

/* Under the lock of its shard. */
static struct session *find(const char *sid)
{
	return MK_MAP_GET(&shard_of(sid)->sessions, mk_strz(sid), struct session, by_sid);
}

static void send_errand(struct session *s, unsigned worker)
{
	if (worker == mk_worker_here())
		wake(s->inst, s);
	else
		mk_worker_ask(s->inst, worker, wake, s);
}

/* The session of r is not on this node. */
static void forward(struct mk_inst *i, struct request *r)
{
	const struct settings *c = mk_inst_conf(i);
	int node = sid_node(r->body.sid);
	int err = node >= 0 ? r->http->forward(r->req, node, c->max_wait + FORWARD_MARGIN_MS) : -MK_ENOENT;

	if (err < 0)
		session_refuse(i, r, err == -MK_ELIMIT ? "policy-violation" : "item-not-found", false);
}

void session_continue(struct mk_inst *i, struct request *r)
{
	pthread_mutex_t *lock = &shard_of(r->body.sid)->lock;
	const struct mk_http *h = r->http;
	struct mk_http_req *req = r->req;
	struct mk_link *l = h->link(req);      /* NULL: another node has forwarded r */
	bool wakes = false, is_known = false, is_at_home = false;
	unsigned worker = 0;
	struct session *s;

	pthread_mutex_lock(lock);
	s = find(r->body.sid);
	/* An encrypted session refuses plaintext requests, but is not ended by them (XEP-0124 19.1). */
	if (s != NULL && s->is_encrypted && !(l != NULL ? mk_link_is_encrypted(l) : h->is_encrypted(req)))
		s = NULL;
	if (s != NULL) {
		r->next = NULL;
		*s->came_end = r;
		s->came_end = &r->next;
		wakes = must_wake(s);
		worker = s->worker;
		is_known = s->account != NULL;
		if (is_known && l != NULL)
			mk_link_set_consumer(l, s->account);
		is_at_home = is_known && !s->moves;
	}
	pthread_mutex_unlock(lock);
	if (s == NULL) {
		forward(i, r);
		return;
	}
	if (is_known && l != NULL)
		mk_link_authenticated(l);
	else if (is_known)
		h->authenticated(req);
	if (is_at_home)
		h->next_on(req, worker);
	if (wakes)
		send_errand(s, worker);
}

void session_hang_up(const char *sid, int64_t rid)
{
	pthread_mutex_t *lock = &shard_of(sid)->lock;
	struct session *s;
	unsigned worker = 0;
	bool wakes = false;

	pthread_mutex_lock(lock);
	s = find(sid);
	if (s != NULL) {
		if (rid > s->lost)
			s->lost = rid;
		wakes = must_wake(s);
		worker = s->worker;
	}
	pthread_mutex_unlock(lock);
	if (wakes)
		send_errand(s, worker);
}
