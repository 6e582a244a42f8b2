/*
 * muc/portable.c - import of rooms and registered nicknames
 *
 * They are represented as the requests that would create them: the configuration form, affiliation
 * lists, and the message that set the subject. A job removes what is unsupported, and submits the
 * rest as one operator request (ctl.c), so a new room is written as a whole. An existing room is
 * reconfigured as if by an owner, and its occupants are notified.
 */
#include "requests.h"

#include <meerkat/retention.h>
#include <meerkat/svc/groups.h>
#include <stdlib.h>

#include "export.h"
#include "nicks.h"

static bool is_error(const struct mk_elem *answer)
{
	return mk_streq(mk_elem_attr(answer, "type"), "error");
}

/* ---- what a room here can have -------------------------------------------------------------------- */

/* As fields of the form `to`. *has_gap is set if the password is left out. */
static void add_settings(struct mk_inst *i, struct mk_arena *a, const struct mk_elem *x, struct mk_elem *to,
	bool *has_gap, struct mk_portable *p)
{
	const struct config_limits l = muc_limits(i);

	mk_elem_set(to, ATTR_WAS_ANONYMOUS, mk_elem_attr(x, ATTR_WAS_ANONYMOUS));
	mk_elem_set(to, ATTR_OCCUPANT_KEY, mk_elem_attr(x, ATTR_OCCUPANT_KEY));
	for (struct mk_elem *f = mk_elem_first(x); f != NULL; f = mk_elem_next(f)) {
		struct mk_elem *alone = mk_elem_new(a, "x", MK_NS_FORM);
		struct form_jids admins = { 0 }, owners = { 0 };
		struct config c = { 0 };
		const char *var = mk_elem_attr(f, "var"), *why = NULL;
		if (!mk_elem_is(f, "field", MK_NS_FORM) || var == NULL || mk_streq(var, "FORM_TYPE") ||
		    mk_streq(var, "muc#roomconfig_persistentroom"))
			continue;
		mk_elem_add_copy(alone, f);
		const char *lacks = strncmp(var, "muc#", 4) != 0 ? form_find(var, &l).lacks : NULL;

		if (lacks != NULL) {
			mk_portable_left(p, 1, mk_arena_printf(a, "%.64s needs %s", var, lacks));
		} else if (form_apply(alone, &l, &c, &admins, &owners, &why) == 0) {
			mk_elem_add_copy(to, f);
			mk_portable_took(p, 1);
		} else {
			mk_portable_left(p, 1, mk_arena_printf(a, "%.64s: %s", var, why));
			*has_gap |= mk_streq(var, "muc#roomconfig_roomsecret");
		}
		config_clear(&c);
		form_jids_clear(&admins);
		form_jids_clear(&owners);
	}
}

/* Returns NULL, or the reason why the item is skipped. */
static const char *add_person(const struct muc_conf *c, const struct mk_elem *item, struct mk_elem *to,
	uint32_t n)
{
	const char *jid = mk_elem_attr(item, "jid"), *affil = mk_elem_attr(item, "affiliation");
	struct mk_jid *who = NULL;
	struct mk_elem *copy;
	enum affil a;

	if (jid == NULL || mk_jid_parsez(jid, &who) < 0)
		return "this is nobody's address";
	if (affil == NULL || !affil_parse(affil, &a) || (mk_jid_local(who).n == 0 && a >= AFFIL_ADMIN)) {
		mk_jid_unref(&who);
		return "there is no such affiliation for them";
	}
	if (c->max_affiliations != 0 && n >= c->max_affiliations) {
		mk_jid_unref(&who);
		return "a room may have no more affiliations (max_affiliations)";
	}
	copy = mk_elem_add_copy(to, item);
	mk_elem_set_str(copy, "jid", mk_jid_bare(who));
	mk_jid_unref(&who);
	return NULL;
}

