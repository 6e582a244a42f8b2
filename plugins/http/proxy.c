/*
 * http/proxy.c - requests that come through a reverse proxy
 *
 * While such a request is served, its link has the visitor's address, so limits, logs and the streams of
 * WebSocket and BOSH need not know of the proxy. A proxy may use one connection for many visitors, so the
 * link gets its own address back with each answer. On the connection's worker.
 */
#include "http.h"

#include <meerkat/descriptors.h>

#include <strings.h>

#include "forwarded.h"

static bool is_listed(const struct mk_conf_list *networks, const char *address)
{
	for (uint32_t k = 0; k < networks->n; k++)
		if (mk_address_is_in(address, networks->v[k]))
			return true;
	return false;
}

/* A direct client would name the listener's own port in Host. */
static bool has_public_host(const struct settings *s, const struct mk_http_req *r)
{
	const char *name = s->public_url != NULL ? s->public_url + strlen("https://") : "";
	size_t n = strlen(r->authority);

	return n > 0 && strncasecmp(name, r->authority, n) == 0 && strchr(":/", name[n]) != NULL;
}

bool http_is_proxied(const struct settings *s, const struct mk_http_req *r)
{
	static const char *const fields[] = { "Forwarded", "X-Forwarded-For", "X-Forwarded-Host",
		"X-Forwarded-Proto", "X-Real-IP", "Via" };
	const char *connection = http_functions.header(r, "Connection");

	for (size_t k = 0; k < sizeof fields / sizeof *fields; k++)
		if (http_functions.header_count(r, fields[k]) > 0)
			return true;
	/* nginx's proxy_pass without further settings. Clients do not say close in HTTP/1.0, where it is
	 * the default. */
	if (r->head.minor == 0 && connection != NULL && http_list_has(mk_strz(connection), "close"))
		return true;
	return has_public_host(s, r);
}

/* The last hop that is no trusted proxy, or the first one if all are. False: the request names none. */
static bool find_visitor(const struct settings *s, const struct mk_http_req *r, struct http_hop *out)
{
	for (uint32_t k = 0; k < s->proxy_headers.n; k++) {
		const char *name = s->proxy_headers.v[k], *field = http_functions.header(r, name);
		struct mk_str list = mk_strz(field);
		bool is_found = false;

		while (http_hop_pop(&list, strcasecmp(name, "Forwarded") == 0, out)) {
			is_found = true;
			if (!is_listed(&s->trusted_proxies, out->address))
				break;
		}
		if (is_found)
			return true;
	}
	return false;
}

/* A visitor can claim to be on loopback if the proxy passes the field on unchanged. */
static bool is_trusted_visitor(const struct settings *s, const char *address)
{
	return is_listed(&s->trusted, address) && !mk_address_is_in(address, "127.0.0.0/8") &&
	       !mk_address_is_in(address, "::1");
}

int http_proxy_enter(const struct settings *s, struct mk_http_req *r)
{
	struct mk_link *l = http_conn_link(r->conn);
	const char *peer = mk_link_remote(l);
	uint16_t peer_port = mk_link_remote_port(l);
	struct http_hop visitor;

	r->has_trusted_peer = is_listed(&s->trusted, peer);
	if (!is_listed(&s->trusted_proxies, peer) || !find_visitor(s, r, &visitor)) {
		r->is_trusted = r->has_trusted_peer && !http_is_proxied(s, r);
		return 0;
	}
	if (*visitor.address == '\0') {
		mk_log(http_conn_inst(r->conn), MK_DEBUG, "a proxy named no valid address of its client",
			"remote=%s", peer);
		return 0;
	}
	if (mk_link_set_remote(l, visitor.address, visitor.port) < 0) {
		mk_log(http_conn_inst(r->conn), MK_DEBUG, "a proxy's client has too many connections",
			"remote=%s", visitor.address);
		return 429;
	}
	r->proxy = mk_arena_strdup(r->arena, peer);
	r->proxy_port = peer_port;
	r->is_trusted = is_trusted_visitor(s, visitor.address);
	return 0;
}

void http_proxy_leave(struct mk_http_req *r)
{
	if (r->proxy == NULL)
		return;
	mk_link_set_remote(http_conn_link(r->conn), r->proxy, r->proxy_port);
	mk_link_set_consumer(http_conn_link(r->conn), NULL);
}

const struct mk_conf_list *http_proxies(const void *conf)
{
	return &((const struct settings *)conf)->trusted_proxies;
}
