/*
 * meerkat/person.h - what an outside credential source knows of an account's owner
 */
#ifndef MK_PERSON_H
#define MK_PERSON_H

#include <meerkat/auth.h>

MK_BEGIN_DECLS

enum mk_person_state {
	MK_PERSON_GONE,                /* the source has no such name           */
	MK_PERSON_ACTIVE,
	MK_PERSON_LOCKED,              /* on purpose; not a lockout after wrong passwords */
	MK_PERSON_UNKNOWN,             /* the source can't tell for this person */
};

/* For mk_source.states. The core sets size and user, and zeroes the rest. */
struct mk_person {
	uint32_t size;
	uint32_t state;                /* enum mk_person_state                  */
	const struct mk_jid *user;
	struct mk_str id;              /* permanent; any bytes, in the job's arena; empty: none */
	int64_t stamp;                 /* when the password was set, in ms since 1970; 0: unknown */
};

/*
 * For a source that has learnt of a change: asks it now, and suspends or resumes the account accordingly.
 * Returns 0, or -MK_EAGAIN. Jobs only.
 */
MK_API int mk_person_refresh(struct mk_store *st, const struct mk_jid *user);

/*
 * Whether the account's owner is neither locked, missing nor replaced. The answer is cached, and true during
 * an outage. SASL, mk_account_plain and mk_maker_check do this themselves. For another grant, call it before
 * mk_account_record, because it may find a new password. Jobs only.
 */
MK_API bool mk_person_check(struct mk_store *st, const struct mk_jid *user);
/* For a grant that works without its owner, such as a push device: has her checked every few minutes, for at
 * least a day. Jobs only. */
MK_API void mk_person_follow(struct mk_store *st, const struct mk_jid *user);

/* Whether the account has or had an owner in an outside source. Her data outlasts her entry there, so
 * commands accept such an account although mk_account_exists denies it. Jobs only. */
MK_API bool mk_person_is_recorded(struct mk_store *st, const struct mk_jid *user);
/* The number of a domain's accounts that are suspended because their source no longer has them. */
MK_API uint64_t mk_people_count_missing(struct mk_str domain);

/* ---- where the source can't tell a state, saved logins end some time after the last real one ---- */

/* A mechanism sets this note (mk_sasl_note) if the client has shown a credential that this server issued. */
#define MK_NOTE_SAVED_LOGIN "saved-login"
/* A mechanism sets this note if the login has limits that a token for later logins would lack. */
#define MK_NOTE_NO_TOKEN "no-token"
/* Whether the login that has opened s, or resumed it last, had that note. On the worker of s. */
struct mk_session;
MK_API bool mk_session_gets_no_token(const struct mk_session *s);
/* mk_stream_is_encrypted for its last stream, which may end before a request is handled. */
MK_API bool mk_session_is_encrypted(const struct mk_session *s);
/* The core sets this note if the login rests on such a source: when the real login was, in ms since 1970. */
#define MK_NOTE_REAL_LOGIN "real-login"
/*
 * The account's last real login on any device, up to an hour early; 0 if her source needs no such limit. For
 * an internal account that outside tokens can open, it is the present time. Jobs only.
 */
MK_API int64_t mk_person_last_login(struct mk_store *st, const struct mk_jid *user);

static inline bool mk_login_is_too_old(int64_t login_ms, int64_t max_age_ms)
{
	return login_ms != 0 && max_age_ms != 0 && login_ms <= mk_wall_ms() - max_age_ms;
}

/* The setting for that, in a struct S with the member `int64_t max_login_age`. */
#define MK_CONF_MAX_LOGIN_AGE(S) \
	MK_CONF_MS(S, max_login_age, "30d", "0|1d..3650d", \
		"If a credential source can't tell whether a person is locked, she has to log in " \
		"through it again after this time. 0: never.")

MK_END_DECLS
#endif
