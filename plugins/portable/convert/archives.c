/*
 * convert/archives.c - reads each archive from its mark
 *
 * A first query jumps through the index, and gives the newest key of each archive. If that is the mark, the
 * archive needs no more. The new rows of the others are read twice: first to see whether the marked row still
 * exists and which older rows they retract, and then together with those. If the marked row is gone, the
 * archive may be another one, so all of it is read. The list of archives is in a temporary file.
 */
#include "archives.h"

#include <stdlib.h>
#include <unistd.h>

#include "marks.h"
#include "survey.h"
#include "base/ban.h"

#define MAX_TABLES 2
#define QUERY_ARCHIVES 500
#define QUERY_BYTES (1u << 20)
#define FEW_ARCHIVES 4
#define RETRACTED_BYTES (256u << 10) /* of one archive; with more, all of it is read */

/* In the file, its domain, its name and the condition for its rows follow, each with a 0 behind it. */
struct archive {
	int64_t newest;
	struct mark mark;
	size_t bytes; /* of those texts */
};

/* A place in the list, and the archive that is there. */
struct place {
	int64_t at, next;
	struct archive a;
	struct mk_buf texts;
	char *host, *name, *condition;
};

/* The SQL conditions, one in a line, for the older rows of an archive that are read too. */
struct retracted {
	struct mk_map_item item;
	struct mk_buf conditions;
};

enum need { CHECK, NEW_ROWS, ALL_ROWS };

/* A query for some of the archives that have the same need. */
struct batch {
	struct rows rows;
	int64_t end; /* the first archive behind them */
	unsigned size, used;
};

static struct reader {
	struct archive_table t;
	struct rows *list;
	int file;
	int64_t size;
	struct place shown; /* the row of list */
	struct mk_map retracted;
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
	struct mk_buf b = { 0 };

	select_rows(&r, t, mk_arena_printf(texts, "%s, %s", key, owner_columns(t, "x", "")), newest_rows(t),
		t->where != NULL ? t->where : "1 = 1", key);
	for (; !r.is_over; rows_next(&r)) {
		struct mk_arena *a = mk_arena_new();
		struct archive one = { .newest = strtoll(r.col[2], NULL, 10) };

		if (!t->has_no_marks)
			one.mark = mark_of(r.col[0], r.col[1]);
		if (one.mark.key != 0 && one.mark.key == one.newest)
			mark_set_valid(r.col[0], r.col[1], true);
		mk_buf_clear(&b);
		mk_buf_add(&b, &one, sizeof one);
		mk_buf_printf(&b, "%s%c%s%c", r.col[0], 0, r.col[1], 0);
		for (unsigned k = 0; t->owner[k] != NULL; k++) {
			const char *value = r.col[3 + k];

			mk_buf_printf(&b, "%sx.%s = %s", k != 0 ? " AND " : "", t->owner[k],
				t->is_numbered ? mk_arena_printf(a, "%lld", strtoll(value, NULL, 10))
					       : sql_text(a, value));
		}
		mk_buf_addc(&b, '\0');
		one.bytes = b.n - sizeof one;
		memcpy(b.p, &one, sizeof one);
		temp_write(d->file, b.p, b.n, d->size);
		d->size += (int64_t)b.n;
		mk_arena_free(&a);
	}
	mk_buf_free(&b);
}

/* Moves to p->next. False at the end of the list. */
static bool advance(const struct reader *d, struct place *p)
{
	if ((p->at = p->next) == d->size)
		return false;
	temp_read(d->file, &p->a, sizeof p->a, p->at);
	p->host = mk_buf_need(&p->texts, p->a.bytes);
	temp_read(d->file, p->host, p->a.bytes, p->at + (int64_t)sizeof p->a);
	p->name = p->host + strlen(p->host) + 1;
	p->condition = p->name + strlen(p->name) + 1;
	p->next += (int64_t)(sizeof p->a + p->a.bytes);
	return true;
}

/* NULL if it has none, and they are not to be added. */
static struct mk_buf *retracted_of(struct reader *d, const char *host, const char *name, bool adds)
{
	struct mk_buf address = { 0 };

	mk_buf_printf(&address, "%s@%s", name, host);
	struct retracted *r = MK_MAP_GET(&d->retracted, mk_strz(mk_buf_z(&address)), struct retracted, item);

