/*
 * push - Push Notifications (XEP-0357): wakes the devices of offline users
 *
 * When a message was delivered or stored, each device that does not see it gets a
 * notification, published to the node of its app server. If the account's devices are not in memory, a
 * job reads them, and nobody waits for that. Everything else runs at the account's home. Notifications
 * are from the account's bare JID, so that answers come back to its home, whichever node of a cluster
 * that is.
 */
#include <meerkat/batched.h>
#include <meerkat/array.h>
#include <meerkat/async.h>
#include <meerkat/cluster.h>
#include <meerkat/compact.h>
#include <meerkat/compatibility.h>
#include <meerkat/delivery.h>
#include <meerkat/password.h>
#include <meerkat/quota.h>
#include <meerkat/rights.h>
#include <meerkat/svc/csi.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/svc/self-service.h>
#include <meerkat/svc/sm.h>

#include "history.h"
#include "known.h"
#include "notice.h"
#include "order.h"
#include "publish.h"
#include "retry.h"
#include "rules.h"
#include "sender.h"

#include <meerkat/workaround.h>

#define WARN_USEC (3600 * INT64_C(1000000))

static struct mk_workaround wa_all_devices = MK_WORKAROUND("push.all-devices", 0,
	"Messages that the last client leaves unacknowledged notify all devices, also at a logout.");
static struct mk_workaround wa_strict_form = MK_WORKAROUND("push.strict-form", 0,
	"A form with a field that has no value is refused.");
static struct mk_workaround wa_every_body = MK_WORKAROUND("push.every-body", 0,
	"An edit or a reaction with a body notifies, and `body` shows fallback texts and the URLs of files.");
static struct mk_workaround *const workarounds[] = { &wa_all_devices, &wa_strict_form, &wa_every_body, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_E(struct push_conf, when, "device", "device|account",
		"device: each device that does not see a message is notified. account: only if no client of "
		"the user is available."),
	MK_CONF_E(struct push_conf, detached, "all", "all|own|none",
		"With `when: account`, the devices that are notified at once of a message for a session "
		"without a connection. own: the one that it enabled last. The others are notified when the "
		"session expires, so it hibernates only with all. Calls never wait."),
	MK_CONF_E(struct push_conf, calls, "ring", "ring|hints",
		"ring: devices are notified when a call starts and stops ringing. hints: of each step of a "
		"call that has <store/>, with the fields of MongooseIM's push plugin of that name."),
	MK_CONF_B(struct push_conf, inactive, "yes",
		"A device that is connected, but has said that nobody looks at it (XEP-0352), is notified, "
		"too."),
	MK_CONF_ENTRIES_AS(struct push_conf, rules, &rule_schema, "ordered",
		"Named rules that choose messages in the place of when, detached, calls and inactive. The "
		"first that matches decides for all devices. If none matches, nobody is notified."),
	MK_CONF_B(struct push_conf, rooms, "yes",
		"Members of a room of this server are notified of what is said there while they are not in "
		"it."),
	MK_CONF_I(struct push_conf, max_room_members, "1000", "1..1000000",
		"The largest room whose absent members are notified. Each message looks up the devices of "
		"all of them."),
	MK_CONF_B(struct push_conf, muted, "no",
		"Conversations that are muted in the inbox notify too, for apps that silence them."),
	MK_CONF_B(struct push_conf, sender, "no", "The app server is told who sent the message."),
	MK_CONF_B(struct push_conf, body, "no", "The app server is told what the message says."),
	MK_CONF_B(struct push_conf, names, "no",
		"The app server is told the names of the sender and of a MUC Light group."),
	MK_CONF_STR(struct push_conf, text, "New message", "What it is told instead. Empty: nothing."),
	MK_CONF_E(struct push_conf, count, "new", "new|unread|total",
		"What message-count and the badge say. new: the messages of this notification. unread: all "
		"unread ones of the conversation, if the plugin inbox runs. total: those of all "
		"conversations."),
	MK_CONF_I(struct push_conf, max_devices, "20", "1..500", "Devices that an account can have."),
	MK_CONF_I(struct push_conf, max_errors, "10", "1..1000",
		"A device is disabled after this many errors in a row. Errors that say that it is gone do "
		"that at once. Temporary errors do not count."),
	MK_CONF_I(struct push_conf, retries, "6", "0..100",
		"How often a notification is published again after a temporary error. The delay doubles from "
		"2 seconds up to a minute."),
	MK_CONF_B(struct push_conf, standby, "no",
		"The plugin is on before notifications have a way out, such as s2s, so that phones can "
		"register already. That is no warning until 'meerkatctl check' finds such a phone."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct push_conf, items);

static const struct mk_metric m_sent = { sizeof m_sent, MK_COUNTER, "sent_total",
	"Notifications that were published." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"Notifications that an app server refused, or did not answer." };
static const struct mk_metric m_disabled = { sizeof m_disabled, MK_COUNTER, "disabled_total",
	"Devices that were disabled because of errors." };
static const struct mk_metric m_abandoned = { sizeof m_abandoned, MK_COUNTER, "abandoned_total",
	"Notifications that were given up after temporary errors." };
static const struct mk_metric *const metrics[] = { [SENT] = &m_sent, [FAILED] = &m_failed,
	[DISABLED] = &m_disabled, [ABANDONED] = &m_abandoned, NULL };

static bool has_rules(const struct mk_inst *i)
{
	return ((const struct push_conf *)mk_inst_conf(i))->rules.n != 0;
}

static bool is_notable(const struct mk_inst *i, const struct mk_stanza *s)
{
	if (has_rules(i))
		return push_is_eligible(s);
	return push_is_notable(s) && (!push_is_change(s) || mk_workaround(i, &wa_every_body));
}

/* ---- who sees a message ------------------------------------------------------------------------ */

static bool is_inactive(struct mk_inst *i, const struct mk_session *s)
{
	const struct push_conf *c = mk_inst_conf(i);
	struct mk_inst *giver;
	const struct mk_csi_svc *csi = c->inactive || has_rules(i) ? mk_service_get(i, "csi", 1, &giver)
		: NULL;

	return csi != NULL && csi->is_inactive(giver, s);
}

/* The clients that get what comes now. Those that are active also see it. */
struct viewer { struct mk_jid *jid; bool is_active; };
struct seen { struct viewer *by; uint32_t n, active_n; };

static struct seen who_sees(struct mk_inst *i, const struct mk_jid *user)
{
	const struct mk_entity *e = mk_entity_find(user);
	struct seen all = { NULL, 0, 0 };

