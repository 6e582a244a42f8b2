/*
 * store/shared.c - see shared.h
 */
#include "store/shared.h"

#include "store/inner.h"
#include "base/ban.h"

static bool is_shared(const struct mk_store_backend *b) { return (b->be->caps & MK_CAP_SHARED) != 0; }

static void find_local(void *arg, const struct mk_table_info *t)
{
	if (!is_shared(t->backend))
		*(const struct mk_table_info **)arg = t;
}

bool mk_stores_are_shared(struct mk_diag *d)
{
	const struct mk_table_info *local = NULL;

	mk_tables_each(find_local, (void *)&local);
	if (local != NULL && d != NULL)
		mk_diag_add(d, "a cluster needs storage that all nodes share, such as pgsql or mysql, "
			"but only this server sees backend %s, which keeps table %s", local->backend->name,
			local->table->name);
	return local == NULL;
}

struct search { const char *name; bool is_found; };

static void compare_name(void *arg, const char *table)
{
	struct search *s = arg;

	s->is_found |= mk_streq(table, s->name);
}

static void compare_table(void *arg, const struct mk_table_info *t) { compare_name(arg, t->table->name); }

bool mk_stores_have_table(const char *name)
{
	struct search s = { name, false };

	mk_tables_each(compare_table, &s);
	for (unsigned k = 0; k < mk_store_backend_count() && !s.is_found; k++)
		if (is_shared(mk_store_backend_at(k)))
			mk_stores_forgotten(mk_store_backend_at(k)->name, compare_name, &s);
	return s.is_found;
}
