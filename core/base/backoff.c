/*
 * base/backoff.c - exponential back-off, jitter, and a circuit breaker
 *
 * Any thread. A breaker has a lock and no timer: it compares times when it is called.
 */
#include <meerkat/backoff.h>

#include <pthread.h>

#include "base/ban.h"

#define LOG_EVERY_USEC INT64_C(10000000)
#define LONGEST_MS     (INT64_MAX / 4000)      /* so that now + ms does not overflow */

int64_t mk_backoff(int64_t first, int64_t max, unsigned retries)
{
	return retries < 63 && first <= max >> retries ? first << retries : max;
}

int64_t mk_backoff_next(int64_t first, int64_t max, int64_t last)
{
	return last <= first / 2 ? mk_backoff(first, max, 0) : mk_backoff(last, max, 1);
}

int64_t mk_jitter(int64_t delay)
{
	uint64_t dice;

	if (delay <= 1)
		return delay;
	mk_random(&dice, sizeof dice);
	return delay - (int64_t)(dice % (uint64_t)(delay / 2 + 1));
}

struct mk_breaker {
	int64_t first_ms, max_ms;
	pthread_mutex_t lock;          /* for the rest                          */
	unsigned failures;             /* in a row; 0: closed                   */
	mk_usec open_until, failed_at, logged_at;
};

static mk_usec after(mk_usec now, int64_t ms) { return now + 1000 * (ms < LONGEST_MS ? ms : LONGEST_MS); }

struct mk_breaker *mk_breaker_new(int64_t first_ms, int64_t max_ms)
{
	struct mk_breaker *b = mk_alloc(sizeof *b);

	b->first_ms = first_ms;
	b->max_ms = max_ms;
	pthread_mutex_init(&b->lock, NULL);
	return b;
}

void mk_breaker_free(struct mk_breaker **b)
{
	if (*b == NULL)
		return;
	pthread_mutex_destroy(&(*b)->lock);
	mk_free(*b);
	*b = NULL;
}

bool mk_breaker_allow(struct mk_breaker *b, int64_t timeout_ms, mk_usec *started_out)
{
	pthread_mutex_lock(&b->lock);
	mk_usec now = mk_now_usec();
	bool is_allowed = now >= b->open_until;

	if (is_allowed && b->failures != 0)
		b->open_until = after(now, timeout_ms);
	pthread_mutex_unlock(&b->lock);
	*started_out = now;
	return is_allowed;
}

bool mk_breaker_failed(struct mk_breaker *b, mk_usec started)
{
	bool has_opened = false;

	pthread_mutex_lock(&b->lock);
	/* Calls that were in flight together count as one failure. */
	if (b->failed_at <= started) {
		b->failed_at = mk_now_usec();
		b->open_until = after(b->failed_at, mk_backoff(b->first_ms, b->max_ms, b->failures));
		has_opened = b->failures++ == 0;
	}
	pthread_mutex_unlock(&b->lock);
	return has_opened;
}

bool mk_breaker_succeeded(struct mk_breaker *b, mk_usec started)
{
	pthread_mutex_lock(&b->lock);
	bool has_closed = b->failures != 0 && b->failed_at <= started;

	if (has_closed) {
		b->failures = 0;
		b->open_until = 0;
	}
	pthread_mutex_unlock(&b->lock);
	return has_closed;
}

int64_t mk_breaker_wait_ms(struct mk_breaker *b)
{
	pthread_mutex_lock(&b->lock);
	mk_usec left = b->open_until - mk_now_usec();

	pthread_mutex_unlock(&b->lock);
	return left > 0 ? (left + 999) / 1000 : 0;
}

bool mk_breaker_may_log(struct mk_breaker *b)
{
	pthread_mutex_lock(&b->lock);
	mk_usec now = mk_now_usec();
	bool may = b->logged_at == 0 || now - b->logged_at >= LOG_EVERY_USEC;

	if (may)
		b->logged_at = now;
	pthread_mutex_unlock(&b->lock);
	return may;
}
