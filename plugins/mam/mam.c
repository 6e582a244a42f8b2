/*
 * mam - the archive: what was said can be read again (XEP-0313)
 *
 * What an account sends is archived when its chain has let it through (stanza_in,
 * last), what it gets when nobody has refused it (stanza_deliver); both by
 * write-behind, so that a message waits for no database. The journal has it
 * meanwhile: after a crash, stanza_recovered and stanza_deliver append the rows
 * again, and their keys make them once.
 *
 * Handlers run at the home of whose archive it is. They wait for a job only where
 * what the user wants kept (prefs.c), or whether it exists, is not in memory, and
 * for retractions.
 */
#include <meerkat/address_state.h>
#include <meerkat/batched.h>
#include <meerkat/check.h>
#include <meerkat/compact.h>
#include <meerkat/content.h>
#include <meerkat/auth.h>
#include <meerkat/delivery.h>
#include <meerkat/reads.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include <meerkat/sid.h>

#include "history.h"
#include "moved.h"
#include "workarounds.h"

#define KEEP_EVERY_MS (5 * 1000)
#define RETRACT_EVERY_MS (2 * 1000)

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct mam_conf, page, "50", "1..500",
		"Number of results of a query that does not name one."),
	MK_CONF_I(struct mam_conf, max_page, "250", "1..1000",
		"Largest number of results of a query."),
	MK_CONF_KEEP(struct mam_conf, retention, MK_CONF_DURATION, MK_CONF_ZERO_KEEPS_ALL, "0", "0|1m..",
		"How long messages are kept. 0: forever."),
	MK_CONF_KEEP(struct mam_conf, room_retention, MK_CONF_DURATION, MK_CONF_ZERO_KEEPS_ALL, "0", "0|1m..",
		"How long the archives of rooms keep messages, if that is shorter than retention. 0: as "
		"long as retention."),
	MK_CONF_KEEP(struct mam_conf, quota, MK_CONF_SIZE, MK_CONF_ZERO_KEEPS_ALL, "0", "0|64KB..",
		"Bytes of messages kept for one user. The oldest are removed. 0: no limit."),
	MK_CONF_KEEP(struct mam_conf, quota_messages, MK_CONF_INT, MK_CONF_ZERO_KEEPS_ALL, "0", "0..",
		"Messages kept for one user. The oldest are removed. 0: no limit."),
	MK_CONF_B(struct mam_conf, user_deletion, "no",
		"Users may delete their history and uploaded files, and set a shorter retention. Owners may "
		"do so for the history of their rooms."),
	MK_CONF_B(struct mam_conf, preferences, "yes",
		"Users may choose whose messages are kept (XEP-0441)."),
	{ "default", MK_CONF_ENUM, MK_CONF_RELOAD, offsetof(struct mam_conf, dflt), "always",
		"always|never|roster",
		"Whose messages are kept for a user who has not chosen: everybody's, nobody's, or those of "
		"contacts.", NULL },
	MK_CONF_FIELD(struct mam_conf, search, bool, MK_CONF_BOOL, 0, "no", NULL,
		"Messages can be searched for words (XEP-0431). This doubles the space that an "
		"archive takes."),
	MK_CONF_FIELD(struct mam_conf, groupchat, bool, MK_CONF_BOOL, 0, "no", NULL,
		"Messages from rooms are also kept in the user's own archive."),
	MK_CONF_B(struct mam_conf, markers, "yes",
		"Messages that only tell what was received or read are archived, too (XEP-0333)."),
	MK_CONF_B(struct mam_conf, needs_body, "no",
		"As in MongooseIM, a message without a body is archived only if it has <store/>, or is a "
		"retraction or a marker. So most receipts and reactions are not, and get no stanza id."),
	MK_CONF_FIELD(struct mam_conf, retraction, bool, MK_CONF_BOOL, 0, "yes", NULL,
		"A retracted message is replaced by a tombstone (XEP-0424). MUC rooms do that in any case "
		"for urn:xmpp:message-retract:1."),
	MK_CONF_B(struct mam_conf, counts, "yes",
		"The answer to a query has the number of results and the index of the page."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct mam_conf, items);

