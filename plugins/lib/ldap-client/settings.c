/*
 * ldap-client/settings.c - whether the settings of servers can work
 *
 * Asks no server.
 */
#include "dir.h"

#include <meerkat/connection.h>

static bool refuse(const struct mk_conf_view *v, struct mk_diag *d, const char *url, const char *why)
{
	mk_conf_refuse(v, d, "servers", "'%.100s' %s", url, why);
	return false;
}

bool dir_is_dn(const char *text, unsigned parts)
{
	LDAPDN dn = NULL;
	unsigned n = 0;

	if (ldap_str2dn(text, &dn, LDAP_DN_FORMAT_LDAPV3) != LDAP_SUCCESS || dn == NULL)
		return false;
	while (dn[n] != NULL)
		n++;
	ldap_dnfree(dn);
	return n >= parts;
}

bool dir_is_logon_name(const char *text)
{
	const char *sign = strpbrk(text, "@\\");

	return sign != NULL && sign != text && sign[1] != '\0' && strpbrk(sign + 1, "@\\") == NULL &&
		strpbrk(text, "=,()*") == NULL;
}

static bool server_ok(const struct mk_conf_view *v, struct mk_diag *d, const char *url, bool starttls)
{
	LDAPURLDesc *u = NULL;
	bool ok = true;

	if (ldap_url_parse(url, &u) != LDAP_URL_SUCCESS)
		return refuse(v, d, url, "is no address like ldaps://ldap.example.org");
	bool is_local = strcmp(u->lud_scheme, "ldapi") == 0;
	if (!is_local && strcmp(u->lud_scheme, "ldap") != 0 && strcmp(u->lud_scheme, "ldaps") != 0)
		ok = refuse(v, d, url, "is neither ldap://, ldaps:// nor ldapi://");
	else if (!is_local && (u->lud_host == NULL || *u->lud_host == '\0'))
		ok = refuse(v, d, url, "names no host");
	/* The library takes other spellings too, for which dir.c would not start TLS. */
	else if (starttls && strcmp(u->lud_scheme, "ldap") == 0 && strncmp(url, "ldap://", 7) != 0)
		ok = refuse(v, d, url, "must begin with ldap://, in lower case (if the directory has no "
			"TLS, add 'starttls: no')");
	else if (u->lud_port < 0 || u->lud_port > 65535)
		ok = refuse(v, d, url, "has an impossible port");
	else if (u->lud_attrs != NULL || u->lud_exts != NULL || strchr(url, '?') != NULL ||
	         (u->lud_dn != NULL && *u->lud_dn != '\0'))
		ok = refuse(v, d, url, "has more than scheme, host and port");
	ldap_free_urldesc(u);
	return ok;
}

static bool is_empty(const char *z) { return z == NULL || *z == '\0'; }

bool dir_conf_check(const struct mk_conf_view *v, struct mk_diag *d, const struct dir_conf *c)
{
	bool ok = c->servers.n > 0 && c->servers.n <= DIR_SERVERS_MAX;

	if (!ok)
		mk_conf_refuse(v, d, "servers", "from 1 to %d are possible", DIR_SERVERS_MAX);
	for (uint32_t i = 0; i < c->servers.n; i++)
		ok &= server_ok(v, d, c->servers.v[i], c->starttls);
	if (!is_empty(c->bind_dn) && !dir_is_dn(c->bind_dn, 1) && !dir_is_logon_name(c->bind_dn)) {
		mk_conf_refuse(v, d, "bind_dn", "'%.100s' is no DN, name@domain or DOMAIN\\name", c->bind_dn);
		ok = false;
	}
	if (is_empty(c->bind_dn) != is_empty(c->bind_password)) {
		mk_conf_refuse(v, d, "bind_dn", "bind_dn and bind_password must be set together");
		ok = false;
	}
	return ok;
}

void dir_connections(struct mk_connections *all, struct mk_conf_list servers, bool starttls)
{
	for (uint32_t i = 0; i < servers.n; i++) {
		LDAPURLDesc *u = NULL;

		if (ldap_url_parse(servers.v[i], &u) != LDAP_URL_SUCCESS)
			continue;
		bool has_tls = starttls || strcmp(u->lud_scheme, "ldaps") == 0;

		if (strcmp(u->lud_scheme, "ldapi") != 0)
			mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection),
				.key = "servers", .host = u->lud_host, .port = (uint16_t)u->lud_port,
				.tls = has_tls ? MK_TLS_VERIFY : MK_TLS_DISABLE });
		ldap_free_urldesc(u);
	}
}
