/*
 * sql/sql.c - SQL text from declared tables
 */
#include "sql.h"

#include <stdio.h>

#include <meerkat/hash.h>
#include <meerkat/log.h>

char *sql_room(struct sql_gen *g, size_t n)
{
	char *at = mk_buf_need(&g->text, n + 1);

	g->text.n += n;
	at[n] = '\0';
	return at;
}

void sql_bytes(struct sql_gen *g, const char *p, size_t n)
{
	memcpy(sql_room(g, n), p, n);
}

void sql_begin(struct sql_gen *g, const struct sql_dialect *d)
{
	g->d = d;
	g->text.n = 0;
	g->params = 0;
	sql_bytes(g, "", 0);
}

void sql_fini(struct sql_gen *g)
{
	mk_buf_free(&g->text);
	memset(g, 0, sizeof *g);
}

void sql_add(struct sql_gen *g, const char *literal)
{
	sql_bytes(g, literal, strlen(literal));
}

void sql_name(struct sql_gen *g, const char *name, const char *suffix)
{
	sql_bytes(g, &g->d->quote, 1);
	sql_add(g, name);
	if (suffix != NULL)
		sql_add(g, suffix);
	sql_bytes(g, &g->d->quote, 1);
}

void sql_param(struct sql_gen *g)
{
	char number[12];
	unsigned v = ++g->params, at = sizeof number;

	if (g->d->value != NULL) {
		g->d->value(g, &g->values[v - 1]);
		return;
	}
	if (!g->d->numbered) {
		sql_bytes(g, "?", 1);
		return;
	}
	for (; v != 0; v /= 10)
		number[--at] = (char)('0' + v % 10);
	number[--at] = '$';
	sql_bytes(g, number + at, sizeof number - at);
}

struct sql_shape sql_measure(const struct mk_table *t)
{
	struct sql_shape s = { 0 };

	for (const struct mk_column *c = t->columns; c->name != NULL; c++) {
		s.columns++;
		s.parts += (c->flags & MK_COL_PARTITION) != 0;
		s.keys += (c->flags & (MK_COL_PARTITION | MK_COL_SORT)) != 0;
		s.has_search = s.has_search || (c->flags & MK_COL_SEARCH);
	}
	return s;
}

bool sql_has_rowid(const struct sql_dialect *d, const struct sql_shape *s)
{
	return s->has_search && d->rowid_type != NULL;
}

/* ---- pieces -------------------------------------------------------------------- */

/* "a", "b": columns from first up to end. */
static void names(struct sql_gen *g, const struct mk_table *t, uint32_t first, uint32_t end)
{
	for (uint32_t i = first; i < end; i++) {
		if (i > first)
			sql_add(g, ", ");
		sql_name(g, t->columns[i].name, NULL);
	}
}

static void params(struct sql_gen *g, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++) {
		if (i > 0)
			sql_add(g, ", ");
		sql_param(g);
	}
}

/* "a" = ? AND "b" = ? */
static void equal(struct sql_gen *g, const struct mk_table *t, uint32_t first, uint32_t end)
{
	for (uint32_t i = first; i < end; i++) {
		if (i > first)
			sql_add(g, " AND ");
		sql_name(g, t->columns[i].name, NULL);
		sql_add(g, " = ");
		sql_param(g);
	}
}

/* ("a" > 1 OR ("a" = 1 AND ("b" > 2))): values stand twice, so they have to be in the text. */
static void beyond_each(struct sql_gen *g, const struct mk_table *t, uint32_t first,
	uint32_t end, const char *op)
{
	const struct mk_value *v = g->values + g->params;

	for (uint32_t i = first; i < end; i++) {
		sql_add(g, "(");
		sql_name(g, t->columns[i].name, NULL);
		sql_add(g, op);
		g->d->value(g, &v[i - first]);
		if (i + 1 == end)
			break;
		sql_add(g, " OR (");
		sql_name(g, t->columns[i].name, NULL);
		sql_add(g, " = ");
		g->d->value(g, &v[i - first]);
		sql_add(g, " AND ");
	}
	for (uint32_t i = first; i + 1 < end; i++)
		sql_add(g, "))");
	sql_add(g, ")");
	g->params += end - first;
}

/* ("a", "b") > (?, ?) */
static void beyond(struct sql_gen *g, const struct mk_table *t, uint32_t first,
	uint32_t end, const char *op)
{
	if (g->d->is_mysql) {
		beyond_each(g, t, first, end, op);
		return;
	}
	sql_add(g, "(");
	names(g, t, first, end);
	sql_add(g, ") ");
	sql_add(g, op);
	sql_add(g, " (");
	params(g, end - first);
	sql_add(g, ")");
}

static void order(struct sql_gen *g, const struct mk_table *t, uint32_t first,
	uint32_t end, bool backward)
{
	for (uint32_t i = first; i < end; i++) {
		sql_add(g, i == first ? " ORDER BY " : ", ");
		sql_name(g, t->columns[i].name, NULL);
		if (backward)
			sql_add(g, " DESC");
	}
}

static void from(struct sql_gen *g, const struct mk_table *t)
{
	sql_add(g, " FROM ");
	sql_name(g, t->name, NULL);
	sql_add(g, " WHERE ");
}

