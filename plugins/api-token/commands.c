/*
 * api-token/commands.c - meerkatctl api-token ...
 *
 * The arguments `domain` and `user` tell whose token it is. Without them it is one for the whole server,
 * which only its administrators can make, see or revoke.
 */
#include "api-token.h"

#include <meerkat/carry.h>
#include <meerkat/cursor.h>
#include <meerkat/region.h>

#include "../lib/command-results/command_results.h"
#define DAY_MS INT64_C(86400000)
#define MOST 100                       /* tokens of an account                  */

/* ---- whose --------------------------------------------------------------------------------- */

struct whose { struct mk_str domain, user; };

static int whose_arg(struct mk_cmd *c, struct whose *w)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain"), *user = mk_cmd_arg_jid(c, "user");

	*w = (struct whose){ MK_STR_NONE, MK_STR_NONE };
	if (domain != NULL && user != NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "give a domain or a user, not both");
	if (domain != NULL && mk_domain_type(domain) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server has no enabled domain %s",
			mk_jid_full(domain));
	if (user != NULL)
		w->user = mk_jid_bare(user);
	if (domain != NULL || user != NULL)
		w->domain = mk_jid_domain(domain != NULL ? domain : user);
	return 0;
}

static bool is_of(const struct whose *w, const struct mk_value *v)
{
	return (w->domain.n == 0 || mk_str_eq(mk_value_str(&v[DOMAIN]), w->domain)) &&
		(w->user.n == 0 || mk_str_eq(mk_value_str(&v[USER]), w->user));
}

/* An administrator of a domain does not see the tokens of an administrator of the server. */
static bool is_hidden(const struct mk_cmd *c, const struct mk_value *v)
{
	struct mk_jid *user = NULL;
	bool is = mk_cmd_asked_by(c)->domain != NULL && mk_jid_parse(mk_value_str(&v[USER]), &user) == 0 &&
		mk_account_outranks(user, mk_cmd_asked_by(c));

	mk_jid_unref(&user);
	return is;
}

/* Calls fn for each that is valid, until it returns false. */
static int each(struct mk_cmd *c, struct mk_store *st, const struct whose *w,
	bool (*fn)(void *arg, const struct mk_value *v), void *arg)
{
	struct mk_cursor all = { .table = &tokens, .domain = w->domain };

	MK_EACH_ROW(row, st, &all)
		if (is_of(w, row->v) && !token_is_over(st, row->v) && !is_hidden(c, row->v) &&
		    !fn(arg, row->v))
			break;
	return all.status == MK_STORE_OK ? 0 : cmd_no_storage(c);
}

/* ---- create ----------------------------------------------------------------------------------- */

static bool count_one(void *arg, const struct mk_value *)
{
	return ++*(unsigned *)arg < MOST;
}

/* A token ends with its maker's password, which only his home region knows. */
static bool is_maker_remote(const struct mk_cmd *c)
{
	struct mk_jid *maker = mk_cmd_login(c);
	bool is = maker != NULL && mk_region_is_remote(maker);

	mk_jid_unref(&maker);
	return is;
}

static int check_args(struct mk_cmd *c, struct mk_store *st, const struct whose *w)
{
	const char *name = mk_cmd_arg(c, "name"), *commands = mk_cmd_arg(c, "commands");
	int64_t days = mk_cmd_arg_int(c, "days", 1);
	unsigned n = 0;
	int r;

	if (*name == '\0' || strlen(name) > 100)
		return mk_cmd_fail(c, -MK_EINVAL, "a name has from 1 to 100 bytes");
	if (commands != NULL && (strlen(commands) > 500 ||
	    strspn(commands, "abcdefghijklmnopqrstuvwxyz-, ") != strlen(commands)))
		return mk_cmd_fail(c, -MK_EINVAL, "'commands' has names of commands, with commas "
			"between them");
	if (days < 1 || days > 36500)
		return mk_cmd_fail(c, -MK_EINVAL, "the number of days must be from 1 to 36500");
	if (is_maker_remote(c))
		return mk_cmd_fail(c, -MK_EPERM, "that account lives in another region than yours; make its "
			"token with meerkatctl");
	if (w->user.n == 0)
		return 0;
	if (mk_cmd_arg_account(c, "user", st) == NULL)
		return -MK_ENOENT;
	r = each(c, st, w, count_one, &n);
	return r < 0 || n < MOST ? r : mk_cmd_fail(c, -MK_ELIMIT, "an account has %d tokens at most", MOST);
}

