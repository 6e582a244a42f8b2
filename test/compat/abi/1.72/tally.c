/*
 * old-tally - adds up the amounts that an app reports for an account.
 *
 * It uses the additions of interface 1.72. The command runs in a job.
 */
#include <meerkat/plugin.h>
#include <meerkat/activity.h>
#include <meerkat/app_command.h>
#include <meerkat/json.h>
#include <meerkat/restored.h>
#include <meerkat/update.h>

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "sum", MK_INT, 0 },
	{ 0 },
};
static const struct mk_table sums = {
	.size = sizeof sums,
	.version = 1,
	.name = "old_tally_sum",
	.columns = columns,
	.flags = MK_TABLE_OWNED,
};

/* Returns the new sum. */
static int64_t add(struct mk_store *st, const struct mk_jid *user, int64_t amount)
{
	const struct mk_str domain = mk_jid_domain(user), name = mk_jid_local(user);
	struct mk_value values[] = { mk_text(domain), mk_text(name), mk_int(0) };
	enum mk_store_status s = MK_STORE_CONFLICT;

	MK_UPDATE(&sums, domain, name, s == MK_STORE_CONFLICT) {
		struct mk_row row;

		s = mk_get(st, &sums, values, &row);
		if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
			break;
		values[2] = mk_int(amount + (s == MK_STORE_OK ? row.v[2].as.i : 0));
		s = mk_put(st, &sums, values, s == MK_STORE_OK ? row.version : MK_NEW);
	}
	return s == MK_STORE_OK ? values[2].as.i : -MK_EAGAIN;
}

static int run_add(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	struct mk_json *entry = NULL, *row, *rows, *answer;
	struct mk_cmd_deferred *deferred;
	int64_t sum;

	(void)i;
	if (mk_json_read(mk_strz(mk_cmd_arg(c, "entry")), NULL, &entry) < 0)
		return -MK_EINVAL;
	sum = add(st, user, mk_json_int(mk_json_get(entry, "amount"), 0));
	mk_json_free(&entry);
	if (sum < 0)
		return (int)sum;
	row = mk_json_object();
	mk_json_put(row, "sum", mk_json_new_int(sum));
	mk_json_put(row, "used", mk_json_new_int(mk_account_was_used(st, user)));
	mk_json_put(row, "restored", mk_json_new_int(mk_store_restored_ms(st)));
	rows = mk_json_array();
	mk_json_put(rows, NULL, row);
	answer = mk_json_object();
	mk_json_put(answer, "ok", mk_json_new_bool(true));
	mk_json_put(answer, "rows", rows);
	deferred = mk_cmd_defer(c);
	mk_cmd_answer(&deferred, answer);
	return 0;
}

static const struct mk_arg add_args[] = {
	{ .name = "user", .type = MK_ARG_JID, .doc = "the account" },
	{ .name = "entry", .type = MK_ARG_OBJECT, .doc = "an object with the amount" },
	{ 0 },
};
static const struct mk_command add_command = {
	.size = sizeof add_command,
	.name = "old-tally add",
	.doc = "Adds an amount to an account's sum.",
	.args = add_args,
	.run = run_add,
	.result = "sum:int used:int restored:int",
};

static const struct mk_command *const commands[] = { &add_command, NULL };
static const struct mk_table *const tables[] = { &sums, NULL };

MK_PLUGIN(old_tally, "old-tally", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Adds up amounts for each account.", .tables = tables, .commands = commands)
