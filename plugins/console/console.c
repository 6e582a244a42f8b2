/*
 * console - a web page for administrators
 *
 * The files of page/ are in this plugin (embed.sh). They know nothing by themselves: the page asks the API of
 * http-api, in the name of whoever logs in there.
 */
#include <meerkat/svc/http.h>

#include "page.h"

#define PATH "/console/"

/* Nothing from elsewhere, and no text can become a script. */
#define POLICY "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " \
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

static const struct page_file *find(const char *name)
{
	const struct page_file *f = page_files;

	if (*name == '\0')
		name = "index.html";
	while (f->name != NULL && strcmp(f->name, name) != 0)
		f++;
	return f->name != NULL ? f : NULL;
}

static void serve(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct page_file *f = find(h->path(r) + sizeof PATH - 1);
	const char *known = h->header(r, "If-None-Match");

	(void)i;
	if (f == NULL) {
		h->status(r, 404);
		h->answer(r);
		return;
	}
	h->set(r, "Content-Type", f->type);
	h->set(r, "ETag", f->tag);
	h->set(r, "Cache-Control", "no-cache");
	h->set(r, "Content-Security-Policy", POLICY);
	h->set(r, "Referrer-Policy", "no-referrer");
	h->set(r, "Cross-Origin-Opener-Policy", "same-origin");
	if (known != NULL && strstr(known, f->tag) != NULL)
		h->status(r, 304);
	else
		h->write(r, (struct mk_str){ (const char *)f->bytes, f->n });
	h->answer(r);
}

static void lead_there(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	(void)i;
	h->status(r, 308);
	h->set(r, "Location", PATH);
	h->answer(r);
}

static int start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = {
		{ .methods = MK_HTTP_GET, .name = "console", .path = PATH, .fn = serve },
		{ .methods = MK_HTTP_GET, .name = "console", .path = "/console", .fn = lead_there },
	};
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);

	return mk_service_offer(i, "http-routes", 1, &routes);
}

static const char *const needs[] = { "http", "http-api", NULL };

MK_PLUGIN(console, "console", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "A web page for administrators.", .needs = needs, .start = start)
