/*
 * store/scratch.c - keeps the arenas of a job, and charges them to the node's memory budget
 *
 * A job is measured when it begins to read a page, which is how it grows. Small jobs are not charged, so a
 * message or a login touches no shared counter.
 */
#include "store/scratch.h"

#include <stdlib.h>

#include <meerkat/cursor.h>
#include <meerkat/log.h>

#include "base/memory.h"
#include "store/inner.h"
#include "base/ban.h"

#define STEP_BYTES  ((size_t)64 << 10)
#define LARGE_BYTES ((size_t)8 << 20)

static size_t checked_bytes;           /* a job that holds more ends the process; 0: no check */

__attribute__((constructor)) static void read_environment(void)
{
	const char *megabytes = getenv("MEERKAT_CHECK_JOBS");

	checked_bytes = megabytes != NULL ? strtoul(megabytes, NULL, 10) << 20 : 0;
}

bool mk_scratch_is_checked(void) { return checked_bytes != 0; }

static struct mk_scratch *top(const struct mk_store *st)
{
	return MK_CONTAINER(st->arena, struct mk_scratch, arena);
}

/* Returns what the job holds. */
static size_t charge(struct mk_store *st)
{
	struct mk_scratch *s = top(st);
	const size_t bytes = s->outer_bytes + mk_arena_measure(&s->arena, &s->meter);
	const size_t rounded = bytes - bytes % STEP_BYTES;

	if (rounded != st->charged)
		mk_memory_count(MK_MEMORY_JOBS, (int64_t)rounded - (int64_t)st->charged);
	st->charged = rounded;
	return bytes;
}

bool mk_scratch_admits(struct mk_store *st, const struct mk_table *t)
{
	const size_t bytes = charge(st);
	const bool fails_check = checked_bytes != 0 && bytes > checked_bytes;

	if (!fails_check) {
		if (bytes < LARGE_BYTES || (int64_t)bytes < mk_memory_limit() / 8)
			return true;
		mk_memory_measure();
		if (mk_memory_pressure() < MK_MEMORY_CRITICAL)
			return true;
	}
	mk_log(NULL, MK_ERROR, "a job holds too much memory to read more rows", "table=%s bytes=%zu", t->name,
		bytes);
	mk_assert(!fails_check);
	return false;
}

void mk_scratch_free(struct mk_arena *a)
{
	if (checked_bytes != 0)
		mk_arena_poison(a);
	mk_arena_fini(a);
}

void mk_scratch_begin(struct mk_store *st, struct mk_scratch *s)
{
	*s = (struct mk_scratch){ .outer = top(st), .outer_bytes = charge(st) };
	st->arena = &s->arena;
	st->ahead = NULL;
}

void mk_scratch_end(struct mk_store *st, struct mk_scratch *s)
{
	mk_assert(s == top(st));
	mk_scratch_free(&s->arena);
	st->arena = &s->outer->arena;
	st->ahead = NULL;
}

struct mk_store *mk_scratch_open(struct mk_store *st)
{
	MK_CHECK(st, MK_STORE_MAGIC);
	mk_scratch_begin(st, mk_alloc(sizeof(struct mk_scratch)));
	return st;
}

void mk_scratch_close(struct mk_store **st)
{
	struct mk_scratch *s = top(*st);

	mk_scratch_end(*st, s);
	mk_free(s);
}

void mk_store_job_end(struct mk_store *st)
{
	MK_CHECK(st, MK_STORE_MAGIC);
	st->ahead = NULL;
	if (st->walk != NULL && checked_bytes != 0)
		mk_arena_poison(st->arena);
	mk_arena_reset(st->arena);
	top(st)->meter = (struct mk_arena_meter){ 0 };
	if (st->charged != 0)
		charge(st);
}

struct mk_arena *mk_store_arena(struct mk_store *st)
{
	MK_CHECK(st, MK_STORE_MAGIC);
	return st->arena;
}
