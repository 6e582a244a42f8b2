/*
 * store/admin.c - what administration does, over the declarations
 *
 * Written once for all tables and backends. Runs on whatever thread the store
 * belongs to, and blocks; a page at a time, so that a large user or domain
 * costs neither memory nor a long transaction.
 */
#include "store/inner.h"

#include <search.h>

#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/import.h>
#include <meerkat/jid.h>
#include <meerkat/table_home.h>
#include <meerkat/update.h>

#include "store/batched.h"
#include "store/erase.h"
#include "store/exported.h"
#include "store/filter.h"
#include "store/notes.h"
#include "store/page.h"
#include "store/reserve.h"
#include "base/ban.h"

#define HAND_OVER_BYTES (128 << 10)    /* that exist twice while linked rows are erased */
#define EXPORT_FIRST 4                 /* rows of an export's first page        */
#define INDEX_FROM_PAGE 16             /* fewer domains are not worth an index over all of them */

struct work {
	struct mk_store *st;
	struct mk_str domain, user, bare;
	int (*fn)(void *arg, const struct mk_table *t, const struct mk_row *row);
	void *arg;
	uint64_t rows;
	int64_t until;                 /* erasure: newer rows of TIME tables stay; 0: none */
	int result;
};

/* The lowest key of a user: it begins the walk over partitions (domain, user,
 * ...), whose other values nobody knows. */
static void lowest_key(const struct work *w, const struct mk_table_info *t, struct mk_value *key)
{
	for (uint32_t i = 0; i < t->keys; i++) {
		uint16_t type = t->table->columns[i].type;
		key[i] = i == 0 ? mk_text(w->domain) : i == 1 && w->user.n != 0 ? mk_text(w->user) :
			type == MK_INT ? mk_int(INT64_MIN) :
			type == MK_TEXT ? mk_text(MK_STR("")) : mk_blob("", 0);
	}
}

static int walked(const struct mk_cursor *c) { return c->status == MK_STORE_OK ? 0 : -MK_EIO; }

static bool is_users(const struct work *w, const struct mk_row *row)
{
	return mk_str_eq(mk_value_str(&row->v[0]), w->domain) &&
		mk_str_eq(mk_value_str(&row->v[1]), w->user);
}

/* One row, with what it leads to. */
static void export_row(struct work *w, const struct mk_table_info *t, const struct mk_row *row)
{
	const struct mk_table_link *l = mk_table_link(t->table);
	struct mk_value key[MK_COLUMNS_MAX], whole[MK_COLUMNS_MAX];
	struct mk_row led;
	enum mk_store_status s = MK_STORE_NOTFOUND;

	if (l != NULL && l->key(row->v, key))
		s = mk_get(w->st, t->table, key, &led);
	if (s == MK_STORE_OK) {
		memcpy(whole, row->v, row->n * sizeof *whole);
		l->take(whole, led.v);
		led = (struct mk_row){ whole, row->n, row->version };
		w->result = w->fn(w->arg, t->table, &led);
	} else if (s == MK_STORE_NOTFOUND) {
		w->result = w->fn(w->arg, t->table, row);
	} else {
		w->result = -MK_EIO;
	}
}

/* The rows of a table that isn't the user's own in which it is named. values: as many as
 * the table has columns, for r->equals. False: it has no such column. */
static bool range_of_user(const struct work *w, const struct mk_table_info *t,
	struct mk_value *values, struct mk_range *r)
{
	const char *name = mk_table_user(t->table);

	if (name == NULL)
		return false;
	for (uint32_t i = 0; t->table->columns[i].name != NULL; i++)
		values[i] = strcmp(t->table->columns[i].name, name) == 0 ? mk_text(w->bare) : mk_absent();
	*r = (struct mk_range){ .size = sizeof *r, .equals = values };
	return true;
}

static void export_named(struct work *w, const struct mk_table_info *t)
{
	struct mk_value values[MK_COLUMNS_MAX], domain = mk_text(w->domain);
	struct mk_cursor c = { .table = t->table, .partition = &domain, .equals = values };

	if (!range_of_user(w, t, values, &(struct mk_range){ 0 }))
		return;
	MK_EACH_ROW(row, w->st, &c)
		if ((w->result = w->fn(w->arg, t->table, row)) != 0)
			return;
	w->result = walked(&c);
}

