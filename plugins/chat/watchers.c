/*
 * chat/watchers.c - tells an account's event streams what happens
 *
 * On the account's home worker. A slot keeps the account open, so that its home does not move while it has
 * watchers. If that slot is cleared, as in a drain, their streams end.
 *
 * While a stream is the user's own, she has one dormant session. So `presence` treats her like any client,
 * and offline storage and push as if she had none.
 */
#include "events.h"

#include <meerkat/array.h>
#include <meerkat/content.h>
#include <meerkat/delivery.h>
#include <meerkat/dormant.h>
#include <meerkat/svc/archive.h>

#include "../lib/json-members/json_members.h"

#define RESOURCE "event-stream"
#define NS_GROUP_CONFIG "urn:xmpp:muclight:0#configuration"
#define NS_CONVERSATION "erlang-solutions.com:xmpp:inbox:0#conversation"
#define LINGER_MS 5000   /* so that she does not go offline while she renews her token */
#define CLIENTS_MAX 2000 /* of others, that are known to be online */
#define PRIO_ARCHIVED_IN (MK_PRIO_LAST + 5)
#define PRIO_ARCHIVED (MK_PRIO_COPY + 5)

struct watcher {
	struct mk_list link;
	int64_t stream;
	int node;
	bool is_own;
};

struct account {
	struct mk_list link; /* in `here` */
	struct mk_inst *inst;
	struct mk_entity *entity;
	struct mk_list watchers;
	struct mk_session *session; /* ref, or NULL */
	struct mk_timer *linger;
	struct mk_jid **clients; /* refs: those whose presence the session has */
	uint32_t clients_n;
};

static uint32_t slot;
static _Thread_local struct mk_list here;

static struct mk_list *accounts_here(void)
{
	if (here.next == NULL)
		mk_list_init(&here);
	return &here;
}

static struct account *account_of(const struct mk_entity *e)
{
	return e != NULL ? mk_entity_slot_peek(e, slot) : NULL;
}

static struct watcher *watcher_at(struct mk_list *link)
{
	return MK_CONTAINER(link, struct watcher, link);
}

static int64_t count(struct account *a, bool is_own)
{
	int64_t n = 0;

	MK_LIST_EACH(w, &a->watchers)
		n += watcher_at(w)->is_own == is_own;
	return n;
}

/* ---- notices --------------------------------------------------------------------------------- */

void tell_node(struct mk_inst *i, int node, const struct mk_jid *user, const char *name, int64_t stream,
	struct mk_json *message)
{
	struct mk_arena *a = mk_arena_new();

	mk_json_put(message, "stream", mk_json_new_int(stream));
	const struct mk_cluster_msg m = { sizeof m, 1, name, node, user, json_finish(a, &message) };

	mk_cluster_tell(i, &m);
	mk_arena_free(&a);
}

static void tell(const struct account *a, const struct watcher *w, struct mk_json *notice)
{
	tell_node(a->inst, w->node, mk_entity_jid(a->entity), TELL_NOTICE, w->stream, notice);
}

struct event {
	const char *name;
	struct mk_json *data;
	int64_t id;
	bool is_archived, is_for_own;
};

/* Frees the event's data. only: NULL for all watchers. */
static void tell_event(struct account *a, const struct watcher *only, struct event e)
{
	const struct mk_str data = json_finish(mk_turn_arena(), &e.data);

	MK_LIST_EACH(n, &a->watchers) {
		const struct watcher *w = watcher_at(n);

		if ((only != NULL && w != only) || (e.is_for_own && !w->is_own))
			continue;
		struct mk_json *notice = mk_json_object();

		put_text(notice, "event", e.name);
		json_put_str(notice, "data", data);
		mk_json_put(notice, "id", mk_json_new_int(e.id));
		mk_json_put(notice, "is_archived", mk_json_new_bool(e.is_archived));
		tell(a, w, notice);
	}
}

static void end_watcher(struct account *a, struct watcher *w)
{
	struct mk_json *notice = mk_json_object();

	mk_json_put(notice, "is_over", mk_json_new_bool(true));
	tell(a, w, notice);
	mk_list_remove(&w->link);
	mk_free(w);
}

/* ---- messages -------------------------------------------------------------------------------- */

static void tell_entry(struct account *a, struct mk_json *form, int64_t id, bool is_archived)
{
	if (form != NULL)
		tell_event(a, NULL, (struct event){ "entry", form, id, .is_archived = is_archived });
}

void watchers_tell_entry(const struct mk_jid *user, const struct mk_archive_entry *e)
{
	struct account *a = account_of(mk_entity_find(user));

	if (a != NULL)
		tell_entry(a, history_form(user, e), e->id, true);
}

