/*
 * status.c - the state of each link, for `region status`, metrics and `check`
 */
#include "status.h"

#include <meerkat/check.h>
#include <meerkat/gauge.h>

#include "peers.h"
#include "queue.h"
#include "registry.h"
#include "replace.h"

#define GAUGES_MS 1000

#define GAUGE(name, help) { sizeof(struct mk_metric), MK_GAUGE, name, help }
static const struct mk_metric up = GAUGE("link_up",
		"1 if this node reaches the region, 0 if not, and -1 if the region has been removed."),
	round_trip = GAUGE("round_trip_seconds", "Time that the last heartbeat to the region took."),
	backlog_stanzas = GAUGE("backlog_stanzas", "Stanzas that the region has not acknowledged yet."),
	backlog_bytes = GAUGE("backlog_bytes", "Size of the stanzas that the region has not acknowledged."),
	lag = GAUGE("lag_seconds", "Age of the oldest stanza that the region has not acknowledged.");

static void set_gauges(void)
{
	for (region_id r = 1; r <= REGION_MAX; r++) {
		char name[REGION_NAME];
		struct queue_backlog b;
		struct peer_state s;

		if (r == region_self() || registry_generation(r) == 0)
			continue;
		region_name(r, name);
		if (region_is_removed(r) && region_by_name(mk_strz(name)) != REGION_NONE)
			continue;
		peers_state(r, &s);
		queue_backlog(r, &b);
		mk_gauge_set(region_inst, &up, "region", name,
			region_is_removed(r) ? -1 : region_is_reachable(r));
		mk_gauge_set(region_inst, &round_trip, "region", name, s.round_trip);
		mk_gauge_set(region_inst, &backlog_stanzas, "region", name, b.stanzas);
		mk_gauge_set(region_inst, &backlog_bytes, "region", name, b.bytes);
		mk_gauge_set(region_inst, &lag, "region", name, b.lag_ms * 1000);
	}
}

static void tick(struct mk_inst *i, void *data)
{
	set_gauges();
	mk_timer_start(i, GAUGES_MS, tick, data);
}

void status_worker_start(void)
{
	if (mk_worker_here() == 0)
		tick(region_inst, NULL);
}

void status_worker_stop(void)
{
	if (mk_worker_here() == 0)
		set_gauges();
}

void status_health(struct mk_inst *, struct mk_check *c, struct mk_store *)
{
	if (replace_is_needed())
		mk_check_report(c, MK_CHECK_ERROR, "region", "accounts",
			"run 'meerkatctl region replace'; its --dry-run shows which accounts it erases",
			"removed accounts still have their data and rights here, as after a restore");
	for (region_id r = 1; r <= REGION_MAX; r++) {
		char name[REGION_NAME];

		if (r == region_self() || !(region_members() >> r & 1))
			continue;
		region_name(r, name);
		if (region_is_reachable(r))
			mk_check_report(c, MK_CHECK_OK, "region", name, NULL, "the link is up");
		else
			mk_check_report(c, MK_CHECK_ERROR, "region", name,
				"see the reason in 'meerkatctl region status'", "can't be reached");
	}
}

static void add_row(struct mk_cmd *c, region_id r)
{
	bool is_here = r == region_self();
	struct queue_backlog b;
	struct peer_state s;
	struct member m;

	registry_member(r, &m);
	peers_state(r, &s);
	queue_backlog(r, &b);
	mk_cmd_row(c);
	mk_cmd_str(c, "region", m.name);
	mk_cmd_bool(c, "primary", r == REGION_PRIMARY);
	mk_cmd_str(c, "state", is_here ? "here" : s.is_reachable ? "up" : "down");
	mk_cmd_int(c, "since_s", s.since != 0 ? (mk_now_usec() - s.since) / 1000000 : 0);
	mk_cmd_int(c, "round_trip_ms", (s.round_trip + 500) / 1000);
	mk_cmd_int(c, "backlog", b.stanzas);
	mk_cmd_int(c, "backlog_bytes", b.bytes);
	mk_cmd_int(c, "lag_ms", b.lag_ms);
	mk_cmd_str(c, "addresses", m.addresses);
	mk_cmd_str(c, "error", s.error[0] != '\0' ? s.error : NULL);
}

static int run_status(struct mk_inst *, struct mk_cmd *c, struct mk_store *)
{
	if (region_self() == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, "this server is no region; see 'region ca'");
	for (region_id r = 1; r <= REGION_MAX; r++)
		if (region_members() >> r & 1)
			add_row(c, r);
	return 0;
}

const struct mk_command status_command = { .size = sizeof(struct mk_command), .name = "region status",
	.doc = "Lists the regions, and the state of each node's link to them.", .run = run_status,
	.place = MK_CMD_ALL, .rest = "GET /regions",
	.result = "[region, primary:bool, state, since_s:int, round_trip_ms:int, backlog:int, "
		"backlog_bytes:int, lag_ms:int, addresses, error]" };
