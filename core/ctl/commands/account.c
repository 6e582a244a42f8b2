/*
 * ctl/commands/account.c - accounts and their passwords
 */
#include "ctl/commands/commands.h"

#include <meerkat/activity.h>
#include <meerkat/account.h>
#include <meerkat/address_state.h>
#include <meerkat/auth.h>
#include <meerkat/carry.h>
#include <meerkat/copies.h>
#include <meerkat/cursor.h>
#include <meerkat/full.h>
#include <meerkat/password.h>
#include <meerkat/server.h>
#include <meerkat/svc/profiles.h>
#include <meerkat/svc/registration.h>
#include <meerkat/svc/self-service.h>
#include <meerkat/words.h>
#include "domain/domain.h"
#include "account/account.h"
#include "account/person.h"
#include "account/quota.h"
#include "account/rights.h"
#include "plugin/dispatch.h"
#include "store/domain_counts.h"
#include "store/store.h"
#include "base/ban.h"

#define ACCOUNT_COMMAND(id, words, route, text, args, ...) \
	DOMAIN_COMMAND(MK_CMD_HERE, id, words, route, text, args, __VA_ARGS__)
/* Users may do it, too, with their password. */
#define OWNER_COMMAND(id, words, route, text, args, ...) \
	COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_OWNER, MK_CMD_HERE, id, words, route, text, args, NULL, \
		__VA_ARGS__)

static const struct mk_arg args_password[] = {
	{ "jid", MK_ARG_JID, false, "the account's bare JID" },
	{ "password", MK_ARG_SECRET, false, "the password" }, { 0 }
};

static int account_jid(struct mk_cmd *c, const struct mk_jid **out)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "jid");

	if (mk_jid_local(j).n == 0 || !mk_jid_is_bare(j))
		return mk_cmd_fail(c, -MK_EJID, "expected user@domain: %s", mk_jid_full(j));
	if (mk_domain_of(j) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server has no enabled domain %.*s",
			(int)mk_jid_domain(j).n, mk_jid_domain(j).p);
	*out = j;
	return 0;
}

/* Fails if a user asks, and a plugin does not let users do that. */
static int check_self_service(struct mk_cmd *c, enum mk_self_service_action action)
{
	const struct mk_self_service_request r = { sizeof r, action, mk_cmd_asked_by(c)->account,
		action == MK_SELF_PASSWORD_CHANGE ? mk_cmd_arg(c, "password") : NULL, false };
	const char *why;
	const int err = r.account != NULL ? mk_self_service_check(&r, MK_SELF_BY_COMMAND, &why) : 0;

	return err == 0 ? 0 : mk_cmd_fail(c, err == -MK_ELIMIT ? err : -MK_EPERM, "%s", why);
}

/* An administrator resets a password when somebody else may have used the account, so all that could have
 * been made with it ends too. */
static unsigned ends_with_password(struct mk_cmd *c, const struct mk_jid *account)
{
	struct mk_jid *login = mk_cmd_login(c);
	bool is_own = login != NULL && mk_jid_eq(login, account) && !mk_cmd_flag(c, "end-sessions");

	mk_jid_unref(&login);
	if (mk_cmd_flag(c, "keep-tokens"))
		return MK_ENDS_ONLY_PASSWORD;
	if (mk_cmd_flag(c, "keep-logins"))
		return 0;
	return is_own ? MK_ENDS_WITH_OWN_CHANGE : MK_ENDS_ACCOUNT_GRANTS | MK_ENDS_ACCOUNT_SESSIONS;
}

/* It also works while the credential source is down, or storage is full. */
static int end_all_logins(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *account)
{
	mk_reserve_begin();
	mk_account_forget(account);    /* other nodes do so when they hear of the change */
	const int r = mk_account_end_logins(st, account, MK_ENDS_ACCOUNT_GRANTS | MK_ENDS_ACCOUNT_SESSIONS);
	mk_reserve_end();
	return r < 0 ? mk_cmd_fail(c, -MK_EAGAIN, "some logins of %s may be left, because storage does not "
		"answer. Repeat this command", mk_jid_full(account)) : 0;
}

