/*
 * node/crash.c - see crash.h
 *
 * The frame's seq is the fingerprint, and its cells have the plugin's name, padded with NULs.
 */
#include "cluster/node/crash.h"

#include "base/log.h"
#include "cluster/node/local.h"
#include "quarantine/poison.h"
#include "base/ban.h"

void mk_node_report_crash(void)
{
	const struct mk_crash *crash = mk_crash_to_report();

	if (crash == NULL)
		return;
	const struct mk_control c = { .type = MK_FRAME_CRASH, .seq = crash->message,
		.cells = { crash->plugin, sizeof crash->plugin } };
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (mk_local.peer[k].is_up)
			mk_mesh_send(mk_local.mesh, mk_local.peer[k].name, &c);
	mk_crash_reported();
}

void mk_node_receive_crash(const char *node, const struct mk_control *c)
{
	struct mk_str plugin = c->cells;

	if (plugin.n != MK_CRASH_PLUGIN)
		return;
	plugin.n = strnlen(plugin.p, plugin.n - 1);
	if (!mk_utf8_valid(plugin.p, plugin.n))
		plugin = MK_STR("none");
	mk_poison_add(c->seq, plugin);
	mk_log(NULL, MK_ERROR, "a node has crashed on a message", "node=%s plugin=%.*s", node, (int)plugin.n,
		plugin.p);
}
