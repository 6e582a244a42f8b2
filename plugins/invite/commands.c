/*
 * invite/commands.c - invitations by clients' menus (XEP-0401) and by meerkatctl
 */
#include <meerkat/address_state.h>
#include <meerkat/carry.h>
#include <meerkat/password.h>
#include <meerkat/rights.h>
#include <meerkat/svc/adhoc.h>
#include <meerkat/placement.h>
#include <meerkat/svc/groups.h>
#include <meerkat/svc/invites.h>

#include "../lib/command-results/command_results.h"
#include "../lib/qr/qr.h"
#include "invite.h"

#define FORM_TYPE "urn:xmpp:invite#invitation"
#define NO_QR     "no QR code: the server was built without libqrencode, or the link is too long"
#define ROWS      "[token, inviter, username, uses:int, expires, uri, page, kind, group, maker]"
#define DAY_MS    (24 * 60 * 60 * 1000)

static int64_t expiry(struct mk_inst *i)
{
	const struct invites_conf *c = mk_inst_conf(i);

	return mk_wall_ms() + c->keep;
}

struct reservation { struct mk_store *st; const struct mk_jid *user; int result; };

static bool ask_whether_reserved(struct mk_inst *giver, const void *fns, void *arg)
{
	struct reservation *x = arg;

	x->result = ((const struct mk_reserved_names_svc *)fns)->is_reserved(giver, x->st, x->user);
	return x->result == 0;
}

/* A name that people may have here, as it is kept: *out, of a. -MK_EJID, -MK_EEXIST, -MK_EAGAIN, or
 * -MK_EPERM if it is reserved. */
static int find_name(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str name,
	const char **out)
{
	struct reservation reserved = { .st = st };
	struct mk_jid *user = NULL;
	struct mk_str local;
	int has_owner, kept;

	if (mk_jid_make(name, domain, MK_STR_NONE, &user) < 0)
		return -MK_EJID;
	has_owner = mk_address_has_owner(st, user);
	kept = invite_keeps(st, user, NULL);
	reserved.user = user;
	mk_service_each(i, domain, "reserved-names", 1, ask_whether_reserved, &reserved);
	local = mk_jid_local(user);
	*out = mk_arena_strndup(mk_store_arena(st), local.p, local.n);
	mk_jid_unref(&user);
	if (has_owner < 0 || kept < 0 || reserved.result < 0)
		return -MK_EAGAIN;
	return has_owner > 0 || kept > 0 ? -MK_EEXIST : reserved.result > 0 ? -MK_EPERM : 0;
}

/* ---- in clients' menus ------------------------------------------------------------------------- */

static void show_invite(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	const struct invite *v)
{
	struct mk_arena *a = h->arena(c);
	struct mk_elem *x = mk_form_add(h->command(c), "result", FORM_TYPE);
	const char *page = invite_page_url(i, a, v);
	char time[32];

	mk_form_add_field(x, "uri", "text-single", "Invitation", invite_uri(a, v));
	if (page != NULL)
		mk_form_add_field(x, "landing-url", "text-single", "Web page", page);
	mk_time_format(time, v->expires);
	mk_form_add_field(x, "expire", "text-single", "Valid until", time);
}

static int create(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st, struct invite *v)
{
	int r = invite_create(i, st, v);

	if (r == -MK_ELIMIT)
		return h->fail(c, mk_quota_error(&invite_quota),
			mk_quota_text(i, &invite_quota, mk_arena_alloc(h->arena(c), MK_QUOTA_TEXT)));
	if (r == 0)
		show_invite(i, h, c, v);
	return r;
}

static int run_invite(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st)
{
	struct invite v = invite_of_user(i, h->arena(c), h->from(c));

	return create(i, h, c, st, &v);
}

static bool is_operator(struct mk_inst *i, const struct mk_jid *asker)
{
	return invite_is_operator(i, mk_jid_bare(asker));
}

