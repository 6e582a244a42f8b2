/*
 * node/auth.h - who may talk to this node
 *
 * Only who has a certificate of the cluster's own CA, and the cluster's secret. Each side proves
 * the secret for this one TLS session, right after its handshake. Connections are of three kinds,
 * which the proof tells, so that nobody reads a frame before.
 */
#ifndef MK_CLUSTER_NODE_PASS_H
#define MK_CLUSTER_NODE_PASS_H

#include <gnutls/gnutls.h>
#include <meerkat/types.h>

/* RELAY: it is for another node, which the one that dials does not reach. */
enum mk_peer_auth_kind { MK_PEER_MESH, MK_PEER_CHANNEL, MK_PEER_RELAY, MK_PEER_KINDS };

struct mk_peer_auth_conf {
	const char *name;              /* the node's, which its certificate has to hold */
	const char *ca, *certificate, *key;    /* files; key may be NULL: it is in certificate */
	const char *secret;
	const char *secret_before;     /* still good, while all nodes get the new one; or NULL */
};

struct mk_peer_auth;
/* Copies what it needs. -MK_EINVAL after a line in d. */
int  mk_peer_auth_new(const struct mk_peer_auth_conf *c, struct mk_diag *d, struct mk_peer_auth **out);
void mk_peer_auth_free(struct mk_peer_auth **p);
/* Takes *by, which is *p from now on, and keeps the old one for the sessions that began with it. False: both
 * are the same, and nothing has changed. */
bool mk_peer_auth_replace(struct mk_peer_auth **p, struct mk_peer_auth **by);

/* A TLS session on fd, which does not block. The handshake is still to be made. */
gnutls_session_t mk_peer_auth_session(const struct mk_peer_auth *p, int fd, bool is_dialled);
/* Whether the certificate of the other side is one of that node. */
bool mk_peer_auth_names(gnutls_session_t tls, struct mk_str node);

#define MK_PEER_PROOF 65
/* What this side has to say first. */
void mk_peer_auth_prove(const struct mk_peer_auth *p, gnutls_session_t tls, enum mk_peer_auth_kind kind,
                   bool is_dialled, uint8_t out[MK_PEER_PROOF]);
/* What the other side said, which is the one that dialled if is_dialled. The kind, or
 * -MK_EPERM. */
int  mk_peer_auth_check(const struct mk_peer_auth *p, gnutls_session_t tls, bool is_dialled,
                   const uint8_t in[MK_PEER_PROOF]);

#endif
