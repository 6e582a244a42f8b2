/*
 * conf.c - the plugin's settings and metrics
 */
#include "conf.h"

#define S struct region_conf
static const struct mk_conf_item items[] = {
	MK_CONF_MS(S, timeout, "5s", "1s..10m",
		"Silence after which a connection with another region counts as cut."),
	MK_CONF_STR_AS(S, redirect, NULL, MK_SYNTAX_HOST_PORT,
		"HOST:PORT to which this region's clients are sent after they have "
		"logged in through another region. Without it they stay connected there."),
	MK_CONF_BYTES(S, queue, "256MB", "64KB..",
		"Messages that may wait for one other region. Beyond that, their senders get an error."),
	MK_CONF_MS(S, presence_grace, "30s", "1s..1h",
		"Length of a cut after which the clients of the other region are shown as unavailable."),
	MK_CONF_MS(S, room_grace, "15m", "1s..",
		"Length of a cut after which occupants lose their place in the rooms of the other region."),
	{ 0 }
};
const struct mk_conf_schema region_schema = MK_CONF_SCHEMA(S, items);

#define METRIC(kind, name, help) &(const struct mk_metric){ sizeof(struct mk_metric), kind, name, help }
const struct mk_metric *const region_metrics[] = {
	[METRIC_REFUSED] = METRIC(MK_COUNTER, "refused_total",
		"Connections ended because of a certificate, a version or a malformed frame."),
	[METRIC_CARRIED] = METRIC(MK_COUNTER, "carried_total",
		"Clients' streams and HTTP requests that came through another region."),
	[METRIC_SENT] = METRIC(MK_COUNTER, "sent_total", "Stanzas that other regions have acknowledged."),
	[METRIC_RECEIVED] = METRIC(MK_COUNTER, "received_total",
		"Stanzas from other regions that were routed."),
	[METRIC_REPEATED] = METRIC(MK_COUNTER, "repeated_total",
		"Stanzas from other regions that were dropped because they had arrived before."),
	[METRIC_QUEUE_FULL] = METRIC(MK_COUNTER, "queue_full_total",
		"Stanzas refused because too much waited for their region."),
	[METRIC_SKIPPED] = METRIC(MK_COUNTER, "skipped_total",
		"Presence, answers and chat states that were not sent because of a long cut or a backlog."),
	[METRIC_UNREADABLE] = METRIC(MK_COUNTER, "unreadable_total",
		"Stanzas from other regions that were dropped because they could not be parsed."),
	NULL
};
