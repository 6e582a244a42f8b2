/*
 * mam/waits.c - what is to be delivered when its recipient comes (XEP-0160)
 *
 * A message that comes while its recipient has no session is appended with BOX_WAITS, and
 * waits as long as it is behind the account's cursor: delivering writes nothing else. For
 * that, such rows are appended in the order of their ids, and whoever reads sees all that
 * were. There is a cursor for each node that appends, as rows of different nodes need not
 * become visible in their order. It only goes forward.
 *
 * What comes to wait in another way stands in a list until it is delivered, wherever the
 * cursor is: what a session gives back, what came to sessions that don't take messages, and
 * what was overtaken by a later one on its way here. So does a row with BOX_WAITS that a node
 * has written late (late.c). If the reader finds that one ahead of the cursor, it drops the entry.
 *
 * What the journal hands back at start may have its row already, as one that does not
 * wait. There may be thousands: such messages are kept, and with them the journal's records,
 * until a job has put them into the list in batches. Who looks at what waits does that for
 * the account's first.
 *
 * The account's home; jobs hold the account, but for the one with the journal's.
 */
#include <meerkat/append.h>
#include <meerkat/delivery.h>
#include <meerkat/hash.h>
#include <meerkat/reads.h>
#include <meerkat/update.h>
#include <pthread.h>
#include <stdatomic.h>

#include "moved.h"

/* Ids of a node that the account has no cursor of may be this much older. */
#define SKEW_MS (10 * 60 * 1000)
/* So many rows that don't wait are looked through again and again, not more. */
#define PASS 1000
/* When they are passed, the cursors of other nodes follow at this distance. */
#define FOLLOW_MS (24 * 60 * 60 * 1000)

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "node", MK_INT, MK_COL_SORT },       /* who gave the id               */
	{ "delivered", MK_INT, 0 },            /* ids up to this one            */
	{ 0 }
};
const struct mk_table archive_cursor = { .size = sizeof archive_cursor, .version = 1,
	.name = "archive_cursor", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "archive_queue" };

static const struct mk_column waiting_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ 0 }
};
const struct mk_table archive_waiting = { .size = sizeof archive_waiting, .version = 1,
	.name = "archive_waiting", .columns = waiting_columns, .flags = MK_TABLE_OWNED,
	.traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(MK_NEED_BATCH), .group = "archive_queue", .duplicates = MK_DUPLICATES_OVERWRITE };

/* ---- what was appended as waiting ------------------------------------------------- */

/* The last few thousand: a "no" may be wrong, and costs a job. */
#define NOTES 8192
static _Atomic uint64_t notes[NOTES];
static int64_t first_id;               /* what is older is from before the start */
static int64_t loaded_ms;

void waits_load(void)
{
	loaded_ms = mk_wall_ms();
	first_id = mk_uid();
}

static uint64_t account_hash(const struct mk_jid *account)
{
	return hash_more(MK_FNV64_INIT, mk_jid_bare(account));
}

static _Atomic uint64_t *place_of(int64_t id)
{
	return &notes[((uint64_t)id * UINT64_C(0x9e3779b97f4a7c15)) >> 51];
}

/* Of each account (several share a place: a "no" may be wrong here, too) the last one that
 * was appended so. What is not behind it may be behind the cursor already. */
#define NEWEST 8192
static _Atomic int64_t newest[NEWEST];

static bool is_newest(uint64_t hash, int64_t id)
{
	_Atomic int64_t *place = &newest[(hash >> 32 ^ hash) % NEWEST];
	int64_t last = atomic_load_explicit(place, memory_order_relaxed);

	while (id > last)
		if (atomic_compare_exchange_weak(place, &last, id))
			return true;
	return false;
}

void waits_pass(const struct mk_jid *account, int64_t id) { is_newest(account_hash(account), id); }

static bool has_awake_session(const struct mk_entity *e)
{
	const struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL;

	while (s != NULL && mk_session_is_dormant(s))
		s = mk_session_next(s);
	return s != NULL;
}

