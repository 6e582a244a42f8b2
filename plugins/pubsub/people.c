/*
 * pubsub/people.c - what a subscriber does (XEP-0060 5.6, 5.7 and 6.1 to 6.4); in jobs
 *
 * At a service, an address may have several subscriptions to a node, with different options. Then requests
 * have to name one by its id.
 */
#include "pubsub.h"

#include "tie.h"

enum { MOST_AT_NODE = 16 };            /* subscriptions of one address          */

struct mk_elem *sub_elem(struct mk_elem *parent, const struct sub *s, const char *state)
{
	struct mk_elem *e = mk_elem_add(parent, "subscription", NULL);

	mk_elem_set(e, "node", s->node);
	mk_elem_set(e, "jid", s->jid);
	mk_elem_set(e, "subid", s->subid);
	mk_elem_set(e, "subscription", state != NULL ? state : s->is_pending ? "pending" : "subscribed");
	return e;
}

enum origin sub_origin(const struct call *c, const struct sub *s)
{
	return mk_str_eq(sub_user(s), mk_jid_bare(c->by)) ? ORIGIN_SUBSCRIBER : ORIGIN_OWNER;
}

int sub_keep(struct call *c, const struct node *n, const struct sub *s)
{
	int err = s->is_temporary || n->config.is_temporary ? tie(c, n->name, s->jid) : 0;

	return err == 0 ? sub_put(c, s) : err;
}

/* ---- subscribing (6.1) ----------------------------------------------------------------------- */

struct mk_stanza *approval_new(struct call *c, const struct node *n, const struct sub *s)
{
	struct mk_stanza *m = mk_stanza_new(MK_MESSAGE, NULL, c->at.jid, NULL);
	struct mk_str text = mk_strz(mk_arena_printf(c->arena, "%s would like to subscribe to %s.", s->jid,
		n->name));
	struct mk_elem *x;
	char id[40];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(m, id);
	/* With a body, the message is stored for an offline owner. */
	mk_elem_add_text(mk_stanza_root(m), "body", NULL, text);
	x = mk_form_add(mk_stanza_root(m), "form", FORM_APPROVAL);
	mk_elem_add_text(x, "title", NULL, MK_STR("Subscription request"));
	mk_elem_add_text(x, "instructions", NULL, text);
	mk_form_add_field(x, "pubsub#subid", "hidden", NULL, s->subid);
	mk_form_add_field(x, "pubsub#node", "text-single", "Node", n->name);
	mk_form_add_field(x, "pubsub#subscriber_jid", "jid-single", "Subscriber", s->jid);
	mk_form_add_field(x, "pubsub#allow", "boolean", "Allow the subscription", "0");
	return m;
}

/* The address in 'jid', prepared; refused with this condition if it is not the requester's. */
static int own_jid(struct call *c, const struct mk_elem *e, uint16_t error, const char *condition,
	const char **out)
{
	const char *text = mk_elem_attr(e, "jid");
	struct mk_jid *jid = NULL;
	bool is_own;

	if (text == NULL || mk_jid_parsez(text, &jid) < 0)
		return refuse(c, MK_ERR_BAD_REQUEST, text == NULL && error != MK_ERR_BAD_REQUEST
			? "jid-required" : "invalid-jid", NULL);
	is_own = mk_jid_bare_eq(jid, c->by) || is_admin(c);
	*out = mk_arena_strdup(c->arena, mk_jid_full(jid));
	mk_jid_unref(&jid);
	return is_own ? 0 : refuse(c, error, condition, NULL);
}

static int count_mine(struct call *c)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);
	struct sub *subs;
	uint32_t n = 0;
	int err = subs_of(c, NULL, mk_jid_bare(c->by), &subs, &n);

	return err == 0 && n >= conf->max_subscriptions
		? refuse(c, MK_ERR_POLICY_VIOLATION, "too-many-subscriptions", NULL) : err;
}

static int count_subscribers(struct call *c, const struct node *n)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);
	uint32_t most = (uint32_t)conf->max_subscribers;
	uint64_t count = 0;
	int err;

	if (most == 0)
		return 0;
	err = subs_count(c, n->name, most, &count);
	return err == 0 && count >= most ? refuse(c, MK_ERR_NOT_ALLOWED, "closed-node", NULL) : err;
}

/* Adds the subscription s, whose options are already set. */
static int add_sub(struct call *c, const struct node *n, struct sub *s)
{
	struct who w;
	char subid[40];
	int err = who_asks(c, n, &w);

	if (err < 0)
		return err;
	const struct refusal *no = who_may_subscribe(&n->config, &w, &s->is_pending);
	if (no != NULL)
		return refuse_as(c, no);
	err = count_mine(c);
	if (err == 0)
		err = count_subscribers(c, n);
	if (err < 0)
		return err;
	mk_token(subid, sizeof subid, 16);
	s->subid = mk_arena_strdup(c->arena, subid);
	s->origin = sub_origin(c, s);
	return sub_keep(c, n, s);
}

