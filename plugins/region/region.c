/*
 * region.c - one domain in several regions: the plugin's descriptor, which starts and stops its parts
 */
#include "region.h"

struct mk_inst *region_inst;

static int start(struct mk_inst *i)
{
	region_inst = i;
	return 0;
}

static void stop(struct mk_inst *i)
{
	(void)i;
	region_inst = NULL;
}

MK_PLUGIN(region, "region", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "One domain in several regions", .license = "BSD-2-Clause", .start = start, .stop = stop)
