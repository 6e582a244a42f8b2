/*
 * markers - how far everybody has read, kept by the server (MongooseIM's smart markers)
 *
 * A marker (XEP-0333) that a user sends is noted when the sender's chain has let it through; one in a room
 * when the room has sent it to all, so that the room has decided who may. The last one of each type can be
 * asked for. With `keep_private` nobody gets markers of others, neither sent nor by asking.
 */
#include <meerkat/move.h>
#include <meerkat/retention.h>
#include <meerkat/delivery.h>

#include "../lib/first-giver/room_readers.h"
#include "markers.h"

#include <meerkat/cluster.h>
#include <meerkat/region.h>
#include <meerkat/removal.h>
#include <meerkat/row_filter.h>
#include <meerkat/svc/blocking.h>

#define SETTLE "settle"                /* to the home of a peer                 */
#define FROM_ROOM "from-room"          /* to the region of a MUC Light room     */
#define NS_MAM   "urn:xmpp:mam:2"
#define NS_LIGHT "urn:xmpp:muclight:0#affiliations"
#define NS_DESTROY "urn:xmpp:muclight:0#destroy"
#define FRESH_MS 5000

struct markers_conf { bool keep_private; int64_t max_markers; };
static const struct mk_conf_item items[] = {
	MK_CONF_B(struct markers_conf, keep_private, "no",
		"Markers are kept, but nobody gets those of others."),
	MK_CONF_KEEP(struct markers_conf, max_markers, MK_CONF_INT, MK_CONF_ZERO_KEEPS_ALL, "10000", "0..",
		"Markers that are kept of one user. Beyond that the oldest are removed. 0: no limit."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct markers_conf, items);

static const struct mk_metric m_stored = { sizeof(struct mk_metric), MK_COUNTER, "stored_total",
	"Markers kept." };
static const struct mk_metric m_queries = { sizeof(struct mk_metric), MK_COUNTER, "queries_total",
	"Requests for markers." };
static const struct mk_metric m_quota = { sizeof(struct mk_metric), MK_COUNTER, "over_quota_total",
	"Markers removed because their user had too many." };
static const struct mk_metric *const metrics[] = { &m_stored, &m_queries, &m_quota, NULL };
static const struct mk_table *const tables[] = { &marker_table, NULL };

static bool is_private(const struct mk_inst *i)
{
	return ((const struct markers_conf *)mk_inst_conf(i))->keep_private;
}

/* ---- noting ------------------------------------------------------------------------------- */

static bool is_marker(const struct mk_elem *e)
{
	return mk_streq(mk_elem_xmlns(e), NS_MARKERS) && mk_elem_attr(e, "id") != NULL &&
	       !mk_elem_is(e, "markable", NULL);
}

static bool has_marker(const struct mk_stanza *s)
{
	const struct mk_elem *e = mk_elem_first(mk_stanza_elem(s));

	while (e != NULL && !is_marker(e))
		e = mk_elem_next(e);
	return e != NULL;
}

/* XEP-0333 has these three. */
static bool is_kept(const struct mk_elem *e)
{
	return is_marker(e) && (mk_elem_is(e, "received", NULL) || mk_elem_is(e, "displayed", NULL) ||
		mk_elem_is(e, "acknowledged", NULL));
}

/* Stores all markers in s, which `from` has sent to `to`. domain is that of the rows. */
static void note(struct mk_inst *i, struct mk_stanza *s, struct mk_str domain, const struct mk_jid *from,
	const struct mk_jid *to)
{
	const struct mk_elem *root = mk_stanza_elem(s);
	struct mk_ev_stanza ev = { .stanza = s };
	struct side side = { .domain = domain, .to = mk_jid_bare(to),
		.thread = mk_elem_child_text(root, "thread", NULL) };

	for (const struct mk_elem *e = mk_elem_first(root); e != NULL; e = mk_elem_next(e)) {
		struct marker m = { mk_jid_bare(from), mk_strz(mk_elem_name(e)),
			mk_strz(mk_elem_attr(e, "id")), mk_stanza_uid(s) };
		if (!is_kept(e) || m.marked.n > TEXT_MAX || side.thread.n > TEXT_MAX)
			continue;
		marker_append(i, &ev, &side, &m);
		mk_metric_add(i, STORED, 1);
	}
}

static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	/* Markers in rooms are reported by the room. */
	if (mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT && mk_jid_local(ev->to).n != 0 &&
	    mk_domain_type(ev->to) != NULL && has_marker(ev->stanza))
		note(i, ev->stanza, mk_jid_domain(ev->from), ev->from, ev->to);
	return MK_NEXT;
}

