/*
 * pubsub/collection.c - nodes that hold other nodes (XEP-0248), at services; in jobs
 *
 * A node names the collections that it is in. A separate table lists each collection's children,
 * and is written together with the node.
 */
#include <meerkat/cursor.h>

#include "pubsub.h"

#define CHILDREN "pubsub#children"
enum { MOST_ABOVE = 100, MOST_IN_FORM = 1000 };

static void add_above(struct above *v, uint32_t *n, const struct texts *collections, int64_t depth)
{
	for (uint32_t k = 0; k < collections->n && *n < MOST_ABOVE; k++) {
		uint32_t at = 0;
		while (at < *n && strcmp(v[at].name, collections->v[k]) != 0)
			at++;
		if (at == *n)
			v[(*n)++] = (struct above){ collections->v[k], depth };
	}
}

int above_read(struct call *c, const struct node *n, struct above **out, uint32_t *n_out)
{
	struct node collection;

	*n_out = 0;
	if (n->config.collections.n == 0)
		return 0;
	*out = mk_arena_alloc(c->arena, MOST_ABOVE * sizeof **out);
	add_above(*out, n_out, &n->config.collections, 1);
	for (uint32_t k = 0; k < *n_out; k++) {
		int err = node_get(c, (*out)[k].name, &collection);
		if (err < 0 && err != -MK_ENOENT)
			return err;
		if (err == 0)
			add_above(*out, n_out, &collection.config.collections, (*out)[k].depth + 1);
	}
	return 0;
}

/* ---- whether a configuration is possible --------------------------------------------------------- */

/* Drops the empty name, which means the root: the parent of all nodes without a collection. */
static void drop_root(struct call *c, struct texts *t)
{
	const char **v = mk_arena_alloc(c->arena, (t->n + 1) * sizeof *v);
	uint32_t n = 0;

	for (uint32_t k = 0; k < t->n; k++)
		if (*t->v[k] != '\0')
			v[n++] = t->v[k];
	*t = (struct texts){ v, n };
}

static bool is_listed(const struct texts *addresses, const struct mk_jid *who)
{
	bool is = false;

	for (uint32_t k = 0; !is && k < addresses->n; k++) {
		struct mk_jid *jid = NULL;
		is = mk_jid_parsez(addresses->v[k], &jid) == 0 && mk_jid_bare_eq(jid, who);
		mk_jid_unref(&jid);
	}
	return is;
}

static bool may_add(struct call *c, const struct config *collection, const struct who *w)
{
	if (w->affil == AFFIL_OWNER || w->affil == AFFIL_OUTCAST)
		return w->affil == AFFIL_OWNER;
	return collection->adders == ADD_BY_ALL ||
	       (collection->adders == ADD_BY_WHITELIST && is_listed(&collection->whitelist, c->by));
}

static int check_room(struct call *c, const struct node *collection)
{
	int64_t most = collection->config.max_children;
	uint64_t there = 0;
	int err;

	if (most > UINT32_MAX)
		return 0;
	err = most > 0 ? children_count(c, collection->name, (uint32_t)most, &there) : 0;
	return err == 0 && there >= (uint64_t)most
		? refuse(c, MK_ERR_NOT_ALLOWED, "max-nodes-exceeded", NULL) : err;
}

/* Whether the requester may add a node to this collection. */
static int check_one(struct call *c, const char *name)
{
	struct node collection;
	struct who w;
	int err = node_find(c, name, &collection);

	if (err == 0 && collection.config.node_type != TYPE_COLLECTION)
		return refuse(c, MK_ERR_NOT_ALLOWED, "invalid-options", NULL);
	if (err == 0)
		err = who_asks(c, &collection, &w);
	if (err == 0 && !may_add(c, &collection.config, &w))
		return refuse(c, MK_ERR_FORBIDDEN, NULL, NULL);
	return err == 0 ? check_room(c, &collection) : err;
}

/* Whether the node called name is not above n: else it makes a circle by being in n. */
static int check_circle(struct call *c, const struct node *n, const char *name)
{
	struct above *above;
	uint32_t count = 0;
	int err = above_read(c, n, &above, &count);

	for (uint32_t k = 0; err == 0 && k < count; k++)
		if (strcmp(above[k].name, name) == 0)
			return refuse(c, MK_ERR_NOT_ALLOWED, "invalid-options", NULL);
	return err;
}