static void tell_typing(struct account *a, const struct mk_ev_stanza *ev, bool is_group)
{
	const struct mk_elem *state = mk_elem_child(mk_stanza_elem(ev->stanza), NULL, NS_CHAT_STATES);
	const struct mk_str from = is_group ? mk_jid_resource(ev->from) : mk_jid_bare(ev->from);

	if (state == NULL || from.n == 0 || mk_str_eq(from, mk_jid_bare(ev->to)))
		return;
	struct mk_json *data = mk_json_object();

	json_put_str(data, "chat", mk_jid_bare(ev->from));
	put_text(data, "type", is_group ? "group" : "direct");
	json_put_str(data, "from", from);
	mk_json_put(data, "typing", mk_json_new_bool(mk_streq(mk_elem_name(state), "composing")));
	tell_event(a, NULL, (struct event){ "typing", .data = data });
}

static void tell_chat(struct account *a, const struct mk_jid *with, bool is_for_own)
{
	const enum chat_type type = chat_type_of(a->inst, with);

	if (type == CHAT_UNSUPPORTED)
		return;
	struct mk_json *data = mk_json_object();

	json_put_str(data, "chat", mk_jid_bare(with));
	put_text(data, "type", type == CHAT_GROUP ? "group" : "direct");
	tell_event(a, NULL, (struct event){ "chat", data, .is_for_own = is_for_own });
}

/* The inbox tells her sessions, from her bare address, when a chat is muted, archived or unread again. */
static void tell_settings(struct account *a, const struct mk_ev_stanza *ev)
{
	const struct mk_elem *change = mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_CONVERSATION);
	struct mk_jid *with = NULL;

	if (change != NULL && mk_jid_eq(ev->from, mk_entity_jid(a->entity)) &&
		mk_jid_parse(mk_strz(mk_elem_attr(change, "jid")), &with) == 0)
		tell_chat(a, with, true);
	mk_jid_unref(&with);
}

static void tell_message(struct account *a, const struct mk_ev_stanza *ev, bool is_incoming)
{
	const struct mk_elem *message = mk_stanza_elem(ev->stanza);
	const bool is_group = mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT;
	struct mk_jid *with = mk_jid_to_bare(is_incoming ? ev->from : ev->to);
	const enum chat_type type = chat_type_of(a->inst, with);

	mk_jid_unref(&with);
	/* What she writes to a group comes back from it. */
	if (type != (is_group ? CHAT_GROUP : CHAT_DIRECT) || (is_group && !is_incoming))
		return;
	if (is_group && mk_jid_is_bare(ev->from) && mk_elem_child(message, "x", NS_GROUP_CONFIG) != NULL)
		tell_chat(a, ev->from, false);
	const int64_t id = mk_stanza_uid(ev->stanza);
	struct mk_json *form = mk_chat_json(message, mk_jid_bare(mk_entity_jid(a->entity)), id);

	if (form == NULL && is_incoming)
		tell_typing(a, ev, is_group);
	tell_entry(a, form, id, !is_group && mk_message_archiving(message) >= MK_ARCHIVING_MINOR);
}

/* These two follow the archive's handlers, so a stream has the history's entries in the history's order. */
static enum mk_verdict on_written(struct mk_inst *, struct mk_ev_stanza *ev)
{
	struct account *a = account_of(ev->entity);

	if (a != NULL)
		tell_message(a, ev, false);
	return MK_NEXT;
}

static enum mk_verdict on_received(struct mk_inst *, struct mk_ev_stanza *ev)
{
	struct account *a = account_of(ev->entity);

	if (a != NULL && ev->from != NULL && !mk_ev_is_redelivery(ev))
		tell_message(a, ev, true);
	return MK_NEXT;
}

/* ---- online state ---------------------------------------------------------------------------- */

static void tell_online(struct account *a, const struct watcher *only, const struct mk_jid *user,
	bool is_online)
{
	struct mk_json *data = mk_json_object();

	json_put_str(data, "jid", mk_jid_bare(user));
	mk_json_put(data, "online", mk_json_new_bool(is_online));
	tell_event(a, only, (struct event){ "online", data, .is_for_own = true });
}

/* Whether one of the first n clients is that user's. */
static bool has_client_of(const struct account *a, uint32_t n, const struct mk_jid *user)
{
	for (uint32_t k = 0; k < n; k++)
		if (mk_jid_bare_eq(a->clients[k], user))
			return true;
	return false;
}

