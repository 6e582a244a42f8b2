/*
 * tls/client_ca.h - the authorities whose clients a listener lets in (its setting client_ca)
 *
 * Immutable once read, so any thread may verify.
 */
#ifndef MK_TLS_CLIENT_CA_H
#define MK_TLS_CLIENT_CA_H

#include <gnutls/gnutls.h>
#include <stdbool.h>

struct mk_client_ca;

/* Reads certificates and revocation lists from a PEM file. NULL: *why_out, which is static, says why. */
struct mk_client_ca *mk_client_ca_read(const char *file, bool takes_self_signed, const char **why_out);
void mk_client_ca_free(struct mk_client_ca **ca);

struct mk_client_refusal {
	const char *why;               /* static; NULL: the client may come in  */
	gnutls_alert_description_t alert;
};
/* During the handshake, when the client has sent its certificates. */
struct mk_client_refusal mk_client_ca_verify(const struct mk_client_ca *ca, gnutls_session_t session);

#endif
