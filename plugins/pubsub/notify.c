/*
 * pubsub/notify.c - sends a node's event notifications (XEP-0060 7.1.2, 9; XEP-0163 4)
 *
 * An event is one message, shared by all recipients. The job that has changed the node reads the
 * first page of its subscribers; then the message is sent at the home of the account, or of the
 * service's node, in order with all else about it. Further pages, and a roster that is not in
 * memory, are read in jobs that hold the home, so that a later event can't overtake this one. If
 * storage fails, the home is released, and only its later events wait.
 *
 * Contacts who see the account's presence have no stored subscription. The event goes to the
 * contact's account once, and there to the clients that want it (pep.c).
 */
#include "pubsub.h"

#include <meerkat/array.h>
#include <meerkat/async.h>
#include <meerkat/fanout.h>
#include <meerkat/map.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/svc/roster.h>

#include "crossing.h"
#include "last.h"
#include "pep.h"
#include "shows.h"

enum { QUEUE_MAX = 100 };

/* A recipient. subids: one per line, or NULL if the event does not name them. shows, says: as in struct
 * sub. */
struct target { struct mk_jid *jid; char *subids; int64_t shows, says; };
struct notice {
	struct mk_jid *service;
	char *node;
	struct mk_stanza *message;
	struct target *to;             /* subscribers                           */
	uint32_t n, sent;
	bool is_account;
	char *after;                   /* where the next page of them begins, or NULL */
	int64_t access;
	struct texts groups, barred;
	struct mk_arena *arena;        /* of groups, barred, from and through   */
	/* If node is a collection: the node where the event happened, its depth, and the nodes through
	 * which a subscriber may already have the event (that node itself, and collections notified
	 * earlier). */
	const char *from;
	struct above *through;
	uint32_t through_n;
	int64_t depth;
	bool is_item;                  /* else: it is about the node            */
	struct mk_jid **contacts;      /* of a roster that was read from storage */
	uint32_t contacts_n;
	bool contacts_left;
	bool lacks_barred;             /* barred is still to be read, so contacts have to wait */
	bool reads_lists;              /* the account's block list is not in memory, so jobs apply it */
	struct mk_entity *held;
	struct mk_jid *home;
	bool has_begun;                /* send_first has run                    */
	bool is_read;                  /* the last job has succeeded            */
	bool is_delayed;               /* storage has failed, so it is in a queue */
	struct notice *next;           /* in that queue                         */
};
/* The events of a home whose first one waits for storage. */
struct queue { struct mk_map_item item; struct mk_jid *home; struct notice *last; uint32_t n; };
static _Thread_local struct mk_map queues;

static void forget_sent(struct notice *n)
{
	for (uint32_t k = 0; k < n->n; k++) {
		mk_jid_unref(&n->to[k].jid);
		mk_free(n->to[k].subids);
	}
	for (uint32_t k = 0; k < n->contacts_n; k++)
		mk_jid_unref(&n->contacts[k]);
	n->n = n->sent = n->contacts_n = 0;
}

static void notice_free(struct notice *n)
{
	forget_sent(n);
	mk_free(n->to);
	mk_free(n->contacts);
	mk_free(n->after);
	mk_free(n->node);
	mk_jid_unref(&n->service);
	mk_jid_unref(&n->home);
	mk_stanza_unref(&n->message);
	mk_arena_free(&n->arena);
	mk_free(n);
}

/* ---- events ------------------------------------------------------------------------------- */

struct mk_stanza *event_new(struct call *c, const struct node *n, const char *what, struct mk_elem **out)
{
	bool is_kept = n->config.style == STYLE_NORMAL && !n->config.needs_presence;
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, is_kept ? NULL : "headline", c->at.jid, NULL);
	char id[40];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	*out = mk_elem_add(mk_elem_add(mk_stanza_root(s), "event", NS_EVENT), what, NULL);
	mk_elem_set(*out, "node", n->name);
	return s;
}

