/*
 * admin - commands for administrators, in the menus of their clients (XEP-0133)
 *
 * Each use case of the specification is a row of a table here: its form, and the command of meerkatctl that
 * does it.
 */
#include "admin.h"

#include <inttypes.h>
#include <meerkat/account.h>
#include <meerkat/async.h>
#include <meerkat/carry.h>
#include <meerkat/start.h>
#include <meerkat/svc/logins.h>
#include <stdio.h>

#include "../lib/json-members/json_members.h"

#define NS     NS_ADMIN
#define VERIFY "password-verify"       /* the one field that may stay empty     */

struct admin_conf { struct mk_conf_list administrators, domain_administrators; };

static const struct mk_conf_item items[] = {
	MK_CONF_LST(struct admin_conf, administrators, NULL, MK_SYNTAX_ADDRESS,
		"Bare JIDs of accounts that may do everything on this server."),
	MK_CONF_LST(struct admin_conf, domain_administrators, NULL, MK_SYNTAX_ADDRESS,
		"Bare JIDs of accounts that administer their own domain."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct admin_conf, items);

/* ---- who may --------------------------------------------------------------------------------- */

static bool is_in(const struct mk_conf_list *l, const struct mk_jid *user)
{
	bool is = false;

	for (uint32_t k = 0; k < l->n && !is; k++) {
		struct mk_jid *j;

		if (mk_jid_parsez(l->v[k], &j) < 0)
			continue;
		is = mk_jid_bare_eq(j, user);
		mk_jid_unref(&j);
	}
	return is;
}

static int check_list(const struct mk_conf_view *v, struct mk_diag *d, const char *key,
	const struct mk_conf_list *l)
{
	for (uint32_t k = 0; k < l->n; k++) {
		struct mk_jid *j = NULL;
		bool is = mk_jid_parsez(l->v[k], &j) == 0 && mk_jid_local(j).n != 0 && mk_jid_is_bare(j);

		mk_jid_unref(&j);
		if (is)
			continue;
		mk_conf_refuse(v, d, key, "'%s' is no account: expected user@domain", l->v[k]);
		return -MK_EINVAL;
	}
	return 0;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct admin_conf *c = mk_conf_view_values(v);
	int r = check_list(v, d, "administrators", &c->administrators);

	return r < 0 ? r : check_list(v, d, "domain_administrators", &c->domain_administrators);
}

static int store_configured(struct mk_inst *i, struct mk_store *st, const struct admin_conf *c)
{
	const uint32_t of_server = c->administrators.n, listed = of_server + c->domain_administrators.n;
	struct mk_administrator *all = mk_alloc((listed + 1) * sizeof *all);
	struct mk_jid **jid = mk_alloc((listed + 1) * sizeof *jid);
	size_t n = 0;
	int r;

	for (uint32_t k = 0; k < listed; k++)
		if (mk_jid_parsez(k < of_server ? c->administrators.v[k]
		    : c->domain_administrators.v[k - of_server], &jid[k]) == 0)
			all[n++] = (struct mk_administrator){ jid[k],
				k < of_server ? MK_RIGHTS_SERVER : MK_RIGHTS_DOMAIN };
	r = mk_administrators_store(st, mk_inst_type(i), all, n);
	for (uint32_t k = 0; k < listed; k++)
		mk_jid_unref(&jid[k]);
	mk_free(jid);
	mk_free(all);
	return r;
}

static int store_now(struct mk_inst *i, struct mk_store *st, void *)
{
	return store_configured(i, st, mk_inst_conf(i));
}

static bool store_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	return store_now(i, st, data) == 0;
}
static void store_done(struct mk_inst *, void *) { }

int admin_store_configured(struct mk_inst *i)
{
	if (mk_worker_here() == 0)
		mk_job_retried(i, store_work, store_done, NULL);
	return 0;
}

/* A job stores the list afterwards. Until then, a demotion would look as if this plugin did not run. */
static int reload(struct mk_inst *i, const void *conf, struct mk_diag *)
{
	return store_configured(i, NULL, conf);
}

static bool may(struct mk_inst *i, const struct mk_jid *asker)
{
	const struct admin_conf *c = mk_inst_conf(i);

	return is_in(&c->administrators, asker) || is_in(&c->domain_administrators, asker) ||
		admin_is_granted(asker);
}

