/*
 * main/requirements.h - warnings about a configuration that starts, but can't do all that it says
 *
 * Main thread, after mk_app_check_plugins has accepted the configuration.
 */
#ifndef MK_MAIN_REQUIREMENTS_H
#define MK_MAIN_REQUIREMENTS_H

#include "check/report.h"
#include "conf/config.h"

/* Adds them to report, as findings of the check "config". */
void mk_requirements_report(const struct mk_config *c, struct mk_check *report);
/* Adds a line for each to d. If old is not NULL, plugins' warnings that it has as well are left out. */
void mk_requirements_describe(const struct mk_config *c, const struct mk_config *old, struct mk_diag *d);
void mk_requirements_log(const struct mk_config *c);

/* A call of mk_require_first_domain. node is where the plugin is named, or NULL. */
struct mk_first_domain_need {
	const char *type, *plugin, *key, *purpose;
	const struct mk_node *node;
};
void mk_requirements_each_first_domain(const struct mk_config *c,
	void (*fn)(void *arg, const struct mk_first_domain_need *need), void *arg);

#endif
