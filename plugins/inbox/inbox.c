/*
 * inbox - the list of a user's conversations, with the last message of each and what is unread
 * (MongooseIM's extension)
 *
 * What an account sends counts when its chain has let it through (stanza_in, last), what it gets when
 * it was delivered or stored (message_accepted). Handlers run at the home of whose inbox it is. They only
 * note it (news.c), unless nobody knows whether the account exists: then a job looks, and nothing waits
 * for that.
 */
#include "../lib/first-giver/first_giver.h"
#include "inbox.h"
#include "workarounds.h"

#include <meerkat/address_state.h>
#include <meerkat/batched.h>
#include <meerkat/compatibility.h>
#include <meerkat/content.h>
#include <meerkat/removal.h>
#include <meerkat/status.h>

#define NS_REACTIONS "urn:xmpp:reactions:0"
#define NS_RETRACT "urn:xmpp:message-retract:1"

static const struct mk_conf_item items[] = {
	MK_CONF_LST(struct inbox_conf, reset_markers, "displayed", "displayed|received|acknowledged",
		"Markers with which a user reads a conversation (XEP-0333)."),
	MK_CONF_LST(struct inbox_conf, groupchat, "muclight", "muclight|muc",
		"Rooms whose messages are in the inbox."),
	MK_CONF_LST(struct inbox_conf, boxes, NULL, NULL,
		"Boxes that users have beside inbox, archive and bin."),
	MK_CONF_I(struct inbox_conf, max_results, "0", "0..",
		"Largest number of conversations in an answer. 0: no limit."),
	MK_CONF_KEEP(struct inbox_conf, max_conversations, MK_CONF_INT, MK_CONF_ZERO_KEEPS_ALL, "10000",
		"0..",
		"Conversations that an inbox keeps. Beyond that, those in the bin and then the oldest are "
		"removed. 0: no limit."),
	MK_CONF_KEEP(struct inbox_conf, bin_ttl, MK_CONF_DURATION, 0, "30d", "0..",
		"How old a conversation in the bin may become."),
	MK_CONF_FIELD(struct inbox_conf, bin_clean_after, int64_t, MK_CONF_DURATION, 0, "1h", "1s..",
		"How often old conversations are removed from bins."),
	MK_CONF_B(struct inbox_conf, aff_changes, "yes",
		"A MUC Light room is listed when the user is added, and not only with its next message."),
	MK_CONF_B(struct inbox_conf, count_all, "no",
		"As in MongooseIM, corrections, reactions and receipts count like other messages if they "
		"have a body or <store/>, and nothing else counts without one of these. It implies the "
		"workaround inbox.counts."),
	MK_CONF_B(struct inbox_conf, remove_on_kicked, "yes",
		"The conversation of a MUC Light room goes when the user is no longer in it."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct inbox_conf, items);

#define METRIC(id, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), MK_COUNTER, name, help }
METRIC(m_messages, "messages_total", "Messages that changed a conversation.");
METRIC(m_queries, "queries_total", "Requests for the list of conversations.");
METRIC(m_refused, "refused_total", "Requests refused because too many ran at the same time.");
METRIC(m_removed, "removed_total", "Conversations removed from bins by their users, or by operators.");
METRIC(m_expired, "expired_total", "Conversations removed because of the archive's retention.");
METRIC(m_quota, "over_quota_total", "Conversations removed because an inbox had too many.");
static const struct mk_metric *const metrics[] = { &m_messages, &m_queries, &m_refused, &m_removed,
	&m_expired, &m_quota, NULL };

static const struct mk_table *const tables[] = { &inbox_news, &inbox_entry, &inbox_bin, &inbox_owner,
	NULL };

/* ---- what a message is ------------------------------------------------------------------- */

bool is_exact(const struct mk_inst *i)
{
	return !((const struct inbox_conf *)mk_inst_conf(i))->count_all && !mk_workaround(i, &wa_counts);
}

bool counts_exactly(const struct mk_jid *account)
{
	const struct mk_inst *i = giver_at(mk_jid_domain(account), "inbox");

	return i == NULL || is_exact(i);
}

struct look {
	bool has_content, has_store_hint, is_not_kept, is_retraction, is_correction, is_reaction;
	const char *read;              /* the id in a marker that the settings name */
	bool has_marker, is_private;   /* private: said to one occupant of a room */
};

static void look_at(struct look *l, const struct mk_elem *c, const struct inbox_conf *conf)
{
	const char *ns = mk_elem_xmlns(c), *name = mk_elem_name(c);

	if (mk_elem_is(c, "body", "jabber:client")) {
		l->has_content = true;
	} else if (mk_streq(ns, NS_MARKERS) && !mk_streq(name, "markable")) {
		l->has_marker = true;
		if (list_has(&conf->reset_markers, name))
			l->read = mk_elem_attr(c, "id");
	} else if (mk_elem_is(c, "replace", NS_CORRECT)) {
		l->is_correction = true;
	} else if (mk_elem_is(c, "reactions", NS_REACTIONS)) {
		l->is_reaction = true;
	} else if (mk_elem_is(c, "store", NS_HINTS)) {
		l->has_store_hint = true;
	} else if (mk_elem_is(c, "x", "http://jabber.org/protocol/muc#user")) {
		l->is_private = mk_elem_first(c) == NULL;
	} else if (mk_streq(name, "retract") ||
	           (mk_streq(name, "apply-to") && mk_elem_child(c, "retract", NULL) != NULL)) {
		l->has_content = l->is_retraction = true;
	}
}

/* Apps also put <store/> on what they send by themselves. That must neither count nor mark as read. */
static bool counts_without_body(const struct mk_elem *message, const struct look *l)
{
	if (mk_message_contains(message, MK_CONTENT_ENCRYPTED | MK_CONTENT_FILE))
		return true;
	return (l->has_store_hint || mk_elem_child(message, "encrypted", NULL) != NULL) &&
	       !mk_message_contains(message, MK_CONTENT_RECEIPT | MK_CONTENT_AUTOMATIC) &&
	       mk_elem_child(message, "retracted", NULL) == NULL;
}

static void look_at_all(struct look *l, const struct mk_elem *message, const struct inbox_conf *conf)
{
	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		look_at(l, c, conf);
	if (l->is_retraction) {
		l->read = NULL;
	} else if (conf->count_all) {
		l->has_content = (l->has_content || l->has_store_hint) && !l->has_marker;
		l->is_correction = false;
	} else if (l->has_marker || l->is_reaction) {
		l->has_content = false;
	} else if (!l->has_content) {
		l->has_content = counts_without_body(message, l);
	}
}

enum entry_kind kind_of(const struct mk_elem *message, const struct mk_jid *account)
{
	const char *type = mk_elem_attr(message, "type");
	struct look l = { 0 };

	if (mk_streq(type, "error") || mk_retraction_target(message, NULL) != NULL)
		return ENTRY_OTHER;
	if (mk_streq(type, "groupchat") && mk_elem_child(message, "x", NULL) != NULL &&
	    mk_str_eqz(bare_attr(message, "from"), mk_elem_attr(message, "from")))
		return mk_light_affiliation(message, account) != NULL ? ENTRY_NOTICE : ENTRY_OTHER;
	look_at_all(&l, message, &(struct inbox_conf){ 0 });
	return !l.has_content ? ENTRY_OTHER : l.is_correction ? ENTRY_CORRECTION : ENTRY_MESSAGE;
}

/* Whether it says something that is to be seen later, or read by a marker, or retracts a message. */
static bool is_for_inbox(struct mk_inst *i, const struct mk_stanza *s, struct look *l)
{
	*l = (struct look){ .is_not_kept = mk_stanza_type(s) == MK_TYPE_HEADLINE ||
		mk_stanza_class(s) == MK_MESSAGE_CHAT_STATE ||
		mk_message_archiving(mk_stanza_elem(s)) < MK_ARCHIVING_MINOR };
	if (l->is_not_kept && mk_retraction_target(mk_stanza_elem(s), NULL) == NULL)
		return false;
	look_at_all(l, mk_stanza_elem(s), mk_inst_conf(i));
	return l->is_retraction || ((l->has_content || l->read != NULL) && !l->is_not_kept);
}

static void read_retraction(const struct mk_inst *i, const struct look *l, struct news *n)
{
	const bool has_target = mk_retraction_target(mk_stanza_elem(n->message), NULL) != NULL;

	n->is_retraction = true;
	if ((l->is_not_kept || (has_target && is_exact(i))) && !n->is_moderation) {
		n->is_moderation = true;
		n->read = "";          /* older nodes would replace the message with this id, by any author */
	}
}

static void read_correction(struct news *n)
{
	n->is_correction = n->is_moderation = true;
	n->read = "";                  /* as in read_retraction                 */
}

/* ---- with whom ----------------------------------------------------------------------------- */

static bool has_room(struct mk_inst *giver, const void *, void *arg)
{
	const struct mk_jid **j = arg;

	if (mk_claim_is_of(giver, *j))
		*j = NULL;
	return *j != NULL;
}

struct mk_str conversation_of(struct mk_inst *i, const struct mk_jid *account, const struct mk_jid *j,
	bool is_occupant)
{
	const struct mk_jid *left = j;

	if (mk_jid_is_bare(j) || mk_str_eq(mk_jid_domain(j), mk_jid_domain(account)))
		return mk_jid_bare(j);
	if (!is_occupant)
		mk_service_each(i, mk_jid_domain(account), "rooms", 1, has_room, &left);
	return is_occupant || left == NULL ? mk_strz(mk_jid_full(j)) : mk_jid_bare(j);
}

/* ---- what is sent ---------------------------------------------------------------------------- */

static inline void note_now(struct mk_inst *i, const struct news *n)
{
	bool may_be_archived = news_note(i, n);

	if (n->is_retraction)
		merge_soon(i, n->account, n->message);
	else if (may_be_archived)
		archive_look(i, mk_entity_find(n->account), n->with);
}

static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	bool is_to_room = mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT;
	struct look l;
	struct news n = { .account = ev->from, .is_own = true, .is_replay = mk_ev_is_replay(ev) };

	if (!is_for_inbox(i, ev->stanza, &l))
		return MK_NEXT;
	/* A message to a room is recorded when the room reflects it. */
	if (is_to_room && l.read == NULL)
		return MK_NEXT;
	n.id = mk_stanza_uid(ev->stanza);
	n.read = l.read;
	n.marker = l.read != NULL ? ev->stanza : NULL;
	n.message = l.has_content && !is_to_room ? ev->stanza : NULL;
	n.with = is_to_room ? mk_jid_bare(ev->to) :
		conversation_of(i, ev->from, ev->to, l.is_private);
	if (n.message != NULL)
		mk_metric_add(i, NEWS, 1);
	if (l.is_retraction)
		read_retraction(i, &l, &n);
	else if (l.is_correction && n.message != NULL)
		read_correction(&n);
	note_now(i, &n);
	return MK_NEXT;
}