const struct mk_jid *admin_of(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c)
{
	const struct admin_conf *conf = mk_inst_conf(i);

	return is_in(&conf->administrators, h->from(c)) || admin_is_granted(h->from(c)) ? NULL : h->to(c);
}

static void list_configured(struct mk_cmd *c, const struct mk_conf_list *l, const char *rights)
{
	for (uint32_t k = 0; k < l->n; k++) {
		const char *at = strchr(l->v[k], '@');

		if (at == NULL || !mk_streq(at + 1, mk_cmd_arg(c, "domain")))
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "jid", l->v[k]);
		mk_cmd_str(c, "rights", rights);
	}
}

static int run_configured(struct mk_inst *i, struct mk_cmd *c, struct mk_store *)
{
	const struct admin_conf *conf = mk_inst_conf(i);

	list_configured(c, &conf->administrators, "server");
	list_configured(c, &conf->domain_administrators, "domain");
	return 0;
}

static const struct mk_arg configured_args[] = { { "domain", MK_ARG_DOMAIN, false, "their domain" }, { 0 } };
const struct mk_command admin_command_configured = { .size = sizeof admin_command_configured,
	.name = "admin configured", .rest = "GET /domains/{domain}/administrators",
	.place = MK_CMD_HERE | MK_CMD_THIS_REGION, .args = configured_args, .run = run_configured,
	.doc = "Lists the administrators that the configuration names.", .result = "[jid, rights]" };

/* ---- what answers become --------------------------------------------------------------------- */

struct mk_str admin_lines(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *var)
{
	struct mk_str v = h->value(c, var, 0), all = v;

	for (uint32_t n = 1; (v = h->value(c, var, n)).p != NULL; n++) {
		char *p = mk_arena_alloc(h->arena(c), all.n + 1 + v.n);

		memcpy(p, all.p, all.n);
		p[all.n] = '\n';
		memcpy(p + all.n + 1, v.p, v.n);
		all = (struct mk_str){ p, all.n + 1 + v.n };
	}
	return all;
}

int admin_failed(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct mk_json *answer)
{
	static const struct { const char *code; uint16_t error; } errors[] = {
		{ "not-found", MK_ERR_ITEM_NOT_FOUND }, { "exists", MK_ERR_CONFLICT },
		{ "conflict", MK_ERR_CONFLICT }, { "invalid", MK_ERR_BAD_REQUEST },
		{ "jid", MK_ERR_BAD_REQUEST },
		{ "not-allowed", MK_ERR_FORBIDDEN }, { "auth", MK_ERR_FORBIDDEN },
		{ "limit", MK_ERR_NOT_ACCEPTABLE }, { "try-again", MK_ERR_RESOURCE_CONSTRAINT } };
	uint16_t error = MK_ERR_INTERNAL_SERVER_ERROR;

	for (size_t k = 0; k < sizeof errors / sizeof *errors; k++)
		if (strcmp(json_text_at(answer, "code"), errors[k].code) == 0)
			error = errors[k].error;
	return h->fail(c, error, json_text_at(answer, "error"));
}

void admin_note_more(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *command,
	const struct mk_json *answer)
{
	if (!mk_json_bool(mk_json_get(answer, "more"), false))
		return;
	h->note(c, MK_ADHOC_WARN, *json_text_at(answer, "next") == '\0'
		? "The list is not whole. Raise the limit to get more."
		: mk_arena_printf(h->arena(c), "The list is not whole. For the next page, choose \"Any other "
			"command\", then \"%s\", and set \"after\" to %s", command,
			json_text_at(answer, "next")));
}

/* ---- the use cases --------------------------------------------------------------------------- */

enum { LISTED = 15000 };               /* addresses in one answer               */
enum { IDLE_S = 300 };                 /* of silence, after which a session is idle */

