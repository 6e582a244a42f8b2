/*
 * muc-light/ctl.c - commands for operators: meerkatctl muc-light ...
 *
 * They run in jobs, and read and change rooms in storage, by the rules that hold for owners. The
 * home of the room then tells its members.
 */
#include "light.h"
#include "../lib/command-results/account_request.h"
#include "../lib/command-results/command_results.h"
#include "../lib/command-results/unused_name.h"
#include "workarounds.h"

#include <meerkat/admission.h>
#include <meerkat/carry.h>
#include <meerkat/cursor.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>
#include <meerkat/row_filter.h>
#include <meerkat/svc/profiles.h>
#include <strings.h>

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

static void later_tell(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct later *l = data;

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
	l->wish.is_by_api = true;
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

/* A removed account leaves its rooms, so that a later account of that name does not inherit them. */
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
		MK_SCRATCH(st);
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

static int on_removal(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r)
{
	return mk_removal_each_domain_naming(i, st, &occupant_table, occupant_user_column, r->user,
		leave_rooms, NULL);
}
const struct mk_removal_handler light_removal = { .size = sizeof light_removal,
	.reasons = MK_REMOVAL_ACCOUNT | MK_REMOVAL_DATA, .erase = on_removal };

/* ---- commands ------------------------------------------------------------------------------ */

#define COMMAND(...) COMMAND_AT(MK_CMD_HOME, __VA_ARGS__)
#define COMMAND_AT(...) COMMAND_FOR(MK_CMD_FOR_DOMAIN, __VA_ARGS__)
#define COMMAND_FOR(whom, where, id, words, route, text, arg_list, ...)        \
	static int run_##id(struct mk_inst *, struct mk_cmd *, struct mk_store *); \
	static const struct mk_command command_##id = { .size = sizeof(struct mk_command), \
		.name = (words), .rest = (route), .doc = (text), .args = (arg_list), \
		.run = run_##id, .who = (whom), .place = (where), __VA_ARGS__ }; \
	static int run_##id(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)

#define ROOM_ARG { "room", MK_ARG_JID, false, "the room's address" }
#define FORCE_ARG { "force", MK_ARG_FLAG, true, "also if the address has no account yet" }

/* A flood must not keep anybody from removing its sender, and members can be removed only once. */
static bool is_removal(const struct wish *w)
{
	return w->what == DESTROY || (w->what == AFFILIATE && w->affs.v[0].is == AFF_NONE);
}

static uint64_t sender_of(const struct mk_cmd *c, const struct wish *w)
{
	const struct mk_jid *account = mk_cmd_asked_by(c)->account;

	return mk_jid_hash(account != NULL ? account : w->room);
}

/* Each member gets a notice, so a change counts as a message. */
static int admit(struct mk_cmd *c, const struct wish *w)
{
	return is_removal(w) || mk_admit_input(sender_of(c, w), 0, true) ? 0
		: mk_cmd_fail(c, -MK_EAGAIN, "storage is too far behind; try again later");
}

/* Takes w. */
static int wanted(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct wish *w)
{
	static const struct { uint16_t error; int err; const char *text; } known[] = {
		{ MK_ERR_ITEM_NOT_FOUND, -MK_ENOENT, "there is no such room" },
		{ MK_ERR_CONFLICT, -MK_EEXIST, "there is such a room already" },
		{ MK_ERR_NOT_ALLOWED, -MK_EPERM, "the room does not allow this user to do that" },
	};
	struct outcome o;
	int err;

	if (mk_jid_local(w->room).n == 0 || !mk_jid_is_bare(w->room) || !mk_claim_is_of(i, w->room))
		err = mk_cmd_fail(c, -MK_EJID, "%s is not the address of such a room here",
			mk_jid_full(w->room));
	else
		err = admit(c, w);
	if (err < 0) {
		wish_clear(w);
		return err;
	}
	const struct mk_jid *account = mk_cmd_asked_by(c)->account;
	const uint64_t previous = account != NULL ? mk_charge_to(sender_of(c, w)) : 0;

	w->is_by_backend = account == NULL;
	err = change_from_job(i, st, w, &o);
	if (account != NULL)
		mk_charge_to(previous);
	if (err < 0)
		return cmd_storage_error(c, err);
	for (size_t k = 0; k < sizeof known / sizeof *known; k++)
		if (o.error == known[k].error)
			return mk_cmd_fail(c, known[k].err, "%s", known[k].text);
	return o.error == 0 ? 0 : mk_cmd_fail(c, -MK_EINVAL, "%s", o.why != NULL ? o.why : "not allowed");
}

static struct wish wish_of(const struct mk_cmd *c, enum what what)
{
	return (struct wish){ .what = what, .room = mk_jid_ref(mk_cmd_arg_jid(c, "room")) };
}

/* Reads the command's room. On failure, fails the command and returns NULL. */
static struct room *read_room_with(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *only, int *err)
{
	const struct mk_jid *jid = mk_cmd_arg_jid(c, "room");
	struct room *r = NULL;

	*err = mk_claim_domain(jid).n != 0 ? room_read_with(st, jid, only, &r, NULL) : 0;
	if (*err < 0)
		*err = cmd_storage_error(c, *err);
	else if (r == NULL)
		*err = mk_cmd_fail(c, -MK_ENOENT, "there is no such room");
	return r;
}

static struct room *read_room(struct mk_cmd *c, struct mk_store *st, int *err)
{
	return read_room_with(c, st, NULL, err);
}

/* `muc-light info` prints roomname as name. */
static const char *field_named(const struct mk_inst *i, const char *name)
{
	const struct light_conf *conf = mk_inst_conf(i);

	for (uint32_t k = 0; k < conf->fields.n; k++)
		if (mk_streq(conf->fields.v[k].name, name))
			return name;
	return mk_streq(name, "name") ? "roomname" : name;
}

struct json_fields { const struct mk_inst *inst; struct mk_elem *to; const char *bad; };

static bool add_json_field(void *arg, const char *key, const struct mk_json *value)
{
	struct json_fields *f = arg;
	enum mk_json_type type = mk_json_type_of(value);
	struct mk_arena *a = mk_arena_new();

	if (*key == '\0' || type == MK_JSON_NULL || type == MK_JSON_ARRAY || type == MK_JSON_OBJECT)
		f->bad = key;
	else
		mk_elem_add_text(f->to, field_named(f->inst, key), NULL,
			type == MK_JSON_TEXT ? mk_strz(mk_json_text(value, "")) : mk_json_write(a, value));
	mk_arena_free(&a);
	return f->bad == NULL;
}

static int add_json_fields(const struct mk_inst *i, struct mk_cmd *c, struct mk_elem *e, const char *text)
{
	struct json_fields f = { i, e, NULL };
	struct mk_json *all = NULL;
	int err = 0;

	if (mk_json_read(mk_strz(text), NULL, &all) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "the fields begin with '{', but are no JSON object");
	mk_json_each(all, add_json_field, &f);
	if (f.bad != NULL)
		err = mk_cmd_fail(c, -MK_EINVAL, "the field '%s' needs a text, number or boolean", f.bad);
	mk_json_free(&all);
	return err;
}

/* Lines of FIELD=VALUE or a JSON object,
 * as an element of the store's arena; NULL: there are none, or *err is set. */
static struct mk_elem *read_fields(const struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, int *err)
{
	const char *words = mk_cmd_arg(c, "fields");
	struct mk_elem *e = mk_elem_new(mk_store_arena(st), "configuration", NS_CONFIG);

	*err = 0;
	if (words != NULL && *words == '{') {
		*err = add_json_fields(i, c, e, words);
		words = NULL;
	}
	while (words != NULL && *words != '\0') {
		size_t n = strcspn(words, "\n"), name = strcspn(words, "=\n");
		if (name == 0 || name == n) {
			*err = mk_cmd_fail(c, -MK_EINVAL, "'%.*s' must have the form FIELD=VALUE",
				(int)n, words);
			return NULL;
		}
		mk_elem_add_text(e, field_named(i, mk_arena_strndup(mk_store_arena(st), words, name)), NULL,
			(struct mk_str){ words + name + 1, n - name - 1 });
		words += n + (words[n] == '\n');
	}
	return *err == 0 && mk_elem_first(e) != NULL ? e : NULL;
}

#define DETAILS_ARGS { "name", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "the room's title" }, \
	{ "data", MK_ARG_OBJECT | MK_ARG_PRIVATE, true, "a JSON object of the app's own, of up to 4 KB" }

/* Puts those arguments into w->config, which may stay empty. */
static int read_details(struct mk_cmd *c, struct mk_store *st, struct wish *w)
{
	struct mk_elem *e = mk_elem_new(mk_store_arena(st), "configuration", NS_CONFIG);
	const char *name, *data;
	int err = cmd_arg_text(c, "name", FIELD_BYTES, &name);

	if (err < 0 || (err = cmd_arg_object(c, mk_store_arena(st), "data", FIELD_BYTES, &data)) < 0)
		return err;
	if (name != NULL)
		mk_elem_add_text(e, "roomname", NULL, mk_strz(name));
	if (data != NULL)
		mk_elem_add_text(e, "data", NULL, mk_strz(data));
	w->config = e;
	return 0;
}

/* by is NULL for an administrator. */
static int change_details(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *by)
{
	struct wish w = { .what = CONFIGURE };
	const int err = read_details(c, st, &w);

	if (err < 0)
		return err;
	w.room = mk_jid_ref(mk_cmd_arg_jid(c, "room"));
	w.by = by != NULL ? mk_jid_to_bare(by) : NULL;
	return wanted(i, c, st, &w);
}

static struct mk_str field_of(const struct mk_inst *i, const struct room *r, const char *name)
{
	const struct light_conf *conf = mk_inst_conf(i);

	return config_value(config_fields(&conf->fields), r->config, name);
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

/* ASCII letters match in either case. */
static bool contains(struct mk_str text, const char *part)
{
	size_t n = strlen(part);

	for (size_t k = 0; k + n <= text.n; k++)
		if (n == 0 || strncasecmp(text.p + k, part, n) == 0)
			return true;
	return false;
}

static bool is_filtered_out(const struct mk_cmd *c, const char *room, struct mk_str name)
{
	const char *filter = mk_cmd_arg(c, "filter");

	return filter != NULL && !contains((struct mk_str){ room, strcspn(room, "@") }, filter) &&
		!contains(name, filter);
}

static const struct mk_arg list_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain whose rooms these are" },
	{ "user", MK_ARG_JID, true, "only rooms of this user" },
	{ "after", MK_ARG_JID, true, "begin after this room" },
	{ "limit", MK_ARG_INT, true, "the largest number of rooms (100)" },
	{ "filter", MK_ARG_TEXT, true, "of those, only rooms with this text in the name or before the '@'" },
	{ 0 } };
COMMAND_AT(MK_CMD_THIS_REGION, list, "muc-light list", "GET /domains/{domain}/light-rooms",
	"Lists the rooms of a domain, or of a user.", list_args, .result = "[room, name, subject]")
{
	const struct light_conf *conf = mk_inst_conf(i);
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	const struct mk_jid *domain = mk_cmd_arg(c, "domain") != NULL ? mk_cmd_arg_jid(c, "domain") : user;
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
	for (uint32_t k = 0, described = 0; err == 0 && k < n; k++) {
		const char *room = mk_arena_strndup(mk_store_arena(st), rooms[k].p, rooms[k].n);
		if (after != NULL && strcmp(room, mk_jid_full(after)) <= 0)
			continue;
		/* Only what the page needs, which is unknown with a filter. */
		if (k >= described) {
			const bool is_cut = mk_cmd_arg(c, "filter") == NULL && most < n - k;

			described = is_cut ? k + (uint32_t)most + 1 : n;
			err = rooms_describe(i, st, service, rooms + k, described - k, line + k);
		}
		if (err < 0 || line[k].version == 0 || is_filtered_out(c, room, line[k].name))
			continue;
		if (most == 0) {
			mk_cmd_more(c, last);
			break;
		}
		last = room;
		mk_cmd_row(c);
		mk_cmd_str(c, "room", room);
		mk_cmd_str(c, "name", mk_arena_strndup(mk_store_arena(st), line[k].name.p, line[k].name.n));
		mk_cmd_str(c, "subject", mk_str_copy(mk_store_arena(st), line[k].subject).p);
		most--;
	}
	mk_jid_unref(&service);
	return err < 0 ? cmd_storage_error(c, err) : 0;
}

static const struct mk_arg count_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain whose rooms these are" }, { 0 } };
COMMAND_AT(MK_CMD_THIS_REGION, count, "muc-light count", "GET /domains/{domain}/light-rooms/count",
	"Counts the rooms of a domain.", count_args, .result = "count:int")
{
	const struct light_conf *conf = mk_inst_conf(i);
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	struct mk_jid *service;
	uint64_t n = 0;
	int err = 0;

	if (mk_domain_type(domain) == NULL ||
	    mk_claim_address(conf->host, mk_jid_domain(domain), &service) < 0)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(domain));
	if (!mk_cmd_pass_on(c, st, service) && (err = rooms_count_all(st, service, &n)) == 0)
		mk_cmd_int(c, "count", (int64_t)n);
	mk_jid_unref(&service);
	return err < 0 ? cmd_storage_error(c, err) : 0;
}

