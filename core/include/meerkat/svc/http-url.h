/*
 * meerkat/svc/http-url.h - "http-url/1": where clients reach a route of the plugin http
 *
 * Any thread.
 */
#ifndef MK_SVC_HTTP_URL_H
#define MK_SVC_HTTP_URL_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

#define MK_HTTP_URL "http-url"
struct mk_http_url_svc {
	uint32_t size;
	/*
	 * https://NAME[:PORT] in a, for mk_url_for_domain (meerkat/url.h). Of the listeners that serve the
	 * routes of this name, it takes one with public_url, or else one with TLS. NULL if there is none.
	 */
	const char *(*base)(struct mk_inst *i, struct mk_arena *a, const char *route);
};

/* The plugin's own setting, unless that is NULL; or else the listener's URL; or else the fallback. */
static inline const char *mk_http_base_url(struct mk_inst *i, struct mk_arena *a, const char *setting,
	const char *route, const char *fallback)
{
	struct mk_inst *http;
	const struct mk_http_url_svc *svc = (const struct mk_http_url_svc *)mk_service_get(i, MK_HTTP_URL, 1,
		&http);

	if (setting == NULL && svc != NULL)
		setting = svc->base(http, a, route);
	return setting != NULL ? setting : fallback;
}

MK_END_DECLS
#endif
