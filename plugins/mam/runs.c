/*
 * mam/runs.c - how many entries an archive has, without counting all of them each time
 *
 * A count records runs of RUN old entries in archive_runs. The next count adds up the runs, and
 * counts only the entries before the first run and after the last. Runs must be contiguous.
 *
 * Retention and quotas delete the oldest entries, so a run that begins before the first entry is
 * ignored. An entry that arrives late (from a journal, after a crash) writes an empty run as a
 * marker. The next count sees it and rebuilds the runs.
 */
#include <meerkat/append.h>

#include "mam.h"

#define RUN        128
#define RUNS       (COUNT_MAX / RUN + 2)  /* more than can be told              */
#define NOTED_MAX  10                     /* runs at once: their rows are read  */
#define SETTLED_MS (60 * 60 * 1000)
/* The gap to SETTLED_MS is how long rows may wait for the database. */
#define LATE_MS    (SETTLED_MS / 2)

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },         /* where it begins               */
	{ "last", MK_INT, 0 },                 /* of its last                   */
	{ "n", MK_INT, 0 },                    /* 0: this entry came late       */
	{ 0 }
};
enum { ID = 2, LAST, N, COLUMNS };
const struct mk_table archive_runs = { .size = sizeof archive_runs, .version = 1,
	.name = "archive_runs", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_TIME,
	.traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .feature = "archive" };

void runs_see(struct mk_inst *i, const struct mk_ev_stanza *ev, struct owner o, int64_t id)
{
	struct mk_value row[COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_int(id), mk_int(id),
		mk_int(0) };

	if (mk_uid_wall_ms(id) < mk_wall_ms() - LATE_MS)
		mk_append(i, ev, &archive_runs, row);
}

enum mk_store_status runs_delete(struct mk_store *st, struct owner o, int64_t before)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) }, end = mk_int(before);
	struct mk_range range = { .size = sizeof range, .before = &end };

	return mk_delete_range(st, &archive_runs, partition, &range, NULL);
}

/* Records runs for the entries that follow the id `after`. */
static enum mk_store_status note(struct mk_store *st, struct owner o, int64_t after)
{
	struct box_range r = { .after = after, .before = mk_uid_at(mk_wall_ms() - SETTLED_MS),
		.limit = RUN };
	enum mk_store_status s = MK_STORE_OK;

	/* One by one: after a conflict, the other job's runs may end elsewhere than these would begin. */
	for (uint32_t n = 0; n < NOTED_MAX && s == MK_STORE_OK; n++) {
		struct box_sum run = { 0 };

		s = box_add_up(st, o, &r, &run);
		if (s != MK_STORE_OK || run.entries < RUN)
			return s;
		struct mk_value row[COLUMNS] = { mk_text(o.domain), mk_text(o.user),
			mk_int(r.after + 1), mk_int(run.last_id), mk_int(RUN) };
		r.after = run.last_id;
		s = mk_put(st, &archive_runs, row, MK_NEW);
	}
	return s == MK_STORE_CONFLICT ? MK_STORE_OK : s;       /* another job did the same      */
}

/* Adds up the runs between two ids. first, last: where they begin, and the last entry; 0: there are
 * none. */
static enum mk_store_status runs_add(struct mk_store *st, struct owner o, int64_t after,
	int64_t before, uint64_t *sum, int64_t *first, int64_t *last)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_value bound[] = { mk_int(after), mk_int(before) };
	struct mk_range range = { .size = sizeof range, .after = &bound[0], .before = &bound[1],
		.limit = RUNS };
	struct mk_rows rows;
	enum mk_store_status s = mk_query(st, &archive_runs, partition, &range, &rows);

	*sum = 0;
	*first = *last = 0;
	for (uint32_t k = 0; s == MK_STORE_OK && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		if (v[N].as.i == 0 || (k != 0 && v[ID].as.i != *last + 1)) {
			*sum = 0;
			*first = *last = 0;
			return runs_delete(st, o, INT64_MAX);
		}
		if (v[LAST].as.i >= before)
			break;
		if (k == 0)
			*first = v[ID].as.i;
		*last = v[LAST].as.i;
		*sum += (uint64_t)v[N].as.i;
	}
	return s;
}

enum mk_store_status runs_count(struct mk_store *st, struct owner o, const struct box_range *r,
	uint64_t *out)
{
	struct box_range range = { .after = r->after, .before = r->before, .limit = 1 };
	struct box_page page;
	int64_t first, last;
	uint64_t n = 0;
	enum mk_store_status s = box_rows(st, o, &range, &page);

	*out = 0;
	if (s != MK_STORE_OK || page.n == 0)
		return s;
	/* Runs before it may have lost entries. */
	range.after = page.e[0].id - 1;
	s = runs_add(st, o, range.after, r->before, out, &first, &last);
	range.limit = COUNT_MAX + 1;
	if (s == MK_STORE_OK && first != 0 && first != page.e[0].id) {
		range.before = first;
		s = box_count(st, o, &range, &n);
		*out += n;
	}
	if (first != 0)
		range.after = last;
	if (s != MK_STORE_OK || *out > COUNT_MAX)
		return s;
	range.before = r->before;
	s = box_count(st, o, &range, &n);
	*out += n;
	/* A range that is not adjacent to a run is recorded only by a count of the whole archive. */
	return s == MK_STORE_OK && n >= 2 * RUN && (first != 0 || r->after == INT64_MIN)
		? note(st, o, range.after) : s;
}