static void room_said(struct mk_inst *i, const struct mk_room_message *m)
{
	struct mk_str domain = mk_claim_domain(m->room);

	if (domain.n != 0 && has_marker(m->stanza))
		note(i, m->stanza, domain, m->author, m->room);
}

static void room_gone(struct mk_inst *, struct mk_store *st, const struct mk_jid *room)
{
	markers_delete(st, mk_claim_domain(room), mk_jid_bare(room), MK_STR_NONE);
}

static int erase_markers_to(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	enum mk_store_status s = markers_delete(st, domain, mk_jid_bare(user), MK_STR_NONE);

	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

/* The core erases the markers that the account has sent. */
static int account_removed(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r)
{
	return markers_settle(st) != MK_STORE_OK ? -MK_EIO
		: mk_removal_each_domain_naming(i, st, &marker_table, marker_peer_column, r->user,
			erase_markers_to, NULL);
}

/* ---- rooms of MUC Light, which write to all their users' bare addresses -------------------------- */

struct left { struct mk_jid *user /* NULL: all */, *room; };

/* The uid of the notices for which this worker has had a room's markers deleted. 0 after a new marker. */
static _Thread_local int64_t cleared_for;

static void left_job(struct mk_inst *, struct mk_store *st, void *data)
{
	const struct left *l = data;

	markers_delete(st, mk_claim_domain(l->room), mk_jid_bare(l->room),
		l->user != NULL ? mk_jid_bare(l->user) : MK_STR_NONE);
}

static void left_done(struct mk_inst *, void *data)
{
	struct left *l = data;

	mk_jid_unref(&l->user);
	mk_jid_unref(&l->room);
	mk_free(l);
}

static void delete_soon(struct mk_inst *i, const struct mk_jid *room, const struct mk_jid *user)
{
	struct left *l = mk_alloc(sizeof *l);

	l->user = user != NULL ? mk_jid_to_bare(user) : NULL;
	l->room = mk_jid_ref(room);
	mk_job(i, left_job, left_done, l);
}

/* After an older notice, a new room may have the name. */
static bool was_just_destroyed(const struct mk_ev_stanza *ev)
{
	return mk_jid_is_bare(ev->from) &&
	       mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_DESTROY) != NULL &&
	       mk_wall_ms() - mk_uid_time(mk_stanza_uid(ev->stanza)) < FRESH_MS;
}

/* The room says that the user no longer belongs to it. */
static bool has_left(const struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_LIGHT);

	for (struct mk_elem *u = x != NULL ? mk_elem_first(x) : NULL; u != NULL; u = mk_elem_next(u))
		if (mk_str_eq(mk_elem_text(u), mk_jid_bare(ev->to)))
			return mk_streq(mk_elem_attr(u, "affiliation"), "none");
	return false;
}

/* s is the room's message to user: the user's own with a marker, or the one that ends the membership. */
static void take_from_room(struct mk_inst *i, struct mk_stanza *s, const struct mk_jid *user,
	const struct mk_jid *room)
{
	if (mk_jid_is_bare(room)) {
		delete_soon(i, room, user);
		return;
	}
	note(i, s, mk_claim_domain(room), user, room);
	cleared_for = 0;
}

