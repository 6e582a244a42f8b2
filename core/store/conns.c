/*
 * store/conns.c - the connections to a database server, shared by all threads
 *
 * A thread holds a connection for one call. The connection that was used last is handed out first, so that
 * surplus ones become idle, and a thread of the pool closes them. One connection within the limit is
 * reserved for write-behind, which holds up all senders if it can't write. A node reserves another one for
 * its lease. Write-behind may borrow those that no job uses, for one batch and up to half of all.
 *
 * Backends without MK_CAP_SHARED have no pool: each thread keeps a connection of its own.
 */
#include "store/inner.h"

#include <meerkat/connection_limit.h>

#include "base/cluster_ops.h"
#include "base/metric.h"
#include "base/thread.h"
#include "store/capacity.h"
#include "base/ban.h"

#define KEPT        2                      /* connections that stay open when idle  */
/* Periodic jobs of an idle server often start together. They wait for each other instead of opening
 * connections, unless a call takes long or many calls have to wait. */
#define GROW_USEC   (20 * 1000)
#define GROW_WAITS  20                     /* within a second                       */
#define WAIT_USEC   (10 * 1000 * 1000)     /* for a connection, at the limit        */
#define SLICE_USEC  (100 * 1000)           /* until a waiter looks at the breaker   */

struct idle { struct mk_backend_conn *conn; mk_usec since; };

struct mk_conns {
	struct mk_store_backend *backend;
	_Atomic unsigned limit;        /* only falls, under the lock            */
	_Atomic unsigned allowed;      /* by the database, for all nodes; 0: the limit is fixed */
	_Atomic mk_usec nodes_counted;
	mk_usec idle_usec;
	uint32_t metric_open, metric_waits, metric_limit;
	pthread_t thread;
	/* under the lock */
	pthread_mutex_t lock;
	pthread_cond_t released, changed;
	_Atomic unsigned open;         /* including those that are being opened */
	unsigned opening, used_by_jobs, reserved, lent;
	unsigned recent_waits;
	mk_usec recent_since;
	bool is_stopping, has_logins;
	unsigned idle_n;
	struct idle idle[];            /* the oldest first                      */
};

/* ---- closing idle connections ----------------------------------------------------------- */

/* Under the lock, which it releases while it closes one. Returns when to call it again; 0: no need. */
static mk_usec close_idle(struct mk_conns *p)
{
	while (p->open > KEPT && p->idle_n != 0) {
		struct mk_backend_conn *conn = p->idle[0].conn;

		if (mk_now_usec() < p->idle[0].since + p->idle_usec)
			return p->idle[0].since + p->idle_usec;
		memmove(p->idle, p->idle + 1, --p->idle_n * sizeof *p->idle);
		pthread_mutex_unlock(&p->lock);
		p->backend->be->conn_close(conn);
		mk_metric_bump(p->metric_open, -1);
		pthread_mutex_lock(&p->lock);
		p->open--;
		pthread_cond_broadcast(&p->released);
	}
	return p->open > KEPT ? mk_now_usec() + p->idle_usec : 0;
}

static void *housekeeper(void *arg)
{
	struct mk_conns *p = arg;

	pthread_mutex_lock(&p->lock);
	while (!p->is_stopping) {
		mk_usec next = close_idle(p), logins = p->has_logins ? mk_login_reads_expire() : 0;

		p->has_logins = logins != 0;
		if (next == 0 || (logins != 0 && logins < next))
			next = logins;
		if (p->is_stopping)
			break;
		if (next == 0)
			pthread_cond_wait(&p->changed, &p->lock);
		else
			mk_cond_wait(&p->changed, &p->lock, next);
	}
	pthread_mutex_unlock(&p->lock);
	return NULL;
}

void mk_conns_expire_logins(struct mk_conns *p)
{
	pthread_mutex_lock(&p->lock);
	p->has_logins = true;
	pthread_cond_signal(&p->changed);
	pthread_mutex_unlock(&p->lock);
}

/* ---- this node's share of the database's connections --------------------------------------- */

/* db_open runs before the pool exists. Main thread. */
static struct allowance { struct allowance *next; const void *conf; unsigned n; } *allowances;

void mk_backend_allows_connections(const void *conf, int64_t n)
{
	struct allowance *a = allowances;

	while (a != NULL && a->conf != conf)
		a = a->next;
	if (a == NULL) {
		a = mk_alloc(sizeof *a);
		*a = (struct allowance){ .next = allowances, .conf = conf };
		allowances = a;
	}
	a->n = n > 0 && n < INT32_MAX ? (unsigned)n : 0;
}

