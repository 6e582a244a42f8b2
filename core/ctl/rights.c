/*
 * ctl/rights.c - who may run a command, and whether it changes anything
 *
 * Commands declare it (enum mk_cmd_who), and all ways to run one ask here: the control socket, menus of
 * clients, HTTP. Any thread.
 */
#include "ctl/cmd.h"

#include <meerkat/account.h>
#include <meerkat/claim.h>
#include <meerkat/jid.h>
#include <meerkat/rights.h>
#include <meerkat/svc/room-owners.h>
#include <meerkat/svc/send-guard.h>
#include "domain/domain.h"
#include "base/ban.h"

uint32_t mk_cmd_place(const struct mk_command *c)
{
	return c->place;
}

uint32_t mk_cmd_who(const struct mk_command *c)
{
	return c->who;
}

const char *mk_cmd_rest(const struct mk_command *c)
{
	return c->rest;
}

/* Whether {name} is in a path. */
static bool is_in_path(const char *path, size_t n, const char *name)
{
	size_t len = strlen(name);

	for (const char *p = path; (p = memchr(p, '{', n - (size_t)(p - path))) != NULL; p++)
		if (n - (size_t)(p - path) > len + 1 && memcmp(p + 1, name, len) == 0 && p[len + 1] == '}')
			return true;
	return false;
}

bool mk_cmd_only_reads(const struct mk_command *c, const json_t *args)
{
	const char *rest = mk_cmd_rest(c), *key;
	json_t *v;

	if (rest == NULL || strncmp(rest, "GET ", 4) != 0)
		return false;
	if (strchr(rest, ';') == NULL)
		return true;
	json_object_foreach((json_t *)args, key, v)
		if (!is_in_path(rest, strcspn(rest, ";"), key))
			return false;
	return true;
}

static bool is_of(const struct mk_jid *j, const struct mk_cmd_asker *asker)
{
	struct mk_str of;

	if (asker->account != NULL)
		return mk_jid_bare_eq(j, asker->account);
	of = mk_claim_domain(j);
	return mk_str_eq(of.n != 0 ? of : mk_jid_domain(j), mk_jid_domain(asker->domain));
}

static bool is_here(const struct mk_jid *j)
{
	struct mk_str name = mk_jid_domain(j);

	return mk_claim_is_here(j) || mk_domain_find_any(name.p, name.n) != NULL;
}

/* Malformed addresses are skipped here, and rejected later. */
static bool is_theirs(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker)
{
	bool is = false, is_foreign = false;

	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL && !is_foreign; a++) {
		const char *text = json_string_value(json_object_get(args, a->name));
		struct mk_jid *j = NULL;

		if (!mk_arg_is_address(a) || (a->type & MK_ARG_ANYBODY) || text == NULL ||
		    mk_jid_parsez(text, &j) < 0)
			continue;
		if (is_of(j, asker) || (asker->account != NULL && (mk_cmd_who(c) & MK_CMD_FOR_ROOM_OWNER) &&
		    mk_claim_domain(j).n != 0))
			is = true;
		else
			is_foreign = !is || is_here(j);
		mk_jid_unref(&j);
	}
	return is && !is_foreign;
}

static bool has_password(const struct mk_command *c, const json_t *args)
{
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++)
		if (mk_arg_type(a) == MK_ARG_SECRET && json_object_get(args, a->name) != NULL)
			return true;
	return false;
}

/* Whether the command could give a token this account. Passwords in the commands that an account may run
 * itself are those of other things, such as rooms. */
static bool could_take_over(const struct mk_command *c, const json_t *args, const struct mk_jid *account)
{
	if (mk_cmd_who(c) & MK_CMD_FOR_OWNER)
		return mk_account_rank(account) != MK_RIGHTS_NONE;
	return !(mk_cmd_who(c) & MK_CMD_FOR_ACCOUNT) && has_password(c, args) &&
		mk_account_rank(account) == MK_RIGHTS_SERVER;
}

