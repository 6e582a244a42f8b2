/*
 * tls/export.h - a domain's certificates and keys as one text, whatever files they came from
 */
#ifndef MK_TLS_EXPORT_H
#define MK_TLS_EXPORT_H

#include "base/buf.h"
#include "tls/tls.h"

#define MK_TLS_EXPORT_ID 32

struct mk_tls_export {
	struct mk_buf pem;             /* all chains, then their private keys */
	uint8_t id[MK_TLS_EXPORT_ID];  /* SHA-256 of the chains */
	int64_t not_before_s, not_after_s;     /* the time in which all are valid */
	bool names_domain;
	bool is_self_signed;
	bool is_placeholder;           /* self-signed by `meerkatctl setup` */
};

/* Reads the files as the certificate store does, but logs nothing. 0 or -MK_EINVAL. Main thread. */
int  mk_tls_export(const struct mk_tls_cert_conf *conf, struct mk_tls_export *out);
/* Wipes the keys. */
void mk_tls_export_fini(struct mk_tls_export *e);

#endif
