/*
 * peers.c - this node's heartbeat connection to each other region
 *
 * The connections that this node opens are on worker 0. Accepted ones stay where they arrive, and only
 * answer.
 */
#include "peers.h"

#include <meerkat/pool.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "conn.h"
#include "places.h"
#include "registry.h"

#define SERVICE "heartbeat"
#define TICK_MS 1000
/* A new attempt begins with each tick, because older ones may hang although the network works again. */
#define ATTEMPTS 8
#define LOOKUP_THREADS 4
#define LOOKUP_TICKS_UP 60
#define LOOKUP_TICKS_DOWN 5
/* A region stays reachable for this long while a connection that it has closed is opened again. */
#define GRACE_TICKS 3
#define WATCHERS_MAX 16

enum { PING = 1, PONG, MEMBERS };

struct peer {
	struct conn *conn;             /* open, or NULL */
	struct conn *attempts[ATTEMPTS];
	unsigned next_attempt;
	unsigned grace;                /* ticks */
	int64_t version;               /* of the addresses that were looked up last */
	unsigned lookup_age;           /* ticks */
	bool is_looking_up, has_places;
	uint64_t told;                 /* registry_serial of the list that it got last */
};

static struct peer peers[REGION_MAX + 1];      /* worker 0's */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct peer_state states[REGION_MAX + 1];       /* under the lock */
static _Atomic uint64_t reachable;
static _Atomic unsigned worker_count;
static _Atomic bool is_merging;
static _Thread_local bool is_running;
static void (*watchers[WATCHERS_MAX])(region_id r, bool is_reachable);
static unsigned watcher_count;
static struct mk_job_pool *pool;

static region_id number_of(const struct peer *p) { return (region_id)(p - peers); }

/* ---- reachability --------------------------------------------------------------------- */

bool region_is_reachable(region_id r)
{
	return r != REGION_NONE && r <= REGION_MAX &&
		(r == region_self() || atomic_load(&reachable) >> r & 1);
}

void region_watch(void (*fn)(region_id r, bool is_reachable))
{
	if (watcher_count < WATCHERS_MAX)
		watchers[watcher_count++] = fn;
	else
		mk_log(region_inst, MK_ERROR, "too many parts watch the regions", NULL);
}

void peers_state(region_id r, struct peer_state *out)
{
	pthread_mutex_lock(&lock);
	*out = states[r];
	pthread_mutex_unlock(&lock);
}

struct change { region_id region; bool is_reachable; };

static void tell_watchers(struct mk_inst *, void *data)
{
	struct change *c = data;

	for (unsigned k = 0; is_running && k < watcher_count; k++)
		watchers[k](c->region, c->is_reachable);
	mk_free(c);
}

/* error NULL: it is reachable. */
static void set_state(region_id r, const char *error)
{
	struct peer_state *s = &states[r];
	bool is_reachable = error == NULL, has_changed, is_first;
	char name[REGION_NAME];

	pthread_mutex_lock(&lock);
	has_changed = s->is_reachable != is_reachable;
	is_first = !is_reachable && s->error[0] == '\0';
	if (has_changed)
		*s = (struct peer_state){ .is_reachable = is_reachable, .since = mk_now_usec() };
	snprintf(s->error, sizeof s->error, "%s", error != NULL ? error : "");
	pthread_mutex_unlock(&lock);
	region_name(r, name);
	if (is_first && !region_is_removed(r))
		mk_log(region_inst, MK_WARN, "a region can't be reached", "region=%s reason=%s", name, error);
	if (!has_changed)
		return;
	if (is_reachable)
		mk_log(region_inst, MK_NOTICE, "a region is linked", "region=%s", name);
	atomic_fetch_xor(&reachable, UINT64_C(1) << r);
	for (unsigned w = 0; w < atomic_load(&worker_count); w++) {
		struct change *c = mk_alloc(sizeof *c);
		*c = (struct change){ r, is_reachable };
		mk_worker_ask(region_inst, w, tell_watchers, c);
	}
}

