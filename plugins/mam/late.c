/*
 * mam/late.c - moves rows that are written after rows with higher ids
 *
 * Runs on the write-behind thread, which sees the rows of this node in the order in which their owners got
 * them. Normally the owner's home node is the only writer of an archive and ids ascend, so nothing is read.
 * The end of an archive is read from the database if a row
 *
 * - has an id that is not above the highest one that this node has written or read of the archive;
 * - is replayed, or has an old id and the archive may have had another home since;
 * - is contested, so that another node may be writing, too: a write has failed, a node has failed over, or
 *   the row has waited long and the archive may have had another home meanwhile.
 *
 * Waiting alone causes no read, because that would make an overloaded node slower still.
 *
 * The entries of archive_moved are written before their rows. Contested archives are read again after the
 * batch, because the other node may have written in between.
 *
 * A late row that waits for its recipient also goes into the list of waits.c. Reading the cursor could not
 * tell whether that is needed: another node may be about to move it past a row that it has not seen.
 */
#include <meerkat/append.h>
#include <meerkat/reads.h>
#include <meerkat/server.h>
#include <pthread.h>

#include "../lib/text/order.h"
#include "moved.h"

#define PLACES 16384
/* Below the 3 s after which an account gets a new home although rows of it still wait. */
#define OVERDUE_USEC    (2000 * 1000)
#define STILL_HOME_USEC (1000 * 1000)
#define READ_MAX 10000
#define KEYS_MAX 1000

/* Goes with each row through write-behind. */
struct pending {
	uint64_t owner;                /* owner_hash                            */
	int64_t id;
	int64_t base;                  /* of its position so far                */
	mk_usec appended;
	bool is_replay, is_old, waits;
	bool has_no_event;             /* it may have been delivered long before, as an undecided one was */
	bool is_noted;                 /* in `places`                           */
	bool needs_check;
	bool is_sent;                  /* this node may have written it         */
	bool is_repeated;              /* the archive has the id already        */
	bool has_entry;                /* in archive_moved                      */
};

/* ---- the highest ids --------------------------------------------------------------------------- */

/* Owners share places. For one that has lost its place the answer may be too high, which costs a read. */
struct place {
	uint64_t owner;
	int64_t highest, evicted;      /* of this owner; of all earlier ones    */
	mk_usec appended;              /* of this owner's last row              */
};
static struct place places[PLACES];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Under the lock. */
static struct place *place_of(uint64_t owner)
{
	struct place *p = &places[(owner >> 32 ^ owner) % PLACES];

	if (p->owner != owner)
		*p = (struct place){ .owner = owner,
			.evicted = p->highest > p->evicted ? p->highest : p->evicted };
	return p;
}

static void note_highest(uint64_t owner, int64_t id)
{
	struct place *p;

	pthread_mutex_lock(&lock);
	p = place_of(owner);
	if (id > p->highest)
		p->highest = id;
	pthread_mutex_unlock(&lock);
}

void late_note_read(struct owner o, int64_t id)
{
	note_highest(owner_hash(o), id);
}

static bool may_be_shared(struct mk_arena *a, const struct mk_appended *row)
{
	const struct owner o = { mk_value_str(&row->row[0]), mk_value_str(&row->row[1]) };

	return nodes_may_have_shared(a, o, ((const struct pending *)row->data)->id);
}

static void note_rows(struct mk_arena *a, const struct mk_appended *rows, uint32_t n)
{
	pthread_mutex_lock(&lock);
	for (uint32_t k = 0; k < n; k++) {
		struct pending *r = rows[k].data;
		struct place *p;

		if (r->is_noted)
			continue;
		p = place_of(r->owner);
		r->needs_check = r->id <= p->highest || r->id <= p->evicted || r->is_replay ||
			(r->is_old && (p->appended == 0 || r->appended - p->appended > STILL_HOME_USEC) &&
			 may_be_shared(a, &rows[k]));
		r->is_noted = true;
		p->appended = r->appended;
		if (r->id > p->highest)
			p->highest = r->id;
	}
	pthread_mutex_unlock(&lock);
}