#define INFO "room, name, members:int, version:int, subject, data:object"

static const struct mk_arg room_args[] = { ROOM_ARG, { 0 } };
COMMAND(info, "muc-light info", "GET /light-rooms/{room}",
	"Shows a room: its title, its data, its version, and the number of its members.", room_args,
	.result = INFO)
{
	int err;
	struct room *r = read_room(c, st, &err);

	if (r == NULL)
		return err;
	const struct mk_str subject = field_of(i, r, "subject");
	struct mk_json *fields = mk_json_object();

	json_put_text(fields, "room", mk_jid_full(r->jid));
	json_put_str(fields, "name", field_of(i, r, "roomname"));
	mk_json_put(fields, "members", mk_json_new_int(r->occupants.n));
	mk_json_put(fields, "version", mk_json_new_int(r->version));
	mk_json_put(fields, "subject", subject.p != NULL ? mk_json_new_text(subject) : mk_json_new_null());
	mk_json_put(fields, "data", json_object_in(field_of(i, r, "data")));
	room_unref(&r);
	return cmd_record(c, fields);
}

static const struct mk_arg set_args[] = { ROOM_ARG, DETAILS_ARGS, { 0 } };
COMMAND(set, "muc-light set", "PATCH /light-rooms/{room}", "Changes a room's title, or replaces its data.",
	set_args, .result = NULL)
{
	return change_details(i, c, st, NULL);
}

