/*
 * antispam - what becomes of strangers' messages and subscription requests
 *
 * A stranger is somebody who is not in the user's roster, and to whom the user has never written.
 * The check runs at the user's home, after the user's block lists. Once the user replies, the
 * sender is no longer a stranger, and held stanzas are delivered. An invitation through a room
 * counts as a message of the inviter.
 */
#include <stdio.h>
#include <meerkat/address_state.h>
#include <meerkat/retention.h>

#include <meerkat/auth.h>
#include <meerkat/compatibility.h>
#include <meerkat/rate.h>
#include <meerkat/svc/presence.h>
#include <meerkat/svc/room-invitations.h>
#include <meerkat/svc/roster.h>

#include "antispam.h"
#include "question.h"

#define MINUTE_MS (60 * 1000)
#define NS_JINGLE "urn:xmpp:jingle:1"
#define POLICIES  "allow|hold|challenge|refuse"

static const struct mk_conf_item items[] = {
	MK_CONF_E(struct antispam_conf, messages, "allow", POLICIES,
		"What becomes of messages from strangers."),
	MK_CONF_E(struct antispam_conf, requests, "allow", POLICIES,
		"What becomes of strangers' requests to see a user's presence."),
	MK_CONF_LST(struct antispam_conf, blocked, NULL, MK_SYNTAX_ADDRESS,
		"Domains and addresses from which no user gets anything."),
	MK_CONF_I(struct antispam_conf, rate, "20", "0..100000",
		"Messages and requests that one stranger may send in a minute to all users; 0 = any number."),
	MK_CONF_I(struct antispam_conf, max_held, "100", "1..1000",
		"Largest number of stanzas of strangers that wait for one user. One may fill a quarter."),
	MK_CONF_KEEP(struct antispam_conf, keep_held, MK_CONF_DURATION, 0, "30d", "1h..",
		"How long they wait."),
	MK_CONF_LST(struct antispam_conf, rtbl, NULL, NULL,
		"Block lists that other servers publish, as SERVICE/NODE: xmppbl.org/muc_bans_sha256."),
	MK_CONF_I(struct antispam_conf, rtbl_threshold, "1", "1..100",
		"How many of these lists must have a stranger, or his domain, to keep him out."),
	MK_CONF_FIELD(struct antispam_conf, subscriber, const struct mk_jid *, MK_CONF_JID, 0, NULL, NULL,
		"An address of this server that no user has. It subscribes to these lists."),
	MK_CONF_LST(struct antispam_conf, rooms, NULL, MK_SYNTAX_ADDRESS,
		"Rooms that nobody enters who is blocked, or on these lists: conference.example.org, "
		"lobby@conference.example.org, or all."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct antispam_conf, items);

static const struct mk_metric m_strangers = { sizeof m_strangers, MK_COUNTER, "strangers_total",
	"Messages and requests from strangers." };
static const struct mk_metric m_listed = { sizeof m_listed, MK_COUNTER, "blocked_total",
	"Stanzas from addresses and domains that are blocked for all." };
static const struct mk_metric m_fast = { sizeof m_fast, MK_COUNTER, "too_many_total",
	"Messages and requests from strangers who sent too many." };
static const struct mk_metric m_held = { sizeof m_held, MK_COUNTER, "held_total",
	"Messages and requests from strangers that had to wait." };
static const struct mk_metric m_released = { sizeof m_released, MK_COUNTER, "released_total",
	"Messages and requests that were delivered after they had waited." };
static const struct mk_metric m_elsewhere = { sizeof m_elsewhere, MK_COUNTER, "rtbl_total",
	"Messages and requests from strangers whom block lists of other servers have." };
static const struct mk_metric *const metrics[] = { &m_strangers, &m_listed, &m_fast, &m_held,
	&m_released, &m_elsewhere, NULL };
static const struct mk_table *const tables[] = { &known_table, &held_table, &rtbl_table, NULL };

struct state { struct mk_rate *rate; };

/* ---- blocked for all ----------------------------------------------------------------------- */

bool antispam_is_blocked(const struct antispam_conf *c, const struct mk_jid *who)
{
	const struct mk_conf_list *l = &c->blocked;

	for (uint32_t k = 0; k < l->n; k++)
		if (mk_str_eqz(mk_jid_domain(who), l->v[k]) || mk_str_eqz(mk_jid_bare(who), l->v[k]))
			return true;
	return false;
}

static bool has_blocked_inviter(const struct antispam_conf *c, const struct mk_stanza *s)
{
	struct mk_jid *inviter = mk_room_inviter(s);
	bool has = inviter != NULL && antispam_is_blocked(c, inviter);

	mk_jid_unref(&inviter);
	return has;
}

static enum mk_verdict on_any(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct antispam_conf *c = mk_inst_conf(i);

	if (c->blocked.n == 0 || ev->from == NULL || mk_jid_bare_eq(ev->from, ev->to) ||
	    !(antispam_is_blocked(c, ev->from) || has_blocked_inviter(c, ev->stanza)))
		return MK_NEXT;
	mk_metric_add(i, LISTED, 1);
	if (ev->match != MK_M_MESSAGE && ev->match != MK_M_IQ)
		return MK_DROP;
	ev->error = MK_ERR_SERVICE_UNAVAILABLE;
	return MK_FAIL;
}

/* ---- strangers ------------------------------------------------------------------------------- */

/* A Jingle request or a groupchat message. It can't wait, so it is refused where others would be held. */
static bool is_for_one_client(const struct mk_ev_stanza *ev)
{
	return ev->match == MK_M_IQ || mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT;
}

static int policy_of(const struct antispam_conf *c, const struct mk_ev_stanza *ev)
{
	if (is_for_one_client(ev))
		return c->messages == ALLOW ? ALLOW : REFUSE;
	return ev->match == MK_M_MESSAGE ? c->messages : c->requests;
}

bool antispam_is_exempt(const struct mk_jid *who)
{
	return mk_domain_type(who) == NULL ? mk_claim_is_here(who) : mk_jid_local(who).n == 0;
}

/* Whether a message has only what apps send by themselves: chat states, receipts and markers. */
static bool is_automatic(const struct mk_stanza *s)
{
	bool is = false;

	if (mk_stanza_kind(s) != MK_MESSAGE)
		return false;
	for (const struct mk_elem *e = mk_elem_first(mk_stanza_elem(s)); e != NULL; e = mk_elem_next(e))
		if (mk_elem_is(e, NULL, "http://jabber.org/protocol/chatstates") ||
		    mk_elem_is(e, NULL, "urn:xmpp:receipts") ||
		    mk_elem_is(e, NULL, "urn:xmpp:chat-markers:0"))
			is = true;
		else if (!mk_elem_is(e, "thread", NULL) && !mk_elem_is(e, NULL, "urn:xmpp:hints") &&
		         !mk_elem_is(e, NULL, "urn:xmpp:sid:0"))
			return false;
	return is;
}

/* A client enters a remote room by presence, which tells it from an account. Anybody can send groupchat,
 * but routing refuses that if no client has the address, unless it counts as a MUC Light room's. */
static bool is_unsolicited(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const bool is_groupchat = mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT;
	const struct mk_presence_svc *presence;
	const struct mk_session *s;
	const struct mk_jid *room;
	struct mk_inst *giver;

	if (ev->entity == NULL || mk_jid_is_bare(ev->to) || antispam_is_exempt(ev->from) ||
	    (s = mk_entity_session(ev->entity, mk_jid_resource(ev->to))) == NULL)
		return !is_groupchat ||
		       (!antispam_is_exempt(ev->from) && mk_room_writes_to_account(ev->from, ev->to));
	presence = mk_service_get(i, "presence", 1, &giver);
	if (presence == NULL)
		return !is_groupchat || mk_domain_type(ev->from) != NULL;
	for (uint32_t k = 0; (room = presence->directed(giver, s, k)) != NULL; k++)
		if (mk_jid_bare_eq(room, ev->from) && (is_groupchat || !mk_jid_is_bare(room)))
			return !is_groupchat && mk_domain_type(ev->from) != NULL;
	return true;
}

/* Only what is for people: no headlines, and of IQs only those that start a call or a file transfer. */
static bool is_concerned(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	const struct mk_elem *jingle;

	/* A redelivery was let in before, and has its id in the archive. */
	if (ev->from == NULL || mk_ev_is_redelivery(ev))
		return false;
	if (ev->match == MK_M_SUBSCRIPTION)
		return type == MK_TYPE_SUBSCRIBE;
	if (ev->match == MK_M_MESSAGE)
		return type != MK_TYPE_HEADLINE && is_unsolicited(i, ev);
	jingle = type == MK_TYPE_SET ? mk_elem_child(mk_stanza_elem(ev->stanza), "jingle", NS_JINGLE) : NULL;
	return jingle != NULL && mk_streq(mk_elem_attr(jingle, "action"), "session-initiate");
}

/* A new reference. If a room can't vouch for the inviter that it names, the room is judged. */
static struct mk_jid *sender_of(const struct mk_ev_stanza *ev)
{
	struct mk_jid *inviter = mk_jid_is_bare(ev->from) ? mk_room_inviter(ev->stanza) : NULL;

	if (inviter != NULL && mk_room_vouches_for(ev->from, inviter))
		return inviter;
	mk_jid_unref(&inviter);
	return mk_jid_ref(ev->from);
}

/* Sends a challenge or a notice. */
static void write_to(const struct mk_jid *from, const struct mk_jid *to, const char *type, const char *text)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, type, from, to);

	mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(text));
	mk_send(&s);
}