/* *has_gap is set if a ban does not fit. */
static uint32_t add_people(struct mk_inst *i, const struct mk_elem *query, struct mk_elem *to, uint32_t n,
	bool *has_gap, struct mk_portable *p)
{
	const struct muc_conf *c = mk_inst_conf(i);

	for (const struct mk_elem *e = mk_elem_first(query); e != NULL; e = mk_elem_next(e)) {
		const char *why = add_person(c, e, to, n);
		if (why == NULL)
			n++;
		else if (n >= c->max_affiliations && mk_streq(mk_elem_attr(e, "affiliation"), "outcast"))
			*has_gap = true;
		mk_portable_took(p, why == NULL);
		mk_portable_left(p, why != NULL, why);
	}
	return n;
}

static void add_subject(struct mk_inst *i, const struct mk_elem *message, struct mk_elem *to,
	struct mk_portable *p)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_str text = mk_elem_child_text(message, "subject", NULL);
	const char *from = mk_elem_attr(message, "from"), *nick = from != NULL ? strchr(from, '/') : NULL;
	const struct mk_elem *author = mk_elem_child(message, "occupant-id", NS_OCCUPANT);
	int64_t ms = 0;
	struct mk_elem *e;

	if (text.n > (size_t)c->max_subject) {
		mk_portable_left(p, 1, "a subject is too long");
		return;
	}
	if (mk_delay_find(message, MK_STR_NONE, &ms) < 0)
		ms = mk_wall_ms();
	e = mk_elem_add_text(to, "subject", NULL, text);
	mk_elem_set(e, "nick", nick != NULL ? nick + 1 : NULL);
	mk_elem_set(e, "id", author != NULL ? mk_elem_attr(author, "id") : NULL);
	mk_elem_set_int(e, "time", ms);
	mk_portable_took(p, 1);
}

/* ---- asking the room -------------------------------------------------------------------------------- */

static int ask(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, const struct mk_elem *wish)
{
	const struct mk_elem *answer = operator_question(i, st, room, true, wish), *error;

	if (answer == NULL)
		return -MK_EAGAIN;
	if (!is_error(answer))
		return 0;
	error = mk_elem_child(answer, "error", NULL);
	return error != NULL && mk_elem_child(error, "internal-server-error", NS_STANZAS) != NULL
		? -MK_EAGAIN : -MK_EINVAL;
}

static int unload(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	return ask(i, st, room, mk_elem_new(mk_store_arena(st), "unload", NS_OPERATOR));
}

/* For changes of affiliations about which users outside the room get no message. */
static struct mk_elem *quiet_query(struct mk_arena *a)
{
	struct mk_elem *query = mk_elem_new(a, "query", NS_MUC_ADMIN);

	mk_elem_set(query, "imported", "1");
	return query;
}

/* An existing room may have occupants, so it is changed by requests, which notify them. */
static int change(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, const struct mk_elem *x,
	const struct mk_elem *people)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_elem *query = mk_elem_new(a, "query", NS_MUC_OWNER);
	const struct mk_elem *e = mk_elem_first(people);
	int r = 0;

	mk_elem_add_copy(query, x);
	if (mk_elem_first(x) != NULL)
		r = ask(i, st, room, query);
	while (r == 0 && e != NULL) {
		query = quiet_query(a);
		for (int n = 0; n < ITEMS_MAX && e != NULL; n++, e = mk_elem_next(e))
			mk_elem_add_copy(query, e);
		r = ask(i, st, room, query);
	}
	return r == 0 ? unload(i, st, room) : r;
}

/* The room would let in somebody whom it kept out. */
static void close_room(struct mk_elem *x, struct mk_portable *p)
{
	static const char var[] = "muc#roomconfig_membersonly";
	struct mk_elem *field = mk_form_field(x, var);

	if (field != NULL)
		mk_elem_remove(x, field);
	mk_form_add_field(x, var, NULL, NULL, "1");
	mk_portable_left(p, 1, "a room lacks its password or a ban, so it is for members only now");
}

static int set_avatar(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_elem *vcard, struct mk_portable *p)
{
	const struct muc_conf *c = mk_inst_conf(i);
	int r = mk_elem_write(mk_store_arena(st), vcard).n > (size_t)c->max_vcard ? -MK_EINVAL
		: mk_portable_is_trial(p) ? 0 : ask(i, st, room, vcard);

	mk_portable_took(p, r == 0);
	mk_portable_left(p, r == -MK_EINVAL, "an avatar is too large (max_vcard), or damaged");
	return r == -MK_EINVAL ? 0 : r;
}

