/*
 * muc/message.c - messages to all and to one, the subject, requests to
 * occupants (XEP-0045 7.4, 7.5, 8.1, 13.3; XEP-0410)
 *
 * At the room's home. A message to all is built once and rendered once; the history
 * keeps a reference to the very stanza. What only the room may say is taken out of
 * what it passes on.
 */
#include "requests.h"

#include <meerkat/content.h>
#include <meerkat/svc/blocking.h>

#define NS_PING "urn:xmpp:ping"
#define ASK_MS  (60 * 1000)

/* ---- passing on ---------------------------------------------------------------------- */

/* s from the occupant; to NULL: to all. Open. */
static struct mk_stanza *from_occupant(const struct room *r, const struct occupant *o,
	const struct mk_stanza *s, const char *type, const struct mk_jid *to)
{
	struct mk_jid *from = occupant_address(r, o);
	struct mk_stanza *copy = mk_stanza_new(mk_stanza_kind(s), type, from, to);
	struct mk_elem *root = mk_stanza_root(copy);
	struct mk_arena *a = mk_stanza_arena(copy);

	mk_jid_unref(&from);
	message_comes_of(r, copy, s);
	if (mk_stanza_id(s) != NULL)
		mk_stanza_set_id(copy, mk_stanza_id(s));
	if (mk_stanza_lang(s) != NULL)
		mk_elem_set(root, "xml:lang", mk_stanza_lang(s));
	for (const struct mk_elem *c = mk_elem_first(mk_stanza_elem(s)); c != NULL;
	     c = mk_elem_next(c))
		if (!is_forged(r->jid, c))
			mk_elem_adopt(root, mk_elem_copy(a, c));
	return copy;
}

static void add_occupant_id(struct mk_elem *root, const struct room *r, const struct occupant *o)
{
	char id[33];

	occupant_id_text(r, o, id);
	mk_elem_set(mk_elem_add(root, "occupant-id", NS_OCCUPANT), "id", id);
}

/* ---- the subject --------------------------------------------------------------------- */

static void subject_changed(struct room *r, struct mk_ev_stanza *ev, struct room_change *c, int err)
{
	struct seat *s = r != NULL ? room_seat(r, ev->from) : NULL;
	struct mk_stanza *st;

	(void)c;
	if (err < 0 || s == NULL)
		return;
	st = from_occupant(r, s->occupant, ev->stanza, "groupchat", NULL);
	add_occupant_id(mk_stanza_root(st), r, s->occupant);
	message_add_id(st, r->jid);
	room_send(r, st, TO_ALL);
	replica_message(r, s, mk_stanza_uid(ev->stanza), st, false);
	if (room_is_archived(r))
		archive_add(r, ev, s, st);
	mk_stanza_unref(&st);
}

/* MongooseIM answers from the occupant's address. */
static void refuse_subject(struct room *r, const struct seat *s, const struct mk_ev_stanza *ev)
{
	struct mk_jid *from = mk_workaround(r->inst, &wa_errors) ? occupant_address(r, s->occupant)
		: mk_jid_ref(ev->to);

	room_refuse(r->inst, ev->stanza, from, MK_ERR_FORBIDDEN, "You may not change the subject here.");
	mk_jid_unref(&from);
}

static enum mk_verdict change_subject(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	const struct muc_conf *conf = mk_inst_conf(r->inst);
	struct mk_str text = mk_elem_child_text(mk_stanza_elem(ev->stanza), "subject", NULL);
	enum role role = s->occupant->role;
	struct room_change *c;
	char id[33];

	if (role != ROLE_MODERATOR && !(r->conf.occupants_set_subject && role == ROLE_PARTICIPANT)) {
		refuse_subject(r, s, ev);
		return MK_DONE;
	}
	if (text.n > (size_t)conf->max_subject)
		return room_refuse_ev(r->inst, ev, MK_ERR_NOT_ACCEPTABLE, "The subject is too long.");
	c = room_change_new(r);
	c->sets_subject = true;
	c->subject = mk_arena_strndup(c->arena, text.p != NULL ? text.p : "", text.n);
	c->subject_nick = mk_arena_strdup(c->arena, occupant_nick(s->occupant).p);
	occupant_id_text(r, s->occupant, id);
	c->subject_id = mk_arena_strdup(c->arena, id);
	return room_change_ev(r, ev, c, subject_changed);
}

/* ---- messages to all ----------------------------------------------------------------- */

static bool is_too_long(struct mk_inst *i, const struct mk_stanza *s)
{
	const struct muc_conf *c = mk_inst_conf(i);

	return c->max_message != 0 && mk_stanza_bytes(s) > (size_t)c->max_message &&
	       mk_elem_write(mk_turn_arena(), mk_stanza_elem(s)).n > (size_t)c->max_message;
}

