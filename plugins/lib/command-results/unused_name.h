/*
 * command-results/unused_name.h - refuses a mistyped name in a command that gives somebody a room
 *
 * Whoever later got such a name would have the room.
 */
#ifndef UNUSED_NAME_H
#define UNUSED_NAME_H

#include <meerkat/address_state.h>
#include <meerkat/command.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>

#include "../first-giver/first_giver.h"
#include "../web-page/login-provider.h"

/* 1, 0 or -MK_EAGAIN. An administrator of one domain must not learn another one's names. */
static inline int cmd_is_unused_name(const struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user,
	bool takes_guests)
{
	const struct mk_jid *own = mk_cmd_asked_by(c)->domain;

	if (mk_domain_type(user) == NULL ||
		(own != NULL && !mk_str_eq(mk_jid_domain(own), mk_jid_domain(user))))
		return 0;
	const int has_owner = mk_region_address_has_owner(st, user);

	/* A region goes on working while another one is away. */
	if (has_owner != 0)
		return has_owner < 0 && !mk_region_is_remote(user) ? has_owner : 0;
	const enum mk_address_state state = mk_address_state(st, user);

	return state != MK_ADDRESS_IS_LOST && !(takes_guests && state == MK_ADDRESS_IS_GUEST);
}

/* Returns 0, or the error with which it failed c. The command's flag `force` turns the check off. */
static inline int cmd_check_name(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *jid,
	bool takes_guests)
{
	struct mk_jid *user = mk_jid_to_bare(jid);
	const int is_unused = mk_cmd_flag(c, "force") ? 0 : cmd_is_unused_name(c, st, user, takes_guests);

	mk_jid_unref(&user);
	if (is_unused < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, "the account %s can't be looked up now; try again later",
			mk_jid_full(jid));
	if (is_unused == 0)
		return 0;
	/* An identity provider's people have no account before their first login. */
	if (giver_at(mk_jid_domain(jid), LOGIN_PROVIDER) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT,
			"there is no account %s; correct the name, or create the account first",
			mk_jid_full(jid));
	mk_cmd_warn(c, "%s has never logged in; check the name", mk_jid_full(jid));
	return 0;
}

#endif