struct stranger {
	struct mk_jid *user;           /* bare; ref                             */
	struct mk_jid *sender;         /* ref                                   */
	int err;                       /* of what was read and written          */
	int known;
	bool is_too_fast, is_listed, is_user_online;
};

static void ask(struct mk_store *st, const struct stranger *g, const struct mk_jid *from,
	const char *question)
{
	write_to(g->user, from, "chat", mk_arena_printf(mk_store_arena(st),
		"%s does not know you. What you have sent waits until you answer, without encryption: %s",
		mk_jid_full(g->user), question));
}

static void tell(struct mk_store *st, const struct stranger *g, const struct mk_jid *from)
{
	struct mk_jid *server = mk_jid_to_domain(g->user);
	struct mk_str who = mk_jid_bare(from);

	write_to(server, g->user, "chat", mk_arena_printf(mk_store_arena(st),
		"%.*s, whom you don't know, has written to you. To read it, write to that address, or add "
		"it to your contacts.", (int)who.n, who.p));
	mk_jid_unref(&server);
}

static int hold(struct mk_inst *i, struct mk_store *st, const struct mk_ev_stanza *ev,
	const struct stranger *g, bool is_challenge)
{
	struct waiting w;
	char question[32];
	uint32_t random;
	int64_t answer = 0;
	int err = held_count(st, g->user, g->sender, &w);

	if (err < 0)
		return err;
	if (w.answer != 0 && ev->match == MK_M_MESSAGE && question_is_answered(
		mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL), w.answer)) {
		err = known_write(st, g->user, g->sender);
		return err < 0 ? err : held_release(i, st, g->user, g->sender);
	}
	if (is_challenge && w.answer == 0) {
		mk_random(&random, sizeof random);
		answer = question_make(random, question);
	}
	bool has_reader = g->is_user_online || mk_address_has_owner(st, g->user) != 0;

	/* Servers repeat an unanswered request at their user's logins. */
	if (ev->match == MK_M_SUBSCRIPTION && answer == 0 &&
	    (has_reader ? w.has_request : w.has_early_request))
		return 0;
	err = held_put(i, st, g->user, g->sender, ev->stanza, answer, has_reader);
	if (err == 0 && answer != 0)
		ask(st, g, g->sender, question);
	else if (err == 0 && !is_challenge && has_reader && !w.has_stanza)
		tell(st, g, g->sender);
	return err;
}

