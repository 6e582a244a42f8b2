/*
 * mam/history_commands.c - the commands by which users and room owners manage their history
 *
 * `mam purge` must stay closed to them: a node of an older version would run it without asking whether the
 * operator allows it, or who owns the room.
 */
#include "history.h"

#include <meerkat/rights.h>
#include <meerkat/svc/room-owners.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/svc/self-service.h>

#include "../lib/command-results/command_results.h"

enum { LIST_MAX = 1000 };

/* ---- who may ---- */

struct question {
	struct mk_store *st;
	const struct mk_jid *room, *user;
	int answer;
};

static bool ask_is_owner(struct mk_inst *giver, const void *fns, void *arg)
{
	struct question *q = arg;

	if (mk_claim_is_of(giver, q->room))
		q->answer =
			((const struct mk_room_owners_svc *)fns)->is_owner(giver, q->st, q->room, q->user);
	return q->answer == 0;
}

static bool ask_is_stored(struct mk_inst *giver, const void *fns, void *arg)
{
	struct question *q = arg;

	if (mk_claim_is_of(giver, q->room))
		q->answer = ((const struct mk_room_posts_svc *)fns)->is_stored(giver, q->st, q->room);
	return q->answer == 0;
}

/* Fails the command unless `address` has an archive that the asker may manage. */
static int check_address(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct question q = { st, mk_cmd_arg_jid(c, "address"), mk_cmd_asked_by(c)->account, 0 };
	struct owner o;
	int r = owner_arg(c, st, &o);

	if (r < 0 || q.user == NULL || mk_jid_bare_eq(q.room, q.user))
		return r;
	mk_service_each(i, o.domain, MK_ROOM_OWNERS, 1, ask_is_owner, &q);
	if (q.answer < 0)
		return mk_cmd_fail(c, q.answer, "the room does not answer");
	return q.answer == 1 ? 0 : mk_cmd_fail(c, -MK_EPERM, "only the room's owners may do that");
}

/* The same for a change, which also has the argument `with`. */
static int check_change(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct mk_str *peer_out)
{
	const struct mk_jid *with = mk_cmd_arg_jid(c, "with");
	const struct mam_conf *conf = mk_inst_conf(i);

	*peer_out = with != NULL ? mk_jid_bare(with) : MK_STR_NONE;
	if (mk_cmd_asked_by(c)->account != NULL && !conf->user_deletion)
		return mk_cmd_fail(c, -MK_EPERM, MK_SELF_SERVICE_IS_OFF);
	if (with != NULL && !mk_jid_is_bare(with))
		return mk_cmd_fail(c, -MK_EINVAL, "'with' must be an address without a resource");
	return check_address(i, c, st);
}

/* ---- lists ---- */

struct listing {
	struct mk_cmd *cmd;
	struct mk_store *st;
	int64_t max_days;
	bool has_rows;
	int err;
};

static void begin_row(struct listing *l, struct mk_str peer)
{
	l->has_rows = true;
	mk_cmd_row(l->cmd);
	mk_cmd_str(l->cmd, "with", peer.n != 0 ? mk_str_copy(mk_store_arena(l->st), peer).p : NULL);
}

static void add_with_time(void *listing, struct mk_str peer, int64_t id)
{
	struct listing *l = listing;

	begin_row(l, peer);
	cmd_time(l->cmd, "last", mk_uid_time(id));
}

/* A conversation is emptied from its beginning, so its newest entry tells whether anything is left. */
static bool add_conversation(void *listing, const struct entry *newest)
{
	if (newest->is_shared || newest->xml.n != 0)
		add_with_time(listing, newest->with, newest->id);
	return false;
}

static int run_conversations(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct box_range newest = { .after = INT64_MIN,
		.before = INT64_MAX,
		.limit = 1,
		.backward = true,
		.with = mk_strz(mk_cmd_arg(c, "after")) };
	int64_t left = mk_cmd_arg_int(c, "limit", 100);
	struct mk_arena *a = mk_store_arena(st);

	if (user == NULL)
		return -MK_ENOENT;
	if (left < 1 || left > LIST_MAX)
		return mk_cmd_fail(c, -MK_EINVAL, "the limit must be from 1 to %d", LIST_MAX);
	const struct owner o = owner_of_account(user);
	enum mk_store_status s = see_appended(st, o);
	for (int examined = 0; s == MK_STORE_OK; examined++) {
		MK_SCRATCH(st);
		struct listing l = { .cmd = c, .st = st };
		struct mk_str peer;

		if ((s = days_next_peer(st, o, newest.with, &peer)) != MK_STORE_OK)
			break;
		if (left == 0 || examined == LIST_MAX) {
			mk_cmd_more(c, newest.with.p);
			break;
		}
		newest.with = mk_str_copy(a, peer);
		s = box_each(st, o, &newest, add_conversation, &l);
		left -= l.has_rows;
	}
	return s > MK_STORE_NOTFOUND ? cmd_storage_error(c, mk_store_code(s)) : 0;
}