struct field { const char *var, *type, *label; };
/* A command argument. Its value comes from the field var, or is the domain if var is NULL. */
struct arg { const char *name, *var; };
/* How a result is shown: a form field with the value of `key` from each row. */
struct shown { const char *var, *label, *key; };
struct use {
	const char *title, *instructions;      /* of the form                           */
	struct field field[3];
	const char *command;
	struct arg arg[2];
	/* For each account that the form names. */
	bool is_for_each;
	bool has_pages;                /* the command takes `limit`             */
	bool lists_sessions;           /* each account is shown only once       */
	bool is_removal;               /* succeeds if there is nothing to remove */
	const char *flag;              /* one that is set, or NULL              */
	const char *activity;          /* "active" or "idle": only such sessions */
	/* The command whose "text" the form begins with, and whose "subject" is kept; or NULL. */
	const char *current;
	struct shown shown;
	/* Or a function that formats the result. */
	void (*show)(const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_elem *x);
};

static void show_contact(struct mk_elem *query, const struct mk_json *row)
{
	struct mk_elem *item = mk_elem_add(query, "item", NULL);

	mk_elem_set(item, "jid", json_text_at(row, "contact"));
	if (*json_text_at(row, "name") != '\0')
		mk_elem_set(item, "name", json_text_at(row, "name"));
	mk_elem_set(item, "subscription", json_text_at(row, "subscription"));
	for (const char *g = json_text_at(row, "groups"); *g != '\0'; g += strcspn(g, ","), g += *g == ',')
		mk_elem_add_text(item, "group", NULL, (struct mk_str){ g, strcspn(g, ",") });
}

static void show_roster(const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_elem *x)
{
	const struct mk_json *answer;

	for (uint32_t n = 0; (answer = h->told(c, n)) != NULL; n++) {
		const struct mk_json *rows = mk_json_get(answer, "rows");
		struct mk_elem *query = mk_elem_add(x, "query", "jabber:iq:roster");

		for (size_t k = 0; k < mk_json_count(rows); k++)
			show_contact(query, mk_json_at(rows, k));
	}
}

static void show_disabled_num(const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_elem *x)
{
	mk_form_add_field(x, "disabledusersnum", "text-single", "The number of disabled accounts",
		mk_arena_printf(h->arena(c), "%zu", mk_json_count(mk_json_get(h->told(c, 0), "rows"))));
}

#define ACCOUNT(label) { "accountjid", "jid-single", label }
#define ACCOUNTS { "accountjids", "jid-multi", "The addresses of the accounts" }
static const struct use add_user = { .title = "Add a user", .instructions = "A new account.",
	.field = { ACCOUNT("The address of the new account"), { "password", "text-private", "Its password" },
		{ VERIFY, "text-private", "The password again" } },
	.command = "account register", .arg = { { "jid", "accountjid" }, { "password", "password" } } };
static const struct use change_password = { .title = "Change a password",
	.instructions = "The user needs the new one at the next login.",
	.field = { ACCOUNT("The address of the account"),
		{ "password", "text-private", "Its new password" } },
	.command = "account password", .arg = { { "jid", "accountjid" }, { "password", "password" } } };
#define EACH(id, heading, what, words, arg_name, ...)                          \
	static const struct use id = { .title = (heading), .instructions = (what), .field = { ACCOUNTS }, \
		.command = (words), .arg = { { arg_name, "accountjids" } }, .is_for_each = true, __VA_ARGS__ }
EACH(delete_user, "Delete users", "The accounts and all of their data are removed.", "account unregister",
	"jid");
EACH(disable_user, "Disable users", "Their sessions end, and they can't log in. Their data stays.",
	"account suspend", "jid");
EACH(reenable_user, "Let disabled users in again", "They can log in again.", "account resume", "jid");
EACH(end_user_session, "End sessions", "The users can log in again. With a resource, only that session ends.",
	"session kick", "jid");
EACH(get_roster, "Show contacts", "The contacts of users.", "roster list", "user", .show = show_roster);
EACH(last_login, "Show who was here last", "When users logged in, or went offline.", "last login", "user",
	.shown = { "lastlogin", "Last here", "time" });
#define SHOW(id, label, var, words, key, ...)                                  \
	static const struct use id = { .command = (words), .arg = { { "domain", NULL } }, \
		.shown = { var, label, key }, __VA_ARGS__ }
SHOW(registered_num, "The number of accounts", "registeredusersnum", "account count", "count");
SHOW(online_num, "The number of online users", "onlineusersnum", "session count", "count",
	.flag = "accounts");
SHOW(registered_list, "All accounts", "registereduserjids", "account list", "jid",
	.has_pages = true);
