/*
 * cassandra/delete.c - deleting ranges
 *
 * Rows are read a page at a time, and then deleted one partition after the other: by one range tombstone
 * where possible, because a read fails if it meets too many tombstones of single rows.
 */
#include "inner.h"

#define CONFLICTS_MAX 100              /* of a call, with other writers         */

struct deletion {
	const struct layout *layout;
	struct mk_str owner;
	const struct mk_range *range;
	uint64_t limit, n;
	bool more;
};

static struct mk_str key_of(struct call *k, const struct layout *l, const struct mk_row *row)
{
	return key_of_sort(k, l, row->v + l->shape.parts);
}

static int64_t id_of(const struct layout *l, const struct mk_row *row)
{
	return row->v[l->shape.parts].as.i;
}

static int64_t period_of(const struct layout *l, const struct mk_row *row)
{
	return l->has_periods ? id_of(l, row) >> PERIOD_SHIFT : 0;
}

/* A range tombstone hides backdated rows for good, so it must not cover ids that are still to come. */
static bool may_cover(const struct deletion *d, const struct mk_row *row, int64_t next_id)
{
	return d->range->equals == NULL && d->range->search == NULL && !d->layout->is_counted &&
		(!d->layout->is_backdated || id_of(d->layout, row) < next_id);
}

/* Adds the statements that delete everything from the start of the range up to the row `last`. */
static enum mk_store_status cover(struct call *k, const struct deletion *d, const struct place *p,
	const struct mk_row *first, const struct mk_row *last, struct cql_statement *s, uint32_t *n)
{
	const struct layout *l = d->layout;
	const struct mk_value *after = d->range->after;
	struct mk_str from = l->start;

	if (d->range->backward)
		from = key_of(k, l, first);
	else if (after != NULL)
		from = key_next(k->arena, key_of_sort(k, l, after));
	s[(*n)++] = statement_at(k, ROWS_DELETE, p, 0,
		(struct mk_value[]){ bytes(from), bytes(key_next(k->arena, key_of(k, l, last))) }, 2);
	if (!l->is_backdated || d->range->backward ||
	    (after != NULL && after->as.i >> PERIOD_SHIFT >= p->period))
		return MK_STORE_OK;
	s[(*n)++] = statement_make(k, FLOOR_SET, l, 0, (struct mk_value[]){ mk_int(id_of(l, last) + 1),
		mk_text(l->space), bytes(p->owner), mk_int(p->period) }, 4);
	return lists_mark_trimmed(k, p);
}

/* Deletes rows of one partition. CONFLICT: another writer has changed one of them, and none was deleted. */
static enum mk_store_status rows_delete(struct call *k, const struct deletion *d, const struct mk_row *rows,
	uint32_t count)
{
	const struct layout *l = d->layout;
	const struct mk_row *first = NULL, *last = NULL;
	struct place p = { l, d->owner, period_of(l, rows) };
	struct cql_statement *s = mk_arena_alloc(k->arena, (count + 4) * sizeof *s);
	int64_t next_id = mk_uid_at(mk_wall_ms());
	struct requests r = { 0 };
	uint32_t n = 0;

	for (uint32_t i = 0; i < count; i++) {
		const struct mk_row *row = &rows[d->range->backward ? count - 1 - i : i];

		if (may_cover(d, row, next_id)) {
			first = first != NULL ? first : row;
			last = row;
		} else {
			struct mk_value v[] = { bytes(key_of(k, l, row)), mk_int((int64_t)row->version) };

			s[n++] = statement_at(k, l->is_counted ? ROW_DELETE_IF : ROW_DELETE, &p, 0, v,
				1 + l->is_counted);
		}
	}
	enum mk_store_status status = last != NULL ? cover(k, d, &p, first, last, s, &n) : MK_STORE_OK;

	if (status != MK_STORE_OK)
		return status;
	change_request(k, &r, &p, s, n, l->is_counted);
	status = change_run(k, &r, &p);
	if (status == MK_STORE_OK && !is_applied(r.q))
		return r.q->is_uncertain ? MK_STORE_UNCERTAIN : MK_STORE_CONFLICT;
	for (uint32_t i = 0; status == MK_STORE_OK && last == NULL && i < count; i++)
		if (tombstone_added(k, &p, key_of(k, l, &rows[i])))
			break;
	return status;
}