static uint16_t too_fast(const struct room *r)
{
	return mk_workaround(r->inst, &wa_errors) ? MK_ERR_RESOURCE_CONSTRAINT : MK_ERR_POLICY_VIOLATION;
}

static uint16_t may_speak(struct room *r, struct seat *s, const struct mk_stanza *st,
	const char **why)
{
	if (is_too_long(r->inst, st)) {
		*why = "The message is too long.";
		return MK_ERR_NOT_ACCEPTABLE;
	}
	if (!seat_may_send(r, s, mk_stanza_kind(st), mk_stanza_time(st))) {
		*why = "You send too many stanzas. Please wait a moment.";
		return too_fast(r);
	}
	return 0;
}

/* XEP-0500: admins and owners are not kept waiting, and only what is said counts. */
static bool is_too_soon(struct room *r, const struct seat *s, const struct mk_stanza *st)
{
	return room_slow_mode_s(r) != 0 && s->occupant->affil < AFFIL_ADMIN &&
	       mk_elem_child(mk_stanza_elem(st), "body", NULL) != NULL &&
	       slow_take(&r->slow, s->jid, room_slow_mode_s(r) * 1000, mk_stanza_time(st)) != 0;
}

/* The answer's type is wait, unlike that of other policies (RFC 6120 8.3.3). */
static void refuse_too_soon(struct room *r, const struct mk_stanza *said)
{
	struct mk_stanza *s = mk_stanza_error(said, too_fast(r),
		mk_arena_printf(mk_turn_arena(), "You have exceeded the limit imposed by the slow mode in "
			"this room. You have to wait %lld seconds between messages. Please try again later.",
			(long long)room_slow_mode_s(r)));
	struct mk_elem *e;

	if (s == NULL)
		return;
	e = mk_elem_child(mk_stanza_root(s), "error", NULL);
	mk_elem_set(e, "type", "wait");
	mk_elem_set(e, "by", mk_jid_full(r->jid));
	mk_metric_add(r->inst, FLOODS, 1);
	mk_send_refusal(&s, said);
}

static bool sets_subject(const struct mk_elem *root)
{
	return mk_elem_child(root, "subject", NULL) != NULL && mk_elem_child(root, "body", NULL) == NULL &&
	       mk_elem_child(root, "thread", NULL) == NULL;
}

void message_publish(struct room *r, const struct seat *s, const struct mk_ev_stanza *ev, int64_t source,
	struct mk_stanza *st)
{
	const struct mk_elem *root = mk_stanza_elem(st);
	const bool is_history = message_is_history(root), is_archived = message_is_to_archive(root);

	mk_metric_add(r->inst, MESSAGES, 1);
	notices_send(r, ev, s->jid, st);
	room_send(r, st, TO_ALL);
	if (is_history)
		history_add(r, st, mk_stanza_time(st), source);
	replica_message(r, is_archived ? s : NULL, source, st, is_history);
	if (is_archived && r->is_known_archived)
		archive_add(r, ev, s, st);
	watch_said(r, s, st);
}

static enum mk_verdict to_all(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	const struct mk_stanza *said = ev->stanza;
	const struct mk_elem *root = mk_stanza_elem(said);
	int64_t source = r->cluster != NULL ? mk_stanza_uid(said) : 0;
	const char *why = NULL;
	uint16_t error;
	struct mk_stanza *st;

	archive_tell(r);               /* before it is said                         */
	if (failover_is_repeat(r, source))
		return MK_DONE;
	if (s->occupant->role < ROLE_PARTICIPANT) {
		error = MK_ERR_FORBIDDEN;
		why = "You have no voice in this room.";
	} else {
		error = may_speak(r, s, said, &why);
	}
	if (error == 0 && sets_subject(root))
		return change_subject(r, s, ev);
	if (error != 0) {
		room_refuse(r->inst, said, r->jid, error, why);
		return MK_DONE;
	}
	if (is_too_soon(r, s, said)) {
		refuse_too_soon(r, said);
		return MK_DONE;
	}
	st = from_occupant(r, s->occupant, said, "groupchat", NULL);
	add_occupant_id(mk_stanza_root(st), r, s->occupant);
	/* Clients continue from the last id that they saw, so a chat state has none. A text that is not
	 * archived needs one for moderation. */
	if (message_is_to_archive(root) || mk_elem_child(root, "body", NULL) != NULL)
		message_add_id(st, r->jid);
	if (mk_elem_child(root, "body", NULL) != NULL &&
	    mk_elem_child(root, "replace", "urn:xmpp:message-correct:0") == NULL)
		room_spoke(r);
	message_retract(r, s->occupant, st, message_is_to_archive(root) && r->is_known_archived);
	message_publish(r, s, ev, source, st);
	mk_stanza_unref(&st);
	return MK_DONE;
}