static bool is_too_fast(struct mk_inst *i, const struct antispam_conf *c, const struct mk_ev_stanza *ev,
	const struct stranger *g)
{
	const struct state *s = mk_inst_data(i);
	char key[256];
	struct mk_str bare = mk_jid_bare(g->sender);

	snprintf(key, sizeof key, "%.*s", (int)bare.n, bare.p);
	return !mk_rate_take_written(s->rate, key, c->rate, MINUTE_MS, mk_stanza_time(ev->stanza));
}

static void stranger_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	int policy = policy_of(c, ev);
	struct stranger *g = data;

	g->err = g->known = known_read(i, st, g->user, g->sender);
	/* It may be the right answer, and the crash came before the release. */
	if (g->known > 0 && policy == CHALLENGE && mk_ev_is_replay(ev))
		g->err = held_release(i, st, g->user, g->sender);
	if (g->known != 0)
		return;
	mk_metric_add(i, STRANGERS, 1);
	int lists = c->rtbl.n != 0 ? rtbl_count(i, st, g->sender) : 0;

	if (lists < 0) {
		g->err = g->known = lists;
		return;
	}
	g->is_listed = c->rtbl.n != 0 && lists >= c->rtbl_threshold;
	/* A chat state is not counted, and is of no use later. */
	if (g->is_listed || (is_automatic(ev->stanza) && !mk_stanza_storable(ev->stanza)))
		return;
	g->is_too_fast = is_too_fast(i, c, ev, g);
	if (!g->is_too_fast && (policy == HOLD || policy == CHALLENGE))
		g->err = hold(i, st, ev, g, policy == CHALLENGE);
}

