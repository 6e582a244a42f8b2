/*
 * remote/conf.c - checking the settings of a remote backend
 */
#include "conf.h"

#include <stdio.h>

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

bool remote_conf_has_tls(const struct remote_conf *c, enum mk_tls_policy policy)
{
	struct remote_address address;

	for (const char *cursor = c->host; cursor != NULL && remote_address_next(c, &cursor, &address) > 0; )
		if (mk_tls_for(c->tls, address.name) == policy)
			return true;
	return false;
}

void remote_connections(struct mk_connections *all, const void *conf)
{
	const struct remote_conf *c = conf;
	struct remote_address address;

	for (const char *cursor = c->host; remote_address_next(c, &cursor, &address) > 0; )
		mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection),
			.key = "host", .host = address.name, .port = address.port, .tls = c->tls,
			.trusted = c->root_certificate, .certificate = c->certificate,
			.private_key = c->private_key, .to_disable = "'tls: disable'",
			.to_trust = "'tls: verify' and 'root_certificate: FILE'" });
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
	if (!remote_conf_has_tls(c, MK_TLS_VERIFY) && c->root_certificate != NULL)
		return "must be verify if root_certificate is set";
	if (remote_conf_has_tls(c, MK_TLS_DISABLE) && c->certificate != NULL)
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