/* A reset is meant to lock somebody out, so that part is done even if the password is not ours to set. */
static int refuse_outside_password(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *account)
{
	const bool is_reset = (ends_with_password(c, account) & MK_ENDS_ACCOUNT_SESSIONS) &&
		mk_region_address_has_owner(st, account) != 0;

	if (is_reset && end_all_logins(c, st, account) < 0)
		return c->err;
	return mk_cmd_fail(c, -MK_EPERM, "the password of %s can't be set: %s by its credential source. "
		"Change it there%s", mk_jid_full(account), mk_strerror(MK_EPERM),
		is_reset ? ". All of the account's logins here have been ended" : "");
}

static int set_password(struct mk_cmd *c, struct mk_store *st, struct mk_str password, bool create)
{
	const struct mk_cmd_asker *asker = mk_cmd_asked_by(c);
	const struct mk_jid *j;
	int r = account_jid(c, &j);

	if (r < 0)
		return r;
	/* Only a token for the whole server may create administrators. */
	if (asker->is_token && asker->domain != NULL && mk_account_rank(j) != MK_RIGHTS_NONE)
		return mk_cmd_fail(c, -MK_EPERM, MK_CMD_NEEDS_PASSWORD);
	r = create ? mk_account_set_password(st, j, password, true)
		: mk_account_change_password(st, j, password, ends_with_password(c, j));
	if (r == -MK_EEXIST)
		return mk_cmd_fail(c, r, "%s is registered already", mk_jid_full(j));
	if (r == -MK_ELIMIT)
		return mk_cmd_fail(c, r, "the domain of %s can have no more accounts", mk_jid_full(j));
	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "%s is not registered", mk_jid_full(j));
	if (r == -MK_EPERM && !create)
		return refuse_outside_password(c, st, j);
	if (r < 0)
		return mk_cmd_fail(c, r, "the password of %s can't be set: %s", mk_jid_full(j),
			r == -MK_EINVAL ? "it is empty, too long, or has characters that no password may have"
			                : mk_strerror(-r));
	return 0;
}

struct greeting { struct mk_store *st; const struct mk_jid *user; };

static bool welcome(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_registration_svc *svc = fns;
	const struct greeting *g = arg;

	if (svc->welcome != NULL)
		svc->welcome(giver, g->st, g->user);
	return false;
}

static int create_account(struct mk_cmd *c, struct mk_store *st, struct mk_str password)
{
	struct greeting g = { st, mk_cmd_arg_jid(c, "jid") };
	int r = set_password(c, st, password, true);

	if (r == 0)
		mk_service_each(NULL, mk_jid_domain(g.user), "registration", 1, welcome, &g);
	return r;
}

DOMAIN_COMMAND(MK_CMD_HERE | MK_CMD_NEW_ACCOUNT, account_register, "account register", "POST /accounts",
	"Creates an account.", args_password)
{
	UNUSED;
	return create_account(c, st, mk_strz(mk_cmd_arg(c, "password")));
}

/* The account gets a password that nobody knows, so each source treats it like any other. 1 if it is new, 0
 * if it was there, or the command fails. */
static int create_if_missing(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *j)
{
	char password[64];
	int r = mk_region_address_has_owner(st, j);

	if (r != 0)
		return r > 0 ? 0 : mk_cmd_fail(c, r, "the credential source does not answer now");
	if (mk_cmd_asked_by(c)->is_token && mk_account_rank(j) == MK_RIGHTS_SERVER)
		return mk_cmd_fail(c, -MK_EPERM, MK_CMD_NEEDS_PASSWORD);
	mk_token(password, sizeof password, 24);
	r = create_account(c, st, mk_strz(password));
	explicit_bzero(password, sizeof password);
	if (r != -MK_EEXIST || mk_region_address_has_owner(st, j) != 1)
		return r < 0 ? r : 1;
	c->err = 0;                    /* another request has just created it   */
	return 0;
}

static const struct mk_arg args_put[] = { { "jid", MK_ARG_JID, false, "the account's bare JID" },
	MK_PROFILE_ARGS, { 0 } };
