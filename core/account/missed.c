/*
 * account/missed.c - see missed.h
 */
#include "account/missed.h"

#include <meerkat/cache.h>
#include <meerkat/full.h>
#include <meerkat/rights.h>
#include <meerkat/table_home.h>
#include <pthread.h>

#include "base/cluster_ops.h"
#include "domain/domain.h"
#include "store/store.h"
#include "base/ban.h"

#define CACHE "missed-erasures"

/* What is left to do. Notes are worked off in this order; the numbers are stored. */
enum step {
	STEP_ROWS = 1,                 /* erase the rows of a table             */
	STEP_FIND_PLUGIN,              /* write the next two for a table's plugin */
	STEP_HANDLERS,                 /* call those of an instance             */
	STEP_COLUMNS,                  /* sweep a plugin's address columns      */
};

enum { SCOPE, STEP, TARGET, ADDRESS, KIND, UNTIL };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* always "*" */
	[STEP] = { "step", MK_INT, MK_COL_SORT },
	[TARGET] = { "target", MK_TEXT, MK_COL_SORT },         /* a table, an instance or a plugin */
	[ADDRESS] = { "address", MK_TEXT, MK_COL_SORT },
	[KIND] = { "kind", MK_INT, MK_COL_SORT },              /* enum mk_erasure */
	[UNTIL] = { "erased", MK_INT, 0 },                     /* mk_uid */
	{ NULL, 0, 0 }
};
const struct mk_table mk_missed_table = { .size = sizeof mk_missed_table, .version = 1,
	.name = "erasure_missed", .columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "target", MK_ADDRESS_NONE, NULL },
		{ "address", MK_ADDRESS_KEPT, "until a plugin that was off has erased its data" }) };

/* While these are equal, the table is known to be empty, and a reload needs no query. */
static _Atomic unsigned changes = 1, empty_at;

/* ---- writing notes ------------------------------------------------------------------------- */

struct notes {
	struct mk_store *st;
	const struct mk_jid *who;
	enum mk_erasure kind;
	int64_t until;
	struct mk_buf writes;          /* of struct mk_write                    */
};

static void add(struct notes *n, enum step step, const char *target)
{
	struct mk_arena *a = mk_store_arena(n->st);
	const struct mk_value row[] = { mk_textz("*"), mk_int(step), mk_textz(mk_arena_strdup(a, target)),
		mk_text(mk_jid_bare(n->who)), mk_int(n->kind), mk_int(n->until) };
	const struct mk_write w = { MK_WRITE_PUT, &mk_missed_table,
		memcpy(mk_arena_alloc(a, sizeof row), row, sizeof row), MK_ANY };
	const struct mk_write *all = (const void *)n->writes.p;

	for (size_t k = 0; k < n->writes.n / sizeof w; k++)
		if (all[k].row[STEP].as.i == step && mk_streq(all[k].row[TARGET].as.b.p, target))
			return;
	mk_buf_add(&n->writes, &w, sizeof w);
}

/* Returns how many notes there were, or -MK_EAGAIN. */
static int write_notes(struct notes *n)
{
	uint32_t count = (uint32_t)(n->writes.n / sizeof(struct mk_write));
	bool ok = count == 0 || mk_write_each(n->st, (const void *)n->writes.p, count, NULL) == MK_STORE_OK;

	mk_buf_free(&n->writes);
	return ok ? (int)count : -MK_EAGAIN;
}

/* ---- working them off ---------------------------------------------------------------------- */

static bool owns_table(const struct mk_plugin *p, const char *name)
{
	for (const struct mk_table *const *t = p->tables; t != NULL && *t != NULL; t++)
		if (mk_streq((*t)->name, name))
			return true;
	return false;
}

