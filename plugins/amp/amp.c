/*
 * amp - Advanced Message Processing (XEP-0079): rules of a sender for what becomes of a message
 *
 * At the sender's home the rules are checked. At the recipient's home, before the message is
 * archived or delivered, it is found out what would become of it, and the first rule that fits
 * decides. Keeps no state. A sender who may not see the recipient's presence is told nothing that
 * depends on it. A message that is returned with an error, wherever that happens, counts as
 * deliver='none'.
 */
#include <meerkat/address_state.h>
#include <meerkat/bounce.h>
#include <meerkat/compact.h>
#include <meerkat/compatibility.h>
#include <meerkat/content.h>
#include <meerkat/delivery.h>
#include <meerkat/plugin.h>
#include <meerkat/svc/amp.h>
#include <meerkat/svc/roster.h>
#include <meerkat/workaround.h>

#include "../lib/sessions/sessions.h"
#include "../lib/text/text.h"

#define NS_AMP    MK_NS_AMP
#define NS_ERRORS "http://jabber.org/protocol/amp#errors"
#define NS_STANZAS "urn:ietf:params:xml:ns:xmpp-stanzas"
#define NS_EXPIRE "jabber:x:expire"

enum { TO_CONTACTS, TO_ALL };
struct amp_conf { int tells; };
static const struct mk_conf_item items[] = {
	MK_CONF_E(struct amp_conf, tells, "contacts", "contacts|all",
		"Who can learn what became of a message: users who may see the recipient's presence, or, as "
		"with MongooseIM, all."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct amp_conf, items);

enum { CHECKED, REFUSED, APPLIED };
#define METRIC(id, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), MK_COUNTER, name, help }
METRIC(m_checked, "checked_total", "Messages with rules that clients sent.");
METRIC(m_refused, "refused_total", "Messages returned because of their rules' form.");
METRIC(m_applied, "applied_total", "Rules that decided what became of a message.");
static const struct mk_metric *const metrics[] = { &m_checked, &m_refused, &m_applied, NULL };

static struct mk_workaround wa_tell_all = MK_WORKAROUND("amp.tell-all", MK_WEAKENS,
	"Every sender is told what becomes of a message, so strangers learn whether an account exists and "
	"is online.");
static struct mk_workaround wa_rules = MK_WORKAROUND("amp.rules", 0,
	"`alert` and `expire-at` are refused, a message needs no id and is delivered without its rules, an "
	"archive counts as storage, and errors are MongooseIM's.");
static struct mk_workaround wa_spelled_recipient = MK_WORKAROUND("amp.spelled-recipient", 0,
	"Answers repeat `to` as the sender spelled it.");
static struct mk_workaround wa_early_feature = MK_WORKAROUND("amp.early-feature", 0,
	"The stream feature is offered before the login too, with MongooseIM's namespace.");
static struct mk_workaround wa_as_chat = MK_WORKAROUND_REF("message.as-chat");
static struct mk_workaround *const workarounds[] = { &wa_tell_all, &wa_rules, &wa_spelled_recipient,
	&wa_early_feature, &wa_as_chat, NULL };

static const char *const actions[] = { "alert", "drop", "error", "notify" };
static const char *const conditions[] = { "deliver", "expire-at", "match-resource" };

#define IS_ONE_OF(word, all) text_is_among(word, all, sizeof(all) / sizeof *(all))

/* A message's rules; NULL if it has none or is itself a status report. */
static const struct mk_elem *rules_of(const struct mk_stanza *s)
{
	const struct mk_elem *amp = mk_stanza_child(s, "amp", NS_AMP);

	return amp != NULL && mk_elem_attr(amp, "status") == NULL ? amp : NULL;
}

/* ---- answers to the sender ----------------------------------------------------------------- */

/* MongooseIM repeats the recipient as the sender spelled it. Other nodes have that from mark(). */
static const char *recipient_text(const struct mk_stanza *s, const struct mk_elem *amp,
	const struct mk_jid *to)
{
	const char *written = mk_stanza_to_as_written(s);
	const char *spelled = written != NULL ? written : mk_elem_attr(amp, "to");
	const struct mk_jid *from = mk_stanza_from(s);
	struct mk_jid *j = NULL;
	bool is_same = spelled != NULL && mk_domain_workaround(from, &wa_spelled_recipient) &&
		mk_jid_parsez(spelled, &j) == 0 && mk_jid_eq(j, to);

	mk_jid_unref(&j);
	return is_same ? spelled : mk_jid_full(to);
}

/* From the server, about s, with the rules that matter; status NULL: all of them, as they came. */
static struct mk_stanza *answer(const struct mk_stanza *s, const struct mk_jid *to, const char *type,
	const char *status, const struct mk_elem *rule, struct mk_jid *server)
{
	struct mk_stanza *a = mk_stanza_new(MK_MESSAGE, type, server, mk_stanza_from(s));
	struct mk_elem *amp = mk_elem_add(mk_stanza_root(a), "amp", NS_AMP);

	if (mk_stanza_id(s) != NULL)
		mk_stanza_set_id(a, mk_stanza_id(s));
	mk_elem_set(amp, "status", status);
	if (status != NULL) {
		mk_elem_set(amp, "from", mk_jid_full(mk_stanza_from(s)));
		mk_elem_set(amp, "to", recipient_text(s, rules_of(s), to));
	}
	if (rule != NULL)
		mk_elem_add_copy(amp, rule);
	else
		for (const struct mk_elem *r = mk_elem_first(rules_of(s)); r != NULL; r = mk_elem_next(r))
			mk_elem_add_copy(amp, r);
	return a;
}

/* <error/> of type modify, with the rules that are its cause; returns where they go. */
static struct mk_elem *add_error(struct mk_stanza *a, const char *condition, const char *detail,
	const char *xmlns)
{
	struct mk_elem *e = mk_elem_add(mk_stanza_root(a), "error", NULL);

	mk_elem_set(e, "type", "modify");
	mk_elem_add(e, condition, NS_STANZAS);
	return mk_elem_add(e, detail, xmlns);
}

/* ---- at the sender's home: are they rules? ------------------------------------------------------ */

enum fault { FINE, NO_ACTION, NO_CONDITION, NO_RULE };
static const struct { const char *condition, *detail; } faults[] = {
	[NO_ACTION] = { "bad-request", "unsupported-actions" },
	[NO_CONDITION] = { "bad-request", "unsupported-conditions" },
	[NO_RULE] = { "not-acceptable", "invalid-rules" },
};

static enum fault standard_fault_of(const struct mk_elem *rule)
{
	static const char *const deliver[] = { "direct", "forward", "gateway", "none", "stored" };
	static const char *const match[] = { "any", "exact", "other" };
	const char *condition = mk_elem_attr(rule, "condition"), *value = mk_elem_attr(rule, "value");
	int64_t at;

	if (!mk_elem_is(rule, "rule", NS_AMP) || condition == NULL || value == NULL ||
	    mk_elem_attr(rule, "action") == NULL)
		return NO_RULE;
	if (!IS_ONE_OF(mk_elem_attr(rule, "action"), actions))
		return NO_ACTION;
	if (!IS_ONE_OF(condition, conditions))
		return NO_CONDITION;
	if (mk_streq(condition, "deliver"))
		return IS_ONE_OF(value, deliver) ? FINE : NO_RULE;
	if (mk_streq(condition, "match-resource"))
		return IS_ONE_OF(value, match) ? FINE : NO_RULE;
	/* Only "drop" is possible: nothing sends a report when a stored message expires. */
	return mk_time_parse(mk_strz(value), &at) == 0 && mk_streq(mk_elem_attr(rule, "action"), "drop")
		? FINE : NO_RULE;
}

/* For MongooseIM, what the XEP does not name is invalid, and alerts and expiry are unsupported. */
static enum fault fault_of(const struct mk_inst *i, const struct mk_elem *rule)
{
	enum fault fault = standard_fault_of(rule);

	if (!mk_workaround(i, &wa_rules))
		return fault;
	if (fault == FINE)
		return mk_streq(mk_elem_attr(rule, "action"), "alert") ? NO_ACTION : FINE;
	return mk_streq(mk_elem_attr(rule, "condition"), "expire-at") ? NO_CONDITION : NO_RULE;
}

static void refuse(struct mk_inst *i, const struct mk_ev_stanza *ev, enum fault fault)
{
	struct mk_jid *server = mk_jid_to_domain(ev->from);
	struct mk_stanza *a = answer(ev->stanza, ev->to, "error", NULL, NULL, server);
	struct mk_elem *list = add_error(a, faults[fault].condition, faults[fault].detail, NS_AMP);

	for (const struct mk_elem *r = mk_elem_first(rules_of(ev->stanza)); r != NULL; r = mk_elem_next(r))
		if (fault_of(i, r) == fault)
			mk_elem_add_copy(list, r);
	if (fault == NO_RULE && mk_workaround(i, &wa_rules))     /* XEP-0079's, not XEP-0086's */
		mk_elem_set(mk_elem_child(mk_stanza_root(a), "error", NULL), "code", "405");
	mk_metric_add(i, REFUSED, 1);
	mk_jid_unref(&server);
	mk_send(&a);
}

/* Adds the original sender and recipient to the <amp/> of a message that is passed on (5.1). */
static void mark(struct mk_ev_stanza *ev)
{
	struct mk_elem *old = mk_elem_copy(mk_turn_arena(), rules_of(ev->stanza)), *amp;

	mk_ev_strip(ev, "amp", NS_AMP, NULL);
	amp = mk_ev_add(ev, "amp", NS_AMP);
	mk_elem_set(amp, "per-hop", mk_elem_attr(old, "per-hop"));
	mk_elem_set(amp, "from", mk_jid_full(ev->from));
	mk_elem_set(amp, "to", recipient_text(ev->stanza, old, ev->to));
	for (const struct mk_elem *r = mk_elem_first(old); r != NULL; r = mk_elem_next(r))
		mk_elem_add_copy(amp, r);
}

static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct mk_elem *amp = rules_of(ev->stanza);
	const char *id = mk_stanza_id(ev->stanza);

	if (amp == NULL)
		return MK_NEXT;
	mk_metric_add(i, CHECKED, 1);
	if (((id == NULL || *id == '\0') && !mk_workaround(i, &wa_rules)) || mk_elem_first(amp) == NULL)
		return mk_ev_refuse(ev, MK_ERR_BAD_REQUEST, "A message with rules needs an id, and a rule");
	for (const struct mk_elem *r = mk_elem_first(amp); r != NULL; r = mk_elem_next(r))
		if (fault_of(i, r) != FINE) {
			refuse(i, ev, fault_of(i, r));
			return MK_DROP;
		}
	mark(ev);
	return MK_NEXT;
}