static void look_at_room(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_elem *e;

	if (mk_claim_domain(ev->from).n == 0 || !mk_claim_writes_to_accounts(ev->from))
		return;
	/* Every member gets each message; its markers are taken from the author's copy. */
	if (mk_str_eq(mk_jid_resource(ev->from), mk_jid_bare(ev->to)) ? !has_marker(ev->stanza)
	    : !mk_jid_is_bare(ev->from) || !has_left(ev))
		return;
	if (!mk_region_is_remote(ev->from)) {
		if (!was_just_destroyed(ev)) {
			take_from_room(i, ev->stanza, ev->to, ev->from);
		} else if (cleared_for != mk_stanza_uid(ev->stanza)) {
			cleared_for = mk_stanza_uid(ev->stanza);
			delete_soon(i, ev->from, NULL);
		}
		return;
	}
	/* The markers of a room are all in the room's region. */
	e = mk_elem_copy(mk_turn_arena(), mk_stanza_elem(ev->stanza));
	mk_elem_set(e, "to", mk_jid_full(ev->to));
	mk_region_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = FROM_ROOM, .node = MK_CLUSTER_HOME, .about = ev->from,
		.bytes = mk_elem_write(mk_turn_arena(), e) });
}

static void on_from_room(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_stanza *s;
	struct mk_elem *e;

	if (q != NULL)
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
	if (mk_elem_read(mk_turn_arena(), m->bytes, &e) < 0 || mk_stanza_from_elem(e, &s) < 0)
		return;
	if (mk_stanza_from(s) != NULL && mk_stanza_to(s) != NULL)
		take_from_room(i, s, mk_stanza_to(s), mk_stanza_from(s));
	mk_stanza_unref(&s);
}

static bool is_marker_child(const struct mk_elem *e, void *)
{
	return is_marker(e);
}

/* A guard, because of keep_private. The author's marker in a MUC Light room is noted before that drops it. */
static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT && mk_jid_is_bare(ev->to) && ev->from != NULL &&
	    !mk_ev_is_redelivery(ev))
		look_at_room(i, ev);
	if (!is_private(i) || !has_marker(ev->stanza))
		return MK_NEXT;
	if (mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL).n == 0)
		return MK_DROP;
	mk_ev_strip_if(ev, is_marker_child, NULL);
	return MK_NEXT;
}

/* ---- queries ---------------------------------------------------------------------------------- */

struct query {
	struct mk_iq_req *request;
	struct mk_jid *peer;           /* ref; bare                             */
	struct mk_str thread;
	int64_t since;                 /* an id                                 */
	bool is_room, sees_others;
	bool is_remote;                /* the peer lives in another region      */
	struct mk_elem *remote;        /* the markers there; NULL: no answer    */
};

/* Removes the markers of authors whose messages the user's lists stop. */
static int drop_blocked(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_elem *answer)
{
	for (struct mk_elem *e = mk_elem_first(answer), *next; e != NULL; e = next) {
		struct mk_jid *from;
		int r = 1;

		next = mk_elem_next(e);
		if (mk_jid_parse(mk_strz(mk_elem_attr(e, "from")), &from) == 0) {
			r = mk_blocking_check(i, st, user, from, MK_BLOCKING_MESSAGE_IN);
			mk_jid_unref(&from);
		}
		if (r < 0)
			return r;
		if (r == 0)
			mk_elem_remove(answer, e);
	}
	return 0;
}

/* The side that is kept with the peer: a room's markers, or those that a contact has sent. */
static struct side peer_side(const struct query *q, const struct mk_jid *me)
{
	if (q->is_room)
		return (struct side){ mk_claim_domain(q->peer), mk_jid_bare(q->peer), q->thread,
			q->sees_others ? MK_STR_NONE : mk_jid_bare(me) };
	return (struct side){ mk_jid_domain(q->peer), mk_jid_bare(me), q->thread, mk_jid_bare(q->peer) };
}

static bool is_of_another(const struct mk_elem *marker, void *me)
{
	return !mk_str_eqz(mk_jid_bare(me), mk_elem_attr(marker, "from"));
}

