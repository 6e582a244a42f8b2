/*
 * push/probe.h - lets a command look at an account's devices on its worker, and notify them
 */
#ifndef PUSH_PROBE_H
#define PUSH_PROBE_H

#include "device.h"

struct probed {
	bool sees_messages, is_retrying;
	const char *result, *detail;   /* of the test notification; NULL: no answer came in time */
};

/* In a job, which waits up to 30 s. One for each device, in a. NULL: the worker did not get to it. */
const struct probed *probe(struct mk_inst *i, const struct mk_jid *user, const struct devices *all,
	bool notifies, struct mk_arena *a);

#endif