static void select_row(struct sql_gen *g, const struct mk_table *t, uint32_t columns)
{
	sql_add(g, "SELECT ");
	names(g, t, 0, columns);
	sql_add(g, ", _version");
}

/* ---- rows ---------------------------------------------------------------------- */

void sql_get(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);

	select_row(g, t, s.columns);
	from(g, t);
	equal(g, t, 0, s.keys);
}

void sql_get_any(struct sql_gen *g, const struct mk_table *t, const struct mk_value *const *keys, uint32_t n)
{
	struct sql_shape s = sql_measure(t);

	select_row(g, t, s.columns);
	sql_add(g, " FROM ");
	sql_name(g, t->name, NULL);
	sql_add(g, " FORCE INDEX (PRIMARY) WHERE ");
	for (uint32_t k = 0; k < n; k++) {
		g->values = keys[k];
		g->params = 0;
		sql_add(g, k == 0 ? "" : " OR ");
		equal(g, t, 0, s.keys);
	}
}

/* unnest($1::text[], $2::bigint[]) of the first n columns; one that is no column
 * is the version. hides_length: a planner that sees short arrays thinks that a plan for just these values
 * is cheaper than the prepared one, and plans every call anew. */
static void arrays(struct sql_gen *g, const struct mk_table *t, uint32_t n, uint32_t columns,
	bool hides_length)
{
	sql_add(g, "unnest(");
	for (uint32_t i = 0; i < n; i++) {
		if (i > 0)
			sql_add(g, ", ");
		sql_add(g, hides_length ? "(SELECT " : "");
		sql_param(g);
		sql_add(g, "::");
		sql_add(g, g->d->array_type[i < columns ? t->columns[i].type : MK_INT]);
		sql_add(g, hides_length ? ")" : "");
	}
	sql_add(g, ")");
}

/* The table's rows of many keys, the first n columns of each; _number: which one. */
static void asked(struct sql_gen *g, const struct mk_table *t, uint32_t n, bool is_numbered)
{
	arrays(g, t, n, n, is_numbered);
	sql_add(g, is_numbered ? " WITH ORDINALITY AS asked (" : " AS asked (");
	names(g, t, 0, n);
	sql_add(g, is_numbered ? ", _number) JOIN " : ") JOIN ");
	sql_name(g, t->name, NULL);
	sql_add(g, " USING (");
	names(g, t, 0, n);
	sql_add(g, ")");
}

void sql_get_many(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);

	sql_add(g, "SELECT _number, ");
	names(g, t, 0, s.columns);
	sql_add(g, ", _version FROM ");
	asked(g, t, s.keys, true);
}

static void index_name_with(struct sql_gen *g, const struct mk_table *t, uint32_t column, const char *suffix)
{
	size_t max = g->d->name_max;

	/* A dot can't be part of a declared name: no other index has this name. */
	sql_bytes(g, &g->d->quote, 1);
	size_t at = g->text.n;
	sql_add(g, t->name);
	sql_add(g, ".");
	sql_add(g, t->columns[column].name);
	if (suffix != NULL)
		mk_buf_printf(&g->text, ".%s", suffix);
	if (max != 0 && g->text.n - at > max) {
		/* The database would cut it, and two names might become one. */
		uint64_t hash = mk_fnv64(MK_FNV64_INIT, (struct mk_str){ g->text.p + at, g->text.n - at });
		g->text.n = at + max - 16;
		mk_buf_printf(&g->text, "%016llx", (unsigned long long)hash);
	}
	sql_bytes(g, &g->d->quote, 1);
}

static void index_name(struct sql_gen *g, const struct mk_table *t, uint32_t column)
{
	index_name_with(g, t, column, NULL);
}

void sql_filter_index_name(struct sql_gen *g, const struct mk_table *t, const struct mk_row_filter *f)
{
	index_name_with(g, t, f->column, f->contains != NULL ? f->contains : "_equals");
}

/* The index of the first column that has one. MySQL would rather read a whole partition of the
 * table than look for a few rows here and there. */
static void range_index(struct sql_gen *g, const struct mk_table *t,
	const struct sql_shape *s, uint32_t equals)
{
	for (uint32_t i = 0; i < s->columns; i++)
		if ((equals & (UINT32_C(1) << i)) && (t->columns[i].flags & MK_COL_INDEX)) {
			sql_add(g, g->d->is_mysql ? " FORCE INDEX (" : " INDEXED BY ");
			index_name(g, t, i);
			if (g->d->is_mysql)
				sql_add(g, ")");
			return;
		}
}

static void range_where(struct sql_gen *g, const struct mk_table *t,
	const struct sql_shape *s, uint32_t bits, uint32_t equals, bool deletes)
{
	sql_add(g, " FROM ");
	sql_name(g, t->name, NULL);
	if (g->d->names_index && !(bits & SQL_SEARCH) && !(deletes && g->d->is_mysql))
		range_index(g, t, s, equals);
	sql_add(g, bits & SQL_BY_MATCHES ? " NOT INDEXED WHERE " : " WHERE ");
	equal(g, t, 0, s->parts);
	if (bits & SQL_AFTER) {
		sql_add(g, " AND ");
		beyond(g, t, s->parts, s->keys, ">");
	}
	if (bits & SQL_BEFORE) {
		sql_add(g, " AND ");
		beyond(g, t, s->parts, s->keys, "<");
	}
	for (uint32_t i = 0; i < s->columns; i++)
		if (equals & (UINT32_C(1) << i)) {
			sql_add(g, " AND ");
			equal(g, t, i, i + 1);
		}
	if (bits & SQL_SEARCH) {
		sql_add(g, " AND ");
		g->d->search(g, t);
	}
}