DOMAIN_COMMAND(MK_CMD_HOME | MK_CMD_NEW_ACCOUNT, account_put, "account put", "PUT /accounts/{jid}",
	"Creates an account without a password unless it exists, and changes parts of its profile.", args_put,
	.result = "jid, created:bool")
{
	const bool has_profile = mk_cmd_arg(c, "name") != NULL || mk_cmd_arg(c, "picture") != NULL ||
		mk_cmd_arg(c, "data") != NULL;
	const struct mk_jid *j = NULL;

	UNUSED;
	if (account_jid(c, &j) < 0)
		return c->err;
	const struct mk_profiles_giver g = mk_profiles_find(j);

	if (has_profile && g.svc == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "a profile needs the plugin vcard");
	if (has_profile && g.svc->update(g.inst, c, st, NULL) < 0)
		return c->err;
	const int is_new = create_if_missing(c, st, j);

	if (is_new < 0)
		return is_new;
	/* This region may only just have learnt that another one has the account. */
	if (mk_cmd_pass_on(c, st, j))
		return 0;
	if (has_profile && g.svc->update(g.inst, c, st, j) < 0)
		return c->err;
	mk_cmd_str(c, "jid", mk_jid_full(j));
	mk_cmd_bool(c, "created", is_new == 1);
	return 0;
}

static const struct mk_arg args_new_password[] = {
	{ "jid", MK_ARG_JID, false, "the account's bare JID" },
	{ "password", MK_ARG_SECRET, false, "the password" },
	{ "keep-logins", MK_ARG_FLAG, true, "do not end the account's sessions and API tokens" },
	{ "end-sessions", MK_ARG_FLAG, true,
		"for your own account: end all that an administrator's reset ends" },
	{ "keep-tokens", MK_ARG_FLAG, true, "as keep-logins, and tokens of fast and auth-token stay too" },
	{ 0 }
};
OWNER_COMMAND(account_password, "account password", "PUT /accounts/{jid}/password",
	"Sets an account's password, and ends its sessions, tokens and push registrations.",
	args_new_password)
{
	UNUSED;
	if (mk_cmd_flag(c, "keep-logins") && mk_cmd_flag(c, "end-sessions"))
		return mk_cmd_fail(c, -MK_EINVAL, "'keep-logins' and 'end-sessions' exclude each other");
	if (mk_cmd_flag(c, "keep-tokens") && mk_cmd_flag(c, "end-sessions"))
		return mk_cmd_fail(c, -MK_EINVAL, "'keep-tokens' and 'end-sessions' exclude each other");
	if (check_self_service(c, MK_SELF_PASSWORD_CHANGE) < 0)
		return c->err;
	return set_password(c, st, mk_strz(mk_cmd_arg(c, "password")), false);
}

OWNER_COMMAND(account_logout, "account logout", "POST /accounts/{jid}/logout",
	"Ends all of an account's sessions, browsers, device passwords and tokens. Its password stays.",
	mk_args_account)
{
	const struct mk_jid *j = NULL;

	UNUSED;
	if (account_jid(c, &j) < 0)
		return c->err;
	if (mk_region_address_has_owner(st, j) == 0)
		return mk_cmd_fail(c, -MK_ENOENT, "%s is not registered", mk_jid_full(j));
	return end_all_logins(c, st, j);
}

static const struct mk_arg args_unregister[] = { { "jid", MK_ARG_JID, false, "the account's bare JID" },
	{ "dry-run", MK_ARG_FLAG, true, "only count its rows in each table" }, { 0 } };
OWNER_COMMAND(account_unregister, "account unregister", "DELETE /accounts/{jid}",
	"Removes an account, its data and its sessions.", args_unregister, .result = "rows:int, tables")
{
	const struct mk_jid *j;
	int r = account_jid(c, &j);

	UNUSED;
	if (r == 0)
		r = check_self_service(c, MK_SELF_REMOVAL);
	if (r == 0 && mk_cmd_is_dry_run(c))
		return mk_cmd_show_rows(c, st, j);
	if (r == 0 && (r = mk_account_unregister(st, j)) < 0)
		mk_cmd_fail(c, r, "%s: %s", mk_jid_full(j),
			r == -MK_ENOENT ? "not registered"
			: r == -MK_EPERM ? "its credential source does not permit the removal, so nothing "
				"was erased. Delete the person there first, or use 'storage erase'"
			: r == -MK_EIO ? "the account is removed, but some of its data is left, because "
				"storage or a plugin has failed; the log tells which. Repeat this command; "
				"until then the name can't be used"
			: mk_strerror(-r));
	return r;
}

