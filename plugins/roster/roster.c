/*
 * roster - a user's contacts (RFC 6121 2), and the service others read them by
 *
 * Requests run at the user's home worker; storage is read and written in jobs
 * that hold the user's entity, so that answers and pushes are in the order of
 * the requests. What is kept between requests: memory.c.
 */
#include "roster.h"
#include "workarounds.h"

#include <meerkat/reads.h>
#include <meerkat/send.h>
#include <stdlib.h>

static const struct mk_conf_item items[] = {
	MK_CONF_B(struct roster_conf, versioning, "yes",
		"Announce roster versions, so that clients get only what changed (RFC 6121 2.6)."),
	MK_CONF_I(struct roster_conf, max_items, "1000", "1..100000",
		"Largest number of contacts of a user."),
	MK_CONF_I(struct roster_conf, max_requests, "200", "0..1000",
		"Largest number of subscription requests that are stored until a user answers them. "
		"A user who is online also gets further ones, unless this is 0."),
	MK_CONF_I(struct roster_conf, max_groups, "50", "0..1000",
		"Largest number of groups of a contact."),
	MK_CONF_I(struct roster_conf, max_name, "1023", "1..65535",
		"Longest name of a contact or of a group, in bytes."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct roster_conf, items);

static const struct mk_metric m_gets = { sizeof m_gets, MK_COUNTER, "gets_total",
	"Rosters that clients asked for." };
static const struct mk_metric m_unchanged = { sizeof m_unchanged, MK_COUNTER,
	"gets_unchanged_total", "Rosters not sent because the client had the latest version (RFC "
		"6121 2.6)." };
static const struct mk_metric m_delta = { sizeof m_delta, MK_COUNTER, "gets_delta_total",
	"Rosters of which only the changed items were sent." };
static const struct mk_metric m_sets = { sizeof m_sets, MK_COUNTER, "sets_total",
	"Items added, changed or removed by clients." };
static const struct mk_metric m_pushes = { sizeof m_pushes, MK_COUNTER, "pushes_total",
	"Roster pushes sent to sessions." };
static const struct mk_metric m_forged = { sizeof m_forged, MK_COUNTER, "forged_total",
	"Refused changes of another user's roster, and refused pushes that did not come from the "
	"server." };
static const struct mk_metric m_renewed = { sizeof m_renewed, MK_COUNTER, "renewed_total",
	"Contacts that were read again and compared, as after a change of a group." };
static const struct mk_metric *const metrics[] = { &m_gets, &m_unchanged, &m_delta, &m_sets,
	&m_pushes, &m_forged, &m_renewed, NULL };
static const struct mk_table *const tables[] = { &roster_table, &roster_version_table, NULL };

/* ---- get (2.1.3, 2.2, 2.6.2) ---------------------------------------------------------- */

struct get {
	struct mk_arena *arena;        /* the request's                         */
	int64_t have;                  /* the client's version; -1 = none       */
	struct mk_roster *roster;      /* for attach, or NULL                   */
	struct roster_line *first;            /* what to tell, highest version first
	                                * when it is told by pushes             */
	uint32_t n, newer;
	bool by_push;
	bool is_in_memory;             /* memory has the roster, so none is built */
	bool knows_changes;
	struct roster_changed changed; /* since `have`, if knows_changes        */
	int64_t version;
	struct mk_elem *more;          /* items of other plugins; NULL: none    */
};

static void get_one(const struct mk_roster_item *item, void *arg)
{
	struct get *g = arg;
	struct roster_line *k;

	if (g->roster != NULL)
		roster_set_item(g->roster, item);
	if (!(item->flags & MK_ROSTER_LISTED))
		return;
	k = mk_arena_alloc(g->arena, sizeof *k);
	k->i = roster_item_keep(g->arena, item);
	k->next = g->first;
	g->first = k;
	g->n++;
	g->newer += item->version > g->have;
}

static int by_version(const void *pa, const void *pb)
{
	const struct mk_roster_item *a = *(const struct mk_roster_item *const *)pa;
	const struct mk_roster_item *b = *(const struct mk_roster_item *const *)pb;

	return a->version < b->version ? -1 : a->version > b->version;
}

/* Only those newer than what the client has, oldest first. */
static void only_newer(struct get *g)
{
	const struct mk_roster_item **v = mk_arena_alloc(g->arena, (g->newer + 1) * sizeof *v);
	uint32_t n = 0;

	for (struct roster_line *k = g->first; k != NULL; k = k->next)
		if (k->i->version > g->have)
			v[n++] = k->i;
	qsort(v, n, sizeof *v, by_version);
	g->first = NULL;
	while (n > 0) {
		struct roster_line *k = mk_arena_alloc(g->arena, sizeof *k);
		k->i = v[--n];
		k->next = g->first;
		g->first = k;
	}
}

/* Items of other plugins (svc:roster-more/1). */
struct more { struct mk_store *st; const struct mk_jid *user; struct mk_elem *query; int err; };

static bool add_more(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_roster_more_svc *svc = fns;
	struct more *m = arg;

	if (svc->add != NULL && svc->wants(giver))
		m->err = svc->add(giver, m->st, m->user, m->query);
	return m->err == 0;
}

/* Whether pushes can bring the client up to date. What was removed before floor can't be told by them. */
static bool may_push(const struct mk_inst *i, const struct get *g, const struct roster_state *s)
{
	return g->have >= s->floor && g->have <= s->version && g->have != 0 &&
	       !mk_workaround(i, &wa_requests);
}

/* Whether it is enough to read the contacts that memory has seen change. */
static bool needs_only_changed(struct mk_inst *i, const struct mk_jid *user, const struct get *g,
	const struct roster_state *s)
{
	return g->knows_changes && g->changed.seq == s->seq && g->changed.version == s->version &&
	       may_push(i, g, s) && g->changed.n <= s->items / 2 && roster_more(i, user) == ROSTER_MORE_NONE;
}

static int get_stored(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct get *g = *mk_iq_data(r);
	struct more more = { st, mk_iq_to(r), g->more, 0 };
	struct roster_state s;
	int err = roster_state_get(st, mk_iq_to(r), &s);

	if (err == 0 && g->more != NULL) {
		mk_service_each(i, mk_jid_domain(mk_iq_to(r)), "roster-more", 1, add_more, &more);
		err = more.err;
	}
	if (err < 0)
		return err;
	g->version = s.version;
	if (needs_only_changed(i, mk_iq_to(r), g, &s)) {
		err = roster_items_of(st, mk_iq_to(r), g->changed.contact, g->changed.n, get_one, g);
		g->by_push = true;
		only_newer(g);
		return err;
	}
	if (!g->is_in_memory)
		g->roster = roster_new(&s);
	/* Without a row, nothing was ever written. */
	err = roster_items_all(i, st, mk_iq_to(r), s.row != MK_NEW, UINT32_MAX, get_one, g);
	if (err < 0)
		return err;
	/* The user has joined a group meanwhile. */
	if (g->more == NULL && roster_more(i, mk_iq_to(r)) != ROSTER_MORE_NONE) {
		roster_free(&g->roster);
		*g = (struct get){ .arena = g->arena, .have = -1,
			.more = mk_elem_new(g->arena, "query", NS_ROSTER) };
		return get_stored(i, r, st);
	}
	g->by_push = may_push(i, g, &s) && g->newer <= g->n / 2;
	if (g->have == s.version) {
		g->by_push = true;
		g->newer = 0;
	}
	if (g->by_push)
		only_newer(g);
	return 0;
}

static bool has_group(const struct mk_elem *item, struct mk_str name)
{
	for (const struct mk_elem *e = mk_elem_first(item); e != NULL; e = mk_elem_next(e))
		if (mk_elem_is(e, "group", NULL) && mk_str_eq(mk_elem_text(e), name))
			return true;
	return false;
}

/* Another plugin's item, which is in query, replaces the user's own one, and takes its name and groups. */
static void merge_own(struct mk_elem *query, struct mk_elem *item)
{
	struct mk_elem *own = mk_elem_first(query);

	while (own != item && !mk_streq(mk_elem_attr(own, "jid"), mk_elem_attr(item, "jid")))
		own = mk_elem_next(own);
	if (own == item)
		return;
	if (mk_elem_attr(own, "name") != NULL)
		mk_elem_set(item, "name", mk_elem_attr(own, "name"));
	for (const struct mk_elem *e = mk_elem_first(own); e != NULL; e = mk_elem_next(e))
		if (!has_group(item, mk_elem_text(e)))
			mk_elem_add_copy(item, e);
	mk_elem_remove(query, own);
}

static struct mk_elem *whole_roster(struct mk_inst *i, const struct mk_jid *user, const struct get *g)
{
	const struct roster_conf *c = mk_inst_conf(i);
	struct mk_elem *query = mk_elem_new(g->arena, "query", NS_ROSTER);

	if (c->versioning && g->more == NULL)
		mk_elem_setf(query, "ver", "%lld", (long long)g->version);
	else if (c->versioning && roster_more(i, user) != ROSTER_MORE_ALWAYS)
		mk_elem_set(query, "ver", ROSTER_NO_VERSION);
	for (struct roster_line *k = g->first; k != NULL; k = k->next)
		roster_item_add(query, k->i->contact, k->i->flags, k->i->name, k->i->groups, k->i->groups_n);
	for (const struct mk_elem *e = g->more != NULL ? mk_elem_first(g->more) : NULL; e != NULL;
	     e = mk_elem_next(e)) {
		struct mk_elem *item = mk_elem_add_copy(query, e);
		const char *jid = mk_elem_attr(e, "jid");

		if (jid != NULL && roster_find(g->roster, mk_strz(jid)) != 0)
			merge_own(query, item);
	}
	return query;
}

static void get_done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	struct get *g = *mk_iq_data(r);
	struct mk_entity *entity = mk_entity_find(mk_iq_to(r));
	struct mk_session *session;
	struct mk_stanza **pushes = NULL;
	struct mk_elem *query = NULL;
	uint32_t n = 0, newer = g->newer;
	bool by_push = g->by_push;

	if (err < 0) {
		roster_free(&g->roster);
		return;
	}
	if (!by_push)
		query = whole_roster(i, mk_iq_to(r), g);
	/* The client gets contacts of other plugins that memory may lack yet. If they were gone again before
	 * the next renewal, nobody would tell it. */
	if (g->more != NULL && !by_push && roster_of(entity) != NULL &&
	    roster_version(roster_of(entity)) == g->version)
		roster_renew_from(i, entity, &g->roster, g->first);
	else
		roster_attach(i, entity, &g->roster);
	if (!by_push) {
		mk_iq_result(r, query);
		return;
	}
	mk_metric_add(i, newer == 0 ? GETS_UNCHANGED : GETS_DELTA, 1);
	pushes = mk_alloc((newer + 1) * sizeof *pushes);
	for (struct roster_line *k = g->first; k != NULL; k = k->next) {
		pushes[n] = roster_push_new(mk_iq_to(r), mk_iq_from(r), k->i->version, &query);
		roster_item_add(query, k->i->contact, k->i->flags, k->i->name, k->i->groups,
			k->i->groups_n);
		n++;
	}
	/* First the empty result, then the pushes (2.6.3). mk_session_send keeps that order. */
	session = mk_iq_session(r) != NULL ? mk_session_ref(mk_iq_session(r)) : NULL;
	mk_iq_result(r, NULL);
	for (uint32_t k = 0; k < n; k++) {
		if (session == NULL)
			mk_send(&pushes[k]);
		else if (mk_session_is_open(session))
			mk_session_send(session, pushes[k]);
		mk_stanza_unref(&pushes[k]);
	}
	mk_session_unref(&session);
	mk_metric_add(i, PUSHES, n);
	mk_free(pushes);
}