/* ---- what comes -------------------------------------------------------------------------------- */

/* Only those who were in the room before are told its previous version. */
static bool is_welcome(const struct mk_elem *notice)
{
	const struct mk_elem *x = mk_elem_child(notice, "x", MK_NS_LIGHT_AFFILIATIONS);

	return x != NULL && mk_elem_child(x, "prev-version", NULL) == NULL;
}

bool read_membership(struct mk_inst *i, const struct mk_elem *notice, struct news *n)
{
	const struct inbox_conf *c = mk_inst_conf(i);
	const char *a = mk_light_affiliation(notice, n->account);
	bool is_out = mk_streq(a, "none") && c->remove_on_kicked;

	n->is_binned = is_out && mk_workaround(i, &wa_bin_rooms);
	n->is_over = is_out && !n->is_binned;
	n->is_back = a != NULL && !mk_streq(a, "none") && mk_workaround(i, &wa_bin_rooms) &&
		is_welcome(notice);
	return a != NULL;
}

/* Reads a message from a MUC Light room, which writes to all its users' bare addresses. False: not for
 * the inbox. */
static bool read_room(struct mk_inst *i, const struct mk_ev_stanza *ev, struct news *n)
{
	const struct inbox_conf *c = mk_inst_conf(i);

	if (!mk_jid_is_bare(ev->to) || !mk_room_writes_to_account(ev->from, ev->to) ||
	    !list_has(&c->groupchat, "muclight"))
		return false;
	n->with = mk_jid_bare(ev->from);
	if (!mk_jid_is_bare(ev->from)) {
		n->is_own = mk_str_eq(mk_jid_resource(ev->from), mk_jid_bare(ev->to));
		return true;
	}
	if (!read_membership(i, mk_stanza_elem(ev->stanza), n))
		return false;
	n->is_notice = is_exact(i);
	n->has_joined = n->is_notice && is_welcome(mk_stanza_elem(ev->stanza)) &&
		!mk_streq(mk_light_affiliation(mk_stanza_elem(ev->stanza), n->account), "none");
	/* Like a marker, the notice stays in the journal until its row is written. */
	if (n->is_over || n->is_binned || n->is_back)
		n->marker = ev->stanza;
	if (n->is_over || !c->aff_changes)
		n->message = NULL;
	return n->marker != NULL || n->message != NULL;
}

