/*
 * check/probe.h - what the core's own checks may do with a probe (public half: meerkat/probe.h)
 */
#ifndef MK_CHECK_PROBE_H
#define MK_CHECK_PROBE_H

#include <meerkat/probe.h>
#include "check/report.h"
#include "tls/peer.h"

/* mk_probe_open for an address. */
struct mk_probe *mk_probe_connect(struct mk_check *c, enum mk_probe_transport transport, const char *address,
	uint16_t port);
/* A probe that has failed for that reason. */
struct mk_probe *mk_probe_failed(struct mk_check *c, const char *error);
/* Accepts any certificate. Returns the peer's chain, which the caller frees; NULL after a failure. */
struct mk_tls_chain *mk_probe_handshake(struct mk_probe *p, const char *name, const char *alpn);
/* Why the chain does not prove what is asked, or NULL. Fills in the size and the authorities of proof. */
const char *mk_probe_verify(struct mk_check *c, struct mk_tls_chain *chain, struct mk_link_proof proof);

#endif
