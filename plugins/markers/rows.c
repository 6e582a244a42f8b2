/*
 * markers/rows.c - markers in storage
 *
 * A marker is appended (mk_append) beside those before it: nothing is read, and thousands share a
 * transaction. Whoever reads takes the last one of each kind, and deletes the others. So that they don't
 * pile up where nobody reads, one marker in TIDY has them deleted, too, and has its sender's
 * markers compared with `max_markers`.
 */
#include <meerkat/retention.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "markers.h"

#include <meerkat/cursor.h>
#include <meerkat/removal.h>
#include <meerkat/table_home.h>

#define TIDY 32
#define PAGE 5000
#define TRIM_MAX 10000                 /* rows that one job removes             */

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "peer", MK_TEXT, MK_COL_SORT },      /* whom it went to               */
	{ "thread", MK_TEXT, MK_COL_SORT },
	{ "sender", MK_TEXT, MK_COL_SORT },
	{ "type", MK_TEXT, MK_COL_SORT },
	{ "id", MK_INT, MK_COL_SORT },         /* mk_stanza_uid                 */
	{ "user", MK_TEXT, MK_COL_INDEX },     /* the sender, to look for       */
	{ "marked", MK_TEXT, 0 },              /* the message's id              */
	{ 0 }
};
enum { DOMAIN, PEER, THREAD, SENDER, TYPE, ID, USER, MARKED, COLUMNS };
const uint32_t marker_peer_column = PEER;
const struct mk_table marker_table = { .size = sizeof marker_table, .version = 1, .name = "marker",
	.columns = columns, .user = "user",
	.needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_OVERWRITE,
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "peer sender", MK_ADDRESS_ERASED, NULL },
		{ "thread type marked", MK_ADDRESS_NONE, NULL }) };

static _Atomic uint64_t appended;      /* the mark for readers (mk_append_wait) */

/* Appended to the last value of a key prefix, this sorts after all keys with that prefix. */
#define BEHIND "\x01"

struct bounds { struct mk_value after[ID], before[ID]; };

static struct mk_value text_behind(struct mk_arena *a, struct mk_str s)
{
	return mk_textz(mk_arena_printf(a, "%.*s" BEHIND, (int)s.n, s.p != NULL ? s.p : ""));
}

static void bounds_make(struct bounds *b, struct mk_arena *a, const struct side *s)
{
	const struct mk_value none = mk_text(MK_STR("")), zero = mk_int(0);
	const struct mk_value after[] = { mk_text(s->to), mk_text(s->thread), mk_text(s->from), none,
		zero };

	memcpy(b->after, after, sizeof after);
	memcpy(b->before, after, sizeof after);
	if (s->from.n != 0)
		b->before[SENDER - PEER] = text_behind(a, s->from);
	else
		b->before[THREAD - PEER] = text_behind(a, s->thread);
}

static bool has_same_text(const struct mk_value *a, const struct mk_value *b, unsigned column)
{
	const struct mk_str x = mk_value_str(&a[column]), y = mk_value_str(&b[column]);

	return x.p == NULL || y.p == NULL ? x.n == y.n : mk_str_eq(x, y);
}

static bool is_same(const struct mk_value *a, const struct mk_value *b)
{
	return has_same_text(a, b, SENDER) && has_same_text(a, b, TYPE);
}

/* ---- the limit ---------------------------------------------------------------------------- */

static enum mk_store_status count(struct mk_store *st, struct mk_str domain, struct mk_str user,
	uint64_t *out)
{
	const struct mk_value partition = mk_text(domain), equals[COLUMNS] = { [USER] = mk_text(user) };
	const struct mk_range r = { .size = sizeof r, .equals = equals };

	*out = 0;
	return mk_count_rows(st, &marker_table, &partition, &r, out);
}

static int measure(struct mk_inst *, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	uint64_t n = 0;
	enum mk_store_status s = markers_settle(st);

	if (s == MK_STORE_OK)
		s = count(st, mk_jid_domain(account), mk_jid_bare(account), &n);
	out->count = (int64_t)n;
	return mk_store_code(s);
}

const struct mk_quota marker_quota = { .size = sizeof marker_quota, .name = "markers", .what = "markers",
	.count_setting = "max_markers", .measure = measure };

/* is_replaced: there is a newer one of its kind. */
struct candidate { const struct mk_value *v; bool is_replaced; };

static int by_worth(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	if (x->is_replaced != y->is_replaced)
		return x->is_replaced ? -1 : 1;
	return (x->v[ID].as.i > y->v[ID].as.i) - (x->v[ID].as.i < y->v[ID].as.i);
}

static bool is_replaced(const struct mk_value *v, const struct mk_value *next)
{
	return has_same_text(v, next, PEER) && has_same_text(v, next, THREAD) && is_same(v, next);
}