/* A delta for an account whose existence is not known yet. */
struct stranger {
	struct news news;              /* borrows from the others               */
	struct mk_stanza *stanza;      /* refs                                  */
	struct mk_jid *account;
	char *with;
	bool is_there;
};

static bool exists_job(struct mk_inst *, struct mk_store *st, void *data)
{
	struct stranger *s = data;
	const int has_owner = mk_address_has_owner(st, s->account);

	s->is_there = has_owner != 0;
	/* A room has the name among its members, so its later owner may read the message anyway. */
	return has_owner >= 0 || mk_stanza_type(s->stanza) == MK_TYPE_GROUPCHAT;
}

/* Sent by nodes of ABI 1.59, which note room messages at the room's home. */
static void on_look(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	archive_look(i, e, m->bytes);
}

static void exists_done(struct mk_inst *i, void *data)
{
	struct stranger *s = data;

	s->news.may_be_erased = mk_tombstones_may_cover(s->account, s->stanza);
	if (s->is_there)
		note_now(i, &s->news);
	merge_release(i, s->account);
	mk_stanza_unref(&s->stanza);
	mk_jid_unref(&s->account);
	mk_free(s->with);
	mk_free(s);
}

static void note(struct mk_inst *i, const struct news *n, bool is_known)
{
	struct stranger *s;

	mk_metric_add(i, NEWS, 1);
	if (is_known || news_knows(n->account, n->with)) {
		note_now(i, n);
		return;
	}
	s = mk_alloc(sizeof *s);
	s->stanza = mk_stanza_ref(n->message != NULL ? n->message : n->marker);
	s->account = mk_jid_to_bare(n->account);
	s->with = mk_strndup(n->with.p, n->with.n);
	s->news = *n;
	s->news.account = s->account;
	s->news.with.p = s->with;
	merge_hold(s->account);
	/* If the job is given up: rather one too much than one too few. */
	s->is_there = true;
	mk_job_batched(i, mk_stanza_is_batched(s->stanza) ? s->account : NULL, exists_job, exists_done, s);
}

