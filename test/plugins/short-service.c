/*
 * test/plugins/short-service.c - offers a service as version 0.3.0 had it, and ignores the refusal
 */
#include <meerkat/svc/self-service.h>

#include "test/plugins/descriptor.h"

static int start(struct mk_inst *i)
{
	static const struct mk_self_service_svc svc = {
		.size = offsetof(struct mk_self_service_svc, outlasts_plugin),
	};

	mk_service_offer(i, MK_SELF_SERVICE, 1, &svc);
	return 0;
}

DESCRIPTOR(RIGHT, .name = "short-service", .flags = MK_PLUGIN_PER_TYPE, .start = start)