const struct mk_table *mk_table_by_name(const char *name, bool *is_ordered_out)
{
	const struct mk_table_info *found = mk_table_named(name);

	if (found == NULL)
		return NULL;
	*is_ordered_out = (found->backend->caps & MK_CAP_KEY_ORDER) != 0;
	return found->table;
}

static int compare_texts(const void *a, const void *b) { return strcmp(a, b); }

/* Without key order, the partitions of a domain lie anywhere, so all have to be seen. */
static int each_mixed_domain(struct mk_store *st, const struct mk_table_info *t,
	int (*fn)(void *arg, struct mk_store *st, struct mk_str domain), void *arg)
{
	/* If the partition is the domain, its other rows can be skipped. */
	struct mk_cursor c = { .table = t->table, .first_of_partitions = t->parts == 1, .must_finish = true };
	void *seen = NULL;
	int result = 0;

	MK_EACH_ROW(row, st, &c) {
		struct mk_str domain = mk_value_str(&row->v[0]);
		char *name = mk_strndup(domain.p, domain.n);
		char **kept = tsearch(name, &seen, compare_texts);
		mk_assert(kept != NULL);
		int r = *kept == name ? fn(arg, st, domain) : 0;
		result = result < 0 ? result : r;
		if (*kept != name)
			mk_free(name);
	}
	tdestroy(seen, mk_free);
	return result < 0 ? result : walked(&c);
}

struct domain_walk {
	struct mk_filter_walk scan;
	int (*fn)(void *arg, struct mk_store *st, struct mk_str domain);
	void *arg;
	uint32_t pages, limit;
	int result;
};

static enum mk_store_status read_domains(struct mk_store *st, struct domain_walk *w,
	const struct mk_value *after, struct mk_rows *page)
{
	if (w->scan.filter != NULL && !w->scan.has_no_index && w->pages++ >= INDEX_FROM_PAGE) {
		enum mk_store_status s = mk_filter_page_by_index(st, &w->scan, after, 1, page);

		if (s != MK_STORE_NOTFOUND)
			return s;
		w->scan.has_no_index = true;
	}
	return mk_scan(st, w->scan.table, MK_STR_NONE, after, w->limit, page);
}

static void visit_domains(struct mk_store *st, struct domain_walk *w, const struct mk_rows *page)
{
	const struct mk_row *last = &page->row[page->n - 1], *visited = NULL;

	for (const struct mk_row *row = page->row; row <= last; row++) {
		/* The last domain may have further rows, which the walk skips. */
		if ((visited != NULL && mk_values_equal(row->v, visited->v, 1)) ||
		    !(mk_filter_selects(w->scan.filter, row) || (row == last && page->more)))
			continue;
		MK_SCRATCH(st);
		int r = w->fn(w->arg, st, mk_value_str(&row->v[0]));

		w->result = w->result < 0 ? w->result : r;
		visited = row;
	}
	/* Small domains share a page, and a large one costs a short one. */
	w->limit = mk_values_equal(page->row->v, last->v, 1) ? MK_PAGE_FIRST : mk_page_after(page);
}

int mk_store_each_domain_where(struct mk_store *st, const struct mk_table *t, const struct mk_row_filter *f,
	int (*fn)(void *arg, struct mk_store *st, struct mk_str domain), void *arg)
{
	const struct mk_table_info *found = mk_table_find(t);

	if (!mk_filter_is_valid(f, t))
		return -MK_EINVAL;
	if (found != NULL && !(found->backend->caps & MK_CAP_KEY_ORDER))
		return each_mixed_domain(st, found, fn, arg);
	MK_SCRATCH(st);
	struct domain_walk w = { .scan = { .table = t, .filter = f }, .fn = fn, .arg = arg, .limit = 1 };
	struct mk_value key[MK_COLUMNS_MAX], *after = NULL;
	struct mk_buf domain = { 0 };
	struct mk_table_info info;
	enum mk_store_status s;
	struct mk_rows page;

	mk_table_measure(t, &info);
	while ((s = read_domains(st, &w, after, &page)) == MK_STORE_OK && page.n != 0) {
		const struct mk_str last = mk_value_str(&page.row[page.n - 1].v[0]);

		visit_domains(st, &w, &page);
		if (!page.more)
			break;
		/* This name sorts behind the domain, and before the next one. */
		domain.n = 0;
		mk_buf_add(&domain, last.p, last.n);
		mk_buf_addz(&domain, "\x01");
		mk_store_job_end(st);
		lowest_key(&(struct work){ .domain = { domain.p, domain.n } }, &info, key);
		after = key;
	}
	mk_buf_free(&domain);
	return w.result < 0 || s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? w.result : -MK_EIO;
}

