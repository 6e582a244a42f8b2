/*
 * sqlite/writer.c - waiting writes become one transaction
 *
 * A commit costs an fdatasync however much is in it. The first caller to come
 * leads: it takes all requests that wait (its own among them), runs them one
 * after the other on the writer connection, commits once, and tells each its
 * own result. Who came meanwhile waits; the first of them leads next. So a
 * lone write costs no switch of threads, and a hundred cost one sync.
 */
#include "space.h"

static bool is_fine(enum mk_store_status s)
{
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND;
}

static void fail_all(struct request *first, enum mk_store_status s)
{
	for (struct request *r = first; r != NULL; r = r->next)
		r->status = s;
}

/* Runs r within the transaction; can_undo: if r fails, all of the transaction may be undone.
 * false: the transaction is lost. */
static bool run_one(struct mk_backend_conn *w, struct request *r, bool can_undo)
{
	bool has_savepoint = !r->one_statement && !can_undo;
	int rc = has_savepoint ? conn_exec(w, "SAVEPOINT r") : SQLITE_OK;

	if (rc != SQLITE_OK) {
		status_of(w, rc);
		return false;
	}
	r->status = r->run(w, r);
	/* Some errors (a full disk) roll everything back by themselves. Damage prevents a commit. */
	if (sqlite3_get_autocommit(w->h) || (w->met_damage && !can_undo))
		return false;
	if (!has_savepoint)
		return true;
	if (!is_fine(r->status) && conn_exec(w, "ROLLBACK TO r") != SQLITE_OK)
		return false;
	return conn_exec(w, "RELEASE r") == SQLITE_OK;
}

static bool are_repeatable(const struct request *first)
{
	for (const struct request *r = first; r != NULL; r = r->next)
		if (!r->one_statement && !r->is_repeatable)
			return false;
	return true;
}

/*
 * Runs several requests; false: the transaction is lost. A savepoint has SQLite copy each page before it
 * changes, mostly to a file. So the requests run without one, until one fails after it has changed rows.
 * Then all run again, each behind a savepoint.
 */
static bool run_group(struct mk_backend_conn *w, struct request *first)
{
	bool is_optimistic = are_repeatable(first);

	for (struct request *r = first; r != NULL;) {
		int changes = sqlite3_total_changes(w->h);

		if (!run_one(w, r, is_optimistic) || w->met_damage || w->met_full)
			return false;
		if (!is_optimistic || is_fine(r->status) || r->one_statement ||
		    (r->status == MK_STORE_CONFLICT && sqlite3_total_changes(w->h) == changes)) {
			r = r->next;
			continue;
		}
		if (status_of(w, conn_exec(w, "ROLLBACK; BEGIN IMMEDIATE")) != MK_STORE_OK)
			return false;
		is_optimistic = false;
		r = first;
	}
	return true;
}

static void run_all(struct mk_backend_db *db, struct request *first)
{
	struct mk_backend_conn *w = &db->writer;

	w->met_damage = w->met_full = false;
	if (w->h == NULL && conn_init(w, db, true) < 0) {
		fail_all(first, MK_STORE_RETRY);
		return;
	}
	int rc = conn_exec_kept(w, &w->begin_writing, "BEGIN IMMEDIATE");
	if (rc != SQLITE_OK) {
		status_of(w, rc);
		fail_all(first, MK_STORE_RETRY);
		conn_fini(w);
		return;
	}
	bool is_alone = first->next == NULL;
	bool kept = is_alone ? run_one(w, first, true) : run_group(w, first);
	if (kept && is_alone && !is_fine(first->status)) {
		if (conn_exec(w, "ROLLBACK") != SQLITE_OK)
			conn_fini(w);
		return;
	}
	if (kept) {
		rc = conn_exec_kept(w, &w->commit, "COMMIT");
		if (rc == SQLITE_OK) {
			db->commits++;
			sweep_written(db);
			return;
		}
		status_of(w, rc);
	}
	/* What a request learned may rest on one before it that is undone now:
	 * all must try again. Only if the last sync failed nobody can say what
	 * a restart would find. */
	bool uncertain = kept && (rc == SQLITE_IOERR_FSYNC || rc == SQLITE_IOERR_DIR_FSYNC);
	fail_all(first, uncertain ? MK_STORE_UNCERTAIN : MK_STORE_RETRY);
	if (!sqlite3_get_autocommit(w->h))
		conn_exec(w, "ROLLBACK");
	/* The last connection to close would remove the WAL, and give its space away. */
	if (!w->met_full || !sqlite3_get_autocommit(w->h))
		conn_fini(w);
}

/* r is not part of a list. */
static void run_alone(struct mk_backend_db *db, struct request *r)
{
	run_all(db, r);
	r->met_damage = db->writer.met_damage;
	r->met_full = db->writer.met_full;
}

/* r has found the disk full. It gets an empty WAL, and then its share of the reserve. SQLite's temporary
 * files may be on the same disk. */