bool waits_note(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_inst *offline;
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	int64_t id = mk_stanza_uid(ev->stanza);
	uint64_t hash;

	if (has_awake_session(ev->entity) || type == MK_TYPE_GROUPCHAT || type == MK_TYPE_HEADLINE ||
	    mk_ev_is_taken(ev) || mk_service_get(i, "offline", 1, &offline) == NULL)
		return false;
	hash = account_hash(ev->to);
	/* The journal's come in any order, and go through waits_late(). */
	if (id > first_id && !is_newest(hash, id))
		return false;
	/* Its row may be there without BOX_WAITS, and appending does not change that row. */
	if (id > first_id && mk_ev_is_replay(ev))
		return false;
	/* The sender may have no acknowledgements: until the row is written the journal
	 * has it. */
	mk_stanza_keep(ev->stanza);
	atomic_store_explicit(place_of(id), (uint64_t)id ^ hash, memory_order_release);
	return true;
}

bool svc_is_waiting(struct mk_inst *i, const struct mk_jid *account, int64_t id)
{
	uint64_t mine = (uint64_t)id ^ account_hash(account);

	(void)i;
	/* Once: if it comes again, it was delivered meanwhile. */
	return atomic_compare_exchange_strong(place_of(id), &mine, 0);
}

/* ---- cursors ------------------------------------------------------------------------ */

static int64_t node_of(int64_t id) { return id >> 12 & 1023; }

static const struct mk_range all_cursors = { .size = sizeof all_cursors, .limit = 1024 };

struct cursors { struct mk_rows rows; };

static enum mk_store_status cursors_read(struct mk_store *st, struct owner o, struct cursors *c)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	enum mk_store_status s = mk_query(st, &archive_cursor, partition, &all_cursors, &c->rows);

	/* What comes from now on must be behind it, even if the clock was ahead once. */
	for (uint32_t k = 0; s == MK_STORE_OK && k < c->rows.n; k++)
		mk_uid_seen(c->rows.row[k].v[3].as.i);
	return s;
}

/* Up to where ids of that node were delivered; 0: none. */
static int64_t cursor_of(const struct cursors *c, int64_t node)
{
	for (uint32_t k = 0; k < c->rows.n; k++)
		if (c->rows.row[k].v[2].as.i == node)
			return c->rows.row[k].v[3].as.i;
	return 0;
}

/* What is not above it waits no longer, whoever gave its id. */
static int64_t lowest(const struct cursors *c)
{
	int64_t low = c->rows.n != 0 ? INT64_MAX : 0;

	for (uint32_t k = 0; k < c->rows.n; k++)
		if (c->rows.row[k].v[3].as.i < low)
			low = c->rows.row[k].v[3].as.i;
	if (low == 0)
		return 0;
	low = mk_uid_at(mk_uid_wall_ms(low) - SKEW_MS);
	return low > 0 ? low : 0;
}

static bool waits_by_itself(const struct cursors *c, const struct entry *e)
{
	return (e->flags & BOX_WAITS) && e->id > cursor_of(c, node_of(e->id)) && e->id > lowest(c);
}

/* Up to id, as part of a batch; nothing if it is there already. How many writes: 0, 1. */
static uint32_t cursor_write(struct mk_store *st, struct owner o, const struct cursors *c,
	int64_t id, struct mk_write *w)
{
	struct mk_value row[] = { mk_text(o.domain), mk_text(o.user), mk_int(node_of(id)), mk_int(id) };
	struct mk_value *kept;

	*w = (struct mk_write){ MK_WRITE_PUT, &archive_cursor, NULL, MK_NEW };
	for (uint32_t k = 0; k < c->rows.n; k++) {
		if (c->rows.row[k].v[2].as.i != node_of(id))
			continue;
		if (c->rows.row[k].v[3].as.i >= id)
			return 0;
		w->expect = c->rows.row[k].version;
	}
	kept = mk_arena_alloc(mk_store_arena(st), sizeof row);
	memcpy(kept, row, sizeof row);
	w->row = kept;
	return 1;
}

enum mk_store_status waits_cancel(struct mk_store *st, const struct mk_value *row)
{
	const struct owner o = { mk_value_str(&row[0]), mk_value_str(&row[1]) };
	struct mk_write w;
	struct cursors c;
	enum mk_store_status s = cursors_read(st, o, &c);

	if (s == MK_STORE_OK && cursor_write(st, o, &c, row[2].as.i, &w) != 0)
		s = mk_batch(st, &w, 1, NULL);
	if (s == MK_STORE_OK)
		s = mk_delete(st, &archive_waiting, row);
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s == MK_STORE_CONFLICT ? MK_STORE_RETRY : s;
}

