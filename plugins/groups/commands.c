/*
 * groups/commands.c - meerkatctl group ...
 *
 * A command that fails half way can be repeated, and then does the rest.
 */
#include <meerkat/address_state.h>
#include <meerkat/buf.h>
#include <meerkat/carry.h>
#include <meerkat/rights.h>

#include "groups.h"

static struct group_id id_of(const struct mk_cmd *c)
{
	return (struct group_id){ mk_jid_domain(mk_cmd_arg_jid(c, "domain")), mk_cmd_arg(c, "group") };
}

static int finish(struct mk_cmd *c, int err)
{
	if (err == -MK_ENOENT)
		return mk_cmd_fail(c, err, "there is no group '%s'", mk_cmd_arg(c, "group"));
	if (err == -MK_ELIMIT)
		return mk_cmd_fail(c, err, "a room's member list or a user's bookmarks are full");
	return err < 0 ? mk_cmd_fail(c, err, "storage%s or a room does not answer; repeat the command",
		mk_region_others() != 0 ? ", the domain's home region" : "") : 0;
}

static int over_limit(struct mk_cmd *c, const char *setting, int64_t limit)
{
	return mk_cmd_fail(c, -MK_ELIMIT, "that would exceed '%s' of the plugin groups, which is %lld",
		setting, (long long)limit);
}

/* Reads storage first, because the previous command may have run on another node. */
static int find(struct mk_inst *, struct mk_cmd *c, struct mk_store *st, struct group *out)
{
	int r = group_name_is_valid(id_of(c).name) ? group_refresh(st, id_of(c)) : -MK_ENOENT;

	if (r >= 0 && !index_get(mk_store_arena(st), id_of(c), true, out))
		r = -MK_ENOENT;
	finish(c, r);
	return r;
}

/* For a change of one account. out->members has only its count. */
static int find_for(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *account,
	struct group *out)
{
	int r = group_name_is_valid(id_of(c).name)
		? group_refresh_member(i, st, id_of(c), mk_jid_full(account)) : -MK_ENOENT;

	if (r >= 0 && !index_get(mk_store_arena(st), id_of(c), false, out))
		r = -MK_ENOENT;
	finish(c, r);
	return r;
}

/* A member's presence is shown to the others, and its bookmarks are changed. */
static int check_rank(struct mk_cmd *c, struct addresses members)
{
	for (uint32_t k = 0; k < members.n; k++) {
		struct mk_jid *user = NULL;
		bool outranks = mk_jid_parsez(members.v[k], &user) == 0 &&
			mk_account_outranks(user, mk_cmd_asked_by(c));

		mk_jid_unref(&user);
		if (outranks)
			return mk_cmd_fail(c, -MK_EPERM, "%s has more rights than you", members.v[k]);
	}
	return 0;
}

/* A source that can't list its accounts is no error: they join when they log in. */
static int list_accounts(struct mk_cmd *c, struct mk_store *st, int64_t limit, struct addresses *out)
{
	struct mk_str domain = id_of(c).domain, after = MK_STR_NONE, *names;
	int n;

	out->v = mk_arena_alloc(mk_store_arena(st), (size_t)limit * sizeof *out->v);
	while ((n = mk_account_list(st, domain, after, 500, &names)) > 0) {
		if (out->n + (uint32_t)n > limit)
			return over_limit(c, "max_members", limit);
		for (int k = 0; k < n; k++)
			out->v[out->n++] = mk_arena_printf(mk_store_arena(st), "%.*s@%.*s", (int)names[k].n,
				names[k].p, (int)domain.n, domain.p);
		after = names[n - 1];
	}
	return n < 0 && n != -MK_EPERM ? finish(c, -MK_EAGAIN) : check_rank(c, *out);
}

