/*
 * plugin/services.h - finds the services of a name in a dispatch table
 *
 * They are sorted by name, since most stanzas look for several. Those of one name keep the order of their
 * instances.
 */
#ifndef MK_PLUGIN_SERVICES_H
#define MK_PLUGIN_SERVICES_H

#include "plugin/dispatch.h"

/* The index of the next one of that name and version, or d->service_count. from: 0, or behind the last. */
uint32_t mk_dispatch_service(const struct mk_dispatch *d, uint32_t from, const char *name, unsigned version);

#define MK_EACH_SERVICE(k, d, name, version)                                                  \
	for (uint32_t k = mk_dispatch_service(d, 0, name, version); (k) < (d)->service_count; \
		(k) = mk_dispatch_service(d, (k) + 1, name, version))

#endif
