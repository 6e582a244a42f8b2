/*
 * sql/sqlite.c - a connection to a SQLite file
 */
#include "db.h"

#include <sqlite3.h>

struct db { sqlite3 *h; mk_usec until; int64_t timeout; };

void db_grow(struct mk_arena *a, struct db_rows *out, unsigned *room)
{
	struct mk_str **more;

	if (out->n < *room)
		return;
	*room = *room != 0 ? 2 * *room : 4;
	more = mk_arena_alloc(a, *room * sizeof *more);
	if (out->n != 0)
		memcpy(more, out->row, out->n * sizeof *more);
	out->row = more;
}

static void close_it(struct db *d)
{
	sqlite3_close(d->h);
	mk_free(d);
}

/* Asked every few thousand instructions. */
static int is_late(void *data)
{
	const struct db *d = data;

	return mk_now_usec() > d->until;
}

static struct db *open_it(struct mk_arena *a, const struct db_conf *c, const char **why_out)
{
	struct db *d = mk_alloc(sizeof *d);
	int r = sqlite3_open_v2(c->sqlite, &d->h, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL);

	if (r == SQLITE_OK) {
		d->timeout = c->timeout;
		sqlite3_busy_timeout(d->h, (int)c->timeout);
		sqlite3_progress_handler(d->h, 10000, is_late, d);
		return d;
	}
	*why_out = mk_arena_strdup(a, d->h != NULL ? sqlite3_errmsg(d->h) : sqlite3_errstr(r));
	close_it(d);
	return NULL;
}

static void take_row(struct mk_arena *a, sqlite3_stmt *s, struct db_rows *out, unsigned *room)
{
	struct mk_str *row = mk_arena_alloc(a, (out->columns + 1) * sizeof *row);

	for (unsigned i = 0; i < out->columns; i++) {
		const char *p = (const char *)sqlite3_column_text(s, (int)i);
		size_t n = (size_t)sqlite3_column_bytes(s, (int)i);
		if (p != NULL)
			row[i] = (struct mk_str){ mk_arena_strndup(a, p, n), n };
	}
	db_grow(a, out, room);
	out->row[out->n++] = row;
}

static int run(struct db *d, struct mk_arena *a, const char *text, const struct mk_str *values, unsigned n,
	struct db_rows *out, const char **why_out)
{
	unsigned room = 0;
	sqlite3_stmt *s;
	int r = sqlite3_prepare_v2(d->h, text, -1, &s, NULL);

	*out = (struct db_rows){ 0 };
	d->until = mk_now_usec() + 1000 * d->timeout;
	for (unsigned i = 0; i < n && r == SQLITE_OK; i++)
		r = sqlite3_bind_text(s, (int)i + 1, values[i].n != 0 ? values[i].p : "", (int)values[i].n,
			SQLITE_STATIC);
	if (r == SQLITE_OK) {
		out->columns = (unsigned)sqlite3_column_count(s);
		out->name = mk_arena_alloc(a, (out->columns + 1) * sizeof *out->name);
		for (unsigned i = 0; i < out->columns; i++)
			out->name[i] = mk_arena_strdup(a, sqlite3_column_name(s, (int)i));
		while ((r = sqlite3_step(s)) == SQLITE_ROW)
			take_row(a, s, out, &room);
	}
	out->changed = sqlite3_changes(d->h);
	if (r != SQLITE_ROW && r != SQLITE_DONE)
		*why_out = mk_arena_strdup(a, sqlite3_errmsg(d->h));
	sqlite3_finalize(s);
	switch (r & 0xff) {
	case SQLITE_ROW: case SQLITE_DONE: return 0;
	case SQLITE_CONSTRAINT: return -MK_EEXIST;
	case SQLITE_ERROR: case SQLITE_RANGE: case SQLITE_READONLY: return -MK_EINVAL;
	default: return -MK_EAGAIN;
	}
}

const struct db_kind db_sqlite = { '?', open_it, run, close_it };
