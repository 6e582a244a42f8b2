#include "post.h"

#include <strings.h>

/* Twice the requests that one account can have under way, so that it can't occupy all connections. */
static const struct mk_http_policy *policy_of(const char *)
{
	static const struct mk_http_policy policy = { .size = sizeof policy, .max_connections = 16 };

	return &policy;
}

const struct mk_http_policy_svc post_policies = { sizeof post_policies, policy_of };

const char *post_origin(struct mk_arena *a, const char *url)
{
	static const char scheme[] = "https://";
	size_t n = sizeof scheme - 1;

	if (strncasecmp(url, scheme, n) != 0)
		return NULL;
	n += strcspn(url + n, "/?#");
	/* The URL must not contain a user name or password. */
	return n == sizeof scheme - 1 || memchr(url, '@', n) != NULL ? NULL : mk_arena_strndup(a, url, n);
}

struct mk_http_client_request post_request(struct mk_arena *a, const char *url, const char *authorization,
	int64_t ttl_s, struct mk_str body)
{
	const char **headers = mk_arena_alloc(a, 5 * sizeof *headers);

	headers[0] = "Content-Encoding: aes128gcm";
	headers[1] = "Urgency: high";
	headers[2] = mk_arena_printf(a, "TTL: %lld", (long long)ttl_s);
	headers[3] = mk_arena_printf(a, "Authorization: %s", authorization);
	/* Nothing is sent twice, so a circuit breaker would only lose notifications. */
	return (struct mk_http_client_request){ .size = sizeof(struct mk_http_client_request), .url = url,
		.flags = MK_HTTP_CLIENT_DISCARD_BODY | MK_HTTP_CLIENT_NO_BREAKER, .headers = headers,
		.content_type = "application/octet-stream", .body = body };
}
