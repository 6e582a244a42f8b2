/*
 * cassandra/scan.c - walks over the owners of a table: scans, removal of a domain, and expiry
 */
#include "inner.h"

#define OWNERS_PAGE 200                /* also those of a step of expiry        */
#define EXPIRE_ROWS 20000              /* of a step                             */

/* The owners that are still to come. */
struct walk {
	const struct layout *layout;
	struct mk_str from, to;
	struct slice *owners;          /* the present page                      */
	uint32_t n;
	bool is_over;
};

static struct walk walk_begin(struct call *k, const struct mk_table *t, struct mk_str domain)
{
	struct walk w = { .layout = layout_of(k, t), .from = MK_STR(""), .to = MK_STR("\xff") };

	if (domain.n != 0) {
		w.from = key_encode(k->arena, MK_STR_NONE, (struct mk_value[]){ mk_text(domain) }, 1);
		w.to = (struct mk_str){ mk_arena_printf(k->arena, "%.*s%c\2", (int)domain.n, domain.p, 0),
			w.from.n };
	}
	return w;
}

static enum mk_store_status walk_next(struct call *k, struct walk *w, uint32_t n)
{
	enum mk_store_status s = lists_owners(k, w->layout, w->from, w->to, n, &w->owners, &w->n);

	w->is_over = w->n < n;
	if (w->n != 0)
		w->from = key_next(k->arena, w->owners[w->n - 1].place.owner);
	return s;
}

static enum mk_store_status owners_read(struct call *k, struct reading *r, const struct walk *w)
{
	enum mk_store_status s = MK_STORE_OK;
	struct requests tidy = { 0 };

	if (!w->layout->has_periods)
		return read_slices(k, r, w->owners, w->n);
	for (uint32_t i = 0; i < w->n && s == MK_STORE_OK && r->n < r->limit; i++) {
		int64_t since = clock_next(k->db);
		uint64_t before = r->n;

		s = read_owner(k, r, w->owners[i].place.owner, NULL, NULL);
		if (s == MK_STORE_OK && r->n == before)
			lists_remove_owner(k, &tidy, &w->owners[i], since);
	}
	run_writes(k, tidy.q, tidy.n);
	return s;
}

enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, uint32_t limit, struct mk_arena *a, struct mk_rows *out)
{
	struct call k = call_begin(c);
	struct walk w = walk_begin(&k, t, domain);
	const struct sql_shape *shape = &w.layout->shape;
	struct reading r = { .layout = w.layout, .limit = limit + UINT64_C(1), .arena = a,
		.rows = mk_arena_alloc(a, (limit + 1) * sizeof(struct mk_row)) };
	enum mk_store_status s = after != NULL ? owner_encode(&k, w.layout, after, &w.from) : MK_STORE_OK;

	if (s == MK_STORE_OK && after != NULL) {
		if (shape->keys > shape->parts)
			s = read_owner(&k, &r, w.from, after + shape->parts, NULL);
		w.from = key_next(k.arena, w.from);
	}
	/* Listed owners may have no rows, so a short page is followed by longer ones. */
	for (uint64_t n = r.limit - r.n; s == MK_STORE_OK && r.n < r.limit && !w.is_over; n = OWNERS_PAGE) {
		s = walk_next(&k, &w, n < OWNERS_PAGE ? (uint32_t)n : OWNERS_PAGE);
		if (s == MK_STORE_OK)
			s = owners_read(&k, &r, &w);
	}
	if (s == MK_STORE_OK)
		*out = (struct mk_rows){ r.rows, (uint32_t)r.n - (r.n == r.limit), r.n == r.limit };
	return call_end(&k, s);
}

enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	uint64_t *out)
{
	struct call k = call_begin(c);
	struct walk w = walk_begin(&k, t, domain);
	struct mk_range all = { .size = sizeof all };
	enum mk_store_status s = MK_STORE_OK;

	*out = 0;
	while (s == MK_STORE_OK && !w.is_over) {
		s = walk_next(&k, &w, OWNERS_PAGE);
		for (uint32_t i = 0; i < w.n && s == MK_STORE_OK; i++) {
			struct call one = call_begin(c);

			s = call_end(&one, delete_owner(&one, w.layout, w.owners[i].place.owner, &all, out));
		}
	}
	return call_end(&k, s == MK_STORE_RETRY && *out != 0 ? MK_STORE_UNCERTAIN : s);
}

enum mk_store_status op_expire(struct mk_backend_conn *c, const struct mk_table *t, struct mk_expiry *e,
	struct mk_arena *a)
{
	struct call k = call_begin(c);
	struct walk w = walk_begin(&k, t, MK_STR_NONE);
	uint32_t parts = w.layout->shape.parts, i = 0;
	struct mk_value before = mk_int(e->before);
	const struct mk_value *done = e->after;
	struct layout uncounted = *w.layout;

	/* The count may be approximate, so a range gets one tombstone, not one for each row. */
	uncounted.is_counted = false;
	if (done != NULL)
		w.from = key_next(k.arena, key_encode(k.arena, MK_STR_NONE, done, parts));
	enum mk_store_status s = walk_next(&k, &w, OWNERS_PAGE);

	for (; i < w.n && s == MK_STORE_OK; i++) {
		struct mk_range old = { .size = sizeof old, .before = &before,
			.limit = EXPIRE_ROWS - (uint32_t)e->rows };
		struct mk_value *partition = mk_arena_alloc(a, parts * sizeof *partition);
		struct mk_str owner = w.owners[i].place.owner;

		if (!key_decode(a, owner, t, 0, parts, partition))
			return call_end(&k, log_damaged(&k, t));
		if (e->wanted == NULL || e->wanted(e->arg, mk_value_str(partition)))
			s = delete_owner(&k, &uncounted, owner, &old, &e->rows);
		if (e->rows == EXPIRE_ROWS)
			break;                 /* the next step begins with this owner  */
		done = partition;
	}
	if (s == MK_STORE_OK) {
		e->more = i < w.n || !w.is_over;
		e->after = e->more ? done : NULL;
	}
	return call_end(&k, s);
}