static enum mk_verdict prefs_loaded(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct room *r = room_peek(mk_entity_find(ev->to));
	struct seat *s = r != NULL ? room_seat(r, ev->from) : NULL;

	(void)data;
	return s != NULL ? to_all(r, s, ev) : message_handle(i, r, ev);
}

static enum mk_verdict say(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	enum mk_verdict v = archive_load_prefs(r, ev, prefs_loaded);

	return v == MK_NEXT ? to_all(r, s, ev) : v;
}

/* ---- private messages (7.5) ---------------------------------------------------------- */

static bool may_whisper(const struct room *r, const struct occupant *o)
{
	switch ((enum allow_pm)r->conf.allow_pm) {
	case PM_ANYONE: return true;
	case PM_PARTICIPANTS: return o->role >= ROLE_PARTICIPANT;
	case PM_MODERATORS: return o->role == ROLE_MODERATOR;
	default: return false;
	}
}

static const char *type_name(enum mk_stanza_type t)
{
	return t == MK_TYPE_CHAT ? "chat" : t == MK_TYPE_HEADLINE ? "headline" :
	       t == MK_TYPE_NORMAL ? "normal" : NULL;
}

/* XEP-0033: the address that the sender wrote to. MongooseIM's inbox shows it as `to`. */
static void add_addressee(struct mk_elem *root, const struct mk_jid *to)
{
	struct mk_elem *e = mk_elem_add(mk_elem_add(root, "addresses", NS_ADDRESS), "address", NULL);

	mk_elem_set(e, "type", "to");
	mk_elem_set(e, "jid", mk_jid_full(to));
	mk_elem_set(e, "delivered", "true");
}

static enum mk_verdict to_one(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	struct occupant *to = room_occupant(r, mk_jid_resource(ev->to));
	const char *why = NULL;
	struct mk_stanza *st;
	uint16_t error = 0;

	if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT)
		error = MK_ERR_BAD_REQUEST;
	else if (to == NULL) {
		error = MK_ERR_ITEM_NOT_FOUND;
		why = "No occupant has this nickname.";
	} else if (!may_whisper(r, s->occupant)) {
		error = MK_ERR_FORBIDDEN;
		why = "You may not send private messages here.";
	} else
		error = may_speak(r, s, ev->stanza, &why);
	if (error != 0)
		return room_refuse_ev(r->inst, ev, error, why);
	/* Addressed to the user, who gets it after a crash, when nobody is in the room. */
	st = from_occupant(r, s->occupant, ev->stanza, type_name(mk_stanza_type(ev->stanza)),
		to->seats->jid);
	add_occupant_id(mk_stanza_root(st), r, s->occupant);
	mk_elem_add(mk_stanza_root(st), "x", NS_MUC_USER);
	if (mk_workaround(r->inst, &wa_addressee))
		add_addressee(mk_stanza_root(st), ev->to);
	if (mk_stanza_may_wait(st))
		mk_ev_keep(ev, st);
	occupant_send(to, st);
	mk_stanza_unref(&st);
	return MK_DONE;
}

/* ---- whatever comes ------------------------------------------------------------------ */

/* MK_NEXT, unless ev is the room's own request to store what undecided.c has found. */
static enum mk_verdict undecided_message(struct room *r, struct mk_ev_stanza *ev)
{
	if (!mk_jid_eq(ev->from, r->jid) ||
		mk_elem_child(mk_stanza_elem(ev->stanza), "decide", NS_OPERATOR) == NULL)
		return MK_NEXT;
	if (!r->conf.is_undecided)
		return MK_DONE;
	struct room_change *c = room_change_new(r);

	room_change_conf(c, r)->is_undecided = false;
	c->reads_senders = room_has_archive(r) && !r->conf.has_read_archive;
	return room_change_ev(r, ev, c, NULL);
}

enum mk_verdict message_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev)
{
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	struct seat *s = r != NULL ? room_seat(r, ev->from) : NULL;
	bool is_to_room = mk_jid_is_bare(ev->to);
	enum mk_verdict v;

