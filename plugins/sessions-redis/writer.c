/*
 * sessions-redis/writer.c - the queue of changes, and the thread that writes them to Redis
 *
 * It is a thread and no job, because an upgrade waits for jobs, and must not wait for Redis. Workers hold
 * the lock only to add a change. Each connection begins with a snapshot, so nothing is queued while there
 * is none.
 */
#include "mirror.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>
#include <meerkat/array.h>
#include <meerkat/backoff.h>
#include <meerkat/secret.h>

#define HEARTBEAT_MS   1000
#define RETRY_FIRST_MS 100
#define RETRY_MAX_MS   5000
#define WITHDRAW_MS    2000            /* other nodes remove what is left after this */
#define LOST_MAX       32              /* the lease of further ones runs out    */

/* The settings of an instance are only borrowed, so the thread has a copy. */
struct copy { struct settings settings; struct mk_arena *arena; };

struct writer {
	struct mk_inst *inst;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	/* under the lock */
	struct changes queue, snapshot;
	size_t max_queue;
	bool is_recording;             /* the queue has all changes since the snapshot began */
	bool wants_snapshot, is_taking_snapshot, has_snapshot;
	bool is_upgrading, is_stopping;
	struct copy *next_conf;        /* or NULL                               */
	char lost[LOST_MAX][MK_CLUSTER_NAME];
	unsigned lost_n;
	/* the thread's own */
	struct copy *conf;
	struct keys keys;
	struct scan scan;
	mk_usec heartbeat_at, renewal_at;
	int64_t retry_ms;              /* 0: no failure since Redis was last complete */
	bool has_lease, is_in_sync;
};

void changes_add(struct changes *l, const struct mk_session *s, int state)
{
	MK_PUSH(l->v, l->n) = (struct change){ mk_jid_ref(mk_session_jid(s)), mk_session_since_ms(s), state };
}

void changes_clear(struct changes *l)
{
	for (size_t k = 0; k < l->n; k++)
		mk_jid_unref(&l->v[k].jid);
	mk_free(l->v);
	*l = (struct changes){ 0 };
}

static struct changes changes_take(struct changes *l)
{
	struct changes taken = *l;

	*l = (struct changes){ 0 };
	return taken;
}

/* ---- settings ------------------------------------------------------------------------------ */

static struct copy *copy_new(const struct settings *from)
{
	struct copy *c = mk_alloc(sizeof *c);
	struct redis_target *t = &c->settings.redis;
	const char **texts[] = { &t->host, &t->user, &t->password, &t->sentinel_master, &t->sentinel_password,
		&t->root_certificate, &t->certificate, &t->private_key, &c->settings.prefix,
		&c->settings.node };

	c->settings = *from;
	c->arena = mk_arena_new();
	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		if (!mk_secret_has_file(*texts[k]))
			*texts[k] = mk_arena_strdup(c->arena, *texts[k] != NULL ? *texts[k] : "");
	return c;
}

static void copy_free(struct copy *c)
{
	if (c != NULL)
		mk_arena_free(&c->arena);
	mk_free(c);
}

static bool names_same_keys(const struct settings *a, const struct settings *b)
{
	return mk_streq(a->redis.host, b->redis.host) && a->redis.port == b->redis.port &&
		a->redis.database == b->redis.database && mk_streq(a->prefix, b->prefix) &&
		mk_streq(a->redis.sentinel_master, b->redis.sentinel_master) && mk_streq(a->node, b->node);
}

/* ---- the thread ---------------------------------------------------------------------------- */

/* With the lock. */
static void wait_until(struct writer *w, mk_usec until)
{
	mk_usec left = until - mk_now_usec();
	struct timespec t;

	if (left <= 0)
		return;
	clock_gettime(CLOCK_MONOTONIC, &t);
	left += t.tv_nsec / 1000;
	t.tv_sec += left / 1000000;
	t.tv_nsec = left % 1000000 * 1000;
	pthread_cond_timedwait(&w->wake, &w->lock, &t);
}