/* ---- the list -------------------------------------------------------------------------- */

/* Ids in it above after, in their order. */
static enum mk_store_status list_read(struct mk_store *st, struct owner o, int64_t after,
	uint32_t limit, struct mk_rows *out)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) }, bound = mk_int(after);
	struct mk_range r = { .size = sizeof r, .after = &bound, .limit = limit };
	enum mk_store_status s = see_appended_to(st, o, &archive_waiting);

	return s == MK_STORE_OK ? mk_query(st, &archive_waiting, partition, &r, out) : s;
}

void waits_append(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct owner o = owner_of_account(ev->to);
	struct mk_value row[] = { mk_text(o.domain), mk_text(o.user), mk_int(mk_stanza_uid(ev->stanza)) };

	/* The sender may have no acknowledgements: the journal has the message until the row is written. */
	mk_stanza_keep(ev->stanza);
	mk_append_deferred(i, ev, &archive_waiting, row,
		mk_ev_is_journaled(ev) ? MK_REPLAY_DELIVERY : MK_REPLAY_NONE);
	box_note_appended(o, &archive_waiting);
}

static void list_write(struct mk_store *st, struct owner o, uint32_t op, int64_t id,
	struct mk_write *w)
{
	struct mk_value row[] = { mk_text(o.domain), mk_text(o.user), mk_int(id) };
	struct mk_value *kept = mk_arena_alloc(mk_store_arena(st), sizeof row);

	memcpy(kept, row, sizeof row);
	*w = (struct mk_write){ op, &archive_waiting, kept, MK_ANY };
}

/* Those that don't wait by themselves, of n ids; found (may be NULL): which are in the archive. */
static enum mk_store_status list_add(struct mk_store *st, struct owner o, const int64_t *ids,
	uint32_t n, bool *found)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), n * sizeof *w + 1);
	struct box_page page = { 0 };
	struct cursors c;
	enum mk_store_status s = box_find(st, o, ids, n, &page);
	uint32_t m = 0;

	for (uint32_t k = 0, x = 0; s == MK_STORE_OK && found != NULL && k < n; k++) {
		found[k] = x < page.n && page.e[x].id == ids[k];
		x += found[k];
	}
	if (s == MK_STORE_OK && page.n != 0)
		s = cursors_read(st, o, &c);
	for (uint32_t k = 0; s == MK_STORE_OK && k < page.n; k++)
		if (!waits_by_itself(&c, &page.e[k]))
			list_write(st, o, MK_WRITE_PUT, page.e[k].id, &w[m++]);
	return s == MK_STORE_OK && m != 0 ? mk_batch(st, w, m, NULL) : s;
}

/* ---- what the journal handed back ------------------------------------------------------- */

#define BATCH   500
#define BATCHES 20                     /* of a job                              */
#define AGAIN_MS 1000                  /* storage was away                      */

struct late {
	struct late *next;
	struct mk_jid *account;        /* ref                                   */
	struct mk_stanza *stanza;      /* ref: the journal has it meanwhile     */
};
struct waits {
	_Atomic uint32_t refs;         /* the instance's, and a job's: done may come
	                                * after stop()                          */
	pthread_mutex_t lock;
	pthread_cond_t marked;         /* busy was cleared                      */
	struct late *first, **end;     /* in the order in which they came       */
	const struct mk_jid *busy;     /* whose are being marked by the job     */
	bool has_job;                  /* or a timer that starts it             */
	bool ran, failed;              /* the job's, for its done               */
	struct id_set delivered;       /* see note_delivered                    */
	mk_usec replayed;              /* when the journal was last active      */
};

struct waits *waits_new(void)
{
	struct waits *w = mk_alloc(sizeof *w);

	pthread_mutex_init(&w->lock, NULL);
	pthread_cond_init(&w->marked, NULL);
	w->end = &w->first;
	w->refs = 1;
	w->replayed = mk_now_usec();
	return w;
}

static void late_free(struct late *l)
{
	while (l != NULL) {
		struct late *next = l->next;
		mk_stanza_unref(&l->stanza);
		mk_jid_unref(&l->account);
		mk_free(l);
		l = next;
	}
}

