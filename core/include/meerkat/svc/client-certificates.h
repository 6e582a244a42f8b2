/*
 * meerkat/svc/client-certificates.h - "svc:client-certificates/1": logins by certificate
 */
#ifndef MK_SVC_CLIENT_CERTIFICATES_H
#define MK_SVC_CLIENT_CERTIFICATES_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_client_certificates_svc {
	uint32_t size;
	/* True if the login that has opened s, or resumed it last, was by a certificate. At its home. */
	bool (*is_certificate_session)(struct mk_inst *i, const struct mk_session *s);
};

MK_END_DECLS
#endif
