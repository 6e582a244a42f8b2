/*
 * inbox/bin.c - conversations that users have thrown away
 *
 * They go for good when the user empties the bin, when an operator does, or when their last message is
 * older than `bin_ttl`. In jobs.
 */
#include "inbox.h"

#include <meerkat/cursor.h>
#include <meerkat/rights.h>

#include "../lib/command-results/command_results.h"

/* Deletes one user's binned conversations whose last message is older than the id `before`. */
static enum mk_store_status bin_empty(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *account, int64_t before, bool is_dry_run, uint64_t *n)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	struct mk_value end = mk_int(before);
	struct mk_range r = { .size = sizeof r, .before = &end };
	enum mk_store_status s = settle(st, account, NULL, NULL, NULL, NULL);

	*n = 0;
	if (s == MK_STORE_OK)
		s = (is_dry_run ? mk_count_rows : mk_delete_range)(st, &inbox_bin, partition, &r, n);
	mk_metric_add(i, REMOVED, is_dry_run ? 0 : (int64_t)*n);
	return s;
}

static int empty_job(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(r), "empty-bin", NS_INBOX);
	uint64_t n;

	if (bin_empty(i, st, mk_iq_to(r), INT64_MAX, false, &n) != MK_STORE_OK)
		return -MK_EIO;
	mk_elem_add_text(e, "num", NULL,
		mk_strz(mk_arena_printf(mk_iq_arena(r), "%llu", (unsigned long long)n)));
	mk_iq_result(r, e);
	return 0;
}

enum mk_verdict on_empty_bin(struct mk_inst *, struct mk_iq_req *r)
{
	return mk_iq_job(r, empty_job);
}

/* ---- by age ---------------------------------------------------------------------------- */

void bin_clean(struct mk_inst *i, struct mk_store *st)
{
	const struct inbox_conf *c = mk_inst_conf(i);

	mk_expire_older(i, st, &inbox_bin, c->bin_ttl);
}

/* ---- for operators ---------------------------------------------------------------------- */

struct emptying { struct mk_inst *inst; struct mk_cmd *cmd; int64_t before; bool is_dry_run; uint64_t n; };

static int read_args(struct emptying *e)
{
	int64_t days = mk_cmd_arg_int(e->cmd, "days", 0);

	if (days < 0 || days > 36500)
		return mk_cmd_fail(e->cmd, -MK_EINVAL, "the number of days must be from 0 to 36500");
	e->before = days != 0 ? mk_cmd_older_than(e->cmd, days) : mk_uid();
	e->is_dry_run = mk_cmd_is_dry_run(e->cmd);
	return 0;
}

static int tell_removed(const struct emptying *e, enum mk_store_status s)
{
	if (s != MK_STORE_OK)
		return cmd_no_storage(e->cmd);
	mk_cmd_int(e->cmd, "removed", (int64_t)e->n);
	mk_cmd_bool(e->cmd, "more", false);
	return 0;
}

/* A delta can put the conversation of a room into the bin. */
static enum mk_store_status merge_binned(struct mk_store *st, struct mk_str domain)
{
	struct mk_cursor c = { .table = &inbox_news, .domain = domain };
	enum mk_store_status s = mk_append_wait(st, c.table, mk_append_mark(c.table));

	MK_EACH_ROW(row, st, &c) {
		struct mk_jid *user = row->v[NEWS_FLAGS].as.i & NEWS_IS_BINNED ? account_of(row->v) : NULL;

		if (user != NULL && s == MK_STORE_OK)
			s = settle(st, user, NULL, NULL, NULL, NULL);
		mk_jid_unref(&user);
	}
	return s != MK_STORE_OK ? s : c.status;
}

