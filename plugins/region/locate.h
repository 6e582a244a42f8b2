/*
 * locate.h - tells the core which addresses live in another region (meerkat/region.h)
 */
#ifndef REGION_LOCATE_H
#define REGION_LOCATE_H

#include "region.h"

/* N@REGION_HOST. It is never freed. Any thread, from locate_start on. */
const struct mk_jid *locate_entity(region_id r);

int locate_start(struct mk_inst *i);
/* Before the parts that it asks are stopped. */
void locate_stop(void);

#endif
