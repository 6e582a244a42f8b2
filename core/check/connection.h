/*
 * check/connection.h - the connections that a plugin's settings ask for (meerkat/connection.h)
 */
#ifndef MK_CHECK_CONNECTION_H
#define MK_CHECK_CONNECTION_H

#include <meerkat/connection.h>

/* The first member of a visitor's own struct. */
struct mk_connections {
	void (*visit)(struct mk_connections *all, const struct mk_connection *c);
};

static inline const char *mk_connection_address(const struct mk_connection *c)
{
	return c->address != NULL ? c->address : c->host;
}

/* Whether it has TLS only because the operator has written nothing else. */
static inline bool mk_connection_has_default_tls(const struct mk_connection *c)
{
	return c->tls == MK_TLS_AUTO && mk_tls_for(c->tls, mk_connection_address(c)) != MK_TLS_DISABLE;
}

/* handshake.c */
struct mk_tls_trial {
	const char *fault;  /* a sentence; NULL: the handshake has succeeded */
	const char *advice; /* with a fault */
	bool is_reached;    /* false: the fault says nothing about TLS */
};
/* Connects, tries the handshake and closes, without a login. Blocks for some seconds. Texts are in a. */
struct mk_tls_trial mk_connection_try(struct mk_arena *a, const struct mk_connection *c);

#endif
