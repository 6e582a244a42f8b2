/*
 * mysql/parts.c - TIME tables are kept in a partition per month
 *
 * The first partition, `past`, has all that is older than the table, the last, `future`, all
 * that is later than the next month: so each row has its place. A month's partition is cut from
 * `future` ahead, while that is empty, by the node that comes first.
 *
 * Bounds are read from the database: an operator may cut partitions in other ways, or none.
 */
#include "inner.h"

#include <mysqld_error.h>
#include <stdio.h>

#include "../sql/months.h"

#define STEP_ROWS  20000               /* deleted in a step, about                */
#define LEAST_ROWS 100                 /* of an owner in one statement            */

/* ---- making them ------------------------------------------------------------------ */

static void part_add(struct sql_gen *g, const char *name, int64_t below)
{
	const struct mk_value v = mk_int(below);

	sql_add(g, "PARTITION ");
	sql_name(g, name, NULL);
	sql_add(g, " VALUES LESS THAN ");
	if (below == INT64_MAX) {
		sql_add(g, "MAXVALUE");
		return;
	}
	sql_add(g, "(");
	g->d->value(g, &v);
	sql_add(g, "), ");
}

/* The list of partitions from an id on: a month each to the end of the next one, then the last.
 * INT64_MIN: of the whole table. */
static void months_add(struct sql_gen *g, int64_t from)
{
	int64_t end = month_first(month_at(mk_wall_ms()) + 2);
	char name[32];

	sql_add(g, " (");
	if (from == INT64_MIN) {
		from = month_first(month_at(mk_wall_ms()));
		part_add(g, "past", from);
	}
	while (from < end) {
		int month = month_of(from);
		snprintf(name, sizeof name, "%04d_%02d", month / 12, month % 12 + 1);
		from = month_first(month + 1);
		part_add(g, name, from);
	}
	part_add(g, "future", INT64_MAX);
	sql_add(g, ")");
}

void parts_add(struct sql_gen *g)
{
	months_add(g, INT64_MIN);
}

struct part { const char *name; int64_t from, to, rows; };
struct parts { struct mk_arena *arena; struct part *part; uint32_t n; };

static void parts_read(void *arg, unsigned, struct answer *a)
{
	struct parts *x = arg;
	int64_t from = INT64_MIN;

	if (a->rows == NULL)
		return;
	x->n = (uint32_t)mysql_num_rows(a->rows);
	x->part = mk_arena_alloc(x->arena, x->n * sizeof *x->part + 1);
	for (uint32_t i = 0; i < x->n; i++) {
		MYSQL_ROW row = mysql_fetch_row(a->rows);
		struct part *p = &x->part[i];
		p->name = mk_arena_strdup(x->arena, row[0]);
		p->from = from;
		p->to = row[1] == NULL || strcmp(row[1], "MAXVALUE") == 0 ? INT64_MAX : row_int(row, 1);
		p->rows = row_int(row, 2);
		from = p->to;
	}
}

/* Lists a table's partitions in order, if it has any. The parameter is its name. */
#define PARTS "SELECT partition_name, partition_description, table_rows " \
	"FROM information_schema.partitions WHERE table_schema = DATABASE() AND table_name = ? AND " \
	"partition_name IS NOT NULL ORDER BY partition_ordinal_position"

int parts_ahead(struct mk_backend_conn *c, const char *table, struct mk_diag *d)
{
	const struct mk_value name = mk_textz(table);
	struct parts x = { .arena = mk_arena_new() };
	int r = schema_run(c, table, PARTS, &name, parts_read, &x, d);
	const struct part *last = x.n != 0 ? &x.part[x.n - 1] : NULL;

	if (r == 0 && !c->link.is_read_only && last != NULL && strcmp(last->name, "future") == 0 &&
	    last->from < month_first(month_at(mk_wall_ms()) + 2)) {
		struct sql_gen g = { 0 };
		sql_begin(&g, &mysql_dialect);
		sql_add(&g, "ALTER TABLE ");
		sql_name(&g, table, NULL);
		sql_add(&g, " REORGANIZE PARTITION future INTO");
		months_add(&g, last->from);
		r = schema_run(c, table, g.text.p, NULL, NULL, NULL, d);
		sql_fini(&g);
		/* A dump uses the table. Until the next attempt, the rows go into `future`. */
		if (r < 0 && c->code == ER_LOCK_WAIT_TIMEOUT) {
			c->code = 0;
			r = 0;
		}
	}
	mk_arena_free(&x.arena);
	return r;
}