static void range_end(struct sql_gen *g, const struct mk_table *t,
	const struct sql_shape *s, uint32_t bits)
{
	order(g, t, s->parts, s->keys, (bits & SQL_BACKWARD) != 0);
	if (bits & SQL_LIMIT) {
		sql_add(g, " LIMIT ");
		sql_param(g);
	}
}

/* FROM t WHERE the row is among the first of the range */
static void range_first(struct sql_gen *g, const struct mk_table *t,
	const struct sql_shape *s, uint32_t bits, uint32_t equals)
{
	from(g, t);
	sql_add(g, "(");
	names(g, t, 0, s->keys);
	sql_add(g, ") IN (SELECT ");
	names(g, t, 0, s->keys);
	range_where(g, t, s, bits, equals, false);
	range_end(g, t, s, bits);
	sql_add(g, ")");
}

void sql_range(struct sql_gen *g, const struct mk_table *t, enum sql_what what,
	uint32_t bits, uint32_t equals)
{
	struct sql_shape s = sql_measure(t);

	switch (what) {
	case SQL_ROWS:
		select_row(g, t, s.columns);
		range_where(g, t, &s, bits, equals, false);
		range_end(g, t, &s, bits);
		return;
	case SQL_COUNT:
		sql_add(g, "SELECT COUNT(*)");
		if (bits & SQL_LIMIT)
			sql_add(g, " FROM (SELECT 1");
		range_where(g, t, &s, bits, equals, false);
		if (bits & SQL_LIMIT) {
			sql_add(g, " LIMIT ");
			sql_param(g);
			sql_add(g, ") AS counted");
		}
		return;
	case SQL_DELETE:
		sql_add(g, "DELETE");
		if ((bits & SQL_LIMIT) && !g->d->is_mysql) {
			range_first(g, t, &s, bits, equals);
			return;
		}
		range_where(g, t, &s, bits, equals, true);
		if (bits & SQL_LIMIT)
			range_end(g, t, &s, bits);
	}
}

/* A partial index is used only by a statement that has the same literal. The core has checked the word. */
static void filter_where(struct sql_gen *g, const struct mk_table *t, const struct mk_row_filter *f)
{
	sql_add(g, " WHERE ");
	if (f->contains == NULL) {
		equal(g, t, f->column, f->column + 1);
		return;
	}
	sql_add(g, g->d->position);
	sql_add(g, "(");
	sql_name(g, t->columns[f->column].name, NULL);
	sql_add(g, ", '");
	sql_add(g, f->contains);
	sql_add(g, "') > 0");
}

void sql_scan(struct sql_gen *g, const struct mk_table *t, bool has_domain, bool has_after)
{
	sql_scan_where(g, t, NULL, false, has_domain, has_after);
}

void sql_scan_where(struct sql_gen *g, const struct mk_table *t, const struct mk_row_filter *f,
	bool has_index, bool has_domain, bool has_after)
{
	struct sql_shape s = sql_measure(t);
	/* With the domain fixed, a key without it keeps the index usable. */
	uint32_t first = has_domain ? 1 : 0;

	select_row(g, t, s.columns);
	sql_add(g, " FROM ");
	sql_name(g, t->name, NULL);
	if (f != NULL && has_index && g->d->names_index) {
		sql_add(g, " INDEXED BY ");
		sql_filter_index_name(g, t, f);
	}
	if (f != NULL)
		filter_where(g, t, f);
	if (has_domain) {
		sql_add(g, f != NULL ? " AND " : " WHERE ");
		equal(g, t, 0, 1);
	}
	if (has_after && first < s.keys) {
		sql_add(g, has_domain || f != NULL ? " AND " : " WHERE ");
		beyond(g, t, first, s.keys, ">");
	}
	order(g, t, first, s.keys, false);
	sql_add(g, " LIMIT ");
	sql_param(g);
}

/* insert: the word or words, and INTO. */
static void insert_into(struct sql_gen *g, const char *insert, const struct mk_table *t,
	const struct sql_shape *s)
{
	sql_add(g, insert);
	sql_name(g, t->name, NULL);
	sql_add(g, " (");
	names(g, t, 0, s->columns);
	sql_add(g, ", _version) ");
}

void sql_row(struct sql_gen *g, const struct mk_table *t)
{
	sql_add(g, "(");
	params(g, sql_measure(t).columns + 1);
	sql_add(g, ")");
}

static void insert(struct sql_gen *g, const struct mk_table *t, const struct sql_shape *s)
{
	insert_into(g, "INSERT INTO ", t, s);
	sql_add(g, "VALUES ");
	sql_row(g, t);
}

/* SELECT * FROM unnest($1::text[], $2::bigint[]): rows out of arrays. */
static void insert_arrays(struct sql_gen *g, const struct mk_table *t, const struct sql_shape *s)
{
	insert_into(g, "INSERT INTO ", t, s);
	sql_add(g, "SELECT * FROM ");
	arrays(g, t, s->columns + 1, s->columns, false);
}

/* SELECT v0, v1 FROM the table that has them. Without WHERE, ON CONFLICT would be read as a
 * condition of a join. */
