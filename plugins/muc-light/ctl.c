/*
 * muc-light/ctl.c - commands for operators: meerkatctl muc-light ...
 *
 * They run in jobs, and read and change rooms in storage, by the rules that hold for owners. The
 * home of the room then tells its members.
 */
#include "light.h"

#include <meerkat/carry.h>

enum { LIST = 100, LIST_MOST = 10000 };

/* ---- changes from a job ------------------------------------------------------------------- */

struct later { struct mk_arena *arena; struct wish wish; struct outcome outcome; };

static void later_free(void *data)
{
	struct later *l = data;
	struct mk_arena *a = l->arena;

	outcome_clear(&l->outcome);
	wish_clear(&l->wish);
	mk_arena_free(&a);
}

static void later_tell(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *room, void *data)
{
	struct later *l = data;

	(void)e;
	(void)room;
	tell_change(i, &l->wish, &l->outcome, NULL);
	later_free(l);
}

int change_from_job(struct mk_inst *i, struct mk_store *st, struct wish *w, struct outcome *refused)
{
	struct mk_arena *a = mk_arena_new();
	struct later *l = mk_arena_alloc(a, sizeof *l);
	int err = change_make(i, st, a, w, &l->outcome);

	l->arena = a;
	l->wish = *w;
	if (w->config != NULL)
		l->wish.config = mk_elem_copy(a, w->config);
	*refused = (struct outcome){ .error = l->outcome.error };
	if (l->outcome.why != NULL)
		refused->why = mk_arena_strdup(mk_store_arena(st), l->outcome.why);
	if (err < 0 || l->outcome.error != 0 || l->outcome.after == l->outcome.before) {
		later_free(l);
		return err;
	}
	room_changed(i, l->wish.room, l->outcome.after != NULL ? l->outcome.after->version : mk_uid());
	mk_entity_post(i, l->wish.room, later_tell, l, later_free);
	return 0;
}

/* An account that is no more leaves its rooms: who takes the name next is somebody else. */
static int leave_rooms(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_jid *service = NULL, *room;
	struct mk_str *rooms = NULL;
	struct outcome o;
	uint32_t n = 0;
	int err;

	if (mk_claim_address(c->host, domain, &service) < 0)
		return 0;
	err = rooms_of(st, service, user, &rooms, &n);
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		struct wish w = { .what = AFFILIATE, .is_account_removal = true };
		if (mk_jid_parse(rooms[k], &room) < 0)
			continue;
		w.room = room;
		affs_add(&w.affs, user, AFF_NONE, 0);
		err = change_from_job(i, st, &w, &o);
	}
	mk_jid_unref(&service);
	return err;
}

static int account_removed(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	return mk_removal_each_domain(i, st, &occupant_table, user, leave_rooms);
}
const struct mk_removal_svc light_removal = { sizeof light_removal, account_removed };

/* ---- commands ------------------------------------------------------------------------------ */

#define COMMAND(...) COMMAND_AT(MK_CMD_HOME, __VA_ARGS__)
#define COMMAND_AT(where, id, words, route, text, arg_list, ...)               \
	static int run_##id(struct mk_inst *, struct mk_cmd *, struct mk_store *); \
	static const struct mk_command command_##id = { .size = sizeof(struct mk_command), \
		.name = (words), .rest = (route), .doc = (text), .args = (arg_list), \
		.run = run_##id, .who = MK_CMD_FOR_DOMAIN, .place = (where), __VA_ARGS__ }; \
	static int run_##id(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)

#define ROOM_ARG { "room", MK_ARG_JID, false, "the room's address" }

static int failed(struct mk_cmd *c, int err) { return mk_cmd_fail(c, err, "storage does not answer"); }

/* Takes w. */
static int wanted(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct wish *w)
{
	static const struct { uint16_t error; int err; const char *text; } known[] = {
		{ MK_ERR_ITEM_NOT_FOUND, -MK_ENOENT, "there is no such room" },
		{ MK_ERR_CONFLICT, -MK_EEXIST, "there is such a room already" },
	};
	struct outcome o;
	int err;

	if (mk_jid_local(w->room).n == 0 || !mk_jid_is_bare(w->room) || !mk_claim_is_of(i, w->room)) {
		err = mk_cmd_fail(c, -MK_EJID, "%s is not the address of such a room here",
			mk_jid_full(w->room));
		wish_clear(w);
		return err;
	}
	err = change_from_job(i, st, w, &o);
	if (err < 0)
		return failed(c, err);
	for (size_t k = 0; k < sizeof known / sizeof *known; k++)
		if (o.error == known[k].error)
			return mk_cmd_fail(c, known[k].err, "%s", known[k].text);
	return o.error == 0 ? 0 : mk_cmd_fail(c, -MK_EINVAL, "%s", o.why != NULL ? o.why : "not allowed");
}

