/*
 * conf.c - the plugin's settings and metrics
 */
#include "conf.h"

#define S struct region_conf
static const struct mk_conf_item items[] = {
	MK_CONF_MS(S, timeout, "5s", "1s..10m",
		"Silence after which a connection with another region counts as cut."),
	MK_CONF_STR(S, redirect, NULL, "HOST:PORT to which this region's clients are sent after they have "
		"logged in through another region. Without it they stay connected there."),
	{ 0 }
};
const struct mk_conf_schema region_schema = MK_CONF_SCHEMA(S, items);

#define METRIC(kind, name, help) &(const struct mk_metric){ sizeof(struct mk_metric), kind, name, help }
const struct mk_metric *const region_metrics[] = {
	[METRIC_REFUSED] = METRIC(MK_COUNTER, "refused_total",
		"Connections ended because of a certificate, a version or a malformed frame."),
	[METRIC_CARRIED] = METRIC(MK_COUNTER, "carried_total",
		"Clients' streams and HTTP requests that came through another region."),
	NULL
};
