/*
 * web-page/web-page.h - serves a web page whose files embed.sh has compiled into the plugin
 */
#ifndef WEB_PAGE_H
#define WEB_PAGE_H

#include <meerkat/svc/http.h>

struct web_page_file {
	const char *name, *type;
	const char *etag;
	const unsigned char *bytes;
	size_t n;
	const unsigned char *gzip;     /* the same, compressed                  */
	size_t gzip_n;
};
/* Generated. Ends with name == NULL. */
extern const struct web_page_file web_page_files[];

static inline const struct web_page_file *web_page_find(const char *name)
{
	const struct web_page_file *f = web_page_files;

	while (f->name != NULL && strcmp(f->name, name) != 0)
		f++;
	return f->name != NULL ? f : NULL;
}

/* Answers with that file, or with 404. */
void web_page_send(const struct mk_http *h, struct mk_http_req *r, const char *name);
void web_page_serve(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
void web_page_redirect(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
/* Answers with the name, logo and links of the domain (branding.c). */
void web_page_send_branding(const struct mk_http *h, struct mk_http_req *r);

/* Two struct mk_http_route. folder has one segment: "/console". */
#define WEB_PAGE_ROUTES(route_name, folder, description) \
	{ .methods = MK_HTTP_GET, .name = (route_name), .path = folder "/", .fn = web_page_serve, \
	  .page = (description) }, \
	{ .methods = MK_HTTP_GET, .name = (route_name), .path = (folder), .fn = web_page_redirect }

#endif
