/*
 * blocking/guard.c - blocks stanzas, and answers their senders
 *
 * At the account's home, before all other handlers. These handlers are skipped for an account
 * without lists. Nothing is stopped between a user's own clients, or between a user and the server,
 * but see judge_own().
 */
#include "blocking.h"
#include "workarounds.h"

#include <meerkat/batched.h>
#include <meerkat/bounce.h>
#include <meerkat/carry.h>
#include <meerkat/compact.h>
#include <meerkat/svc/rooms.h>

#define NS_MUC_USER "http://jabber.org/protocol/muc#user"
#define NS_ERRORS   "urn:xmpp:blocking:errors"

/* ---- active lists (XEP-0016 2.4) ------------------------------------------------------------ */

struct active { char *name; };         /* NULL: the default list                */
static uint32_t active_slot;

static void active_fini(void *data) { mk_free(((struct active *)data)->name); }

static int active_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	mk_pack_str(p, mk_strz(((const struct active *)data)->name));
	return 0;
}

static int active_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct mk_str name = mk_unpack_str(u);

	if (name.p != NULL)
		((struct active *)data)->name = mk_strndup(name.p, name.n);
	return 0;
}

int guard_load(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct active), .fini = active_fini, .name = "active", .version = 1,
		.pack = active_pack, .unpack = active_unpack };

	return mk_slot_register(m, &s, &active_slot);
}

const char *active_of(const struct mk_session *s)
{
	const struct active *a = s != NULL ? mk_session_slot_peek(s, active_slot) : NULL;

	return a != NULL ? a->name : NULL;
}

bool active_is_used(const struct mk_session *s)
{
	return mk_session_slot_peek(s, active_slot) != NULL;
}

void active_set(struct mk_session *s, const char *name)
{
	struct active *a = mk_session_slot(s, active_slot);

	mk_free(a->name);
	a->name = name != NULL ? mk_strdup(name) : NULL;
}

/* ---- who may what ---------------------------------------------------------------------------- */

static bool is_own(const struct mk_jid *account, const struct mk_jid *other)
{
	return other == NULL || mk_jid_bare_eq(account, other) ||
	       (mk_jid_local(other).n == 0 && mk_jid_is_bare(other) &&
	        mk_str_eq(mk_jid_domain(account), mk_jid_domain(other)));
}

static bool session_allows(const struct lists *l, const struct mk_session *s,
	const struct mk_jid *other, uint32_t what)
{
	return list_allows(l, lists_in_force(l, active_of(s)), other, what);
}

/* XEP-0016 2.2: for one session by its list, for all if one of their lists lets it pass. That one
 * alone gets it then: on_out(). */
static bool any_allows(const struct lists *l, const struct mk_entity *e, const struct mk_jid *to,
	const struct mk_jid *other, uint32_t what)
{
	const struct mk_session *s = e != NULL && !mk_jid_is_bare(to)
		? mk_entity_session(e, mk_jid_resource(to)) : NULL;

	if (s != NULL || list_allows(l, lists_in_force(l, NULL), other, what))
		return session_allows(l, s, other, what);
	for (s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL; s = mk_session_next(s))
		if (active_of(s) != NULL && session_allows(l, s, other, what))
			return true;
	return false;
}

/* ---- lists that are not in memory -------------------------------------------------------------- */

struct load {
	struct mk_jid *account;        /* ref                                   */
	struct lists *lists;
	uint64_t mark;
	int err;
	enum mk_verdict (*then)(struct mk_inst *i, struct mk_ev_stanza *ev, const struct lists *l);
};

static void load_work(struct mk_inst *i, struct mk_ev_stanza *, struct mk_store *st, void *data)
{
	struct load *l = data;

	l->err = lists_read(i, st, l->account, &l->lists);
}

/*
 * Storage is unavailable and the lists are not in memory. A stanza of an account that may have lists is
 * refused, so that its sender can try again. Answers and errors can't be refused: their recipient would
 * wait for ever. Nor can a message that was accepted earlier; if it has to wait for its recipient, on_out()
 * judges it.
 */