/* At most `room` rows of the user, in the order of their keys. */
static uint32_t read_candidates(struct mk_store *st, const struct side *s, struct candidate *all,
	uint32_t room)
{
	const struct mk_value partition = mk_text(s->domain), equals[COLUMNS] = { [USER] = mk_text(s->from) };
	struct mk_cursor c = { .table = &marker_table, .partition = &partition, .equals = equals,
		.first_page = PAGE, .keeps_rows = true };
	uint32_t n = 0;

	MK_EACH_ROW(row, st, &c) {
		if (n == room)
			break;
		if (n != 0)
			all[n - 1].is_replaced = is_replaced(all[n - 1].v, row->v);
		all[n++].v = row->v;
	}
	return c.status == MK_STORE_OK ? n : 0;
}

/* It reads all rows of the user, so it waits until they are a tenth too many. */
static void trim(struct mk_inst *i, struct mk_store *st, const struct side *s)
{
	int64_t limit = mk_domain_keeps_all(s->domain) ? -1 : mk_quota_limit(i, &marker_quota).count;
	struct mk_arena *a = mk_store_arena(st);
	struct candidate *all;
	struct mk_write *w;
	uint32_t n, gone = 0;
	uint64_t rows;

	if (limit < 0 || count(st, s->domain, s->from, &rows) != MK_STORE_OK ||
	    rows <= (uint64_t)limit + (uint64_t)limit / 10)
		return;
	n = rows < (uint64_t)limit + TRIM_MAX ? (uint32_t)rows : (uint32_t)limit + TRIM_MAX;
	all = mk_arena_alloc(a, n * sizeof *all);
	n = read_candidates(st, s, all, n);
	qsort(all, n, sizeof *all, by_worth);
	w = mk_arena_alloc(a, (n + 1) * sizeof *w);
	for (; gone < n && gone < TRIM_MAX && (all[gone].is_replaced || n - gone > limit); gone++) {
		w[gone] = (struct mk_write){ MK_WRITE_DELETE, &marker_table, all[gone].v, MK_ANY };
		mk_metric_add(i, OVER_QUOTA, !all[gone].is_replaced);
	}
	if (gone != 0)
		mk_write_each(st, w, gone, NULL);
}

/* ---- writing and reading ------------------------------------------------------------------ */

struct tidy { struct side side; struct mk_arena *arena; };

static struct mk_str copy(struct mk_arena *a, struct mk_str s)
{
	return (struct mk_str){ mk_arena_strndup(a, s.p != NULL ? s.p : "", s.n), s.n };
}

static void tidy_job(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct tidy *t = data;
	struct marker *m;
	uint32_t n;

	markers_read(st, &t->side, 0, &m, &n);
	trim(i, st, &t->side);
}

static void tidy_done(struct mk_inst *, void *data)
{
	struct mk_arena *a = ((struct tidy *)data)->arena;

	mk_arena_free(&a);
}

void marker_append(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct side *s,
	const struct marker *m)
{
	struct mk_value row[COLUMNS] = { mk_text(s->domain), mk_text(s->to), mk_text(s->thread),
		mk_text(m->from), mk_text(m->type), mk_int(m->id), mk_text(m->from), mk_text(m->marked) };
	struct mk_arena *a;
	struct tidy *t;

	mk_append(i, ev, &marker_table, row);
	atomic_store(&appended, mk_append_mark(&marker_table));
	/* Ids are unpredictable, so this is a random sample. */
	if (ev == NULL || m->id % TIDY != 0)
		return;
	a = mk_arena_new();
	t = mk_arena_alloc(a, sizeof *t);
	*t = (struct tidy){ { copy(a, s->domain), copy(a, s->to), copy(a, s->thread), copy(a, m->from) }, a };
	mk_job(i, tidy_job, tidy_done, t);
}

/* Adds a marker, replacing an older one of its kind, which may have ended the previous page. */
static void put(struct mk_arena *a, struct marker *all, uint32_t *n, const struct mk_value *v)
{
	struct marker m = { mk_str_copy(a, mk_value_str(&v[SENDER])), mk_str_copy(a, mk_value_str(&v[TYPE])),
		mk_str_copy(a, mk_value_str(&v[MARKED])), v[ID].as.i };

	if (*n == 0 || !mk_str_eq(all[*n - 1].from, m.from) || !mk_str_eq(all[*n - 1].type, m.type))
		(*n)++;
	all[*n - 1] = m;
}

enum mk_store_status markers_settle(struct mk_store *st)
{
	return mk_append_wait(st, &marker_table, atomic_load(&appended));
}