/* -MK_ENOENT: the target is still off. */
static int take_step(struct notes *n, int64_t step, const char *target)
{
	const struct mk_eraser *e = mk_erasers(mk_store_arena(n->st));
	int r = -MK_ENOENT;

	if (step == STEP_ROWS) {
		r = mk_store_erase_in(n->st, target, n->who, n->kind, n->until);
		if (r == 0 && n->kind != MK_ERASURE_DOMAIN)
			add(n, STEP_FIND_PLUGIN, target);
		return r;
	}
	for (; e->plugin != NULL; e++) {
		if (!e->is_running)
			continue;
		if (step == STEP_HANDLERS && mk_streq(e->name, target))
			return mk_eraser_catch_up(e, n->st, n->who, n->kind);
		if (step == STEP_COLUMNS && mk_streq(e->plugin->name, target))
			return mk_eraser_sweep(e, n->st, n->who, &(uint64_t){ 0 });
		if (step != STEP_FIND_PLUGIN || !owns_table(e->plugin, target))
			continue;
		if (mk_eraser_handles(e, n->kind))
			add(n, STEP_HANDLERS, e->name);
		if (n->kind == MK_ERASURE_REMOVAL)
			add(n, STEP_COLUMNS, e->plugin->name);
		r = 0;
	}
	return r;
}

static int work_off(struct mk_store *st, const struct mk_value *row, const char *target)
{
	struct notes next = { .st = st, .kind = (enum mk_erasure)row[KIND].as.i, .until = row[UNTIL].as.i };
	struct mk_jid *who = NULL;
	enum mk_store_status s;
	int r = 0;

	if (mk_jid_parse(mk_value_str(&row[ADDRESS]), &who) == 0) {
		next.who = who;
		r = take_step(&next, row[STEP].as.i, target);
		if (write_notes(&next) < 0)
			r = -MK_EAGAIN;
		/* Plugins may have copies of the rows. */
		if (r == 0 && row[STEP].as.i != STEP_ROWS)
			mk_rights_changed(who, MK_CHANGE_OTHER);
		mk_jid_unref(&who);
	}
	if (r < 0)
		return r;
	s = mk_delete(st, &mk_missed_table, row);
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* Reads one note at a time, and only the first one of a target that is off or fails. */
static int walk(struct mk_store *st, enum step last)
{
	struct mk_value after[] = { mk_int(0), mk_textz(""), mk_textz(""), mk_int(0) };
	const struct mk_range next = { .size = sizeof next, .after = after, .limit = 1 };
	const struct mk_value scope = mk_textz("*");
	struct mk_buf target = { 0 };
	enum mk_store_status s;
	struct mk_rows rows;
	const unsigned seen = changes;
	bool is_empty = true;
	int result = 0, r;

	while ((s = mk_query(st, &mk_missed_table, &scope, &next, &rows)) == MK_STORE_OK && rows.n != 0) {
		const struct mk_value *row = rows.row[0].v;

		is_empty = false;
		after[0] = row[STEP];
		/* A sweep must not delete the rows that a failed handler has yet to change. */
		if (after[0].as.i > last || (after[0].as.i == STEP_COLUMNS && result < 0))
			break;
		mk_buf_clear(&target);
		mk_buf_add(&target, row[TARGET].as.b.p, row[TARGET].as.b.n);
		if ((r = work_off(st, row, mk_buf_z(&target))) < 0)
			mk_buf_addz(&target, "\x01");
		if (r < 0 && r != -MK_ENOENT)
			result = -MK_EAGAIN;
		after[1] = mk_textz(mk_buf_z(&target));
		mk_store_job_end(st);
	}
	mk_buf_free(&target);
	empty_at = s == MK_STORE_OK && is_empty ? seen : 0;
	return s == MK_STORE_OK ? result : -MK_EAGAIN;
}

/* With a store of its own, since the walk empties the arena. */
static int catch_up(enum step last)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	struct mk_store *st = mk_store_new();
	int r;

	pthread_mutex_lock(&lock);
	mk_reserve_begin();
	r = walk(st, last);
	mk_reserve_end();
	pthread_mutex_unlock(&lock);
	mk_store_free(&st);
	return r;
}