static void add_header(struct mk_stanza *s, const char *name, struct mk_str value)
{
	struct mk_elem *headers = mk_elem_child(mk_stanza_root(s), "headers", NS_SHIM);

	if (headers == NULL)
		headers = mk_elem_add(mk_stanza_root(s), "headers", NS_SHIM);
	mk_elem_set(mk_elem_add_text(headers, "header", NULL, value), "name", name);
}

/* Adds a SubID header for each line of ids. At an account, it marks the event as due to a subscription.
 * With several subscriptions, it names those that apply (7.1.2.4). */
static void add_subids(struct mk_stanza *s, const char *ids)
{
	while (ids != NULL && *ids != '\0') {
		size_t n = strcspn(ids, "\n");
		add_header(s, "SubID", (struct mk_str){ ids, n });
		ids += n + (ids[n] != '\0');
	}
}

/* ---- subscribers: in jobs -------------------------------------------------------------------- */

/* is_named: the event is to name the subscription. Those of one address make one target. */
static void add_target(struct call *c, struct notice *n, const struct sub *s, bool is_named)
{
	struct target *last = n->n > 0 ? &n->to[n->n - 1] : NULL;
	struct mk_jid *jid;

	if (last != NULL && last->subids != NULL && strcmp(mk_jid_full(last->jid), s->jid) == 0) {
		const char *ids = mk_arena_printf(c->arena, "%s\n%s", last->subids, s->subid);
		mk_free(last->subids);
		last->subids = mk_strdup(ids);
		last->shows = last->shows != 0 && s->shows != 0 ? last->shows | s->shows : 0;
		last->says |= s->says;
		return;
	}
	if (mk_jid_parsez(s->jid, &jid) < 0)
		return;
	/* MongooseIM tells a client once if its account has subscribed too, which is read first. */
	if (last != NULL && n->is_account && mk_workaround(c->inst, &wa_notices) &&
	    mk_jid_is_bare(last->jid) && mk_jid_bare_eq(last->jid, jid)) {
		mk_jid_unref(&jid);
		return;
	}
	MK_PUSH(n->to, n->n) =
		(struct target){ jid, is_named ? mk_strdup(s->subid) : NULL, s->shows, s->says };
}

int sub_revoke(struct call *c, const struct node *n, const struct sub *s)
{
	int err = sub_delete(c, s);

	if (err == 0 && (!c->at.is_account || pep_mode(c->inst) != PEP_OLD))
		event_subscription(c, n, s, "none", false);
	return err;
}

/* ---- subscribers of collections: in jobs ------------------------------------------------------ */

static bool takes(const struct sub *s, int64_t depth, bool is_item)
{
	if (s->is_pending || s->is_silent)
		return false;
	return depth == 0 || ((s->told == TOLD_ALL || s->told == (is_item ? TOLD_ITEMS : TOLD_NODES)) &&
		(s->depth == 0 || depth <= s->depth));
}

/* Whoever has several ways to hear of something hears it once. 1, 0 or an error. */
static int is_next_way(struct call *c, const struct notice *n, const struct sub *s)
{
	struct sub *others;
	uint32_t count = 0;

	if (n->depth != 0 && !takes(s, n->depth, n->is_item))
		return 0;
	for (uint32_t k = 0; k < n->through_n; k++) {
		if (subs_at(c, n->through[k].name, s->jid, &others, &count) < 0)
			return -MK_EAGAIN;
		for (uint32_t m = 0; m < count; m++)
			if (takes(&others[m], n->through[k].depth, n->is_item))
				return 0;
	}
	return 1;
}

static bool is_one_of_several(const struct sub *subs, uint32_t count, uint32_t k)
{
	return (k > 0 && strcmp(subs[k - 1].jid, subs[k].jid) == 0) ||
	       (k + 1 < count && strcmp(subs[k + 1].jid, subs[k].jid) == 0);
}

