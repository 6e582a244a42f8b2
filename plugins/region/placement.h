/*
 * placement.h - the homes of new rooms, and names whose account is lost (meerkat/placement.h)
 */
#ifndef REGION_PLACEMENT_H
#define REGION_PLACEMENT_H

#include "region.h"

/* In a job. 0 if all nodes of region r have applied this node's directory. */
int placement_check_region(struct mk_store *st, region_id r);
/* In a job, before this node asks for a name that has no entry. If the registration then fails, its user may
 * repeat it. */
void placement_note_attempt(const struct mk_jid *user);

int placement_start(struct mk_inst *i);
void placement_stop(void);

#endif
