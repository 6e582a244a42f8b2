/*
 * http/routes.c - whose request it is, and the routes that we have ourselves
 *
 * Routes are what plugins offer as "http-routes"; ours are offered in the same
 * way. On the connection's worker.
 */
#include "http.h"
#include "workarounds.h"

#include <meerkat/domains.h>
#include <meerkat/escape.h>
#include <meerkat/server.h>
#include <stdio.h>

/* ---- finding ------------------------------------------------------------------------ */

bool http_serves(const struct settings *s, const char *route_name)
{
	for (uint32_t i = 0; i < s->routes.n; i++)
		if (strcmp(s->routes.v[i], route_name) == 0)
			return true;
	return s->routes.n == 0;
}

/* Of another plugin, whose struct may be older and shorter. */
static bool nth(const struct mk_http_routes *v, uint32_t i, struct mk_http_route *out)
{
	size_t n = v->route_size < sizeof *out ? v->route_size : sizeof *out;

	memset(out, 0, sizeof *out);
	memcpy(out, (const char *)v->v + (size_t)i * v->route_size, n);
	return out->name != NULL && out->path != NULL;
}

struct search {
	const struct settings *conf;
	struct mk_http_req *req;
	const char *only;              /* the route that another region's listener has admitted, or NULL */
	uint32_t methods;              /* of all routes of this path            */
	size_t found;                  /* length of the path of the best one; 0: none */
	uint32_t flags;                /* that a route must have                */
	bool is_fallback;              /* the turn of routes with matches()     */
};

/* "/a/" is as good as "/a". */
static bool fits(const char *route, const char *path)
{
	size_t n = strlen(route);

	if (n > 1 && route[n - 1] == '/')
		return strncmp(path, route, n) == 0;
	return strncmp(path, route, n) == 0 && (path[n] == '\0' || (n > 1 && strcmp(path + n, "/") == 0));
}

static uint32_t all_methods(uint32_t methods)
{
	return methods | MK_HTTP_OPTIONS | (methods & MK_HTTP_GET ? MK_HTTP_HEAD : 0);
}

static bool look(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_http_routes *v = fns;
	struct search *x = arg;

	for (uint32_t i = 0; i < v->n; i++) {
		struct mk_http_route r;
		if (!nth(v, i, &r) || (r.flags & x->flags) != x->flags ||
		    (r.matches != NULL) != x->is_fallback ||
		    !(r.matches != NULL ? r.matches(giver, x->req->host, x->req->path)
			: fits(r.path, x->req->path)) ||
		    !(x->only != NULL ? mk_streq(r.name, x->only) : http_serves(x->conf, r.name)))
			continue;
		if ((r.flags & MK_HTTP_CATCH_ALL) && !(all_methods(r.methods) & x->req->method) &&
		    mk_any_type_workaround(&wa_unknown_paths))
			continue;
		x->methods |= all_methods(r.methods);
		/* "/api/messages" says more than "/api/". */
		if (strlen(r.path) < x->found || !(all_methods(r.methods) & x->req->method) ||
		    (strlen(r.path) == x->found && !(x->req->route->flags & ~r.flags & MK_HTTP_YIELDS)))
			continue;
		struct mk_http_route *copy = mk_arena_alloc(x->req->arena, sizeof *copy);
		*copy = r;
		x->req->route = copy;
		x->req->giver = giver;
		x->found = strlen(r.path);
	}
	return true;
}

static void say_methods(struct mk_http_req *r, uint32_t methods)
{
	static const char *const names[] = { "GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS",
		"PATCH" };
	char text[64];
	int n = 0;

	for (unsigned b = 0; b < sizeof names / sizeof *names; b++)
		if (methods & 1u << b)
			n += snprintf(text + n, sizeof text - (size_t)n, "%s%s", n > 0 ? ", " : "",
				names[b]);
	http_functions.set(r, "Allow", text);
}

/* The domain whose routes a Host has: a service belongs to the domain that it is below. */
static struct mk_str domain_for(struct mk_http_req *r)
{
	struct mk_str domain = mk_strz(r->host), above;
	struct mk_jid *j;

	if (mk_jid_parse(domain, &j) < 0)
		return domain;
	above = mk_domain_type(j) == NULL ? mk_claim_domain(j) : MK_STR_NONE;
	if (above.n != 0)
		domain = mk_strz(mk_arena_strndup(r->arena, above.p, above.n));
	mk_jid_unref(&j);
	return domain;
}

