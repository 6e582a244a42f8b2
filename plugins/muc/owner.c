/*
 * muc/owner.c - configuring a room, and destroying it (XEP-0045 10.1, 10.2, 10.9)
 *
 * What the form changes of configuration, admins and owners is one room_change: all
 * of it is written, or nothing.
 */
#include <meerkat/hash.h>

#include "requests.h"

/* Hidden: the admins and owners whom the form has shown, with spaces between them; see was_shown. */
#define VAR_SHOWS_ADMINS "{urn:meerkat:muc}shows_admins"
#define VAR_SHOWS_OWNERS "{urn:meerkat:muc}shows_owners"

/* ---- the form that is shown ------------------------------------------------------------------ */

/* All who have the affiliation; form_jids_clear. */
static void collect_affil(const struct room *r, enum affil a, struct form_jids *out)
{
	EACH_AFFIL(e, r)
		if (e->affil == a)
			MK_PUSH(out->v, out->n) = mk_jid_ref(e->jid);
}

/* One value, because some apps return only one of each field. */
static void add_shown(struct mk_elem *x, const char *var, const struct form_jids *list)
{
	struct mk_buf text = { 0 };

	if (list->n == 0 || mk_form_field(x, "muc#roomconfig_roomowners") == NULL)
		return;
	for (uint32_t k = 0; k < list->n; k++)
		mk_buf_printf(&text, "%s%s", k != 0 ? " " : "", mk_jid_full(list->v[k]));
	mk_form_add_value(mk_form_add_field(x, var, "hidden", NULL, NULL), (struct mk_str){ text.p, text.n });
	mk_buf_free(&text);
}

static void owner_get(struct room *r, struct mk_iq_req *q)
{
	struct form_jids admins = { 0 }, owners = { 0 };
	struct config_limits l = limits_for(r, mk_iq_from(q));
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", NS_MUC_OWNER);
	struct mk_str local = mk_jid_local(r->jid);
	struct config shown = r->conf;

	/* The form of a locked room proposes the default. Later it shows what the room does. */
	shown.is_logged = r->conf.is_logged && (r->is_locked || room_has_archive(r));
	collect_affil(r, AFFIL_ADMIN, &admins);
	collect_affil(r, AFFIL_OWNER, &owners);
	struct mk_elem *x = form_build(query, mk_arena_strndup(mk_iq_arena(q), local.p, local.n), &shown, &l,
		&admins, &owners);

	add_shown(x, VAR_SHOWS_ADMINS, &admins);
	if (owners.n > 1)              /* the only owner can submit the form only while she is one */
		add_shown(x, VAR_SHOWS_OWNERS, &owners);
	form_jids_clear(&admins);
	form_jids_clear(&owners);
	mk_iq_result(q, query);
}

/* ---- the form that comes back ------------------------------------------------------------------ */

struct configuring {
	struct news news;
	bool gives_voice;
	uint8_t broadcast;             /* as it was                             */
	bool has_cut_list;             /* of admins or owners                   */
	const char *shown_admins, *shown_owners;       /* each between spaces   */
	uint64_t form;                 /* hash of those and of its sender       */
};

static bool has_jid(const struct form_jids *j, const struct mk_jid *jid)
{
	for (uint32_t k = 0; k < j->n; k++)
		if (mk_jid_eq(j->v[k], jid))
			return true;
	return false;
}

static const char *read_shown(struct room_change *c, const struct mk_elem *x, const char *var,
	const struct form_jids *submitted)
{
	struct mk_str shown = mk_form_value(x, var, 0);

	if (!submitted->is_given || shown.n == 0)
		return "";
	return mk_arena_printf(c->arena, " %.*s ", (int)shown.n, shown.p);
}

static bool was_shown(const struct room_change *c, const struct mk_jid *jid, enum affil a)
{
	const struct configuring *d = c->data;

	return strstr(a == AFFIL_OWNER ? d->shown_owners : d->shown_admins,
		mk_arena_printf(c->arena, " %s ", mk_jid_full(jid))) != NULL;
}

/* Those of the list get the affiliation a, and those who have it and are not listed
 * get another one. Others of the form: who is also in another list. */
static uint16_t set_list(const struct room *r, struct room_change *c,
	const struct form_jids *listed, enum affil a, const struct form_jids *above,
	enum affil otherwise, const char **text_out)
{
	const struct configuring *d = c->data;
	struct form_jids now = { 0 };
	uint16_t error = 0;

