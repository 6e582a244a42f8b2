/*
 * account/person.h - the core's side of meerkat/person.h
 *
 * person_ask.c asks the sources, and person.c compares their answer with the record and acts on it.
 * person_login.c does that at logins, and person_round.c every few minutes. Functions that take a store run
 * in jobs.
 */
#ifndef MK_ACCOUNT_PERSON_H
#define MK_ACCOUNT_PERSON_H

#include <meerkat/person.h>

#include "plugin/dispatch.h"

extern const struct mk_table mk_person_table, mk_person_doubt_table;

static inline bool mk_source_has_states(const struct mk_source *s)
{
	return s != NULL && s->states != NULL;
}

/* ---- the record and the sources' answer ---- */

struct mk_person_record {
	bool exists;
	struct mk_str source; /* empty: she has logged in, but no source has ever known her name */
	struct mk_str id;
	int64_t stamp;
	int64_t seen_ms;  /* roughly her last login, session or push */
	int64_t login_ms; /* roughly her last login that was not a saved one; 0: her source tells her state */
};

struct mk_lookup {
	struct mk_person person;
	struct mk_person_record record;
	bool has_logged_in;             /* just now, so her source need not be asked whether she exists */
	const struct mk_source *source; /* the one that has her, or NULL */
	bool is_exempt;                 /* a local account that an administrator has confirmed */
	bool is_hurried;                /* see MK_UPDATE_HURRY */
	bool is_locked;                 /* in any source */
	bool is_missing;                /* from the source that had her */
	bool has_failed;                /* a source that matters did not answer */
	bool lacks_source;              /* the source that had her is not in use now */
};

enum mk_standing {
	MK_STANDING_PRESENT,
	MK_STANDING_LOCKED,
	MK_STANDING_MISSING,
	MK_STANDING_REPLACED,
	MK_STANDING_UNDECIDED,
};

/* ---- person_ask.c ---- */

/* The first outside source of d, preferably one with its own threads. NULL if there is none, or no d. */
struct mk_inst *mk_outside_source(const struct mk_dispatch *d);
/* NULL if d has none of this name. */
const struct mk_source *mk_source_named(const struct mk_dispatch *d, struct mk_str name);
/* Whether one of the internal sources at the start of `auth` has the account. */
enum mk_auth_answer mk_person_is_local(struct mk_store *st, const struct mk_jid *user);
/* Completes n lookups of one domain, of which person.user and record are set. */
void mk_people_ask(const struct mk_dispatch *d, struct mk_store *st, struct mk_lookup *all, uint32_t n);
/* For a thread that nobody else waits for: the limit on callers of a source does not apply to it. */
extern _Thread_local bool mk_people_may_wait;

/*
 * A stamp is either a time, or comes from mk_account_report_password. Then it has this bit, a digest of the
 * origin, and below that a digest of the stored password.
 */
#define MK_STAMP_IS_DIGEST (INT64_C(1) << 62)
#define MK_STAMP_PASSWORD_BITS 40
/* Returns the stamp that a source has reported on this thread since the last call, or 0. */
int64_t mk_reported_stamp(void);

/* ---- person.c ---- */

/* The account's dispatch if that has an outside source and the account is at home here, or else NULL. */
const struct mk_dispatch *mk_person_dispatch(const struct mk_jid *user);
/* row may be NULL. The result borrows from it. */
struct mk_person_record mk_person_record_of(const struct mk_value *row);
/* 0 or -MK_EAGAIN. */
int mk_person_read(struct mk_store *st, const struct mk_jid *user, struct mk_person_record *out);
bool mk_person_was_seen(const struct mk_person_record *r, int days);
enum mk_standing mk_person_standing(const struct mk_lookup *l);
/* Why a source has suspended the account. PRESENT: it is not suspended. UNDECIDED: somebody else has. */
enum mk_standing mk_person_suspension(const struct mk_jid *user);
enum mk_standing mk_standing_of_reason(const char *reason);
/* Whether mk_person_update with MK_UPDATE_SUSPEND would change something. */
bool mk_person_has_changed(const struct mk_lookup *l);

