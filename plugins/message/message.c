/*
 * message - who of a user's sessions gets a message (RFC 6121 8.5)
 *
 * Runs at the recipient's home, after what may refuse, rewrite or copy a
 * message. What it gives to nobody goes on to stanza_failed: the offline store,
 * or the core's error. Keeps no state.
 */
#include "message.h"

#include <meerkat/address_state.h>
#include <meerkat/compatibility.h>
#include <meerkat/delivery.h>
#include <meerkat/refusal.h>
#include <meerkat/svc/presence.h>
#include <meerkat/svc/sm.h>
#include <meerkat/tombstone.h>
#include <meerkat/workaround.h>

#include "../lib/sessions/sessions.h"

enum { BARE_ALL, BARE_HIGHEST };
enum { OFFLINE_ERROR, OFFLINE_SILENCE };
struct message_conf { int bare_chat, when_offline; };

static struct mk_workaround wa_as_chat = MK_WORKAROUND("message.as-chat", MK_WEAKENS,
	"A normal message or headline for an absent resource goes to the account, and a headline that no "
	"client gets comes back, which tells strangers that the user is offline.");
static struct mk_workaround wa_unknown_account = MK_WORKAROUND("message.unknown-account", MK_WEAKENS,
	"A message to an unknown account comes back, so anybody can learn which accounts exist.");
static struct mk_workaround wa_notify_unstored = MK_WORKAROUND("message.notify-unstored", 0,
	"Without `offline` and `mam`, a message that comes back still causes a push notification and "
	"enters the inbox.");
static struct mk_workaround *const workarounds[] = { &wa_as_chat, &wa_unknown_account, &wa_notify_unstored,
	NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_E(struct message_conf, bare_chat, "all", "all|highest",
		"Who gets a chat message to the bare JID: all available resources of "
		"non-negative priority, or only those of the highest."),
	MK_CONF_E(struct message_conf, when_offline, "error", "error|silence",
		"Without the plugin offline: whether the sender gets an error if the recipient has no "
		"client. silence is MongooseIM's mod_offline_stub."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct message_conf, items);

enum { TO_FULL, TO_BARE, UNTAKEN };
static const struct mk_metric metric_full = { sizeof(struct mk_metric), MK_COUNTER,
	"to_resource_total", "Messages delivered to the resource that they named." };
static const struct mk_metric metric_bare = { sizeof(struct mk_metric), MK_COUNTER,
	"to_account_total", "Messages delivered to one or more resources of an account." };
static const struct mk_metric metric_untaken = { sizeof(struct mk_metric), MK_COUNTER,
	"untaken_total", "Messages that found no resource." };
static const struct mk_metric *const metrics[] = { &metric_full, &metric_bare, &metric_untaken, NULL };

/* All available resources of at least this priority; how many got it. That includes those whose initial
 * presence waits for storage, since another client could take the message from offline storage. */
static unsigned deliver_all(struct mk_inst *i, struct mk_ev_stanza *ev, int at_least)
{
	unsigned n = 0;

	if (ev->entity == NULL)
		return 0;
	for (struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s)) {
		if (mk_session_is_reachable(s) ? mk_session_is_open(s) && mk_session_priority(s) >= at_least
		                               : mk_presence_is_pending(i, s, at_least)) {
			mk_ev_deliver(ev, s);
			n++;
		}
	}
	return n;
}

static int highest(const struct mk_ev_stanza *ev)
{
	int top = 0;

	if (ev->entity == NULL)
		return 0;
	for (struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s))
		if (mk_session_is_available(s) && mk_session_priority(s) > top && !mk_session_is_dormant(s))
			top = mk_session_priority(s);
	return top;
}

/* MongooseIM routes a client's normal message or headline as it does a chat message. */
static bool counts_as_chat(const struct mk_ev_stanza *ev)
{
	return ev->from != NULL && !mk_jid_is_bare(ev->from) && mk_domain_workaround(ev->to, &wa_as_chat);
}

/* Clients send these without a type to the full address that a message came from, often much later. */
static bool is_response(const struct mk_elem *message)
{
	static const struct { const char *name, *xmlns; } kinds[] = { { "received", "urn:xmpp:receipts" },
		{ "received", "urn:xmpp:chat-markers:0" }, { "displayed", "urn:xmpp:chat-markers:0" },
		{ "acknowledged", "urn:xmpp:chat-markers:0" }, { "reactions", "urn:xmpp:reactions:0" } };

	for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++)
		if (mk_elem_child(message, kinds[k].name, kinds[k].xmlns) != NULL)
			return true;
	return false;
}

