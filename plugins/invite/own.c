/*
 * invite/own.c - the commands for a user's own invitations, which the account page runs
 *
 * They cover only what she has made herself. An administrator's invitation may name her as the inviter, too,
 * but it can give a group or rights.
 */
#include "invite.h"

#include <meerkat/svc/self-service.h>

#include "../lib/command-results/command_results.h"

struct listing {
	struct mk_inst *inst;
	struct mk_cmd *cmd;
	struct mk_store *st;
};

static bool allows(struct mk_inst *i, uint32_t action)
{
	const struct invites_conf *conf = mk_inst_conf(i);

	return action == MK_SELF_INVITATION && conf->accounts && conf->per_user != 0;
}

struct invite invite_of_user(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *user)
{
	const struct invites_conf *conf = mk_inst_conf(i);

	return (struct invite){
		.domain = mk_jid_domain(user),
		.inviter = mk_arena_strndup(a, mk_jid_bare(user).p, mk_jid_bare(user).n),
		.username = "",
		.uses = 1,
		.expires = mk_wall_ms() + conf->keep,
		.flags = INVITE_BY_USER | INVITE_CONTACT | (conf->accounts ? INVITE_ACCOUNT : 0),
	};
}

static bool is_own(const struct mk_cmd *c, const struct invite *v)
{
	return (v->flags & INVITE_BY_USER) && mk_streq(v->inviter, mk_cmd_arg(c, "user"));
}

static void show(const struct listing *l, const struct invite *v)
{
	mk_cmd_secret(l->cmd, "token", v->token);
	mk_cmd_secret(l->cmd, "link", invite_link(l->inst, mk_store_arena(l->st), v));
	cmd_time(l->cmd, "expires", v->expires);
}

static int run_create(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	char text[MK_QUOTA_TEXT];

	if (user == NULL)
		return -MK_ENOENT;
	if (!allows(i, MK_SELF_INVITATION))
		return mk_cmd_fail(c, -MK_EPERM, "on this server users can't invite people to an account");
	struct invite v = invite_of_user(i, mk_store_arena(st), user);
	int r = invite_create(i, st, &v);
	if (r == -MK_ELIMIT)
		return mk_cmd_fail(c, r, "%s", mk_quota_text(i, &invite_quota, text));
	if (r < 0)
		return cmd_storage_error(c, r);
	show(&(struct listing){ i, c, st }, &v);
	return 0;
}

static void add_if_open(const struct invite *v, void *listing)
{
	const struct listing *l = listing;

	if (is_own(l->cmd, v) && invite_is_open(v) && invite_check_people(l->st, v) != -MK_ENOENT) {
		mk_cmd_row(l->cmd);
		show(l, v);
	}
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);

	if (user == NULL)
		return -MK_ENOENT;
	int r = invite_each_of(st, user, add_if_open, &(struct listing){ i, c, st });
	return r < 0 ? cmd_storage_error(c, r) : 0;
}

static int run_revoke(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct invite v;

	if (user == NULL)
		return -MK_ENOENT;
	int r = invite_read(st, mk_jid_domain(user), mk_cmd_arg(c, "token"), &v);
	if (r == 0)
		r = is_own(c, &v) ? invite_delete(st, v.domain, v.token) : -MK_ENOENT;
	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "there is no such invitation");
	return r < 0 ? cmd_storage_error(c, r) : 0;
}

int own_start(struct mk_inst *i)
{
	static const struct mk_self_service_permit_svc permit = { sizeof permit, allows };

	return mk_service_offer(i, MK_SELF_SERVICE_PERMIT, 1, &permit);
}

static const struct mk_arg user_args[] = { { "user", MK_ARG_JID, false, "the inviter" }, { 0 } };
static const struct mk_arg revoke_args[] = {
	{ "user", MK_ARG_JID, false, "the inviter" },
	{ "token", MK_ARG_TEXT | MK_ARG_PRIVATE, false, "as 'invite own-list' shows it" },
	{ 0 },
};
const struct mk_command own_create_command = {
	.size = sizeof(struct mk_command),
	.name = "invite own-create",
	.rest = "POST /accounts/{user}/invitations",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_NO_TOKEN | MK_CMD_FOR_LIMITED,
	.doc = "Makes a user's invitation to a new account, which becomes her contact.",
	.args = user_args,
	.run = run_create,
	.result = "token, link, expires",
};
const struct mk_command own_list_command = {
	.size = sizeof(struct mk_command),
	.name = "invite own-list",
	.rest = "GET /accounts/{user}/invitations",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Lists the open invitations that a user has made.",
	.args = user_args,
	.run = run_list,
	.result = "[token, link, expires]",
};
const struct mk_command own_revoke_command = {
	.size = sizeof(struct mk_command),
	.name = "invite own-revoke",
	.rest = "DELETE /accounts/{user}/invitations/{token}",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Ends an invitation that a user has made.",
	.args = revoke_args,
	.run = run_revoke,
};
