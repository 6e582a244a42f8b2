/*
 * peers.h - this node's heartbeat connection to each other region
 *
 * It tells whether the region can be reached (members.h) and how long a round trip takes. It also carries
 * the list of members, in both directions, so that a change reaches every region by any path.
 */
#ifndef REGION_PEERS_H
#define REGION_PEERS_H

#include "region.h"

struct peer_state {
	bool is_reachable;
	mk_usec since;                 /* it has been so */
	mk_usec round_trip;            /* the last one; 0: unknown */
	char error[256];               /* why it can't be reached; may be empty */
};

void peers_start(void);
void peers_worker_start(void);
void peers_worker_stop(void);
void peers_stop(void);
/* On worker 0: the members may have changed. */
void peers_update(void);
/* Any thread. */
void peers_state(region_id r, struct peer_state *out);

#endif
