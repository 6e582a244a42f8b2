/*
 * pubsub/node.c - nodes are created, configured, purged and deleted (XEP-0060 8.1 to 8.5); in jobs
 *
 * A change writes the node's row only if nobody else has since it was read; otherwise all of it is
 * done again.
 */
#include "pubsub.h"

#include "tie.h"

static void set_defaults(struct mk_arena *a, const struct mk_conf_list *l, struct config *out,
	const char **bad_out)
{
	for (uint32_t k = 0; k < l->n; k++) {
		struct mk_str name = { l->v[k], strcspn(l->v[k], "=") };
		struct mk_str value = mk_strz(name.p + name.n + (name.p[name.n] == '='));
		if (config_set(out, a, name, &value, 1) < 0 && bad_out != NULL && *bad_out == NULL)
			*bad_out = l->v[k];
	}
}

void config_default(struct mk_arena *a, const struct mk_conf_list *l, bool is_account,
	struct config *out, const char **bad_out)
{
	config_init(out, is_account);
	set_defaults(a, l, out, bad_out);
}

void config_of_new(struct call *c, struct config *out)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);

	config_init(out, c->at.is_account);
	/* Nodes that plugins make, such as those of avatars, keep the usual defaults. */
	if (mk_workaround(c->inst, &wa_defaults) && c->at.is_account && c->by != NULL) {
		out->max_items = UNLIMITED;
		out->tells_retract = false;
	} else if (mk_workaround(c->inst, &wa_defaults) && !c->at.is_account) {
		out->tells_delete = false;
		out->max_payload = 60000;
	}
	set_defaults(c->arena, c->at.is_account ? &conf->account_defaults : &conf->node_defaults, out, NULL);
}

static int apply(struct call *c, const struct wish *w, struct config *config)
{
	struct mk_str bad = MK_STR_NONE;
	bool had_approval = config->access == ACCESS_AUTHORIZE;
	int err = w->form != NULL ? config_submit(config, c->arena, w->form, &bad) : 0;

	/* MongooseIM's mod_pubsub is stricter with a client's form. */
	if (w->form != NULL && c->by != NULL && is_strict_pep(c)) {
		if (err < 0 || !config_knows(w->form))
			return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
		if (config->access == ACCESS_AUTHORIZE && !had_approval)
			return refuse(c, MK_ERR_NOT_ACCEPTABLE, "unsupported-access-model", NULL);
	}
	for (uint32_t k = 0; err == 0 && k < w->n; k++) {
		struct mk_str value = mk_strz(w->options[k].value);
		err = config_set(config, c->arena, mk_strz(w->options[k].name), &value, 1);
	}
	return err == 0 ? 0 : refuse(c, MK_ERR_NOT_ACCEPTABLE, mk_str_eqz(bad, "access_model")
		? "unsupported-access-model" : NULL, NULL);
}

/* Checks that the requester may create nodes here (8.1.1). */
static int may_create(struct call *c)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);
	bool may;

	if (c->by == NULL || is_admin(c))
		return 0;
	if (c->at.is_account)
		may = mk_jid_bare_eq(c->by, c->at.jid);
	else
		may = conf->create == CREATE_ANYBODY ||
		      (conf->create == CREATE_USERS && mk_domain_type(c->by) != NULL);
	return may ? 0 : refuse(c, MK_ERR_FORBIDDEN, NULL, NULL);
}