/* With the lock. */
static bool is_interrupted(const struct writer *w)
{
	return w->is_stopping || w->next_conf != NULL;
}

static void set_in_sync(struct writer *w, bool is)
{
	if (is != w->is_in_sync)
		mk_metric_add(w->inst, IN_SYNC, is ? 1 : -1);
	w->is_in_sync = is;
}

static int write_changes(struct writer *w, struct changes *l)
{
	bool is_stopping = false;
	int e = 0;

	for (size_t at = 0; at < l->n && e == 0 && !is_stopping; at += BATCH) {
		size_t n = l->n - at < BATCH ? l->n - at : BATCH;

		e = keys_write(&w->keys, l->v + at, n);
		if (e == 0)
			mk_metric_add(w->inst, CHANGES, (int64_t)n);
		pthread_mutex_lock(&w->lock);
		is_stopping = w->is_stopping;
		pthread_mutex_unlock(&w->lock);
	}
	changes_clear(l);
	return e;
}

static int scan_step(struct writer *w)
{
	int n = keys_scan(&w->keys, &w->scan);

	if (n > 0)
		mk_metric_add(w->inst, REMOVED, n);
	return n < 0 ? n : 0;
}

static void begin_own_scan(struct writer *w)
{
	int64_t expire_ms = w->conf->settings.expire;

	scan_begin(&w->scan, w->keys.node);
	w->renewal_at = expire_ms != 0 ? mk_now_usec() + expire_ms * 1000 / 3 : INT64_MAX;
}

static void choose_name(struct writer *w)
{
	char *name = w->keys.node;

	mk_cluster_name(MK_CLUSTER_HERE, name);
	if (*name == '\0')
		snprintf(name, NODE_NAME, "%s", w->conf->settings.node);
	if (*name == '\0' && gethostname(name, NODE_NAME - 1) < 0)
		snprintf(name, NODE_NAME, "meerkat");
}

/* Writes all sessions under a new epoch. Returns 0 without doing so if it is interrupted. */
static int write_snapshot(struct writer *w)
{
	struct changes all;
	bool has_snapshot;
	int e;

	set_in_sync(w, false);
	pthread_mutex_lock(&w->lock);
	w->wants_snapshot = true;
	while (!w->has_snapshot && !is_interrupted(w))
		pthread_cond_wait(&w->wake, &w->lock);
	has_snapshot = w->has_snapshot;
	w->wants_snapshot = w->is_taking_snapshot = w->has_snapshot = false;
	all = changes_take(&w->snapshot);
	pthread_mutex_unlock(&w->lock);
	if (!has_snapshot)
		return 0;
	choose_name(w);
	e = keys_begin_epoch(&w->keys);
	w->has_lease = e == 0;
	if (e == 0)
		e = write_changes(w, &all);
	changes_clear(&all);
	mk_metric_add(w->inst, SNAPSHOTS, 1);
	begin_own_scan(w);
	return e;
}

static int heartbeat(struct writer *w)
{
	int64_t period_ms = w->conf->settings.lease / 3;
	char dead[NODE_NAME];
	int e = keys_heartbeat(&w->keys, dead);

	w->heartbeat_at = mk_now_usec() + (period_ms < HEARTBEAT_MS ? period_ms : HEARTBEAT_MS) * 1000;
	if (e < 0 || w->scan.node[0] != '\0')
		return e;
	if (mk_now_usec() >= w->renewal_at) {
		begin_own_scan(w);
	} else if (dead[0] != '\0') {
		mk_log(w->inst, MK_INFO, "removing the sessions of a lost node from Redis", "node=%s", dead);
		scan_begin(&w->scan, dead);
	}
	return 0;
}

