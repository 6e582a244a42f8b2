/*
 * cassandra/cql_fuzz.c - any bytes as a reply
 *
 * Everything that an accepted reply points to lies within its frame.
 */
#include <assert.h>

#include "cql.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static void check_inside(struct mk_str s, struct mk_str frame)
{
	if (s.p == NULL)
		assert(s.n == 0);
	else
		assert(s.p >= frame.p + CQL_HEADER && s.p + s.n <= frame.p + frame.n);
}

static void decode(struct mk_str frame)
{
	struct mk_arena *a = mk_arena_new();
	struct cql_reply r;

	if (cql_read_reply(frame, a, &r)) {
		check_inside(r.message, frame);
		check_inside(r.warning, frame);
		check_inside(r.id, frame);
		check_inside(r.paging_state, frame);
		for (uint32_t row = 0; row < r.rows; row++) {
			for (uint32_t column = 0; column < r.columns; column++)
				check_inside(cql_cell(&r, row, column), frame);
			cql_integer(cql_cell(&r, row, 0));
		}
		assert(cql_cell(&r, r.rows, 0).p == NULL);
	}
	mk_arena_free(&a);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	decode((struct mk_str){ (const char *)p, n });
	if (n < CQL_HEADER)
		return 0;
	/* Again with the right length, so that mutations reach the body. */
	char *copy = mk_alloc(n);

	memcpy(copy, p, n);
	for (size_t i = 0; i < 4; i++)
		copy[CQL_HEADER - 1 - i] = (char)((n - CQL_HEADER) >> 8 * i);
	decode((struct mk_str){ copy, n });
	mk_free(copy);
	return 0;
}