/* ---- at the recipient's home: what would become of it ------------------------------------------- */

struct fate { bool is_direct, is_stored, is_exact; };

/* Predicts how the message would be delivered, by RFC 6121 8.5. */
static struct fate fate_of(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const struct mk_entity *e = mk_entity_find(ev->to);
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	bool is_full = !mk_jid_is_bare(ev->to);
	const struct mk_session *named = is_full && e != NULL
		? mk_entity_session(e, mk_jid_resource(ev->to)) : NULL;
	bool goes_to_account = type == MK_TYPE_CHAT ||
		(mk_workaround(i, &wa_as_chat) && (type == MK_TYPE_NONE || type == MK_TYPE_NORMAL));
	struct mk_inst *giver;

	if (named != NULL && mk_session_is_open(named) && !mk_session_is_dormant(named))
		return (struct fate){ .is_direct = true, .is_exact = true };
	if (is_full && !goes_to_account && (named == NULL || !mk_session_is_open(named)))
		return (struct fate){ 0 };
	if (any_session(e, session_takes_messages))
		return (struct fate){ .is_direct = true };
	return (struct fate){ .is_exact = !is_full, .is_stored = type != MK_TYPE_HEADLINE &&
		mk_stanza_may_wait(ev->stanza) && (mk_service_get(i, "offline", 1, &giver) != NULL ||
		(mk_workaround(i, &wa_rules) && mk_stanza_storable(ev->stanza) &&
		 mk_service_get(i, "archive", 1, &giver) != NULL)) };
}