static void insert_from(struct sql_gen *g, const struct mk_table *t, const struct sql_shape *s)
{
	char name[16];

	insert_into(g, "INSERT OR FAIL INTO ", t, s);
	for (uint32_t i = 0; i <= s->columns; i++) {
		snprintf(name, sizeof name, "%s v%u", i == 0 ? "SELECT" : ",", i);
		sql_add(g, name);
	}
	sql_add(g, " FROM ");
	sql_add(g, g->d->append_from);
	sql_add(g, " WHERE true");
}

void sql_insert(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);

	insert(g, t, &s);
}

void sql_append(struct sql_gen *g, const struct mk_table *t, bool is_new)
{
	struct sql_shape s = sql_measure(t);

	if (g->d->is_mysql) {
		insert_into(g, "INSERT INTO ", t, &s);
		sql_add(g, "VALUES ");
		return;
	}
	if (g->d->append_from != NULL)
		insert_from(g, t, &s);
	else
		insert_arrays(g, t, &s);
	if (!is_new)
		sql_add(g, g->d->append_tail);
}

/* ON CONFLICT (key) DO UPDATE SET */
static void or_update(struct sql_gen *g, const struct mk_table *t, const struct sql_shape *s)
{
	if (g->d->is_mysql) {
		sql_add(g, " ON DUPLICATE KEY UPDATE ");
		return;
	}
	sql_add(g, " ON CONFLICT (");
	names(g, t, 0, s->keys);
	sql_add(g, ") DO UPDATE SET ");
}

/* What the row that was to be inserted has in a column. */
static void excluded(struct sql_gen *g, const char *name)
{
	sql_add(g, g->d->is_mysql ? "VALUES(" : "excluded.");
	sql_name(g, name, NULL);
	if (g->d->is_mysql)
		sql_add(g, ")");
}

/*
 * What ends it: a version that is one greater. MySQL also updates a row that has another
 * key, but the same value in a UNIQUE column: there the sum is too large, a failure.
 */
static void next_version(struct sql_gen *g, const struct mk_table *t, const struct sql_shape *s)
{
	bool is_unique = false;

	for (uint32_t i = 0; i < s->columns; i++)
		is_unique |= (t->columns[i].flags & MK_COL_UNIQUE) != 0;
	sql_add(g, "_version = ");
	sql_name(g, t->name, NULL);
	sql_add(g, "._version + ");
	if (!g->d->is_mysql || !is_unique) {
		sql_add(g, "1");
		return;
	}
	for (uint32_t i = 0; i < s->keys; i++) {
		sql_add(g, i == 0 ? "IF(" : " AND ");
		sql_name(g, t->columns[i].name, NULL);
		sql_add(g, " = ");
		excluded(g, t->columns[i].name);
	}
	sql_add(g, ", 1, 9223372036854775807)");
}

/* The assignments that take all values of the row `excluded`. */
static void take_excluded(struct sql_gen *g, const struct mk_table *t, const struct sql_shape *s)
{
	for (uint32_t i = s->keys; i < s->columns; i++) {
		sql_name(g, t->columns[i].name, NULL);
		sql_add(g, " = ");
		excluded(g, t->columns[i].name);
		sql_add(g, ", ");
	}
	next_version(g, t, s);
}

void sql_upsert(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);

	insert(g, t, &s);
	or_update(g, t, &s);
	take_excluded(g, t, &s);
}

/* sql_stmt with bits other than 0: an upsert, update or deletion of many different rows. It takes arrays:
 * those of sql_append, or of the key for a deletion. */
static void write_arrays(struct sql_gen *g, const struct mk_table *t, enum sql_stmt kind)
{
	struct sql_shape s = sql_measure(t);
	const bool updates = kind == STMT_UPDATE;

	if (kind == STMT_UPSERT) {
		insert_arrays(g, t, &s);
		or_update(g, t, &s);
		take_excluded(g, t, &s);
		return;
	}
	sql_add(g, updates ? "UPDATE " : "DELETE FROM ");
	sql_name(g, t->name, NULL);
	if (updates) {
		sql_add(g, " SET ");
		take_excluded(g, t, &s);
	}
	sql_add(g, updates ? " FROM " : " USING ");
	arrays(g, t, updates ? s.columns + 1 : s.keys, s.columns, true);
	sql_add(g, " AS excluded (");
	names(g, t, 0, updates ? s.columns : s.keys);
	sql_add(g, updates ? ", _version)" : ")");
	for (uint32_t i = 0; i < s.keys + updates; i++) {
		const char *name = i < s.keys ? t->columns[i].name : "_version";

		sql_add(g, i == 0 ? " WHERE " : " AND ");
		sql_name(g, t->name, NULL);
		sql_add(g, ".");
		sql_name(g, name, NULL);
		sql_add(g, " = ");
		excluded(g, name);
	}
}

void sql_sum(struct sql_gen *g, const struct mk_table *t, uint32_t column)
{
	struct sql_shape s = sql_measure(t);
	const char *name = t->columns[column].name;

	insert(g, t, &s);
	or_update(g, t, &s);
	sql_name(g, name, NULL);
	sql_add(g, " = COALESCE(");
	sql_name(g, t->name, NULL);
	sql_add(g, ".");
	sql_name(g, name, NULL);
	sql_add(g, ", 0) + ");
	excluded(g, name);
	sql_add(g, ", ");
	next_version(g, t, &s);
	if (g->d->is_mysql)
		return;
	sql_add(g, " RETURNING ");
	sql_name(g, name, NULL);
}