static int check_kept(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *j)
{
	const char *since = mk_cmd_arg(c, "kept-since");
	int64_t ms;

	if (since == NULL)
		return 0;
	if (mk_time_parse(mk_strz(since), &ms) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "'kept-since' must be a time like 2026-12-30T07:40:40Z");
	const int r = mk_address_was_removed(st, j, ms);

	if (r < 0)
		return mk_cmd_fail(c, r, "storage does not answer");
	return r > 0 ? mk_cmd_fail(c, -MK_ECONFLICT, "%s was removed since then", mk_jid_full(j)) : 0;
}

static const struct mk_arg args_check[] = {
	{ "jid", MK_ARG_JID, false, "the account's bare JID" },
	{ "password", MK_ARG_SECRET, true, "also check this password" },
	{ "kept-since", MK_ARG_TEXT, true,
		"also check that it was not removed after a time, such as 2026-12-30T07:40:40Z" },
	{ 0 }
};
ACCOUNT_COMMAND(account_check, "account check", "GET /accounts/{jid}",
	"Tells whether an account exists, and whether a password "
	"is right.", args_check, .result = "jid, exists:bool, suspended:bool")
{
	const struct mk_jid *j;
	const char *password = mk_cmd_arg(c, "password");
	enum mk_auth_answer a;
	int r = account_jid(c, &j);

	UNUSED;
	if (r < 0)
		return r;
	a = password == NULL ? mk_account_exists(st, j) : mk_account_plain(st, j, mk_strz(password));
	if (a == MK_AUTH_LATER)
		return mk_cmd_fail(c, -MK_EAGAIN, "the credential source does not answer now, or "
			"too many passwords are being checked");
	if (a != MK_AUTH_YES)
		return mk_cmd_fail(c, password != NULL ? -MK_EAUTH : -MK_ENOENT, "%s: %s",
			mk_jid_full(j), password != NULL ? "wrong password, or no such account"
			                                 : "no such account");
	if ((r = check_kept(c, st, j)) < 0)
		return r;
	/* Another service may log its users in this way. */
	if (password != NULL)
		mk_account_used(j);
	mk_cmd_str(c, "jid", mk_jid_full(j));
	mk_cmd_bool(c, "exists", true);
	if (mk_account_is_suspended(j))
		mk_cmd_bool(c, "suspended", true);
	return 0;
}

/* A number below 0 means not measured, or unlimited. It is shown as null. */
static void add_amount(struct mk_cmd *c, const char *key, int64_t n)
{
	if (n >= 0)
		mk_cmd_int(c, key, n);
	else
		mk_cmd_str(c, key, NULL);
}

static const struct mk_arg args_usage[] = { { "jid", MK_ARG_JID, false, "the account's bare JID" }, { 0 } };
COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED, MK_CMD_HOME,
	account_usage, "account usage",
	"GET /accounts/{jid}/usage", "Shows what an account has stored, and its limits.", args_usage, NULL,
	.result = "[plugin, quota, count:int, max_count:int, bytes:int, max_bytes:int]")
{
	const struct mk_jid *j = mk_cmd_arg_account(c, "jid", st);
	struct mk_quota_report *all = NULL;
	uint32_t n;

	UNUSED;
	if (j == NULL)
		return -MK_ENOENT;
	n = mk_quota_report(st, j, &all);
	for (uint32_t k = 0; k < n; k++)
		if (all[k].err < 0)
			return mk_cmd_fail(c, all[k].err, "%s: the %s can't be counted: %s", all[k].plugin,
				all[k].quota->what, mk_strerror(-all[k].err));
	for (uint32_t k = 0; k < n; k++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "plugin", all[k].plugin);
		mk_cmd_str(c, "quota", all[k].quota->name);
		add_amount(c, "count", all[k].used.count);
		add_amount(c, "max_count", all[k].limit.count);
		add_amount(c, "bytes", all[k].used.bytes);
		add_amount(c, "max_bytes", all[k].limit.bytes);
	}
	return 0;
}

static bool is_self_service(const struct mk_jid *account, enum mk_self_service_action action)
{
	const struct mk_self_service_request r = { sizeof r, action, account, NULL, false };
	const char *why;

	return mk_self_service_check(&r, MK_SELF_BY_COMMAND, &why) == 0;
}