/* profiles has one for each member, or is NULL. Takes r. */
static int list_members(struct mk_cmd *c, struct room *r, const struct mk_profile *profiles)
{
	for (uint32_t k = 0; k < r->occupants.n; k++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "jid", mk_jid_full(r->occupants.v[k].jid));
		mk_cmd_str(c, "affiliation", aff_name((enum aff)r->occupants.v[k].is));
		if (profiles != NULL) {
			mk_cmd_str(c, "name", profiles[k].name);
			mk_cmd_str(c, "picture", profiles[k].picture);
		}
	}
	room_unref(&r);
	return 0;
}

static const struct mk_arg affil_args[] = { ROOM_ARG,
	{ "jid", MK_ARG_JID | MK_ARG_ANYBODY, true, "the user whose affiliation to change" },
	{ "affiliation", MK_ARG_TEXT, true, "owner, member, or none, which removes the user" },
	FORCE_ARG, { 0 } };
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
		if (is != AFF_NONE && (err = cmd_check_name(c, st, jid, true)) < 0)
			return err;
		w = wish_of(c, AFFILIATE);
		w.must_add = true;
		bare = mk_jid_to_bare(jid);
		affs_add(&w.affs, bare, is, 0);
		mk_jid_unref(&bare);
		return wanted(i, c, st, &w);
	}
	r = read_room(c, st, &err);
	return r != NULL ? list_members(c, r, NULL) : err;
}