/* ---- frames --------------------------------------------------------------------------- */

static void send_time(struct conn *c, uint8_t type, uint64_t usec)
{
	struct mk_buf w = { 0 };

	put_u8(&w, type);
	put_u64(&w, usec);
	conn_send(c, writer_str(&w), MK_STR_NONE);
	mk_buf_free(&w);
}

static void send_members(struct conn *c)
{
	struct mk_buf w = { 0 };

	put_u8(&w, MEMBERS);
	registry_put_members(&w);
	conn_send(c, writer_str(&w), MK_STR_NONE);
	mk_buf_free(&w);
}

static void store_members(struct mk_inst *, struct mk_store *st, void *heard)
{
	registry_merge(st, heard);
}

static void stored_members(struct mk_inst *, void *data)
{
	struct membership *heard = data;

	membership_free(&heard);
	atomic_store(&is_merging, false);
}

/* One list is stored at a time. What is missed or fails comes again, as each side repeats its list until the
 * other one has answered with an equal one. */
static bool on_members(struct reader *r)
{
	struct membership *heard = membership_new();
	bool is_valid = membership_get_members(r, heard);

	if (is_valid && registry_lacks(heard) && !atomic_exchange(&is_merging, true))
		mk_job_in(region_inst, pool, store_members, stored_members, heard);
	else
		membership_free(&heard);
	return is_valid;
}

static bool is_own_list(struct mk_str list)
{
	struct mk_buf own = { 0 };
	bool is_equal;

	registry_put_members(&own);
	is_equal = mk_str_eq(list, writer_str(&own));
	mk_buf_free(&own);
	return is_equal;
}

static void on_request(struct conn *c, struct mk_str bytes)
{
	struct reader r = reader_of(bytes);
	uint8_t type = get_u8(&r);
	uint64_t usec = type == PING ? get_u64(&r) : 0;

	if (type == PING && !r.is_bad)
		send_time(c, PONG, usec);
	else if (type == MEMBERS && on_members(&r))
		send_members(c);
	else
		conn_close(c, "a heartbeat is malformed");
}

static void on_closed(struct conn *c, const char *why);

static void on_answer(struct conn *c, struct mk_str bytes)
{
	struct peer *p = conn_data(c);
	struct reader r = reader_of(bytes);
	uint8_t type = get_u8(&r);
	uint64_t now = (uint64_t)mk_now_usec(), usec = type == PONG ? get_u64(&r) : 0;
	uint64_t serial = registry_serial();
	struct mk_str list = { r.p, r.n };

	if (type == PONG && !r.is_bad && usec <= now) {
		pthread_mutex_lock(&lock);
		states[number_of(p)].round_trip = (mk_usec)(now - usec);
		pthread_mutex_unlock(&lock);
	} else if (type == MEMBERS && on_members(&r)) {
		if (is_own_list(list))
			p->told = serial;
	} else {
		on_closed(c, "its heartbeat is malformed");
		conn_close(c, "a heartbeat is malformed");
	}
}

static void greet(struct peer *p)
{
	send_time(p->conn, PING, (uint64_t)mk_now_usec());
	if (p->told != registry_serial())
		send_members(p->conn);
}

/* ---- connecting ----------------------------------------------------------------------- */

static void on_opened(struct conn *c)
{
	struct peer *p = conn_data(c);

	for (unsigned k = 0; k < ATTEMPTS; k++) {
		if (p->attempts[k] != NULL && p->attempts[k] != c)
			conn_close(p->attempts[k], NULL);
		p->attempts[k] = NULL;
	}
	p->conn = c;
	p->grace = 0;
	p->told = 0;
	greet(p);
	set_state(number_of(p), NULL);
}

static const struct conn_ops outgoing = { .opened = on_opened, .frame = on_answer, .closed = on_closed };

/* False if the server or the plugin stops. */
static bool attempt(struct peer *p)
{
	struct conn **slot = &p->attempts[p->next_attempt++ % ATTEMPTS];

	if (*slot != NULL)
		conn_close(*slot, NULL);
	/* A node that hangs still accepts connections, so each attempt begins with another one. */
	places_rotate(number_of(p));
	*slot = conn_open(number_of(p), SERVICE, &outgoing, p);
	return *slot != NULL;
}

