/*
 * vcard/profile.c - a profile, as apps have it by HTTP: a name, a picture's URL, and the app's own data
 *
 * The first two are FN and PHOTO/EXTVAL of the vCard. The data is not public, so it is in private storage.
 */
#include "vcard.h"

#include <meerkat/batched.h>
#include <meerkat/rights.h>
#include <meerkat/running.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/svc/private.h>

#include "../lib/command-results/account_request.h"
#include "../lib/command-results/command_results.h"

#define NS_DATA "urn:meerkat:profile:0"
#define NS_UPLOAD "urn:xmpp:http:upload:0"
#define DATA_BYTES 4096

/* ---- in lists -------------------------------------------------------------------------------- */

struct way {
	const struct mk_jid *viewer, *person;
	bool is_barred;
};

static bool ask_guard(struct mk_inst *giver, const void *fns, void *way)
{
	struct way *w = way;

	w->is_barred = ((const struct mk_send_guard_svc *)fns)->stops_all(giver, w->viewer, w->person);
	return !w->is_barred;
}

/* Whether a request for the vCard would reach it: 1, 0, or an error. */
static int is_visible(struct mk_inst *i, struct mk_store *st, const struct mk_jid *viewer,
	const struct mk_jid *person)
{
	struct way w = { viewer, person, false };

	if (viewer == NULL || mk_jid_bare_eq(viewer, person))
		return 1;
	mk_service_each(i, mk_jid_domain(viewer), MK_SEND_GUARD, 1, ask_guard, &w);
	return w.is_barred ? 0 : mk_blocking_check(i, st, person, viewer, MK_BLOCKING_IQ_IN);
}

struct list {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *viewer;
	struct mk_profile *const *profiles;
};

static int hide_if_barred(void *list, uint32_t k)
{
	const struct list *l = list;
	struct mk_profile *p = l->profiles[k];
	const int r = p->name != NULL || p->picture != NULL ? is_visible(l->inst, l->st, l->viewer, p->jid)
							    : 1;

	if (r != 1)
		p->name = p->picture = NULL;
	return r;
}

static int read_profiles(struct mk_inst *i, struct mk_store *st, const struct mk_jid *viewer,
	struct mk_profile *const *profiles, uint32_t n)
{
	const struct mk_jid *people[MK_PROFILES_BATCH];
	const int r = store_profiles(st, profiles, n);

	for (uint32_t k = 0; k < n; k++)
		people[k] = profiles[k]->jid;
	return r < 0
		? r
		: mk_each_batched(st, people, n, hide_if_barred, &(struct list){ i, st, viewer, profiles });
}

/* ---- her own --------------------------------------------------------------------------------- */

static struct mk_json *text_or_null(const char *text)
{
	return text != NULL ? mk_json_new_text(mk_strz(text)) : mk_json_new_null();
}

static struct mk_json *json_of(const struct mk_profile *p)
{
	struct mk_json *fields = mk_json_object();

	json_put_text(fields, "jid", mk_jid_full(p->jid));
	mk_json_put(fields, "name", text_or_null(p->name));
	mk_json_put(fields, "picture", text_or_null(p->picture));
	return fields;
}

static int show(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_profile p = { .jid = user };
	struct mk_inst *giver;
	const struct mk_private_svc *svc = mk_service_get(i, "private", 1, &giver);
	struct mk_elem *data = NULL;
	int r = store_profiles(st, (struct mk_profile *[]){ &p }, 1);

	if (r == 0 && svc != NULL)
		r = svc->get(giver, st, user, "data", NS_DATA, &data);
	if (r < 0 && r != -MK_ENOENT)
		return cmd_no_storage(c);
	struct mk_json *fields = json_of(&p);

	mk_json_put(fields, "data", json_object_in(data != NULL ? mk_elem_text(data) : MK_STR_NONE));
	return cmd_record(c, fields);
}

/* A form may send the name along that she has anyway. */
static int check_unchanged(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user, const char *name)
{
	struct mk_profile now = { .jid = user };

	if (store_profiles(st, (struct mk_profile *[]){ &now }, 1) < 0)
		return cmd_no_storage(c);
	return mk_streq(name, now.name != NULL ? now.name : "")
		? 0
		: mk_cmd_fail(c, -MK_EPERM, "on this server users can't change their names");
}

static int store_data(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user,
	const char *data)
{
	struct mk_inst *giver;
	const struct mk_private_svc *svc = mk_service_get(i, "private", 1, &giver);
	struct mk_elem *e = mk_elem_new(mk_store_arena(st), "data", NS_DATA);

	if (svc == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "'data' needs the plugin private");
	mk_elem_text_add(e, mk_strz(data));
	const int r = user != NULL ? svc->set(giver, st, user, e) : 0;

	if (r == -MK_ELIMIT)
		return mk_cmd_fail(c, r, "the account has too many private elements");
	return r < 0 ? cmd_no_storage(c) : 0;
}

static int update(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user)
{
	const char *name, *picture, *data = mk_cmd_arg(c, "data");
	int r = cmd_arg_text(c, "name", MK_PROFILE_NAME_BYTES, &name);

	if (r < 0 || (r = cmd_arg_text(c, "picture", MK_PROFILE_PICTURE_BYTES, &picture)) < 0)
		return r;
	if (!mk_streq(data, "") && (r = cmd_arg_object(c, mk_store_arena(st), "data", DATA_BYTES, &data)) < 0)
		return r;
	if (name != NULL && strpbrk(name, "\t\r\n") != NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "'name' must be one line");
	if (picture != NULL && *picture != '\0' && !fields_is_picture(picture))
		return mk_cmd_fail(c, -MK_EINVAL,
			"'picture' must be an https or http URL without a password");
	if (user != NULL && name != NULL && mk_cmd_asked_by(c)->account != NULL && has_fixed_names(i)) {
		if ((r = check_unchanged(c, st, user, name)) < 0)
			return r;
		name = NULL;
	}
	if (data != NULL && (r = store_data(i, c, st, user, data)) < 0)
		return r;
	if (user == NULL || (name == NULL && picture == NULL))
		return 0;
	return store_update(i, st, user, name, picture) < 0 ? cmd_no_storage(c) : 0;
}

