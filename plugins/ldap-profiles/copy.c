/*
 * ldap-profiles/copy.c - stores profiles, shows them, and keeps users from changing them
 *
 * Everybody can read a stored vCard, so private fields are only in our table, and are added for each asker.
 */
#include "copy.h"

#include <meerkat/status.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/svc/vcard.h>

#define NS_NICK "http://jabber.org/protocol/nick"

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "digest", MK_INT, 0 },
	{ "standing", MK_INT, 0 },
	{ "profile", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table copy_table = { .size = sizeof copy_table, .version = 1, .name = "ldap_profile",
	.columns = columns, .flags = MK_TABLE_OWNED, .needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "profile", MK_ADDRESS_KEPT, "another user's vCard" }) };

#define KEY(user) mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user))

int copy_get(struct mk_store *st, const struct mk_jid *user, struct copy *out)
{
	const struct mk_value key[] = { KEY(user) };
	struct mk_row row;
	int r = mk_store_code(mk_get(st, &copy_table, key, &row));

	if (r == 0)
		*out = (struct copy){ (uint64_t)row.v[C_DIGEST].as.i, (enum standing)row.v[C_STANDING].as.i,
			profile_read(mk_store_arena(st), mk_value_str(&row.v[C_PROFILE])) };
	return r;
}

int copy_put(struct mk_store *st, const struct mk_jid *user, const struct copy *c)
{
	const struct mk_value v[C_COUNT] = { KEY(user), mk_int((int64_t)c->digest), mk_int(c->standing),
		mk_text(profile_write(mk_store_arena(st), &c->profile)) };

	return mk_store_code(mk_put(st, &copy_table, v, MK_ANY));
}

int copy_delete(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_value key[] = { KEY(user) };
	int r = mk_store_code(mk_delete(st, &copy_table, key));

	return r == -MK_ENOENT ? 0 : r;
}

/* 1 if the user is a current person of the directory, else 0 or an error. */
static int get_current(struct mk_store *st, const struct mk_jid *user, struct copy *out)
{
	int r = copy_get(st, user, out);

	return r == 0 ? out->standing == CURRENT : r == -MK_ENOENT ? 0 : r;
}

/* ---- the nickname in PEP (XEP-0172), which apps show in place of the address --------------------- */

static struct mk_str nickname_of(const struct profile *p)
{
	return p->field[p->field[F_NICKNAME].n != 0 ? F_NICKNAME : F_NAME];
}

static int publish_nickname(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str old, struct mk_str now)
{
	static const struct mk_pubsub_option open[] = { { "access_model", "open" },
		{ "persist_items", "true" }, { "max_items", "1" } };
	struct mk_inst *pi;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &pi);
	struct mk_pubsub_item last = { .size = sizeof last, .id = "current" };
	struct mk_elem *nick = mk_elem_new(mk_store_arena(st), "nick", NS_NICK);
	int r = svc != NULL ? svc->get(pi, st, user, NS_NICK, NULL, &last) : 0;
	struct mk_str shown = r == 0 && last.payload != NULL ? mk_elem_text(last.payload) : MK_STR_NONE;

	if (svc == NULL || (r < 0 && r != -MK_ENOENT))
		return r;
	if (mk_str_eq(shown, now) || (now.n == 0 && !mk_str_eq(shown, old)))
		return 0;
	if (now.n != 0)
		mk_elem_text_add(nick, now);
	const struct mk_pubsub_item item = { .size = sizeof item, .id = last.id, .payload = nick };
	r = svc->publish(pi, st, user, NS_NICK, &item, open, 3, NULL);
	/* Her quota, or her own settings of the node, must not hold up the rest of her profile. */
	if (r < 0)
		mk_log(i, MK_INFO, "a nickname could not be published", "user=%s", mk_jid_full(user));
	return r == -MK_EAGAIN ? r : 0;
}

static bool wants(struct mk_inst *, const struct mk_jid *service, const char *node)
{
	return mk_jid_local(service).n != 0 && mk_streq(node, NS_NICK);
}

/* After a failure, the person's next full comparison (round.c) restores the nickname. */
static void nickname_changed(struct mk_inst *i, struct mk_store *st, enum mk_pubsub_event,
	const struct mk_jid *service, const char *, const struct mk_pubsub_item *,
	const struct mk_jid *by)
{
	struct copy c = { 0 };

	if (by != NULL && !mk_jid_is_bare(by) && get_current(st, service, &c) == 1)
		publish_nickname(i, st, service, MK_STR_NONE, nickname_of(&c.profile));
}

/* ---- the vCard ------------------------------------------------------------------------------- */

