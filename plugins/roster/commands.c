/*
 * roster/commands.c - meerkatctl roster ...
 *
 * In jobs. A change goes the way that a client's goes (roster_change): the user's
 * clients are told, and the home worker's copy stays right. A subscription has two
 * sides. If the contact has an account here, both are written; of a contact elsewhere
 * only the user's side can be.
 */
#include "roster.h"

#include <meerkat/address_state.h>
#include <meerkat/quota.h>

#include <meerkat/auth.h>
#include <meerkat/region.h>
#include <string.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/json-members/json_members.h"

static const char *const states[] = { "none", "to", "from", "both" };  /* by TO | FROM */

static int failed(struct mk_cmd *c, int r, const struct mk_jid *user)
{
	return mk_cmd_fail(c, r, "%s: %s", mk_jid_full(user), r == -MK_ELIMIT ? "the roster is full"
		: r == -MK_EPERM ? "this contact comes from another plugin" : "storage does not answer now");
}

/* The argument `contact`, bare, in the job's arena; NULL after a failure. */
static struct mk_jid *contact_arg(struct mk_cmd *c, const struct mk_jid *user)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "contact");

	if (!mk_jid_bare_eq(j, user))
		return mk_jid_to_bare(j);
	mk_cmd_fail(c, -MK_EINVAL, "a user can't be their own contact");
	return NULL;
}

/* ---- both sides of a subscription ---------------------------------------------------- */

struct wish {
	bool has_state;
	uint32_t state;                /* TO, FROM                              */
	const char *name;              /* NULL: as it is                        */
	const char *const *groups;     /* NULL: as they are                     */
	uint32_t groups_n;
	uint32_t old;                  /* out: the flags before                 */
};

static int grant(struct mk_roster_item *item, void *arg)
{
	struct wish *w = arg;

	w->old = item->flags;
	if (w->has_state) {
		item->flags = (item->flags & MK_ROSTER_APPROVED) | w->state;
		item->request = MK_STR_NONE;
	}
	item->flags |= MK_ROSTER_LISTED;
	if (w->name != NULL)
		item->name = *w->name != '\0' ? w->name : NULL;
	if (w->groups != NULL) {
		item->groups = w->groups;
		item->groups_n = w->groups_n;
	}
	return MK_ROSTER_PUSH;
}

/* Runs at the home of the presence's owner, after its roster has changed. The bytes name the contact
 * who gains or loses access. */
static void on_seen(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	struct mk_jid *who = NULL;

	if (e == NULL || mk_jid_parse(m->bytes, &who) < 0)
		return;
	roster_send_presence(i, e, who, strcmp(m->name, "seen") == 0);
	mk_jid_unref(&who);
}

/* ---- for `account usage`; table.c enforces the limits ------------------------------------ */

static int count_contacts(struct mk_inst *, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct roster_state s = { 0 };
	int r = roster_state_get(st, account, &s);

	out->count = s.items;
	return r;
}

static int count_requests(struct mk_inst *, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct roster_state s = { 0 };
	int r = roster_state_get(st, account, &s);

	out->count = s.requests;
	return r;
}

static const struct mk_quota contacts_quota = { .size = sizeof contacts_quota, .name = "contacts",
	.what = "contacts", .count_setting = "max_items", .measure = count_contacts };
static const struct mk_quota requests_quota = { .size = sizeof requests_quota, .flags = MK_QUOTA_ZERO_FORBIDS,
	.name = "requests", .what = "subscription requests", .count_setting = "max_requests",
	.measure = count_requests };

int roster_commands_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, "seen", 1, on_seen);

	if (r >= 0)
		r = mk_quota_add(i, &contacts_quota);
	if (r >= 0)
		r = mk_quota_add(i, &requests_quota);
	return r < 0 ? r : mk_cluster_handle(i, "unseen", 1, on_seen);
}

/* had, has: whether `who` could see the presence of `seen` before, and can now. */
static void tell(struct mk_inst *i, const struct mk_jid *seen, const struct mk_jid *who, bool had,
	bool has)
{
	if (had != has)
		mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = has ? "seen" : "unseen", .node = MK_CLUSTER_HOME,
			.about = seen, .bytes = mk_jid_bare(who) });
}

/* The contact's side of write_sides, in the contact's region. */
int roster_mirror(struct mk_inst *i, struct mk_store *st, const struct mk_jid *contact,
	const struct mk_jid *user, uint32_t state)
{
	struct wish w = { .has_state = true, .state = state };
	const int has_owner = mk_address_has_owner(st, contact);

	if (has_owner <= 0)
		return has_owner;
	return roster_change(i, st, contact, user, grant, &w, NULL);
}

/* Presence waits until both sides are written, so that clients get the push of a new contact first. */
static int write_side(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_jid *other, struct wish *w)
{
	struct mk_roster_change *c = NULL;
	int r = roster_change(i, st, owner, other, grant, w, &c);

	if (c != NULL) {
		c->defers_presence = true;
		roster_apply_later(i, &c);
	}
	return r;
}