static bool has_feature(const struct mk_jid *account, const char *field, struct mk_arena *a)
{
	const struct mk_domain *domain = mk_domain_of(account);
	const struct mk_dispatch *d = domain != NULL ? mk_dispatch(domain->type) : NULL;
	const char *feature = mk_arena_printf(a, MK_GIVES_ACCOUNT_FEATURE("%s"), field);

	for (uint32_t k = 0; d != NULL && k < d->inst_count; k++)
		if (mk_plugin_gives(d->insts[k]->module->plugin, feature))
			return true;
	return false;
}

COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED, MK_CMD_HERE,
	account_features, "account features",
	"GET /accounts/{jid}/features", "Shows what a user can manage over HTTP, as on the account page.",
	args_usage, NULL, .result = "jid, password_change:bool, removal:bool, fast:bool, push:bool, "
		"api_tokens:bool, auth_tokens:bool, device_passwords:bool, deletion:bool, invitations:bool, "
		"files:bool, profile:bool, administrator:bool")
{
	static const char *const fields[] = { "fast", "push", "api_tokens", "auth_tokens", "device_passwords",
		"files", "profile" };
	const struct mk_jid *j = mk_cmd_arg_account(c, "jid", st);

	UNUSED;
	if (j == NULL)
		return -MK_ENOENT;
	mk_cmd_str(c, "jid", mk_jid_full(j));
	mk_cmd_bool(c, "password_change",
		is_self_service(j, MK_SELF_PASSWORD_CHANGE) && mk_account_can_set_password(st, j));
	mk_cmd_bool(c, "removal", is_self_service(j, MK_SELF_REMOVAL) && mk_account_can_remove(st, j));
	mk_cmd_bool(c, "deletion", is_self_service(j, MK_SELF_DELETION));
	mk_cmd_bool(c, "invitations", is_self_service(j, MK_SELF_INVITATION));
	for (size_t k = 0; k < sizeof fields / sizeof fields[0]; k++)
		mk_cmd_bool(c, fields[k], has_feature(j, fields[k], mk_store_arena(st)));
	mk_cmd_bool(c, "administrator", mk_account_rights(j) != MK_RIGHTS_NONE);
	return 0;
}

static int account_error(struct mk_cmd *c, int err, const struct mk_jid *d)
{
	return mk_cmd_fail(c, err, err == -MK_ENOENT ? "there is no domain %s"
		: err == -MK_EPERM ? "no credential source of %s can list its users"
		: "the credential sources of %s do not answer", mk_jid_full(d));
}

/* Moves *after, which is in the job's arena then, behind so many accounts, or behind the last one. */
static int skip_accounts(struct mk_store *st, struct mk_str domain, int64_t left, struct mk_str *after)
{
	enum { PAGE = 2000 };
	struct mk_arena *a = mk_store_arena(st);

	for (int n = PAGE; left > 0 && n == PAGE; left -= n) {
		MK_SCRATCH(st);
		struct mk_str *users;

		n = mk_account_list(st, domain, *after, left < PAGE ? (uint32_t)left : PAGE, &users);
		if (n <= 0)
			return n;
		*after = mk_str_copy(a, users[n - 1]);
	}
	return 0;
}

static const struct mk_arg args_account_list[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "after", MK_ARG_TEXT, true, "begin after this name" },
	{ "limit", MK_ARG_INT, true, "the largest number of lines (1000)" },
	{ "skip", MK_ARG_INT, true, "begin after so many accounts, unless a name is given" }, { 0 }
};
ACCOUNT_COMMAND(account_list, "account list", "GET /domains/{domain}/accounts",
	"Lists the accounts of a domain, sorted by name.",
	args_account_list, .result = "[jid]")
{
	const struct mk_jid *d = mk_cmd_arg_jid(c, "domain");
	const char *after = mk_cmd_arg(c, "after");
	struct mk_str *users;
	int limit = mk_cmd_limit(c), n;

	UNUSED;
	if (limit < 0)
		return limit;
	/* The cursor may also be a whole address, as the rows show it. */
	struct mk_str from = after != NULL ? (struct mk_str){ after, strcspn(after, "@") } : MK_STR_NONE;

	n = after == NULL ? skip_accounts(st, mk_jid_domain(d), mk_cmd_arg_int(c, "skip", 0), &from) : 0;
	if (n == 0)
		n = mk_account_list(st, mk_jid_domain(d), from, (uint32_t)limit + 1, &users);
	if (n < 0)
		return account_error(c, n, d);
	for (int k = 0; k < n && k < limit; k++) {
		struct mk_buf b = { 0 };
		mk_buf_printf(&b, "%.*s@%s", (int)users[k].n, users[k].p, mk_jid_full(d));
		mk_cmd_row(c);
		mk_cmd_str(c, "jid", mk_buf_z(&b));
		if (k + 1 == limit && n > limit)
			mk_cmd_more(c, b.p);
		mk_buf_free(&b);
	}
	return 0;
}

