/*
 * old-door - keeps one name from logging in, and refuses messages that only an app understands.
 *
 * It uses the additions of interface 1.71. The command runs in a job, and the handlers run on workers.
 */
#include <meerkat/plugin.h>
#include <meerkat/account.h>
#include <meerkat/address_state.h>
#include <meerkat/content.h>
#include <meerkat/login.h>
#include <meerkat/retention.h>

struct door_conf {
	const char *denied;
	int64_t keep;
};

static const struct mk_conf_item items[] = {
	MK_CONF_STR(struct door_conf, denied, "", "The name that may not log in."),
	MK_CONF_KEEP(struct door_conf, keep, MK_CONF_INT, 0, "100", "1..", "A limit that the command shows."),
	{ 0 },
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct door_conf, items);

static bool denies(struct mk_inst *i, const struct mk_jid *account)
{
	const struct door_conf *conf = mk_inst_conf(i);

	return mk_str_eqz(mk_jid_local(account), conf->denied);
}

static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	(void)i;
	if (mk_stanza_class(ev->stanza) != MK_MESSAGE_PAYLOAD)
		return MK_NEXT;
	return mk_ev_refuse(ev, MK_ERR_NOT_ACCEPTABLE, NULL);
}

static int run_show(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct door_conf *conf = mk_inst_conf(i);
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	struct mk_account_record record = { .size = sizeof record };
	enum mk_address_state state = mk_address_state(st, user);
	int err = mk_account_record(st, user, &record);

	if (err < 0)
		return err;
	mk_cmd_int(c, "state", state);
	mk_cmd_int(c, "clients", record.clients);
	mk_cmd_int(c, "keep", conf->keep);
	return 0;
}

static const struct mk_arg show_args[] = {
	{ .name = "user", .type = MK_ARG_JID, .doc = "the address" },
	{ 0 },
};
static const struct mk_command show_command = {
	.size = sizeof show_command,
	.name = "old-door show",
	.doc = "Shows whose an address is.",
	.args = show_args,
	.run = run_show,
	.result = "state:int clients:int keep:int",
};

static int start(struct mk_inst *i)
{
	static const struct mk_account_guard_svc guard = { .size = sizeof guard, .denies = denies };
	int err = mk_on_stanza_in(i, MK_PRIO_GUARD, MK_M_MESSAGE, on_message);

	return err < 0 ? err : mk_service_offer(i, MK_ACCOUNT_GUARD, 1, &guard);
}

static const struct mk_command *const commands[] = { &show_command, NULL };

MK_PLUGIN(old_door, "old-door", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Refuses one name, and the messages of apps.", .conf = &schema, .commands = commands,
	.start = start)