static bool is_met(const struct mk_elem *rule, const struct fate *f)
{
	const char *condition = mk_elem_attr(rule, "condition"), *value = mk_elem_attr(rule, "value");
	int64_t at;

	if (mk_streq(condition, "deliver"))
		return mk_streq(value, "direct") ? f->is_direct : mk_streq(value, "stored") ? f->is_stored
			: mk_streq(value, "none") && !f->is_direct && !f->is_stored;
	if (mk_streq(condition, "match-resource"))
		return mk_streq(value, "any") ? f->is_direct : mk_streq(value, "exact")
			? f->is_exact && (f->is_direct || f->is_stored)
			: mk_streq(value, "other") && f->is_direct && !f->is_exact;
	return mk_streq(condition, "expire-at") && mk_time_parse(mk_strz(value), &at) == 0 &&
	       mk_wall_ms() >= at;
}

/* Marks a message that will be stored with its lifetime (XEP-0023), which is checked at delivery. */
static void keep_time(struct mk_ev_stanza *ev, const struct mk_elem *amp)
{
	for (const struct mk_elem *r = mk_elem_first(amp); r != NULL; r = mk_elem_next(r)) {
		int64_t at;
		if (!mk_streq(mk_elem_attr(r, "condition"), "expire-at") ||
		    mk_time_parse(mk_strz(mk_elem_attr(r, "value")), &at) < 0)
			continue;
		mk_elem_set_int(mk_ev_add(ev, "x", NS_EXPIRE), "seconds", (at - mk_wall_ms()) / 1000);
		return;
	}
}

