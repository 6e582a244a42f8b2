/*
 * webhook/commands.c - meerkatctl webhook create | list | revoke
 */
#include "webhook.h"

#include <meerkat/cursor.h>

#include "../lib/command-results/command_results.h"

enum { SECRET_BYTES = 25, MAX_NAME = 64 };

static int check_room(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *room)
{
	struct mk_inst *rooms;
	const struct mk_room_posts_svc *svc = rooms_of(i, room, &rooms);
	int r = svc != NULL ? svc->is_stored(rooms, st, room) : 0;

	if (r == 0)
		return mk_cmd_fail(c, -MK_ENOENT, "%s is not a persistent room of this server",
			mk_jid_full(room));
	return r < 0 ? cmd_no_storage(c) : 0;
}

static bool is_nickname(const struct mk_jid *room, struct mk_str name)
{
	struct mk_jid *j = NULL;
	bool is = name.n != 0 && name.n <= MAX_NAME && name.p[0] != ' ' && name.p[name.n - 1] != ' ' &&
		memchr(name.p, '/', name.n) == NULL && mk_jid_with_resource(room, name, &j) == 0;

	mk_jid_unref(&j);
	return is;
}

static const char *url_of(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *room,
	const char *secret)
{
	const char *base = base_url(i, a, mk_claim_domain(room));

	return mk_arena_printf(a, "%s" WEBHOOK_PATH "%s/%s", base,
		base64url(a, mk_jid_bare(room).p, mk_jid_bare(room).n), secret);
}

/* Deletes the webhooks that have ended with their makers. Returns the number of the others, or -MK_EAGAIN. */
static int delete_ended(struct mk_store *st, const struct mk_jid *room)
{
	struct mk_rows rows;
	int left = 0;

	if (store_list(st, room, &rows) < 0)
		return -MK_EAGAIN;
	for (uint32_t k = 0; k < rows.n; k++)
		if (store_check_maker(st, rows.row[k].v) != -MK_ENOENT)
			left++;
		else if (mk_delete(st, &webhook_table, rows.row[k].v) > MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
	return left;
}

static int run_create(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *room = mk_cmd_arg_jid(c, "room");
	struct mk_str name = mk_strz(mk_cmd_arg(c, "name"));
	char secret[8 * SECRET_BYTES / 5 + 2];
	uint8_t hash[HASH_BYTES];
	enum mk_store_status s;
	struct mk_maker maker;
	int count, r = check_room(i, c, st, room);

	if (r < 0 || (r = mk_cmd_maker(c, st, mk_claim_domain(room), &maker)) < 0)
		return r;
	if (!is_nickname(room, name))
		return mk_cmd_fail(c, -MK_EINVAL, "the name must be a nickname of 1 to %d bytes, without '/'",
			MAX_NAME);
	if ((count = delete_ended(st, room)) < 0 || mk_removal_track(st, room) < 0)
		return cmd_no_storage(c);
	if (count >= MAX_PER_ROOM)
		return mk_cmd_fail(c, -MK_ELIMIT, "a room has at most %d webhooks", MAX_PER_ROOM);
	mk_token(secret, sizeof secret, SECRET_BYTES);
	mk_hash_digest(MK_SHA256, secret, strlen(secret), hash);
	struct mk_value row[COLUMNS] = { mk_text(mk_claim_domain(room)), mk_text(mk_jid_bare(room)),
		mk_text(name), mk_blob(hash, sizeof hash), mk_int(mk_uid_wall_ms(mk_uid())) };
	row[maker.is_token ? C_MAKER_TOKEN : C_MAKER] = mk_textz(maker.name);
	row[C_GENERATION] = mk_int(maker.generation);
	s = mk_put(st, &webhook_table, row, MK_NEW);
	if (s == MK_STORE_CONFLICT)
		return mk_cmd_fail(c, -MK_EEXIST, "the room already has a webhook of this name");
	if (s != MK_STORE_OK)
		return cmd_no_storage(c);
	mk_cmd_str(c, "url", url_of(i, mk_store_arena(st), room, secret));
	return 0;
}

static int add_rows(struct mk_cmd *c, struct mk_store *st, const struct mk_rows *rows)
{
	struct mk_arena *a = mk_store_arena(st);

	for (uint32_t k = 0; k < rows->n; k++) {
		const struct mk_value *v = rows->row[k].v;
		int stale = store_is_stale(st, v);

		if (stale < 0)
			return cmd_no_storage(c);
		if (stale || store_check_maker(st, v) == -MK_ENOENT)
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "room", mk_arena_strndup(a, v[C_ROOM].as.b.p, v[C_ROOM].as.b.n));
		mk_cmd_str(c, "name", mk_arena_strndup(a, v[C_NAME].as.b.p, v[C_NAME].as.b.n));
		cmd_time(c, "created", mk_uid_time(mk_uid_at(v[C_CREATED].as.i)));
		mk_cmd_str(c, "maker", store_maker(st, v).name);
	}
	return 0;
}