	if (r == NULL && adds) {
		r = mk_arena_alloc(texts, sizeof *r);
		mk_map_add(&d->retracted, &r->item, mk_strz(mk_arena_strdup(texts, mk_buf_z(&address))));
	}
	mk_buf_free(&address);
	return r != NULL ? &r->conditions : NULL;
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

/* It shows whether the server still has the archive, unless a digest does. */
static bool needs_marked_row(const struct archive_table *t, const struct mark *m)
{
	return t->needs_marked_row || (survey_is_running() && !t->has_signs) ||
		(*m->digest == '\0' && (marks_use == MARKS_QUICK || marks_secret() != NULL));
}

static bool needs(const struct archive_table *t, const struct place *p, enum need need)
{
	const struct mark *m = &p->a.mark;
	bool is = m->key != 0 && p->a.newest > m->key;

	if (t->has_signs && !survey_needs_document())
		return false;
	const bool is_valid = m->key != 0 &&
		(p->a.newest == m->key || (need != CHECK && mark_of(p->host, p->name).is_valid));

	if (need == ALL_ROWS)
		is = !is_valid;
	else if (need == NEW_ROWS)
		is = is_valid && (is || needs_marked_row(t, m));
	return is && (t->only == NULL || is_same_domain(t->only, p->host));
}

static void add_conditions(struct mk_buf *where, struct reader *d, const struct place *p, enum need need)
{
	struct mk_buf *retracted = need == NEW_ROWS ? retracted_of(d, p->host, p->name, false) : NULL;

	mk_buf_printf(where, "%s(%s", where->n != 0 ? " OR " : "", p->condition);
	/* If PostgreSQL saw that the key is an old one, it might choose an index without that column. */
	if (need != ALL_ROWS)
		mk_buf_printf(where, " AND x.%s >= (%s%lld)", d->t.key, sql_is_pgsql() ? "SELECT " : "",
			(long long)p->a.mark.key);
	mk_buf_addc(where, ')');
	for (const char *c = retracted != NULL ? mk_buf_z(retracted) : ""; *c != '\0';) {
		const int n = (int)strcspn(c, "\n");

		mk_buf_printf(where, " OR (%s AND %.*s)", p->condition, n, c);
		c += n + 1;
	}
}

static void drain(struct rows *r)
{
	while (!r->is_over)
		rows_next(r);
}

/* Asks for the next `size` archives with this need, from the one at `first`. A name may have several, such as
 * a room whose rows are under two of ejabberd's domains; these stay together. */
static void batch_start(struct reader *d, struct batch *b, int64_t first, enum need need, unsigned size)
{
	struct mk_buf where = { 0 }, last = { 0 };
	struct place p = { .next = first };

	drain(&b->rows);
	b->size = b->used = 0;
	while (advance(d, &p)) {
		const struct mk_str owner = { p.host, (size_t)(p.condition - p.host) };

		if ((b->size >= size || where.n >= QUERY_BYTES) &&
			!mk_str_eq(owner, (struct mk_str){ last.p, last.n }))
			break;
		if (needs(&d->t, &p, need)) {
			add_conditions(&where, d, &p, need);
			b->size++;
		}
		mk_buf_clear(&last);
		mk_buf_add(&last, owner.p, owner.n);
	}
	b->end = p.at;
	if (b->size != 0)
		select_rows(&b->rows, &d->t, d->t.values, d->t.table, mk_buf_z(&where), d->t.order);
	mk_buf_free(&p.texts);
	mk_buf_free(&last);
	mk_buf_free(&where);
}

static void check_row(struct reader *d, const struct rows *r)
{
	const struct mark m = mark_of(r->col[0], r->col[1]);
	struct mk_buf *retracted = retracted_of(d, r->col[0], r->col[1], false);

	if (m.key == 0 || (retracted != NULL && retracted->n > RETRACTED_BYTES))
		return;
	if (strtoll(r->col[2], NULL, 10) == m.key) {
		mark_set_valid(r->col[0], r->col[1], true);
		return;
	}
	struct mk_arena *a = mk_arena_new();
	const char *condition = d->t.changes != NULL ? d->t.changes(a, r) : NULL;

	if (condition != NULL) {
		retracted = retracted_of(d, r->col[0], r->col[1], true);
		mk_buf_printf(retracted, "%s\n", condition);
		if (retracted->n > RETRACTED_BYTES)
			mark_set_valid(r->col[0], r->col[1], false);
	}
	mk_arena_free(&a);
}

static void check_new_rows(struct reader *d)
{
	/* Damaged rows are counted when they are read again. */
	out_counts_left(false);
	for (struct batch b = { .rows.is_over = true }; b.end < d->size;)
		for (batch_start(d, &b, b.end, CHECK, QUERY_ARCHIVES); !b.rows.is_over; rows_next(&b.rows))
			check_row(d, &b.rows);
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

static void next_archive(struct rows *list)
{
	struct reader *d = reader_of(list);

	list->is_over = !advance(d, &d->shown);
	list->col[0] = d->shown.host;
	list->col[1] = d->shown.name;
}

void archives_open(struct rows *r, const struct archive_table *t)
{
	struct reader *d = &readers[readers_n++];

	mk_assert(readers_n <= MAX_TABLES);
	if (texts == NULL)
		texts = mk_arena_new();
	*d = (struct reader){ .t = *t,
		.list = r,
		.file = temp_open(),
		.new_rows.rows.is_over = true,
		.all_rows.rows.is_over = true };
	list_archives(d);
	check_new_rows(d);
	*r = (struct rows){ .fetch = next_archive };
	next_archive(r);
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
		const bool is_whole = needs(&d->t, &d->shown, ALL_ROWS);
		struct batch *b = is_whole ? &d->all_rows : &d->new_rows;

		if (!is_whole && !needs(&d->t, &d->shown, NEW_ROWS))
			continue;
		if (d->shown.at >= b->end)
			batch_start(d, b, d->shown.at, is_whole ? ALL_ROWS : NEW_ROWS,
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
		MK_MAP_EACH(n, &d->retracted)
			mk_buf_free(&MK_CONTAINER(n, struct retracted, item.node)->conditions);
		mk_map_fini(&d->retracted);
		mk_buf_free(&d->shown.texts);
		close(d->file);
	}
	mk_arena_free(&texts);
}