int node_make(struct call *c, const char *name, const struct wish *w, struct node *out)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);
	const struct mk_quota *quota = c->at.is_account ? &nodes_quota : &service_nodes_quota;
	const char *creator = NULL;
	uint64_t there = 0;
	int err = may_create(c);

	if (err == 0)
		err = hometree_check_new(c, name);
	if (err < 0)
		return err;
	if (strlen(name) > LONGEST_NAME)
		return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
	if (!c->at.is_account && c->by != NULL)
		creator = mk_arena_strndup(c->arena, mk_jid_bare(c->by).p, mk_jid_bare(c->by).n);
	if (c->at.is_account || creator != NULL)
		err = nodes_count(c, creator, (uint32_t)conf->max_nodes, &there);
	if (err < 0)
		return err;
	if (!is_admin(c) &&
	    mk_quota_fits(c->inst, quota, (struct mk_quota_amount){ (int64_t)there, -1 }, 1, 0) < 0)
		return refuse_quota(c, quota, "max-nodes-exceeded");
	*out = (struct node){ .name = name, .creator = creator, .version = MK_NEW,
		.created_ms = w->is_placeholder ? 0 : mk_wall_ms() };
	config_of_new(c, &out->config);
	if (c->at.is_account)
		config_suit(&out->config, name);
	if (w->is_push) {
		out->config.is_push = true;
		out->config.persists = false;
		out->config.access = ACCESS_WHITELIST;
	}
	err = apply(c, w, &out->config);
	return err == 0 ? collections_check(c, out, NULL) : err;
}

int node_get_or_make(struct call *c, const char *name, const struct wish *w, struct node *out)
{
	int err = node_get(c, name, out);

	if (err == 0 ? !is_placeholder(c, out) : err != -MK_ENOENT)
		return err;
	const uint64_t version = err == 0 ? out->version : MK_NEW;

	err = node_make(c, name, w, out);
	out->version = version;
	return err;
}

struct node_write { struct call *call; struct node *node; node_write_fn *write; void *arg; };

static int write_new(struct mk_store *, void *arg)
{
	const struct node_write *w = arg;

	return w->write(w->call, w->node, w->arg);
}

static void undo_new(struct mk_store *, void *arg)
{
	const struct node_write *w = arg;

	node_erase(w->call, w->node);
}

/* Requests about different nodes of a service run at the same time, so node_make's check is not enough. */
int node_store(struct call *c, struct node *n, node_write_fn *write, void *arg)
{
	struct node_write how = { c, n, write, arg };
	const struct mk_quota_write w = { .size = sizeof w, .count = 1, .write = write_new, .undo = undo_new,
		.arg = &how };
	struct mk_jid *creator;
	int err;

	if (n->version != MK_NEW || n->creator == NULL || is_admin(c) ||
	    !mk_str_eq(mk_jid_domain(c->by), c->at.domain))
		return write(c, n, arg);
	creator = mk_jid_to_bare(c->by);
	err = mk_quota_store(c->inst, c->st, &service_nodes_quota, creator, &w);
	mk_jid_unref(&creator);
	return err == -MK_ELIMIT ? refuse_quota(c, &service_nodes_quota, "max-nodes-exceeded") : err;
}

static int put_empty(struct call *c, struct node *n, void *)
{
	return node_put(c, n, NULL);
}

static int replace_placeholder(struct call *c, struct node *n)
{
	struct node old;
	const int err = node_get(c, n->name, &old);

	if (err < 0 || !is_placeholder(c, &old))
		return err < 0 && err != -MK_ENOENT ? err : -MK_ECONFLICT;
	n->version = old.version;
	return node_put(c, n, &old.config.collections);
}

/* XEP-0248 5.3: what became of a node. */
static void tell_collections(struct call *c, const struct node *n, const char *what)
{
	struct mk_elem *event;
	struct mk_stanza *s;

	if (n->config.collections.n == 0)
		return;
	s = event_new(c, n, what, &event);
	event_collections(c, n, s);
	mk_stanza_unref(&s);
}

int node_create(struct call *c, const char *name, const struct wish *w)
{
	struct moves moves;
	struct node n;
	int err = node_make(c, name, w, &n);

	if (err == 0)
		err = children_check(c, &n, w->form, &moves);
	if (err == 0 && (err = node_store(c, &n, put_empty, NULL)) == -MK_ECONFLICT && c->at.is_account)
		err = replace_placeholder(c, &n);
	if (err == -MK_ECONFLICT)
		return refuse(c, MK_ERR_CONFLICT, NULL, NULL);
	if (err < 0)
		return err;
	tell_collections(c, &n, "create");
	return children_move(c, name, &moves);
}