static void waits_unref(struct waits *w)
{
	if (atomic_fetch_sub(&w->refs, 1) != 1)
		return;
	id_set_clear(&w->delivered);
	pthread_cond_destroy(&w->marked);
	pthread_mutex_destroy(&w->lock);
	mk_free(w);
}

void waits_free(struct waits **w)
{
	struct late *l;

	if (*w == NULL)
		return;
	pthread_mutex_lock(&(*w)->lock);
	l = (*w)->first;
	(*w)->first = NULL;
	(*w)->end = &(*w)->first;
	pthread_mutex_unlock(&(*w)->lock);
	late_free(l);
	waits_unref(*w);
	*w = NULL;
}

static struct waits *waits_of(struct mk_inst *i)
{
	return ((struct mam *)mk_inst_data(i))->waits;
}

/* Takes up to n of an account's out of the list; with the lock. */
static struct late *late_take(struct waits *w, const struct mk_jid *account, uint32_t n)
{
	struct late *taken = NULL, **end = &taken, **at = &w->first;

	while (*at != NULL && n > 0) {
		struct late *l = *at;
		if (!mk_jid_bare_eq(l->account, account)) {
			at = &l->next;
			continue;
		}
		*at = l->next;
		if (w->end == &l->next)
			w->end = at;
		l->next = NULL;
		*end = l;
		end = &l->next;
		n--;
	}
	return taken;
}

static void late_give_back(struct waits *w, struct late *l)
{
	struct late **end = &l;

	while (*end != NULL)
		end = &(*end)->next;
	*end = w->first;
	if (w->first == NULL)
		w->end = end;
	w->first = l;
}

/* Up to BATCH of one account. */
static enum mk_store_status late_mark(struct mk_store *st, const struct mk_jid *account,
	const struct late *l)
{
	int64_t ids[BATCH];
	uint32_t n = 0;

	for (; l != NULL && n < BATCH; l = l->next)
		ids[n++] = mk_stanza_uid(l->stanza);
	return list_add(st, owner_of_account(account), ids, n, NULL);
}

static void late_job(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct waits *w = waits_of(i);
	enum mk_store_status s = MK_STORE_OK;

	(void)data;
	pthread_mutex_lock(&w->lock);
	w->ran = true;
	for (int k = 0; k < BATCHES && s == MK_STORE_OK && w->first != NULL; k++) {
		struct late *l = late_take(w, w->first->account, BATCH);
		w->busy = l->account;
		pthread_mutex_unlock(&w->lock);
		s = late_mark(st, l->account, l);
		pthread_mutex_lock(&w->lock);
		w->busy = NULL;
		if (s != MK_STORE_OK) {
			late_give_back(w, l);
			l = NULL;
		}
		pthread_cond_broadcast(&w->marked);
		pthread_mutex_unlock(&w->lock);
		late_free(l);
		pthread_mutex_lock(&w->lock);
	}
	w->failed = s != MK_STORE_OK;
	pthread_mutex_unlock(&w->lock);
}

static void late_done(struct mk_inst *i, void *data);

/* mk_timer_fn, too. */
static void late_start(struct mk_inst *i, void *data)
{
	struct waits *w = data;

	atomic_fetch_add(&w->refs, 1);
	mk_job(i, late_job, late_done, w);
}

static void late_done(struct mk_inst *i, void *data)
{
	struct waits *w = data;
	bool failed, more;

	pthread_mutex_lock(&w->lock);
	/* If it did not run, the instance stops. */
	more = w->has_job = w->ran && w->first != NULL;
	failed = w->failed;
	w->ran = false;
	pthread_mutex_unlock(&w->lock);
	if (more && failed)
		mk_timer_start(i, AGAIN_MS, late_start, w);
	else if (more)
		late_start(i, w);
	waits_unref(w);
}

void waits_late(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct waits *w = waits_of(i);
	struct late *l;
	bool starts;

	if (mk_stanza_uid(ev->stanza) > first_id)
		return;
	l = mk_alloc(sizeof *l);
	l->account = mk_jid_to_bare(ev->to);
	l->stanza = mk_stanza_ref(ev->stanza);
	pthread_mutex_lock(&w->lock);
	*w->end = l;
	w->end = &l->next;
	starts = !w->has_job;
	w->has_job = true;
	pthread_mutex_unlock(&w->lock);
	if (starts)
		late_start(i, w);
}