static int make(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, const struct mk_elem *all,
	struct mk_portable *p)
{
	struct mk_elem *moved = mk_elem_new(mk_store_arena(st), "moved", NS_OPERATOR);
	struct mk_elem *x = mk_form_add(moved, "submit", NULL);
	struct mk_elem *people = mk_elem_add(moved, "query", NS_MUC_ADMIN);
	const struct mk_elem *vcard = NULL;
	bool has_gap = false;
	uint32_t n = 0;
	int r = 0;

	for (const struct mk_elem *e = mk_elem_first(all); e != NULL; e = mk_elem_next(e)) {
		if (mk_elem_is(e, "x", MK_NS_FORM))
			add_settings(i, mk_store_arena(st), e, x, &has_gap, p);
		else if (mk_elem_is(e, "query", NS_MUC_ADMIN))
			n = add_people(i, e, people, n, &has_gap, p);
		else if (mk_elem_is(e, "vCard", NULL))
			vcard = e;
		else if (mk_elem_is(e, "hats", NS_HATS) && mk_portable_is_new(p))
			mk_elem_add_copy(moved, e);
		else if (mk_elem_is(e, "hats", NS_HATS))
			mk_portable_left(p, 1, "a room that exists keeps its hats");
		else
			add_subject(i, e, moved, p);
	}
	if (has_gap)
		close_room(x, p);
	if (!mk_portable_is_trial(p))
		r = mk_portable_is_new(p) ? ask(i, st, room, moved) : change(i, st, room, x, people);
	if (r == 0 && !mk_portable_is_trial(p) && !mk_portable_is_new(p) &&
	    mk_elem_child(moved, "subject", NULL) != NULL) {
		struct mk_elem *again = mk_elem_new(mk_store_arena(st), "moved-subject", NS_OPERATOR);

		mk_elem_add_copy(again, mk_elem_child(moved, "subject", NULL));
		r = ask(i, st, room, again);
	}
	return r == 0 && vcard != NULL ? set_avatar(i, st, room, vcard, p) : r;
}

/* ---- the room that is here already -------------------------------------------------------------------- */

/* Whether it is the room of `setup --kind family` (make_common_room), and nobody has put anything in it. */
static bool is_as_setup_made_it(const struct loaded *l)
{
	const struct config *c = &l->conf;

	return mk_str_eqz(mk_jid_local(l->jid), "family") && mk_streq(c->name, "Family") &&
		c->is_members_only && !c->is_public && c->whois == WHOIS_ANYONE && c->occupants_set_subject &&
		c->desc == NULL && c->password == NULL && l->subject == NULL && l->vcard == NULL &&
		l->hats == NULL && l->history_n == 0 && l->activity.hour == 0;
}

/* 1 if groups have brought all its people, of whom admin_as_owner makes one the owner; else 0 or -MK_E... */
static int has_only_group_members(struct mk_inst *i, struct mk_store *st, const struct loaded *l)
{
	struct mk_inst *giver;
	const struct mk_groups_svc *groups = mk_service_get(i, "groups", 1, &giver);
	uint32_t owners = 0;
	int r = 1;

	for (uint32_t k = 0; k < l->n && r > 0; k++) {
		const struct loaded_affil *f = &l->affils[k];

		if (groups == NULL ||
		    (f->affil != AFFIL_MEMBER && (f->affil != AFFIL_OWNER || owners++ != 0)))
			return 0;
		r = groups->has_given(giver, st, l->jid, f->jid);
	}
	return r;
}