/* A marker has its author's real address. A room of another region can't be asked about that. */
static int keep_anonymity(struct mk_store *st, const struct query *q, const struct mk_jid *me,
	struct mk_elem *answer)
{
	bool hides = true;

	if (!q->is_room || !q->sees_others || mk_claim_writes_to_accounts(q->peer))
		return 0;
	const int r = q->is_remote ? 0 : room_may_read(st, q->peer, me, &hides);

	if (r != 1 || hides)
		mk_elem_remove_if(answer, is_of_another, (void *)(uintptr_t)me);
	return r == -MK_ENOENT ? 0 : r;
}

static int job(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct query *q = *mk_iq_data(r);
	const struct mk_jid *me = mk_iq_to(r);
	struct mk_elem *answer = mk_elem_new(mk_iq_arena(r), "query", NS_SMART);
	struct side mine = { mk_jid_domain(me), mk_jid_bare(q->peer), q->thread, mk_jid_bare(me) };
	struct side theirs = peer_side(q, me);
	enum mk_store_status s = markers_settle(st);

	if (q->is_remote && q->remote == NULL) {
		mk_iq_error(r, MK_ERR_REMOTE_SERVER_TIMEOUT, NULL);
		return 0;
	}
	mk_elem_set_str(answer, "peer", mk_jid_bare(q->peer));
	if (s == MK_STORE_OK && !q->is_room)
		s = side_write(st, &mine, q->since, answer);
	if (q->is_remote) {
		for (const struct mk_elem *e = mk_elem_first(q->remote); e != NULL; e = mk_elem_next(e))
			mk_elem_adopt(answer, mk_elem_copy(mk_iq_arena(r), e));
	} else if (s == MK_STORE_OK && (q->is_room || q->sees_others)) {
		s = side_write(st, &theirs, q->since, answer);
	}
	if (s != MK_STORE_OK || keep_anonymity(st, q, me, answer) < 0 || drop_blocked(i, st, me, answer) < 0)
		return -MK_EIO;
	mk_iq_result(r, answer);
	return 0;
}

static void done(struct mk_inst *, struct mk_iq_req *r, int)
{
	struct query *q = *mk_iq_data(r);

	mk_jid_unref(&q->peer);
}

static void settle_job(struct mk_inst *, struct mk_store *st, void *)
{
	markers_settle(st);
}

static void settle_done(struct mk_inst *, void *question)
{
	struct mk_cluster_question *q = question;

	mk_cluster_answer(&q, 0, MK_STR_NONE);
}

static void on_settle(struct mk_inst *i, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_job(i, settle_job, settle_done, q);
}

/* Without an answer, the query has what is written by now. */
static void peer_settled(struct mk_inst *, const struct mk_cluster_reply *, size_t, void *data)
{
	mk_iq_job_then(((struct query *)data)->request, job, done);
}

static void region_answered(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct query *q = data;

	if (n == 0 || replies->err < 0 ||
	    mk_elem_read(mk_iq_arena(q->request), replies->bytes, &q->remote) < 0)
		q->remote = NULL;
	mk_iq_job_then(q->request, job, done);
}

/* The last markers of the peer, or all of a room, may still wait to be written on the peer's node. */
static enum mk_verdict read_all(struct mk_inst *i, struct query *q)
{
	q->is_remote = (q->sees_others || q->is_room) && mk_region_is_remote(q->peer);
	if (q->is_remote) {
		struct side theirs = peer_side(q, mk_iq_to(q->request));

		side_ask(i, q->peer, &theirs, q->since, region_answered, q);
		return MK_DONE;
	}
	if ((!q->sees_others && !q->is_room) || mk_cluster_home(q->peer) == MK_CLUSTER_HERE)
		return mk_iq_job_then(q->request, job, done);
	mk_cluster_ask(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = SETTLE, .node = MK_CLUSTER_HOME, .about = q->peer }, ASK_MS, peer_settled, q);
	return MK_DONE;
}