/* 6.1.6: if a subscription of the address will do for s, s becomes that one, and has an id then.
 * has_options: else any will do. */
static int find_same(struct call *c, const struct node *n, bool has_options, struct sub *s)
{
	struct sub *there;
	uint32_t count = 0;
	int err = subs_at(c, n->name, s->jid, &there, &count);

	if (err < 0 || count == 0)
		return err;
	for (uint32_t k = 0; k < count; k++) {
		if (there[k].is_pending)
			return refuse(c, MK_ERR_NOT_AUTHORIZED, "pending-subscription", NULL);
		if (!has_options || c->at.is_account || options_same(&there[k], s)) {
			*s = there[k];
			return 0;
		}
	}
	for (uint32_t k = 0; n->config.node_type == TYPE_COLLECTION && k < count; k++)
		if (there[k].told == s->told && there[k].depth != s->depth)    /* XEP-0248 6.1.3 */
			return refuse(c, MK_ERR_CONFLICT, NULL, NULL);
	s->is_further = !there[0].is_further;
	s->says = there[0].says;
	return count < MOST_AT_NODE ? 0 : refuse(c, MK_ERR_POLICY_VIOLATION, "too-many-subscriptions", NULL);
}

static void answer_subscribed(struct call *c, struct mk_elem *answer, const struct sub *s)
{
	struct mk_elem *e = sub_elem(answer, s, NULL);

	if (is_strict_pep(c))
		mk_elem_set(e, "subid", NULL);
}

int subscribe(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	const struct mk_elem *options = request_options(c, e);
	struct mk_jid *subscriber;
	struct mk_stanza *request;
	const char *jid = NULL;
	struct node n;
	struct sub s = { 0 };
	int err = node_find(c, mk_elem_attr(e, "node"), &n);

	if (err == 0)
		err = own_jid(c, e, MK_ERR_BAD_REQUEST, "invalid-jid", &jid);
	if (err < 0)
		return err;
	if (options != NULL && (!mk_elem_is(options, "options", NS_PUBSUB) ||
	    mk_elem_attr(options, "node") != NULL || mk_elem_attr(options, "jid") != NULL))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	s = (struct sub){ .node = n.name, .jid = jid };
	if (n.config.node_type == TYPE_COLLECTION && mk_workaround(c->inst, &wa_collections))
		s.told = TOLD_ALL;
	if (options != NULL)
		err = options_read(c, options, &s);
	if (err == 0)
		err = find_same(c, &n, options != NULL, &s);
	if (err == 0 && s.subid != NULL) {     /* it exists                     */
		answer_subscribed(c, answer, &s);
		if (sub_origin(c, &s) != ORIGIN_OWNER)
			return may_read(c, &n, c->by, BY_EVENT);
		s.origin = ORIGIN_OWNER;
		return sub_put(c, &s);
	}
	if (err == 0)
		err = add_sub(c, &n, &s);
	if (err < 0)
		return err;
	answer_subscribed(c, answer, &s);
	if (options != NULL)
		options_add(c, mk_elem_add(answer, "options", NULL), &s,
			n.config.node_type == TYPE_COLLECTION, false);
	if (s.is_pending) {
		request = approval_new(c, &n, &s);
		send_to_owners(c, &n, request);
		mk_stanza_unref(&request);
		return 0;
	}
	event_subscription(c, &n, &s, "subscribed", true);
	if (mk_jid_parsez(jid, &subscriber) == 0) {
		event_last(c, &n, subscriber, s.subid);
		mk_jid_unref(&subscriber);
	}
	return 0;
}

/* Finds the subscription that a request names, if the requester may change it. */
static int named_sub(struct call *c, const struct mk_elem *e, struct node *n, struct sub *s)
{
	const char *subid = mk_elem_attr(e, "subid"), *jid;
	struct sub *subs = NULL;
	uint32_t count = 0;
	int err = node_find(c, mk_elem_attr(e, "node"), n);

	if (err == 0)
		err = own_jid(c, e, MK_ERR_FORBIDDEN, NULL, &jid);
	if (err == 0)
		err = subs_at(c, n->name, jid, &subs, &count);
	if (err < 0)
		return err;
	if (count == 0)
		return refuse(c, MK_ERR_UNEXPECTED_REQUEST, "not-subscribed", NULL);
	if (count > 1 && subid == NULL)
		return refuse(c, MK_ERR_BAD_REQUEST, "subid-required", NULL);
	for (uint32_t k = 0; k < count; k++)
		if (subid == NULL || mk_streq(subid, subs[k].subid)) {
			*s = subs[k];
			return 0;
		}
	return refuse(c, MK_ERR_NOT_ACCEPTABLE, "invalid-subid", NULL);
}

int unsubscribe(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	struct node n;
	struct sub s = { 0 };
	int err = named_sub(c, e, &n, &s);

	if (err == 0)
		err = sub_delete(c, &s);
	if (err < 0)
		return err;
	sub_elem(answer, &s, "none");
	event_subscription(c, &n, &s, "none", true);
	return 0;
}

