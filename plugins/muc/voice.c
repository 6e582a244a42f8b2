/*
 * muc/voice.c - visitors ask for voice, moderators give it (XEP-0045 7.13, 8.6)
 *
 * Nothing is kept of a request: the approval that a moderator sends back says all,
 * and is no more than a role changed by his own right.
 */
#include "requests.h"

#define FORM_REQUEST "http://jabber.org/protocol/muc#request"

static void request(struct room *r, const struct seat *s)
{
	struct mk_stanza *m = mk_stanza_new(MK_MESSAGE, NULL, r->jid, NULL);
	struct mk_elem *x = form_begin(mk_stanza_root(m), "Voice request",
		"A visitor asks to speak in this room. Nothing changes unless you allow it and send the "
		"form.", FORM_REQUEST);
	char id[40];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(m, id);
	mk_form_add_field(x, "muc#role", "list-single", "New role", "participant");
	mk_form_add_field(x, "muc#jid", "jid-single", "Address", mk_jid_full(s->jid));
	mk_form_add_field(x, "muc#roomnick", "text-single", "Nickname", s->occupant->nick);
	mk_form_add_field(x, "muc#request_allow", "boolean", "Let this visitor speak", "false");
	room_send(r, m, TO_MODERATORS);
	mk_stanza_unref(&m);
}

/* Who asked, as the form names it: by its full or bare address or its nickname. An address
 * tells who it is even if the nickname has changed hands. */
static struct occupant *asker(struct room *r, const struct mk_elem *x)
{
	struct mk_str nick = mk_form_value(x, "muc#roomnick", 0), text = mk_form_value(x, "muc#jid", 0);
	struct occupant *o = NULL;
	struct mk_jid *jid = NULL;

	if (mk_jid_parse(text, &jid) < 0 || mk_jid_local(jid).n == 0)
		o = room_occupant(r, nick.n != 0 ? nick : text);
	else if (mk_jid_is_bare(jid))
		EACH_OCCUPANT(each, r, jid)
			o = o == NULL || each->role < ROLE_PARTICIPANT ? each : o;
	else
		o = room_occupant_of(r, jid);
	mk_jid_unref(&jid);
	return o;
}

/* 0, or why not. */
static uint16_t approve(struct room *r, const struct mk_jid *by, const struct mk_elem *x)
{
	struct standing moderator = room_standing(r, by);
	struct occupant *o;
	struct why w = { .actor_jid = by, .actor = room_occupant_of(r, by) };
	uint16_t error;
	bool is_allowed;

	if (moderator.role != ROLE_MODERATOR && moderator.affil < AFFIL_ADMIN)
		return MK_ERR_FORBIDDEN;
	if (mk_form_bool(mk_form_value(x, "muc#request_allow", 0), &is_allowed) < 0 || !is_allowed)
		return 0;
	o = asker(r, x);
	if (o == NULL)
		return MK_ERR_ITEM_NOT_FOUND;
	if (o->role >= ROLE_PARTICIPANT)
		return 0;
	error = rules_role_change(moderator,
		(struct standing){ (enum affil)o->affil, (enum role)o->role }, ROLE_PARTICIPANT, false);
	if (error == 0)
		occupant_set(r, o, (enum affil)o->affil, ROLE_PARTICIPANT, &w);
	return error;
}

/* 0, or the condition with which MongooseIM refuses the form. s may be NULL. */
static uint16_t mongooseim_error(const struct seat *s, const struct mk_elem *x)
{
	struct mk_str allow = mk_form_value(x, "muc#request_allow", 0);
	bool is_allowed;

	if (s == NULL)
		return MK_ERR_NOT_ACCEPTABLE;
	if (!mk_str_eqz(mk_form_value(x, "muc#role", 0), "participant"))
		return MK_ERR_BAD_REQUEST;
	if (allow.n == 0)
		return 0;
	if (mk_form_bool(allow, &is_allowed) < 0 || !is_allowed || mk_form_value(x, "muc#roomnick", 0).n == 0)
		return MK_ERR_BAD_REQUEST;
	return s->occupant->role != ROLE_MODERATOR ? MK_ERR_NOT_ALLOWED : 0;
}

enum mk_verdict voice_message(struct room *r, struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = mk_elem_child(mk_stanza_elem(ev->stanza), "x", MK_NS_FORM);
	struct seat *s = room_seat(r, ev->from);
	uint16_t error = 0;

	if (x == NULL || !mk_streq(mk_elem_attr(x, "type"), "submit"))
		return MK_NEXT;
	if (mk_form_is(x, FORM_REGISTER))
		return register_message(r, ev, x);
	if (!mk_form_is(x, FORM_REQUEST))
		return MK_NEXT;
	if (mk_workaround(r->inst, &wa_errors) && mongooseim_error(s, x) != 0)
		error = mongooseim_error(s, x);
	else if (mk_form_value(x, "muc#request_allow", 0).n != 0)
		error = approve(r, ev->from, x);
	else if (s == NULL)
		error = MK_ERR_FORBIDDEN;              /* 17.2                  */
	else if (!mk_str_eqz(mk_form_value(x, "muc#role", 0), "participant"))
		error = MK_ERR_BAD_REQUEST;
	else if (s->occupant->role < ROLE_PARTICIPANT &&
	         !may_bother(r, ev->from, ASKED_VOICE, mk_stanza_time(ev->stanza)))
		error = MK_ERR_RESOURCE_CONSTRAINT;
	else if (s->occupant->role < ROLE_PARTICIPANT)
		request(r, s);
	if (error != 0)
		room_refuse_ev(r->inst, ev, error, NULL);
	return MK_DONE;
}