static const struct mk_arg config_args[] = { ROOM_ARG,
	{ "fields", MK_ARG_WORDS, true, "FIELD=VALUE to set: roomname=Tea; or a JSON object" }, { 0 } };
COMMAND(config, "muc-light config", "GET /light-rooms/{room}/config; PATCH /light-rooms/{room}/config",
	"Shows the configuration of a room, or changes it.", config_args, .result = "[field, value]")
{
	const struct light_conf *conf = mk_inst_conf(i);
	struct wish w;
	struct mk_elem *all;
	struct room *r;
	int err;
	const struct mk_elem *fields = read_fields(i, c, st, &err);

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
	{ "fields", MK_ARG_WORDS, true, "FIELD=VALUE, as for muc-light config" }, FORCE_ARG, { 0 } };
COMMAND(create, "muc-light create", "POST /light-rooms", "Creates a room.", create_args)
{
	struct wish w;
	int err;
	const struct mk_elem *fields = read_fields(i, c, st, &err);

	if (err < 0 || (err = cmd_check_name(c, st, mk_cmd_arg_jid(c, "owner"), false)) < 0)
		return err;
	w = wish_of(c, CREATE);
	w.by = mk_jid_to_bare(mk_cmd_arg_jid(c, "owner"));
	w.config = fields;
	return wanted(i, c, st, &w);
}