/*
 * Why the asker may not name an account that is among the arguments, or NULL. What would give a thief the
 * account (MK_CMD_FOR_OWNER) is refused to each token if the account is an administrator's, because with its
 * password he could make new tokens. Nor may a token create an administrator of the server, or guess his
 * password.
 */
static const char *refusal_by_account(const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker)
{
	struct mk_cmd_asker acting = *asker;
	const char *why = NULL;

	acting.only_reads = mk_cmd_only_reads(c, args);
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL && why == NULL; a++) {
		const char *text = json_string_value(json_object_get(args, a->name));
		struct mk_jid *j = NULL;

		if (!mk_arg_is_address(a) || (a->type & MK_ARG_ANYBODY) || text == NULL ||
		    mk_jid_parsez(text, &j) < 0)
			continue;
		if (mk_account_outranks(j, &acting))
			why = "that account has more rights than you";
		else if (asker->is_token && could_take_over(c, args, j))
			why = MK_CMD_NEEDS_PASSWORD;
		mk_jid_unref(&j);
	}
	return why;
}

struct way { const struct mk_jid *user; struct mk_jid *room; bool is_barred; };

static bool ask_guard(struct mk_inst *giver, const void *fns, void *arg)
{
	struct way *w = arg;

	w->is_barred = ((const struct mk_send_guard_svc *)fns)->stops_all(giver, w->user, w->room);
	return !w->is_barred;
}

/* Whether the arguments name a room that the user's stanzas can't reach. */
static bool has_barred_room(const struct mk_command *c, const json_t *args, const struct mk_jid *user)
{
	struct way w = { user, NULL, false };

	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL && !w.is_barred; a++) {
		const char *text = json_string_value(json_object_get(args, a->name));
		const bool is_room = mk_streq(a->name, "room") ||
			((mk_cmd_who(c) & MK_CMD_FOR_ROOM_OWNER) && !(a->type & MK_ARG_ANYBODY));

		if (!is_room || !mk_arg_is_address(a) || text == NULL || mk_jid_parsez(text, &w.room) < 0)
			continue;
		if (mk_claim_domain(w.room).n != 0)
			mk_service_each(NULL, mk_jid_domain(user), MK_SEND_GUARD, 1, ask_guard, &w);
		mk_jid_unref(&w.room);
	}
	return w.is_barred;
}

/* "message send, account": one of these, or one that begins with the word. */
static bool is_among(const char *commands, const char *name)
{
	for (const char *p = commands; *p != '\0'; p += *p == ',') {
		size_t n;

		p += strspn(p, " ");
		n = strcspn(p, ",");
		while (n > 0 && p[n - 1] == ' ')
			n--;
		if (n > 0 && strncmp(name, p, n) == 0 && (name[n] == '\0' || name[n] == ' '))
			return true;
		p += strcspn(p, ",");
	}
	return false;
}

bool mk_asker_has_command(const struct mk_cmd_asker *asker, const char *name)
{
	return asker->commands == NULL || is_among(asker->commands, name);
}

static const char *refusal_by_kind(const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker)
{
	uint32_t who = mk_cmd_who(c);

	if (asker->only_reads && !mk_cmd_only_reads(c, args))
		return "this token may change nothing";
	if (!mk_asker_has_command(asker, c->name))
		return "this token is for other commands";
	if (asker->is_token && (who & MK_CMD_NO_TOKEN))
		return "that needs a password instead of a token";
	if ((who & MK_CMD_FOR_ALL) || (asker->domain == NULL && asker->account == NULL))
		return NULL;
	if (asker->account == NULL)
		return (who & MK_CMD_FOR_DOMAIN) && is_theirs(c, args, asker) ? NULL
			: "administrators of a domain may not do that";
	if ((who & MK_CMD_FOR_OWNER) && !(who & MK_CMD_FOR_ACCOUNT) && asker->is_token)
		return "that needs the account's password instead of a token";
	return (who & (MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_OWNER)) && is_theirs(c, args, asker) ? NULL
		: "only administrators may do that";
}

