/*
 * account/activity.c - stores when accounts were created and last used (meerkat/activity.h)
 *
 * Nobody waits for this. An account's first use of a day is queued in memory, and a job that worker 0 starts
 * writes the queue a second later. The times have a table of their own, because each write to the rest of the
 * record makes all nodes read that again.
 */
#include "account/activity.h"

#include <meerkat/account.h>
#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/log.h>
#include <meerkat/region.h>
#include <meerkat/retention.h>
#include <pthread.h>

#include "base/map.h"
#include "store/store.h"
#include "base/ban.h"

#define DELAY_MS 1000
#define RETRY_MS 30000
#define QUEUE_MAX 200000 /* accounts, while storage is unavailable */
#define MARKS 16384

enum { C_DOMAIN, C_USER, C_CREATED, C_USED, COLUMNS };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[C_CREATED] = { "created", MK_INT, 0 },
	[C_USED] = { "used", MK_INT, 0 },
	{ 0 },
};
const struct mk_table mk_activity_table = { .size = sizeof mk_activity_table,
	.version = 1,
	.name = "account_activity",
	.columns = columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(0),
	.traits = MK_TRAIT_SURVIVES_ERASE | MK_TRAIT_EXPORTED };

/* ---- rows ------------------------------------------------------------------------------------ */

static struct mk_value *row_new(struct mk_store *st, const struct mk_jid *account, int64_t created_ms,
	int64_t used_ms)
{
	struct mk_value *row = mk_arena_alloc(mk_store_arena(st), COLUMNS * sizeof *row);

	row[C_DOMAIN] = mk_text(mk_jid_domain(account));
	row[C_USER] = mk_text(mk_jid_local(account));
	row[C_CREATED] = mk_int(created_ms);
	row[C_USED] = mk_int(used_ms);
	return row;
}

/* 1 if the account was removed or has moved since this use, 0, or -MK_EAGAIN. */
static int has_left(struct mk_store *st, const struct mk_use *use)
{
	struct mk_account_record record = { .size = sizeof record };

	if (mk_account_record(st, use->account, &record) < 0)
		return -MK_EAGAIN;
	return record.lifetime > use->uid || mk_region_is_remote(use->account);
}

/* An import stores the same time twice. */
static bool has_real_use(const struct mk_value *row)
{
	return row[C_USED].as.i != 0 && row[C_USED].as.i != row[C_CREATED].as.i;
}

static bool is_due(const struct mk_use *use, const struct mk_value *old, enum mk_use_mode mode)
{
	if (mk_domain_type(use->account) == NULL)
		return false;
	if (old == NULL)
		return mode != MK_USE_IF_KNOWN;
	return mode != MK_USE_IF_UNKNOWN &&
		(old[C_USED].as.i / MK_ACTIVITY_DAY_MS < use->time_ms / MK_ACTIVITY_DAY_MS ||
			!has_real_use(old));
}

int mk_activity_store(struct mk_store *st, const struct mk_use *uses, uint32_t n, enum mk_use_mode mode)
{
	MK_SCRATCH(st);
	const struct mk_value *rows[MK_ACTIVITY_BATCH];
	const struct mk_use *written[MK_ACTIVITY_BATCH];
	struct mk_row old[MK_ACTIVITY_BATCH];
	uint32_t count = 0;
	int left;

	if (n == 0)
		return 0;
	for (uint32_t k = 0; k < n; k++)
		rows[k] = row_new(st, uses[k].account, 0, 0);
	if (mk_get_many(st, &mk_activity_table, rows, n, old) != MK_STORE_OK)
		return -MK_EAGAIN;
	for (uint32_t k = 0; k < n; k++) {
		if (!is_due(&uses[k], old[k].v, mode) || (left = has_left(st, &uses[k])) > 0)
			continue;
		if (left < 0)
			return left;
		const int64_t created_ms = old[k].v != NULL ? old[k].v[C_CREATED].as.i : 0;

		written[count] = &uses[k];
		rows[count++] = row_new(st, uses[k].account, created_ms,
			uses[k].time_ms + (uses[k].time_ms == created_ms));
	}
	if (count != 0 && mk_store_put_rows(st, &mk_activity_table, rows, count) < 0)
		return -MK_EAGAIN;
	/* Checked again, so that a removal at the same time sees the row or is seen here. */
	for (uint32_t k = 0; k < count; k++)
		if (has_left(st, written[k]) > 0)
			mk_delete(st, &mk_activity_table, rows[k]);
	return 0;
}

/* ---- the queue ------------------------------------------------------------------------------- */