static const struct { enum field ours; enum mk_vcard_field theirs; } searched[] = {
	{ F_EMAIL, MK_VCARD_EMAIL }, { F_BIRTHDAY, MK_VCARD_BDAY }, { F_CITY, MK_VCARD_LOCALITY },
	{ F_COUNTRY, MK_VCARD_CTRY },
};

static struct mk_str searched_text(const struct profile *p, enum field f)
{
	return f == F_EMAIL && p->emails.n != 0 ? p->emails : p->field[f];
}

/* Those of the private fields by which colleagues can search. */
static struct mk_str private_words(struct mk_arena *a, const struct profile *p)
{
	const char *all = "";

	for (size_t k = 0; k < sizeof searched / sizeof *searched; k++) {
		struct mk_str text = searched_text(p, searched[k].ours);

		if (text.n != 0)
			all = mk_arena_printf(a, "%s %.*s", all, (int)text.n, text.p);
	}
	return mk_strz(all);
}

int copy_vcard(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_elem **out)
{
	struct mk_inst *vi;
	const struct mk_vcard_svc *svc = mk_service_get(i, "vcard", 1, &vi);
	struct mk_elem *stored = NULL;
	int r = svc != NULL ? svc->get(vi, st, user, &stored) : -MK_EAGAIN;

	*out = vcard_copy(mk_store_arena(st), stored);
	return r == -MK_ENOENT ? 0 : r;
}

int copy_publish(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct profile *old,
	const struct profile *now, const struct mk_elem *photo)
{
	struct mk_inst *vi;
	const struct mk_vcard_svc *svc = mk_service_get(i, "vcard", 1, &vi);
	struct mk_str words = private_words(mk_store_arena(st), now);
	bool differs = !mk_str_eq(words, private_words(mk_store_arena(st), old));
	struct mk_elem *vcard;
	int r = copy_vcard(i, st, user, &vcard);

	if (r < 0)
		return r;
	if (svc == NULL)
		return -MK_ENOENT;
	differs |= profile_withdraw(old, now, vcard);
	differs |= profile_apply(now, PUBLIC, vcard);
	differs |= photo != NULL && photo_apply(photo, vcard);
	r = differs ? svc->set_from(vi, st, user, vcard, i, words) : 0;
	if (r == 0)
		r = publish_nickname(i, st, user, nickname_of(old), nickname_of(now));
	return r < 0 ? r : differs;
}

static int merge(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *before, const struct mk_elem **vcard, struct mk_str *words_out)
{
	struct copy c = { 0 };
	int r = get_current(st, user, &c);

	if (r != 1)
		return r;
	struct mk_elem *merged = vcard_copy(mk_store_arena(st), *vcard);
	bool differs = profile_apply(&c.profile, PUBLIC, merged);

	differs |= c.profile.photo != 0 && photo_apply(photo_of(before), merged);
	if (differs)
		*vcard = merged;
	*words_out = private_words(mk_store_arena(st), &c.profile);
	return 0;
}

static bool is_colleague(const struct mk_jid *user, const struct mk_jid *asker)
{
	return asker != NULL && mk_str_eq(mk_jid_domain(user), mk_jid_domain(asker));
}

static int found(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *asker, struct mk_vcard_person *p)
{
	struct copy c = { 0 };
	int r = copy_get(st, user, &c);

	if (r < 0)
		return r == -MK_ENOENT ? 1 : r;
	for (size_t k = 0; k < sizeof searched / sizeof *searched && is_colleague(user, asker); k++)
		if (c.profile.field[searched[k].ours].n != 0)
			p->field[searched[k].theirs] = searched_text(&c.profile, searched[k].ours);
	return c.standing == CURRENT;
}

static int extend(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *asker, struct mk_elem **vcard)
{
	struct copy c = { 0 };
	int r = is_colleague(user, asker) ? get_current(st, user, &c) : 0;

	if (r != 1)
		return r;
	*vcard = vcard_copy(mk_store_arena(st), *vcard);
	profile_apply(&c.profile, PRIVATE, *vcard);
	return 0;
}

int copy_start(struct mk_inst *i)
{
	static const struct mk_vcard_source_svc source = { sizeof source, merge, found };
	static const struct mk_vcard_view_svc view = { sizeof view, extend };
	static const struct mk_pubsub_watch_svc watch = { sizeof watch, wants, nickname_changed };
	int r = mk_service_offer(i, "vcard-source", 1, &source);

	if (r == 0)
		r = mk_service_offer(i, "vcard-view", 1, &view);
	return r < 0 ? r : mk_service_offer(i, "pubsub-watch", 1, &watch);
}