void parts_renew(struct mk_backend_conn *c)
{
	int month = month_at(mk_wall_ms()), was = atomic_load(&c->db->ahead);
	struct names names = { 0 };

	/* If no partition is created now, the rows go into `future`. */
	if (was == month || c->db->primary.is_read_only ||
	    !atomic_compare_exchange_strong(&c->db->ahead, &was, month) || schema_lock(c, 0, NULL) < 0)
		return;
	int r = schema_run(c, "partitions", "SELECT name FROM meerkat_tables WHERE name IN (SELECT "
		"table_name FROM information_schema.partitions WHERE table_schema = DATABASE() AND "
		"partition_name = 'future')", NULL, names_read, &names, NULL);
	for (unsigned i = 0; r == 0 && i < names.n; i++)
		r = parts_ahead(c, names.z[i], NULL);
	schema_unlock(c);
}

/* ---- retention -------------------------------------------------------------------- */

struct domain { char z[256]; bool found; };

static void domain_read(void *arg, unsigned, struct answer *a)
{
	struct domain *x = arg;

	x->found = answer_next(a);
	if (x->found)
		snprintf(x->z, sizeof x->z, "%s", answer_text(a, 0));
}

/* Whether all domains that have rows in a partition want them to go: OK, or CONFLICT. */
static enum mk_store_status part_judge(struct mk_backend_conn *c, const struct mk_table *t,
	const struct part *p, struct mk_expiry *e)
{
	const char *column = t->columns[0].name;
	struct domain x = { .found = true };
	char sql[400];

	for (const char *op = ">="; e->wanted != NULL; op = ">") {
		const struct mk_value last = mk_textz(x.z);
		if (!trip_begin(c, TRIP_EXPIRE, 1))
			return trip_refused(c);
		snprintf(sql, sizeof sql, "SELECT `%s` FROM `%s` PARTITION (`%s`) WHERE `%s` %s ? "
			"ORDER BY `%s` LIMIT 1", column, t->name, p->name, column, op, column);
		trip_text(c, sql, &last);
		enum mk_store_status s = trip_end(c, END_READS, domain_read, &x);
		if (s != MK_STORE_OK || !x.found)
			return s;
		if (!e->wanted(e->arg, mk_strz(x.z)))
			return MK_STORE_CONFLICT;
	}
	return MK_STORE_OK;
}

/*
 * Drops a partition, if all in it is to go. Nobody writes to the table until it is known who
 * is in it. Who waits for its lock stops all that come behind, so the wait is short, and a table
 * that is busy keeps its partition until the next walk (NOTFOUND). CONFLICT: other domains have
 * rows in it.
 */
static enum mk_store_status part_drop(struct mk_backend_conn *c, const struct mk_table *t,
	const struct part *p, struct mk_expiry *e)
{
	enum mk_store_status s;
	char sql[200];

	if (!trip_begin(c, TRIP_EXPIRE, 1))
		return trip_refused(c);
	trip_text(c, "SET @wait = @@lock_wait_timeout, lock_wait_timeout = 1", NULL);
	snprintf(sql, sizeof sql, "LOCK TABLES `%s` WRITE", t->name);
	trip_text(c, sql, NULL);
	s = trip_end(c, END_READS, NULL, NULL);
	bool is_busy = s != MK_STORE_OK && c->code == ER_LOCK_WAIT_TIMEOUT;
	if (s == MK_STORE_OK) {
		c->is_open = true;
		s = part_judge(c, t, p, e);
	}
	if (s == MK_STORE_OK) {
		snprintf(sql, sizeof sql, "ALTER TABLE `%s` DROP PARTITION `%s`", t->name, p->name);
		s = MK_STORE_RETRY;
		if (trip_begin(c, TRIP_EXPIRE, 1)) {
			trip_text(c, sql, NULL);
			s = trip_end(c, END_WRITES, NULL, NULL);
		}
	}
	if (!c->lost && trip_begin(c, TRIP_EXPIRE, 1)) {
		trip_text(c, "UNLOCK TABLES", NULL);
		trip_text(c, "SET lock_wait_timeout = @wait", NULL);
		if (trip_end(c, END_READS, NULL, NULL) != MK_STORE_OK)
			c->lost = true;
	}
	c->is_open = false;
	return is_busy ? MK_STORE_NOTFOUND : s;
}

