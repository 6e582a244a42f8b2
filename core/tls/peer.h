/*
 * tls/peer.h - the certificates that a peer has shown, and what they prove
 */
#ifndef MK_TLS_PEER_H
#define MK_TLS_PEER_H

#include <gnutls/x509.h>
#include <meerkat/pack.h>
#include <meerkat/transport.h>

/* Copied, from the peer's own to its issuers'; NULL: there are none. */
struct mk_tls_chain;
struct mk_tls_chain *mk_tls_chain_new(const gnutls_datum_t *der, unsigned n);
void mk_tls_chain_free(struct mk_tls_chain **c);
/* Reads them and checks their signatures now, which is most of the work of mk_tls_chain_proves. c may be
 * NULL. */
void mk_tls_chain_study(struct mk_tls_chain *c, const struct mk_link_tls *tls);
/* The certificate at a place (DER), the peer's own being the first; n 0: there is none. c may be NULL. */
struct mk_str mk_tls_chain_at(const struct mk_tls_chain *c, unsigned at);
/* For the new process of an upgrade, which checks the signatures again. c and the result may be NULL. */
void mk_tls_chain_pack(const struct mk_tls_chain *c, struct mk_pack *p);
struct mk_tls_chain *mk_tls_chain_unpack(struct mk_unpack *u);
/* As mk_link_proves; c may be NULL. */
int mk_tls_chain_proves(struct mk_tls_chain *c, const struct mk_link_proof *p,
	const char **why_out);
/* As mk_link_peer_name; c may be NULL. */
int mk_tls_chain_name(struct mk_tls_chain *c, const struct mk_link_tls *tls, char name_out[MK_LINK_NAME],
	const char **why_out);

#endif