void sql_update(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);

	sql_add(g, "UPDATE ");
	sql_name(g, t->name, NULL);
	sql_add(g, " SET ");
	for (uint32_t i = s.keys; i < s.columns; i++) {
		equal(g, t, i, i + 1);
		sql_add(g, ", ");
	}
	sql_add(g, "_version = _version + 1 WHERE ");
	equal(g, t, 0, s.keys);
	sql_add(g, " AND _version = ");
	sql_param(g);
}

void sql_set(struct sql_gen *g, const struct mk_table *t, uint32_t column)
{
	struct sql_shape s = sql_measure(t);

	sql_add(g, "UPDATE ");
	sql_name(g, t->name, NULL);
	sql_add(g, " SET ");
	equal(g, t, column, column + 1);
	sql_add(g, ", _version = _version + 1 WHERE ");
	equal(g, t, 0, s.keys);
}

void sql_delete(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);

	sql_add(g, "DELETE");
	from(g, t);
	equal(g, t, 0, s.keys);
}

void sql_drop_domain(struct sql_gen *g, const struct mk_table *t)
{
	sql_add(g, "DELETE");
	from(g, t);
	equal(g, t, 0, 1);
}

void sql_drop_some(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);

	sql_add(g, "DELETE");
	from(g, t);
	if (!g->d->is_mysql) {
		sql_add(g, "(");
		names(g, t, 0, s.keys);
		sql_add(g, ") IN (SELECT ");
		names(g, t, 0, s.keys);
		from(g, t);
	}
	equal(g, t, 0, 1);
	sql_add(g, " LIMIT ");
	sql_param(g);
	if (!g->d->is_mysql)
		sql_add(g, ")");
}

/* SELECT "a", "b" FROM t WHERE id < $1 AND what is behind (a, b) ORDER BY a, b LIMIT 1:
 * the next one, found by the index. behind: 0 none, 1 parameters, 2 columns of owners. */
static void next_owner(struct sql_gen *g, const struct mk_table *t, const struct sql_shape *s,
	int behind)
{
	sql_add(g, "SELECT ");
	names(g, t, 0, s->parts);
	from(g, t);
	sql_name(g, t->columns[s->parts].name, NULL);
	sql_add(g, " < $1");
	if (behind == 1) {
		sql_add(g, " AND ");
		beyond(g, t, 0, s->parts, ">");
	} else if (behind == 2) {
		sql_add(g, " AND (");
		names(g, t, 0, s->parts);
		sql_add(g, ") > (");
		for (uint32_t i = 0; i < s->parts; i++) {
			sql_add(g, i == 0 ? "owners." : ", owners.");
			sql_name(g, t->columns[i].name, NULL);
		}
		sql_add(g, ")");
	}
	order(g, t, 0, s->parts, false);
	sql_add(g, " LIMIT 1");
}

void sql_owners(struct sql_gen *g, const struct mk_table *t, bool has_after)
{
	struct sql_shape s = sql_measure(t);

	if (g->d->is_mysql) {
		sql_add(g, "SELECT DISTINCT ");
		names(g, t, 0, s.parts);
		from(g, t);
		sql_name(g, t->columns[s.parts].name, NULL);
		sql_add(g, " < ");
		sql_param(g);
		if (has_after) {
			sql_add(g, " AND ");
			beyond(g, t, 0, s.parts, ">");
		}
		order(g, t, 0, s.parts, false);
		sql_add(g, " LIMIT ");
		sql_param(g);
		return;
	}
	g->params++;                   /* $1 stands there twice                 */
	sql_add(g, "WITH RECURSIVE owners AS ((");
	next_owner(g, t, &s, has_after ? 1 : 0);
	sql_add(g, ") UNION ALL SELECT further.* FROM owners, LATERAL (");
	next_owner(g, t, &s, 2);
	sql_add(g, ") AS further) SELECT ");
	names(g, t, 0, s.parts);
	sql_add(g, " FROM owners LIMIT ");
	sql_param(g);
}

void sql_expire(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);

	sql_add(g, "DELETE");
	from(g, t);
	sql_add(g, "(");
	names(g, t, 0, s.keys);
	sql_add(g, ") IN (SELECT ");
	names(g, t, 0, s.keys);
	sql_add(g, " FROM ");
	asked(g, t, s.parts, false);
	sql_add(g, " WHERE ");
	sql_name(g, t->columns[s.parts].name, NULL);
	sql_add(g, " < ");
	sql_param(g);
	sql_add(g, " LIMIT ");
	sql_param(g);
	sql_add(g, ")");
}

/* ---- schema -------------------------------------------------------------------- */

static const struct {
	uint16_t flag;
	const char *word;
} flag_words[] = {
	{ MK_COL_PARTITION, "PARTITION" }, { MK_COL_SORT, "SORT" }, { MK_COL_INDEX, "INDEX" },
	{ MK_COL_SEARCH, "SEARCH" }, { MK_COL_NULL, "NULL" }, { MK_COL_UNIQUE, "UNIQUE" },
	{ MK_COL_FILTER, "FILTER" },
};
static const char *const type_words[] = { "", "TEXT", "INT", "BLOB" };
#define COUNT(a) (sizeof(a) / sizeof *(a))