/* An error for it would end at the room, so the inviter would not learn of the loss. */
static bool is_mediated_invitation(const struct mk_elem *message)
{
	const struct mk_elem *x = mk_elem_child(message, "x", "http://jabber.org/protocol/muc#user");

	return x != NULL && mk_elem_child(x, "invite", NULL) != NULL;
}

/* RFC 6121 8.5.2, 8.5.3.2.1: whether a message is refused if no session has its address. */
static inline bool needs_session(const struct mk_ev_stanza *ev, enum mk_stanza_type type)
{
	switch (type) {
	case MK_TYPE_CHAT:
	case MK_TYPE_HEADLINE:
	case MK_TYPE_ERROR:
		return false;
	case MK_TYPE_GROUPCHAT:        /* to an account only from rooms that nobody enters */
		return !mk_jid_is_bare(ev->to) || ev->from == NULL ||
		       !mk_room_writes_to_account(ev->from, ev->to);
	default:
		/* Normal: meant for that resource alone. One that was accepted before its session or the
		 * server ended must not get lost. */
		return !mk_jid_is_bare(ev->to) && !mk_ev_is_redelivery(ev) && !mk_ev_is_replay(ev) &&
		       !counts_as_chat(ev) && !is_response(mk_stanza_elem(ev->stanza)) &&
		       !is_mediated_invitation(mk_stanza_elem(ev->stanza));
	}
}

static inline struct mk_session *addressed_session(const struct mk_entity *e, const struct mk_jid *to)
{
	struct mk_session *s = e != NULL && !mk_jid_is_bare(to) ? mk_entity_session(e, mk_jid_resource(to))
		: NULL;

	return s != NULL && mk_session_is_open(s) ? s : NULL;
}

static bool has_service(struct mk_inst *i, const char *name)
{
	struct mk_inst *giver;

	return mk_service_get(i, name, 1, &giver) != NULL;
}

static __attribute__((noinline)) enum mk_verdict check(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (!needs_session(ev, mk_stanza_type(ev->stanza)) || mk_ev_is_taken(ev) ||
	    addressed_session(ev->entity, ev->to) != NULL || !has_service(i, "archive"))
		return MK_NEXT;
	ev->error = MK_ERR_SERVICE_UNAVAILABLE;
	return MK_FAIL;
}

/* The archive runs before on_message(), and must not keep a message that is refused there. */
static enum mk_verdict on_check(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return mk_stanza_type(ev->stanza) == MK_TYPE_CHAT ? MK_NEXT : check(i, ev);
}