/* Returns whether the message goes on. */
static bool apply(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to,
	const struct mk_elem *rule)
{
	const char *action = mk_elem_attr(rule, "action");
	bool is_error = mk_streq(action, "error");
	struct mk_jid *server;
	struct mk_stanza *a;

	mk_metric_add(i, APPLIED, 1);
	if (mk_streq(action, "drop"))
		return false;
	server = mk_jid_to_domain(mk_domain_type(to) != NULL ? to : mk_stanza_from(s));
	a = answer(s, to, is_error ? "error" : NULL, action, rule, server);
	if (is_error)
		mk_elem_add_copy(add_error(a, "undefined-condition", "failed-rules",
			mk_workaround(i, &wa_rules) ? NS_AMP : NS_ERRORS), rule);
	mk_jid_unref(&server);
	mk_send(&a);
	return mk_streq(action, "notify");
}

static bool undelivered(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to)
{
	const struct mk_elem *amp = rules_of(s);

	if (amp == NULL || mk_stanza_from(s) == NULL || mk_stanza_id(s) == NULL)
		return false;
	for (const struct mk_elem *r = mk_elem_first(amp); r != NULL; r = mk_elem_next(r))
		if (standard_fault_of(r) == FINE && mk_streq(mk_elem_attr(r, "value"), "none"))
			return !apply(i, s, to, r);
	return false;
}

struct findings { bool may_tell, has_no_account, is_read; };

static enum mk_verdict decide(struct mk_inst *i, struct mk_ev_stanza *ev, struct findings found)
{
	const struct mk_elem *amp = rules_of(ev->stanza), *r = mk_elem_first(amp);
	const struct fate f = found.has_no_account ? (struct fate){ 0 } : fate_of(i, ev);

	while (r != NULL &&
	       !(is_met(r, &f) && (found.may_tell || mk_streq(mk_elem_attr(r, "action"), "drop"))))
		r = mk_elem_next(r);
	if (r != NULL && !apply(i, ev->stanza, ev->to, r))
		return MK_DROP;
	if (r == NULL && f.is_stored)
		keep_time(ev, amp);
	/* The error that follows must not cause the same notice again. MongooseIM passes no rules on. */
	if (mk_workaround(i, &wa_rules) ? r != NULL || f.is_direct
	    : r != NULL && !f.is_direct && !f.is_stored)
		mk_ev_strip(ev, "amp", NS_AMP, NULL);
	return MK_NEXT;
}

/* ---- who may know ---------------------------------------------------------------------------- */

static void look_up(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct mk_inst *roster;
	const struct mk_roster_svc *svc = mk_service_get(i, "roster", 1, &roster);
	struct mk_jid *user = mk_jid_to_bare(ev->to), *contact = mk_jid_to_bare(ev->from);
	struct findings *found = data;
	struct mk_roster_item item;

	if (found->may_tell) {
		const int has_owner = mk_address_has_owner(st, user);

		found->has_no_account = has_owner == 0;
		found->is_read = has_owner >= 0;
	} else {
		int r = svc != NULL ? svc->get(roster, st, user, contact, &item) : -MK_ENOENT;

		found->may_tell = r == 0 && (item.flags & MK_ROSTER_FROM);
		found->is_read = r == 0 || r == -MK_ENOENT;
	}
	mk_jid_unref(&user);
	mk_jid_unref(&contact);
}