/* The next page. After an error, n->after still leads to it. */
static int read_targets(struct call *c, const struct node *node, struct notice *n, bool with_pending)
{
	const char *after = n->after;
	enum sub_right *rights = NULL;
	struct sub *subs = NULL;
	uint32_t count = 0;
	int err = n->lacks_barred ? barred_read(c, node, n->arena, &n->barred) : 0;

	n->lacks_barred = err < 0;
	if (err == 0)
		err = subs_read(c, n->node, &after, PAGE, &subs, &count);
	bool *is_told = mk_arena_alloc(c->arena, (count + 1) * sizeof *is_told);
	enum affil *at_source = mk_arena_alloc(c->arena, (count + 1) * sizeof *at_source);

	if (err >= 0)
		err = subs_judge(c, node, subs, count, &rights);
	/* A collection's access model replaces that of its nodes (XEP-0248), but their bans hold. */
	if (err == 0 && n->from != NULL)
		err = affils_of_subs(c, n->from, subs, count, at_source);
	for (uint32_t k = 0; err >= 0 && k < count; k++) {
		if (subs[k].is_pending)
			err = with_pending;
		else if (rights[k] == SUB_LAPSED)
			err = sub_revoke(c, node, &subs[k]);
		else if (rights[k] < SUB_INHERITED || at_source[k] == AFFIL_OUTCAST)
			err = 0;
		else
			err = with_pending || !subs[k].is_silent ? is_next_way(c, n, &subs[k]) : 0;
		is_told[k] = err > 0;
	}
	if (err < 0) {
		n->after = n->after != NULL ? n->after : mk_strdup("");
		return err;
	}
	mk_free(n->after);
	n->after = after != NULL ? mk_strdup(after) : NULL;
	for (uint32_t k = 0; k < count; k++)
		if (is_told[k])
			add_target(c, n, &subs[k], n->is_account || is_one_of_several(subs, count, k));
	return 0;
}

static struct notice *notice_new(struct call *c, const struct node *node, struct mk_stanza **s)
{
	struct notice *n = mk_alloc(sizeof *n);
	const char **groups;

	*n = (struct notice){ .service = mk_jid_ref(c->at.jid), .node = mk_strdup(node->name),
		.message = *s, .is_account = c->at.is_account, .access = node->config.access,
		.arena = mk_arena_new(), .lacks_barred = goes_to_contacts(c, node) };
	*s = NULL;
	groups = mk_arena_alloc(n->arena, (node->config.groups.n + 1) * sizeof *groups);
	for (uint32_t k = 0; k < node->config.groups.n; k++)
		groups[k] = mk_arena_strdup(n->arena, node->config.groups.v[k]);
	n->groups = (struct texts){ groups, node->config.groups.n };
	return n;
}

int event_collect(struct call *c, const struct node *node, struct mk_stanza **s, struct notice **out)
{
	const struct mk_jid *by = c->by;
	struct notice *n = notice_new(c, node, s);
	int err;

	c->by = NULL;
	do
		err = read_targets(c, node, n, true);
	while (err == 0 && n->after != NULL);
	c->by = by;
	*out = n;
	return err;
}

/* ---- contacts -------------------------------------------------------------------------------- */

static void add_contact(const struct mk_roster_item *item, void *arg)
{
	struct notice *n = arg;
	bool is_in = n->access != ACCESS_ROSTER;
	struct mk_jid *jid;

	for (uint32_t k = 0; !is_in && k < item->groups_n; k++)
		for (uint32_t g = 0; !is_in && g < n->groups.n; g++)
			is_in = strcmp(item->groups[k], n->groups.v[g]) == 0;
	if (!is_in || mk_jid_parsez(item->contact, &jid) < 0)
		return;
	MK_PUSH(n->contacts, n->contacts_n) = jid;
}

struct fan {
	struct mk_inst *inst, *blocking_inst;
	const struct mk_entity *e;
	const struct notice *n;
	const struct mk_blocking_svc *blocking;        /* NULL: a service's node, or nobody blocks */
};

static struct fan fan_of(struct mk_inst *i, const struct mk_entity *e, const struct notice *n)
{
	struct fan f = { .inst = i, .e = e, .n = n };

	if (n->is_account && !n->reads_lists)
		f.blocking = mk_service_get(i, "blocking", 1, &f.blocking_inst);
	return f;
}

