/*
 * carry.h - takes clients' streams, commands and plugins' questions to other regions (meerkat/carry.h)
 *
 * The core speaks the protocols. This part gives each carried stream a connection of its own, so that a slow
 * client holds up nobody else.
 */
#ifndef REGION_CARRY_H
#define REGION_CARRY_H

#include "region.h"

int carry_start(struct mk_inst *i);

#endif
