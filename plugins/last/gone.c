/*
 * last/gone.c - stores the times at which users went offline
 *
 * Thousands may log out at once. Logouts that occur while a job writes are queued for the next job,
 * which uses one transaction per domain. Queries also search that queue. Any thread.
 *
 * Each transaction costs a sync, and SQLite's readers their caches. So there is a pause between two. The
 * job itself waits it out: a server that stops waits for a job, but not for a timer. Nor does it start
 * another job, so the one that runs also writes the logouts that the stop causes.
 */
#include "last.h"

#include <meerkat/address_state.h>
#include <meerkat/array.h>
#include <meerkat/removal.h>
#include <meerkat/status.h>
#include <meerkat/table_home.h>
#include <meerkat/utf8.h>

#include <pthread.h>
#include <stdlib.h>
#include <time.h>

#define BATCH    5000
#define TEXT_MAX 1024                  /* bytes of a status                     */
#define PAUSE_NS 100000000
#define RETRY_MS 5000
#define MOST     500000                /* queued while storage is unavailable   */

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "name", MK_TEXT, MK_COL_SORT },
	{ "user", MK_TEXT, MK_COL_INDEX },     /* bare JID                              */
	{ "time", MK_INT, 0 },                 /* ms since 1970                         */
	{ "status", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table last_table = { .size = sizeof last_table, .version = 1, .name = "last",
	.columns = columns, .user = "user",
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "name user", MK_ADDRESS_HOME, NULL },
		{ "status", MK_ADDRESS_NONE, NULL }) };

struct one {
	struct mk_jid *user;
	int64_t time_ms;
	bool was_ended;                /* by the server: the account may be gone */
	bool is_removed;               /* the account is gone; under the lock   */
	uint32_t n;
	char status[];
};
struct list { struct one **v; uint32_t n; };
struct gone {
	pthread_mutex_t lock;
	struct list waiting, written;  /* oldest first; the job has those of written */
	bool is_at_work;
	bool is_urgent;                /* a shutdown has added to waiting       */
	bool has_run;                  /* false if the plugin stopped before the job ran */
	struct timespec not_before;    /* of the next write; the job's own      */
};

static void list_clear(struct list *l)
{
	for (uint32_t k = 0; k < l->n; k++) {
		mk_jid_unref(&l->v[k]->user);
		mk_free(l->v[k]);
	}
	mk_free(l->v);
	*l = (struct list){ 0 };
}

struct gone *gone_new(void)
{
	struct gone *g = mk_alloc(sizeof *g);

	pthread_mutex_init(&g->lock, NULL);
	return g;
}

void gone_free(struct gone **gp)
{
	struct gone *g = *gp;

	*gp = NULL;
	if (g == NULL)
		return;
	if (g->waiting.n + g->written.n != 0)
		mk_log(NULL, MK_WARN, "logout times were not stored before 'last' stopped", "accounts=%u",
			g->waiting.n + g->written.n);
	list_clear(&g->waiting);
	list_clear(&g->written);
	pthread_mutex_destroy(&g->lock);
	mk_free(g);
}

/* ---- rows --------------------------------------------------------------------------------- */

static void row_make(struct mk_value row[COLUMNS], const struct mk_jid *user, int64_t time_ms,
	struct mk_str status)
{
	row[C_DOMAIN] = mk_text(mk_jid_domain(user));
	row[C_NAME] = mk_text(mk_jid_local(user));
	row[C_USER] = mk_text(mk_jid_bare(user));
	row[C_TIME] = mk_int(time_ms);
	row[C_STATUS] = mk_text(status);
}

static void drop_waiting(struct gone *g, const struct mk_jid *user)
{
	uint32_t n = 0;

	pthread_mutex_lock(&g->lock);
	for (uint32_t k = 0; k < g->waiting.n; k++) {
		struct one *o = g->waiting.v[k];
		if (!mk_jid_eq(o->user, user)) {
			g->waiting.v[n++] = o;
			continue;
		}
		mk_jid_unref(&o->user);
		mk_free(o);
	}
	g->waiting.n = n;
	pthread_mutex_unlock(&g->lock);
}

int gone_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, int64_t time_ms,
	struct mk_str status)
{
	struct mk_value row[COLUMNS];

	drop_waiting(mk_inst_data(i), user);
	row_make(row, user, time_ms, status);
	return mk_store_code(mk_put(st, &last_table, row, MK_ANY));
}