static enum mk_verdict on_get(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct roster_conf *c = mk_inst_conf(i);
	const char *ver = mk_elem_attr(mk_iq_payload(r), "ver");
	const struct mk_roster *roster = roster_of(mk_entity_find(mk_iq_to(r)));
	struct mk_session *s = mk_iq_session(r);
	struct get *g = mk_arena_alloc(mk_iq_arena(r), sizeof *g);

	mk_metric_add(i, GETS, 1);
	if (s != NULL)
		roster_be_interested(s);
	g->arena = mk_iq_arena(r);
	g->have = -1;
	if (roster_more(i, mk_iq_to(r)) != ROSTER_MORE_NONE)
		g->more = mk_elem_new(g->arena, "query", NS_ROSTER);
	else if (c->versioning && ver != NULL)
		mk_parse_int(mk_strz(ver), 0, INT64_MAX, &g->have);
	if (roster != NULL && g->have == roster_version(roster)) {
		mk_metric_add(i, GETS_UNCHANGED, 1);
		mk_iq_result(r, NULL);
		return MK_DONE;
	}
	g->is_in_memory = roster != NULL && g->more == NULL;
	g->knows_changes = g->is_in_memory && roster_changed_since(roster, g->have, g->arena, &g->changed);
	*mk_iq_data(r) = g;
	return mk_iq_job_then(r, get_stored, get_done);
}