static int run_account(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st)
{
	struct mk_str inviter = mk_jid_bare(h->from(c)), name = h->value(c, "username", 0);
	struct invite v = { .domain = mk_jid_domain(h->from(c)), .username = "", .uses = 1,
		.inviter = mk_arena_strndup(h->arena(c), inviter.p, inviter.n), .expires = expiry(i),
		.flags = INVITE_BY_OPERATOR | INVITE_ACCOUNT };
	struct mk_elem *x;
	bool is_contact = false;
	int r;

	if (h->stage(c) == 0) {
		x = h->form(c, "Create account",
			"Make an invitation with which somebody can make an account.");
		h->field(x, "username", "text-single", "Username", NULL);
		h->field(x, "roster-subscription", "boolean", "Make the new user a contact of yours", NULL);
		h->go_on(c, MK_ADHOC_COMPLETE);
		return 0;
	}
	if (mk_form_bool(h->value(c, "roster-subscription", 0), &is_contact) == 0 && is_contact)
		v.flags |= INVITE_CONTACT;
	r = name.n != 0 ? find_name(i, st, v.domain, name, &v.username) : 0;
	if (r == -MK_EJID)
		return h->fail(c, MK_ERR_BAD_REQUEST, "Nobody can have that username.");
	if (r == -MK_EEXIST)
		return h->fail(c, MK_ERR_CONFLICT, "Somebody has that username.");
	if (r == -MK_EPERM)
		return h->fail(c, MK_ERR_CONFLICT, "That username is reserved.");
	return r < 0 ? r : create(i, h, c, st, &v);
}

int commands_start(struct mk_inst *i)
{
	static const struct mk_adhoc_command v[] = {
		{ MK_ADHOC_HOST, "urn:xmpp:invite#invite", "Invite user", NULL, run_invite },
		{ MK_ADHOC_HOST, "urn:xmpp:invite#create-account", "Create account", is_operator,
		  run_account } };
	static const struct mk_adhoc_commands commands = MK_ADHOC_COMMANDS(v);

	return mk_service_offer(i, "adhoc-commands", 1, &commands);
}

/* ---- meerkatctl ----------------------------------------------------------------------------------- */

struct answer { struct mk_inst *inst; struct mk_cmd *cmd; struct mk_store *st; int err; };

/* An invitation makes a contact of its inviter, so it is not for an administrator with fewer rights. */
static bool is_hidden(const struct mk_cmd *c, const struct invite *v)
{
	struct mk_jid *inviter = NULL;
	bool is = mk_cmd_asked_by(c)->domain != NULL && mk_jid_parsez(v->inviter, &inviter) == 0 &&
		mk_account_outranks(inviter, mk_cmd_asked_by(c));

	mk_jid_unref(&inviter);
	return is;
}

/* Why the asker may neither make nor see such a link, or NULL. It must give nothing that the asker could not
 * give with another command. */
static const char *refusal(const struct mk_cmd *c, const struct invite *v, const struct terms *t)
{
	const struct mk_cmd_asker *asker = mk_cmd_asked_by(c);

	if (t->rights == MK_RIGHTS_SERVER && asker->domain != NULL)
		return "only an administrator of the whole server may do that";
	if (t->rights != MK_RIGHTS_NONE && asker->is_token)
		return "a link to an administrator's account needs a password, not a token";
	if ((v->flags & INVITE_RESET) && !mk_asker_has_command(asker, "account password"))
		return "the token also needs the command 'account password'";
	if (t->group[0] != '\0' && !mk_asker_has_command(asker, "group add"))
		return "the token also needs the command 'group add'";
	return NULL;
}

/* -MK_ENOENT: the invitation is void, or not for this asker. */
static int read_terms(const struct mk_cmd *c, struct mk_store *st, const struct invite *v, struct terms *out)
{
	int r = terms_read(st, v, out);

	return r == 0 && (is_hidden(c, v) || refusal(c, v, out) != NULL) ? -MK_ENOENT : r;
}

