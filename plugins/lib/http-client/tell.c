/*
 * http-client/tell.c - events to a web server
 */
#include "tell.h"

struct telling {
	struct web_call call;          /* first: ended() is told of it          */
	struct mk_event *event;
};
struct round {
	struct mk_arena *arena;
	const struct tell *how;
	struct mk_event *event;
	uint32_t n;
	const char *why;               /* the first failure                     */
};

static struct web_call *next(void *data)
{
	struct round *r = data;

	for (struct mk_event *e = r->event; r->why == NULL && e < r->event + r->n; e++) {
		bool has_turn = e->before == NULL || e->before->state == MK_EVENT_TAKEN ||
			e->before->state == MK_EVENT_REFUSED;

		if (e->state == MK_EVENT_WAITS && has_turn) {
			struct telling *t = mk_arena_alloc(r->arena, sizeof *t);

			e->state = MK_EVENT_ASKED;
			*t = (struct telling){ .event = e };
			r->how->request(r->how->data, r->arena, e, &t->call);
			return &t->call;
		}
	}
	return NULL;
}

static void ended(void *data, struct web_call *call, int err)
{
	struct mk_event *e = ((struct telling *)(void *)call)->event;
	struct round *r = data;

	if (err == 0 && call->status >= 200 && call->status < 300)
		e->state = MK_EVENT_TAKEN;
	else if (err == 0 && r->how->is_final(call))
		e->state = MK_EVENT_REFUSED;
	else
		e->state = MK_EVENT_FAILED;
	if (e->state == MK_EVENT_FAILED && r->why == NULL)
		r->why = err < 0 ? call->why : mk_arena_printf(r->arena, "the answer is %ld", call->status);
}

const char *tell_all(struct web *w, const struct web_conf *c, struct mk_arena *a, struct mk_event *e,
	uint32_t n, const struct tell *t)
{
	struct round r = { a, t, e, n, NULL };

	web_ask_many(w, c, a, &(struct web_many){ next, ended, &r });
	return r.why;
}
