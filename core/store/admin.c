/*
 * store/admin.c - what administration does, over the declarations
 *
 * Written once for all tables and backends. Runs on whatever thread the store
 * belongs to, and blocks; a page at a time, so that a large user or domain
 * costs neither memory nor a long transaction.
 */
#include "store/inner.h"

#include <search.h>

#include <meerkat/export.h>
#include <meerkat/jid.h>

#include "store/erase.h"
#include "store/filter.h"
#include "store/notes.h"
#include "store/page.h"
#include "store/reserve.h"
#include "base/ban.h"

#define PAGE 500
#define HAND_OVER_BYTES (128 << 10)    /* that exist twice while linked rows are erased */
#define EXPORT_FIRST 4                 /* rows of an export's first page        */
#define EXPORT_MAX   64

struct work {
	struct mk_store *st;
	struct mk_str domain, user, bare;
	int (*fn)(void *arg, const struct mk_table *t, const struct mk_row *row);
	void *arg;
	uint64_t rows;
	int64_t until;                 /* erasure: newer rows of TIME tables stay; 0: none */
	int result;
	size_t page_bytes;             /* export: of the page so far            */
};

struct mk_arena mk_pages_begin(struct mk_store *st)
{
	MK_CHECK(st, MK_STORE_MAGIC);
	struct mk_arena callers = st->arena;
	mk_arena_init(&st->arena);
	return callers;
}

void mk_pages_end(struct mk_store *st, struct mk_arena callers)
{
	mk_arena_fini(&st->arena);
	st->arena = callers;
}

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

static void key_copy(const struct mk_table_info *t, const struct mk_value *from,
	struct mk_value *to, struct mk_arena *a)
{
	for (uint32_t i = 0; i < t->keys; i++) {
		to[i] = from[i];
		if (from[i].type != MK_INT)
			to[i].as.b.p = mk_arena_strndup(a, from[i].as.b.p, from[i].as.b.n);
	}
}

/* The same where a walk stands: outlives the job's arena, and what *keys had before. */
static void key_keep(const struct mk_table_info *t, const struct mk_value *from,
	struct mk_value *to, struct mk_arena **keys)
{
	struct mk_arena *next = mk_arena_new();

	key_copy(t, from, to, next);
	if (*keys != NULL)
		mk_arena_free(keys);
	*keys = next;
}

static bool is_users(const struct work *w, const struct mk_row *row)
{
	return mk_str_eq(mk_value_str(&row->v[0]), w->domain) &&
		mk_str_eq(mk_value_str(&row->v[1]), w->user);
}

static void export_whole(struct work *w, const struct mk_table_info *t, const struct mk_row *row)
{
	for (uint32_t i = 0; i < row->n; i++)
		w->page_bytes += mk_value_str(&row->v[i]).n;
	w->result = w->fn(w->arg, t->table, row);
}

/* The number of rows for the page after one of n rows: few if they are large. */
static uint32_t next_page(struct work *w, uint32_t n)
{
	uint32_t limit = mk_page_limit(n, w->page_bytes);

	w->page_bytes = 0;
	return limit < EXPORT_MAX ? limit : EXPORT_MAX;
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
		export_whole(w, t, &led);
	} else if (s == MK_STORE_NOTFOUND) {
		export_whole(w, t, row);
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
	*r = (struct mk_range){ .size = sizeof *r, .equals = values, .limit = PAGE };
	return true;
}

static void export_named(struct work *w, const struct mk_table_info *t)
{
	struct mk_value values[MK_COLUMNS_MAX], after[MK_COLUMNS_MAX], domain = mk_text(w->domain);
	struct mk_rows rows = { .more = true };
	struct mk_arena *keys = NULL;
	struct mk_range r;

	if (!range_of_user(w, t, values, &r))
		return;
	while (w->result == 0 && rows.more) {
		enum mk_store_status s = mk_query(w->st, t->table, &domain, &r, &rows);
		if (s == MK_STORE_NOTFOUND)
			break;
		if (s != MK_STORE_OK)
			w->result = -MK_EIO;
		for (uint32_t i = 0; w->result == 0 && i < rows.n; i++)
			w->result = w->fn(w->arg, t->table, &rows.row[i]);
		if (w->result != 0 || rows.n == 0 || t->keys == t->parts)
			break;
		key_keep(t, rows.row[rows.n - 1].v, after, &keys);
		r.after = after + t->parts;
		mk_store_job_end(w->st);
	}
	if (keys != NULL)
		mk_arena_free(&keys);
	mk_store_job_end(w->st);
}

static int compare_texts(const void *a, const void *b) { return strcmp(a, b); }

