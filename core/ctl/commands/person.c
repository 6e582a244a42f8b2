/*
 * ctl/commands/person.c - decisions about people whom an outside source has lost or replaced
 */
#include "account/person.h"

#include <meerkat/account.h>
#include <meerkat/rights.h>

#include "ctl/commands/commands.h"
#include "domain/domain.h"
#include "base/ban.h"

#define UNAVAILABLE "storage or the credential source does not answer; repeat the command"

DOMAIN_COMMAND(MK_CMD_HERE, account_confirm, "account confirm", "POST /accounts/{jid}/confirmation",
	"Confirms that whoever now has this name in the directory is the account's owner. "
	"She gets its data and rights, and can log in again. "
	"For a local account it confirms that the directory has no say over it.",
	mk_args_account)
{
	const struct mk_jid *j = mk_cmd_arg_account(c, "jid", st);
	struct mk_person_result result;

	UNUSED;
	if (j == NULL)
		return c->err;
	if (mk_cmd_asked_by(c)->is_token && mk_account_rank(j) != MK_RIGHTS_NONE)
		return mk_cmd_fail(c, -MK_EPERM, MK_CMD_NEEDS_PASSWORD);
	/* For a name with a new entry, it means that this is the same person, whose locks still count. */
	const unsigned exempt = mk_person_suspension(j) != MK_STANDING_REPLACED ? MK_UPDATE_EXEMPT : 0;

	if (mk_person_update(st, j, MK_UPDATE_CONFIRM | exempt, &result) < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, UNAVAILABLE);
	if (result.standing != MK_STANDING_PRESENT)
		return mk_cmd_fail(c, -MK_ECONFLICT, "%s is locked or missing in the credential source",
			mk_jid_full(j));
	return 0;
}

static const struct mk_arg args_domain[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "same-people", MK_ARG_FLAG, true, "the directory was rebuilt: accept the new ids" },
	{ "leavers", MK_ARG_FLAG, true, "they have really left: suspend their accounts" },
	{ 0 },
};
COMMAND_FOR(MK_CMD_NO_TOKEN, MK_CMD_HERE, domain_confirm, "domain confirm",
	"POST /domains/{domain}/confirmation",
	"Decides about people who are missing or replaced in the directory, but too many to be suspended.",
	args_domain, NULL, .result = "accounts:int")
{
	const struct mk_jid *d = mk_cmd_arg_jid(c, "domain");
	const bool have_left = mk_cmd_flag(c, "leavers");

	UNUSED;
	if (have_left == mk_cmd_flag(c, "same-people"))
		return mk_cmd_fail(c, -MK_EINVAL, "give either 'same-people' or 'leavers'");
	if (mk_domain_of(d) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server has no enabled domain %s", mk_jid_full(d));
	const int n = mk_people_follow(st, mk_jid_domain(d),
		have_left ? MK_ROUND_SUSPEND_ALL : MK_ROUND_CONFIRM_REPLACED);

	if (n < 0)
		return mk_cmd_fail(c, n, UNAVAILABLE);
	mk_cmd_int(c, "accounts", n);
	return 0;
}

const struct mk_command *const mk_commands_person[] = { &command_account_confirm, &command_domain_confirm,
	NULL };
