/*
 * pubsub/disco.c - service discovery of nodes and items (XEP-0060 5.1 to 5.5, XEP-0163 6)
 *
 * The core reports the features of a service or an account. Nodes are in storage, so a job adds
 * them. Only those are shown that the asker may read or ask to subscribe to. A stranger who asks an
 * account about anything else gets the same answer as if there were no such account.
 */
#include "pubsub.h"

#include <inttypes.h>
#include <meerkat/svc/disco.h>
#include <meerkat/svc/roster.h>
#include <stdio.h>

#include "../lib/first-giver/first_giver.h"

#define NS_INFO  "http://jabber.org/protocol/disco#info"
#define NS_ITEMS "http://jabber.org/protocol/disco#items"
enum { MOST = 1000 /* nodes or items in one answer */, MOST_COUNTED = 10000 /* subscribers */ };

/* ---- what there is to tell: in jobs ---------------------------------------------------------- */

static int may_see(struct call *c, const struct node *n, bool *out)
{
	bool is_pending;
	struct who w;
	int err = who_asks(c, n, &w);

	*out = err == 0 && (who_may_read(&n->config, &w) == NULL ||
		who_may_subscribe(&n->config, &w, &is_pending) == NULL);
	return err;
}

static int add_node(struct call *c, const struct node *n, struct mk_elem *query, bool *is_seen)
{
	struct mk_elem *item;
	int err = may_see(c, n, is_seen);

	if (err < 0 || !*is_seen)
		return err;
	item = mk_elem_add(query, "item", NULL);
	mk_elem_set(item, "jid", mk_jid_full(c->at.jid));
	mk_elem_set(item, "node", n->name);
	mk_elem_set(item, "name", n->config.title);
	return 0;
}

/* Nodes of the service, or those in a collection (XEP-0248 5.2). */
static int read_nodes(struct call *c, const struct node *collection, const char *after, uint32_t limit,
	struct node **out, uint32_t *n_out, bool *more_out)
{
	const char **names = NULL;
	uint32_t n = 0;
	int err;

	if (collection == NULL)
		return nodes_read(c, NULL, after, limit, out, n_out, more_out);
	err = children_read(c, collection->name, after, limit, &names, &n, more_out);
	*out = mk_arena_alloc(c->arena, (n + 1) * sizeof **out);
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		err = node_get(c, names[k], &(*out)[*n_out]);
		*n_out += err == 0;
		if (err == -MK_ENOENT)
			err = 0;
	}
	return err;
}

static bool is_at_top(struct call *c, const struct node *n)
{
	return n->config.collections.n == 0 && hometree_parent(c, n->name) == NULL;
}

static int add_nodes(struct call *c, const struct node *collection, struct mk_elem *query)
{
	struct mk_rsm rsm = { .size = sizeof rsm };
	const char *first = NULL, *last = NULL, *after = NULL;
	struct node *nodes = NULL;
	uint32_t n = 0, limit = MOST;
	bool more = false;
	int err = mk_rsm_read(c->request, &rsm);

	if (err != 0)
		return refuse(c, (uint16_t)err, NULL, NULL);
	if (rsm.max >= 0 && rsm.max < MOST)
		limit = (uint32_t)rsm.max;
	if (rsm.after.n != 0)
		after = mk_arena_strndup(c->arena, rsm.after.p, rsm.after.n);
	/* At an account, a page names no hidden node, not even as its cursor. */
	while (err == 0 && limit > 0) {
		n = 0;
		err = read_nodes(c, collection, after, limit, &nodes, &n, &more);
		for (uint32_t k = 0; err == 0 && k < n; k++) {
			bool is_seen = false;

			if (collection != NULL || is_at_top(c, &nodes[k]))
				err = add_node(c, &nodes[k], query, &is_seen);
			after = nodes[k].name;
			if (!is_seen && c->at.is_account)
				continue;
			last = after;
			first = first != NULL ? first : last;
			limit--;
		}
		if (!more || !c->at.is_account)
			break;
	}
	if (err == 0 && (more || rsm.is_given))
		mk_rsm_write(query, mk_strz(first), mk_strz(last), -1, -1);
	return err;
}