/* ---- set (2.3, 2.4, 2.5) ---------------------------------------------------------------- */

struct set {
	struct mk_jid *contact;        /* ref, until done                       */
	bool is_remove, is_answered;
	uint32_t flags;                /* of the wish for roster_name           */
	const char *name;
	const char **groups;
	uint32_t groups_n;
	struct mk_roster_change *change;
};

static int remove_item(struct mk_roster_item *item, void *arg)
{
	(void)arg;
	if (!(item->flags & MK_ROSTER_LISTED))
		return -MK_ENOENT;
	item->flags = 0;
	return MK_ROSTER_WRITE;
}

static int set_stored(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct set *s = *mk_iq_data(r);
	const struct mk_roster_item wish = { .flags = s->flags, .name = s->name, .groups = s->groups,
		.groups_n = s->groups_n };
	int err = s->is_remove ? roster_change(i, st, mk_iq_to(r), s->contact, remove_item, NULL, &s->change)
		: roster_name(i, st, mk_iq_to(r), s->contact, &wish, &s->change);

	if (err == -MK_ENOENT && s->is_remove && mk_workaround(i, &wa_requests))
		mk_iq_result(r, NULL);
	else if (err == -MK_ENOENT)
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, NULL);
	else if (err == -MK_ELIMIT)
		mk_iq_error(r, MK_ERR_RESOURCE_CONSTRAINT, "The roster is full.");
	else if (err == -MK_EPERM)
		mk_iq_error(r, MK_ERR_NOT_ALLOWED, "Only the server's operator can change this contact.");
	else
		return err;
	s->is_answered = true;
	return 0;
}