	for (const struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s)) {
		if (!mk_session_is_open(s) || mk_session_stream(s) == NULL || !mk_session_is_available(s))
			continue;
		MK_GROW(all.by, all.n + 1);
		all.by[all.n] = (struct viewer){ mk_jid_ref(mk_session_jid(s)), !is_inactive(i, s) };
		all.active_n += all.by[all.n++].is_active;
	}
	return all;
}

static void seen_free(struct seen *all)
{
	while (all->n > 0)
		mk_jid_unref(&all->by[--all->n].jid);
	mk_free(all->by);
}

/* The device's client, or NULL if it was not connected. */
static const struct viewer *viewer_of(const struct seen *all, const struct device *d)
{
	for (uint32_t k = 0; k < all->n; k++)
		if (mk_str_eqz(mk_jid_resource(all->by[k].jid), d->client))
			return &all->by[k];
	return NULL;
}

static bool is_seen_by(const struct seen *all, const struct device *d)
{
	const struct viewer *v = viewer_of(all, d);

	return v != NULL && v->is_active;
}

static bool is_seen(struct mk_inst *i, const struct seen *all, const struct device *d)
{
	const struct push_conf *c = mk_inst_conf(i);

	return c->when == WHEN_ACCOUNT ? all->active_n != 0 : is_seen_by(all, d);
}

bool device_sees_messages(struct mk_inst *i, const struct mk_jid *user, const struct device *d)
{
	struct seen all = who_sees(i, user);
	bool sees = is_seen(i, &all, d);

	seen_free(&all);
	return sees;
}

static int detached_mode(const struct mk_inst *i)
{
	const struct push_conf *c = mk_inst_conf(i);

	return c->when == WHEN_ACCOUNT && !has_rules(i) ? c->detached : DETACHED_ALL;
}

/* Whether the setting `calls: hints` applies to s. */
static bool is_call_data(const struct mk_inst *i, const struct mk_stanza *s)
{
	const struct push_conf *c = mk_inst_conf(i);

	return c->calls == CALLS_HINTS && !has_rules(i) && call_element(s) != NULL &&
	       mk_elem_child(mk_stanza_elem(s), "body", NULL) == NULL;
}

/* Which devices are told. A client's own device is the one that it has enabled last. */
enum scope { UNSEEN, OF_CLIENT, OWN, UNSEEN_BUT_OWN, WITHOUT_SESSION, ALL };
struct audience { enum scope scope; const char *client; };
static const struct audience unseen = { UNSEEN, NULL }, all_devices = { ALL, NULL };

static struct audience audience_of(const struct mk_session *s, enum scope scope)
{
	struct mk_str resource = mk_jid_resource(mk_session_jid(s));

	return (struct audience){ scope, mk_arena_strndup(mk_turn_arena(), resource.p, resource.n) };
}

static bool is_own(const struct devices *all, const struct device *d, const char *client)
{
	bool is = strcmp(d->client, client) == 0;

	for (uint32_t k = 0; is && k < all->n; k++)
		is = all->v[k].since_ms <= d->since_ms || strcmp(all->v[k].client, client) != 0;
	return is;
}

/* A notification and its audience. */
struct notice {
	const struct mk_jid *user;     /* bare                                  */
	const struct mk_stanza *message;
	const struct mk_jid *to;       /* as it came                            */
	struct audience audience;
	uint32_t count;
	struct seen seen;
	enum call_step step;
	struct names names;            /* borrowed                              */
};

static const struct mk_session *session_of(const struct mk_jid *user, const struct device *d)
{
	const struct mk_entity *e = mk_entity_find(user);

	return e != NULL ? mk_entity_session(e, mk_strz(d->client)) : NULL;
}

static bool is_in_audience(struct mk_inst *i, const struct notice *n, const struct devices *all,
	const struct device *d)
{
	const struct audience *a = &n->audience;

	if (a->scope == ALL)
		return true;
	if (a->scope == OF_CLIENT)
		return strcmp(a->client, d->client) == 0;
	if (a->scope == WITHOUT_SESSION)
		return session_of(n->user, d) == NULL;
	if (a->scope == OWN)
		return is_own(all, d, a->client);
	return !is_seen(i, &n->seen, d) && (a->scope == UNSEEN || !is_own(all, d, a->client));
}

static bool wants_message(struct mk_inst *i, const struct notice *n, const struct chat *chat,
	const struct devices *all, const struct device *d)
{
	bool is_room = mk_stanza_type(n->message) == MK_TYPE_GROUPCHAT;

	/* A room sends to each client that is in it, or to the account if none is. */
	return is_in_audience(i, n, all, d) &&
	       (!is_room || mk_jid_is_bare(n->to) || mk_str_eqz(mk_jid_resource(n->to), d->client)) &&
	       push_passes(d->enable, chat, n->message, n->user);
}

static bool is_connected(const struct mk_jid *user, const struct device *d)
{
	const struct mk_session *s = session_of(user, d);

	return s != NULL && mk_session_stream(s) != NULL && mk_session_is_available(s);
}

/*
 * Whether to tell a device that a call has stopped ringing. iOS terminates an app that gets a VoIP
 * notification without having a call, so such a device is told only if it rings and can't learn it
 * otherwise. Other devices only connect and fetch the message.
 */
