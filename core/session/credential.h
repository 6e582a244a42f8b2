/*
 * session/credential.h - which sessions have logged in with a further password (meerkat/credential.h)
 *
 * All of it runs on the account's home worker.
 */
#ifndef MK_SESSION_CREDENTIAL_H
#define MK_SESSION_CREDENTIAL_H

#include <meerkat/credential.h>

#define MK_CREDENTIAL_ENDED "the password of this device is no longer valid"

/* With 0, s is forgotten. That happens only when it is freed, as its stanzas can outlive its end. */
void mk_session_set_credential(const struct mk_session *s, int64_t id);

/* Soon asks whether the credential is valid, and ends its sessions and logins if not. They stay during an
 * outage, and the question is repeated. id may be 0. */
void mk_credential_recheck(const struct mk_jid *user, int64_t id);
/* The same for all credentials that an account uses on this worker, or with NULL, that anybody uses. */
void mk_credentials_recheck(const struct mk_jid *user);
void mk_credentials_worker_fini(void);

/* Calls fn for each stream of this worker that has a credential but no session yet, and closes it if fn
 * returns false. Set by stream/ before anybody can log in. */
typedef bool mk_credential_login_fn(const struct mk_jid *user, int64_t id, const void *arg);
extern void (*mk_credential_logins)(mk_credential_login_fn *fn, const void *arg);

#endif