/* Whether the account's lists let `who` hear of its nodes: 1, 0, or -MK_EAGAIN if they are not in memory. */
static int lists_allow(const struct fan *f, const struct mk_jid *who)
{
	if (f->blocking == NULL)
		return 1;
	return f->blocking->knows(f->blocking_inst, f->n->service, who, MK_BLOCKING_PRESENCE_OUT);
}

/* If the user's block lists hide presence from an address, they hide the user's events too. */
static bool is_blocked(const struct fan *f, const struct mk_jid *who)
{
	int r = lists_allow(f, who);

	/* The lists have changed since the event began: the last ones in memory count. */
	if (r < 0 && f->blocking != NULL && f->e != NULL)
		r = f->blocking->allows(f->blocking_inst, f->e, NULL, who, MK_BLOCKING_PRESENCE_OUT);
	return r == 0;
}

/* Sends the event to a contact, unless the contact already gets it as a subscriber. */
static void to_contact(const struct mk_jid *contact, uint32_t, void *arg)
{
	const struct fan *f = arg;

	for (uint32_t k = 0; k < f->n->n; k++)
		if (mk_jid_eq(f->n->to[k].jid, contact))
			return;
	if (barred_has(&f->n->barred, contact) || is_blocked(f, contact))
		return;
	mk_metric_add(f->inst, NOTIFIED, 1);
	if (mk_str_eq(mk_jid_domain(contact), mk_jid_domain(f->n->service)) ||
	    pep_is_served(f->inst, contact))
		mk_send_paced(f->n->home, f->n->message, contact);
	else
		far_send(f->inst, f->e, contact, f->n->node, f->n->message);
}

/* ---- sending: at the home -------------------------------------------------------------------- */

/* A copy of the event that shares its payload, and may get further headers. is_headline: no server should
 * store it for an offline recipient. */
static struct mk_stanza *copy_of(const struct notice *n, bool is_headline)
{
	struct mk_stanza *s = mk_stanza_derive(n->message);
	struct mk_elem *root = mk_stanza_root(s), *headers = mk_elem_child(root, "headers", NS_SHIM);

	mk_stanza_set_uid(s, mk_uid());
	if (is_headline)
		mk_elem_set(root, "type", "headline");
	if (headers != NULL) {
		mk_elem_remove(root, headers);
		mk_elem_add_copy(root, headers);
	}
	return s;
}

/* A local subscriber's <show/> is checked at the subscriber's home. Others get the event unless their
 * state is known not to match. */
static void to_subscriber(const struct fan *f, const struct target *t)
{
	bool is_served = t->shows != 0 && pep_is_served(f->inst, t->jid);
	int64_t says = t->shows == 0 || is_served ? 0 : f->n->is_account ? far_shows(f->e, t->jid) : t->says;
	struct mk_stanza *s;

	if (says != 0 && (says & t->shows) == 0)
		return;
	mk_metric_add(f->inst, NOTIFIED, 1);
	if (t->subids == NULL && t->shows == 0) {
		mk_send_paced(f->n->home, f->n->message, t->jid);
		return;
	}
	s = copy_of(f->n, t->shows != 0 && !is_served && says == 0);
	add_subids(s, t->subids);
	if (is_served)
		shows_mark(s, t->shows);
	mk_send_paced(f->n->home, s, t->jid);
	mk_stanza_unref(&s);
}

static void send_now(struct mk_inst *i, struct mk_entity *e, struct notice *n)
{
	struct fan f = fan_of(i, e, n);

	for (; n->sent < n->n; n->sent++)
		if (!is_blocked(&f, n->to[n->sent].jid))
			to_subscriber(&f, &n->to[n->sent]);
	for (uint32_t k = 0; !n->lacks_barred && k < n->contacts_n; k++)
		to_contact(n->contacts[k], 0, &f);
}

