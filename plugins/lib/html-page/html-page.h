/*
 * html-page/html-page.h - writes a page that needs no script, in the look of all pages
 *
 * None of these sends the answer.
 */
#ifndef HTML_PAGE_H
#define HTML_PAGE_H

#include <meerkat/svc/branding.h>
#include <meerkat/svc/http.h>

#include "language.h"

struct html {
	const struct mk_http *http;
	struct mk_http_req *req;
	enum language language;
	bool has_script;               /* html_begin allows this site's script files */
	struct mk_branding branding;
};

/* In the visitor's language, and with the branding of the host name's domain. Not in jobs. */
struct html html_for(const struct mk_http *h, struct mk_http_req *r);
/* For use as text, or as the value of a quoted attribute. */
const char *html_escape(const struct html *p, const char *text);
/* Adds markup, like printf. It escapes nothing. */
#define HTML_ADD(p, ...) \
	(p)->http->write((p)->req, mk_strz(mk_arena_printf((p)->http->arena((p)->req), __VA_ARGS__)))

/* Sets the header fields, and writes everything up to the heading. title is plain text. */
void html_begin(const struct html *p, const char *title);
void html_end(const struct html *p);
/* links: from mk_http.pages. */
void html_add_pages(const struct html *p, const struct mk_http_page_link *links, bool with_admin_pages);
/* Apps to install. Those for the visitor's system come first. */
void html_add_apps(const struct html *p);

#endif