#define METRIC(id, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), MK_COUNTER, name, help }
METRIC(m_stored, "stored_total", "Messages put into an archive.");
METRIC(m_queries, "queries_total", "Queries.");
METRIC(m_results, "results_total", "Messages sent to clients that asked for them.");
METRIC(m_expired, "expired_total", "Messages removed because of their age.");
METRIC(m_quota, "over_quota_total", "Messages removed because of a user's quota.");
METRIC(m_retracted, "retracted_total", "Messages replaced by a tombstone.");
METRIC(m_refused, "refused_total", "Queries refused because too many ran at the same time.");
METRIC(m_overtaken, "overtaken_total",
	"Messages that got a new id for their recipient, because a later message had arrived first.");
static const struct mk_metric *const metrics[] = { &m_stored, &m_queries, &m_results, &m_expired,
	&m_quota, &m_retracted, &m_refused, &m_overtaken, NULL };

static const struct mk_table *const tables[] = { &archive_box, &archive_days,
	&archive_text, &archive_prefs, &archive_cursor, &archive_waiting, &archive_runs, &archive_moved,
	&archive_retracting, &archive_purged, &archive_old_ids, &archive_writers, &archive_undecided,
	&archive_deletions, &archive_retention, NULL };

/* ---- what is archived ------------------------------------------------------------- */

/* No words, only how far the other side has read. */
static bool is_marker(const struct mk_elem *e)
{
	static const char *const markers[] = { "received", "displayed", "acknowledged" };
	bool is = false;

	for (size_t k = 0; k < sizeof markers / sizeof *markers; k++)
		is |= mk_elem_child(e, markers[k], "urn:xmpp:chat-markers:0") != NULL;
	return is && mk_elem_child(e, "body", "jabber:client") == NULL;
}

bool is_wanted_content(const struct mk_inst *i, const struct mk_elem *e)
{
	const struct mam_conf *c = mk_inst_conf(i);

	if (!c->needs_body)
		return c->markers || !is_marker(e);
	return mk_elem_child(e, "body", NULL) != NULL || mk_elem_child(e, "store", NS_HINTS) != NULL ||
	       (c->markers && is_marker(e)) || mk_retraction_target(e, NULL) != NULL;
}

static bool wants_no_id(struct mk_inst *i, const struct mk_elem *message)
{
	return ((const struct mam_conf *)mk_inst_conf(i))->needs_body && !is_wanted_content(i, message);
}

/* MongooseIM takes a marker beside <result/> or <delay/> for one that is handed on, and skips it. */
static bool is_passed_on(const struct mk_elem *e)
{
	return (mk_elem_child(e, "result", NULL) != NULL || mk_elem_child(e, "delay", NULL) != NULL) &&
	       is_marker(e);
}

/* MongooseIM skips a fastening that names no message. */
static bool is_loose_fastening(const struct mk_elem *e)
{
	const struct mk_elem *to = mk_elem_child(e, "apply-to", "urn:xmpp:fasten:0");

	return to != NULL && mk_elem_attr(to, "id") == NULL && mk_elem_child(e, "body", NULL) == NULL;
}

/* MongooseIM skips the history that a room sends to a client that enters. */
static bool is_room_history(const struct mk_stanza *s)
{
	if (mk_stanza_type(s) != MK_TYPE_GROUPCHAT || mk_stanza_from(s) == NULL)
		return false;
	const struct mk_elem *delay = mk_stanza_child(s, "delay", "urn:xmpp:delay");

	return delay != NULL &&
	       mk_str_eq(mk_jid_bare(mk_stanza_from(s)), mk_strz(mk_elem_attr(delay, "from")));
}