int collections_check(struct call *c, struct node *n, const struct config *before)
{
	int err = 0;

	drop_root(c, &n->config.collections);
	if (c->at.is_account && (n->config.collections.n != 0 || n->config.node_type == TYPE_COLLECTION))
		return refuse(c, MK_ERR_FEATURE_NOT_IMPLEMENTED, "unsupported", "collections");
	if (before != NULL && before->node_type == TYPE_COLLECTION && n->config.node_type == TYPE_LEAF)
		return refuse(c, MK_ERR_NOT_ALLOWED, "invalid-options", NULL);
	for (uint32_t k = 0; err == 0 && k < n->config.collections.n; k++)
		if (before == NULL || !texts_have(&before->collections, n->config.collections.v[k]))
			err = check_one(c, n->config.collections.v[k]);
	return err == 0 ? check_circle(c, n, n->name) : err;
}

/* ---- a node enters a collection, or leaves it ------------------------------------------------------ */

static void tell_each(struct call *c, const struct node *n, const struct texts *collections,
	const struct texts *but, const char *what)
{
	for (uint32_t k = 0; k < collections->n; k++) {
		struct mk_elem *e;
		if (texts_have(but, collections->v[k]))
			continue;
		struct mk_stanza *s = event_new(c, n, "collection", &e);
		mk_elem_set(e, "node", collections->v[k]);
		mk_elem_set(mk_elem_add(e, what, NULL), "node", n->name);
		event_collection(c, n, collections->v[k], s);
		mk_stanza_unref(&s);
	}
}

void collections_tell(struct call *c, const struct node *n, const struct texts *before)
{
	tell_each(c, n, before, &n->config.collections, "dissociate");
	tell_each(c, n, &n->config.collections, before, "associate");
}

static struct texts changed(struct call *c, const struct texts *t, const char *name, bool is_in)
{
	const char **v = mk_arena_alloc(c->arena, (t->n + 1) * sizeof *v);
	uint32_t n = 0;

	for (uint32_t k = 0; k < t->n; k++)
		if (strcmp(t->v[k], name) != 0)
			v[n++] = t->v[k];
	if (is_in)
		v[n++] = name;
	return (struct texts){ v, n };
}

enum move { ENTERS, LEAVES, LEAVES_UNTOLD };

/* The node may have another home, and change meanwhile. A deleted node counts as removed. */
static int move(struct call *c, const char *collection, const char *name, enum move how)
{
	struct texts before = { 0 };
	struct node n;
	int err = -MK_ECONFLICT;

	NODE_UPDATE(c, name, err == -MK_ECONFLICT) {
		struct config was;
		err = node_get(c, name, &n);
		if (err < 0)
			break;
		was = n.config;
		before = was.collections;
		n.config.collections = changed(c, &before, collection, how == ENTERS);
		if (n.config.collections.n > MOST_TEXTS)
			return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
		if (how == ENTERS)
			err = collections_check(c, &n, &was);
		if (err == 0)
			err = node_put(c, &n, &before);
	}
	if (err == 0 && how != LEAVES_UNTOLD)
		collections_tell(c, &n, &before);
	return err == -MK_ENOENT ? 0 : err == -MK_ECONFLICT ? -MK_EAGAIN : err;
}

/* 7.6: for the owners of either. */
static int dissociate(struct call *c, const struct node *collection, const struct node *n)
{
	struct who w;
	int err = who_asks(c, collection, &w);

	if (err == 0 && w.affil != AFFIL_OWNER)
		err = who_asks(c, n, &w);
	if (err == 0 && w.affil != AFFIL_OWNER)
		return refuse(c, MK_ERR_FORBIDDEN, NULL, NULL);
	if (err == 0 && !texts_have(&n->config.collections, collection->name))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	return err == 0 ? move(c, collection->name, n->name, LEAVES) : err;
}

/* 7.5, 7.6. Only its owners put a node into a collection, whose subscribers get its items then. */
int collection_set(struct call *c, const struct mk_elem *e, struct mk_elem *)
{
	const struct mk_elem *what = mk_elem_first(e);
	struct node collection, n;
	bool enters;
	int err;

	if (c->at.is_account)
		return refuse(c, MK_ERR_FEATURE_NOT_IMPLEMENTED, "unsupported", "collections");
	if (what == NULL || mk_elem_next(what) != NULL)
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	enters = mk_elem_is(what, "associate", NS_OWNER);
	if (!enters && !mk_elem_is(what, "dissociate", NS_OWNER))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	err = node_find(c, mk_elem_attr(e, "node"), &collection);
	if (err == 0)
		err = (enters ? node_own : node_find)(c, mk_elem_attr(what, "node"), &n);
	if (err != 0)
		return err;
	return enters ? move(c, collection.name, n.name, ENTERS) : dissociate(c, &collection, &n);
}