/* Without a page that is asked for, the newest. */
static int add_item_page(struct call *c, const struct node *n, struct mk_elem *query)
{
	struct mk_rsm rsm = { .size = sizeof rsm };
	struct span s = { .after = oldest_seq(n), .limit = MOST, .omits_payloads = true };
	struct item *items = NULL;
	uint32_t count = 0;
	bool more = false;
	int err = mk_rsm_read(c->request, &rsm);

	if (err != 0 || rsm.index >= 0)
		return refuse(c, err != 0 ? (uint16_t)err : MK_ERR_FEATURE_NOT_IMPLEMENTED, NULL, NULL);
	s.backward = !rsm.is_given || rsm.backward;
	if (rsm.max >= 0 && rsm.max < MOST)
		s.limit = (uint32_t)rsm.max;
	err = place_of_id(c, n->name, rsm.after, &s.after);
	if (err == 0)
		err = place_of_id(c, n->name, rsm.before, &s.before);
	if (err == 0 && s.limit > 0)
		err = items_read(c, n->name, &s, &items, &count, &more);
	if (err < 0)
		return err;
	for (uint32_t k = 0; k < count; k++) {
		struct mk_elem *item = mk_elem_add(query, "item", NULL);
		mk_elem_set(item, "jid", mk_jid_full(c->at.jid));
		mk_elem_set(item, "name", items[s.backward ? count - 1 - k : k].id);
	}
	if (more || rsm.is_given)
		mk_rsm_write(query, count > 0 ? mk_strz(items[s.backward ? count - 1 : 0].id) : MK_STR_NONE,
			count > 0 ? mk_strz(items[s.backward ? 0 : count - 1].id) : MK_STR_NONE,
			-1, n->items);
	return 0;
}

struct branches { const char *parent; struct mk_elem *query; uint32_t n; };

static int add_branch(struct call *c, const struct node *n, void *arg)
{
	struct branches *b = arg;
	bool is_seen = false;
	int err = mk_streq(hometree_parent(c, n->name), b->parent) ? add_node(c, n, b->query, &is_seen) : 0;

	b->n += is_seen;
	return err < 0 ? err : b->n == MOST;
}

static int add_items(struct call *c, const struct node *n, struct mk_elem *query)
{
	int err = may_read(c, n, c->by, BY_REQUEST);

	if (err == 0)
		err = hometree_each_below(c, n->name, add_branch, &(struct branches){ n->name, query, 0 });
	if (err == 0 && n->config.node_type == TYPE_COLLECTION)
		return add_nodes(c, n, query);
	return err == 0 ? add_item_page(c, n, query) : err;
}

/* Left out where there are too many to count them at each request, and where some may still wait for
 * approval. */
static int add_subscribers(struct call *c, const struct node *n, struct mk_elem *form)
{
	uint64_t count = 0;
	char text[24];
	int err = n->config.access == ACCESS_AUTHORIZE ? 0 : subs_count(c, n->name, MOST_COUNTED, &count);

	if (err < 0 || n->config.access == ACCESS_AUTHORIZE || count >= MOST_COUNTED)
		return err;
	snprintf(text, sizeof text, "%" PRIu64, count);
	mk_form_add_field(form, "pubsub#num_subscribers", "text-single", NULL, text);
	return 0;
}