/* Removes the subscribers and contacts that the account blocks. False: its lists can't be read. */
static bool drop_blocked(struct mk_inst *i, struct mk_store *st, struct notice *n)
{
	uint32_t kept = 0, all = n->n + n->contacts_n;
	const struct mk_jid **others = mk_arena_alloc(mk_store_arena(st), all * sizeof *others + 1);
	bool *allowed = mk_arena_alloc(mk_store_arena(st), all * sizeof *allowed + 1);
	const bool *contact_allowed = allowed + n->n;

	for (uint32_t k = 0; k < all; k++)
		others[k] = k < n->n ? n->to[k].jid : n->contacts[k - n->n];
	if (mk_blocking_check_many(i, st, n->service, others, all, MK_BLOCKING_PRESENCE_OUT, allowed) < 0)
		return false;
	for (uint32_t k = 0; k < n->n; k++) {
		if (allowed[k] || k < n->sent) {
			n->to[kept++] = n->to[k];
		} else {
			mk_jid_unref(&n->to[k].jid);
			mk_free(n->to[k].subids);
		}
	}
	n->n = kept;
	kept = 0;
	for (uint32_t k = 0; k < n->contacts_n; k++) {
		if (contact_allowed[k])
			n->contacts[kept++] = n->contacts[k];
		else
			mk_jid_unref(&n->contacts[k]);
	}
	n->contacts_n = kept;
	return true;
}

static bool read_more(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct notice *n = data;
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	struct node node;
	struct call c;

	if (n->contacts_left && r != NULL &&
	    r->items(ri, st, n->service, MK_ROSTER_FROM, add_contact, n) < 0) {
		while (n->contacts_n > 0)
			mk_jid_unref(&n->contacts[--n->contacts_n]);
		return false;
	}
	n->contacts_left = false;
	if (n->after != NULL) {
		int err = call_begin(&c, i, st, n->service, NULL) ? node_get(&c, n->node, &node) : -MK_ENOENT;

		if (err == -MK_ENOENT) {
			mk_free(n->after);
			n->after = NULL;
		} else if (err < 0 || read_targets(&c, &node, n, false) < 0) {
			return false;
		}
	}
	n->is_read = !n->reads_lists || drop_blocked(i, st, n);
	return n->is_read;
}

static void work(struct mk_inst *i, struct mk_store *st, void *data) { read_more(i, st, data); }

static void go_on(struct mk_inst *i, void *data);
static void send_first(struct mk_inst *i, struct mk_entity *e, struct notice *n);

static void read_next(struct mk_inst *i, struct notice *n)
{
	n->is_read = false;
	if (!n->is_delayed) {
		mk_job(i, work, go_on, n);
		return;
	}
	/* The account may change its lists, or go offline, while the event waits. */
	n->reads_lists = n->is_account;
	mk_job_retried(i, read_more, go_on, n);
}

static struct queue *queue_of(const struct notice *n)
{
	return MK_MAP_GET(&queues, mk_jid_bare(n->home), struct queue, item);
}

static void log_loss(struct mk_inst *i, const struct notice *n)
{
	mk_log(i, MK_WARN, "some subscribers were not notified", "service=%s node=%s",
		mk_jid_full(n->service), n->node);
}

/* Takes n. */
static void enqueue(struct mk_inst *i, struct notice *n)
{
	struct queue *q = queue_of(n);

	n->is_delayed = true;
	if (q == NULL) {
		q = mk_alloc(sizeof *q);
		*q = (struct queue){ .home = mk_jid_ref(n->home), .last = n, .n = 1 };
		mk_map_add(&queues, &q->item, mk_jid_bare(q->home));
		read_next(i, n);
	} else if (q->n < QUEUE_MAX) {
		q->last->next = n;
		q->last = n;
		q->n++;
	} else {
		log_loss(i, n);
		notice_free(n);
	}
}

/* Frees n, and goes on with the event that has waited for it. */
static void finish(struct mk_inst *i, struct notice *n)
{
	struct queue *q = n->is_delayed ? queue_of(n) : NULL;
	struct notice *next = n->next;

	notice_free(n);
	if (q != NULL && next != NULL) {
		q->n--;
		if (next->has_begun)
			read_next(i, next);
		else
			send_first(i, mk_entity_find(next->home), next);
	} else if (q != NULL) {
		mk_map_remove(&queues, &q->item.node);
		if (queues.count == 0)
			mk_map_fini(&queues);
		mk_jid_unref(&q->home);
		mk_free(q);
	}
}

