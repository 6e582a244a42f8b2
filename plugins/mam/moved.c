/*
 * mam/moved.c - reading an archive in which rows were moved
 *
 * The key of an entry is an id that was made when the row was moved, so it is above the row's own id and
 * above the one that the row follows. One range therefore has all entries that concern the ids from some
 * point on. If a row has several entries, the last one counts. An entry without a row is ignored.
 *
 * In jobs.
 */
#include <meerkat/reads.h>
#include <stdatomic.h>

#include "moved.h"

#define MOVES_MAX 10000                /* of an archive; older moves no longer count */
#define FIND_MAX  200                  /* rows that are read at once            */
#define MERGED    32                   /* rows of a step of window_each         */
#define ATTEMPTS  8
#define AT_ENDS   16                   /* entries that moved_ends looks at      */

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "seq", MK_INT, MK_COL_SORT },
	{ "id", MK_INT, 0 },
	{ "base", MK_INT, 0 },                 /* the id that it follows        */
	{ "exact", MK_INT, 0 },                /* move.is_exact                 */
	{ 0 }
};
enum { SEQ = 2, ID, BASE, EXACT, COLUMNS };
const struct mk_table archive_moved = { .size = sizeof archive_moved, .version = 1,
	.name = "archive_moved", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_TIME,
	.needs = MK_NEEDS(0), .feature = "archive" };

/* ---- entries ----------------------------------------------------------------------------------- */

/* Within a millisecond ids sort by their nodes first, so only the next millisecond is surely above. */
static int64_t uid_above(int64_t id)
{
	int64_t uid = mk_uid();

	if (uid > id)
		return uid;
	mk_uid_seen(mk_uid_at(mk_uid_wall_ms(id) + 1));
	return mk_uid();
}

const struct mk_value *moved_row(struct mk_store *st, struct owner o, struct move *m)
{
	struct mk_value *row = mk_arena_alloc(mk_store_arena(st), COLUMNS * sizeof *row);

	m->at.seq = uid_above(m->at.seq > m->at.base ? m->at.seq : m->at.base);
	row[0] = mk_text(o.domain);
	row[1] = mk_text(o.user);
	row[SEQ] = mk_int(m->at.seq);
	row[ID] = mk_int(m->id);
	row[BASE] = mk_int(m->at.base);
	row[EXACT] = mk_int(m->is_exact);
	return row;
}

enum mk_store_status moved_delete(struct mk_store *st, struct owner o, int64_t before)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) }, end = mk_int(before);
	struct mk_range range = { .size = sizeof range, .before = &end };

	return mk_delete_range(st, &archive_moved, partition, &range, NULL);
}

static enum mk_store_status newest_read(struct mk_store *st, struct owner o, int64_t after, uint32_t limit,
	struct mk_rows *out)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) }, bound = mk_int(after);
	struct mk_range range = { .size = sizeof range, .after = &bound, .limit = limit, .backward = true };

	return mk_query(st, &archive_moved, partition, &range, out);
}

static int compare(int64_t a, int64_t b) { return (a > b) - (a < b); }

int position_compare(struct position a, struct position b)
{
	return a.base != b.base ? compare(a.base, b.base) : compare(a.seq, b.seq);
}

static int by_id(const void *pa, const void *pb)
{
	return compare(((const struct move *)pa)->id, ((const struct move *)pb)->id);
}

static int by_id_then_position(const void *pa, const void *pb)
{
	const struct move *a = pa, *b = pb;

	return a->id != b->id ? compare(a->id, b->id) : position_compare(a->at, b->at);
}

static int by_position(const void *pa, const void *pb)
{
	return position_compare((*(struct move *const *)pa)->at, (*(struct move *const *)pb)->at);
}

enum mk_store_status moves_read(struct mk_store *st, struct owner o, int64_t after, struct moves *out)
{
	struct mk_rows rows;
	enum mk_store_status s = newest_read(st, o, after, MOVES_MAX, &rows);
	struct move *v;

