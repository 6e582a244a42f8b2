/*
 * announce.h - a command of the primary gives the membership to the other regions, and waits for them
 *
 * Heartbeats spread it too (peers.h), but tell nobody when it has arrived. In jobs. The functions return 0,
 * or the error with which they have failed the command.
 */
#ifndef REGION_ANNOUNCE_H
#define REGION_ANNOUNCE_H

#include "region.h"

void announce_start(void);
int announce_check_primary(struct mk_cmd *c);
/* Fails if one of these regions (bits) can't be reached, or runs a version that can't remove a region. */
int announce_members(struct mk_cmd *c, struct mk_store *st, uint64_t regions);

#endif