static void show_row(const struct invite *v, void *arg)
{
	struct answer *w = arg;
	struct mk_arena *a = mk_store_arena(w->st);
	const char *page = invite_page_url(w->inst, a, v);
	char time[32] = "";
	struct terms t;
	int r = read_terms(w->cmd, w->st, v, &t);

	/* One that may work again is listed, so that it can be revoked. */
	if (r == 0 && invite_check_people(w->st, v) == -MK_ENOENT)
		return;
	if (r < 0) {
		w->err = r != -MK_ENOENT ? r : w->err;
		return;
	}
	if (v->expires != 0)
		mk_time_format(time, v->expires);
	mk_cmd_row(w->cmd);
	mk_cmd_secret(w->cmd, "token", v->token);
	mk_cmd_str(w->cmd, "inviter", v->inviter);
	mk_cmd_str(w->cmd, "username", v->username);
	mk_cmd_int(w->cmd, "uses", v->uses);
	mk_cmd_str(w->cmd, "expires", time);
	mk_cmd_secret(w->cmd, "uri", invite_uri(a, v));
	mk_cmd_secret(w->cmd, "page", page != NULL ? page : "");
	mk_cmd_str(w->cmd, "kind", v->flags & INVITE_RESET ? "reset" : v->flags & INVITE_ADMIN ? "admin"
		: v->flags & INVITE_ACCOUNT ? "account" : "contact");
	mk_cmd_str(w->cmd, "group", terms_have_group(w->inst, v, &t) ? t.group : "");
	mk_cmd_str(w->cmd, "maker",
		v->flags & (INVITE_BY_USER | INVITE_BY_OPERATOR) ? v->inviter : t.maker.name);
}

/* Whether the asker may make this link, and the server could honour it. */
static int check_terms(struct mk_inst *i, struct mk_cmd *c, const struct invite *v, const struct terms *t)
{
	const char *why = refusal(c, v, t);
	const struct mk_groups_svc *groups;
	struct mk_inst *giver;

	if (why != NULL)
		return mk_cmd_fail(c, -MK_EPERM, "%s", why);
	if ((v->flags & INVITE_ADMIN) && v->uses != 1)
		return mk_cmd_fail(c, -MK_EINVAL, "an invitation for an administrator can be used once");
	if ((v->flags & INVITE_ADMIN) && mk_service_get(i, "admin-grants", 1, &giver) == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "the plugin admin does not run for that domain");
	if ((v->flags & INVITE_RESET) && mk_service_get(i, "registration", 1, &giver) == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "the plugin register does not run for that domain");
	groups = mk_service_get(i, "groups", 1, &giver);
	if (t->group[0] != '\0' && (groups == NULL || groups->created(giver, v->domain, t->group) == 0))
		return mk_cmd_fail(c, -MK_ENOENT, "there is no group '%s'", t->group);
	return 0;
}

static int store_and_show(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct invite *v,
	struct terms t)
{
	struct mk_arena *a = mk_store_arena(st);
	struct answer w = { i, c, st, 0 };

	if (t.maker.is_token)
		v->flags |= INVITE_BY_TOKEN;
	if ((v->flags & INVITE_PRIVILEGED) || t.group[0] != '\0' || t.maker.name[0] != '\0')
		v->flags |= INVITE_TERMS;
	w.err = invite_create(i, st, v);
	if (w.err == 0 && (v->flags & INVITE_TERMS))
		w.err = terms_write(st, v, &t);
	if (w.err == 0)
		show_row(v, &w);
	if (w.err < 0)
		return mk_cmd_fail(c, w.err, "%s", w.err != -MK_ELIMIT ? "storage does not answer"
			: mk_quota_text(i, &invite_quota, mk_arena_alloc(a, MK_QUOTA_TEXT)));
	if (mk_cmd_flag(c, "qr")) {
		const char *code = qr_draw(a, invite_link(i, a, v), QR_DARK_TERMINAL);

		mk_cmd_text(c, "%s", code != NULL ? code : NO_QR "\n");
	}
	return 0;
}