struct account_search {
	struct mk_cmd *cmd;
	const char *text;              /* as it was given                       */
	struct mk_str in_user;         /* prepared as a user name; n 0: none can contain the text */
	int left;                      /* rows; -1: a further one matches       */
	struct mk_buf cursor;
};

/* Each word must occur, whatever its case and accents. */
static bool name_matches(struct mk_arena *a, const char *name, const char *text)
{
	const struct mk_str folded = mk_words_fold(a, mk_strz(name));

	for (const char *word = mk_words_fold(a, mk_strz(text)).p; *word != '\0'; word += strspn(word, " ")) {
		const size_t n = strcspn(word, " ");

		if (memmem(folded.p, folded.n, word, n) == NULL)
			return false;
		word += n;
	}
	return true;
}

/* Accents may be left out. */
static bool user_matches(const struct account_search *s, struct mk_arena *a, struct mk_str user)
{
	if (s->in_user.n == 0)
		return *s->text == '\0';
	const struct mk_str plain = mk_words_fold(a, user);

	return memmem(user.p, user.n, s->in_user.p, s->in_user.n) != NULL ||
		memmem(plain.p, plain.n, s->in_user.p, s->in_user.n) != NULL;
}

static void add_match(struct account_search *s, const struct mk_profile *p)
{
	const struct mk_str user = mk_jid_local(p->jid);

	if (s->left-- == 0) {
		mk_cmd_more(s->cmd, mk_buf_z(&s->cursor));
		return;
	}
	mk_cmd_row(s->cmd);
	mk_cmd_str(s->cmd, "jid", mk_jid_full(p->jid));
	mk_cmd_bool(s->cmd, "suspended", mk_account_is_suspended(p->jid));
	mk_cmd_bool(s->cmd, "administrator", mk_account_rights(p->jid) != MK_RIGHTS_NONE);
	if (mk_cmd_flag(s->cmd, "names"))
		mk_cmd_str(s->cmd, "name", p->name);
	mk_buf_clear(&s->cursor);
	mk_buf_add(&s->cursor, user.p, user.n);
}

/* For at most MK_PROFILES_BATCH users. */
static int search_among(struct account_search *s, struct mk_store *st, const struct mk_str *users, int n)
{
	const bool has_names = mk_cmd_flag(s->cmd, "names");
	const bool only_suspended = mk_cmd_flag(s->cmd, "suspended");
	const struct mk_str domain = mk_jid_domain(mk_cmd_arg_jid(s->cmd, "domain"));
	struct mk_jid *jids[MK_PROFILES_BATCH];
	struct mk_profile people[MK_PROFILES_BATCH];
	uint32_t count = 0;

	for (int k = 0; k < n; k++) {
		if ((!has_names && !user_matches(s, mk_store_arena(st), users[k])) ||
		    mk_jid_make(users[k], domain, MK_STR_NONE, &jids[count]) < 0)
			continue;
		people[count] = (struct mk_profile){ .jid = jids[count] };
		if (only_suspended && !mk_account_is_suspended(jids[count]))
			mk_jid_unref(&jids[count]);
		else
			count++;
	}
	const int r = has_names ? mk_profiles_read(st, NULL, people, count) : 0;

	for (uint32_t k = 0; k < count; k++) {
		if (r == 0 && s->left >= 0 && (user_matches(s, mk_store_arena(st), mk_jid_local(jids[k])) ||
		    (people[k].name != NULL && name_matches(mk_store_arena(st), people[k].name, s->text))))
			add_match(s, &people[k]);
		mk_jid_unref(&jids[k]);
	}
	return r < 0 ? mk_cmd_fail(s->cmd, r, "storage does not answer") : 0;
}

