/*
 * store/move.c - reads, writes and erases the own rows of an account that moves (meerkat/move.h)
 *
 * Runs in jobs, a page at a time.
 */
#include <meerkat/cursor.h>
#include <meerkat/move.h>

#include <meerkat/jid.h>
#include <meerkat/table_home.h>

#include "store/inner.h"
#include "base/registration.h"
#include "base/ban.h"

#define TABLES_MAX 64

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static _Atomic(const struct mk_move_table *) added[TABLES_MAX];

static uint32_t column_of(const struct mk_move_table *t)
{
	uint32_t k = 0;

	while (t->table->columns[k].name != NULL && !mk_streq(t->table->columns[k].name, t->column))
		k++;
	return k;
}

/* The rule that t breaks, or NULL. */
static const char *fault_of(const struct mk_move_table *t)
{
	const struct mk_column *c = &t->table->columns[column_of(t)];
	struct mk_table_info i;

	if (t->size < sizeof *t || (t->table->flags & MK_TABLE_OWNED))
		return "size is required, and the table must not be MK_TABLE_OWNED";
	if (t->column == NULL)
		return t->is_own == NULL ? "column or is_own is required" : NULL;
	mk_table_measure(t->table, &i);
	if (c->name == NULL || c->type != MK_TEXT || i.parts != 1)
		return "column must be an MK_TEXT column of a table whose partition is the domain";
	if (!(c->flags & MK_COL_INDEX) && !(column_of(t) == 1 && i.keys > 1))
		return "column must be an INDEX column, or the first SORT column";
	return NULL;
}

int mk_move_table_add(const struct mk_move_table *t)
{
	const char *fault = fault_of(t);
	int r = -MK_ELIMIT;

	if (fault != NULL)
		return MK_REGISTRATION_INVALID(NULL, fault);
	pthread_mutex_lock(&lock);
	/* A new version of a plugin brings a new declaration. */
	for (int k = 0; k < TABLES_MAX && r < 0; k++)
		if (added[k] == NULL || mk_streq(atomic_load(&added[k])->table->name, t->table->name)) {
			added[k] = t;
			r = 0;
		}
	pthread_mutex_unlock(&lock);
	return r < 0 ? mk_registration_refuse(NULL, r, __func__, "too many tables were added") : 0;
}

static const struct mk_move_table *added_as(const char *name)
{
	const struct mk_move_table *t;

	for (int k = 0; k < TABLES_MAX && (t = added[k]) != NULL; k++)
		if (mk_streq(t->table->name, name))
			return t;
	return NULL;
}

/* Whether t's rows move by its declaration alone: MK_HOME_ACCOUNT and mk_table.user. */
static bool is_declared(const struct mk_table *t, struct mk_move_table *out)
{
	*out = (struct mk_move_table){ .size = sizeof *out, .table = t };
	if (!(mk_table_traits(t) & MK_HOME_ACCOUNT) || added_as(t->name) != NULL)
		return false;
	out->column = t->user;
	return fault_of(out) == NULL;
}

static struct mk_str name_in(const struct mk_move_table *t, const struct mk_jid *user)
{
	return t->is_local_part ? mk_jid_local(user) : mk_jid_bare(user);
}

/* ---- tables that are not OWNED --------------------------------------------------------- */

struct walk {
	struct mk_store *st;
	const struct mk_jid *user;
	mk_move_row_fn *fn;
	void *arg;
	const struct mk_move_table *table;
	int result;                    /* of walk_declared                      */
};

static int visit(void *walk, struct mk_store *st, const struct mk_row *row)
{
	const struct walk *w = walk;
	int r = w->table->is_own != NULL ? w->table->is_own(st, row->v, w->user) : 1;

	return r > 0 ? w->fn(w->arg, w->table->table, row) : r;
}