static bool count_node(void *nodes, int)
{
	++*(unsigned *)nodes;
	return true;
}

/* The limit does not rise again, because a node that can't be reached may still have its connections. */
static void follow_nodes(struct mk_conns *p)
{
	unsigned nodes = 1;

	p->nodes_counted = mk_now_usec();
	if (mk_cluster != NULL)
		mk_cluster->each_peer(count_node, &nodes);
	unsigned share = mk_connections_share(p->allowed, nodes);

	pthread_mutex_lock(&p->lock);
	if (share < p->limit) {
		p->limit = share;
		mk_metric_set(p->metric_limit, share);
	}
	pthread_mutex_unlock(&p->lock);
}

void mk_conns_keep_to_share(const char *backend)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		const struct mk_store_backend *b = mk_store_backend_at(k);

		if (b->conns == NULL || !mk_streq(b->name, backend))
			continue;
		for (const struct allowance *a = allowances; a != NULL; a = a->next)
			if (a->conf == b->conf && a->n != 0) {
				b->conns->allowed = a->n;
				follow_nodes(b->conns);
			}
	}
}

/* ---- taking and releasing ---------------------------------------------------------------- */

static bool is_busy(struct mk_conns *p, mk_usec now)
{
	if (now - p->recent_since > 1000000) {
		p->recent_since = now;
		p->recent_waits = 0;
	}
	return ++p->recent_waits > GROW_WAITS;
}

static bool may_take(const struct mk_conns *p, bool is_writer)
{
	return is_writer || p->used_by_jobs + p->reserved + p->lent < p->limit;
}

/* False if the caller has waited too long, or the backend has stopped answering meanwhile. */
static bool may_wait(const struct mk_conns *p, mk_usec waited)
{
	return waited < WAIT_USEC && (waited < SLICE_USEC || atomic_load(&p->backend->open_until) == 0);
}

/* Under the lock: waits until the caller may take an idle connection or open one. */
static bool wait_for_turn(struct mk_conns *p, bool is_writer)
{
	mk_usec began, now, grow_at;

	if (may_take(p, is_writer) && (p->idle_n != 0 || p->open < KEPT))
		return true;
	began = now = mk_now_usec();
	grow_at = is_busy(p, now) ? now : now + GROW_USEC;
	mk_metric_bump(p->metric_waits, 1);
	while (!may_take(p, is_writer) ||
	       (p->idle_n == 0 && p->open >= KEPT && (p->open >= p->limit || now < grow_at))) {
		if (!may_wait(p, now - began))
			return false;
		mk_cond_wait(&p->released, &p->lock, now < grow_at ? grow_at : now + SLICE_USEC);
		now = mk_now_usec();
	}
	return true;
}

/* conn NULL: it was closed. */
static void put_back(struct mk_conns *p, struct mk_backend_conn *conn, bool is_writer)
{
	pthread_mutex_lock(&p->lock);
	p->used_by_jobs -= !is_writer;
	if (conn != NULL)
		p->idle[p->idle_n++] = (struct idle){ conn, mk_now_usec() };
	else
		p->open--;
	pthread_cond_broadcast(&p->released);
	pthread_mutex_unlock(&p->lock);
}

/*
 * Under the lock, which it releases meanwhile. A database at its connection limit, or with a new password,
 * still serves the open connections. So after a refusal, this waits for one of those. NULL: there is none.
 */
static struct mk_backend_conn *open_or_reuse(struct mk_conns *p)
{
	struct mk_backend_conn *conn = NULL;
	mk_usec began = mk_now_usec();

	p->opening++;
	if (++p->open > KEPT)
		pthread_cond_signal(&p->changed);
	pthread_mutex_unlock(&p->lock);
	int r = p->backend->be->conn_open(p->backend->db, &conn);
	if (r >= 0)
		mk_metric_bump(p->metric_open, 1);
	pthread_mutex_lock(&p->lock);
	p->opening--;
	if (r >= 0)
		return conn;
	p->open--;
	pthread_cond_broadcast(&p->released);
	if (mk_now_usec() - began >= MK_REFUSAL_USEC)
		return NULL;
	while (p->idle_n == 0 && p->open > p->opening && may_wait(p, mk_now_usec() - began))
		mk_cond_wait(&p->released, &p->lock, mk_now_usec() + SLICE_USEC);
	return p->idle_n != 0 ? p->idle[--p->idle_n].conn : NULL;
}