/* In a job that holds the account: none of it is in the list when this returns. */
static enum mk_store_status late_settle(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *account)
{
	struct waits *w = waits_of(i);
	enum mk_store_status s = MK_STORE_OK;
	struct late *l;

	pthread_mutex_lock(&w->lock);
	while (w->busy != NULL && mk_jid_bare_eq(w->busy, account))
		pthread_cond_wait(&w->marked, &w->lock);
	while (s == MK_STORE_OK && w->first != NULL &&
	       (l = late_take(w, account, BATCH)) != NULL) {
		pthread_mutex_unlock(&w->lock);
		s = late_mark(st, account, l);
		pthread_mutex_lock(&w->lock);
		if (s != MK_STORE_OK)
			late_give_back(w, l);
		else
			late_free(l);
	}
	pthread_mutex_unlock(&w->lock);
	return s;
}

/* ---- messages that were delivered before the journal replays them ---------------------- */

#define DELIVERED_MAX      (1u << 22)  /* 64 MB                                 */
#define DELIVERED_MAX_IDLE (1u << 15)  /* if no replay is going on              */
#define REPLAY_IDLE_USEC   (INT64_C(600) * 1000000)

/* Remembers those of n ascending ids that are from before the start, so that a replay skips them. */
static void note_delivered(struct mk_inst *i, uint64_t hash, const int64_t *id, uint32_t n)
{
	struct waits *w = waits_of(i);
	bool is_idle, has_overflowed = false;

	if (n == 0 || id[0] > first_id)
		return;
	pthread_mutex_lock(&w->lock);
	is_idle = mk_now_usec() - w->replayed > REPLAY_IDLE_USEC;
	if (w->delivered.n + n > (is_idle ? DELIVERED_MAX_IDLE : DELIVERED_MAX)) {
		id_set_clear(&w->delivered);
		has_overflowed = !is_idle;
	}
	for (uint32_t k = 0; k < n && id[k] <= first_id; k++)
		id_set_add(&w->delivered, (uint64_t)id[k] ^ hash);
	pthread_mutex_unlock(&w->lock);
	if (has_overflowed)
		mk_log(i, MK_WARN, "too many deliveries to remember; a replay may repeat some", "limit=%u",
			DELIVERED_MAX);
}

bool is_from_quarantine(const struct mk_stanza *s)
{
	return mk_stanza_time(s) > loaded_ms && mk_stanza_time(s) > mk_uid_time(mk_stanza_uid(s));
}

bool waits_was_delivered(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	int64_t id = mk_stanza_uid(ev->stanza);
	struct waits *w;
	bool is_delivered;

	if (id > first_id)
		return false;
	/* An operator retries it from the quarantine, which may have taken it on its way to the client. */
	if (is_from_quarantine(ev->stanza))
		return false;
	w = waits_of(i);
	pthread_mutex_lock(&w->lock);
	w->replayed = mk_now_usec();
	is_delivered = id_set_has(&w->delivered, (uint64_t)id ^ account_hash(ev->to));
	pthread_mutex_unlock(&w->lock);
	return is_delivered;
}

/* ---- the service ---------------------------------------------------------------------- */

int svc_wait(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t id)
{
	bool found = false;
	enum mk_store_status s = list_add(st, owner_of_account(account), &id, 1, &found);

	(void)i;
	return s == MK_STORE_OK && !found ? -MK_ENOENT : mk_store_code(s);
}

int svc_wait_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const int64_t *ids, uint32_t n, bool *found)
{
	(void)i;
	return mk_store_code(list_add(st, owner_of_account(account), ids, n, found));
}

/* For limit entries of both kinds; made when there is one, as nothing waits at most logins. */
static struct entry *room_for(struct mk_store *st, struct entry **e, uint32_t limit)
{
	if (*e == NULL)
		*e = mk_arena_alloc(mk_store_arena(st), 2 * limit * sizeof **e + 1);
	return *e;
}

