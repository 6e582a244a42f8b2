/*
 * muc/affiliation.c - the effects of a changed affiliation, whatever has caused it
 *
 * Requests of admins and owners, invitations, registrations, commands and groups all make a room_change, for
 * which change.c calls affils_changed. The removal of an account gets there by room_forget_account.
 */
#include "protocol.h"

#include <meerkat/svc/room-invitations.h>

void occupant_review(struct room *r, struct occupant *o, void *why)
{
	const enum affil was = (enum affil)o->affil, a = room_affil(r, o->seats->jid);

	if (admission_error(r, o->seats->jid) != 0) {
		struct why w = why != NULL ? *(struct why *)why : (struct why){ 0 };

		/* 9.4: not both a change and a removal. */
		w.codes[0] = a == AFFIL_OUTCAST ? 301 : a != was ? 321 : 322;
		o->affil = (uint8_t)a;
		room_remove(r, o, &w);
	} else if (a != was) {
		occupant_set(r, o, a, rules_role_after((enum role)o->role, was, a, room_mutes(r)), why);
	}
}

static void renew_owner(struct room *r, struct occupant *o, void *arg)
{
	if (o->affil == AFFIL_OWNER)
		occupant_review(r, o, arg);
}

void room_renew_owners(struct room *r)
{
	uint32_t seats = r->seats_n;

	room_occupants_each(r, renew_owner, NULL);
	if (r->seats_n != seats)
		room_check(r);
}

struct telling {
	const struct mk_jid *by;       /* may be NULL                           */
	const struct affil_change *change;
	bool was_inside;
};

static void occupant_update(struct room *r, struct occupant *o, void *arg)
{
	struct telling *t = arg;
	struct occupant *actor = t->by != NULL ? room_occupant_of(r, t->by) : NULL;
	struct why w = { .reason = t->change->reason, .actor = actor, .actor_jid = t->by,
		.since = t->change->since, .until = t->change->until };

	t->was_inside = true;
	occupant_review(r, o, &w);
}

/* The user is absent, so a message tells the occupants who may see addresses (XEP-0045 10.3, 10.6). */
static void tell_by_message(struct room *r, const struct affil_change *a)
{
	struct mk_elem *x, *item;
	struct mk_stanza *s = affils_message(r, &x);

	if (room_shows_versions(r))
		mav_show(x, a->since, a->until);
	item = mk_elem_add(x, "item", NS_MUC_USER);
	mk_elem_set(item, "affiliation", affil_name((enum affil)a->affil));
	mk_elem_set(item, "jid", mk_jid_full(a->jid));
	mk_elem_set(item, "role", role_name(ROLE_NONE));
	if (a->reason != NULL && *a->reason != '\0')
		mk_elem_add_text(item, "reason", NS_MUC_USER, mk_strz(a->reason));
	room_send(r, s, room_shows_jids_to_all(r) ? TO_ALL : TO_MODERATORS);
	mk_stanza_unref(&s);
}

/*
 * Tells an absent user of her new affiliation (XEP-0045 18.1). The reason is left out, so that an admin can't
 * use the room to send text to strangers (S-20).
 */
static void tell_outsider(const struct room *r, const struct affil_change *a)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);
	struct mk_stanza *s;
	struct mk_elem *x, *item;
	char id[40];

	if (!c->tells_affiliations || mk_workaround(r->inst, &wa_fewer_notices))
		return;
	mk_token(id, sizeof id, 16);
	s = mk_stanza_new(MK_MESSAGE, NULL, r->jid, a->jid);
	mk_stanza_set_id(s, id);
	x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER);
	item = mk_elem_add(x, "item", NULL);
	mk_elem_set(item, "affiliation", affil_name((enum affil)a->affil));
	mk_elem_set(item, "role", role_name(ROLE_NONE));
	mk_elem_set(mk_elem_add(x, "status", NULL), "code", "101");
	mk_send(&s);
}

static const struct affil_change *find_held(const struct room_change *c, const struct mk_jid *user)
{
	const struct affil_change *f = c->held;

	while (f != NULL && !mk_jid_bare_eq(f->jid, user))
		f = f->next;
	return f;
}

