/*
 * pgsql/union.c - several different reads as one statement
 *
 * Most of a login's reads find one row or none, so starting and ending a statement is much of their cost.
 * Here they are the branches of a UNION ALL. A row of its result has the number of its read, its version (or
 * the count), and then its values, sorted by type, so that all tables share the same few fields.
 *
 * A branch of several rows has a LIMIT. That rules out a parallel plan, so its rows keep their order.
 */
#include "pgsql.h"

#define READS_MAX 16

enum { FIELD_READ, FIELD_VERSION, FIELD_VALUES };

struct layout {
	struct mk_read *reads;
	uint32_t n;
	uint32_t fields[MK_BLOB + 1]; /* by type */
	struct mk_arena *arena;
};

bool union_suits(const struct mk_read *reads, uint32_t n)
{
	uint32_t values = 0;
	struct sql_call q;

	if (n < 2 || n > READS_MAX)
		return false;
	for (uint32_t k = 0; k < n; k++) {
		/* Reads of many partitions would need another prepared statement for each number of them. */
		for (uint32_t j = 0; j < k; j++)
			if (reads[j].table == reads[k].table && reads[j].op == reads[k].op)
				return false;
		call_read(&q, &reads[k]);
		values += q.n;
	}
	return values <= PARAMS_MAX;
}

static void make_room(struct layout *l, const struct mk_table *t)
{
	uint32_t fields[MK_BLOB + 1] = { 0 };

	for (const struct mk_column *c = t->columns; c->name != NULL; c++)
		if (++fields[c->type] > l->fields[c->type])
			l->fields[c->type] = fields[c->type];
}

static void add_fields(struct sql_gen *g, const struct mk_read *r, int type, uint32_t fields)
{
	static const char *const nulls
		[] = { [MK_TEXT] = ", NULL::text", [MK_INT] = ", NULL::bigint", [MK_BLOB] = ", NULL::bytea" };

	for (const struct mk_column *c = r->table->columns; r->op != MK_READ_COUNT && c->name != NULL; c++)
		if (c->type == type) {
			sql_add(g, ", ");
			sql_name(g, c->name, NULL);
			fields--;
		}
	for (; fields > 0; fields--)
		sql_add(g, nulls[type]);
}

static void add_branch(struct sql_gen *g, struct params *p, const struct layout *l, uint32_t k)
{
	const struct mk_read *r = &l->reads[k];
	struct sql_call q;

	mk_buf_printf(&g->text, "%sSELECT %u::bigint, %s", k != 0 ? " UNION ALL " : "", k,
		r->op == MK_READ_COUNT ? "count" : "_version");
	for (int type = MK_TEXT; type <= MK_BLOB; type++)
		add_fields(g, r, type, l->fields[type]);
	sql_add(g, " FROM (");
	call_read(&q, r);
	sql_stmt(g, r->table, q.kind, q.bits, q.columns);
	params_add(p, q.v, q.n);
	sql_add(g, ") AS _branch");
}

static void read_row(const struct layout *l, struct mk_read *r, const struct answer *a)
{
	struct mk_row *row = page_add(&r->rows, r->op == MK_READ_GET ? 1 : r->range->limit, l->arena);
	uint32_t next[MK_BLOB + 1] = { FIELD_VALUES };

	if (row == NULL)
		return;
	for (int type = MK_TEXT; type <= MK_BLOB; type++)
		next[type] = next[type - 1] + l->fields[type - 1];
	const uint32_t n = sql_measure(r->table).columns;
	struct mk_value *v = mk_arena_alloc(l->arena, n * sizeof *v);

	for (uint32_t k = 0; k < n; k++) {
		const uint16_t type = r->table->columns[k].type;

		v[k] = answer_value(a, next[type]++, type, l->arena);
	}
	*row = (struct mk_row){ .v = v, .n = n, .version = (uint64_t)answer_int(a, FIELD_VERSION) };
}

static void read_result(void *layout, unsigned, struct answer *a)
{
	const struct layout *l = layout;

	while (answer_next(a)) {
		const uint64_t k = (uint64_t)answer_int(a, FIELD_READ);

		if (k < l->n && l->reads[k].op == MK_READ_COUNT)
			l->reads[k].count = (uint64_t)answer_int(a, FIELD_VERSION);
		else if (k < l->n)
			read_row(l, &l->reads[k], a);
	}
}

enum mk_store_status union_read(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a)
{
	struct layout l = { .reads = reads, .n = n, .arena = a };
	struct params p = { 0 };

	for (uint32_t k = 0; k < n; k++)
		make_room(&l, reads[k].table);
	sql_begin(&c->gen, &pgsql_dialect);
	for (uint32_t k = 0; k < n; k++)
		add_branch(&c->gen, &p, &l, k);
	return trip_prepared(c, &p) ? trip_end(c, END_READS, read_result, &l) : trip_refused(c);
}
