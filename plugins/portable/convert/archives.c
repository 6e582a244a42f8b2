/*
 * convert/archives.c - reads each archive from its mark
 *
 * A first query jumps through the index, and gives the newest key of each archive. If that is the mark, the
 * archive needs no more. The new rows of the others are read twice: first to see whether the marked row still
 * exists and which older rows they retract, and then together with those. If the marked row is gone, the
 * archive may be another one, so all of it is read.
 */
#include "archives.h"

#include <stdlib.h>

#include "marks.h"
#include "base/ban.h"

#define MAX_TABLES 2
#define QUERY_ARCHIVES 500
#define QUERY_BYTES (1u << 20)
#define FEW_ARCHIVES 4
#define RETRACTED_BYTES (256u << 10) /* of one archive; with more, all of it is read */

struct archive {
	char *host, *name;
	const char *condition; /* for its rows */
	int64_t newest;
	struct mark *mark; /* or NULL */
};

enum need { CHECK, NEW_ROWS, ALL_ROWS };

/* A query for some of the archives that have the same need. */
struct batch {
	struct rows rows;
	size_t end; /* the first archive behind them */
	unsigned size, used;
};

static struct reader {
	struct archive_table t;
	struct rows *list;
	struct archive *v;
	size_t n, at; /* at: the row of list */
	struct batch new_rows, all_rows;
} readers[MAX_TABLES];
static unsigned readers_n;
static struct mk_arena *texts;

const char *retracted_id(const struct mk_elem *message)
{
	const struct mk_elem *e = mk_elem_child(message, "apply-to", "urn:xmpp:fasten:0");

	if (e == NULL)
		e = mk_elem_child(message, "retract", "urn:xmpp:message-retract:1");
	return e != NULL ? mk_elem_attr(e, "id") : NULL;
}

/* ---- queries ---- */

/* The owner's columns of the row `alias`, each with a text behind it. */
static const char *owner_columns(const struct archive_table *t, const char *alias, const char *behind)
{
	const char *all = "";

	for (const char *const *c = t->owner; *c != NULL; c++)
		all = mk_arena_printf(texts, "%s%s%s.%s%s", all, c != t->owner ? ", " : "", alias, *c,
			behind);
	return all;
}

/* The owner's columns and the newest key of each archive. PostgreSQL would read the whole index for a GROUP
 * BY. */
static const char *newest_rows(const struct archive_table *t)
{
	const char *owner = owner_columns(t, "x", "");

	if (!sql_is_pgsql())
		return mk_arena_printf(texts, "(SELECT %s, max(x.%s) AS `%s` FROM %s x GROUP BY %s)", owner,
			t->key, t->key, t->table, owner);
	const char *select = mk_arena_printf(texts, "SELECT %s, x.%s FROM %s x", owner, t->key, t->table);
	const char *last = mk_arena_printf(texts, "ORDER BY %s, x.%s DESC LIMIT 1",
		owner_columns(t, "x", " DESC"), t->key);

	return mk_arena_printf(texts,
		"(WITH RECURSIVE h AS ((%s %s) UNION ALL SELECT n.* FROM h, "
		"LATERAL (%s WHERE (%s) < (%s) %s) n) SELECT * FROM h)",
		select, last, select, owner, owner_columns(t, "h", ""), last);
}

static void select_rows(struct rows *r, const struct archive_table *t, const char *values, const char *from,
	const char *where, const char *order)
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "SELECT %s%s, %s, %s FROM %s x %s WHERE %s ORDER BY %s, %s, %s",
		sql_is_pgsql() ? "" : "STRAIGHT_JOIN ", t->host, t->name, values, from,
		t->join != NULL ? t->join : "", where, sql_ordered(t->host), sql_ordered(t->name), order);
	sql_query_by_index(r, mk_buf_z(&b));
	mk_buf_free(&b);
}

