/*
 * http/forwarded.c - the addresses in X-Forwarded-For and Forwarded (RFC 7239)
 */
#include "forwarded.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

#include "parse.h"

static bool is_escaped(struct mk_str s, size_t at)
{
	size_t backslashes = 0;

	while (backslashes < at && s.p[at - 1 - backslashes] == '\\')
		backslashes++;
	return backslashes % 2 == 1;
}

/* Removes and returns what follows the last separator outside of quotes. */
static struct mk_str pop(struct mk_str *list, char separator)
{
	struct mk_str last;
	bool is_quoted = false;
	size_t at = list->n;

	for (; at > 0 && (is_quoted || list->p[at - 1] != separator); at--)
		if (list->p[at - 1] == '"' && !is_escaped(*list, at - 1))
			is_quoted = !is_quoted;
	last = (struct mk_str){ list->p + at, list->n - at };
	list->n = at > 0 ? at - 1 : 0;
	return http_trimmed(last);
}

/* The value of the parameter "for", without its quotes. */
static struct mk_str node_of(struct mk_str element)
{
	while (element.n > 0) {
		struct mk_str pair = pop(&element, ';');

		if (pair.n <= 4 || strncasecmp(pair.p, "for=", 4) != 0)
			continue;
		if (pair.n > 6 && pair.p[4] == '"' && pair.p[pair.n - 1] == '"')
			return (struct mk_str){ pair.p + 5, pair.n - 6 };
		return (struct mk_str){ pair.p + 4, pair.n - 4 };
	}
	return MK_STR("");
}

/* "192.0.2.1", "192.0.2.1:80", "2001:db8::1", "[2001:db8::1]" or "[2001:db8::1]:80". */
static void read_node(struct mk_str node, struct http_hop *out)
{
	char text[INET6_ADDRSTRLEN + 32], *address = text, *colon;
	struct in6_addr ip;
	int64_t port;
	int family;

	*out = (struct http_hop){ .port = 0 };
	if (node.n >= sizeof text)
		return;
	memcpy(text, node.p, node.n);
	text[node.n] = '\0';
	colon = strchr(text, ':');
	if (text[0] == '[') {
		char *end = strchr(++address, ']');

		if (end == NULL || (end[1] != '\0' && end[1] != ':'))
			return;
		colon = end[1] == ':' ? end + 1 : NULL;
		*end = '\0';
	} else if (colon != strrchr(text, ':')) {
		colon = NULL;
	}
	if (colon != NULL)
		*colon = '\0';
	family = strchr(address, ':') != NULL ? AF_INET6 : AF_INET;
	if (inet_pton(family, address, &ip) != 1)
		return;
	inet_ntop(family, &ip, out->address, sizeof out->address);
	/* A port may be obfuscated (RFC 7239 6.3). */
	if (colon != NULL && mk_parse_int(mk_strz(colon + 1), 0, UINT16_MAX, &port) == 0)
		out->port = (uint16_t)port;
}

bool http_hop_pop(struct mk_str *list, bool has_parameters, struct http_hop *out)
{
	/* A list may have empty elements (RFC 9110 5.6.1). */
	while (list->n > 0) {
		struct mk_str entry = pop(list, ',');

		if (entry.n > 0) {
			read_node(has_parameters ? node_of(entry) : entry, out);
			return true;
		}
	}
	return false;
}