/* An error for an invitation ends at its room, and one for a request belongs to no message in an app. */
static void tell_sender(const struct mk_ev_stanza *ev, const char *why)
{
	struct mk_jid *server = mk_jid_to_domain(ev->to), *sender = sender_of(ev);
	const bool is_request = ev->match == MK_M_SUBSCRIPTION;
	const struct mk_str user = mk_jid_bare(ev->to);

	if (is_request || !mk_jid_eq(sender, ev->from))
		write_to(server, sender, "headline", mk_arena_printf(mk_turn_arena(),
			"Your %s to %.*s was not delivered. %s.",
			is_request ? "contact request" : "invitation", (int)user.n, user.p, why));
	mk_jid_unref(&server);
	mk_jid_unref(&sender);
}

/* A client appears to be offline. A subscription request gets no answer (RFC 6121 3.1.3), unless it may
 * succeed later. */
static enum mk_verdict refuse(struct mk_ev_stanza *ev, uint16_t error, const char *text)
{
	if (is_for_one_client(ev))
		return mk_ev_refuse(ev, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	if (ev->match != MK_M_MESSAGE && error != MK_ERR_RESOURCE_CONSTRAINT)
		return MK_DROP;
	tell_sender(ev, text);
	return mk_ev_refuse(ev, error, text);
}

static enum mk_verdict let_pass(const struct mk_ev_stanza *ev)
{
	return ev->match == MK_M_MESSAGE && mk_room_invitation_release(ev->stanza) ? MK_DROP : MK_NEXT;
}

static enum mk_verdict stranger_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct stranger g = *(struct stranger *)data;
	const struct antispam_conf *c = mk_inst_conf(i);
	int policy = policy_of(c, ev);