void invitation_send(const struct room *r, const struct room_change *c, const struct mk_jid *from,
	const struct mk_jid *to, const struct mk_stanza *wish, struct mk_str reason,
	const struct mk_elem *continued)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, r->jid, to);
	struct mk_elem *x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER), *e;
	const char *id = wish != NULL ? mk_stanza_id(wish) : NULL;
	const struct affil_change *held = find_held(c, to);
	struct mk_jid *inviter;
	char token[40];

	if (wish != NULL)
		message_comes_of(r, s, wish);
	if (id == NULL)
		mk_token(token, sizeof token, 16);
	mk_stanza_set_id(s, id != NULL ? id : token);
	e = mk_elem_add(x, "invite", NS_MUC_USER);
	/* An operator's requests come from the room's address, but Gajim fails if the inviter is a room. */
	inviter = mk_jid_eq(from, r->jid) ? mk_jid_to_domain(from) : mk_jid_ref(from);
	mk_elem_set(e, "from", mk_jid_full(inviter));
	mk_jid_unref(&inviter);
	if (reason.n != 0)
		mk_elem_add_text(e, "reason", NS_MUC_USER, reason);
	if (continued != NULL)
		mk_elem_set(mk_elem_add(e, "continue", NS_MUC_USER), "thread",
			mk_elem_attr(continued, "thread"));
	if (held != NULL) {
		e = mk_elem_add(mk_stanza_root(s), "held", MK_NS_HELD_INVITATION);
		mk_elem_set(e, "jid", mk_jid_full(held->jid));
		mk_elem_set(e, "affiliation", affil_name((enum affil)held->affil));
	}
	if (held == NULL && r->conf.password != NULL &&
	    ((const struct muc_conf *)mk_inst_conf(r->inst))->password_url == NULL)
		mk_elem_add_text(x, "password", NS_MUC_USER, mk_strz(r->conf.password));
	/* Who is away shall find it later (XEP-0334); it has no body. */
	mk_elem_add(mk_stanza_root(s), "store", NS_HINTS);
	mk_stanza_keep(s);
	mk_send(&s);
}

/* The user is not in the room. A new member of a members-only room is invited (9.5). */
static void tell_user(const struct room *r, const struct room_change *c, const struct affil_change *a)
{
	/* After an import, the former server has told her. */
	if (c->by == NULL || mk_jid_bare_eq(a->jid, c->by) || c->is_moved || c->has_invitations)
		return;
	if (a->affil == AFFIL_MEMBER && a->was < AFFIL_MEMBER && r->conf.is_members_only)
		invitation_send(r, c, c->by, a->jid, NULL, mk_strz(a->reason), NULL);
	else if (a->affil != a->was && !a->is_unwelcome)
		tell_outsider(r, a);
}

void affils_changed(struct room *r, struct room_change *c)
{
	if (c->is_announced)
		return;
	c->is_announced = true;
	for (const struct affil_change *a = c->affils; a != NULL; a = a->next) {
		struct telling t = { .by = c->by, .change = a };

		if (only_invites(a))
			continue;
		if (a->was >= AFFIL_ADMIN)
			r->last_form = 0;
		if (mk_jid_local(a->jid).n == 0) {
			/* room_affil knows whom the domain's affiliation concerns. */
			room_occupants_each(r, occupant_update, &t);
			continue;
		}
		room_occupants_of(r, a->jid, occupant_update, &t);
		if (t.was_inside)
			continue;
		if (!mk_workaround(r->inst, &wa_fewer_notices))
			tell_by_message(r, a);
		tell_user(r, c, a);
	}
	for (const struct affil_change *a = c->held; a != NULL && !c->has_invitations; a = a->next)
		invitation_send(r, c, c->by, a->jid, NULL, mk_strz(a->reason), NULL);
}

/* The rows go with the account (mk_table.user), so there is nothing to write. */
void room_forget_account(struct room *r, const struct mk_jid *user)
{
	const struct affil_entry *e = room_affil_entry(r, user);
	struct room_change *c;

	if (e == NULL || !mk_jid_bare_eq(e->jid, user))
		return;
	c = room_change_new(r);
	room_change_affil(c, r, user, AFFIL_NONE, "", NULL);
	/* This is the version that the room has when it is loaded without that row. */
	c->affils->until = r->affil_version ^ mav_hash(user, (enum affil)e->affil);
	affils_apply(r, c);
	replica_head(r);
	affils_changed(r, c);
	room_change_free(&c);
}
