/*
 * component/watch.c - what components hear of the users of a domain: changes of their rosters, and
 * presence (XEP-0356 4.4, 7)
 *
 * At the user's home. As long as no component may hear such things, a stanza costs only the check
 * of one variable.
 */
#include "component.h"

#include <meerkat/hash.h>
#include <meerkat/svc/presence.h>
#include <meerkat/svc/roster.h>
#include <string.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/sessions/sessions.h"

#define LATEST 8192                    /* entries in the presence duplicate filter */
#define CAME "came"                    /* to all nodes: a component is there   */

static _Atomic uint32_t comings;       /* counts connects, each of which resets the filter */

static bool may_hear(enum right r)
{
	return (atomic_load_explicit(&hosts_rights, memory_order_relaxed) & (uint32_t)r) != 0;
}

/* ---- rosters ----------------------------------------------------------------------- */

static bool wants(struct mk_inst *, const struct mk_jid *)
{
	return may_hear(HEARS_ROSTERS);
}

/* XEP-0356 4.4: a push, as a client gets it, from the user. */
static void changed(struct mk_inst *i, const struct mk_jid *user, const struct mk_elem *query)
{
	struct mk_jid **to;
	uint32_t n = hosts_with(i, user, HEARS_ROSTERS, &to);

	for (uint32_t k = 0; k < n; k++) {
		struct mk_stanza *push = mk_stanza_new(MK_IQ, "set", user, to[k]);
		char id[32];
		mk_token(id, sizeof id, 16);
		mk_stanza_set_id(push, id);
		mk_elem_adopt(mk_stanza_root(push), mk_elem_copy(mk_stanza_arena(push), query));
		mk_send(&push);
		mk_jid_unref(&to[k]);
	}
}

static const struct mk_roster_watch_svc rosters = { sizeof rosters, wants, changed };

/* ---- users ------------------------------------------------------------------------- */

static void tell_all(struct mk_inst *i, const struct mk_jid *user, struct mk_stanza *presence)
{
	struct mk_jid **to;
	uint32_t n = hosts_with(i, user, HEARS_USERS, &to);

	for (uint32_t k = 0; k < n; k++) {
		mk_send_to(presence, to[k]);
		mk_jid_unref(&to[k]);
	}
}

static void stanza_free(void *data)
{
	struct mk_stanza *s = data;

	mk_stanza_unref(&s);
}

/* Reports a session's initial presence, unless the server has refused it. */
static void after_first(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *bare, void *data)
{
	struct mk_stanza *s = data;
	const struct mk_session *ses = e != NULL
		? mk_entity_session(e, mk_jid_resource(mk_stanza_from(s))) : NULL;

	if (ses != NULL && mk_session_is_open(ses) && mk_session_is_available(ses))
		tell_all(i, bare, s);
	mk_stanza_unref(&s);
}

/* Reports only a session's initial presence and its end (7.1). */
static enum mk_verdict on_sent(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	bool is_there = mk_session_is_available(ev->session);

	if (!may_hear(HEARS_USERS) || mk_stanza_to(ev->stanza) != NULL)
		return MK_NEXT;
	if (type == MK_TYPE_UNAVAILABLE && is_there)
		tell_all(i, ev->from, ev->stanza);
	else if (type == MK_TYPE_NONE && !is_there)
		mk_entity_post(i, mk_entity_jid(ev->entity), after_first, mk_stanza_ref(ev->stanza),
			stanza_free);
	return MK_NEXT;
}

static void on_close(struct mk_inst *i, const struct mk_ev_session *ev)
{
	const struct mk_jid *jid = mk_session_jid(ev->session);
	struct mk_stanza *gone;

	if (ev->reason == MK_CLOSE_MOVED || !may_hear(HEARS_USERS) ||
	    !mk_session_is_available(ev->session))
		return;
	gone = mk_stanza_new(MK_PRESENCE, "unavailable", jid, NULL);
	tell_all(i, jid, gone);
	mk_stanza_unref(&gone);
}

/* ---- who is there when a component comes (8) --------------------------------------- */

static void tell_of(struct mk_inst *i, struct mk_session *s, void *data)
{
	const struct mk_jid *host = data, *user = mk_session_jid(s);
	struct mk_inst *giver;
	struct mk_jid **to;
	uint32_t n = mk_session_is_available(s) ? hosts_with(i, user, HEARS_USERS, &to) : 0;
	bool is_its = false;

	for (uint32_t k = 0; k < n; k++) {
		is_its |= mk_str_eq(mk_jid_domain(to[k]), mk_jid_domain(host));
		mk_jid_unref(&to[k]);
	}
	const struct mk_presence_svc *svc = is_its
		? service_at(mk_jid_domain(user), "presence", &giver) : NULL;
	struct mk_stanza *last = svc != NULL ? svc->last(giver, s) : NULL;

	if (last == NULL)
		return;
	mk_send_to(last, host);
	mk_stanza_unref(&last);
}

