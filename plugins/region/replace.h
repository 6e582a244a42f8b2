/*
 * replace.h - the command `region replace`
 */
#ifndef REGION_REPLACE_H
#define REGION_REPLACE_H

#include "region.h"

extern const struct mk_command replace_command;

#endif