/* Returns as find does. The room itself checks again for what may have happened since info. */
static int discard_if_unused(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_elem *info, struct mk_portable *p)
{
	struct mk_elem *discard = mk_elem_new(mk_store_arena(st), "discard", NS_OPERATOR);
	void *loaded = NULL;
	int r = 0;

	if (mk_streq(mk_elem_attr(info, "clients"), "0") && mk_streq(mk_elem_attr(info, "history"), "0"))
		r = room_load(i, st, room, NULL, &loaded);
	if (loaded == NULL)
		return r < 0 ? r : 1;
	r = is_as_setup_made_it(loaded) ? has_only_group_members(i, st, loaded) : 0;
	room_unload(loaded);
	if (r <= 0)
		return r < 0 ? r : 1;
	mk_elem_set(discard, "affiliations", mk_elem_attr(info, "affiliations"));
	r = mk_portable_is_trial(p) ? 0 : ask(i, st, room, discard);
	return r == -MK_EINVAL ? 1 : r;
}

static int find(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, struct mk_portable *p)
{
	const struct mk_elem *answer = operator_question(i, st, room, false,
		mk_elem_new(mk_store_arena(st), "info", NS_OPERATOR)), *error;

	if (answer == NULL)
		return -MK_EAGAIN;
	if (!is_error(answer) && !mk_streq(mk_elem_attr(mk_elem_first(answer), "persistent"), "1"))
		return -MK_ECONFLICT;
	if (!is_error(answer))
		return mk_portable_is_new(p) ? discard_if_unused(i, st, room, mk_elem_first(answer), p) : 1;
	error = mk_elem_child(answer, "error", NULL);
	if (error == NULL || mk_elem_child(error, "item-not-found", NS_STANZAS) == NULL)
		return -MK_EAGAIN;
	const int r = mk_room_check_address(i, st, room);

	return r < 0 || mk_portable_is_trial(p) ? r : store_erase(i, st, room, false);
}

static int discard_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	struct mk_portable *p)
{
	struct mk_elem *wish = mk_elem_new(mk_store_arena(st), mk_portable_is_trial(p) ? "info" : "discard",
		NS_OPERATOR);
	const struct mk_elem *answer;

	mk_elem_set(wish, "in-use", "true");
	if ((answer = operator_question(i, st, room, !mk_portable_is_trial(p), wish)) == NULL)
		return -MK_EAGAIN;
	if (!is_error(answer))
		return !mk_portable_is_trial(p) ? 0
			: !mk_streq(mk_elem_attr(mk_elem_first(answer), "clients"), "0");
	const struct mk_elem *error = mk_elem_child(answer, "error", NULL);

	if (error == NULL || mk_elem_child(error, "item-not-found", NS_STANZAS) == NULL)
		return -MK_EAGAIN;
	return mk_portable_is_trial(p) ? 0 : store_erase(i, st, room, false);
}

/* ---- comparing ---------------------------------------------------------------------------------------- */

static int write_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	struct mk_portable *p)
{
	const int r = export_room(i, st, room, p);

	/* find has loaded it. */
	return r == 0 && mk_portable_is_compared(p) ? unload(i, st, room) : r;
}

/* They get the values of a new room, as they would by a first import. */
static int remove_settings(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_elem *gone, struct mk_portable *p)
{
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_MUC_OWNER);
	struct mk_elem *x = mk_form_add(query, "submit", NULL);
	struct config of_new = { 0 };

	config_init(&of_new, i);
	of_new.is_persistent = of_new.admits_servers = true;
	const struct mk_elem *defaults = export_settings(i, mk_store_arena(st), &of_new);

	config_clear(&of_new);
	for (const struct mk_elem *f = mk_elem_first(gone); f != NULL; f = mk_elem_next(f)) {
		const char *var = mk_elem_attr(f, "var");
		const struct mk_elem *field = mk_form_field(defaults, var);

		if (field != NULL && (mk_elem_first(field) != NULL ||
		    mk_streq(mk_elem_attr(field, "type"), "list-multi")))
			mk_elem_add_copy(x, field);
		else
			mk_form_add_field(x, var, NULL, NULL, "");
		mk_portable_took(p, 1);
	}
	return mk_portable_is_trial(p) ? 0 : ask(i, st, room, query);
}

