/*
 * inbox/bin.c - conversations that users have thrown away
 *
 * They go for good when the user empties the bin, when an operator does, or when their last message is
 * older than `bin_ttl`. In jobs.
 */
#include "inbox.h"

#include <meerkat/cursor.h>
#include <meerkat/rights.h>

#define DAY_MS INT64_C(86400000)
#define STEPS  50                      /* of mk_expire in a command             */

/* Deletes one user's binned conversations whose last message is older than the id `before`. */
static enum mk_store_status bin_empty(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *account, int64_t before, uint64_t *n)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	struct mk_value end = mk_int(before);
	struct mk_range r = { .size = sizeof r, .before = &end };
	enum mk_store_status s = settle(st, account, NULL, NULL, NULL, NULL);

	*n = 0;
	if (s == MK_STORE_OK)
		s = mk_delete_range(st, &inbox_bin, partition, &r, n);
	mk_metric_add(i, REMOVED, (int64_t)*n);
	return s;
}

static int empty_job(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(r), "empty-bin", NS_INBOX);
	uint64_t n;

	if (bin_empty(i, st, mk_iq_to(r), INT64_MAX, &n) != MK_STORE_OK)
		return -MK_EIO;
	mk_elem_add_text(e, "num", NULL,
		mk_strz(mk_arena_printf(mk_iq_arena(r), "%llu", (unsigned long long)n)));
	mk_iq_result(r, e);
	return 0;
}

enum mk_verdict on_empty_bin(struct mk_inst *i, struct mk_iq_req *r)
{
	(void)i;
	return mk_iq_job(r, empty_job);
}

/* ---- by age ---------------------------------------------------------------------------- */

void bin_clean(struct mk_inst *i, struct mk_store *st)
{
	const struct inbox_conf *c = mk_inst_conf(i);

	mk_expire_older(i, st, &inbox_bin, c->bin_ttl);
}

static bool is_domain(void *arg, struct mk_str domain)
{
	return mk_str_eq(*(const struct mk_str *)arg, domain);
}

/* arg: a host type. */
static bool is_of_type(void *arg, struct mk_str domain)
{
	struct mk_jid *j;
	bool is;

	if (mk_jid_make(MK_STR_NONE, domain, MK_STR_NONE, &j) < 0)
		return false;
	is = mk_streq(mk_domain_type(j), arg);
	mk_jid_unref(&j);
	return is;
}

/* The same for all users of the wanted domains. *more is set if work remains. */
static enum mk_store_status bins_empty(struct mk_inst *i, struct mk_store *st,
	bool (*wanted)(void *arg, struct mk_str domain), void *arg, int64_t before, uint64_t *n, bool *more)
{
	struct mk_expiry e = { .size = sizeof e, .before = before, .wanted = wanted, .arg = arg,
		.more = true };
	enum mk_store_status s = MK_STORE_OK;

	*n = 0;
	for (int k = 0; s == MK_STORE_OK && e.more && k < STEPS; k++) {
		s = mk_expire(st, &inbox_bin, &e);
		*n += s == MK_STORE_OK ? e.rows : 0;
	}
	*more = e.more;
	mk_metric_add(i, REMOVED, (int64_t)*n);
	return s;
}

/* ---- for operators ---------------------------------------------------------------------- */

/* Converts the argument `days` to the id before which conversations are deleted. */
static int before_arg(struct mk_cmd *c, int64_t *out)
{
	int64_t days = mk_cmd_arg_int(c, "days", 0);

	if (days < 0 || days > 36500)
		return mk_cmd_fail(c, -MK_EINVAL, "the number of days must be from 0 to 36500");
	*out = days != 0 ? mk_retention_uid(days * DAY_MS) : mk_uid();
	return 0;
}

static int tell_removed(struct mk_cmd *c, enum mk_store_status s, uint64_t n, bool more)
{
	if (s != MK_STORE_OK)
		return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer");
	mk_cmd_int(c, "removed", (int64_t)n);
	mk_cmd_bool(c, "more", more);
	return 0;
}

struct emptying { struct mk_inst *inst; struct mk_cmd *cmd; int64_t before; uint64_t *n; };

static int empty_if_permitted(void *arg, struct mk_store *st, const struct mk_jid *user)
{
	const struct emptying *e = arg;
	uint64_t removed = 0;
	enum mk_store_status s = mk_account_outranks(user, mk_cmd_asked_by(e->cmd)) ? MK_STORE_OK
		: bin_empty(e->inst, st, user, e->before, &removed);

	*e->n += removed;
	return mk_store_code(s);
}

/* Account by account, for an asker whom some of them may outrank. */
static enum mk_store_status empty_permitted(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st,
	struct mk_str domain, int64_t before, uint64_t *n)
{
	struct mk_str *first;

	*n = 0;
	/* The first call fails if no source can list its accounts. */
	return mk_account_list(st, domain, MK_STR_NONE, 1, &first) < 0 ||
	       mk_account_each(st, domain, empty_if_permitted, &(struct emptying){ i, c, before, n }) < 0
		? MK_STORE_RETRY : MK_STORE_OK;
}

static int run_empty(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *whose = mk_cmd_arg_jid(c, "address");
	struct mk_str domain = mk_jid_domain(whose);
	enum mk_store_status s;
	bool more = false;
	int64_t before;
	uint64_t n;

	if (before_arg(c, &before) < 0)
		return -MK_EINVAL;
	if (mk_domain_type(whose) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "%s: no such domain here", mk_jid_full(whose));
	if (mk_jid_local(whose).n != 0 && mk_cmd_arg_account(c, "address", st) == NULL)
		return -MK_ENOENT;
	if (mk_jid_local(whose).n != 0)
		s = bin_empty(i, st, whose, before, &n);
	else if (mk_cmd_asked_by(c)->domain != NULL)
		s = empty_permitted(i, c, st, domain, before, &n);
	else
		s = bins_empty(i, st, is_domain, &domain, before, &n, &more);
	return tell_removed(c, s, n, more);
}

static int run_empty_all(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	enum mk_store_status s;
	bool more = false;
	int64_t before;
	uint64_t n;

	if (before_arg(c, &before) < 0)
		return -MK_EINVAL;
	s = bins_empty(i, st, is_of_type, (void *)(uintptr_t)mk_cmd_arg(c, "type"), before, &n, &more);
	return tell_removed(c, s, n, more);
}

static int run_settle(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);

	(void)i;
	if (user == NULL)
		return -MK_ENOENT;
	return settle(st, user, NULL, NULL, NULL, NULL) == MK_STORE_OK ? 0
		: mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer");
}

#define DAYS { "days", MK_ARG_INT, true, "only conversations without a message for so many days" }
static const struct mk_arg args[] = {
	{ "address", MK_ARG_JID, false, "an account, or a domain for all its accounts" }, DAYS, { 0 }
};
static const struct mk_arg type_args[] = {
	{ "type", MK_ARG_TEXT, false, "a host type" }, DAYS, { 0 }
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