/* Reads the names behind the cursor in batches, and frees each batch, so that memory stays flat. */
static int search_accounts(struct account_search *s, struct mk_store *st)
{
	enum { BATCH = 20 * MK_PROFILES_BATCH };
	const struct mk_jid *d = mk_cmd_arg_jid(s->cmd, "domain");
	struct mk_str *users;

	for (int n = BATCH; n == BATCH; mk_store_job_end(st)) {
		if (!mk_cmd_goes_on(s->cmd))
			return mk_cmd_stopping(s->cmd);
		n = mk_account_list(st, mk_jid_domain(d), mk_strz(mk_buf_z(&s->cursor)), BATCH, &users);
		if (n <= 0)
			return n < 0 ? account_error(s->cmd, n, d) : 0;
		for (int k = 0; k < n; k += MK_PROFILES_BATCH) {
			const int r = search_among(s, st, users + k,
				n - k < MK_PROFILES_BATCH ? n - k : MK_PROFILES_BATCH);

			if (r < 0 || s->left < 0)
				return r;
		}
		mk_buf_clear(&s->cursor);
		mk_buf_add(&s->cursor, users[n - 1].p, users[n - 1].n);
	}
	return 0;
}

static const struct mk_arg args_account_search[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "text", MK_ARG_TEXT, true, "a part of the name before the @, in any case" },
	{ "after", MK_ARG_TEXT, true, "begin after this name" },
	{ "limit", MK_ARG_INT, true, "the largest number of lines (1000)" },
	{ "names", MK_ARG_FLAG, true, "also search and show the names in profiles, which is slower" },
	{ "suspended", MK_ARG_FLAG, true, "only suspended accounts" }, { 0 }
};
ACCOUNT_COMMAND(account_search, "account search", "GET /domains/{domain}/accounts/search",
	"Lists the accounts whose name contains a text, with their state.", args_account_search,
	.result = "[jid, suspended:bool, administrator:bool, name]")
{
	const char *text = mk_cmd_arg(c, "text"), *after = mk_cmd_arg(c, "after");
	struct account_search s = { .cmd = c, .text = text != NULL ? text : "", .left = mk_cmd_limit(c) };
	struct mk_jid *folded = NULL;
	int r;

	UNUSED;
	if (s.left < 0)
		return s.left;
	if (mk_jid_make(mk_strz(text), mk_jid_domain(mk_cmd_arg_jid(c, "domain")), MK_STR_NONE, &folded) == 0)
		s.in_user = mk_jid_local(folded);
	else if (!mk_cmd_flag(c, "names"))
		return mk_cmd_fail(c, -MK_EINVAL, "the text has characters that no user name can have");
	if (after != NULL)
		mk_buf_add(&s.cursor, after, strcspn(after, "@"));
	r = search_accounts(&s, st);
	mk_buf_free(&s.cursor);
	mk_jid_unref(&folded);
	return r;
}

struct all_accounts { struct mk_store *st; uint64_t n; int err; };
static bool count_domain(struct mk_domain *d, void *arg)
{
	struct all_accounts *all = arg;
	uint64_t n = 0;
	int r = mk_account_count(all->st, mk_jid_domain(d->jid), &n);

	/* Some sources can't count, and a domain may be removed meanwhile. */
	all->err = r == -MK_EPERM || r == -MK_ENOENT ? 0 : r;
	all->n += r == 0 ? n : 0;
	return all->err == 0;
}

int mk_server_count_accounts(struct mk_store *st, uint64_t *count_out)
{
	struct all_accounts all = { st, 0, 0 };

	mk_domain_counts_begin();
	mk_domain_each(count_domain, &all);
	mk_domain_counts_end();
	*count_out = all.n;
	return all.err;
}

static const struct mk_arg args_account_count[] = {
	{ "domain", MK_ARG_DOMAIN, true, "the domain (all, as far as they can be counted)" }, { 0 }
};
ACCOUNT_COMMAND(account_count, "account count", "GET /domains/{domain}/accounts/count",
	"Counts the accounts of a domain, or of the whole server.", args_account_count,
	.result = "count:int")
{
	const struct mk_jid *d = mk_cmd_arg_jid(c, "domain");
	uint64_t n = 0;
	int r;

	UNUSED;
	if (d == NULL) {
		r = mk_server_count_accounts(st, &n);
		mk_cmd_int(c, "count", (int64_t)n);
		return r == 0 ? 0 : mk_cmd_fail(c, r, "a credential source does not answer");
	}
	r = mk_account_count(st, mk_jid_domain(d), &n);
	if (r < 0)
		return account_error(c, r, d);
	mk_cmd_int(c, "count", (int64_t)n);
	return 0;
}

