/*
 * plugin/descriptor.h - the one place that looks at the size of what a plugin registers
 *
 * A struct that is shorter than in version 0.4.0 is refused: these functions return NULL for it. One that is
 * shorter than today's is copied into a zeroed struct of full size, which lasts as long as the plugin's code,
 * so for good. Any other is returned as it is. Main thread.
 */
#ifndef MK_PLUGIN_DESCRIPTOR_H
#define MK_PLUGIN_DESCRIPTOR_H

#include <meerkat/plugin.h>

#define MK_DESCRIPTOR_TOO_SMALL                                                                             \
	"it was built for a version before 0.4.0, or has not set a struct's size; rebuild it against this " \
	"server's headers"

const struct mk_plugin *mk_descriptor_plugin(const struct mk_plugin *p);
const struct mk_source *mk_descriptor_source(const struct mk_source *s);
/* A service that the public headers do not declare may have any layout, and is not read. */
const void *mk_descriptor_service(const char *name, unsigned version, const void *fns);

#endif