static void list_archives(struct reader *d)
{
	const struct archive_table *t = &d->t;
	const char *key = mk_arena_printf(texts, "x.%s", t->key);
	struct rows r = { 0 };
	struct mk_buf all = { 0 }, condition = { 0 };

	select_rows(&r, t, mk_arena_printf(texts, "%s, %s", key, owner_columns(t, "x", "")), newest_rows(t),
		t->where != NULL ? t->where : "1 = 1", key);
	for (; !r.is_over; rows_next(&r), d->n++) {
		struct mk_arena *a = mk_arena_new();

		mk_buf_clear(&condition);
		for (unsigned k = 0; t->owner[k] != NULL; k++) {
			const char *value = r.col[3 + k];

			mk_buf_printf(&condition, "%sx.%s = %s", k != 0 ? " AND " : "", t->owner[k],
				t->is_numbered ? mk_arena_printf(a, "%lld", strtoll(value, NULL, 10))
					       : sql_text(a, value));
		}
		const struct archive one = { mk_arena_strdup(texts, r.col[0]),
			mk_arena_strdup(texts, r.col[1]), mk_arena_strdup(texts, mk_buf_z(&condition)),
			strtoll(r.col[2], NULL, 10), t->has_no_marks ? NULL : mark_of(r.col[0], r.col[1]) };

		if (one.mark != NULL && one.mark->key == one.newest)
			one.mark->is_valid = true;
		mk_buf_add(&all, &one, sizeof one);
		mk_arena_free(&a);
	}
	d->v = (struct archive *)all.p;
	mk_buf_free(&condition);
}

/* ---- batches ---- */

static bool is_same_domain(const char *address, const char *host)
{
	struct mk_jid *a = NULL, *b = NULL;
	const bool is = mk_jid_parsez(address, &a) < 0 || mk_jid_parsez(host, &b) < 0 ||
		mk_str_eq(mk_jid_domain(a), mk_jid_domain(b));

	mk_jid_unref(&a);
	mk_jid_unref(&b);
	return is;
}

static bool has_new_rows(const struct archive *a)
{
	return a->mark != NULL && a->newest > a->mark->key;
}

static bool needs(const struct archive_table *t, const struct archive *a, enum need need)
{
	const bool is_valid = a->mark != NULL && a->mark->is_valid;
	bool is = has_new_rows(a);

	if (t->has_signs)
		return false;
	if (need == ALL_ROWS)
		is = !is_valid;
	else if (need == NEW_ROWS)
		is = is_valid && (is || t->needs_marked_row || marks_use == MARKS_QUICK);
	return is && (t->only == NULL || is_same_domain(t->only, a->host));
}

static void add_conditions(struct mk_buf *where, const struct archive_table *t, const struct archive *a,
	enum need need)
{
	mk_buf_printf(where, "%s(%s", where->n != 0 ? " OR " : "", a->condition);
	/* If PostgreSQL saw that the key is an old one, it might choose an index without that column. */
	if (need != ALL_ROWS)
		mk_buf_printf(where, " AND x.%s >= (%s%lld)", t->key, sql_is_pgsql() ? "SELECT " : "",
			(long long)a->mark->key);
	mk_buf_addc(where, ')');
	for (const char *c = need == NEW_ROWS ? mk_buf_z(&a->mark->retracted) : ""; *c != '\0';) {
		const int n = (int)strcspn(c, "\n");

		mk_buf_printf(where, " OR (%s AND %.*s)", a->condition, n, c);
		c += n + 1;
	}
}

static void drain(struct rows *r)
{
	while (!r->is_over)
		rows_next(r);
}

static bool is_named(const struct archive *a, const char *host, const char *name)
{
	return strcmp(a->host, host) == 0 && strcmp(a->name, name) == 0;
}

/* Asks for the next `size` archives with this need, from the one at `first`. A name may have several, such as
 * a room whose rows are under two of ejabberd's domains; these stay together. */
