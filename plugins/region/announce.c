/*
 * announce.c - gives the membership to other regions, and waits until they have stored it
 */
#include "announce.h"

#include "registry.h"
#include "rpc.h"

#define ASK_MS 10000

static int serve_members(struct mk_store *st, region_id, struct mk_str request, struct mk_str *)
{
	struct membership *heard = membership_new();
	struct reader in = reader_of(request);
	int r = membership_get_members(&in, heard) ? registry_merge(st, heard) : -MK_EINVAL;

	membership_free(&heard);
	return r;
}

void announce_start(void) { rpc_serve("members", serve_members); }

int announce_check_primary(struct mk_cmd *c)
{
	char name[REGION_NAME];

	if (region_self() == REGION_PRIMARY)
		return 0;
	if (region_self() == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, "this server is no region");
	region_name(REGION_PRIMARY, name);
	return mk_cmd_fail(c, -MK_EPERM, "only the primary region can do that: run it in '%s'", name);
}

int announce_members(struct mk_cmd *c, struct mk_store *st, uint64_t regions)
{
	struct mk_buf list = { 0 };
	char name[REGION_NAME];
	struct mk_str reply;
	int r = 0;

	registry_put_members(&list);
	for (region_id to = REGION_PRIMARY + 1; r == 0 && to <= REGION_MAX; to++) {
		region_name(to, name);
		if (regions >> to & 1)
			r = rpc_call(st, to, "members", writer_str(&list), &reply, ASK_MS);
	}
	mk_buf_free_secret(&list);
	if (r < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, "region %s does not answer; repeat the command", name);
	return 0;
}