	if (!listed->is_given)
		return 0;
	collect_affil(r, a, &now);
	/* An owner whom a form leaves out becomes an admin, and stays one if the form is submitted again. */
	for (uint32_t k = 0; k < now.n && !listed->only_adds; k++)
		if (!has_jid(listed, now.v[k]) && !has_jid(above, now.v[k]) &&
		    !(a == AFFIL_ADMIN && was_shown(c, now.v[k], AFFIL_OWNER)))
			room_change_affil(c, r, now.v[k], otherwise,
				otherwise == AFFIL_NONE ? "" : NULL, NULL);
	for (uint32_t k = 0; k < listed->n && error == 0; k++) {
		if (has_jid(&now, listed->v[k]) || has_jid(above, listed->v[k]))
			continue;
		/* The form does not show bans, and may be older than one. Only muc#admin lifts a ban. */
		if (room_affil(r, listed->v[k]) == AFFIL_OUTCAST) {
			*text_out = "a listed user is banned; reload the form, or lift the ban first";
			error = MK_ERR_NOT_ACCEPTABLE;
			break;
		}
		/* A program may use one form to demote somebody, and then to promote him again. */
		if (was_shown(c, listed->v[k], a) && d->form != r->last_form) {
			*text_out = "the admins or owners have changed meanwhile; reload the form";
			error = MK_ERR_NOT_ACCEPTABLE;
			break;
		}
		error = affil_change_ok(r, c, listed->v[k], a, text_out);
		if (error == 0)
			room_change_affil(c, r, listed->v[k], a, NULL, NULL);
	}
	form_jids_clear(&now);
	return error;
}

/* 10.2: the lists of the form are whole lists, not what is to change. */
static uint16_t set_lists(const struct room *r, struct room_change *c,
	const struct form_jids *admins, const struct form_jids *owners, const char **text_out)
{
	struct form_jids now = { 0 };
	enum affil no_admin = c->conf->is_members_only ? AFFIL_MEMBER : AFFIL_NONE;
	uint16_t error;

	/* An owner who is listed as an admin stays one if the owners are not given. */
	if (!owners->is_given)
		collect_affil(r, AFFIL_OWNER, &now);
	error = set_list(r, c, admins, AFFIL_ADMIN, owners->is_given ? owners : &now, no_admin,
		text_out);
	form_jids_clear(&now);
	if (error == 0)                /* 10.2: who was an owner is an admin then */
		error = set_list(r, c, owners, AFFIL_OWNER, &now, AFFIL_ADMIN, text_out);
	return error != 0 ? error : affils_leave_owner(r, c);
}

static void configured(struct room *r, struct mk_iq_req *q, struct room_change *c, int err)
{
	struct configuring *d = c->data;
	bool was_archived;

	if (err < 0)
		return;
	mk_iq_result(q, NULL);
	/* Those who must leave are told why first. */
	was_archived = r->is_known_archived;
	archive_tell(r);
	/* If archiving neither starts nor ends with it, it is a change like others. */
	if (d->news.logging_changes && was_archived == r->is_known_archived && d->news.codes[0] == 0)
		d->news.codes[0] = 104;
	if (d->news.codes[0] != 0)
		room_tell_codes(r, d->news.codes);
	room_show_anew(r, d->broadcast, d->news.whois_changes);
	affils_changed(r, c);
	if (c->affils != NULL)
		r->last_form = d->form;
	room_occupants_each(r, occupant_review, NULL);
	if (d->has_cut_list)
		warn_of_cut_list(r, c->by);
	/* 5.1.2: in an unmoderated room all have voice. */
	if (d->gives_voice)
		EACH_OCCUPANT(o, r, NULL)
			if (o->role == ROLE_VISITOR)
				occupant_set(r, o, (enum affil)o->affil, ROLE_PARTICIPANT, NULL);
}

static enum mk_verdict configure(struct room *r, struct mk_iq_req *q, const struct mk_elem *x)
{
	struct form_jids admins = { 0 }, owners = { 0 };
	struct room_change *c = room_change_new(r);
	struct config_limits l = limits_for(r, mk_iq_from(q));
	struct configuring *d = mk_arena_alloc(c->arena, sizeof *d);
	const char *text = NULL;
	uint16_t error;

