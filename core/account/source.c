/*
 * account/source.c - entering the credential sources of a host type
 */
#include "account/inner.h"

#include <pthread.h>

#include "base/thread.h"
#include "loop/job.h"
#include "base/ban.h"

const struct mk_dispatch *mk_dispatch_of_user(const struct mk_jid *user)
{
	const struct mk_domain *d = user->local_n != 0 ? mk_domain_of(user) : NULL;

	return d != NULL ? mk_dispatch(d->type) : NULL;
}

const struct mk_dispatch *mk_dispatch_of_domain(struct mk_str domain)
{
	const struct mk_domain *d = mk_domain_find_any(domain.p, domain.n);

	return d != NULL ? mk_dispatch(d->type) : NULL;
}

/*
 * A source with threads of its own (a directory may answer after seconds, or not)
 * is asked on these: a login moves there. Other jobs are its guests, a few at a
 * time, so that it never has all threads of their pool.
 */
#define GUESTS 2
#define GUEST_WAIT_USEC 50000

static _Thread_local struct { bool may_move; struct mk_move from, to; } moving;
static pthread_mutex_t guest_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t guest_left = PTHREAD_COND_INITIALIZER;

void mk_account_step_begin(struct mk_move from)
{
	moving.may_move = true;
	moving.from = from;
	moving.to = (struct mk_move){ NULL, 0 };
}

struct mk_move mk_account_step_end(void)
{
	moving.may_move = false;
	moving.from.inst = NULL;
	return moving.to;
}

/* The first source to ask: 0 or, once after a move, the one that the step has moved to. */
uint32_t mk_source_first(const struct mk_dispatch *d, enum mk_question q, bool *moved)
{
	struct mk_inst *from = moving.from.question == q ? moving.from.inst : NULL;

	*moved = from != NULL;
	if (from == NULL)
		return 0;
	moving.from.inst = NULL;
	MK_EACH_SOURCE(i, d)
		if (d->sources[i].inst == from)
			return i;
	return 0;                      /* another order meanwhile               */
}

static bool guest_enter(struct mk_inst *i)
{
	bool in_time = true;

	pthread_mutex_lock(&guest_lock);
	if (i->guests >= GUESTS && !i->guests_wait_in_vain) {
		mk_usec until = mk_now_usec() + GUEST_WAIT_USEC;
		while (in_time && i->guests >= GUESTS)
			in_time = mk_cond_wait(&guest_left, &guest_lock, until);
		/* After a timeout, further callers fail at once until a slot is free. */
		i->guests_wait_in_vain = !in_time;
	}
	bool ok = i->guests < GUESTS;
	if (ok)
		i->guests++;
	pthread_mutex_unlock(&guest_lock);
	return ok;
}

/* After YES, the source may be asked, and must then be left. After LATER or ELSEWHERE, it may not. */
enum mk_auth_answer mk_source_enter(struct mk_inst *i, enum mk_question q)
{
	/* The source is briefly unavailable, which the client must not take for a refusal. */
	if (!mk_inst_enter(i))
		return MK_AUTH_LATER;
	if (!i->has_own_pool || mk_in_pool(i->pool))
		return MK_AUTH_YES;
	if (q != MK_ASKS_OTHER && moving.may_move && moving.to.inst == NULL) {
		moving.to = (struct mk_move){ i, (uint8_t)q };
		return MK_AUTH_ELSEWHERE;
	}
	if (guest_enter(i))
		return MK_AUTH_YES;
	mk_inst_leave(i);
	return MK_AUTH_LATER;
}

void mk_source_leave_as_guest(struct mk_inst *i)
{
	pthread_mutex_lock(&guest_lock);
	i->guests--;
	i->guests_wait_in_vain = false;
	pthread_cond_broadcast(&guest_left);
	pthread_mutex_unlock(&guest_lock);
	mk_inst_leave(i);
}

void mk_source_leave(struct mk_inst *i)
{
	if (i->has_own_pool && !mk_in_pool(i->pool))
		mk_source_leave_as_guest(i);
	else
		mk_inst_leave(i);
}