static void set_done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	struct set *s = *mk_iq_data(r);
	struct mk_roster_change *c = s->change;
	struct mk_jid *user = mk_jid_ref(mk_iq_to(r));

	mk_jid_unref(&s->contact);
	if (err >= 0 && !s->is_answered)
		mk_iq_result(r, NULL);
	roster_apply(i, mk_entity_find(user), &c);
	mk_jid_unref(&user);
}

/* The groups of an item; what is wrong with them, or 0 (2.3.3). */
static uint16_t read_groups(const struct roster_conf *c, const struct mk_elem *item,
	struct mk_arena *a, struct set *s)
{
	uint32_t n = 0;

	for (struct mk_elem *g = mk_elem_first(item); g != NULL; g = mk_elem_next(g))
		n += mk_elem_is(g, "group", NS_ROSTER);
	if (n > c->max_groups)
		return MK_ERR_NOT_ACCEPTABLE;
	s->groups = mk_arena_alloc(a, (n + 1) * sizeof *s->groups);
	for (struct mk_elem *g = mk_elem_first(item); g != NULL; g = mk_elem_next(g)) {
		struct mk_str text = mk_elem_text(g);
		if (!mk_elem_is(g, "group", NS_ROSTER))
			continue;
		if (text.n == 0 || text.n > (size_t)c->max_name)
			return MK_ERR_NOT_ACCEPTABLE;
		for (uint32_t k = 0; k < s->groups_n; k++)
			if (mk_str_eqz(text, s->groups[k]))
				return MK_ERR_BAD_REQUEST;
		s->groups[s->groups_n++] = mk_arena_strndup(a, text.p, text.n);
	}
	return 0;
}