int mk_store_each_domain(struct mk_store *st, const struct mk_table *t,
	int (*fn)(void *arg, struct mk_store *st, struct mk_str domain), void *arg)
{
	return mk_store_each_domain_where(st, t, NULL, fn, arg);
}

int mk_store_each_row(struct mk_store *st, const struct mk_table *t,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_row *row), void *arg)
{
	return mk_each_row_where(st, t, MK_STR_NONE, NULL, fn, arg);
}

struct erasing { struct work *w; const struct mk_table *table; struct mk_range range; };

static int erase_in_domain(void *arg, struct mk_store *st, struct mk_str domain)
{
	struct erasing *e = arg;
	struct mk_value partition = mk_text(domain);
	uint64_t n = 0;
	enum mk_store_status s = mk_delete_range(st, e->table, &partition, &e->range, &n);

	e->w->rows += n;
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

static void erase_named(struct work *w, const struct mk_table_info *t)
{
	struct mk_value values[MK_COLUMNS_MAX];
	struct erasing e = { .w = w, .table = t->table };
	struct mk_row_filter f = { .equals = w->bare };

	if (!range_of_user(w, t, values, &e.range))
		return;
	e.range.limit = 0;
	while (values[f.column].type == 0)
		f.column++;
	if ((mk_table_address(t->table, f.column).use == MK_ADDRESS_HOME
	     ? erase_in_domain(&e, w->st, w->domain)
	     : mk_store_each_domain_where(w->st, t->table, &f, erase_in_domain, &e)) < 0)
		w->result = -MK_EIO;
}

static void export_owned(void *arg, const struct mk_table_info *t)
{
	struct work *w = arg;
	struct mk_value key[MK_COLUMNS_MAX];
	struct mk_cursor c = { .table = t->table, .partition = key, .first_page = EXPORT_FIRST };
	struct mk_row lowest;

	if (w->result != 0 || !(t->table->flags & MK_TABLE_OWNED))
		return;
	lowest_key(w, t, key);
	/* Only a table with several partitions for a user is sure to have key order. */
	if (t->parts > 2) {
		/* A scan goes on after a key: the very first may be a row itself. */
		enum mk_store_status s = mk_get(w->st, t->table, key, &lowest);
		if (s == MK_STORE_OK)
			export_row(w, t, &lowest);
		else if (s != MK_STORE_NOTFOUND)
			w->result = -MK_EIO;
		c = (struct mk_cursor){ .table = t->table, .domain = w->domain, .after = key };
	}
	MK_EACH_ROW(row, w->st, &c) {
		if (w->result != 0 || !is_users(w, row))
			break;
		export_row(w, t, row);
	}
	if (w->result == 0)
		w->result = walked(&c);
}

static void export_keyed(struct work *w, const struct mk_table_info *t)
{
	const struct mk_value key[] = { mk_text(w->domain), mk_text(w->user) };
	struct mk_row row;
	enum mk_store_status s = mk_get(w->st, t->table, key, &row);

	if (s == MK_STORE_OK)
		export_row(w, t, &row);
	else if (s != MK_STORE_NOTFOUND)
		w->result = -MK_EIO;
}

bool mk_table_is_exported(const struct mk_table *t)
{
	const bool is_marked = (mk_table_traits(t) & MK_TRAIT_EXPORTED) != 0;
	struct mk_table_info info;

	if ((t->flags & MK_TABLE_OWNED) || mk_table_user(t) != NULL)
		return is_marked || !(t->flags & MK_TABLE_SECRET);
	mk_table_measure(t, &info);
	return is_marked && info.keys == 2 && t->columns[1].type == MK_TEXT;
}

static void export_table(void *arg, const struct mk_table_info *t)
{
	struct work *w = arg;

	if (w->result != 0 || !mk_table_is_exported(t->table))
		return;
	if (t->table->flags & MK_TABLE_OWNED)
		export_owned(w, t);
	else if (mk_table_user(t->table) != NULL)
		export_named(w, t);
	else
		export_keyed(w, t);
}

int mk_store_read_owned(struct mk_store *st, const struct mk_jid *user,
	int (*fn)(void *arg, const struct mk_table *t, const struct mk_row *row), void *arg)
{
	struct work w = { .st = st, .domain = mk_jid_domain(user), .user = mk_jid_local(user),
		.fn = fn, .arg = arg };

	mk_tables_each(export_owned, &w);
	return w.result;
}

int mk_store_export(struct mk_store *st, const struct mk_jid *user,
	int (*fn)(void *arg, const struct mk_table *t, const struct mk_row *row), void *arg)
{
	struct work w = { .st = st, .domain = mk_jid_domain(user), .user = mk_jid_local(user),
		.bare = mk_jid_bare(user), .fn = fn, .arg = arg };

	/* What was said a moment ago is the user's, too. */
	if (mk_append_flush_all(user) != MK_STORE_OK)
		return -MK_EAGAIN;
	mk_tables_each(export_table, &w);
	return w.result;
}

static int export_each(const struct mk_export *e, struct mk_cursor c, mk_export_fn *fn)
{
	int r;

	MK_EACH_ROW(row, e->st, &c)
		if ((r = fn(e, row)) != 0)
			return r;
	return walked(&c);
}

int mk_export_each_partition(const struct mk_export *e, const struct mk_table *t, mk_export_fn *fn)
{
	return export_each(e, (struct mk_cursor){ .table = t, .domain = mk_jid_domain(e->user),
		.first_of_partitions = true }, fn);
}

int mk_export_each_row(const struct mk_export *e, const struct mk_table *t, const struct mk_value *partition,
	const struct mk_range *r, mk_export_fn *fn)
{
	return export_each(e, (struct mk_cursor){ .table = t, .partition = partition, .after = r->after,
		.before = r->before, .equals = r->equals }, fn);
}

_Thread_local bool mk_store_erases_domain;

/* keys[k] may lead to held[k]. CONFLICT: one of those rows has changed meanwhile. */
static enum mk_store_status try_hand_over(struct mk_store *st, const struct mk_table_info *t,
	const struct mk_value *const *keys, const struct mk_value *const *held, uint32_t n)
{
	MK_SCRATCH(st);
	const struct mk_table_link *l = mk_table_link(t->table);
	struct mk_row *others = mk_arena_alloc(st->arena, n * sizeof *others);
	struct mk_write *w = mk_arena_alloc(st->arena, n * sizeof *w);
	struct mk_later_batch *v = mk_arena_alloc(st->arena, n * sizeof *v);
	enum mk_store_status s = mk_get_many(st, t->table, keys, n, others);
	uint32_t m = 0;

	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++) {
		struct mk_value led[MK_COLUMNS_MAX];

		if (others[k].v == NULL || !l->key(others[k].v, led) ||
		    !mk_values_equal(led, held[k], t->keys))
			continue;
		struct mk_value *whole = mk_values_copy(st->arena, others[k].v, others[k].n);

		l->take(whole, held[k]);
		w[m] = (struct mk_write){ MK_WRITE_PUT, t->table, whole, others[k].version };
		v[m] = (struct mk_later_batch){ .w = &w[m], .n = 1 };
		m++;
	}
	if (m != 0)
		mk_batches(st, v, m);
	for (uint32_t k = 0; k < m && s == MK_STORE_OK; k++)
		s = v[k].status;
	return s;
}