static bool may_pass_unjudged(const struct mk_ev_stanza *ev, const struct mk_jid *account)
{
	if (!owners_may_have(account) || ev->match == MK_M_ANSWER || ev->match == MK_M_ERROR)
		return true;
	/* That excludes a replay, which the core tries again. */
	return ev->match == MK_M_MESSAGE && mk_ev_is_redelivery(ev);
}

static enum mk_verdict load_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct load *l = data;
	struct mk_entity *e = mk_entity_find(l->account);
	const struct lists *lists = l->lists;
	enum mk_verdict v = MK_FAIL;

	if (l->err >= 0) {
		reconcile_tell(i, e, lists);
		memory_put(i, e, l->account, &l->lists, l->mark);
		v = l->then(i, ev, lists);
	} else if ((lists = memory_stale(i, e, l->account)) != NULL || memory_had_none(e)) {
		v = l->then(i, ev, lists);
	} else if (may_pass_unjudged(ev, l->account)) {
		v = MK_NEXT;
	} else {
		ev->error = MK_ERR_INTERNAL_SERVER_ERROR;
	}
	lists_free(&l->lists);
	mk_jid_unref(&l->account);
	mk_free(l);
	return v;
}

static enum mk_verdict load_then(struct mk_inst *i, struct mk_ev_stanza *ev, const struct mk_jid *account,
	enum mk_verdict (*then)(struct mk_inst *i, struct mk_ev_stanza *ev, const struct lists *l))
{
	struct load *l = mk_alloc(sizeof *l);

	l->account = mk_jid_to_bare(account);
	l->err = -MK_ECLOSED;
	l->then = then;
	l->mark = memory_mark(i, account);
	return account == ev->to ? mk_ev_job_batched(ev, load_work, load_done, l)
		: mk_ev_job_then(ev, load_work, load_done, l);
}

/* ---- for the user -------------------------------------------------------------------------------- */

static uint32_t what_in(uint16_t match)
{
	switch (match) {
	case MK_M_MESSAGE:
	case MK_M_ERROR:
		return MK_BLOCKING_MESSAGE_IN;
	case MK_M_IQ:
	case MK_M_ANSWER:
		return MK_BLOCKING_IQ_IN;
	case MK_M_PRESENCE:
		return MK_BLOCKING_PRESENCE_IN;
	case MK_M_PROBE:               /* its answer is outgoing presence       */
		return MK_BLOCKING_PRESENCE_OUT;
	default:
		return MK_BLOCKING_OTHER;
	}
}

/*
 * The user on whose behalf a room sends this message: who invites or declines (XEP-0045 7.8.2), or the
 * author in a notice of a non-anonymous room. A reference, or NULL.
 */
static struct mk_jid *actor_of(const struct mk_stanza *message)
{
	const struct mk_elem *x = mk_stanza_child(message, "x", NS_MUC_USER), *e = NULL;
	const char *from;
	struct mk_jid *j = NULL;

	if (x != NULL && (e = mk_elem_child(x, "invite", NULL)) == NULL)
		e = mk_elem_child(x, "decline", NULL);
	if (e == NULL)
		e = mk_stanza_child(message, "notice", MK_NS_ROOM_NOTICE);
	from = e != NULL ? mk_elem_attr(e, "from") : NULL;
	return from != NULL && mk_jid_parsez(from, &j) == 0 ? j : NULL;
}

/* For a user without a session, MongooseIM drops the message, and tells the sender only by its rules. */
static bool drops_silently(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_entity *e)
{
	if (ev->match != MK_M_MESSAGE || (e != NULL && mk_entity_sessions(e) != NULL) ||
	    !mk_workaround(i, &wa_lenient))
		return false;
	mk_bounce_announce(ev->stanza, ev->to);
	return true;
}

/*
 * A client waits for the subject to complete a join (XEP-0045 7.2.15). It gets an empty one from the room in
 * place of a blocked occupant's. on_out() drops that if the room is blocked, too.
 */
