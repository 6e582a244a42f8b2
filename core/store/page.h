/*
 * store/page.h - how many rows a walk over a table reads at a time
 *
 * Some backends bound a page only by rows. So a walk begins with few, and sizes each page by the one before.
 * Only for cursor.c, and for backups and copies, which read from a backend or a snapshot of their choice.
 */
#ifndef MK_STORE_PAGE_H
#define MK_STORE_PAGE_H

#include <meerkat/store.h>

#define MK_PAGE_FIRST 16

/* Until the call with NULL, backends may end a page early once this arena is full (mk_page_is_full).
 * Returns the arena of the previous call. */
const struct mk_arena *mk_page_read_into(const struct mk_arena *a);
/* The limit for the page that follows one with so many rows and bytes. */
uint32_t mk_page_limit(uint32_t rows, size_t bytes);
/* The same from the page itself. After one without rows, it is MK_PAGE_FIRST. */
uint32_t mk_page_after(const struct mk_rows *page);

#endif
