/*
 * http/redirect.c - finds the listener that clients are sent to: from port 80, and by other plugins' links
 *
 * Only pages and paths without a route are redirected, so ACME's challenges, health checks and APIs stay.
 */
#include "http.h"

#include <meerkat/running.h>
#include <meerkat/svc/http-url.h>

struct target { struct mk_http_req *req; uint16_t port; const char *origin; };

/* Port 443 wins, and then the lowest one that has the home page. */
static void consider(void *arg, uint16_t port, bool has_tls, const void *conf)
{
	const struct settings *s = conf;
	struct target *t = arg;
	struct mk_arena *a = t->req->arena;

	if (!has_tls || t->port == 443)
		return;
	if (port != 443 && (!http_serves(s, "home") || (t->port != 0 && t->port < port)))
		return;
	t->port = port;
	if (s->public_url != NULL)
		t->origin = mk_arena_strdup(a, s->public_url);
	else if (port == 443)
		t->origin = mk_arena_printf(a, "https://%s", t->req->host);
	else
		t->origin = mk_arena_printf(a, "https://%s:%u", t->req->host, port);
}

static bool listener_redirects(const struct settings *s, const struct mk_http_req *r)
{
	const struct mk_link *l = http_conn_link(r->conn);

	if (mk_link_is_encrypted(l))
		return false;
	if (s->routes.n != 0 && http_serves(s, "redirect"))
		return true;
	/* A proxy may have done TLS already, and a redirect would then come back here. */
	return mk_link_port(l) == 80 && s->public_url == NULL && !http_is_proxied(s, r);
}

bool http_redirect(struct mk_inst *i, const struct settings *s, struct mk_http_req *r)
{
	struct target t = { .req = r, .origin = s->public_url };

	if (!(r->method & (MK_HTTP_GET | MK_HTTP_HEAD)) || *r->host == '\0' || !listener_redirects(s, r))
		return false;
	if (t.origin == NULL)
		mk_transport_listeners_each(i, consider, &t);
	return t.origin != NULL && http_functions.set(r, "Location", mk_arena_printf(r->arena, "%s%.*s%s%s",
		t.origin, (int)r->head.path.n, r->head.path.p, *r->query != '\0' ? "?" : "", r->query)) == 0;
}

struct link_target { struct mk_arena *arena; const char *route, *url; unsigned rank; };

/* A public_url wins, then port 443, then the usual port 5281, and then the lowest one. */
static void consider_for_links(void *arg, uint16_t port, bool has_tls, const void *conf)
{
	const struct settings *s = conf;
	struct link_target *t = arg;
	const unsigned kind = s->public_url != NULL ? 0 : port == 443 ? 1 : port == 5281 ? 2 : 3;
	const unsigned rank = kind << 16 | port;

	if ((!has_tls && s->public_url == NULL) || !http_serves(s, t->route) ||
		(t->url != NULL && t->rank <= rank))
		return;
	t->rank = rank;
	if (s->public_url != NULL)
		t->url = mk_arena_strdup(t->arena, s->public_url);
	else if (port == 443)
		t->url = "https://@HOST@";
	else
		t->url = mk_arena_printf(t->arena, "https://@HOST@:%u", port);
}

static const char *base_url(struct mk_inst *i, struct mk_arena *a, const char *route)
{
	struct link_target t = { .arena = a, .route = route };

	mk_transport_listeners_each(i, consider_for_links, &t);
	return t.url;
}

int http_offer_url(struct mk_inst *i)
{
	static const struct mk_http_url_svc svc = { sizeof svc, base_url };

	return mk_service_offer(i, MK_HTTP_URL, 1, &svc);
}
