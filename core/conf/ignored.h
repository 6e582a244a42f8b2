/*
 * conf/ignored.h - files in conf.d/ that are not read
 */
#ifndef MK_CONF_IGNORED_H
#define MK_CONF_IGNORED_H

#include "conf/config.h"

/* Calls fn for each, by name. Leaves out hidden files, the backups of editors and package managers, and
 * files that a setting refers to, such as secrets. */
void mk_config_each_ignored(const struct mk_config *c, void (*fn)(void *arg, const char *path), void *arg);

#endif