static int add_info(struct call *c, const struct node *n, struct mk_elem *query)
{
	struct mk_elem *e = mk_elem_add(query, "identity", NULL), *x;
	struct affiliate *a;
	uint32_t count = 0;
	char time[32];
	int err;

	mk_elem_set(e, "category", "pubsub");
	mk_elem_set(e, "type", n->config.node_type == TYPE_COLLECTION ? "collection" : "leaf");
	mk_elem_set(mk_elem_add(query, "feature", NULL), "var", NS_PUBSUB);
	x = mk_form_add(query, "result", FORM_META);
	config_meta(x, &n->config);
	mk_time_format(time, n->created_ms);
	if (n->created_ms != 0)
		mk_form_add_field(x, "pubsub#creation_date", "text-single", NULL, time);
	if (c->at.is_account) {
		mk_form_add_field(x, "pubsub#owner", "jid-multi", NULL, mk_jid_full(c->at.jid));
		return 0;
	}
	mk_form_add_field(x, "pubsub#creator", "jid-single", NULL, n->creator);
	err = add_subscribers(c, n, x);
	if (err == 0)
		err = affils_read(c, n->name, NULL, &a, &count);
	for (enum affil of = AFFIL_OWNER; err == 0 && of >= AFFIL_PUBLISHER; of--) {
		bool by_right = of == AFFIL_OWNER && n->creator != NULL;
		struct mk_elem *f = mk_form_add_field(x, of == AFFIL_OWNER ? "pubsub#owner"
			: "pubsub#publisher", "jid-multi", NULL, NULL);
		for (uint32_t k = 0; k < count; k++) {
			by_right = by_right && !mk_streq(a[k].jid, n->creator);
			if (a[k].affil == of)
				mk_form_add_value(f, mk_strz(a[k].jid));
		}
		if (by_right)
			mk_form_add_value(f, mk_strz(n->creator));
	}
	return err;
}

static int add_all(struct call *c, struct mk_elem *query)
{
	const char *name = mk_elem_attr_nonempty(query, "node");
	bool items = mk_streq(mk_elem_xmlns(query), NS_ITEMS), is_seen;
	struct node n;
	int err;

	if (name == NULL || (c->at.is_account && pep_mode(c->inst) == PEP_OLD))    /* which ignores it */
		return items ? add_nodes(c, NULL, query) : 0;
	/* MongooseIM lists no items of a PEP node. */
	if (items && c->at.is_account && mk_workaround(c->inst, &wa_discovery))
		return refuse(c, MK_ERR_ITEM_NOT_FOUND, NULL, NULL);
	err = node_find(c, name, &n);
	if (err == 0)
		err = may_see(c, &n, &is_seen);
	if (err == 0 && !is_seen)
		return refuse(c, MK_ERR_ITEM_NOT_FOUND, NULL, NULL);
	if (err < 0)
		return err;
	return items ? add_items(c, &n, query) : add_info(c, &n, query);
}

/* ---- a service ------------------------------------------------------------------------------- */

static int service_work(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_elem *query = *mk_iq_data(r);
	struct call c;
	int err;

	if (!call_begin(&c, i, st, mk_iq_to(r), mk_iq_from(r))) {
		mk_iq_error(r, MK_ERR_SERVICE_UNAVAILABLE, NULL);
		return 0;
	}
	c.request = mk_iq_payload(r);
	err = add_all(&c, query);
	if (err == REFUSED)
		mk_iq_error(r, c.refusal.error, NULL);
	else if (err == 0)
		mk_iq_result(r, query);
	return err == REFUSED ? 0 : err;
}

static enum mk_verdict on_service(struct mk_inst *i, struct mk_iq_req *r)
{
	const char *xmlns = mk_elem_xmlns(mk_iq_payload(r));
	const char *node = mk_elem_attr_nonempty(mk_iq_payload(r), "node");
	struct mk_elem *query = mk_elem_new(mk_iq_arena(r), "query", xmlns);

	mk_elem_set(query, "node", node);
	mk_disco_fill(i, MK_DISCO_SERVICE, mk_streq(xmlns, NS_ITEMS), mk_iq_to(r), node, mk_iq_from(r),
		query);
	if (mk_elem_first(query) != NULL || (node == NULL && mk_streq(xmlns, NS_INFO))) {
		mk_iq_result(r, query);    /* also the nodes of other plugins: commands */
		return MK_DONE;
	}
	*mk_iq_data(r) = query;
	return mk_iq_job(r, service_work);
}

/* ---- an account ------------------------------------------------------------------------------ */

/* query is in answer, and has what other plugins tell contacts. */
struct question { struct mk_stanza *request, *answer; struct mk_elem *query; struct mk_jid *account; };