static bool wants_call_end(struct mk_inst *i, const struct notice *n, const struct devices *all,
	const struct device *d)
{
	bool is_known = call_caller(i, n->user, n->message) != NULL;
	bool rings = call_take_device(i, n->user, n->message, d->node);
	/* A proposal that waits for a retry must not ring any more. */
	bool never_rang = payload_is_voip(d->enable) && retry_cancel(n->user, d->service, d->node, true);

	if (n->step == CALL_ANSWERED && mk_str_eqz(mk_jid_resource(mk_stanza_from(n->message)), d->client))
		return false;
	if (payload_is_voip(d->enable))
		return rings && !never_rang && viewer_of(&n->seen, d) == NULL && !is_connected(n->user, d);
	if (payload_is_encrypted(d->enable))   /* it would show a new message       */
		return false;
	return is_known ? rings && !is_seen_by(&n->seen, d) : wants_message(i, n, NULL, all, d);
}

static void notify(struct mk_inst *i, const struct notice *n, const struct devices *all)
{
	const struct push_conf *c = mk_inst_conf(i);
	const struct chat *chat = chats_find(&all->chats, mk_stanza_from(n->message));
	const struct mk_jid *caller = n->step != CALL_NONE ? call_caller(i, n->user, n->message) : NULL;
	struct payload p = { .message = n->message, .count = n->count, .step = n->step,
		.caller = caller != NULL ? caller : mk_stanza_from(n->message),
		.is_call_data = is_call_data(i, n->message), .names = n->names,
		.shows_fallback = mk_workaround(i, &wa_every_body),
		.shows_sender = c->sender, .shows_body = c->body, .shows_names = c->names, .text = c->text };
	struct batch *b;

	/* It may have ended while a job read the devices. */
	if (p.step == CALL_PROPOSED && !call_is_ringing(i, n->user, n->message)) {
		if (has_rules(i))
			return;
		p.step = CALL_NONE;
	}
	p.is_jmi = p.step == CALL_PROPOSED && has_rules(i);
	b = batch_new(n->message, all->n, p.step != CALL_NONE);
	for (uint32_t k = 0; k < all->n && mk_account_is_active(n->user); k++) {
		const struct device *d = &all->v[k];
		if (p.step == CALL_RETRACTED || p.step == CALL_ANSWERED ? !wants_call_end(i, n, all, d)
		    : !wants_message(i, n, chat, all, d))
			continue;
		if (p.step == CALL_PROPOSED)
			call_note_device(i, n->user, n->message, d->node);
		batch_add(i, b, d, n->user, &p);
	}
	if (p.step != CALL_NONE)
		call_share(i, n->user, n->message);
	batch_send(i, b);
}

/* The same with references, for a job that reads the devices. */
struct reading {
	struct mk_jid *user, *to;
	struct mk_stanza *message;
	enum scope scope;
	char *client;
	uint32_t count;
	enum call_step step;
	uint64_t state;                /* known_state                           */
	struct seen seen;              /* when the message came                 */
	struct devices *devices;
	bool were_known;               /* so only the details need storage      */
	struct names names;
};

/* Calls have no count. */
static bool needs_unread(const struct push_conf *c, const struct notice *n)
{
	return c->count != COUNT_NEW && n->step == CALL_NONE;
}

/* A browser that asks for details gets them without the setting (publish.c). */
static bool needs_names(const struct push_conf *c, const struct notice *n, const struct devices *all)
{
	bool is_wanted = c->names;

	for (uint32_t k = 0; !is_wanted && k < all->n; k++)
		is_wanted = mk_elem_child(all->v[k].enable, "details", NS_WEBPUSH) != NULL;
	return is_wanted && (n->step == CALL_NONE || n->step == CALL_PROPOSED);
}

/* Whether storage has to be asked for a count or for names before n is told. */
static bool needs_details(struct mk_inst *i, const struct notice *n, const struct devices *all)
{
	const struct push_conf *c = mk_inst_conf(i);
	const bool has_details = needs_unread(c, n) || needs_names(c, n, all);

	for (uint32_t k = 0; has_details && k < all->n; k++)
		if (wants_message(i, n, NULL, all, &all->v[k]))
			return true;
	return false;
}

/* If the inbox can't be read, only the new messages count. */
static uint32_t count_unread(struct mk_inst *i, struct mk_store *st, const struct notice *n)
{
	struct mk_inst *giver;
	const struct mk_inbox_svc *inbox = mk_service_get(i, "inbox", 1, &giver);
	const struct mk_jid *from = mk_stanza_from(n->message);
	struct mk_inbox_state s = { .size = sizeof s, .latest = INT64_MAX };

	if (inbox == NULL)
		return n->count;
	const bool is_total = ((const struct push_conf *)mk_inst_conf(i))->count == COUNT_TOTAL;
	if ((is_total ? inbox->total : inbox->state)(giver, st, n->user, from, &s) < 0)
		return n->count;
	/* The inbox may still be checking that the account exists, or may not list the conversation. */
	const bool is_missing = s.latest < mk_stanza_uid(n->message) &&
		mk_stanza_child(n->message, "replace", "urn:xmpp:message-correct:0") == NULL &&
		mk_stanza_child(n->message, "reactions", "urn:xmpp:reactions:0") == NULL &&
		mk_stanza_child(n->message, "x", MK_NS_LIGHT_AFFILIATIONS) == NULL;

	s.unread += is_missing;
	return s.unread > n->count || (is_total && !is_missing) ? (uint32_t)s.unread : n->count;
}

static struct notice notice_of(const struct reading *x)
{
	return (struct notice){ x->user, x->message, x->to, { x->scope, x->client }, x->count, x->seen,
		x->step, x->names };
}

