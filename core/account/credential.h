/*
 * account/credential.h - the core's side of meerkat/credential.h
 *
 * Functions that take a store run in jobs, and the others on any thread.
 */
#ifndef MK_ACCOUNT_CREDENTIAL_H
#define MK_ACCOUNT_CREDENTIAL_H

#include <meerkat/credential.h>

#include "plugin/dispatch.h"

/* Each credential has SCRAM keys of these hashes, and of those that the sources keep. */
#define MK_CREDENTIAL_HASHES (1u << MK_SHA1 | 1u << MK_SHA256 | 1u << MK_SHA512)

/* ---- credential.c ---------------------------------------------------------------------------- */

struct mk_credential_search {
	bool (*fits)(void *arg, const struct mk_credential *c);        /* NULL: the one with id */
	void *arg;
	int64_t id;                    /* set if one is found                   */
	uint32_t flags;                /* that its plugin must have             */
	bool is_login;                 /* the account must exist, and the plugin learns of the use */
};
/* Returns 1 if the account has such a credential, 0, or -MK_EAGAIN. */
int mk_credential_find(struct mk_store *st, const struct mk_jid *user, struct mk_credential_search *s);

/* Whether a plugin has MK_CREDENTIALS_FOR_APPS. */
bool mk_credentials_are_for_apps(const struct mk_dispatch *d);
/* Whether SCRAM with MK_CREDENTIAL_HASHES is offered for credentials alone, as no source has any keys. */
bool mk_credentials_offer_scram(const struct mk_dispatch *d);
/* Whether the source at this index checks passwords, but has no SCRAM keys for them. */
bool mk_source_needs_plain(const struct mk_dispatch *d, uint32_t index);

/* ---- credential_keys.c ----------------------------------------------------------------------- */

bool mk_credential_has_password(const struct mk_credential *c, struct mk_str password);
bool mk_credential_keys(const struct mk_credential *c, enum mk_hash h, struct mk_scram_long *out);
/* Gives k the salt and the iterations that the account's credentials have for k's hash. Returns 1, 0 if it
 * has none, or -MK_EAGAIN. */
int mk_credentials_salt(struct mk_store *st, const struct mk_jid *user, struct mk_scram_long *k);
/* Around the storing of a password on this thread: what ends with it (MK_ENDS_ACCOUNT_...), and then 0. */
void mk_credentials_will_end(unsigned ends);

#endif