/* By domain, then by time, so that the last of a user's rows counts. */
static int by_domain(const void *a, const void *b)
{
	const struct one *x = *(struct one *const *)a, *y = *(struct one *const *)b;
	struct mk_str p = mk_jid_domain(x->user), q = mk_jid_domain(y->user);
	int r = memcmp(p.p, q.p, p.n < q.n ? p.n : q.n);

	if (r == 0 && p.n != q.n)
		r = p.n < q.n ? -1 : 1;
	if (r == 0)
		r = strcmp(mk_jid_full(x->user), mk_jid_full(y->user));
	return r != 0 ? r : (x->time_ms > y->time_ms) - (x->time_ms < y->time_ms);
}

static int still_exists(struct mk_store *st, const struct one *o)
{
	return o->was_ended ? mk_address_has_owner(st, o->user) : 1;
}

/* Writes one domain's next rows, from index `at`. Returns the number of users, or an error. */
static int write_some(struct mk_store *st, struct mk_arena *a, const struct list *l, uint32_t at)
{
	uint32_t most = l->n - at < BATCH ? l->n - at : BATCH, n = 0, rows = 0;
	struct mk_value (*row)[COLUMNS] = mk_arena_alloc(a, most * sizeof *row);
	struct mk_write *w = mk_arena_alloc(a, most * sizeof *w);
	int r;

	for (; n < most; n++) {
		const struct one *o = l->v[at + n];
		if (!mk_str_eq(mk_jid_domain(o->user), mk_jid_domain(l->v[at]->user)))
			break;
		int exists = still_exists(st, o);

		if (exists < 0)
			return -MK_EAGAIN;
		/* Of one user's entries only the last is written. */
		if (exists == 0 ||
		    (at + n + 1 < l->n && mk_jid_eq(o->user, l->v[at + n + 1]->user)))
			continue;
		row_make(row[rows], o->user, o->time_ms, (struct mk_str){ o->status, o->n });
		w[rows] = (struct mk_write){ MK_WRITE_PUT, &last_table, row[rows], MK_ANY };
		rows++;
	}
	r = rows != 0 ? mk_store_code(mk_write_each(st, w, rows, NULL)) : 0;
	return r < 0 ? r : (int)n;
}

static void wait_for_turn(struct gone *g)
{
	(void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &g->not_before, NULL);
	clock_gettime(CLOCK_MONOTONIC, &g->not_before);
	g->not_before.tv_nsec += PAUSE_NS;
	g->not_before.tv_sec += g->not_before.tv_nsec / 1000000000;
	g->not_before.tv_nsec %= 1000000000;
}

/* Returns the entries to write now, in a: those of a failed write, or else the waiting ones. */
static struct list take(struct gone *g, struct mk_arena *a)
{
	struct list l = { 0 };

	pthread_mutex_lock(&g->lock);
	g->has_run = true;
	if (g->written.n == 0) {
		g->written = g->waiting;
		g->waiting = (struct list){ 0 };
		g->is_urgent = false;
	}
	l.v = mk_arena_alloc(a, (g->written.n + 1) * sizeof *l.v);
	for (uint32_t k = 0; k < g->written.n; k++)
		if (!g->written.v[k]->is_removed)
			l.v[l.n++] = g->written.v[k];
	pthread_mutex_unlock(&g->lock);
	return l;
}

/* Writing an entry twice is harmless. True: urgent ones have come meanwhile. */
static bool write_batch(struct mk_store *st, struct gone *g)
{
	struct mk_arena *a = mk_arena_new();
	struct list l = take(g, a);
	bool is_urgent;
	int r = 1;

	qsort(l.v, l.n, sizeof *l.v, by_domain);
	for (uint32_t at = 0; at < l.n && r > 0; at += (uint32_t)r)
		r = write_some(st, a, &l, at);
	mk_arena_free(&a);
	if (r < 0)
		return false;
	pthread_mutex_lock(&g->lock);
	l = g->written;
	g->written = (struct list){ 0 };
	is_urgent = g->is_urgent;
	pthread_mutex_unlock(&g->lock);
	/* An account was removed during the write, which may have come after its erasure. */
	for (uint32_t k = 0; k < l.n; k++)
		if (l.v[k]->is_removed) {
			const struct mk_value key[] = { mk_text(mk_jid_domain(l.v[k]->user)),
				mk_text(mk_jid_local(l.v[k]->user)) };
			(void)mk_delete(st, &last_table, key);
		}
	list_clear(&l);
	return is_urgent;
}

