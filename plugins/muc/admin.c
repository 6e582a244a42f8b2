/*
 * muc/admin.c - roles and affiliations: lists of them, and their changes
 * (XEP-0045 8, 9, 10.3-10.8)
 *
 * A request is checked as a whole before anything is done. Affiliations last: they
 * are written (room_change_iq) before anybody hears of them; roles are of this visit
 * and change at once.
 */
#include "requests.h"

/* ---- who is who -------------------------------------------------------------------------- */

static struct standing standing_of(const struct occupant *o)
{
	return (struct standing){ (enum affil)o->affil, (enum role)o->role };
}

/* ---- lists (8.5, 9.2, 9.5, 9.8, 10.5, 10.8) ------------------------------------------------- */

/* MongooseIM gives every list to the roles of getmemberlist, also where addresses are hidden. All three roles
 * are the default of rooms made without muc.new-rooms, so that opens nothing. */
static bool is_list_granted(const struct room *r, const struct mk_jid *who, struct standing by)
{
	bool may_enter = config_is_open(&r->conf) && admission_error(r, who) == 0;
	enum role role = by.role == ROLE_NONE && may_enter ? ROLE_VISITOR : by.role;

	return r->conf.get_members != ALL_ROLES && (r->conf.get_members & ROLE_BIT(role)) != 0;
}

static void list_affil(const struct room *r, enum affil affil, struct mk_elem *query)
{
	EACH_AFFIL(a, r) {
		if (a->affil != affil)
			continue;
		struct mk_elem *item = mk_elem_add(query, "item", NS_MUC_ADMIN);

		mk_elem_set(item, "affiliation", affil_name(affil));
		mk_elem_set(item, "jid", mk_jid_full(a->jid));
		mk_elem_set(item, "nick", a->nick);
		if (a->reason != NULL && *a->reason != '\0')
			mk_elem_add_text(item, "reason", NS_MUC_ADMIN, mk_strz(a->reason));
	}
}

static void list_role(const struct room *r, enum role role, struct mk_elem *query)
{
	EACH_OCCUPANT(o, r, NULL) {
		if (o->role != role)
			continue;
		struct mk_elem *item = mk_elem_add(query, "item", NS_MUC_ADMIN);

		mk_elem_set(item, "affiliation", affil_name((enum affil)o->affil));
		mk_elem_set(item, "jid", mk_jid_full(o->seats->jid));
		mk_elem_set(item, "nick", o->nick);
		mk_elem_set(item, "role", role_name(role));
	}
}

static enum mk_verdict admin_get(struct room *r, struct mk_iq_req *q)
{
	const struct mk_elem *item = mk_elem_child(mk_iq_payload(q), "item", NS_MUC_ADMIN);
	struct standing by = room_standing(r, mk_iq_from(q));
	struct standing of = { AFFIL_NONE, ROLE_NONE };
	struct mk_elem *query;
	const char *affil, *role;
	uint16_t error = MK_ERR_BAD_REQUEST;

	if (item == NULL)
		return MK_FAIL;
	affil = mk_elem_attr(item, "affiliation");
	role = mk_elem_attr(item, "role");
	if ((affil == NULL) == (role == NULL))
		return MK_FAIL;
	if (affil != NULL && affil_parse(affil, &of.affil))
		error = may_list_affil(r, by, of.affil);
	else if (role != NULL && role_parse(role, &of.role) && of.role != ROLE_NONE)
		/* 8.5, 9.8: who could change the list. */
		error = by.affil >= AFFIL_ADMIN ||
		        (by.role == ROLE_MODERATOR && of.role != ROLE_MODERATOR) ? 0 : MK_ERR_FORBIDDEN;
	if (error == MK_ERR_FORBIDDEN && mk_workaround(r->inst, &wa_member_lists) &&
	    (is_list_granted(r, mk_iq_from(q), by) || (role != NULL && by.role == ROLE_MODERATOR)))
		error = 0;
	if (error != 0)
		return room_refuse_iq(q, error, NULL);
	query = mk_elem_new(mk_iq_arena(q), "query", NS_MUC_ADMIN);
	if (affil != NULL)
		list_affil(r, of.affil, query);
	else
		list_role(r, of.role, query);
	mk_iq_result(q, query);
	return MK_DONE;
}

/* ---- changes of affiliations ------------------------------------------------------------------ */

/* Whether it is so already. */
static bool is_so(const struct room *r, const struct room_change *c, const struct mk_jid *jid,
	enum affil a, const char *nick, struct mk_str reason)
{
	const struct affil_entry *e = room_affil_entry(r, jid);
	bool has_own = e != NULL && mk_jid_eq(e->jid, jid);

