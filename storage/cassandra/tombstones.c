/*
 * cassandra/tombstones.c - keeps tables readable that are used as queues
 *
 * Each row that was deleted by its key leaves a tombstone for ten days. The server warns if a read meets
 * 1,000 of them, and fails the read at 100,000. After a warning, the reader covers the empty start of its
 * range with one range tombstone, and the server no longer counts those under it. After a failure it also
 * covers the gaps between rows, as a row may stay at the head of a queue. A range tombstone is two minutes
 * old by our clock and by the server's, so it hides no write that is under way.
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

/* An overloaded server fails reads with the same code, and must not get probes on top. */
static bool has_failed(const struct cql_reply *reply)
{
	return reply->opcode == CQL_ERROR && reply->error == CQL_READ_FAILURE && reply->message.n != 0 &&
		memmem(reply->message.p, reply->message.n, "TOO_MANY_TOMBSTONES", 19) != NULL;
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

/* Moves *at over keys that have no row, in parts that can be read, found by halving. True: to a row. */
static bool gap_skip(struct call *k, const struct slice *s, struct mk_str *at)
{
	struct mk_str too_far = s->to, to = s->to;

	for (int probes = 0; probes < PROBES_MAX && key_compare(*at, to) < 0; probes++) {
		struct requests r = { 0 };
		struct cql_request *q = request_add_one(k, &r, statement_at(k, ROWS_FORWARD, &s->place, 0,
			(struct mk_value[]){ bytes(*at), bytes(to) }, 2));

		q->options.page_size = 1;
		if (!cql_run(k->conn->client, q, 1, k->arena)) {
			if (!has_failed(&q->reply))
				return false;
			too_far = to;
			to = key_between(k->arena, *at, too_far);
			continue;
		}
		*at = empty_until(&q->reply, *at, to);
		if (!mk_str_eq(*at, to))
			return q->reply.rows != 0;
		/* Behind many tombstones, the rest may be readable. */
		too_far = has_warned(&q->reply) ? s->to : too_far;
		to = has_warned(&q->reply) ? too_far : key_between(k->arena, *at, too_far);
	}
	return false;
}

static void cover_add(struct call *k, struct requests *r, const struct slice *s, struct mk_str from,
	struct mk_str to, int64_t timestamp)
{
	if (key_compare(from, to) < 0)
		request_add_one(k, r, statement_at(k, ROWS_DELETE, &s->place, 0,
			(struct mk_value[]){ bytes(from), bytes(to) }, 2))->options.timestamp = timestamp;
}

/* Acts on the reply to a read of s. True: the read has failed, and may succeed now. */
static bool cover(struct call *k, const struct slice *s, const struct cql_reply *reply, bool backward)
{
	bool is_failed = has_failed(reply), goes_on = is_failed;
	struct mk_str at = s->from;
	struct requests r = { 0 };

	/* A range tombstone of this age would hide late backdated rows. Those tables have floors. */
	if (s->place.layout->is_backdated || !(is_failed || (has_warned(reply) && !backward)))
		return false;
	int64_t timestamp = cover_timestamp(k);

	if (timestamp == 0)
		return false;
	if (!is_failed)
		cover_add(k, &r, s, at, empty_until(reply, at, s->to), timestamp);
	for (int gaps = 0; goes_on && gaps <= PAGE_ROWS; gaps++) {
		struct mk_str from = at;

		goes_on = gap_skip(k, s, &at);
		cover_add(k, &r, s, from, at, timestamp);
		at = key_next(k->arena, at);
	}
	return run_writes(k, r.q, r.n) == MK_STORE_OK && is_failed;
}

enum mk_store_status pages_read(struct call *k, const struct slice *s, struct cql_request *q, uint32_t n,
	bool backward)
{
	enum mk_store_status status = run_reads(k, q, n);
	bool is_repeated = false;

	for (uint32_t i = 0; i < n; i++)
		is_repeated |= cover(k, &s[i], &q[i].reply, backward);
	return is_repeated ? run_reads(k, q, n) : status;
}