	*out = (struct moves){ 0 };
	if (s != MK_STORE_OK || rows.n == 0)
		return s;
	out->newest = rows.row[0].v[SEQ].as.i;
	out->by_id = v = mk_arena_alloc(mk_store_arena(st), rows.n * sizeof *v);
	out->by_position = mk_arena_alloc(mk_store_arena(st), rows.n * sizeof(struct move *));
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *row = rows.row[k].v;

		v[k] = (struct move){ .id = row[ID].as.i, .at = { row[BASE].as.i, row[SEQ].as.i },
			.is_exact = row[EXACT].as.i != 0 };
	}
	qsort(v, rows.n, sizeof *v, by_id_then_position);
	for (uint32_t k = 0; k < rows.n; k++) {
		if (k + 1 < rows.n && v[k + 1].id == v[k].id) {
			v[k + 1].is_exact = false;
			continue;
		}
		v[out->n] = v[k];
		out->by_position[out->n] = &v[out->n];
		out->n++;
	}
	qsort((void *)out->by_position, out->n, sizeof(struct move *), by_position);
	return s;
}

bool moves_touch(const struct moves *m, int64_t low, int64_t high)
{
	for (uint32_t k = 0; k < m->n; k++)
		if (m->by_id[k].id <= high && m->by_id[k].at.base >= low)
			return true;
	return false;
}

struct move *moves_find(const struct moves *m, int64_t id)
{
	const struct move key = { .id = id };

	return m->n != 0 ? bsearch(&key, m->by_id, m->n, sizeof key, by_id) : NULL;
}

struct position position_of(const struct moves *m, int64_t id)
{
	const struct move *moved = moves_find(m, id);

	return moved != NULL ? moved->at : (struct position){ id, 0 };
}

/* Whether there is a new entry, or a row has arrived for an entry that had none. */
static enum mk_store_status has_changed(struct mk_store *st, struct owner o, int64_t after,
	const struct moves *m, bool *out)
{
	struct mk_rows rows = { 0 };
	enum mk_store_status s = newest_read(st, o, m->newest > after ? m->newest : after, 1, &rows);
	int64_t ids[FIND_MAX];
	uint32_t n = 0;

	*out = rows.n != 0;
	for (uint32_t k = 0; k < m->n && s == MK_STORE_OK && !*out; k++) {
		struct box_page page = { 0 };

		if (m->by_id[k].is_missing)
			ids[n++] = m->by_id[k].id;
		if (n == 0 || (n < FIND_MAX && k + 1 < m->n))
			continue;
		s = box_find_written(st, o, ids, n, &page);
		*out = page.n != 0;
		n = 0;
	}
	return s;
}

enum mk_store_status moves_with(struct mk_store *st, struct owner o, int64_t after,
	enum mk_store_status (*fn)(struct mk_store *st, struct moves *m, void *arg), void *arg)
{
	for (int k = 0; k < ATTEMPTS; k++) {
		struct moves m;
		bool is_changed = false;
		enum mk_store_status s = moves_read(st, o, after, &m);

		if (s == MK_STORE_OK)
			s = fn(st, &m, arg);
		if (s == MK_STORE_OK)
			s = has_changed(st, o, after, &m, &is_changed);
		if (s != MK_STORE_OK || !is_changed)
			return s;
	}
	return MK_STORE_RETRY;
}

/* ---- windows ----------------------------------------------------------------------------------- */

/* Which reader was given which moved row in a page. A reader that is forgotten gets some rows again. */
#define SETS 8192
#define WAYS 4                         /* in a set; the newest is first         */
static _Atomic uint64_t served[SETS][WAYS];

static uint64_t served_hash(struct owner o, const struct mk_jid *reader, const struct move *m)
{
	return hash_more(hash_more(owner_hash(o), mk_strz(mk_jid_full(reader))),
		(struct mk_str){ (const char *)&m->at.seq, sizeof m->at.seq }) | 1;
}

static bool was_served(uint64_t hash)
{
	for (int k = 0; k < WAYS; k++)
		if (served[(hash >> 32) % SETS][k] == hash)
			return true;
	return false;
}