/* A gateway (XEP-0356) is the other side of the subscriptions to its own addresses, so it may set those. */
static uint32_t gateway_flags(const struct mk_iq_req *r, const struct mk_elem *item,
	const struct mk_jid *contact)
{
	static const char *const states[] = { "none", "to", "from", "both" };  /* by TO | FROM */
	const struct mk_jid *actor = mk_iq_actor(r);

	if (actor == NULL || !mk_str_eq(mk_jid_domain(actor), mk_jid_domain(contact)))
		return 0;
	for (uint32_t k = 0; k < sizeof states / sizeof *states; k++)
		if (mk_streq(mk_elem_attr(item, "subscription"), states[k]))
			return k | MK_ROSTER_LISTED;
	return 0;
}

/* 0 (s->contact is a reference then), or what is wrong (2.3.3). */
static uint16_t read_set(const struct roster_conf *c, const struct mk_iq_req *r, struct mk_arena *a,
	struct set *s)
{
	struct mk_elem *item = mk_elem_first(mk_iq_payload(r));
	struct mk_jid *full = NULL;
	const char *jid;
	uint16_t e;

	if (item == NULL || mk_elem_next(item) != NULL || !mk_elem_is(item, "item", NS_ROSTER))
		return MK_ERR_BAD_REQUEST;
	jid = mk_elem_attr(item, "jid");
	if (jid == NULL)
		return MK_ERR_BAD_REQUEST;
	/* What the client says of the other attributes is ignored (2.1.2). */
	s->is_remove = mk_streq(mk_elem_attr(item, "subscription"), "remove");
	s->name = mk_elem_attr(item, "name");
	if (s->name != NULL && *s->name == '\0')
		s->name = NULL;
	if (!s->is_remove) {
		e = read_groups(c, item, a, s);
		if (e != 0)
			return e;
		if (s->name != NULL && strlen(s->name) > (size_t)c->max_name)
			return MK_ERR_NOT_ACCEPTABLE;
	}
	if (mk_jid_parsez(jid, &full) < 0)
		return MK_ERR_JID_MALFORMED;
	s->contact = mk_jid_to_bare(full);
	mk_jid_unref(&full);
	s->flags = gateway_flags(r, item, s->contact);
	if (!mk_jid_bare_eq(s->contact, mk_iq_to(r)))
		return 0;
	mk_jid_unref(&s->contact);
	return MK_ERR_NOT_ALLOWED;
}

static enum mk_verdict on_set(struct mk_inst *i, struct mk_iq_req *r)
{
	struct set *s = mk_arena_alloc(mk_iq_arena(r), sizeof *s);
	uint16_t e = read_set(mk_inst_conf(i), r, mk_iq_arena(r), s);

	if (e != 0) {
		mk_iq_error(r, e, NULL);
		return MK_DONE;
	}
	mk_metric_add(i, SETS, 1);
	*mk_iq_data(r) = s;
	return mk_iq_job_then(r, set_stored, set_done);
}

static enum mk_verdict on_iq(struct mk_inst *i, struct mk_iq_req *r)
{
	return mk_iq_is_set(r) ? on_set(i, r) : on_get(i, r);
}