	for (const struct affil_change *o = c->affils; o != NULL; o = o->next)
		if (mk_jid_eq(o->jid, jid))
			return false;
	if (!has_own)
		return a == AFFIL_NONE;
	return e->affil == a && mk_str_eq(mk_strz(e->reason), reason) &&
	       (nick == NULL || mk_streq(*nick != '\0' ? nick : NULL, e->nick));
}

const char *nick_to_reserve(const struct room *r, struct mk_arena *a, struct mk_str nick,
	const struct mk_jid *user, uint16_t *error_out)
{
	const struct muc_conf *m = mk_inst_conf(r->inst);
	struct mk_jid *address = NULL;
	const struct occupant *o;
	const char *prepared = NULL;
	struct mk_str p;

	if (mk_jid_with_resource(r->jid, nick, &address) < 0) {
		*error_out = MK_ERR_JID_MALFORMED;
		return NULL;
	}
	p = mk_jid_resource(address);
	o = room_occupant(r, p);
	if (!nick_is_ok(m, p))
		*error_out = MK_ERR_NOT_ACCEPTABLE;
	else if (room_nick_owner(r, p, user) != NULL ||
	         (o != NULL && !mk_jid_bare_eq(o->seats->jid, user)))
		*error_out = MK_ERR_CONFLICT;
	else
		prepared = mk_arena_strndup(a, p.p, p.n);
	mk_jid_unref(&address);
	return prepared;
}

/* ---- changes that are asked for ------------------------------------------------------------------ */

/* Adds what one item says of an affiliation to c. */
static uint16_t affil_item(const struct room *r, const struct mk_iq_req *q,
	const struct mk_elem *item, struct standing by, struct room_change *c,
	const char **text_out)
{
	const char *address = mk_elem_attr(item, "jid"), *nick = mk_elem_attr(item, "nick");
	struct mk_str reason = mk_elem_child_text(item, "reason", NS_MUC_ADMIN);
	struct mk_jid *given = NULL, *jid = NULL;
	enum affil from, to;
	uint16_t error = 0;
	bool is_self;

	if (!affil_parse(mk_elem_attr(item, "affiliation"), &to))
		return MK_ERR_BAD_REQUEST;
	if (address != NULL) {
		if (mk_jid_parse(mk_strz(address), &given) < 0)
			return MK_ERR_JID_MALFORMED;
		if (!mk_jid_is_bare(given) && mk_jid_bare_eq(given, r->jid)) {
			nick = strchr(address, '/') + 1;
			mk_jid_unref(&given);
		}
	}
	if (given == NULL) {
		/* By the nickname of one who is inside. */
		const struct occupant *o = nick != NULL ? room_occupant(r, mk_strz(nick)) : NULL;
		if (o == NULL)
			return nick != NULL ? MK_ERR_ITEM_NOT_FOUND : MK_ERR_BAD_REQUEST;
		given = mk_jid_ref(o->seats->jid);
		nick = NULL;
	}
	jid = mk_jid_to_bare(given);
	mk_jid_unref(&given);
	is_self = mk_jid_bare_eq(jid, mk_iq_from(q));
	from = affil_after(c, jid, room_affil(r, jid));
	error = rules_affil_change(by.affil, from, to, is_self);
	if (error == 0)
		error = affil_change_ok(r, c, jid, to, text_out);
	if (error == 0 && to <= AFFIL_NONE)
		nick = "";             /* 9.1; 9.5: the list has nicknames of members */
	if (error == 0 && nick != NULL && *nick != '\0')
		nick = nick_to_reserve(r, c->arena, mk_strz(nick), jid, &error);
	if (error == 0 && !is_so(r, c, jid, to, nick, reason))
		room_change_affil(c, r, jid, to, nick,
			reason.n != 0 ? mk_arena_strndup(c->arena, reason.p, reason.n) : NULL);
	mk_jid_unref(&jid);
	return error;
}

static uint16_t role_item(const struct room *r, const struct mk_iq_req *q,
	const struct mk_elem *item, struct standing by)
{
	const char *nick = mk_elem_attr(item, "nick");
	const struct occupant *o;
	enum role to;

	if (nick == NULL || !role_parse(mk_elem_attr(item, "role"), &to))
		return MK_ERR_BAD_REQUEST;
	o = room_occupant(r, mk_strz(nick));
	if (o == NULL)                 /* whether it is there is not for all to know */
		return by.role == ROLE_MODERATOR || by.affil >= AFFIL_ADMIN ? MK_ERR_ITEM_NOT_FOUND
		                                                            : MK_ERR_FORBIDDEN;
	return rules_role_change(by, standing_of(o), to, o == room_occupant_of(r, mk_iq_from(q)));
}