static int remove_subject_or_avatar(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_elem *gone, struct mk_portable *p)
{
	const bool is_avatar = mk_elem_is(gone, "vCard", NULL);
	struct mk_elem *empty = is_avatar ? mk_elem_new(mk_store_arena(st), "vCard", mk_elem_xmlns(gone))
		: mk_elem_new(mk_store_arena(st), "moved-subject", NS_OPERATOR);

	if (!is_avatar)
		mk_elem_set_int(mk_elem_add(empty, "subject", NULL), "time", mk_wall_ms());
	mk_portable_took(p, 1);
	return mk_portable_is_trial(p) ? 0 : ask(i, st, room, empty);
}

/* One by one, so that a refusal concerns only one of them. */
static int remove_people(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_elem *gone, struct mk_portable *p)
{
	int r = 0;

	for (const struct mk_elem *e = mk_elem_first(gone); e != NULL && r != -MK_EAGAIN;
	     e = mk_elem_next(e)) {
		struct mk_elem *query = quiet_query(mk_store_arena(st));
		mk_elem_set(mk_elem_add_copy(query, e), "affiliation", "none");
		r = mk_portable_is_trial(p) ? 0 : ask(i, st, room, query);
		mk_portable_took(p, r == 0);
		mk_portable_left(p, r == -MK_EINVAL,
			"a room keeps its last owner; repeat --sync if it has a new one");
	}
	return r == -MK_EAGAIN ? r : 0;
}

static int remove_gone(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_elem *gone, struct mk_portable *p)
{
	int r = 0;

	if (mk_elem_is(gone, "query", NS_MUC_ADMIN))
		r = remove_people(i, st, room, gone, p);
	else if (mk_elem_is(gone, "x", MK_NS_FORM))
		r = remove_settings(i, st, room, gone, p);
	else if (mk_elem_is(gone, "hats", NS_HATS))
		mk_portable_left(p, 1, "a room that exists keeps its hats");
	else
		r = remove_subject_or_avatar(i, st, room, gone, p);
	return r == 0 ? unload(i, st, room) : r;
}

/* ---- at the room's home ------------------------------------------------------------------------------- */

static void made(struct room *r, struct mk_iq_req *q, struct room_change *, int err)
{
	if (err == 0)
		mk_iq_result(q, NULL);
	/* The next entry loads the room from storage, with the last messages of its archive. */
	if (r != NULL)
		room_close(r);
}

static void take_people(struct room *r, struct room_change *c, const struct mk_elem *people)
{
	struct affil_change **added = &c->affils;

	for (const struct mk_elem *e = mk_elem_first(people); e != NULL; e = mk_elem_next(e)) {
		struct mk_str reason = mk_elem_child_text(e, "reason", NULL);
		struct mk_jid *who = NULL;
		enum affil a;
		if (mk_jid_parsez(mk_elem_attr(e, "jid"), &who) == 0 &&
		    affil_parse(mk_elem_attr(e, "affiliation"), &a))
			room_change_affil(c, r, who, a, mk_elem_attr(e, "nick"),
				reason.n != 0 ? mk_arena_strndup(c->arena, reason.p, reason.n) : NULL);
		for (; *added != NULL; added = &(*added)->next)
			if ((*added)->affil >= AFFIL_MEMBER && mk_elem_attr(e, ATTR_LACKS_PASSWORD) == NULL)
				(*added)->password_id = r->conf.password_id;
		mk_jid_unref(&who);
	}
}

static void take_subject(struct room_change *c, const struct mk_elem *subject)
{
	const char *nick = mk_elem_attr(subject, "nick"), *id = mk_elem_attr(subject, "id");
	struct mk_str text = mk_elem_text(subject);

	c->sets_subject = true;
	c->subject = mk_arena_strndup(c->arena, text.n != 0 ? text.p : "", text.n);
	c->subject_nick = nick != NULL ? mk_arena_strdup(c->arena, nick) : NULL;
	c->subject_id = id != NULL ? mk_arena_strdup(c->arena, id) : NULL;
	mk_parse_int(mk_strz(mk_elem_attr(subject, "time")), 0, INT64_MAX, &c->time_ms);
}