/* ---- one archive's rows of a batch ------------------------------------------------------------- */

struct group {
	struct owner o;
	struct pending **row;          /* in the order in which they are to stand */
	struct pending **by_id;
	uint32_t n;
	bool is_contested;
	struct mk_value after;
	struct mk_range range;
	const struct mk_value *partition;
	int64_t end;                   /* the highest id of other rows, or 0    */
	struct move *move;             /* for each row; id 0: it stays          */
	bool has_moves;
};

static int by_owner(const void *pa, const void *pb)
{
	const struct mk_appended *const *a = pa, *const *b = pb;
	const struct pending *x = (*a)->data, *y = (*b)->data;

	if (x->owner != y->owner)
		return x->owner < y->owner ? -1 : 1;
	return (*a > *b) - (*a < *b);
}

static int by_id(const void *pa, const void *pb)
{
	const struct pending *a = *(struct pending *const *)pa, *b = *(struct pending *const *)pb;

	if (a->id != b->id)
		return a->id < b->id ? -1 : 1;
	return (a->appended > b->appended) - (a->appended < b->appended);
}

static void group_make(struct mk_arena *a, const struct mk_appended *const *rows, uint32_t n, struct group *g)
{
	bool has_replay = false;

	g->partition = rows[0]->row;
	g->o = (struct owner){ mk_value_str(&g->partition[0]), mk_value_str(&g->partition[1]) };
	g->n = n;
	g->row = mk_arena_alloc(a, n * sizeof(struct pending *));
	g->by_id = mk_arena_alloc(a, n * sizeof(struct pending *));
	g->move = mk_arena_alloc(a, n * sizeof *g->move);
	for (uint32_t k = 0; k < n; k++) {
		g->row[k] = g->by_id[k] = rows[k]->data;
		has_replay |= g->row[k]->is_replay;
	}
	qsort((void *)g->by_id, n, sizeof(struct pending *), by_id);
	for (uint32_t k = 1; k < n; k++)
		g->by_id[k]->is_repeated |= g->by_id[k]->id == g->by_id[k - 1]->id;
	/* The journal returns the two sides of a conversation from different files. */
	if (has_replay)
		g->row = g->by_id;
	/* Of n + 1 rows at least one is not of this batch. */
	g->after = mk_int(g->by_id[0]->id - 1);
	g->range = (struct mk_range){ .size = sizeof g->range, .after = &g->after, .backward = true,
		.limit = n < READ_MAX ? n + 1 : READ_MAX };
}

/* The first of g's rows with this id, or NULL. */
static struct pending *group_find(const struct group *g, int64_t id)
{
	uint32_t low = 0, high = g->n;

