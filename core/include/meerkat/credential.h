/*
 * meerkat/credential.h - further passwords of an account, each of which can be revoked alone
 *
 * They open XMPP sessions only. A session remembers the id of its credential. Each grant that the session
 * makes, such as a token or a push registration, stores that id and checks it at every use. The id 0 stands
 * for the account's own password, and for any other login with all of the account's rights.
 *
 * A credential is valid while a plugin lists it. The core checks those of open sessions again after each
 * change of meerkat/rights.h. All functions that take a store run in jobs.
 */
#ifndef MK_CREDENTIAL_H
#define MK_CREDENTIAL_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* ---- for plugins that store credentials ------------------------------------------------------ */

struct mk_credential {
	int64_t id;                    /* an mk_uid                             */
	struct mk_str keys;            /* of mk_credential_make; any bytes      */
};

enum mk_credentials_flag {
	/* Users type them into apps, so SCRAM is offered even if no source has keys. */
	MK_CREDENTIALS_FOR_APPS = 1,
	/* They stay valid when the user changes her password, which therefore keeps its salts. */
	MK_CREDENTIALS_OUTLIVE_PASSWORD = 2,
};

/* "credentials/1": offered by each plugin, global or not, that stores such passwords. */
struct mk_credentials_svc {
	uint32_t size;
	/* The account's valid credentials, in the job's arena. Returns how many, or -MK_EAGAIN. */
	int (*list)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		struct mk_credential **list_out);
	/* May be NULL. A client has logged in with the password, or with one of its tokens. */
	void (*used)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, int64_t id);
	/* May be NULL. Returns bits of enum mk_credentials_flag. Any thread. */
	uint32_t (*flags)(struct mk_inst *i);
};

/*
 * Makes a random password for SCRAM and PLAIN. The caller stores *out, and shows *password_out once; both are
 * in the job's arena. Returns 0 or -MK_EAGAIN.
 */
MK_API int mk_credential_make(struct mk_store *st, const struct mk_jid *user, struct mk_credential *out,
	const char **password_out);
/* Ends the sessions and grants of a credential that its plugin no longer lists, on all nodes. Returns 0, or
 * -MK_EAGAIN if some rows of grants remain, which are refused nevertheless. */
MK_API int mk_credential_end(struct mk_store *st, const struct mk_jid *user, int64_t id);

/* ---- for plugins that make grants ------------------------------------------------------------ */

/*
 * The id of a login with a confined token (svc/login-tokens.h). It is always valid, so grants
 * such as push registrations last. But mk_sasl_credential_grant refuses it, so give it no token for logins.
 */
#define MK_CREDENTIAL_LOGIN_TOKEN 1
/* Whether id is that of a password that a plugin lists, and which can therefore end. */
static inline bool mk_credential_is_listed(int64_t id) { return id != 0 && id != MK_CREDENTIAL_LOGIN_TOKEN; }

/* The credential of a session, and of an authenticated stream. On their worker. */
MK_API int64_t mk_session_credential(const struct mk_session *s);
MK_API int64_t mk_stream_credential(const struct mk_stream *st);
/* That of the session that has sent a request to its own account or to a domain. Also in r's jobs. */
MK_API int64_t mk_iq_credential(const struct mk_iq_req *r);
/* The text of the error `forbidden`, for a request that needs the id 0. */
#define MK_CREDENTIAL_FORBIDDEN "This needs a login with the account's own password."

/* An id as the value of a nullable column, which reads as 0 when it is absent. */
static inline struct mk_value mk_credential_value(int64_t id) { return id != 0 ? mk_int(id) : mk_absent(); }
/* Adds the field "credential" to a command's row, if id is a password's. It is text: JavaScript would round
 * it. */
MK_API void mk_cmd_credential(struct mk_cmd *c, int64_t id);

/* Returns 1 if id is 0 or valid, 0 if not, or -MK_EAGAIN. After 0, refuse the grant but keep it: the
 * credential's plugin may only be off. A resource of user is ignored. */
MK_API int mk_credential_check(struct mk_store *st, const struct mk_jid *user, int64_t id);
/* The same, but 0 if its plugin lacks MK_CREDENTIALS_FOR_APPS, as for the password of the web chat. */
MK_API int mk_credential_is_of_app(struct mk_store *st, const struct mk_jid *user, int64_t id);

/* "credential-grants/1": mk_credential_end deletes the rows that have its id in this column. */
struct mk_credential_grants {
	uint32_t size, column;
	const struct mk_table *table;  /* with the partition (domain, user)     */
};

/* ---- for mechanisms -------------------------------------------------------------------------- */

/* Whether a password has the form of mk_credential_make. No source gets to see such a one. Any thread. */
MK_API bool mk_credential_is_password(struct mk_str password);
/* Whether accounts of this domain can have credentials. Any thread. */
MK_API bool mk_credentials_are_enabled(struct mk_str domain);
/* False if the account is known to have none. */
MK_API bool mk_credentials_exist(struct mk_store *st, const struct mk_jid *user);

/* These answer MK_AUTH_YES, and the session will have the credential; or MK_AUTH_NO or MK_AUTH_LATER. */
MK_API MK_MUST_USE enum mk_auth_answer mk_sasl_credential_plain(struct mk_sasl *x, struct mk_store *st,
	const struct mk_jid *user, struct mk_str password);
/* Calls fits with the keys of each credential, until it returns true. */
MK_API enum mk_auth_answer mk_sasl_credential_scram(struct mk_sasl *x, struct mk_store *st,
	const struct mk_jid *user, enum mk_hash h, bool (*fits)(void *arg, const struct mk_scram_keys *keys),
	void *arg);
/* After a source has accepted secret: marks the login if that is a confined token. Any thread. */
MK_API void mk_sasl_credential_token(struct mk_sasl *x, const struct mk_jid *user, struct mk_str secret);
/* After the client has shown a grant with this id, which may be 0. */
MK_API enum mk_auth_answer mk_sasl_credential_grant(struct mk_sasl *x, struct mk_store *st,
	const struct mk_jid *user, int64_t id);

/* ---- for credential sources ------------------------------------------------------------------ */

/*
 * SCRAM names one salt before it knows which password the client has. So this is mk_scram_keys_make with the
 * salts and iterations of the account's credentials, if it has any that stay valid. Returns the number of
 * bytes, or -MK_EAGAIN.
 */
MK_API int mk_scram_keys_make_for(struct mk_store *st, const struct mk_jid *user, uint32_t hashes,
	unsigned iterations, struct mk_str password, uint8_t out[MK_SCRAM_KEYS_MAX]);

MK_END_DECLS
#endif