static void write_all(struct mk_inst *, struct mk_store *st, void *gone)
{
	do
		wait_for_turn(gone);
	while (write_batch(st, gone));
}

static void written(struct mk_inst *i, void *data);

static void again(struct mk_inst *i, void *data)
{
	mk_job(i, write_all, written, data);
}

static void written(struct mk_inst *i, void *data)
{
	struct gone *g = data;
	bool is_away, is_more;

	pthread_mutex_lock(&g->lock);
	is_away = g->written.n != 0 || !g->has_run;
	g->has_run = false;
	is_more = is_away || g->waiting.n != 0;
	g->is_at_work = is_more;
	pthread_mutex_unlock(&g->lock);
	if (is_away)
		mk_timer_start(i, RETRY_MS, again, g);
	else if (is_more)
		again(i, g);
}

void gone_forget(struct mk_inst *i, const struct mk_jid *user)
{
	struct gone *g = mk_inst_data(i);

	pthread_mutex_lock(&g->lock);
	for (uint32_t k = 0; k < g->waiting.n; k++)
		if (mk_jid_eq(g->waiting.v[k]->user, user))
			g->waiting.v[k]->is_removed = true;
	for (uint32_t k = 0; k < g->written.n; k++)
		if (mk_jid_eq(g->written.v[k]->user, user))
			g->written.v[k]->is_removed = true;
	pthread_mutex_unlock(&g->lock);
}

void gone_add(struct mk_inst *i, const struct mk_jid *user, int64_t time_ms, struct mk_str status,
	enum mk_close_reason why)
{
	struct gone *g = mk_inst_data(i);
	struct list *l = &g->waiting;
	struct one *o;
	bool is_first = false, is_full = false;

	status = mk_utf8_cut(status, TEXT_MAX);
	o = mk_alloc(sizeof *o + status.n + 1);
	o->user = mk_jid_ref(user);
	o->time_ms = time_ms;
	o->was_ended = why == MK_CLOSE_KICKED;
	o->n = (uint32_t)status.n;
	if (status.n != 0)
		memcpy(o->status, status.p, status.n);
	pthread_mutex_lock(&g->lock);
	/* An entry needs less memory than the session that a shutdown frees. */
	if (l->n < MOST || why == MK_CLOSE_SHUTDOWN) {
		MK_PUSH(l->v, l->n) = o;
		o = NULL;
		g->is_urgent |= why == MK_CLOSE_SHUTDOWN;
		is_full = l->n == MOST && why != MK_CLOSE_SHUTDOWN;
		is_first = !g->is_at_work;
		g->is_at_work = true;
	}
	pthread_mutex_unlock(&g->lock);
	if (o != NULL) {
		mk_jid_unref(&o->user);
		mk_free(o);
		return;
	}
	if (is_full)
		mk_log(i, MK_WARN, "too many logout times wait for storage, so further ones are dropped",
			"limit=%d", MOST);
	mk_metric_add(i, STORED, 1);
	if (is_first)
		again(i, g);
}

static const struct one *find(const struct list *l, const struct mk_jid *user)
{
	for (uint32_t k = l->n; k > 0; k--)
		if (mk_jid_eq(l->v[k - 1]->user, user) && !l->v[k - 1]->is_removed)
			return l->v[k - 1];
	return NULL;
}

int gone_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, int64_t *time_ms,
	struct mk_str *status)
{
	struct gone *g = mk_inst_data(i);
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	const struct one *o;
	struct mk_row row;
	int r;

	pthread_mutex_lock(&g->lock);
	o = find(&g->waiting, user);
	if (o == NULL)
		o = find(&g->written, user);
	if (o != NULL) {
		*time_ms = o->time_ms;
		*status = (struct mk_str){ mk_arena_strndup(mk_store_arena(st), o->status, o->n), o->n };
	}
	pthread_mutex_unlock(&g->lock);
	if (o != NULL)
		return 0;
	r = mk_store_code(mk_get(st, &last_table, key, &row));
	if (r == 0) {
		*time_ms = row.v[C_TIME].as.i;
		*status = mk_value_str(&row.v[C_STATUS]);
	}
	return r;
}
