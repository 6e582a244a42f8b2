/*
 * store/page.c - see page.h
 */
#include "store/page.h"

#include <meerkat/cursor.h>

#include "base/arena_cache.h"
#include "base/ban.h"

#define ROWS_MAX 128                   /* large rows may follow small ones      */
#define BYTES    (UINT64_C(512) << 10)

static _Thread_local struct reading { const struct mk_arena *arena; struct mk_arena_meter meter; } reading;

const struct mk_arena *mk_page_read_into(const struct mk_arena *a)
{
	const struct mk_arena *previous = reading.arena;

	reading = (struct reading){ .arena = a };
	return previous;
}

bool mk_page_is_full(const struct mk_arena *a)
{
	return a == reading.arena && mk_arena_measure(a, &reading.meter) > 2 * BYTES;
}

uint32_t mk_page_limit(uint32_t rows, size_t bytes)
{
	uint64_t fit = BYTES * rows / (bytes + 1) + 1, grown = 2 * (uint64_t)rows + 1;

	if (fit > grown)
		fit = grown;
	return fit < ROWS_MAX ? (uint32_t)fit : ROWS_MAX;
}

uint32_t mk_page_after(const struct mk_rows *page)
{
	size_t bytes = 0;

	for (uint32_t i = 0; i < page->n; i++)
		for (uint32_t k = 0; k < page->row[i].n; k++)
			bytes += mk_value_str(&page->row[i].v[k]).n;
	return page->n != 0 ? mk_page_limit(page->n, bytes) : MK_PAGE_FIRST;
}
