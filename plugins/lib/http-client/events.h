/*
 * http-client/events.h - posts events to a web service, those of one user in order
 */
#ifndef HTTP_CLIENT_EVENTS_H
#define HTTP_CLIENT_EVENTS_H

#include <meerkat/svc/events.h>
#include <meerkat/svc/http-client.h>

struct http_events {
	/* Fills in the request for an event, with memory from a. */
	void (*request)(const void *data, struct mk_arena *a, const struct mk_event *e,
		struct mk_http_client_request *q);
	/* For a status other than 2xx: MK_EVENT_REFUSED, _DECLINED or _FAILED. *reason names the status, and
	 * may be replaced by a text in a that says more. */
	enum mk_event_state (*classify)(const void *data, struct mk_arena *a,
		const struct mk_http_client_response *res, const char **reason);
	const void *data;
};
/* MK_EVENT_FAILED for a status that is about the whole service, else MK_EVENT_DECLINED. */
enum mk_event_state http_events_state(int status);
/* An implementation of mk_events_to.tell. No further request starts after the first failure. Returns the
 * reason for that failure, in a, or NULL. */
const char *http_events_post(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n,
	const struct http_events *how);

#endif