/* Waits for work, and does some of each kind. 1: go on. 0: interrupted, or changes were dropped. */
static int step(struct writer *w)
{
	char lost[MK_CLUSTER_NAME] = "";
	struct changes l = { 0 };
	bool goes_on;
	int e = 0;

	pthread_mutex_lock(&w->lock);
	if (!is_interrupted(w) && w->is_recording && w->lost_n == 0 && w->scan.node[0] == '\0' &&
	    (w->queue.n == 0 || w->is_upgrading))
		wait_until(w, w->heartbeat_at);
	goes_on = !is_interrupted(w) && w->is_recording;
	if (goes_on && !w->is_upgrading)
		l = changes_take(&w->queue);
	if (goes_on && w->lost_n > 0)
		memcpy(lost, w->lost[--w->lost_n], sizeof lost);
	pthread_mutex_unlock(&w->lock);
	if (!goes_on)
		return 0;
	e = write_changes(w, &l);
	if (e == 0 && lost[0] != '\0')
		e = keys_revoke(&w->keys, lost);
	if (e == 0 && (lost[0] != '\0' || mk_now_usec() >= w->heartbeat_at))
		e = heartbeat(w);
	if (e == 0 && w->scan.node[0] != '\0')
		e = scan_step(w);
	if (e == 0 && !w->is_in_sync && w->scan.node[0] == '\0') {
		if (w->retry_ms != 0)
			mk_log(w->inst, MK_INFO, "Redis has all sessions again", "node=%s", w->keys.node);
		w->retry_ms = 0;
		set_in_sync(w, true);
	}
	return e < 0 ? e : 1;
}

static void withdraw(struct writer *w)
{
	mk_usec until = mk_now_usec() + WITHDRAW_MS * 1000;
	int e = keys_revoke(&w->keys, w->keys.node);

	scan_begin(&w->scan, w->keys.node);
	while (e == 0 && w->scan.node[0] != '\0') {
		e = scan_step(w);
		if (mk_now_usec() >= until)
			break;
	}
}

/* With the lock. The first failure is logged, and then about one a minute. */
static void back_off(struct writer *w, const char *reason, unsigned failures)
{
	mk_usec until;

	/* The new process takes the lease while this one ends. */
	if (!w->is_upgrading && failures % 16 == 0)
		mk_log(w->inst, MK_WARN, "sessions can't be written to Redis; all are written again later",
			"host=%s reason=%s", w->conf->settings.redis.host, reason);
	mk_metric_add(w->inst, FAILURES, 1);
	w->retry_ms = mk_backoff_next(RETRY_FIRST_MS, RETRY_MAX_MS, w->retry_ms);
	until = mk_now_usec() + mk_jitter(w->retry_ms) * 1000;
	while (!is_interrupted(w) && mk_now_usec() < until)
		wait_until(w, until);
}

/* One connection: a snapshot, and the changes that follow it. 0: it ended without a failure. */
static int serve(struct writer *w)
{
	bool leaves;
	int e = keys_connect(&w->keys);

	if (e == 0)
		e = write_snapshot(w);
	if (e == 0)
		while ((e = step(w)) > 0)
			continue;
	pthread_mutex_lock(&w->lock);
	leaves = w->is_stopping ? !w->is_upgrading
		: w->next_conf != NULL && !names_same_keys(&w->conf->settings, &w->next_conf->settings);
	w->is_recording = false;
	w->lost_n = 0;
	struct changes dropped = changes_take(&w->queue);

	pthread_mutex_unlock(&w->lock);
	changes_clear(&dropped);
	set_in_sync(w, false);
	if (e == 0 && leaves && w->has_lease) {
		withdraw(w);
		w->has_lease = false;
	}
	return e;
}

static void *run(void *arg)
{
	struct writer *w = arg;
	unsigned failures = 0;

	pthread_mutex_lock(&w->lock);
	while (!w->is_stopping) {
		if (w->next_conf != NULL) {
			copy_free(w->conf);
			w->conf = w->next_conf;
			w->next_conf = NULL;
			w->keys.conf = &w->conf->settings;
			failures = 0;
		}
		pthread_mutex_unlock(&w->lock);
		int e = serve(w);
		char reason[sizeof w->keys.redis.error];

		memcpy(reason, w->keys.redis.error, sizeof reason);
		redis_close(&w->keys.redis);
		pthread_mutex_lock(&w->lock);
		if (w->retry_ms == 0)
			failures = 0;
		if (e < 0)
			back_off(w, reason, failures++);
	}
	pthread_mutex_unlock(&w->lock);
	return NULL;
}