static enum mk_verdict looked_up(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct findings found = *(struct findings *)data;

	mk_free(data);
	return found.is_read ? decide(i, ev, found) : mk_ev_refuse(ev, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
}

static enum mk_verdict look_up_then(struct mk_ev_stanza *ev, bool may_tell)
{
	struct findings *found = mk_alloc(sizeof *found);

	found->may_tell = may_tell;
	return mk_ev_job_then(ev, look_up, looked_up, found);
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct amp_conf *c = mk_inst_conf(i);
	const struct mk_roster_svc *svc;
	struct mk_inst *roster;
	int flags;

	if (ev->from == NULL || rules_of(ev->stanza) == NULL || mk_ev_is_redelivery(ev))
		return MK_NEXT;
	/* Only MongooseIM's rules let a sender learn who has an account. */
	if (mk_workaround(i, &wa_tell_all) && fate_of(i, ev).is_stored)
		return look_up_then(ev, true);
	if (c->tells == TO_ALL || mk_workaround(i, &wa_tell_all) || mk_jid_bare_eq(ev->from, ev->to))
		return decide(i, ev, (struct findings){ .may_tell = true });
	svc = mk_service_get(i, "roster", 1, &roster);
	flags = svc != NULL ? svc->flags(roster, mk_entity_find(ev->to), ev->from) : 0;
	return flags >= 0 ? decide(i, ev, (struct findings){ .may_tell = flags & MK_ROSTER_FROM })
		: look_up_then(ev, false);
}

/* ---- discovery (3.1.1, 8) ----------------------------------------------------------------------- */

static void details(struct mk_inst *, const struct mk_jid *, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	struct mk_elem *e;

	if (!mk_streq(node, NS_AMP))
		return;
	e = mk_elem_add(query, "identity", NULL);
	mk_elem_set(e, "category", "server");
	mk_elem_set(e, "type", "im");
	mk_elem_set(mk_elem_add(query, "feature", NULL), "var", NS_AMP);
	for (size_t k = 0; k < sizeof actions / sizeof *actions; k++)
		mk_elem_setf(mk_elem_add(query, "feature", NULL), "var", "%s?action=%s", NS_AMP, actions[k]);
	for (size_t k = 0; k < sizeof conditions / sizeof *conditions; k++)
		mk_elem_setf(mk_elem_add(query, "feature", NULL), "var", "%s?condition=%s", NS_AMP,
			conditions[k]);
}

static void add_feature(struct mk_inst *i, struct mk_stream *st, struct mk_elem *features)
{
	if (mk_stream_state(st) != MK_STREAM_OPEN || mk_workaround(i, &wa_early_feature))
		mk_elem_add(features, "amp",
			mk_workaround(i, &wa_early_feature) ? "http://jabber.org/feature/amp"
			: "http://jabber.org/features/amp");
}

static int start(struct mk_inst *i)
{
	static const struct mk_bounce_svc service = { sizeof service, undelivered };
	int r;

	if ((r = mk_on_stanza_in(i, MK_PRIO_REWRITE, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_COPY - 10, MK_M_MESSAGE, on_deliver)) < 0 ||
	    (r = mk_disco_extend(i, MK_DISCO_HOST, false, details)) < 0 ||
	    (r = mk_service_offer(i, MK_BOUNCE, 1, &service)) < 0 ||
	    (r = mk_stream_feature(i, MK_STREAM_OPEN | MK_STREAM_AUTHED | MK_STREAM_BOUND, add_feature)) < 0)
		return r;
	return mk_disco_feature(i, MK_DISCO_HOST, NS_AMP);
}

static const char *const needs[] = { "?svc:roster/1", "?svc:offline/1", NULL };
static const char *const gives[] = { "svc:amp/1", NULL };

MK_PLUGIN(amp, "amp", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Senders decide what becomes of a message that can't be delivered at once (XEP-0079).",
	.workarounds = workarounds,
	.needs = needs, .gives = gives, .conf = &schema, .metrics = metrics, .start = start)
