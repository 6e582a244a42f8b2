/*
 * meerkat/gauge.h - gauges with a label, for things that are known only at run time
 */
#ifndef MK_GAUGE_H
#define MK_GAUGE_H

#include <meerkat/metric.h>

MK_BEGIN_DECLS

/*
 * Sets meerkat_PLUGIN_NAME{key="value"}. m is an MK_GAUGE that the plugin's descriptor does not list; if its
 * name ends with _seconds, n is in microseconds. Each series stays until the process ends, so the values must
 * be few. Any thread; it takes a lock, so don't call it for each stanza.
 */
MK_API void mk_gauge_set(struct mk_inst *i, const struct mk_metric *m, const char *key, const char *value,
	int64_t n);

MK_END_DECLS
#endif