int mk_conns_take(struct mk_conns *p, bool is_writer, struct mk_backend_conn **out)
{
	if (p->allowed != 0 && mk_now_usec() - p->nodes_counted >= SLICE_USEC)
		follow_nodes(p);
	pthread_mutex_lock(&p->lock);
	if (!wait_for_turn(p, is_writer)) {
		pthread_mutex_unlock(&p->lock);
		return -MK_ETIMEOUT;
	}
	p->used_by_jobs += !is_writer;
	*out = p->idle_n != 0 ? p->idle[--p->idle_n].conn : open_or_reuse(p);
	if (*out == NULL) {
		p->used_by_jobs -= !is_writer;
		pthread_cond_broadcast(&p->released);
	}
	pthread_mutex_unlock(&p->lock);
	return *out != NULL ? 0 : -MK_EIO;
}

void mk_conns_release(struct mk_conns *p, bool is_writer, struct mk_backend_conn *conn, bool has_failed)
{
	bool closes = has_failed || p->open > p->limit;

	if (closes) {
		p->backend->be->conn_close(conn);
		mk_metric_bump(p->metric_open, -1);
	}
	put_back(p, closes ? NULL : conn, is_writer);
}

/* ---- further connections for write-behind -------------------------------------------------- */

unsigned mk_conns_limit(const struct mk_conns *p) { return p->limit; }

/* Under the lock. */
static unsigned lendable(const struct mk_conns *p)
{
	unsigned taken = p->used_by_jobs + p->reserved;
	unsigned unused = taken < p->limit ? p->limit - taken : 0, share = (p->limit - p->reserved - 1) / 2;

	return unused < share ? unused : share;
}

unsigned mk_conns_lendable(struct mk_conns *p)
{
	pthread_mutex_lock(&p->lock);
	unsigned n = lendable(p);
	pthread_mutex_unlock(&p->lock);
	return n;
}

unsigned mk_conns_lend(struct mk_conns *p, unsigned n)
{
	pthread_mutex_lock(&p->lock);
	if (n > lendable(p))
		n = lendable(p);
	p->lent = n;
	pthread_mutex_unlock(&p->lock);
	return n;
}

void mk_conns_end_loan(struct mk_conns *p)
{
	pthread_mutex_lock(&p->lock);
	p->lent = 0;
	pthread_cond_broadcast(&p->released);
	pthread_mutex_unlock(&p->lock);
}

/* ---- the pool ----------------------------------------------------------------------------- */

static void pool_free(struct mk_conns *p)
{
	for (unsigned k = 0; k < p->idle_n; k++)
		p->backend->be->conn_close(p->idle[k].conn);
	mk_metric_bump(p->metric_open, -(int64_t)p->idle_n);
	pthread_cond_destroy(&p->changed);
	pthread_cond_destroy(&p->released);
	pthread_mutex_destroy(&p->lock);
	mk_free(p);
}

int mk_conns_start(struct mk_store_backend *b, unsigned limit, int64_t idle_ms)
{
	struct mk_conns *p = mk_alloc(sizeof *p + limit * sizeof *p->idle);
	struct mk_buf label = { 0 };

	p->backend = b;
	p->limit = limit;
	p->reserved = 1;
	p->idle_usec = idle_ms * 1000;
	mk_metric_label(&label, "backend", mk_strz(b->name));
	p->metric_open = mk_metric_id("meerkat_storage_connections",
		"Open connections to a database server", MK_GAUGE, mk_buf_z(&label));
	p->metric_waits = mk_metric_id("meerkat_storage_connection_waits_total",
		"Storage calls that found no free connection", MK_COUNTER, mk_buf_z(&label));
	p->metric_limit = mk_metric_id("meerkat_storage_connections_limit",
		"Connections that this node may open to a database server", MK_GAUGE, mk_buf_z(&label));
	mk_metric_set(p->metric_limit, limit);
	mk_buf_free(&label);
	pthread_mutex_init(&p->lock, NULL);
	pthread_cond_init(&p->released, NULL);
	pthread_cond_init(&p->changed, NULL);
	if (mk_thread_start(&p->thread, "connections", housekeeper, p) < 0) {
		pool_free(p);
		return -MK_EIO;
	}
	b->conns = p;
	return 0;
}

void mk_conns_reserve_for_lease(struct mk_conns *p)
{
	pthread_mutex_lock(&p->lock);
	p->reserved = p->limit >= 4 ? 2 : 1;
	pthread_mutex_unlock(&p->lock);
}

void mk_conns_stop(struct mk_store_backend *b)
{
	struct mk_conns *p = b->conns;

	if (p == NULL)
		return;
	pthread_mutex_lock(&p->lock);
	p->is_stopping = true;
	pthread_cond_signal(&p->changed);
	pthread_mutex_unlock(&p->lock);
	pthread_join(p->thread, NULL);
	pool_free(p);
	b->conns = NULL;
}
