/*
 * login-bans/commands.c - meerkatctl login-bans list | add | lift
 */
#include "login-bans.h"

#include <meerkat/carry.h>

#include "../lib/command-results/command_results.h"

enum { MAX_MINUTES = 10 * 366 * 24 * 60 };

static void add_time(struct mk_cmd *c, const char *key, int64_t ms)
{
	cmd_time_if(c, key, ms != FOREVER, ms);
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	size_t n;
	const struct ban *all = table_list(table_of(i), mk_store_arena(st), &n);
	char network[NETWORK_TEXT];

	for (const struct ban *b = all; b < all + n; b++) {
		/* The automatic ban of an address has no effect once that is known to be shared. */
		if (b->until <= mk_wall_ms() ||
		    (!b->is_manual && b->target.name[0] == '\0' && shared_has(i, &b->target.network)))
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "address", network_format(&b->target.network, network));
		mk_cmd_str(c, "name", b->target.name[0] != '\0' ? b->target.name : NULL);
		add_time(c, "since", b->changed);
		add_time(c, "until", b->until);
		mk_cmd_bool(c, "manual", b->is_manual);
		mk_cmd_str(c, "reason", b->is_manual ? b->reason : "failed logins");
	}
	return 0;
}

static int read_address(struct mk_inst *i, struct mk_cmd *c, struct network *out)
{
	const char *text = mk_cmd_arg(c, "address");

	if (!network_parse(mk_strz(text), out))
		return mk_cmd_fail(c, -MK_EINVAL, "'%s' is not an IP address or network", text);
	if (strchr(text, '/') == NULL)
		*out = network_of(mk_inst_conf(i), out);
	return 0;
}

static int not_stored(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer; the change is in force, but a restart "
		"before storage is back would undo it");
}

static int run_add(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_str reason = mk_strz(mk_cmd_arg(c, "reason"));
	int64_t minutes = mk_cmd_arg_int(c, "minutes", 0);
	struct target target = { 0 };
	struct ban b;
	int r = read_address(i, c, &target.network);

	if (r < 0)
		return r;
	if (is_allowed(mk_inst_conf(i), &target.network))
		return mk_cmd_fail(c, -MK_ECONFLICT, "that address is in the setting 'allow' of login-bans");
	if (mk_cmd_arg_int(c, "minutes", 1) < 1 || minutes > MAX_MINUTES)
		return mk_cmd_fail(c, -MK_EINVAL, "minutes must be from 1 to %d", MAX_MINUTES);
	if (reason.n >= TEXT_SIZE)
		return mk_cmd_fail(c, -MK_EINVAL, "a reason has at most %d bytes", TEXT_SIZE - 1);
	b = ban_next(i, &target);
	b.is_manual = true;
	b.until = minutes != 0 ? b.changed + minutes * 60000 : FOREVER;
	if (reason.n != 0)
		memcpy(b.reason, reason.p, reason.n);
	if (table_merge(table_of(i), &b) < 0)
		return mk_cmd_fail(c, -MK_ELIMIT, "there are %d manual bans already", MAX_MANUAL_BANS);
	cluster_send_ban(i, &b);
	return store_put(i, st, &b) ? 0 : not_stored(c);
}

static int run_lift(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct ban *all, *wider = NULL;
	struct network network = { 0 };
	char text[NETWORK_TEXT];
	int r = read_address(i, c, &network), lifted = 0;
	bool is_stored;
	size_t n;

	if (r < 0)
		return r;
	is_stored = store_sync(st);
	all = table_list(table_of(i), mk_store_arena(st), &n);
	for (const struct ban *b = all; b < all + n; b++) {
		const struct network *banned = &b->target.network;

		if (b->until <= mk_wall_ms() || network_is_ipv4(banned) != network_is_ipv4(&network))
			continue;
		if (network_contains(&network, banned)) {
			lifted++;
			if (mk_cmd_flag(c, "dry-run"))
				continue;
			struct ban ended = ban_lift(i, &b->target);

			is_stored = is_stored && store_put(i, st, &ended);
		} else if (network_contains(banned, &network)) {
			wider = b;
		}
	}
	if (wider != NULL)
		return mk_cmd_fail(c, -MK_ECONFLICT, "the ban of %s still covers it; lift that network",
			network_format(&wider->target.network, text));
	if (!is_stored)
		return not_stored(c);
	mk_cmd_int(c, "lifted", lifted);
	return 0;
}

#define ADDRESS { "address", MK_ARG_TEXT, false, "an IP address, or a network as ADDRESS/BITS" }
static const struct mk_arg add_args[] = { ADDRESS,
	{ "minutes", MK_ARG_INT, true, "how long (until it is lifted)" },
	{ "reason", MK_ARG_TEXT, true, "a note for `login-bans list`" }, { 0 } };
static const struct mk_arg lift_args[] = { ADDRESS,
	{ "dry-run", MK_ARG_FLAG, true, "only count them" }, { 0 } };

static const struct mk_command list = { .size = sizeof list, .name = "login-bans list",
	.doc = "Lists the IP addresses that may not log in.", .run = run_list, .place = MK_CMD_HERE,
	.rest = "GET /login-bans", .result = "[address, name, since, until, manual:bool, reason]" };
static const struct mk_command add = { .size = sizeof add, .name = "login-bans add",
	.doc = "Refuses all logins from an IP address or network.", .args = add_args, .run = run_add,
	.place = MK_CMD_HERE | MK_CMD_EVERY_REGION, .rest = "POST /login-bans" };
static const struct mk_command lift = { .size = sizeof lift, .name = "login-bans lift",
	.doc = "Ends all bans of an IP address, or within a network.", .args = lift_args, .run = run_lift,
	.place = MK_CMD_HERE | MK_CMD_EVERY_REGION, .rest = "DELETE /login-bans", .result = "lifted:int" };
const struct mk_command *const ban_commands[] = { &list, &add, &lift, NULL };
