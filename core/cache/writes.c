/*
 * cache/writes.c - leads from a written row to the caches that name its table, and to their keys
 */
#include "cache/writes.h"

#include "base/metric.h"
#include "domain/domain.h"
#include "loop/job.h"
#include "plugin/inst.h"
#include "base/ban.h"

static bool on_written(const struct mk_written *w)
{
	mk_caches_written(w);
	return mk_table_caches_written(w);
}

const char *mk_cache_tables_init(struct mk_cache_tables *t, const struct mk_inst *i, const char *name,
	const struct mk_table *const *tables, uint32_t key_columns, bool with_appends)
{
	t->key_columns = key_columns;
	for (t->n = 0; tables != NULL && tables[t->n] != NULL; t->n++) {
		const struct mk_table *table = tables[t->n];
		struct mk_buf labels = { 0 };

		if (t->n == MK_CACHE_TABLES)
			return "a cache has at most 8 tables";
		for (uint32_t k = 0; k < key_columns &&
		     table->columns[k].flags & (MK_COL_PARTITION | MK_COL_SORT); k++)
			if (table->columns[k].type != MK_TEXT)
				return "the columns of a cache's key must be TEXT";
		if (!mk_table_watch(table, with_appends, on_written))
			return "a table of the cache is not among the plugin's tables";
		mk_metric_label(&labels, "plugin", mk_strz(i != NULL ? mk_inst_plugin(i) : "core"));
		mk_metric_label(&labels, "cache", mk_strz(name));
		mk_metric_label(&labels, "table", mk_strz(table->name));
		t->table[t->n] = table;
		t->metric[t->n] = mk_metric_id("meerkat_cache_invalidations_total",
			"Keys of a cache that this node's writes to a table have invalidated.", MK_COUNTER,
			mk_buf_z(&labels));
		mk_buf_free(&labels);
	}
	return NULL;
}

bool mk_cache_tables_match(const struct mk_cache_tables *t, const struct mk_written *w,
	const struct mk_inst *i)
{
	for (uint32_t k = 0; k < t->n && (w->is_first || w->repeated < t->key_columns); k++)
		if (mk_streq(t->table[k]->name, w->table->name) && (i == NULL || mk_written_concerns(w, i))) {
			mk_metric_bump(t->metric[k], 1);
			return true;
		}
	return false;
}

bool mk_written_concerns(const struct mk_written *w, const struct mk_inst *i)
{
	const struct mk_str name = w->columns != 0 ? mk_value_str(w->key) : MK_STR_NONE;
	/* Only jobs are protected against a table of domains that grows meanwhile. */
	const struct mk_domain *d = name.n != 0 && mk_in_job() ? mk_domain_find_any(name.p, name.n) : NULL;

	return i->type == mk_global_type || d == NULL || d->type == i->type;
}

struct mk_str mk_cache_key(struct mk_buf *out, const struct mk_value *v, uint32_t n, bool is_address)
{
	mk_buf_clear(out);
	if (is_address && n == 2) {
		const struct mk_str domain = mk_value_str(&v[0]), user = mk_value_str(&v[1]);

		mk_buf_add(out, user.p, user.n);
		if (user.n == 0 || memchr(user.p, '@', user.n) == NULL)
			mk_buf_printf(out, "@%.*s", (int)domain.n, domain.p);
	} else {
		for (uint32_t k = 0; k < n; k++)
			mk_buf_printf(out, "%s%.*s", k != 0 ? "/" : "", (int)v[k].as.b.n,
				mk_value_str(&v[k]).p);
	}
	return mk_strz(mk_buf_z(out));
}