static bool read_devices(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct reading *x = data;
	const struct notice n = notice_of(x);

	if (devices_load(i, st, x->user, &x->devices) < 0 || !needs_details(i, &n, x->devices))
		return x->devices != NULL || x->were_known;
	if (needs_unread(mk_inst_conf(i), &n))
		x->count = count_unread(i, st, &n);
	if (needs_names(mk_inst_conf(i), &n, x->devices))
		x->names = names_read(i, st, x->user, x->message);
	return true;
}

static void has_read(struct mk_inst *i, void *data)
{
	struct reading *x = data;
	const struct notice n = notice_of(x);
	const struct devices *all = x->devices == NULL && x->were_known
		? known_find(i, mk_entity_find(x->user), x->user) : x->devices;

	if (all == NULL && x->were_known) {
		x->were_known = false;
		mk_job_retried(i, read_devices, has_read, x);
		return;
	}
	if (all != NULL)
		notify(i, &n, all);
	if (x->devices != NULL)
		known_keep(i, mk_entity_find(x->user), x->user, &x->devices, x->state);
	devices_free(&x->devices);
	names_free(&x->names);
	seen_free(&x->seen);
	mk_jid_unref(&x->user);
	mk_jid_unref(&x->to);
	mk_stanza_unref(&x->message);
	mk_free(x->client);
	mk_free(x);
}

/* known: the devices, or NULL: a job reads them. */
static void tell(struct mk_inst *i, const struct devices *known, const struct mk_jid *to,
	const struct mk_stanza *message, struct audience a, uint32_t count, enum call_step step)
{
	struct mk_jid *user = mk_jid_to_bare(to);
	struct seen seen = who_sees(i, user);
	const struct notice n = { user, message, to, a, count, seen, step, { NULL, NULL } };
	/* A call has no count, and must not wait. */
	const char *key = step == CALL_NONE ? turn_key(user, "reading") : NULL;
	struct reading *x;

	if (known != NULL && !needs_details(i, &n, known) && (key == NULL || !turn_is_taken(key))) {
		notify(i, &n, known);
		seen_free(&seen);
		mk_jid_unref(&user);
		return;
	}
	x = mk_alloc(sizeof *x);
	*x = (struct reading){ .user = user, .to = mk_jid_ref(to), .message = mk_stanza_ref(message),
		.scope = a.scope, .client = a.client != NULL ? mk_strdup(a.client) : NULL, .count = count,
		.step = step, .state = known_state(i, user), .seen = seen, .were_known = known != NULL };
	job_in_order(i, key, mk_stanza_is_batched(message) ? user : NULL, read_devices,
		has_read, x);
}

/* ---- the operator's rules ------------------------------------------------------------------------ */

static enum rule_event user_state(struct mk_inst *i, const struct mk_jid *user)
{
	struct seen seen = who_sees(i, user);
	enum rule_event state = seen.n == 0 ? USER_OFFLINE : seen.active_n != 0 ? USER_ACTIVE : USER_INACTIVE;

	seen_free(&seen);
	return state;
}

/* waits: s is in the queue of a session without a connection. */
static enum rule_action action_for(struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s,
	bool waits)
{
	const struct push_conf *c = mk_inst_conf(i);
	enum rule_action action = rules_apply(&c->rules, s, user_state(i, user));

	return action == RULE_SKIP && waits ? rules_apply(&c->rules, s, UNACKNOWLEDGED) : action;
}

static bool has_detached_recipient(const struct mk_jid *to)
{
	const struct mk_entity *e = mk_entity_find(to);

	for (const struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s))
		if (mk_session_is_open(s) && mk_session_stream(s) == NULL &&
		    (mk_jid_is_bare(to) ? mk_session_is_available(s) && mk_session_priority(s) >= 0
					: mk_jid_eq(to, mk_session_jid(s))))
			return true;
	return false;
}

/* Tells of a message that has just come. */
static void tell_arrival(struct mk_inst *i, const struct devices *known, const struct mk_jid *to,
	const struct mk_stanza *s, enum call_step step)
{
	enum rule_action action;

	if (!has_rules(i)) {
		tell(i, known, to, s, unseen, 1, step);
		return;
	}
	action = action_for(i, to, s, has_detached_recipient(to));
	if (action == RULE_MESSAGE || (action == RULE_JINGLE && step == CALL_PROPOSED))
		tell(i, known, to, s, all_devices, 1, action == RULE_JINGLE ? step : CALL_NONE);
}

/* ---- messages ------------------------------------------------------------------------------------ */

/* Whether s is worth a notification, and was not written by the user. e may be NULL. */
static bool is_new(const struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *user,
	const struct mk_stanza *s)
{
	const struct mk_jid *from = mk_stanza_from(s);

	if (from == NULL || mk_jid_bare_eq(from, user) ||
	    !(is_call_data(i, s) ? push_has_store_hint(s) : is_notable(i, s)))
		return false;
	if (mk_stanza_type(s) != MK_TYPE_GROUPCHAT)
		return true;
	/* A MUC Light room names the author in the resource. */
	return mk_stanza_to(s) != NULL && mk_room_writes_to_account(from, mk_stanza_to(s)) &&
	       !mk_jid_is_bare(from)
		? !mk_str_eq(mk_jid_resource(from), mk_jid_bare(user)) : !known_was_sent(e, s);
}

static enum mk_verdict on_sent(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->session == NULL)
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT) {
		if (is_notable(i, ev->stanza))
			known_note_sent(ev->entity, ev->to, ev->stanza);
	} else if (!is_call_data(i, ev->stanza) && call_sent(i, ev->from, ev->stanza) == CALL_ANSWERED &&
	           !has_rules(i)) {
		tell(i, known_find(i, ev->entity, ev->from), ev->from, ev->stanza, unseen, 1, CALL_ANSWERED);
	}
	return MK_NEXT;
}

