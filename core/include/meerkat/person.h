/*
 * meerkat/person.h - what an outside credential source knows of an account's owner (since 1.70)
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
	int64_t stamp;                 /* rises with each new password; 0: none */
};

/*
 * For a source that has learnt of a change: asks it now, and suspends or resumes the account accordingly.
 * Returns 0, or -MK_EAGAIN. Jobs only.
 */
MK_API int mk_person_refresh(struct mk_store *st, const struct mk_jid *user);

MK_END_DECLS
#endif
