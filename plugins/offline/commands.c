/*
 * offline/commands.c - meerkatctl offline ...
 *
 * They act on an offline user's pending messages, in this plugin's table and in the archive.
 */
#include "offline.h"

#include <meerkat/cursor.h>
#include <meerkat/rights.h>
#include <meerkat/svc/archive.h>

#include "../lib/command-results/command_results.h"

#define UNNOTED "a purge could not be noted, so a crash may bring its messages back"
#define PURGE_STEP 500                 /* of the archive, in memory at a time   */

const struct mk_archive_svc *archive_of(struct mk_inst *i, struct mk_inst **giver)
{
	return mk_service_get(i, "archive", 1, giver);
}

/* Whether all that was stored until now can be read. */
static bool is_settled(struct mk_store *st)
{
	return mk_append_wait(st, &offline_message, mk_append_mark(&offline_message)) == MK_STORE_OK;
}

static int tell_count(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const char *field)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_range all = { .size = sizeof all };
	const struct mk_archive_svc *svc;
	struct mk_inst *giver;
	uint64_t n, archived = 0;

	if (user == NULL)
		return -MK_EINVAL;
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	if (!is_settled(st) ||
	    mk_count_rows(st, &offline_message, partition, &all, &n) != MK_STORE_OK ||
	    ((svc = archive_of(i, &giver)) != NULL && svc->waiting_count(giver, st, user, &archived) < 0))
		return cmd_no_storage(c);
	mk_cmd_int(c, field, (int64_t)(n + archived));
	return 0;
}

static int run_count(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	return tell_count(i, c, st, "messages");
}

static int run_purge(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	const struct mk_archive_svc *svc;
	struct mk_inst *giver;
	uint64_t n = 0, archived = 0;
	bool has_tombstone;
	int r = 0;

	if (user == NULL)
		return -MK_EINVAL;
	if (mk_cmd_is_dry_run(c))
		return tell_count(i, c, st, "removed");
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	/* A full backend may take the tombstone only after the deletion. */
	has_tombstone = mk_tombstone_purge_offline(st, user) == 0;
	if (!is_settled(st) ||
	    mk_delete_range(st, &offline_message, partition, NULL, &n) != MK_STORE_OK)
		return cmd_no_storage(c);
	svc = archive_of(i, &giver);
	for (uint64_t step = PURGE_STEP; svc != NULL && r == 0 && step == PURGE_STEP; archived += step) {
		MK_SCRATCH(st);
		r = svc->waiting_drop(giver, st, user, PURGE_STEP, &step);
	}
	mk_log(i, MK_NOTICE, "waiting messages were purged", "user=%s messages=%llu",
		mk_jid_full(user), (unsigned long long)n + archived);
	if (r < 0)
		return cmd_no_storage(c);
	if (!has_tombstone && mk_tombstone_purge_offline(st, user) < 0)
		mk_log(i, MK_WARN, UNNOTED, "user=%s", mk_jid_full(user));
	mk_cmd_int(c, "removed", (int64_t)(n + archived));
	mk_cmd_bool(c, "more", false);
	return 0;
}

/* ---- of a whole domain ------------------------------------------------------------------------ */

struct expiry {
	struct mk_str domain;
	int64_t before;                /* an id; -1: by XEP-0023                */
	uint64_t removed;
	const struct mk_cmd_asker *asker;
	bool is_dry_run;
};

static bool has_expired(struct mk_store *st, const struct mk_value *v, const struct expiry *x)
{
	struct mk_elem *e;

	return x->before >= 0 ? v[COL_UID].as.i < x->before
		: mk_elem_read(mk_store_arena(st), mk_value_str(&v[COL_STANZA]), &e) == 0 &&
		  is_expired(e, v[COL_UID].as.i, v[COL_TIME].as.i);
}