static bool is_archived(const struct mk_inst *i, const struct mk_stanza *s, bool is_in)
{
	const struct mam_conf *c = mk_inst_conf(i);

	if (mk_workaround(i, &wa_skip_messages) &&
	    (is_passed_on(mk_stanza_elem(s)) || is_loose_fastening(mk_stanza_elem(s)) || is_room_history(s)))
		return false;
	if (mk_stanza_type(s) == MK_TYPE_HEADLINE && !mk_stanza_is_conversation(s))
		return false;
	/* What one sends to a room comes back from it. */
	if (mk_stanza_type(s) == MK_TYPE_GROUPCHAT
		? !c->groupchat || is_in || !mk_message_contains(mk_stanza_elem(s), MK_CONTENT_SHOWN)
		: mk_stanza_class(s) == MK_MESSAGE_CHAT_STATE)
		return false;
	return mk_message_archiving(mk_stanza_elem(s)) >= MK_ARCHIVING_MINOR &&
	       is_wanted_content(i, mk_stanza_elem(s));
}

/* Whether it changes earlier entries. A correction changes only what a search finds. */
static bool retracts(const struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const struct mam_conf *c = mk_inst_conf(i);

	if (is_retraction(ev->stanza))
		return c->retraction && !mk_ev_replays_rows_only(ev);
	return c->search && corrected_id(mk_stanza_elem(ev->stanza)) != NULL &&
	       is_archived(i, ev->stanza, false);
}

/* Two accounts here whose rows can share a body. */
static bool can_share(const struct mk_jid *from, const struct mk_jid *to)
{
	return mk_jid_local(from).n != 0 && mk_jid_local(to).n != 0 &&
	       mk_str_eq(mk_jid_domain(from), mk_jid_domain(to)) && !mk_jid_bare_eq(from, to);
}

static void archive(struct mk_inst *i, struct mk_ev_stanza *ev, bool is_in, bool is_decided)
{
	const struct mam_conf *c = mk_inst_conf(i);
	const struct mk_jid *mine = is_in ? ev->from : ev->to, *other = is_in ? ev->to : ev->from;
	struct mk_arena *a = mk_turn_arena();
	struct entry e = { .id = mk_stanza_uid(ev->stanza), .flags = is_in ? BOX_OUT : 0,
		.with = mk_jid_bare(other) };
	struct mk_str words = c->search ? words_of(a, mk_stanza_elem(ev->stanza)) : MK_STR_NONE;

	if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT) {
		/* No other message's id is ours to give: stanza-id does that. */
		mk_ev_add_id(ev, mine, e.id);
		e.flags |= BOX_GROUPCHAT;
	}
	if (is_in) {
		e.xml = stored_text(a, ev->stanza, mine);
		if (is_decided && can_share(mine, other))
			shared_note(e.id, other, e.xml.n);
	} else {
		/* The sender's row may have been erased while the message was on its way. */
		e.is_shared = is_decided && can_share(other, mine) &&
			!mk_tombstones_may_cover(other, ev->stanza) && shared_noted(e.id, mine, &e.size);
		if (!mk_ev_replays_rows_only(ev) && waits_note(i, ev))
			e.flags |= BOX_WAITS;
		if (!e.is_shared)
			e.xml = stored_text(a, ev->stanza, mine);
	}
	if (is_decided)
		box_append(i, ev, owner_of_account(mine), &e, words);
	else
		undecided_append(i, ev, owner_of_account(mine), &e, other);
	if (e.is_shared)
		shared_release(e.id);
	order_note(mine, e.id);
	if (e.flags & BOX_WAITS)
		waits_late(i, ev);
	mk_metric_add(i, STORED, 1);
}

/* ---- both sides ------------------------------------------------------------------------ */

struct pending {                       /* what a job finds out for a message    */
	bool is_in;
	bool exists, wants;
	bool failed;                   /* a lookup: it is decided later         */
	bool is_unretracted;           /* storage failed at that                */
	struct prefs p;
	uint64_t ticket;               /* prefs_ticket                          */
	uint32_t removals;             /* when the job began                    */
};
/* Counts the removed accounts of this worker. */
static _Thread_local uint32_t removals;

