/*
 * meerkat/connection_limit.h - for a backend whose database limits the number of connections
 */
#ifndef MK_CONNECTION_LIMIT_H
#define MK_CONNECTION_LIMIT_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/*
 * In db_open: the database allows n connections, from all of its clients together. conf is as given to
 * db_open. Unless the operator has set `connections`, the nodes then take at most half of them.
 */
MK_API void mk_backend_allows_connections(const void *conf, int64_t n);

MK_END_DECLS
#endif
