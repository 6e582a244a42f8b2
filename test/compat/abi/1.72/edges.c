/*
 * old-edges - registers structs that have grown after interface 1.72, and declares an older MK_ABI_TARGET.
 *
 * Each struct is followed by a function that ends the server, in the place of the member that came later.
 */
#include <stdlib.h>
#include <meerkat/plugin.h>
#include <meerkat/check.h>
#include <meerkat/drain.h>
#include <meerkat/svc/node-data.h>

#define WITH_TRAP(type, name, ...)  \
	static const struct {       \
		struct type own;    \
		void (*trap)(void); \
	} name = { { .size = sizeof(struct type), __VA_ARGS__ }, abort }

static bool step(struct mk_inst *i, enum mk_drain_stage stage)
{
	mk_log(i, MK_INFO, "old-edges drains", "stage=%d", (int)stage);
	return true;
}

static const char *warning(struct mk_inst *i, struct mk_store *st)
{
	(void)i, (void)st;
	return NULL;
}

static void services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	(void)c, (void)st;
	mk_log(i, MK_INFO, "old-edges checks", "what=%s", "services");
}

WITH_TRAP(mk_drain, drain, .step = step);
WITH_TRAP(mk_node_data_svc, node_data, .warning = warning);
WITH_TRAP(mk_checks, checks, .services = services);

static int start(struct mk_inst *i)
{
	const int r = mk_service_offer(i, MK_DRAIN, 1, &drain.own);

	return r < 0 ? r : mk_service_offer(i, MK_NODE_DATA, 1, &node_data.own);
}

MK_PLUGIN(old_edges, "old-edges", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Registers short structs.", .start = start, .checks = &checks.own)
