/*
 * sqlite/dump.c - all rows of a snapshot for a backup, including those behind a damaged page
 *
 * A query ends at the first damaged page, and never reaches the pages below an interior one. So a backup
 * walks the b-trees itself. A first pass finds the tree of each page. If trees are damaged, each page that
 * was not reached goes to the one whose columns it fits. Indexes are only checked; a restore rebuilds them.
 */
#include <meerkat/array.h>

#include "btree.h"
#include "damage.h"

#define DEPTH_MAX      20              /* as in SQLite                          */
#define PROGRESS_PAGES 256

/* Of a page: one of these, or its tree's place in the list. */
enum { OWNER_NONE = 0, OWNER_DONE = UINT16_MAX };

struct field { const char *name; uint8_t type; bool is_required; };    /* type 0: any */

struct tree {
	const char *name;
	uint32_t root;
	bool is_index;
	struct field field[FIELDS_MAX];
	int fields;
	uint32_t damaged;              /* pages                                 */
	int damage_depth, leaf_depth;  /* the least; DEPTH_MAX: none was seen   */
};

struct dump {
	struct snapshot snapshot;
	struct mk_arena *arena;
	struct tree *tree;             /* from 1 on                             */
	uint16_t last_tree;
	uint16_t *owner;               /* by page number; NULL before the first pass */
	uint32_t reads;
	mk_dump_fn *fn;
	void *arg;
};

static void call(struct dump *d, const struct mk_value *row)
{
	if (d->snapshot.error == SQLITE_OK && !d->fn(d->arg, row))
		d->snapshot.error = SQLITE_INTERRUPT;
}

static bool read_node(struct dump *d, uint32_t page, struct node *out)
{
	if (++d->reads % PROGRESS_PAGES == 0)
		call(d, NULL);
	return node_read(&d->snapshot, page, out);
}

static uint16_t owner_of(const struct dump *d, uint32_t page)
{
	return page != 0 && page <= d->snapshot.pages ? d->owner[page] : OWNER_DONE;
}

/* ---- the schema ---------------------------------------------------------------------- */

static const char *text_of(struct dump *d, sqlite3_stmt *s, int column)
{
	const char *text = (const char *)sqlite3_column_text(s, column);

	return mk_arena_strdup(d->arena, text != NULL ? text : "");
}

static struct tree *tree_add(struct dump *d, const char *name, uint32_t root)
{
	d->last_tree++;
	MK_GROW(d->tree, (size_t)d->last_tree + 1);
	d->tree[d->last_tree] = (struct tree){ .name = name, .root = root, .damage_depth = DEPTH_MAX,
		.leaf_depth = DEPTH_MAX };
	return &d->tree[d->last_tree];
}

/* query gives the name, type and NOT NULL of each field. */
static int fields_read(struct dump *d, struct tree *t, const char *table, sqlite3_stmt *query)
{
	sqlite3_bind_text(query, 1, t->name, -1, SQLITE_STATIC);
	sqlite3_bind_text(query, 2, table, -1, SQLITE_STATIC);
	while (t->fields < FIELDS_MAX && sqlite3_step(query) == SQLITE_ROW) {
		const char *type = text_of(d, query, 1);

		t->field[t->fields++] = (struct field){ text_of(d, query, 0),
			strstr(type, "INT") != NULL ? MK_INT : strcmp(type, "TEXT") == 0 ? MK_TEXT
				: strcmp(type, "BLOB") == 0 ? MK_BLOB : 0,
			sqlite3_column_int(query, 2) != 0 };
	}
	return sqlite3_reset(query);
}