static void subject_set(struct room *, struct mk_iq_req *q, struct room_change *, int err)
{
	if (err == 0)
		mk_iq_result(q, NULL);
}

enum mk_verdict moved_subject_iq(struct room *r, struct mk_iq_req *q)
{
	struct room_change *c = room_change_new(r);

	take_subject(c, mk_elem_child(mk_iq_payload(q), "subject", NULL));
	return room_change_iq(r, q, c, subject_set);
}

enum mk_verdict unload_iq(struct room *r, struct mk_iq_req *q)
{
	mk_iq_result(q, NULL);
	if (r->seats_n == 0 && r->changing == 0 && r->is_stored) {
		activity_save(r);
		room_close(r);
	}
	return MK_DONE;
}

static void discarded(struct room *r, struct mk_iq_req *q, struct room_change *, int err)
{
	if (err < 0)
		return;
	if (mk_elem_attr(mk_iq_payload(q), "in-use") == NULL)
		mk_log(r->inst, MK_INFO, "an unused room gives way to an imported one", "room=%s",
			mk_jid_full(r->jid));
	room_destroy(r, NULL, NULL, NULL);
	mk_iq_result(q, NULL);
}

enum mk_verdict discard_iq(struct room *r, struct mk_iq_req *q)
{
	const char *people = mk_elem_attr(mk_iq_payload(q), "affiliations");
	struct room_change *c;
	int64_t n;

	if (mk_elem_attr(mk_iq_payload(q), "in-use") == NULL &&
	    (r->seats_n != 0 || r->history_n != 0 || r->is_activity_new ||
	     mk_parse_int(mk_strz(people), 0, UINT32_MAX, &n) < 0 || n != (int64_t)r->affils.count))
		return room_refuse_iq(q, MK_ERR_CONFLICT, NULL);
	c = room_change_new(r);
	c->is_destroyed = c->is_moved = true;
	return room_change_iq(r, q, c, discarded);
}

/* What only the export of a Meerkat has. */
static void take_exported(struct room *r, struct room_change *c, const struct mk_elem *moved)
{
	const struct mk_elem *hats = mk_elem_child(moved, "hats", NS_HATS);
	const struct mk_elem *x = mk_elem_child(moved, "x", MK_NS_FORM);
	struct mk_str text = mk_strz(mk_elem_attr(x, ATTR_OCCUPANT_KEY));
	char *key = mk_arena_alloc(c->arena, text.n + 1);

	if (text.n != 0 && mk_base64_decode(key, text.p, text.n) == (int)sizeof r->secret)
		memcpy(r->secret, key, sizeof r->secret);
	c->conf->was_anonymous |= mk_elem_attr(x, ATTR_WAS_ANONYMOUS) != NULL;
	c->sets_hats = hats != NULL;
	if (hats != NULL)
		c->hats = mk_elem_write(c->arena, hats);
}

enum mk_verdict moved_iq(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct mk_elem *moved = mk_iq_payload(q), *subject = mk_elem_child(moved, "subject", NULL);
	const struct config_limits l = muc_limits(i);
	struct form_jids admins = { 0 }, owners = { 0 };
	struct room *r = room_open(i, mk_entity_find(mk_iq_to(q)));
	struct room_change *c = room_change_new(r);
	struct config *conf = room_change_conf(c, r);
	const char *why;

	mk_metric_add(i, CREATED, 1);
	conf->admits_servers = true;   /* as on its former server, unless the form has that field */
	form_apply(mk_elem_child(moved, "x", MK_NS_FORM), &l, conf, &admins, &owners, &why);
	form_jids_clear(&admins);
	form_jids_clear(&owners);
	take_people(r, c, mk_elem_child(moved, "query", NS_MUC_ADMIN));
	if (subject != NULL)
		take_subject(c, subject);
	take_exported(r, c, moved);
	conf->is_persistent = true;
	c->unlocks = c->is_moved = true;
	return room_change_iq(r, q, c, made);
}

/* ---- nicknames that are registered with the service --------------------------------------------------- */