static struct wish wish_of(const struct mk_cmd *c, enum what what)
{
	return (struct wish){ .what = what, .room = mk_jid_ref(mk_cmd_arg_jid(c, "room")) };
}

/* The room; NULL after a failure that is told. */
static struct room *read_room(struct mk_cmd *c, struct mk_store *st, int *err)
{
	const struct mk_jid *jid = mk_cmd_arg_jid(c, "room");
	struct room *r = NULL;

	*err = mk_claim_domain(jid).n != 0 ? room_read(st, jid, &r, NULL) : 0;
	if (*err < 0)
		*err = failed(c, *err);
	else if (r == NULL)
		*err = mk_cmd_fail(c, -MK_ENOENT, "there is no such room");
	return r;
}

/* Lines of FIELD=VALUE, as an element of the store's arena; NULL: there are none, or *err is set. */
static struct mk_elem *read_fields(struct mk_cmd *c, struct mk_store *st, int *err)
{
	const char *words = mk_cmd_arg(c, "fields");
	struct mk_elem *e = mk_elem_new(mk_store_arena(st), "configuration", NS_CONFIG);

	*err = 0;
	while (words != NULL && *words != '\0') {
		size_t n = strcspn(words, "\n"), name = strcspn(words, "=\n");
		if (name == 0 || name == n) {
			*err = mk_cmd_fail(c, -MK_EINVAL, "'%.*s' must have the form FIELD=VALUE",
				(int)n, words);
			return NULL;
		}
		mk_elem_add_text(e, mk_arena_strndup(mk_store_arena(st), words, name), NULL,
			(struct mk_str){ words + name + 1, n - name - 1 });
		words += n + (words[n] == '\n');
	}
	return mk_elem_first(e) != NULL ? e : NULL;
}

/* Tells c if there are rooms behind the last one of its page. */
static int look_behind(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *service,
	struct mk_str last)
{
	struct mk_str *rooms;
	uint32_t n = 0;
	int err = rooms_all(st, service, last, 1, &rooms, &n);

	if (err == 0 && n != 0)
		mk_cmd_more(c, mk_arena_strndup(mk_store_arena(st), last.p, last.n));
	return err;
}

static const struct mk_arg list_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain whose rooms these are" },
	{ "user", MK_ARG_JID, true, "only rooms of this user" },
	{ "after", MK_ARG_JID, true, "begin after this room" },
	{ "limit", MK_ARG_INT, true, "the largest number of rooms (100)" }, { 0 } };
COMMAND_AT(MK_CMD_THIS_REGION, list, "muc-light list", "GET /domains/{domain}/light-rooms",
	"Lists the rooms of a domain, or of a user.", list_args, .result = "[room, name]")
{
	const struct light_conf *conf = mk_inst_conf(i);
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain"), *user = mk_cmd_arg_jid(c, "user");
	const struct mk_jid *after = mk_cmd_arg_jid(c, "after");
	struct mk_str *rooms = NULL, from = after != NULL ? mk_jid_bare(after) : MK_STR_NONE;
	int64_t most = mk_cmd_arg_int(c, "limit", LIST);
	struct room_line *line;
	struct mk_jid *service;
	const char *last = NULL;
	uint32_t n = 0;
	int err;

	if (most < 1 || most > LIST_MOST)
		return mk_cmd_fail(c, -MK_EINVAL, "the limit must be from 1 to %d", LIST_MOST);
	if (mk_domain_type(domain) == NULL ||
	    mk_claim_address(conf->host, mk_jid_domain(domain), &service) < 0)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(domain));
	if (mk_cmd_pass_on(c, st, service)) {
		mk_jid_unref(&service);
		return 0;
	}
	err = user != NULL ? rooms_of(st, service, user, &rooms, &n)
		: rooms_all(st, service, from, (uint32_t)most, &rooms, &n);
	if (err == 0 && user == NULL && n == most)
		err = look_behind(c, st, service, rooms[n - 1]);
	line = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *line);
	if (err == 0)
		err = rooms_describe(i, st, service, rooms, n, line);
	mk_jid_unref(&service);
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		const char *room = mk_arena_strndup(mk_store_arena(st), line[k].room.p, line[k].room.n);
		if (line[k].version == 0 || (after != NULL && strcmp(room, mk_jid_full(after)) <= 0))
			continue;
		if (most == 0) {
			mk_cmd_more(c, last);
			break;
		}
		last = room;
		mk_cmd_row(c);
		mk_cmd_str(c, "room", room);
		mk_cmd_str(c, "name", mk_arena_strndup(mk_store_arena(st), line[k].name.p, line[k].name.n));
		most--;
	}
	return err < 0 ? failed(c, err) : 0;
}