/* Rows that wait by themselves, with ids above after. */
static enum mk_store_status rows_waiting(struct mk_store *st, struct owner o, int64_t after,
	const struct cursors *c, uint32_t limit, struct entry **e, uint32_t *n)
{
	struct box_range r = { .after = lowest(c), .before = INT64_MAX, .waits = true,
		.limit = limit };
	struct box_page page = { .more = true };
	enum mk_store_status s = MK_STORE_OK;

	if (r.after < after)
		r.after = after;
	*n = 0;
	while (s == MK_STORE_OK && *n < limit && page.more) {
		/* A few that were delivered may stand before them. */
		s = box_rows(st, o, &r, &page);
		for (uint32_t k = 0; s == MK_STORE_OK && k < page.n && *n < limit; k++) {
			r.after = page.e[k].id;
			if (page.e[k].id > cursor_of(c, node_of(page.e[k].id)))
				room_for(st, e, limit)[(*n)++] = page.e[k];
		}
	}
	return s;
}

/* Nothing waits: the next search begins here, or each one would look through all that has
 * come since something did. */
static void pass(struct mk_store *st, struct owner o, const struct mk_jid *account,
	const struct cursors *c)
{
	struct box_range r = { .after = lowest(c), .before = INT64_MAX, .limit = PASS };
	int64_t now = mk_uid(), settled = mk_uid_at(mk_uid_wall_ms(now) - FOLLOW_MS);
	struct mk_write *w;
	uint64_t n;
	uint32_t m;

	if (box_count(st, o, &r, &n) != MK_STORE_OK || n < PASS)
		return;
	/* What is on its way with a lower id does not wait by itself then. */
	is_newest(account_hash(account), now);
	w = mk_arena_alloc(mk_store_arena(st), (c->rows.n + 1) * sizeof *w);
	m = cursor_write(st, o, c, now, w);
	/* A search begins at the lowest cursor, and that of a node that has left would stay for ever. */
	for (uint32_t k = 0; k < c->rows.n; k++)
		if (c->rows.row[k].v[2].as.i != node_of(now))
			m += cursor_write(st, o, c, settled | c->rows.row[k].v[2].as.i << 12, &w[m]);
	if (m != 0)
		mk_batch(st, w, m, NULL);
}

static int entry_order(const void *pa, const void *pb)
{
	const struct entry *a = pa, *b = pb;

	return a->id < b->id ? -1 : a->id > b->id;
}

/* The first of the list, behind n others in e. Those that are no longer in the archive (a quota
 * took them) leave it, and so do those that are among the others. */
static enum mk_store_status listed(struct mk_store *st, struct owner o, uint32_t limit,
	struct entry **e, uint32_t *n)
{
	const uint32_t others = *n;
	struct box_page page = { 0 };
	struct mk_write *w;
	struct mk_rows rows;
	enum mk_store_status s = list_read(st, o, 0, limit, &rows);
	uint32_t m = 0;
	int64_t *ids;

	if (s != MK_STORE_OK || rows.n == 0)
		return s;
	ids = mk_arena_alloc(mk_store_arena(st), rows.n * sizeof *ids);
	for (uint32_t k = 0; k < rows.n; k++)
		ids[k] = rows.row[k].v[2].as.i;
	s = box_find(st, o, ids, rows.n, &page);
	if (s != MK_STORE_OK)
		return s;
	w = mk_arena_alloc(mk_store_arena(st), rows.n * sizeof *w);
	for (uint32_t k = 0, x = 0; k < rows.n; k++) {
		const struct entry *row = x < page.n && page.e[x].id == ids[k] ? &page.e[x++] : NULL;

		if (row != NULL && !bsearch(row, room_for(st, e, limit), others, sizeof **e, entry_order))
			(*e)[(*n)++] = *row;
		else if (row != NULL || !box_may_lack(ids[k]))
			list_write(st, o, MK_WRITE_DELETE, ids[k], &w[m++]);
	}
	return m != 0 ? mk_batch(st, w, m, NULL) : s;
}

/* What svc_waiting() gives, without what is in the peer's rows: *e, in the job's arena. */
static enum mk_store_status waiting_rows(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *account, int64_t after, uint32_t limit, struct cursors *c,
	struct entry **e, uint32_t *n)
{
	struct owner o = owner_of_account(account);
	enum mk_store_status s = late_settle(i, st, account);
	uint32_t own;

	*e = NULL;
	*n = 0;
	if (s == MK_STORE_OK)
		s = cursors_read(st, o, c);
	if (s == MK_STORE_OK)
		s = rows_waiting(st, o, after, c, limit, e, n);
	own = *n;
	if (s == MK_STORE_OK)
		s = listed(st, o, limit, e, n);
	if (*n != own)
		qsort(*e, *n, sizeof **e, entry_order);
	if (*n > limit)
		*n = limit;
	return s;
}