/* ---- sets from others ------------------------------------------------------------------- */

/* MongooseIM answers it as it does a set. */
static bool is_foreign_get(const struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	return mk_workaround(i, &wa_requests) && mk_jid_is_bare(ev->to) && ev->from != NULL &&
	       !mk_jid_bare_eq(ev->from, ev->to);
}

/* To the account: nobody but its owner changes a roster (2.3.3). To a client: a forged push. */
static enum mk_verdict guard(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct mk_elem *query;

	if (mk_stanza_type(ev->stanza) != MK_TYPE_SET && !is_foreign_get(i, ev))
		return MK_NEXT;
	query = mk_elem_first(mk_stanza_elem(ev->stanza));
	if (query == NULL || !mk_streq(mk_elem_xmlns(query), NS_ROSTER))
		return MK_NEXT;
	/* A client's 'from' is always full: only the server speaks for the account. */
	if (ev->from != NULL && mk_jid_is_bare(ev->from) && mk_jid_bare_eq(ev->from, ev->to))
		return MK_NEXT;
	mk_metric_add(i, FORGED, 1);
	ev->error = mk_jid_is_bare(ev->to) ? MK_ERR_FORBIDDEN : MK_ERR_SERVICE_UNAVAILABLE;
	return MK_FAIL;
}

/* ---- the plugin ---------------------------------------------------------------------------- */

static int service_items(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, uint32_t flags,
	void (*fn)(const struct mk_roster_item *item, void *arg), void *arg)
{
	return roster_items_all(i, st, user, true, flags, fn, arg);
}

static const struct mk_roster_svc service = {
	.size = sizeof service, .flags = roster_flags, .each = roster_each,
	.is_interested = roster_is_interested, .attach = roster_attach, .apply = roster_apply,
	.load = roster_load, .get = roster_get_all, .items = service_items, .change = roster_change,
	.renew = roster_renew, .cancel = roster_cancel, .renew_contacts = roster_renew_contacts,
	.have_subscriber = roster_have_subscriber, .change_stored = roster_change_stored,
};

static void features(struct mk_inst *i, struct mk_stream *st, struct mk_elem *e)
{
	const struct roster_conf *c = mk_inst_conf(i);

	(void)st;
	if (c->versioning)
		mk_elem_add(e, "ver", "urn:xmpp:features:rosterver");
}

static int load(struct mk_module *m)
{
	const int r = roster_load_slots(m);

	return r < 0 ? r : shared_pushes_load(m);
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq iq = { .size = sizeof iq,
		.flags = MK_IQ_GET | MK_IQ_SET | MK_IQ_ACCOUNT, .xmlns = NS_ROSTER,
		.name = "query", .fn = on_iq };
	int r = mk_iq_handle(i, &iq);

	if (r >= 0)
		r = mk_read_at_login(&roster_version_table);
	if (r >= 0)
		r = mk_read_at_login(&roster_table);
	if (r >= 0)
		r = roster_far_start(i);
	if (r >= 0)
		r = roster_region_start(i);
	if (r >= 0)
		r = roster_portable_start(i);
	if (r >= 0)
		r = roster_export_start(i);
	if (r >= 0)
		r = roster_reconcile_start(i);
	if (r >= 0)
		r = roster_commands_start(i);
	if (r >= 0)
		r = mk_service_offer(i, "roster", 1, &service);
	if (r >= 0)
		r = mk_stream_feature(i, MK_STREAM_AUTHED | MK_STREAM_BOUND, features);
	if (r >= 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_GUARD + 3, MK_M_IQ, guard);
	if (r >= 0)
		r = roster_removal_start(i);
	return r;
}

static const char *const gives[] = { "svc:roster/1", NULL };

MK_PLUGIN(roster, "roster", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Keeps users' contacts (RFC 6121 2).",
	.gives = gives, .conf = &schema, .tables = tables, .metrics = metrics,
	.workarounds = workarounds,
	.commands = roster_commands, .load = load, .start = start)
