/*
 * quarantine/deletion.h - the quarantine's part of mk_copies_delete
 */
#ifndef MK_QUARANTINE_DELETION_H
#define MK_QUARANTINE_DELETION_H

#include <meerkat/copies.h>

/* As mk_copy_holder.remove. */
int mk_quarantine_delete(struct mk_store *st, const struct mk_deletion *d, uint64_t *n);

#endif
