/*
 * sqlite/sweep.c - erased words leave the search indexes
 *
 * FTS5 only notes that a row is gone. Its words stay in the index until all segments are merged
 * into one, which may never happen by itself. So an erasure marks its table in meerkat_sweeps, in
 * the same transaction, and a thread merges that index in small steps. Each erasure gives the mark
 * a new id, so one that comes during a sweep leads to another.
 *
 * Other deletions are frequent, and a merge rewrites the whole index. So the first one leaves a delayed mark,
 * which has the name "TABLE.delayed" and the time. After a day, that becomes an ordinary mark.
 *
 * The same thread runs the steps of shrink.c.
 */
#include "sqlite.h"

#include <time.h>

#define STEP_PAGES   64
#define REST_FACTOR  20                /* a step takes one part of the time, other writers so many */
#define SHRINK_REST_FACTOR 4
#define RETRY_USEC   (10 * 1000000)
#define LOOK_USEC    1000000           /* between two looks for free pages      */
#define DELAY_MS     86400000
#define DELAYED_LOOK_USEC (3600 * INT64_C(1000000))

struct sweep_request {
	struct request r;
	char *name;                    /* of the table; NULL: none is begun     */
	int64_t erasure;               /* its mark at the beginning             */
	bool has_delayed;              /* such marks were left at the last look */
};

static enum mk_store_status merge(struct mk_backend_conn *c, const char *table, int pages)
{
	struct mk_value v = mk_int(pages);

	sql_begin(&c->gen, &sqlite_dialect);
	sql_add(&c->gen, "INSERT INTO ");
	sql_name(&c->gen, table, ".fts");
	sql_add(&c->gen, " (");
	sql_name(&c->gen, table, ".fts");
	sql_add(&c->gen, ", rank) VALUES ('merge', ?)");
	return stmt_run_once(c, c->gen.text.p, &v, 1);
}

/* The table that was marked first. Its mark is made anew with each erasure, so all get their turn. */
static enum mk_store_status choose(struct mk_backend_conn *c, struct sweep_request *q)
{
	sqlite3_stmt *s = NULL;
	int rc;

	if (!schema_has(c, "meerkat_sweeps"))
		return MK_STORE_NOTFOUND;
	rc = sqlite3_prepare_v2(c->h, "SELECT name, erasure FROM meerkat_sweeps WHERE name || '.fts' IN "
		"(SELECT name FROM sqlite_master) ORDER BY erasure LIMIT 1", -1, &s, NULL);
	rc = rc == SQLITE_OK ? sqlite3_step(s) : rc;
	if (rc == SQLITE_ROW) {
		q->name = mk_strdup((const char *)sqlite3_column_text(s, 0));
		q->erasure = sqlite3_column_int64(s, 1);
	}
	sqlite3_finalize(s);
	return rc == SQLITE_DONE ? MK_STORE_NOTFOUND : status_of(c, rc);
}

static bool may_have_delayed(struct mk_backend_conn *c)
{
	sqlite3_stmt *s = NULL;

	if (!schema_has(c, "meerkat_sweeps"))
		return false;
	int rc = sqlite3_prepare_v2(c->h, "SELECT 1 FROM meerkat_sweeps WHERE name GLOB '*.delayed'", -1, &s,
		NULL);
	rc = rc == SQLITE_OK ? sqlite3_step(s) : rc;
	sqlite3_finalize(s);
	return rc != SQLITE_DONE;
}

/* Like choose, with the delayed marks that are due. One from the far future was made by a wrong clock. */
static enum mk_store_status choose_due(struct mk_backend_conn *c, struct sweep_request *q)
{
	enum mk_store_status s = MK_STORE_OK;

	q->has_delayed = may_have_delayed(c);
	if (q->has_delayed)
		s = stmt_run_once(c, "UPDATE OR REPLACE meerkat_sweeps SET name = replace(name, '.delayed', "
			"'') WHERE name GLOB '*.delayed' AND abs(erasure - ?) >= ?",
			(struct mk_value[]){ mk_int(mk_wall_ms()), mk_int(DELAY_MS) }, 2);
	return s == MK_STORE_OK ? choose(c, q) : s;
}

