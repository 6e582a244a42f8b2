/*
 * meerkat/url.h - reading and checking http:// and https:// URLs
 *
 * Pure functions, so a plugin's check() may use them. Any thread.
 */
#ifndef MK_URL_H
#define MK_URL_H

#include <meerkat/jid.h>

MK_BEGIN_DECLS

/* The layout never changes. */
struct mk_url {
	struct mk_str host;            /* points into the text; IPv6 with its brackets */
	uint16_t port;                 /* the scheme's default if the URL has none */
	bool is_https;
	bool has_userinfo;             /* a user name, perhaps with a password  */
	bool is_loopback;              /* the host is 127.0.0.1, [::1] or localhost */
};

/* 0, or -MK_EINVAL if text is not an absolute http or https URL (RFC 3986 3). */
MK_API int mk_url_parse(const char *text, struct mk_url *out);
/* For a URL in a setting: NULL if it parses and has no user name or password. Otherwise the problem, as
 * the rest of a sentence that begins with the URL. */
MK_API const char *mk_url_check(const char *text);

/* The setting with @HOST@ replaced by the domain in ASCII. The result is in a, or is setting. */
static inline const char *mk_url_for_domain(struct mk_arena *a, const char *setting, struct mk_str domain)
{
	const char *at = strstr(setting, "@HOST@");
	char host[254];

	if (at == NULL || mk_domain_ascii(domain, host) < 0)
		return setting;
	return mk_arena_printf(a, "%.*s%s%s", (int)(at - setting), setting, host, at + strlen("@HOST@"));
}

MK_END_DECLS
#endif
