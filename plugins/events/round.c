/*
 * events/round.c - see round.h
 *
 * A round has an overhead, whatever its share: it reads the events that it passes over, and needs a round
 * trip for each page of which it tells something. So the share is set such that telling takes a short time,
 * but a multiple of the overhead. A fast system then gets a long backlog in a few rounds.
 */
#include "round.h"

#include <meerkat/svc/events.h>

#define SHARE_FIRST 2
#define SHARE_MAX (1 << 24)
#define GROWTH_MAX 16 /* of the share, from one round to the next */
#define GOAL_USEC 400000
#define TELLING_PER_OVERHEAD 3
#define USERS_MAX 50000 /* a round ends with the page that reaches this */

struct user {
	struct mk_map_item item;
	uint32_t events;
	char name[];
};

static void forget_users(struct round *r)
{
	MK_MAP_EACH(n, &r->users)
		mk_free(MK_CONTAINER(n, struct user, item.node));
	mk_map_fini(&r->users);
}

static void begin(struct round *r)
{
	r->has_begun = false;
	r->copies = 0;
	r->last_id = mk_uid();
	r->first_passed = INT64_MAX;
	r->spent = r->telling = r->pages_told = 0;
}

struct round *round_of(struct mk_map *rounds, struct mk_str domain)
{
	struct round *r = MK_MAP_GET(rounds, domain, struct round, item);

	if (r == NULL) {
		r = mk_alloc(sizeof *r + domain.n);
		memcpy(r->domain, domain.p, domain.n);
		r->share = SHARE_FIRST;
		r->goal = GOAL_USEC;
		r->fastest = INT64_MAX;
		begin(r);
		mk_map_add(rounds, &r->item, (struct mk_str){ r->domain, domain.n });
	}
	r->is_visited = true;
	return r;
}

void round_drop(struct mk_map *rounds, struct round *r)
{
	mk_map_remove(rounds, &r->item.node);
	forget_users(r);
	mk_free(r);
}

void rounds_drop_all(struct mk_map *rounds)
{
	MK_MAP_EACH(n, rounds) {
		struct round *r = MK_CONTAINER(n, struct round, item.node);

		forget_users(r);
		mk_free(r);
	}
	mk_map_fini(rounds);
}

static bool drop_if_unvisited(struct mk_map_node *n, void *rounds)
{
	struct round *r = MK_CONTAINER(n, struct round, item.node);

	if (r->is_visited)
		r->is_visited = false;
	else
		round_drop(rounds, r);
	return true;
}

void rounds_drop_unvisited(struct mk_map *rounds)
{
	mk_map_each(rounds, drop_if_unvisited, rounds);
}

bool round_admits(struct round *r, struct mk_str user, int64_t id)
{
	struct user *u = MK_MAP_GET(&r->users, user, struct user, item);
	/* Within a round the share must never grow, or an event would overtake one that was passed over. */
	const uint32_t share = r->telling > 2 * r->goal ? 1 : r->share;

	if (u == NULL) {
		u = mk_alloc(sizeof *u + user.n);
		memcpy(u->name, user.p, user.n);
		mk_map_add(&r->users, &u->item, (struct mk_str){ u->name, user.n });
	}
	if (id != r->message) {
		r->message = id;
		r->copies = 0;
	}
	if (u->events < share && r->copies < share) {
		u->events++;
		r->copies++;
		return true;
	}
	u->events = UINT32_MAX;
	if (id < r->first_passed)
		r->first_passed = id;
	return false;
}

void round_told(struct round *r, mk_usec time)
{
	r->telling += time;
	r->pages_told++;
	if (time < r->fastest)
		r->fastest = time;
}

bool round_advance(struct round *r, const struct mk_value *row, mk_usec time)
{
	r->has_begun = true;
	r->after[0] = row[MK_EVENT_ID];
	r->after[1] = row[MK_EVENT_PART];
	r->spent += time;
	/* New events must not keep a round going for ever. */
	return r->users.count < USERS_MAX && (r->telling <= r->goal || row[MK_EVENT_ID].as.i <= r->last_id);
}

void round_restart(struct round *r)
{
	const mk_usec overhead = r->spent - r->telling +
		(r->pages_told > 1 ? (r->pages_told - 1) * r->fastest : 0);
	const int64_t most = (int64_t)r->share * (r->first_passed != INT64_MAX ? GROWTH_MAX : 1);

	r->goal = overhead * TELLING_PER_OVERHEAD > GOAL_USEC ? overhead * TELLING_PER_OVERHEAD : GOAL_USEC;
	int64_t share = r->share * r->goal / (r->telling + 1);

	if (share > most)
		share = most;
	r->share = share < 1 ? 1 : share > SHARE_MAX ? SHARE_MAX : (uint32_t)share;
	forget_users(r);
	begin(r);
}
