/*
 * meerkat/account.h - the record that the core keeps for each account
 *
 * A plugin may be off when an account is removed or gets a new password. So each grant (a token, a link, a
 * certificate) stores the generation of its owner's record, and is compared with the record at each use:
 *
 *	struct mk_account_record record = { .size = sizeof record };
 *
 *	if (mk_account_record(st, owner, &record) < 0)
 *		return -MK_EAGAIN;
 *	row[GENERATION] = mk_int(record.generation);                    to issue a grant
 *	is_valid = row[GENERATION].as.i >= record.credentials;          to check one
 *
 * The events of rights.h remain useful to close what is open, and to delete rows early. The record exists for
 * accounts of every credential source, and person.h brings the changes of an outside directory into it.
 */
#ifndef MK_ACCOUNT_H
#define MK_ACCOUNT_H

#include <meerkat/svc/logins.h>

MK_BEGIN_DECLS

/* A generation is the mk_uid of a change, or 0 before the first change. */
struct mk_account_record {
	uint32_t size;
	int64_t generation;            /* the current one, for new grants       */
	/* The oldest generation that is valid for a grant that ends with: */
	int64_t lifetime;              /* the account's removal; also the id of this lifetime of the name */
	int64_t reset;                 /* that, or a new password that ends all sessions */
	int64_t credentials;           /* those, or any other new password without --keep-logins */
	int64_t password;              /* those, or a new password with --keep-logins */
	int64_t suspension;            /* the removal, or a suspension, even one that is over */
	int64_t demotion;              /* the removal, or mk_maker_end (meerkat/maker.h) */
	uint32_t rank;                 /* mk_account_rank                       */
	bool is_suspended;
	/* Likewise the oldest valid generation for a grant that ends with: */
	int64_t clients;               /* `reset`, or mk_account_end_other_clients (meerkat/password.h) */
	int64_t second_factor;         /* the removal, or mk_account_end_second_factor */
};

/*
 * The record of an account, whether that exists or not; a resource is ignored. A domain has a record for its
 * own password. It usually comes from memory. Returns 0, or -MK_EAGAIN: refuse the grant temporarily. Jobs
 * only.
 */
MK_API int mk_account_record(struct mk_store *st, const struct mk_jid *account,
	struct mk_account_record *out);

/* The generation in a nullable column. For a row that an older version has written, the time (ms since 1970)
 * at which the grant was made stands in for it. */
static inline int64_t mk_generation_of(const struct mk_value *column, int64_t made_ms)
{
	return column->type == MK_INT ? column->as.i : mk_uid_since(made_ms + 1);
}

/* ---- administrators -------------------------------------------------------------------------- */

/*
 * What the account administers, or will again when its domain is enabled and the plugin that names
 * administrators runs. Use it to protect the account, and mk_account_rights to authorize it. Any thread.
 */
MK_API MK_MUST_USE enum mk_rights mk_account_rank(const struct mk_jid *account);

/* Ends the grants that rest on the account's second factor. 0 or -MK_EAGAIN. Jobs only. */
MK_API int mk_account_end_second_factor(struct mk_store *st, const struct mk_jid *account);

/*
 * For a plugin that offers "administrators" (svc/logins.h): replaces the stored list of a host type, or with
 * NULL the list for all host types. Returns 0, or -MK_EAGAIN: repeat the call. In a job; or with st NULL
 * on any thread, which changes only this node's memory until a job repeats the call.
 */
struct mk_administrator { const struct mk_jid *account; enum mk_rights rights; };
MK_API int mk_administrators_store(struct mk_store *st, const char *host_type,
	const struct mk_administrator *list, size_t n);

MK_END_DECLS
#endif