/* The rows that lead to these n, if there are any, from now on stand alone. */
static enum mk_store_status hand_over(struct mk_store *st, const struct mk_table_info *t,
	const struct mk_row *rows, uint32_t n)
{
	MK_SCRATCH(st);
	const struct mk_value **keys = mk_arena_alloc(st->arena, 2 * (size_t)n * sizeof *keys);
	const struct mk_value **held = keys + n;
	enum mk_store_status s = MK_STORE_CONFLICT;
	uint32_t m = 0;

	for (const struct mk_row *row = rows; row < rows + n; row++) {
		struct mk_value key[MK_COLUMNS_MAX];

		if (mk_table_link(t->table)->back(row->v, key) &&
		    !(mk_store_erases_domain && mk_values_equal(key, row->v, 1))) {
			keys[m] = mk_values_copy(st->arena, key, t->keys);
			held[m++] = row->v;
		}
	}
	if (m == 0)
		return MK_STORE_OK;
	MK_UPDATE(t->table, mk_value_str(&keys[0][0]), mk_value_str(&keys[0][1]), s == MK_STORE_CONFLICT)
		s = try_hand_over(st, t, keys, held, m);
	return s;
}

enum mk_store_status mk_store_hand_over(struct mk_store *st, const struct mk_table_info *t,
	const struct mk_value *row)
{
	return mk_table_link(t->table) != NULL ? hand_over(st, t, &(struct mk_row){ .v = row }, 1)
		: MK_STORE_OK;
}

