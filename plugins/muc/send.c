/*
 * muc/send.c - sends to the clients in a room: to one or all, refusals, notices, history and subject
 */
#include "protocol.h"

#include <meerkat/sid.h>
#include <meerkat/utf8.h>

static void send_now(const struct seat *to, struct mk_stanza *s)
{
	/* The room's home before this one may have sent it. */
	if (mk_stanza_kind(s) == MK_MESSAGE)
		mk_send_once(s, to->jid);
	else
		mk_send_to(s, to->jid);
}

void seat_send(const struct seat *to, struct mk_stanza *s)
{
	if (!to->is_absent && (to->occupant->arrivals == NULL || !arrival_keep(to, s)))
		send_now(to, s);
}

void room_send(struct room *r, struct mk_stanza *s, int whom)
{
	uint32_t sent = 0;

	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct seat *seat = r->seats[k];
		if (whom != TO_ALL && (seat->occupant->role == ROLE_MODERATOR) != (whom == TO_MODERATORS))
			continue;
		if (r->arriving != 0)
			seat_send(seat, s);
		else if (!seat->is_absent)
			send_now(seat, s);
		sent++;
	}
	if (r->cluster != NULL && whom == TO_ALL && message_is_lasting(s))
		recent_add_message(r, s, mk_stanza_time(s));
	if (mk_stanza_kind(s) == MK_MESSAGE)
		mk_metric_add(r->inst, DELIVERIES, sent);
	else
		mk_metric_add(r->inst, PRESENCES, sent);
}

void occupant_send(const struct occupant *o, struct mk_stanza *s)
{
	const struct mk_jid *first = o->seats->jid;
	bool is_sent = false;

	for (const struct seat *seat = o->seats; seat != NULL; seat = seat->next) {
		is_sent |= !seat->is_absent;
		seat_send(seat, s);
	}
	if (!is_sent)
		mk_send_to(s, first); /* it is stored for the user */
}

static void set_by(struct mk_elem *root, const struct mk_jid *room, const char *type)
{
	struct mk_elem *e = mk_elem_child(root, "error", NULL);

	if (e == NULL)
		return;
	mk_elem_set(e, "by", mk_jid_full(room));
	if (type != NULL)
		mk_elem_set(e, "type", type);
}

struct mk_stanza *room_refusal(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to,
	uint16_t error, const char *text)
{
	struct mk_stanza *answer = mk_stanza_error(s, error, text), *whole;
	struct mk_jid *room;
	struct mk_elem *root;
	const char *type = NULL;

	if (answer == NULL)
		return NULL;
	room = mk_jid_to_bare(to);
	whole = mk_stanza_new(mk_stanza_kind(s), "error", to, mk_stanza_from(s));
	root = mk_stanza_root(whole);
	if (mk_stanza_id(s) != NULL)
		mk_stanza_set_id(whole, mk_stanza_id(s));
	if (mk_stanza_kind(s) == MK_PRESENCE && !mk_jid_is_bare(to))
		mk_elem_add(root, "x", NS_MUC);
	for (const struct mk_elem *c = mk_elem_first(mk_stanza_root(answer)); c != NULL; c = mk_elem_next(c))
		mk_elem_adopt(root, mk_elem_copy(mk_stanza_arena(whole), c));
	/* A full room may have a seat later (7.2.9); storage comes back; a rate limit ends. A nickname
	 * that can't be, and who is not in the room, are not to be tried again (7.6, XEP-0410 3.2). */
	if (error == MK_ERR_INTERNAL_SERVER_ERROR ||
		((error == MK_ERR_SERVICE_UNAVAILABLE || error == MK_ERR_POLICY_VIOLATION) &&
			mk_stanza_kind(s) == MK_PRESENCE))
		type = "wait";
	else if (error == MK_ERR_NOT_ACCEPTABLE && mk_stanza_kind(s) != MK_MESSAGE && text == NULL)
		type = "cancel";
	set_by(root, room, type);
	mk_stanza_unref(&answer);
	mk_jid_unref(&room);
	mk_metric_add(i, REFUSED, 1);
	return whole;
}

void room_refuse(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to, uint16_t error,
	const char *text)
{
	struct mk_stanza *answer = room_refusal(i, s, to, error, text);

	if (answer != NULL)
		mk_send_refusal(&answer, s);
}

enum mk_verdict room_refuse_ev(struct mk_inst *i, const struct mk_ev_stanza *ev, uint16_t error,
	const char *text)
{
	room_refuse(i, ev->stanza, ev->to, error, text);
	return MK_DONE;
}

enum mk_verdict room_refuse_iq(struct mk_iq_req *q, uint16_t error, const char *text)
{
	mk_iq_error(q, error, text);
	return MK_DONE;
}

void room_tell_codes(struct room *r, const int *codes)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", r->jid, NULL);
	struct mk_elem *x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER);

	for (; *codes != 0; codes++)
		mk_elem_setf(mk_elem_add(x, "status", NULL), "code", "%d", *codes);
	room_send(r, s, TO_ALL);
	mk_stanza_unref(&s);
}