static int wanted_by(const struct mk_inst *i, const struct prefs *p, const struct mk_jid *other)
{
	struct prefs in_effect = prefs_in_effect(i, p);

	return prefs_want(&in_effect, other);
}

/* Whether the message is archived: 1, 0 or -MK_EAGAIN. */
static int decide(struct mk_inst *i, const struct mk_ev_stanza *ev, struct mk_store *st, struct pending *w)
{
	const struct mam_conf *c = mk_inst_conf(i);
	const struct mk_jid *mine = w->is_in ? ev->from : ev->to, *other = w->is_in ? ev->to : ev->from;
	int r;

	if (!w->exists && (r = mk_address_has_owner(st, mine)) <= 0)
		return r;
	w->exists = true;
	if (c->preferences && prefs_read(st, mine, &w->p) != MK_STORE_OK)
		return -MK_EAGAIN;
	r = wants_archived(i, st, &w->p, mine, other);
	if (r <= 0)
		return r;
	r = purged_has(st, ev, owner_of_account(mine));
	return r < 0 ? r : !r;
}

static void look_up(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct pending *w = data;
	int r = decide(i, ev, st, w);

	w->wants = r != 0;
	w->failed = r < 0;
	if ((w->exists || w->failed) && retracts(i, ev))
		w->is_unretracted = !retract(i, st, ev, w->is_in);
}

static enum mk_verdict looked_up(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct pending *w = data;
	const struct mk_jid *mine = w->is_in ? ev->from : ev->to;
	bool is_in = w->is_in, wants = w->wants, is_decided = !w->failed;

	/* The account may be gone by now. Its name's next owner must find neither rows nor a cache entry. */
	if (w->removals != removals) {
		prefs_clear(&w->p);
		*w = (struct pending){ .is_in = is_in, .removals = removals,
			.ticket = prefs_ticket(i, mine) };
		return mk_ev_job_then(ev, look_up, looked_up, w);
	}
	if (w->exists && !w->failed)
		prefs_put(i, mine, &w->p, w->ticket);
	prefs_clear(&w->p);
	if (w->is_unretracted)
		retract_later(i, ev, is_in);
	mk_free(w);
	if (wants)
		archive(i, ev, is_in, is_decided);
	return !is_in && mk_ev_replays_rows_only(ev) ? MK_DONE : MK_NEXT;
}

static void retract_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct pending *w = data;

	w->is_unretracted = !retract(i, st, ev, w->is_in);
}

static enum mk_verdict retract_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct pending *w = data;

	if (w->is_unretracted)
		retract_later(i, ev, w->is_in);
	mk_free(w);
	return MK_NEXT;
}

static enum mk_verdict retract_and_go_on(struct mk_inst *i, struct mk_ev_stanza *ev, bool is_in)
{
	if (!retracts(i, ev))
		return MK_NEXT;
	struct pending *w = mk_alloc(sizeof *w);
	w->is_in = is_in;
	return (is_in ? mk_ev_job_then : mk_ev_job_batched)(ev, retract_work, retract_done, w);
}

/* At the home of whose archive it is. */
static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev, bool is_in)
{
	const struct mk_jid *mine = is_in ? ev->from : ev->to, *other = is_in ? ev->to : ev->from;
	const struct prefs *p;
	struct pending *w;
	int want;

	/* A retraction counts even if it is not archived itself. */
	if (!is_archived(i, ev->stanza, is_in)) {
		bool may_retract = mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT ||
			(!is_in && ((const struct mam_conf *)mk_inst_conf(i))->groupchat);

		return may_retract && ev->entity != NULL ? retract_and_go_on(i, ev, is_in) : MK_NEXT;
	}
	if (mk_ev_is_purged(ev))
		return MK_NEXT;
	p = prefs_peek(i, ev->entity, mine);
	want = p != NULL ? wanted_by(i, p, other) : -1;
	if (want == 0)
		return retract_and_go_on(i, ev, is_in);
	if (want > 0 && !purged_may_have(ev, owner_of_account(mine))) {
		archive(i, ev, is_in, true);
		return retract_and_go_on(i, ev, is_in);
	}
	w = mk_alloc(sizeof *w);
	w->is_in = is_in;
	w->removals = removals;
	w->ticket = prefs_ticket(i, mine);
	/* The sender of a replayed message may have been removed since. */
	w->exists = p != NULL || (is_in && !mk_ev_is_replay(ev)) ||
		(ev->entity != NULL && mk_entity_sessions(ev->entity) != NULL);
	return (is_in ? mk_ev_job_then : mk_ev_job_batched)(ev, look_up, looked_up, w);
}

