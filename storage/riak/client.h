/*
 * riak/client.h - a blocking connection to one of the hosts of a Riak cluster
 *
 * Requests are pipelined. Each must be safe to repeat: if a host fails, or answers with an error that another
 * might not have, the rest goes to the next host. One thread at a time may use a client.
 */
#ifndef RIAK_CLIENT_H
#define RIAK_CLIENT_H

#include "../remote/hosts.h"
#include "messages.h"
#include "pb.h"

struct riak_client;

struct riak_request {
	enum riak_code code;
	struct mk_str body;
	/* Results */
	bool is_answered;
	struct mk_str answer;          /* well-formed at its top level; in the caller's arena */
};

enum riak_result {
	RIAK_OK,
	RIAK_UNAVAILABLE,              /* no host could do it; a later attempt may succeed */
	RIAK_REFUSED,                  /* a person has to change a setting, a right or a certificate */
	RIAK_NO_BUCKET_TYPE,           /* the bucket type does not exist, or is not active */
	RIAK_TOO_LARGE,                /* an object exceeds object.size.maximum */
};

/* i: for metrics, or NULL. The first request connects. */
struct riak_client *riak_client_new(struct mk_inst *i, struct remote_hosts *h, const struct remote_conf *c);
void riak_client_free(struct riak_client **c);

/* RIAK_OK if all n requests were answered. Otherwise any of them may have been carried out. */
enum riak_result riak_run(struct riak_client *c, struct riak_request *q, size_t n, struct mk_arena *a);
/* For RIAK_LIST_BUCKETS and RIAK_LIST_KEYS: calls fn with each part of the answer, which lives until fn
 * returns. fn must not use c. No other host is tried after the first part. */
enum riak_result riak_stream(struct riak_client *c, struct riak_request *q,
	void (*fn)(void *arg, struct mk_str part), void *arg);
/* The host and the reason of the last failure. */
const char *riak_error(const struct riak_client *c);

#endif
