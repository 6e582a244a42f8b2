/*
 * stream/consumer.h - for whom the descriptor of a stream or a link counts (net/consumers.h)
 */
#ifndef MK_STREAM_CONSUMER_H
#define MK_STREAM_CONSUMER_H

#include "net/consumers.h"

/* For mk_conn_consumer. */
struct mk_consumer mk_stream_consumer(const struct mk_conn *c);

#endif