static enum mk_verdict accept_silently(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	const int has_owner = mk_address_has_owner(st, ev->to);

	if (has_owner < 0)
		return mk_ev_refuse(ev, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
	return has_owner > 0 ? MK_DONE : mk_workaround(i, &wa_unknown_account) ? MK_NEXT : MK_DROP;
}

/* MongooseIM's inbox and push notifications take note of a message that nobody stores. */
static bool is_noted(struct mk_inst *i)
{
	return mk_workaround(i, &wa_notify_unstored) &&
		(has_service(i, "inbox") || has_service(i, MK_SM_WAKE));
}

/* With an archive but no offline storage, the sender is told that the user is offline. The message still
 * counts as accepted (hook message_accepted), because the user's clients find it in the archive. */
static enum mk_verdict on_failed(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct message_conf *c = mk_inst_conf(i);

	if (mk_ev_is_taken(ev) || has_service(i, "offline"))
		return MK_NEXT;
	if (c->when_offline == OFFLINE_SILENCE && !any_session(ev->entity, session_takes_messages))
		return mk_ev_job(ev, accept_silently);
	if (!mk_stanza_storable(ev->stanza) || !(has_service(i, "archive") || is_noted(i)))
		return MK_NEXT;
	mk_send_error(ev->stanza, ev->to, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	return MK_DONE;
}

/* A chat message for a dormant session also goes to the others, as if that one had ended (8.5.3.2.1). A
 * room's private message does not: they may not be in the room. */
static void deliver_to_others(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct message_conf *c = mk_inst_conf(i);
	int at_least = c->bare_chat == BARE_HIGHEST ? highest(ev) : 0;

	if (mk_stanza_type(ev->stanza) != MK_TYPE_CHAT ||
	    mk_elem_child(mk_stanza_elem(ev->stanza), "x", "http://jabber.org/protocol/muc#user") != NULL)
		return;
	for (struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s))
		if (mk_session_is_open(s) && mk_session_is_available(s) && !mk_session_is_dormant(s) &&
		    mk_session_priority(s) >= at_least)
			mk_ev_deliver(ev, s);
}

/* To a resource that is not there, or to nobody: silence. MongooseIM tries the account, then refuses it. */
static enum mk_verdict deliver_headline(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if ((mk_jid_is_bare(ev->to) || counts_as_chat(ev)) && deliver_all(i, ev, 0) != 0) {
		mk_metric_add(i, TO_BARE, 1);
		return MK_NEXT;
	}
	if (!counts_as_chat(ev))
		return MK_DROP;
	ev->error = MK_ERR_SERVICE_UNAVAILABLE;
	return MK_FAIL;
}

static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct message_conf *c = mk_inst_conf(i);
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	struct mk_session *s = addressed_session(ev->entity, ev->to);

	if (mk_ev_is_taken(ev))
		return MK_NEXT;
	if (s != NULL) {
		mk_ev_deliver(ev, s);
		mk_metric_add(i, TO_FULL, 1);
		if (!mk_ev_is_taken(ev) && mk_session_is_dormant(s))
			deliver_to_others(i, ev);
		return MK_NEXT;
	}
	if (type != MK_TYPE_CHAT && needs_session(ev, type)) {
		ev->error = MK_ERR_SERVICE_UNAVAILABLE;
		return MK_FAIL;
	}
	switch (type) {
	case MK_TYPE_ERROR:            /* 8.5.2.1.1, 8.5.3.2.1: silence         */
		if (!mk_stanza_is_refusal(ev->stanza))
			return MK_DROP;
		break;
	case MK_TYPE_GROUPCHAT:
		if (deliver_all(i, ev, 0) != 0)
			mk_metric_add(i, TO_BARE, 1);
		else if (!mk_stanza_storable(ev->stanza) &&
		         mk_retraction_target(mk_stanza_elem(ev->stanza), NULL) == NULL)
			return MK_DROP;        /* a retraction has to reach the stored copies */
		return MK_NEXT;
	case MK_TYPE_HEADLINE:
		return deliver_headline(i, ev);
	default:
		break;
	}
	/* chat and normal; chat to a full JID without a match counts as bare
	 * (8.5.3.2.1). */
	if (deliver_all(i, ev, c->bare_chat == BARE_HIGHEST ? highest(ev) : 0) != 0)
		mk_metric_add(i, TO_BARE, 1);
	else
		mk_metric_add(i, UNTAKEN, 1);
	return MK_NEXT;
}

static bool has_result(const struct mk_elem *message)
{
	const struct mk_elem *c = mk_elem_child(message, "result", NULL);

	while (c != NULL && !mk_elem_is(c, "result", "urn:xmpp:mam:2") &&
	       !mk_elem_is(c, "result", "urn:xmpp:mam:1"))
		c = mk_elem_next(c);
	return c != NULL;
}

/*
 * A result of an archive (XEP-0313) is handed to the session that asked, or comes
 * from a room, which has no resource; from anybody else it is forged (S-07).
 */
static enum mk_verdict on_guard(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	(void)i;
	if (ev->from == NULL || mk_jid_is_bare(ev->from) || !has_result(mk_stanza_elem(ev->stanza)))
		return MK_NEXT;
	ev->error = MK_ERR_NOT_ALLOWED;
	return MK_FAIL;
}

static int start(struct mk_inst *i)
{
	int r = mk_on_stanza_deliver(i, MK_PRIO_GUARD + 2, MK_M_MESSAGE | MK_M_ERROR, on_guard);

	if (r < 0 || (r = mk_on_stanza_deliver(i, MK_PRIO_COPY - 5, MK_M_MESSAGE, on_check)) < 0 ||
	    (r = mk_on_stanza_failed(i, MK_PRIO_LAST + 50, MK_M_MESSAGE, on_failed)) < 0)
		return r;
	return mk_on_stanza_deliver(i, MK_PRIO_ROUTE, MK_M_MESSAGE | MK_M_ERROR, on_message);
}

static const char *const needs[] = { "?svc:archive/1", "?svc:offline/1", "?svc:presence/1", NULL };

MK_PLUGIN(message, "message", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Delivers messages to a user's resources (RFC 6121 "
		"8.5).",
	.workarounds = workarounds,
	.needs = needs, .conf = &schema, .metrics = metrics, .commands = message_commands, .start = start)
