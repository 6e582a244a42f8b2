/*
 * http-client/pool.h - the threads that run requests
 */
#ifndef HTTP_CLIENT_POOL_H
#define HTTP_CLIENT_POOL_H

#include "request.h"

enum { M_REQUESTS, M_RETRIES, M_FAILURES, M_REFUSED, M_PENDING, M_DURATION };

/* Main thread. client is the instance that counts the metrics. */
void pools_start(struct mk_inst *client);
/* Main thread. Ends all requests with -MK_ECLOSED, as well as those that are submitted later. */
void pools_stop(void);
/* Any thread. r->done is called once, possibly before this returns. */
void pool_submit(struct request *r);

#endif