static int trees_read(struct dump *d, struct mk_backend_conn *c)
{
	enum { TREES, INDEX_FIELDS, TABLE_FIELDS, QUERIES };
	static const char *const sql[QUERIES] = {
		"SELECT name, tbl_name, rootpage FROM sqlite_master WHERE rootpage > 0",
		("SELECT i.name, type, \"notnull\" FROM pragma_index_xinfo(?1) AS i "
			"LEFT JOIN pragma_table_info(?2) USING (cid) ORDER BY seqno"),
		"SELECT name, type, \"notnull\" FROM pragma_table_info(?2) ORDER BY cid",
	};
	sqlite3_stmt *q[QUERIES] = { 0 };
	int rc = SQLITE_OK;

	for (int k = 0; k < QUERIES && rc == SQLITE_OK; k++)
		rc = sqlite3_prepare_v2(c->h, sql[k], -1, &q[k], NULL);
	tree_add(d, "sqlite_master", 1);
	while (rc == SQLITE_OK && (rc = sqlite3_step(q[TREES])) == SQLITE_ROW) {
		struct tree *t = tree_add(d, text_of(d, q[TREES], 0),
			(uint32_t)sqlite3_column_int64(q[TREES], 2));
		const char *table = text_of(d, q[TREES], 1);

		rc = d->last_tree < OWNER_DONE ? fields_read(d, t, table, q[INDEX_FIELDS]) : SQLITE_TOOBIG;
		t->is_index = t->fields != 0;
		if (rc == SQLITE_OK && !t->is_index)
			rc = fields_read(d, t, table, q[TABLE_FIELDS]);
	}
	for (int k = 0; k < QUERIES; k++)
		sqlite3_finalize(q[k]);
	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* ---- the tree of each page ----------------------------------------------------------- */

static void note_damage(struct tree *t, int depth)
{
	t->damaged++;
	if (depth < t->damage_depth)
		t->damage_depth = depth;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void disown(struct dump *d, uint16_t tree, uint32_t page, int depth)
{
	struct node n;

	if (depth == DEPTH_MAX || owner_of(d, page) != tree || !read_node(d, page, &n))
		return;
	d->owner[page] = OWNER_NONE;
	for (uint32_t k = 0; !n.is_leaf && k <= n.cells; k++)
		disown(d, tree, node_child(&n, k), depth + 1);
	mk_free(n.page);
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void claim(struct dump *d, uint16_t tree, uint32_t page, int depth)
{
	struct tree *t = &d->tree[tree];
	uint16_t owner = owner_of(d, page);
	struct node n;

	if (depth == DEPTH_MAX || !read_node(d, page, &n)) {
		note_damage(t, depth);
		return;
	}
	if (n.is_index != t->is_index || owner == tree) {
		note_damage(t, 0);
	} else if (owner != OWNER_NONE) {
		/* One of the two trees has a wrong pointer, so the columns must decide. */
		note_damage(t, 0);
		note_damage(&d->tree[owner], 0);
		disown(d, owner, page, 0);
	} else {
		d->owner[page] = tree;
		if (n.is_leaf && depth < t->leaf_depth)
			t->leaf_depth = depth;
		for (uint32_t k = 0; !n.is_leaf && k <= n.cells; k++)
			claim(d, tree, node_child(&n, k), depth + 1);
	}
	mk_free(n.page);
}

static bool claim_free_page(struct dump *d, uint32_t page)
{
	uint16_t owner = owner_of(d, page);

	if (owner == OWNER_NONE)
		d->owner[page] = OWNER_DONE;
	else if (owner != OWNER_DONE)
		note_damage(&d->tree[owner], 0);
	return owner == OWNER_NONE;
}

/* False: the list is damaged. */
static bool claim_free_pages(struct dump *d)
{
	bool is_whole = true;

	for (uint32_t next = d->snapshot.freelist; next != 0 && is_whole;) {
		uint8_t *trunk = claim_free_page(d, next) ? snapshot_read(&d->snapshot, next) : NULL;

		if (trunk == NULL)
			return false;
		next = get32(trunk);
		is_whole = get32(trunk + 4) <= d->snapshot.usable / 4 - 2;
		for (size_t k = 0; is_whole && k < get32(trunk + 4); k++)
			is_whole = claim_free_page(d, get32(trunk + 8 + 4 * k));
		mk_free(trunk);
	}
	return is_whole;
}

/* A record lacks the columns that were added after it was written. */
static bool fits(const struct tree *t, const struct mk_value *v, int fields)
{
	for (int k = 0; k < t->fields; k++) {
		const struct field *f = &t->field[k];

		if (k >= fields || v[k].type == 0 ? f->is_required : f->type != 0 && f->type != v[k].type)
			return false;
	}
	return fields <= t->fields;
}

/* Trees that may have lost an interior page come first. If two fit equally, the page stays lost: rows in a
 * wrong table would be worse. */
static uint16_t tree_for(struct dump *d, const struct node *n)
{
	struct mk_value v[FIELDS_MAX];
	uint16_t best = OWNER_NONE;
	int fields = -1, best_rank = 0;

	for (uint32_t k = 0; node_has_records(n) && k < n->cells && fields < 0; k++)
		fields = node_record(&d->snapshot, n, k, v);
	for (uint16_t k = 1; fields > 0 && k <= d->last_tree; k++) {
		const struct tree *t = &d->tree[k];
		int rank = t->damage_depth < t->leaf_depth ? 2 : 1;

		if (t->damaged == 0 || t->is_index != n->is_index || rank < best_rank || !fits(t, v, fields))
			continue;
		best = rank > best_rank ? k : OWNER_NONE;
		best_rank = rank;
	}
	return best;
}

static void adopt_orphans(struct dump *d)
{
	struct node n;

	for (uint32_t page = 2; page <= d->snapshot.pages; page++) {
		if (d->owner[page] != OWNER_NONE || !read_node(d, page, &n))
			continue;
		/* An overflow page begins with a page number, and users choose the rest of it. */
		if (get32(n.page) > d->snapshot.pages)
			d->owner[page] = tree_for(d, &n);
		mk_free(n.page);
	}
}

static void owners_find(struct dump *d, struct mk_backend_conn *c)
{
	bool is_damaged = false;

	d->owner = mk_alloc(((size_t)d->snapshot.pages + 1) * sizeof *d->owner);
	for (uint16_t k = 1; k <= d->last_tree; k++)
		claim(d, k, d->tree[k].root, 0);
	bool knows_free_pages = claim_free_pages(d);
	for (uint16_t k = 1; k <= d->last_tree; k++)
		is_damaged |= d->tree[k].damaged != 0;
	/* Free pages must not bring deleted rows back. */
	if (is_damaged && (knows_free_pages || conn_ask(c, "PRAGMA secure_delete") == 1))
		adopt_orphans(d);
	if ((is_damaged || !knows_free_pages) && d->snapshot.error == SQLITE_OK)
		damage_report(c, "a backup has found damaged pages");
}

/* ---- rows ---------------------------------------------------------------------------- */

struct output {
	const struct mk_table *table;
	uint16_t tree;
	int field_of[FIELDS_MAX];      /* by column; FIELDS_MAX: there is none  */
	uint64_t bad_pages, bad_rows;
};

static void put_row(struct dump *d, struct output *o, const struct node *n, uint32_t cell)
{
	struct mk_value v[FIELDS_MAX], row[FIELDS_MAX];
	int fields = node_record(&d->snapshot, n, cell, v);

	if (fields < 0) {
		o->bad_rows++;
		return;
	}
	for (uint32_t k = 0; o->table->columns[k].name != NULL; k++) {
		uint16_t type = o->table->columns[k].type;

		row[k] = o->field_of[k] < fields ? v[o->field_of[k]] : mk_absent();
		/* As in a query, text and bytes stand for each other. */
		if (row[k].type != 0 && row[k].type != MK_INT && type != MK_INT)
			row[k].type = (uint8_t)type;
	}
	call(d, row);
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void put_page(struct dump *d, struct output *o, uint32_t page, int depth)
{
	struct node n;

	if (depth == DEPTH_MAX || owner_of(d, page) != o->tree)
		return;
	d->owner[page] = OWNER_DONE;
	if (!read_node(d, page, &n)) {
		o->bad_pages++;
		return;
	}
	for (uint32_t k = 0; k <= n.cells; k++) {
		if (!n.is_leaf)
			put_page(d, o, node_child(&n, k), depth + 1);
		if (k < n.cells && node_has_records(&n))
			put_row(d, o, &n, k);
	}
	mk_free(n.page);
}

/* False: the snapshot has no such table, or that lacks a column. */
static bool put_tree(struct dump *d, struct output *o, const char *name)
{
	bool has_columns = true;

	for (o->tree = d->last_tree; o->tree > 0 && sqlite3_stricmp(d->tree[o->tree].name, name) != 0;)
		o->tree--;
	if (o->tree == 0)
		return false;
	const struct tree *t = &d->tree[o->tree];
	for (uint32_t k = 0; o->table->columns[k].name != NULL; k++) {
		o->field_of[k] = FIELDS_MAX;
		for (int f = 0; f < t->fields; f++)
			if (sqlite3_stricmp(t->field[f].name, o->table->columns[k].name) == 0)
				o->field_of[k] = f;
		has_columns &= o->field_of[k] != FIELDS_MAX;
	}
	o->bad_pages += t->damaged;
	put_page(d, o, t->root, 0);
	for (uint32_t page = 2; o->bad_pages != 0 && page <= d->snapshot.pages; page++)
		put_page(d, o, page, 0);
	return has_columns;
}

enum mk_store_status op_dump(struct mk_backend_conn *c, const struct mk_table *t, mk_dump_fn *fn, void *arg,
	struct mk_dump_damage *out)
{
	struct dump *d = c->dump;
	struct output o = { .table = t };

	d->fn = fn;
	d->arg = arg;
	if (d->owner == NULL)
		owners_find(d, c);
	if (!put_tree(d, &o, t->name)) {
		mk_log(c->db->inst, MK_ERROR, "a table or one of its columns is missing", "file=%s table=%s",
			c->db->path, t->name);
		return MK_STORE_RETRY;
	}
	put_tree(d, &o, mk_arena_printf(d->arena, ASIDE "%s", t->name));
	if (d->snapshot.error == SQLITE_INTERRUPT)
		return MK_STORE_RETRY;
	if (d->snapshot.error != SQLITE_OK)
		return status_of(c, d->snapshot.error);
	if (o.bad_rows != 0)
		damage_report(c, "a backup has found damaged rows");
	*out = (struct mk_dump_damage){ .pages = o.bad_pages, .rows = o.bad_rows };
	return MK_STORE_OK;
}

/* Writers go on meanwhile. What they write stays in the WAL until the end. */
enum mk_store_status op_snapshot_begin(struct mk_backend_conn *c)
{
	struct dump *d = c->dump = mk_alloc(sizeof *d);
	int rc = snapshot_open(&d->snapshot, c);

	d->arena = mk_arena_new();
	enum mk_store_status s = status_of(c, rc == SQLITE_OK ? trees_read(d, c) : rc);
	if (s != MK_STORE_OK)
		op_snapshot_end(c);
	return s;
}

void op_snapshot_end(struct mk_backend_conn *c)
{
	struct dump *d = c->dump;

	snapshot_close(&d->snapshot, c);
	mk_arena_free(&d->arena);
	mk_free(d->tree);
	mk_free(d->owner);
	mk_free(d);
	c->dump = NULL;
}
