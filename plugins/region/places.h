/*
 * places.h - the IP addresses of each region's nodes, as last looked up
 *
 * Any thread.
 */
#ifndef REGION_PLACES_H
#define REGION_PLACES_H

#include <netinet/in.h>

#include "region.h"

#define PLACES_MAX 32

struct place { char address[INET6_ADDRSTRLEN]; uint16_t port; };

/* Blocks: looks up a list as struct member has it. If DNS does not answer, the old places stay. */
void places_look_up(region_id r, const char *addresses);
/* In the order in which they should be tried. Returns how many there are. */
unsigned places_of(region_id r, struct place out[PLACES_MAX]);
/* That one has worked, so it comes first from now on. */
void places_prefer(region_id r, const char *address, uint16_t port);
/* The first one comes last from now on. */
void places_rotate(region_id r);

#endif