enum mk_update_flag {
	MK_UPDATE_SUSPEND = 1,  /* also if she is missing or replaced, and not only if she is locked */
	MK_UPDATE_CONFIRM = 2,  /* whoever has the name now owns the account */
	MK_UPDATE_SEEN = 4,     /* the account is in use */
	MK_UPDATE_PROVED = 8,   /* it gets a record even if no source knows its name */
	MK_UPDATE_LOGIN = 16,   /* by a login that is not a saved one */
	MK_UPDATE_NOTHING = 32, /* only ask */
	MK_UPDATE_EXEMPT = 64,  /* with CONFIRM: a local account no longer follows its name in a directory */
	MK_UPDATE_OWN_PASSWORD = 128, /* this server has set the password that the source has now */
	MK_UPDATE_HURRY = 256,        /* for a local account, a slow directory counts as failed */
};
struct mk_person_result {
	enum mk_standing standing;
	bool is_known, is_internal; /* to a source */
	bool source_failed;         /* so the recorded id could not be compared */
	bool has_new_password, ended_grants;
	int64_t login_ms; /* 0 if her source tells her state */
};
/* Asks about one person, and acts. Returns 0, or -MK_EAGAIN if storage or a source fails. Sets *out in
 * either case. */
int mk_person_update(struct mk_store *st, const struct mk_jid *user, unsigned flags,
	struct mk_person_result *out);
/* After this server has changed the password, so that it is not taken for a change in the source. */
void mk_person_password_set(struct mk_store *st, const struct mk_jid *user);

/* ---- person_login.c ---- */

/* Source s has found the account. If s is internal, her login may need no further lookup. */
void mk_person_found(const struct mk_dispatch *d, const struct mk_source *s, const struct mk_jid *user,
	uint64_t ticket);
/* Source s has reported this stamp, or 0, for a login. If it is new, what rests on the old password ends. */
void mk_person_compare(const struct mk_source *s, struct mk_store *st, const struct mk_jid *user,
	int64_t stamp);
/* Whether, since the last call on this thread, a login has found a new password with which it goes on. */
bool mk_login_found_new_password(void);
/* Source s has accepted a password. Returns the answer for mk_account_plain. */
enum mk_auth_answer mk_person_accepted(const struct mk_dispatch *d, const struct mk_source *s,
	struct mk_store *st, const struct mk_jid *user, uint64_t ticket);

/* A SASL exchange whose mechanism has succeeded. */
struct mk_person_login {
	const struct mk_jid *user;
	const struct mk_mech *mech;
	bool is_saved;
	/* Results. */
	const char *condition, *reason; /* NULL unless the login is refused */
	int64_t login_ms;               /* for MK_NOTE_REAL_LOGIN, or 0 */
};
/* With st NULL it runs on any thread, and returns false if the call has to be repeated in a job. */
bool mk_person_admit(struct mk_store *st, struct mk_person_login *l);

/* ---- person_round.c ---- */

/* On the main thread: twice while workers run, and then before storage is closed. */
void mk_people_start(void);
void mk_people_stop(void);
void mk_people_free(void);

enum mk_round_mode { MK_ROUND_CAREFUL, MK_ROUND_CONFIRM_REPLACED, MK_ROUND_SUSPEND_ALL };
/* Follows the people of one domain. Returns how many missing or replaced ones it has suspended or confirmed,
 * or -MK_EAGAIN. */
int mk_people_follow(struct mk_store *st, struct mk_str domain, enum mk_round_mode mode);
/* The columns of mk_person_doubt_table, which has the domains where too many are missing or replaced. */
enum { MK_DOUBT_DOMAIN, MK_DOUBT_PEOPLE, MK_DOUBT_MISSING, MK_DOUBT_REPLACED };

#endif