/* A MUC Light room tells its creator, too, that he was added; with the id of his request. */
static enum mk_verdict on_request(struct mk_inst *, struct mk_ev_stanza *ev)
{
	if (mk_stanza_type(ev->stanza) == MK_TYPE_SET && ev->session != NULL &&
	    mk_elem_child(mk_stanza_elem(ev->stanza), "query", "urn:xmpp:muclight:0#create") != NULL)
		known_note_sent(ev->entity, ev->to, ev->stanza);
	return MK_NEXT;
}

static enum mk_room_audience wants_notices(struct mk_inst *i, const struct mk_stanza *s, uint32_t members)
{
	const struct push_conf *c = mk_inst_conf(i);
	static _Atomic mk_usec quiet_until;

	if (!c->rooms || !is_notable(i, s))
		return MK_ROOM_NOBODY;
	if (members <= c->max_room_members)
		return c->when == WHEN_ACCOUNT || has_rules(i) ? MK_ROOM_ABSENT_MEMBERS
			: MK_ROOM_OTHER_MEMBERS;
	if (mk_now_usec() >= quiet_until && mk_stanza_from(s) != NULL) {
		const struct mk_str room = mk_jid_bare(mk_stanza_from(s));

		quiet_until = mk_now_usec() + WARN_USEC;
		mk_log(i, MK_NOTICE, "a room exceeds max_room_members, so absent members are not notified",
			"room=%.*s members=%u", (int)room.n, room.p, members);
	}
	return MK_ROOM_NOBODY;
}

/* A room also sends the notices that other plugins have asked for. */
static bool is_wanted_notice(struct mk_inst *i, const struct mk_stanza *s, enum mk_room_notice role)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "notice", MK_NS_ROOM_NOTICE);
	enum mk_room_audience audience;
	int64_t members;

	if (role == MK_ROOM_NOTICE_AUTHOR ||
	    mk_parse_int(mk_strz(mk_elem_attr(e, "members")), 0, UINT32_MAX, &members) != 0)
		return false;
	audience = wants_notices(i, s, (uint32_t)members);
	return role == MK_ROOM_NOTICE_ABSENT ? audience != MK_ROOM_NOBODY : audience == MK_ROOM_OTHER_MEMBERS;
}

static void each_unacked(struct mk_inst *i, const struct mk_session *session,
	void (*fn)(const struct mk_stanza *s, void *arg), void *arg)
{
	struct mk_inst *giver;
	const struct mk_sm_svc *sm = mk_service_get(i, "sm", 1, &giver);

	/* An inactive client's device was told of each, unless rules decide. */
	if (sm != NULL && (has_rules(i) || !is_inactive(i, session)))
		sm->unacked(giver, session, fn, arg);
}

static bool is_detached(struct mk_inst *i, const struct mk_session *s)
{
	struct mk_inst *giver;
	const struct mk_sm_svc *sm = mk_service_get(i, "sm", 1, &giver);

	return sm != NULL && sm->is_detached(giver, s);
}

struct search { int64_t uid; bool is_found; };

static void compare(const struct mk_stanza *s, void *arg)
{
	struct search *x = arg;

	x->is_found |= mk_stanza_uid(s) == x->uid;
}

/* The setting `detached` applies only to what the journal has: after a restart, that is accepted again. */
static bool is_told_at_expiry(const struct mk_inst *i, const struct mk_stanza *s)
{
	return detached_mode(i) != DETACHED_ALL && mk_stanza_storable(s) && call_element(s) == NULL;
}

/* Whether the message waits in the queue of a detached session, and so is left to on_close. */
static bool defer(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct devices *known)
{
	bool is_deferred = false;

	if (ev->entity == NULL || !is_told_at_expiry(i, ev->stanza))
		return false;
	for (const struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s)) {
		struct search x = { mk_stanza_uid(ev->stanza), false };

		if (mk_session_is_open(s) && is_detached(i, s) && !mk_session_is_dormant(s))
			each_unacked(i, s, compare, &x);
		if (x.is_found && detached_mode(i) == DETACHED_OWN)
			tell(i, known, ev->to, ev->stanza, audience_of(s, OWN), 1, CALL_NONE);
		is_deferred |= x.is_found;
	}
	return is_deferred;
}

static void on_accepted(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const struct devices *known = known_find(i, ev->entity, ev->to);
	enum mk_room_notice role;
	enum call_step step;

	/* Most have no devices. */
	if (known != NULL && known->n == 0)
		return;
	step = is_call_data(i, ev->stanza) ? CALL_NONE : call_received(i, ev->to, ev->stanza);
	if (step == CALL_NONE && !is_new(i, ev->entity, ev->to, ev->stanza))
		return;
	role = mk_room_notice_of(ev);
	if (role == MK_ROOM_NOTICE_NONE ? defer(i, ev, known) : !is_wanted_notice(i, ev->stanza, role))
		return;
	/* The devices that are in the room are notified of their own copies. */
	if (role == MK_ROOM_NOTICE_PRESENT)
		tell(i, known, ev->to, ev->stanza, (struct audience){ WITHOUT_SESSION, NULL }, 1, step);
	else
		tell_arrival(i, known, ev->to, ev->stanza, step);
}

/* ---- messages that are meant for this plugin ------------------------------------------------------- */

/*
 * A room of another server or of a component writes to the account of an absent member (muc#offline).
 * Routing would refuse that message, so taking it withholds nothing from a client. Anybody can claim to be
 * a room: a remote one counts only if the user has a bookmark for it, or a device names it.
 */
static enum mk_verdict wake_member(struct mk_inst *i, const struct mk_ev_stanza *ev,
	const struct devices *all)
{
	bool is_known = mk_claim_is_here(ev->from) || chats_find(&all->chats, ev->from) != NULL;

	for (uint32_t k = 0; !is_known && k < all->n; k++)
		is_known = push_names_room(all->v[k].enable, ev->from);
	if (!is_known || all->n == 0)
		return MK_NEXT;
	if (is_notable(i, ev->stanza))
		tell_arrival(i, all, ev->to, ev->stanza, CALL_NONE);
	return MK_DROP;
}