static void replace_subject(const struct mk_ev_stanza *ev, const struct mk_entity *e)
{
	const struct mk_elem *message = mk_stanza_elem(ev->stanza);
	struct mk_session *s = e != NULL && !mk_jid_is_bare(ev->to)
		? mk_entity_session(e, mk_jid_resource(ev->to)) : NULL;

	if (s == NULL || !mk_session_is_open(s) || mk_elem_child(message, "subject", NULL) == NULL ||
	    mk_elem_child(message, "body", NULL) != NULL || mk_elem_child(message, "thread", NULL) != NULL)
		return;
	struct mk_jid *room = mk_jid_to_bare(ev->from);
	struct mk_stanza *empty = mk_stanza_new(MK_MESSAGE, "groupchat", room, ev->to);

	mk_elem_add(mk_stanza_root(empty), "subject", NULL);
	mk_session_send(s, empty);
	mk_stanza_unref(&empty);
	mk_jid_unref(&room);
}

static enum mk_verdict judge_in(struct mk_inst *i, struct mk_ev_stanza *ev, const struct lists *l)
{
	struct mk_entity *e = mk_entity_find(ev->to);
	uint32_t what = what_in(ev->match);
	struct mk_jid *actor;
	bool is_allowed;

	/* A block must not preserve a subscription that the other has ended. on_out() hides the stanza. */
	if (l == NULL || mk_stanza_type(ev->stanza) == MK_TYPE_UNSUBSCRIBED ||
	    mk_stanza_type(ev->stanza) == MK_TYPE_UNSUBSCRIBE)
		return MK_NEXT;
	/* With MongooseIM, a rule for messages alone does not stop errors. */
	if (ev->match == MK_M_ERROR && mk_workaround(i, &wa_lenient))
		what = MK_BLOCKING_OTHER;
	if (!any_allows(l, e, ev->to, ev->from, what)) {
		mk_metric_add(i, STOPPED_IN, 1);
		if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT)
			replace_subject(ev, e);
		/* XEP-0191 3.3, XEP-0016 2.14. A room would take an error for the end of its occupant. */
		if ((ev->match != MK_M_MESSAGE && ev->match != MK_M_IQ) ||
		    mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT ||
		    mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_MUC_USER) != NULL ||
		    drops_silently(i, ev, e))
			return MK_DROP;
		ev->error = MK_ERR_SERVICE_UNAVAILABLE;
		return MK_FAIL;
	}
	actor = ev->match == MK_M_MESSAGE ? actor_of(ev->stanza) : NULL;
	if (actor == NULL)
		return MK_NEXT;
	is_allowed = is_own(ev->to, actor) || any_allows(l, e, ev->to, actor, what);
	mk_jid_unref(&actor);
	if (is_allowed)
		return MK_NEXT;
	mk_metric_add(i, STOPPED_IN, 1);
	return MK_DROP;
}

/*
 * MongooseIM applies a list to the server's own results, too. Here only an active list does that, and only to
 * empty results, so that no list can keep a client from logging in or from reading its lists.
 */
static enum mk_verdict judge_own(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct lists *l)
{
	const struct mk_session *s;

	if (!mk_workaround(i, &wa_privacy_lists) || mk_stanza_type(ev->stanza) != MK_TYPE_RESULT ||
	    ev->entity == NULL || mk_elem_first(mk_stanza_elem(ev->stanza)) != NULL)
		return MK_NEXT;
	s = mk_jid_is_bare(ev->to) ? NULL : mk_entity_session(ev->entity, mk_jid_resource(ev->to));
	if (active_of(s) == NULL ||
	    session_allows(l, s, ev->from != NULL ? ev->from : mk_entity_jid(ev->entity), MK_BLOCKING_IQ_IN))
		return MK_NEXT;
	mk_metric_add(i, STOPPED_IN, 1);
	return MK_DROP;
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct lists *l;
	bool is_known;

