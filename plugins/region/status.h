/*
 * status.h - the state of each link, for `region status`
 */
#ifndef REGION_STATUS_H
#define REGION_STATUS_H

#include "region.h"

extern const struct mk_command status_command;

#endif