static int in_background(struct mk_inst *, struct mk_store *, const char *)
{
	return catch_up(STEP_COLUMNS);
}

/* It names no table, because working off a note must not start another walk. */
static struct mk_table_cache *pending;

void mk_missed_after_plugins(void)
{
	if (empty_at == changes || catch_up(STEP_COLUMNS) == 0)
		return;
	mk_log(NULL, MK_WARN, "erasures that plugins have missed are not finished, and will be repeated",
		NULL);
	mk_table_cache_refresh(pending, NULL, MK_STR_NONE);
}

int mk_missed_before_plugins(struct mk_diag *d)
{
	static unsigned checked;
	const unsigned declared = mk_stores_table_count();

	if (declared != checked && catch_up(STEP_ROWS) < 0) {
		mk_diag_add(d, "storage does not answer, so the data of accounts that were removed while a "
			"plugin was off can't be erased");
		return -MK_EAGAIN;
	}
	checked = declared;
	return 0;
}

static void on_invalidation(struct mk_inst *, struct mk_str)
{
	changes++;
	if (mk_self->index == 0)
		mk_table_cache_refresh(pending, NULL, MK_STR_NONE);
}

void mk_missed_start(void)
{
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .flags = MK_TABLE_CACHE_LAZY,
		.name = "pending-erasures", .load = in_background };

	mk_table_cache_add(NULL, &spec, &pending);
	mk_cluster_cache(NULL, CACHE, on_invalidation);
}

/* ---- at an erasure ------------------------------------------------------------------------- */

struct undeclared { struct notes *notes; struct mk_buf names; };

static void add_table(void *undeclared, const char *name)
{
	struct undeclared *u = undeclared;

	/* A former node of a cluster has these, and no plugin will declare them. */
	if (mk_cluster_linked != NULL &&
	    owns_table(&(struct mk_plugin){ .tables = mk_cluster_linked->tables }, name))
		return;
	add(u->notes, STEP_ROWS, name);
	mk_buf_printf(&u->names, "%s%s", u->names.n != 0 ? "," : "", name);
}

/* Its random name was never known to a plugin that this process has not loaded. */
static bool is_guest(const struct mk_jid *who)
{
	const struct mk_domain *domain = mk_domain_of(who);
	const struct mk_dispatch *d = domain != NULL ? mk_dispatch(domain->type) : NULL;

	return d != NULL && d->mech_count == 1 && mk_streq(d->mechs[0].m->name, "ANONYMOUS");
}

int mk_missed_note(struct mk_store *st, const struct mk_jid *who, enum mk_erasure kind, mk_usec began)
{
	struct notes n = { st, who, kind, mk_uid(), { 0 } };
	struct undeclared u = { &n, { 0 } };
	int listed = is_guest(who) ? 0 : mk_store_each_undeclared(st, add_table, &u), count;
	const struct mk_eraser *all = mk_erasers(mk_store_arena(st));

	for (const struct mk_eraser *e = all; e->plugin != NULL; e++) {
		if (!mk_eraser_handles(e, kind) || (e->is_running && e->started < began))
			continue;
		add(&n, STEP_HANDLERS, e->name);
		if (kind == MK_ERASURE_REMOVAL && mk_eraser_defers_sweep(all, e))
			add(&n, STEP_COLUMNS, e->plugin->name);
	}
	count = write_notes(&n);
	if (count > 0 && u.names.n != 0)
		mk_log(NULL, MK_WARN, "tables of plugins that are not enabled were not erased; that happens "
			"before those start again", "user=%s tables=%s", mk_jid_full(who),
			mk_buf_z(&u.names));
	mk_buf_free(&u.names);
	/* This node hears it too: its own plugin may have started meanwhile. */
	if (count != 0) {
		changes++;
		mk_cluster_forget(NULL, CACHE, MK_STR_NONE);
	}
	return listed < 0 || count < 0 ? -MK_EAGAIN : 0;
}
