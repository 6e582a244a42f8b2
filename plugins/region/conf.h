/*
 * conf.h - the plugin's settings and metrics
 */
#ifndef REGION_CONF_H
#define REGION_CONF_H

#include "region.h"

struct region_conf {
	int64_t timeout;               /* ms */
	const char *redirect;
};
extern const struct mk_conf_schema region_schema;

/* Valid until the callback or the job returns. */
static inline const struct region_conf *region_conf(void) { return mk_inst_conf(region_inst); }

enum {
	METRIC_REFUSED,
	METRIC_CARRIED,
};
extern const struct mk_metric *const region_metrics[];

#endif
