/*
 * base/retention.c - the clock by which old data is deleted
 *
 * It advances with the monotonic clock, and follows small corrections of the system clock at once. Of a
 * larger difference, it accepts only as much as has lasted for a whole day of running. So a second leap has
 * to wait for a day of its own, and a machine that is off each night still catches up.
 *
 * A leap back waits too. Otherwise a machine that boots in 1970 would leap forward after each start.
 */
#include "base/retention.h"

#include <pthread.h>
#include <stdlib.h>
#include "base/ban.h"

#define TOLERANCE_MS INT64_C(3600000)
#define WAIT_MS      (24 * INT64_C(3600000))

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_retention state;
static int64_t updated_ms;             /* monotonic; 0: never                   */

static void advance(struct mk_retention *s, int64_t passed_ms, int64_t wall_ms)
{
	int64_t lead_ms = wall_ms - (s->time_ms += passed_ms);

	if (s->leap_ms != 0 && (s->leap_ms > 0) == (lead_ms > 0) && llabs(lead_ms) > TOLERANCE_MS) {
		if (llabs(lead_ms) < llabs(s->leap_ms))
			s->leap_ms = lead_ms;
		if ((s->waited_ms += passed_ms) < WAIT_MS)
			return;
		s->time_ms += s->leap_ms;
		lead_ms -= s->leap_ms;
	}
	s->waited_ms = 0;
	s->leap_ms = llabs(lead_ms) > TOLERANCE_MS ? lead_ms : 0;
	if (s->leap_ms == 0)
		s->time_ms = wall_ms;
}

struct mk_retention mk_retention_get(void)
{
	pthread_mutex_lock(&lock);
	const int64_t now_ms = mk_now_usec() / 1000;

	if (updated_ms == 0)
		state.time_ms = mk_wall_ms();
	else
		advance(&state, now_ms - updated_ms, mk_wall_ms());
	updated_ms = now_ms;
	const struct mk_retention copy = state;
	pthread_mutex_unlock(&lock);
	return copy;
}

void mk_retention_set(struct mk_retention to)
{
	pthread_mutex_lock(&lock);
	state = to;
	updated_ms = mk_now_usec() / 1000;
	advance(&state, 0, mk_wall_ms());
	pthread_mutex_unlock(&lock);
}

int64_t mk_retention_ms(void)
{
	const int64_t own_ms = mk_retention_get().time_ms, wall_ms = mk_wall_ms();

	return own_ms < wall_ms ? own_ms : wall_ms;
}

int64_t mk_retention_start_ms(void)
{
	const int64_t own_ms = mk_retention_get().time_ms, wall_ms = mk_wall_ms();

	return own_ms > wall_ms ? own_ms : wall_ms;
}