static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return on_message(i, ev, true);
}

/* Later handlers have dealt with such a message before the crash. */
static enum mk_verdict on_recovered(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	(void)i;
	return mk_ev_replays_rows_only(ev) ? MK_DONE : MK_NEXT;
}

static void find_purged(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *is_purged)
{
	(void)i;
	*(int *)is_purged = purged_has(st, ev, owner_of_account(ev->to));
}

static enum mk_verdict archive_unless_purged(struct mk_inst *i, struct mk_ev_stanza *ev, void *is_purged)
{
	if (*(int *)is_purged <= 0)
		archive(i, ev, false, *(int *)is_purged == 0);
	mk_free(is_purged);
	return MK_DONE;
}

static enum mk_verdict on_accept(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_ev_replays_rows_only(ev)) {
		if (is_from_quarantine(ev->stanza) && ev->from != NULL)
			return on_message(i, ev, false) == MK_WAIT ? MK_WAIT : MK_DONE;
		/* The recipient had a row of it, so the preferences need not be read. */
		if (mk_ev_is_purged(ev))
			return MK_DONE;
		if (purged_may_have(ev, owner_of_account(ev->to)))
			return mk_ev_job_then(ev, find_purged, archive_unless_purged, mk_alloc(sizeof(int)));
		archive(i, ev, false, true);
		return MK_DONE;
	}
	if (mk_stanza_is_conversation(ev->stanza) && !mk_ev_is_redelivery(ev) && ev->from != NULL)
		order_accept(i, ev, is_archived(i, ev->stanza, false));
	return MK_NEXT;
}

static bool is_local_id(const struct mk_elem *e, void *arg)
{
	(void)arg;
	return mk_stanza_id_is_local(e);
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	/* It was archived the first time. */
	if (mk_ev_is_redelivery(ev) || ev->from == NULL)
		return MK_NEXT;
	if (((const struct mam_conf *)mk_inst_conf(i))->needs_body &&
	    wants_no_id(i, mk_stanza_elem(ev->stanza)))
		mk_ev_strip_if(ev, is_local_id, NULL);
	return waits_was_delivered(i, ev) ? MK_DROP : on_message(i, ev, false);
}

static int svc_wait_inline(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	int r;

	if (!is_archived(i, ev->stanza, false))
		return -MK_ENOENT;
	/* An earlier process or another node may have archived it, and its row may wait already. */
	if (mk_ev_is_redelivery(ev) || mk_ev_is_replay(ev))
		return -MK_EAGAIN;
	r = order_find(ev->to, mk_stanza_uid(ev->stanza));
	if (r == 0)
		waits_append(i, ev);
	return r;
}

static void forget_account(struct mk_inst *i, const struct mk_jid *user)
{
	removals++;
	days_forget();
	count_forget();
	prefs_forget(i, user);
	/* An archive that has come from another region has ids and cursors up to now (meerkat/move.h). */
	order_note(user, mk_uid());
	waits_pass(user, mk_uid());
	deletions_expect(i);
}

/* `storage erase` deletes rows without a removal. */
static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	(void)i;
	if (c->reason != MK_CHANGE_OTHER)
		return;
	days_forget();
	count_forget();
}
static const struct mk_rights_watcher watcher = { sizeof watcher, on_rights_changed, NULL };

