/*
 * node/auth.h - peer authentication
 *
 * A peer needs a certificate from the cluster's own CA, and the cluster's secret. Right after the TLS
 * handshake, each side sends a proof of the secret that is bound to this TLS session. The proof also names
 * the kind of connection, so that no frame has to be parsed before authentication.
 */
#ifndef MK_CLUSTER_NODE_AUTH_H
#define MK_CLUSTER_NODE_AUTH_H

#include <gnutls/gnutls.h>
#include <meerkat/types.h>

/* RELAY: the dialling node asks to be connected to a third node that it can't reach. TUNNEL: tunnels.h. */
enum mk_peer_auth_kind {
	MK_PEER_MESH, MK_PEER_CHANNEL, MK_PEER_RELAY, MK_PEER_TUNNEL, MK_PEER_PROMISE, MK_PEER_KINDS
};

struct mk_peer_auth_conf {
	const char *name;              /* of this node; its certificate must name it */
	const char *ca, *certificate, *key;    /* paths; key is NULL if it is in the certificate's file */
	const char *secret;
	const char *secret_before;     /* also accepted while the secret is rotated; or NULL */
};

struct mk_peer_auth;
/* Copies what it needs from c. Returns -MK_EINVAL after adding an error to d. */
int  mk_peer_auth_new(const struct mk_peer_auth_conf *c, struct mk_diag *d, struct mk_peer_auth **out);
void mk_peer_auth_free(struct mk_peer_auth **p);
/*
 * Takes *by and replaces *p with it. The old credentials stay alive for the sessions that use them. Returns
 * false, and changes nothing, if both are equal.
 */
bool mk_peer_auth_replace(struct mk_peer_auth **p, struct mk_peer_auth **by);

/* Creates a TLS session on the non-blocking fd. The caller runs the handshake. */
gnutls_session_t mk_peer_auth_session(const struct mk_peer_auth *p, int fd, bool is_dialled);
/* True if the other side's certificate names that node. */
bool mk_peer_auth_names(gnutls_session_t tls, struct mk_str node);

#define MK_PEER_PROOF 65
/* Writes the proof, which this side sends first. */
void mk_peer_auth_prove(const struct mk_peer_auth *p, gnutls_session_t tls, enum mk_peer_auth_kind kind,
                   bool is_dialled, uint8_t out[MK_PEER_PROOF]);
/*
 * Checks the other side's proof; is_dialled tells whether that side dialled. Returns the kind, or -MK_EPERM.
 */
int  mk_peer_auth_check(const struct mk_peer_auth *p, gnutls_session_t tls, bool is_dialled,
                   const uint8_t in[MK_PEER_PROOF]);

#endif