SHOW(disabled_list, "Disabled accounts", "disableduserjids", "account suspended", "jid");
SHOW(online_list, "Online users", "onlineuserjids", "session list", "jid", .has_pages = true,
	.lists_sessions = true);
SHOW(disabled_num, NULL, NULL, "account suspended", NULL, .show = show_disabled_num);
SHOW(active_num, "Active users", "activeusersnum", "session count", "count", .activity = "active",
	.flag = "accounts");
SHOW(idle_num, "Idle users", "idleusersnum", "session count", "count", .activity = "idle",
	.flag = "accounts");
SHOW(active_list, "Active users", "activeuserjids", "session list", "jid", .has_pages = true,
	.lists_sessions = true, .activity = "active");
/* XEP-0133 has no field of its own for these. */
SHOW(idle_list, "Idle users", "activeuserjids", "session list", "jid", .has_pages = true,
	.lists_sessions = true, .activity = "idle");
#define WORDS(id, heading, what, var, words, ...)                              \
	static const struct use id = { .title = (heading), .instructions = (what), \
		.field = { { var, "text-multi", "The words" } }, .command = (words),       \
		.arg = { { "domain", NULL }, { "text", var } }, __VA_ARGS__ }
WORDS(announce, "Announce something", "Everybody who is online gets it.", "announcement", "announce online");
WORDS(announce_all, "Announce something to all", "Who is offline gets it later.", "announcement",
	"announce all");
WORDS(set_motd, "Set the message of the day", "Each user gets it once, now or at the next login.", "motd",
	"announce motd-set");
WORDS(edit_motd, "Edit the message of the day", "Users who have read it do not get it again.", "motd",
	"announce motd-set", .current = "announce motd", .flag = "quietly");
WORDS(set_welcome, "Set the welcome message", "Each user who registers gets it.", "welcome",
	"register welcome-set", .current = "register welcome");
static const struct use delete_welcome = { .command = "register welcome-remove",
	.arg = { { "domain", NULL } }, .is_removal = true };
static const struct use delete_motd = { .command = "announce motd-remove", .arg = { { "domain", NULL } },
	.is_removal = true };

/* ---- running one ----------------------------------------------------------------------------- */

/* A field of the answer to use.current; "" if there is none. */
static const char *current_text(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *key)
{
	return json_text_at(mk_json_at(mk_json_get(h->told(c, 0), "rows"), 0), key);
}

static void add_lines(struct mk_elem *field, const char *text)
{
	for (; *text != '\0'; text += strcspn(text, "\n"), text += *text == '\n')
		mk_form_add_value(field, (struct mk_str){ text, strcspn(text, "\n") });
}

static int ask_for_form(const struct use *u, const struct mk_adhoc *h, struct mk_adhoc_call *c)
{
	struct mk_elem *x = h->form(c, u->title, u->instructions);

	h->field(x, "FORM_TYPE", "hidden", NULL, NS);
	for (const struct field *f = u->field; f < u->field + 3 && f->var != NULL; f++) {
		struct mk_elem *e = h->field(x, f->var, f->type, f->label, NULL);

		if (strcmp(f->var, VERIFY) != 0)
			mk_elem_add(e, "required", NULL);
		if (u->current != NULL)
			add_lines(e, current_text(h, c, "text"));
	}
	h->go_on(c, MK_ADHOC_COMPLETE);
	return 0;
}

/* Builds the command's arguments; with is_for_each, for the n-th account. */
static struct mk_json *args_of(const struct use *u, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	uint32_t n)
{
	struct mk_json *o = mk_json_object();

	for (const struct arg *a = u->arg; a < u->arg + 2 && a->name != NULL; a++)
		json_put_str(o, a->name, a->var == NULL ? mk_jid_domain(h->to(c))
			: u->is_for_each ? h->value(c, a->var, n) : admin_lines(h, c, a->var));
	if (u->has_pages)
		mk_json_put(o, "limit", mk_json_new_int(LISTED));
	if (u->activity != NULL)
		mk_json_put(o, u->activity, mk_json_new_int(IDLE_S));
	if (u->flag != NULL)
		mk_json_put(o, u->flag, mk_json_new_bool(true));
	if (u->current != NULL && *current_text(h, c, "subject") != '\0')
		json_put_text(o, "subject", current_text(h, c, "subject"));
	return o;
}