	mk_jid_unref(&g.user);
	mk_jid_unref(&g.sender);
	mk_free(data);
	/* While the database is away, contacts can't be told from strangers. It passes if both may
	 * write. */
	if (g.known > 0 || (g.known < 0 && policy == ALLOW && c->rtbl.n == 0))
		return let_pass(ev);
	if (g.is_listed) {
		mk_metric_add(i, LISTED_ELSEWHERE, 1);
		return refuse(ev, MK_ERR_POLICY_VIOLATION, "Your address is on a block list");
	}
	if (g.is_too_fast) {
		mk_metric_add(i, TOO_FAST, 1);
		return refuse(ev, MK_ERR_RESOURCE_CONSTRAINT,
			"Too many messages in a minute to people who do not know you");
	}
	if (g.err == -MK_ELIMIT)
		return refuse(ev, MK_ERR_RESOURCE_CONSTRAINT, "Too many messages wait for this user");
	if (g.err < 0)
		return mk_ev_refuse(ev, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
	if (policy == REFUSE)
		return refuse(ev, MK_ERR_POLICY_VIOLATION, "This user gets messages from contacts only");
	return policy == ALLOW ? let_pass(ev) : MK_DROP;
}

/* From memory. The roster also has strangers whose request waits. */
static bool is_contact(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *other)
{
	struct mk_inst *giver;
	const struct mk_roster_svc *roster = mk_service_get(i, "roster", 1, &giver);
	int flags = roster != NULL ? roster->flags(giver, e, other) : -1;

	return flags > 0 && flags != MK_ROSTER_PENDING;
}

static enum mk_verdict on_stranger(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	struct mk_jid *sender;
	struct stranger *g;

	if ((policy_of(c, ev) == ALLOW && c->rate == 0 && c->rtbl.n == 0) || !is_concerned(i, ev))
		return let_pass(ev);
	sender = sender_of(ev);
	if (mk_jid_bare_eq(sender, ev->to) || antispam_is_exempt(sender) ||
	    is_contact(i, ev->entity, sender) || known_peek(ev->entity, sender)) {
		mk_jid_unref(&sender);
		return let_pass(ev);
	}
	g = mk_alloc(sizeof *g);
	g->sender = sender;
	g->is_user_online = ev->entity != NULL && mk_entity_sessions(ev->entity) != NULL;
	g->user = mk_jid_to_bare(ev->to);
	g->err = g->known = -MK_ECLOSED;
	return mk_ev_job_then(ev, stranger_work, stranger_done, g);
}

/* ---- whom the user writes to --------------------------------------------------------------- */

struct meeting {
	struct mk_jid *user, *other;   /* bare; refs                            */
	struct mk_stanza *stanza;      /* ref: the journal has it meanwhile     */
	bool is_replay, has_failed;
};

static void meet_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct meeting *m = data;
	const int has_owner = m->is_replay ? mk_address_has_owner(st, m->user) : 1;

	m->has_failed = has_owner < 0;
	if (has_owner <= 0)
		return;
	m->has_failed = known_write(st, m->user, m->other) < 0 || held_release(i, st, m->user, m->other) < 0;
}

static void meet_done(struct mk_inst *i, void *data)
{
	struct meeting *m = data;

	if (m->has_failed)
		held_release_failed(i, m->user);
	mk_stanza_unref(&m->stanza);
	mk_jid_unref(&m->user);
	mk_jid_unref(&m->other);
	mk_free(m);
}

static void meet_first(struct mk_inst *i, struct mk_ev_stanza *, struct mk_store *st, void *meeting)
{
	meet_work(i, st, meeting);
}

static enum mk_verdict meet_first_done(struct mk_inst *i, struct mk_ev_stanza *, void *meeting)
{
	meet_done(i, meeting);
	return MK_NEXT;
}

static enum mk_verdict on_sent(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	struct meeting *m;

	if (mk_jid_bare_eq(ev->from, ev->to) || type == MK_TYPE_GROUPCHAT ||
	    type == MK_TYPE_UNSUBSCRIBE || type == MK_TYPE_UNSUBSCRIBED || known_peek(ev->entity, ev->to) ||
	    is_automatic(ev->stanza))
		return MK_NEXT;
	/* The journal of an older version does not tell our questions from the user's own messages. */
	if (mk_ev_is_replay(ev) && mk_jid_is_bare(ev->from) && mk_stanza_id(ev->stanza) == NULL)
		return MK_NEXT;
	if (ev->entity != NULL)
		known_note(ev->entity, ev->to);
	m = mk_alloc(sizeof *m);
	m->stanza = mk_stanza_ref(ev->stanza);
	m->is_replay = mk_ev_is_replay(ev);
	m->user = mk_jid_to_bare(ev->from);
	m->other = mk_jid_to_bare(ev->to);
	/* The recipient may add her to a room at once, and rooms read the row. */
	if (c->messages != ALLOW && !m->is_replay)
		return mk_ev_job_then(ev, meet_first, meet_first_done, m);
	mk_job(i, meet_work, meet_done, m);
	return MK_NEXT;
}