enum mk_store_status markers_read(struct mk_store *st, const struct side *s, int64_t since,
	struct marker **out, uint32_t *n_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value domain = mk_text(s->domain);
	struct bounds b;
	struct mk_cursor c = { .table = &marker_table, .partition = &domain, .after = b.after,
		.before = b.before, .first_page = PAGE };
	enum mk_store_status status;
	uint32_t room = 0;

	bounds_make(&b, a, s);
	*out = NULL;
	*n_out = 0;
	MK_EACH_PAGE(page, st, &c) {
		struct mk_write *old = mk_arena_alloc(mk_store_arena(st), page->n * sizeof *old);
		uint32_t old_n = 0;

		if (*n_out + page->n > room) {
			room = 2 * *n_out + page->n;
			struct marker *all = mk_arena_alloc(a, room * sizeof *all);

			*out = *n_out != 0 ? memcpy(all, *out, *n_out * sizeof *all) : all;
		}
		for (uint32_t k = 0; k < page->n; k++) {
			const struct mk_value *v = page->row[k].v;
			/* Ids grow: the last of its kind is the newest. */
			if (k + 1 < page->n && is_same(v, page->row[k + 1].v))
				old[old_n++] = (struct mk_write){ MK_WRITE_DELETE, &marker_table, v, MK_ANY };
			else if (v[ID].as.i >= since)
				put(a, *out, n_out, v);
		}
		if (old_n != 0 && (status = mk_write_each(st, old, old_n, NULL)) != MK_STORE_OK)
			return status;
	}
	return c.status;
}

enum mk_store_status markers_delete(struct mk_store *st, struct mk_str domain, struct mk_str to,
	struct mk_str from)
{
	const struct mk_value none = mk_text(MK_STR("")), zero = mk_int(0);
	struct mk_value partition = mk_text(domain), equals[COLUMNS] = { [USER] = mk_text(from) };
	struct mk_value after[] = { mk_text(to), none, none, none, zero };
	struct mk_value before[] = { text_behind(mk_store_arena(st), to), none, none, none, zero };
	struct mk_range r = { .size = sizeof r, .after = after, .before = before,
		.equals = from.n != 0 ? equals : NULL };
	enum mk_store_status s = markers_settle(st);

	return s == MK_STORE_OK ? mk_delete_range(st, &marker_table, &partition, &r, NULL) : s;
}

static bool is_room(const struct mk_jid *owner) { return mk_claim_domain(owner).n != 0; }

static struct mk_value partition_of(const struct mk_jid *owner)
{
	return mk_text(is_room(owner) ? mk_claim_domain(owner) : mk_jid_domain(owner));
}

enum mk_store_status markers_list(struct mk_store *st, const struct mk_jid *owner, struct mk_elem *to)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_value none = mk_text(MK_STR("")), zero = mk_int(0), partition = partition_of(owner);
	const struct mk_value after[] = { mk_text(mk_jid_bare(owner)), none, none, none, zero };
	const struct mk_value before[] = { text_behind(a, mk_jid_bare(owner)), none, none, none, zero };
	const struct mk_value equals[COLUMNS] = { [USER] = mk_text(mk_jid_bare(owner)) };
	struct mk_cursor c = { .table = &marker_table, .partition = &partition, .keeps_rows = true,
		.after = is_room(owner) ? after : NULL, .before = is_room(owner) ? before : NULL,
		.equals = is_room(owner) ? NULL : equals };
	const enum mk_store_status s = markers_settle(st);
	const struct mk_value *previous = NULL;
	struct mk_elem *e = NULL;
	char stamp[32];

	if (s != MK_STORE_OK)
		return s;
	MK_EACH_ROW(row, st, &c) {
		if (previous == NULL || !is_replaced(previous, row->v))
			e = mk_elem_add(to, copy(a, mk_value_str(&row->v[TYPE])).p, NULL);
		previous = row->v;
		mk_time_format(stamp, mk_uid_time(row->v[ID].as.i));
		mk_elem_set_str(e, "jid", mk_value_str(&row->v[is_room(owner) ? SENDER : PEER]));
		mk_elem_set(e, "thread", copy(a, mk_value_str(&row->v[THREAD])).p);
		mk_elem_set_str(e, "id", mk_value_str(&row->v[MARKED]));
		mk_elem_set(e, "stamp", stamp);
	}
	return c.status;
}

enum mk_store_status marker_delete_listed(struct mk_store *st, const struct mk_jid *owner,
	const struct mk_elem *e)
{
	const struct mk_value partition = partition_of(owner), own = mk_text(mk_jid_bare(owner));
	const struct mk_value other = mk_textz(mk_elem_attr(e, "jid"));
	const char *thread = mk_elem_attr(e, "thread");
	struct mk_value after[] = { is_room(owner) ? own : other, mk_textz(thread != NULL ? thread : ""),
		is_room(owner) ? other : own, mk_textz(mk_elem_name(e)), mk_int(-1) }, before[ID];
	const struct mk_range r = { .size = sizeof r, .after = after, .before = before };
	int64_t ms = 0;

	/* The same sync may have stored its successor already. */
	mk_time_parse(mk_strz(mk_elem_attr(e, "stamp")), &ms);
	memcpy(before, after, sizeof after);
	before[ID - PEER] = mk_int(mk_uid_since(ms + 1));
	return mk_delete_range(st, &marker_table, &partition, &r, NULL);
}

int marker_is_own(struct mk_store *, const struct mk_value *row, const struct mk_jid *)
{
	struct mk_jid *peer = NULL;
	bool is_of_room = mk_jid_parse(mk_value_str(&row[PEER]), &peer) == 0 && mk_claim_domain(peer).n != 0;

	mk_jid_unref(&peer);
	return !is_of_room;
}