	/* An offline account gets no presence, so its lists need not be read. */
	if (ev->match == MK_M_PRESENCE && ev->entity == NULL)
		return MK_NEXT;
	/* Each login probes its offline contacts, and few of them have lists. A probe opens the entity. */
	if ((ev->match == MK_M_PROBE || ev->match == MK_M_PRESENCE) &&
	    (ev->entity == NULL || mk_entity_sessions(ev->entity) == NULL) && owners_exclude(ev->to))
		return MK_NEXT;
	is_known = memory_find(i, ev->entity, ev->to, &l);
	if (is_known && l == NULL)
		return MK_NEXT;
	if (is_own(ev->to, ev->from))
		return is_known ? judge_own(i, ev, l) : MK_NEXT;
	return is_known ? judge_in(i, ev, l) : load_then(i, ev, ev->to, judge_in);
}

/* Clients trust a push from any sender, so only the server may send one (S-07). */
static enum mk_verdict on_request(struct mk_inst *, struct mk_ev_stanza *ev)
{
	const struct mk_elem *payload = mk_elem_first(mk_stanza_elem(ev->stanza));

	if (mk_stanza_type(ev->stanza) != MK_TYPE_SET || payload == NULL || ev->from == NULL ||
	    !(mk_elem_is(payload, NULL, NS_BLOCKING) || mk_elem_is(payload, NULL, NS_PRIVACY)) ||
	    (mk_jid_is_bare(ev->from) && mk_jid_bare_eq(ev->from, ev->to)))
		return MK_NEXT;
	ev->error = MK_ERR_SERVICE_UNAVAILABLE;
	return MK_FAIL;
}

/* Who wrote the message in a carbon copy of a received one (XEP-0280); a reference, or NULL. */
static struct mk_jid *copied_sender(const struct mk_stanza *s)
{
	static const char *const path[] = { "forwarded", "message" };
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "received", "urn:xmpp:carbons:2");
	const char *from;
	struct mk_jid *j = NULL;

	for (size_t k = 0; e != NULL && k < sizeof path / sizeof *path; k++)
		e = mk_elem_child(e, path[k], NULL);
	from = e != NULL ? mk_elem_attr(e, "from") : NULL;
	return from != NULL && mk_jid_parsez(from, &j) == 0 ? j : NULL;
}

/* Filters stanzas that another session's list let in, or that were stored before the sender was blocked. */
static enum mk_verdict on_out(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct lists *l = memory_last(ev->entity);
	const struct mk_jid *from;
	struct mk_jid *copied, *actor;
	bool is_allowed;

	if (l == NULL || mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE)
		return MK_NEXT;
	copied = is_own(ev->to, ev->from) ? copied_sender(ev->stanza) : NULL;
	from = copied != NULL ? copied : ev->from;
	is_allowed = is_own(ev->to, from) || session_allows(l, ev->session, from, what_in(ev->match));
	actor = is_allowed && ev->match == MK_M_MESSAGE ? actor_of(ev->stanza) : NULL;
	if (actor != NULL && !is_own(ev->to, actor))
		is_allowed = session_allows(l, ev->session, actor, MK_BLOCKING_MESSAGE_IN);
	mk_jid_unref(&actor);
	mk_jid_unref(&copied);
	if (is_allowed)
		return MK_NEXT;
	mk_metric_add(i, STOPPED_IN, 1);
	return MK_DROP;
}

/* ---- from the user ------------------------------------------------------------------------------- */

/* Sends the error directly to the session: in routing, it would come from the blocked address. */
static void refuse(const struct mk_ev_stanza *ev)
{
	struct mk_stanza *s = mk_stanza_error(ev->stanza, MK_ERR_NOT_ACCEPTABLE, NULL);
	struct mk_elem *error = s != NULL ? mk_elem_child(mk_stanza_root(s), "error", NULL) : NULL;

	if (error != NULL) {
		mk_elem_set(error, "type", "cancel");
		mk_elem_add(error, "blocked", NS_ERRORS);
		mk_session_send(ev->session, s);
	}
	mk_stanza_unref(&s);
}

static enum mk_verdict judge_sent(struct mk_inst *i, struct mk_ev_stanza *ev, const struct lists *l)
{
	uint32_t what = ev->match == MK_M_PRESENCE ? MK_BLOCKING_PRESENCE_OUT : MK_BLOCKING_OTHER;

