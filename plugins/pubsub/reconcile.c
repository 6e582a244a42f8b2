/*
 * pubsub/reconcile.c - events that an account's clients missed because a node was cut off or lost
 *
 * A job looks at the nodes that the clients hear of: those of the account and its contacts that their
 * capabilities name, and those that the account has subscribed to. It makes an event of each item and each
 * retraction (removed.c) since the fault began. A session gets only those that it does not have (sent.c).
 */
#include "pubsub.h"

#include <meerkat/backlog.h>
#include <meerkat/reconcile.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/svc/roster.h>

#include "pep.h"
#include "sent.h"

enum { WANTED_MAX = 200, ITEMS_MAX = 100 /* the newest, of one node */, KEYS = 1000 /* in one read */ };

/* ---- in the job ---------------------------------------------------------------------------- */

struct event {
	struct event *next;
	struct mk_stanza *message;
	const char *subscriber;        /* NULL: for clients whose capabilities name the node */
	bool is_for_new_sessions;      /* an older last item                    */
	bool follows_purge;
};

/* A node to look at. */
struct source {
	const struct mk_jid *owner;
	const char *node;
	const struct sub *sub;         /* or NULL                               */
	bool is_new_contact;
};

struct catch_up {
	struct mk_arena *arena;        /* holds it                              */
	struct mk_jid *account;
	int64_t since;                 /* a seq                                 */
	bool has_new_session;
	const char *wanted[WANTED_MAX];
	uint32_t wanted_n;
	int err;
	struct event *first, **end;
	/* while the job runs */
	struct mk_inst *inst;
	struct mk_store *st;
	struct source *source;         /* KEYS of them                          */
	uint32_t sources;
	struct owner { struct owner *next; struct mk_jid *jid; } *owners;
};

static struct event *add_event(struct catch_up *u, const struct source *from, struct mk_stanza *message)
{
	struct event *e = mk_arena_alloc(u->arena, sizeof *e);

	e->message = message;
	if (from->sub != NULL)
		e->subscriber = mk_arena_strdup(u->arena, from->sub->jid);
	*u->end = e;
	u->end = &e->next;
	return e;
}

/* A purge may have removed an item that the client had, so sent.c judges one that follows it only when the
 * purge has gone out. */
static struct event *add_item(struct catch_up *u, const struct source *from, struct mk_stanza *message,
	bool follows_purge)
{
	struct event *e = add_event(u, from, message);

	e->follows_purge = follows_purge;
	sent_mark_catch_up(message);
	return e;
}

/* Returns whether the node was purged. */
static bool add_removals(struct catch_up *u, struct call *c, const struct source *from, const struct node *n,
	const struct mk_elem *removed)
{
	bool is_purged = false;

	for (const struct mk_elem *e = mk_elem_first(removed); e != NULL; e = mk_elem_next(e)) {
		const char *id = mk_elem_attr(e, "id");
		struct mk_elem *what;
		struct mk_stanza *s = event_new(c, n, id != NULL ? "items" : "purge", &what);

		if (id != NULL)
			mk_elem_set(mk_elem_add(what, "retract", NULL), "id", id);
		else if (mk_elem_attr(e, "event") != NULL)
			mk_stanza_set_id(s, mk_elem_attr(e, "event"));
		is_purged |= id == NULL;
		sent_mark_catch_up(s);
		add_event(u, from, s);
	}
	return is_purged;
}

static int add_items(struct catch_up *u, struct call *c, const struct source *from, const struct node *n,
	bool is_purged)
{
	int64_t oldest = oldest_seq(n);
	const struct span span = { .after = oldest > u->since ? oldest : u->since, .backward = true,
		.limit = ITEMS_MAX };
	struct mk_stanza *last;
	struct item *items;
	uint32_t count = 0;
	bool more;
	int err = n->last > u->since ? items_read(c, n->name, &span, &items, &count, &more) : 0;

	while (err == 0 && count > 0)
		add_item(u, from, event_of_item(c, n, &items[--count]), is_purged);
	if (n->last <= u->since && from->sub == NULL && n->config.send_last == LAST_ON_PRESENCE &&
	    (err = event_of_last(c, n, &last)) == 0 && last != NULL)
		add_item(u, from, last, false)->is_for_new_sessions = !from->is_new_contact;
	return err;
}

/* 1 if the account gets the events of the node, 0, or an error. */
static int may_hear(struct call *c, const struct source *from, const struct node *n)
{
	int err;

	if (!n->config.notifies)
		return 0;
	if (mk_jid_eq(from->owner, c->by))
		return 1;
	if (from->sub == NULL && n->config.access > ACCESS_ROSTER)
		return 0;
	err = may_read(c, n, c->by, BY_EVENT);
	if (err < 0)
		return err == REFUSED ? 0 : err;
	err = mk_blocking_check(c->inst, c->st, from->owner, c->by, MK_BLOCKING_PRESENCE_OUT);
	/* These events are not routed, and a restored account has not loaded its own block list yet. */
	return err <= 0 ? err : mk_blocking_check(c->inst, c->st, c->by, from->owner, MK_BLOCKING_MESSAGE_IN);
}

