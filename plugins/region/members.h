/*
 * members.h - the regions that exist, and which of them can be reached
 *
 * Any thread, from start() on. Nothing here blocks.
 */
#ifndef REGION_MEMBERS_H
#define REGION_MEMBERS_H

#include "region.h"

/* REGION_NONE until this server has created the regions' CA or joined. It does not change afterwards. */
region_id region_self(void);
/* Bit N is set for region N, this one included. */
uint64_t region_members(void);
/* A removed region is no member, and its number is not used again. */
bool region_is_removed(region_id r);
/* "#N" for a region that this one has not heard of yet. */
void region_name(region_id r, char name_out[REGION_NAME]);
/* REGION_NONE if there is none. */
region_id region_by_name(struct mk_str name);
/* Whether that region has answered this node's heartbeats in the last seconds. True for this region. */
bool region_is_reachable(region_id r);
/* From start(): fn runs on each worker when region_is_reachable(r) changes. */
void region_watch(void (*fn)(region_id r, bool is_reachable));

#endif