static int run_create(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct groups_conf *conf = mk_inst_conf(i);
	const struct group_id id = id_of(c);
	const char *title = mk_cmd_arg(c, "title");
	bool is_everybody = mk_cmd_flag(c, "everybody");
	struct addresses members = { 0 };
	int r;

	if (mk_domain_type(mk_cmd_arg_jid(c, "domain")) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "%s is not served here", mk_cmd_arg(c, "domain"));
	r = is_everybody ? list_accounts(c, st, conf->max_members, &members) : 0;
	if (r < 0)
		return r;
	r = group_create(i, st, id, title != NULL && *title != '\0' ? title : id.name,
		is_everybody ? GROUP_EVERYBODY : 0);
	if (r == -MK_EINVAL)
		return mk_cmd_fail(c, r, GROUP_NAME_RULE);
	if (r == -MK_EEXIST)
		return mk_cmd_fail(c, r, "the group '%s' exists already", id.name);
	if (r == -MK_ELIMIT)
		return over_limit(c, "max_groups", conf->max_groups);
	if (r == 0 && (r = group_add_members(i, st, id, members)) == -MK_ELIMIT)
		return over_limit(c, "max_members", conf->max_members);
	return finish(c, r);
}

static int run_delete(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct group g;
	int r = find(i, c, st, &g);

	if (r < 0)
		return r;
	if (mk_cmd_flag(c, "dry-run")) {
		mk_cmd_int(c, "members", g.members.n);
		mk_cmd_int(c, "rooms", g.rooms.n);
		return 0;
	}
	for (uint32_t k = 0; r == 0 && k < g.rooms.n; k++)
		if ((r = group_set_room(i, st, g.id, g.rooms.v[k], false)) == 0)
			r = rooms_take(i, st, g.members, g.rooms.v[k]);
	/* An earlier attempt may have failed after it had removed the rooms. */
	if (g.rooms.n == 0)
		r = rooms_take(i, st, g.members, NULL);
	return finish(c, r < 0 ? r : group_delete(i, st, g.id));
}

static int run_retitle(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct group g;
	int r = find(i, c, st, &g);

	if (r < 0)
		return r;
	r = group_retitle(i, st, &g, mk_cmd_arg(c, "title"));
	return r == -MK_EINVAL ? mk_cmd_fail(c, r, GROUP_NAME_RULE) : finish(c, r);
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *member = mk_cmd_arg_jid(c, "member");
	struct groups all = index_list(mk_store_arena(st), mk_jid_domain(mk_cmd_arg_jid(c, "domain")));

	for (uint32_t k = 0; k < all.n; k++) {
		if (member != NULL && !index_has_member(all.v[k].id, mk_jid_bare(member)))
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "group", all.v[k].id.name);
		mk_cmd_str(c, "title", all.v[k].title);
		mk_cmd_bool(c, "everybody", all.v[k].flags & GROUP_EVERYBODY);
		mk_cmd_int(c, "members", all.v[k].members.n);
		mk_cmd_int(c, "rooms", all.v[k].rooms.n);
		mk_cmd_int(c, "left_out", (int64_t)groups_left_out(i, st, &all.v[k]));
	}
	return 0;
}

static void show_addresses(struct mk_cmd *c, const char *kind, struct addresses list)
{
	for (uint32_t k = 0; k < list.n; k++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "jid", list.v[k]);
		mk_cmd_str(c, "kind", kind);
	}
}

static int run_show(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct group g;
	int r = find(i, c, st, &g);

	if (r == 0) {
		show_addresses(c, "room", g.rooms);
		show_addresses(c, "member", g.members);
	}
	return r;
}

static int run_left_out(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	enum { PAGE = 1000 };
	const char *after = mk_cmd_arg(c, "after"), *domain = mk_cmd_arg(c, "domain");
	int64_t left = mk_cmd_arg_int(c, "limit", PAGE);
	struct mk_buf last = { 0 };
	struct mk_str *names;
	struct group g;
	int n = left < 1 ? mk_cmd_fail(c, -MK_EINVAL, "the limit must be at least 1") : find(i, c, st, &g);

	if (n < 0 || !(g.flags & GROUP_EVERYBODY))
		return n;
	mk_buf_addz(&last, after != NULL ? after : "");
	for (n = PAGE; n == PAGE && left >= 0; mk_store_job_end(st)) {
		const char *from = mk_buf_z(&last);

		n = mk_account_list(st, id_of(c).domain, (struct mk_str){ from, strcspn(from, "@") }, PAGE,
			&names);
		for (int k = 0; k < n && left >= 0; k++) {
			const char *jid = mk_arena_printf(mk_store_arena(st), "%.*s@%s", (int)names[k].n,
				names[k].p, domain);
			const bool is_member = index_has_member(id_of(c), mk_strz(jid));

			if (!is_member && left-- == 0) {
				mk_cmd_more(c, mk_buf_z(&last));
			} else if (!is_member) {
				mk_cmd_row(c);
				mk_cmd_str(c, "jid", jid);
			}
			mk_buf_clear(&last);
			mk_buf_addz(&last, jid);
		}
	}
	mk_buf_free(&last);
	return n < 0 && n != -MK_EPERM ? finish(c, -MK_EAGAIN) : 0;
}

