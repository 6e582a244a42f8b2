/*
 * oidc/commands.c - commands for operators: meerkatctl oidc ...
 */
#include "oidc.h"

#include <meerkat/cursor.h>
#include <meerkat/import.h>

#include "../../plugins/lib/command-results/command_results.h"

static int storage_fails(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_EAGAIN, "storage or a credential source does not answer");
}

static bool is_served(struct mk_inst *i, struct mk_cmd *c, const struct mk_jid *user)
{
	if (mk_jid_is_bare(user) && mk_jid_local(user).n != 0 &&
		mk_streq(mk_domain_type(user), mk_inst_type(i)))
		return true;
	mk_cmd_fail(c, -MK_EINVAL, "%s is no account's address at a domain that uses oidc",
		mk_jid_full(user));
	return false;
}

static int run_show(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	struct mk_arena *a = mk_store_arena(st);
	struct mk_row row;

	if (!is_served(i, c, user))
		return -MK_EINVAL;
	const enum mk_store_status s = person_get(st, user, &row);
	if (s == MK_STORE_NOTFOUND)
		return mk_cmd_fail(c, -MK_ENOENT, "%s is not linked to the provider", mk_jid_full(user));
	if (s != MK_STORE_OK)
		return storage_fails(c);
	mk_cmd_str(c, "issuer", mk_str_copy(a, mk_value_str(&row.v[C_ISSUER])).p);
	mk_cmd_str(c, "subject", mk_str_copy(a, mk_value_str(&row.v[C_SUBJECT])).p);
	mk_cmd_str(c, "state", state_name(person_of(&row).state));
	cmd_optional_time(c, "confirmed", row.v[C_CONFIRMED].as.i);
	mk_cmd_bool(c, "refreshable", person_token(a, mk_inst_conf(i), row.v) != NULL);
	return 0;
}

static int link_new_subject(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const char *subject)
{
	struct mk_row old = { .version = MK_NEW };
	const enum mk_store_status s = person_get(st, user, &old);
	/* The former person's sessions and devices end first, so that the command can be repeated. */
	const int r = s == MK_STORE_OK ? mk_account_keys_changed(st, user, true) : mk_store_failure(s);

	return r < 0 ? r : account_link(i, st, user, subject, old.version);
}

static int run_link(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	const char *subject = mk_cmd_arg(c, "subject");
	struct mk_jid *linked = NULL;

	if (!is_served(i, c, user))
		return -MK_EINVAL;
	if (*subject == '\0' || strlen(subject) > SUBJECT_MAX)
		return mk_cmd_fail(c, -MK_EINVAL, "a subject has 1 to %d bytes", SUBJECT_MAX);
	int r = person_find(st, mk_inst_conf(i), mk_jid_domain(user), subject, &linked);
	if (r == 0) {
		if (!mk_jid_eq(linked, user))
			r = mk_cmd_fail(c, -MK_EEXIST, "this person already has the account %s",
				mk_jid_full(linked));
		mk_jid_unref(&linked);
		return r;
	}
	if (r == -MK_ENOENT)
		r = link_new_subject(i, st, user, subject);
	if (r == -MK_EEXIST || r == -MK_EPERM)
		return mk_cmd_fail(c, r, "the address belongs to a service, or to another region");
	return r < 0 ? storage_fails(c) : 0;
}

static const struct mk_arg show_args[] = { { "user", MK_ARG_JID, false, "the address of an account" },
	{ 0 } };
static const struct mk_arg link_args[] = {
	{ "user", MK_ARG_JID, false, "the address of an existing or new account" },
	{ "subject", MK_ARG_TEXT, false,
		"the person's id at the provider; the log shows it for a refused login" },
	{ 0 },
};

static const struct mk_command show_command = {
	.size = sizeof show_command,
	.name = "oidc show",
	.doc = "Shows which person of the provider has an account, and when the provider last confirmed her.",
	.rest = "GET /accounts/{user}/oidc",
	.who = MK_CMD_FOR_DOMAIN,
	.args = show_args,
	.run = run_show,
	.result = "issuer, subject, state, confirmed, refreshable:bool",
};
static const struct mk_command link_command = {
	.size = sizeof link_command,
	.name = "oidc link",
	.doc = "Gives an account, with its data and rights, to a person of the provider.",
	.rest = "PUT /accounts/{user}/oidc",
	.who = MK_CMD_NO_TOKEN,
	.args = link_args,
	.run = run_link,
};
const struct mk_command *const oidc_commands[] = { &link_command, &show_command, NULL };
