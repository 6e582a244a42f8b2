/*
 * stream/crowd.c - see crowd.h
 */
#include "stream/crowd.h"

#include <sys/param.h>

#include "base/log.h"
#include "base/memory.h"
#include "base/ban.h"

#define RESERVED_BYTES (160 << 10)     /* the peak of a phone with 39 contacts and four rooms */
#define CROWD_MIN      32              /* fewer logins are not followed, and need no timer */
#define PERIOD_USEC    100000
#define SWEEP_MS       200
#define QUIET_USEC     1000000
#define ERROR_USEC     60000000
#define STARTING_MS    30000           /* a session is followed for so long at most */

struct starting { struct starting *next; struct mk_session *session; };

static _Thread_local struct {
	struct starting *sessions;
	uint32_t session_count, stalled_count;
	uint32_t binding;              /* about how many have passed mk_crowd_wait, and have no session yet */
	struct mk_list waiting;        /* tasks of mk_crowd_wait, oldest first  */
	mk_usec last_login, stalled_counted, next_error;
	struct mk_wtimer timer;
} crowd;

/* How many logins this worker may have. Idle sessions may use up the headroom for good, so some is kept. */
static int64_t capacity(void)
{
	int64_t limit = mk_memory_limit(), headroom = mk_memory_headroom();

	return MAX(limit / 50, MIN(headroom, limit / 4)) / RESERVED_BYTES / mk_worker_count;
}

static bool is_crowded(void) { return mk_memory_logins() + mk_admission_waiting() >= CROWD_MIN; }

static bool has_waiting(void) { return crowd.waiting.next != NULL && !mk_list_empty(&crowd.waiting); }

bool mk_crowd_has_room(void)
{
	int64_t room = capacity();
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

static bool may_bind(void) { return crowd.session_count + crowd.binding < capacity(); }

static void sweep(struct mk_wtimer *t)
{
	for (struct starting **place = &crowd.sessions; *place != NULL;)
		if (is_starting((*place)->session))
			place = &(*place)->next;
		else
			forget(place);
	crowd.binding = crowd.binding * 7 / 8;         /* some never bind       */
	for (int k = 0; has_waiting() && (k < SWEEP_MS * 1000 / PERIOD_USEC || may_bind()); k++) {
		crowd.binding++;
		mk_worker_run(MK_CONTAINER(mk_list_pop(&crowd.waiting), struct mk_task, node));
	}
	if (crowd.sessions != NULL || crowd.binding != 0)
		mk_wtimer_start(t, SWEEP_MS, sweep);
}

static void sweep_later(void)
{
	if (!mk_wtimer_is_running(&crowd.timer))
		mk_wtimer_start(&crowd.timer, SWEEP_MS, sweep);
}

bool mk_crowd_wait(struct mk_task *t)
{
	if (!has_waiting()) {
		if (!is_crowded())
			return false;
		sweep_later();
		if (may_bind()) {
			crowd.binding++;
			return false;
		}
		mk_list_init(&crowd.waiting);
	}
	mk_list_push(&crowd.waiting, &t->node);
	return true;
}

void mk_crowd_session_began(struct mk_session *s)
{
	struct starting *x;

	crowd.binding -= crowd.binding != 0;
	if (!is_crowded() || mk_streams_are_ending())
		return;
	x = mk_alloc(sizeof *x);
	*x = (struct starting){ crowd.sessions, mk_session_ref(s) };
	crowd.sessions = x;
	crowd.session_count++;
	sweep_later();
}

void mk_crowd_refuse(struct mk_stream *st)
{
	if (mk_self->now >= crowd.next_error) {
		crowd.next_error = mk_self->now + ERROR_USEC;
		mk_log(NULL, MK_ERROR, "memory is full, so further sessions are refused; "
			"give the server more memory, or raise limits.memory", "limit=%lld",
			(long long)mk_memory_limit());
	}
	mk_stream_fail(st, "resource-constraint", "the server is full; try again later");
}

void mk_crowd_forget_all(void)
{
	while (crowd.sessions != NULL)
		forget(&crowd.sessions);
	mk_wtimer_stop(&crowd.timer);
}