/* Without key order, the partitions of a domain lie anywhere, so all have to be seen. */
static int each_mixed_domain(struct mk_store *st, const struct mk_table_info *t,
	int (*fn)(void *arg, struct mk_store *st, struct mk_str domain), void *arg)
{
	struct mk_arena callers = mk_pages_begin(st), *keys = NULL;
	struct mk_value key[MK_COLUMNS_MAX], *after = NULL;
	struct mk_rows rows = { .more = true };
	enum mk_store_status s = MK_STORE_OK;
	void *seen = NULL;
	int result = 0;

	while (rows.more &&
	       (s = mk_scan_after_partition(st, t, MK_STR_NONE, after, PAGE, &rows)) == MK_STORE_OK &&
	       rows.n != 0) {
		for (uint32_t k = 0; k < rows.n; k++) {
			struct mk_str domain = mk_value_str(&rows.row[k].v[0]);
			char *name = mk_strndup(domain.p, domain.n);
			char **kept = tsearch(name, &seen, compare_texts);
			mk_assert(kept != NULL);
			int r = *kept == name ? fn(arg, st, domain) : 0;
			result = result < 0 ? result : r;
			if (*kept != name)
				mk_free(name);
		}
		key_keep(t, rows.row[rows.n - 1].v, key, &keys);
		after = key;
		mk_store_job_end(st);
	}
	tdestroy(seen, mk_free);
	mk_arena_free(&keys);
	mk_pages_end(st, callers);
	return result < 0 || s == MK_STORE_OK ? result : -MK_EIO;
}

int mk_store_each_domain(struct mk_store *st, const struct mk_table *t,
	int (*fn)(void *arg, struct mk_store *st, struct mk_str domain), void *arg)
{
	const struct mk_table_info *found = mk_table_find(t);

	if (found != NULL && !(found->backend->caps & MK_CAP_KEY_ORDER))
		return each_mixed_domain(st, found, fn, arg);
	struct mk_arena callers = mk_pages_begin(st);
	struct mk_value key[MK_COLUMNS_MAX], *after = NULL;
	struct mk_buf domain = { 0 };
	struct mk_table_info info;
	enum mk_store_status s;
	struct mk_rows rows;
	int result = 0, r;

	mk_table_measure(t, &info);
	while ((s = mk_scan(st, t, MK_STR_NONE, after, 1, &rows)) == MK_STORE_OK && rows.n != 0) {
		domain.n = 0;
		mk_buf_add(&domain, rows.row[0].v[0].as.b.p, rows.row[0].v[0].as.b.n);
		r = fn(arg, st, (struct mk_str){ domain.p, domain.n });
		result = result < 0 ? result : r;
		mk_store_job_end(st);
		/* This name sorts behind the domain, and before the next one. */
		mk_buf_addz(&domain, "\x01");
		lowest_key(&(struct work){ .domain = { domain.p, domain.n } }, &info, key);
		after = key;
	}
	mk_buf_free(&domain);
	mk_pages_end(st, callers);
	return result < 0 || s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? result : -MK_EIO;
}

int mk_store_each_row(struct mk_store *st, const struct mk_table *t,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_row *row), void *arg)
{
	return mk_each_row_where(st, t, MK_STR_NONE, NULL, fn, arg);
}

int mk_each_row_where(struct mk_store *st, const struct mk_table *t, struct mk_str domain,
	const struct mk_row_filter *f, int (*fn)(void *arg, struct mk_store *st, const struct mk_row *row),
	void *arg)
{
	if (!mk_filter_is_valid(f, t))
		return -MK_EINVAL;
	struct mk_filter_walk walk = { .table = t, .domain = domain, .filter = f };
	struct mk_arena callers = mk_pages_begin(st), *keys = NULL;
	struct mk_value key[MK_COLUMNS_MAX], *after = NULL;
	struct mk_rows rows = { .more = true };
	enum mk_store_status s = MK_STORE_OK;
	struct mk_table_info info;
	uint32_t limit = MK_PAGE_FIRST;
	int r = 0;

	mk_table_measure(t, &info);
	while (r == 0 && rows.more && (s = mk_filter_page(st, &walk, after, limit, &rows)) == MK_STORE_OK &&
	       rows.n != 0) {
		for (uint32_t k = 0; k < rows.n && r == 0; k++)
			if (mk_filter_selects(f, &rows.row[k]))
				r = fn(arg, st, &rows.row[k]);
		limit = mk_page_after(&rows);
		key_keep(&info, rows.row[rows.n - 1].v, key, &keys);
		after = key;
		mk_store_job_end(st);
	}
	mk_arena_free(&keys);
	mk_pages_end(st, callers);
	return r < 0 || s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? r : -MK_EIO;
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
	uint32_t column = 0;

	if (!range_of_user(w, t, values, &e.range))
		return;
	e.range.limit = 0;
	while (values[column].type == 0)
		column++;
	if ((mk_table_address(t->table, column).use == MK_ADDRESS_HOME
	     ? erase_in_domain(&e, w->st, w->domain)
	     : mk_store_each_domain(w->st, t->table, erase_in_domain, &e)) < 0)
		w->result = -MK_EIO;
	mk_store_job_end(w->st);
}