static void note_presence(struct account *a, const struct mk_jid *from, bool is_available)
{
	const bool was_online = has_client_of(a, a->clients_n, from);

	for (uint32_t k = a->clients_n; k-- > 0;)
		if (!is_available && mk_jid_is_bare(from) ? mk_jid_bare_eq(a->clients[k], from)
							  : mk_jid_eq(a->clients[k], from)) {
			mk_jid_unref(&a->clients[k]);
			a->clients[k] = a->clients[--a->clients_n];
		}
	if (is_available && a->clients_n < CLIENTS_MAX && shares_presence(a->inst, a->session, from))
		MK_PUSH(a->clients, a->clients_n) = mk_jid_ref(from);
	if (has_client_of(a, a->clients_n, from) != was_online)
		tell_online(a, NULL, from, !was_online);
}

static enum mk_verdict on_out(struct mk_inst *, struct mk_ev_stanza *ev)
{
	struct account *a = mk_session_is_dormant(ev->session) ? account_of(ev->entity) : NULL;

	if (a == NULL || a->session != ev->session || ev->from == NULL)
		return MK_NEXT;
	if (ev->match == MK_M_IQ)
		mk_send_error(ev->stanza, mk_session_jid(a->session), MK_ERR_SERVICE_UNAVAILABLE, NULL);
	else if (ev->match == MK_M_MESSAGE)
		tell_settings(a, ev);
	else if (!mk_jid_bare_eq(ev->from, mk_session_jid(a->session)))
		note_presence(a, ev->from, mk_stanza_type(ev->stanza) != MK_TYPE_UNAVAILABLE);
	return MK_NEXT;
}

static void become_available(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *, void *)
{
	const struct account *a = account_of(e);

	if (a != NULL && a->session != NULL && mk_session_is_open(a->session) &&
		!mk_session_is_available(a->session))
		send_presence(i, a->session, NULL);
}

/* Without room for a session, the stream works, but has no online state. */
static void go_online(struct account *a)
{
	struct mk_inst *presence;

	if (a->session != NULL || mk_service_get(a->inst, "presence", 1, &presence) == NULL)
		return;
	a->session = mk_session_open_dormant(a->entity, MK_STR(RESOURCE));
	mk_entity_post(a->inst, mk_entity_jid(a->entity), become_available, NULL, NULL);
}

static void go_offline(struct account *a)
{
	struct mk_session *s = a->session;

	a->session = NULL;
	while (a->clients_n > 0)
		mk_jid_unref(&a->clients[--a->clients_n]);
	if (s != NULL)
		mk_session_end(s, NULL, NULL);
	mk_session_unref(&s);
}

/* ---- watchers -------------------------------------------------------------------------------- */

static void fini(void *account)
{
	struct account *a = account;

	MK_LIST_EACH(w, &a->watchers)
		end_watcher(a, watcher_at(w));
	go_offline(a);
	mk_timer_stop(&a->linger);
	mk_list_remove(&a->link);
	mk_free(a->clients);
}

static void on_lingered(struct mk_inst *, void *account)
{
	struct account *a = account;

	a->linger = NULL;
	if (mk_list_empty(&a->watchers))
		mk_entity_slot_clear(a->entity, slot);
	else if (count(a, true) == 0)
		go_offline(a);
}

static void linger(struct account *a)
{
	if (a->linger == NULL)
		a->linger = mk_timer_start(a->inst, LINGER_MS, on_lingered, a);
}

/* An administrator has ended it, or a login needs its place. */
static void on_close(struct mk_inst *, const struct mk_ev_session *ev)
{
	struct account *a = account_of(ev->entity);

	if (a == NULL || a->session != ev->session)
		return;
	MK_LIST_EACH(w, &a->watchers)
		if (watcher_at(w)->is_own)
			end_watcher(a, watcher_at(w));
	go_offline(a);
	linger(a);
}

static struct account *account_make(struct mk_inst *i, struct mk_entity *e)
{
	struct account *a = mk_entity_slot(e, slot);

	if (a->entity == NULL) {
		*a = (struct account){ .inst = i, .entity = e };
		mk_list_init(&a->watchers);
		mk_list_push(accounts_here(), &a->link);
	}
	return a;
}

struct wish {
	struct watcher watcher;
	struct mk_cluster_question *question;
};

static struct mk_json *add_watcher(struct account *a, const struct watcher *wanted)
{
	const struct chat_conf *conf = mk_inst_conf(a->inst);

	if (count(a, wanted->is_own) >= conf->max_streams)
		return failure("limit", "an account can have %lld event streams",
			(long long)conf->max_streams);
	struct watcher *w = mk_alloc(sizeof *w);
	struct mk_json *answer = success();

	*w = *wanted;
	mk_list_push(&a->watchers, &w->link);
	/* The stream may have ended while the account was opened. */
	tell(a, w, mk_json_object());
	if (w->is_own) {
		for (uint32_t k = 0; k < a->clients_n; k++)
			if (!has_client_of(a, k, a->clients[k]))
				tell_online(a, w, a->clients[k], true);
		go_online(a);
	}
	mk_json_put(answer, "now", mk_json_new_int(mk_uid()));
	return answer;
}