static void forget(struct sweep_request *q)
{
	mk_free(q->name);
	q->name = NULL;
}

/*
 * FTS5's manual, "The 'merge' Command": a negative number of pages begins to merge all segments, a
 * positive one goes on, and fewer than two changes tell that nothing was left. NOTFOUND: no table is marked.
 */
static enum mk_store_status step(struct mk_backend_conn *c, struct request *r)
{
	struct sweep_request *q = (struct sweep_request *)r;

	/* The last attempt was rolled back. */
	if (r->met_full || r->met_damage)
		forget(q);
	bool is_first = q->name == NULL;
	enum mk_store_status s = is_first ? choose_due(c, q) : MK_STORE_OK;
	unsigned before = (unsigned)sqlite3_total_changes(c->h);

	if (s == MK_STORE_OK)
		s = merge(c, q->name, is_first ? -STEP_PAGES : STEP_PAGES);
	if (s != MK_STORE_OK || (unsigned)sqlite3_total_changes(c->h) - before >= 2)
		return s;
	s = stmt_run_once(c, "DELETE FROM meerkat_sweeps WHERE name = ? AND erasure = ?",
		(struct mk_value[]){ mk_textz(q->name), mk_int(q->erasure) }, 2);
	forget(q);
	return s;
}

static struct timespec time_after(mk_usec usec)
{
	struct timespec until;

	clock_gettime(CLOCK_MONOTONIC, &until);
	usec += until.tv_nsec / 1000;
	until.tv_sec += usec / 1000000;
	until.tv_nsec = usec % 1000000 * 1000;
	return until;
}

/* Under the lock. gives_way: a mark ends the rest. */
static void rest(struct sweeper *w, mk_usec usec, bool gives_way)
{
	const struct timespec until = time_after(usec);

	while (!w->is_stopped && !(gives_way && w->is_due) &&
	       pthread_cond_timedwait(&w->wake, &w->lock, &until) == 0)
		;
}

/* Under the lock. */
static void shrink(struct mk_backend_db *db)
{
	struct sweeper *w = &db->sweeper;
	struct request r = { .run = shrink_step, .is_outside = true };
	enum mk_store_status s = MK_STORE_OK;
	mk_usec pause = LOOK_USEC;

	while (s == MK_STORE_OK) {
		rest(w, pause < RETRY_USEC ? pause : RETRY_USEC, true);
		if (w->is_stopped || w->is_due)
			return;
		w->was_written = false;
		pthread_mutex_unlock(&w->lock);
		mk_usec began = mk_now_usec();
		s = write_submit_alone(db, &r);
		pause = (mk_now_usec() - began) * SHRINK_REST_FACTOR;
		pthread_mutex_lock(&w->lock);
		if (s == MK_STORE_OK || s == MK_STORE_CONFLICT)
			w->was_written = true;
	}
}

static void *sweep(void *arg)
{
	struct mk_backend_db *db = arg;
	struct sweeper *w = &db->sweeper;
	struct sweep_request q = { .r.run = step };
	mk_usec next_look = 0;

	pthread_mutex_lock(&w->lock);
	while (!w->is_stopped) {
		const mk_usec left = next_look - mk_now_usec();

		w->is_due |= q.has_delayed && left <= 0;
		if (!w->is_due && w->was_written) {
			shrink(db);
			continue;
		}
		if (!w->is_due && q.has_delayed) {
			const struct timespec until = time_after(left);

			pthread_cond_timedwait(&w->wake, &w->lock, &until);
			continue;
		}
		if (!w->is_due) {
			pthread_cond_wait(&w->wake, &w->lock);
			continue;
		}
		w->is_due = false;
		pthread_mutex_unlock(&w->lock);
		mk_usec began = mk_now_usec();
		enum mk_store_status s = write_submit_alone(db, &q.r);
		mk_usec pause = (mk_now_usec() - began) * REST_FACTOR;
		next_look = began + DELAYED_LOOK_USEC;
		bool has_failed = s != MK_STORE_OK && s != MK_STORE_NOTFOUND;
		if (has_failed)
			forget(&q);
		pthread_mutex_lock(&w->lock);
		w->is_due |= s != MK_STORE_NOTFOUND;
		rest(w, has_failed || pause > RETRY_USEC ? RETRY_USEC : pause, false);
	}
	pthread_mutex_unlock(&w->lock);
	forget(&q);
	return NULL;
}

