/*
 * cassandra/tombstones.c - keeps tables readable that are used as queues
 *
 * Each row that was deleted by its key leaves a tombstone for ten days. The server warns if a read meets
 * 1,000 of them, and fails the read at 100,000. Then the reader covers the empty start of its range with one
 * range tombstone, and the server no longer counts those under it. That tombstone is two minutes old by our
 * clock and by the server's, so it hides no write that is under way.
 */
#include "inner.h"

#define PROBES_MAX 256                 /* each decides one bit of a key         */

/* 0 if the server does not tell its time. */
static int64_t cover_timestamp(struct call *k)
{
	struct requests r = { 0 };
	struct cql_request *q = request_add_one(k, &r,
		(struct cql_statement){ .text = "SELECT toUnixTimestamp(now()) FROM system.local" });
	int64_t ours = mk_wall_ms();
	int64_t theirs = run_reads(k, q, 1) == MK_STORE_OK ? cql_integer(cql_cell(&q->reply, 0, 0)) : 0;

	return theirs <= 0 ? 0 : (theirs < ours ? theirs : ours) * 1000 - 2 * MINUTE_USEC;
}

static unsigned byte_at(struct mk_str key, size_t i)
{
	return i < key.n ? (unsigned char)key.p[i] : 0;
}

/* The key halfway between two, read as fractions. */
static struct mk_str key_between(struct mk_arena *a, struct mk_str low, struct mk_str high)
{
	size_t n = (low.n > high.n ? low.n : high.n) + 1;
	unsigned char *p = mk_arena_alloc(a, n);
	unsigned carry = 0;

	for (size_t i = n; i-- > 0; carry >>= 8) {
		carry += byte_at(low, i) + byte_at(high, i);
		p[i] = (unsigned char)carry;
	}
	for (size_t i = 0; i < n; i++) {
		carry = carry << 8 | p[i];
		p[i] = (unsigned char)(carry >> 1);
		carry &= 1;
	}
	return (struct mk_str){ (const char *)p, n - (p[n - 1] == 0) };
}

static bool has_failed(const struct cql_reply *reply)
{
	return reply->opcode == CQL_ERROR && reply->error == CQL_READ_FAILURE;
}

static bool has_warned(const struct cql_reply *reply)
{
	return reply->opcode == CQL_RESULT && reply->warning.n != 0 &&
		memmem(reply->warning.p, reply->warning.n, "tombstone", 9) != NULL;
}

/* After a read from `from` to `to`: the key up to which it has shown that there is no row. */
static struct mk_str empty_until(const struct cql_reply *reply, struct mk_str from, struct mk_str to)
{
	return reply->rows != 0 ? cql_cell(reply, 0, 0) : reply->paging_state.n == 0 ? to : from;
}

/* The whole slice can't be read, so this reads its start in parts that can, found by halving. */
static struct mk_str empty_start_find(struct call *k, const struct slice *s)
{
	struct mk_str from = s->from, too_far = s->to, to = key_between(k->arena, from, too_far);

	for (int probes = 0; probes < PROBES_MAX && key_compare(from, to) < 0; probes++) {
		struct requests r = { 0 };
		struct cql_request *q = request_add_one(k, &r, statement_at(k, ROWS_FORWARD, &s->place, 0,
			(struct mk_value[]){ bytes(from), bytes(to) }, 2));

		q->options.page_size = 1;
		if (run_reads(k, q, 1) != MK_STORE_OK) {
			if (!has_failed(&q->reply))
				break;
			too_far = to;
			to = key_between(k->arena, from, too_far);
			continue;
		}
		from = empty_until(&q->reply, from, to);
		if (!mk_str_eq(from, to))
			break;
		/* Behind many tombstones, the rest may be readable. */
		too_far = has_warned(&q->reply) ? s->to : too_far;
		to = has_warned(&q->reply) ? too_far : key_between(k->arena, from, too_far);
	}
	return from;
}

/* A range tombstone of this age would hide backdated rows that come late. Those tables have floors. */
void tombstones_cover(struct call *k, const struct slice *s, const struct cql_reply *reply)
{
	bool is_warned = has_warned(reply);
	struct requests r = { 0 };

	if (s->place.layout->is_backdated || !(is_warned || has_failed(reply)))
		return;
	int64_t timestamp = cover_timestamp(k);
	struct mk_str to = is_warned ? empty_until(reply, s->from, s->to) : empty_start_find(k, s);

	if (timestamp == 0 || key_compare(s->from, to) >= 0)
		return;
	request_add_one(k, &r, statement_at(k, ROWS_DELETE, &s->place, 0,
		(struct mk_value[]){ bytes(s->from), bytes(to) }, 2))->options.timestamp = timestamp;
	run_writes(k, r.q, r.n);       /* if it fails, the next reader tries again */
}
