/*
 * muc/ctl_address.c - see ctl_address.h
 */
#include "ctl_address.h"

#include <meerkat/address_state.h>
#include <meerkat/command.h>
#include <meerkat/rights.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/web-page/login-provider.h"

/* As far as it is certain. An administrator of one domain must not learn another one's names. */
static bool is_unused(const struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_jid *own = mk_cmd_asked_by(c)->domain;

	return mk_domain_type(user) != NULL &&
		(own == NULL || mk_str_eq(mk_jid_domain(own), mk_jid_domain(user))) &&
		mk_region_address_has_owner(st, user) == 0 &&
		mk_address_state(st, user) != MK_ADDRESS_IS_LOST;
}

static int check_account(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *jid)
{
	struct mk_jid *user = mk_jid_to_bare(jid);
	const bool is_missing = is_unused(c, st, user);

	mk_jid_unref(&user);
	if (!is_missing)
		return 0;
	/* An identity provider's people have no account before their first login. */
	if (giver_at(mk_jid_domain(jid), LOGIN_PROVIDER) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT,
			"there is no account %s; correct the name, or create the account first",
			mk_jid_full(jid));
	mk_cmd_warn(c, "%s has never logged in; check the name", mk_jid_full(jid));
	return 0;
}

/* Whether "john.smith" is the name of an account at the room's domain. */
static bool is_user_name(const struct mk_cmd *c, struct mk_store *st, const struct mk_jid *name)
{
	struct mk_jid *user = NULL;
	const bool is = mk_jid_make(mk_jid_domain(name), mk_claim_domain(mk_cmd_arg_jid(c, "room")),
				MK_STR_NONE, &user) == 0 &&
		mk_region_address_has_owner(st, user) > 0;

	mk_jid_unref(&user);
	return is;
}

int ctl_address_check(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *jid, enum affil to)
{
	if (to == AFFIL_NONE || mk_cmd_flag(c, "force"))
		return 0;
	/* A ban of an unused name gives nobody anything. */
	if (mk_jid_local(jid).n != 0)
		return to == AFFIL_OUTCAST ? 0 : check_account(c, st, jid);
	if (mk_domain_type(jid) != NULL || mk_claim_domain(jid).n != 0 ||
		(to < AFFIL_ADMIN && strpbrk(mk_jid_full(jid), ".[") != NULL && !is_user_name(c, st, jid)))
		return 0;
	return mk_cmd_fail(c, -MK_EINVAL,
		"'%s' would be taken as a domain; give the whole address, such as alice@example.org",
		mk_jid_full(jid));
}