static int is_contact(struct call *c, bool *out)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(c->inst, "roster", 1, &ri);
	struct mk_jid *asker = mk_jid_to_bare(c->by);
	struct mk_roster_item item = { .flags = 0 };
	int err = 0;

	*out = mk_jid_eq(asker, c->at.jid);
	if (!*out && r != NULL)
		err = r->get(ri, c->st, c->at.jid, asker, &item);
	*out |= err == 0 && (item.flags & MK_ROSTER_FROM) != 0;
	mk_jid_unref(&asker);
	return err == -MK_ENOENT ? 0 : err;
}

static void account_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct question *q = data;
	bool knows_him = false;
	struct call c;
	int err;

	if (!call_begin(&c, i, st, q->account, mk_stanza_from(q->request))) {
		mk_stanza_unref(&q->answer);
		return;
	}
	c.request = mk_elem_first(mk_stanza_elem(q->request));
	err = is_contact(&c, &knows_him);
	while (!knows_him && mk_elem_first(q->query) != NULL)
		mk_elem_remove(q->query, mk_elem_first(q->query));
	if (err == 0 && !knows_him && pep_mode(i) == PEP_OLD && mk_elem_is(q->query, NULL, NS_INFO))
		err = REFUSED;
	if (err == 0)
		err = add_all(&c, q->query);
	/* XEP-0030 8: an account that does not exist has an empty list of items, also at a node. */
	if (err == 0 ||
	    (err == REFUSED && !knows_him && mk_elem_is(q->query, NULL, NS_ITEMS) &&
	     !mk_workaround(c.inst, &wa_discovery)))
		return;
	mk_stanza_unref(&q->answer);
	q->answer = mk_stanza_error(q->request, err != REFUSED ? MK_ERR_INTERNAL_SERVER_ERROR
		: knows_him ? c.refusal.error : MK_ERR_SERVICE_UNAVAILABLE, NULL);
}

