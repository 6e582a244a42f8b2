/*
 * fast/commands.c - commands for operators: meerkatctl fast ...
 */
#include "../../plugins/lib/command-results/command_results.h"
#include "../../plugins/lib/text/text.h"
#include "fast.h"

#define USER { "user", MK_ARG_JID, false, "the address of an account" }
static const struct mk_arg list_args[] = { USER, { 0 } };
static const struct mk_arg revoke_args[] = { USER,
	{ "client", MK_ARG_TEXT, true, "only this one, as `fast list` names it" },
	{ "dry-run", MK_ARG_FLAG, true, "only count them" }, { 0 } };

static int run_list(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_range range = { .size = sizeof range, .limit = 1000 };
	struct mk_account_record record = { .size = sizeof record };
	struct mk_rows rows;

	if (user == NULL)
		return -MK_ENOENT;
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	enum mk_store_status s = mk_query(st, &fast_tokens, partition, &range, &rows);
	if (s > MK_STORE_NOTFOUND || mk_account_record(st, user, &record) < 0)
		return cmd_no_storage(c);
	for (uint32_t k = 0; s == MK_STORE_OK && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		const struct mk_value *newest = &v[v[NEXT + SEED].type != 0 ? NEXT : CURRENT];
		if (fast_has_ended(v, &record) || mk_credential_check(st, user, v[CREDENTIAL].as.i) == 0)
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "client", column_text(st, &v[CLIENT]));
		mk_cmd_str(c, "software", column_text(st, &v[SOFTWARE]));
		mk_cmd_str(c, "device", column_text(st, &v[DEVICE]));
		mk_cmd_str(c, "mechanism", column_text(st, &newest[MECHANISM]));
		cmd_time(c, "used", v[USED].as.i != 0 ? v[USED].as.i : newest[MADE].as.i);
		cmd_time(c, "expires", newest[EXPIRES].as.i);
		mk_cmd_credential(c, v[CREDENTIAL].as.i);
	}
	return 0;
}

static int run_revoke(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	const char *client = mk_cmd_arg(c, "client");
	enum mk_store_status s;
	uint64_t n = 0;

	if (user == NULL)
		return -MK_ENOENT;
	if (!mk_cmd_flag(c, "dry-run") && revocation_note(st, user) != MK_STORE_OK)
		return cmd_no_storage(c);
	if (client != NULL) {
		struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
			mk_textz(client) };
		s = mk_cmd_flag(c, "dry-run") ? mk_get(st, &fast_tokens, key, &(struct mk_row){ 0 })
			: mk_delete(st, &fast_tokens, key);
		if (s == MK_STORE_NOTFOUND)
			return mk_cmd_fail(c, -MK_ENOENT, "%s has no such client", mk_jid_full(user));
		n = s == MK_STORE_OK;
	} else if (mk_cmd_flag(c, "dry-run")) {
		const struct mk_value owner[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
		const struct mk_range all = { .size = sizeof all };
		s = mk_count_rows(st, &fast_tokens, owner, &all, &n);
	} else {
		s = fast_revoke(i, st, user, &n);
	}
	if (s != MK_STORE_OK)
		return cmd_no_storage(c);
	mk_cmd_int(c, "revoked", (int64_t)n);
	return 0;
}

static const struct mk_command list = { .size = sizeof list, .name = "fast list",
	.rest = "GET /accounts/{user}/clients",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Lists the clients of an account that log in by a token.", .args = list_args,
	.run = run_list, .result = "[client, software, device, mechanism, used, expires, credential]" };
static const struct mk_command revoke = { .size = sizeof revoke, .name = "fast revoke",
	.rest = "DELETE /accounts/{user}/clients", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Revokes the tokens of an account, so that its clients need the password again.",
	.args = revoke_args, .run = run_revoke, .result = "revoked:int" };

const struct mk_command *const fast_commands[] = { &list, &revoke, NULL };
