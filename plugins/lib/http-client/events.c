/*
 * http-client/events.c - posts events to a web service, those of one user in order
 */
#include "events.h"

struct round {
	struct mk_inst *inst;
	struct mk_arena *arena;
	const struct http_events *how;
	struct mk_event *event;
	uint32_t n;
	struct mk_http_client_request q;
	const char *why;               /* the first failure                     */
};

static const struct mk_http_client_request *next(void *data, void **tag_out)
{
	struct round *r = data;

	for (struct mk_event *e = r->event; r->why == NULL && e < r->event + r->n; e++) {
		bool has_turn = e->before == NULL || e->before->state == MK_EVENT_TAKEN ||
			e->before->state == MK_EVENT_REFUSED;

		if (e->state == MK_EVENT_WAITS && has_turn) {
			e->state = MK_EVENT_ASKED;
			/* The queue of events backs off by itself, so it needs no circuit breaker. */
			r->q = (struct mk_http_client_request){ .size = sizeof r->q,
				.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER };
			r->how->request(r->how->data, r->arena, e, &r->q);
			*tag_out = e;
			return &r->q;
		}
	}
	return NULL;
}

enum mk_event_state http_events_state(int status)
{
	bool is_general = status < 400 || status == 401 || status == 407 || status == 408 ||
		status == 429 || status == 503 || status == 504;

	return is_general ? MK_EVENT_FAILED : MK_EVENT_DECLINED;
}

static void done(void *data, void *tag, const struct mk_http_client_response *res)
{
	struct mk_event *e = tag;
	struct round *r = data;
	const char *reason;

	if (res->error == 0 && res->status >= 200 && res->status < 300) {
		e->state = MK_EVENT_TAKEN;
		return;
	}
	if (res->error < 0) {
		reason = mk_arena_strdup(r->arena, res->reason);
		e->state = MK_EVENT_FAILED;
	} else {
		reason = mk_arena_printf(r->arena, "the answer is %d", res->status);
		e->state = r->how->classify(r->how->data, r->arena, res, &reason);
	}
	if (e->state == MK_EVENT_REFUSED)
		mk_event_refuse(r->inst, e, reason);
	else if (r->why == NULL)
		r->why = reason;
}

const char *http_events_post(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n,
	const struct http_events *how)
{
	struct round r = { .inst = i, .arena = a, .how = how, .event = e, .n = n };
	const struct mk_http_client_batch batch = { sizeof batch, next, done, &r };

	mk_http_client_call_many(i, &batch);
	return r.why;
}