static int suspend_failed(struct mk_cmd *c, int r, const struct mk_jid *j, const char *not_found)
{
	return r == 0 ? 0 : mk_cmd_fail(c, r, "%s: %s", mk_jid_full(j),
		r == -MK_ENOENT ? not_found : "storage, or the credential source of the account, "
			"does not answer now");
}

static const struct mk_arg args_suspend[] = {
	{ "jid", MK_ARG_JID, false, "the account's bare JID" },
	{ "reason", MK_ARG_TEXT, true, "shown to a user who tries to log in" }, { 0 }
};
ACCOUNT_COMMAND(account_suspend, "account suspend", "PUT /accounts/{jid}/suspension",
	"Ends an account's sessions and refuses its logins. Its data stays, and messages are kept.",
	args_suspend)
{
	const struct mk_jid *j;
	int r = account_jid(c, &j);

	UNUSED;
	return r < 0 ? r : suspend_failed(c, mk_account_suspend(st, j, mk_cmd_arg(c, "reason")), j,
		"no such account");
}

/* A source would renew its own suspension within minutes, so it is asked instead. */
static int resume(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *j)
{
	const enum mk_standing by = mk_person_suspension(j);
	const bool is_sources = by != MK_STANDING_PRESENT && by != MK_STANDING_UNDECIDED;
	struct mk_person_result owner = { 0 };
	int r = is_sources ? 0 : mk_account_resume(st, j);

	if (r == 0 && mk_person_update(st, j, 0, &owner) < 0 && is_sources)
		r = -MK_EAGAIN;
	if (r < 0 || !mk_account_is_suspended(j))
		return suspend_failed(c, r, j, "it is not suspended");
	return mk_cmd_fail(c, -MK_ECONFLICT, "%s stays suspended: %s", mk_jid_full(j),
		owner.standing == MK_STANDING_LOCKED ? "the credential source has locked this person"
		: "the credential source no longer has this person. If the name's present owner is the same "
		  "person, run 'account confirm'");
}
ACCOUNT_COMMAND(account_resume, "account resume", "DELETE /accounts/{jid}/suspension",
	"Lets a suspended account log in again.", mk_args_account)
{
	const struct mk_jid *j;
	int r = account_jid(c, &j);

	UNUSED;
	return r < 0 ? r : resume(c, st, j);
}

struct suspended_list { struct mk_cmd *c; const struct mk_jid *domain; };
static void one_suspended(void *arg, const struct mk_jid *user, int64_t since_ms, const char *reason)
{
	const struct suspended_list *l = arg;
	char t[32];

	if (l->domain != NULL && !mk_str_eq(mk_jid_domain(user), mk_jid_domain(l->domain)))
		return;
	mk_time_format(t, since_ms);
	mk_cmd_row_sorted(l->c, mk_jid_full(user), INT32_MAX);
	mk_cmd_str(l->c, "jid", mk_jid_full(user));
	mk_cmd_str(l->c, "since", t);
	mk_cmd_str(l->c, "reason", reason);
}
static const struct mk_arg args_suspended[] = {
	{ "domain", MK_ARG_DOMAIN, true, "only those of this domain" }, { 0 }
};
ACCOUNT_COMMAND(account_suspended, "account suspended", "GET /suspensions",
	"Lists suspended accounts, sorted by address.", args_suspended, .result = "[jid, since, reason]")
{
	struct suspended_list l = { c, mk_cmd_arg_jid(c, "domain") };

	UNUSED;
	mk_suspended_each(one_suspended, &l);
	if (c->page == NULL)
		mk_cmd_none(c, "no account is suspended");
	return 0;
}

const struct mk_command *const mk_commands_account[] = {
	&command_account_register, &command_account_put, &command_account_password,
	&command_account_unregister,
	&command_account_logout, &command_account_check, &command_account_usage, &command_account_features,
	&command_account_list, &command_account_search, &command_account_count,
	&command_account_suspend, &command_account_resume, &command_account_suspended, NULL
};