/* Before its rows are erased. A full backend has no room for all copies, so rows go along the way. */
static enum mk_store_status erase_links(struct work *w, const struct mk_table_info *t,
	const struct mk_value *partition, const struct mk_value *before)
{
	struct mk_cursor c = { .table = t->table, .partition = partition, .before = before,
		.must_finish = true };
	enum mk_store_status s = MK_STORE_OK;
	size_t copied = 0;

	MK_EACH_PAGE(page, w->st, &c)
		for (const struct mk_row *row = page->row, *end = row; row < page->row + page->n; row = end) {
			if (copied >= HAND_OVER_BYTES) {
				struct mk_range earlier = { .size = sizeof earlier,
					.before = row->v + t->parts };
				uint64_t n = 0;

				s = mk_delete_range(w->st, t->table, row->v, &earlier, &n);
				w->rows += n;
				copied = 0;
			}
			for (; end < page->row + page->n && copied < HAND_OVER_BYTES; end++)
				for (uint32_t k = t->keys; k < t->columns; k++)
					copied += mk_value_str(&end->v[k]).n;
			if (s == MK_STORE_OK)
				s = hand_over(w->st, t, row, (uint32_t)(end - row));
			if (s != MK_STORE_OK)
				return s;
		}
	return c.status;
}

static void erase_partition(struct work *w, const struct mk_table_info *t,
	const struct mk_value *partition)
{
	const struct mk_value until = mk_int(w->until);
	const bool is_partly = w->until != 0 && (t->table->flags & MK_TABLE_TIME) && t->parts == 2;
	const struct mk_range older = { .size = sizeof older, .before = is_partly ? &until : NULL };
	uint64_t n = 0;

	/* While other rows lead to them, they must stay. */
	if ((mk_table_link(t->table) != NULL && erase_links(w, t, partition, older.before) != MK_STORE_OK) ||
	    mk_delete_range(w->st, t->table, partition, is_partly ? &older : NULL, &n) != MK_STORE_OK)
		w->result = -MK_EIO;
	w->rows += n;
}

static void erase_table(void *arg, const struct mk_table_info *t)
{
	struct work *w = arg;
	struct mk_value key[MK_COLUMNS_MAX];
	struct mk_cursor others = { .table = t->table, .domain = w->domain, .after = key,
		.first_of_partitions = true, .must_finish = true };

	if (!(t->table->flags & MK_TABLE_OWNED)) {
		erase_named(w, t);
		return;
	}
	lowest_key(w, t, key);
	erase_partition(w, t, key);
	if (t->parts == 2)
		return;
	MK_EACH_ROW(row, w->st, &others) {
		if (!is_users(w, row))
			break;
		erase_partition(w, t, row->v);
	}
	if (others.status != MK_STORE_OK)
		w->result = -MK_EIO;
}

static void erase_owned(void *arg, const struct mk_table_info *t)
{
	if (t->table->flags & MK_TABLE_OWNED)
		erase_table(arg, t);
}

int mk_store_erase_owned(struct mk_store *st, const struct mk_jid *user)
{
	struct work w = { .st = st, .domain = mk_jid_domain(user), .user = mk_jid_local(user) };

	mk_tables_each(erase_owned, &w);
	return w.result;
}

static void erase_users_data(void *arg, const struct mk_table_info *t)
{
	if (!(t->table->traits & MK_TRAIT_SURVIVES_ERASE))
		erase_table(arg, t);
}

/* Rows that are still queued would stand there afterwards. If they have no room, a first pass makes some. */
static void flush_and_erase(struct work *w, const struct mk_jid *user,
	void (*erase)(void *arg, const struct mk_table_info *t))
{
	enum mk_store_status s = mk_append_flush_all(user);

	if (s != MK_STORE_OK && mk_storage_is_full()) {
		mk_tables_each(erase, w);
		s = mk_append_flush_all(user);
	}
	if (s != MK_STORE_OK)
		w->result = -MK_EIO;
	mk_tables_each(erase, w);
}