/* The bins of a host type, in one domain or (n 0) in all. */
static enum mk_store_status bins_empty(struct emptying *e, struct mk_store *st, const char *type,
	struct mk_str domain)
{
	const struct mk_cmd_asker *asker = mk_cmd_asked_by(e->cmd);
	struct mk_cursor c = { .table = &inbox_bin, .domain = domain, .first_of_partitions = true };
	enum mk_store_status s = merge_binned(st, domain);

	if (s != MK_STORE_OK)
		return s;
	MK_EACH_ROW(oldest, st, &c) {
		struct mk_jid *user = oldest->v[ENTRY_ID].as.i < e->before ? account_of(oldest->v) : NULL;
		uint64_t n = 0;

		if (user != NULL && mk_streq(mk_domain_type(user), type) &&
		    (asker->domain == NULL || !mk_account_outranks(user, asker)))
			s = bin_empty(e->inst, st, user, e->before, e->is_dry_run, &n);
		mk_jid_unref(&user);
		e->n += n;
		if (s != MK_STORE_OK)
			return s;
	}
	return c.status;
}

static int run_empty(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *whose = mk_cmd_arg_jid(c, "address");
	struct emptying e = { .inst = i, .cmd = c };

	if (read_args(&e) < 0)
		return -MK_EINVAL;
	if (mk_domain_type(whose) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "%s: no such domain here", mk_jid_full(whose));
	if (mk_jid_local(whose).n == 0)
		return tell_removed(&e, bins_empty(&e, st, mk_domain_type(whose), mk_jid_domain(whose)));
	if (mk_cmd_arg_account(c, "address", st) == NULL)
		return -MK_ENOENT;
	return tell_removed(&e, bin_empty(i, st, whose, e.before, e.is_dry_run, &e.n));
}

static int run_empty_all(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct emptying e = { .inst = i, .cmd = c };

	if (read_args(&e) < 0)
		return -MK_EINVAL;
	return tell_removed(&e, bins_empty(&e, st, mk_cmd_arg(c, "type"), MK_STR_NONE));
}

static int run_settle(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);

	if (user == NULL)
		return -MK_ENOENT;
	return settle(st, user, NULL, NULL, NULL, NULL) == MK_STORE_OK ? 0
		: cmd_no_storage(c);
}

#define DAYS { "days", MK_ARG_INT, true, "only conversations without a message for so many days" }
static const struct mk_arg args[] = {
	{ "address", MK_ARG_JID, false, "an account, or a domain for all its accounts" }, DAYS,
	MK_ARG_DRY_RUN, { 0 }
};
static const struct mk_arg type_args[] = {
	{ "type", MK_ARG_TEXT, false, "a host type" }, DAYS, MK_ARG_DRY_RUN, { 0 }
};
static const struct mk_arg_values type_values[] = { { "type", NULL, "domain types", "type" }, { 0 } };
static const struct mk_command command_empty = { .size = sizeof command_empty,
	.name = "inbox empty-bin",
	.rest = "DELETE /inbox/{address}/bin", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT, .args = args,
	.run = run_empty,
	.doc = "Removes the conversations that users have put into the bin.",
	.result = "removed:int, more:bool" };
static const struct mk_command command_empty_all = { .size = sizeof command_empty_all,
	.name = "inbox empty-bins", .rest = "DELETE /types/{type}/inbox/bins", .args = type_args,
	.values = type_values, .run = run_empty_all,
	.doc = "Removes what is in the bins of all users of a host type.",
	.result = "removed:int, more:bool" };
static const struct mk_arg user_args[] = { { "user", MK_ARG_JID, false, "the user's bare JID" }, { 0 } };
static const struct mk_command command_settle = { .size = sizeof command_settle, .name = "inbox settle",
	.rest = "POST /accounts/{user}/inbox/settle", .who = MK_CMD_FOR_DOMAIN, .args = user_args,
	.run = run_settle,
	.doc = "Brings a user's stored conversations up to date, as a client's query does. For exports." };
const struct mk_command *const inbox_commands[] = { &command_empty, &command_empty_all, &command_settle,
	NULL };