static void batch_start(struct reader *d, struct batch *b, size_t first, enum need need, unsigned size)
{
	struct mk_buf where = { 0 };

	drain(&b->rows);
	b->size = b->used = 0;
	for (b->end = first; b->end < d->n; b->end++) {
		const struct archive *a = &d->v[b->end];

		if ((b->size >= size || where.n >= QUERY_BYTES) && !is_named(a - 1, a->host, a->name))
			break;
		if (needs(&d->t, a, need)) {
			add_conditions(&where, &d->t, a, need);
			b->size++;
		}
	}
	if (b->size != 0)
		select_rows(&b->rows, &d->t, d->t.values, d->t.table, mk_buf_z(&where), d->t.order);
	mk_buf_free(&where);
}

static void check_row(const struct archive_table *t, const struct rows *r)
{
	struct mark *m = mark_of(r->col[0], r->col[1]);

	if (m == NULL || m->retracted.n > RETRACTED_BYTES)
		return;
	struct mk_arena *a = mk_arena_new();
	const bool is_marked = strtoll(r->col[2], NULL, 10) == m->key;
	const char *condition = !is_marked && t->changes != NULL ? t->changes(a, r) : NULL;

	if (condition != NULL)
		mk_buf_printf(&m->retracted, "%s\n", condition);
	m->is_valid = (m->is_valid || is_marked) && m->retracted.n <= RETRACTED_BYTES;
	mk_arena_free(&a);
}

static void check_new_rows(struct reader *d)
{
	/* Damaged rows are counted when they are read again. */
	out_counts_left(false);
	for (struct batch b = { .rows.is_over = true }; b.end < d->n;)
		for (batch_start(d, &b, b.end, CHECK, QUERY_ARCHIVES); !b.rows.is_over; rows_next(&b.rows))
			check_row(&d->t, &b.rows);
	out_counts_left(true);
}

/* ---- the list ---- */

static struct reader *reader_of(const struct rows *list)
{
	for (unsigned k = 0; k < readers_n; k++)
		if (readers[k].list == list)
			return &readers[k];
	return NULL;
}

static void show_archive(const struct reader *d)
{
	d->list->is_over = d->at == d->n;
	if (d->list->is_over)
		return;
	d->list->col[0] = d->v[d->at].host;
	d->list->col[1] = d->v[d->at].name;
}

static void next_archive(struct rows *list)
{
	struct reader *d = reader_of(list);

	d->at++;
	show_archive(d);
}

void archives_open(struct rows *r, const struct archive_table *t)
{
	struct reader *d = &readers[readers_n++];

	mk_assert(readers_n <= MAX_TABLES);
	if (texts == NULL)
		texts = mk_arena_new();
	*d = (struct reader){ .t = *t,
		.list = r,
		.new_rows.rows.is_over = true,
		.all_rows.rows.is_over = true };
	list_archives(d);
	check_new_rows(d);
	*r = (struct rows){ .fetch = next_archive };
	show_archive(d);
}

/* Archives that belong to no account have no mark, and nobody asks for them. So a batch of whole archives
 * grows only while all of them are used. */
static unsigned next_size(const struct batch *b)
{
	if (b->size == 0 || b->used < b->size)
		return FEW_ARCHIVES;
	return b->size < QUERY_ARCHIVES / 2 ? 2 * b->size : QUERY_ARCHIVES;
}

struct rows *archive_rows(struct rows *r, const char *host, const char *name)
{
	struct reader *d = reader_of(r);
	struct rows *found = r;

	for (; d != NULL && rows_of(r, host, name); rows_next(r)) {
		const bool is_whole = needs(&d->t, &d->v[d->at], ALL_ROWS);
		struct batch *b = is_whole ? &d->all_rows : &d->new_rows;

		if (!is_whole && !needs(&d->t, &d->v[d->at], NEW_ROWS))
			continue;
		if (d->at >= b->end)
			batch_start(d, b, d->at, is_whole ? ALL_ROWS : NEW_ROWS,
				is_whole ? next_size(b) : QUERY_ARCHIVES);
		b->used++;
		found = &b->rows;
	}
	return found;
}

void archives_end(void)
{
	while (readers_n > 0) {
		struct reader *d = &readers[--readers_n];

		drain(&d->new_rows.rows);
		drain(&d->all_rows.rows);
		mk_free(d->v);
	}
	mk_arena_free(&texts);
}
