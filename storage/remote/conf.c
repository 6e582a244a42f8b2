/*
 * remote/conf.c - checking the settings of a remote backend, and reading them from a URI
 */
#include "conf.h"

#include <stdio.h>
#include <stdlib.h>

#define DIGITS "0123456789"
#define HEX_DIGITS DIGITS "abcdefABCDEF"
#define NAME_CHARS DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-_"

int remote_address_next(const struct remote_conf *c, const char **cursor, struct remote_address *out)
{
	const char *p = *cursor + strspn(*cursor, " ");
	bool is_ipv6 = *p == '[';
	int64_t port = c->port;

	if (*p == '\0')
		return 0;
	const char *name = p + is_ipv6;
	size_t n = strspn(name, is_ipv6 ? HEX_DIGITS ":." : NAME_CHARS);
	if (n == 0 || n >= sizeof out->name || (is_ipv6 && name[n] != ']'))
		return -MK_EINVAL;
	p = name + n + is_ipv6;
	if (*p == ':') {
		struct mk_str digits = { p + 1, strspn(p + 1, DIGITS) };
		if (mk_parse_int(digits, 1, UINT16_MAX, &port) < 0)
			return -MK_EINVAL;
		p += 1 + digits.n;
	}
	p += strspn(p, " ");
	if (*p != ',' && *p != '\0')
		return -MK_EINVAL;
	*cursor = p + (*p == ',');
	out->port = (uint16_t)port;
	snprintf(out->name, sizeof out->name, "%.*s", (int)n, name);
	snprintf(out->text, sizeof out->text, is_ipv6 ? "[%.*s]:%u" : "%.*s:%u", (int)n, name, out->port);
	return 1;
}

/* NULL, or the rest of a sentence that begins with the setting *key_out. */
static const char *problem_of(const struct remote_conf *c, const char **key_out)
{
	const char *cursor = c->host != NULL ? c->host : "";
	struct remote_address address;
	int r, n = 0;

	while ((r = remote_address_next(c, &cursor, &address)) > 0)
		n++;
	*key_out = "host";
	if (r < 0 || n == 0)
		return "must be NAME, NAME:PORT or [IPv6]:PORT, or several of these with commas";
	if (n > REMOTE_HOSTS_MAX)
		return "may name at most 64 hosts";
	*key_out = "tls";
	if (c->tls != REMOTE_TLS_VERIFY && c->root_certificate != NULL)
		return "must be verify if root_certificate is set";
	if (c->tls == REMOTE_TLS_DISABLE && c->certificate != NULL)
		return "must be verify or require if certificate is set";
	*key_out = "certificate";
	if (c->certificate == NULL && c->private_key != NULL)
		return "must be set if private_key is set";
	*key_out = "user";
	if (mk_strz(c->user).n == 0 && mk_strz(c->password).n != 0)
		return "must be set if password is set";
	return NULL;
}

int remote_conf_check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const char *key, *problem = problem_of(mk_conf_view_values(v), &key);

	if (problem == NULL)
		return 0;
	mk_conf_refuse(v, d, key, "%s", problem);
	return -MK_EINVAL;
}

/* A % that is not followed by two hexadecimal digits stands for itself. */
static char *percent_decode(struct mk_arena *a, const char *from, const char *end)
{
	char *text = mk_arena_strndup(a, from, (size_t)(end - from)), *to = text;

	for (const char *p = text; *p != '\0'; p++) {
		if (*p == '%' && strspn(p + 1, HEX_DIGITS) >= 2) {
			*to++ = (char)strtol((char[]){ p[1], p[2], '\0' }, NULL, 16);
			p += 2;
		} else {
			*to++ = *p;
		}
	}
	*to = '\0';
	return text;
}

/* Returns NULL, or what is wrong. */
static const char *set(struct mk_arena *a, struct remote_conf *c, const char *key, const char *value)
{
	int64_t seconds;

	if (mk_streq(key, "tls")) {
		c->tls = mk_streq(value, "verify") ? REMOTE_TLS_VERIFY
			: mk_streq(value, "require") ? REMOTE_TLS_REQUIRE : REMOTE_TLS_DISABLE;
		if (c->tls == REMOTE_TLS_DISABLE && !mk_streq(value, "disable"))
			return "tls must be disable, require or verify";
	} else if (mk_streq(key, "timeout")) {
		if (mk_parse_int(mk_strz(value), 1, 86400, &seconds) < 0)
			return "timeout must be a number of seconds";
		c->timeout = seconds * 1000;
	} else if (mk_streq(key, "root_certificate")) {
		c->root_certificate = value;
	} else if (mk_streq(key, "certificate")) {
		c->certificate = value;
	} else if (mk_streq(key, "private_key")) {
		c->private_key = value;
	} else {
		return mk_arena_printf(a, "%s is not one of tls, root_certificate, certificate, private_key "
			"and timeout", key);
	}
	return NULL;
}

const char *remote_conf_from_uri(struct mk_arena *a, const char *uri, struct remote_conf *c,
	const char **path_out)
{
	const char *p = strstr(uri, "://"), *at = NULL, *key, *problem;

	if (p == NULL)
		return "the address must begin with SCHEME://";
	p += strlen("://");
	const char *end = p + strcspn(p, "/?");
	for (const char *k = p; k < end; k++)
		if (*k == '@')
			at = k;
	if (at != NULL) {
		const char *colon = memchr(p, ':', (size_t)(at - p));
		c->user = percent_decode(a, p, colon != NULL ? colon : at);
		c->password = colon != NULL ? percent_decode(a, colon + 1, at)
			: getenv("MEERKAT_IMPORT_PASSWORD");
		p = at + 1;
	}
	c->host = percent_decode(a, p, end);
	p = end + (*end == '/');
	end = p + strcspn(p, "?");
	*path_out = percent_decode(a, p, end);
	while (*end != '\0') {
		p = end + 1;
		end = p + strcspn(p, "&");
		const char *equals = p + strcspn(p, "=&");
		problem = set(a, c, percent_decode(a, p, equals),
			percent_decode(a, equals + (*equals == '='), end));
		if (problem != NULL)
			return problem;
	}
	problem = problem_of(c, &key);
	return problem != NULL ? mk_arena_printf(a, "%s %s", key, problem) : NULL;
}
