/*
 * account/account.h - the core's interface to accounts (public half: meerkat/auth.h)
 *
 * Asks the credential sources of a domain's host type, and caches what returning users need: SCRAM
 * keys, and a verifier for PLAIN. The cache is bounded, and an entry is dropped after ten minutes
 * and when the account changes.
 */
#ifndef MK_ACCOUNT_ACCOUNT_H
#define MK_ACCOUNT_ACCOUNT_H

#include <meerkat/auth.h>
#include <meerkat/conf.h>
#include <meerkat/import.h>
#include "plugin/inst.h"

/*
 * Reads the secret of this installation from data_dir/secret.key (32 bytes, made
 * when it is not there, mode 0600): what mk_scram_fake answers stays the same
 * over restarts. Main thread, before workers. -MK_EIO or -MK_EPERM after a line
 * in d. Without it, a secret of this process is used.
 */
int mk_account_init(const char *data_dir, struct mk_diag *d);
#define MK_SECRET_LEN 32
const uint8_t *mk_account_secret(void);                /* any thread            */
/* The nodes of a cluster have one secret. This also saves it in data_dir, so that links and tokens stay valid
 * if the node, or its backup, becomes a single server. Main thread, before anybody logs in. */
void mk_account_set_secret(const char *data_dir, const uint8_t key[MK_SECRET_LEN]);
/* limits.password_hashes: passwords hashed for mk_account_plain in a second; 0 =
 * any number, as at first. Any thread. */
void mk_account_set_hash_rate(int64_t per_second);

/* Invalidate the cached credentials of a user, after they were changed elsewhere, or of all users,
 * after a host type's sources have changed. Any thread. */
void mk_account_forget(const struct mk_jid *user);
void mk_account_forget_all(void);

/* Call this after an account's rows have moved to or from another region. Drops this node's cached
 * state of the account, and has plugins forget theirs. 0 or -MK_EAGAIN. Jobs only. */
int mk_account_reload(struct mk_store *st, const struct mk_jid *user);

/* A change of an account that all nodes must apply. These numbers go between nodes. */
enum mk_account_event { MK_ACCOUNT_CHANGED = 1, MK_ACCOUNT_ENDS, MK_ACCOUNT_SUSPENDED,
	MK_ACCOUNT_RESUMED, MK_ACCOUNT_REMOVED };
struct mk_account_change {
	uint8_t kind;                  /* enum mk_account_event                 */
	const struct mk_jid *user;
	const char *condition, *text;  /* with ENDS: of the stream error; SUSPENDED: text is the reason */
	struct mk_stanza *last;        /* ENDS: a last stanza for one of its sessions */
	union { int64_t since_ms, id; };       /* SUSPENDED; others: above that of mk_ended_note, or 0 */
};
/* Whether this node has ended the account's sessions since then. It remembers only the latest accounts, which
 * is enough for a login that is under way. Any thread. */
bool mk_account_ended_since(const struct mk_jid *user, mk_usec since);
/* Applies a change that a peer has broadcast. Borrows n. The user's home worker. */
void mk_account_apply_change(const struct mk_account_change *n);
/* After mk_ended_note, unless mk_account_end_all follows: tells all nodes that later sessions of the account
 * are not meant. The record's id can be seconds ahead of all clocks. */
void mk_ended_announce(const struct mk_jid *who);

/*
 * In a cluster, mk_ended_note records that the current sessions of `who` (an account, one session,
 * or a domain) must end. Call it before notifying other nodes. A node that was unreachable applies
 * the records with mk_ended_read. Without a cluster, both do nothing. 0, -MK_EAGAIN, -MK_EIO. Jobs
 * only.
 */
extern const struct mk_table mk_ended_table;
int  mk_ended_note(struct mk_store *st, const struct mk_jid *who, const char *condition, const char *why);
int  mk_ended_read(struct mk_store *st);
/* Calls fn for the password resets among them. */
#define MK_ENDED_BY_RESET "the password was reset"
int  mk_ended_each_reset(struct mk_store *st,
	int (*fn)(struct mk_store *st, const struct mk_jid *account, int64_t id));