void svc_waiting_ahead(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t after,
	uint32_t limit)
{
	struct owner o = owner_of_account(account);
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) }, zero = mk_int(0);
	struct mk_range list = { .size = sizeof list, .after = &zero, .limit = limit };
	struct mk_read read = { .op = MK_READ_QUERY, .table = &archive_cursor, .key = partition,
		.range = &all_cursors };
	struct box_range r = { .before = INT64_MAX, .limit = PASS };
	struct cursors c;

	/* The list must not be read while late_job still adds to it. The other reads depend on the cursors,
	 * which a login has fetched already. */
	if (undecided_settle(st, o) != MK_STORE_OK ||
	    late_settle(i, st, account) != MK_STORE_OK || !mk_read_ahead(st, &read) ||
	    see_appended(st, o) != MK_STORE_OK || cursors_read(st, o, &c) != MK_STORE_OK)
		return;
	r.after = lowest(&c);
	if (after == 0)
		box_ahead(st, o, &r, true);
	r = (struct box_range){ .after = r.after > after ? r.after : after, .before = INT64_MAX,
		.waits = true, .limit = limit };
	box_ahead(st, o, &r, false);
	read.table = &archive_waiting;
	read.range = &list;
	mk_read_ahead(st, &read);
}

int svc_waiting(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	int64_t after, uint32_t limit, void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg)
{
	struct owner o = owner_of_account(account);
	struct mk_archive_entry entry;
	struct cursors c = { 0 };
	struct entry *e;
	uint32_t n;
	enum mk_store_status s = waiting_rows(i, st, account, after, limit, &c, &e, &n);

	if (s == MK_STORE_OK && n == 0 && after == 0)
		pass(st, o, account, &c);
	if (s == MK_STORE_OK)
		s = box_bodies(st, o, e, n);
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	for (uint32_t k = 0; k < n; k++) {
		entry_out(st, o, &e[k], &entry);
		fn(arg, &entry);
	}
	return (int)n;
}

/* Of n ids, in their order, those that are in the list leave it: *w, and is_listed. */
static enum mk_store_status list_take(struct mk_store *st, struct owner o, const int64_t *id,
	uint32_t n, bool *is_listed, struct mk_write *w, uint32_t *m)
{
	const struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) }, after = mk_int(id[0] - 1);
	struct mk_cursor c = { .table = &archive_waiting, .partition = partition, .after = &after,
		.first_page = n, .must_finish = true };
	enum mk_store_status s = see_appended_to(st, o, &archive_waiting);
	uint32_t at = 0;

	if (s != MK_STORE_OK)
		return s;
	/* More than n may have come in between them. */
	MK_EACH_ROW(row, st, &c) {
		for (; at < n && id[at] <= row->v[2].as.i; at++)
			is_listed[at] = id[at] == row->v[2].as.i;
		if (at == n)
			break;
	}
	for (at = 0; at < n; at++)
		if (is_listed[at] && (at == 0 || id[at] != id[at - 1]))
			list_write(st, o, MK_WRITE_DELETE, id[at], &w[(*m)++]);
	return c.status;
}

/* Cursors go to the last of those that are not in the list. */
static enum mk_store_status take_out(struct mk_store *st, struct owner o, const int64_t *id,
	uint32_t n)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), n * sizeof *w);
	bool *is_listed = mk_arena_alloc(mk_store_arena(st), n);
	uint64_t seen[1024 / 64] = { 0 };
	struct cursors c;
	enum mk_store_status s = cursors_read(st, o, &c);
	uint32_t m = 0;

	if (s == MK_STORE_OK)
		s = list_take(st, o, id, n, is_listed, w, &m);
	for (uint32_t k = n; s == MK_STORE_OK && k > 0; k--) {
		int64_t node = node_of(id[k - 1]);
		if (is_listed[k - 1] || (seen[node / 64] >> node % 64 & 1))
			continue;
		seen[node / 64] |= UINT64_C(1) << node % 64;
		m += cursor_write(st, o, &c, id[k - 1], &w[m]);
	}
	return s == MK_STORE_OK && m != 0 ? mk_batch(st, w, m, NULL) : s;
}