	c->unlocks = r->is_locked;
	c->data = d;
	room_change_conf(c, r);
	error = form_apply(x, &l, c->conf, &admins, &owners, &text);
	d->shown_admins = read_shown(c, x, VAR_SHOWS_ADMINS, &admins);
	d->shown_owners = read_shown(c, x, VAR_SHOWS_OWNERS, &owners);
	d->form = mk_hash_str(mk_strz(mk_arena_printf(c->arena, "%s/%s/%s", d->shown_admins, d->shown_owners,
		mk_jid_full(mk_iq_from(q)))));
	d->has_cut_list = find_cut_lists(r, mk_iq_from(q), &admins, &owners);
	if (error == 0)
		error = set_lists(r, c, &admins, &owners, &text);
	form_jids_clear(&admins);
	form_jids_clear(&owners);
	if (error != 0) {
		room_change_free(&c);
		return room_refuse_iq(q, error, text);
	}
	archive_by_default(r, c->conf);
	/* Before it is configured nobody was told how it is. */
	if (!r->is_locked) {
		config_changes(&r->conf, c->conf, d->news.codes);
		d->news.logging_changes = c->conf->is_logged != r->conf.is_logged;
	}
	if (c->conf->password != NULL && !mk_streq(c->conf->password, r->conf.password))
		c->conf->password_id = c->time_ms > r->conf.password_id ? c->time_ms
			: r->conf.password_id + 1;
	d->broadcast = r->conf.broadcast;
	d->news.whois_changes = c->conf->whois != r->conf.whois;
	c->conf->was_anonymous |= d->news.whois_changes && !r->is_unused;
	adjust_news(r, c->conf, &d->news);
	d->gives_voice = room_mutes(r) && (!c->conf->is_moderated || c->conf->strangers_speak);
	return room_change_iq(r, q, c, configured);
}

/* ---- the end of a room ---------------------------------------------------------------------------- */

struct ending { const char *alternative, *password, *reason; };

static void ended(struct room *r, struct mk_iq_req *q, struct room_change *c, int err)
{
	const struct ending *e = c->data;

	if (err < 0)
		return;
	room_destroy(r, e->alternative, e->password, e->reason);
	mk_iq_result(q, NULL);         /* 10.9: after all have left             */
}

static enum mk_verdict end_room(struct room *r, struct mk_iq_req *q, struct mk_str alternative,
	struct mk_str password, struct mk_str reason)
{
	struct room_change *c = room_change_new(r);
	struct ending *e = mk_arena_alloc(c->arena, sizeof *e);

	if (alternative.n != 0)
		e->alternative = mk_arena_strndup(c->arena, alternative.p, alternative.n);
	if (password.n != 0)
		e->password = mk_arena_strndup(c->arena, password.p, password.n);
	if (reason.n != 0)
		e->reason = mk_arena_strndup(c->arena, reason.p, reason.n);
	c->is_destroyed = true;
	c->venue = e->alternative;
	c->reason = e->reason;
	c->data = e;
	return room_change_iq(r, q, c, ended);
}

static enum mk_verdict destroy(struct room *r, struct mk_iq_req *q, const struct mk_elem *d)
{
	const struct muc_conf *m = mk_inst_conf(r->inst);
	struct mk_str password = mk_elem_child_text(d, "password", NS_MUC_OWNER);
	struct mk_str reason = mk_elem_child_text(d, "reason", NS_MUC_OWNER);
	const char *venue = mk_elem_attr(d, "jid");
	struct mk_jid *j = NULL;
	enum mk_verdict v;

	if ((m->max_reason != 0 && reason.n > (size_t)m->max_reason) ||
	    (m->max_password != 0 && password.n > (size_t)m->max_password))
		return room_refuse_iq(q, MK_ERR_NOT_ACCEPTABLE, "a text is too long");
	if (venue != NULL && *venue != '\0' && mk_jid_parse(mk_strz(venue), &j) < 0)
		return room_refuse_iq(q, MK_ERR_JID_MALFORMED, NULL);
	v = end_room(r, q, j != NULL ? mk_strz(mk_jid_full(j)) : MK_STR_NONE, password, reason);
	if (j != NULL)
		mk_jid_unref(&j);
	return v;
}

enum mk_verdict owner_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	const struct mk_elem *query = mk_iq_payload(q), *x, *d;

	(void)i;
	if (r == NULL)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	if (room_affil(r, mk_iq_from(q)) != AFFIL_OWNER)
		return room_refuse_iq(q, MK_ERR_FORBIDDEN, NULL);
	mk_timer_stop(&r->unlocking);
	if (!mk_iq_is_set(q)) {
		owner_get(r, q);
		return MK_DONE;
	}
	d = mk_elem_child(query, "destroy", NS_MUC_OWNER);
	x = mk_elem_child(query, "x", MK_NS_FORM);
	if (d != NULL && x == NULL)
		return destroy(r, q, d);
	if (x == NULL || d != NULL)
		return MK_FAIL;
	if (mk_streq(mk_elem_attr(x, "type"), "submit"))
		return configure(r, q, x);
	if (!mk_streq(mk_elem_attr(x, "type"), "cancel"))
		return MK_FAIL;
	if (r->is_locked)              /* 10.1.3                                */
		return end_room(r, q, MK_STR_NONE, MK_STR_NONE, MK_STR_NONE);
	mk_iq_result(q, NULL);
	return MK_DONE;
}