/* ---- life -------------------------------------------------------------------------------- */

static int load(struct mk_module *m)
{
	int r = prefs_load(m);

	archive_load();
	waits_load();
	if (r == 0)
		r = order_load(m);
	if (r == 0)
		r = room_prefs_load(m);
	return r < 0 ? r : query_load(m);
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct mam_conf *c = mk_conf_view_values(v);

	if (c->page > c->max_page) {
		mk_conf_refuse(v, d, "page", "must not be above max_page (%lld)",
			(long long)c->max_page);
		return -MK_EINVAL;
	}
	return 0;
}

static int start_features(struct mk_inst *i)
{
	const struct mam_conf *c = mk_inst_conf(i);
	static const char *const both[] = { MK_NS_RSM, NS_MAM, NS_MAM "#extended",
		NS_MAM "#groupchat-field", NS_MAM_1, NS_RETRACT, NS_RETRACT "#tombstone", NS_RETRACT_0,
		NS_RETRACT_0 "#tombstone", NS_RETRACT_ESL };
	int r = 0;

	for (size_t k = 0; r == 0 && k < sizeof both / sizeof *both; k++)
		if (c->retraction || strstr(both[k], "#tombstone") == NULL)
			r = mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, both[k]);
	if (r == 0 && c->groupchat)
		r = mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT,
			NS_MAM "#groupchat-available");
	if (r == 0 && c->search)
		r = mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, NS_FULLTEXT);
	return r;
}

static int start_requests(struct mk_inst *i)
{
	enum { ALL = MK_IQ_ACCOUNT | MK_IQ_OTHERS, BOTH = MK_IQ_GET | MK_IQ_SET };
#define REQUEST(ns, what, f, handler) { .size = sizeof(struct mk_iq), .flags = ALL | (f), \
	.xmlns = ns, .name = what, .fn = handler }
	static const struct mk_iq iqs[] = {
		REQUEST(NS_MAM, "query", BOTH | MK_IQ_UNORDERED, on_query),
		REQUEST(NS_MAM, "metadata", MK_IQ_GET | MK_IQ_UNORDERED, on_query),
		REQUEST(NS_MAM, "prefs", BOTH, on_prefs),
		REQUEST(NS_MAM_1, "query", BOTH | MK_IQ_UNORDERED, on_query),
		REQUEST(NS_MAM_1, "prefs", BOTH, on_prefs),
	};
	int r = 0;

	for (size_t k = 0; r == 0 && k < sizeof iqs / sizeof *iqs; k++)
		r = mk_iq_handle(i, &iqs[k]);
	return r;
}

static int64_t svc_retention(struct mk_inst *i)
{
	return ((const struct mam_conf *)mk_inst_conf(i))->retention;
}

static bool svc_retracts(struct mk_inst *i) { return ((const struct mam_conf *)mk_inst_conf(i))->retraction; }

static bool svc_keeps_groupchat(struct mk_inst *i)
{
	return ((const struct mam_conf *)mk_inst_conf(i))->groupchat;
}

static bool svc_has_quota(struct mk_inst *i)
{
	return mk_conf_configured(i, "quota") != 0 || mk_conf_configured(i, "quota_messages") != 0;
}

static int64_t svc_configured_retention(struct mk_inst *i, const struct mk_jid *owner)
{
	const int64_t of_all = mk_conf_configured(i, "retention");
	const int64_t of_room = owner_is_room(owner_of(owner)) ? mk_conf_configured(i, "room_retention") : 0;

	return of_room != 0 && (of_all == 0 || of_room < of_all) ? of_room : of_all;
}

static void catch_up(struct mk_inst *i, struct mk_store *st)
{
	deletions_poll(i);
	undecided_step(i, st);
	retract_step(i, st);
	mk_copies_catch_up(st);
}

