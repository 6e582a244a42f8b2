/*
 * replica/tail.c - see tail.h
 */
#include "cluster/replica/tail.h"

#include "loop/worker.h"
#include "base/ban.h"

#define BYTES_MIN 1024
#define HEAD_MAX 8192 /* with a longer difference, it is another message */
#define STEP 128      /* bytes that are compared at a time */
#define RECENT 4      /* the copies of several messages can alternate */

static _Thread_local struct {
	struct mk_shared *recent[RECENT]; /* refs, or NULL; the last used one first */
	bool has_ended;
} here;

static size_t common_end(const struct mk_shared *record, struct mk_str bytes)
{
	size_t n = 0;

	while (record != NULL && n + STEP <= record->n && n + STEP <= bytes.n &&
		memcmp(record->bytes + record->n - n - STEP, bytes.p + bytes.n - n - STEP, STEP) == 0)
		n += STEP;
	return n;
}

/* Moves recent[k] to the front. */
static struct mk_tail use(size_t k, size_t n)
{
	struct mk_shared *record = here.recent[k];

	for (; k != 0; k--)
		here.recent[k] = here.recent[k - 1];
	here.recent[0] = record;
	return (struct mk_tail){ mk_shared_ref(record), (uint32_t)n };
}

struct mk_tail mk_tail_of(struct mk_str bytes)
{
	if (bytes.n < BYTES_MIN || mk_self == NULL || here.has_ended)
		return (struct mk_tail){ 0 };
	for (size_t k = 0; k < RECENT; k++) {
		const size_t n = common_end(here.recent[k], bytes);

		if (n >= bytes.n / 2 && bytes.n - n <= HEAD_MAX)
			return use(k, n);
	}
	mk_shared_unref(&here.recent[RECENT - 1]);
	here.recent[RECENT - 1] = mk_shared_new(bytes.p, bytes.n);
	return use(RECENT - 1, bytes.n);
}

void mk_tail_write(struct mk_buf *b, struct mk_tail t)
{
	if (t.n != 0)
		mk_buf_add(b, t.record->bytes + t.record->n - t.n, t.n);
}

void mk_tails_worker_end(void)
{
	here.has_ended = true;
	for (size_t k = 0; k < RECENT; k++)
		mk_shared_unref(&here.recent[k]);
}