/* Of a chat room (XEP-0045), which sends notices to its members. False: not for the inbox. */
static bool read_notice(struct mk_inst *i, const struct mk_ev_stanza *ev, enum mk_room_notice role,
	struct news *n)
{
	const struct inbox_conf *c = mk_inst_conf(i);
	const struct mk_elem *retract = mk_elem_child(mk_stanza_elem(ev->stanza), "retract", NS_RETRACT);

	n->with = mk_jid_bare(ev->from);
	n->is_own = role == MK_ROOM_NOTICE_AUTHOR;
	/* XEP-0425: only the room itself announces a moderation. */
	n->read = retract != NULL && mk_jid_is_bare(ev->from) ? mk_elem_attr(retract, "id") : NULL;
	n->is_moderation = n->read != NULL;
	return list_has(&c->groupchat, "muc");
}

static void on_accepted(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct news n = { .account = ev->to, .message = ev->stanza, .is_replay = mk_ev_is_replay(ev) };
	bool is_known = ev->entity != NULL && mk_entity_sessions(ev->entity) != NULL;
	enum mk_room_notice role;
	struct look l;

	if (ev->from == NULL || mk_jid_bare_eq(ev->from, ev->to) || !is_for_inbox(i, ev->stanza, &l) ||
	    !l.has_content)
		return;
	role = mk_room_notice_of(ev);
	if (mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT)
		n.with = conversation_of(i, ev->to, ev->from, l.is_private);
	else if (role != MK_ROOM_NOTICE_NONE ? !read_notice(i, ev, role, &n) : !read_room(i, ev, &n))
		return;
	n.id = mk_stanza_uid(ev->stanza);
	if (l.is_retraction && n.message != NULL)
		read_retraction(i, &l, &n);
	else if (l.is_correction && n.message != NULL)
		read_correction(&n);
	note(i, &n, is_known);
}

