/*
 * store/page.h - how many rows a walk over a table reads at a time
 *
 * Backends bound a page only by rows. So a walk begins with few, and sizes each page by the one before it.
 * Only for cursor.c, and for backups and copies, which read from a backend or a snapshot of their choice.
 */
#ifndef MK_STORE_PAGE_H
#define MK_STORE_PAGE_H

#include <meerkat/store.h>

#define MK_PAGE_FIRST 16

/* The limit for the page that follows one with so many rows and bytes. */
uint32_t mk_page_limit(uint32_t rows, size_t bytes);
/* The same from the page itself. After one without rows, it is MK_PAGE_FIRST. */
uint32_t mk_page_after(const struct mk_rows *page);

#endif
