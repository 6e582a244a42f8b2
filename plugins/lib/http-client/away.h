/*
 * http-client/away.h - whether a service that has failed is worth asking
 *
 * While it is away most logins fail at once instead of waiting for nothing. Any thread.
 */
#ifndef HTTP_CLIENT_AWAY_H
#define HTTP_CLIENT_AWAY_H

#include <pthread.h>

#include <meerkat/types.h>

struct away {
	pthread_mutex_t lock;
	mk_usec until, failed, said;
	unsigned failures;
};

void away_init(struct away *a);
void away_end(struct away *a);
/* Of one that has failed a single question finds out whether it is back: the others are not asked for as
 * long as that may take. *asked_out belongs to the answer. */
bool away_may_ask(struct away *a, int64_t timeout_ms, mk_usec *asked_out);
/* Whether this is news, and to be logged. */
bool away_failed(struct away *a, mk_usec asked);
bool away_answered(struct away *a, mk_usec asked);
/* Whether a line that each login could cause may be logged now: one in ten seconds. */
bool away_may_say(struct away *a);

#endif
