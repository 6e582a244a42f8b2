/*
 * meerkat/certificates.h - certificates that a plugin obtains for the server
 *
 * All listeners show an installed certificate for the names in it, and so do connections to other servers.
 * It takes precedence over a configured file with the same name, unless only the file is still valid. It
 * is installed on this node alone, until the instance stops. So a plugin keeps its certificates in storage,
 * and installs them in start() (meerkat/start.h).
 *
 * Any thread. Installing takes about a millisecond.
 */
#ifndef MK_CERTIFICATES_H
#define MK_CERTIFICATES_H

#include <meerkat/transport.h>

MK_BEGIN_DECLS

/* For mk_plugin.gives: the server then opens TLS listeners even if no domain has a certificate file. */
#define MK_GIVES_CERTIFICATES "svc:certificates/1"

/*
 * Installs c for a domain, in the place of i's earlier one; NULL removes that. c->certificate is the chain,
 * leaf first. Both texts are copied. Open connections keep their certificate.
 *
 * After an error nothing has changed. -MK_EINVAL, logged: c is malformed, names no host, or has the wrong
 * key; -MK_ECONFLICT: another instance has installed one for the domain; -MK_ECLOSED: i stops.
 */
MK_API int mk_certificate_install(struct mk_inst *i, const char *domain, const struct mk_certificate *c);
/*
 * The same for a certificate that answers a CA's challenge (RFC 8737). Only clients that ask for this host,
 * and offer this ALPN protocol alone, get it. Their connections carry no data.
 */
MK_API int mk_certificate_install_challenge(struct mk_inst *i, const char *protocol, const char *host,
	const struct mk_certificate *c);
/* A host name as certificates have it: in lower case, with A-labels. False if it has no such form. */
MK_API bool mk_certificate_name(const char *host, char name_out[MK_LINK_NAME]);

/* Once, right after mk_stream_apart: the client of st may log in with the certificate that it has
 * shown on like, if any. A browser may show its certificate for any site's script, so check the origin. */
MK_API void mk_stream_copy_certificate(struct mk_stream *st, const struct mk_link *like);
/* Right after mk_stream_over: the client of st may not log in with its certificate. */
MK_API void mk_stream_ignore_certificate(struct mk_stream *st);
/* On a worker: that check, for the header fields Origin and Host, which may be NULL. True for
 * what is no browser, for the server's own pages, and for one of `sites` other than "*". */
struct mk_conf_list;
MK_API MK_MUST_USE bool mk_origin_may_use_certificate(const char *origin, const char *host,
	const struct mk_conf_list *sites);

MK_END_DECLS
#endif