/* An ending with this text spares the sessions that have a credential (meerkat/credential.h). */
#define MK_ENDED_BY_CHANGE "The password was changed on another device."

/* Suspended accounts (mk_account_suspend) are kept in memory. Read at start, after the
 * domains, and when another node may have changed them: 0, -MK_EAGAIN, -MK_EIO. */
extern const struct mk_table mk_suspended_table;
int  mk_suspended_load(struct mk_store *st);
/* Calls fn for each suspended account, in no order; fn may not suspend or resume. */
void mk_suspended_each(void (*fn)(void *arg, const struct mk_jid *user, int64_t since_ms,
	const char *reason), void *arg);

/*
 * Call these around a mechanism's step_stored, on its thread. In between, a source that has
 * its own threads answers MK_AUTH_ELSEWHERE. step_end then returns that source, already entered,
 * and the step must be repeated in its pool. There, pass the result to step_begin as `from`
 * (borrowed), which skips the sources already asked. inst is NULL if the step need not move.
 */
struct mk_move { struct mk_inst *inst; uint8_t question; };
void mk_account_step_begin(struct mk_move from);
struct mk_move mk_account_step_end(void);

/*
 * Returns the result of this thread's last lookup of keys or a password, and resets it to
 * MK_AUTH_YES. Only for logging. MK_AUTH_UNKNOWN: no such account; MK_AUTH_NO: wrong password, or
 * no such keys.
 */
enum mk_auth_answer mk_account_heard(void);

/* mk_account_set_password for an account that exists. ends: what ends with the old password; the grants
 * are those of mk_rights_revoke. Jobs only. */
enum { MK_ENDS_ACCOUNT_GRANTS = 1, MK_ENDS_ACCOUNT_SESSIONS = 2,
	MK_ENDS_ONLY_PASSWORD = 4,     /* alone: not even what rests on the password itself */
	/* Less than a reset: the sessions, and the grants of clients (mk_account_record.clients), except for
	 * those that have a credential of their own. */
	MK_ENDS_PASSWORD_SESSIONS = 8, MK_ENDS_CLIENT_GRANTS = 16,
	MK_ENDS_WITH_OWN_CHANGE = MK_ENDS_ACCOUNT_GRANTS | MK_ENDS_PASSWORD_SESSIONS |
		MK_ENDS_CLIENT_GRANTS };
int mk_account_change_password(struct mk_store *st, const struct mk_jid *user, struct mk_str password,
	unsigned ends);
/* Revokes what `ends` names, after a new password has been stored. */
int mk_account_end_logins(struct mk_store *st, const struct mk_jid *user, unsigned ends);

/* mk_account_remove, which also succeeds for a person whom an outside source has locked, deleted or replaced.
 * Jobs only. */
int mk_account_unregister(struct mk_store *st, const struct mk_jid *user);
/* Whether the account's source can do that at all. A directory can't. Jobs only. */
bool mk_account_can_remove(struct mk_store *st, const struct mk_jid *user);

/* Before a disabled domain's data is dropped: takes from each account that can be listed its data and its
 * rights in other domains, and adds the rows to *rows_out. It empties the job's arena. Jobs only. */
int mk_account_erase_all(struct mk_store *st, struct mk_str domain, uint64_t *rows_out);

/* Calls mk_source.add_keys of the source that has the user. -MK_EPERM: no source can. Jobs only. */
int mk_account_add_keys(struct mk_store *st, const struct mk_jid *user,
	const struct mk_scram_keys *keys);

/* Set and get the start time of the latest full `domain refresh` that has read storage; 0 if there was
 * none. Any thread. */
void mk_accounts_note_refresh(mk_usec began);
mk_usec mk_accounts_last_refresh(void);
/* Sets when mk_logins_are_refused (meerkat/server.h) becomes true; 0: never. Any thread. */
void mk_logins_accept_until(mk_usec until);

#endif
