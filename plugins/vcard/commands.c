/*
 * vcard/commands.c - meerkatctl vcard ...
 */
#include "vcard.h"

#include <meerkat/rights.h>
#include <meerkat/send.h>

#include "../lib/command-results/command_results.h"

/* The account, or the domain, that the command is about; NULL after failing the command. */
static const struct mk_jid *whose(struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "user");

	return j != NULL && mk_jid_local(j).n == 0 && mk_jid_is_bare(j) && mk_domain_type(j) != NULL ? j
		: mk_cmd_arg_account(c, "user", st);
}

static int run_get(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = whose(c, st);
	struct mk_elem *vcard;
	struct mk_str text;
	int r;

	if (user == NULL)
		return -MK_EINVAL;
	r = store_get(i, st, user, &vcard);
	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "%s has no vCard", mk_jid_full(user));
	if (r < 0)
		return cmd_no_storage(c);
	text = mk_elem_write(mk_store_arena(st), vcard);
	mk_cmd_text(c, "%.*s", (int)text.n, text.p);
	return 0;
}

static int store(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard)
{
	const int r = mk_cmd_asked_by(c)->account != NULL ? store_set_own(i, st, user, vcard)
		: store_set(i, st, user, vcard, false);

	return r < 0 ? cmd_no_storage(c) : 0;
}

static int run_set(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = whose(c, st);
	struct mk_elem *vcard = NULL;
	const char *excess;

	if (user == NULL)
		return -MK_EINVAL;
	if (mk_elem_read(mk_store_arena(st), mk_strz(mk_cmd_arg(c, "vcard")), &vcard) < 0 ||
	    !mk_elem_is(vcard, "vCard", NS_VCARD))
		return mk_cmd_fail(c, -MK_EINVAL, "a vCard is an element <vCard xmlns='vcard-temp'>");
	excess = mk_exceeded_limit(vcard);
	if (excess != NULL)
		return mk_cmd_fail(c, -MK_ELIMIT, "the vCard is refused: %s", excess);
	if (mk_cmd_flag(c, "publish-name") && mk_jid_local(user).n == 0)
		return mk_cmd_fail(c, -MK_EINVAL, "only an account has a nickname");
	int r = store(i, c, st, user, vcard);

	if (r < 0 || !mk_cmd_flag(c, "publish-name"))
		return r;
	r = nickname_publish(i, st, user, false);
	return r < 0 ? mk_cmd_fail(c, r, "the vCard is stored, but the name could not be published") : 0;
}

static int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = whose(c, st);

	if (user == NULL)
		return -MK_EINVAL;
	return store(i, c, st, user, NULL);
}

#define USER_ARG { "user", MK_ARG_JID, false, "the bare JID of the account, or a domain" }
static const struct mk_arg user[] = { USER_ARG, { 0 } };
static const struct mk_arg user_vcard[] = { USER_ARG,
	{ "vcard", MK_ARG_TEXT, false, "the element <vCard xmlns='vcard-temp'>" },
	{ "publish-name", MK_ARG_FLAG, true, "also send its full name to contacts, as the nickname" },
	{ 0 } };
static const struct mk_command get = { .size = sizeof get, .name = "vcard get",
	.rest = "GET /accounts/{user}/vcard",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Shows the vCard of a user or a domain.", .args = user, .run = run_get };
static const struct mk_command set = { .size = sizeof set, .name = "vcard set",
	.rest = "PUT /accounts/{user}/vcard",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Replaces the vCard of a user or a domain.", .args = user_vcard, .run = run_set };
static const struct mk_command remove_ = { .size = sizeof remove_, .name = "vcard remove",
	.rest = "DELETE /accounts/{user}/vcard", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Removes the vCard of a user or a domain.", .args = user, .run = run_remove };
const struct mk_command *const vcard_commands[] = { &get, &set, &remove_, &command_profile,
	&command_update, &command_lookup, &command_picture, NULL };
