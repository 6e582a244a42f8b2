/*
 * store/shared.h - questions about storage that several servers can use together
 *
 * Storage is open. Any thread that may block.
 */
#ifndef MK_STORE_SHARED_H
#define MK_STORE_SHARED_H

#include "store/store.h"

/* True if other machines can see every table that is in use. Otherwise d, if not NULL, gets a line. */
bool mk_stores_are_shared(struct mk_diag *d);
/* True if a table of this name is declared, or exists in a backend that other machines can see. */
bool mk_stores_have_table(const char *name);

#endif