void moves_note_served(const struct moves *m, struct owner o, const struct mk_jid *reader, int64_t id)
{
	const struct move *moved = moves_find(m, id);
	uint64_t hash = moved != NULL && !moved->is_exact ? served_hash(o, reader, moved) : 0;
	_Atomic uint64_t *set = served[(hash >> 32) % SETS];

	if (hash == 0 || was_served(hash))
		return;
	for (int k = 0; k < WAYS; k++)
		hash = atomic_exchange(&set[k], hash);
}

void window_after(struct window *w, const struct moves *m, struct owner o, const struct mk_jid *reader,
	int64_t id)
{
	const struct move *moved = moves_find(m, id);
	struct position at = position_of(m, id);

	if (moved != NULL && !moved->is_exact && !was_served(served_hash(o, reader, moved))) {
		at = (struct position){ id, 0 };
		w->resumed = moved;
	}
	if (position_compare(at, w->after) > 0)
		w->after = at;
}

void window_before(struct window *w, const struct moves *m, int64_t id)
{
	struct position at = position_of(m, id);

	if (position_compare(at, w->before) < 0)
		w->before = at;
}

bool window_has(const struct window *w, const struct moves *m, int64_t id)
{
	struct position at = position_of(m, id);

	/* The earlier messages that were moved together with it reached the reader before it. */
	if (w->resumed != NULL && at.seq != 0 && at.base == w->resumed->at.base &&
	    at.seq <= w->resumed->at.seq && id <= w->resumed->id)
		return false;
	return position_compare(at, w->after) > 0 && position_compare(at, w->before) < 0;
}

struct box_range window_range(const struct window *w, const struct box_range *r)
{
	struct box_range narrow = *r;
	int64_t before = w->before.base + (w->before.seq != 0);

	if (narrow.after < w->after.base)
		narrow.after = w->after.base;
	if (narrow.before > before)
		narrow.before = before;
	return narrow;
}

/* ---- reading ----------------------------------------------------------------------------------- */

static bool is_in_range(const struct box_range *r, int64_t id) { return id > r->after && id < r->before; }

/* The rows of n moved ids that are there and match r's filters, in the order of ids[]. */
static enum mk_store_status moved_find(struct mk_store *st, struct owner o, struct moves *m,
	const struct box_range *r, const int64_t *ids, uint32_t n, struct box_page *out)
{
	enum mk_store_status s = box_find(st, o, ids, n, out);
	uint32_t found = s == MK_STORE_OK ? out->n : 0;

	out->n = 0;
	for (uint32_t k = 0, x = 0; k < n && s == MK_STORE_OK; k++) {
		struct box_range one = { .after = ids[k] - 1, .before = ids[k] + 1, .search = r->search };
		uint64_t matches;

		if (x == found || out->e[x].id != ids[k]) {
			moves_find(m, ids[k])->is_missing = true;
			continue;
		}
		matches = r->with.n == 0 || mk_str_eq(r->with, out->e[x].with);
		if (matches != 0 && r->search != NULL)
			s = box_count(st, o, &one, &matches);
		if (matches != 0)
			out->e[out->n++] = out->e[x];
		x++;
	}
	return s;
}

/* The first `want` moved rows of the window, in the order of reading. */
static enum mk_store_status read_moved(struct mk_store *st, struct owner o, struct moves *m,
	const struct box_range *r, const struct window *w, uint32_t want, struct box_page *out)
{
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t k = 0; k < m->n && out->n < want && s == MK_STORE_OK;) {
		struct box_page page = { 0 };
		int64_t ids[FIND_MAX];
		uint32_t n = 0;

		for (; k < m->n && n < FIND_MAX && out->n + n < want; k++) {
			int64_t id = m->by_position[r->backward ? m->n - 1 - k : k]->id;

			if (is_in_range(r, id) && window_has(w, m, id))
				ids[n++] = id;
		}
		if (n != 0)
			s = moved_find(st, o, m, r, ids, n, &page);
		for (uint32_t x = 0; x < page.n; x++)
			out->e[out->n++] = page.e[x];
	}
	return s;
}

