/*
 * remote/conf.h - the settings that all backends on other hosts have
 *
 * Pure functions; any thread.
 */
#ifndef REMOTE_CONF_H
#define REMOTE_CONF_H

#include <meerkat/conf.h>
#include <meerkat/connection.h>

#define REMOTE_HOSTS_MAX 64

/* Must be the first member of a backend's settings. */
struct remote_conf {
	const char *host;              /* NAME, NAME:PORT or [IPv6]:PORT; several with commas */
	int64_t port;
	const char *user, *password;
	int64_t timeout;               /* ms                                    */
	int tls;                       /* enum mk_tls_policy                    */
	const char *root_certificate, *certificate, *private_key;
};

/* The first items of a backend's schema. Both arguments are text, as in "9200" and "10s". */
#define REMOTE_CONF_ITEMS(default_port, default_timeout)                                             \
	MK_CONF_FIELD(struct remote_conf, host, const char *, MK_CONF_STRING, MK_CONF_PER_NODE, \
		"localhost", NULL, \
		"Name or address of a server, optionally with :PORT. Several are separated by commas; "      \
		"they share the load, and one that fails is left out for a while."),                         \
	MK_CONF_FIELD(struct remote_conf, port, int64_t, MK_CONF_INT, MK_CONF_PER_NODE, default_port, \
		"1..65535", \
		"Port of the hosts that name none."),                                                        \
	MK_CONF_FIELD(struct remote_conf, user, const char *, MK_CONF_STRING, MK_CONF_PER_NODE, NULL, NULL, \
		"User who logs in. Not set: no login."),                                                     \
	MK_CONF_FIELD(struct remote_conf, password, const char *, MK_CONF_SECRET, MK_CONF_PER_NODE, NULL, \
		NULL, \
		"Password of the user."),                                                                    \
	MK_CONF_FIELD(struct remote_conf, timeout, int64_t, MK_CONF_DURATION, 0, default_timeout,        \
		"100ms..10m", "Time limit for each request to a host."),                                     \
	MK_CONF_FIELD(struct remote_conf, tls, int, MK_CONF_ENUM, MK_CONF_PER_NODE, "auto", \
		MK_TLS_POLICIES, \
		"How TLS is used. verify checks the server's certificate and its name; require accepts "     \
		"any certificate. " MK_TLS_AUTO_DOC),                                                        \
	MK_CONF_FIELD(struct remote_conf, root_certificate, const char *, MK_CONF_FILE, 0, NULL, NULL,   \
		"File of CA certificates that may sign the server's. Not set: those of the system."),        \
	MK_CONF_FIELD(struct remote_conf, certificate, const char *, MK_CONF_FILE, 0, NULL, NULL,        \
		"Certificate that Meerkat shows if the server asks for one."),                               \
	MK_CONF_FIELD(struct remote_conf, private_key, const char *, MK_CONF_FILE, 0, NULL, NULL,        \
		"Private key of that certificate.")

struct remote_address {
	char name[256];                /* IPv6 without brackets                 */
	uint16_t port;
	char text[266];                /* NAME:PORT, as in a URL                */
};
/* Reads the entry of c->host at *cursor (at first c->host), and moves *cursor behind it.
 * 1; 0 at the end; -MK_EINVAL if the entry is malformed. */
int remote_address_next(const struct remote_conf *c, const char **cursor, struct remote_address *out);

/* For the plugin's check(). 0, or -MK_EINVAL after mk_conf_refuse. */
int remote_conf_check(const struct mk_conf_view *v, struct mk_diag *d);
/* Whether some host has that policy, once auto is resolved. */
bool remote_conf_has_tls(const struct remote_conf *c, enum mk_tls_policy policy);
/* For mk_checks.connections of a protocol that has TLS from the first byte. */
void remote_connections(struct mk_connections *all, const void *conf);

#endif
