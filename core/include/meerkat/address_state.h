/*
 * meerkat/address_state.h - whose a user's address is
 *
 * mk_account_exists says whether a credential source has the name now, which is right for a login. Ask these
 * functions before you store, drop or delete something for an address. Jobs only.
 */
#ifndef MK_ADDRESS_STATE_H
#define MK_ADDRESS_STATE_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* Switch on it without `default`. Strangers must not be able to tell ACCOUNT, HIDDEN and UNUSED apart. */
enum mk_address_state {
	MK_ADDRESS_IS_ACCOUNT = 1, /* also a suspended one */
	MK_ADDRESS_IS_HIDDEN,    /* she has logged in, but her source does not show her now; she may return */
	MK_ADDRESS_IS_DISABLED,  /* an account of a disabled domain */
	MK_ADDRESS_IS_GUEST,     /* a random name for one session, which may have ended */
	MK_ADDRESS_IS_LOST,      /* this region should have the account, and has lost it, as by a restore */
	MK_ADDRESS_IS_UNUSED,    /* nobody's here, which includes other servers' users */
	MK_ADDRESS_IS_UNDECIDED, /* a source or storage has failed, or seems misconfigured; ask again later */
};
/* A resource is ignored. */
MK_API enum mk_address_state mk_address_state(struct mk_store *st, const struct mk_jid *user);
/* Whether the address has an owner for whom data is kept: 1, 0 or -MK_EAGAIN. */
MK_API MK_MUST_USE int mk_address_has_owner(struct mk_store *st, const struct mk_jid *user);
/* The same, but asks the account's region if that is another one. */
MK_API MK_MUST_USE int mk_region_address_has_owner(struct mk_store *st, const struct mk_jid *user);
/*
 * Whether an account of this name was removed after since_ms (0: ever), or is being removed: 1, 0 or
 * -MK_EAGAIN. Contacts and rooms on other servers still trust such a name, so only an administrator may give
 * it out again. Ask after you have seen that it has no owner, since she could be removed in between.
 */
MK_API MK_MUST_USE int mk_address_was_removed(struct mk_store *st, const struct mk_jid *user,
	int64_t since_ms);

/* Version 1, for a plugin that gives out guests' names or has records of them. A function may be NULL. */
#define MK_GUESTS "guests"
struct mk_guests_svc {
	uint32_t size;
	/* Whether it has given out this name: 1, 0 or an error. */
	int (*is_guest)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
	/* From mk_removal_forget: deletes its own record of the guest's removal. 0 or an error. */
	int (*forget)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
};

/* Version 1, for a credential source whose settings can hide all its people. */
#define MK_SOURCE_VIEW "source-view"
struct mk_source_view_svc {
	uint32_t size;
	/* True if it answers, but shows nobody in any domain. Then no name counts as unused. */
	bool (*is_empty)(struct mk_inst *i, struct mk_store *st);
};

MK_END_DECLS
#endif
