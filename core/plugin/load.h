/*
 * plugin/load.h - mk_module_reopen in two steps, so that a new file is checked while the old code runs
 */
#ifndef MK_PLUGIN_LOAD_H
#define MK_PLUGIN_LOAD_H

#include "plugin/inst.h"

struct mk_loaded {
	const struct mk_plugin *plugin;
	char *path;
	void *handle;
	struct mk_file_id file;
};

/* Loads the file that is now at m's path, and leaves m as it is. The caller frees out->path. */
int mk_module_load_next(const struct mk_module *m, struct mk_diag *d, struct mk_loaded *out);
/* Makes l the code of m, which has no instance. Takes l->path. Fails as mk_module_reopen does. */
int mk_module_replace(struct mk_module *m, const struct mk_loaded *l, struct mk_diag *d);

#endif