/* The same for the rows that were not moved. */
static enum mk_store_status read_unmoved(struct mk_store *st, struct owner o, const struct moves *m,
	struct box_range r, uint32_t want, struct box_page *out)
{
	struct box_page page = { .more = true };

	r.limit = want < FIND_MAX ? want + 8 : want;
	while (out->n < want && page.more) {
		enum mk_store_status s = box_rows(st, o, &r, &page);

		if (s != MK_STORE_OK || page.n == 0)
			return s;
		for (uint32_t k = 0; k < page.n && out->n < want; k++)
			if (moves_find(m, page.e[k].id) == NULL)
				out->e[out->n++] = page.e[k];
		*(r.backward ? &r.before : &r.after) = page.e[page.n - 1].id;
	}
	return MK_STORE_OK;
}

static enum mk_store_status window_rows(struct mk_store *st, struct owner o, struct moves *m,
	const struct box_range *r, const struct window *w, struct box_page *out)
{
	struct box_range narrow = window_range(w, r);
	uint32_t want = r->limit + 1, x = 0, y = 0;
	struct box_page moved = { 0 }, rest = { 0 };
	enum mk_store_status s;

	*out = (struct box_page){ .e = mk_arena_alloc(mk_store_arena(st), 3 * sizeof *out->e * want) };
	moved.e = out->e + want;
	rest.e = moved.e + want;
	/* Moved rows first: if one of them is there, so are all rows that were written with it. */
	s = read_moved(st, o, m, r, w, want, &moved);
	if (s == MK_STORE_OK)
		s = read_unmoved(st, o, m, narrow, want, &rest);
	while (out->n < r->limit && (x < moved.n || y < rest.n)) {
		bool is_moved = y == rest.n || (x < moved.n &&
			(position_of(m, moved.e[x].id).base < rest.e[y].id) != r->backward);

		out->e[out->n++] = is_moved ? moved.e[x++] : rest.e[y++];
	}
	out->more = x < moved.n || y < rest.n;
	return s;
}

enum mk_store_status window_each(struct mk_store *st, struct owner o, struct moves *m,
	const struct box_range *r, struct window w, entry_fn *fn, void *arg)
{
	struct box_range step = m->n == 0 ? window_range(&w, r) : *r;
	struct box_page page;

	if (m->n == 0)
		return box_each(st, o, &step, fn, arg);
	step.limit = MERGED;
	step.needs_texts = false;
	step.expected = 0;
	do {
		MK_SCRATCH(st);
		enum mk_store_status s = window_rows(st, o, m, &step, &w, &page);

		if (s == MK_STORE_OK && r->needs_texts)
			s = box_bodies(st, o, page.e, page.n);
		if (s != MK_STORE_OK)
			return s;
		for (uint32_t k = 0; k < page.n; k++) {
			if (!fn(arg, &page.e[k]))
				return s;
			*(r->backward ? &w.before : &w.after) = position_of(m, page.e[k].id);
		}
	} while (page.more);
	return MK_STORE_OK;
}

enum mk_store_status window_recount(struct mk_store *st, struct owner o, struct moves *m,
	const struct box_range *r, const struct window *w, uint64_t *count)
{
	struct box_range narrow = window_range(w, r);
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t k = 0; k < m->n && s == MK_STORE_OK;) {
		MK_SCRATCH(st);
		struct box_page page = { 0 };
		int64_t ids[FIND_MAX];
		uint32_t n = 0;

		for (; k < m->n && n < FIND_MAX; k++) {
			int64_t id = m->by_id[k].id;

			if (is_in_range(r, id) && window_has(w, m, id) != is_in_range(&narrow, id))
				ids[n++] = id;
		}
		if (n != 0)
			s = moved_find(st, o, m, r, ids, n, &page);
		for (uint32_t x = 0; x < page.n; x++) {
			if (!is_in_range(&narrow, page.e[x].id))
				(*count)++;
			else if (*count != 0)
				(*count)--;
		}
	}
	return s;
}

/* ---- for other plugins ------------------------------------------------------------------------- */