	while (low < high) {
		uint32_t middle = low + (high - low) / 2;

		if (g->by_id[middle]->id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low < g->n && g->by_id[low]->id == id ? g->by_id[low] : NULL;
}

/* A row that was written before, or by another node after a failover, keeps its position. */
static void note_present(const struct group *g, int64_t id)
{
	struct pending *r = group_find(g, id);

	if (r != NULL && !r->is_sent)
		r->is_repeated = true;
}

/* Looks for the rows that `last`, the end of the archive, does not reach back to. */
static enum mk_store_status find_present(struct mk_store *st, const struct group *g,
	const struct mk_rows *last)
{
	enum mk_store_status s = MK_STORE_OK;
	int64_t ids[KEYS_MAX];
	uint32_t n = 0;

	for (uint32_t k = 0; k < last->n; k++)
		note_present(g, last->row[k].v[2].as.i);
	for (uint32_t k = 0; last->more && k < g->n && s == MK_STORE_OK; k++) {
		struct box_page page = { 0 };

		if (!g->by_id[k]->is_sent && g->by_id[k]->id < last->row[last->n - 1].v[2].as.i)
			ids[n++] = g->by_id[k]->id;
		if (n == 0 || (n < KEYS_MAX && k + 1 < g->n))
			continue;
		s = box_find_written(st, g->o, ids, n, &page);
		for (uint32_t x = 0; x < page.n; x++)
			note_present(g, page.e[x].id);
		n = 0;
	}
	return s;
}

static void decide(struct group *g, const struct mk_rows *last, bool is_failover, bool is_written)
{
	int64_t base = 0;

	for (uint32_t k = 0; k < last->n && base == 0; k++) {
		const struct pending *own = group_find(g, last->row[k].v[2].as.i);

		if (own == NULL || own->is_repeated)
			base = last->row[k].v[2].as.i;
	}
	g->end = base;
	for (uint32_t k = 0; k < g->n; k++) {
		const struct pending *r = g->row[k];

		if (r->is_repeated)
			continue;
		if (r->base >= base) {
			base = r->base;
			/* An entry that leaves the row where it is marks it for late_move_waiting. */
			if (!is_failover || !r->waits || r->has_entry)
				continue;
		}
		/* If a node was lost, another node may have delivered the message, too.
		 * Once a row can be read, a client may have its id from the old position. */
		g->move[k] = (struct move){ .id = r->id, .at.base = base,
			.is_exact = !r->is_replay && !r->has_no_event && !is_failover && !is_written &&
				(!g->is_contested || r->waits) };
		g->has_moves = true;
	}
}

/* ---- a batch ----------------------------------------------------------------------------------- */

/* Another node may have opened the account without waiting for the row. */
static bool is_overdue(struct mk_arena *a, const struct mk_appended *row, mk_usec now)
{
	return now - ((const struct pending *)row->data)->appended > OVERDUE_USEC && may_be_shared(a, row);
}

/* Returns the archives that have to be read. contested_until: rows appended up to then are contested. */
static uint32_t groups_make(struct mk_arena *a, const struct mk_appended *rows, uint32_t n,
	mk_usec contested_until, struct group **out)
{
	const struct mk_appended **sorted = mk_arena_alloc(a, n * sizeof(struct mk_appended *));
	mk_usec now = mk_now_usec();
	uint32_t groups = 0;

	for (uint32_t k = 0; k < n; k++)
		sorted[k] = &rows[k];
	qsort((void *)sorted, n, sizeof(struct mk_appended *), by_owner);
	*out = mk_arena_alloc(a, n * sizeof **out);
	for (uint32_t first = 0, end; first < n; first = end) {
		const struct pending *head = sorted[first]->data;
		bool is_contested = head->appended <= contested_until || is_overdue(a, sorted[first], now);
		bool is_wanted = false;

		for (end = first; end < n; end++) {
			const struct pending *r = sorted[end]->data;

			if (r->owner != head->owner)
				break;
			is_wanted |= r->needs_check;
		}
		if (!is_wanted && !is_contested)
			continue;
		(*out)[groups].is_contested = is_contested;
		group_make(a, sorted + first, end - first, &(*out)[groups++]);
	}
	return groups;
}

static enum mk_store_status moves_write(struct mk_store *st, struct group *g, uint32_t groups, uint32_t n)
{
	static const struct mk_range newest = { .size = sizeof newest, .limit = 1, .backward = true };
	struct mk_read *reads = mk_arena_alloc(mk_store_arena(st), groups * sizeof *reads);
	const struct mk_value **rows = mk_arena_alloc(mk_store_arena(st), n * sizeof(struct mk_value *));
	enum mk_store_status s;
	uint32_t m = 0, written = 0;

	for (uint32_t k = 0; k < groups; k++)
		if (g[k].has_moves)
			reads[m++] = (struct mk_read){ .op = MK_READ_QUERY, .table = &archive_moved,
				.key = g[k].partition, .range = &newest };
	s = mk_read_many(st, reads, m);
	for (uint32_t k = 0; k < groups && s == MK_STORE_OK; k++) {
		/* The last entry may be from a node whose clock is ahead. */
		int64_t seq = g[k].has_moves && reads->rows.n != 0 ? reads->rows.row[0].v[2].as.i : 0;

		reads += g[k].has_moves;
		for (uint32_t x = 0; x < g[k].n; x++) {
			if (g[k].move[x].id == 0)
				continue;
			g[k].move[x].at.seq = seq;
			rows[written++] = moved_row(st, g[k].o, &g[k].move[x]);
			seq = g[k].move[x].at.seq;
		}
	}
	return s == MK_STORE_OK ? mk_insert_many(st, &archive_moved, rows, written) : s;
}

/* Whether another node may have delivered to the account before this row was there, or may have written
 * the row without BOX_WAITS. */
static bool is_late(struct mk_arena *a, const struct mk_appended *row, mk_usec now, int64_t wall_ms)
{
	const struct pending *r = row->data;

	return r->has_entry || r->is_repeated || is_overdue(a, row, now) ||
		(wall_ms - mk_uid_wall_ms(r->id) > OVERDUE_USEC / 1000 &&
		 (r->is_replay || r->has_no_event || may_be_shared(a, row)));
}

/* After their rows: the list drops entries that have none. */
static enum mk_store_status list_late(struct mk_store *st, const struct mk_appended *rows, uint32_t n)
{
	/* A drain moves accounts without waiting for their rows. */
	const bool may_drain = !mk_server_is_ready(&(const char *){ NULL });
	const mk_usec now = mk_now_usec();
	const int64_t wall_ms = mk_wall_ms();
	const struct mk_value **keys = NULL;
	uint32_t m = 0;

	for (uint32_t k = 0; k < n; k++) {
		const struct pending *r = rows[k].data;

		if (!r->waits || !(may_drain || is_late(mk_store_arena(st), &rows[k], now, wall_ms)))
			continue;
		if (keys == NULL)
			keys = mk_arena_alloc(mk_store_arena(st), n * sizeof(struct mk_value *));
		keys[m++] = rows[k].row;
	}
	return mk_insert_many(st, &archive_waiting, keys, m);
}

static enum mk_store_status check(struct mk_store *st, const struct mk_appended *rows, uint32_t n,
	mk_usec contested_until, bool is_failover, bool is_written)
{
	struct group *g;
	uint32_t groups = groups_make(mk_store_arena(st), rows, n, contested_until, &g);
	struct mk_read *reads = mk_arena_alloc(mk_store_arena(st), groups * sizeof *reads + 1);
	enum mk_store_status s;

	for (uint32_t k = 0; k < groups; k++)
		reads[k] = (struct mk_read){ .op = MK_READ_QUERY, .table = &archive_box,
			.key = g[k].partition, .range = &g[k].range };
	s = mk_read_many(st, reads, groups);
	for (uint32_t k = 0; k < groups && s == MK_STORE_OK; k++) {
		s = find_present(st, &g[k], &reads[k].rows);
		decide(&g[k], &reads[k].rows, is_failover, is_written);
	}
	if (s == MK_STORE_OK && groups != 0)
		s = moves_write(st, g, groups, n);
	for (uint32_t k = 0; k < groups && s == MK_STORE_OK; k++) {
		note_highest(g[k].row[0]->owner, g[k].end);
		for (uint32_t x = 0; x < g[k].n; x++) {
			g[k].row[x]->needs_check = false;
			if (g[k].move[x].id == 0)
				continue;
			g[k].row[x]->base = g[k].move[x].at.base;
			g[k].row[x]->has_entry = true;
		}
	}
	return s;
}

static enum mk_store_status cancel_purged(struct mk_store *st, const struct mk_appended *rows, uint32_t n)
{
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++) {
		struct pending *r = rows[k].data;

		if (r->waits && mk_appended_is_purged_offline(&rows[k]) &&
		    (s = waits_cancel(st, rows[k].row)) == MK_STORE_OK)
			r->waits = false;
	}
	return s;
}

/* mk_append_watch_fn */
static enum mk_store_status watch(struct mk_store *st, const struct mk_appended *rows, uint32_t n,
	enum mk_append_stage stage)
{
	static mk_usec interrupted;    /* when the last failure was noticed     */
	const struct pending *first = rows[0].data;
	const bool is_written = stage == MK_APPEND_WRITTEN, is_retry = first->is_noted && !is_written;
	bool is_failover = nodes_fail_over(), is_wanted;
	enum mk_store_status s;
	mk_usec now = mk_now_usec();