static void forget_account(struct mk_inst *, const struct mk_jid *)
{
	news_forget();
}

/* ---- rooms, and the service ---------------------------------------------------------------------- */

static enum mk_room_audience wants_notices(struct mk_inst *i, const struct mk_stanza *s, uint32_t)
{
	const struct inbox_conf *c = mk_inst_conf(i);
	struct look l;

	return list_has(&c->groupchat, "muc") && is_for_inbox(i, s, &l) && l.has_content
		? MK_ROOM_ALL_MEMBERS : MK_ROOM_NOBODY;
}

static int svc_state(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_jid *with, struct mk_inbox_state *out)
{
	struct entry e = { 0 };
	enum mk_store_status s = settle(st, account, NULL, NULL, NULL, NULL);

	if (s == MK_STORE_OK)
		s = entry_find(st, account, conversation_of(i, account, with, false), &e);
	out->unread = e.unread;
	out->latest = e.newest;
	out->muted = e.muted >= mk_wall_ms() ? e.muted : 0;
	return mk_store_failure(s);
}

/* The named conversation is read only once, so that `latest` tells whether a message was counted. */
static int svc_total(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_jid *with, struct mk_inbox_state *out)
{
	struct range r = { .after = INT64_MIN, .before = INT64_MAX, .is_unread = true, .limit = 200 };
	const struct mk_str own = conversation_of(i, account, with, false);
	int err = svc_state(i, st, account, with, out);

	for (bool more = true; more && err == 0;) {
		MK_SCRATCH(st);
		struct entry *e = NULL;
		uint32_t n = 0;

		more = false;
		err = mk_store_failure(entries_read(st, account, &r, &e, &n, &more));
		for (uint32_t k = 0; k < n; k++) {
			out->unread += mk_str_eq(e[k].with, own) ? 0 : e[k].unread;
			r.after = e[k].id;
		}
	}
	return err;
}

static int svc_is_muted(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_stanza *message)
{
	const struct mk_jid *from = mk_stanza_from(message);
	struct entry e = { 0 };
	enum mk_store_status s;
	struct look l;

	if (from == NULL)
		return 0;
	is_for_inbox(i, message, &l);
	s = entry_find(st, account, mk_stanza_type(message) == MK_TYPE_GROUPCHAT ? mk_jid_bare(from)
		: conversation_of(i, account, from, l.is_private), &e);
	if (s == MK_STORE_OK || s == MK_STORE_NOTFOUND)
		return e.muted >= mk_wall_ms();
	return mk_store_code(s);
}