/* ---- a collection names its nodes (7.2) ------------------------------------------------------------ */

/* A partial list would remove the other children when the form is submitted. So the field is complete
 * or absent. */
int children_field(struct call *c, const char *name, struct mk_elem *x)
{
	const char **nodes = NULL;
	struct mk_elem *f;
	uint32_t n = 0;
	bool more = false;
	int err = name != NULL ? children_read(c, name, NULL, MOST_IN_FORM, &nodes, &n, &more) : 0;

	if (err < 0 || more)
		return err;
	f = mk_form_add_field(x, CHILDREN, "text-multi", "Nodes in the collection", NULL);
	for (uint32_t k = 0; k < n; k++)
		mk_form_add_value(f, mk_strz(nodes[k]));
	return 0;
}

static int read_children(struct call *c, const struct mk_elem *field, struct texts *out)
{
	const char **v = mk_arena_alloc(c->arena, MOST_IN_FORM * sizeof *v);

	*out = (struct texts){ v, 0 };
	for (const struct mk_elem *e = mk_elem_first(field); e != NULL; e = mk_elem_next(e)) {
		struct mk_str text = mk_elem_text(e);
		if (!mk_elem_is(e, "value", MK_NS_FORM) || text.n == 0)
			continue;
		if (out->n == MOST_IN_FORM)
			return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
		v[out->n] = mk_arena_strndup(c->arena, text.p, text.n);
		out->n += !texts_have(out, v[out->n]);
	}
	return 0;
}

/* Returns the entries of `all` that are not in `but`. */
static const char **others(struct call *c, const struct texts *all, const struct texts *but,
	uint32_t *n_out)
{
	const char **v = mk_arena_alloc(c->arena, (all->n + 1) * sizeof *v);

	for (uint32_t k = 0; k < all->n; k++)
		if (!texts_have(but, all->v[k]))
			v[(*n_out)++] = all->v[k];
	return v;
}

static int check_child(struct call *c, const struct node *collection, const char *name)
{
	struct node n;
	int err = strcmp(name, collection->name) != 0 ? node_own(c, name, &n)
		: refuse(c, MK_ERR_NOT_ALLOWED, "invalid-options", NULL);

	return err == 0 ? check_circle(c, collection, name) : err;
}

int children_check(struct call *c, const struct node *n, const struct mk_elem *form, struct moves *out)
{
	const struct mk_elem *field = form != NULL ? mk_form_field(form, CHILDREN) : NULL;
	struct texts wanted = { 0 }, there = { 0 };
	const char **names = NULL;
	bool more = false;
	int err = field != NULL ? read_children(c, field, &wanted) : 0;

	*out = (struct moves){ 0 };
	if (err < 0 || field == NULL)
		return err;
	if (n->config.node_type != TYPE_COLLECTION)
		return wanted.n == 0 ? 0 : refuse(c, MK_ERR_NOT_ALLOWED, "invalid-options", NULL);
	if (wanted.n > n->config.max_children)
		return refuse(c, MK_ERR_NOT_ALLOWED, "max-nodes-exceeded", NULL);
	err = children_read(c, n->name, NULL, MOST_IN_FORM, &names, &there.n, &more);
	if (err < 0 || more)
		return err < 0 ? err : refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
	there.v = names;
	out->in = others(c, &wanted, &there, &out->in_n);
	out->out = others(c, &there, &wanted, &out->out_n);
	for (uint32_t k = 0; err == 0 && k < out->in_n; k++)
		err = check_child(c, n, out->in[k]);
	return err;
}

int children_move(struct call *c, const char *collection, const struct moves *m)
{
	int err = 0;

	for (uint32_t k = 0; err == 0 && k < m->out_n; k++)
		err = move(c, collection, m->out[k], LEAVES);
	for (uint32_t k = 0; err == 0 && k < m->in_n; k++)
		err = move(c, collection, m->in[k], ENTERS);
	return err;
}

/* ---- a collection that goes ------------------------------------------------------------------------ */

int collection_clear(struct call *c, const char *name)
{
	const char **nodes = NULL, *after = NULL;
	uint32_t n = 0;
	bool more = true;
	int err = 0;

	while (err == 0 && more) {
		err = children_read(c, name, after, PAGE, &nodes, &n, &more);
		for (uint32_t k = 0; err == 0 && k < n; k++) {
			struct mk_arena *callers = c->arena;
			MK_SCRATCH(c->st);

			c->arena = mk_store_arena(c->st);
			err = move(c, name, nodes[k], LEAVES_UNTOLD);
			c->arena = callers;
			after = nodes[k];
		}
	}
	return err;
}
