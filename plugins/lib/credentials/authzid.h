/*
 * credentials/authzid.h - the authorization identity of PLAIN and SCRAM
 */
#ifndef CREDENTIALS_AUTHZID_H
#define CREDENTIALS_AUTHZID_H

#include <meerkat/jid.h>

/* Whom the client wants to be: nobody, or whom it logs in as (S-06). */
static inline bool authzid_ok(struct mk_str authzid, const struct mk_jid *user)
{
	struct mk_jid *j = NULL;

	if (authzid.n == 0)
		return true;
	bool ok = mk_jid_parse(authzid, &j) == 0 && mk_jid_is_bare(j) && mk_jid_eq(j, user);

	mk_jid_unref(&j);
	return ok;
}

#endif
