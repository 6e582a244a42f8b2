/*
 * webhook/request.c - reads an HTTP request, and passes it to the room's home. On the connection's worker.
 */
#include "webhook.h"

#include <meerkat/region.h>
#include <meerkat/utf8.h>
#include <strings.h>

#include "slack.h"

enum { TIMEOUT_MS = 30 * 1000 };

struct request { const struct mk_http *http; struct mk_http_req *req; };

static void respond(struct mk_inst *i, const struct request *x, int status, const char *text)
{
	mk_metric_add(i, status == 200 ? M_POSTED : M_REFUSED, 1);
	x->http->status(x->req, status);
	if (status == 429)
		x->http->set(x->req, "Retry-After", "60");
	x->http->set(x->req, "Content-Type", "text/plain; charset=utf-8");
	x->http->write(x->req, mk_strz(text));
	x->http->answer(x->req);
}

static void on_reply(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *request)
{
	int error = replies != NULL && n != 0 ? replies->err : -MK_ECLOSED;

	if (error == 0)
		respond(i, request, 200, "ok");        /* Slack's clients compare the whole body */
	else if (error == -MK_EAUTH)
		respond(i, request, 404, "There is no such webhook.\n");
	else if (error == -MK_ELIMIT)
		respond(i, request, 429, "Too many messages.\n");
	else if (error == -MK_EINVAL)
		respond(i, request, 413, "The text is too long for this room.\n");
	else
		respond(i, request, 503, "The room has not confirmed the message.\n");
}

static bool has_type(const struct request *x, const char *type)
{
	const char *given = x->http->header(x->req, "Content-Type");

	return given != NULL && strncasecmp(given, type, strlen(type)) == 0;
}

/* Slack truncates a long message, so its senders neither limit the length nor retry with less. */
static struct mk_str read_slack(struct mk_arena *a, struct mk_str json, size_t max)
{
	static const char mark[] = "\n[truncated]";
	struct mk_str text = slack_text(a, json);

	if (text.n <= max || max < sizeof mark)
		return text;
	text = mk_utf8_cut(text, max - strlen(mark));
	return mk_strz(mk_arena_printf(a, "%.*s%s", (int)text.n, text.p, mark));
}

/* p is NULL if the body is malformed. */
static struct mk_str read_text(const struct request *x, size_t max)
{
	struct mk_arena *a = x->http->arena(x->req);
	struct mk_str body = x->http->body(x->req);
	const char *payload;

	if (has_type(x, "text/"))
		return body;
	/* Many senders label their JSON as a form, or not at all. */
	if (has_type(x, "application/json") || (body.n != 0 && body.p[0] == '{'))
		return read_slack(a, body, max);
	if (!has_type(x, "application/x-www-form-urlencoded"))
		return x->http->header(x->req, "Content-Type") == NULL ? body : MK_STR_NONE;
	payload = x->http->form(x->req, "payload");
	return payload != NULL ? read_slack(a, mk_strz(payload), max)
		: mk_strz(x->http->form(x->req, "text"));
}

static void send_home(struct mk_inst *i, struct request *x, const struct mk_jid *room, const char *secret)
{
	const struct settings *c = mk_inst_conf(i);
	struct mk_arena *a = x->http->arena(x->req);
	struct mk_str text = read_text(x, (size_t)c->max_text);
	char *bytes;

	while (text.n != 0 && (text.p[text.n - 1] == '\n' || text.p[text.n - 1] == '\r'))
		text.n--;
	if (text.n == 0 || !mk_utf8_valid(text.p, text.n)) {
		respond(i, x, 400, "Expected UTF-8 as text/plain, as the field 'text' of a URL-encoded form, "
			"or as a JSON object with 'text', 'blocks' or 'attachments'.\n");
		return;
	}
	if (text.n > (size_t)c->max_text) {
		respond(i, x, 413, mk_arena_printf(a, "The text exceeds %d bytes.\n", (int)c->max_text));
		return;
	}
	bytes = mk_arena_alloc(a, HASH_BYTES + text.n);
	mk_hash_digest(MK_SHA256, secret, strlen(secret), bytes);
	memcpy(bytes + HASH_BYTES, text.p, text.n);
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "post",
		.node = MK_CLUSTER_HOME, .about = room, .bytes = { bytes, HASH_BYTES + text.n } };
	mk_region_ask(i, &m, TIMEOUT_MS, on_reply, x);
}

void request_handle(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct request *x = mk_arena_alloc(h->arena(r), sizeof *x);
	const char *path = h->path(r) + strlen(WEBHOOK_PATH);
	size_t slash = strcspn(path, "/");
	struct mk_str address = unbase64url(h->arena(r), (struct mk_str){ path, slash });
	struct mk_jid *room = NULL;
	struct mk_inst *rooms;

	*x = (struct request){ h, r };
	if (path[slash] == '/' && address.n != 0 && mk_jid_parse(address, &room) == 0 &&
	    rooms_of(i, room, &rooms) != NULL)
		send_home(i, x, room, path + slash + 1);
	else
		on_reply(i, &(struct mk_cluster_reply){ .err = -MK_EAUTH }, 1, x);
	mk_jid_unref(&room);
}
