/*
 * tls/store.h - credentials as the sessions see them (inside tls/ only)
 */
#ifndef MK_TLS_STORE_H
#define MK_TLS_STORE_H

#include <gnutls/gnutls.h>
#include <stdatomic.h>
#include "tls/files.h"
#include "tls/tls.h"

#define MK_TLS_NAME_MAX 255            /* of a domain, with its NUL         */

/* As certificates are compared: lower case, A-labels, no dot at the end; false if it isn't a name. */
bool mk_tls_name(const char *name, char out[MK_TLS_NAME_MAX]);

/* What channel binding needs of a certificate (RFC 5929 4). */
struct mk_tls_end_point {
	int pk;                        /* algorithm of its key                  */
	unsigned char id[32];          /* SHA-256 of the certificate            */
	unsigned char hash[64];
	size_t hash_n;                 /* 0 = not defined for this certificate  */
};

/* Certificates of a domain with their keys; counted, immutable, any thread. */
struct mk_tls_cred {
	gnutls_certificate_credentials_t x509;
	struct mk_tls_end_point end_point[MK_TLS_PAIRS_MAX];
	unsigned end_point_n;
	gnutls_datum_t ticket_key;     /* GnuTLS derives the rotating keys      */
	int64_t not_after_s;           /* of the one that expires first         */
	char serial[64];               /* its; hexadecimal                      */
	char **names;                  /* subjectAltName's, normalised          */
	size_t name_n;
	bool is_of_domain;             /* chosen among others by its name       */
	bool is_listed;                /* main thread, while it builds a set    */
	_Atomic uint32_t refs;
};
/* chain: leaf first. NULL with a static text in *why_out. */
struct mk_tls_cred *mk_tls_cred_from_pem(const char *chain, const char *key, const char **why_out);
struct mk_tls_cred *mk_tls_cred_ref(struct mk_tls_cred *c);    /* c may be NULL */
void mk_tls_cred_unref(struct mk_tls_cred **c);

struct mk_tls_store *mk_tls_store_ref(struct mk_tls_store *s);
/* What mk_tls_store_free does. */
void mk_tls_store_unref(struct mk_tls_store **s);
/* The certificate for a client that asks for sni (NULL = doesn't say), else
 * for fallback (or NULL), else the first. A reference, or NULL if there is
 * none at all. Any thread. */
struct mk_tls_cred *mk_tls_store_find(struct mk_tls_store *s, const char *sni,
                                      const char *fallback);

#endif