static int look_at(struct catch_up *u, const struct source *from, const struct mk_elem *removed)
{
	struct mk_inst *its = pep_inst_of(u->inst, from->owner);
	struct call c;
	struct node n;
	int r;

	if (!call_begin(&c, its != NULL ? its : u->inst, u->st, from->owner, u->account))
		return 0;
	r = node_get(&c, from->node, &n);
	if (r == 0)
		r = may_hear(&c, from, &n);
	if (r <= 0)
		return r == -MK_ENOENT ? 0 : r;
	return add_items(u, &c, from, &n, add_removals(u, &c, from, &n, removed));
}

/* Two reads tell which of the sources have changed. Few have. */
static int look_at_sources(struct catch_up *u)
{
	struct mk_arena *a = mk_store_arena(u->st);
	uint32_t n = u->sources;
	struct mk_value (*key)[3] = mk_arena_alloc(a, n * sizeof *key);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys);
	struct mk_row *nodes = mk_arena_alloc(a, n * sizeof *nodes);
	struct mk_row *rows = mk_arena_alloc(a, n * sizeof *rows);
	int err = 0;

	u->sources = 0;
	for (uint32_t k = 0; k < n; k++) {
		const struct mk_jid *owner = u->source[k].owner;
		bool is_account = mk_jid_local(owner).n != 0;

		key[k][0] = mk_text(is_account ? mk_jid_domain(owner) : mk_claim_domain(owner));
		key[k][1] = mk_text(mk_jid_local(owner));
		key[k][2] = mk_textz(u->source[k].node);
		keys[k] = key[k];
	}
	if (mk_get_many(u->st, &node_table, keys, n, nodes) != MK_STORE_OK ||
	    mk_get_many(u->st, &removed_table, keys, n, rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		const struct mk_elem *removed;

		if (nodes[k].v == NULL)
			continue;
		removed = removed_since(a, &rows[k], u->since);
		if (node_row_last(&nodes[k]) > u->since || mk_elem_first(removed) != NULL ||
		    u->has_new_session || u->source[k].is_new_contact)
			err = look_at(u, &u->source[k], removed);
	}
	return err;
}

static void add_source(struct catch_up *u, struct source s)
{
	if (u->err < 0)
		return;
	u->source[u->sources++] = s;
	if (u->sources == KEYS)
		u->err = look_at_sources(u);
}

/* Takes jid, which lives until the end of the job. */
static const struct mk_jid *keep_owner(struct catch_up *u, struct mk_jid *jid)
{
	struct owner *o = mk_arena_alloc(mk_store_arena(u->st), sizeof *o);

	*o = (struct owner){ u->owners, jid };
	u->owners = o;
	return jid;
}

static void add_account(struct catch_up *u, const struct mk_jid *owner, bool is_new_contact)
{
	for (uint32_t k = 0; k < u->wanted_n; k++)
		add_source(u, (struct source){ owner, u->wanted[k], NULL, is_new_contact });
}

static void add_contact(const struct mk_roster_item *item, void *arg)
{
	struct catch_up *u = arg;
	struct mk_jid *contact = NULL;

	if (mk_jid_parsez(item->contact, &contact) == 0 && pep_is_served(u->inst, keep_owner(u, contact)) &&
	    mk_jid_local(contact).n != 0)
		add_account(u, contact, item->version > u->since);
}

static void add_subscription(void *arg, const char *account, const struct sub *sub)
{
	struct catch_up *u = arg;
	const struct pubsub_conf *conf = mk_inst_conf(u->inst);
	struct mk_jid *owner = NULL;

	if (sub->is_pending || sub->is_silent || sub->shows != 0)
		return;
	if ((*account != '\0' ? mk_jid_parsez(account, &owner)
	                      : mk_claim_address(conf->host, mk_jid_domain(u->account), &owner)) == 0)
		add_source(u, (struct source){ keep_owner(u, owner), sub->node, sub, false });
}

static void find_events(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct catch_up *u = data;
	struct mk_inst *ri;
	const struct mk_roster_svc *roster = mk_service_get(i, "roster", 1, &ri);
	struct call c;
	int err = 0;

	u->inst = i;
	u->st = st;
	u->source = mk_arena_alloc(mk_store_arena(st), KEYS * sizeof *u->source);
	u->err = 0;
	add_account(u, u->account, false);
	if (roster != NULL && u->wanted_n != 0)
		err = roster->items(ri, st, u->account, MK_ROSTER_TO, add_contact, u);
	if (err == 0 && call_begin(&c, i, st, u->account, NULL))
		err = subs_in_domain(&c, mk_jid_bare(u->account), add_subscription, u);
	if (u->err == 0)
		u->err = err == 0 && u->sources != 0 ? look_at_sources(u) : err;
	for (struct owner *o = u->owners; o != NULL; o = o->next)
		mk_jid_unref(&o->jid);
}