	if (is_retry || stage == MK_APPEND_UNCERTAIN)
		interrupted = now;
	s = cancel_purged(st, rows, n);
	if (s != MK_STORE_OK)
		return s;
	note_rows(mk_store_arena(st), rows, n);
	for (uint32_t k = 0; k < n && stage != MK_APPEND_UNWRITTEN; k++)
		((struct pending *)rows[k].data)->is_sent = true;
	is_wanted = is_failover || first->appended <= interrupted;
	for (uint32_t k = 0; k < n && !is_wanted; k++)
		is_wanted = ((const struct pending *)rows[k].data)->needs_check ||
			is_overdue(mk_store_arena(st), &rows[k], now);
	if (is_wanted)
		s = check(st, rows, n, is_failover ? INT64_MAX : interrupted, is_failover, is_written);
	return s == MK_STORE_OK && is_written ? list_late(st, rows, n) : s;
}

void late_append(struct mk_inst *i, const struct mk_ev_stanza *ev, uint64_t owner, const struct mk_value *row,
	const struct entry *e)
{
	struct pending p = { .owner = owner, .id = e->id, .base = e->id, .appended = mk_now_usec(),
		.is_replay = ev != NULL && mk_ev_is_replay(ev), .is_old = nodes_id_is_old(i, e->id),
		.waits = (e->flags & BOX_WAITS) != 0, .has_no_event = ev == NULL };

	mk_append_watched(i, ev, &archive_box, row, watch, &p, sizeof p);
}

/* ---- messages that wait ------------------------------------------------------------------------ */

/* The highest id above ids[0] of a message that a session took; 0: there is none. */
static enum mk_store_status last_delivered(struct mk_store *st, struct owner o, const int64_t *ids,
	uint32_t n, bool is_all, int64_t *out)
{
	struct box_range r = { .after = ids[0], .before = is_all ? INT64_MAX : ids[n - 1], .received = true,
		.limit = n + 1, .backward = true };
	struct box_page page = { 0 };
	enum mk_store_status s = box_rows(st, o, &r, &page);

	*out = 0;
	for (uint32_t k = 0; k < page.n && *out == 0; k++)
		if (bsearch(&page.e[k].id, ids, n, sizeof *ids, order_int64) == NULL)
			*out = page.e[k].id;
	return s;
}

/* In a failover one node stores a message while another delivers later ones. A client that continues from
 * one of those would not find the stored one. */
enum mk_store_status late_move_waiting(struct mk_store *st, struct owner o, const int64_t *ids, uint32_t n,
	bool is_all, bool *moved_out)
{
	const struct mk_value **rows = mk_arena_alloc(mk_store_arena(st), n * sizeof(struct mk_value *));
	struct box_page page = { 0 };
	struct moves moves = { 0 };
	struct move m = { 0 };
	uint32_t written = 0;
	enum mk_store_status s = moves_read(st, o, ids[0], &moves);

	if (s == MK_STORE_OK && moves.n != 0)
		s = last_delivered(st, o, ids, n, is_all, &m.at.base);
	if (s == MK_STORE_OK && m.at.base != 0)
		s = box_find(st, o, ids, n, &page);
	m.at.seq = moves.newest;
	for (uint32_t k = 0; k < page.n; k++) {
		const struct move *entry = moves_find(&moves, page.e[k].id);

		m.id = page.e[k].id;
		if ((page.e[k].flags & BOX_WAITS) && entry != NULL && !entry->is_exact &&
		    entry->at.base < m.at.base)
			rows[written++] = moved_row(st, o, &m);
	}
	*moved_out = written != 0;
	return s == MK_STORE_OK ? mk_insert_many(st, &archive_moved, rows, written) : s;
}