static void go_on(struct mk_inst *i, void *data)
{
	struct notice *n = data;
	struct mk_entity *held = n->held;

	if (n->is_read) {
		send_now(i, n->is_delayed ? mk_entity_find(n->home) : held, n);
		forget_sent(n);
	}
	if (n->is_read && n->after != NULL) {
		read_next(i, n);
		return;
	}
	n->held = NULL;
	if (!n->is_read && n->is_delayed)
		log_loss(i, n);
	if (n->is_read || n->is_delayed)
		finish(i, n);
	else
		enqueue(i, n);
	if (held != NULL)
		mk_entity_release(held);
}

static void send_first(struct mk_inst *i, struct mk_entity *e, struct notice *n)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	struct fan f = fan_of(i, e, n);

	n->has_begun = true;
	if (n->is_account) {
		to_contact(n->home, 0, &f);
		n->reads_lists = lists_allow(&f, n->home) < 0;
		n->contacts_left = n->access <= ACCESS_ROSTER && r != NULL;
		if (n->access < ACCESS_ROSTER && r != NULL && !n->reads_lists && !n->lacks_barred &&
		    r->each(ri, e, MK_ROSTER_FROM, to_contact, &f))
			n->contacts_left = false;
	}
	if (!n->reads_lists)
		send_now(i, e, n);
	if (n->after == NULL && !n->contacts_left && n->sent == n->n) {
		finish(i, n);
		return;
	}
	n->held = n->is_delayed ? NULL : e;
	if (n->held != NULL)
		mk_entity_hold(e);
	read_next(i, n);
}

static void begin(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *bare, void *data)
{
	struct notice *n = data;

	n->home = mk_jid_ref(bare);
	if (queue_of(n) != NULL)
		enqueue(i, n);
	else
		send_first(i, e, n);
}

static void drop(void *data)
{
	notice_free(data);
}

/* Hands the notice to the node's home, which owns it from now on. */
static void post(struct call *c, struct notice *n)
{
	struct mk_jid *home = n->is_account ? mk_jid_ref(n->service)
		: mk_claim_entity(n->service, mk_strz(n->from != NULL ? n->from : n->node));

	mk_entity_post(c->inst, home, begin, n, drop);
	mk_jid_unref(&home);
}

void event_post(struct call *c, struct notice **notice, bool is_true)
{
	if (*notice != NULL && is_true)
		post(c, *notice);
	else if (*notice != NULL)
		notice_free(*notice);
	*notice = NULL;
}

/* Whoever hears of the event through one of these collections is left out of n. Leaves room for one more. */
static void yield_to(struct notice *n, const struct above *above, uint32_t count)
{
	const struct mk_elem *event = mk_elem_child(mk_stanza_elem(n->message), "event", NS_EVENT);
	const struct mk_elem *what = mk_elem_first(event);

	n->is_item = mk_elem_is(what, "items", NS_EVENT) || mk_elem_is(what, "purge", NS_EVENT);
	n->through = mk_arena_alloc(n->arena, (count + 1) * sizeof *n->through);
	for (uint32_t k = 0; k < count; k++)
		n->through[n->through_n++] = (struct above){ mk_arena_strdup(n->arena, above[k].name),
			above[k].depth };
}