struct waking { struct devices *devices; uint64_t state; };    /* state: known_state */

static void wake_read(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	devices_load(i, st, ev->to, &((struct waking *)data)->devices);
}

static enum mk_verdict wake_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct waking *w = data;
	enum mk_verdict v = w->devices != NULL ? wake_member(i, ev, w->devices)
		: mk_ev_refuse(ev, MK_ERR_INTERNAL_SERVER_ERROR, NULL);

	if (w->devices != NULL)
		known_keep(i, mk_entity_find(ev->to), ev->to, &w->devices, w->state);
	devices_free(&w->devices);
	mk_free(w);
	return v;
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const bool is_groupchat = mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT;
	const struct devices *known;
	struct waking *w;
	const char *node;

	if (ev->from == NULL || (is_groupchat && !mk_jid_is_bare(ev->to)))
		return MK_NEXT;
	known = known_find(i, ev->entity, ev->to);
	if (known != NULL && known->n == 0)
		return MK_NEXT;
	if (!is_groupchat) {
		if (push_is_stopped(ev->stanza, &node) && !mk_ev_is_redelivery(ev))
			publish_stop(i, ev->to, ev->from, node);
		return MK_NEXT;
	}
	if (mk_domain_type(ev->from) != NULL || mk_room_writes_to_account(ev->from, ev->to))
		return MK_NEXT;
	if (known != NULL)
		return wake_member(i, ev, known);
	w = mk_alloc(sizeof *w);
	w->state = known_state(i, ev->to);
	return mk_ev_job_then(ev, wake_read, wake_done, w);
}

/* ---- lost connections ------------------------------------------------------------------------------ */

/* The messages that a departed client has not acknowledged. */
struct lost {
	struct mk_inst *inst;
	const struct mk_ev_session *ev;
	const struct mk_stanza *call;  /* the proposal of one that still rings  */
	const struct mk_stanza *last;  /* of n other messages                   */
	uint32_t n;
};

static void tell_unacked(const struct lost *l, const struct mk_stanza *s, enum scope scope)
{
	const struct mk_jid *user = mk_entity_jid(l->ev->entity);

	tell(l->inst, known_find(l->inst, l->ev->entity, user), user, s, audience_of(l->ev->session, scope),
		1, CALL_NONE);
}

/* What the rules chose while the client was connected is not told again. */
static void count_by_rules(struct lost *l, const struct mk_stanza *s)
{
	const struct push_conf *c = mk_inst_conf(l->inst);
	const struct mk_jid *user = mk_entity_jid(l->ev->entity);
	bool was_active = !is_inactive(l->inst, l->ev->session) || user_state(l->inst, user) == USER_ACTIVE;
	enum rule_action action = action_for(l->inst, user, s, true);

	if (rules_apply(&c->rules, s, was_active ? USER_ACTIVE : USER_INACTIVE) != RULE_SKIP)
		return;
	if (action == RULE_JINGLE && call_is_ringing(l->inst, user, s))
		l->call = s;
	if (action == RULE_MESSAGE) {
		l->last = s;
		l->n++;
	}
}

static void count_lost(const struct mk_stanza *s, void *arg)
{
	struct lost *l = arg;

	if (mk_stanza_kind(s) != MK_MESSAGE ||
	    !is_new(l->inst, l->ev->entity, mk_session_jid(l->ev->session), s))
		return;
	if (has_rules(l->inst)) {
		count_by_rules(l, s);
		return;
	}
	if (is_call_data(l->inst, s) || call_is_ringing(l->inst, mk_session_jid(l->ev->session), s)) {
		l->call = s;
		return;
	}
	if (is_told_at_expiry(l->inst, s)) {
		if (detached_mode(l->inst) == DETACHED_OWN)
			tell_unacked(l, s, OWN);
		return;
	}
	l->last = s;
	l->n++;
}

/* Apps of MongooseIM need not enable push in each session, so any device may be the lost client. */
static bool tells_all_devices(struct mk_inst *i, const struct mk_jid *user)
{
	struct seen seen;
	bool tells;

	if (!mk_workaround(i, &wa_all_devices))
		return false;
	seen = who_sees(i, user);
	tells = seen.active_n == 0;
	seen_free(&seen);
	return tells;
}

/* A message with a delay stamp has waited before, and was told then. */
static void tell_returned(const struct mk_stanza *s, void *arg)
{
	const struct lost *l = arg;
	const struct mk_jid *user = mk_entity_jid(l->ev->entity);

	if (mk_stanza_kind(s) == MK_MESSAGE && is_new(l->inst, l->ev->entity, user, s) &&
	    mk_elem_child(mk_stanza_elem(s), "delay", "urn:xmpp:delay") == NULL)
		tell_unacked(l, s, UNSEEN);
}

static void tell_expired(const struct mk_stanza *s, void *arg)
{
	const struct lost *l = arg;
	bool was_own_told = detached_mode(l->inst) == DETACHED_OWN &&
		(l->ev->reason == MK_CLOSE_LOST || is_detached(l->inst, l->ev->session));

	if (mk_stanza_kind(s) == MK_MESSAGE && is_told_at_expiry(l->inst, s) &&
	    is_new(l->inst, l->ev->entity, mk_entity_jid(l->ev->entity), s))
		tell_unacked(l, s, was_own_told ? UNSEEN_BUT_OWN : UNSEEN);
}

static void tell_lost(struct mk_inst *i, const struct mk_ev_session *ev)
{
	const struct mk_jid *jid = mk_session_jid(ev->session);
	struct lost l = { .inst = i, .ev = ev };
	struct audience a = has_rules(i) ? all_devices : unseen;

	each_unacked(i, ev->session, count_lost, &l);
	if (has_rules(i) || tells_all_devices(i, mk_entity_jid(ev->entity)))
		jid = mk_entity_jid(ev->entity);
	else
		a = audience_of(ev->session, OF_CLIENT);
	if (l.call != NULL)
		tell(i, known_find(i, ev->entity, jid), jid, l.call, a, 1, CALL_PROPOSED);
	if (l.n != 0)
		tell(i, known_find(i, ev->entity, jid), jid, l.last, a, l.n, CALL_NONE);
}

