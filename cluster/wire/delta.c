/*
 * wire/delta.c - see delta.h
 *
 * Any thread; no state.
 */
#include "cluster/wire/delta.h"

#include "base/ban.h"

#define MATCH_MIN 3                    /* fewer equal bytes are not worth another pair */

static size_t equal_from(struct mk_str a, struct mk_str b, size_t at)
{
	size_t end = at;

	while (end < a.n && end < b.n && a.p[end] == b.p[end])
		end++;
	return end - at;
}

void mk_field_add_delta(struct mk_buf *b, struct mk_str before, struct mk_str now)
{
	const size_t whole = now.n;

	while (before.n != 0 && now.n != 0 && before.p[before.n - 1] == now.p[now.n - 1]) {
		before.n--;
		now.n--;
	}
	mk_field_add_int(b, now.n);
	mk_field_add_int(b, whole - now.n);
	for (size_t at = 0; at < now.n;) {
		const size_t unchanged = equal_from(before, now, at), from = at + unchanged;

		at = from;
		while (at < now.n && equal_from(before, now, at) < MATCH_MIN)
			at++;
		mk_field_add_int(b, unchanged);
		mk_field_add_str(b, (struct mk_str){ now.p + from, at - from });
	}
}

static void add_part(struct mk_buf *out, struct mk_str s, size_t at, size_t n)
{
	if (n != 0)
		mk_buf_add(out, s.p + at, n);
}

/* Each byte of `before` is used once at most, so out grows by no more than the field has. */
bool mk_field_delta(struct mk_fields *f, struct mk_str before, struct mk_buf *out)
{
	const size_t head = mk_field_int(f, UINT32_MAX), tail = mk_field_int(f, before.n);
	const size_t old_head = before.n - tail;

	mk_buf_clear(out);
	while (out->n < head && !f->is_bad) {
		const size_t unchanged = mk_field_int(f, out->n < old_head ? old_head - out->n : 0);
		const struct mk_str changed = mk_field_str(f, head);

		add_part(out, before, out->n, unchanged);
		add_part(out, changed, 0, changed.n);
	}
	add_part(out, before, old_head, tail);
	return !f->is_bad && out->n == head + tail;
}
