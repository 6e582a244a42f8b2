/*
 * meerkat/connection.h - TLS for the databases, brokers and other services that settings name
 *
 * A connection to another machine has TLS with a verified certificate, unless the operator has written
 * otherwise. A plugin declares a setting `tls` of type MK_CONF_ENUM, with the range MK_TLS_POLICIES and the
 * default "auto", and asks mk_tls_for before each connection. Operators may write yes for verify, and no for
 * disable.
 *
 * The plugin also lists its connections in mk_checks.connections. Then `meerkatd --check` and the start try
 * the handshake of those for which auto has chosen TLS, and `meerkatctl check` warns of plain ones to a
 * public address. Settings named `url` or `NAME_url` need not be listed.
 */
#ifndef MK_CONNECTION_H
#define MK_CONNECTION_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

enum mk_tls_policy {
	MK_TLS_AUTO,
	MK_TLS_DISABLE,
	MK_TLS_VERIFY,
	MK_TLS_REQUIRE, /* accepts any certificate */
};
/* A plugin that always verifies leaves out the last word. */
#define MK_TLS_POLICIES "auto|disable|verify|require"
/* The end of the setting's description. */
#define MK_TLS_AUTO_DOC "auto is verify for another machine, and disable for localhost or a loopback address."

/*
 * What a value of the setting means for a host, which is a name, an address or the path of a socket. Never
 * MK_TLS_AUTO. A socket has no TLS. Asks no DNS, so each name but localhost is another machine. Any thread.
 */
MK_API enum mk_tls_policy mk_tls_for(int policy, const char *host);

struct mk_connection {
	uint32_t size;
	const char *key;     /* the setting that names the host */
	const char *host;    /* IPv6 without brackets */
	const char *address; /* where the host is, or NULL: DNS knows */
	uint16_t port;
	int tls; /* enum mk_tls_policy */

	/* The rest is needed only with MK_TLS_AUTO. */
	const char *trusted;                   /* a file of CA certificates, or NULL: the system's */
	const char *certificate, *private_key; /* the client's, or NULL */
	/* For a protocol that begins in clear text: what is sent first, and the bytes of which one ends the
	 * server's part before the handshake. */
	struct mk_str request;
	const char *answer_ends;
	/* What the operator adds to do without TLS, and to trust another CA. Both follow the word "add". */
	const char *to_disable, *to_trust;
};

struct mk_connections;
/* For mk_checks.connections. c is not kept. */
MK_API void mk_connections_add(struct mk_connections *all, const struct mk_connection *c);
/* Likewise for an http:// or https:// URL, which may be NULL. */
MK_API void mk_connections_add_url(struct mk_connections *all, const char *key, const char *url);

MK_END_DECLS
#endif
