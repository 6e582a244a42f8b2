/*
 * status.h - the state of each link, for `region status` and metrics
 */
#ifndef REGION_STATUS_H
#define REGION_STATUS_H

#include "region.h"

extern const struct mk_command status_command;
/* mk_checks.health: reports each link of this node. */
struct mk_check;
void status_health(struct mk_inst *i, struct mk_check *c, struct mk_store *st);

void status_worker_start(void);
/* After peers_worker_stop, so that the metrics show no link as up. */
void status_worker_stop(void);

#endif