/* Pages ask for the password after MK_CMD_NOT_FOR_LIMITED, so that is said only where it would help. */
static const char *refusal_of_limited(const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker)
{
	const struct mk_cmd_asker owner = { .size = sizeof owner, .account = asker->account };
	const char *why = refusal_by_kind(c, args, &owner);

	if (why != NULL || (asker->account != NULL && (mk_cmd_who(c) & MK_CMD_FOR_LIMITED)))
		return why;
	return MK_CMD_NOT_FOR_LIMITED;
}

const char *mk_cmd_refusal(const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker)
{
	const char *why = mk_streq(asker->commands, MK_CMD_LIMITED) ? refusal_of_limited(c, args, asker)
		: refusal_by_kind(c, args, asker);

	if (why == NULL && asker->account != NULL && has_barred_room(c, args, asker->account))
		why = "this server does not let you reach that room";
	return why != NULL ? why : refusal_by_account(c, args, asker);
}

/* ---- askers on other nodes and in other regions -------------------------------------------- */

/* Nodes of earlier versions take "name" for an account, so a token's name has another key. */
json_t *mk_asker_write(const struct mk_cmd_asker *a)
{
	return json_pack("{s:s?, s:s?, s:o?, s:s?, s:s?, s:b, s:b}",
		"domain", a->domain != NULL ? mk_jid_full(a->domain) : NULL,
		"account", a->account != NULL ? mk_jid_full(a->account) : NULL,
		a->is_token ? "token" : "name",
		a->name != NULL ? mk_text_json(a->name, strlen(a->name)) : NULL,
		"address", a->address, "commands", a->commands,
		"is_token", a->is_token, "only_reads", a->only_reads);
}

static const char *text_at(const json_t *o, const char *key)
{
	return json_string_value(json_object_get(o, key));
}

bool mk_asker_read(const json_t *o, struct mk_cmd_asker *out, struct mk_jid *jids[2])
{
	const char *domain = text_at(o, "domain"), *account = text_at(o, "account");
	bool is_token = json_is_true(json_object_get(o, "is_token"));
	bool is_valid = json_is_object(o) && (domain == NULL || mk_jid_parsez(domain, &jids[0]) == 0) &&
		(account == NULL || mk_jid_parsez(account, &jids[1]) == 0);

	*out = (struct mk_cmd_asker){ .size = sizeof *out, .domain = jids[0], .account = jids[1],
		.name = text_at(o, is_token ? "token" : "name"), .address = text_at(o, "address"),
		.commands = text_at(o, "commands"), .is_token = is_token,
		.only_reads = json_is_true(json_object_get(o, "only_reads")) };
	return is_valid;
}

/* ---- for commands (meerkat/rights.h) ------------------------------------------------------- */

const struct mk_cmd_asker *mk_cmd_asked_by(const struct mk_cmd *c)
{
	static const struct mk_cmd_asker server = { .size = sizeof server };

	return c->asker != NULL ? c->asker : &server;
}

struct mk_jid *mk_cmd_login(const struct mk_cmd *c)
{
	const struct mk_cmd_asker *asker = mk_cmd_asked_by(c);
	struct mk_jid *named = NULL, *login = NULL;

	if (asker->is_token)
		return NULL;
	if (asker->account != NULL)
		return mk_jid_to_bare(asker->account);
	if (asker->name != NULL && mk_jid_parsez(asker->name, &named) == 0 &&
	    mk_account_rights(named) == (asker->domain != NULL ? MK_RIGHTS_DOMAIN : MK_RIGHTS_SERVER))
		login = mk_jid_to_bare(named);
	else if (asker->domain != NULL)
		login = mk_jid_to_domain(asker->domain);
	mk_jid_unref(&named);
	return login;
}

void mk_cmd_secret(struct mk_cmd *c, const char *key, const char *value)
{
	mk_cmd_str(c, key, mk_cmd_asked_by(c)->only_reads ? NULL : value);
}
