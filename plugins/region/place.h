/*
 * place.h - the commands `region where` and `region place`
 */
#ifndef REGION_PLACE_H
#define REGION_PLACE_H

#include "region.h"

extern const struct mk_command where_command, place_command;
void place_start(void);

#endif
