/*
 * ctl/commands/commands.c - the list of the core's commands, and what they share
 */
#include "ctl/commands/commands.h"

#include "base/assert.h"
#include "base/ban.h"

const struct mk_command *const *mk_core_commands[] = {
	mk_commands_server, mk_commands_log, mk_commands_certificate, mk_commands_account, mk_commands_person,
	mk_commands_session, mk_commands_domain, mk_commands_plugin, mk_commands_storage,
	mk_commands_backup, mk_commands_backups, mk_commands_scram_keys, mk_commands_top,
	mk_commands_quarantine, mk_commands_retention, mk_commands_descriptors,
	NULL, NULL, NULL /* three for mk_commands_add */, NULL
};

void mk_commands_add(const struct mk_command *const *list)
{
	size_t last = sizeof mk_core_commands / sizeof *mk_core_commands - 1, k = 0;

	while (mk_core_commands[k] != NULL)
		k++;
	mk_assert(k < last);
	mk_core_commands[k] = list;
}

const struct mk_arg mk_args_account[] = {
	{ "jid", MK_ARG_JID, false, "the account's bare JID" }, { 0 }
};
const struct mk_arg mk_args_domain[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" }, { 0 }
};

int mk_cmd_stopping(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_EAGAIN, "the server is stopping");
}

int mk_cmd_no_domain(struct mk_cmd *c, const struct mk_jid *domain)
{
	return mk_cmd_fail(c, -MK_ENOENT, "there is no domain %s", mk_jid_full(domain));
}

int mk_cmd_limit(struct mk_cmd *c)
{
	int64_t n = mk_cmd_arg_int(c, "limit", 1000);

	if (n < 1 || n > 1000000)
		return mk_cmd_fail(c, -MK_EINVAL, "'limit' must be from 1 to 1000000");
	return (int)n;
}

struct main_call {
	struct mk_cmd *c;
	int (*fn)(struct mk_cmd *c, struct mk_diag *d);
	struct mk_diag d;
	int r;
};
static void on_main(void *arg)
{
	struct main_call *x = arg;
	x->r = x->fn(x->c, &x->d);
}
int mk_cmd_on_main(struct mk_cmd *c, int (*fn)(struct mk_cmd *c, struct mk_diag *d))
{
	struct main_call x = { .c = c, .fn = fn };

	if (!mk_server->call(on_main, &x))
		return mk_cmd_stopping(c);
	if (x.r < 0)
		mk_cmd_fail(c, x.r, "%s", x.d.text.n != 0 ? mk_buf_z(&x.d.text) : mk_strerror(-x.r));
	mk_diag_fini(&x.d);
	return x.r;
}