static void show(const struct use *u, const struct mk_adhoc *h, struct mk_adhoc_call *c)
{
	struct mk_elem *x = mk_form_add(h->command(c), "result", NS), *f;
	const struct mk_json *answer;
	struct mk_str account, previous = MK_STR_NONE;

	if (u->is_for_each) {
		f = mk_form_add_field(x, "accountjids", "jid-multi", NULL, NULL);
		for (uint32_t n = 0; (account = h->value(c, "accountjids", n)).p != NULL; n++)
			mk_form_add_value(f, account);
	}
	if (u->show != NULL) {
		u->show(h, c, x);
		return;
	}
	/* A text-single field may have only one value, but there is one for each account. */
	f = mk_form_add_field(x, u->shown.var, mk_streq(u->shown.key, "jid") ? "jid-multi"
		: u->is_for_each && h->value(c, "accountjids", 1).p != NULL ? "text-multi" : "text-single",
		u->shown.label, NULL);
	for (uint32_t n = 0; (answer = h->told(c, n)) != NULL; n++) {
		const struct mk_json *rows = mk_json_get(answer, "rows");

		for (size_t k = 0; k < mk_json_count(rows); k++) {
			const struct mk_json *v = mk_json_get(mk_json_at(rows, k), u->shown.key);
			char number[24];

			snprintf(number, sizeof number, "%" PRId64, mk_json_int(v, 0));
			struct mk_str value = mk_strz(mk_json_text(v, number));

			/* Sessions are sorted by address, so those of one account are adjacent. */
			if (u->lists_sessions) {
				value.n = strcspn(value.p, "/");
				if (mk_str_eq(value, previous))
					continue;
				previous = (struct mk_str){ mk_arena_strndup(h->arena(c), value.p, value.n),
					value.n };
			}
			mk_form_add_value(f, value);
		}
	}
}

static int run(const struct use *u, struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c)
{
	const struct mk_json *answer = NULL;
	struct mk_str again = h->value(c, VERIFY, 0);
	uint32_t first = u->current != NULL, n = first;

	if (u->current != NULL && h->told(c, 0) == NULL) {
		struct mk_json *args = mk_json_object();

		json_put_str(args, "domain", mk_jid_domain(h->to(c)));
		return h->ask(c, admin_of(i, h, c), u->current, args);
	}
	if (u->current != NULL && !mk_json_bool(mk_json_get(h->told(c, 0), "ok"), false) &&
	    !mk_streq(json_text_at(h->told(c, 0), "code"), "not-found"))
		return admin_failed(h, c, h->told(c, 0));
	if (u->field[0].var != NULL && h->stage(c) == 0)
		return ask_for_form(u, h, c);
	if (again.n != 0 && !mk_str_eq(again, h->value(c, "password", 0)))
		return h->fail(c, MK_ERR_BAD_REQUEST, "The two passwords differ.");
	for (const struct field *f = u->field; f < u->field + 3 && f->var != NULL; f++)
		if (strcmp(f->var, VERIFY) != 0 && h->value(c, f->var, 0).n == 0)
			return h->fail(c, MK_ERR_BAD_REQUEST, "A required field is empty.");
	while (h->told(c, n) != NULL)
		answer = h->told(c, n++);
	if (answer != NULL && u->is_removal && mk_streq(json_text_at(answer, "code"), "not-found"))
		return 0;
	/* The accounts before the failure have been processed. */
	if (answer != NULL && !mk_json_bool(mk_json_get(answer, "ok"), false))
		return admin_failed(h, c, answer);
	if (n == first || (u->is_for_each && h->value(c, u->arg[0].var, n).p != NULL))
		return h->ask(c, admin_of(i, h, c), u->command, args_of(u, h, c, n));
	if (u->shown.var != NULL || u->show != NULL)
		show(u, h, c);
	admin_note_more(h, c, u->command, answer);
	return 0;
}