/* DOMAIN of /WORD/DOMAIN/..., or none. */
static struct mk_str domain_in_path(const char *path)
{
	const char *begin = *path == '/' ? strchr(path + 1, '/') : NULL;
	const char *end = begin != NULL ? strchr(begin + 1, '/') : NULL;

	return end != NULL ? (struct mk_str){ begin + 1, (size_t)(end - begin - 1) } : MK_STR_NONE;
}

#define ANY_HOST_DOMAINS 100

struct any_host { struct mk_inst *inst; struct search *search; unsigned tried; };

static bool try_domain(const struct mk_jid *domain, void *arg)
{
	struct any_host *h = arg;

	mk_service_each(h->inst, mk_jid_domain(domain), "http-routes", 1, look, h->search);
	return h->search->methods == 0 && ++h->tried < ANY_HOST_DOMAINS;
}

static void find_for_any_host(struct mk_inst *i, struct search *x)
{
	x->flags = MK_HTTP_ANY_HOST;
	for (const char *dot = strchr(x->req->host, '.'); dot != NULL && x->methods == 0;
	     dot = strchr(dot + 1, '.'))
		mk_service_each(i, mk_strz(dot + 1), "http-routes", 1, look, x);
	if (x->methods == 0)
		mk_domains_each(try_domain, &(struct any_host){ .inst = i, .search = x });
}

static void find(struct mk_inst *i, struct search *x)
{
	struct mk_http_req *r = x->req;
	struct mk_str domain = domain_in_path(r->path);

	x->flags = MK_HTTP_DOMAIN_IN_PATH;
	if (domain.n != 0)
		mk_service_each(i, domain, "http-routes", 1, look, x);
	x->flags = 0;
	if (x->methods == 0)
		mk_service_each(i, domain_for(r), "http-routes", 1, look, x);
	if (x->methods == 0 && (r->method & (MK_HTTP_GET | MK_HTTP_HEAD)))
		find_for_any_host(i, x);
	x->flags = 0;
	x->is_fallback = true;
	if (x->methods == 0)
		mk_service_each(i, domain_for(r), "http-routes", 1, look, x);
	/* Handlers see the path without the added slash. */
	if (x->found != 0 && r->route->path[x->found - 1] != '/')
		r->path[x->found] = '\0';
	r->route_n = x->found;
}

const char *http_path_for_log(const struct mk_http_req *r)
{
	const char *slash = r->path[0] == '/' ? strchr(r->path + 1, '/') : NULL;
	/* Without a route, the first folder tells what the client has wanted. */
	size_t n = r->route_n > 1 ? r->route_n : slash != NULL ? (size_t)(slash + 1 - r->path) : 1;

	return strlen(r->path) <= n ? r->path : mk_arena_printf(r->arena, "%.*s...", (int)n, r->path);
}

bool http_allows(const struct mk_http_req *r, const char *category)
{
	char word[64];

	snprintf(word, sizeof word, " %s ", category);
	return r->categories == NULL || strstr(r->categories, word) != NULL;
}

/* Each one only once, so that all fit into the note for another region. */
static void take_categories(struct mk_http_req *r, const struct mk_conf_list *allowed)
{
	r->categories = allowed->n != 0 ? " " : NULL;
	for (uint32_t k = 0; k < allowed->n; k++)
		if (!http_allows(r, allowed->v[k]))
			r->categories = mk_arena_printf(r->arena, "%s%s ", r->categories, allowed->v[k]);
}

const char *http_route_note(const struct mk_http_req *r)
{
	return mk_arena_printf(r->arena, "%s%s", r->route->name, r->categories != NULL ? r->categories : "");
}