/* ---- other threads ------------------------------------------------------------------------- */

static void unlock_and_wake(struct writer *w)
{
	pthread_mutex_unlock(&w->lock);
	pthread_cond_signal(&w->wake);
}

void writer_note(struct writer *w, const struct mk_session *s, int state)
{
	bool overflows;

	pthread_mutex_lock(&w->lock);
	overflows = w->is_recording && w->queue.n >= w->max_queue;
	if (overflows)
		w->is_recording = false;
	if (!w->is_recording && !overflows) {
		pthread_mutex_unlock(&w->lock);
		return;
	}
	if (!overflows)
		changes_add(&w->queue, s, state);
	unlock_and_wake(w);
	if (overflows) {
		mk_metric_add(w->inst, OVERFLOWS, 1);
		mk_log(w->inst, MK_WARN, "too many changes wait for Redis; all sessions are written again",
			"setting=max_queue");
	}
}

void writer_node_lost(struct writer *w, const char *name)
{
	pthread_mutex_lock(&w->lock);
	if (w->is_recording && w->lost_n < LOST_MAX)
		snprintf(w->lost[w->lost_n++], MK_CLUSTER_NAME, "%s", name);
	unlock_and_wake(w);
}

void writer_set_upgrading(struct writer *w, bool is_upgrading)
{
	pthread_mutex_lock(&w->lock);
	w->is_upgrading = is_upgrading;
	unlock_and_wake(w);
}

bool writer_snapshot_begin(struct writer *w)
{
	bool begins;

	pthread_mutex_lock(&w->lock);
	begins = w->wants_snapshot && !w->is_upgrading;
	if (begins) {
		w->wants_snapshot = false;
		w->is_recording = true;
		w->is_taking_snapshot = true;
	}
	pthread_mutex_unlock(&w->lock);
	return begins;
}

void writer_snapshot_end(struct writer *w, struct changes *all)
{
	pthread_mutex_lock(&w->lock);
	if (w->is_taking_snapshot) {
		w->snapshot = changes_take(all);
		w->has_snapshot = true;
	}
	unlock_and_wake(w);
	changes_clear(all);
}

void writer_configure(struct writer *w, const struct settings *c)
{
	struct copy *copy = copy_new(c);

	pthread_mutex_lock(&w->lock);
	copy_free(w->next_conf);
	w->next_conf = copy;
	w->max_queue = (size_t)c->max_queue;
	unlock_and_wake(w);
}

static void writer_free(struct writer *w)
{
	changes_clear(&w->queue);
	changes_clear(&w->snapshot);
	copy_free(w->conf);
	copy_free(w->next_conf);
	pthread_cond_destroy(&w->wake);
	pthread_mutex_destroy(&w->lock);
	mk_free(w);
}

struct writer *writer_start(struct mk_inst *i, const struct settings *c)
{
	struct writer *w = mk_alloc(sizeof *w);
	pthread_condattr_t monotonic;
	sigset_t all, before;
	int e;

	w->inst = i;
	pthread_mutex_init(&w->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&w->wake, &monotonic);
	pthread_condattr_destroy(&monotonic);
	writer_configure(w, c);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	e = pthread_create(&w->thread, NULL, run, w);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (e != 0) {
		writer_free(w);
		return NULL;
	}
	pthread_setname_np(w->thread, "sessions-redis");
	return w;
}

void writer_stop(struct writer *w)
{
	pthread_mutex_lock(&w->lock);
	w->is_stopping = true;
	unlock_and_wake(w);
	pthread_join(w->thread, NULL);
	writer_free(w);
}
