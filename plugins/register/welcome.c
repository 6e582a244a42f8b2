/*
 * register/welcome.c - see welcome.h. Everything runs in jobs.
 */
#include "welcome.h"

#include <meerkat/carry.h>
#include <meerkat/table_home.h>

#include "../lib/command-results/command_results.h"

enum { W_DOMAIN, W_TEXT, W_COLUMNS };
enum { MAX_BYTES = 16 << 10 };

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "text", MK_TEXT, 0 },
	{ 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "register_welcome",
	.columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "text", MK_ADDRESS_NONE, NULL }) };
const struct mk_table *const welcome_tables[] = { &table, NULL };

static enum mk_store_status read_text(struct mk_store *st, const struct mk_jid *j, const char **text_out)
{
	const struct mk_value key = mk_text(mk_jid_domain(j));
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &table, &key, &row);

	if (s == MK_STORE_OK) {
		struct mk_str text = mk_value_str(&row.v[W_TEXT]);

		*text_out = text.n != 0 ? mk_arena_strndup(mk_store_arena(st), text.p, text.n) : "";
	}
	return s;
}

const char *welcome_text(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const char *configured)
{
	const char *text = configured;
	enum mk_store_status s = read_text(st, user, &text);

	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		mk_log(i, MK_WARN, "the domain's welcome message can't be read", "user=%s",
			mk_jid_full(user));
	return text;
}

static int finish(struct mk_cmd *c, enum mk_store_status s)
{
	if (s == MK_STORE_NOTFOUND)
		return mk_cmd_fail(c, -MK_ENOENT, "%s has no welcome message of its own; the setting "
			"'welcome' of the plugin register applies", mk_cmd_arg(c, "domain"));
	return s == MK_STORE_OK ? 0 : cmd_no_storage(c);
}

static int run_show(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const char *text = NULL;
	int r = finish(c, read_text(st, mk_cmd_arg_jid(c, "domain"), &text));

	if (r == 0)
		mk_cmd_str(c, "text", text);
	return r;
}

static int run_set(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const char *text = mk_cmd_arg(c, "text");
	const struct mk_value row[W_COLUMNS] = { mk_text(mk_jid_domain(mk_cmd_arg_jid(c, "domain"))),
		mk_textz(text) };

	if (strlen(text) > MAX_BYTES)
		return mk_cmd_fail(c, -MK_ELIMIT, "a welcome message has at most %d bytes", MAX_BYTES);
	return finish(c, mk_put(st, &table, row, MK_ANY));
}

static int run_remove(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_value key = mk_text(mk_jid_domain(mk_cmd_arg_jid(c, "domain")));

	return finish(c, mk_delete(st, &table, &key));
}

static const struct mk_arg domain_args[] = { { "domain", MK_ARG_DOMAIN, false, "the domain" }, { 0 } };
static const struct mk_arg set_args[] = { { "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "text", MK_ARG_TEXT, false, "the message" }, { 0 } };

static const struct mk_command show = { .size = sizeof show, .name = "register welcome",
	.doc = "Shows a domain's own welcome message.", .args = domain_args, .run = run_show,
	.rest = "GET /domains/{domain}/welcome", .who = MK_CMD_FOR_DOMAIN,
	.place = MK_CMD_HERE | MK_CMD_THIS_REGION, .result = "text" };
static const struct mk_command set = { .size = sizeof set, .name = "register welcome-set",
	.doc = "Sets the message for users who register at a domain, in place of the setting 'welcome'.",
	.args = set_args, .run = run_set, .rest = "PUT /domains/{domain}/welcome", .who = MK_CMD_FOR_DOMAIN,
	.place = MK_CMD_HERE | MK_CMD_EVERY_REGION };
static const struct mk_command unset = { .size = sizeof unset, .name = "register welcome-remove",
	.doc = "Removes a domain's own welcome message, so that the setting 'welcome' applies again.",
	.args = domain_args, .run = run_remove, .rest = "DELETE /domains/{domain}/welcome",
	.who = MK_CMD_FOR_DOMAIN, .place = MK_CMD_HERE | MK_CMD_EVERY_REGION };
const struct mk_command *const welcome_commands[] = { &show, &set, &unset, NULL };
