/*
 * http-client/away.c - whether a service that has failed is worth asking
 */
#include "away.h"

#define AVOID_FIRST INT64_C(1000000)   /* doubled with each failure         */
#define AVOID_MOST  INT64_C(10000000)
#define SAY_USEC    INT64_C(10000000)

void away_init(struct away *a)
{
	*a = (struct away){ 0 };
	pthread_mutex_init(&a->lock, NULL);
}

void away_end(struct away *a) { pthread_mutex_destroy(&a->lock); }

bool away_may_ask(struct away *a, int64_t timeout_ms, mk_usec *asked_out)
{
	mk_usec now = mk_now_usec();

	pthread_mutex_lock(&a->lock);
	bool yes = now >= a->until;
	if (yes && a->failures != 0)
		a->until = now + 1000 * timeout_ms;
	pthread_mutex_unlock(&a->lock);
	*asked_out = now;
	return yes;
}

bool away_failed(struct away *a, mk_usec asked)
{
	mk_usec now = mk_now_usec();
	bool is_first = false;

	pthread_mutex_lock(&a->lock);
	/* Others that were waiting for it at the same time say nothing new. */
	if (a->failures == 0 || a->failed <= asked) {
		mk_usec wait = AVOID_FIRST << (a->failures < 8 ? a->failures : 8);
		is_first = a->failures++ == 0;
		a->failed = now;
		a->until = now + (wait < AVOID_MOST ? wait : AVOID_MOST);
	}
	pthread_mutex_unlock(&a->lock);
	return is_first;
}

bool away_answered(struct away *a, mk_usec asked)
{
	pthread_mutex_lock(&a->lock);
	/* It may have failed since this answer was on its way. */
	bool is_back = a->failures != 0 && a->failed <= asked;
	if (is_back) {
		a->failures = 0;
		a->until = 0;
	}
	pthread_mutex_unlock(&a->lock);
	return is_back;
}

bool away_may_say(struct away *a)
{
	mk_usec now = mk_now_usec();

	pthread_mutex_lock(&a->lock);
	bool yes = a->said == 0 || now - a->said >= SAY_USEC;
	if (yes)
		a->said = now;
	pthread_mutex_unlock(&a->lock);
	return yes;
}