/* MongooseIM also tells what a client leaves unacknowledged when it logs out. */
static void on_close(struct mk_inst *i, const struct mk_ev_session *ev)
{
	struct lost l = { .inst = i, .ev = ev };

	if (ev->reason == MK_CLOSE_BY_CLIENT && tells_all_devices(i, mk_entity_jid(ev->entity))) {
		if (has_rules(i))
			tell_lost(i, ev);
		else
			each_unacked(i, ev->session, tell_returned, &l);
	}
	if (detached_mode(i) != DETACHED_ALL &&
	    (ev->reason == MK_CLOSE_LOST || ev->reason == MK_CLOSE_KICKED))
		each_unacked(i, ev->session, tell_expired, &l);
}

static enum mk_verdict on_lost(struct mk_inst *i, struct mk_ev_session *ev)
{
	if (ev->reason != MK_CLOSE_SHUTDOWN)
		tell_lost(i, ev);
	return MK_NEXT;
}

static int can_wake(struct mk_inst *i, struct mk_store *st, const struct mk_jid *client)
{
	return detached_mode(i) == DETACHED_ALL ? device_exists(st, client) : 0;
}

static void wake_client(struct mk_inst *i, const struct mk_jid *client, const struct mk_stanza *s)
{
	struct mk_str resource = mk_jid_resource(client);
	const struct audience a = { OF_CLIENT, mk_arena_strndup(mk_turn_arena(), resource.p, resource.n) };

	tell(i, known_find(i, mk_entity_find(client), client), client, s, a, 1, CALL_NONE);
}

/* ---- what clients ask for ------------------------------------------------------------------------- */

static void changed(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	if (err == 0) {
		devices_changed(i, mk_iq_to(r));
		mk_iq_result(r, NULL);
	}
}

static int enable(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct push_conf *c = mk_inst_conf(i);
	const struct mk_str token = mk_elem_child(mk_iq_payload(r), "exclusive", "urn:meerkat:push:0") != NULL
		? token_of(mk_iq_payload(r)) : MK_STR_NONE;
	const int err = token.n != 0 ? token_take(i, st, mk_iq_to(r), token) : 0;

	return err < 0 ? err : device_enable(st, mk_iq_to(r), *mk_iq_data(r), c->max_devices);
}

static enum mk_verdict refuse(struct mk_iq_req *r, const char *text)
{
	mk_iq_error(r, MK_ERR_BAD_REQUEST, text);
	return MK_DONE;
}

static bool has_empty_field(const struct mk_elem *enable)
{
	const struct mk_elem *x = mk_elem_child(enable, "x", MK_NS_FORM);

	for (const struct mk_elem *f = x != NULL ? mk_elem_first(x) : NULL; f != NULL; f = mk_elem_next(f))
		if (mk_elem_is(f, "field", MK_NS_FORM) && mk_elem_child(f, "value", MK_NS_FORM) == NULL)
			return true;
	return false;
}

static enum mk_verdict on_enable(struct mk_inst *i, struct mk_iq_req *r)
{
	struct mk_str client = mk_jid_resource(mk_iq_from(r));
	struct mk_arena *a = mk_iq_arena(r);
	struct device *x = mk_arena_alloc(a, sizeof *x);
	const char *wrong = device_parse(a, mk_iq_payload(r), x);

	if (wrong == NULL && mk_workaround(i, &wa_strict_form) && has_empty_field(mk_iq_payload(r)))
		wrong = "a field of the form has no value";
	if (wrong != NULL || !sender_check(i, mk_iq_to(r), x, a, &wrong))
		return refuse(r, wrong);
	x->client = mk_arena_strndup(a, client.n != 0 ? client.p : "", client.n);
	x->credential = mk_iq_credential(r);
	*mk_iq_data(r) = x;
	return mk_iq_job_then(r, enable, changed);
}

static int disable(struct mk_inst *, struct mk_iq_req *r, struct mk_store *st)
{
	return device_disable(st, mk_iq_to(r), *mk_iq_data(r), mk_elem_attr(mk_iq_payload(r), "node"));
}

static enum mk_verdict on_disable(struct mk_inst *, struct mk_iq_req *r)
{
	const char *service = device_service(mk_iq_arena(r), mk_iq_payload(r));

	if (service == NULL)
		return refuse(r, "jid is required");
	*mk_iq_data(r) = (void *)service;
	return mk_iq_job_then(r, disable, changed);
}

/* ---- rooms of this server --------------------------------------------------------------------- */

/* Sent by nodes of ABI 1.59, whose rooms send no notices. */
static void on_said(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	const struct devices *known = m->about != NULL ? known_find(i, e, m->about) : NULL;
	struct mk_stanza *s;
	struct mk_elem *x;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (m->about == NULL || (known != NULL && known->n == 0) ||
	    mk_elem_read(mk_turn_arena(), m->bytes, &x) < 0 || mk_stanza_from_elem(x, &s) < 0)
		return;
	tell_arrival(i, known, m->about, s, CALL_NONE);
	mk_stanza_unref(&s);
}

/* ---- settings for chats ---------------------------------------------------------------------- */

static bool wants(struct mk_inst *, const struct mk_jid *service, const char *node)
{
	return mk_jid_local(service).n != 0 && strcmp(node, CHATS_NODE) == 0;
}

/* They are cached with the devices. */
static void chats_changed(struct mk_inst *i, struct mk_store *, enum mk_pubsub_event,
	const struct mk_jid *service, const char *, const struct mk_pubsub_item *,
	const struct mk_jid *)
{
	known_forget_everywhere(i, service);
}

