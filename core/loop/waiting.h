/*
 * loop/waiting.h - why the server takes no clients. Any thread.
 *
 * Code that makes the server wait records the cause here. The control socket, health checks, metrics and the
 * service manager's status all read it from here.
 */
#ifndef MK_LOOP_WAITING_H
#define MK_LOOP_WAITING_H

#include <meerkat/waiting.h>
#include "base/buf.h"

#define MK_LOGINS_REFUSED "this node may have missed changes to accounts, and refuses logins until it has " \
	"read them from storage"

/* If several hold, the first one is reported. */
enum mk_waiting {
	MK_WAITING_STORAGE,            /* at the start                          */
	MK_WAITING_JOIN,
	MK_WAITING_LEASE,              /* holds exactly while mk_server_is_paused; only its detail is set */
	MK_WAITING_START,              /* mk_server_is_starting                 */
	MK_WAITING_DISK,
	MK_WAITING_DRAINED,
	MK_WAITING_CERTIFICATE,
	MK_WAITING_ISOLATED,
	MK_WAITING_NONE,
};

/* True if the server can run only a few commands, and no plugin's health check. */
static inline bool mk_waiting_stops_work(enum mk_waiting cause) { return cause <= MK_WAITING_START; }

/* The first line of detail is copied, and may be empty. NULL: the cause has ended. */
void mk_waiting_set(enum mk_waiting cause, const char *detail);
bool mk_waiting_has(enum mk_waiting cause);
enum mk_waiting mk_waiting_cause(void);
/* These three are not for MK_WAITING_NONE. The summary is fit for the public. */
const char *mk_waiting_summary(enum mk_waiting cause);
const char *mk_waiting_advice(enum mk_waiting cause);
/* Appends the summary and the detail. */
void mk_waiting_describe(enum mk_waiting cause, struct mk_buf *out);
/* Adds the metric. Each change is signalled to that eventfd. Once, before there are other threads. */
void mk_waiting_init(int wake_fd);

#endif
