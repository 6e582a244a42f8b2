/*
 * tls/anchors.h - trusted CA certificates, kept unparsed (inside tls/ only)
 *
 * A system's CA bundle takes 5 MB as GnuTLS objects, and 200 KB as DER. So only the CAs that a chain names
 * are parsed, when it is verified. A list never changes; any thread.
 */
#ifndef MK_TLS_ANCHORS_H
#define MK_TLS_ANCHORS_H

#include <gnutls/x509.h>

struct mk_tls_anchor;

/* Adds the certificates of a PEM file to *list. Returns their number, or an error code of GnuTLS. */
int  mk_tls_anchors_read(const char *file, struct mk_tls_anchor **list);
void mk_tls_anchors_free(struct mk_tls_anchor **list);
/* Adds those to `to` whose subject is the subject or the issuer of one of the n certificates. */
void mk_tls_anchors_select(const struct mk_tls_anchor *list, gnutls_x509_crt_t *chain, unsigned n,
	gnutls_x509_trust_list_t to);

#endif
