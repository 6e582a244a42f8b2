/*
 * events - forwards events of sessions, messages and accounts to other systems
 *
 * Each event becomes one row per target system. Rows are written like those of archives, so a crash
 * loses nothing that the server has acknowledged. One node of the cluster delivers the rows in
 * order, and deletes the accepted ones (queue.c). This plugin has one target of its own (post.c);
 * other plugins add theirs through "svc:events/1".
 */
#include "events.h"

#include <meerkat/chat.h>
#include <meerkat/removal.h>
#include <meerkat/retention.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/svc/sm.h>
#include <stddef.h>
#include <stdio.h>

#include "../lib/json-members/json_members.h"
#include "../lib/text/text.h"

static const struct mk_metric m_told = { sizeof m_told, MK_COUNTER, "told_total",
	"Events that the other system has taken." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"Times that events had to wait, because the other system did not take them." };
static const struct mk_metric m_dropped = { sizeof m_dropped, MK_COUNTER, "dropped_total",
	"Events that were given up: refused for what they are, or too old." };
static const struct mk_metric m_postponed = { sizeof m_postponed, MK_COUNTER, "postponed_total",
	"Events that the other system kept declining, so that later ones went first." };
static const struct mk_metric *const metrics[] = { [TOLD] = &m_told, [FAILED] = &m_failed,
	[DROPPED] = &m_dropped, [POSTPONED] = &m_postponed, NULL };

static const struct mk_column columns[] = MK_EVENTS_COLUMNS;
static const struct mk_table waiting = MK_EVENTS_TABLE("event_waiting", columns);
static const struct mk_table *const tables[] = { &waiting, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, url, const char *, MK_CONF_STRING, MK_CONF_RELOAD, NULL, NULL,
		"Where events go, by POST: https://..., or http:// without TLS. Not set: only plugins "
		"like events-redis tell them."),
	MK_CONF_LST(struct settings, tell, "online, offline, sent, received",
		"online|offline|sent|received|unacknowledged|chat|members|account|report",
		"What is told: clients that come and go, messages that users send and get, and those that a "
		"client has not acknowledged when its connection is lost. chat: what users get, in the form "
		"of the chat API. members: changes of MUC Light groups. account: new and removed accounts. "
		"report: reports of abuse."),
	MK_CONF_E(struct settings, format, "json", "json|form",
		"json, or form: only chat messages that users send, as MongooseIM's event pusher for HTTP."),
	MK_CONF_FIELD(struct settings, secret, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"Signs what is sent. whsec_ and base64, or any text."),
	MK_CONF_FIELD(struct settings, trusted, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File with the certificates of those who may sign the other system's (PEM). Not set: those "
		"that this system trusts."),
	MK_CONF_MS(struct settings, timeout, "5s", "100ms..1m", "Time for each request."),
	MK_CONF_KEEP(struct settings, keep, MK_CONF_DURATION, 0, "1d", "1m..",
		"How long an event waits for the other system."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

/* ---- what happens ----------------------------------------------------------------------------- */

struct happening {
	struct mk_inst *inst;
	const char *kind;
	const struct mk_ev_stanza *ev; /* or NULL                               */
	const struct mk_jid *who;      /* whose event it is                     */
	const char *from, *to;         /* of a message; NULL for online and offline */
	enum mk_stanza_type type;
	int64_t id;
	const struct mk_elem *message; /* or NULL                               */
	struct mk_str text, json;      /* json: once it is asked for            */
	const struct mk_json *data;    /* of the kinds that have that field     */
	struct mk_store *store;        /* in a job; NULL on a worker            */
	bool has_failed;               /* a job could not write its row         */
};

static struct mk_arena *arena_of(const struct happening *h)
{
	return h->store != NULL ? mk_store_arena(h->store) : mk_turn_arena();
}

/* A session without a connection only waits to be resumed. e may be NULL. */
static bool is_online(const struct mk_entity *e)
{
	for (const struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s))
		if (mk_session_is_open(s) && mk_session_stream(s) != NULL && mk_session_is_available(s))
			return true;
	return false;
}