	if (type == MK_TYPE_ERROR) {
		if (r != NULL)
			presence_ghost(r, ev->stanza);
		return MK_DONE;
	}
	if (archive_recover(r, ev) || failover_is_internal(ev))
		return MK_DONE;
	if (s == NULL && is_to_room && type == MK_TYPE_GROUPCHAT && failover_forward(i, ev))
		return MK_DONE;
	if (!room_exists_for(r, ev->from))
		return room_refuse_ev(i, ev, MK_ERR_ITEM_NOT_FOUND, NULL);
	if (is_to_room && type != MK_TYPE_GROUPCHAT) {
		v = undecided_message(r, ev);
		if (v == MK_NEXT)
			v = invite_message(r, ev);
		if (v == MK_NEXT)
			v = voice_message(r, ev);
		if (v != MK_NEXT)
			return v;
	}
	if (s == NULL)
		room_refuse_ev(i, ev, MK_ERR_NOT_ACCEPTABLE, JOIN_FIRST_TEXT);
	else if (!is_to_room)
		return to_one(r, s, ev);
	else if (type == MK_TYPE_GROUPCHAT)
		return say(r, s, ev);
	else if (mk_workaround(r->inst, &wa_errors) && (type == MK_TYPE_CHAT || type == MK_TYPE_HEADLINE))
		room_refuse_ev(i, ev, MK_ERR_NOT_ACCEPTABLE, NULL);
	else
		room_refuse_ev(i, ev, MK_ERR_BAD_REQUEST, NULL);
	return MK_DONE;
}

/* ---- requests from one occupant to another (13.3) ------------------------------------ */

/* Who asked, by the nickname that was asked. */
struct asked { struct mk_jid *from, *to; char id[]; };

/* An error's `by` would reveal a real address. */
static void copy_payload(struct mk_stanza *to, const struct mk_stanza *iq)
{
	struct mk_elem *root = mk_stanza_root(to), *error;

	for (const struct mk_elem *c = mk_elem_first(mk_stanza_elem(iq)); c != NULL; c = mk_elem_next(c))
		mk_elem_add_copy(root, c);
	error = mk_elem_child(root, "error", NULL);
	if (error != NULL)
		mk_elem_set(error, "by", NULL);
}

/* Nobody learns of the other's address: the answer is the room's to pass on. */
static void on_answer(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	struct asked *a = data;
	bool is_error = answer == NULL || mk_stanza_type(answer) == MK_TYPE_ERROR;
	struct mk_stanza *s = mk_stanza_new(MK_IQ, is_error ? "error" : "result", a->to, a->from);
	struct mk_elem *root = mk_stanza_root(s), *e;

	(void)i;
	mk_stanza_set_id(s, a->id);
	if (answer != NULL) {
		copy_payload(s, answer);
	} else {
		e = mk_elem_add(root, "error", NULL);
		mk_elem_set(e, "type", "wait");
		mk_elem_add(e, "remote-server-timeout", NS_STANZAS);
	}
	mk_send(&s);
	mk_jid_unref(&a->from);
	mk_jid_unref(&a->to);
	mk_free(a);
}

/* What an account, not a client, answers: vCard, avatars. */
static bool is_for_account(const struct mk_elem *payload)
{
	const char *ns = mk_elem_xmlns(payload);

	return mk_streq(ns, "vcard-temp") || mk_streq(ns, "http://jabber.org/protocol/pubsub");
}

/* A request to an account whose block list has to be read first. The room does not wait for that. */
struct guarded { struct mk_stanza *request; struct asked *asked; int accepts; };

static void guarded_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct guarded *g = data;

	g->accepts = mk_blocking_check(i, st, mk_stanza_to(g->request), g->asked->from, MK_BLOCKING_IQ_IN);
}

/* A blocked user gets the answer of an occupant who has no vCard, which does not reveal who that is. */
static void guarded_done(struct mk_inst *i, void *data)
{
	struct guarded *g = data;

	if (g->accepts == 1) {
		mk_iq_ask(i, &g->request, ASK_MS, on_answer, g->asked);
	} else {
		struct mk_stanza *refusal = mk_stanza_error(g->request,
			g->accepts == 0 ? MK_ERR_SERVICE_UNAVAILABLE : MK_ERR_INTERNAL_SERVER_ERROR, NULL);

		on_answer(i, refusal, g->asked);
		mk_stanza_unref(&refusal);
		mk_stanza_unref(&g->request);
	}
	mk_free(g);
}

