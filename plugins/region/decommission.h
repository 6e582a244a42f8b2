/*
 * decommission.h - the command `region remove`
 */
#ifndef REGION_DECOMMISSION_H
#define REGION_DECOMMISSION_H

#include "region.h"

extern const struct mk_command decommission_command;
void decommission_start(void);

#endif