static void tell_collection(struct call *c, const struct node *node, const struct above *above, uint32_t k,
	const struct mk_stanza *event)
{
	const struct mk_elem *what = mk_elem_first(mk_elem_child(mk_stanza_elem(event), "event", NS_EVENT));
	struct node collection = { .name = above[k].name };
	struct mk_stanza *s;
	struct notice *n;

	if (mk_stanza_from_elem(mk_stanza_elem(event), &s) < 0)
		return;
	add_header(s, "Collection", mk_strz(collection.name));
	n = notice_new(c, &collection, &s);
	n->from = mk_arena_strdup(n->arena, node->name);
	n->depth = above[k].depth;
	yield_to(n, above, k);
	/* The node's own subscribers are not told of its place in a collection. */
	if (!mk_elem_is(what, "collection", NS_EVENT) && !mk_workaround(c->inst, &wa_collections))
		n->through[n->through_n++] = (struct above){ n->from, 0 };
	/* If either read fails, the home repeats both. */
	if (node_get(c, above[k].name, &collection) == 0)
		read_targets(c, &collection, n, false);
	else
		n->after = mk_strdup("");
	if (n->n == 0 && n->after == NULL)
		notice_free(n);
	else
		post(c, n);
}

void event_collections(struct call *c, const struct node *node, const struct mk_stanza *s)
{
	struct above *above = NULL;
	uint32_t count = 0;

	if (above_read(c, node, &above, &count) < 0)
		mk_log(c->inst, MK_WARN, "subscribers of collections were not notified", "service=%s node=%s",
			mk_jid_full(c->at.jid), node->name);
	for (uint32_t k = 0; k < count; k++)
		tell_collection(c, node, above, k, s);
}

void event_collection(struct call *c, const struct node *node, const char *collection,
	const struct mk_stanza *s)
{
	const struct node only = { .name = node->name, .config.collections = { &collection, 1 } };

	event_collections(c, &only, s);
}

void event_send(struct call *c, const struct node *node, struct mk_stanza **s)
{
	const struct mk_jid *by = c->by;
	struct above *above = NULL;
	uint32_t count = 0;
	struct notice *n;

	if (!node->config.notifies) {
		mk_stanza_unref(s);
		return;
	}
	event_collections(c, node, *s);
	n = notice_new(c, node, s);
	/* A subscriber of both a leaf and its collection gets the collection's event from MongooseIM. */
	if (mk_workaround(c->inst, &wa_collections) && above_read(c, node, &above, &count) == 0)
		yield_to(n, above, count);
	c->by = NULL;
	read_targets(c, node, n, false);       /* if that fails, the home reads the page */
	c->by = by;
	post(c, n);
}

/* ---- to one, or to owners: in jobs ----------------------------------------------------------- */

struct mk_stanza *event_of_item(struct call *c, const struct node *n, const struct item *item)
{
	struct mk_elem *items;
	struct mk_stanza *s = event_new(c, n, "items", &items);

	item_elem(mk_stanza_arena(s), items, n, item, n->config.has_payloads);
	mk_delay_add(mk_stanza_root(s), MK_STR_NONE, mk_uid_time(item->seq));
	if (c->at.is_account)
		crossing_mark(s, CROSSING_LAST, n->name, item->seq);
	return s;
}

int event_of_last(struct call *c, const struct node *n, struct mk_stanza **out)
{
	struct item item;
	int err = n->last == 0 || n->last < oldest_seq(n) ? -MK_ENOENT : item_at(c, n->name, n->last, &item);

	*out = err == 0 ? event_of_item(c, n, &item) : NULL;
	return err == -MK_ENOENT ? 0 : err;
}

int event_last_now(struct call *c, const struct node *n, const struct mk_jid *to, const char *subid)
{
	struct mk_stanza *s = NULL;
	int err = n->config.send_last != LAST_NEVER ? may_read(c, n, to, BY_EVENT) : REFUSED;

	if (err == 0)
		err = event_of_last(c, n, &s);
	if (s == NULL)
		return err == REFUSED ? 0 : err;
	if (c->at.is_account) {
		add_subids(s, subid);
		crossing_unmark(s);
	}
	mk_send_to(s, to);
	mk_stanza_unref(&s);
	return 0;
}

void event_last(struct call *c, const struct node *n, const struct mk_jid *to, const char *subid)
{
	if (event_last_now(c, n, to, subid) < 0)
		last_send_later(c->inst, c->at.jid, n->name, to, subid);
}

static bool may_tell(struct call *c, const char *jid)
{
	int r = accepts_asker(c, jid);

	if (r < 0)
		mk_log(c->inst, MK_WARN, "a user whose block list can't be read is not notified", "user=%s",
			jid);
	return r > 0;
}