static void ask(struct room *r, struct seat *s, const struct occupant *to, struct mk_ev_stanza *ev)
{
	const struct mk_elem *payload = mk_elem_first(mk_stanza_elem(ev->stanza));
	const char *id = mk_stanza_id(ev->stanza);
	struct mk_jid *real = is_for_account(payload) ? mk_jid_to_bare(to->seats->jid)
	                                              : mk_jid_ref(to->seats->jid);
	struct mk_jid *self = occupant_address(r, s->occupant);
	struct mk_stanza *q = mk_stanza_new(MK_IQ,
		mk_stanza_type(ev->stanza) == MK_TYPE_SET ? "set" : "get", self, real);
	struct asked *a = mk_alloc(sizeof *a + strlen(id) + 1);

	a->from = mk_jid_ref(ev->from);
	a->to = mk_jid_ref(ev->to);
	memcpy(a->id, id, strlen(id) + 1);
	mk_elem_adopt(mk_stanza_root(q), mk_elem_copy(mk_stanza_arena(q), payload));
	mk_jid_unref(&real);
	mk_jid_unref(&self);
	if (is_for_account(payload) && mk_blocking_needs_check(r->inst, to->seats->jid)) {
		struct guarded *g = mk_alloc(sizeof *g);

		*g = (struct guarded){ q, a, -MK_ECLOSED };
		mk_job(r->inst, guarded_work, guarded_done, g);
		return;
	}
	mk_iq_ask(r->inst, &q, ASK_MS, on_answer, a);
}

/* With muc.request-ids a request keeps its id, so the room passes it and its answer on like messages. */
static void relay(const struct room *r, const struct seat *s, const struct seat *to,
	const struct mk_stanza *iq)
{
	struct mk_jid *from = occupant_address(r, s->occupant);
	struct mk_stanza *copy = mk_stanza_new(MK_IQ, mk_elem_attr(mk_stanza_elem(iq), "type"), from,
		to->jid);

	mk_stanza_set_id(copy, mk_stanza_id(iq));
	copy_payload(copy, iq);
	mk_send(&copy);
	mk_jid_unref(&from);
}

enum mk_verdict occupant_answer(struct room *r, struct mk_ev_stanza *ev)
{
	const struct seat *s = r != NULL && mk_workaround(r->inst, &wa_request_ids)
		? room_seat(r, ev->from) : NULL;
	const struct occupant *to = s != NULL && !mk_jid_is_bare(ev->to)
		? room_occupant(r, mk_jid_resource(ev->to)) : NULL;

	if (to == NULL || mk_stanza_id(ev->stanza) == NULL || (!r->conf.passes_requests && to != s->occupant))
		return MK_DROP;
	/* A further client may have entered since the request. */
	for (const struct seat *asker = to->seats; asker != NULL; asker = asker->next)
		relay(r, s, asker, ev->stanza);
	return MK_DONE;
}

enum mk_verdict occupant_iq(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev)
{
	const struct mk_elem *payload = mk_elem_first(mk_stanza_elem(ev->stanza));
	struct seat *s = r != NULL ? room_seat(r, ev->from) : NULL;
	struct occupant *to = r != NULL ? room_occupant(r, mk_jid_resource(ev->to)) : NULL;
	const char *why = NULL;
	uint16_t error = 0;

	if (payload == NULL || mk_stanza_id(ev->stanza) == NULL || mk_elem_next(payload) != NULL)
		error = MK_ERR_BAD_REQUEST;
	else if (s == NULL)            /* 6.6; XEP-0410 3.2                     */
		error = mk_streq(mk_elem_xmlns(payload), NS_INFO) ||
			mk_streq(mk_elem_xmlns(payload), NS_ITEMS) ? MK_ERR_BAD_REQUEST
			                                           : MK_ERR_NOT_ACCEPTABLE;
	else if (to == NULL)
		error = MK_ERR_ITEM_NOT_FOUND;
	else if (!r->conf.passes_requests && to != s->occupant && mk_workaround(r->inst, &wa_form))
		error = MK_ERR_NOT_ALLOWED;
	else
		error = may_speak(r, s, ev->stanza, &why);
	if (error != 0)
		return room_refuse_ev(i, ev, error, why);
	if (to == s->occupant && mk_elem_is(payload, "ping", NS_PING) &&
	    mk_stanza_type(ev->stanza) == MK_TYPE_GET) {
		/* XEP-0410 3.1: who is in need not be asked. */
		struct mk_stanza *answer = mk_stanza_new(MK_IQ, "result", ev->to, ev->from);
		mk_stanza_set_id(answer, mk_stanza_id(ev->stanza));
		mk_send(&answer);
		return MK_DONE;
	}
	/* Only a new id leads an answer back to one of several clients, or from an account. */
	if (mk_workaround(r->inst, &wa_request_ids) && s->occupant->seats->next == NULL &&
	    !is_for_account(payload))
		relay(r, s, to->seats, ev->stanza);
	else
		ask(r, s, to, ev);
	return MK_DONE;
}
