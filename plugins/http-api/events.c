/*
 * http-api/events.c - hands a request for an account's events to the plugin that has them
 */
#include "http-api.h"

#include <meerkat/svc/event-stream.h>
#include <strings.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/json-members/json_members.h"

static void refuse(const struct mk_http *h, struct mk_http_req *r, const char *code, const char *detail)
{
	const int status = mk_streq(code, "limit") ? 429 : api_status(code, detail);

	api_answer(call_new(h, r), status, API_PROBLEM, api_problem(h->arena(r), status, code, detail));
}

void api_answer_events(const struct call *c, const struct mk_cmd_told *told)
{
	const struct mk_event_stream_svc *svc = NULL;
	struct mk_json *rows = NULL;
	struct mk_jid *user = NULL;
	struct mk_inst *giver;

	if (mk_json_read(told->rows, NULL, &rows) == 0 &&
		mk_jid_parsez(json_text_at(mk_json_at(rows, 0), "user"), &user) == 0)
		svc = service_at(mk_jid_domain(user), MK_EVENT_STREAM, &giver);
	/* The plugin http can't tell when a web session ends. */
	if (strncasecmp(c->http->header(c->r, "Authorization"), "Session ", 8) == 0)
		refuse(c->http, c->r, "not-allowed", "an event stream needs a token or the password");
	else if (svc == NULL || c->http->link(c->r) == NULL)
		refuse(c->http, c->r, "try-again", "the plugin chat does not run for this account");
	else if (c->http->method(c->r) == MK_HTTP_HEAD)
		api_answer(c, 200, "text/event-stream", MK_STR_NONE);
	else
		svc->open(giver, c->http, c->r, user, refuse);
	mk_jid_unref(&user);
	mk_json_free(&rows);
}
