/*
 * rpc.h - requests from a job in one region to a job on any node of another
 */
#ifndef REGION_RPC_H
#define REGION_RPC_H

#include "region.h"

/* A request or a reply. */
#define RPC_BYTES_MAX (15u << 20)

/* Runs in a job. request is unchecked input. Returns 0 or -MK_E..., which the caller gets together with
 * *reply_out. That is empty at first, and may point into st's arena. */
typedef int rpc_fn(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out);

void rpc_start(void);
void rpc_worker_start(void);
void rpc_stop(void);

/* From start(). name is not copied. */
void rpc_serve(const char *name, rpc_fn *fn);

/*
 * In a job of any plugin, which waits. *reply_out is in st's arena. A request to this region calls the
 * handler directly. Returns the handler's result, or:
 * -MK_EAGAIN    it was not done: the region is overloaded, or it is not reachable, which is told at once
 * -MK_ELIMIT    the request or the reply is too long, or handlers call each other more than three deep
 * -MK_EVERSION  the region has no such handler
 * -MK_ETIMEOUT  no answer within limit_ms, or the connection broke; it may have been done
 */
int rpc_call(struct mk_store *st, region_id to, const char *name, struct mk_str request,
	struct mk_str *reply_out, int64_t limit_ms);

#endif
