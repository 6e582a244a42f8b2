/*
 * old-emulator - calls a function of interface 1.72 that has been deleted.
 */
#include <meerkat/plugin.h>
#include <meerkat/compatibility.h>

static int start(struct mk_inst *i)
{
	return mk_emulates_mongooseim(i) ? -MK_EINVAL : 0;
}

MK_PLUGIN(old_emulator, "old-emulator", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Calls a deleted function.", .start = start)