/* Settings of the room decide, and whether there is a plugin that keeps archives, which an
 * operator may start and stop at any time. */
void archive_tell(struct room *r)
{
	static const int codes[2][2] = { { 171, 0 }, { 170, 0 } };
	bool is_archived = room_is_archived(r);

	if (is_archived == r->is_known_archived)
		return;
	r->is_known_archived = is_archived;
	if (!mk_workaround(r->inst, &wa_fewer_notices))
		room_tell_codes(r, codes[is_archived]);
}

/* XEP-0486 prefers service discovery, but Dino and Psi learn of an avatar only from the room's presence. */
void avatar_announce(struct room *r, const struct seat *to)
{
	const char *all = r->avatar != NULL ? r->avatar : "";
	struct mk_stanza *s;

	if (to != NULL && *all == '\0')
		return;
	s = mk_stanza_new(MK_PRESENCE, NULL, r->jid, NULL);
	mk_elem_add_text(mk_elem_add(mk_stanza_root(s), "x", "vcard-temp:x:update"), "photo", NULL,
		(struct mk_str){ all, strcspn(all, "\n") });
	if (to != NULL)
		seat_send(to, s);
	else
		room_send(r, s, TO_ALL);
	mk_stanza_unref(&s);
}

void message_comes_of(const struct room *r, struct mk_stanza *made, const struct mk_stanza *s)
{
	if (r->cluster != NULL)
		mk_stanza_set_uid(made, mk_stanza_uid(s));
}

void message_add_id(struct mk_stanza *s, const struct mk_jid *room)
{
	mk_stanza_id_add(mk_stanza_root(s), room, mk_stanza_uid(s));
}

/* ---- history and subject ---------------------------------------------------------------- */

static int64_t number(const struct mk_elem *e, const char *name, int64_t dflt)
{
	const char *z = e != NULL ? mk_elem_attr(e, name) : NULL;
	int64_t n;

	return z != NULL && mk_parse_int(mk_strz(z), 0, INT64_MAX, &n) == 0 ? n : dflt;
}

void history_send(struct room *r, struct seat *s, const struct mk_elem *join)
{
	const struct mk_elem *wish = join != NULL ? mk_elem_child(join, "history", NULL) : NULL;
	int64_t most = number(wish, "maxstanzas", history_most(r)), left, since = 0, seconds;
	const char *from = wish != NULL ? mk_elem_attr(wish, "since") : NULL;
	uint32_t first;

	left = number(wish, "maxchars", INT64_MAX);
	seconds = number(wish, "seconds", -1);
	if (from != NULL && mk_time_parse(mk_strz(from), &since) < 0)
		since = 0;
	if (seconds >= 0 && seconds < INT64_MAX / 1000 && mk_wall_ms() - seconds * 1000 > since)
		since = mk_wall_ms() - seconds * 1000;
	/* By ids, which are in order even if the clock was set. */
	since = since > 0 ? mk_uid_since(since) : 0;
	history_trim(r, history_most(r));
	/* Back from the newest until one of the limits is reached (7.2.14). */
	for (first = r->history_n; first > 0 && most > 0; first--, most--) {
		struct message *m = history_at(r, first - 1);
		if (since > 0 && mk_stanza_uid(m->stanza) < since)
			break;
		if (left != INT64_MAX) {
			left -= (int64_t)mk_utf8_count(mk_stanza_write(mk_turn_arena(), history_late(r, m)));
			if (left < 0)
				break;
		}
	}
	for (uint32_t k = first; k < r->history_n; k++) {
		struct mk_stanza *clone = mk_stanza_clone(history_late(r, history_at(r, k)));

		seat_send(s, clone);
		mk_stanza_unref(&clone);
	}
}

/* Of who set it, as far as that is known: an address of this room, or the room's. */
static struct mk_stanza *subject_stanza(const struct room *r)
{
	struct mk_jid *from = NULL;
	struct mk_stanza *s;

	if (r->subject_nick != NULL)
		mk_jid_with_resource(r->jid, mk_strz(r->subject_nick), &from);
	s = mk_stanza_new(MK_MESSAGE, "groupchat", from != NULL ? from : r->jid, NULL);
	mk_elem_add_text(mk_stanza_root(s), "subject", NULL, mk_strz(r->subject != NULL ? r->subject : ""));
	/* The nickname may be another's by now (XEP-0421 4: in every message). */
	if (r->subject_id != NULL)
		mk_elem_set(mk_elem_add(mk_stanza_root(s), "occupant-id", NS_OCCUPANT), "id", r->subject_id);
	mk_jid_unref(&from);
	return s;
}

void subject_send(struct room *r, struct seat *s)
{
	struct mk_stanza *st = subject_stanza(r);

	/* Earlier imports have stored no time. */
	if (r->subject != NULL && r->subject_ms != 0)
		mk_delay_add(mk_stanza_root(st), mk_strz(mk_jid_full(r->jid)), r->subject_ms);
	seat_send(s, st);
	mk_stanza_unref(&st);
}
