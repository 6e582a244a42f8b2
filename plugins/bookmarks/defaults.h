/*
 * bookmarks/defaults.h - bookmarks that every account gets
 */
#ifndef BOOKMARKS_DEFAULTS_H
#define BOOKMARKS_DEFAULTS_H

#include <meerkat/plugin.h>

extern const struct mk_conf_schema defaults_schema;
extern const struct mk_table *const defaults_tables[];

int defaults_check(const struct mk_conf_view *v, struct mk_diag *d);
int defaults_start(struct mk_inst *i);

#endif
