/*
 * move.h - an account moves to another region
 */
#ifndef REGION_MOVE_H
#define REGION_MOVE_H

#include "region.h"

extern const struct mk_table move_table;
extern const struct mk_command move_command;

/* After directory_start, and before the journal is replayed. */
int move_start(struct mk_inst *i);
/* In a job: erases the own rows of an account whose home is another region. -MK_ECONFLICT: this region takes
 * part in a move now, which may be bringing them. */
int move_erase_stale(struct mk_store *st, const struct mk_jid *user);

#endif