struct following {
	const struct mk_jid *owner;
	int64_t after;
	struct box_range range;
	struct box_page page;
	struct moves moves;
};

static enum mk_store_status read_following(struct mk_store *st, struct moves *m, void *arg)
{
	struct following *f = arg;
	struct window w = WINDOW_ALL;

	f->moves = *m;
	window_after(&w, m, owner_of(f->owner), f->owner, f->after);
	return window_rows(st, owner_of(f->owner), m, &f->range, &w, &f->page);
}

int svc_following(struct mk_inst *, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_archive_range *range, void (*fn)(void *arg, const struct mk_archive_entry *entry),
	void *arg)
{
	const struct owner o = owner_of(owner);
	struct following f = { .owner = owner, .after = range->after != 0 ? range->after : INT64_MIN,
		.range = { .after = INT64_MIN, .before = range->before != 0 ? range->before : INT64_MAX,
			.with = range->with != NULL ? mk_jid_bare(range->with) : MK_STR_NONE,
			.limit = range->limit > 1000 ? 1000 : range->limit } };
	struct mk_archive_entry entry;
	enum mk_store_status s;

	/* Most archives have no moves. They are read last, since one may be made during the first read. */
	s = read_following(st, &(struct moves){ 0 }, &f);
	if (s == MK_STORE_OK && is_clustered)
		s = moves_read(st, o, f.after, &f.moves);
	if (s == MK_STORE_OK && f.moves.n != 0)
		s = moves_with(st, o, f.after, read_following, &f);
	if (s == MK_STORE_OK)
		s = box_bodies(st, o, f.page.e, f.page.n);
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	for (uint32_t k = 0; k < f.page.n; k++) {
		moves_note_served(&f.moves, o, owner, f.page.e[k].id);
		entry_out(st, o, &f.page.e[k], &entry);
		fn(arg, &entry);
	}
	if (is_clustered && f.page.n != 0)
		late_note_read(o, position_of(&f.moves, f.page.e[f.page.n - 1].id).base);
	return (int)f.page.n;
}

/* ---- the ends of an archive -------------------------------------------------------------------- */

static const struct mk_range at_ends[] = {
	{ .size = sizeof at_ends[0], .limit = AT_ENDS },
	{ .size = sizeof at_ends[0], .limit = AT_ENDS, .backward = true },
};

void moved_ends_ahead(struct mk_store *st, struct owner o)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };

	for (int k = 0; k < 2; k++)
		mk_read_ahead(st, &(struct mk_read){ .op = MK_READ_QUERY, .table = &archive_moved,
			.key = partition, .range = &at_ends[k] });
}

struct ends_reading { struct owner o; struct ends *ends; };

static enum mk_store_status ends_by_position(struct mk_store *st, struct moves *m, void *arg)
{
	const struct ends_reading *x = arg;
	enum mk_store_status s = MK_STORE_OK;

	for (int k = 0; k < 2 && s == MK_STORE_OK; k++) {
		struct box_range r = { .after = INT64_MIN, .before = INT64_MAX, .limit = 1,
			.backward = k == 1 };
		struct box_page page = { 0 };

		s = window_rows(st, x->o, m, &r, &WINDOW_ALL, &page);
		x->ends->id[k] = page.n != 0 ? page.e[0].id : 0;
	}
	return s;
}

enum mk_store_status moved_ends(struct mk_store *st, struct owner o, struct ends *ends)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	bool is_moved = false;

	late_note_read(o, ends->id[1]);
	for (int k = 0; k < 2; k++) {
		struct mk_rows rows;
		enum mk_store_status s = mk_query(st, &archive_moved, partition, &at_ends[k], &rows);

		if (s != MK_STORE_OK)
			return s;
		for (uint32_t x = 0; x < rows.n; x++)
			is_moved |= rows.row[x].v[ID].as.i == ends->id[0] ||
				rows.row[x].v[BASE].as.i >= ends->id[1];
	}
	return is_moved ? moves_with(st, o, INT64_MIN, ends_by_position, &(struct ends_reading){ o, ends })
		: MK_STORE_OK;
}