static int run_of_room(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *room = mk_cmd_arg_jid(c, "room");
	const struct mk_str domain = mk_claim_domain(room);

	if (domain.n == 0)
		return mk_cmd_fail(c, -MK_ENOENT, "%s is not the address of a room here", mk_jid_full(room));
	const struct groups all = index_list(mk_store_arena(st), domain);

	for (uint32_t k = 0; k < all.n; k++) {
		if (!addresses_have(all.v[k].rooms, mk_jid_bare(room)))
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "domain", all.v[k].id.domain.p);
		mk_cmd_str(c, "group", all.v[k].id.name);
		mk_cmd_str(c, "title", all.v[k].title);
	}
	return 0;
}

static int add_room(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct group *g,
	const struct mk_jid *room)
{
	const struct groups_conf *conf = mk_inst_conf(i);
	int r = check_rank(c, g->members);

	if (r < 0)
		return r;
	if (!mk_asker_has_command(mk_cmd_asked_by(c), "muc affiliation"))
		return mk_cmd_fail(c, -MK_EPERM, "the token also needs the command 'muc affiliation'");
	if (g->rooms.n >= conf->max_rooms && !addresses_have(g->rooms, mk_jid_bare(room)))
		return over_limit(c, "max_rooms", conf->max_rooms);
	r = rooms_check(i, st, room);
	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "%s is not a persistent room; 'muc create' makes one",
			mk_jid_full(room));
	if (r == 0)
		r = group_set_room(i, st, g->id, mk_jid_full(room), true);
	return finish(c, r < 0 ? r : rooms_give(i, st, g->members, room));
}

static int run_add(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct groups_conf *conf = mk_inst_conf(i);
	const struct mk_jid *j = mk_cmd_arg_jid(c, "jid");
	bool is_account = mk_str_eq(mk_jid_domain(j), id_of(c).domain);
	struct group g;
	int r = is_account ? find_for(i, c, st, j, &g) : find(i, c, st, &g);

	if (r < 0)
		return r;
	if (mk_jid_local(j).n == 0 || !mk_jid_is_bare(j) ||
	    !(is_account || mk_str_eq(mk_claim_domain(j), g.id.domain)))
		return mk_cmd_fail(c, -MK_EINVAL, "%s is neither an account nor a room of the group's domain",
			mk_jid_full(j));
	if (!is_account)
		return add_room(i, c, st, &g, j);
	if (mk_cmd_arg_account(c, "jid", st) == NULL)
		return -MK_ENOENT;
	r = group_set_member(i, st, g.id, mk_jid_full(j), true);
	if (r == -MK_ELIMIT)
		return over_limit(c, "max_members", conf->max_members);
	return finish(c, r < 0 ? r : rooms_update(i, st, j));
}

static int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "jid");
	const char *address = mk_jid_full(j);
	bool is_account = mk_str_eq(mk_jid_domain(j), id_of(c).domain);
	struct group g;
	int r = is_account ? find_for(i, c, st, j, &g) : find(i, c, st, &g);

	if (r < 0)
		return r;
	r = is_account && (g.flags & GROUP_EVERYBODY) ? mk_region_address_has_owner(st, j) : 0;
	if (r < 0)
		return finish(c, r);
	if (r > 0)
		return mk_cmd_fail(c, -MK_EINVAL, "all accounts of the domain are in the group '%s'",
			g.id.name);
	const bool was_in = is_account ? index_has_member(g.id, mk_strz(address))
		: addresses_have(g.rooms, mk_strz(address));

	r = (is_account ? group_set_member : group_set_room)(i, st, g.id, address, false);
	if (r == 0)
		r = is_account ? rooms_update_all(i, st, (struct addresses){ &address, 1 })
			       : rooms_take(i, st, g.members, address);
	if (r == 0 && !was_in)
		return mk_cmd_fail(c, -MK_ENOENT, "%s is not in the group '%s'", address, g.id.name);
	return finish(c, r);
}

