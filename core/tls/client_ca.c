/*
 * tls/client_ca.c - verifies the certificates of a listener's clients
 */
#include "tls/client_ca.h"

#include <gnutls/x509.h>
#include "tls/client.h"
#include "tls/store.h"
#include "base/ban.h"

enum { CHAIN_MAX = 8 };

struct mk_client_ca {
	gnutls_x509_trust_list_t trusted;
	bool takes_self_signed;
};

static const char *add_pem(gnutls_x509_trust_list_t to, const gnutls_datum_t *pem)
{
	static const char crl[] = "-----BEGIN X509 CRL";

	if (gnutls_x509_trust_list_add_trust_mem(to, pem, NULL, GNUTLS_X509_FMT_PEM, 0, 0) <= 0)
		return "the file has no certificate in PEM format";
	if (memmem(pem->data, pem->size, crl, sizeof crl - 1) != NULL &&
	    gnutls_x509_trust_list_add_trust_mem(to, NULL, pem, GNUTLS_X509_FMT_PEM, 0, 0) <= 0)
		return "a revocation list in the file can't be read";
	return NULL;
}

struct mk_client_ca *mk_client_ca_read(const char *file, bool takes_self_signed, const char **why_out)
{
	struct mk_client_ca *ca = mk_alloc(sizeof *ca);
	gnutls_datum_t pem = { NULL, 0 };

	ca->takes_self_signed = takes_self_signed;
	*why_out = gnutls_load_file(file, &pem) < 0 || gnutls_x509_trust_list_init(&ca->trusted, 0) < 0
		? "the file can't be read" : add_pem(ca->trusted, &pem);
	gnutls_free(pem.data);
	if (*why_out != NULL)
		mk_client_ca_free(&ca);
	return ca;
}

void mk_client_ca_free(struct mk_client_ca **ca)
{
	if (*ca != NULL && (*ca)->trusted != NULL)
		gnutls_x509_trust_list_deinit((*ca)->trusted, 1);
	mk_free(*ca);
	*ca = NULL;
}

static struct mk_client_refusal verify_chain(const struct mk_client_ca *ca, gnutls_x509_crt_t *crt,
	unsigned n)
{
	gnutls_typed_vdata_st purpose = { .type = GNUTLS_DT_KEY_PURPOSE_OID,
		.data = (unsigned char *)GNUTLS_KP_TLS_WWW_CLIENT };
	bool is_self_signed = gnutls_x509_crt_check_issuer(crt[0], crt[0]);
	unsigned status;

	if (gnutls_x509_trust_list_verify_crt2(ca->trusted, crt, n, &purpose, 1,
	    GNUTLS_PROFILE_TO_VFLAGS(GNUTLS_PROFILE_MEDIUM), &status, NULL) < 0)
		status = GNUTLS_CERT_INVALID;
	if (status == 0 || (is_self_signed && ca->takes_self_signed))
		return (struct mk_client_refusal){ 0 };
	if (status & GNUTLS_CERT_REVOKED)
		return (struct mk_client_refusal){ "the certificate is revoked",
			GNUTLS_A_CERTIFICATE_REVOKED };
	return (struct mk_client_refusal){ mk_tls_doubt(status),
		(status & GNUTLS_CERT_SIGNER_NOT_FOUND) && !is_self_signed ? GNUTLS_A_UNKNOWN_CA
		: status & GNUTLS_CERT_EXPIRED ? GNUTLS_A_CERTIFICATE_EXPIRED : GNUTLS_A_BAD_CERTIFICATE };
}

struct mk_client_refusal mk_client_ca_verify(const struct mk_client_ca *ca, gnutls_session_t session)
{
	struct mk_client_refusal refusal = { "the client's certificates can't be read, or are too many",
		GNUTLS_A_BAD_CERTIFICATE };
	gnutls_x509_crt_t crt[CHAIN_MAX];
	unsigned count = 0, n = 0;
	const gnutls_datum_t *der = gnutls_certificate_get_peers(session, &count);
	bool is_read = der != NULL && count != 0 && count <= CHAIN_MAX;

	for (; is_read && n < count && gnutls_x509_crt_init(&crt[n]) == 0; n++)
		is_read = gnutls_x509_crt_import(crt[n], &der[n], GNUTLS_X509_FMT_DER) == 0;
	if (is_read && n == count)
		refusal = verify_chain(ca, crt, n);
	while (n > 0)
		gnutls_x509_crt_deinit(crt[--n]);
	return refusal;
}
