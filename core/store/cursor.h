/*
 * store/cursor.h - what ends the walks of meerkat/cursor.h early
 */
#ifndef MK_STORE_CURSOR_H
#define MK_STORE_CURSOR_H

#include <meerkat/cursor.h>

/* Set around a call into a plugin or a command. While is_due is NULL, this thread's walks always finish. */
struct mk_cancel {
	bool (*is_due)(const void *arg);
	const void *arg;
};
extern _Thread_local struct mk_cancel mk_cancel;
static inline bool mk_is_cancelled(void)
{
	return mk_cancel.is_due != NULL && mk_cancel.is_due(mk_cancel.arg);
}

#endif
