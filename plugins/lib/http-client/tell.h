/*
 * http-client/tell.h - events to a web server: those of one user one after the other, others beside them
 */
#ifndef HTTP_CLIENT_TELL_H
#define HTTP_CLIENT_TELL_H

#include <meerkat/svc/events.h>

#include "web.h"

struct tell {
	/* Fills in the request for an event. What it needs is in a. */
	void (*request)(void *data, struct mk_arena *a, const struct mk_event *e, struct web_call *call);
	/* An answer that is no 2xx: whether it would be the same each time. */
	bool (*is_final)(const struct web_call *call);
	void *data;
};
/* In a job. After the first failure only those that are under way end. Why the others have to wait, in a, or
 * NULL. */
const char *tell_all(struct web *w, const struct web_conf *c, struct mk_arena *a, struct mk_event *e,
	uint32_t n, const struct tell *t);

#endif