static void run_on_full_disk(struct mk_backend_db *db, struct request *r)
{
	struct mk_backend_conn *w = &db->writer;

	if (w->h != NULL)
		conn_exec(w, "PRAGMA temp_store = MEMORY");
	space_recycle(w);
	run_alone(db, r);
	if (r->met_full && r->reserve != MK_RESERVE_NONE) {
		space_release(db, r->reserve);
		run_alone(db, r);
	}
	space_recycle(w);
	if (w->h != NULL)
		conn_exec(w, "PRAGMA temp_store = DEFAULT");
	if (r->met_full)
		r->status = MK_BACKEND_FULL;
}

/* As run_all, but a request that meets a damaged page or a full disk does not make the others fail. */
static void run_together(struct mk_backend_db *db, struct request *first)
{
	bool is_alone = first->next == NULL;

	run_all(db, first);
	bool met_damage = db->writer.met_damage, met_full = db->writer.met_full;
	for (struct request *r = first; r != NULL && (met_damage || met_full); r = r->next) {
		struct request *next = r->next;

		r->next = NULL;
		r->met_damage = met_damage;
		r->met_full = met_full;
		if (!is_alone)
			run_alone(db, r);
		if (r->met_full)
			run_on_full_disk(db, r);
		r->next = next;
	}
}

/* Moves the requests that run outside a transaction to a list of their own. */
static struct request *take_outside(struct request **list)
{
	struct request *outside = NULL;

	for (struct request *r; (r = *list) != NULL;) {
		if (!r->is_outside) {
			list = &r->next;
			continue;
		}
		*list = r->next;
		r->next = outside;
		outside = r;
	}
	return outside;
}

/* The list is whole again afterwards. */
static void run_list(struct mk_backend_db *db, struct request **list)
{
	struct request *outside = take_outside(list);
	struct mk_backend_conn *w = &db->writer;

	if (*list != NULL)
		run_together(db, *list);
	for (struct request *r = outside; r != NULL; r = outside) {
		outside = r->next;
		r->status = w->h != NULL || conn_init(w, db, true) == 0 ? r->run(w, r) : MK_STORE_RETRY;
		r->next = *list;
		*list = r;
	}
}

/* Under db->lock. */
static void pass_lead(struct mk_backend_db *db)
{
	db->is_led = db->first != NULL;
	if (db->is_led) {
		db->first->leads = true;
		pthread_cond_signal(db->first->wake);
	}
}

enum mk_store_status write_submit(struct mk_backend_conn *c, struct request *r)
{
	struct mk_backend_db *db = c->db;

	r->next = NULL;
	r->wake = &c->wake;
	r->done = r->leads = r->met_damage = r->met_full = false;
	pthread_mutex_lock(&db->lock);
	*db->last = r;
	db->last = &r->next;
	while (db->is_led && !r->done && !r->leads)
		pthread_cond_wait(r->wake, &db->lock);
	if (r->done) {
		pthread_mutex_unlock(&db->lock);
		return r->status;
	}
	db->is_led = true;
	struct request *all = db->first;
	db->first = NULL;
	db->last = &db->first;
	pthread_mutex_unlock(&db->lock);

	run_list(db, &all);

	pthread_mutex_lock(&db->lock);
	for (struct request *x = all, *next; x != NULL; x = next) {
		next = x->next;        /* x's stack is its caller's again once done */
		x->done = true;
		if (x != r)
			pthread_cond_signal(x->wake);
	}
	pass_lead(db);
	pthread_mutex_unlock(&db->lock);
	return r->status;
}

enum mk_store_status write_submit_alone(struct mk_backend_db *db, struct request *r)
{
	struct mk_backend_conn turn = { .db = db };    /* only to wait with    */

	pthread_cond_init(&turn.wake, NULL);
	enum mk_store_status s = write_submit(&turn, r);
	pthread_cond_destroy(&turn.wake);
	return s;
}

struct mk_backend_conn *reader_borrow(struct mk_backend_conn *c)
{
	struct mk_backend_db *db = c->db;
	const uint64_t commits = db->commits;

	/* A transaction of c must not see later commits. */
	if (c->commits_seen == commits || c->dump != NULL || !sqlite3_get_autocommit(c->h))
		return c;
	pthread_mutex_lock(&db->lock);
	const bool is_idle = !db->is_led && db->writer.h != NULL;

	db->is_led |= is_idle;
	pthread_mutex_unlock(&db->lock);
	if (!is_idle)
		c->commits_seen = commits;
	return is_idle ? &db->writer : c;
}

void reader_return(struct mk_backend_conn *borrowed)
{
	struct mk_backend_db *db = borrowed->db;

	if (borrowed != &db->writer)
		return;
	pthread_mutex_lock(&db->lock);
	pass_lead(db);
	pthread_mutex_unlock(&db->lock);
}