/* Runs on each node when a component connects: sends it the online users, and resets the duplicate
 * filter for contacts. */
static void on_came(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	struct mk_jid *host;

	if (mk_jid_parse(m->bytes, &host) < 0)
		return;
	atomic_fetch_add(&comings, 1);
	if (may_hear(HEARS_USERS))
		mk_sessions_visit(i, tell_of, host, drop_jid);
	else
		mk_jid_unref(&host);
}

static void tell_nodes(struct mk_inst *i, void *data)
{
	struct mk_jid *host = data;

	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = CAME, .node = MK_CLUSTER_ALL, .bytes = mk_strz(mk_jid_full(host)) });
	mk_jid_unref(&host);
}

/* ---- contacts ---------------------------------------------------------------------- */

/* The last presence sent, by hash of component and contact, so that one sent to several users is
 * forwarded once (8). A collision causes a harmless duplicate. */
static _Atomic uint64_t latest[LATEST];

static bool is_news(const struct mk_jid *host, const struct mk_stanza *s)
{
	uint64_t who = mk_fnv64(mk_fnv64(MK_FNV64_INIT, mk_jid_domain(host)),
		mk_strz(mk_jid_full(mk_stanza_from(s))));
	uint32_t coming = atomic_load(&comings);
	uint64_t what = mk_fnv64(who, (struct mk_str){ (const char *)&coming, sizeof coming });

	if (mk_stanza_type(s) == MK_TYPE_UNAVAILABLE)
		what = mk_fnv64(what, MK_STR("unavailable"));
	for (const struct mk_elem *e = mk_elem_first(mk_stanza_elem(s)); e != NULL; e = mk_elem_next(e))
		what = mk_fnv64(what, mk_elem_write(mk_turn_arena(), e));
	return atomic_exchange(&latest[who % LATEST], what) != what;
}

/* Forwards a contact's presence to a user, who need not be online (7.4). */
static enum mk_verdict on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_inst *giver;
	struct mk_jid **to;
	uint32_t n;

	/* The component gets the presence of the domain's own users anyway. Presence for one client is
	 * private. */
	if (!may_hear(HEARS_CONTACTS) || ev->from == NULL || !mk_jid_is_bare(ev->to) ||
	    mk_str_eq(mk_jid_domain(ev->from), mk_jid_domain(ev->to)))
		return MK_NEXT;
	n = hosts_with(i, ev->to, HEARS_CONTACTS, &to);
	const struct mk_roster_svc *roster = n > 0
		? service_at(mk_jid_domain(ev->to), "roster", &giver) : NULL;
	const int flags = roster != NULL ? roster->flags(giver, ev->entity, ev->from) : -MK_ENOENT;
	const bool is_stranger = flags >= 0 && !(flags & MK_ROSTER_TO);

	for (uint32_t k = 0; k < n; k++) {
		if (!is_stranger && !mk_str_eq(mk_jid_domain(to[k]), mk_jid_domain(ev->from)) &&
		    is_news(to[k], ev->stanza))
			mk_send_to(ev->stanza, to[k]);
		mk_jid_unref(&to[k]);
	}
	return MK_NEXT;
}

/* ---- the plugin -------------------------------------------------------------------- */

void watch_begin(struct conn *c, const struct mk_jid *host, const struct host_settings *s)
{
	/* From the first worker, as other nodes hear there that the address is claimed. */
	if (s->presence != PRESENCE_NONE)
		mk_worker_ask(c->inst, 0, tell_nodes, mk_jid_ref(host));
}

int watch_start(struct mk_inst *i)
{
	int r = mk_service_offer(i, "roster-watch", 1, &rosters);

	if (r == 0)
		r = mk_cluster_handle(i, CAME, 1, on_came);
	/* Before the plugin that keeps presence. */
	if (r == 0)
		r = mk_on_stanza_in(i, MK_PRIO_ROUTE - 1, MK_M_PRESENCE, on_sent);
	if (r == 0)
		r = mk_on_session_close(i, MK_PRIO_ROUTE - 1, on_close);
	if (r == 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_ROUTE - 1, MK_M_PRESENCE, on_presence);
	return r;
}