int options_get(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	struct mk_elem *options;
	struct node n;
	struct sub s = { 0 };
	int err = named_sub(c, e, &n, &s);

	if (err < 0)
		return err;
	options = mk_elem_add(answer, "options", NULL);
	mk_elem_set(options, "node", n.name);
	mk_elem_set(options, "jid", s.jid);
	mk_elem_set(options, "subid", s.subid);
	options_add(c, options, &s, n.config.node_type == TYPE_COLLECTION, true);
	return 0;
}

int options_set(struct call *c, const struct mk_elem *e, struct mk_elem *)
{
	struct node n;
	struct sub s = { 0 };
	int err = named_sub(c, e, &n, &s);

	if (err == 0)
		err = options_read(c, e, &s);
	return err == 0 ? sub_keep(c, &n, &s) : err;
}

int options_default(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	const char *name = mk_elem_attr(e, "node");
	const struct sub s = { .node = name };
	struct mk_elem *d;
	struct node n;
	int err = name != NULL ? node_find(c, name, &n) : 0;

	if (err < 0)
		return err;
	d = mk_elem_add(answer, "default", NULL);
	mk_elem_set(d, "node", name);
	options_add(c, d, &s, name != NULL && n.config.node_type == TYPE_COLLECTION, false);
	return 0;
}

/* ---- what somebody has here (5.6, 5.7) ------------------------------------------------------- */

int subscriptions_mine(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	const char *node = mk_elem_attr(e, "node");
	struct mk_elem *list = mk_elem_add(answer, "subscriptions", NULL);
	struct sub *subs;
	uint32_t n = 0;
	int err = subs_of(c, node, mk_jid_bare(c->by), &subs, &n);

	mk_elem_set(list, "node", node);
	for (uint32_t k = 0; err == 0 && k < n; k++)
		sub_elem(list, &subs[k], NULL);
	return err;
}

static void add_affiliation(struct mk_elem *list, const char *node, enum affil a)
{
	struct mk_elem *e = mk_elem_add(list, "affiliation", NULL);

	mk_elem_set(e, "node", node);
	mk_elem_set(e, "affiliation", affil_name(a));
}

static bool is_named(const struct affiliate *a, uint32_t n, const char *node)
{
	for (uint32_t k = 0; k < n; k++)
		if (strcmp(a[k].node, node) == 0)
			return true;
	return false;
}

int affiliations_mine(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	const char *node = mk_elem_attr(e, "node");
	const char *me = mk_arena_strndup(c->arena, mk_jid_bare(c->by).p, mk_jid_bare(c->by).n);
	bool is_account_owner = c->at.is_account && mk_jid_bare_eq(c->by, c->at.jid);
	struct mk_elem *list = mk_elem_add(answer, "affiliations", NULL);
	struct affiliate *a = NULL;
	struct node *nodes = NULL;
	uint32_t n = 0, made = 0;
	bool more;
	int err = affils_read(c, node, me, &a, &n);

	for (uint32_t k = 0; err == 0 && k < n; k++)
		if (a[k].affil != AFFIL_NONE && !is_account_owner)
			add_affiliation(list, a[k].node, a[k].affil);
	/* Implicit owners: the account itself, or a node's creator. */
	if (err == 0 && (is_account_owner || !c->at.is_account))
		err = nodes_read(c, is_account_owner ? NULL : me, NULL, 10000, &nodes, &made, &more);
	for (uint32_t k = 0; err == 0 && k < made; k++)
		if ((node == NULL || strcmp(node, nodes[k].name) == 0) &&
		    (is_account_owner || !is_named(a, n, nodes[k].name)))
			add_affiliation(list, nodes[k].name, AFFIL_OWNER);
	return err;
}

/* ---- approval (8.6) -------------------------------------------------------------------------- */

int approval(struct call *c, const struct mk_elem *x)
{
	struct mk_str name = mk_form_value(x, "pubsub#node", 0);
	struct mk_str who = mk_form_value(x, "pubsub#subscriber_jid", 0);
	struct mk_jid *jid = NULL;
	struct node n;
	struct sub *subs = NULL;
	uint32_t count = 0;
	bool allows;
	int err;

	if (name.n == 0 || mk_form_bool(mk_form_value(x, "pubsub#allow", 0), &allows) < 0 ||
	    mk_jid_parse(who, &jid) < 0)
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	err = node_own(c, mk_arena_strndup(c->arena, name.p, name.n), &n);
	if (err == 0)
		err = subs_at(c, n.name, mk_jid_full(jid), &subs, &count);
	for (struct sub *s = subs; err == 0 && count-- > 0; s++) {
		if (!s->is_pending)        /* another owner was faster              */
			continue;
		s->is_pending = false;
		err = allows ? sub_put(c, s) : sub_delete(c, s);
		if (err == 0)
			event_subscription(c, &n, s, allows ? "subscribed" : "none", false);
		if (err == 0 && allows)
			event_last(c, &n, jid, s->subid);
	}
	mk_jid_unref(&jid);
	return err;
}
