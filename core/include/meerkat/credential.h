/*
 * meerkat/credential.h - further passwords of an account, each of which can be revoked alone (since 1.70)
 *
 * They open XMPP sessions only. A session remembers the id of its credential. Each grant that the session
 * makes, such as a token or a push registration, stores that id and checks it at every use.
 */
#ifndef MK_CREDENTIAL_H
#define MK_CREDENTIAL_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_credential {
	int64_t id;                    /* an mk_uid                             */
	struct mk_str keys;            /* of mk_credential_make                 */
};

/* "credentials/1": offered by each plugin, global or not, that stores such passwords. */
struct mk_credentials_svc {
	uint32_t size;
	/* The account's valid credentials, in the job's arena. Returns how many, or -MK_EAGAIN. Jobs only. */
	int (*list)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		struct mk_credential **list_out);
};

/*
 * Makes a random password for SCRAM and PLAIN. The caller stores *out, and shows *password_out once; both are
 * in the job's arena. Returns 0, or -MK_EAGAIN. Jobs only.
 */
MK_API int mk_credential_make(struct mk_store *st, const struct mk_jid *user, struct mk_credential *out,
	const char **password_out);
/* Ends the sessions and grants of a credential that its plugin no longer lists, on all nodes. Returns 0, or
 * -MK_EAGAIN. Jobs only. */
MK_API int mk_credential_end(struct mk_store *st, const struct mk_jid *user, int64_t id);

MK_END_DECLS
#endif