static const struct mk_arg room_args[] = { ROOM_ARG, { 0 } };
COMMAND(info, "muc-light info", "GET /light-rooms/{room}",
	"Shows a room: its version, and the number of its members.", room_args,
	.result = "room, name, members:int, version:int")
{
	const struct light_conf *conf = mk_inst_conf(i);
	struct mk_str name;
	int err;
	struct room *r = read_room(c, st, &err);

	if (r == NULL)
		return err;
	name = config_value(config_fields(&conf->fields), r->config, "roomname");
	mk_cmd_str(c, "room", mk_jid_full(r->jid));
	mk_cmd_str(c, "name", mk_arena_strndup(mk_store_arena(st), name.n != 0 ? name.p : "", name.n));
	mk_cmd_int(c, "members", r->occupants.n);
	mk_cmd_int(c, "version", r->version);
	room_unref(&r);
	return 0;
}

static const struct mk_arg affil_args[] = { ROOM_ARG,
	{ "jid", MK_ARG_JID | MK_ARG_ANYBODY, true, "the user whose affiliation to change" },
	{ "affiliation", MK_ARG_TEXT, true, "owner, member, or none, which removes the user" }, { 0 } };
COMMAND(affiliation, "muc-light affiliation",
	"GET /light-rooms/{room}/affiliations; PUT /light-rooms/{room}/affiliations",
	"Lists the members of a room, or changes one.", affil_args, .result = "[jid, affiliation]")
{
	const struct mk_jid *jid = mk_cmd_arg_jid(c, "jid");
	struct mk_jid *bare;
	struct room *r;
	struct wish w;
	enum aff is;
	int err;

	if (jid != NULL) {
		if (!aff_parse(mk_strz(mk_cmd_arg(c, "affiliation")), &is))
			return mk_cmd_fail(c, -MK_EINVAL, "an affiliation must be owner, member or none");
		if (mk_jid_local(jid).n == 0 || mk_claim_is_of(i, jid))
			return mk_cmd_fail(c, -MK_EJID, "%s is not the address of a user", mk_jid_full(jid));
		w = wish_of(c, AFFILIATE);
		bare = mk_jid_to_bare(jid);
		affs_add(&w.affs, bare, is, 0);
		mk_jid_unref(&bare);
		return wanted(i, c, st, &w);
	}
	r = read_room(c, st, &err);
	if (r == NULL)
		return err;
	for (uint32_t k = 0; k < r->occupants.n; k++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "jid", mk_jid_full(r->occupants.v[k].jid));
		mk_cmd_str(c, "affiliation", aff_name((enum aff)r->occupants.v[k].is));
	}
	room_unref(&r);
	return 0;
}

static const struct mk_arg config_args[] = { ROOM_ARG,
	{ "fields", MK_ARG_WORDS, true, "FIELD=VALUE to set: roomname=Tea" }, { 0 } };
COMMAND(config, "muc-light config", "GET /light-rooms/{room}/config; PATCH /light-rooms/{room}/config",
	"Shows the configuration of a room, or changes it.", config_args, .result = "[field, value]")
{
	const struct light_conf *conf = mk_inst_conf(i);
	struct wish w;
	struct mk_elem *all;
	struct room *r;
	int err;
	const struct mk_elem *fields = read_fields(c, st, &err);

	if (err < 0)
		return err;
	if (fields != NULL) {
		w = wish_of(c, CONFIGURE);
		w.config = fields;
		return wanted(i, c, st, &w);
	}
	r = read_room(c, st, &err);
	if (r == NULL)
		return err;
	all = mk_elem_new(mk_store_arena(st), "configuration", NS_CONFIG);
	config_write(config_fields(&conf->fields), r->config, all);
	for (const struct mk_elem *e = mk_elem_first(all); e != NULL; e = mk_elem_next(e)) {
		struct mk_str value = mk_elem_text(e);
		mk_cmd_row(c);
		mk_cmd_str(c, "field", mk_elem_name(e));
		mk_cmd_str(c, "value",
			mk_arena_strndup(mk_store_arena(st), value.n != 0 ? value.p : "", value.n));
	}
	room_unref(&r);
	return 0;
}

static const struct mk_arg create_args[] = { ROOM_ARG,
	{ "owner", MK_ARG_JID, false, "the owner's bare JID" },
	{ "fields", MK_ARG_WORDS, true, "FIELD=VALUE, as for muc-light config" }, { 0 } };
COMMAND(create, "muc-light create", "POST /light-rooms", "Creates a room.", create_args)
{
	struct wish w;
	int err;
	const struct mk_elem *fields = read_fields(c, st, &err);

	if (err < 0)
		return err;
	w = wish_of(c, CREATE);
	w.by = mk_jid_to_bare(mk_cmd_arg_jid(c, "owner"));
	w.config = fields;
	return wanted(i, c, st, &w);
}

COMMAND(destroy, "muc-light destroy", "DELETE /light-rooms/{room}",
	"Destroys a room and removes its data.", room_args)
{
	struct wish w = wish_of(c, DESTROY);

	return wanted(i, c, st, &w);
}

const struct mk_command *const light_commands[] = { &command_list, &command_info, &command_affiliation,
	&command_config, &command_create, &command_destroy, NULL };