static void column_type(struct sql_gen *g, const struct mk_table *t, uint32_t column)
{
	const uint16_t keyed =
		MK_COL_PARTITION | MK_COL_SORT | MK_COL_INDEX | MK_COL_UNIQUE;
	const struct mk_column *c = &t->columns[column];

	sql_name(g, c->name, NULL);
	sql_add(g, " ");
	if (g->d->column != NULL)
		g->d->column(g, t, column);
	else
		sql_add(g, (c->flags & keyed ? g->d->key_type : g->d->type)[c->type]);
	if (!(c->flags & MK_COL_NULL))
		sql_add(g, " NOT NULL");
}

/* (partition, column, sort), or (domain, column) of a UNIQUE one */
static void index_columns(struct sql_gen *g, const struct mk_table *t, const struct sql_shape *s,
	uint32_t column)
{
	bool unique = (t->columns[column].flags & MK_COL_UNIQUE) != 0;
	uint32_t bytes = g->d->indexed != NULL ? g->d->indexed(t, column) : 0;
	char length[16];

	sql_add(g, " (");
	names(g, t, 0, unique ? 1 : s->parts);
	if (column >= s->parts) {
		sql_add(g, ", ");
		sql_name(g, t->columns[column].name, NULL);
		snprintf(length, sizeof length, "(%u)", bytes);
		if (bytes != 0)
			sql_add(g, length);
	}
	for (uint32_t i = s->parts; !unique && i < s->keys; i++)
		if (i != column) {
			sql_add(g, ", ");
			sql_name(g, t->columns[i].name, NULL);
		}
	sql_add(g, ")");
}

void sql_create_table(struct sql_gen *g, const struct mk_table *t)
{
	struct sql_shape s = sql_measure(t);
	bool numbered = sql_has_rowid(g->d, &s);

	sql_add(g, "CREATE TABLE ");
	sql_name(g, t->name, NULL);
	sql_add(g, " (");
	if (numbered) {
		sql_add(g, "_rowid ");
		sql_add(g, g->d->rowid_type);
		sql_add(g, ", ");
	}
	for (uint32_t i = 0; i < s.columns; i++) {
		column_type(g, t, i);
		sql_add(g, ", ");
	}
	if (s.has_search && g->d->search_columns != NULL)
		g->d->search_columns(g, t);
	sql_add(g, numbered ? "_version BIGINT NOT NULL, UNIQUE ("
	                    : "_version BIGINT NOT NULL, PRIMARY KEY (");
	names(g, t, 0, s.keys);
	sql_add(g, ")");
	for (uint32_t i = 0; g->d->is_mysql && i < s.columns; i++)
		if (t->columns[i].flags & (MK_COL_INDEX | MK_COL_UNIQUE)) {
			sql_add(g, t->columns[i].flags & MK_COL_UNIQUE ? ", UNIQUE INDEX " : ", INDEX ");
			index_name(g, t, i);
			index_columns(g, t, &s, i);
		}
	sql_add(g, ")");
	if (!numbered)
		sql_add(g, g->d->table_tail);
	if (g->d->by_time && (t->flags & MK_TABLE_TIME)) {
		sql_add(g, " PARTITION BY RANGE (");
		names(g, t, s.parts, s.keys);
		sql_add(g, ")");
	}
}

/* Of an INDEX (partition, column, sort) or a UNIQUE (domain, column) column. */
static void create_index(struct sql_gen *g, const struct mk_table *t, uint32_t column)
{
	struct sql_shape s = sql_measure(t);

	sql_add(g, t->columns[column].flags & MK_COL_UNIQUE ? "CREATE UNIQUE INDEX " : "CREATE INDEX ");
	index_name(g, t, column);
	sql_add(g, " ON ");
	sql_name(g, t->name, NULL);
	index_columns(g, t, &s, column);
}

void sql_filter_index(struct sql_gen *g, const char *schema, const struct mk_table *t,
	const struct mk_row_filter *f)
{
	const uint32_t keys = sql_measure(t).keys, first = f->contains == NULL ? f->column : 0;

	sql_filter_index_name(g, t, f);
	sql_add(g, " ON ");
	if (schema != NULL) {
		sql_name(g, schema, NULL);
		sql_add(g, ".");
	}
	sql_name(g, t->name, NULL);
	sql_add(g, " (");
	sql_name(g, t->columns[first].name, NULL);
	for (uint32_t i = 0; i < keys; i++)
		if (i != first) {
			sql_add(g, ", ");
			sql_name(g, t->columns[i].name, NULL);
		}
	sql_add(g, ")");
	if (f->contains != NULL)
		filter_where(g, t, f);
}

static void drop_index(struct sql_gen *g, const struct mk_table *t, uint32_t column)
{
	sql_add(g, "DROP INDEX ");
	index_name(g, t, column);
	if (g->d->is_mysql) {
		sql_add(g, " ON ");
		sql_name(g, t->name, NULL);
	}
}

static void add_column(struct sql_gen *g, const struct mk_table *t, uint32_t column)
{
	sql_add(g, "ALTER TABLE ");
	sql_name(g, t->name, NULL);
	sql_add(g, " ADD COLUMN ");
	column_type(g, t, column);
}