/* The thread starts when it is first needed. If it can't, the next mark or start tries again. */
static void wake(struct mk_backend_db *db, bool is_marked)
{
	struct sweeper *w = &db->sweeper;

	pthread_mutex_lock(&w->lock);
	w->is_due |= is_marked;
	if (!w->is_started && !w->is_stopped)
		w->is_started = pthread_create(&w->thread, NULL, sweep, db) == 0;
	pthread_cond_signal(&w->wake);
	pthread_mutex_unlock(&w->lock);
}

static enum mk_store_status create_marks(struct mk_backend_conn *c)
{
	return stmt_run_once(c, "CREATE TABLE IF NOT EXISTS meerkat_sweeps "
		"(name TEXT NOT NULL PRIMARY KEY, erasure INTEGER NOT NULL) WITHOUT ROWID", NULL, 0);
}

enum mk_store_status sweep_mark_delayed(struct mk_backend_conn *c, const struct mk_table *t)
{
	enum mk_store_status s = create_marks(c);

	if (s == MK_STORE_OK)
		s = stmt_run_once(c, "INSERT OR IGNORE INTO meerkat_sweeps VALUES (? || '.delayed', ?)",
			(struct mk_value[]){ mk_textz(t->name), mk_int(mk_wall_ms()) }, 2);
	if (s == MK_STORE_OK && sqlite3_changes(c->h) != 0)
		wake(c->db, true);
	return s;
}

enum mk_store_status sweep_mark(struct mk_backend_conn *c, const struct mk_table *t)
{
	enum mk_store_status s = create_marks(c);

	if (s != MK_STORE_OK)
		return s;
	sql_begin(&c->gen, &sqlite_dialect);
	sql_add(&c->gen, "REPLACE INTO meerkat_sweeps SELECT ?, ? FROM ");
	sql_name(&c->gen, t->name, ".fts_idx");
	sql_add(&c->gen, " LIMIT 1");
	s = stmt_run_once(c, c->gen.text.p, (struct mk_value[]){ mk_textz(t->name), mk_int(mk_uid()) }, 2);
	/* An index without segments gets no mark. The first step stands in line behind this transaction. */
	if (s == MK_STORE_OK && sqlite3_changes(c->h) != 0)
		wake(c->db, true);
	return s;
}

void sweep_written(struct mk_backend_db *db)
{
	if (!atomic_exchange(&db->sweeper.was_written, true))
		wake(db, false);
}

void sweep_init(struct mk_backend_db *db)
{
	pthread_condattr_t attr;

	pthread_mutex_init(&db->sweeper.lock, NULL);
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(&db->sweeper.wake, &attr);
	pthread_condattr_destroy(&attr);
}

void sweep_go_on(struct mk_backend_db *db)
{
	struct sweep_request q = { 0 };

	if (choose(&db->writer, &q) == MK_STORE_OK || may_have_delayed(&db->writer))
		wake(db, true);
	forget(&q);
	sweep_written(db);
}

void sweep_fini(struct mk_backend_db *db)
{
	struct sweeper *w = &db->sweeper;

	pthread_mutex_lock(&w->lock);
	w->is_stopped = true;
	pthread_cond_signal(&w->wake);
	pthread_mutex_unlock(&w->lock);
	if (w->is_started)
		pthread_join(w->thread, NULL);
	pthread_cond_destroy(&w->wake);
	pthread_mutex_destroy(&w->lock);
}
