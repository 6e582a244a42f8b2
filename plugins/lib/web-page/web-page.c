/*
 * web-page/web-page.c - serves the embedded files. Runs on workers, and has no state.
 */
#include "web-page.h"

#include "../static-file/encoding.h"
#include "login-provider.h"

/* Nothing from elsewhere, and no text can become a script. */
#define POLICY "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " \
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

void web_page_send(const struct mk_http *h, struct mk_http_req *r, const char *name)
{
	const struct web_page_file *f = web_page_find(name);
	const char *known = h->header(r, "If-None-Match");

	if (mk_streq(name, "branding.json")) {
		web_page_send_branding(h, r);
		return;
	}
	if (mk_streq(name, "lib/provider.json")) {
		login_provider_send(h, r);
		return;
	}
	if (f == NULL) {
		h->status(r, 404);
		h->answer(r);
		return;
	}
	const bool wants_gzip = negotiate_gzip(h, r);

	h->set(r, "Content-Type", f->type);
	h->set(r, "ETag", wants_gzip ? mk_arena_printf(h->arena(r), "W/%s", f->etag) : f->etag);
	h->set(r, "Cache-Control", "no-cache");
	h->set(r, "Content-Security-Policy", POLICY);
	h->set(r, "Referrer-Policy", "no-referrer");
	h->set(r, "Cross-Origin-Opener-Policy", "same-origin");
	if (known != NULL && strstr(known, f->etag) != NULL)
		h->status(r, 304);
	else if (wants_gzip && h->set(r, "Content-Encoding", "gzip") == 0)
		h->write(r, (struct mk_str){ (const char *)f->gzip, f->gzip_n });
	else
		h->write(r, (struct mk_str){ (const char *)f->bytes, f->n });
	h->answer(r);
}

void web_page_serve(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	const char *slash = strchr(h->path(r) + 1, '/');

	web_page_send(h, r, slash == NULL ? "" : slash[1] != '\0' ? slash + 1 : "index.html");
}

void web_page_redirect(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	h->status(r, 308);
	h->set(r, "Location", mk_arena_printf(h->arena(r), "%s/", h->path(r)));
	h->answer(r);
}
