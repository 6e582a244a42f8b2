/*
 * component/grants.c - which namespaces users have delegated themselves (XEP-0355, client mode)
 *
 * Storage has a row for each entity that answers for a user. All rows are in memory, too, since each
 * request to an account or the server may have to go there; few users have any.
 */
#include "component.h"

#include <meerkat/cache.h>
#include <string.h>

#include "../lib/text/text.h"

#define ENTITIES_MAX 100               /* that answer for a user                */

enum { DOMAIN, USER, ENTITY, NAMESPACES, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[ENTITY] = { "entity", MK_TEXT, MK_COL_SORT },         /* its address           */
	[NAMESPACES] = { "namespaces", MK_TEXT, 0 },           /* with spaces between   */
	{ 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "delegation",
	.columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH),
	.addresses = MK_ADDRESSES(
		{ "entity", MK_ADDRESS_KEPT, "another user's grant" },
		{ "namespaces", MK_ADDRESS_NONE, NULL }) };
const struct mk_table *const grants_tables[] = { &table, NULL };

static struct mk_table_cache *cache;

/* ---- who asks ---------------------------------------------------------------------- */

bool grants_has(const char *namespaces, struct mk_str xmlns)
{
	struct mk_str w;

	while ((w = take_word(&namespaces)).n != 0)
		if (mk_str_eq(w, xmlns))
			return true;
	return false;
}

struct each { grants_fn *fn; void *arg; };

static void visit(void *each, const struct mk_value *row)
{
	const struct each *e = each;

	e->fn(e->arg, row[ENTITY].as.b.p, row[NAMESPACES].as.b.p);
}

void grants_each(const struct mk_jid *user, grants_fn *fn, void *arg)
{
	mk_table_cache_get(cache, mk_jid_bare(user), visit, &(struct each){ fn, arg });
}

struct wanted { struct mk_str xmlns; struct mk_jid *entity; };

static void look(void *arg, const char *entity, const char *namespaces)
{
	struct wanted *w = arg;

	if (w->entity == NULL && grants_has(namespaces, w->xmlns))
		mk_jid_parsez(entity, &w->entity);
}

struct mk_jid *grants_find(const struct mk_jid *user, const char *xmlns)
{
	struct wanted w = { mk_strz(xmlns), NULL };

	grants_each(user, look, &w);
	return w.entity;
}

/* ---- storage ------------------------------------------------------------------------ */

/* Returns namespaces without those in taken: only one entity can answer for each. */
static const char *without(struct mk_arena *a, const char *namespaces, const char *taken)
{
	const char *left = "";
	struct mk_str w;

	while ((w = take_word(&namespaces)).n != 0)
		if (!grants_has(taken, w))
			left = mk_arena_printf(a, "%s%s%.*s", left, *left != '\0' ? " " : "", (int)w.n, w.p);
	return left;
}

/* false: storage does not answer. */
static bool read_user(struct mk_store *st, const struct mk_jid *user, struct mk_rows *rows)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	const struct mk_range all = { .size = sizeof all, .limit = ENTITIES_MAX };

	return mk_query(st, &table, partition, &all, rows) == MK_STORE_OK;
}

__attribute__((nonnull))
int grants_put(struct mk_store *st, const struct mk_jid *user, const char *entity,
	const char *namespaces)
{
	struct mk_value row[COLUMNS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_textz(entity), mk_textz(namespaces) };
	struct mk_write w[ENTITIES_MAX + 1];
	struct mk_value others[ENTITIES_MAX][COLUMNS];
	struct mk_rows rows;
	uint32_t n = 0;

	if (!read_user(st, user, &rows))
		return -MK_EIO;
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		struct mk_str had = mk_value_str(&v[NAMESPACES]), name = mk_value_str(&v[ENTITY]);
		const char *text = mk_arena_strndup(mk_store_arena(st), had.p, had.n);
		const char *left = without(mk_store_arena(st), text, namespaces);
		if (mk_str_eqz(name, entity) || strlen(left) == had.n)
			continue;
		memcpy(others[n], v, sizeof others[n]);
		others[n][NAMESPACES] = mk_textz(left);
		w[n] = (struct mk_write){ *left != '\0' ? MK_WRITE_PUT : MK_WRITE_DELETE, &table, others[n],
			MK_ANY };
		n++;
	}
	w[n++] = (struct mk_write){ *namespaces != '\0' ? MK_WRITE_PUT : MK_WRITE_DELETE, &table, row,
		MK_ANY };
	return mk_batch(st, w, n, NULL) == MK_STORE_OK ? 0 : -MK_EIO;
}

int grants_start(struct mk_inst *i)
{
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "delegations",
		.tables = grants_tables, .key_columns = 2 };

	return mk_table_cache_add(i, &spec, &cache);
}