/* Drops the partitions that have wholly expired. x keeps those that may still hold expired rows. */
static enum mk_store_status parts_drop(struct mk_backend_conn *c, const struct mk_table *t,
	struct parts *x, struct mk_expiry *e)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < x->n && x->part[i].from < e->before; i++) {
		const struct part *p = &x->part[i];
		enum mk_store_status s = MK_STORE_CONFLICT;
		/* The last one stays: a table has to have one. */
		if (e->after == NULL && p->to <= e->before && i + 1 < x->n)
			s = part_drop(c, t, p, e);
		if (s == MK_STORE_OK) {
			e->rows += (uint64_t)p->rows;
			mk_log(c->db->inst, MK_NOTICE, "partition dropped", "table=%s partition=%s",
				t->name, p->name);
		} else if (s == MK_STORE_CONFLICT) {
			x->part[kept++] = *p;
		} else if (s != MK_STORE_NOTFOUND) {
			return s;
		}
	}
	x->n = kept;
	return MK_STORE_OK;
}

enum mk_store_status parts_expire(struct mk_backend_conn *c, const struct mk_table *t, struct mk_expiry *e,
	struct mk_arena *a, int64_t *below)
{
	const struct mk_value name = mk_textz(t->name);
	struct parts parts = { .arena = a };

	if (!trip_begin(c, TRIP_EXPIRE, 1))
		return trip_refused(c);
	trip_text(c, PARTS, &name);
	enum mk_store_status s = trip_end(c, END_READS, parts_read, &parts);
	bool is_cut = parts.n != 0;
	if (s == MK_STORE_OK)
		s = parts_drop(c, t, &parts, e);
	*below = !is_cut ? INT64_MAX : parts.n != 0 ? parts.part[parts.n - 1].to : INT64_MIN;
	return s;
}

struct deletion {
	struct owners *owners;
	uint64_t limit, rows;
	uint32_t left;                 /* how many owners may have more         */
};

static void deleted_look(void *arg, unsigned index, struct answer *a)
{
	struct deletion *d = arg;

	if (index == 0 || index > d->owners->n)        /* begin and commit      */
		return;
	d->rows += a->count;
	if (a->count == d->limit)
		d->owners->v[d->left++] = d->owners->v[index - 1];
}

/* Deletes up to d->limit rows of each owner. Those that may have more stay. */
static enum mk_store_status owners_delete(struct mk_backend_conn *c, struct deletion *d, int64_t before)
{
	struct owners *x = d->owners;
	const struct mk_value id = mk_int(before);
	const struct mk_range r = { .size = sizeof r, .before = &id };
	const struct mk_value **v = mk_arena_alloc(x->arena, x->n * sizeof *v);
	enum mk_store_status s;
	struct sql_call q;
	int attempt = 0;

	memcpy(v, x->v, x->n * sizeof *v);
	do {
		memcpy(x->v, v, x->n * sizeof *v);
		d->rows = d->left = 0;
		if (!trip_begin(c, TRIP_EXPIRE, 1))
			return trip_refused(c);
		trip_open(c);
		for (uint32_t i = 0; i < x->n; i++) {
			call_range(&q, x->table, STMT_ERASE, v[i], &r, NULL, (int64_t)d->limit);
			trip_call(c, x->table, &q);
		}
		s = trip_end(c, END_COMMITS, deleted_look, d);
	} while (try_again(c, s, attempt++));
	x->n = d->left;
	return s;
}

enum mk_store_status owners_expire(struct mk_backend_conn *c, struct owners *x, struct mk_expiry *e)
{
	uint64_t rows = 0;

	while (x->n > 0 && rows < STEP_ROWS) {
		struct deletion d = { .owners = x, .limit = (STEP_ROWS - rows) / x->n };
		if (d.limit < LEAST_ROWS)
			d.limit = LEAST_ROWS;
		enum mk_store_status s = owners_delete(c, &d, e->before);
		if (s != MK_STORE_OK)
			return s;
		rows += d.rows;
	}
	e->rows += rows;
	return MK_STORE_OK;
}
