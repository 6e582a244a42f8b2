/*
 * tls/issue.h - makes keys and certificates: self-signed ones, a CA, and what it signs
 */
#ifndef MK_TLS_ISSUE_H
#define MK_TLS_ISSUE_H

#include <gnutls/x509.h>
#include <stdbool.h>

#define MK_ISSUE_DAY (24 * 3600)

enum mk_issue_kind {
	MK_ISSUE_CA,                   /* signs others and itself               */
	MK_ISSUE_HOST,                 /* for the host `name`                   */
	MK_ISSUE_DOMAIN,               /* for it and the hosts right below it   */
};

/*
 * Makes a key on P-256 in key, and in crt its certificate, which is valid for ten years. Both
 * were initialised and are empty. by_crt and by_key sign it; they may be crt and key. 0 or -MK_EIO.
 */
int mk_issue(enum mk_issue_kind kind, const char *name, gnutls_x509_crt_t by_crt,
	gnutls_x509_privkey_t by_key, gnutls_x509_crt_t crt, gnutls_x509_privkey_t key);
/* True if crt is a self-signed certificate of kind MK_ISSUE_DOMAIN. */
bool mk_issue_is_placeholder(gnutls_x509_crt_t crt);

#endif
