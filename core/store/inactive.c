/*
 * store/inactive.c - finds the declarations of tables whose plugins are turned off (inactive.h)
 *
 * Backends keep pointers to declarations, so these stay until the process ends.
 */
#include "store/inactive.h"

#include "base/log.h"
#include "store/notes.h"
#include "base/ban.h"

struct inactive {
	struct inactive *next;
	struct mk_arena *arena; /* that holds it */
	const char *name;
	struct mk_table_info info;
};

struct search {
	struct mk_arena *arena;
	struct mk_store_backend *backend;
	struct inactive *wanted;
	bool has_failed;
};

bool (*mk_installed_tables_hook)(struct mk_arena *a, mk_installed_table_fn *fn, void *arg);
static _Atomic(struct inactive *) opened;

const struct mk_table_info *mk_stored_table_named(const char *name)
{
	const struct mk_table_info *t = mk_table_named(name);

	for (const struct inactive *x = opened; x != NULL && t == NULL; x = x->next)
		if (mk_streq(x->name, name))
			t = &x->info;
	return t;
}

/* In this order, a table is not missed if its plugin starts meanwhile. */
void mk_stored_tables_each(void (*fn)(void *arg, const struct mk_table_info *t), void *arg)
{
	for (const struct inactive *x = opened; x != NULL; x = x->next)
		if (mk_table_named(x->name) == NULL)
			fn(arg, &x->info);
	mk_tables_each(fn, arg);
}

static void want_table(void *search, const char *name)
{
	struct search *s = search;
	struct inactive *x;

	if (mk_streq(name, MK_NOTES_TABLE) || mk_stored_table_named(name) != NULL)
		return;
	x = mk_arena_alloc(s->arena, sizeof *x);
	*x = (struct inactive){ .next = s->wanted, .arena = s->arena, .info.backend = s->backend };
	x->name = mk_arena_strdup(s->arena, name);
	s->wanted = x;
}

static void list_tables(struct search *s, struct mk_store_backend *b)
{
	struct mk_backend_conn *conn;

	s->backend = b;
	if (b->be->tables == NULL)
		return;
	if (b->be->conn_open(b->db, &conn) < 0) {
		s->has_failed = true;
		return;
	}
	s->has_failed |= b->be->tables(conn, want_table, s) != MK_STORE_OK;
	b->be->conn_close(conn);
}

/* Only in the backend where its plugin would look for it. Another one has outdated rows. */
static void open_table(void *search, const struct mk_table *t)
{
	struct search *s = search;
	struct mk_store_backend *b = mk_store_backend_for(t);
	struct inactive **at = &s->wanted, *x;
	struct mk_diag why = { 0 };

	while (*at != NULL && !((*at)->info.backend == b && mk_streq((*at)->name, t->name)))
		at = &(*at)->next;
	if ((x = *at) == NULL)
		return;
	int r = b->be->db_declare(b->db, (const struct mk_table *const[]){ t, NULL }, &why);
	if (r == 0) {
		*at = x->next;
		mk_table_measure(t, &x->info);
		x->info.backend = b;
		x->next = opened;
		opened = x;
	} else {
		s->has_failed |= r == -MK_EAGAIN;
		mk_log(NULL, MK_WARN, "a table of a plugin that is off can't be opened", "table=%s reason=%s",
			t->name, mk_diag_text(&why));
	}
	mk_diag_fini(&why);
}

int mk_inactive_tables_open(struct mk_diag *d)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

	if (mk_installed_tables_hook == NULL)
		return 0;
	struct search s = { .arena = mk_arena_new() };
	pthread_mutex_lock(&lock);
	const struct inactive *before = opened;
	for (unsigned k = 0; k < mk_store_backend_count(); k++)
		list_tables(&s, mk_store_backend_at(k));
	if (s.wanted != NULL && !mk_installed_tables_hook(s.arena, open_table, &s))
		s.has_failed = true;
	if (opened == before)
		mk_arena_free(&s.arena);
	pthread_mutex_unlock(&lock);
	if (s.has_failed)
		mk_diag_add(d, "the tables of plugins that are off can't be examined; the log tells why");
	return s.has_failed ? -MK_EAGAIN : 0;
}
