/*
 * riak/rows.c - reading and writing rows by their keys
 *
 * A write reads its object, changes it and writes it back. Conditions are checked in between, so they hold
 * only because the core lets the writers of an owner take turns.
 */
#include "inner.h"

#include <stdlib.h>

/* One row of a call. */
struct item {
	const struct mk_table *table;
	const char *bucket, *key;      /* of its object                         */
	uint32_t index;                /* in the caller's array                 */
};

/* A call, whose rows are handled object by object. */
struct call {
	struct mk_backend_conn *conn;
	struct mk_arena *arena;
	struct item *items;
	uint32_t n;
	/* Sets *is_changed_out if the object is to be written. */
	enum mk_store_status (*handle)(struct call *x, struct object *o, const struct item *item,
		bool *is_changed_out);
	/* Of reads */
	const struct mk_value *const *keys;
	struct mk_row *rows;
	struct mk_arena *result_arena;
	/* Of writes */
	const struct mk_write *writes;
	uint32_t failed;
};

static int compare_objects(const struct item *a, const struct item *b)
{
	int d = strcmp(a->bucket, b->bucket);

	return d != 0 ? d : strcmp(a->key, b->key);
}

static int compare_items(const void *x, const void *y)
{
	const struct item *a = x, *b = y;
	int d = compare_objects(a, b);

	return d != 0 ? d : (a->index > b->index) - (a->index < b->index);
}

static void call_begin(struct call *x, uint32_t n)
{
	x->arena = mk_arena_new();
	x->items = mk_arena_alloc(x->arena, (n + 1) * sizeof *x->items);
}

static void call_add(struct call *x, const struct mk_table *t, const struct mk_value *key)
{
	const char *text = key_text(x->arena, key, layout_of(t).object_keys);

	x->items[x->n] = (struct item){ t, bucket_name(t), text, x->n };
	x->n++;
}

/* Handles the items of up to PIPELINE objects, from *at on. */
static enum mk_store_status call_step(struct call *x, uint32_t *at, struct mk_arena *a, bool *has_written)
{
	struct object objects[PIPELINE];
	struct change changes[PIPELINE];
	uint32_t begin[PIPELINE + 1], n = 0, n_changes = 0;

	for (; n < PIPELINE && *at < x->n; n++) {
		const struct item *first = &x->items[*at];

		begin[n] = *at;
		objects[n] = object_at(x->conn, first->table, first->key, a);
		while (*at < x->n && compare_objects(first, &x->items[*at]) == 0)
			++*at;
	}
	begin[n] = *at;
	enum mk_store_status s = objects_fetch(x->conn, objects, n);

	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++) {
		bool is_changed = false;

		for (uint32_t i = begin[k]; i < begin[k + 1] && s == MK_STORE_OK; i++)
			s = x->handle(x, &objects[k], &x->items[i], &is_changed);
		if (is_changed)
			changes[n_changes++] = (struct change){ .object = &objects[k],
				.table = x->items[begin[k]].table };
	}
	if (s != MK_STORE_OK)
		return s;
	*has_written = *has_written || n_changes != 0;
	return objects_store(x->conn, changes, n_changes);
}

static enum mk_store_status call_run(struct call *x)
{
	enum mk_store_status s = MK_STORE_OK;
	bool has_written = false;

	qsort(x->items, x->n, sizeof *x->items, compare_items);
	for (uint32_t at = 0; at < x->n && s == MK_STORE_OK; ) {
		struct mk_arena *a = mk_arena_new();

		s = call_step(x, &at, a, &has_written);
		mk_arena_free(&a);
	}
	mk_arena_free(&x->arena);
	return s == MK_STORE_RETRY && has_written ? MK_STORE_UNCERTAIN : s;
}

/* ---- reads --------------------------------------------------------------------------------------- */