	if (l == NULL || is_own(ev->from, ev->to) || session_allows(l, ev->session, ev->to, what))
		return MK_NEXT;
	/* The user can end subscriptions without lifting the block, as by removing the contact. */
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNSUBSCRIBED ||
	    mk_stanza_type(ev->stanza) == MK_TYPE_UNSUBSCRIBE)
		return MK_NEXT;
	mk_metric_add(i, STOPPED_OUT, 1);
	if (ev->session == NULL && mk_stanza_kind(ev->stanza) == MK_MESSAGE)
		return mk_ev_refuse(ev, MK_ERR_NOT_ALLOWED, "the sender blocks this address");
	if (ev->session != NULL && mk_session_is_open(ev->session))
		refuse(ev);
	return MK_DROP;
}

/* Presence to all contacts needs the lists, too: the service is asked about each. */
static enum mk_verdict on_sent(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct lists *l;
	bool is_known = memory_find(i, ev->entity, ev->from, &l);

	if ((is_known && l == NULL) || (ev->match != MK_M_PRESENCE && is_own(ev->from, ev->to)))
		return MK_NEXT;
	return is_known ? judge_sent(i, ev, l) : load_then(i, ev, ev->from, judge_sent);
}

/* ---- for other plugins ----------------------------------------------------------------------------- */

static bool allows(struct mk_inst *, const struct mk_entity *e, const struct mk_session *s,
	const struct mk_jid *other, enum mk_blocking_what what)
{
	const struct lists *l = memory_last(e);

	return l == NULL || is_own(mk_entity_jid(e), other) || session_allows(l, s, other, what);
}

static int check_many(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_jid *const *others, uint32_t n, enum mk_blocking_what what, bool *allowed_out)
{
	struct lists *l = NULL;
	int r = lists_read(i, st, account, &l);

	if (r < 0)
		return r;
	for (uint32_t k = 0; k < n; k++)
		allowed_out[k] = l == NULL || is_own(account, others[k]) ||
			session_allows(l, NULL, others[k], what);
	lists_free(&l);
	return 0;
}

static int check(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_jid *other, enum mk_blocking_what what)
{
	unsigned region = mk_region_of(account);
	bool is_allowed = false;
	int r;

	if (region != 0)
		return regions_check(i, st, region, account, other, what);
	r = check_many(i, st, account, &other, 1, what, &is_allowed);
	return r < 0 ? r : is_allowed;
}

static int knows(struct mk_inst *i, const struct mk_jid *account, const struct mk_jid *other,
	enum mk_blocking_what what)
{
	const struct lists *l;

	if (memory_find(i, mk_entity_find(account), account, &l))
		return l == NULL || is_own(account, other) || session_allows(l, NULL, other, what);
	return owners_exclude(account) ? 1 : -MK_EAGAIN;
}

static bool has_lists(struct mk_inst *, const struct mk_jid *account)
{
	return !owners_exclude(account) || mk_region_of(account) != 0;
}

int guard_start(struct mk_inst *i)
{
	static const struct mk_blocking_svc service = { sizeof service, allows, check, knows, has_lists,
		check_many };
	int r = mk_on_stanza_deliver(i, MK_PRIO_GUARD - 10, MK_M_ALL | MK_M_SKIPS, on_deliver);

	if (r >= 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_GUARD + 9, MK_M_IQ, on_request);
	if (r >= 0)
		r = mk_on_stanza_in(i, MK_PRIO_GUARD - 10, MK_M_ALL | MK_M_SKIPS, on_sent);
	if (r >= 0)
		r = mk_on_stanza_out(i, MK_PRIO_GUARD,
			MK_M_MESSAGE | MK_M_PRESENCE | MK_M_SUBSCRIPTION | MK_M_SKIPS, on_out);
	if (r >= 0)
		r = regions_start(i);
	return r < 0 ? r : mk_service_offer(i, "blocking", 1, &service);
}