static int write_sides(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, struct wish *w)
{
	struct mk_inst *theirs = NULL;
	struct wish mirror = { .has_state = true };
	const int has_owner =
		w->has_state && !mk_region_is_remote(contact) ? mk_address_has_owner(st, contact) : 0;
	int r = has_owner >= 0 ? write_side(i, st, user, contact, w) : -MK_EAGAIN;

	if (r < 0 || !w->has_state)
		return r;
	mirror.state = (w->state & MK_ROSTER_TO ? MK_ROSTER_FROM : 0) |
	               (w->state & MK_ROSTER_FROM ? MK_ROSTER_TO : 0);
	if (mk_region_is_remote(contact))
		roster_region_mirror(contact, user, mirror.state);
	else if (has_owner > 0)
		theirs = giver_at(mk_jid_domain(contact), "roster");
	if (theirs != NULL)
		r = write_side(theirs, st, contact, user, &mirror);
	tell(i, user, contact, w->old & MK_ROSTER_FROM, w->state & MK_ROSTER_FROM);
	if (theirs != NULL && r >= 0)
		tell(theirs, contact, user, mirror.old & MK_ROSTER_FROM, mirror.state & MK_ROSTER_FROM);
	return r;
}

static void state_arg(struct mk_cmd *c, struct wish *w)
{
	const char *z = mk_cmd_arg(c, "subscription");

	for (uint32_t k = 0; z != NULL && k < 4; k++)
		if (strcmp(states[k], z) == 0) {
			w->has_state = true;
			w->state = k;  /* MK_ROSTER_TO is 1, MK_ROSTER_FROM 2   */
		}
}

static int put(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct wish *w)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_jid *contact = user != NULL ? contact_arg(c, user) : NULL;
	int r;

	if (contact == NULL)
		return -MK_EINVAL;
	state_arg(c, w);
	if ((r = write_sides(i, st, user, contact, w)) < 0)
		failed(c, r, user);
	mk_jid_unref(&contact);
	return r;
}

/* ---- the commands -------------------------------------------------------------------- */

/* Names with commas between them; as a JSON array if that could be misread. */
static const char *groups_text(struct mk_arena *a, const struct mk_roster_item *item)
{
	bool is_plain = item->groups_n == 0 || *item->groups[0] != '[';
	struct mk_json *list;
	const char *text = "";

	for (uint32_t k = 0; k < item->groups_n; k++)
		is_plain = is_plain && strchr(item->groups[k], ',') == NULL;
	for (uint32_t k = 0; is_plain && k < item->groups_n; k++)
		text = mk_arena_printf(a, "%s%s%s", text, k != 0 ? "," : "", item->groups[k]);
	if (is_plain)
		return text;
	list = mk_json_array();
	for (uint32_t k = 0; k < item->groups_n; k++)
		json_put_text(list, NULL, item->groups[k]);
	text = json_finish(a, &list).p;
	return text;
}

static void list_one(const struct mk_roster_item *item, void *arg)
{
	struct mk_cmd *c = arg;
	struct mk_arena *a = mk_arena_new();

	mk_cmd_row(c);
	mk_cmd_str(c, "contact", item->contact);
	mk_cmd_str(c, "subscription", states[item->flags & (MK_ROSTER_TO | MK_ROSTER_FROM)]);
	mk_cmd_str(c, "waits_for", item->flags & MK_ROSTER_ASK ? "contact"
		: item->flags & MK_ROSTER_PENDING ? "user" : NULL);
	mk_cmd_str(c, "name", item->name);
	mk_cmd_str(c, "groups", groups_text(a, item));
	mk_arena_free(&a);
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	const struct mk_jid *contact = mk_cmd_arg_jid(c, "contact");
	struct mk_roster_item item;
	int r;

	if (user == NULL)
		return -MK_EINVAL;
	r = contact != NULL ? roster_get_all(i, st, user, contact, &item)
		: roster_items_all(i, st, user, true, UINT32_MAX, list_one, c);
	if (r < 0 && (contact == NULL || r != -MK_ENOENT))
		return failed(c, r, user);
	if (contact != NULL && r == 0 && item.flags != 0)
		list_one(&item, c);
	else if (contact != NULL)
		mk_cmd_none(c, "no such contact");
	return 0;
}

/* A name that is there already counts once. Beyond `most` + 1, the request is refused anyway. */
static void add_group(struct mk_arena *a, struct wish *w, const char **v, uint32_t most, struct mk_str name)
{
	uint32_t k = 0;

	while (k < w->groups_n && !mk_str_eqz(name, v[k]))
		k++;
	if (name.n != 0 && k == w->groups_n && k <= most)
		v[w->groups_n++] = mk_arena_strndup(a, name.p, name.n);
}

static bool is_list_of_texts(const struct mk_json *j)
{
	size_t k = 0;

	while (mk_json_type_of(j) == MK_JSON_ARRAY && mk_json_type_of(mk_json_at(j, k)) == MK_JSON_TEXT)
		k++;
	return mk_json_type_of(j) == MK_JSON_ARRAY && k == mk_json_count(j);
}