static void on_opened(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *, void *wish)
{
	struct wish *w = wish;

	reply(&w->question,
		e != NULL ? add_watcher(account_make(i, e), &w->watcher)
			  : failure("try-again", "the account is moving to another node"));
	mk_free(w);
}

static struct watcher watcher_of(const struct mk_cluster_msg *m)
{
	struct mk_json *json = NULL;

	if (mk_json_read(m->bytes, NULL, &json) < 0)
		return (struct watcher){ 0 };
	const struct watcher w = { .stream = json_int_at(json, "stream"),
		.node = m->node,
		.is_own = mk_json_bool(mk_json_get(json, "is_own"), false) };

	mk_json_free(&json);
	return w;
}

static void on_watch(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q == NULL || !admit(i, m->about, &q))
		return;
	struct wish *w = mk_alloc(sizeof *w);

	*w = (struct wish){ watcher_of(m), q };
	mk_account_open(i, m->about, on_opened, w);
}

static struct watcher *find_watcher(struct account *a, const struct mk_cluster_msg *m)
{
	const int64_t stream = watcher_of(m).stream;

	if (a != NULL)
		MK_LIST_EACH(w, &a->watchers)
			if (watcher_at(w)->stream == stream)
				return watcher_at(w);
	return NULL;
}

static void on_unwatch(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	struct watcher *w = find_watcher(account_of(e), m);

	if (w == NULL)
		return;
	mk_list_remove(&w->link);
	mk_free(w);
	linger(account_of(e));
}

static void on_watched(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		reply(&q,
			find_watcher(account_of(e), m) != NULL
				? success()
				: failure("try-again", "the account has moved to another node"));
}

static void on_missed(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	reply_from_job(i, m, q, missed_read);
}

/* ---- other nodes ----------------------------------------------------------------------------- */

/* Ends the watchers of a node that may have missed notices, and asks whether the others still exist. */
static void verify(struct mk_inst *i, int failed_node)
{
	MK_LIST_EACH(n, accounts_here()) {
		struct account *a = MK_CONTAINER(n, struct account, link);

		if (a->inst != i)
			continue;
		MK_LIST_EACH(w, &a->watchers) {
			if (watcher_at(w)->node == failed_node) {
				end_watcher(a, watcher_at(w));
				linger(a);
			} else if (watcher_at(w)->node != MK_CLUSTER_HERE) {
				tell(a, watcher_at(w), mk_json_object());
			}
		}
	}
	streams_verify(i);
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (what == MK_CLUSTER_LOST || what == MK_CLUSTER_MISSED)
		verify(i, node);
}

/* Caches are dropped when a node comes up or is upgraded. */
static void on_caches_dropped(struct mk_inst *i, struct mk_str)
{
	verify(i, MK_CLUSTER_NONE);
}

int watchers_load(struct mk_module *m)
{
	static const struct mk_slot of_account = { .size = sizeof of_account,
		.scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS | MK_SLOT_REBUILT,
		.bytes = sizeof(struct account),
		.fini = fini };

	return mk_slot_register(m, &of_account, &slot);
}

int watchers_start(struct mk_inst *i)
{
	const uint32_t stanzas = MK_M_MESSAGE | MK_M_PRESENCE | MK_M_IQ;
	int r;

	if ((r = mk_cluster_handle_read_only(i, ASK_WATCH, 1, on_watch)) < 0 ||
		(r = mk_cluster_handle_read_only(i, ASK_WATCHED, 1, on_watched)) < 0 ||
		(r = mk_cluster_handle_read_only(i, ASK_MISSED, 1, on_missed)) < 0 ||
		(r = mk_cluster_handle_read_only(i, TELL_UNWATCH, 1, on_unwatch)) < 0 ||
		(r = mk_on_stanza_in(i, PRIO_ARCHIVED_IN, MK_M_MESSAGE, on_written)) < 0 ||
		(r = mk_on_stanza_recovered(i, PRIO_ARCHIVED, MK_M_MESSAGE, on_written)) < 0 ||
		(r = mk_on_stanza_deliver(i, PRIO_ARCHIVED, MK_M_MESSAGE, on_received)) < 0 ||
		(r = mk_on_stanza_out(i, MK_PRIO_REWRITE, stanzas, on_out)) < 0 ||
		(r = mk_on_session_close(i, MK_PRIO_ROUTED + 1, on_close)) < 0 ||
		(r = mk_cluster_watch(i, on_node)) < 0)
		return r;
	return mk_cluster_cache(i, "watchers", on_caches_dropped);
}
