/*
 * meerkat/backoff.h - exponential back-off, jitter, and a circuit breaker
 *
 * Any thread.
 */
#ifndef MK_BACKOFF_H
#define MK_BACKOFF_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* ---- delays, in any unit of time; first and max are positive ---------------------- */

/* For a caller that counts: first, doubled once for each earlier retry, and at most max. */
MK_API int64_t mk_backoff(int64_t first, int64_t max, unsigned retries);
/* For a caller that keeps the last delay (0: none yet): twice that, at least first, at most max. */
MK_API int64_t mk_backoff_next(int64_t first, int64_t max, int64_t last);
/* A random delay from half of delay to delay, so that callers that failed together do not retry
 * together. */
MK_API int64_t mk_jitter(int64_t delay);

/* ---- circuit breaker -------------------------------------------------------------- */

/*
 * Makes calls to a service that is down fail at once, instead of each waiting for its timeout.
 * A failure opens the breaker for first_ms. Then one call is let through as a probe. If that fails,
 * the time doubles, up to max_ms; if it succeeds, the breaker closes.
 *
 *	if (!mk_breaker_allow(b, timeout_ms, &started))
 *		return -MK_EAGAIN;
 *	r = call();
 *	if (r < 0 && mk_breaker_failed(b, started))
 *		mk_log(i, MK_WARN, "the service is down", ...);
 *	if (r >= 0 && mk_breaker_succeeded(b, started))
 *		mk_log(i, MK_INFO, "the service is up again", ...);
 */
struct mk_breaker;
MK_API MK_MUST_USE struct mk_breaker *mk_breaker_new(int64_t first_ms, int64_t max_ms);
/* Clears *b, which may be NULL. */
MK_API void mk_breaker_free(struct mk_breaker **b);
/* Whether a call may start now. If the call is the probe, others are refused until its result is
 * reported or timeout_ms have passed. Pass *started_out with the result. */
MK_API bool mk_breaker_allow(struct mk_breaker *b, int64_t timeout_ms, mk_usec *started_out);
/* Report the result. They return true if it opened, or closed, the breaker. The result of a call that
 * started before the last counted failure is out of date, and changes nothing. */
MK_API bool mk_breaker_failed(struct mk_breaker *b, mk_usec started);
MK_API bool mk_breaker_succeeded(struct mk_breaker *b, mk_usec started);
/* Milliseconds until mk_breaker_allow lets a call through; 0: now. */
MK_API int64_t mk_breaker_wait_ms(struct mk_breaker *b);
/* True at most once in ten seconds: for a log line that every call could cause. */
MK_API bool mk_breaker_may_log(struct mk_breaker *b);

MK_END_DECLS
#endif
