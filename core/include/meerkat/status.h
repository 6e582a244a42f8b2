/*
 * meerkat/status.h - turns the status of a storage call into an error code
 */
#ifndef MK_STATUS_H
#define MK_STATUS_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/* 0, -MK_ENOENT, -MK_ECONFLICT, -MK_EAGAIN if nothing was written, or else -MK_EIO. So a write that may have
 * happened never looks as if it could simply be repeated. */
static inline int mk_store_code(enum mk_store_status s)
{
	return s == MK_STORE_OK ? 0 : s == MK_STORE_NOTFOUND ? -MK_ENOENT
		: s == MK_STORE_CONFLICT ? -MK_ECONFLICT : s == MK_STORE_RETRY ? -MK_EAGAIN : -MK_EIO;
}

/* The same where a missing row is no failure, as in a deletion. */
static inline int mk_store_failure(enum mk_store_status s)
{
	return s == MK_STORE_NOTFOUND ? 0 : mk_store_code(s);
}

MK_END_DECLS
#endif