/* 8.2.5.3 */
static void tell_configuration(struct call *c, const struct node *n)
{
	struct mk_elem *e;
	struct mk_stanza *s;

	if (!n->config.tells_config)
		return;
	s = event_new(c, n, "configuration", &e);
	if (n->config.has_payloads)
		config_fields(mk_form_add(e, "result", FORM_CONFIG), &n->config, false);
	event_send(c, n, &s);
}

/* Deletes the items beyond the node's limit. */
static int drop_surplus(struct call *c, struct node *n)
{
	const int64_t most = most_items(c, n);
	struct item *gone;
	uint32_t count = 0;
	bool more;
	int err = 0;

	while (err == 0 && n->items > most) {
		int64_t surplus = n->items - most;
		const struct span s = { .limit = surplus < PAGE ? (uint32_t)surplus : PAGE,
			.omits_payloads = true };
		err = items_read(c, n->name, &s, &gone, &count, &more);
		if (err < 0 || count == 0)
			break;
		n->items = most == 0 && !more ? 0 : n->items - count;
		n->last = n->items > 0 ? n->last : 0;
		err = items_change(c, n, NULL, gone, count);
		if (err == 0)
			err = node_get(c, n->name, n);
	}
	return err;
}

static int tie_subscriber(struct call *c, const struct sub *s, void *)
{
	return tie(c, s->node, s->jid);
}

static bool may_lose_readers(const struct config *before, const struct config *now)
{
	if (now->access != before->access)
		return now->access != ACCESS_OPEN;
	for (uint32_t k = 0; now->access == ACCESS_ROSTER && k < before->groups.n; k++) {
		uint32_t at = 0;

		while (at < now->groups.n && !mk_streq(now->groups.v[at], before->groups.v[k]))
			at++;
		if (at == now->groups.n)
			return true;
	}
	return false;
}

struct narrowing { struct node node; enum sub_right needed; };

static int check_subscriber(struct call *c, const struct sub *s, void *arg)
{
	const struct narrowing *x = arg;
	enum sub_right *right;
	int err = subs_judge(c, &x->node, s, 1, &right);

	if (err < 0 || s->is_pending || *right == SUB_UNDECIDED || *right >= x->needed)
		return err;
	return sub_revoke(c, &x->node, s);
}

/* Ends the subscriptions that the new options exclude. Older releases rely on that. */
static int revoke_excluded(struct call *c, const struct node *n, const struct config *before)
{
	struct narrowing x = { *n, SUB_GRANTED };

	/* There a subscription is the right, so it must not revive one that was lost. */
	if (n->config.access == ACCESS_AUTHORIZE) {
		x.node.config = *before;
		x.needed = SUB_INHERITED;
	} else if (c->at.is_account) {
		return 0;              /* the next event ends them              */
	}
	return subs_each(c, n->name, check_subscriber, &x);
}

/* Plugins ask for the options that they need before each write, and the node mostly has them. */
static bool is_as_wished(struct call *c, const struct node *n, const struct config *before)
{
	return c->by == NULL && mk_str_eq(config_write(c->arena, before, c->at.is_account),
		config_write(c->arena, &n->config, c->at.is_account));
}

