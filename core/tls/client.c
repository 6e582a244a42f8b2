/*
 * tls/client.c - TLS sessions with other servers: whom they trust, and what they ask for
 */
#include "tls/client.h"

#include <gnutls/abstract.h>
#include <string.h>
#include <meerkat/log.h>
#include <meerkat/server.h>
#include "tls/anchors.h"
#include "tls/store.h"
#include "base/ban.h"

#define CHAIN_MAX 16

static struct mk_tls_store *shown;     /* set before the first session      */

void mk_tls_store_show(struct mk_tls_store *s) { shown = s; }

static int copy_pair(const struct mk_tls_cred *c, gnutls_pcert_st **certs, unsigned *n,
	gnutls_privkey_t *key)
{
	gnutls_x509_privkey_t x509_key = NULL;
	gnutls_x509_crt_t *chain = NULL;
	unsigned chain_n = 0;
	int r = gnutls_certificate_get_x509_crt(c->x509, 0, &chain, &chain_n);

	if (r == 0)
		r = gnutls_certificate_get_x509_key(c->x509, 0, &x509_key);
	if (r == 0)
		r = gnutls_privkey_init(key);
	if (r == 0)
		r = gnutls_privkey_import_x509(*key, x509_key, GNUTLS_PRIVKEY_IMPORT_AUTO_RELEASE);
	if (r == 0) {
		*n = chain_n < CHAIN_MAX ? chain_n : CHAIN_MAX;
		*certs = gnutls_calloc(*n, sizeof **certs);
		r = gnutls_pcert_import_x509_list(*certs, chain, n, 0);
	}
	if (r < 0) {
		gnutls_free(*certs);
		*certs = NULL;
		*n = 0;
	}
	for (unsigned i = 0; i < chain_n; i++)
		gnutls_x509_crt_deinit(chain[i]);
	gnutls_free(chain);
	return r;
}

/* The server asks for our certificate; to show none is no error here. */
static int find_own(gnutls_session_t s, const struct gnutls_cert_retr_st *,
	gnutls_pcert_st **certs, unsigned *n, gnutls_ocsp_data_st **ocsp, unsigned *ocsp_n,
	gnutls_privkey_t *key, unsigned *flags)
{
	const char *own = mk_tls_own(s);
	struct mk_tls_cred *c = own != NULL && shown != NULL ? mk_tls_store_find(shown, own, NULL)
	                                                     : NULL;
	int r = 0;

	*n = *ocsp_n = 0;
	*certs = NULL;
	*ocsp = NULL;
	*key = NULL;
	if (c != NULL) {
		r = copy_pair(c, certs, n, key);
		*flags = GNUTLS_CERT_RETR_DEINIT_ALL;
		mk_tls_cred_unref(&c);
	}
	return r;
}

static gnutls_datum_t datum_of(const char *pem)
{
	return (gnutls_datum_t){ (unsigned char *)(uintptr_t)pem, (unsigned)strlen(pem) };
}

static int trust_text(struct mk_link_tls *c, const char *pem)
{
	const gnutls_datum_t text = datum_of(pem);

	return gnutls_certificate_set_x509_trust_mem(c->trusted, &text, GNUTLS_X509_FMT_PEM);
}

static int show(struct mk_inst *i, struct mk_link_tls *c, const struct mk_certificate *own)
{
	const gnutls_datum_t crt = datum_of(own->certificate), key = datum_of(own->key);
	int r = gnutls_certificate_set_x509_key_mem(c->trusted, &crt, &key, GNUTLS_X509_FMT_PEM);

	if (r < 0)
		mk_log(i, MK_ERROR, "a certificate can't be used", "reason=%s", gnutls_strerror(r));
	return r;
}