static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	if (c->who == NULL || mk_jid_local(c->who).n == 0)
		return;
	known_forget(i, c->who);
	if (c->reason == MK_CHANGE_REMOVED)
		history_forget(i, c->who);
}

/* After a reset, a device may be that of who has stolen the password. Clients enable theirs at login. */
static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(c->who)), mk_text(mk_jid_local(c->who)) };
	uint64_t n;

	if (c->reason != MK_CHANGE_RESET || !mk_streq(mk_domain_type(c->who), mk_inst_type(i)))
		return 0;
	return mk_delete_range(st, &device_table, partition, NULL, &n) <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* A client's own registration looks like another device's if it was made with another resource. */
static void tell_of_ended_notifications(const struct mk_jid *client)
{
	struct mk_jid *server;

	if (mk_jid_parse(mk_jid_domain(client), &server) < 0)
		return;
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "headline", server, client);

	mk_elem_add_text(mk_stanza_root(s), "body", NULL,
		MK_STR("Your new password has ended the push notifications of your devices. If you no longer "
		       "get any, turn them on again in your app."));
	mk_send(&s);
	mk_jid_unref(&server);
}

static int end_others(struct mk_inst *i, struct mk_store *st, const struct mk_jid *client)
{
	struct mk_jid *user = mk_jid_to_bare(client);
	int r = device_disable_others(st, user, mk_jid_resource(client));

	known_forget_everywhere(i, user);
	mk_jid_unref(&user);
	if (r > 0)
		tell_of_ended_notifications(client);
	return r < 0 ? r : 0;
}

/* ---- the plugin -------------------------------------------------------------------------------------- */

static int load(struct mk_module *m)
{
	int r = known_load(m);

	return r < 0 ? r : retry_load(m);
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq enables = { sizeof enables, MK_IQ_SET | MK_IQ_ACCOUNT, NS, "enable",
		on_enable, NULL };
	static const struct mk_iq disables = { sizeof disables, MK_IQ_SET | MK_IQ_ACCOUNT, NS, "disable",
		on_disable, NULL };
	static const struct mk_room_notices_svc rooms = { sizeof rooms, wants_notices };
	static const struct mk_pubsub_watch_svc watch = { sizeof watch, wants, chats_changed };
	static const struct mk_rights_watcher rights = { sizeof rights, on_rights_changed, on_revoke };
	static const struct mk_sm_wake_svc wake = { sizeof wake, can_wake, wake_client };
	static const struct mk_client_grants_svc clients = { sizeof clients, end_others };
	/* Nothing is refused: a device too many replaces the oldest. */
	static const struct mk_quota quota = { .size = sizeof quota, .name = "devices",
		.what = "push devices",
		.count_setting = "max_devices", .table = &device_table };
	static const char *const features[] = { NS, "tigase:push:filter:muted:0",
		"tigase:push:filter:groupchat:0", NS_ENCRYPT, "tigase:push:encrypt:aes-128-gcm", NS_JINGLE,
		NS_PRIORITY };
	int r;

	for (size_t n = 0; n < sizeof features / sizeof *features; n++)
		if ((r = mk_disco_feature(i, MK_DISCO_ACCOUNT, features[n])) < 0)
			return r;
	if ((r = mk_disco_feature(i, MK_DISCO_HOST, NS)) < 0 ||
	    (r = known_start(i)) < 0 ||
	    (r = tokens_start(i)) < 0 ||
	    (r = health_start(i)) < 0 ||
	    (r = history_start(i)) < 0 ||
	    (r = mk_rights_watch(i, &rights)) < 0 ||
	    (r = calls_start(i)) < 0 ||
	    (r = retry_start(i)) < 0 ||
	    (r = device_import_start(i)) < 0 ||
	    (r = mk_service_offer(i, "credential-grants", 1, &device_grants)) < 0 ||
	    (r = mk_service_offer(i, "client-grants", 1, &clients)) < 0 ||
	    (r = mk_quota_add(i, &quota)) < 0 ||
	    (r = mk_iq_handle(i, &enables)) < 0 ||
	    (r = mk_iq_handle(i, &disables)) < 0 ||
	    (r = mk_cluster_handle(i, "said", 1, on_said)) < 0 ||
	    (r = mk_service_offer(i, "pubsub-watch", 1, &watch)) < 0 ||
	    (r = mk_service_offer(i, "room-notices", 1, &rooms)) < 0 ||
	    (r = mk_service_offer(i, MK_SM_WAKE, 1, &wake)) < 0 ||
	    (r = mk_on_session_lost(i, MK_PRIO_ROUTED, MK_M_ALL, on_lost)) < 0 ||
	    (r = mk_on_session_close(i, MK_PRIO_ROUTED, on_close)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_LAST + 4, MK_M_MESSAGE | MK_M_SKIPS, on_sent)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_LAST + 4, MK_M_IQ | MK_M_SKIPS, on_request)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_COPY - 8, MK_M_MESSAGE | MK_M_SKIPS, on_deliver)) < 0)
		return r;
	return mk_on_message_accepted_skips(i, MK_PRIO_COPY + 50, on_accepted);
}

static const struct mk_table *const tables[] = { &device_table, &token_table, NULL };
static const char *const gives[] = { "svc:pubsub-watch/1", "svc:room-notices/1", "svc:sm-wake/1",
	MK_GIVES_ACCOUNT_FEATURE("push"), NULL };
static const char *const needs[] = { "?svc:csi/1", "?svc:inbox/1", "?svc:pubsub/1", "?svc:sm/1", NULL };

MK_PLUGIN(push, "push", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Wakes the devices of people who are away (XEP-0357).", .needs = needs,
	.gives = gives, .conf = &schema,
	.workarounds = workarounds,
	.tables = tables, .metrics = metrics, .commands = push_commands, .load = load, .start = start,
	.worker_start = retry_worker_start, .worker_stop = retry_worker_stop, .checks = &push_checks)
