/*
 * http-client/url.c - addresses of web servers
 */
#include "url.h"

#include <curl/curl.h>

static const char *part(struct mk_arena *a, CURLU *u, CURLUPart which, unsigned flags)
{
	const char *copy;
	char *text;

	if (curl_url_get(u, which, &text, flags) != CURLUE_OK)
		return NULL;
	copy = mk_arena_strdup(a, text);
	curl_free(text);
	return copy;
}

bool url_read(struct mk_arena *a, const char *text, struct url *out)
{
	CURLU *u = curl_url();
	bool ok = false;

	if (u != NULL && curl_url_set(u, CURLUPART_URL, text, 0) == CURLUE_OK) {
		const char *scheme = part(a, u, CURLUPART_SCHEME, 0);

		*out = (struct url){ .is_https = mk_streq(scheme, "https"),
			.has_user = part(a, u, CURLUPART_USER, 0) != NULL,
			.host = part(a, u, CURLUPART_HOST, 0),
			.port = part(a, u, CURLUPART_PORT, CURLU_DEFAULT_PORT) };
		ok = (out->is_https || mk_streq(scheme, "http")) && out->host != NULL && out->port != NULL;
	}
	curl_url_cleanup(u);
	return ok;
}

const char *url_fault(const char *text)
{
	struct mk_arena *a = mk_arena_new();
	const char *why = NULL;
	struct url u;

	if (!url_read(a, text, &u))
		why = "is no address like https://users.example.org/";
	else if (u.has_user)
		why = "must not have a password in it";
	mk_arena_free(&a);
	return why;
}