int node_configure(struct call *c, const char *name, const struct wish *w)
{
	struct node n = { .name = NULL };
	struct moves moves = { 0 };
	struct config before;
	int err = -MK_ECONFLICT;

	NODE_UPDATE(c, name, err == -MK_ECONFLICT) {
		err = node_own(c, name, &n);
		before = n.config;
		if (err == 0)
			err = apply(c, w, &n.config);
		if (err == 0 && is_placeholder(c, &n))
			n.created_ms = mk_wall_ms();
		else if (err == 0 && w->form == NULL && n.items <= most_items(c, &n) &&
		         is_as_wished(c, &n, &before))
			return 0;
		if (err == 0)
			err = collections_check(c, &n, &before);
		if (err == 0)
			err = children_check(c, &n, w->form, &moves);
		/* Before the node is stored, so that a request that has failed can be repeated. */
		if (err == 0 && may_lose_readers(&before, &n.config))
			err = revoke_excluded(c, &n, &before);
		if (err == 0 && n.config.node_type != before.node_type && n.items > 0) {
			err = items_erase(c, name);
			n.items = n.last = 0;
		}
		if (err == 0)
			err = node_put(c, &n, &before.collections);
		if (err == 0)
			err = node_get(c, name, &n);
		if (err == 0)
			err = drop_surplus(c, &n);
	}
	if (err < 0)
		return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
	collections_tell(c, &n, &before.collections);
	tell_configuration(c, &n);
	if (n.config.access != before.access)
		tell_access_watchers(c, name);
	if (n.config.is_temporary && !before.is_temporary)
		err = subs_each(c, name, tie_subscriber, NULL);
	return err == 0 ? children_move(c, name, &moves) : err;
}

int node_drop(struct call *c, const struct node *n)
{
	int err = n->config.node_type == TYPE_COLLECTION ? collection_clear(c, n->name) : 0;

	return err == 0 ? node_erase(c, n) : err;
}

static int delete_and_tell(struct call *c, const struct node *n, const char *uri)
{
	struct notice *notice = NULL;
	struct mk_elem *e;
	struct mk_stanza *s = event_new(c, n, "delete", &e);
	int err;

	if (uri != NULL)
		mk_elem_set(mk_elem_add(e, "redirect", NULL), "uri", uri);
	err = n->config.tells_delete ? event_collect(c, n, &s, &notice) : 0;
	mk_stanza_unref(&s);
	if (err == 0)
		err = node_drop(c, n);
	event_post(c, &notice, err == 0);
	if (err == 0 && (n->config.tells_delete || !mk_workaround(c->inst, &wa_collections)))
		tell_collections(c, n, "delete");
	if (err == 0)
		tell_watchers(c, MK_PUBSUB_DELETED, n->name, NULL, NULL);
	return err;
}

static int delete_descendant(struct call *c, const struct node *n, void *)
{
	return delete_and_tell(c, n, NULL);
}

int node_delete(struct call *c, const char *name, const char *uri)
{
	struct node n;
	int err = node_own(c, name, &n);

	/* The node itself goes last, so that a request that has failed can be repeated. */
	if (err == 0)
		err = hometree_each_below(c, name, delete_descendant, NULL);
	return err == 0 ? delete_and_tell(c, &n, uri) : err;
}

int node_purge(struct call *c, const char *name)
{
	struct mk_elem *event;
	struct mk_stanza *s;
	struct node n;
	int err = node_own(c, name, &n);

	if (err == 0 && !keeps_items(&n))
		return refuse(c, MK_ERR_FEATURE_NOT_IMPLEMENTED, "unsupported", "persistent-items");
	NODE_UPDATE(c, name, err == -MK_ECONFLICT) {
		if (err == -MK_ECONFLICT)
			err = node_get(c, name, &n);   /* published meanwhile: that goes, too */
		if (err == 0)
			err = items_erase(c, name);
		n.items = n.last = 0;
		if (err == 0)
			err = node_put(c, &n, NULL);
	}
	if (err < 0)
		return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
	s = event_new(c, &n, "purge", &event);
	removed_note(c, name, NULL, mk_stanza_id(s));
	event_send(c, &n, &s);
	tell_watchers(c, MK_PUBSUB_PURGED, name, NULL, NULL);
	return 0;
}
