/*
 * meerkat/svc/http-policy.h - what a web service asks of its clients
 *
 * A plugin that uses meerkat/svc/http-client.h can declare a policy for each service that it calls. The
 * client applies it to all requests of the plugin, including those that `meerkatctl check` makes for it.
 *
 *	static const struct mk_http_temporary temporary[] = { { 429, 429, 60000 }, { 500, 599, 0 }, { 0 } };
 *	static const struct mk_http_policy policy = { .size = sizeof policy, .temporary = temporary };
 *	static const struct mk_http_policy *policy_of(const char *group) { return &policy; }
 *	static const struct mk_http_policy_svc policies = { sizeof policies, policy_of };
 *
 *	mk_service_offer(i, MK_HTTP_POLICY("my-plugin"), 1, &policies);        // in start()
 *
 * The operator, not the plugin, chooses an outgoing proxy, in the settings of the plugin http-client. A
 * request that names its `addresses` never uses one.
 */
#ifndef MK_SVC_HTTP_POLICY_H
#define MK_SVC_HTTP_POLICY_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* The name to offer; plugin is the name of the offering plugin, as a string literal. */
#define MK_HTTP_POLICY(plugin) "http-policy:" plugin

/* A range of statuses after which another attempt may succeed. The layout never changes. */
struct mk_http_temporary {
	uint16_t first, last;
	/*
	 * The shortest delay before a retry. The response's retry_after_ms is at least this, so it also
	 * reaches a caller that retries by itself. After 429, it holds back the share as Retry-After does.
	 */
	uint32_t delay_ms;
};

struct mk_http_policy {
	uint32_t size;
	/* Connections of the group to one host and port; further requests wait. 0: only max_active limits
	 * them. A TLS connection takes about 4 MB. */
	uint32_t max_connections;
	/* Ends with first == 0. It replaces the statuses to which a request's `retries` applies; NULL keeps
	 * them. */
	const struct mk_http_temporary *temporary;
	/* For a service that refuses more streams than this on a new HTTP/2 connection. From the opening of a
	 * connection until the next result, it limits each connection of the group. 0: no such limit. */
	uint32_t first_streams;
	/* For a group with one host whose limit of streams is unknown. Only so many requests are
	 * under way until the first result after a pause, and while a new connection has had none. 0: no such
	 * limit. */
	size_t first_requests;
};

struct mk_http_policy_svc {
	uint32_t size;
	/* For requests of that group, which may be NULL: a policy in static memory, or NULL. Any thread. */
	const struct mk_http_policy *(*of)(const char *group);
};

/* The entry of policy->temporary that has the status, or NULL. */
static inline const struct mk_http_temporary *mk_http_policy_temporary(const struct mk_http_policy *policy,
	int status)
{
	for (const struct mk_http_temporary *t = policy->temporary; t != NULL && t->first != 0; t++)
		if (status >= t->first && status <= t->last)
			return t;
	return NULL;
}

MK_END_DECLS
#endif