/* The condition with which MongooseIM refuses the item, where we would give `error`. */
static uint16_t mongooseim_error(uint16_t error, const struct mk_elem *item, struct standing by)
{
	const char *affil = mk_elem_attr(item, "affiliation");
	enum affil to = AFFIL_NONE;

	if (error == MK_ERR_JID_MALFORMED || error == MK_ERR_ITEM_NOT_FOUND ||
	    (affil != NULL && !affil_parse(affil, &to)))
		return MK_ERR_NOT_ACCEPTABLE;
	if (error == MK_ERR_FORBIDDEN && (affil == NULL || (to == AFFIL_OUTCAST && by.affil < AFFIL_ADMIN)))
		return MK_ERR_NOT_ALLOWED;
	return error;
}

static void role_apply(struct room *r, const struct mk_elem *item, const struct mk_jid *by)
{
	struct occupant *o = room_occupant(r, mk_strz(mk_elem_attr(item, "nick")));
	struct mk_str reason = mk_elem_child_text(item, "reason", NS_MUC_ADMIN);
	struct why w = { .reason = reason.n != 0 ? reason.p : NULL, .actor_jid = by,
		.actor = room_occupant_of(r, by) };
	enum role to = ROLE_NONE;

	if (o == NULL || !role_parse(mk_elem_attr(item, "role"), &to))
		return;
	if (to == ROLE_NONE) {
		w.codes[0] = 307;
		room_remove(r, o, &w);
	} else {
		occupant_set(r, o, (enum affil)o->affil, to, &w);
	}
}

static void admin_done(struct room *r, struct mk_iq_req *q, struct room_change *c, int err)
{
	const struct mk_elem *query = mk_iq_payload(q);

	if (err < 0)
		return;
	/* The answer goes before what follows from it, as in all examples. */
	struct mk_arena *a = mk_arena_new();
	query = mk_elem_copy(a, query);
	mk_iq_result(q, NULL);
	affils_changed(r, c);
	for (const struct mk_elem *e = mk_elem_first(query); e != NULL; e = mk_elem_next(e))
		if (mk_elem_is(e, "item", NS_MUC_ADMIN) && mk_elem_attr(e, "role") != NULL)
			role_apply(r, e, c->by);
	mk_arena_free(&a);
}

static enum mk_verdict admin_set(struct room *r, struct mk_iq_req *q)
{
	const struct muc_conf *m = mk_inst_conf(r->inst);
	struct standing by = room_standing(r, mk_iq_from(q));
	struct room_change *c = room_change_new(r);
	const char *text = NULL;
	uint16_t error = 0;
	unsigned n = 0;

	for (const struct mk_elem *e = mk_elem_first(mk_iq_payload(q)); e != NULL && error == 0;
	     e = mk_elem_next(e)) {
		if (!mk_elem_is(e, "item", NS_MUC_ADMIN))
			continue;
		bool has_affil = mk_elem_attr(e, "affiliation") != NULL;
		bool has_role = mk_elem_attr(e, "role") != NULL;
		if (++n > ITEMS_MAX) {
			error = MK_ERR_POLICY_VIOLATION;
			text = mk_arena_printf(mk_iq_arena(q), "A request may have at most %d items.",
				ITEMS_MAX);
			break;
		}
		if (has_affil == has_role)             /* 17.4                  */
			error = MK_ERR_BAD_REQUEST;
		else if (m->max_reason != 0 &&
		         mk_elem_child_text(e, "reason", NS_MUC_ADMIN).n > (size_t)m->max_reason)
			error = MK_ERR_NOT_ACCEPTABLE;
		else
			error = has_affil ? affil_item(r, q, e, by, c, &text) : role_item(r, q, e, by);
		if (error != 0 && room_workaround_for(r, mk_iq_from(q), &wa_errors))
			error = mongooseim_error(error, e, by);
	}
	if (error == 0 && n == 0)
		error = MK_ERR_BAD_REQUEST;
	c->is_moved = mk_jid_eq(mk_iq_from(q), r->jid) && mk_elem_attr(mk_iq_payload(q), "imported") != NULL;
	/* The source's room may have no owner, or one who comes with a later request. */
	if (error == 0 && !c->is_moved)
		error = affils_leave_owner(r, c);
	if (error != 0) {
		room_change_free(&c);
		return room_refuse_iq(q, error, text);
	}
	return room_change_iq(r, q, c, admin_done);
}

enum mk_verdict admin_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	(void)i;
	if (r == NULL)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	return mk_iq_is_set(q) ? admin_set(r, q) : admin_get(r, q);
}