/* Fills in the generations. A failure is told to c. */
static int store_token(struct mk_cmd *c, struct mk_store *st, struct mk_value *v)
{
	struct mk_maker maker;
	int r = mk_cmd_maker(c, st, mk_value_str(&v[DOMAIN]), &maker);

	if (r < 0)
		return r;
	r = token_generation(st, v, &v[GENERATION]);
	if (r == 0 && maker.name[0] != '\0' && !mk_str_eqz(mk_value_str(&v[USER]), maker.name)) {
		v[MAKER_GENERATION] = mk_int(maker.generation);
		r = maker_put(st, v, maker.name);
	}
	return r == 0 && mk_put(st, &tokens, v, MK_NEW) == MK_STORE_OK ? 0 : cmd_no_storage(c);
}

static int run_create(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const char *commands = mk_cmd_arg(c, "commands");
	int64_t days = mk_cmd_arg_int(c, "days", 0), now = mk_wall_ms();
	struct whose w;
	struct token t;
	char *text;
	int r = whose_arg(c, &w);

	if (r < 0 || (r = check_args(c, st, &w)) < 0)
		return r;
	text = token_make(mk_store_arena(st), w.domain, &t);
	struct mk_value v[COLUMNS] = { [DOMAIN] = mk_text(w.domain), [TOKEN_ID] = mk_textz(t.id),
		[DIGEST] = mk_blob(t.hash, HASH), [USER] = mk_text(w.user),
		[NAME] = mk_textz(mk_cmd_arg(c, "name")),
		[COMMANDS] = commands != NULL ? mk_textz(commands) : mk_absent(),
		[ONLY_READS] = mk_int(mk_cmd_flag(c, "read-only")), [MADE] = mk_int(now),
		[EXPIRES] = mk_int(days != 0 ? now + days * DAY_MS : 0), [USED] = mk_int(0) };
	if ((r = store_token(c, st, v)) < 0) {
		explicit_bzero(text, strlen(text));
		return r;
	}
	mk_cmd_str(c, "id", t.id);
	mk_cmd_str(c, "token", text);
	cmd_time_if(c, "expires", days != 0, v[EXPIRES].as.i);
	explicit_bzero(text, strlen(text));
	return 0;
}

/* ---- list, revoke -------------------------------------------------------------------------------- */

struct listing { struct mk_cmd *c; struct mk_store *st; int err; };

static void tell_text(const struct listing *l, const char *key, const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);

	mk_cmd_str(l->c, key, s.n != 0 ? mk_arena_strndup(mk_store_arena(l->st), s.p, s.n) : NULL);
}

static bool list_one(void *arg, const struct mk_value *v)
{
	struct listing *l = arg;
	struct mk_maker maker;

	if (maker_get(l->st, v, &maker) == -MK_EAGAIN) {
		l->err = cmd_no_storage(l->c);
		return false;
	}
	mk_cmd_row(l->c);
	tell_text(l, "id", &v[TOKEN_ID]);
	tell_text(l, "name", &v[NAME]);
	tell_text(l, "domain", &v[DOMAIN]);
	tell_text(l, "user", &v[USER]);
	mk_cmd_bool(l->c, "read_only", v[ONLY_READS].as.i != 0);
	tell_text(l, "commands", &v[COMMANDS]);
	cmd_optional_time(l->c, "made", v[MADE].as.i);
	cmd_optional_time(l->c, "expires", v[EXPIRES].as.i);
	cmd_optional_time(l->c, "used", v[USED].as.i);
	mk_cmd_str(l->c, "maker", maker.name[0] != '\0' ? maker.name : NULL);
	return true;
}