static void on_closed(struct conn *c, const char *why)
{
	struct peer *p = conn_data(c);

	for (unsigned k = 0; k < ATTEMPTS; k++)
		if (p->attempts[k] == c)
			p->attempts[k] = NULL;
	if (p->conn == c) {
		p->conn = NULL;
		if (!attempt(p))
			return;
		p->grace = GRACE_TICKS;
		if (why != conn_silent)
			return;
	}
	p->grace = 0;
	set_state(number_of(p), why);
}

static void look_up(struct mk_inst *, struct mk_store *, void *data)
{
	struct member m;

	registry_member(number_of(data), &m);
	places_look_up(number_of(data), m.addresses);
}

static void looked_up(struct mk_inst *, void *data)
{
	struct peer *p = data;
	bool is_new = !p->has_places;

	p->is_looking_up = false;
	p->has_places = true;
	if (is_new && is_running && p->conn == NULL)
		attempt(p);
}

static void refresh_places(struct peer *p)
{
	struct member m;

	registry_member(number_of(p), &m);
	if (p->is_looking_up || (m.version == p->version &&
	                         p->lookup_age < (p->conn != NULL ? LOOKUP_TICKS_UP : LOOKUP_TICKS_DOWN)))
		return;
	if (p->version == 0) {
		pthread_mutex_lock(&lock);
		states[number_of(p)].since = mk_now_usec();
		pthread_mutex_unlock(&lock);
	}
	p->has_places &= m.version == p->version;
	p->version = m.version;
	p->lookup_age = 0;
	p->is_looking_up = true;
	mk_job_in(region_inst, pool, look_up, looked_up, p);
}

static bool is_peer(region_id r) { return r != region_self() && region_members() >> r & 1; }

void peers_update(void)
{
	for (region_id r = 1; is_running && r <= REGION_MAX; r++) {
		struct peer *p = &peers[r];
		if (region_is_removed(r))
			p->has_places = false;
		if (!is_peer(r))
			continue;
		refresh_places(p);
		if (p->conn != NULL)
			greet(p);
	}
}

static void tick(struct mk_inst *i, void *data)
{
	for (region_id r = 1; r <= REGION_MAX; r++) {
		struct peer *p = &peers[r];
		p->lookup_age++;
		if (p->grace > 0 && --p->grace == 0)
			set_state(r, conn_silent);
		if (p->conn == NULL && p->has_places)
			attempt(p);
	}
	peers_update();
	mk_timer_start(i, TICK_MS, tick, data);
}

/* A region that connects can probably be reached, too. */
static void connect_back(struct mk_inst *, void *data)
{
	struct peer *p = data;

	if (is_running && p->conn == NULL && p->has_places)
		attempt(p);
}

static void on_accepted(struct conn *c)
{
	mk_worker_ask(region_inst, 0, connect_back, &peers[conn_peer(c)]);
}

static void on_left(struct conn *, const char *) { }

static const struct conn_ops incoming = { .opened = on_accepted, .frame = on_request, .closed = on_left };

/* ---- start and stop ------------------------------------------------------------------- */

void peers_start(void)
{
	memset(peers, 0, sizeof peers);
	memset(states, 0, sizeof states);
	watcher_count = 0;
	atomic_store(&worker_count, 0);
	pool = mk_job_pool_new("region-members", LOOKUP_THREADS);
	conn_serve(SERVICE, &incoming);
}

void peers_worker_start(void)
{
	is_running = true;
	atomic_fetch_add(&worker_count, 1);
	if (mk_worker_here() == 0)
		mk_timer_start(region_inst, 0, tick, NULL);
}

void peers_worker_stop(void)
{
	is_running = false;
	if (mk_worker_here() == 0)
		atomic_store(&reachable, 0);
}

void peers_stop(void)
{
	mk_job_pool_free(&pool);
}
