/*
 * store/restored.h - stores the time of a restore
 */
#ifndef MK_STORE_RESTORED_H
#define MK_STORE_RESTORED_H

#include <meerkat/restored.h>

/* After the rows of a backup are written. Blocks; returns 0 or an error. */
int mk_store_note_restore(struct mk_store *st);

#endif
