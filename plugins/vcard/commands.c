/*
 * vcard/commands.c - meerkatctl vcard ...
 */
#include "vcard.h"

#include <meerkat/send.h>

static int away(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer");
}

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
		return away(c);
	text = mk_elem_write(mk_store_arena(st), vcard);
	mk_cmd_text(c, "%.*s", (int)text.n, text.p);
	return 0;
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
	return store_set(i, st, user, vcard, false) < 0 ? away(c) : 0;
}

static int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = whose(c, st);

	if (user == NULL)
		return -MK_EINVAL;
	return store_set(i, st, user, NULL, false) < 0 ? away(c) : 0;
}

#define USER_ARG { "user", MK_ARG_JID, false, "the bare JID of the account, or a domain" }
static const struct mk_arg user[] = { USER_ARG, { 0 } };
static const struct mk_arg user_vcard[] = { USER_ARG,
	{ "vcard", MK_ARG_TEXT, false, "the element <vCard xmlns='vcard-temp'>" }, { 0 } };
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
const struct mk_command *const vcard_commands[] = { &get, &set, &remove_, NULL };