static const struct mk_arg destroy_args[] = { ROOM_ARG,
	{ "dry-run", MK_ARG_FLAG, true, "only show the room" }, { 0 } };
COMMAND(destroy, "muc-light destroy", "DELETE /light-rooms/{room}",
	"Destroys a room and its archive. Members keep their copies of its messages until 'mam purge'.",
	destroy_args, .result = INFO)
{
	if (mk_cmd_flag(c, "dry-run"))
		return run_info(i, c, st);
	struct wish w = wish_of(c, DESTROY);

	return wanted(i, c, st, &w);
}

#define ID_ARG { "id", MK_ARG_TEXT, false, "the message's id in the room" }

static const struct mk_arg delete_args[] = { ROOM_ARG, ID_ARG, { 0 } };
COMMAND(delete, "muc-light delete-message", "DELETE /light-rooms/{room}/messages/{id}",
	"Deletes a message for everybody, also after its author has left.", delete_args)
{
	int err;
	struct room *r = read_room(c, st, &err);

	return r != NULL ? moderate(i, c, st, r) : err;
}

/* ---- in the name of a member ------------------------------------------------------------------ */

#define MEMBER_COMMAND(id, words, route, text, arg_list, ...) \
	COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT, MK_CMD_HOME, id, words, route, text, arg_list, \
		__VA_ARGS__)
/* The room comes first, so that the command runs at its home. */
#define MEMBER_ARGS { "room", MK_ARG_JID | MK_ARG_ANYBODY, false, "the room's address" }, \
	{ "user", MK_ARG_JID, false, "the bare JID of a member" }

/* A room must not write to itself. */
static bool is_user(struct mk_inst *i, const struct mk_jid *j)
{
	return mk_jid_local(j).n != 0 && mk_jid_is_bare(j) && !mk_claim_is_of(i, j);
}

/* Whether the asker may learn that a room exists which the user is not in. */
static bool may_know(struct mk_inst *i, const struct mk_cmd *c)
{
	const struct mk_cmd_asker *asker = mk_cmd_asked_by(c);

	return mk_workaround(i, &wa_existence) || (asker->account == NULL && (asker->domain == NULL ||
		mk_str_eq(mk_jid_domain(asker->domain), mk_claim_domain(mk_cmd_arg_jid(c, "room")))));
}

/* The room, if the user is in it; NULL after a failure that is told. */
static struct room *read_own_room(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, bool with_others,
	int *err)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	struct room *r = read_room_with(c, st, with_others ? NULL : user, err);

	if (r == NULL || affs_of(&r->occupants, user) != AFF_NONE)
		return r;
	room_unref(&r);
	*err = may_know(i, c) ? mk_cmd_fail(c, -MK_ECONFLICT, "%s is not in the room", mk_jid_full(user))
		: mk_cmd_fail(c, -MK_ENOENT, "there is no such room");
	return NULL;
}