const struct mk_profiles_svc profiles_service = { sizeof profiles_service, read_profiles, update,
	has_fixed_names };

static int run_profile(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);

	return user != NULL ? show(i, c, st, user) : -MK_EINVAL;
}

static int run_update(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	const int r = user != NULL ? update(i, c, st, user) : -MK_EINVAL;

	return r < 0 ? r : show(i, c, st, user);
}

/* ---- somebody else's ------------------------------------------------------------------------- */

/* XEP-0054 has one answer for a missing vCard, a missing account, and a block. So does this. */
static struct mk_json *read_vcard(const struct mk_jid *person, const struct mk_elem *iq)
{
	const struct mk_elem *error = mk_elem_child(iq, "error", NULL);
	const struct mk_elem *vcard = error == NULL ? mk_elem_child(iq, "vCard", NS_VCARD) : NULL;
	struct mk_profile p = { .jid = person };

	if (error != NULL && mk_elem_child(error, "service-unavailable", NULL) == NULL &&
		mk_elem_child(error, "item-not-found", NULL) == NULL)
		return NULL;
	if (vcard != NULL)
		fields_profile(mk_turn_arena(), vcard, &p);
	return json_of(&p);
}

static int run_lookup(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st), *person = mk_cmd_arg_jid(c, "person");

	if (user == NULL)
		return -MK_EINVAL;
	if (mk_jid_local(person).n == 0 || !mk_jid_is_bare(person))
		return mk_cmd_fail(c, -MK_EJID, "expected user@domain: %s", mk_jid_full(person));
	struct mk_stanza *iq = mk_stanza_new(MK_IQ, "get", user, person);

	mk_elem_add(mk_stanza_root(iq), "vCard", NS_VCARD);
	return cmd_request(i, c, iq, read_vcard);
}

/* ---- a place for the picture ----------------------------------------------------------------- */

static struct mk_json *read_slot(const struct mk_jid *, const struct mk_elem *iq)
{
	const struct mk_elem *slot = mk_elem_child(iq, "slot", NS_UPLOAD);
	const struct mk_elem *put = slot != NULL ? mk_elem_child(slot, "put", NULL) : NULL;
	const struct mk_elem *get = slot != NULL ? mk_elem_child(slot, "get", NULL) : NULL;

	if (put == NULL || get == NULL)
		return NULL;
	struct mk_json *fields = mk_json_object();

	json_put_text(fields, "put", mk_elem_attr(put, "url"));
	json_put_text(fields, "get", mk_elem_attr(get, "url"));
	return fields;
}

static int run_picture(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_jid *service = NULL;

	if (user == NULL)
		return -MK_EINVAL;
	if (mk_plugin_service("upload", user, &service) < 0)
		return mk_cmd_fail(c, -MK_ENOENT, "this needs the plugin upload");
	struct mk_stanza *iq = mk_stanza_new(MK_IQ, "get", user, service);
	struct mk_elem *request = mk_elem_add(mk_stanza_root(iq), "request", NS_UPLOAD);

	mk_jid_unref(&service);
	mk_elem_set(request, "filename", mk_cmd_arg(c, "filename"));
	mk_elem_set_int(request, "size", mk_cmd_arg_int(c, "size", 0));
	mk_elem_set(request, "content-type", mk_cmd_arg(c, "type"));
	mk_elem_add(request, "profile", "urn:xmpp:http:upload:purpose:0");
	return cmd_request(i, c, iq, read_slot);
}

/* ---- declarations ---------------------------------------------------------------------------- */

/* clang-format off */
#define USER { "user", MK_ARG_JID, false, "the bare JID of the account" }
static const struct mk_arg profile_args[] = { USER, { 0 } };
static const struct mk_arg update_args[] = { USER, MK_PROFILE_ARGS, { 0 } };
static const struct mk_arg lookup_args[] = { USER,
	{ "person", MK_ARG_JID | MK_ARG_ANYBODY, false, "whose profile it is" }, { 0 } };
static const struct mk_arg picture_args[] = { USER,
	{ "filename", MK_ARG_TEXT | MK_ARG_PRIVATE, false, "the file's name" },
	{ "size", MK_ARG_INT, false, "its size in bytes" },
	{ "type", MK_ARG_TEXT, true, "its media type, such as image/png" }, { 0 } };

#define COMMAND(verb, route, fields, text) \
	const struct mk_command command_##verb = { \
		.size = sizeof(struct mk_command), .name = "vcard " #verb, .doc = (text), .rest = (route), \
		.args = verb##_args, .result = (fields), .run = run_##verb, \
		.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT }
#define PUBLIC "jid, name, picture"

COMMAND(profile, "GET /accounts/{user}/profile", PUBLIC ", data:object",
	"Shows an account's name, its picture, and the app's own data.");
COMMAND(update, "PATCH /accounts/{user}/profile", PUBLIC ", data:object",
	"Changes parts of an account's profile. The vCard's other fields stay.");
COMMAND(lookup, "GET /accounts/{user}/profiles/{person}", PUBLIC,
	"Shows somebody's name and picture, as far as an account may read that vCard.");
COMMAND(picture, "POST /accounts/{user}/profile/picture", "put, get",
	"Gives the addresses for uploading a profile picture, which does not expire.");
/* clang-format on */
