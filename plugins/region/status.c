/*
 * status.c - the state of each link, for `region status`
 */
#include "status.h"

#include "peers.h"
#include "registry.h"

static void add_row(struct mk_cmd *c, region_id r)
{
	bool is_here = r == region_self();
	struct peer_state s;
	struct member m;

	registry_member(r, &m);
	peers_state(r, &s);
	mk_cmd_row(c);
	mk_cmd_str(c, "region", m.name);
	mk_cmd_bool(c, "primary", r == REGION_PRIMARY);
	mk_cmd_str(c, "state", is_here ? "here" : s.is_reachable ? "up" : "down");
	mk_cmd_int(c, "since_s", s.since != 0 ? (mk_now_usec() - s.since) / 1000000 : 0);
	mk_cmd_int(c, "round_trip_ms", (s.round_trip + 500) / 1000);
	mk_cmd_str(c, "addresses", m.addresses);
	mk_cmd_str(c, "error", s.error[0] != '\0' ? s.error : NULL);
}

static int run_status(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	(void)i, (void)st;
	if (region_self() == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, "this server is no region; see 'region ca'");
	for (region_id r = 1; r <= REGION_MAX; r++)
		if (region_members() >> r & 1)
			add_row(c, r);
	return 0;
}

const struct mk_command status_command = { .size = sizeof(struct mk_command), .name = "region status",
	.doc = "Lists the regions, and the state of this node's link to each.", .run = run_status,
	.place = MK_CMD_HERE, .rest = "GET /regions" };
