/*
 * store/notes.c - see notes.h
 */
#include "store/notes.h"

#include <meerkat/full.h>
#include <meerkat/table_home.h>

#include "store/inactive.h"
#include "base/ban.h"

enum { SCOPE, KIND, TABLE, ID, BACKEND, NODE, IS_FINAL, COLUMNS };
static const struct mk_column columns[COLUMNS + 1] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },
	[KIND] = { "kind", MK_INT, MK_COL_SORT },
	[TABLE] = { "name", MK_TEXT, MK_COL_SORT },
	[ID] = { "id", MK_INT, MK_COL_SORT },
	[BACKEND] = { "backend", MK_TEXT, 0 },         /* "": the one that holds the note */
	[NODE] = { "node", MK_TEXT, 0 },
	[IS_FINAL] = { "is_final", MK_INT, 0 },
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = MK_NOTES_TABLE,
	.traits = MK_HOME_REGION,
	.columns = columns, .needs = MK_NEEDS(0) };
static const struct mk_table *const tables[] = { &table, NULL };

bool mk_notes_fit(const struct mk_store_backend *b)
{
	struct mk_table_info info = { 0 };

	mk_table_measure(&table, &info);
	return mk_backend_can_hold(b, &info, NULL);
}

struct mk_store_backend *mk_notes_holder(struct mk_store_backend *about)
{
	struct mk_store_backend *b = mk_notes_fit(about) ? about : mk_store_backend_for(&table);

	for (unsigned k = 0; !mk_notes_fit(b) && k < mk_store_backend_count(); k++)
		b = mk_store_backend_at(k);
	return mk_notes_fit(b) ? b : NULL;
}

static int failed(const struct mk_store_backend *b, const char *how, struct mk_diag *d)
{
	mk_diag_add(d, "table " MK_NOTES_TABLE " of storage backend %s can't be %s", b->name, how);
	return -MK_EAGAIN;
}

static void compare_name(void *arg, const char *name) { *(bool *)arg |= mk_streq(name, table.name); }

static const char *text_of(const struct mk_value *v, struct mk_arena *a)
{
	return mk_arena_strndup(a, mk_value_str(v).p, mk_value_str(v).n);
}

static void add_note(struct mk_store_backend *holder, const struct mk_value *v, struct mk_arena *a,
	struct mk_note **first)
{
	const char *backend = text_of(&v[BACKEND], a);
	struct mk_note *n = mk_arena_alloc(a, sizeof *n);

	*n = (struct mk_note){ .next = *first, .kind = (enum mk_note_kind)v[KIND].as.i, .holder = holder,
		.about = *backend == '\0' ? holder : mk_store_backend(backend), .id = v[ID].as.i,
		.table = text_of(&v[TABLE], a), .node = text_of(&v[NODE], a),
		.is_final = v[IS_FINAL].as.i != 0 };
	if (n->about != NULL)
		*first = n;
}

static enum mk_store_status read_from(struct mk_store_backend *b, struct mk_backend_conn *conn,
	struct mk_arena *a, struct mk_note **first, struct mk_diag *d)
{
	bool may_exist = b->be->tables == NULL;
	enum mk_store_status s = may_exist ? MK_STORE_OK : b->be->tables(conn, compare_name, &may_exist);
	const struct mk_value *after = NULL;

	if (s != MK_STORE_OK || !may_exist)
		return s;
	if (b->be->db_declare(b->db, tables, d) < 0)
		return MK_STORE_RETRY;
	do {
		struct mk_rows rows = { 0 };

		s = b->be->scan(conn, &table, MK_STR_NONE, after, 500, a, &rows);
		for (uint32_t k = 0; s == MK_STORE_OK && k < rows.n; k++)
			add_note(b, rows.row[k].v, a, first);
		after = s == MK_STORE_OK && rows.more && rows.n != 0 ? rows.row[rows.n - 1].v : NULL;
	} while (after != NULL);
	return s;
}

static bool has_copy_of_unknown_table(const struct mk_note *n)
{
	while (n != NULL && !(n->kind == MK_NOTE_TARGET && mk_stored_table_named(n->table) == NULL))
		n = n->next;
	return n != NULL;
}

int mk_notes_read(struct mk_arena *a, struct mk_note **first_out, struct mk_diag *d)
{
	struct mk_note *first = NULL;
	struct mk_store *st = mk_store_new();
	int r = 0;

	for (unsigned k = 0; r == 0 && k < mk_store_backend_count(); k++) {
		struct mk_store_backend *b = mk_store_backend_at(k);
		mk_usec began;

		if (!mk_notes_fit(b))
			continue;
		struct mk_backend_conn *conn = mk_store_enter(st, b, &began);
		if (conn == NULL ||
		    mk_store_leave(st, b, MK_OP_SCAN, began, read_from(b, conn, a, &first, d)) != MK_STORE_OK)
			r = failed(b, "read", d);
	}
	mk_store_free(&st);
	/* After a failure, the table counts as one whose plugin is not installed. */
	if (r == 0 && has_copy_of_unknown_table(first))
		mk_inactive_tables_open(NULL);
	if (r == 0)
		*first_out = first;
	return r;
}

static int write_note(const struct mk_note *n, bool is_deletion, struct mk_diag *d)
{
	struct mk_store_backend *b = n->holder;
	const struct mk_value row[COLUMNS] = { mk_textz("*"), mk_int(n->kind), mk_textz(n->table),
		mk_int(n->id), mk_textz(n->about == b ? "" : n->about->name), mk_textz(n->node),
		mk_int(n->is_final) };
	const struct mk_write w = { is_deletion ? MK_WRITE_DELETE : MK_WRITE_PUT, &table, row, MK_ANY };
	enum mk_store_status s = MK_STORE_RETRY;
	struct mk_store *st = mk_store_new();
	uint32_t refused = 0;
	mk_usec began;
	struct mk_backend_conn *conn = mk_store_enter(st, b, &began);

	/* A full database is a common reason for a copy. */
	mk_reserve_begin();
	if (conn != NULL)
		s = mk_store_leave(st, b, MK_OP_WRITE, began, b->be->write(conn, &w, 1, &refused));
	mk_reserve_end();
	mk_store_free(&st);
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? 0 : failed(b, "written", d);
}

int mk_note_put(struct mk_note *n, struct mk_diag *d)
{
	mk_assert(n->about != NULL);
	if (n->holder == NULL) {
		struct mk_store_backend *b = mk_notes_holder(n->about);

		if (b == NULL || b->be->db_declare(b->db, tables, d) < 0)
			return failed(b != NULL ? b : n->about, "created", d);
		n->holder = b;
	}
	return write_note(n, false, d);
}

int mk_note_delete(struct mk_note *n, struct mk_diag *d)
{
	int r = write_note(n, true, d);

	if (r == 0)
		n->kind = 0;
	return r;
}