/* ---- at the account's home ----------------------------------------------------------------- */

static bool hears(struct mk_inst *i, const struct mk_session *s, const struct event *e, const char *node)
{
	const struct mk_jid *client = mk_session_jid(s);

	if (e->subscriber == NULL)
		return mk_session_is_available(s) && pep_session_wants(i, s, node);
	return mk_streq(e->subscriber, mk_jid_full(client)) ||
	       (sub_is_for(e->subscriber, client) && mk_session_is_available(s) &&
	        mk_session_priority(s) >= 0);
}

static void give(struct mk_inst *i, const struct mk_reconcile *r, const struct event *e)
{
	const struct mk_elem *what = sent_content_of(e->message);

	for (struct mk_session *s = mk_entity_sessions(r->entity), *next; s != NULL; s = next) {
		next = mk_session_next(s);
		if (e->is_for_new_sessions && !pep_session_is_new(s, r->since_ms))
			continue;
		if (!mk_session_is_open(s) || !hears(i, s, e, mk_elem_attr(what, "node")) ||
		    (!e->follows_purge && sent_has(s, e->message)))
			continue;
		mk_metric_add(i, NOTIFIED, 1);
		/* mk_session_send could put it behind a result, and so behind a newer event. */
		mk_session_forward(s, e->message, mk_stanza_from(e->message));
	}
}

static int have_events(struct mk_inst *i, struct mk_reconcile *r, void *data)
{
	struct catch_up *u = data;
	struct mk_arena *a = u->arena;
	int err = u->err;

	for (struct event *e = u->first; e != NULL; e = e->next) {
		if (err == 0)
			give(i, r, e);
		mk_stanza_unref(&e->message);
	}
	mk_jid_unref(&u->account);
	mk_arena_free(&a);
	return err;
}

static void add_wanted(void *arg, const char *node)
{
	struct catch_up *u = arg;

	for (uint32_t k = 0; k < u->wanted_n; k++)
		if (mk_streq(node, u->wanted[k]))
			return;
	if (u->wanted_n < WANTED_MAX)
		u->wanted[u->wanted_n++] = mk_arena_strdup(u->arena, node);
}

static void note_if_lost(const struct mk_jid *contact, uint32_t, void *is_any_lost)
{
	*(bool *)is_any_lost |= mk_cluster_was_at(contact, MK_CLUSTER_ALL);
}

static bool has_new_session(const struct mk_reconcile *r)
{
	for (const struct mk_session *s = mk_entity_sessions(r->entity); s != NULL; s = mk_session_next(s))
		if (pep_session_is_new(s, r->since_ms))
			return true;
	return false;
}

/* A lost node may not have sent its accounts' last events, nor replicated the sessions that got some. A new
 * session may have asked it for the last items of a contact whose account was not open. */
static bool may_have_missed(struct mk_inst *i, const struct mk_reconcile *r)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *roster = mk_service_get(i, "roster", 1, &ri);
	bool has_missed = (r->causes & MK_RECONCILE_DROPPED) || has_new_session(r) ||
		mk_cluster_was_at(mk_entity_jid(r->entity), MK_CLUSTER_ALL);

	if (!has_missed && roster != NULL)
		roster->each(ri, r->entity, MK_ROSTER_TO, note_if_lost, &has_missed);
	return has_missed;
}

static int run(struct mk_inst *i, struct mk_reconcile *r)
{
	struct mk_arena *a;
	struct catch_up *u;

	if (mk_entity_sessions(r->entity) == NULL || !may_have_missed(i, r))
		return 0;
	a = mk_arena_new();
	u = mk_arena_alloc(a, sizeof *u);
	u->arena = a;
	u->account = mk_jid_ref(mk_entity_jid(r->entity));
	u->since = mk_uid_at(r->since_ms);
	u->end = &u->first;
	u->err = -MK_ECLOSED;
	u->has_new_session = has_new_session(r);
	for (const struct mk_session *s = mk_entity_sessions(r->entity); s != NULL; s = mk_session_next(s))
		if (mk_session_is_available(s))
			pep_session_each_node(i, s, add_wanted, u);
	return mk_reconcile_job(r, find_events, have_events, u);
}

int reconcile_start(struct mk_inst *i)
{
	static const struct mk_reconcile_ops ops = { sizeof ops,
		MK_RECONCILE_DROPPED | MK_RECONCILE_NODE_LOST,
		MK_RECONCILE_CONTENT + 10, run };
	int r = sent_start(i);

	return r < 0 ? r : mk_reconcile_register(i, &ops);
}
