/*
 * meerkat/cursor.h - walks over any number of rows, with one page in memory
 *
 *	struct mk_cursor c = { .table = &notes, .partition = owner };
 *
 *	MK_EACH_ROW(row, st, &c)
 *		bytes += mk_value_str(&row->v[TEXT]).n;
 *	return mk_store_code(c.status);
 *
 * The body may change or delete the rows that it has seen, start another walk, and leave by break, return or
 * goto. A walk is no snapshot: it may or may not see what is written meanwhile.
 *
 * The row, whatever the body reads, and what it allocates in mk_store_arena(st) last for ONE pass of the
 * body. All that the job had before stays valid. To keep something, copy it into the arena that
 * mk_store_arena returned before the loop. In the body, mk_store_job_end frees only what the body has added.
 *
 * In a command, an IQ handler, mk_job and mk_every, a long walk ends at mk_inst_deadline, and when the caller
 * of a command that only reads has left. Its status is then RETRY, as in an outage.
 */
#ifndef MK_CURSOR_H
#define MK_CURSOR_H

#include <meerkat/status.h>

MK_BEGIN_DECLS

/* How long a walk that a client has started may take: see `until`. */
#define MK_SEARCH_USEC INT64_C(5000000)

/* What the members point to must stay valid during the loop. */
struct mk_cursor {
	const struct mk_table *table;
	/* One partition, as for mk_query. NULL: all rows of `domain` (n 0: of all), as for mk_scan. */
	const struct mk_value *partition;
	struct mk_str domain;
	/* As in struct mk_range. Without a partition only `after` counts, which is then a whole key. */
	const struct mk_value *after, *before, *equals;
	const char *search;
	bool backward;

	bool first_of_partitions;      /* without a partition: only the first row of each */
	bool must_finish;              /* no stop ends it, nor the walks inside it */
	/* For a list that is needed as a whole, and that a limit keeps short: nothing is freed before the job
	 * ends. Implies must_finish. */
	bool keeps_rows;
	/* Rows of the first page, if they are known to be small; 0: a few. The bytes of each page decide the
	 * size of the next. */
	uint32_t first_page;
	/* Not 0: only the first page is read after this time (mk_now_usec). */
	mk_usec until;

	/* Results. OK: the rows have ended, or the body has left the loop. Never NOTFOUND. */
	enum mk_store_status status;
	bool has_timed_out;            /* the status is RETRY because of `until` */
};

/* Declares `const struct mk_row *row`. */
#define MK_EACH_ROW(row, st, cursor) MK_CURSOR_LOOP(mk_row, row, st, cursor, false)
/* Declares `const struct mk_rows *page`, which is never empty. For a body that writes in batches. */
#define MK_EACH_PAGE(page, st, cursor) MK_CURSOR_LOOP(mk_rows, page, st, cursor, true)

/* A declaration, for loops over something else than rows. What the rest of its block reads, or allocates in
 * mk_store_arena(st), is freed when the block ends. */
#define MK_SCRATCH(st) \
	struct mk_store *mk_scratch_ __attribute__((cleanup(mk_scratch_close), unused)) = mk_scratch_open(st)

/* Calls fn, like the body of a walk, for each account of the domain that a source can list. Returns 0, an
 * error, or fn's first other result. */
MK_API int mk_account_each(struct mk_store *st, struct mk_str domain,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_jid *user), void *arg);

static inline struct mk_str mk_str_copy(struct mk_arena *a, struct mk_str s)
{
	s.p = s.p != NULL ? mk_arena_strndup(a, s.p, s.n) : NULL;
	return s;
}

/* For a backend that reads row by row into a, in query or scan. True: the caller is a cursor and has enough
 * bytes, so the backend may return fewer rows than the limit, and set `more`. */
MK_API bool mk_page_is_full(const struct mk_arena *a);

/* The rest is only for the macros. */
MK_API struct mk_store *mk_scratch_open(struct mk_store *st);
MK_API void mk_scratch_close(struct mk_store **st);
MK_API const void *mk_cursor_open(struct mk_store *st, struct mk_cursor *c, size_t size, bool by_pages);
MK_API const void *mk_cursor_next(const void *item);
MK_API void mk_cursor_close(void *item_variable);
#define MK_CURSOR_LOOP(type, item, st, cursor, by_pages)                                         \
	for (const struct type *item __attribute__((cleanup(mk_cursor_close))) =                 \
		(const struct type *)mk_cursor_open(st, cursor, sizeof *(cursor), by_pages);     \
	     (item) != NULL; (item) = (const struct type *)mk_cursor_next(item))

MK_END_DECLS
#endif