static int run_list(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct listing l = { c, st, 0 };
	struct whose w;
	int r = whose_arg(c, &w);

	if (r == 0)
		r = each(c, st, &w, list_one, &l);
	return r < 0 ? r : l.err;
}

struct found { struct mk_str id; struct mk_arena *arena; struct mk_str domain, user; bool is_found; };

static bool find_one(void *arg, const struct mk_value *v)
{
	struct found *f = arg;

	if (!mk_str_eq(mk_value_str(&v[TOKEN_ID]), f->id))
		return true;
	f->domain = mk_str_copy(f->arena, mk_value_str(&v[DOMAIN]));
	f->user = mk_str_copy(f->arena, mk_value_str(&v[USER]));
	f->is_found = true;
	return false;
}

static int run_revoke(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct found f = { .id = mk_strz(mk_cmd_arg(c, "id")), .arena = mk_store_arena(st) };
	struct mk_jid *owner = NULL;
	struct whose w;
	int r = whose_arg(c, &w);

	if (r < 0 || (r = each(c, st, &w, find_one, &f)) < 0)
		return r;
	if (!f.is_found)
		return mk_cmd_fail(c, -MK_ENOENT, "there is no such token");
	r = token_delete(st, (struct mk_value[]){ mk_text(f.domain), mk_text(f.id) });
	/* A token for the whole server has no owner: NULL, anybody. */
	mk_jid_parse(f.user.n != 0 ? f.user : f.domain, &owner);
	mk_rights_changed(owner, MK_CHANGE_OTHER);
	mk_jid_unref(&owner);
	return r < 0 ? cmd_no_storage(c) : 0;
}

/* ---- the table ------------------------------------------------------------------------------------- */

#define WHOSE { "domain", MK_ARG_DOMAIN, true, "for an administrator of this domain" }, \
	{ "user", MK_ARG_JID, true, "for this account, to do what the account may" }
static const struct mk_arg create_args[] = {
	{ "name", MK_ARG_TEXT, false, "what it is for, as people call it" }, WHOSE,
	{ "read-only", MK_ARG_FLAG, true, "it may change nothing" },
	{ "commands", MK_ARG_TEXT, true, "only for these commands: 'account list, session'; the first word "
		"alone means all that begin so" },
	{ "days", MK_ARG_INT, true, "how long it is valid (for ever)" }, { 0 } };
static const struct mk_arg list_args[] = { WHOSE, { 0 } };
static const struct mk_arg revoke_args[] = {
	{ "id", MK_ARG_TEXT, false, "as `api-token list` shows it" }, WHOSE, { 0 } };

static const struct mk_command create = { .size = sizeof create, .name = "api-token create",
	.doc = "Makes a token for programs that use the server over HTTP. It is shown once.",
	.args = create_args, .run = run_create, .place = MK_CMD_HERE | MK_CMD_ASKERS_HOME,
	.rest = "POST /tokens", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_OWNER | MK_CMD_NO_TOKEN,
	.result = "id, token, expires" };
static const struct mk_command list = { .size = sizeof list, .name = "api-token list",
	.doc = "Lists the tokens that are valid, and when they were used last.", .args = list_args,
	.run = run_list, .place = MK_CMD_HERE, .rest = "GET /tokens",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.result = "[id, name, domain, user, read_only:bool, commands, made, expires, used, maker]" };
static const struct mk_command revoke = { .size = sizeof revoke, .name = "api-token revoke",
	.doc = "Ends a token at once.", .args = revoke_args, .run = run_revoke, .place = MK_CMD_HERE,
	.rest = "DELETE /tokens/{id}", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT };
const struct mk_command *const token_commands[] = { &create, &list, &revoke, NULL };
