/*
 * store/copy.c - copies tables from one backend into another, a page at a time
 *
 * Blocks; any thread that may.
 */
#include "store/mapping.h"

#include "base/ban.h"

#define PAGE 500

struct copying {
	const struct mk_copy *what;
	struct mk_store *st;
	struct mk_store_backend *from, *to;
	uint32_t only, except;         /* a bit for each feature                */
	struct mk_diag *diag;
	int result;
};

static int read_features(const char *list, struct mk_diag *d, uint32_t *out)
{
	for (const char *p = list != NULL ? list : ""; *p != '\0'; p += strspn(p, ", ")) {
		char *name = mk_strndup(p, strcspn(p, ", "));
		int feature = mk_feature_find(name);

		if (feature < 0)
			mk_diag_add(d, "there is no feature '%s'; docs/storage.md lists them", name);
		p += strlen(name);
		mk_free(name);
		if (feature < 0)
			return -MK_EINVAL;
		*out |= 1U << feature;
	}
	return 0;
}

static bool is_of_any(const struct mk_table_info *t, uint32_t features)
{
	for (int k = 0; k < MK_FEATURE_COUNT; k++)
		if ((features & 1U << k) && mk_table_is_of_feature(t, k))
			return true;
	return false;
}

static bool is_wanted(const struct copying *c, const struct mk_table_info *t)
{
	return t->backend == c->from && (c->only == 0 || is_of_any(t, c->only)) && !is_of_any(t, c->except);
}

static void check_table(void *arg, const struct mk_table_info *t)
{
	struct copying *c = arg;
	struct mk_buf why = { 0 };
	const char *feature = t->has_search ? "search" : mk_table_feature(t->table);

	if (c->result != 0 || !is_wanted(c, t) || mk_backend_can_hold(c->to, t, &why))
		return;
	if (mk_feature_find(feature) >= 0)
		mk_diag_add(c->diag, "%s; leave it out with --except %s", mk_buf_z(&why), feature);
	else
		mk_diag_add(c->diag, "%s; choose features with --only", mk_buf_z(&why));
	mk_buf_free(&why);
	c->result = -MK_EINVAL;
}

static enum mk_store_status read_page(struct copying *c, const struct mk_table_info *t,
	const struct mk_value *after, struct mk_rows *rows)
{
	mk_usec began;
	struct mk_backend_conn *conn = mk_store_enter(c->st, c->from, &began);

	if (conn == NULL)
		return MK_STORE_RETRY;
	return mk_store_leave(c->st, c->from, MK_OP_SCAN, began,
		c->from->be->scan(conn, t->table, MK_STR_NONE, after, PAGE, &c->st->arena, rows));
}

/* Keeps those of the *n rows whose keys the other backend lacks. */
static enum mk_store_status keep_missing(struct copying *c, const struct mk_table_info *t,
	const struct mk_value **rows, uint32_t *n)
{
	struct mk_row *there = mk_arena_alloc(&c->st->arena, *n * sizeof *there + 1);
	enum mk_store_status s = *n == 0 ? MK_STORE_OK
		: mk_store_get_stored(c->st, t, c->to, rows, *n, there);
	uint32_t kept = 0;

	for (uint32_t k = 0; k < *n && s == MK_STORE_OK; k++)
		if (there[k].v == NULL)
			rows[kept++] = rows[k];
	*n = kept;
	return s;
}

static enum mk_store_status write_page(struct copying *c, const struct mk_table_info *t,
	const struct mk_rows *page, uint64_t *copied)
{
	const struct mk_value **rows = mk_arena_alloc(&c->st->arena, page->n * sizeof *rows);
	struct mk_write *w = mk_arena_alloc(&c->st->arena, page->n * sizeof *w);
	uint32_t n = page->n, refused = 0;

	for (uint32_t k = 0; k < n; k++)
		rows[k] = page->row[k].v;
	enum mk_store_status s = keep_missing(c, t, rows, &n);
	for (uint32_t k = 0; k < n; k++)
		w[k] = (struct mk_write){ MK_WRITE_PUT, t->table, rows[k], MK_NEW };
	if (s == MK_STORE_OK)
		s = mk_store_append(c->st, c->to, w, n);
	/* An append also leaves out a row whose unique value is taken. */
	if (s == MK_STORE_OK && mk_table_has_unique(t->table)) {
		refused = n;
		s = keep_missing(c, t, rows, &refused);
	}
	if (s == MK_STORE_OK)
		*copied += n - refused;
	return s;
}

static void copy_table(void *arg, const struct mk_table_info *t)
{
	struct copying *c = arg;
	const struct mk_table *one[] = { t->table, NULL };
	const struct mk_value *after = NULL;
	struct mk_arena *keys = NULL;
	struct mk_rows rows = { .more = true };
	uint64_t seen = 0, copied = 0;

	if (c->result != 0 || !is_wanted(c, t))
		return;
	c->result = c->to->be->db_declare(c->to->db, one, c->diag);
	while (c->result == 0 && rows.more) {
		enum mk_store_status s = read_page(c, t, after, &rows);

		if (s == MK_STORE_OK && rows.n == 0)
			break;
		if (s == MK_STORE_OK)
			s = write_page(c, t, &rows, &copied);
		if (s != MK_STORE_OK) {
			mk_diag_add(c->diag, "table %s: stopped after %llu rows; %s", t->table->name,
				(unsigned long long)seen, s == MK_STORE_INVALID
				? "a backend refuses one of the next, and the log tells why"
				: "repeat the copy to go on");
			c->result = -MK_EIO;
			break;
		}
		seen += rows.n;
		mk_arena_free(&keys);
		keys = mk_arena_new();
		after = mk_values_copy(keys, rows.row[rows.n - 1].v, t->keys);
		mk_store_job_end(c->st);
	}
	if (c->result == 0 && c->what->progress != NULL)
		c->what->progress(c->what->arg, t->table->name, copied, seen - copied);
	mk_arena_free(&keys);
	mk_store_job_end(c->st);
}

int mk_store_copy(const struct mk_copy *what, struct mk_diag *d)
{
	struct copying c = { .what = what, .from = mk_store_backend(what->from),
		.to = mk_store_backend(what->to), .diag = d };

	if (c.from == NULL || c.to == NULL) {
		mk_diag_add(d, "there is no storage backend '%s'", c.from == NULL ? what->from : what->to);
		return -MK_ENOENT;
	}
	if (c.from == c.to) {
		mk_diag_add(d, "'%s' can't be copied to itself", what->from);
		return -MK_EINVAL;
	}
	if (read_features(what->only, d, &c.only) < 0 || read_features(what->except, d, &c.except) < 0)
		return -MK_EINVAL;
	mk_tables_each(check_table, &c);
	if (c.result != 0)
		return c.result;
	/* Rows that still wait for write-behind belong to the copy, too. */
	if (mk_append_flush() != MK_STORE_OK && atomic_load(&c.from->append_queued) != 0) {
		mk_diag_add(d, "'%s' does not accept the rows that wait to be written", what->from);
		return -MK_EIO;
	}
	c.st = mk_store_new();
	mk_tables_each(copy_table, &c);
	mk_store_free(&c.st);
	return c.result;
}
