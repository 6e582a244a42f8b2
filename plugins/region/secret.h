/*
 * secret.h - the command `region secret`
 */
#ifndef REGION_SECRET_H
#define REGION_SECRET_H

#include "region.h"

extern const struct mk_command secret_command;

#endif