static const struct mk_arg member_args[] = { MEMBER_ARGS, { 0 } };
MEMBER_COMMAND(member, "muc-light member", "GET /accounts/{user}/light-rooms/{room}",
	"Tells what a user is in a room, and its title and data. It fails if the user is not in it.",
	member_args, .result = "affiliation, name, data:object")
{
	int err;
	struct room *r = read_own_room(i, c, st, false, &err);

	if (r == NULL)
		return err;
	struct mk_json *fields = mk_json_object();

	json_put_text(fields, "affiliation", aff_name(affs_of(&r->occupants, mk_cmd_arg_jid(c, "user"))));
	json_put_str(fields, "name", field_of(i, r, "roomname"));
	mk_json_put(fields, "data", json_object_in(field_of(i, r, "data")));
	room_unref(&r);
	return cmd_record(c, fields);
}

static const struct mk_arg change_args[] = { MEMBER_ARGS, DETAILS_ARGS, { 0 } };
MEMBER_COMMAND(change, "muc-light change", "PATCH /accounts/{user}/light-rooms/{room}",
	"Lets a member change a room's title, or replace its data, as far as the room allows it.",
	change_args, .result = NULL)
{
	int err;
	struct room *r = read_own_room(i, c, st, false, &err);

	if (r == NULL)
		return err;
	room_unref(&r);
	return change_details(i, c, st, mk_cmd_arg_jid(c, "user"));
}

/* The creator may be among them. Only an administrator learns that a name has no account. */
static int add_first_member(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const char *address,
	struct wish *w)
{
	struct mk_jid *user = NULL;
	int err = 0;

	if (mk_jid_parsez(address, &user) < 0 || !is_user(i, user))
		err = mk_cmd_fail(c, -MK_EJID, "'members' must have only the bare addresses of users");
	else if (w->must_add)
		err = cmd_check_name(c, st, user, true);
	if (err == 0 && !mk_jid_eq(user, w->by))
		affs_add(&w->affs, user, AFF_MEMBER, 0);
	mk_jid_unref(&user);
	return err;
}

static int read_first_members(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct wish *w)
{
	const struct light_conf *conf = mk_inst_conf(i);
	const char *text = mk_cmd_arg(c, "members");
	struct mk_json *list = NULL;
	int err = 0;

	if (text == NULL)
		return 0;
	if (mk_json_read(mk_strz(text), NULL, &list) < 0 || mk_json_type_of(list) != MK_JSON_ARRAY)
		err = mk_cmd_fail(c, -MK_EINVAL, "'members' must be a JSON array");
	else if (mk_json_count(list) > (size_t)conf->max_occupants)
		err = mk_cmd_fail(c, -MK_ELIMIT, "a room has at most %d members", (int)conf->max_occupants);
	for (size_t k = 0; err == 0 && k < mk_json_count(list); k++)
		err = add_first_member(i, c, st, mk_json_text(mk_json_at(list, k), ""), w);
	mk_json_free(&list);
	return err;
}

/* At the service of the creator's domain. */
static int choose_address(struct mk_inst *i, struct mk_cmd *c, struct wish *w)
{
	const struct light_conf *conf = mk_inst_conf(i);
	const char *id = mk_cmd_arg(c, "id");
	struct mk_jid *service = NULL;
	char token[40];
	int err = mk_claim_address(conf->host, mk_jid_domain(w->by), &service);

	mk_token(token, sizeof token, 16);
	if (err == 0)
		err = mk_jid_make(mk_strz(id != NULL ? id : token), mk_jid_domain(service), MK_STR_NONE,
			&w->room);
	mk_jid_unref(&service);
	return err == 0 && mk_jid_local(w->room).n != 0 ? 0
		: mk_cmd_fail(c, -MK_EJID, "'id' can't stand before the '@' of an address");
}

static struct mk_json *read_creation(const struct mk_jid *room, const struct mk_elem *iq)
{
	struct mk_json *fields = mk_streq(mk_elem_attr(iq, "type"), "result") ? mk_json_object() : NULL;

	if (fields != NULL)
		json_put_text(fields, "room", mk_jid_full(room));
	return fields;
}

