/*
 * remote/metrics.h - metrics of the requests to the hosts of a database
 */
#ifndef REMOTE_METRICS_H
#define REMOTE_METRICS_H

#include <meerkat/metric.h>

/* A backend begins its array of metrics with REMOTE_METRICS. */
enum { REMOTE_METRIC_TIME, REMOTE_METRIC_FAILURES, REMOTE_METRIC_FAILOVERS, REMOTE_METRIC_CONNECTS,
	REMOTE_METRIC_COUNT };
#define REMOTE_METRIC(kind, name, help) \
	&(const struct mk_metric){ sizeof(struct mk_metric), kind, name, help }
#define REMOTE_METRICS                                                                              \
	REMOTE_METRIC(MK_HISTOGRAM, "request_seconds", "Time of requests that were answered."),         \
	REMOTE_METRIC(MK_COUNTER, "request_failures_total",                                             \
		"Requests that a host did not answer, or could not carry out."),                            \
	REMOTE_METRIC(MK_COUNTER, "failovers_total", "Requests that went on to another host."),         \
	REMOTE_METRIC(MK_COUNTER, "connects_total", "Connections opened.")

#endif
