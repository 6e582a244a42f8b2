/*
 * check/connection.c - which connections to other services have TLS
 */
#include "check/connection.h"

#include <meerkat/url.h>
#include <stdio.h>
#include <strings.h>
#include "check/address.h"
#include "base/ban.h"

enum mk_tls_policy mk_tls_for(int policy, const char *host)
{
	if (*host == '/')
		return MK_TLS_DISABLE;
	if (policy != MK_TLS_AUTO)
		return (enum mk_tls_policy)policy;
	return strcasecmp(host, "localhost") == 0 || mk_address_is_loopback(host) ? MK_TLS_DISABLE
										  : MK_TLS_VERIFY;
}

void mk_connections_add(struct mk_connections *all, const struct mk_connection *c)
{
	all->visit(all, c);
}

void mk_connections_add_url(struct mk_connections *all, const char *key, const char *url)
{
	struct mk_url u;
	char host[256];

	if (url == NULL || mk_url_parse(url, &u) < 0)
		return;
	int bracket = *u.host.p == '[';

	snprintf(host, sizeof host, "%.*s", (int)u.host.n - 2 * bracket, u.host.p + bracket);
	const struct mk_connection c = { .size = sizeof c,
		.key = key,
		.host = host,
		.port = u.port,
		.tls = u.is_https ? MK_TLS_VERIFY : MK_TLS_DISABLE };

	mk_connections_add(all, &c);
}