/* Names between commas, or a JSON array of them. */
static void groups_arg(struct mk_cmd *c, struct mk_store *st, uint32_t most, struct wish *w)
{
	const char *z = mk_cmd_arg(c, "groups");
	struct mk_arena *a = mk_store_arena(st);
	struct mk_json *list = NULL;
	const char **v;

	if (z == NULL)
		return;
	v = mk_arena_alloc(a, (strlen(z) / 2 + 2) * sizeof *v);
	if (*z == '[' && mk_json_read(mk_strz(z), NULL, &list) == 0 && is_list_of_texts(list)) {
		for (size_t k = 0; k < mk_json_count(list); k++)
			add_group(a, w, v, most, mk_strz(mk_json_text(mk_json_at(list, k), "")));
		z = "";
	}
	mk_json_free(&list);
	while (*z != '\0') {
		size_t n = strcspn(z, ",");
		add_group(a, w, v, most, (struct mk_str){ z, n });
		z += n + (z[n] == ',');
	}
	w->groups = v;
}

static bool is_too_long(const struct roster_conf *conf, const struct wish *w)
{
	size_t max = (size_t)conf->max_name;

	for (uint32_t k = 0; k < w->groups_n; k++)
		if (strlen(w->groups[k]) > max)
			return true;
	return w->name != NULL && strlen(w->name) > max;
}

static int run_add(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct roster_conf *conf = mk_inst_conf(i);
	struct wish w = { .name = mk_cmd_arg(c, "name") };

	groups_arg(c, st, (uint32_t)conf->max_groups, &w);
	if (w.groups_n > conf->max_groups)
		return mk_cmd_fail(c, -MK_ELIMIT, "a contact can be in %lld groups at most",
			(long long)conf->max_groups);
	if (is_too_long(conf, &w))
		return mk_cmd_fail(c, -MK_ELIMIT, "a name has %lld bytes at most",
			(long long)conf->max_name);
	return put(i, c, st, &w);
}

static int run_subscription(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct wish w = { 0 };
	return put(i, c, st, &w);
}

static int drop(struct mk_roster_item *item, void *)
{
	if (item->flags == 0)
		return -MK_ENOENT;
	item->flags = 0;
	return MK_ROSTER_WRITE;
}

static int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_jid *contact = user != NULL ? contact_arg(c, user) : NULL;
	int r;

	if (contact == NULL)
		return -MK_EINVAL;
	r = roster_change(i, st, user, contact, drop, NULL, NULL);
	if (r == -MK_ENOENT)
		mk_cmd_fail(c, r, "%s is not a contact of %s", mk_jid_full(contact), mk_jid_full(user));
	else if (r < 0)
		failed(c, r, user);
	mk_jid_unref(&contact);
	return r;
}

#define USER { "user", MK_ARG_JID, false, "the bare JID of the account" }
#define CONTACT { "contact", MK_ARG_JID, false, "the contact's JID" }
#define STATE "both: each sees when the other is online; to: the user sees the contact; " \
	"from: the contact sees the user; none"
static const struct mk_arg args_list[] = { USER,
	{ "contact", MK_ARG_JID | MK_ARG_ANYBODY, true, "only this contact" }, { 0 } };
static const struct mk_arg args_remove[] = { USER,
	{ "contact", MK_ARG_JID | MK_ARG_ANYBODY, false, "the contact's JID" }, { 0 } };
static const struct mk_arg args_add[] = { USER, CONTACT,
	{ "name", MK_ARG_TEXT, true, "what the user calls the contact" },
	{ "groups", MK_ARG_TEXT, true, "names of groups, with commas between them, or as a JSON array" },
	{ "subscription", MK_ARG_TEXT, true, STATE }, { 0 } };
static const struct mk_arg args_subscription[] = { USER, CONTACT,
	{ "subscription", MK_ARG_TEXT, false, STATE }, { 0 } };

static const struct mk_arg_values values[] = {
	{ "subscription", "none|to|from|both", NULL, NULL }, { 0 }
};

#define COMMAND(id, words, route, whom, text, ...)                             \
	static const struct mk_command command_##id = { .size = sizeof(struct mk_command), \
		.name = (words), .rest = (route), .doc = (text), .args = args_##id, .values = values, \
		.run = run_##id, .who = (whom), __VA_ARGS__ }
#define USERS_TOO (MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT)
COMMAND(list, "roster list", "GET /accounts/{user}/contacts", USERS_TOO, "A user's contacts.",
	.result = "[contact, subscription, waits_for, name, groups]");
COMMAND(add, "roster add", "PUT /accounts/{user}/contacts/{contact}", MK_CMD_FOR_DOMAIN,
	"Adds a contact to a user's roster, or changes one.");
COMMAND(remove, "roster remove", "DELETE /accounts/{user}/contacts/{contact}", USERS_TOO,
	"Removes a contact from a user's roster, and their subscriptions.");
COMMAND(subscription, "roster subscription", "PUT /accounts/{user}/contacts/{contact}/subscription",
	MK_CMD_FOR_DOMAIN,
	"Sets who of two users sees the other's presence, without asking them.");

const struct mk_command *const roster_commands[] = { &command_list, &command_add, &command_remove,
	&command_subscription, NULL };