static int erase_user(struct mk_store *st, const struct mk_jid *user,
	void (*erase)(void *arg, const struct mk_table_info *t), uint64_t *rows_out)
{
	struct work w = { .st = st, .domain = mk_jid_domain(user), .user = mk_jid_local(user),
		.bare = mk_jid_bare(user) };

	flush_and_erase(&w, user, erase);
	if (rows_out != NULL)
		*rows_out = w.rows;
	return w.result;
}

int mk_store_erase_user(struct mk_store *st, const struct mk_jid *user, uint64_t *rows_out)
{
	return erase_user(st, user, erase_table, rows_out);
}

int mk_store_erase_data(struct mk_store *st, const struct mk_jid *user, uint64_t *rows_out)
{
	return erase_user(st, user, erase_users_data, rows_out);
}

static void look_into_table(void *arg, const struct mk_table_info *t)
{
	struct work *w = arg;
	struct mk_rows rows;

	if (w->result != 0)
		return;
	switch (mk_scan(w->st, t->table, w->domain, NULL, 1, &rows)) {
	case MK_STORE_OK:       w->result = rows.n > 0; break;
	case MK_STORE_NOTFOUND: break;
	default:                w->result = -MK_EIO; break;
	}
}

int mk_store_has_domain(struct mk_store *st, struct mk_str domain)
{
	struct work w = { .st = st, .domain = domain };

	mk_tables_each(look_into_table, &w);
	return w.result;
}

/* For a backend that does not count what it deletes. */
static uint64_t count_domain(struct work *w, const struct mk_table_info *t)
{
	struct mk_cursor c = { .table = t->table, .domain = w->domain, .must_finish = true };
	uint64_t n = 0;

	MK_EACH_PAGE(page, w->st, &c)
		n += page->n;
	return n;
}

static void drop_table(void *arg, const struct mk_table_info *t)
{
	struct work *w = arg;
	mk_usec began;
	bool counts = (t->backend->caps & MK_CAP_DELETE_COUNT) != 0;
	uint64_t n = 0, counted = counts ? 0 : count_domain(w, t);

	if (t->table->traits & MK_TRAIT_SURVIVES_DROP)
		return;
	struct mk_backend_conn *conn = mk_store_enter(w->st, t->backend, &began);
	enum mk_store_status s = conn == NULL ? MK_STORE_RETRY : mk_store_leave(w->st, t->backend, MK_OP_DROP,
		began, t->backend->be->drop_domain(conn, t->table, w->domain, &n));
	/* A backend may drop in steps, and fail after some. */
	if (conn != NULL && (s != MK_STORE_OK || n != 0 || !counts))
		s = mk_watch_prefix(w->st, t, (struct mk_value[]){ mk_text(w->domain) }, 1,
			s == MK_STORE_OK ? s : MK_STORE_UNCERTAIN);
	if (s != MK_STORE_OK)
		w->result = -MK_EIO;
	else
		w->rows += counts ? n : counted;
}

int mk_store_drop_domain(struct mk_store *st, struct mk_str domain, uint64_t *rows_out)
{
	struct work w = { .st = st, .domain = domain };

	if (domain.n == 0 || !mk_utf8_valid(domain.p, domain.n) ||
	    memchr(domain.p, '\0', domain.n) != NULL)
		return -MK_EINVAL;
	flush_and_erase(&w, NULL, drop_table);
	if (rows_out != NULL)
		*rows_out = w.rows;
	return w.result;
}

/* ---- what an erasure would find -------------------------------------------------------- */

struct counting {
	struct work work;
	enum mk_erasure kind;
	void (*fn)(void *arg, const char *table, uint64_t rows);
	void *arg;
};

static int count_row(void *work, const struct mk_table *t, const struct mk_row *row)
{
	(void)t, (void)row;
	((struct work *)work)->rows++;
	return 0;
}

static void count_erased(void *counting, const struct mk_table_info *t)
{
	struct counting *x = counting;
	struct work *w = &x->work;
	struct mk_cursor all = { .table = t->table, .domain = w->domain };
	const uint64_t spared = x->kind == MK_ERASURE_DOMAIN ? MK_TRAIT_SURVIVES_DROP
		: x->kind == MK_ERASURE_DATA ? MK_TRAIT_SURVIVES_ERASE : 0;

	if (w->result != 0 || (mk_table_traits(t->table) & spared))
		return;
	w->rows = 0;
	if (x->kind == MK_ERASURE_DOMAIN) {
		MK_EACH_PAGE(page, w->st, &all)
			w->rows += page->n;
		w->result = walked(&all);
	} else if (t->table->flags & MK_TABLE_OWNED) {
		export_owned(w, t);
	} else {
		export_named(w, t);
	}
	if (w->rows != 0)
		x->fn(x->arg, t->table->name, w->rows);
}

