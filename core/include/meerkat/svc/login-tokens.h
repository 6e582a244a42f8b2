/*
 * meerkat/svc/login-tokens.h - "login-tokens/1": short-lived tokens that serve as passwords
 *
 * A site can confine such a token: it opens sessions and the HTTP API, but yields no credential that outlives
 * it. Its XMPP sessions have the credential MK_CREDENTIAL_LOGIN_TOKEN (meerkat/credential.h), and its
 * commands have mk_cmd_asker.is_token.
 */
#ifndef MK_SVC_LOGIN_TOKENS_H
#define MK_SVC_LOGIN_TOKENS_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* Offered by a credential source. Both functions run on any thread, and check no signature. So their answers
 * also hold for a login that the cache or another region has accepted. */
#define MK_LOGIN_TOKENS "login-tokens"
struct mk_login_tokens_svc {
	uint32_t size;
	/* Whether secret has the form of the source's tokens, and the site confines those. */
	bool (*is_confined)(struct mk_inst *i, struct mk_str secret);
	/* The user that the token names, in a: a name or an address. NULL if it is none of the source's. */
	const char *(*claimed_user)(struct mk_inst *i, struct mk_arena *a, struct mk_str token);
};

/* Whether a source of the user's domain confines this secret. Any thread. */
MK_API MK_MUST_USE bool mk_login_token_is_confined(const struct mk_jid *user, struct mk_str secret);

MK_END_DECLS
#endif