struct entry {
	struct mk_map_node by_hash;
	struct mk_list in_order;
	struct mk_use use;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* Under the lock. An entry stays until it is stored, so that readers find it. */
static struct mk_map entries;
static struct mk_list queue = { &queue, &queue };
static uint32_t queued;
static bool is_running, has_overflowed;
static bool is_scheduled; /* from the message to worker 0 until the end of the job */

static struct mk_wtimer timer;
static bool has_failed; /* the last job */

static struct entry *find(const struct mk_jid *account)
{
	struct mk_map_node *node = mk_map_find_hash(&entries, mk_jid_hash(account));

	return node != NULL ? MK_CONTAINER(node, struct entry, by_hash) : NULL;
}

static void remove_entry(struct entry *e)
{
	mk_map_remove(&entries, &e->by_hash);
	mk_list_remove(&e->in_order);
	queued--;
	mk_jid_unref(&e->use.account);
	mk_free(e);
}

/* Returns the number of entries, or an error. */
static int write_batch(struct mk_store *st)
{
	struct mk_use uses[MK_ACTIVITY_BATCH];
	uint32_t n = 0;

	pthread_mutex_lock(&lock);
	for (struct mk_list *at = queue.next; at != &queue && n < MK_ACTIVITY_BATCH; at = at->next)
		uses[n++] = MK_CONTAINER(at, struct entry, in_order)->use;
	pthread_mutex_unlock(&lock);
	if (n != 0 && mk_activity_store(st, uses, n, MK_USE_ALWAYS) < 0)
		return -MK_EAGAIN;
	pthread_mutex_lock(&lock);
	for (uint32_t k = 0; k < n; k++) {
		struct entry *e = find(uses[k].account);

		if (e != NULL && e->use.uid == uses[k].uid)
			remove_entry(e);
	}
	has_overflowed = false;
	pthread_mutex_unlock(&lock);
	return (int)n;
}

static void write_queue(struct mk_job *, void *st)
{
	int n;

	do
		n = write_batch(st);
	while (n == MK_ACTIVITY_BATCH);
	has_failed = n < 0;
	mk_store_job_end(st);
}

static void submit(struct mk_wtimer *t);

static void start_timer(void)
{
	pthread_mutex_lock(&lock);
	is_scheduled = is_running && queued != 0;
	if (is_scheduled)
		mk_wtimer_start(&timer, has_failed ? RETRY_MS : DELAY_MS, submit);
	pthread_mutex_unlock(&lock);
}

static void on_written(struct mk_job *)
{
	start_timer();
}

static void on_scheduled(struct mk_msg *)
{
	start_timer();
}

static void submit(struct mk_wtimer *t)
{
	static struct mk_job job;

	mk_wtimer_stop(t);
	job = (struct mk_job){ .run = write_queue, .done = on_written };
	mk_pool_submit(mk_store_pool(NULL), &job);
}

void mk_activity_flush(void)
{
	static struct mk_msg message;

	pthread_mutex_lock(&lock);
	if (is_running && !is_scheduled && queued != 0) {
		is_scheduled = true;
		message = (struct mk_msg){ .fn = on_scheduled };
		mk_worker_post(mk_worker(0), &message);
	}
	pthread_mutex_unlock(&lock);
}

static bool enqueue(const struct mk_jid *account)
{
	const int64_t time_ms = mk_retention_start_ms(), uid = mk_uid();

	pthread_mutex_lock(&lock);
	struct entry *e = find(account);

	if (e == NULL && is_running && queued < QUEUE_MAX) {
		e = mk_alloc(sizeof *e);
		e->use.account = mk_jid_to_bare(account);
		mk_map_insert(&entries, &e->by_hash, mk_jid_hash(account));
		mk_list_push(&queue, &e->in_order);
		queued++;
	}
	if (e != NULL) {
		e->use = (struct mk_use){ e->use.account, time_ms, uid };
	} else if (is_running && !has_overflowed) {
		has_overflowed = true;
		mk_log(NULL, MK_WARN, "until storage answers, the use of further accounts is not recorded",
			NULL);
	}
	pthread_mutex_unlock(&lock);
	return e != NULL;
}

/* ---- the interface --------------------------------------------------------------------------- */

/* The accounts that this process has seen today. One that loses its place costs another read. */
static _Atomic uint64_t marks[MARKS];
enum { MARK_USED, MARK_CREATED };

static _Atomic uint64_t *place_of(const struct mk_jid *account)
{
	return &marks[(mk_jid_hash(account) >> 32) % MARKS];
}

static uint64_t mark_of(const struct mk_jid *account, unsigned kind)
{
	return mk_jid_hash(account) + 2 * (uint64_t)(mk_wall_ms() / MK_ACTIVITY_DAY_MS) + kind;
}

void mk_account_used(const struct mk_jid *account)
{
	if (account == NULL || mk_jid_local(account).n == 0)
		return;
	const uint64_t before = *place_of(account), mark = mark_of(account, MARK_USED);

	if (before == mark || !enqueue(account))
		return;
	*place_of(account) = mark;
	/* The row of a new account has today's date already, so its use can wait for another write. */
	if (before != mark + MARK_CREATED)
		mk_activity_flush();
}

void mk_activity_created(struct mk_store *st, const struct mk_source_account *accounts, uint32_t n,
	bool is_import)
{
	const int64_t now_ms = mk_retention_start_ms();

	for (uint32_t k = 0; k < n;) {
		MK_SCRATCH(st);
		const struct mk_value *rows[MK_ACTIVITY_BATCH];
		uint32_t count = 0;

		for (; k < n && count < MK_ACTIVITY_BATCH; k++) {
			const struct mk_jid *account = accounts[k].user;

			if (accounts[k].result != 0)
				continue;
			rows[count++] = row_new(st, account, now_ms, is_import ? now_ms : 0);
			*place_of(account) = is_import ? 0 : mark_of(account, MARK_CREATED);
		}
		if (count != 0)
			mk_store_put_rows(st, &mk_activity_table, rows, count);
	}
}

int mk_account_activity(struct mk_store *st, const struct mk_jid *account, struct mk_account_activity *out)
{
	struct mk_row row;

	/* The queue comes first, because a use leaves it after it is stored. */
	pthread_mutex_lock(&lock);
	const struct entry *e = find(account);
	const int64_t queued_ms = e != NULL ? e->use.time_ms : 0;

	pthread_mutex_unlock(&lock);
	const enum mk_store_status s = mk_get(st, &mk_activity_table, row_new(st, account, 0, 0), &row);

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? -MK_ENOENT : -MK_EAGAIN;
	out->created_ms = row.v[C_CREATED].as.i;
	out->used_ms = row.v[C_USED].as.i > queued_ms ? row.v[C_USED].as.i : queued_ms;
	return 0;
}

static bool has_queued_use(const struct mk_jid *who)
{
	pthread_mutex_lock(&lock);
	bool has = find(who) != NULL;

	for (struct mk_list *at = queue.next; at != &queue && !has && mk_jid_local(who).n == 0; at = at->next)
		has = mk_str_eq(mk_jid_domain(MK_CONTAINER(at, struct entry, in_order)->use.account),
			mk_jid_domain(who));
	pthread_mutex_unlock(&lock);
	return has;
}

int mk_account_was_used(struct mk_store *st, const struct mk_jid *account)
{
	struct mk_cursor c = { .table = &mk_activity_table,
		.partition = mk_jid_local(account).n != 0 ? row_new(st, account, 0, 0) : NULL,
		.domain = mk_jid_domain(account),
		.must_finish = true };

	if (has_queued_use(account))
		return 1;
	MK_EACH_ROW(row, st, &c)
		if (has_real_use(row->v))
			return 1;
	return c.status == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

/* ---- start and stop -------------------------------------------------------------------------- */

static void set_running(bool runs)
{
	pthread_mutex_lock(&lock);
	is_running = runs;
	pthread_mutex_unlock(&lock);
}

static void start(struct mk_worker *w, void *)
{
	if (w->index != 0)
		return;
	set_running(true);
	mk_activity_survey_start();
}

static void hurry(struct mk_worker *w, void *)
{
	if (w->index != 0)
		return;
	mk_activity_survey_interrupt();
	if (mk_wtimer_is_running(&timer) && !has_failed)
		submit(&timer);
}

static void stop(struct mk_worker *w, void *arg)
{
	if (w->index != 0)
		return;
	set_running(false);
	hurry(w, arg);
	mk_wtimer_stop(&timer);
	mk_activity_survey_stop();
}

void mk_activity_start(void)
{
	mk_workers_call(start, NULL);
}

void mk_activity_hurry(void)
{
	mk_workers_call(hurry, NULL);
}

void mk_activity_stop(void)
{
	mk_workers_call(stop, NULL);
}

void mk_activity_free(void)
{
	while (queued != 0)
		remove_entry(MK_CONTAINER(queue.next, struct entry, in_order));
	mk_map_fini(&entries);
}
