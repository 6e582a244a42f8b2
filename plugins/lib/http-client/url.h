/*
 * http-client/url.h - addresses of web servers
 */
#ifndef HTTP_CLIENT_URL_H
#define HTTP_CLIENT_URL_H

#include <meerkat/types.h>

struct url {
	bool is_https;                 /* else http                             */
	bool has_user;                 /* a name, perhaps with a password       */
	const char *host, *port;
};
/* All of *out is in a. false: it is no address of a web server. */
bool url_read(struct mk_arena *a, const char *text, struct url *out);
/* NULL: a setting may have it; else what is wrong with it. */
const char *url_fault(const char *text);

#endif
