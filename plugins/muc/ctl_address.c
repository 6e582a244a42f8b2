/*
 * muc/ctl_address.c - see ctl_address.h
 */
#include "ctl_address.h"

#include "../lib/command-results/unused_name.h"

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
		return to == AFFIL_OUTCAST ? 0 : cmd_check_name(c, st, jid, false);
	if (mk_domain_type(jid) != NULL || mk_claim_domain(jid).n != 0 ||
		(to < AFFIL_ADMIN && strpbrk(mk_jid_full(jid), ".[") != NULL && !is_user_name(c, st, jid)))
		return 0;
	return mk_cmd_fail(c, -MK_EINVAL,
		"'%s' would be taken as a domain; give the whole address, such as alice@example.org",
		mk_jid_full(jid));
}