static void add_room(void *listing, struct mk_str room)
{
	struct listing *l = listing;

	mk_cmd_row(l->cmd);
	mk_cmd_str(l->cmd, "room", mk_str_copy(mk_store_arena(l->st), room).p);
}

static bool add_rooms(struct mk_inst *, const void *fns, void *listing)
{
	const struct mk_room_owners_svc *svc = fns;
	struct listing *l = listing;

	l->err = svc->each_owned(l->st, mk_cmd_arg_jid(l->cmd, "user"), add_room, l);
	return l->err == 0;
}

static int run_owned(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct listing l = { .cmd = c, .st = st };

	if (user == NULL)
		return -MK_ENOENT;
	mk_service_each(i, mk_jid_domain(user), MK_ROOM_OWNERS, 1, add_rooms, &l);
	return l.err < 0 ? cmd_storage_error(c, l.err) : 0;
}

/* ---- deletions ---- */

static int run_delete(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_deletion d = { .size = sizeof d,
		.reason = MK_DELETE_PURGED,
		.until = INT64_MAX,
		.owner = mk_cmd_arg_jid(c, "address"),
		.is_dry_run = true };
	uint64_t n = 0;
	int r = check_change(i, c, st, &d.peer);

	if (r < 0)
		return r;
	if (mk_cmd_is_dry_run(c)) {
		if ((r = archive_holder.remove(i, st, &d, &n)) < 0)
			return cmd_storage_error(c, r);
		mk_cmd_int(c, "messages", (int64_t)n);
		return 0;
	}
	r = deletion_request(i, st, d.owner, d.peer, INT64_MAX);
	if (r == -MK_ELIMIT)
		return mk_cmd_fail(c, r, "%d deletions are unfinished; wait for them", DELETIONS_MAX);
	if (r < 0)
		return cmd_storage_error(c, r);
	mk_cmd_bool(c, "finished", r == 0);
	return 0;
}

static int run_deletions(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct listing l = { .cmd = c, .st = st };
	int r = check_address(i, c, st);

	if (r < 0)
		return r;
	r = deletions_each(st, mk_cmd_arg_jid(c, "address"), add_with_time, &l);
	return r < 0 ? cmd_storage_error(c, r) : 0;
}

/* ---- retention ---- */

/* The site's retention, rounded up; 0: for ever. */
static int64_t site_days(const struct mk_inst *i)
{
	return (((const struct mam_conf *)mk_inst_conf(i))->retention + HISTORY_DAY_MS - 1) / HISTORY_DAY_MS;
}

static void add_days(struct listing *l, struct mk_str peer, int64_t days)
{
	begin_row(l, peer);
	mk_cmd_int(l->cmd, "days", days);
	mk_cmd_int(l->cmd, "server_days", l->max_days);
}

static void add_retention(void *listing, struct mk_str peer, int64_t days)
{
	struct listing *l = listing;

	if (!l->has_rows && peer.n != 0)
		add_days(l, MK_STR_NONE, 0);
	add_days(l, peer, days);
}

static int run_retention(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct listing l = { .cmd = c, .st = st, .max_days = site_days(i) };
	int r = check_address(i, c, st);

	if (r < 0)
		return r;
	if ((r = retention_each(st, mk_cmd_arg_jid(c, "address"), add_retention, &l)) < 0)
		return cmd_storage_error(c, r);
	if (!l.has_rows)
		add_days(&l, MK_STR_NONE, 0);
	else if (!((const struct mam_conf *)mk_inst_conf(i))->user_deletion)
		mk_cmd_warn(c, "these have no effect while the setting user_deletion of mam is off");
	return 0;
}

/* A temporary room can end without a trace, and the next room at its address would inherit the setting. */
static int check_room(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *room)
{
	struct question q = { .st = st, .room = room };

	if (mk_cmd_arg(c, "with") != NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "a room has one retention for all its messages");
	mk_service_each(i, mk_claim_domain(room), "room-posts", 1, ask_is_stored, &q);
	if (q.answer < 0)
		return cmd_storage_error(c, q.answer);
	return q.answer == 1 ? 0 : mk_cmd_fail(c, -MK_EINVAL, "only a persistent room can have a retention");
}

