/*
 * store/former_values.c - see former_values.h
 */
#include "store/former_values.h"

#include <meerkat/conf.h>
#include <meerkat/cursor.h>
#include <meerkat/full.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>
#include "store/restored.h"
#include "store/store.h"
#include "base/ban.h"

#define BATCH 500
#define AHEAD_MS 3600000

enum { SCOPE, KIND, SUBJECT, VALUE, SINCE, COLUMNS };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION }, /* always "*" */
	[KIND] = { "kind", MK_INT, MK_COL_SORT },
	[SUBJECT] = { "subject", MK_TEXT, MK_COL_SORT },
	[VALUE] = { "value", MK_TEXT, MK_COL_SORT },
	[SINCE] = { "since_ms", MK_INT, 0 },
	{ NULL, 0, 0 },
};
const struct mk_table mk_former_table = {
	.size = sizeof mk_former_table,
	.version = 1,
	.name = "retention_value",
	.columns = columns,
	.addresses = MK_ADDRESSES({ "subject value", MK_ADDRESS_NONE, NULL }),
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION,
};

static const struct mk_value *to_row(struct mk_store *st, const struct mk_former *f)
{
	const struct mk_value row[COLUMNS] = { mk_textz("*"), mk_int(f->kind), mk_textz(f->subject),
		mk_textz(f->value), mk_int(f->since_ms) };

	return memcpy(mk_arena_alloc(mk_store_arena(st), sizeof row), row, sizeof row);
}

static struct mk_former from_row(struct mk_arena *a, const struct mk_value *row)
{
	return (struct mk_former){
		.kind = (enum mk_former_kind)row[KIND].as.i,
		.subject = mk_str_copy(a, mk_value_str(&row[SUBJECT])).p,
		.value = mk_str_copy(a, mk_value_str(&row[VALUE])).p,
		.since_ms = row[SINCE].as.i,
	};
}

/* Expiry depends on these rows, so they may use the reserve of a full backend. */
static int write_rows(struct mk_store *st, const struct mk_write *w, uint32_t n)
{
	if (n == 0)
		return 0;
	mk_reserve_begin();
	const int r = mk_store_code(mk_write_each(st, w, n, NULL));
	mk_reserve_end();
	return r;
}

static struct mk_write to_write(struct mk_store *st, enum mk_write_op op, const struct mk_former *f)
{
	return (struct mk_write){ op, &mk_former_table, to_row(st, f), MK_ANY };
}

int mk_former_put(struct mk_store *st, const struct mk_former *f)
{
	return write_rows(st, (struct mk_write[]){ to_write(st, MK_WRITE_PUT, f) }, 1);
}

int mk_former_put_unknown(struct mk_store *st, const char *domain)
{
	return mk_former_put(st, &(struct mk_former){ NULL, MK_FORMER_HOST_TYPE, domain, MK_FORMER_ANY, 0 });
}

int mk_former_delete(struct mk_store *st, const struct mk_former *f)
{
	return write_rows(st, (struct mk_write[]){ to_write(st, MK_WRITE_DELETE, f) }, 1);
}

int mk_former_get(struct mk_store *st, struct mk_former *f)
{
	struct mk_row row;
	const enum mk_store_status s = mk_get(st, &mk_former_table, to_row(st, f), &row);

	if (s == MK_STORE_OK)
		f->since_ms = row.v[SINCE].as.i;
	return mk_store_code(s);
}

bool mk_former_is_ahead(const struct mk_former *f)
{
	return f->since_ms > mk_retention_start_ms() + AHEAD_MS;
}

void mk_former_own(struct mk_store *st, struct mk_map *own, const char *subject, const char *value,
	void *data)
{
	struct mk_arena *a = mk_store_arena(st);

	if (mk_map_get(own, mk_strz(subject)) != NULL)
		return;
	struct mk_own_value *v = mk_arena_alloc(a, sizeof *v);
	*v = (struct mk_own_value){ .value = mk_arena_strdup(a, value), .data = data };
	mk_map_add(own, &v->item, mk_str_copy(a, mk_strz(subject)));
}