static enum mk_store_status remove_of(struct mk_store *st, const struct mk_jid *user, struct expiry *x)
{
	const struct mk_value key[] = { mk_text(x->domain), mk_text(mk_jid_local(user)), mk_int(x->before) };
	struct mk_cursor c = { .table = &offline_message, .partition = key, .backward = true,
		.before = x->before >= 0 ? &key[COL_UID] : NULL };
	/* If a replay brings back a message with a lifetime of its own, its delivery drops it. */
	bool needs_tombstone = x->before >= 0 && !x->is_dry_run;
	enum mk_store_status s = MK_STORE_OK;

	MK_EACH_ROW(row, st, &c) {
		if (!has_expired(st, row->v, x))
			continue;
		if (needs_tombstone &&
		    mk_tombstone_purge_offline_until(st, user, MK_STR_NONE, row->v[COL_UID].as.i) < 0)
			mk_log(NULL, MK_WARN, UNNOTED, "user=%s", mk_jid_full(user));
		needs_tombstone = false;
		if (!x->is_dry_run && (s = mk_delete(st, &offline_message, row->v)) > MK_STORE_NOTFOUND)
			return s;
		x->removed += s == MK_STORE_OK;
	}
	return c.status;
}

static enum mk_store_status remove_some(struct mk_store *st, struct expiry *x)
{
	struct mk_cursor c = { .table = &offline_message, .domain = x->domain, .first_of_partitions = true };
	enum mk_store_status s = MK_STORE_OK;

	MK_EACH_ROW(first, st, &c) {
		struct mk_jid *user = NULL;

		if (mk_jid_make(mk_value_str(&first->v[1]), x->domain, MK_STR_NONE, &user) == 0 &&
		    !mk_account_outranks(user, x->asker))
			s = remove_of(st, user, x);
		mk_jid_unref(&user);
		if (s != MK_STORE_OK)
			return s;
	}
	return c.status;
}

static int run_expire(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	int64_t days = mk_cmd_arg_int(c, "days", 0);
	enum mk_store_status s;

	if (days < 0 || days > 36500)
		return mk_cmd_fail(c, -MK_EINVAL, "the number of days must be from 1 to 36500");
	if (mk_domain_type(domain) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(domain));
	struct expiry x = { mk_jid_domain(domain), days != 0 ? mk_cmd_older_than(c, days) : -1, 0,
		mk_cmd_asked_by(c), mk_cmd_is_dry_run(c) };
	s = is_settled(st) ? remove_some(st, &x) : MK_STORE_RETRY;
	mk_metric_add(i, EXPIRED, x.is_dry_run ? 0 : (int64_t)x.removed);
	if (s != MK_STORE_OK)
		return cmd_no_storage(c);
	mk_cmd_int(c, "removed", (int64_t)x.removed);
	return 0;
}

static const struct mk_arg expire_args[] = { { "domain", MK_ARG_DOMAIN, false, "a domain" },
	{ "days", MK_ARG_INT, true, "all that are older than this many days, instead" },
	MK_ARG_DRY_RUN, { 0 } };
static const struct mk_command command_expire = { .size = sizeof command_expire, .name = "offline expire",
	.rest = "DELETE /domains/{domain}/offline", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Removes waiting messages that have expired (XEP-0023), for all users of a domain. Those "
		"that wait in archives stay.", .args = expire_args, .run = run_expire,
	.result = "removed:int" };

static const struct mk_arg args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the recipient" }, { 0 }
};
static const struct mk_command command_count = { .size = sizeof command_count,
	.name = "offline count",
	.rest = "GET /accounts/{user}/offline", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Counts the messages that wait for a user.",
	.args = args, .run = run_count, .result = "messages:int" };
static const struct mk_arg purge_args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the recipient" }, MK_ARG_DRY_RUN, { 0 }
};
static const struct mk_command command_purge = { .size = sizeof command_purge,
	.name = "offline purge",
	.rest = "DELETE /accounts/{user}/offline", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Removes the messages that wait for a user. Copies in an archive stay there.",
	.args = purge_args, .run = run_purge, .result = "removed:int, more:bool" };
const struct mk_command *const offline_commands[] = { &command_count, &command_purge,
	&command_expire, NULL };