/* Deletes the page that follows *cursor (SORT columns, or NULL), and moves that on. */
static enum mk_store_status page_delete(struct call *k, struct deletion *d, const struct mk_value **cursor)
{
	const struct layout *l = d->layout;
	const struct mk_range *range = d->range;
	uint32_t wanted = d->limit - d->n < PAGE_ROWS ? (uint32_t)(d->limit - d->n) : PAGE_ROWS;
	struct reading r = { .layout = l, .equals = range->equals, .search = range->search,
		.backward = range->backward, .is_keys_only = true, .limit = wanted + 1,
		.arena = k->arena, .rows = mk_arena_alloc(k->arena, (wanted + 1) * sizeof(struct mk_row)) };
	enum mk_store_status s = read_owner(k, &r, d->owner,
		*cursor != NULL && !range->backward ? *cursor : range->after,
		*cursor != NULL && range->backward ? *cursor : range->before);
	uint32_t n = r.n < wanted ? (uint32_t)r.n : wanted;

	d->more = r.n > wanted;
	for (uint32_t at = 0, end = 0; at < n && s == MK_STORE_OK; at = end) {
		while (end < n && period_of(l, &r.rows[end]) == period_of(l, &r.rows[at]))
			end++;
		s = rows_delete(k, d, r.rows + at, end - at);
		if (s != MK_STORE_OK)
			break;
		d->n += end - at;
		*cursor = r.rows[end - 1].v + l->shape.parts;
	}
	return s;
}

static enum mk_store_status deletion_run(struct call *k, struct deletion *d)
{
	const struct mk_value *cursor = NULL;
	struct mk_arena *holder = NULL;        /* of the cursor                 */
	enum mk_store_status s;
	int conflicts = 0;

	do {
		const struct mk_value *before = cursor;
		struct call page = call_begin(k->conn);

		s = page_delete(&page, d, &cursor);
		if (cursor != before) {
			struct mk_arena *previous = holder;

			holder = page.arena;
			page.arena = previous;
		}
		if (page.arena != NULL)
			call_end(&page, s);
	} while (s == MK_STORE_CONFLICT ? ++conflicts < CONFLICTS_MAX
		: s == MK_STORE_OK && d->more && d->n < d->limit);
	if (holder != NULL)
		mk_arena_free(&holder);
	if (s == MK_STORE_CONFLICT || s == MK_STORE_RETRY)
		return d->n != 0 ? MK_STORE_UNCERTAIN : MK_STORE_RETRY;
	return s == MK_BACKEND_FULL && d->n != 0 ? MK_STORE_UNCERTAIN : s;
}

/* After an erasure, the lists should not name the owner. The read removes the entries of empty periods. */
static void owner_forget(struct call *k, const struct layout *l, struct mk_str owner)
{
	struct reading r = { .layout = l, .is_keys_only = true, .limit = 1 };
	struct requests tidy = { 0 };
	int64_t since = clock_next(k->db);

	if (read_owner(k, &r, owner, NULL, NULL) == MK_STORE_OK && r.n == 0)
		lists_remove_owner(k, &tidy, &(struct slice){ .place = { l, owner, 0 } }, since);
	run_writes(k, tidy.q, tidy.n);
}

enum mk_store_status delete_owner(struct call *k, const struct layout *l, struct mk_str owner,
	const struct mk_range *range, uint64_t *count)
{
	struct deletion d = { .layout = l, .owner = owner, .range = range,
		.limit = range->limit != 0 ? range->limit : UINT64_MAX };
	enum mk_store_status s = deletion_run(k, &d);

	*count += d.n;
	if (s == MK_STORE_OK && d.n != 0 && !d.more && range->after == NULL && range->equals == NULL)
		owner_forget(k, l, owner);
	return s;
}

enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *range, uint64_t *out)
{
	struct call k = call_begin(c);
	const struct layout *l = layout_of(&k, t);
	struct mk_str owner;
	enum mk_store_status s = owner_encode(&k, l, partition, &owner);

	*out = 0;
	return call_end(&k, s == MK_STORE_OK ? delete_owner(&k, l, owner, range, out) : s);
}
