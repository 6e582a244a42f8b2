/*
 * web-page/shared-login.h - the routes of the login that the web chat and the account page share
 *
 * Each of the two serves them in its own folder, so neither needs the other, or http-api.
 */
#ifndef WEB_PAGE_SHARED_LOGIN_H
#define WEB_PAGE_SHARED_LOGIN_H

#include <meerkat/svc/http.h>

/* mk_http_page.order of the two pages, by which they are recognized. */
enum { PAGE_ORDER_CHAT = 10, PAGE_ORDER_ACCOUNT = 50 };

static inline const char *shared_login_page(const struct mk_http_page_link *links, uint32_t order)
{
	while (links != NULL && links->page->order != order)
		links = links->next;
	return links != NULL ? links->path : NULL;
}

/* GET: {"chat": PATH, "account": PATH}, as far as they are served. An ended session gets 401. */
void shared_login_show(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
/* POST with a password: {"name": ADDRESS, "session": SECRET}. DELETE with the session ends it. */
void shared_login_change(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
	struct mk_store *st);
/* Writes {"name": ADDRESS, key: secret}, or the error err of a function for sessions. */
void shared_login_write(const struct mk_http *h, struct mk_http_req *r, int err, const char *key,
	const char *secret);

#define SHARED_LOGIN_FLAGS \
	(MK_HTTP_LIMITED_SESSIONS | MK_HTTP_AS_USER | MK_HTTP_PROBLEMS | MK_HTTP_ALWAYS_ADMITTED)
/* Two struct mk_http_route, for "FOLDER/session". */
#define SHARED_LOGIN_ROUTES(route_name, route_path)                                                   \
	{ .methods = MK_HTTP_GET,                                                                     \
		.flags = SHARED_LOGIN_FLAGS | MK_HTTP_GUESTS,                                         \
		.name = (route_name),                                                                 \
		.path = (route_path),                                                                 \
		.auth = MK_HTTP_ACCOUNT,                                                              \
		.fn = shared_login_show },                                                            \
	{                                                                                             \
		.methods = MK_HTTP_POST | MK_HTTP_DELETE, .name = (route_name), .path = (route_path), \
		.flags = SHARED_LOGIN_FLAGS | MK_HTTP_SHORT_NAMES | MK_HTTP_AT_HOME,                  \
		.auth = MK_HTTP_ACCOUNT, .body_max = 1024, .stored_fn = shared_login_change           \
	}

#endif