/* ---- life ---------------------------------------------------------------------------------------- */

static int load(struct mk_module *m)
{
	int r = news_load(m);

	return r < 0 ? r : query_load(m);
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	static const char *const taken[] = { "all", "inbox", "archive", "bin" };
	const struct inbox_conf *c = mk_conf_view_values(v);

	for (size_t k = 0; k < sizeof taken / sizeof *taken; k++)
		if (list_has(&c->boxes, taken[k])) {
			mk_conf_refuse(v, d, "boxes", "'%s' is there always", taken[k]);
			return -MK_EINVAL;
		}
	return 0;
}

static int start_requests(struct mk_inst *i)
{
	enum { BOTH = MK_IQ_GET | MK_IQ_SET };
#define REQUEST(ns, what, f, handler) { .size = sizeof(struct mk_iq), .flags = MK_IQ_ACCOUNT | (f), \
	.xmlns = (ns), .name = (what), .fn = (handler) }
	static const struct mk_iq iqs[] = {
		REQUEST(NS_INBOX, "inbox", BOTH | MK_IQ_UNORDERED, on_query),
		REQUEST(NS_INBOX, "query", BOTH | MK_IQ_UNORDERED, on_query),
		REQUEST(NS_INBOX, "empty-bin", MK_IQ_SET, on_empty_bin),
		REQUEST(NS_CONVERSATION, "query", BOTH, on_conversation),
		REQUEST(NS_CONVERSATION, "reset", MK_IQ_SET, on_conversation),
	};
	int r = 0;

	for (size_t k = 0; r == 0 && k < sizeof iqs / sizeof *iqs; k++)
		r = mk_iq_handle(i, &iqs[k]);
	return r;
}

static int start(struct mk_inst *i)
{
	static const struct mk_removal_handler removal = { .size = sizeof removal, .forget = forget_account };
	static const struct mk_inbox_svc svc = { .size = sizeof svc, .state = svc_state,
		.is_muted = svc_is_muted, .total = svc_total, .each = query_each, .refused = refusal_note };
	static const struct mk_room_notices_svc notices = { .size = sizeof notices, .wants = wants_notices };
	const struct inbox_conf *c = mk_inst_conf(i);
	int r;

	if ((r = mk_on_stanza_in(i, MK_PRIO_LAST + 1, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_stanza_recovered(i, MK_PRIO_COPY + 1, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_message_accepted(i, MK_PRIO_COPY + 1, on_accepted)) < 0 ||
	    (r = mk_removal_handle(i, &removal)) < 0 ||
	    (r = start_requests(i)) < 0 || (r = mk_service_offer(i, "inbox", 1, &svc)) < 0 ||
	    (r = mk_service_offer(i, "room-notices", 1, &notices)) < 0 || (r = displayed_start(i)) < 0 ||
	    (r = portable_start(i)) < 0 || (r = missed_start(i)) < 0 ||
	    (r = mk_copies_hold(i, &inbox_holder)) < 0 ||
	    (r = mk_cluster_handle(i, "archive", 1, on_look)) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, NS_INBOX)) < 0)
		return r;
	r = mk_cluster_every(i, c->bin_clean_after, bin_clean);
	return r < 0 ? r : limit_start(i);
}

static const char *const gives[] = { "svc:inbox/1", "svc:pubsub-watch/1", "svc:room-notices/1", NULL };

MK_PLUGIN(inbox, "inbox", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Lists a user's conversations, with the last message and what is unread.",
	.gives = gives, .conf = &schema, .tables = tables, .metrics = metrics,
	.workarounds = workarounds,
	.commands = inbox_commands, .check = check, .load = load, .start = start, .stop = limit_stop)