struct sql_change sql_indexes(const struct mk_table *t)
{
	struct sql_change all = { 0 };

	for (uint32_t i = 0; t->columns[i].name != NULL; i++)
		if (t->columns[i].flags & (MK_COL_INDEX | MK_COL_UNIQUE))
			all.index |= UINT32_C(1) << i;
	return all;
}

static uint32_t take_lowest(uint32_t *columns)
{
	uint32_t column = (uint32_t)__builtin_ctz(*columns);

	*columns &= *columns - 1;
	return column;
}

enum sql_step sql_change_next(struct sql_gen *g, const struct sql_dialect *d, const struct mk_table *t,
	struct sql_change *left)
{
	sql_begin(g, d);
	if (left->unindex != 0) {
		drop_index(g, t, take_lowest(&left->unindex));
		return SQL_UNINDEX;
	}
	if (left->add != 0) {
		add_column(g, t, take_lowest(&left->add));
		return SQL_ADD;
	}
	if (left->index == 0)
		return SQL_DONE;
	create_index(g, t, take_lowest(&left->index));
	return SQL_INDEX;
}

void sql_describe(struct sql_gen *g, const struct mk_table *t)
{
	for (const struct mk_column *c = t->columns; c->name != NULL; c++) {
		if (c != t->columns)
			sql_add(g, ", ");
		sql_add(g, c->name);
		sql_add(g, " ");
		sql_add(g, type_words[c->type]);
		for (size_t i = 0; i < COUNT(flag_words); i++)
			if (c->flags & flag_words[i].flag) {
				sql_add(g, " ");
				sql_add(g, flag_words[i].word);
			}
	}
}

/* ---- comparing ------------------------------------------------------------------ */

/* The next word of *s, which ends at a space or a comma; empty at the end of a
 * column, whose comma is then skipped. */
static struct mk_str word(struct mk_str *s)
{
	struct mk_str w;

	while (s->n > 0 && *s->p == ' ')
		s->p++, s->n--;
	w.p = s->p;
	for (w.n = 0; w.n < s->n && s->p[w.n] != ' ' && s->p[w.n] != ','; w.n++)
		;
	s->p += w.n;
	s->n -= w.n;
	return w;
}

static bool column_read(struct mk_str *s, struct mk_str *name_out, uint16_t *type_out,
	uint16_t *flags_out)
{
	*name_out = word(s);
	*type_out = *flags_out = 0;
	struct mk_str w = word(s);
	for (uint16_t i = 1; i < COUNT(type_words); i++)
		if (mk_str_eqz(w, type_words[i]))
			*type_out = i;
	for (w = word(s); w.n > 0; w = word(s)) {
		size_t i = 0;
		while (i < COUNT(flag_words) && !mk_str_eqz(w, flag_words[i].word))
			i++;
		if (i == COUNT(flag_words))
			return false;
		*flags_out |= flag_words[i].flag;
	}
	if (s->n > 0 && *s->p == ',')
		s->p++, s->n--;
	return name_out->n > 0 && *type_out != 0;
}

static int refuse(struct mk_diag *d, const struct mk_table *t, struct mk_str column,
	const char *what)
{
	mk_diag_add(d, "table %s: column %.*s %s", t->name, (int)column.n, column.p, what);
	return -MK_EINVAL;
}

/* One recorded column against the declaration. */
static int column_compare(const struct mk_table *t, struct mk_str name, uint16_t type,
	uint16_t flags, uint32_t at, struct sql_change *out, struct mk_diag *d)
{
	const uint16_t index = MK_COL_INDEX | MK_COL_UNIQUE;
	uint32_t i = 0;

	while (t->columns[i].name != NULL && !mk_str_eqz(name, t->columns[i].name))
		i++;
	const struct mk_column *c = &t->columns[i];
	if (c->name == NULL)
		return refuse(d, t, name, "is in the database, but no longer declared");
	if (c->type != type)
		return refuse(d, t, name, "has another type in the database");
	uint16_t differs = (uint16_t)(flags ^ c->flags);
	if ((differs & (MK_COL_PARTITION | MK_COL_SORT)) ||
	    ((flags & (MK_COL_PARTITION | MK_COL_SORT)) && i != at))
		return refuse(d, t, name, "has another place in the key in the database");
	if (differs & MK_COL_NULL)
		return refuse(d, t, name, flags & MK_COL_NULL ? "may be NULL in the database"
			: "may not be NULL in the database");
	if (differs & MK_COL_SEARCH)
		return refuse(d, t, name, "differs in SEARCH from the database");
	if (differs & index) {
		if (flags & index)
			out->unindex |= UINT32_C(1) << i;
		if (c->flags & index)
			out->index |= UINT32_C(1) << i;
	}
	out->add &= ~(UINT32_C(1) << i);
	return 0;
}

/* Whether a newer version has only added columns that may be NULL: what this one writes is whole to
 * both. */
