/*
 * base/rate.h - the cluster's side of meerkat/rate.h
 */
#ifndef MK_BASE_RATE_H
#define MK_BASE_RATE_H

#include <meerkat/rate.h>

/* Another node has counted one in its shared rate of this name. key as in mk_rate_take. Any thread. */
void mk_rate_add_remote(const char *name, const char *key, int64_t window_ms, int64_t now_ms);

#endif
