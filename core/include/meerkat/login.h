/*
 * meerkat/login.h - refusing logins by the client's address
 *
 * The core does this for SASL, and the plugin http for routes that need a login. A plugin with another way
 * to log in calls mk_login_wait, and then mk_login_succeeded or mk_raise_login_failed. Workers only.
 */
#ifndef MK_LOGIN_H
#define MK_LOGIN_H

#include <meerkat/hook.h>

MK_BEGIN_DECLS

/*
 * Seconds until the client may try; 0: now. The arguments are as in struct mk_ev_login, and name is NULL
 * while it is not known. A refusal must not reveal whether the credentials were right.
 */
MK_API MK_MUST_USE uint32_t mk_login_wait(const char *address, const char *mechanism, const char *name);
MK_API void mk_login_succeeded(const char *address, const char *mechanism, const char *name);

/* Passed as the mechanism while a login has, or may turn out to have, a secret that nobody can guess. */
#define MK_LOGIN_SAVED "Saved"
/* Whether secret has the form of a further password (credential.h), or of a login token of the domain. */
MK_API bool mk_login_is_saved(struct mk_str domain, struct mk_str secret);
/* For SCRAM: only the account's further passwords can succeed now, so its own must not even be compared. */
struct mk_sasl;
MK_API bool mk_sasl_takes_only_saved(const struct mk_sasl *x);
/* Whether a guard limits the guesses from this address by name, because many people may be behind it. */
MK_API bool mk_login_address_is_shared(const char *address);

/*
 * In jobs. A credential source calls the first one before it refuses what nobody can have
 * guessed, such as a well signed token that has expired. The second one tells, once, whether that happened
 * in this thread's last mk_account_plain. Raise such a failure as MK_LOGIN_PROTOCOL, which bans nobody.
 */
MK_API void mk_login_is_no_guess(void);
MK_API bool mk_login_was_no_guess(void);

/* A global plugin offers this, in version 1, to get those calls. wait runs several times for one login. */
#define MK_LOGIN_GUARD "login-guard"
struct mk_login_guard_svc {
	uint32_t size;
	uint32_t (*wait)(struct mk_inst *i, const char *address, const char *mechanism, const char *name);
	void (*succeeded)(struct mk_inst *i, const char *address, const char *mechanism, const char *name);
	bool (*is_shared)(struct mk_inst *i, const char *address);     /* may be NULL */
};

/* A global plugin offers this, in version 1, to refuse an account whose client has passed SASL.
 * The client is told that the account is disabled. */
#define MK_ACCOUNT_GUARD "account-guard"
struct mk_account_guard_svc {
	uint32_t size;
	bool (*denies)(struct mk_inst *i, const struct mk_jid *account);
};
MK_API bool mk_login_is_denied(const struct mk_jid *account);

/*
 * A transport sets this note (mk_stream_note) on a new stream whose client is no browser. The
 * stream then lists the same mechanisms as TCP does. Other streams over links list no SCRAM while a
 * credential source needs PLAIN.
 */
#define MK_NOTE_NO_BROWSER "no-browser"

/*
 * Version 1: a credential source offers this if its people also have names such as COMPANY\anna.
 * find runs in a job. It returns 0 with a reference to her address at domain, -MK_ENOENT or -MK_EAGAIN.
 */
#define MK_LOGON_NAMES "logon-names"
struct mk_logon_names_svc {
	uint32_t size;
	int (*find)(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *name,
		struct mk_jid **user_out);
};
/* Asks those sources, and returns as find does. Jobs only. */
MK_API int mk_logon_name_find(struct mk_store *st, struct mk_str domain, const char *name,
	struct mk_jid **user_out);

MK_END_DECLS
#endif
