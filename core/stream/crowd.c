/*
 * stream/crowd.c - see crowd.h
 */
#include "stream/crowd.h"

#include <sys/param.h>

#include "base/memory.h"
#include "base/ban.h"

#define RESERVED_BYTES (160 << 10)     /* the peak of a phone with 39 contacts and four rooms */
#define CROWD_MIN      32              /* fewer logins are not followed, and need no timer */
#define PERIOD_USEC    100000
#define SWEEP_MS       200
#define QUIET_USEC     1000000
#define STARTING_MS    30000           /* a session is followed for so long at most */

struct starting { struct starting *next; struct mk_session *session; };

static _Thread_local struct {
	struct starting *sessions;
	uint32_t session_count, stalled_count;
	mk_usec last_login, stalled_counted;
	struct mk_wtimer timer;
} crowd;

bool mk_crowd_has_room(void)
{
	int64_t room = MIN(mk_memory_headroom(), mk_memory_limit() / 4) / RESERVED_BYTES / mk_worker_count;
	int64_t logins = mk_memory_logins() / mk_worker_count + crowd.session_count;

	if (logins < room || mk_self->now - crowd.last_login >= PERIOD_USEC)
		return true;
	/* Connections that never log in must not keep others out (S-09). */
	if (mk_self->now - crowd.stalled_counted >= PERIOD_USEC) {
		crowd.stalled_counted = mk_self->now;
		crowd.stalled_count = mk_logins_stalled();
	}
	return logins - crowd.stalled_count < room;
}

void mk_crowd_login_began(void) { crowd.last_login = mk_self->now; }

static bool is_starting(const struct mk_session *s)
{
	const struct mk_stream *st = s->stream;

	return st != NULL && mk_wall_ms() - s->since_ms < STARTING_MS &&
	       (mk_self->now - st->last_in < QUIET_USEC || s->entity->held != 0 ||
	        mk_conn_is_deferred(st->conn));
}

static void forget(struct starting **place)
{
	struct starting *x = *place;

	*place = x->next;
	crowd.session_count--;
	mk_session_unref(&x->session);
	mk_free(x);
}

static void sweep(struct mk_wtimer *t)
{
	for (struct starting **place = &crowd.sessions; *place != NULL;)
		if (is_starting((*place)->session))
			place = &(*place)->next;
		else
			forget(place);
	if (crowd.sessions != NULL)
		mk_wtimer_start(t, SWEEP_MS, sweep);
}

void mk_crowd_session_began(struct mk_session *s)
{
	struct starting *x;

	if (mk_memory_logins() + mk_admission_waiting() < CROWD_MIN || mk_streams_are_ending())
		return;
	x = mk_alloc(sizeof *x);
	*x = (struct starting){ crowd.sessions, mk_session_ref(s) };
	crowd.sessions = x;
	if (crowd.session_count++ == 0)
		mk_wtimer_start(&crowd.timer, SWEEP_MS, sweep);
}

void mk_crowd_forget_all(void)
{
	while (crowd.sessions != NULL)
		forget(&crowd.sessions);
	mk_wtimer_stop(&crowd.timer);
}