#define USES(X)                                                                \
	X(add_user, "add-user", "Add a user")                                      \
	X(delete_user, "delete-user", "Delete users")                              \
	X(disable_user, "disable-user", "Disable users")                           \
	X(reenable_user, "reenable-user", "Let disabled users in again")           \
	X(end_user_session, "end-user-session", "End sessions")                    \
	X(change_password, "change-user-password", "Change a password")            \
	X(get_roster, "get-user-roster", "Show contacts")                          \
	X(last_login, "get-user-lastlogin", "Show who was here last")              \
	X(registered_num, "get-registered-users-num", "Count the accounts")        \
	X(online_num, "get-online-users-num", "Count the online users")            \
	X(registered_list, "get-registered-users-list", "List the accounts")       \
	X(disabled_list, "get-disabled-users-list", "List the disabled accounts")  \
	X(online_list, "get-online-users-list", "List the online users")           \
	X(disabled_num, "get-disabled-users-num", "Count the disabled accounts")   \
	X(active_num, "get-active-users-num", "Count the active users")            \
	X(idle_num, "get-idle-users-num", "Count the idle users")                  \
	X(active_list, "get-active-users", "List the active users")                \
	X(idle_list, "get-idle-users", "List the idle users")                      \
	X(set_welcome, "set-welcome", "Set the welcome message")                   \
	X(delete_welcome, "delete-welcome", "Remove the welcome message")          \
	X(announce, "announce", "Announce something to who is online")             \
	X(announce_all, "announce-all", "Announce something to all")               \
	X(set_motd, "set-motd", "Set the message of the day")                      \
	X(edit_motd, "edit-motd", "Edit the message of the day")                   \
	X(delete_motd, "delete-motd", "Remove the message of the day")

#define RUN(id, node, name)                                                    \
	static int run_##id(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, \
		struct mk_store *st)                                                   \
	{                                                                          \
		return admin_lacks_code(i, h, c, st) ? 0 : run(&(id), i, h, c);        \
	}
USES(RUN)

static bool is_server_admin(struct mk_inst *i, const struct mk_jid *asker)
{
	return may(i, asker) && mk_account_rights(asker) == MK_RIGHTS_SERVER;
}

#define ROW(id, node_, name_) { MK_ADHOC_HOST, NS "#" node_, name_, may, run_##id },
static const struct mk_adhoc_command commands_of_all[] = {
	USES(ROW)
	{ MK_ADHOC_HOST, NS "#user-stats", "Show statistics of a user", may, run_user_stats },
	{ MK_ADHOC_HOST, NS "#edit-admin", "Edit the administrators", is_server_admin, run_edit_admin },
	{ MK_ADHOC_HOST, NS "#restart", "Restart the server", is_server_admin, run_restart },
	{ MK_ADHOC_HOST, NS "#shutdown", "Shut the server down", is_server_admin, run_shutdown },
	{ MK_ADHOC_HOST, "urn:meerkat:admin:any", "Any other command", may, run_any },
	{ MK_ADHOC_HOST, "urn:meerkat:admin:code", "Enter a code of your authenticator app", may, run_code },
};
static const struct mk_adhoc_commands commands = MK_ADHOC_COMMANDS(commands_of_all);

/* An account's rights, for logins other than by XMPP. */
static enum mk_rights rights(struct mk_inst *i, const struct mk_jid *account)
{
	const struct admin_conf *c = mk_inst_conf(i);

	return is_in(&c->administrators, account) || admin_is_granted(account) ? MK_RIGHTS_SERVER
		: is_in(&c->domain_administrators, account) ? MK_RIGHTS_DOMAIN : MK_RIGHTS_NONE;
}
static const struct mk_administrators_svc administrators = { sizeof administrators, rights,
	admin_password, admin_code, admin_setter_get };

static int start(struct mk_inst *i)
{
	int r = mk_service_offer(i, "administrators", 1, &administrators);

	mk_start_job(i, store_now, NULL);      /* worker_start repeats it, in case it fails */
	if (r == 0)
		r = mk_service_offer(i, "adhoc-commands", 1, &commands);
	if (r == 0)
		r = admin_grants_start(i);
	if (r == 0)
		r = admin_password_start(i);
	return r < 0 ? r : admin_code_start(i);
}

static void stop(struct mk_inst *i)
{
	admin_code_stop(i);
}

static const char *const needs[] = { "adhoc", NULL };

MK_PLUGIN(admin, "admin", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Commands for administrators, in their clients' menus (XEP-0133).", .needs = needs,
	.conf = &schema, .tables = admin_tables, .commands = admin_commands, .check = check, .start = start,
	.reload = reload, .stop = stop, .worker_start = admin_store_configured, .unload = admin_grants_unload)
