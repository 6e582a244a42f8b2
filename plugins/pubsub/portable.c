/*
 * pubsub/portable.c - an account's nodes that come from another server, or go there (XEP-0227 4.10)
 *
 * Configurations, affiliations and subscriptions stand in one element, items in another. What comes is
 * stored without telling subscribers: it is no news.
 */
#include "pubsub.h"

#include <meerkat/svc/portable.h>

enum { TRIES = 8, NODES = 100, ITEMS = 100 };

/* ---- writing ------------------------------------------------------------------------------------- */

/* node: the last one that is done, or the one whose items are being written. */
struct standing { bool has_configs, is_open, in_node; char node[LONGEST_NAME + 1]; int64_t seq; };

static void stand_at(struct standing *at, const char *node)
{
	size_t n = strlen(node);

	n = n < LONGEST_NAME ? n : LONGEST_NAME;
	memcpy(at->node, node, n);
	at->node[n] = '\0';
	at->seq = 0;
}

static struct mk_elem *about(struct call *c, const char *name, const char *xmlns, const struct node *n)
{
	struct mk_elem *e = mk_elem_new(c->arena, name, xmlns);

	mk_elem_set(e, "node", n->name);
	return e;
}

static int put_people(struct call *c, const struct node *n, struct mk_portable *p)
{
	struct mk_elem *all = about(c, "affiliations", NS_OWNER, n);
	struct mk_elem *subs = about(c, "subscriptions", NS_OWNER, n);
	const char *after = NULL;
	struct affiliate *a;
	struct sub *s;
	uint32_t count = 0;
	int err = affils_read(c, n->name, NULL, &a, &count);

	for (uint32_t k = 0; err == 0 && k < count; k++) {
		struct mk_elem *e = mk_elem_add(all, "affiliation", NULL);
		mk_elem_set(e, "jid", a[k].jid);
		mk_elem_set(e, "affiliation", affil_name(a[k].affil));
	}
	do {
		if (err == 0)
			err = subs_read(c, n->name, &after, PAGE, &s, &count);
		for (uint32_t k = 0; err == 0 && k < count; k++)
			sub_elem(subs, &s[k], s[k].is_pending ? "pending" : "subscribed");
	} while (err == 0 && after != NULL);
	if (err == 0 && mk_elem_first(all) != NULL)
		mk_portable_put(p, all);
	if (err == 0 && mk_elem_first(subs) != NULL)
		mk_portable_put(p, subs);
	return err;
}

static int write_configs(struct call *c, struct standing *at, struct mk_portable *p)
{
	struct node *nodes;
	uint32_t n = 0;
	bool more;
	int err = nodes_read(c, NULL, *at->node != '\0' ? at->node : NULL, NODES, &nodes, &n, &more);

	if (err < 0 || (n == 0 && !at->is_open))
		return err;
	if (!at->is_open)
		mk_portable_open(p, mk_elem_new(c->arena, "pubsub", NS_OWNER));
	at->is_open = true;
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		struct mk_elem *e = about(c, "configure", NS_OWNER, &nodes[k]);
		config_fields(mk_form_add(e, "form", FORM_CONFIG), &nodes[k].config, false);
		mk_portable_put(p, e);
		err = put_people(c, &nodes[k], p);
		stand_at(at, nodes[k].name);
	}
	if (err == 0 && !more) {
		mk_portable_close(p);
		*at = (struct standing){ .has_configs = true };
	}
	return err < 0 ? err : 1;
}

static int write_items(struct call *c, struct standing *at, struct mk_portable *p)
{
	struct span s = { .limit = ITEMS };
	struct item *items;
	struct node *node;
	uint32_t n = 0;
	bool more;
	int err;

	if (!at->in_node) {
		err = nodes_read(c, NULL, *at->node != '\0' ? at->node : NULL, 1, &node, &n, &more);
		if (err < 0)
			return err;
		if (!at->is_open)
			mk_portable_open(p, mk_elem_new(c->arena, "pubsub", NS_PUBSUB));
		at->is_open = true;
		if (n == 0) {
			mk_portable_close(p);
			return 0;
		}
		mk_portable_open(p, about(c, "items", NS_PUBSUB, node));
		at->in_node = true;
		stand_at(at, node->name);
	}
	s.after = at->seq;
	err = items_read(c, at->node, &s, &items, &n, &more);
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		struct mk_elem *e = mk_elem_new(c->arena, "item", NS_PUBSUB), *payload;
		mk_elem_set(e, "id", items[k].id);
		mk_elem_set(e, "publisher", items[k].publisher);
		if (items[k].payload.n != 0 && mk_elem_read(c->arena, items[k].payload, &payload) == 0)
			mk_elem_adopt(e, payload);
		mk_portable_put(p, e);
		at->seq = items[k].seq;
	}
	if (err == 0 && (!more || n == 0)) {
		mk_portable_close(p);
		at->in_node = false;
	}
	return err < 0 ? err : 1;
}

static int write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct standing *at = mk_portable_state(p, sizeof *at);
	struct call c;

	if (!call_begin(&c, i, st, user, NULL))
		return 0;
	return at->has_configs ? write_items(&c, at, p) : write_configs(&c, at, p);
}

/* ---- reading --------------------------------------------------------------------------------------- */

/* Option by option: those that this server can't have are left out (4.10.1). Prosody writes those
 * that nobody has set without a value. */
static void configure(struct call *c, struct config *config, const struct mk_elem *form,
	struct mk_portable *p)
{
	struct mk_str bad;