enum mk_store_status row_copy(struct mk_backend_conn *c, const struct object *o, const struct row *r,
	const struct mk_table *t, struct mk_arena *a, struct mk_row *out)
{
	uint32_t n = layout_of(t).columns;
	struct mk_value *v = mk_arena_alloc(a, n * sizeof *v);

	if (!row_values(r, t, v))
		return refuse_object(c, o, "a row does not fit its table");
	for (uint32_t k = 0; k < n; k++)
		if (v[k].type == MK_TEXT || v[k].type == MK_BLOB)
			v[k].as.b.p = memcpy(mk_arena_alloc(a, v[k].as.b.n + 1), v[k].as.b.p, v[k].as.b.n);
	*out = (struct mk_row){ v, n, r->version };
	return MK_STORE_OK;
}

static enum mk_store_status read_row(struct call *x, struct object *o, const struct item *item,
	bool *is_changed_out)
{
	const struct row *r = object_find(o, item->table, x->keys[item->index]);

	*is_changed_out = false;
	x->rows[item->index] = (struct mk_row){ 0 };
	return r == NULL ? MK_STORE_OK
		: row_copy(x->conn, o, r, item->table, x->result_arena, &x->rows[item->index]);
}

enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out)
{
	struct call x = { .conn = c, .handle = read_row, .keys = keys, .rows = out, .result_arena = a };

	call_begin(&x, n);
	for (uint32_t k = 0; k < n; k++)
		call_add(&x, t, keys[k]);
	return call_run(&x);
}

enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_value *key,
	struct mk_arena *a, struct mk_row *out)
{
	struct mk_row row = { 0 };
	enum mk_store_status s = op_get_many(c, t, &key, 1, a, &row);

	if (s != MK_STORE_OK)
		return s;
	if (row.v == NULL)
		return MK_STORE_NOTFOUND;
	*out = row;
	return MK_STORE_OK;
}

/* ---- writes -------------------------------------------------------------------------------------- */

static enum mk_store_status write_row(struct call *x, struct object *o, const struct item *item,
	bool *is_changed_out)
{
	const struct mk_write *w = &x->writes[item->index];
	const struct row *r = object_find(o, w->table, w->row);

	if (w->op == MK_WRITE_DELETE && r == NULL)
		return x->n == 1 ? MK_STORE_NOTFOUND : MK_STORE_OK;
	if (w->op == MK_WRITE_PUT && w->expect != MK_ANY && w->expect != (r != NULL ? r->version : MK_NEW)) {
		x->failed = item->index;
		return MK_STORE_CONFLICT;
	}
	if (w->op == MK_WRITE_PUT)
		object_put(o, w->table, w->row, (uint64_t)mk_uid());
	else
		object_delete(o, &(size_t){ (size_t)(r - o->rows) }, 1, wall_usec());
	*is_changed_out = true;
	return MK_STORE_OK;
}

static enum mk_store_status append_row(struct call *x, struct object *o, const struct item *item,
	bool *is_changed_out)
{
	const struct mk_write *w = &x->writes[item->index];

	if (object_find(o, w->table, w->row) == NULL)
		object_put(o, w->table, w->row, (uint64_t)mk_uid());
	/* Also for a row that is there: it may come from a write that has reached only one replica. */
	*is_changed_out = true;
	return MK_STORE_OK;
}

static enum mk_store_status writes_run(struct call *x, uint32_t n)
{
	call_begin(x, n);
	for (uint32_t k = 0; k < n; k++)
		call_add(x, x->writes[k].table, x->writes[k].row);
	return call_run(x);
}

enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n,
	uint32_t *failed_out)
{
	struct call x = { .conn = c, .handle = write_row, .writes = w };
	enum mk_store_status s = writes_run(&x, n);

	if (s == MK_STORE_CONFLICT && failed_out != NULL)
		*failed_out = x.failed;
	return s;
}

enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	return writes_run(&(struct call){ .conn = c, .handle = append_row, .writes = w }, n);
}