/* The inviter, if one is named, must be a user of the domain. */
static int read_inviter(struct mk_cmd *c, struct mk_store *st, struct invite *v)
{
	const struct mk_jid *inviter;

	if (mk_cmd_arg_jid(c, "inviter") == NULL)
		return 0;
	inviter = mk_cmd_arg_account(c, "inviter", st);
	if (inviter == NULL)
		return -MK_ENOENT;
	if (!mk_str_eq(mk_jid_domain(inviter), v->domain))
		return mk_cmd_fail(c, -MK_EINVAL, "the inviter is not of that domain");
	v->inviter = mk_jid_full(inviter);
	v->flags |= INVITE_CONTACT;
	return 0;
}

static int run_create(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *domain = mk_cmd_arg(c, "domain"), *name = mk_cmd_arg(c, "username");
	int64_t days = mk_cmd_arg_int(c, "days", -1);
	struct invite v = { .domain = mk_strz(domain), .inviter = domain, .username = "",
		.uses = mk_cmd_arg_int(c, "uses", 1), .flags = INVITE_ACCOUNT,
		.expires = days == 0 ? 0 : days > 0 ? mk_wall_ms() + days * DAY_MS : expiry(i) };
	struct terms t = { .group = mk_cmd_arg(c, "group") != NULL ? mk_cmd_arg(c, "group") : "" };
	const struct mk_jid *inviter = mk_cmd_arg_jid(c, "inviter");
	int r;

	/* The account will be made in the region that has the invitation. */
	if (mk_cmd_pass_on(c, st, inviter != NULL ? inviter : mk_cmd_arg_jid(c, "domain")))
		return 0;
	if (mk_cmd_flag(c, "admin")) {
		v.flags |= INVITE_ADMIN;
		t.rights = MK_RIGHTS_SERVER;
	}
	if ((r = check_terms(i, c, &v, &t)) < 0 || (r = read_inviter(c, st, &v)) < 0 ||
	    (r = mk_cmd_maker(c, st, v.domain, &t.maker)) < 0)
		return r;
	if (v.uses < 1 || v.uses > 1000000 || days > 36500 || (name != NULL && v.uses != 1))
		return mk_cmd_fail(c, -MK_EINVAL, "%s", name != NULL && v.uses > 1
			? "an invitation for a username can be used once" : "too many, or too few");
	r = name != NULL ? find_name(i, st, v.domain, mk_strz(name), &v.username) : 0;
	if (r == -MK_EJID)
		return mk_cmd_fail(c, r, "nobody can have the username '%s'", name);
	if (r == -MK_EEXIST)
		return mk_cmd_fail(c, r, "somebody has the username '%s', or is invited to have it", name);
	if (r == -MK_EPERM)
		return mk_cmd_fail(c, -MK_EEXIST, "the username '%s' is reserved (an administrator's name, "
			"a removed account's, or in 'reserved' of the plugin register); "
			"use 'account register'", name);
	return r < 0 ? cmd_storage_error(c, r) : store_and_show(i, c, st, &v, t);
}

static int run_reset(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct invites_conf *conf = mk_inst_conf(i);
	const struct mk_jid *user = mk_cmd_arg_account(c, "jid", st);
	struct invite v = { .flags = INVITE_RESET, .uses = 1, .expires = mk_wall_ms() + conf->keep_reset };
	struct terms t = { .group = "" };
	int r;

	if (user == NULL)
		return -MK_ENOENT;
	if (mk_account_is_suspended(user))
		return mk_cmd_fail(c, -MK_ECONFLICT, "%s is suspended", mk_jid_full(user));
	if (!mk_account_can_set_password(st, user))
		return mk_cmd_fail(c, -MK_EPERM, "the password of %s is in a directory or at a provider. "
			"Reset it there; 'account logout' ends the logins here", mk_jid_full(user));
	v.domain = mk_jid_domain(user);
	v.inviter = mk_arena_strndup(mk_store_arena(st), v.domain.p, v.domain.n);
	v.username = mk_arena_strndup(mk_store_arena(st), mk_jid_local(user).p, mk_jid_local(user).n);
	t.rights = mk_account_rank(user);
	if ((r = check_terms(i, c, &v, &t)) < 0 || (r = mk_cmd_maker(c, st, v.domain, &t.maker)) < 0)
		return r;
	if (mk_cmd_asked_by(c)->is_token && !t.maker.is_token)
		return mk_cmd_fail(c, -MK_EPERM, "a reset link needs a password or a valid API token");
	r = invite_delete_resets(st, user);
	return r < 0 ? cmd_storage_error(c, r) : store_and_show(i, c, st, &v, t);
}