void send_to_owners(struct call *c, const struct node *n, struct mk_stanza *s)
{
	struct affiliate *a;
	struct mk_jid *jid;
	uint32_t count = 0;
	enum affil creator = AFFIL_NONE;

	if (c->at.is_account) {
		mk_send_to(s, c->at.jid);
		return;
	}
	if (n->creator != NULL && affil_of(c, n, mk_strz(n->creator), &creator) == 0 &&
	    creator == AFFIL_OWNER && may_tell(c, n->creator) &&
	    mk_jid_parsez(n->creator, &jid) == 0) {
		mk_send_to(s, jid);
		mk_jid_unref(&jid);
	}
	if (affils_read(c, n->name, NULL, &a, &count) < 0) {
		mk_log(c->inst, MK_WARN, "the owners of a node were not notified", "node=%s", n->name);
		return;
	}
	for (uint32_t k = 0; k < count; k++)
		if (a[k].affil == AFFIL_OWNER && !mk_streq(a[k].jid, n->creator) &&
		    may_tell(c, a[k].jid) && mk_jid_parsez(a[k].jid, &jid) == 0) {
			mk_send_to(s, jid);
			mk_jid_unref(&jid);
		}
}

void event_subscription(struct call *c, const struct node *n, const struct sub *sub, const char *state,
	bool is_own)
{
	struct mk_elem *e;
	struct mk_stanza *s = event_new(c, n, "subscription", &e);
	struct mk_jid *jid;

	mk_elem_set(e, "jid", sub->jid);
	mk_elem_set(e, "subid", sub->subid);
	mk_elem_set(e, "subscription", state);
	if (!is_own && may_tell(c, sub->jid) && mk_jid_parsez(sub->jid, &jid) == 0) {
		mk_send_to(s, jid);
		mk_jid_unref(&jid);
	}
	if (n->config.tells_subs)
		send_to_owners(c, n, s);
	mk_stanza_unref(&s);
}

/* ---- other plugins --------------------------------------------------------------------------- */

struct news {
	struct call *c;
	enum mk_pubsub_event what;
	const char *node;
	const struct mk_pubsub_item *item;
};

static bool tell_watcher(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_pubsub_watch_svc *w = fns;
	const struct news *n = arg;
	const struct call *c = n->c;
	const struct mk_jid *by = c->by != NULL ? c->by : c->at.jid;
	struct mk_jid *full = NULL;

	if (!w->wants(giver, c->at.jid, n->node))
		return true;
	/* A gateway asks from the account's bare address, which watchers would take for a plugin's copy. */
	if (c->request != NULL && c->by != NULL && mk_jid_eq(by, c->at.jid) &&
	    mk_jid_make(mk_jid_local(by), mk_jid_domain(by), MK_STR("delegate"), &full) == 0)
		by = full;
	w->changed(giver, c->st, n->what, c->at.jid, n->node, n->item, by);
	mk_jid_unref(&full);
	return true;
}

void tell_watchers(struct call *c, enum mk_pubsub_event what, const char *node, const struct item *item,
	const struct mk_elem *payload)
{
	struct mk_pubsub_item told = { .size = sizeof told, .payload = payload };
	struct news n = { c, what, node, item != NULL ? &told : NULL };

	if (item != NULL) {
		told.id = item->id;
		told.is_first = item->is_first;
		told.publisher = item->publisher;
		told.time_ms = mk_uid_time(item->seq);
	}
	mk_service_each(c->inst, c->at.domain, "pubsub-watch", 1, tell_watcher, &n);
}

static bool tell_access_watcher(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_pubsub_access_watch_svc *w = fns;
	const struct news *n = arg;

	w->changed(giver, n->c->st, n->c->at.jid, n->node);
	return true;
}

void tell_access_watchers(struct call *c, const char *node)
{
	mk_service_each(c->inst, c->at.domain, "pubsub-access-watch", 1, tell_access_watcher,
		&(struct news){ .c = c, .node = node });
}
