/*
 * message/commands.c - meerkatctl message ...
 */
#include "message.h"

#include <meerkat/address_state.h>
#include <meerkat/activity.h>
#include <meerkat/auth.h>
#include <meerkat/carry.h>
#include <meerkat/region.h>
#include <meerkat/send.h>

/* Who sends: an address of this server, or the recipient's domain itself. */
static int from_arg(struct mk_cmd *c, const struct mk_jid *to, struct mk_jid **out)
{
	const struct mk_jid *from = mk_cmd_arg_jid(c, "from");

	if (from == NULL) {
		*out = mk_jid_to_domain(to);
		return 0;
	}
	if (mk_domain_type(from) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "the sender must have a domain of this server; "
			"%s is none", mk_jid_full(from));
	*out = mk_jid_ref(from);
	return 0;
}

static int check_recipient(struct mk_cmd *c, struct mk_store *st)
{
	struct mk_jid *user = mk_jid_to_bare(mk_cmd_arg_jid(c, "to"));
	const int has_owner = mk_jid_local(user).n != 0 && mk_domain_type(user) != NULL
		? mk_region_address_has_owner(st, user) : 1;
	int r = 0;

	/* A message for another region waits until that can decide. */
	if (has_owner < 0 && !mk_region_is_remote(user))
		r = mk_cmd_fail(c, -MK_EAGAIN, "the credential source does not answer now");
	if (has_owner == 0)
		r = mk_cmd_fail(c, -MK_ENOENT, "%s: no such account", mk_jid_full(user));
	mk_jid_unref(&user);
	return r;
}

static struct mk_stanza *message_of(const struct mk_cmd *c, const struct mk_jid *from)
{
	const char *type = mk_cmd_arg(c, "type"), *subject = mk_cmd_arg(c, "subject");
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, type != NULL ? type : "chat", from,
		mk_cmd_arg_jid(c, "to"));

	if (mk_cmd_arg(c, "id") != NULL)
		mk_stanza_set_id(s, mk_cmd_arg(c, "id"));
	if (subject != NULL)
		mk_elem_add_text(mk_stanza_root(s), "subject", NULL, mk_strz(subject));
	if (mk_cmd_arg(c, "text") != NULL)
		mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(mk_cmd_arg(c, "text")));
	return s;
}

static int outcome(struct mk_cmd *c, int r, const char *why)
{
	if (r < 0 && why != NULL)
		return mk_cmd_fail(c, r, "the message to %s was refused (%s)",
			mk_jid_full(mk_cmd_arg_jid(c, "to")), why);
	return r < 0 ? mk_cmd_fail(c, r, "the server is stopping; the message may not arrive") : 0;
}

static int run_send(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_jid *from = NULL;
	struct mk_stanza *s;
	const char *why = NULL;
	int r = check_recipient(c, st);

	if (r < 0 || (r = from_arg(c, mk_cmd_arg_jid(c, "to"), &from)) < 0)
		return r;
	s = message_of(c, from);
	r = mk_send_checked(i, st, &s, &why);
	/* The sender need not be an account. */
	struct mk_account_activity known = { .size = sizeof known };
	if (mk_jid_local(from).n != 0 && mk_account_activity(st, from, &known) == 0)
		mk_account_used(from);
	mk_jid_unref(&from);
	return outcome(c, r, why);
}

static int run_write(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *from = mk_cmd_arg_jid(c, "from");
	const int has_owner = mk_domain_type(from) != NULL ? mk_address_has_owner(st, from) : 0;
	struct mk_stanza *s;
	const char *why = NULL;
	int r;

	if (has_owner == 0)
		return mk_cmd_fail(c, -MK_ENOENT, "%s: no such account", mk_jid_full(from));
	if (has_owner < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, "the credential source does not answer now");
	r = check_recipient(c, st);
	if (r < 0)
		return r;
	s = message_of(c, from);
	r = mk_send_as_account_checked(i, st, &s, &why);
	return outcome(c, r, why);
}

static const struct mk_arg args[] = {
	{ "to", MK_ARG_JID | MK_ARG_ANYBODY, false, "the recipient" },
	{ "text", MK_ARG_TEXT | MK_ARG_PRIVATE, false, "the text" },
	{ "from", MK_ARG_JID, true, "an address of this server (the recipient's domain); "
		"a domain's administrator has to give it" },
	{ "subject", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "its subject" },
	{ "type", MK_ARG_TEXT, true, "chat, normal or headline; a headline is not stored (chat)" },
	{ "id", MK_ARG_TEXT, true, "its id" },
	{ 0 }
};
static const struct mk_arg_values values[] = {
	{ "type", "chat|normal|headline", NULL, NULL }, { 0 }
};
static const struct mk_command command_send = { .size = sizeof command_send,
	.name = "message send",
	.rest = "POST /messages", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Sends a message to a user, or to one of a user's sessions.",
	.args = args, .values = values, .run = run_send };

static const struct mk_arg write_args[] = {
	{ "from", MK_ARG_JID, false, "an account, with or without a resource" },
	{ "to", MK_ARG_JID | MK_ARG_ANYBODY, false, "the recipient" },
	{ "text", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "the text" },
	{ "subject", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "its subject" },
	{ "type", MK_ARG_TEXT, true, "chat, normal or headline; a headline is not stored (chat)" },
	{ "id", MK_ARG_TEXT, true, "its id" },
	{ 0 }
};
static const struct mk_command command_write = { .size = sizeof command_write,
	.name = "message write",
	.rest = "POST /accounts/{from}/messages", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Sends a message as a user's client does: the user's archive, carbons and block list apply.",
	.args = write_args, .values = values, .run = run_write };
const struct mk_command *const message_commands[] = { &command_send, &command_write, NULL };
