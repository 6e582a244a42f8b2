/*
 * test/plugins/deputy.c - stores addresses of other people, and leaves their erasure to its declaration
 */
#include <meerkat/plugin.h>

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_PARTITION },
	{ "other", MK_TEXT, MK_COL_SORT }, { 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "deputy_of",
	.columns = columns, .flags = MK_TABLE_OWNED, .needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "other", MK_ADDRESS_ERASED, NULL }) };
static const struct mk_table *const tables[] = { &table, NULL };

static int add(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "jid");
	const struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_textz(mk_cmd_arg(c, "other")) };

	return mk_put(st, &table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EIO;
}

static const struct mk_arg args[] = {
	{ "jid", MK_ARG_JID, false, "the account" }, { "other", MK_ARG_TEXT, false, "any text" }, { 0 }
};
static const struct mk_command command = { .size = sizeof command, .name = "deputy add",
	.doc = "Stores a row.", .args = args, .run = add, .place = MK_CMD_HERE };
static const struct mk_command *const commands[] = { &command, NULL };

MK_PLUGIN(deputy, "deputy", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .summary = "Made for tests.",
	.tables = tables, .commands = commands)
