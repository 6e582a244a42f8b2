/*
 * invite/page.c - the page that a browser shows for an invitation (XEP-0379 3.3, XEP-0401 4.2)
 *
 * It needs no script, and sends the browser nowhere by itself: the token is in its address.
 */
#include <meerkat/carry.h>
#include <meerkat/fair.h>
#include <meerkat/svc/http.h>

#include "invite.h"

#define PATH "/invite/"

static const struct { const char *system, *client, *url; } clients[] = {
	{ "Android", "Conversations", "https://conversations.im/" },
	{ "iPhone", "Monal", "https://monal-im.org/" },
	{ "iPad", "Monal", "https://monal-im.org/" },
	{ "Macintosh", "Monal", "https://monal-im.org/" },
	{ "Windows", "Gajim", "https://gajim.org/" },
	{ "Linux", "Dino", "https://dino.im/" },
};

static const char head[] = "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">"
	"<meta name=\"viewport\" content=\"width=device-width\"><title>Invitation</title><style>"
	"body{font:1.1em/1.5 sans-serif;max-width:30em;margin:3em auto;padding:0 1em}"
	"a.go{display:inline-block;padding:.6em 1.2em;border-radius:.4em;background:#1a5fb4;color:#fff;"
	"text-decoration:none}</style></head><body>\n";

static void add(const struct mk_http *h, struct mk_http_req *r, const char *text)
{
	h->write(r, mk_strz(text));
}

/* As text of HTML, or in a quoted attribute. */
static void add_escaped(const struct mk_http *h, struct mk_http_req *r, const char *text)
{
	for (; *text != '\0'; text++)
		switch (*text) {
		case '&': add(h, r, "&amp;"); break;
		case '<': add(h, r, "&lt;"); break;
		case '>': add(h, r, "&gt;"); break;
		case '"': add(h, r, "&quot;"); break;
		case '\'': add(h, r, "&#39;"); break;
		default: h->write(r, (struct mk_str){ text, 1 });
		}
}

static void add_client(const struct mk_http *h, struct mk_http_req *r)
{
	const char *agent = h->header(r, "User-Agent");

	for (size_t k = 0; agent != NULL && k < sizeof clients / sizeof clients[0]; k++)
		if (strstr(agent, clients[k].system) != NULL) {
			add(h, r, "<a href=\"");
			add(h, r, clients[k].url);
			add(h, r, "\">");
			add(h, r, clients[k].client);
			add(h, r, "</a>, or another one from the ");
			break;
		}
	add(h, r, "<a href=\"https://xmpp.org/software/\">list of XMPP apps</a>");
}

static void show(const struct mk_http *h, struct mk_http_req *r, const struct invite *v)
{
	add(h, r, "<h1>You are invited to chat</h1>\n<p>");
	add_escaped(h, r, v->inviter);
	add(h, r, v->flags & INVITE_CONTACT ? " wants to chat with you.</p>\n"
		: " invites you to have an account there.</p>\n");
	add(h, r, "<p><a class=\"go\" href=\"");
	add_escaped(h, r, invite_uri(h->arena(r), v));
	add(h, r, "\">Accept the invitation</a></p>\n<p>Nothing happens? Then install an app first: ");
	add_client(h, r);
	add(h, r, ". Come back to this page afterwards.</p>\n");
}

/* err: 0 if v is a valid invitation. */
static void write_page(const struct mk_http *h, struct mk_http_req *r, int err, const struct invite *v)
{
	h->set(r, "Content-Type", "text/html; charset=utf-8");
	h->set(r, "Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; "
		"frame-ancestors 'none'; form-action 'none'; base-uri 'none'");
	h->set(r, "Referrer-Policy", "no-referrer");
	h->set(r, "X-Content-Type-Options", "nosniff");
	h->set(r, "Cache-Control", "no-store");
	add(h, r, head);
	if (err == 0) {
		show(h, r, v);
	} else if (err == -MK_ENOENT) {
		h->status(r, 404);
		add(h, r, "<h1>This invitation is not valid</h1>\n"
			"<p>It was used, or its time is over. Ask for a new one.</p>\n");
	} else {
		h->status(r, 503);
		add(h, r, "<h1>Please try again in a moment</h1>\n");
	}
	add(h, r, "</body></html>\n");
}

/* In the request's arena. */
struct visit {
	const struct mk_http *http;
	struct mk_http_req *req;
	struct mk_str domain;
	const char *token;
	bool is_written;
};

static void look_up(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct visit *x = data;
	struct invite v;
	int err = strlen(x->token) < INVITE_TOKEN ? invite_read(st, x->domain, x->token, &v) : -MK_ENOENT;

	if (err == -MK_ENOENT)
		err = invite_find_elsewhere(i, st, x->domain, x->token, &v);
	else if (err == 0 && !invite_is_valid(&v))
		err = -MK_ENOENT;
	write_page(x->http, x->req, err < 0 ? err : 0, &v);
	x->is_written = true;
}

static void looked_up(struct mk_inst *i, void *data)
{
	const struct visit *x = data;

	(void)i;
	if (!x->is_written)
		write_page(x->http, x->req, -MK_ECLOSED, NULL);
	x->http->answer(x->req);
}

static void on_page(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	/* TOKEN at the domain itself, or DOMAIN/TOKEN at any host. */
	const char *rest = h->path(r) + strlen(PATH), *slash = strchr(rest, '/');
	struct visit *x = mk_arena_alloc(h->arena(r), sizeof *x);

	*x = (struct visit){ .http = h, .req = r, .token = slash != NULL ? slash + 1 : rest,
		.domain = slash != NULL ? (struct mk_str){ rest, (size_t)(slash - rest) }
			: mk_strz(h->host(r)) };
	if (mk_region_others() != 0)
		mk_region_job(i, look_up, looked_up, x);
	else
		mk_job_for(i, NULL, look_up, looked_up, x);
}

int page_start(struct mk_inst *i)
{
	static const struct mk_http_route v[] = { { .methods = MK_HTTP_GET, .name = "invite", .path = PATH,
		.flags = MK_HTTP_DOMAIN_IN_PATH, .auth = MK_HTTP_OPEN, .fn = on_page } };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(v);

	return mk_service_offer(i, "http-routes", 1, &routes);
}