/* Firewall rules for the request of an XMPP app also have to stop this one. */
static int start_as_user(struct mk_inst *i, struct mk_cmd *c, const struct wish *w)
{
	struct mk_stanza *iq = mk_stanza_new(MK_IQ, "set", w->by, w->room);
	struct mk_elem *query = mk_elem_add(mk_stanza_root(iq), "query", NS_CREATE);
	struct mk_elem *config = mk_elem_add(query, "configuration", NULL);

	for (const struct mk_elem *e = mk_elem_first(w->config); e != NULL; e = mk_elem_next(e))
		mk_elem_add_text(config, mk_elem_name(e), NULL, mk_elem_text(e));
	tell_affs(mk_elem_add(query, "occupants", NULL), &w->affs);
	return cmd_request(i, c, iq, read_creation);
}

static const struct mk_arg start_args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the account" }, DETAILS_ARGS,
	{ "members", MK_ARG_LIST | MK_ARG_PRIVATE, true, "the bare JIDs of the other members" },
	{ "id", MK_ARG_TEXT, true, "the part of its address before the '@' (random)" }, { 0 } };
COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT, MK_CMD_THIS_REGION, start, "muc-light start",
	"POST /accounts/{user}/light-rooms", "Creates a room that an account owns, with its first members.",
	start_args, .result = "room")
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);

	if (user == NULL)
		return -MK_EINVAL;
	const bool is_backend = mk_cmd_asked_by(c)->account == NULL;
	struct wish w = { .what = CREATE, .by = mk_jid_ref(user), .must_add = is_backend };
	int err = choose_address(i, c, &w);

	if (err < 0 || mk_cmd_pass_on(c, st, is_backend ? w.room : user) ||
	    (err = read_details(c, st, &w)) < 0 || (err = read_first_members(i, c, st, &w)) < 0)
		goto end;
	if (is_backend) {
		const char *room = mk_arena_strdup(mk_store_arena(st), mk_jid_full(w.room));

		if ((err = wanted(i, c, st, &w)) == 0)
			mk_cmd_str(c, "room", room);
		return err;
	}
	if ((err = admit(c, &w)) == 0)
		err = start_as_user(i, c, &w);
end:
	wish_clear(&w);
	return err;
}

static const struct mk_arg joined_args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the account" },
	{ "after", MK_ARG_JID | MK_ARG_ANYBODY, true, "begin after this room" },
	{ "limit", MK_ARG_INT, true, "the largest number of rooms (100)" }, { 0 } };
COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT, MK_CMD_THIS_REGION, joined, "muc-light joined",
	"GET /accounts/{user}/light-rooms", "Lists the rooms of an account's own domain that it is in.",
	joined_args, .result = "[room, name]")
{
	return run_list(i, c, st);
}

MEMBER_COMMAND(members, "muc-light members", "GET /accounts/{user}/light-rooms/{room}/members",
	"Lists the members of a room with their names and pictures, for one of them.", member_args,
	.result = "[jid, affiliation, name, picture]")
{
	int err;
	struct room *r = read_own_room(i, c, st, true, &err);

	if (r == NULL)
		return err;
	struct mk_profile *profiles = mk_arena_alloc(mk_store_arena(st), r->occupants.n * sizeof *profiles);

	for (uint32_t k = 0; k < r->occupants.n; k++)
		profiles[k].jid = r->occupants.v[k].jid;
	err = mk_profiles_read(st, mk_cmd_arg_jid(c, "user"), profiles, r->occupants.n);
	if (err == 0)
		return list_members(c, r, profiles);
	room_unref(&r);
	return cmd_storage_error(c, err);
}

/* Lets the user add somebody (AFF_MEMBER) or remove him (AFF_NONE), unless he is in or out already. */
static int move_member(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *whom,
	enum aff to)
{
	int err;
	struct room *r = read_own_room(i, c, st, true, &err);

	if (r == NULL)
		return err;
	const bool is_in = affs_of(&r->occupants, whom) != AFF_NONE;

	room_unref(&r);
	if (is_in == (to != AFF_NONE))
		return 0;
	struct wish w = wish_of(c, AFFILIATE);
	struct mk_jid *bare = mk_jid_to_bare(whom);

