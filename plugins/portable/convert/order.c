/*
 * convert/order.c - sorts the accounts in a buffer of output by their names
 */
#include "order.h"

#include <stdlib.h>
#include <strings.h>

#include <meerkat/array.h>

#include "base/ban.h"

struct span { char *name; size_t begin, end; };

static struct span *spans;
static size_t count;

void order_add(const char *name, size_t begin, size_t end)
{
	MK_PUSH(spans, count) = (struct span){ mk_strdup(name), begin, end };
}

/* Equal names keep their order, because an import takes the first. */
static int by_name(const void *pa, const void *pb)
{
	const struct span *a = pa, *b = pb;
	int r = strcasecmp(a->name, b->name);

	return r != 0 ? r : (a->begin > b->begin) - (a->begin < b->begin);
}

void order_write(struct mk_str buffer, void (*put)(const char *p, size_t n))
{
	size_t written = 0;

	for (size_t k = 0; k < count;) {
		size_t next = k + 1;

		while (next < count && spans[next].begin == spans[next - 1].end)
			next++;
		put(buffer.p + written, spans[k].begin - written);
		written = spans[next - 1].end;
		qsort(spans + k, next - k, sizeof *spans, by_name);
		for (; k < next; k++) {
			put(buffer.p + spans[k].begin, spans[k].end - spans[k].begin);
			mk_free(spans[k].name);
		}
	}
	put(buffer.p + written, buffer.n - written);
	count = 0;
}
