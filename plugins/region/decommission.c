/*
 * decommission.c - removes a region
 *
 * The removal is a generation that no certificate reaches (membership.h), so it spreads like a revocation,
 * and an older list can't undo it. directory.c then gives the region's entries to the primary, and
 * outbound.c returns what is queued for it. The region's own data is not touched.
 */
#include "../lib/command-results/command_results.h"
#include "decommission.h"

#include "announce.h"
#include "directory.h"
#include "homes.h"
#include "locate.h"
#include "queue.h"
#include "registry.h"
#include "rpc.h"

#define FLUSH_MS 30000

struct contents { region_id region; unsigned long long accounts, rooms, hosts; };

static void count_host(void *contents, const char *, region_id r)
{
	struct contents *x = contents;

	x->hosts += r == x->region;
}

static struct contents contents_of(region_id r)
{
	struct contents x = { r, homes_count(r), homes_count_rooms(r), 0 };

	homes_each_host(count_host, &x);
	return x;
}

static int serve_flush(struct mk_store *, region_id, struct mk_str, struct mk_str *)
{
	int r = 0;

	for (region_id to = 1; r == 0 && to <= REGION_MAX; to++)
		if (to != region_self() && (region_members() >> to & 1))
			r = queue_flush(to, FLUSH_MS);
	return r;
}

void decommission_start(void) { rpc_serve("flush-queues", serve_flush); }

/* The regions that are away learn of the removal when they are back. */
static uint64_t reachable_regions(void)
{
	uint64_t regions = 0;

	for (region_id r = 1; r <= REGION_MAX; r++)
		regions |= (uint64_t)region_is_reachable(r) << r;
	return regions & region_members();
}

static int check_contents(struct mk_cmd *c, const struct contents *x)
{
	bool is_empty = x->accounts + x->rooms + x->hosts == 0, is_up = region_is_reachable(x->region);

	if (is_up && !is_empty)
		return mk_cmd_fail(c, -MK_ECONFLICT, "that region is in use (accounts: %llu, room addresses: "
			"%llu, placed hosts: %llu); see 'region move' and 'region place'. To give up what is "
			"left, stop its servers, and add --force", x->accounts, x->rooms, x->hosts);
	if (!is_up && !mk_cmd_flag(c, "force"))
		return mk_cmd_fail(c, -MK_EAGAIN, "that region can't be reached; --force gives up what it "
			"has (accounts: %llu, room addresses: %llu, placed hosts: %llu)", x->accounts,
			x->rooms, x->hosts);
	/* Afterwards, nothing would tell that its clients and rooms are gone. */
	if (!is_empty && queue_link(locate_entity(x->region)).outage != MK_OUTAGE_ROOMS)
		return mk_cmd_fail(c, -MK_EAGAIN, "that region's users and rooms still count as present; "
			"repeat the command when it has been away for room_grace");
	return 0;
}

static int mark_removed(struct membership *m, void *region)
{
	m->member[*(region_id *)region].generation = GENERATION_REMOVED;
	return 1;
}

static int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *name = mk_cmd_arg(c, "region");
	region_id region = region_by_name(mk_strz(name));
	struct mk_str reply;
	struct contents x;
	int r = announce_check_primary(c);

	if (r < 0)
		return r;
	if (region == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, "there is no region '%s'", name);
	if (region == REGION_PRIMARY)
		return mk_cmd_fail(c, -MK_EINVAL, "the primary region can't be removed");
	if ((r = announce_members(c, st, reachable_regions())) < 0)
		return r;
	if (region_is_reachable(region) &&
	    rpc_call(st, region, "flush-queues", MK_STR(""), &reply, FLUSH_MS) < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, "region %s can't empty its queues; see 'region status' "
			"there, and repeat the command", name);
	if (directory_read(st) < 0)
		return cmd_no_storage(c);
	x = contents_of(region);
	if ((r = check_contents(c, &x)) < 0)
		return r;
	if ((r = registry_change(st, mark_removed, &region)) < 0)
		return cmd_storage_error(c, r);
	mk_log(i, MK_NOTICE, "a region was removed", "region=%s accounts=%llu rooms=%llu hosts=%llu", name,
		x.accounts, x.rooms, x.hosts);
	mk_cmd_int(c, "lost_accounts", (int64_t)x.accounts);
	mk_cmd_int(c, "lost_rooms", (int64_t)x.rooms);
	return 0;
}

static const struct mk_arg remove_args[] = {
	{ "region", MK_ARG_TEXT, false, "its name" },
	{ "force", MK_ARG_FLAG, true, "its servers are off for good; give up its accounts and rooms" }, { 0 }
};
const struct mk_command decommission_command = { .size = sizeof decommission_command, .name = "region remove",
	.who = MK_CMD_NO_TOKEN,
	.doc = "In the primary region: removes another region for good. Move its accounts first.",
	.args = remove_args, .run = run_remove, .place = MK_CMD_HERE, .rest = "DELETE /regions/{region}",
	.result = "lost_accounts:int, lost_rooms:int" };
