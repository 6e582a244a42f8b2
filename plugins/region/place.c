/*
 * place.c - the commands `region where` and `region place`
 */
#include "place.h"

#include "codec.h"
#include "directory.h"
#include "homes.h"
#include "members.h"
#include "rpc.h"

#define ASK_MS 10000
#define NO_REGIONS "this server belongs to no regions; see 'meerkatctl region ca'"

static void add_row(struct mk_cmd *c, const char *address, region_id r, const char *because)
{
	char name[REGION_NAME];

	region_name(r, name);
	mk_cmd_row(c);
	mk_cmd_str(c, "address", address);
	mk_cmd_str(c, "region", name);
	mk_cmd_str(c, "because", because);
	mk_cmd_bool(c, "reachable", region_is_reachable(r));
}

static void add_placed(void *c, const char *host, region_id r)
{
	add_row(c, host, region_is_removed(r) ? REGION_PRIMARY : r, "placed");
}

static const char *by_domain(struct mk_str domain)
{
	return directory_placed(domain) != REGION_NONE ? "its domain is placed" : "default";
}

static int run_where(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "address");
	enum mk_region_address kind;
	struct mk_str host;
	const char *bare;

	if (region_self() == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, NO_REGIONS);
	if (j == NULL) {
		homes_each_host(add_placed, c);
		return 0;
	}
	host = mk_jid_domain(j);
	bare = mk_arena_strndup(mk_store_arena(st), mk_jid_bare(j).p, mk_jid_bare(j).n);
	kind = mk_region_address_of(j);
	if (kind == MK_REGION_ACCOUNT)
		add_row(c, bare, directory_home(j), directory_entry(j) != REGION_NONE ? "registered or moved"
			: by_domain(host));
	else if (kind == MK_REGION_STATEFUL && directory_room_entry(j) != REGION_NONE)
		add_row(c, bare, directory_room_entry(j), "created there");
	else if (directory_placed(host) != REGION_NONE)
		add_row(c, bare, directory_placed(host), "placed");
	else if (kind == MK_REGION_STATEFUL)
		add_row(c, bare, directory_locate(j, kind), by_domain(mk_claim_domain(j)));
	else if (mk_domain_type(j) != NULL)
		add_row(c, bare, REGION_PRIMARY, "default");
	else if (mk_claim_is_here(j))
		add_row(c, bare, region_self(), "each region runs its own");
	else
		return mk_cmd_fail(c, -MK_ENOENT, "%s is no address of this server", bare);
	return 0;
}

static const struct mk_arg where_args[] = {
	{ "address", MK_ARG_JID, true,
		"an account, a room, a service or a domain; left out: all placed hosts" },
	{ 0 }
};
const struct mk_command where_command = { .size = sizeof where_command, .name = "region where",
	.doc = "Tells which region is the home of an address", .args = where_args, .run = run_where,
	.place = MK_CMD_HERE, .rest = "GET /regions/homes",
	.result = "[address, region, because, reachable:bool]" };

/* ---- place ----------------------------------------------------------------------------- */

/* 0: this region has no account at the domain; -MK_EEXIST: it has. */
static int serve_unused(struct mk_store *st, region_id, struct mk_str request, struct mk_str *)
{
	struct mk_str *users;
	int n = mk_utf8_valid(request.p, request.n) ? mk_account_list(st, request, MK_STR_NONE, 1, &users)
		: -MK_EINVAL;

	return n == 0 || n == -MK_ENOENT ? 0 : n > 0 || n == -MK_EPERM ? -MK_EEXIST : n;
}

/* What has no entry of its own follows the domain, but its data does not. */
static int check_unused(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *host, region_id old)
{
	struct mk_str domain = mk_domain_type(host) != NULL ? mk_jid_domain(host) : mk_claim_domain(host),
		reply;
	char name[REGION_NAME];
	int r = rpc_call(st, old, "domain-unused", domain, &reply, ASK_MS);

	region_name(old, name);
	if (r == -MK_EEXIST)
		return mk_cmd_fail(c, r,
			"%s is in use in region %s, and nothing would be moved: its rooms and "
			"nodes, and accounts that are older than the regions, could no longer be reached; "
			"--force places it all the same", mk_jid_full(host), name);
	return r < 0 ? mk_cmd_fail(c, -MK_EAGAIN, "region %s can't tell now whether it has data of %s", name,
		mk_jid_full(host)) : 0;
}

static int run_place(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *host = mk_cmd_arg_jid(c, "host");
	const char *name = mk_cmd_arg(c, "region");
	region_id to = name != NULL ? region_by_name(mk_strz(name)) : REGION_NONE, old, next;
	bool is_domain = mk_domain_type(host) != NULL;
	bool has_data = is_domain || mk_region_address_of(host) == MK_REGION_STATEFUL;
	int r;

	if (region_self() == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, NO_REGIONS);
	if (mk_jid_local(host).n != 0 || !mk_jid_is_bare(host))
		return mk_cmd_fail(c, -MK_EINVAL,
			"only a domain or a service can be placed; for an account use "
			"'region move'");
	if (name != NULL && to == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, "there is no such region; see 'meerkatctl region status'");
	old = is_domain ? directory_domain_home(mk_jid_domain(host))
		: directory_locate(host, MK_REGION_STATEFUL);
	next = to != REGION_NONE ? to : is_domain ? REGION_PRIMARY
		: directory_domain_home(mk_claim_domain(host));
	if (has_data && next != old && !mk_cmd_flag(c, "force") && (r = check_unused(c, st, host, old)) < 0)
		return r;
	r = directory_place(st, host, to);
	return r < 0 ? mk_cmd_fail(c, r, "the primary region can't change the directory now; try again") : 0;
}

static const struct mk_arg place_args[] = {
	{ "host", MK_ARG_JID, false, "a domain, or the host of a service or a component" },
	{ "region", MK_ARG_TEXT, true, "its home from now on; left out: the host is no longer placed" },
	{ "force", MK_ARG_FLAG, true, "also if its data stays behind in another region" },
	{ 0 }
};
const struct mk_command place_command = { .size = sizeof place_command, .name = "region place",
	.doc = "Chooses the region for a service, or for a domain's new accounts and its rooms",
	.args = place_args, .run = run_place, .place = MK_CMD_HERE, .rest = "PUT /regions/homes/{host}" };

void place_start(void) { rpc_serve("domain-unused", serve_unused); }
