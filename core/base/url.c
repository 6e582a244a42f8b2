/*
 * base/url.c - reading and checking http:// and https:// URLs
 *
 * Refuses whatever another parser could read as a different host. No state; any thread.
 */
#include <meerkat/url.h>

#include <strings.h>

#include "base/ban.h"

static bool is_one_of(char c, const char *others)
{
	return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
		strchr(others, c) != NULL;
}

/* The end of the host that begins at p, or p if there is none. */
static const char *host_end(const char *p, const char *end)
{
	const char *at = p;

	if (*p != '[') {
		/* Bytes above ASCII belong to an internationalised name. */
		while (at < end && (is_one_of(*at, "-._~") || (unsigned char)*at >= 0x80))
			at++;
		return at;
	}
	for (at++; at < end && is_one_of(*at, ":.%-_"); at++)
		;
	return at < end && *at == ']' && memchr(p, ':', (size_t)(at - p)) != NULL ? at + 1 : p;
}

static bool is_host(struct mk_str host, const char *name)
{
	return host.n == strlen(name) && strncasecmp(host.p, name, host.n) == 0;
}

int mk_url_parse(const char *text, struct mk_url *out)
{
	struct mk_url u = { .is_https = strncasecmp(text, "https://", 8) == 0 };
	int64_t port = u.is_https ? 443 : 80;
	const char *p, *end, *at;

	if (!u.is_https && strncasecmp(text, "http://", 7) != 0)
		return -MK_EINVAL;
	for (p = text; *p != '\0'; p++)
		if ((unsigned char)*p <= ' ' || *p == 0x7f)
			return -MK_EINVAL;
	p = text + (u.is_https ? 8 : 7);
	end = p + strcspn(p, "/?#");
	at = memchr(p, '@', (size_t)(end - p));
	u.has_userinfo = at != NULL;
	if (at != NULL)
		p = at + 1;
	at = host_end(p, end);
	if (at == p || (at < end && *at != ':'))
		return -MK_EINVAL;
	if (end - at > 1 &&
	    mk_parse_int((struct mk_str){ at + 1, (size_t)(end - at - 1) }, 1, 65535, &port) < 0)
		return -MK_EINVAL;
	u.host = (struct mk_str){ p, (size_t)(at - p) };
	u.port = (uint16_t)port;
	u.is_loopback = is_host(u.host, "127.0.0.1") || is_host(u.host, "[::1]") ||
		is_host(u.host, "localhost");
	*out = u;
	return 0;
}

const char *mk_url_check(const char *text)
{
	struct mk_url u;

	if (mk_url_parse(text, &u) < 0)
		return "is no address like https://users.example.org/";
	return u.has_userinfo ? "must not have a password in it" : NULL;
}