static bool is_extended(const struct mk_table *t, struct mk_str columns)
{
	struct sql_change what = { .add = (uint32_t)((UINT64_C(1) << sql_measure(t).columns) - 1) };
	bool has_more = false;

	for (uint32_t at = 0; columns.n > 0; at++) {
		struct mk_str name;
		uint16_t type, flags;
		uint32_t i = 0;

		if (!column_read(&columns, &name, &type, &flags))
			return false;
		while (t->columns[i].name != NULL && !mk_str_eqz(name, t->columns[i].name))
			i++;
		if (t->columns[i].name == NULL) {
			if (!(flags & MK_COL_NULL))
				return false;
			has_more = true;
		} else if (((flags ^ t->columns[i].flags) & MK_COL_UNIQUE) ||
		           column_compare(t, name, type, flags, at, &what, NULL) < 0) {
			return false;
		}
	}
	return has_more && what.add == 0;
}

int sql_compare(const struct mk_table *t, int64_t version, struct mk_str columns,
	struct sql_change *out, struct mk_diag *d)
{
	struct sql_shape s = sql_measure(t);
	struct sql_gen g = { 0 };
	static const struct sql_dialect plain = { .quote = '"' };

	sql_begin(&g, &plain);
	sql_describe(&g, t);
	bool same = mk_str_eqz(columns, g.text.p);
	sql_fini(&g);
	*out = (struct sql_change){ .add = (uint32_t)((UINT64_C(1) << s.columns) - 1) };
	if (version > t->version && is_extended(t, columns)) {
		out->add = 0;
		return 0;
	}
	if (version > t->version) {
		mk_diag_add(d, "table %s: the database was used by a newer version "
			"(declaration %lld, this one is %u)", t->name, (long long)version, t->version);
		return -MK_EVERSION;
	}
	if (same) {
		out->add = 0;
		return version != t->version;
	}
	for (uint32_t at = 0; columns.n > 0; at++) {
		struct mk_str name;
		uint16_t type, flags;
		if (!column_read(&columns, &name, &type, &flags))
			return refuse(d, t, name, "is recorded in a way this version doesn't know");
		int r = column_compare(t, name, type, flags, at, out, d);
		if (r < 0)
			return r;
	}
	for (uint32_t i = 0; i < s.columns; i++) {
		const struct mk_column *c = &t->columns[i];
		if (!(out->add & (UINT32_C(1) << i)))
			continue;
		if (!(c->flags & MK_COL_NULL) || (c->flags & MK_COL_SEARCH))
			return refuse(d, t, mk_strz(c->name),
				"is new: it must be NULL and not SEARCH to be added");
		if (c->flags & (MK_COL_INDEX | MK_COL_UNIQUE))
			out->index |= UINT32_C(1) << i;
	}
	if (version == t->version) {
		mk_diag_add(d, "table %s: the declaration differs from the database, but its "
			"version (%u) hasn't grown", t->name, t->version);
		return -MK_EINVAL;
	}
	return 1;
}

void sql_tell(const struct mk_inst *inst, const struct mk_table *t, int64_t version,
	const struct sql_change *what, bool dry_run, struct mk_diag *d)
{
	struct sql_shape s = sql_measure(t);

	if (!dry_run) {
		mk_log(inst, MK_NOTICE, "table migrated", "table=%s from=%lld to=%u",
			t->name, (long long)version, t->version);
		return;
	}
	mk_diag_add(d, "table %s: version %lld becomes %u", t->name, (long long)version, t->version);
	for (uint32_t i = 0; i < s.columns; i++) {
		uint32_t bit = UINT32_C(1) << i;
		const char *name = t->columns[i].name;
		if (what->unindex & bit)
			mk_diag_add(d, "table %s: the index of column %s is dropped", t->name, name);
		if (what->add & bit)
			mk_diag_add(d, "table %s: column %s is added", t->name, name);
		if (what->index & bit)
			mk_diag_add(d, "table %s: column %s is indexed", t->name, name);
	}
}

void sql_stmt(struct sql_gen *g, const struct mk_table *t, enum sql_stmt kind, uint32_t bits,
	uint32_t columns)
{
	if (bits != 0 && (kind == STMT_UPSERT || kind == STMT_UPDATE || kind == STMT_DELETE)) {
		write_arrays(g, t, kind);
		return;
	}
	switch (kind) {
	case STMT_GET:
		sql_get(g, t);
		break;
	case STMT_MANY:
		sql_get_many(g, t);
		break;
	case STMT_ROWS:
		sql_range(g, t, SQL_ROWS, bits, columns);
		break;
	case STMT_COUNT:
		sql_range(g, t, SQL_COUNT, bits, columns);
		break;
	case STMT_ERASE:
		sql_range(g, t, SQL_DELETE, bits, columns);
		break;
	case STMT_SCAN:
		sql_scan(g, t, bits & 1, bits & 2);
		break;
	case STMT_INSERT:
		sql_insert(g, t);
		break;
	case STMT_APPEND:
		sql_append(g, t, bits != 0);
		break;
	case STMT_UPSERT:
		sql_upsert(g, t);
		break;
	case STMT_UPDATE:
		sql_update(g, t);
		break;
	case STMT_SET:
		sql_set(g, t, columns);
		break;
	case STMT_SUM:
		sql_sum(g, t, columns);
		break;
	case STMT_DELETE:
		sql_delete(g, t);
		break;
	case STMT_DROP:
		sql_drop_domain(g, t);
		break;
	case STMT_DROP_SOME:
		sql_drop_some(g, t);
		break;
	case STMT_OWNERS:
		sql_owners(g, t, bits & 1);
		break;
	case STMT_EXPIRE:
		sql_expire(g, t);
		break;
	}
}
