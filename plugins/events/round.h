/*
 * events/round.h - users take turns
 *
 * A round walks over the waiting events of one domain, in their order. Each user gets a share of events, and
 * his further ones are passed over until the next round. The copies of a group's message have one id, and
 * together get such a share too. A round may last for several turns. Dropping one is always safe, since the
 * next begins with the oldest event.
 */
#ifndef EVENTS_ROUND_H
#define EVENTS_ROUND_H

#include <meerkat/map.h>
#include <meerkat/plugin.h>

struct round {
	struct mk_map_item item;
	struct mk_map users; /* how many events each one has had */
	uint32_t share;
	int64_t message; /* the id of the latest event */
	uint32_t copies; /* how many events with that id were admitted */
	bool has_begun, is_visited;
	struct mk_value after[2]; /* id and part of the last row, if it has begun */
	int64_t last_id;          /* later events came after its beginning */
	int64_t first_passed;     /* the id of the first event that was passed over, or INT64_MAX */
	mk_usec spent, telling;   /* its time, and the part of it that went into telling */
	int64_t pages_told;
	mk_usec fastest; /* the shortest time for telling a page, also in earlier rounds */
	mk_usec goal;    /* for telling */
	char domain[];
};

/* The domain's round, which is created if there is none. */
struct round *round_of(struct mk_map *rounds, struct mk_str domain);
void round_drop(struct mk_map *rounds, struct round *r);
void rounds_drop_all(struct mk_map *rounds);
/* Drops those that round_of has not returned since the last call. */
void rounds_drop_unvisited(struct mk_map *rounds);

/* Counts an event. False: it is passed over, like all the user's later ones in this round. */
bool round_admits(struct round *r, struct mk_str user, int64_t id);
/* Counts the time for telling and deleting a page's events. */
void round_told(struct round *r, mk_usec time);
/* Moves past a page, given its last row and all its time. False: the round has to end here. */
bool round_advance(struct round *r, const struct mk_value *row, mk_usec time);
/* Begins the next round, with a share that suits the speed of the system. */
void round_restart(struct round *r);

#endif