static int run_keep(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *owner = mk_cmd_arg_jid(c, "address");
	const int64_t days = mk_cmd_arg_int(c, "days", -1);
	const struct mam_conf *conf = mk_inst_conf(i);
	struct mk_str peer;
	int r = check_change(i, c, st, &peer);

	if (r < 0)
		return r;
	if (days < 0 || days > DAYS_MAX)
		return mk_cmd_fail(c, -MK_EINVAL, "the number of days must be from 0 to %d", DAYS_MAX);
	if (conf->retention != 0 && days * HISTORY_DAY_MS > conf->retention)
		return mk_cmd_fail(c, -MK_EINVAL, "this server keeps no message for so long");
	if (days != 0 && !conf->user_deletion)
		return mk_cmd_fail(c, -MK_EINVAL, "this needs the setting user_deletion of mam");
	if (days != 0 && owner_is_room(owner_of(owner)) && (r = check_room(i, c, st, owner)) < 0)
		return r;
	r = retention_set(i, st, owner, peer, days);
	if (r == -MK_ELIMIT)
		return mk_cmd_fail(c, r, "an archive can have %d such settings", RETENTIONS_MAX);
	return r < 0 ? cmd_storage_error(c, r) : 0;
}

/* ---- declarations ---- */

#define USERS (MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT)
#define OWNERS (USERS | MK_CMD_FOR_ROOM_OWNER)
#define USER                                                             \
	{                                                                \
		"user", MK_ARG_JID, false, "the bare JID of the account" \
	}
#define ADDRESS                                                                     \
	{                                                                           \
		"address", MK_ARG_JID, false, "the address of an account or a room" \
	}
#define WITH                                                                                         \
	{                                                                                            \
		"with", MK_ARG_JID | MK_ARG_ANYBODY, true, "only the conversation with this address" \
	}

static const struct mk_arg user_args[] = { USER, { 0 } };
static const struct mk_arg address_args[] = { ADDRESS, { 0 } };
static const struct mk_arg delete_args[] = { ADDRESS, WITH, MK_ARG_DRY_RUN, { 0 } };
static const struct mk_arg conversations_args[] = {
	USER,
	{ "after", MK_ARG_TEXT, true, "begin after this address" },
	{ "limit", MK_ARG_INT, true, "the largest number of lines (100)" },
	{ 0 },
};
static const struct mk_arg keep_args[] = {
	ADDRESS,
	{ "days", MK_ARG_INT, false, "delete messages after so many days; 0 removes the setting" },
	WITH,
	{ 0 },
};

const struct mk_command command_conversations = {
	.size = sizeof(struct mk_command),
	.name = "mam conversations",
	.rest = "GET /accounts/{user}/conversations",
	.who = USERS | MK_CMD_FOR_LIMITED,
	.doc = "Lists with whom an account has archived messages.",
	.args = conversations_args,
	.run = run_conversations,
	.result = "[with, last]",
};
const struct mk_command command_owned = {
	.size = sizeof(struct mk_command),
	.name = "mam owned-rooms",
	.rest = "GET /accounts/{user}/owned-rooms",
	.who = USERS | MK_CMD_FOR_LIMITED,
	.doc = "Lists the persistent rooms that an account owns in its domain and region.",
	.args = user_args,
	.run = run_owned,
	.result = "[room]",
};
const struct mk_command command_delete = {
	.size = sizeof(struct mk_command),
	.name = "mam delete",
	.rest = "DELETE /archives/{address}",
	.who = OWNERS,
	.doc = "Deletes a history or one conversation. A large deletion finishes in the background.",
	.args = delete_args,
	.run = run_delete,
	.result = "finished:bool, messages:int",
};
const struct mk_command command_deletions = {
	.size = sizeof(struct mk_command),
	.name = "mam deletions",
	.rest = "GET /archives/{address}/deletions",
	.who = OWNERS | MK_CMD_FOR_LIMITED,
	.doc = "Lists the unfinished deletions of an archive.",
	.args = address_args,
	.run = run_deletions,
	.result = "[with, last]",
};
const struct mk_command command_retention = {
	.size = sizeof(struct mk_command),
	.name = "mam retention",
	.rest = "GET /archives/{address}/retention",
	.who = OWNERS | MK_CMD_FOR_LIMITED,
	.doc = "Shows the retention of an archive, and then of single conversations. 0: none is set.",
	.args = address_args,
	.run = run_retention,
	.result = "[with, days:int, server_days:int]",
};
const struct mk_command command_keep = {
	.size = sizeof(struct mk_command),
	.name = "mam retention-set",
	.rest = "PUT /archives/{address}/retention",
	.who = OWNERS,
	.doc = "Gives an archive or one conversation a shorter retention, and deletes what is older.",
	.args = keep_args,
	.run = run_keep,
};
