/*
 * http-client/origin.h - what is remembered of origins that have failed: circuit breakers and Retry-After
 *
 * One thread at a time.
 */
#ifndef HTTP_CLIENT_ORIGIN_H
#define HTTP_CLIENT_ORIGIN_H

#include <meerkat/map.h>

#include "request.h"

#define HOLD_MAX_MS (INT64_C(10) * 60 * 1000)          /* a longer Retry-After counts as this long */

struct origins {
	struct mk_map by_key;
	struct mk_list by_age;         /* the one that failed longest ago first */
};

void origins_init(struct origins *all);
void origins_fini(struct origins *all);

/* After each attempt: remembers its Retry-After. */
void origin_hold(struct origins *all, struct request *r);
/* Milliseconds for which a Retry-After still forbids r. */
int64_t origin_held_ms(struct origins *all, struct request *r);

/* Before the first attempt, which may take timeout_ms: 0, and r->started is set; or the milliseconds for
 * which the circuit breaker stays open. active: the requests that are running. */
int64_t origin_admit(struct origins *all, struct request *r, int64_t timeout_ms, size_t active);
/* After the last attempt: tells the breaker the result, and logs if it opens or closes. */
void origin_report(struct origins *all, struct request *r);

#endif
