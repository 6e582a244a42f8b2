/*
 * store/capacity.h - how many threads and connections a backend gets, and whether it keeps up
 */
#ifndef MK_STORE_CAPACITY_H
#define MK_STORE_CAPACITY_H

#include "store/store.h"

/* For `threads: 0`. */
static inline unsigned mk_threads_for_workers(unsigned workers)
{
	return workers < 4 ? 4 : workers > 32 ? 32 : workers;
}

/* With those threads. The further ones are for write-behind and the lease. */
static inline unsigned mk_connections_for_threads(unsigned threads)
{
	return threads + threads / 2;
}

/* What a node gets however many others use the database. */
#define MK_CONNECTIONS_LEAST 6

/* Half of what the database allows is for all nodes, and for the second process of one that is upgraded. */
static inline unsigned mk_connections_share(unsigned allowed, unsigned nodes)
{
	unsigned share = allowed / 2 / (nodes + 1);

	return share < MK_CONNECTIONS_LEAST ? MK_CONNECTIONS_LEAST : share;
}

/* From now on that share limits the backend's connections, if it has called mk_backend_allows_connections. */
void mk_conns_keep_to_share(const char *backend);

struct mk_store_capacity {
	const char *name;
	unsigned threads;
	unsigned connections; /* 0: it is no database server           */
	bool has_several_writers;
	mk_usec lag;          /* of write-behind; 0 unless the backend answers, but too slowly */
	mk_usec congested_at; /* mk_pool_congested_at                  */
};
/* False: there are not so many backends. Any thread. */
bool mk_store_capacity(unsigned index, struct mk_store_capacity *out);

#endif