static void account_done(struct mk_inst *, void *data)
{
	struct question *q = data;

	if (q->answer == NULL)
		q->answer = mk_stanza_error(q->request, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	mk_send(&q->answer);
	mk_stanza_unref(&q->request);
	mk_jid_unref(&q->account);
	mk_free(q);
}

/* Handles discovery requests about an account's nodes, unless those are another plugin's. */
static bool on_account(struct mk_inst *i, struct mk_stanza *s, const struct mk_jid *to)
{
	const struct mk_elem *query = mk_elem_first(mk_stanza_elem(s));
	bool items = mk_elem_is(query, "query", NS_ITEMS);
	const char *node = mk_elem_attr_nonempty(query, "node");
	struct mk_inst *giver;
	struct question *q;

	if (mk_jid_local(to).n == 0 || mk_stanza_type(s) != MK_TYPE_GET || mk_stanza_from(s) == NULL ||
	    (!items && (node == NULL || !mk_elem_is(query, "query", NS_INFO))))
		return false;
	const struct mk_disco_svc *disco = node != NULL
		? service_at(mk_jid_domain(to), "disco", &giver) : NULL;

	if (disco != NULL && disco->knows(giver, to, node, items, mk_stanza_from(s)))
		return false;
	q = mk_alloc(sizeof *q);
	*q = (struct question){ .request = mk_stanza_ref(s), .account = mk_jid_to_bare(to),
		.answer = mk_stanza_new(MK_IQ, "result", mk_stanza_to(s), mk_stanza_from(s)) };
	mk_stanza_set_id(q->answer, mk_stanza_id(s));
	q->query = mk_elem_add(mk_stanza_root(q->answer), "query", items ? NS_ITEMS : NS_INFO);
	mk_elem_set(q->query, "node", node);
	if (items ? node == NULL : pep_mode(i) == PEP_OLD)
		mk_disco_fill(i, MK_DISCO_ACCOUNT, items, q->account, NULL, mk_stanza_from(s), q->query);
	mk_job(i, account_work, account_done, q);
	return true;
}

/* ---- features -------------------------------------------------------------------------------- */

static const char *const everywhere[] = { "auto-create", "config-node", "config-node-max",
	"create-and-configure", "create-nodes", "delete-items", "delete-nodes", "instant-nodes", "item-ids",
	"leased-subscription", "manage-subscriptions", "member-affiliation", "meta-data",
	"modify-affiliations", "multi-items", "outcast-affiliation", "persistent-items", "publish",
	"publish-node-full", "publish-only-affiliation", "publish-options", "publisher-affiliation",
	"purge-nodes", "retract-items", "retrieve-affiliations", "retrieve-default",
	"retrieve-default-sub", "retrieve-items", "retrieve-subscriptions", "rsm", "subscribe",
	"subscription-notifications", "subscription-options" };
static const char *const at_accounts[] = { "access-presence", "auto-subscribe", "filtered-notifications",
	"last-published", "presence-notifications", "presence-subscribe", "pubsub-on-a-jid" };

static int announce(struct mk_inst *i, uint32_t where, const char *const *v, size_t n)
{
	char var[128] = NS_PUBSUB "#";
	int err = 0;

	for (size_t k = 0; k < n && err == 0; k++) {
		memcpy(var + sizeof NS_PUBSUB, v[k], strlen(v[k]) + 1);
		err = mk_disco_feature(i, where, var);
	}
	return err;
}

/* What MongooseIM announces besides, for the service, the server and accounts. */
static void mongooseim_info(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	struct mk_elem *e;

	if (node != NULL || about == NULL || !mk_workaround(i, &wa_discovery))
		return;
	if (mk_claim_domain(about).n == 0) {
		mk_elem_set(mk_elem_add(query, "feature", NULL), "var",
			mk_jid_local(about).n != 0 ? NS_PUBSUB "#access-open" : NS_PUBSUB);
		return;
	}
	if (pep_mode(i) == PEP_NO)
		return;
	e = mk_elem_add(query, "identity", NULL);
	mk_elem_set(e, "category", "pubsub");
	mk_elem_set(e, "type", "pep");
}

static int accounts_start(struct mk_inst *i)
{
	/* Pidgin and older versions of Psi look for it at the domain. */
	int err = mk_disco_identity(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, "pubsub", "pep", NULL);

	if (err == 0)
		err = announce(i, MK_DISCO_ACCOUNT, at_accounts, sizeof at_accounts / sizeof *at_accounts);
	return err == 0 ? mk_iq_divert(i, on_account) : err;
}

int disco_start(struct mk_inst *i)
{
	static const char *const at_services[] = { "access-open", "collections", "get-pending",
		"multi-collections", "multi-subscribe" };
	const uint32_t all = MK_DISCO_SERVICE | (pep_mode(i) != PEP_NO ? MK_DISCO_ACCOUNT : 0);
	const struct pubsub_conf *conf = mk_inst_conf(i);
	int err = mk_disco_identity(i, MK_DISCO_SERVICE, "pubsub", "service", NULL);

	if (err == 0 && conf->push_nodes != PUSH_NODES_NO)
		err = mk_disco_identity(i, MK_DISCO_SERVICE, "pubsub", "push", NULL);
	if (err == 0)
		err = mk_disco_feature(i, all, NS_PUBSUB);
	if (err == 0)
		err = announce(i, all, everywhere, sizeof everywhere / sizeof *everywhere);
	if (err == 0)
		err = announce(i, MK_DISCO_SERVICE, at_services, sizeof at_services / sizeof *at_services);
	if (err == 0)
		err = mk_disco_extend(i, all | MK_DISCO_HOST, false, mongooseim_info);
	for (int k = 0; err == 0 && k < 2; k++) {
		const struct mk_iq iq = { .size = sizeof iq, .xmlns = k == 0 ? NS_INFO : NS_ITEMS,
			.name = "query", .flags = MK_IQ_SERVICE | MK_IQ_GET | MK_IQ_UNORDERED,
			.fn = on_service };
		err = mk_iq_handle(i, &iq);
	}
	return err == 0 && pep_mode(i) != PEP_NO ? accounts_start(i) : err;
}