#define DOMAIN_ARG { "domain", MK_ARG_DOMAIN, false, "the group's domain" }
#define GROUP_ARG  { "group", MK_ARG_TEXT, false, "the group's name" }
static const struct mk_arg create_args[] = { DOMAIN_ARG, GROUP_ARG,
	{ "title", MK_ARG_TEXT, true, "what contact lists call it; by default its name" },
	{ "everybody", MK_ARG_FLAG, true, "all accounts of the domain are members, future ones too" },
	{ 0 } };
static const struct mk_arg retitle_args[] = { DOMAIN_ARG, GROUP_ARG,
	{ "title", MK_ARG_TEXT, false, "what contact lists call it" }, { 0 } };
static const struct mk_arg list_args[] = { DOMAIN_ARG,
	{ "member", MK_ARG_JID, true, "only the groups of this account" }, { 0 } };
static const struct mk_arg group_args[] = { DOMAIN_ARG, GROUP_ARG, { 0 } };
static const struct mk_arg delete_args[] = { DOMAIN_ARG, GROUP_ARG,
	{ "dry-run", MK_ARG_FLAG, true, "only count its members and rooms" }, { 0 } };
static const struct mk_arg member_args[] = { DOMAIN_ARG, GROUP_ARG,
	{ "jid", MK_ARG_JID, false, "an account or a room of that domain" }, { 0 } };
static const struct mk_arg left_out_args[] = { DOMAIN_ARG, GROUP_ARG,
	{ "after", MK_ARG_TEXT, true, "begin after this name" },
	{ "limit", MK_ARG_INT, true, "the largest number of lines (1000)" }, { 0 } };
static const struct mk_arg room_args[] = { { "room", MK_ARG_JID, false, "the room's address" }, { 0 } };

#define COMMAND(verb, ...) NAMED_COMMAND("group " #verb, run_##verb, __VA_ARGS__)
#define NAMED_COMMAND(words, fn, ...) &(const struct mk_command){ .size = sizeof(struct mk_command), \
	.name = words, .run = fn, .who = MK_CMD_FOR_DOMAIN, \
	.place = MK_CMD_HERE | MK_CMD_THIS_REGION, __VA_ARGS__ }
const struct mk_command *const groups_commands[] = {
	COMMAND(create, .rest = "POST /domains/{domain}/groups", .args = create_args,
		.doc = "Creates a group, whose members are each other's contacts."),
	COMMAND(delete, .rest = "DELETE /domains/{domain}/groups/{group}", .args = delete_args,
		.doc = "Deletes a group. Its accounts and rooms stay.", .result = "members:int, rooms:int"),
	COMMAND(retitle, .rest = "PATCH /domains/{domain}/groups/{group}", .args = retitle_args,
		.doc = "Changes the title of a group."),
	COMMAND(list, .rest = "GET /domains/{domain}/groups", .args = list_args,
		.doc = "Lists the groups of a domain.",
		.result = "[group, title, everybody:bool, members:int, rooms:int, left_out:int]"),
	COMMAND(show, .rest = "GET /domains/{domain}/groups/{group}", .args = group_args,
		.doc = "Lists the rooms and the members of a group.", .result = "[jid, kind]"),
	NAMED_COMMAND("group left-out", run_left_out, .rest = "GET /domains/{domain}/groups/{group}/left-out",
		.args = left_out_args, .result = "[jid]",
		.doc = "Lists the accounts that are not in a group of everybody, as when it is full."),
	NAMED_COMMAND("group of-room", run_of_room, .rest = "GET /rooms/{room}/groups", .args = room_args,
		.doc = "Lists the groups whose members join a room.", .result = "[domain, group, title]"),
	COMMAND(add, .rest = "PUT /domains/{domain}/groups/{group}/members/{jid}", .args = member_args,
		.doc = "Adds an account to a group, or a room that its members join."),
	COMMAND(remove, .rest = "DELETE /domains/{domain}/groups/{group}/members/{jid}", .args = member_args,
		.doc = "Removes an account or a room from a group."),
	NULL
};
