/*
 * store/mapping.c - see mapping.h
 */
#include "store/mapping.h"

#include <meerkat/array.h>

#include "base/log.h"
#include "base/ban.h"

#define NAME(id, name, doc) name,
static const char *const features[] = { MK_FEATURES(NAME) NULL };
#undef NAME

int mk_feature_find(const char *name)
{
	for (int k = 0; name != NULL && k < MK_FEATURE_COUNT; k++)
		if (mk_streq(features[k], name))
			return k;
	return -1;
}

bool mk_table_is_of_feature(const struct mk_table_info *i, int feature)
{
	return feature == MK_FEATURE_SEARCH ? i->has_search
		: mk_feature_find(mk_table_feature(i->table)) == feature;
}

/* ---- reading ------------------------------------------------------------------------------- */

static int read_tables(struct mk_mapping *m, const struct mk_node *first, struct mk_arena *a,
	struct mk_diag *d)
{
	const char **names = mk_arena_alloc(a, (mk_store_backend_count() + 1) * sizeof *names);
	unsigned n = 0;
	int r = 0;

	for (unsigned k = 0; k < mk_store_backend_count(); k++)
		names[k] = mk_store_backend_at(k)->name;
	for (const struct mk_node *x = first; x != NULL; x = x->next)
		n++;
	m->tables = mk_arena_alloc(a, (n + 1) * sizeof *m->tables);
	for (const struct mk_node *x = first; x != NULL; x = x->next) {
		struct mk_store_backend *b = x->kind == MK_NODE_SCALAR ? mk_store_backend(x->text) : NULL;

		if (b != NULL) {
			m->tables[m->table_count++] =
				(struct mk_mapping_entry){ mk_arena_strdup(a, x->key), b };
			continue;
		}
		const char *near = x->kind == MK_NODE_SCALAR ? mk_nearest(x->text, names) : NULL;
		mk_diag_at(d, x, "storage.tables.%s: no such backend%s%s%s", x->key,
			near != NULL ? "; did you mean '" : "", near != NULL ? near : "",
			near != NULL ? "'?" : "");
		r = -MK_ENOENT;
	}
	return r;
}

static int no_backend(struct mk_diag *d, const char *key, const char *name)
{
	mk_diag_add(d, "storage.%s: there is no backend '%s'", key, name != NULL ? name : "");
	return -MK_ENOENT;
}

int mk_mapping_read(struct mk_mapping *m, const struct mk_config *c, struct mk_arena *a, struct mk_diag *d)
{
	*m = (struct mk_mapping){ .is_clustered = c->cluster.name != NULL };
	if (c->storage_default != NULL)
		m->fallback = mk_store_backend(c->storage_default);
	else if (mk_store_backend_count() == 1)
		m->fallback = mk_store_backend_at(0);
	if (m->fallback == NULL)
		return no_backend(d, "default", c->storage_default);
	for (int k = 0; k < MK_FEATURE_COUNT; k++) {
		const char *name = c->storage_feature[k];

		m->feature[k] = name != NULL ? mk_store_backend(name) : NULL;
		if (name != NULL && m->feature[k] == NULL)
			return no_backend(d, features[k], name);
	}
	return read_tables(m, c->storage_tables != NULL ? c->storage_tables->first : NULL, a, d);
}

static struct mk_store_backend *named_backend(const struct mk_mapping *m, const struct mk_table *t)
{
	for (unsigned k = 0; k < m->table_count; k++)
		if (mk_streq(m->tables[k].table, t->name))
			return m->tables[k].backend;
	return NULL;
}

struct mk_store_backend *mk_mapping_backend(const struct mk_mapping *m, const struct mk_table *t)
{
	struct mk_store_backend *b = named_backend(m, t);
	int feature = mk_feature_find(mk_table_feature(t));
	struct mk_store_backend *of_feature = feature >= 0 ? m->feature[feature] : NULL;
	bool has_search = false;

	for (const struct mk_column *c = t->columns; c->name != NULL; c++)
		has_search |= (c->flags & MK_COL_SEARCH) != 0;
	if (b == NULL && has_search)
		b = m->feature[MK_FEATURE_SEARCH];
	if (b == NULL && of_feature != NULL && (!has_search || (of_feature->caps & MK_CAP_SEARCH)))
		b = of_feature;
	return b != NULL ? b : m->fallback;
}

/* ---- refusals ------------------------------------------------------------------------------ */

/* The setting that moves the table, and as little else as possible. */
static void add_setting(struct mk_buf *out, const struct mk_mapping *m, const struct mk_table_info *i)
{
	int feature = i->has_search ? MK_FEATURE_SEARCH : mk_feature_find(mk_table_feature(i->table));

	if (named_backend(m, i->table) != NULL)
		mk_buf_printf(out, "storage.tables.%s", i->table->name);
	else
		mk_buf_printf(out, "storage.%s", feature >= 0 ? features[feature] : "default");
}