static struct mk_str json_of(const struct happening *h)
{
	struct mk_json *o = mk_json_object();
	char text[32];

	json_put_text(o, "event", h->kind);
	/* A string, since JavaScript has no 64-bit integers. */
	snprintf(text, sizeof text, "%lld", (long long)h->id);
	json_put_text(o, "id", text);
	mk_time_format(text, mk_uid_time(h->id));
	json_put_text(o, "time", text);
	if (h->from != NULL) {
		json_put_str(o, "type", h->type == MK_TYPE_CHAT ? MK_STR("chat") : MK_STR("groupchat"));
		json_put_text(o, "from_user_id", h->from);
		json_put_text(o, "to_user_id", h->to);
		if (h->data != NULL)
			mk_json_put(o, "online", mk_json_new_bool(is_online(mk_entity_find(h->who))));
		else
			json_put_str(o, "message", h->text);
	}
	if (h->data != NULL) {
		mk_json_put(o, "data", mk_json_share(h->data));
	} else if (h->from == NULL) {
		json_put_text(o, "user_id", mk_jid_full(h->who));
		mk_json_put(o, "present", mk_json_new_bool(strcmp(h->kind, "online") == 0));
	}
	return json_finish(arena_of(h), &o);
}

/* After a crash the same message makes the same row. */
static int64_t part_of(const struct happening *h)
{
	struct mk_str user = mk_jid_bare(h->who);
	const char *part = mk_arena_printf(arena_of(h), "%s %.*s", h->kind, (int)user.n, user.p);
	uint8_t digest[64];
	int64_t n;

	mk_hash_digest(MK_SHA256, part, strlen(part), digest);
	memcpy(&n, digest, sizeof n);
	return n & INT64_MAX;
}

static bool keep(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_events_to *to = fns;
	struct happening *h = arg;
	struct mk_value row[MK_EVENT_COLUMNS];

	if (to->wants != NULL && !to->wants(giver, h->kind, h->type))
		return true;
	if (h->json.n == 0)
		h->json = json_of(h);
	row[MK_EVENT_DOMAIN] = mk_text(mk_jid_domain(h->who));
	row[MK_EVENT_ID] = mk_int(h->id);
	row[MK_EVENT_PART] = mk_int(part_of(h));
	row[MK_EVENT_USER] = mk_text(mk_jid_bare(h->who));
	row[MK_EVENT_BODY] = mk_text(h->json);
	row[MK_EVENT_OUTLINE] = h->message == NULL ? mk_absent()
		: mk_text(mk_elem_write(mk_turn_arena(), mk_retraction_outline(mk_turn_arena(), h->message)));
	if (h->store != NULL)
		h->has_failed |= mk_put(h->store, to->table, row, MK_ANY) != MK_STORE_OK;
	else
		mk_append(h->inst, h->ev, to->table, row);
	return true;
}

static bool is_told(const struct mk_inst *i, const char *kind)
{
	const struct settings *c = mk_inst_conf(i);

	return text_is_among(kind, c->tell.v, c->tell.n);
}

static void happened(struct happening *h)
{
	if (!is_told(h->inst, h->kind))
		return;
	mk_service_each(h->inst, mk_jid_domain(h->who), MK_EVENTS_TO, 1, keep, h);
	if (h->json.n != 0 && h->store == NULL)
		prompt_delivery(h->inst, h->who);
}

/* A quiet room's history would be queued at each join, only to be reported as given up. */
static bool is_old_history(const struct happening *h)
{
	const struct settings *c = mk_inst_conf(h->inst);

	return h->type == MK_TYPE_GROUPCHAT && mk_elem_child(h->message, "delay", "urn:xmpp:delay") != NULL &&
	       h->id < mk_retention_uid(c->keep);
}

static void on_message(struct happening *h, const struct mk_stanza *s)
{
	h->type = mk_stanza_type(s);
	h->id = mk_stanza_uid(s);
	h->message = mk_stanza_elem(s);
	h->text = mk_elem_child_text(mk_stanza_elem(s), "body", NULL);
	if ((h->type == MK_TYPE_CHAT || h->type == MK_TYPE_GROUPCHAT) && h->text.n != 0 && h->from != NULL &&
	    !is_old_history(h))
		happened(h);
}