static int service_of(struct mk_inst *i, const struct mk_jid *user, struct mk_jid **out)
{
	const struct muc_conf *c = mk_inst_conf(i);

	return mk_claim_address(c->host, mk_jid_domain(user), out);
}

static int write_nick(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	struct mk_elem *e = mk_elem_new(mk_store_arena(st), "nickname", MK_NS_PORTABLE_SERVICE);
	struct mk_str nick = MK_STR_NONE;
	struct mk_jid *service = NULL;
	int r = service_of(i, user, &service) == 0 ? nicks_of(st, service, user, &nick) : 0;

	mk_jid_unref(&service);
	if (nick.n != 0) {
		mk_elem_text_add(e, nick);
		mk_portable_put(p, e);
	}
	return r;
}

/* service and user may be NULL. */
static int add_nick(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const struct mk_jid *user, struct mk_str nick, struct mk_portable *p)
{
	struct mk_jid *address = NULL;
	int r = -MK_EINVAL;

	if (service != NULL && user != NULL && nick.n != 0 &&
	    mk_jid_with_resource(service, nick, &address) == 0 &&
	    nick_is_ok(mk_inst_conf(i), mk_jid_resource(address)))
		r = mk_portable_is_trial(p) ? 0 : nicks_set(st, service, user, mk_jid_resource(address));
	mk_jid_unref(&address);
	mk_portable_took(p, r == 0);
	mk_portable_left(p, r == -MK_EINVAL, "the nickname or the address is not valid");
	mk_portable_left(p, r == -MK_ECONFLICT, "another user has registered them");
	return r == -MK_EINVAL || r == -MK_ECONFLICT ? 0 : r;
}

/* Of an account, at the service of its domain; or of a service, for the user that e names. */
static int read_nick(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct mk_jid *other = NULL;
	int r;

	if (mk_jid_local(owner).n != 0) {
		service_of(i, owner, &other);
		r = add_nick(i, st, other, owner, mk_elem_text(e), p);
	} else {
		mk_jid_parse(mk_strz(mk_elem_attr(e, "jid")), &other);
		r = add_nick(i, st, owner, other, mk_elem_text(e), p);
	}
	mk_jid_unref(&other);
	return r;
}

static int remove_nick(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_elem *e, struct mk_portable *p)
{
	const bool is_account = mk_jid_local(owner).n != 0;
	struct mk_jid *other = NULL;
	int r = is_account ? service_of(i, owner, &other) : mk_jid_parsez(mk_elem_attr(e, "jid"), &other);

	if (r == 0 && !mk_portable_is_trial(p))
		r = nicks_set(st, is_account ? other : owner, is_account ? owner : other, MK_STR_NONE);
	mk_portable_took(p, 1);
	mk_jid_unref(&other);
	return r;
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "x", MK_NS_FORM, 0 },
		{ "query", NS_MUC_ADMIN, 0 }, { "message", "jabber:client", 0 }, { "vCard", "vcard-temp", 0 },
		{ "hats", NS_HATS, 0 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc,
		.what = "settings and people of rooms", .takes = takes, .find = find, .make = make,
		.write_room = write_room, .remove = remove_gone, .each_address = export_addresses,
		.discard = discard_room,
		.tables = "muc_room muc_affiliation muc_vcard" };
	static const struct mk_portable_takes nicks[] = { { "nickname", MK_NS_PORTABLE_SERVICE, 0 }, { 0 } };
	static const struct mk_portable_svc of_account = { .size = sizeof of_account,
		.what = "registered nicknames", .takes = nicks, .write = write_nick, .read = read_nick,
		.remove = remove_nick,
		.tables = "muc_nick:user" };
	static const struct mk_portable_svc of_service = { .size = sizeof of_service,
		.what = "registered nicknames", .takes = nicks, .read = read_nick, .of_services = true,
		.write_room = nicks_export, .remove = remove_nick };
	const struct mk_portable_svc *const parts[] = { &svc, &of_account, &of_service, &tombstone_portable,
		NULL };
	int r = 0;

	for (size_t k = 0; r == 0 && parts[k] != NULL; k++)
		r = mk_service_offer(i, "portable", 1, parts[k]);
	return r;
}