struct batch {
	struct mk_store *st;
	struct mk_write *writes;
	uint32_t n;
	int failures;
};

static void flush(struct batch *b)
{
	b->failures += write_rows(b->st, b->writes, b->n) < 0;
	b->n = 0;
}

static void add(struct batch *b, enum mk_write_op op, const struct mk_former *f)
{
	b->writes[b->n++] = to_write(b->st, op, f);
	if (b->n == BATCH)
		flush(b);
}

/* Returns whether f belongs to the result of mk_former_sync. own is NULL for a subject of other nodes. */
static bool update(struct batch *b, struct mk_former *f, struct mk_own_value *own)
{
	if (own == NULL)
		return true;
	if (mk_streq(f->value, own->value)) {
		own->was_stored = true;
		if (f->since_ms != 0) {
			f->since_ms = 0;
			add(b, MK_WRITE_PUT, f);
		}
		return false;
	}
	if (f->since_ms == 0 || mk_former_is_ahead(f)) {
		/* With mk_retention_ms, a leap that the clock has yet to follow would end the days early. */
		f->since_ms = mk_retention_start_ms();
		add(b, MK_WRITE_PUT, f);
	} else if (mk_retention_ms() - f->since_ms >= MK_FORMER_MS) {
		add(b, MK_WRITE_DELETE, f);
		return false;
	}
	return true;
}

static int read_all(struct mk_store *st, enum mk_former_kind kind, struct mk_former **first)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_value scope = mk_textz("*"), none = mk_textz("");
	const struct mk_value after[] = { mk_int(kind), none, none };
	const struct mk_value before[] = { mk_int(kind + 1), none, none };
	struct mk_cursor c = { .table = &mk_former_table,
		.partition = &scope,
		.after = after,
		.before = before,
		.first_page = BATCH,
		.must_finish = true };

	MK_EACH_ROW(row, st, &c) {
		struct mk_former *f = mk_arena_alloc(a, sizeof *f);

		*f = from_row(a, row->v);
		f->next = *first;
		*first = f;
	}
	return mk_store_code(c.status);
}

int mk_former_sync(struct mk_store *st, enum mk_former_kind kind, struct mk_map *own,
	struct mk_former **others)
{
	struct batch b = { .st = st, .writes = mk_arena_alloc(mk_store_arena(st), BATCH * sizeof *b.writes) };
	struct mk_former *first = NULL;
	const int r = read_all(st, kind, &first);

	if (r < 0)
		return r;
	for (struct mk_former **f = &first; *f != NULL;)
		if (update(&b, *f, MK_MAP_GET(own, mk_strz((*f)->subject), struct mk_own_value, item)))
			f = &(*f)->next;
		else
			*f = (*f)->next;
	MK_MAP_EACH(n, own) {
		const struct mk_own_value *v = MK_CONTAINER(n, struct mk_own_value, item.node);

		if (!v->was_stored)
			add(&b, MK_WRITE_PUT, &(struct mk_former){ NULL, kind, v->item.key.p, v->value, 0 });
	}
	flush(&b);
	*others = first;
	return b.failures;
}

int mk_former_restored(struct mk_diag *d)
{
	struct mk_store *st = mk_store_new();
	struct mk_former *first = NULL;
	int r = read_all(st, MK_FORMER_SETTING, &first);

	if (r == 0)
		r = read_all(st, MK_FORMER_HOST_TYPE, &first);
	/* The backup of an older version does not say what its settings have kept. */
	if (r == 0 && first == NULL)
		r = mk_former_put_unknown(st, MK_FORMER_ANY);
	for (struct mk_former *f = first; r == 0 && f != NULL; f = f->next)
		if (f->since_ms != 0) {
			f->since_ms = 0;
			r = mk_former_put(st, f);
		}
	if (r == 0)
		r = mk_store_note_restore(st);
	mk_store_free(&st);
	if (r < 0)
		mk_diag_add(d, "table %s can't be updated: %s", mk_former_table.name, mk_strerror(-r));
	return r;
}
