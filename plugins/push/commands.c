/*
 * push/commands.c - meerkatctl push ...
 *
 * They run on the account's home node.
 */
#include <meerkat/command.h>
#include <meerkat/rights.h>

#include "../lib/command-results/command_results.h"
#include "../lib/text/encode.h"
#include "history.h"
#include "probe.h"
#include "publish.h"
#include "sender.h"

/* NULL after a failure that is told. */
static const struct mk_jid *load(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st,
	struct devices **out, int *err_out)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);

	*err_out = user == NULL ? -MK_EINVAL : devices_load(i, st, user, out) < 0
		? cmd_no_storage(c) : 0;
	return *err_out == 0 ? user : NULL;
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct devices *all;
	int r;

	if (load(i, c, st, &all, &r) == NULL)
		return r;
	for (uint32_t n = 0; n < all->n; n++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "service", all->v[n].service);
		mk_cmd_secret(c, "node", all->v[n].node);
		mk_cmd_str(c, "client", all->v[n].client);
		mk_cmd_int(c, "errors", all->v[n].errors);
		mk_cmd_credential(c, all->v[n].credential);
	}
	devices_free(&all);
	return 0;
}

/* ---- push remove --------------------------------------------------------------------------- */

static int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *service = mk_cmd_arg(c, "service");
	const char *node = mk_cmd_arg(c, "node") != NULL ? mk_cmd_arg(c, "node") : "";
	struct devices *all;
	bool exists = false;
	int r;
	const struct mk_jid *user = load(i, c, st, &all, &r);

	if (user == NULL)
		return r;
	for (uint32_t n = 0; n < all->n; n++)
		exists |= mk_streq(all->v[n].service, service) && mk_streq(all->v[n].node, node);
	devices_free(&all);
	if (!exists)
		return mk_cmd_fail(c, -MK_ENOENT, "%s has no such device", mk_jid_full(user));
	r = device_disable(st, user, service, node);
	devices_changed_by_job(i, user);
	return r < 0 ? cmd_no_storage(c) : 0;
}

/* ---- push why ------------------------------------------------------------------------------ */

static const char *way_of(struct mk_inst *i, const struct mk_jid *user, const struct device *d,
	struct mk_arena *a)
{
	struct mk_jid *service;
	const char *text;
	bool is_missing = false;

	if (!sender_check(i, user, d, a, &text))
		return mk_arena_printf(a, "none: %s", text);
	if (text != NULL)
		return text;
	if (mk_jid_parsez(d->service, &service) == 0) {
		is_missing = sender_is_missing(i, service, mk_form_find(d->enable, NS_OPTIONS));
		mk_jid_unref(&service);
	}
	return is_missing ? "none: " SENDER_MISSING : "published to the app server at that address";
}

/* At some app servers, the node alone is enough to notify a device. */
static const char *shown_node(const struct mk_cmd *c, const char *node)
{
	return mk_cmd_asked_by(c)->only_reads ? "(hidden)" : node;
}

static void explain(struct mk_inst *i, struct mk_cmd *c, const struct mk_jid *user, const struct device *d,
	const struct probed *p, struct mk_arena *a)
{
	struct outcome last;

	mk_cmd_text(c, "Device %s at %s, %s %s\n", shown_node(c, d->node), d->service,
		*d->client != '\0' ? "enabled" : "imported", time_text(a, d->since_ms));
	mk_cmd_text(c, "  way:  %s\n", way_of(i, user, d, a));
	mk_cmd_text(c, "  now:  %s\n", p->sees_messages
		? "not notified, because a connected client sees the messages"
		: p->is_retrying ? "a notification waits for its next attempt" : "notified of new messages");
	if (history_find(i, user, d->service, d->node, a, &last))
		mk_cmd_text(c, "  last: %s %s\n", time_text(a, last.at_ms), last.text);
	else
		mk_cmd_text(c, "  last: this node remembers no notification\n");
}

static int run_why(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct probed *probed;
	struct outcome removed;
	struct devices *all;
	int r;
	const struct mk_jid *user = load(i, c, st, &all, &r);

	if (user == NULL)
		return r;
	if ((probed = probe(i, user, all, false, a)) == NULL) {
		devices_free(&all);
		return mk_cmd_fail(c, -MK_EAGAIN, "the server is stopping");
	}
	if (!mk_account_is_active(user))
		mk_cmd_text(c,
			"The account is suspended, or its domain disabled: it gets no notifications.\n");
	if (all->n == 0)
		mk_cmd_text(c, "%s has no device. An app adds one by <enable/>.\n", mk_jid_full(user));
	for (uint32_t n = 0; n < all->n; n++)
		explain(i, c, user, &all->v[n], &probed[n], a);
	if (history_find(i, user, NULL, NULL, a, &removed))
		mk_cmd_text(c, "Device %s was removed %s: %s\n", shown_node(c, removed.node),
			time_text(a, removed.at_ms), removed.text);
	devices_free(&all);
	return 0;
}

/* ---- push test ----------------------------------------------------------------------------- */

static int run_test(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct probed *probed = NULL;
	struct devices *all;
	int r;
	const struct mk_jid *user = load(i, c, st, &all, &r);

	if (user == NULL)
		return r;
	if (all->n == 0)
		r = mk_cmd_fail(c, -MK_ENOENT, "%s has no device", mk_jid_full(user));
	else if (!mk_account_is_active(user))
		r = mk_cmd_fail(c, -MK_EPERM, "%s is suspended, or its domain disabled", mk_jid_full(user));
	else if ((probed = probe(i, user, all, true, mk_store_arena(st))) == NULL)
		r = mk_cmd_fail(c, -MK_EAGAIN, "the server is stopping");
	for (uint32_t n = 0; probed != NULL && n < all->n; n++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "service", all->v[n].service);
		mk_cmd_str(c, "node", all->v[n].node);
		mk_cmd_str(c, "result", probed[n].result != NULL ? probed[n].result : "unanswered");
		mk_cmd_str(c, "detail", probed[n].detail != NULL ? probed[n].detail : "");
	}
	devices_free(&all);
	return r;
}

static const struct mk_arg args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the account" }, { 0 }
};
static const struct mk_command list = { .size = sizeof list, .name = "push list",
	.rest = "GET /accounts/{user}/push",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Lists the devices that get notifications for an account, and their errors in a row.",
	.args = args, .run = run_list, .result = "[service, node, client, errors:int, credential]" };
static const struct mk_command why = { .size = sizeof why, .name = "push why",
	.rest = "GET /accounts/{user}/push/why", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Explains for each device of an account whether it is notified, and how its last notification "
		"ended.", .args = args, .run = run_why };
static const struct mk_command test = { .size = sizeof test, .name = "push test",
	.rest = "POST /accounts/{user}/push/test", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Sends a notification to each device of an account, and shows the answers.",
	.args = args, .run = run_test, .result = "[service, node, result, detail]" };
static const struct mk_arg remove_args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the account" },
	{ "service", MK_ARG_TEXT, false, "as `push list` shows it" },
	{ "node", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "likewise, if the device has one" }, { 0 }
};
static const struct mk_command removal = { .size = sizeof removal, .name = "push remove",
	.rest = "DELETE /accounts/{user}/push", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Stops the notifications for a device, until its app enables them again.",
	.args = remove_args, .run = run_remove, .place = MK_CMD_HOME };
const struct mk_command *const push_commands[] = { &list, &removal, &why, &test, NULL };
