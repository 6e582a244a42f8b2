/*
 * homes.h - the directory in memory: the region of each account's or room's fingerprint, and of each host
 *
 * Any thread. The tables are static, so a lookup is safe even while the plugin stops.
 */
#ifndef REGION_HOMES_H
#define REGION_HOMES_H

#include "region.h"

/* REGION_NONE: there is no entry. Setting it removes the entry. */
region_id homes_account(uint64_t fingerprint);
void homes_set_account(uint64_t fingerprint, region_id r);
region_id homes_room(uint64_t fingerprint);
/* A room keeps its first entry. */
void homes_set_room(uint64_t fingerprint, region_id r);
uint64_t homes_room_count(void);
region_id homes_host(struct mk_str host);
void homes_set_host(struct mk_str host, region_id r);
/* fn must not call any of these functions. */
void homes_each_host(void (*fn)(void *arg, const char *host, region_id r), void *arg);

/* The number of accounts and rooms with an entry, and the memory for them. */
void homes_measure(uint64_t *accounts_out, uint64_t *bytes_out);
/* The number of accounts whose entry names r. It reads all entries. */
uint64_t homes_count(region_id r);
uint64_t homes_count_rooms(region_id r);
void homes_clear(void);

#endif