/* Also handles messages replayed from the journal. */
static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->from != NULL)
		on_message(&(struct happening){ .inst = i, .kind = "sent", .ev = ev, .who = ev->from,
			.from = mk_jid_full(ev->from), .to = mk_jid_full(ev->to) }, ev->stanza);
	return MK_NEXT;
}

/* The kinds chat and members. Of all notices about a member, only her own one causes the latter. The same
 * holds for her read mark in a group, or a message's events would grow with the square of its readers. */
static void tell_chat(struct happening h, const struct mk_ev_stanza *ev)
{
	const bool is_group = mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT;
	struct mk_json *form;

	if ((!is_told(h.inst, "chat") && !is_told(h.inst, "members")) ||
	    (is_group && !mk_claim_writes_to_accounts(ev->from)))
		return;
	h.type = is_group ? MK_TYPE_GROUPCHAT : MK_TYPE_CHAT;
	h.id = mk_stanza_uid(ev->stanza);
	h.message = mk_stanza_elem(ev->stanza);
	if ((h.data = form = mk_chat_json(h.message, mk_jid_bare(ev->to), h.id)) == NULL)
		return;
	const bool is_members = mk_json_get(form, "members") != NULL;
	const bool is_others_mark = is_group && mk_streq(json_optional_at(form, "kind"), "read") &&
		!mk_str_eq(mk_jid_resource(ev->from), mk_jid_bare(ev->to));

	h.kind = is_members ? "members" : "chat";
	if (is_members ? mk_light_affiliation(h.message, ev->to) != NULL : !is_others_mark)
		happened(&h);
	mk_json_free(&form);
}

static void on_accepted(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	if (ev->from == NULL || mk_room_notice_of(ev) != MK_ROOM_NOTICE_NONE)
		return;
	struct happening h = { .inst = i, .kind = "received", .ev = ev, .who = ev->to,
		.from = mk_jid_full(ev->from), .to = mk_jid_full(ev->to) };

	tell_chat(h, ev);
	on_message(&h, ev->stanza);
}

static void on_unacked(const struct mk_stanza *s, void *arg)
{
	const struct mk_elem *e = mk_stanza_elem(s);
	struct happening h = *(const struct happening *)arg;

	if (mk_stanza_kind(s) != MK_MESSAGE)
		return;
	h.from = mk_elem_attr(e, "from");
	h.to = mk_jid_full(h.who);
	on_message(&h, s);
}

/* The client may come back and get them, or another one gets them. */
static enum mk_verdict on_lost(struct mk_inst *i, struct mk_ev_session *ev)
{
	struct mk_inst *giver;
	const struct mk_sm_svc *sm = mk_service_get(i, "sm", 1, &giver);

	if (ev->reason != MK_CLOSE_SHUTDOWN && sm != NULL)
		sm->unacked(giver, ev->session, on_unacked, &(struct happening){ .inst = i,
			.kind = "unacknowledged", .who = mk_session_jid(ev->session) });
	return MK_NEXT;
}

static void on_open(struct mk_inst *i, const struct mk_ev_session *ev)
{
	happened(&(struct happening){ .inst = i, .kind = "online", .who = mk_session_jid(ev->session),
		.id = mk_uid() });
}

static void on_close(struct mk_inst *i, const struct mk_ev_session *ev)
{
	if (ev->reason != MK_CLOSE_MOVED)
		happened(&(struct happening){ .inst = i, .kind = "offline",
			.who = mk_session_jid(ev->session), .id = mk_uid() });
}

/* The event belongs to the domain, because those of an account are erased with it. */
static void tell_account(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *kind)
{
	struct mk_jid *domain = mk_jid_to_domain(user);
	struct mk_json *data = mk_json_object();
	struct happening h = { .inst = i, .kind = "account", .who = domain, .id = mk_uid(), .data = data,
		.store = st };

	json_put_text(data, "kind", kind);
	json_put_str(data, "jid", mk_jid_bare(user));
	happened(&h);
	if (h.has_failed) {
		mk_metric_add(i, DROPPED, 1);
		mk_log(i, MK_WARN, "an event was given up", "user=%s reason=%s", mk_jid_full(user),
			"storage does not answer");
	}
	mk_json_free(&data);
	mk_jid_unref(&domain);
}