static void export_owned(void *arg, const struct mk_table_info *t)
{
	struct work *w = arg;
	struct mk_value key[MK_COLUMNS_MAX];
	struct mk_arena *keys = NULL;
	struct mk_row row;
	struct mk_rows rows = { .more = true };
	uint32_t limit = EXPORT_FIRST;
	enum mk_store_status s;

	if (w->result != 0 || !(t->table->flags & MK_TABLE_OWNED))
		return;
	lowest_key(w, t, key);
	/* A scan goes on after a key: the very first may be a row itself. */
	s = mk_get(w->st, t->table, key, &row);
	if (s == MK_STORE_OK)
		export_row(w, t, &row);
	else if (s != MK_STORE_NOTFOUND)
		w->result = -MK_EIO;
	rows.more = t->keys > 2;
	while (w->result == 0 && rows.more) {
		struct mk_range rest = { .size = sizeof rest, .after = key + 2, .limit = limit };
		mk_store_job_end(w->st);
		/* Only a table with several partitions for a user is sure to have key order. */
		if ((t->parts == 2 ? mk_query(w->st, t->table, key, &rest, &rows)
		     : mk_scan(w->st, t->table, w->domain, key, limit, &rows)) != MK_STORE_OK) {
			w->result = -MK_EIO;
			break;
		}
		for (uint32_t i = 0; i < rows.n && w->result == 0; i++) {
			if (!is_users(w, &rows.row[i])) {
				rows.more = false;
				break;
			}
			export_row(w, t, &rows.row[i]);
		}
		limit = next_page(w, rows.n);
		if (rows.more && rows.n > 0)
			key_keep(t, rows.row[rows.n - 1].v, key, &keys);
	}
	if (keys != NULL)
		mk_arena_free(&keys);
	mk_store_job_end(w->st);
}

static void export_table(void *arg, const struct mk_table_info *t)
{
	struct work *w = arg;

	if (w->result != 0 || (t->table->flags & MK_TABLE_SECRET))
		return;
	if (t->table->flags & MK_TABLE_OWNED)
		export_owned(w, t);
	else
		export_named(w, t);
}

int mk_store_read_owned(struct mk_store *st, const struct mk_jid *user,
	int (*fn)(void *arg, const struct mk_table *t, const struct mk_row *row), void *arg)
{
	struct work w = { .st = st, .domain = mk_jid_domain(user), .user = mk_jid_local(user),
		.fn = fn, .arg = arg };
	struct mk_arena callers = mk_pages_begin(st);

	mk_tables_each(export_owned, &w);
	mk_pages_end(st, callers);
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
	struct mk_arena callers = mk_pages_begin(st);
	mk_tables_each(export_table, &w);
	mk_pages_end(st, callers);
	return w.result;
}

int mk_export_each_partition(const struct mk_export *e, const struct mk_table *t, mk_export_fn *fn)
{
	struct mk_arena callers = mk_pages_begin(e->st), *keys = NULL;
	struct mk_value key[MK_COLUMNS_MAX], *after = NULL;
	const struct mk_str domain = mk_jid_domain(e->user);
	enum mk_store_status s = MK_STORE_OK;
	struct mk_table_info info;
	struct mk_row row;
	int r = 0;

	mk_table_measure(t, &info);
	while (r == 0 && (s = mk_scan_partition(e->st, t, domain, after, &row)) == MK_STORE_OK) {
		r = fn(e, &row);
		key_keep(&info, row.v, key, &keys);
		after = key;
		mk_store_job_end(e->st);
	}
	if (keys != NULL)
		mk_arena_free(&keys);
	mk_pages_end(e->st, callers);
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? r : -MK_EIO;
}

