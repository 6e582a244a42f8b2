/*
 * tls/export.c - see export.h
 */
#include "tls/export.h"

#include <gnutls/crypto.h>
#include "tls/files.h"
#include "tls/issue.h"
#include "base/ban.h"

/* Reserved at once, so that growing the buffer leaves no key in freed memory. */
#define KEY_BYTES 16384

static int add_pair(struct mk_tls_export *e, const struct mk_tls_pair *p, struct mk_buf *keys)
{
	gnutls_datum_t pem;

	for (unsigned k = 0; k < p->chain_n; k++) {
		if (gnutls_x509_crt_export2(p->chain[k], GNUTLS_X509_FMT_PEM, &pem) < 0)
			return -MK_EINVAL;
		mk_buf_add(&e->pem, pem.data, pem.size);
		gnutls_free(pem.data);
	}
	if (gnutls_x509_privkey_export2_pkcs8(p->key, GNUTLS_X509_FMT_PEM, NULL, 0, &pem) < 0)
		return -MK_EINVAL;
	mk_buf_add(keys, pem.data, pem.size);
	explicit_bzero(pem.data, pem.size);
	gnutls_free(pem.data);
	return 0;
}

static void describe(struct mk_tls_export *e, gnutls_x509_crt_t leaf, const char *domain)
{
	int64_t from = gnutls_x509_crt_get_activation_time(leaf);
	int64_t to = gnutls_x509_crt_get_expiration_time(leaf);

	e->not_before_s = from > e->not_before_s ? from : e->not_before_s;
	e->not_after_s = to < e->not_after_s ? to : e->not_after_s;
	e->names_domain |= gnutls_x509_crt_check_hostname(leaf, domain) != 0;
	e->is_self_signed |= gnutls_x509_crt_check_issuer(leaf, leaf) != 0;
	e->is_placeholder |= mk_issue_is_placeholder(leaf);
}

int mk_tls_export(const struct mk_tls_cert_conf *conf, struct mk_tls_export *out)
{
	struct mk_tls_export e = { .not_after_s = INT64_MAX }, keys = { 0 };
	struct mk_tls_cert_conf quiet = *conf;
	struct mk_tls_files files;
	int r;

	quiet.may_fail = false;
	r = mk_tls_files_read(&quiet, NULL, &files);
	if (r < 0)
		return r;
	mk_buf_need(&keys.pem, (size_t)files.n * KEY_BYTES);
	for (unsigned k = 0; k < files.n && r == 0; k++) {
		r = add_pair(&e, &files.pair[k], &keys.pem);
		describe(&e, files.pair[k].chain[0], conf->domain);
	}
	mk_tls_files_free(&files);
	if (r == 0 && gnutls_hash_fast(GNUTLS_DIG_SHA256, e.pem.p, e.pem.n, e.id) < 0)
		r = -MK_EINVAL;
	mk_buf_add(&e.pem, keys.pem.p, keys.pem.n);
	mk_tls_export_fini(&keys);
	if (r < 0)
		mk_tls_export_fini(&e);
	else
		*out = e;
	return r;
}

void mk_tls_export_fini(struct mk_tls_export *e)
{
	if (e->pem.p != NULL)
		explicit_bzero(e->pem.p, e->pem.n);
	mk_buf_free(&e->pem);
}