int http_route(struct mk_inst *i, const struct settings *s, struct mk_http_req *r)
{
	const char *note = mk_link_carried_note(http_conn_link(r->conn));
	struct search x = { .conf = s, .req = r };

	if (note != NULL) {
		x.only = mk_arena_strndup(r->arena, note, strcspn(note, " "));
		r->categories = strchr(mk_arena_strdup(r->arena, note), ' ');
	} else {
		take_categories(r, &s->allowed_categories);
	}
	if (r->head.form == HTTP_AUTHORITY)
		return 501;            /* we are no proxy                       */
	if (r->head.form == HTTP_ASTERISK)
		return 204;
	find(i, &x);
	if ((x.found == 0 || r->route->page != NULL || r->route->fn == http_on_home) &&
	    http_redirect(i, s, r))
		return 302;
	if (x.methods == 0)
		return 404;
	if (r->method == 0)
		return 501;
	if (x.found == 0) {
		say_methods(r, x.methods);
		return 405;
	}
	if (r->method == MK_HTTP_OPTIONS && !(r->route->methods & MK_HTTP_OPTIONS)) {
		say_methods(r, x.methods);
		return 204;            /* before a script may say who it is     */
	}
	return http_authorize(i, s, r);
}

bool http_route_relayed(struct mk_inst *i, struct mk_http_req *r)
{
	static const struct settings all_routes;
	struct search x = { .conf = &all_routes, .req = r };

	find(i, &x);
	return x.found != 0;
}

/* ---- pages ------------------------------------------------------------------------------- */

struct page_list { struct mk_arena *arena; const struct settings *conf; struct mk_http_page_link *first; };

static bool add_pages(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_http_routes *v = fns;
	struct page_list *x = arg;

	(void)giver;
	for (uint32_t i = 0; i < v->n; i++) {
		struct mk_http_page_link **at = &x->first, *link;
		struct mk_http_route r;

		if (!nth(v, i, &r) || r.page == NULL || !http_serves(x->conf, r.name))
			continue;
		while (*at != NULL && (*at)->page->order <= r.page->order)
			at = &(*at)->next;
		link = mk_arena_alloc(x->arena, sizeof *link);
		*link = (struct mk_http_page_link){ *at, mk_arena_strdup(x->arena, r.path), r.page };
		*at = link;
	}
	return true;
}

const struct mk_http_page_link *http_pages(struct mk_http_req *r)
{
	const struct mk_link *l = http_functions.link(r);
	struct page_list x = { .arena = r->arena, .conf = l != NULL ? mk_link_conf(l) : NULL };

	if (x.conf != NULL)
		mk_service_each(http_conn_inst(r->conn), domain_for(r), "http-routes", 1, add_pages, &x);
	return x.first;
}

/* ---- health ------------------------------------------------------------------------------ */

static void on_metrics(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
	struct mk_store *st)
{
	const char *accept = h->header(r, "Accept");
	bool is_plain = accept != NULL && strstr(accept, "text/plain") != NULL &&
		strstr(accept, "application/openmetrics-text") == NULL;

	(void)i;
	(void)st;
	h->set(r, "Content-Type", is_plain ? "text/plain; version=0.0.4; charset=utf-8"
		: "application/openmetrics-text; version=1.0.0; charset=utf-8");
	h->set(r, "Vary", "Accept");
	h->set(r, "Cache-Control", "no-store");
	h->write(r, is_plain ? mk_metrics_write_plain(h->arena(r)) : mk_metrics_write(h->arena(r)));
}

/* The metrics are served under one spelling, so that a proxy's rule for /metrics covers them. */
static void on_metrics_slash(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	bool is_exact = mk_streq(r->path, "/metrics/");

	(void)i;
	http_req_plain(r, is_exact ? 308 : 404);
	if (is_exact)
		h->set(r, "Location", "../metrics");
	h->answer(r);
}

/* ---- host-meta (RFC 6415, XEP-0156) ------------------------------------------------------- */

struct listing {
	struct mk_http_req *req;
	const struct settings *conf;
	struct mk_elem *xrd;           /* XML, or                               */
	unsigned n;                    /* JSON: links so far                    */
};

static void json_text(struct mk_http_req *r, const char *z)
{
	struct mk_buf b = { 0 };

	mk_buf_add_json_string(&b, mk_strz(z));
	http_functions.write(r, (struct mk_str){ b.p, b.n });
	mk_buf_free(&b);
}

/* Links must be of TLS (XEP-0156 2.2): what our own is, or what the operator says. */
static const char *link_of(const struct listing *x, const struct mk_http_route *route)
{
	const char *at = x->conf->public_url;

	if (at != NULL)
		at += strlen("https://");
	else if (mk_link_is_encrypted(http_conn_link(x->req->conn)))
		at = x->req->authority;
	else
		return NULL;
	return mk_arena_printf(x->req->arena, "%s://%s%s", route->scheme, at, route->path);
}