static void may_read(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	struct query *q = data;

	q->sees_others = answer != NULL && mk_stanza_type(answer) == MK_TYPE_RESULT;
	read_all(i, q);
}

/* Anybody who may read the room's archive may see its markers. */
static void ask_room(struct mk_inst *i, struct query *q)
{
	struct mk_stanza *s = mk_stanza_new(MK_IQ, "get", mk_iq_to(q->request), q->peer);

	mk_elem_add(mk_stanza_root(s), "metadata", NS_MAM);
	mk_iq_ask(i, &s, ASK_MS, may_read, q);
}

static enum mk_verdict on_query(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mk_elem *payload = mk_iq_payload(r);
	const char *peer = mk_elem_attr(payload, "peer"), *after = mk_elem_attr(payload, "after");
	struct query *q = mk_arena_alloc(mk_iq_arena(r), sizeof *q);
	struct mk_jid *j = NULL;
	int64_t ms = 0;

	*mk_iq_data(r) = q;
	if (mk_iq_is_set(r)) {
		mk_iq_error(r, MK_ERR_NOT_ALLOWED, NULL);
		return MK_DONE;
	}
	if (peer == NULL || mk_jid_parsez(peer, &j) < 0 ||
	    (after != NULL && mk_time_parse(mk_strz(after), &ms) < 0)) {
		mk_iq_error(r, MK_ERR_BAD_REQUEST, j == NULL ? "invalid-peer" : "invalid-timestamp");
		mk_jid_unref(&j);
		return MK_DONE;
	}
	q->request = r;
	q->peer = mk_jid_to_bare(j);
	mk_jid_unref(&j);
	q->thread = mk_strz(mk_elem_attr(payload, "thread"));
	q->since = after != NULL ? mk_uid_since(ms) : 0;
	q->sees_others = !is_private(i);
	q->is_room = mk_domain_type(q->peer) == NULL && mk_claim_domain(q->peer).n != 0;
	mk_metric_add(i, QUERIES, 1);
	if (!q->is_room || !q->sees_others)
		return read_all(i, q);
	ask_room(i, q);
	return MK_DONE;
}

/* ---- life ------------------------------------------------------------------------------------- */

static int start(struct mk_inst *i)
{
	static const struct mk_iq query = { .size = sizeof query,
		.flags = MK_IQ_GET | MK_IQ_SET | MK_IQ_ACCOUNT | MK_IQ_UNORDERED, .xmlns = NS_SMART,
		.name = "query", .fn = on_query };
	static const struct mk_room_watch_svc watch = { .size = sizeof watch, .said = room_said,
		.gone = room_gone };
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT, .erase = account_removed };
	static const struct mk_move_table own = { sizeof own, &marker_table, "user", false, marker_is_own };
	int r;

	if ((r = mk_move_table_add(&own)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_LAST + 2, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_stanza_recovered(i, MK_PRIO_COPY + 2, MK_M_MESSAGE, on_in)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_AFTER_GUARDS, MK_M_MESSAGE, on_deliver)) < 0 ||
	    (r = mk_quota_add(i, &marker_quota)) < 0 || (r = portable_start(i)) < 0 ||
	    (r = mk_cluster_handle(i, SETTLE, 1, on_settle)) < 0 || (r = side_start(i)) < 0 ||
	    (r = mk_cluster_handle(i, FROM_ROOM, 1, on_from_room)) < 0 ||
	    (r = mk_removal_handle(i, &removal)) < 0 ||
	    (r = mk_service_offer(i, "room-watch", 1, &watch)) < 0)
		return r;
	return mk_iq_handle(i, &query);
}

static const char *const gives[] = { "svc:room-watch/1", NULL };

MK_PLUGIN(markers, "markers", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Keeps how far everybody has read (XEP-0333), so that clients can ask.",
	.gives = gives, .conf = &schema, .tables = tables, .metrics = metrics, .start = start)