	for (const struct mk_elem *f = mk_elem_first(form); f != NULL; f = mk_elem_next(f)) {
		struct mk_elem *one = mk_elem_new(c->arena, "x", MK_NS_FORM);
		mk_elem_adopt(one, mk_elem_copy(c->arena, f));
		if (config_submit(config, c->arena, one, &bad) < 0 &&
		    mk_elem_child(f, "value", MK_NS_FORM) != NULL)
			mk_portable_left(p, 1, mk_arena_printf(c->arena,
				"the option %.*s can't have this value here",
				(int)bad.n, bad.p));
	}
}

static int make_node(struct call *c, const char *name, const struct mk_elem *form, struct mk_portable *p)
{
	static const struct wish nothing;
	struct config before;
	struct node n;
	int err = -MK_ECONFLICT;

	for (int k = 0; err == -MK_ECONFLICT && k < TRIES; k++) {
		err = node_get(c, name, &n);
		if (err == -MK_ENOENT)
			err = node_make(c, name, &nothing, &n);
		if (err < 0)
			break;
		before = n.config;
		if (form != NULL)
			configure(c, &n.config, form, p);
		err = collections_check(c, &n, &before);
		if (err == REFUSED) {          /* the collection may not be here        */
			n.config.collections = before.collections;
			err = 0;
		}
		if (err == 0 && !mk_portable_is_trial(p))
			err = node_put(c, &n, &before.collections);
	}
	return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
}

static int add_person(struct call *c, const char *node, const struct mk_elem *e)
{
	const char *state = mk_elem_attr(e, "subscription"), *subid = mk_elem_attr(e, "subid");
	struct mk_jid *jid = NULL;
	enum affil affil;
	char token[40];
	int err = -MK_EINVAL;

	if (mk_elem_attr(e, "jid") == NULL || mk_jid_parsez(mk_elem_attr(e, "jid"), &jid) < 0)
		return REFUSED;
	if (mk_elem_is(e, "affiliation", NULL)) {
		if (mk_jid_is_bare(jid) && mk_elem_attr(e, "affiliation") != NULL &&
		    affil_parse(mk_elem_attr(e, "affiliation"), &affil) == 0)
			err = affil_put(c, node, mk_jid_full(jid), affil);
	} else if (!mk_streq(state, "none") && !mk_streq(state, "unconfigured")) {
		mk_token(token, sizeof token, 16);
		err = sub_put(c, &(struct sub){ .node = node, .jid = mk_jid_full(jid),
			.subid = subid != NULL ? subid : token, .is_pending = mk_streq(state, "pending") });
	}
	mk_jid_unref(&jid);
	return err == -MK_EINVAL ? REFUSED : err;
}

static int add_people(struct call *c, const char *node, const struct mk_elem *all, struct mk_portable *p)
{
	struct node n;
	int err = mk_portable_is_trial(p) ? 0 : node_get(c, node, &n);

	if (err == -MK_ENOENT)
		err = make_node(c, node, NULL, p);
	for (const struct mk_elem *e = mk_elem_first(all); e != NULL && err == 0; e = mk_elem_next(e)) {
		if (!mk_portable_is_trial(p))
			err = add_person(c, node, e);
		if (err == REFUSED) {
			mk_portable_left(p, 1, "these affiliations and subscriptions are none");
			err = 0;
		}
	}
	return err;
}

static int add_items(struct call *c, const char *node, const struct mk_elem *all, struct mk_portable *p)
{
	int err = 0;

	for (const struct mk_elem *e = mk_elem_first(all); e != NULL && (err == 0 || err == REFUSED);
	     e = mk_elem_next(e)) {
		bool has_displaced = false;
		const struct publication item = { .node = node, .id = mk_elem_attr(e, "id"), .has_item = true,
			.payload = mk_elem_first(e), .publisher = mk_elem_attr(e, "publisher"),
			.is_quiet = true, .has_displaced = &has_displaced };
		err = mk_portable_is_trial(p) ? 0 : publish(c, &item, NULL);
		if (err == REFUSED)
			mk_portable_left(p, 1, "their node does not take them: too large, too "
				"many, or of another kind");
		else if (err == 0 && has_displaced)
			mk_portable_left(p, 1, "their node is full, and keeps the newest (max_items)");
		else if (err == 0)
			mk_portable_took(p, 1);
	}
	return err == REFUSED ? 0 : err;
}

static int read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *pubsub, struct mk_portable *p)
{
	struct mk_jid *by = NULL;
	struct call c;
	int err = mk_jid_with_resource(user, MK_STR("import"), &by);

	/* As if a client of the owner did it: then plugins make of it what other clients look for. */
	if (err < 0 || !call_begin(&c, i, st, user, by)) {
		mk_jid_unref(&by);
		return 0;
	}
	for (const struct mk_elem *e = mk_elem_first(pubsub); e != NULL && err == 0; e = mk_elem_next(e)) {
		const char *node = mk_elem_attr(e, "node");
		if (node == NULL || *node == '\0' || strlen(node) > LONGEST_NAME)
			mk_portable_left(p, 1, "their node has no name, or too long a one");
		else if (mk_elem_is(e, "configure", NS_OWNER))
			err = make_node(&c, node, mk_form_find(e, NULL), p);
		else if (mk_elem_is(e, "affiliations", NS_OWNER) || mk_elem_is(e, "subscriptions", NS_OWNER))
			err = add_people(&c, node, e, p);
		else if (mk_elem_is(e, "items", NS_PUBSUB))
			err = add_items(&c, node, e, p);
		if (err == REFUSED) {
			mk_portable_left(p, 1, "the account has too many nodes (max_nodes)");
			err = 0;
		}
	}
	mk_jid_unref(&by);
	return err;
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "pubsub", NS_OWNER, 1 },
		{ "pubsub", NS_PUBSUB, 2 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc, .what = "items of personal nodes",
		.takes = takes, .write = write, .read = read };

	return mk_service_offer(i, "portable", 1, &svc);
}