	w.by = mk_jid_to_bare(mk_cmd_arg_jid(c, "user"));
	affs_add(&w.affs, bare, to, 0);
	mk_jid_unref(&bare);
	return wanted(i, c, st, &w);
}

static int not_a_user(struct mk_cmd *c, const struct mk_jid *j)
{
	return mk_cmd_fail(c, -MK_EJID, "%s is not the address of a user", mk_jid_full(j));
}

MEMBER_COMMAND(leave, "muc-light leave", "DELETE /accounts/{user}/light-rooms/{room}",
	"Lets a member leave a room.", member_args, .result = NULL)
{
	return move_member(i, c, st, mk_cmd_arg_jid(c, "user"), AFF_NONE);
}

static const struct mk_arg kick_args[] = { MEMBER_ARGS,
	{ "member", MK_ARG_JID | MK_ARG_ANYBODY, false, "the user to remove" }, { 0 } };
MEMBER_COMMAND(kick, "muc-light kick", "DELETE /accounts/{user}/light-rooms/{room}/members/{member}",
	"Lets an owner remove a member. For somebody who is not in the room, it does nothing.", kick_args,
	.result = NULL)
{
	const struct mk_jid *member = mk_cmd_arg_jid(c, "member");

	return is_user(i, member) ? move_member(i, c, st, member, AFF_NONE) : not_a_user(c, member);
}

static const struct mk_arg moderate_args[] = { MEMBER_ARGS, ID_ARG, { 0 } };
MEMBER_COMMAND(moderate, "muc-light moderate", "DELETE /accounts/{user}/light-rooms/{room}/messages/{id}",
	"Lets an owner delete anybody's message for everybody.", moderate_args, .result = NULL)
{
	int err;
	struct room *r = read_own_room(i, c, st, true, &err);

	if (r == NULL)
		return err;
	if (affs_of(&r->occupants, mk_cmd_arg_jid(c, "user")) == AFF_OWNER)
		return moderate(i, c, st, r);
	room_unref(&r);
	return mk_cmd_fail(c, -MK_EPERM, "only an owner of the room may do that");
}

static const struct mk_arg invite_args[] = { MEMBER_ARGS,
	{ "guest", MK_ARG_JID | MK_ARG_ANYBODY, false, "the user to add" }, { 0 } };
MEMBER_COMMAND(invite, "muc-light invite", "POST /accounts/{user}/light-rooms/{room}/members",
	"Lets a member add a user, as far as the room and that user's block lists allow it. Somebody who is "
	"in the room already keeps their affiliation.", invite_args, .result = NULL)
{
	const struct mk_jid *guest = mk_cmd_arg_jid(c, "guest");

	return is_user(i, guest) ? move_member(i, c, st, guest, AFF_MEMBER) : not_a_user(c, guest);
}

static const struct mk_arg configure_args[] = { MEMBER_ARGS,
	{ "fields", MK_ARG_WORDS, true, "FIELD=VALUE, as for muc-light config" }, { 0 } };
MEMBER_COMMAND(configure, "muc-light configure", "PATCH /accounts/{user}/light-rooms/{room}/config",
	"Lets a member change the configuration of a room, as far as the room allows it.", configure_args,
	.result = NULL)
{
	const struct mk_elem *fields;
	struct wish w;
	int err;
	struct room *r = read_own_room(i, c, st, false, &err);

	if (r == NULL)
		return err;
	room_unref(&r);
	fields = read_fields(i, c, st, &err);
	if (fields == NULL)
		return err;
	w = wish_of(c, CONFIGURE);
	w.by = mk_jid_ref(mk_cmd_arg_jid(c, "user"));
	w.config = fields;
	return wanted(i, c, st, &w);
}

const struct mk_command *const light_commands[] = { &command_list, &command_count, &command_member,
	&command_invite, &command_configure, &command_info, &command_affiliation,
	&command_config, &command_create, &command_destroy, &command_delete, &command_joined,
	&command_members, &command_leave, &command_moderate, &command_set, &command_change, &command_start,
	&command_kick, NULL };