static const char *able_backend(const struct mk_mapping *m, const struct mk_table_info *i)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		const struct mk_store_backend *b = mk_store_backend_at(k);

		if ((b->caps & MK_CAP_DURABLE) && (!m->is_clustered || (b->caps & MK_CAP_SHARED)) &&
		    mk_backend_can_hold(b, i, NULL))
			return b->name;
	}
	return m->is_clustered ? "pgsql" : "sqlite";
}

/* Says it once for the default backend, which most tables are in. */
static void refuse_unshared(const struct mk_mapping *m, const struct mk_table_info *i, struct mk_diag *d)
{
	bool is_default = i->backend == m->fallback;
	struct mk_buf line = { 0 };

	mk_buf_printf(&line, "a cluster needs storage that all nodes share, such as pgsql or mysql, "
		"but only this node sees backend %s, which keeps %s%s", i->backend->name,
		is_default ? "all" : "table ", is_default ? "" : i->table->name);
	if (!is_default || strstr(mk_diag_text(d), mk_buf_z(&line)) == NULL)
		mk_diag_add(d, "%s", mk_buf_z(&line));
	mk_buf_free(&line);
}

int mk_mapping_check(const struct mk_mapping *m, const struct mk_table_info *i, struct mk_diag *d)
{
	struct mk_buf why = { 0 }, advice = { 0 };

	if (mk_backend_can_hold(i->backend, i, &why)) {
		if (!m->is_clustered || (i->backend->caps & MK_CAP_SHARED))
			return 0;
		refuse_unshared(m, i, d);
		return -MK_EINVAL;
	}
	mk_buf_addz(&advice, "set ");
	add_setting(&advice, m, i);
	mk_buf_printf(&advice, " to another backend, such as %s", able_backend(m, i));
	/* One line is enough for all tables that the same change moves. */
	if (strstr(mk_diag_text(d), mk_buf_z(&advice)) == NULL)
		mk_diag_add(d, "%s; %s", mk_buf_z(&why), mk_buf_z(&advice));
	mk_buf_free(&advice);
	mk_buf_free(&why);
	return -MK_EINVAL;
}

int mk_mapping_check_group(const struct mk_table_info *i, const struct mk_table_info *other,
	struct mk_diag *d)
{
	const struct mk_table *t = i->table, *u = other->table;
	bool is_alike = i->parts == other->parts;

	if (i->group == NULL || other->group == NULL || !mk_streq(i->group, other->group))
		return 0;
	for (uint32_t k = 0; is_alike && k < i->parts; k++)
		is_alike = t->columns[k].type == u->columns[k].type;
	if (!is_alike)
		mk_diag_add(d, "tables %s and %s are in one group, but have different PARTITION columns",
			u->name, t->name);
	else if (i->backend != other->backend)
		mk_diag_add(d, "tables %s and %s are written together, but are in the backends %s and %s; "
			"give both the same backend in storage.tables, or remove them there", u->name,
			t->name, other->backend->name, i->backend->name);
	return is_alike && i->backend == other->backend ? 0 : -MK_EINVAL;
}

/* ---- warnings ------------------------------------------------------------------------------ */

struct names { const char **v; unsigned n; };

static void collect_name(void *arg, const struct mk_table_info *i)
{
	struct names *names = arg;

	MK_GROW(names->v, names->n + 2);
	names->v[names->n++] = i->table->name;
	names->v[names->n] = NULL;
}

static void warn_if_unknown(const char *table, const struct names *names)
{
	for (unsigned k = 0; k < names->n; k++)
		if (mk_streq(names->v[k], table))
			return;
	const char *near = names->n != 0 ? mk_nearest(table, names->v) : NULL;
	if (mk_feature_find(table) >= 0)
		mk_log(NULL, MK_WARN, "storage.tables names a feature, not a table, so the entry has no "
			"effect; move it up into section storage", "name=%s", table);
	else
		mk_log(NULL, MK_WARN, "storage.tables names a table that no enabled plugin has, so the "
			"entry has no effect; correct or remove it", "name=%s similar=%s", table,
			near != NULL ? near : "none");
}

void mk_mapping_warn(const struct mk_mapping *m)
{
	struct names names = { 0 };

	mk_tables_each(collect_name, &names);
	for (unsigned k = 0; k < m->table_count; k++)
		warn_if_unknown(m->tables[k].table, &names);
	mk_free(names.v);
	for (int k = 0; k < MK_FEATURE_COUNT; k++)
		if (m->feature[k] != NULL && !(m->feature[k]->caps & MK_CAP_DURABLE))
			mk_log(NULL, MK_WARN, "a feature's data is lost at every stop, because its backend "
				"is not durable; choose another one, such as sqlite",
				"setting=storage.%s backend=%s", features[k], m->feature[k]->name);
}
