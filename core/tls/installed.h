/*
 * tls/installed.h - certificates that plugins have installed (meerkat/certificates.h)
 *
 * There is one table in the process, because plugins start before the store exists. Any thread.
 */
#ifndef MK_TLS_INSTALLED_H
#define MK_TLS_INSTALLED_H

#include <meerkat/certificates.h>
#include "tls/hello.h"
#include "tls/tls.h"

struct mk_tls_cred;

/* As mk_certificate_install. plugin is copied. protocol: of a challenge, else NULL. */
int  mk_installed_set(struct mk_inst *owner, const char *plugin, const char *protocol, const char *domain,
	const struct mk_certificate *c);
void mk_installed_remove_all(struct mk_inst *owner);

/* Inside tls/. The two searches return a reference or NULL. name is normalised; NULL finds the oldest. */
struct mk_tls_cred *mk_installed_find(const char *name);
struct mk_tls_cred *mk_installed_find_challenge(struct mk_hello hello);
/* Without challenges. fn runs under the table's lock. */
void mk_installed_each(void (*fn)(void *arg, const char *name, const char *plugin,
	const struct mk_tls_cred *cred), void *arg);

#endif