static int each_of_domain(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st,
	void (*fn)(const struct invite *v, void *answer))
{
	struct answer w = { i, c, st, 0 };
	int r = invite_each(st, mk_strz(mk_cmd_arg(c, "domain")), fn, &w);

	return r < 0 || w.err < 0 ? cmd_storage_error(c, r < 0 ? r : w.err) : 0;
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	return each_of_domain(i, c, st, show_row);
}

static int read_named(struct mk_cmd *c, struct mk_store *st, struct invite *out)
{
	struct terms t;
	int r = invite_read(st, mk_strz(mk_cmd_arg(c, "domain")), mk_cmd_arg(c, "token"), out);

	return r < 0 ? r : read_terms(c, st, out, &t);
}

static int fail_named(struct mk_cmd *c, int err)
{
	return mk_cmd_fail(c, err, err == -MK_ENOENT ? "there is no such invitation"
		: "storage does not answer");
}

static int run_revoke(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct invite v;
	int r = read_named(c, st, &v);

	if (r == 0) {
		r = invite_delete(st, v.domain, v.token);
	} else if (r == -MK_ENOENT && mk_region_others() != 0) {
		r = invite_find_elsewhere(i, st, mk_strz(mk_cmd_arg(c, "domain")), mk_cmd_arg(c, "token"),
			&v);
		if (r > 0 && mk_cmd_pass_to_region(c, st, (unsigned)r))
			return 0;
		if (r == -MK_EAGAIN)
			return mk_cmd_fail(c, r, "a region that may have the invitation does not answer");
	}
	return r == 0 ? 0 : fail_named(c, r);
}

static void revoke_if_reset(const struct invite *v, void *arg)
{
	struct answer *w = arg;
	struct terms t;
	int r = v->flags & INVITE_RESET ? read_terms(w->cmd, w->st, v, &t) : -MK_ENOENT;

	if (r == 0 && !mk_cmd_flag(w->cmd, "dry-run"))
		r = invite_delete(w->st, v->domain, v->token);
	if (r == 0) {
		mk_cmd_row(w->cmd);
		mk_cmd_str(w->cmd, "username", v->username);
	} else if (r != -MK_ENOENT) {
		w->err = r;
	}
}

static int run_revoke_resets(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *why = refusal(c, &(struct invite){ .flags = INVITE_RESET },
		&(struct terms){ .group = "" });

	return why != NULL ? mk_cmd_fail(c, -MK_EPERM, "%s", why) : each_of_domain(i, c, st, revoke_if_reset);
}

static int run_qr(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *format = mk_cmd_arg(c, "format"), *code;
	struct mk_arena *a = mk_store_arena(st);
	struct invite v;
	int r = read_named(c, st, &v);

	if (r < 0)
		return fail_named(c, r);
	code = qr_draw(a, invite_link(i, a, &v), mk_streq(format, "svg") ? QR_SVG
		: mk_streq(format, "light") ? QR_LIGHT_TERMINAL : QR_DARK_TERMINAL);
	if (code == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, NO_QR);
	mk_cmd_text(c, "%s", code);
	return 0;
}