int mk_link_tls_new(struct mk_inst *i, const struct mk_link_tls_conf *conf, struct mk_link_tls **out)
{
	const char *pem = conf->trusted_pem;
	const char *file = pem != NULL ? NULL : conf->trusted != NULL ? conf->trusted : mk_ca_bundle();
	struct mk_link_tls *c = mk_alloc(sizeof *c);
	int r;

	atomic_init(&c->refs, 1);
	if (conf->alpn != NULL)
		c->alpn = mk_strdup(conf->alpn);
	c->judges_later = conf->judges_later;
	r = gnutls_certificate_allocate_credentials(&c->trusted);
	if (r == 0)
		r = mk_tls_default_priorities(&c->priorities);
	/* r becomes their number. GnuTLS needs them parsed only if it verifies during the handshake. */
	if (r == 0 && file != NULL && c->judges_later)
		r = mk_tls_anchors_read(file, &c->anchors);
	else if (r == 0 && file != NULL)
		r = gnutls_certificate_set_x509_trust_file(c->trusted, file, GNUTLS_X509_FMT_PEM);
	else if (r == 0 && pem != NULL)
		r = trust_text(c, pem);
	if (r <= 0) {
		mk_log(i, MK_ERROR, "no trusted certificates", "file=%s reason=%s",
			file != NULL ? file : "", r < 0 ? gnutls_strerror(r) : "there is none");
		mk_link_tls_free(&c);
		return -MK_EINVAL;
	}
	c->has_own = conf->shown != NULL;
	if (!c->has_own) {
		gnutls_certificate_set_retrieve_function3(c->trusted, find_own);
	} else if (show(i, c, conf->shown) < 0) {
		mk_link_tls_free(&c);
		return -MK_EINVAL;
	}
	*out = c;
	return 0;
}

struct mk_link_tls *mk_link_tls_ref(const struct mk_link_tls *c)
{
	/* The count isn't part of what callers see as constant. */
	struct mk_link_tls *w = (struct mk_link_tls *)c;

	atomic_fetch_add_explicit(&w->refs, 1, memory_order_relaxed);
	return w;
}

void mk_link_tls_free(struct mk_link_tls **cp)
{
	struct mk_link_tls *c = *cp;

	*cp = NULL;
	if (c == NULL || atomic_fetch_sub_explicit(&c->refs, 1, memory_order_acq_rel) != 1)
		return;
	if (c->priorities != NULL)
		gnutls_priority_deinit(c->priorities);
	if (c->trusted != NULL)
		gnutls_certificate_free_credentials(c->trusted);
	mk_tls_anchors_free(&c->anchors);
	mk_free(c->alpn);
	mk_free(c);
}

int mk_tls_as_client(gnutls_session_t s, const struct mk_link_tls *c, const char *name)
{
	int r = gnutls_priority_set(s, c->priorities);

	if (r == 0)
		r = gnutls_credentials_set(s, GNUTLS_CRD_CERTIFICATE, c->trusted);
	if (r == 0)
		r = gnutls_server_name_set(s, GNUTLS_NAME_DNS, name, strlen(name));
	if (r == 0 && c->alpn != NULL) {
		const gnutls_datum_t alpn = { (unsigned char *)c->alpn, (unsigned)strlen(c->alpn) };
		r = gnutls_alpn_set_protocols(s, &alpn, 1, 0);
	}
	if (r == 0 && !c->judges_later)
		gnutls_session_set_verify_cert(s, name, 0);
	return r;
}

const char *mk_tls_doubt(unsigned status)
{
	static const struct { unsigned status; const char *text; } doubts[] = {
		{ GNUTLS_CERT_SIGNER_NOT_FOUND, "no trusted authority has signed the certificate" },
		{ GNUTLS_CERT_UNEXPECTED_OWNER, "the certificate is for another name" },
		{ GNUTLS_CERT_EXPIRED, "the certificate has expired" },
		{ GNUTLS_CERT_NOT_ACTIVATED, "the certificate is not valid yet" },
	};

	for (size_t i = 0; i < sizeof doubts / sizeof *doubts; i++)
		if (status & doubts[i].status)
			return doubts[i].text;
	return "the certificate is not valid";
}

const char *mk_tls_client_doubt(gnutls_session_t s)
{
	return mk_tls_doubt(gnutls_session_get_verify_cert_status(s));
}
