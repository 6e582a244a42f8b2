/*
 * conf.h - the plugin's settings and metrics
 */
#ifndef REGION_CONF_H
#define REGION_CONF_H

#include "region.h"

struct region_conf {
	int64_t timeout;               /* ms */
	const char *redirect;
	int64_t queue;                 /* bytes */
	int64_t presence_grace, room_grace;    /* ms */
};
extern const struct mk_conf_schema region_schema;

/* Valid until the callback or the job returns. */
static inline const struct region_conf *region_conf(void) { return mk_inst_conf(region_inst); }

enum {
	METRIC_REFUSED,
	METRIC_CARRIED,
	METRIC_SENT, METRIC_RECEIVED, METRIC_REPEATED, METRIC_QUEUE_FULL, METRIC_SKIPPED, METRIC_UNREADABLE,
};
extern const struct mk_metric *const region_metrics[];

#endif