static bool list_links(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_http_routes *v = fns;
	struct listing *x = arg;

	(void)giver;
	for (uint32_t i = 0; i < v->n; i++) {
		struct mk_http_route r;
		const char *href;
		if (!nth(v, i, &r) || r.rel == NULL || !http_serves(x->conf, r.name) ||
		    (href = link_of(x, &r)) == NULL)
			continue;
		if (x->xrd != NULL) {
			struct mk_elem *link = mk_elem_add(x->xrd, "Link", NULL);
			mk_elem_set(link, "rel", r.rel);
			mk_elem_set(link, "href", href);
			continue;
		}
		http_functions.write(x->req, x->n++ == 0 ? MK_STR_NONE : MK_STR(","));
		http_functions.write(x->req, MK_STR("{\"rel\":"));
		json_text(x->req, r.rel);
		http_functions.write(x->req, MK_STR(",\"href\":"));
		json_text(x->req, href);
		http_functions.write(x->req, MK_STR("}"));
	}
	return true;
}

/* The domain that the request names, if it is served here, or NULL: a reference. */
static struct mk_jid *domain_of(const struct mk_http_req *r)
{
	struct mk_jid *j;

	if (mk_jid_parse(mk_strz(r->host), &j) < 0)
		return NULL;
	if (mk_domain_type(j) == NULL)
		mk_jid_unref(&j);
	return j;
}

static void host_meta(struct mk_inst *i, struct mk_http_req *r, bool json)
{
	struct listing x = { .req = r, .conf = mk_link_conf(http_conn_link(r->conn)) };
	struct mk_jid *domain = domain_of(r);

	if (domain == NULL) {
		http_req_plain(r, 404);
		http_answer(r);
		return;
	}
	http_functions.set(r, "Cache-Control", "max-age=3600");
	if (json) {
		http_functions.set(r, "Content-Type", "application/json");
		http_functions.write(r, MK_STR("{\"links\":["));
	} else {
		http_functions.set(r, "Content-Type", "application/xrd+xml; charset=utf-8");
		x.xrd = mk_elem_new(r->arena, "XRD", "http://docs.oasis-open.org/ns/xri/xrd-1.0");
	}
	mk_service_each(i, mk_jid_domain(domain), "http-routes", 1, list_links, &x);
	mk_jid_unref(&domain);
	if (json) {
		http_functions.write(r, MK_STR("]}\n"));
	} else {
		http_functions.write(r, MK_STR("<?xml version='1.0' encoding='utf-8'?>\n"));
		http_functions.write(r, mk_elem_write(r->arena, x.xrd));
		http_functions.write(r, MK_STR("\n"));
	}
	http_answer(r);
}

static void on_host_meta(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	(void)h;
	host_meta(i, r, false);
}

static void on_host_meta_json(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	(void)h;
	host_meta(i, r, true);
}

static const struct mk_http_route own[] = {
	/* With matches() and MK_HTTP_YIELDS it comes last, even after a site of the plugin static. */
	{ .methods = MK_HTTP_GET, .name = "home", .path = "/", .flags = MK_HTTP_YIELDS | MK_HTTP_CATCH_ALL,
	  .matches = http_is_home, .fn = http_on_home },
	{ .methods = MK_HTTP_GET, .name = "health", .path = "/health", .fn = http_on_health },
	{ .methods = MK_HTTP_GET, .name = "ready", .path = "/ready", .fn = http_on_ready },
	{ .methods = MK_HTTP_GET, .name = "metrics", .path = "/metrics", .auth = MK_HTTP_NEAR,
	  .stored_fn = on_metrics },
	{ .methods = MK_HTTP_GET, .name = "metrics", .path = "/metrics/", .fn = on_metrics_slash },
	{ .methods = MK_HTTP_GET, .name = "host-meta", .path = "/.well-known/host-meta",
	  .flags = MK_HTTP_ALL_ORIGINS, .fn = on_host_meta },
	{ .methods = MK_HTTP_GET, .name = "host-meta", .path = "/.well-known/host-meta.json",
	  .flags = MK_HTTP_ALL_ORIGINS, .fn = on_host_meta_json },
};
const struct mk_http_routes http_own_routes = MK_HTTP_ROUTES(own);