static int start(struct mk_inst *i)
{
	static const struct mk_removal_handler removal = { .size = sizeof removal, .forget = forget_account };
	static const struct mk_archive_svc svc = { .size = sizeof svc, .append = svc_append,
		.query = svc_query, .recent = svc_recent, .range = svc_range, .get = svc_get,
		.replace = svc_replace, .erase = svc_erase, .is_waiting = svc_is_waiting, .wait = svc_wait,
		.waiting = svc_waiting, .delivered = svc_delivered,
		.waiting_count = svc_waiting_count, .waiting_drop = svc_waiting_drop,
		.wait_all = svc_wait_all, .append_sent = svc_append_sent,
		.retention = svc_retention, .waiting_ahead = svc_waiting_ahead,
		.append_again = svc_append_again, .wait_inline = svc_wait_inline, .find = svc_find,
		.wants_no_id = wants_no_id, .prefs = svc_prefs, .load_prefs = svc_load_prefs,
		.retracts = svc_retracts, .has_quota = svc_has_quota,
		.configured_retention = svc_configured_retention, .following = svc_following,
		.keeps_groupchat = svc_keeps_groupchat, .search = svc_search, .get_many = svc_get_many };
	struct mam *m = mk_alloc(sizeof *m);
	int r;

	m->keep = keep_new();
	m->waits = waits_new();
	mk_inst_set_data(i, m);
	if ((r = mk_on_stanza_in(i, MK_PRIO_LAST, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_stanza_recovered(i, MK_PRIO_COPY, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_stanza_recovered(i, MK_PRIO_COPY, MK_M_MESSAGE, on_recovered)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_REWRITE - 1, MK_M_MESSAGE, on_accept)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_COPY, MK_M_MESSAGE, on_deliver)) < 0 ||
	    (r = mk_removal_handle(i, &removal)) < 0 ||
	    (r = mk_rights_watch(i, &watcher)) < 0 ||
	    (r = start_requests(i)) < 0 || (r = start_features(i)) < 0 ||
	    (r = bound_start(i)) < 0 || (r = prefs_start(i)) < 0 || (r = portable_start(i)) < 0 ||
	    (r = nodes_start(i)) < 0 || (r = mk_read_at_login(&archive_cursor)) < 0 ||
	    (r = mk_service_offer(i, "archive", 1, &svc)) < 0 || (r = archive_start(i)) < 0 ||
	    (r = mk_quota_add(i, &archive_quota)) < 0 || (r = mk_copies_hold(i, &archive_holder)) < 0 ||
	    (r = deletions_start(i)) < 0 || (r = history_menu_start(i)) < 0 ||
	    (r = mk_every(i, RETRACT_EVERY_MS, catch_up)) < 0 || (r = news_start(i)) < 0 ||
	    (r = mk_cluster_every(i, KEEP_EVERY_MS, keep_step)) < 0) {
		mk_inst_set_data(i, NULL);
		keep_free(&m->keep);
		waits_free(&m->waits);
		mk_free(m);
		return r;
	}
	return 0;
}

static void stop(struct mk_inst *i)
{
	struct mam *m = mk_inst_data(i);

	if (m == NULL)
		return;
	keep_free(&m->keep);
	waits_free(&m->waits);
	mk_free(m);
}

static const char *const needs[] = { "stanza-id", "?svc:roster/1", NULL };
static const char *const gives[] = { "svc:archive/1", NULL };
static const struct mk_outline_item outline[] = { { "user_deletion", MK_OUTLINE_KEY, "mam" },
	{ "search", MK_OUTLINE_KEY, "mam" }, { 0 } };
static const struct mk_checks checks = { .size = sizeof checks, .outline = outline };

MK_PLUGIN(mam, "mam", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Archives messages, so that clients can read them again (XEP-0313).",
	.needs = needs, .gives = gives,
	.conf = &schema, .tables = tables, .metrics = metrics, .commands = mam_commands,
	.workarounds = workarounds,
	.check = check, .checks = &checks, .load = load,
	.start = start, .stop = stop)