/* ---- the plugin ---------------------------------------------------------------------------- */

static int check_lists(const struct mk_conf_view *v, struct mk_diag *d, const struct antispam_conf *c)
{
	for (uint32_t k = 0; k < c->rtbl.n; k++)
		if (!rtbl_is_name(c->rtbl.v[k])) {
			mk_conf_refuse(v, d, "rtbl", "\"%s\" is not a domain, a slash and the name of a node",
				c->rtbl.v[k]);
			return -MK_EINVAL;
		}
	if (c->rtbl.n != 0 && c->rtbl_threshold > c->rtbl.n) {
		mk_conf_refuse(v, d, "rtbl_threshold", "there are only %u lists", (unsigned)c->rtbl.n);
		return -MK_EINVAL;
	}
	if (c->rtbl.n != 0 && (c->subscriber == NULL || mk_jid_local(c->subscriber).n == 0 ||
	                       !mk_jid_is_bare(c->subscriber))) {
		mk_conf_refuse(v, d, "subscriber", "rtbl needs an address such as antispam@example.org");
		return -MK_EINVAL;
	}
	return 0;
}

static int check_addresses(const struct mk_conf_view *v, struct mk_diag *d, const char *key,
	const struct mk_conf_list *l)
{
	for (uint32_t k = 0; k < l->n; k++) {
		struct mk_jid *j = NULL;
		if (mk_jid_parsez(l->v[k], &j) < 0 || !mk_jid_is_bare(j)) {
			mk_conf_refuse(v, d, key, "\"%s\" is not a domain or an address", l->v[k]);
			mk_jid_unref(&j);
			return -MK_EINVAL;
		}
		mk_jid_unref(&j);
	}
	return 0;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct antispam_conf *c = mk_conf_view_values(v);
	int r = check_addresses(v, d, "blocked", &c->blocked);

	if (r == 0)
		r = check_addresses(v, d, "rooms", &c->rooms);
	return r < 0 ? r : check_lists(v, d, c);
}

/* The threshold or the lists may have changed, so empty the cache. */
static int reload(struct mk_inst *i, const void *, struct mk_diag *)
{
	rooms_forget(i);
	return 0;
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	mk_rate_free(&s->rate);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	struct state *s = mk_alloc(sizeof *s);
	struct mk_arena *a = mk_arena_new();
	int r;

	s->rate = mk_rate_new_shared(mk_arena_printf(a, "antispam/%s", mk_inst_type(i)));
	mk_arena_free(&a);
	mk_inst_set_data(i, s);
	/* Answers pass: a user has asked for them. */
	r = mk_on_stanza_deliver(i, MK_PRIO_GUARD,
		MK_M_ALL & ~(uint32_t)(MK_M_ANSWER | MK_M_ERROR), on_any);
	if (r >= 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_GUARD + 10, MK_M_MESSAGE | MK_M_SUBSCRIPTION | MK_M_IQ,
			on_stranger);
	if (r >= 0)
		r = mk_on_stanza_in(i, MK_PRIO_COPY, MK_M_MESSAGE | MK_M_SUBSCRIPTION, on_sent);
	if (r >= 0)
		r = mk_on_stanza_recovered(i, MK_PRIO_COPY, MK_M_MESSAGE, on_sent);
	if (r >= 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_GUARD, MK_M_MESSAGE, rtbl_on_message);
	if (r >= 0)
		r = known_start(i);
	if (r >= 0)
		r = held_start(i);
	if (r >= 0)
		r = contacts_start(i);
	if (r >= 0)
		r = removal_start(i);
	if (r >= 0)
		r = rooms_start(i);
	if (r >= 0)
		r = rtbl_start(i);
	if (r < 0)
		stop(i);
	return r;
}

static const char *const needs[] = { "svc:roster/1", NULL };

MK_PLUGIN(antispam, "antispam", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Keeps strangers' messages from people.", .needs = needs,
	.conf = &schema, .tables = tables, .metrics = metrics, .commands = rtbl_commands, .check = check,
	.load = known_load, .start = start, .reload = reload, .stop = stop)