static int list_domain(struct mk_cmd *c, struct mk_store *st, struct mk_str domain)
{
	struct mk_cursor all = { .table = &webhook_table, .domain = domain };

	MK_EACH_PAGE(page, st, &all)
		if (add_rows(c, st, page) < 0)
			return -MK_EAGAIN;
	return all.status == MK_STORE_OK ? 0 : cmd_no_storage(c);
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *room = mk_cmd_arg_jid(c, "room");
	struct mk_rows rows;
	int r;

	if (mk_jid_local(room).n == 0 && mk_domain_type(room) != NULL)
		return list_domain(c, st, mk_jid_domain(room));
	r = check_room(i, c, st, room);
	if (r < 0)
		return r;
	if (store_list(st, room, &rows) < 0)
		return cmd_no_storage(c);
	return add_rows(c, st, &rows);
}

static int run_revoke(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *room = mk_cmd_arg_jid(c, "room");
	const struct mk_value key[] = { mk_text(mk_claim_domain(room)), mk_text(mk_jid_bare(room)),
		mk_textz(mk_cmd_arg(c, "name")) };
	enum mk_store_status s = mk_delete(st, &webhook_table, key);

	if (s == MK_STORE_NOTFOUND || s == MK_STORE_INVALID)
		return mk_cmd_fail(c, -MK_ENOENT, "there is no such webhook");
	return s == MK_STORE_OK ? 0 : cmd_no_storage(c);
}

static const struct mk_arg webhook_args[] = { { "room", MK_ARG_JID, false, "the room's address" },
	{ "name", MK_ARG_TEXT, false, "the webhook's name, under which its messages appear" }, { 0 } };
static const struct mk_arg list_args[] = {
	{ "room", MK_ARG_JID, false, "a room, or a domain for all its rooms" }, { 0 } };
static const struct mk_arg_values list_values[] = { { "room", NULL, "domain list", "domain" }, { 0 } };

static const struct mk_command create = { .size = sizeof create, .name = "webhook create",
	.doc = "Creates a secret URL that posts to a room. It is shown once.", .args = webhook_args,
	.run = run_create, .place = MK_CMD_HOME, .who = MK_CMD_FOR_DOMAIN, .rest = "POST /webhooks/{room}",
	.result = "url" };
static const struct mk_command list = { .size = sizeof list, .name = "webhook list",
	.doc = "Lists the webhooks of a room or a domain.", .args = list_args, .run = run_list,
	.place = MK_CMD_HOME, .who = MK_CMD_FOR_DOMAIN, .rest = "GET /webhooks/{room}",
	.values = list_values, .result = "[room, name, created, maker]" };
static const struct mk_command revoke = { .size = sizeof revoke, .name = "webhook revoke",
	.doc = "Ends a webhook at once.", .args = webhook_args, .run = run_revoke, .place = MK_CMD_HOME,
	.who = MK_CMD_FOR_DOMAIN, .rest = "DELETE /webhooks/{room}/{name}" };
const struct mk_command *const webhook_commands[] = { &create, &list, &revoke, NULL };