static void on_created(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	tell_account(i, st, ev->jid, "created");
}

static int on_removed(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r)
{
	if (r->is_own)
		tell_account(i, st, r->user, "removed");
	return 0;
}

static int report(struct mk_inst *i, struct mk_store *st, const struct mk_jid *reporter,
	const struct mk_json *data)
{
	struct happening h = { .inst = i, .kind = "report", .who = reporter, .id = mk_uid(), .data = data,
		.store = st };

	happened(&h);
	return h.has_failed ? -MK_EAGAIN : 0;
}

/* ---- the system that this plugin tells ----------------------------------------------------------- */

static bool wants(struct mk_inst *i, const char *kind, enum mk_stanza_type type)
{
	const struct settings *c = mk_inst_conf(i);

	return c->url != NULL &&
		(c->format == JSON || (type == MK_TYPE_CHAT && strcmp(kind, "sent") == 0));
}

static const struct mk_events_to to_url = { .size = sizeof to_url, .table = &waiting, .wants = wants,
	.tell = post_all };

static void turn(struct mk_inst *i, struct mk_store *st)
{
	struct state *s = mk_inst_data(i);

	if (((const struct settings *)mk_inst_conf(i))->url != NULL)
		events_turn(i, i, st, &to_url, &s->pause);
}

/* ---- life ------------------------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	const char *why = c->url != NULL ? post_wrong_url(c->url) : NULL;
	struct mk_arena *a = mk_arena_new();
	bool has_key = c->secret == NULL || post_key(a, c->secret).n != 0;

	mk_arena_free(&a);
	if (why != NULL)
		mk_conf_refuse(v, d, "url", "%s", why);
	else if (!has_key)
		mk_conf_refuse(v, d, "secret", "what is behind whsec_ has to be base64");
	return why == NULL && has_key ? 0 : -MK_EINVAL;
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	backlogs_fini(&s->backlogs);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	static const struct mk_events_svc svc = { .size = sizeof svc, .turn = events_turn, .report = report };
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT, .erase = on_removed };
	struct state *s = mk_alloc(sizeof *s);
	int r;

	backlogs_init(&s->backlogs);
	mk_inst_set_data(i, s);
	/* These run after guards and archives. */
	if ((r = mk_on_stanza_in(i, MK_PRIO_LAST + 3, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_stanza_recovered(i, MK_PRIO_COPY + 60, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_message_accepted(i, MK_PRIO_COPY + 60, on_accepted)) < 0 ||
	    (r = mk_on_session_lost(i, MK_PRIO_ROUTED, MK_M_ALL, on_lost)) < 0 ||
	    (r = mk_on_session_open(i, MK_PRIO_COPY, on_open)) < 0 ||
	    (r = mk_on_session_close(i, MK_PRIO_COPY, on_close)) < 0 ||
	    (r = mk_on_account_created_stored(i, MK_PRIO_COPY + 60, on_created)) < 0 ||
	    (r = mk_removal_handle(i, &removal)) < 0 ||
	    (r = mk_service_offer(i, "events", 1, &svc)) < 0 || (r = copies_start(i)) < 0 ||
	    (r = prompt_start(i)) < 0 ||
	    (r = mk_events_begin(i, &to_url, turn)) < 0)
		stop(i);
	return r;
}

static const char *const gives[] = { "svc:events/1", NULL };
static const char *const needs[] = { "?svc:sm/1", MK_HTTP_CLIENT, NULL };
MK_PLUGIN(events, "events", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Tells other systems who comes and goes, and what people write.",
	.needs = needs, .gives = gives, .conf = &schema, .tables = tables, .metrics = metrics, .check = check,
	.start = start, .stop = stop,
	.checks = &events_checks)