int svc_delivered(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const int64_t *id, uint32_t n)
{
	enum mk_store_status s = MK_STORE_OK;
	uint64_t hash = account_hash(account);

	/* What is on its way with a lower id does not wait by itself then. */
	if (n != 0)
		is_newest(hash, id[n - 1]);
	/* Another node may have moved a cursor. */
	MK_UPDATE(&archive_box, mk_jid_domain(account), mk_jid_local(account), s == MK_STORE_CONFLICT)
		s = n != 0 ? take_out(st, owner_of_account(account), id, n) : MK_STORE_OK;
	if (s == MK_STORE_OK)
		note_delivered(i, hash, id, n);
	return mk_store_code(s);
}

/* ---- for operators ----------------------------------------------------------------------- */

#define DROP 500                       /* of one transaction                    */

struct counting { const struct cursors *cursors; uint64_t *n; };

static bool count_if_waiting(void *arg, const struct entry *e)
{
	const struct counting *c = arg;

	*c->n += e->id > cursor_of(c->cursors, node_of(e->id));
	return true;
}

/* Of what waits by itself. Up to the highest cursor each row is looked at; behind it all wait. */
static enum mk_store_status count_rows(struct mk_store *st, struct owner o, const struct cursors *c,
	uint64_t *n_out)
{
	struct box_range r = { .before = INT64_MAX, .waits = true }, near = { .waits = true };
	enum mk_store_status s;

	for (uint32_t k = 0; k < c->rows.n; k++)
		if (c->rows.row[k].v[3].as.i > r.after)
			r.after = c->rows.row[k].v[3].as.i;
	s = box_count(st, o, &r, n_out);
	if (s != MK_STORE_OK)
		return s;
	near.after = lowest(c);
	near.before = r.after + 1;
	return r.after != 0 ? box_each(st, o, &near, count_if_waiting, &(struct counting){ c, n_out }) : s;
}

/* Of the others that stand in the list and are still in the archive. */
static enum mk_store_status count_listed(struct mk_store *st, struct owner o, const struct cursors *cursors,
	uint64_t *n_out)
{
	enum { FOUND = 32 };           /* whole messages in one read            */
	const struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_cursor c = { .table = &archive_waiting, .partition = partition, .first_page = DROP };
	enum mk_store_status s = see_appended_to(st, o, &archive_waiting);
	struct box_page found;
	int64_t ids[FOUND];

	if (s != MK_STORE_OK)
		return s;
	MK_EACH_PAGE(page, st, &c)
		for (uint32_t k = 0, n; k < page->n; mk_store_job_end(st)) {
			for (n = 0; n < FOUND && k < page->n; n++)
				ids[n] = page->row[k++].v[2].as.i;
			if ((s = box_find(st, o, ids, n, &found)) != MK_STORE_OK)
				return s;
			for (uint32_t x = 0; x < found.n; x++)
				*n_out += !waits_by_itself(cursors, &found.e[x]);
		}
	return c.status;
}

int svc_waiting_count(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	uint64_t *n_out)
{
	struct owner o = owner_of_account(account);
	enum mk_store_status s = late_settle(i, st, account);
	struct cursors c = { 0 };

	*n_out = 0;
	if (s == MK_STORE_OK)
		s = cursors_read(st, o, &c);
	if (s == MK_STORE_OK)
		s = count_rows(st, o, &c, n_out);
	if (s == MK_STORE_OK)
		s = count_listed(st, o, &c, n_out);
	return mk_store_code(s);
}

int svc_waiting_drop(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	uint32_t limit, uint64_t *n_out)
{
	int64_t ids[DROP], after = 0;
	struct cursors c = { 0 };
	struct entry *e;
	uint32_t n;
	int r = 0;

	for (*n_out = 0; r == 0 && *n_out < limit; *n_out += r == 0 ? n : 0) {
		uint32_t want = limit - *n_out < DROP ? (uint32_t)(limit - *n_out) : DROP;
		r = mk_store_code(waiting_rows(i, st, account, after, want, &c, &e, &n));
		if (r < 0 || n == 0)
			break;
		for (uint32_t k = 0; k < n; k++)
			ids[k] = e[k].id;
		after = ids[n - 1];
		r = svc_delivered(i, st, account, ids, n);
	}
	return r;
}
