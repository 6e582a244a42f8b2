/* store/append_queue.c - see append_queue.h */
#include "store/append_queue.h"

#include <stdlib.h>
#include <string.h>
#include "base/assert.h"
#include "base/ban.h"

static struct mk_append_queue first;

struct mk_append_queue *mk_append_queue_open(unsigned index)
{
	struct mk_append_queue *q = &first;

	for (; index > 0; index--, q = q->next)
		if (q->next == NULL) {
			struct mk_append_queue *made = aligned_alloc(64, sizeof *made);

			mk_assert(made != NULL);
			q->next = memset(made, 0, sizeof *made);
		}
	q->newest = NULL;
	q->last = q->taken = q->wanted = 0;
	q->rows = q->bytes = 0;
	return q;
}

bool mk_append_queue_add(struct mk_append_queue *q, struct mk_list *row, int64_t bytes)
{
	struct mk_list *older;

	atomic_fetch_add(&q->rows, 1);
	atomic_fetch_add(&q->bytes, bytes);
	atomic_fetch_add(&q->last, 1);
	older = atomic_load(&q->newest);
	do
		row->next = older;
	while (!atomic_compare_exchange_weak(&q->newest, &older, row));
	return older == NULL;
}

void mk_append_queue_take(struct mk_append_queue *q, struct mk_list *to)
{
	struct mk_list *row = atomic_exchange(&q->newest, NULL), *newer = to;
	uint64_t n = 0;

	for (; row != NULL; n++) {
		struct mk_list *older = row->next;

		mk_list_insert_before(newer, row);
		newer = row;
		row = older;
	}
	atomic_fetch_add(&q->taken, n);
}

void mk_append_queue_release(struct mk_append_queue *q, int64_t rows, int64_t bytes)
{
	atomic_fetch_sub(&q->bytes, bytes);
	atomic_fetch_sub(&q->rows, rows);
}

void mk_append_queue_want(struct mk_append_queue *q, uint64_t mark)
{
	uint64_t was = atomic_load(&q->wanted);

	while (was < mark && !atomic_compare_exchange_weak(&q->wanted, &was, mark))
		;
}

struct mk_append_load mk_append_queues_load(void)
{
	struct mk_append_load sum = { 0 };

	for (const struct mk_append_queue *q = &first; q != NULL; q = q->next) {
		sum.rows += q->rows;
		sum.bytes += q->bytes;
	}
	return sum;
}