int mk_export_each_row(const struct mk_export *e, const struct mk_table *t, const struct mk_value *partition,
	const struct mk_range *r, mk_export_fn *fn)
{
	struct mk_arena callers = mk_pages_begin(e->st), *keys = NULL;
	struct mk_range page = { .size = sizeof page, .after = r->after, .before = r->before,
		.equals = r->equals, .limit = EXPORT_MAX };
	struct mk_value key[MK_COLUMNS_MAX];
	struct mk_rows rows = { .more = true };
	enum mk_store_status s = MK_STORE_OK;
	struct mk_table_info info;
	int err = 0;

	mk_table_measure(t, &info);
	while (err == 0 && rows.more && (s = mk_query(e->st, t, partition, &page, &rows)) == MK_STORE_OK &&
	       rows.n != 0) {
		for (uint32_t k = 0; k < rows.n && err == 0; k++)
			err = fn(e, &rows.row[k]);
		key_keep(&info, rows.row[rows.n - 1].v, key, &keys);
		page.after = key + info.parts;
		mk_store_job_end(e->st);
	}
	if (keys != NULL)
		mk_arena_free(&keys);
	mk_pages_end(e->st, callers);
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? err : -MK_EIO;
}

/* The row that leads to this one, if there is one, from now on stands alone. */
static enum mk_store_status hand_over(struct work *w, const struct mk_table_info *t,
	const struct mk_table_link *l, const struct mk_row *row)
{
	struct mk_value key[MK_COLUMNS_MAX], led[MK_COLUMNS_MAX], whole[MK_COLUMNS_MAX];
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct mk_row other;

	if (!l->back(row->v, key))
		return MK_STORE_OK;
	for (int tries = 0; tries < 5 && s == MK_STORE_CONFLICT; tries++) {
		s = mk_get(w->st, t->table, key, &other);
		if (s == MK_STORE_NOTFOUND)
			return MK_STORE_OK;
		if (s != MK_STORE_OK || !l->key(other.v, led) ||
		    !mk_values_equal(led, row->v, t->keys))
			return s;
		memcpy(whole, other.v, other.n * sizeof *whole);
		l->take(whole, row->v);
		s = mk_put(w->st, t->table, whole, other.version);
	}
	return s;
}

/* hand_over for a page. A full backend has no room for all copies, so rows are deleted along the way. */
static enum mk_store_status hand_over_page(struct work *w, const struct mk_table_info *t,
	const struct mk_rows *rows, size_t *copied)
{
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t i = 0; s == MK_STORE_OK && i < rows->n; i++) {
		const struct mk_value *v = rows->row[i].v;

		if (*copied >= HAND_OVER_BYTES) {
			struct mk_range earlier = { .size = sizeof earlier, .before = v + t->parts };
			uint64_t n = 0;

			s = mk_delete_range(w->st, t->table, v, &earlier, &n);
			w->rows += n;
			*copied = 0;
		}
		if (s == MK_STORE_OK)
			s = hand_over(w, t, mk_table_link(t->table), &rows->row[i]);
		for (uint32_t c = t->keys; c < t->columns; c++)
			*copied += mk_value_str(&v[c]).n;
	}
	return s;
}

enum mk_store_status mk_store_hand_over(struct mk_store *st, const struct mk_table_info *t,
	const struct mk_value *row)
{
	const struct mk_table_link *l = mk_table_link(t->table);

	return l != NULL ? hand_over(&(struct work){ .st = st }, t, l, &(struct mk_row){ .v = row })
		: MK_STORE_OK;
}

/* Before its rows are erased. */
static enum mk_store_status erase_links(struct work *w, const struct mk_table_info *t,
	const struct mk_value *partition, const struct mk_value *before)
{
	struct mk_range r = { .size = sizeof r, .before = before, .limit = MK_PAGE_FIRST };
	struct mk_rows rows = { .more = true };
	enum mk_store_status s = MK_STORE_OK;
	struct mk_value after[MK_COLUMNS_MAX];
	struct mk_arena *keys = NULL;
	size_t copied = 0;

	while (s == MK_STORE_OK && rows.more) {
		s = mk_query(w->st, t->table, partition, &r, &rows);
		if (s == MK_STORE_OK)
			s = hand_over_page(w, t, &rows, &copied);
		if (s != MK_STORE_OK || rows.n == 0 || t->keys == t->parts)
			break;
		key_keep(t, rows.row[rows.n - 1].v, after, &keys);
		r.after = after + t->parts;
		r.limit = mk_page_after(&rows);
		if (t->parts == 2)             /* of more, partition is of the arena */
			mk_store_job_end(w->st);
	}
	if (keys != NULL)
		mk_arena_free(&keys);
	return s;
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
	struct mk_rows rows;

	if (!(t->table->flags & MK_TABLE_OWNED)) {
		erase_named(w, t);
		return;
	}
	lowest_key(w, t, key);
	int before = w->result;        /* one table's failure stops no other   */
	w->result = 0;
	erase_partition(w, t, key);
	while (w->result == 0 && t->parts > 2) {
		if (mk_scan(w->st, t->table, w->domain, key, 1, &rows) != MK_STORE_OK) {
			w->result = -MK_EIO;
			break;
		}
		if (rows.n == 0 || !is_users(w, &rows.row[0]))
			break;
		erase_partition(w, t, rows.row[0].v);
		mk_store_job_end(w->st);
	}
	if (w->result == 0)
		w->result = before;
	mk_store_job_end(w->st);
}