static const struct mk_arg create_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "where the account will be" },
	{ "username", MK_ARG_TEXT, true, "the name that it will have; otherwise the guest chooses one" },
	{ "inviter", MK_ARG_JID, true, "the user who will be its first contact" },
	{ "uses", MK_ARG_INT, true, "how many accounts can be made with it (1)" },
	{ "days", MK_ARG_INT, true, "how long it is valid; 0: for ever" },
	{ "group", MK_ARG_TEXT, true, "the group that the account will be in" },
	{ "admin", MK_ARG_FLAG, true, "the account will administer the whole server" },
	{ "qr", MK_ARG_FLAG, true, "also show a QR code" }, { 0 }
};
static const struct mk_arg reset_args[] = {
	{ "jid", MK_ARG_JID, false, "the account" }, { "qr", MK_ARG_FLAG, true, "also show a QR code" }, { 0 }
};
static const struct mk_arg qr_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the invitation's domain" },
	{ "token", MK_ARG_TEXT, false, "as 'invite list' shows it" },
	{ "format", MK_ARG_TEXT, true, "for a dark terminal (the default), a light one, or svg" }, { 0 }
};
static const struct mk_arg_values qr_values[] = { { "format", "dark|light|svg", NULL, NULL }, { 0 } };
static const struct mk_arg list_args[] = { { "domain", MK_ARG_DOMAIN, false, "whose" }, { 0 } };
static const struct mk_arg resets_args[] = { { "domain", MK_ARG_DOMAIN, false, "whose" },
	{ "dry-run", MK_ARG_FLAG, true, "only list them" }, { 0 } };
static const struct mk_arg revoke_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "whose" },
	{ "token", MK_ARG_TEXT, false, "as 'invite list' shows it" }, { 0 }
};
static const struct mk_command command_create = { .size = sizeof command_create,
	.name = "invite create",
	.rest = "POST /domains/{domain}/invitations", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Makes an invitation with which people can make an account.",
	.args = create_args, .run = run_create, .place = MK_CMD_THIS_REGION,
	.result = ROWS };
static const struct mk_command command_list = { .size = sizeof command_list, .name = "invite list",
	.rest = "GET /domains/{domain}/invitations", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Lists the invitations of a domain.", .args = list_args, .run = run_list,
	.result = ROWS };
static const struct mk_command command_revoke = { .size = sizeof command_revoke,
	.name = "invite revoke",
	.rest = "DELETE /domains/{domain}/invitations/{token}", .who = MK_CMD_FOR_DOMAIN,
	.place = MK_CMD_THIS_REGION, .doc = "Ends an invitation.", .args = revoke_args, .run = run_revoke };
static const struct mk_command command_reset = { .size = sizeof command_reset, .name = "invite reset",
	.rest = "POST /accounts/{jid}/password-reset", .who = MK_CMD_FOR_DOMAIN, .place = MK_CMD_HERE,
	.doc = "Makes a link with which a user chooses a new password. It replaces an earlier one.",
	.args = reset_args, .run = run_reset, .result = ROWS };
static const struct mk_command command_revoke_resets = { .size = sizeof command_revoke_resets,
	.name = "invite revoke-resets", .rest = "DELETE /domains/{domain}/password-resets",
	.who = MK_CMD_FOR_DOMAIN, .place = MK_CMD_HERE | MK_CMD_EVERY_REGION,
	.doc = "Ends all password reset links of a domain.", .args = resets_args, .run = run_revoke_resets,
	.result = "[username]" };
static const struct mk_command command_qr = { .size = sizeof command_qr, .name = "invite qr",
	.rest = "GET /domains/{domain}/invitations/{token}/qr", .who = MK_CMD_FOR_DOMAIN,
	.place = MK_CMD_HERE | MK_CMD_THIS_REGION, .doc = "Shows an invitation or a reset link as a QR code.",
	.args = qr_args, .values = qr_values, .run = run_qr };
const struct mk_command *const invite_commands[] = { &command_create, &command_list, &command_revoke,
	&command_reset, &command_revoke_resets, &command_qr, &own_create_command, &own_list_command,
	&own_revoke_command, NULL };
