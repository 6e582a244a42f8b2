/* For test_sync.py: lists what each kind of data declares for an import. */
#include <meerkat/svc/portable.h>

static bool add_row(struct mk_inst *giver, const void *fns, void *cmd)
{
	const struct mk_portable_svc *s = fns;
	const bool is_written = s->write != NULL || s->write_room != NULL;

	mk_cmd_row(cmd);
	mk_cmd_str(cmd, "plugin", mk_inst_plugin(giver));
	mk_cmd_str(cmd, "what", s->what);
	mk_cmd_int(cmd, "imports", s->read != NULL || s->make != NULL);
	mk_cmd_int(cmd, "compares", is_written || s->compare != NULL || s->why_not_compared != NULL);
	mk_cmd_int(cmd, "removes", (s->remove != NULL) + (s->why_kept != NULL));
	return true;
}

static int run(struct mk_inst *, struct mk_cmd *c, struct mk_store *)
{
	mk_service_each_stored(mk_strz(mk_cmd_arg(c, "domain")), "portable", 1, add_row, c);
	return 0;
}

static const struct mk_arg args[] = { { "domain", MK_ARG_TEXT, false, "whose plugins are asked" }, { 0 } };
static const struct mk_command command = { .size = sizeof command,
	.name = "parts list",
	.args = args,
	.doc = "Lists the parts of accounts.",
	.run = run,
	.result = "[plugin, what, imports:int, compares:int, removes:int]" };
static const struct mk_command *const commands[] = { &command, NULL };

MK_PLUGIN(parts, "parts", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Lists the parts of accounts.", .commands = commands)
