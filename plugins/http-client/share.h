/*
 * http-client/share.h - which request may start next, so that one user's requests delay no other's
 *
 * One thread at a time.
 */
#ifndef HTTP_CLIENT_SHARE_H
#define HTTP_CLIENT_SHARE_H

#include <meerkat/map.h>

#include "request.h"

#define SHARE_ACTIVE_MAX 8
#define SHARE_PENDING_MAX 1000
#define SHARE_BYTES_MAX ((size_t)16 << 20)
#define PENDING_MAX 50000
#define PENDING_BYTES_MAX ((size_t)256 << 20)

struct shares {
	struct mk_map by_name;
	struct mk_list turns;          /* the shares that have a request waiting, next first */
	uint32_t active, pending;
	size_t bytes;
};

void shares_init(struct shares *all);
/* No request may be left. */
void shares_fini(struct shares *all);

/* Counts r as pending. False: a limit is reached, and r is not counted. */
bool share_join(struct shares *all, struct request *r);
/* r has joined, and now waits for its turn. */
void share_enqueue(struct shares *all, struct request *r);
/* Takes the next request that may start out of its queue; or NULL. */
struct request *share_next(struct shares *all);
/* An attempt of r begins, and ends. */
void share_activate(struct shares *all, struct request *r);
void share_release(struct shares *all, struct request *r);
/* r has joined and is not active. */
void share_leave(struct shares *all, struct request *r);

#endif
