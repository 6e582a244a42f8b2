/*
 * sql/server_schema.c - compares the declared tables with their records in meerkat_tables
 */
#include "driver.h"

#include <poll.h>

struct record {
	struct mk_arena *arena;
	bool found;
	int64_t version;
	struct mk_str columns;
};

static void record_got(void *arg, unsigned, struct answer *a)
{
	struct record *x = arg;

	x->found = answer_next(a);
	if (!x->found)
		return;
	if (mk_parse_int(mk_strz(answer_text(a, 0)), 0, INT64_MAX, &x->version) < 0)
		x->version = INT64_MAX;
	x->columns = mk_strz(mk_arena_strdup(x->arena, answer_text(a, 1)));
}

static int table_apply(struct mk_backend_conn *c, const struct mk_table *t, bool recorded, bool dry_run,
	struct mk_arena *a, struct mk_diag *d)
{
	const char *own = sql_driver.reserved;
	struct record x = { .arena = a };
	struct sql_change what;

	if (strncmp(t->name, "meerkat_", 8) == 0 ||
		(own != NULL && strncmp(t->name, own, strlen(own)) == 0)) {
		mk_diag_add(d, "table %s: names that begin with %s%smeerkat_ are reserved", t->name,
			own != NULL ? own : "", own != NULL ? " or " : "");
		return -MK_EINVAL;
	}
	int r = recorded ? record_read(c, t, record_got, &x, d) : 0;
	if (r < 0)
		return r;
	if (!x.found) {
		if (dry_run)
			mk_diag_add(d, "table %s: is created (version %u)", t->name, t->version);
		return dry_run ? 0 : table_create(c, t, d);
	}
	r = table_check(c, t, d);
	if (r == 0)
		r = sql_compare(t, x.version, x.columns, &what, d);
	if (r < 0)
		return r;
	if (r > 0)
		sql_tell(c->db->inst, t, x.version, &what, dry_run, d);
	if (r > 0 && !dry_run && (r = table_change(c, t, &what, d)) < 0)
		return r;
	return !dry_run && (t->flags & MK_TABLE_TIME) ? parts_ahead(c, t->name, d) : 0;
}

int tables_apply(struct mk_backend_conn *c, const struct mk_table *const *tables, bool recorded, bool dry_run,
	struct mk_diag *d)
{
	struct mk_arena *a = mk_arena_new();
	int r = 0;

	/* All faulty declarations are reported, not only the first. */
	for (; r != -MK_EIO && tables != NULL && *tables != NULL; tables++) {
		int e = table_apply(c, *tables, recorded, dry_run, a, d);
		if (e < 0)
			r = e;
	}
	mk_arena_free(&a);
	return r;
}

int schema_apply(struct mk_backend_conn *c, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d)
{
	for (int n = 0; n < MIGRATION_ATTEMPTS; n++) {
		if (n > 0)
			poll(NULL, 0, MIGRATION_PAUSE_MS);
		int r = schema_attempt(c, tables, dry_run, d);
		if (r != -MK_EIO || !schema_is_blocked(c))
			return r;
	}
	mk_diag_add(d, MIGRATION_BLOCKED, c->db->host);
	return -MK_EAGAIN;
}
