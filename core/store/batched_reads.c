/*
 * store/batched_reads.c - makes a batched job's read for the accounts of the jobs that follow, too
 *
 * Such reads are numbered. A job uses none that is older than its last call, so it sees what it would have
 * seen had it run earlier. Whatever fails here is left to the job's own call.
 */
#include "store/batched.h"

#include <meerkat/claim.h>

#include "store/inner.h"
#include "store/page.h"
#include "base/ban.h"

#define SHARED_MAX 64
#define UNUSED_MAX 2 /* reads of one kind that no other job wanted, because each has a range of its own */

struct shared_read {
	const struct mk_table_info *info;
	uint32_t op;
	uint32_t first, n; /* jobs */
	uint64_t durable;  /* append_durable before the read */
	uint64_t forgets;
	bool is_used;           /* by another job than the first, or outdated before that */
	struct mk_arena *arena; /* of reads; NULL: it is dropped */
	struct mk_read *reads;
};

static _Thread_local struct sharing {
	struct sharing *outer;
	struct mk_value owners[MK_BATCH_JOBS][2];
	uint32_t jobs, job;
	uint32_t n, oldest; /* in shared: the first that this job may use */
	bool is_off;        /* for this job */
	bool has_failed;
	struct shared_read shared[SHARED_MAX];
} *sharing;
static _Atomic uint64_t forgets;

static void drop(struct shared_read *s)
{
	if (s->arena != NULL)
		mk_arena_free(&s->arena);
}

void mk_batched_reads_begin(const struct mk_jid *const *owners, uint32_t n)
{
	struct sharing *s = mk_alloc(sizeof *s);

	for (uint32_t k = 0; k < n; k++) {
		const struct mk_str host = mk_claim_domain(owners[k]);

		s->owners[k][0] = mk_text(host.n != 0 ? host : mk_jid_domain(owners[k]));
		s->owners[k][1] = mk_text(host.n != 0 ? mk_jid_bare(owners[k]) : mk_jid_local(owners[k]));
	}
	s->jobs = n;
	s->outer = sharing;
	sharing = s;
}

void mk_batched_reads_turn(uint32_t index)
{
	sharing->job = index;
	sharing->oldest = 0;
	sharing->is_off = false;
	for (struct shared_read *s = sharing->shared; s < sharing->shared + sharing->n; s++)
		if (s->first + s->n <= index)
			drop(s);
}

void mk_batched_reads_end(void)
{
	struct sharing *outer = sharing->outer;

	mk_batched_reads_turn(sharing->jobs);
	mk_free(sharing);
	sharing = outer;
	/* The outer batch has not seen what this one has written or waited for. */
	mk_batched_reads_note_call(false);
}

void mk_batched_reads_note_call(bool is_read)
{
	if (sharing == NULL)
		return;
	sharing->oldest = sharing->n;
	sharing->is_off |= !is_read;
}

void mk_batched_reads_wait(const struct mk_store_backend *b, uint64_t mark)
{
	for (uint32_t k = 0; sharing != NULL && k < sharing->n; k++) {
		struct shared_read *s = &sharing->shared[k];

		if (s->info->backend == b && s->durable < mark && s->arena != NULL) {
			drop(s);
			s->is_used = true;
		}
	}
}

void mk_batched_reads_forget(void)
{
	forgets++;
}

static enum mk_store_status get_all(struct mk_store *st, struct shared_read *s, const struct mk_value **keys)
{
	struct mk_row *rows = mk_arena_alloc(s->arena, s->n * sizeof *rows);
	struct mk_arena *const own = st->arena;

	st->arena = s->arena;
	const enum mk_store_status status = mk_store_get_stored(st, s->info, s->info->backend, keys, s->n,
		rows);
	st->arena = own;
	for (uint32_t k = 0; k < s->n; k++)
		s->reads[k].rows = (struct mk_rows){ .row = &rows[k], .n = rows[k].v != NULL };
	return status;
}

/* Makes r for n jobs, from the present one on. */
static bool share(struct mk_store *st, const struct mk_table_info *i, const struct mk_read *r, uint32_t n)
{
	struct shared_read s = { .info = i, .op = r->op, .first = sharing->job, .n = n, .forgets = forgets };
	struct mk_arena *a = s.arena = mk_arena_new();
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys);
	const struct mk_range *range = r->op != MK_READ_GET ? mk_range_copy(a, i, r->range) : NULL;

	s.durable = i->backend->append_durable;
	s.reads = mk_arena_alloc(a, n * sizeof *s.reads);
	for (uint32_t k = 0; k < n; k++) {
		struct mk_value *key = mk_values_copy(a, r->key, r->op == MK_READ_GET ? i->keys : i->parts);

		keys[k] = memcpy(key, sharing->owners[s.first + k], sizeof *sharing->owners);
		s.reads[k] = (struct mk_read){ .op = r->op, .table = r->table, .key = key, .range = range };
	}
	const struct mk_arena *const of_cursor = mk_page_read_into(a);
	enum mk_store_status status = mk_append_wait_partitions(st, i, keys, n);

	if (status == MK_STORE_OK)
		status = r->op == MK_READ_GET ? get_all(st, &s, keys)
					      : mk_reads_send(st, i->backend, s.reads, n, a);
	mk_page_read_into(of_cursor);
	sharing->has_failed = status != MK_STORE_OK;
	if (sharing->has_failed)
		drop(&s);
	sharing->shared[sharing->n++] = s;
	return !sharing->has_failed;
}

/* False: the rows of all jobs together were too large, so this job's were cut short. */
static bool answer(struct mk_store *st, struct shared_read *s, struct mk_read *r)
{
	const struct mk_read *own = &s->reads[sharing->job - s->first];

	if (own->rows.more && own->rows.n < r->range->limit) {
		drop(s);
		return false;
	}
	struct mk_row *rows = mk_arena_alloc(st->arena, own->rows.n * sizeof *rows + 1);

	for (uint32_t k = 0; k < own->rows.n; k++) {
		rows[k] = own->rows.row[k];
		rows[k].v = mk_values_copy(st->arena, rows[k].v, rows[k].n);
	}
	r->rows = (struct mk_rows){ rows, own->rows.n, own->rows.more };
	r->count = own->count;
	s->is_used |= sharing->job != s->first;
	sharing->oldest = (uint32_t)(s - sharing->shared);
	return true;
}

static bool is_of_account(const struct mk_table_info *i, const struct mk_read *r)
{
	return (r->op == MK_READ_GET ? i->keys : i->parts) >= 2 &&
		mk_values_equal(r->key, sharing->owners[sharing->job], 2);
}

bool mk_batched_read(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r)
{
	if (sharing == NULL || sharing->is_off || !is_of_account(i, r))
		return false;
	uint32_t n = sharing->jobs - sharing->job, unused = 0;

	for (uint32_t k = 0; k < sharing->n; k++) {
		struct shared_read *s = &sharing->shared[k];

		if (s->info != i || s->op != r->op)
			continue;
		if (s->forgets != forgets)
			drop(s);
		if (k >= sharing->oldest && s->arena != NULL &&
			mk_reads_equal(i, &s->reads[sharing->job - s->first], r)) {
			if (answer(st, s, r))
				return true;
			n = sharing->job - s->first < n ? sharing->job - s->first : n;
		}
		unused += !s->is_used;
	}
	return n > 1 && unused < UNUSED_MAX && sharing->n < SHARED_MAX && !sharing->has_failed &&
		share(st, i, r, n) && answer(st, &sharing->shared[sharing->n - 1], r);
}