/* A range begins behind a key, so the lowest one that the account can have is read by itself. */
static int visit_lowest(struct walk *w, const struct mk_table_info *i, struct mk_value *key)
{
	struct mk_row row;
	enum mk_store_status s;

	key[1] = mk_text(name_in(w->table, w->user));
	for (uint32_t k = 2; k < i->keys; k++) {
		uint16_t type = i->table->columns[k].type;

		key[k] = type == MK_INT ? mk_int(INT64_MIN) : type == MK_TEXT ? mk_textz("") : mk_blob("", 0);
	}
	s = mk_get(w->st, i->table, key, &row);
	return s == MK_STORE_OK ? visit(w, w->st, &row) : s == MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

static int walk_by_column(struct walk *w, const struct mk_table_info *i)
{
	const uint32_t column = column_of(w->table);
	const struct mk_str name = name_in(w->table, w->user);
	const bool is_sorted = column == 1 && i->keys > 1;
	struct mk_value key[MK_COLUMNS_MAX] = { mk_text(mk_jid_domain(w->user)) };
	struct mk_value equals[MK_COLUMNS_MAX] = { 0 };
	struct mk_cursor c = { .table = i->table, .partition = key, .after = is_sorted ? key + 1 : NULL,
		.equals = is_sorted ? NULL : equals, .must_finish = true };
	int r = is_sorted ? visit_lowest(w, i, key) : 0;

	if (r != 0 || (is_sorted && i->keys == 2))
		return r;
	equals[column] = mk_text(name);
	MK_EACH_ROW(row, w->st, &c)
		if (!mk_str_eq(mk_value_str(&row->v[column]), name) || (r = visit(w, w->st, row)) != 0)
			break;
	return c.status == MK_STORE_OK ? r : -MK_EIO;
}

static void walk_declared(void *walk, const struct mk_table_info *i)
{
	struct walk *w = walk;
	struct mk_move_table t;

	if (w->result != 0 || !is_declared(i->table, &t))
		return;
	w->table = &t;
	w->result = walk_by_column(w, i);
	w->table = NULL;
}

static int walk_added(struct walk *w)
{
	int r = 0;

	for (int k = 0; r == 0 && k < TABLES_MAX && (w->table = added[k]) != NULL; k++) {
		const struct mk_table_info *i = mk_table_find(w->table->table);

		if (i != NULL)
			r = w->table->column != NULL ? walk_by_column(w, i)
				: mk_store_each_row(w->st, i->table, visit, w);
	}
	w->result = r;
	mk_tables_each(walk_declared, w);
	return w->result;
}

/* ---- reading and erasing --------------------------------------------------------------- */

int mk_move_read(struct mk_store *st, const struct mk_jid *user, mk_move_row_fn *fn, void *arg)
{
	int r = walk_added(&(struct walk){ st, user, fn, arg, NULL, 0 });

	return r != 0 ? r : mk_store_read_owned(st, user, fn, arg);
}

static int erase_row(void *st, const struct mk_table *t, const struct mk_row *row)
{
	return mk_delete(st, t, row->v) <= MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

int mk_move_erase(struct mk_store *st, const struct mk_jid *user)
{
	int r = mk_append_flush_all(user) == MK_STORE_OK ? 0 : -MK_EIO;

	if (r == 0)
		r = walk_added(&(struct walk){ st, user, erase_row, st, NULL, 0 });
	return r < 0 ? r : mk_store_erase_owned(st, user);
}

/* ---- writing --------------------------------------------------------------------------- */

struct search { struct mk_str name; const struct mk_table_info *found; };

static void compare_name(void *search, const struct mk_table_info *t)
{
	struct search *s = search;

	if (mk_str_eqz(s->name, t->table->name))
		s->found = t;
}

/* t is NULL for an OWNED table. */
static bool is_of(const struct mk_move_table *t, const struct mk_value *row, const struct mk_jid *user)
{
	if (t != NULL && t->column == NULL)
		return true;
	return mk_str_eq(mk_value_str(&row[0]), mk_jid_domain(user)) &&
		(t != NULL ? mk_str_eq(mk_value_str(&row[column_of(t)]), name_in(t, user))
		           : mk_str_eq(mk_value_str(&row[1]), mk_jid_local(user)));
}

int mk_move_write(struct mk_store *st, const struct mk_jid *user, struct mk_str table, uint32_t columns,
	const struct mk_value *const *rows, uint32_t n)
{
	struct search s = { table, NULL };
	const struct mk_move_table *t;
	struct mk_move_table declared;

	mk_tables_each(compare_name, &s);
	t = s.found != NULL ? added_as(s.found->table->name) : NULL;
	if (s.found != NULL && is_declared(s.found->table, &declared))
		t = &declared;
	if (s.found == NULL || (t == NULL && !(s.found->table->flags & MK_TABLE_OWNED)))
		return -MK_ENOENT;
	if (columns != s.found->columns)
		return -MK_EVERSION;
	for (uint32_t k = 0; k < n; k++)
		if (k == MK_LIMIT_MAX || !mk_values_ok(s.found->table, rows[k], 0, columns) ||
		    !is_of(t, rows[k], user))
			return -MK_EINVAL;
	return mk_store_put_rows(st, s.found->table, rows, n);
}
