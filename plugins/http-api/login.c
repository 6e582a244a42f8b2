/*
 * http-api/login.c - POST and DELETE /api/v1/login: a web page opens and ends its session. Runs in a job.
 */
#include "../lib/json-members/json_members.h"
#include "http-api.h"

static void refuse(const struct mk_http *h, struct mk_http_req *r, const char *code, const char *detail)
{
	h->status(r, api_status(code, detail));
	h->set(r, "Content-Type", API_PROBLEM);
	h->write(r, api_problem(h->arena(r), api_status(code, detail), code, detail));
}

static void log_in(const struct mk_http *h, struct mk_http_req *r, struct mk_store *st)
{
	const char *secret = NULL;

	if (!api_is_json(call_new(h, r))) {
		refuse(h, r, "invalid", "the request must be of type " API_JSON);
	} else if (h->session_open(r, st, &secret) == -MK_EPERM) {
		refuse(h, r, "not-allowed", "only a password opens a session");
	} else {
		struct mk_json *answer = mk_json_object();

		/* Without a session the page goes on with the password, so it works while storage is down. */
		mk_json_put(answer, "session",
			secret != NULL ? mk_json_new_text(mk_strz(secret)) : mk_json_new_null());
		json_put_text(answer, "name", h->asker(r)->name);
		h->set(r, "Content-Type", API_JSON);
		h->write(r, json_finish(h->arena(r), &answer));
	}
}

static void log_out(const struct mk_http *h, struct mk_http_req *r, struct mk_store *st)
{
	int err = h->session_close(r, st);

	if (err == -MK_EPERM)
		refuse(h, r, "invalid", "the request has no session");
	else if (err < 0)
		refuse(h, r, "try-again", "the session can't be ended, because storage does not answer");
	else
		h->status(r, 204);
}

void on_login(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r, struct mk_store *st)
{
	h->set(r, "Cache-Control", "no-store");
	if (h->method(r) == MK_HTTP_POST)
		log_in(h, r, st);
	else
		log_out(h, r, st);
}