static void erase_owned(void *arg, const struct mk_table_info *t)
{
	if (t->table->flags & MK_TABLE_OWNED)
		erase_table(arg, t);
}

int mk_store_erase_owned(struct mk_store *st, const struct mk_jid *user)
{
	struct work w = { .st = st, .domain = mk_jid_domain(user), .user = mk_jid_local(user) };
	struct mk_arena callers = mk_pages_begin(st);

	mk_tables_each(erase_owned, &w);
	mk_pages_end(st, callers);
	return w.result;
}

static void erase_users_data(void *arg, const struct mk_table_info *t)
{
	if (t->table->size <= offsetof(struct mk_table, traits) ||
	    !(t->table->traits & MK_TRAIT_SURVIVES_ERASE))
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

	struct mk_arena callers = mk_pages_begin(st);
	flush_and_erase(&w, user, erase);
	mk_pages_end(st, callers);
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
	mk_store_job_end(w->st);
}

int mk_store_has_domain(struct mk_store *st, struct mk_str domain)
{
	struct work w = { .st = st, .domain = domain };
	struct mk_arena callers = mk_pages_begin(st);

	mk_tables_each(look_into_table, &w);
	mk_pages_end(st, callers);
	return w.result;
}

/* For a backend that does not count what it deletes. */
static uint64_t count_domain(struct work *w, const struct mk_table_info *t)
{
	struct mk_value key[MK_COLUMNS_MAX], *after = NULL;
	struct mk_rows rows = { .more = true };
	struct mk_arena *keys = NULL;
	uint64_t n = 0;
	uint32_t limit = MK_PAGE_FIRST;

	while (rows.more && mk_scan(w->st, t->table, w->domain, after, limit, &rows) == MK_STORE_OK &&
	       rows.n != 0) {
		n += rows.n;
		limit = mk_page_after(&rows);
		key_keep(t, rows.row[rows.n - 1].v, key, &keys);
		after = key;
		mk_store_job_end(w->st);
	}
	mk_arena_free(&keys);
	return n;
}

static void drop_table(void *arg, const struct mk_table_info *t)
{
	struct work *w = arg;
	mk_usec began;
	bool counts = (t->backend->caps & MK_CAP_DELETE_COUNT) != 0;
	uint64_t n = 0, counted = counts ? 0 : count_domain(w, t);

	struct mk_backend_conn *conn = mk_store_enter(w->st, t->backend, &began);
	if (conn == NULL || mk_store_leave(w->st, t->backend, MK_OP_DROP, began,
	    t->backend->be->drop_domain(conn, t->table, w->domain, &n)) != MK_STORE_OK)
		w->result = -MK_EIO;
	else
		w->rows += counts ? n : counted;
	mk_store_job_end(w->st);
}

int mk_store_drop_domain(struct mk_store *st, struct mk_str domain, uint64_t *rows_out)
{
	struct work w = { .st = st, .domain = domain };

	if (domain.n == 0 || !mk_utf8_valid(domain.p, domain.n) ||
	    memchr(domain.p, '\0', domain.n) != NULL)
		return -MK_EINVAL;
	struct mk_arena callers = mk_pages_begin(st);
	flush_and_erase(&w, NULL, drop_table);
	mk_pages_end(st, callers);
	if (rows_out != NULL)
		*rows_out = w.rows;
	return w.result;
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
	struct mk_arena callers = mk_pages_begin(st);
	if (kind == MK_ERASURE_DOMAIN)
		drop_table(&w, t.found);
	else if (kind == MK_ERASURE_DATA)
		erase_users_data(&w, t.found);
	else
		erase_table(&w, t.found);
	mk_pages_end(st, callers);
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
		if ((backend != NULL && strcmp(b->name, backend) != 0) ||
		    b->be->size <= offsetof(struct mk_backend, tables) || b->be->tables == NULL ||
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

		if (b->be->size <= offsetof(struct mk_backend, tables) || b->be->tables == NULL)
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