int mk_store_count_erasure(struct mk_store *st, const struct mk_jid *who, enum mk_erasure kind,
	void (*fn)(void *arg, const char *table, uint64_t rows), void *arg)
{
	struct counting x = { { .st = st, .domain = mk_jid_domain(who), .user = mk_jid_local(who),
		.bare = mk_jid_bare(who), .fn = count_row, .arg = &x.work }, kind, fn, arg };

	/* Full storage takes no queued rows, and that is just when an operator asks. */
	(void)mk_append_flush_all(kind != MK_ERASURE_DOMAIN ? who : NULL);
	mk_tables_each(count_erased, &x);
	return x.work.result;
}

/* ---- single tables and rows ------------------------------------------------------------ */

struct named { const char *name; const struct mk_table_info *found; };

static void find_named(void *arg, const struct mk_table_info *t)
{
	struct named *n = arg;

	if (mk_streq(t->table->name, n->name))
		n->found = t;
}

int mk_store_erase_in(struct mk_store *st, const char *table, const struct mk_jid *who, enum mk_erasure kind,
	int64_t until)
{
	struct work w = { .st = st, .domain = mk_jid_domain(who), .user = mk_jid_local(who),
		.bare = mk_jid_bare(who), .until = until };
	struct named t = { table, NULL };

	mk_tables_each(find_named, &t);
	if (t.found == NULL)
		return -MK_ENOENT;
	if (kind == MK_ERASURE_DOMAIN)
		drop_table(&w, t.found);
	else if (kind == MK_ERASURE_DATA)
		erase_users_data(&w, t.found);
	else
		erase_table(&w, t.found);
	return w.result;
}

int mk_store_erase_row(struct mk_store *st, const struct mk_table *t, const struct mk_row *row)
{
	enum mk_store_status s = mk_store_hand_over(st, mk_table_find(t), row->v);

	if (s == MK_STORE_OK)
		s = mk_delete(st, t, row->v);
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

/* ---- tables that nobody declares ------------------------------------------------------- */

struct looking {
	const char *name;
	bool is_declared;
	void (*fn)(void *arg, const char *table);
	void *arg;
};

static void compare_name(void *arg, const struct mk_table_info *t)
{
	struct looking *l = arg;

	l->is_declared |= mk_streq(t->table->name, l->name);
}

static void look_at_table(void *arg, const char *name)
{
	struct looking *l = arg;

	l->name = name;
	l->is_declared = mk_streq(name, MK_NOTES_TABLE);
	mk_tables_each(compare_name, l);
	if (!l->is_declared)
		l->fn(l->arg, name);
}

void mk_stores_forgotten(const char *backend, void (*fn)(void *arg, const char *table), void *arg)
{
	struct looking l = { .fn = fn, .arg = arg };

	for (unsigned i = 0; i < mk_store_backend_count(); i++) {
		const struct mk_store_backend *b = mk_store_backend_at(i);
		struct mk_backend_conn *conn;
		if ((backend != NULL && strcmp(b->name, backend) != 0) || b->be->tables == NULL ||
		    b->be->conn_open(b->db, &conn) < 0)
			continue;
		b->be->tables(conn, look_at_table, &l);
		b->be->conn_close(conn);
	}
}

int mk_store_each_undeclared(struct mk_store *st, void (*fn)(void *arg, const char *table), void *arg)
{
	struct looking l = { .fn = fn, .arg = arg };
	int r = 0;

	for (unsigned i = 0; i < mk_store_backend_count(); i++) {
		struct mk_store_backend *b = mk_store_backend_at(i);
		struct mk_backend_conn *conn;
		mk_usec began;

		if (b->be->tables == NULL)
			continue;
		conn = mk_store_enter(st, b, &began);
		if (conn == NULL || mk_store_leave(st, b, MK_OP_SCAN, began,
		    b->be->tables(conn, look_at_table, &l)) != MK_STORE_OK)
			r = -MK_EIO;
	}
	return r;
}

static void count_table(void *count, const struct mk_table_info *t)
{
	(void)t;
	++*(unsigned *)count;
}

unsigned mk_stores_table_count(void)
{
	unsigned count = 0;

	mk_tables_each(count_table, &count);
	return count;
}
