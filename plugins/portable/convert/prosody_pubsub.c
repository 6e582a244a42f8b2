/*
 * convert/prosody_pubsub.c - Prosody's nodes, of accounts and of services
 *
 * An account has all its nodes in one table of the store "pep". A service has a table for each node in the
 * store "pubsub_nodes". The items of a node are a store of their own.
 */
#include "prosody.h"

#include "base/ban.h"

#define NS_PUBSUB "http://jabber.org/protocol/pubsub"

/* What Prosody and XEP-0060 call an option. Prosody does not store defaults, and ours differ. */
static const struct { const char *stored, *name, *of_account, *of_service; } options[] = {
	{ "title", "title", NULL, NULL },
	{ "description", "description", NULL, NULL },
	{ "payload_type", "type", NULL, NULL },
	{ "max_items", "max_items", "1", "20" },
	{ "persist_items", "persist_items", NULL, NULL },
	{ "access_model", "access_model", "presence", "open" },
	{ "publish_model", "publish_model", "publishers", "publishers" },
	{ "roster_groups_allowed", "roster_groups_allowed", NULL, NULL },
	{ "send_last_published_item", "send_last_published_item", NULL, "never" },
	{ "notify_items", "deliver_notifications", NULL, NULL },
	{ "include_payload", "deliver_payloads", NULL, NULL },
	{ "notification_type", "notification_type", NULL, NULL },
	{ "notify_delete", "notify_delete", NULL, NULL },
	{ "notify_retract", "notify_retract", NULL, NULL },
	{ "itemreply", "itemreply", NULL, NULL },
};

static void add_option(struct mk_arena *a, struct mk_elem *config, const char *name, struct lua *v)
{
	const char *text = lua_scalar(a, v);

	if (v != NULL && text != NULL)
		node_option(config, name, v->type == LUA_TRUE ? "1" : v->type == LUA_FALSE ? "0" : text);
}

static void add_config(struct mk_arena *a, const char *node, struct lua *t, bool is_personal)
{
	struct mk_elem *e = node_config(a, node, NULL);
	struct lua *config = lua_get(t, "config");

	lua_skip(lua_get(t, "name"));
	lua_skip(lua_get(config, "_defaults_only"));
	for (size_t k = 0; k < sizeof options / sizeof *options; k++) {
		const char *otherwise = is_personal ? options[k].of_account : options[k].of_service;
		struct lua *v = lua_get(config, options[k].stored);

		/* Prosody computes the item of this node for each request; here it is stored. */
		if (is_personal && mk_streq(node, "storage:bookmarks") &&
		    mk_streq(options[k].name, "persist_items")) {
			lua_skip(v);
			continue;
		}
		if (v == NULL && otherwise != NULL)
			node_option(e, options[k].name, otherwise);
		add_option(a, e, options[k].name, v);
		LUA_EACH(x, v)
			add_option(a, e, options[k].name, &x->value);
	}
	mk_portable_put(out, e);
	LUA_EACH(x, lua_get(t, "affiliations"))
		if (x->key.type == LUA_TEXT && x->value.type == LUA_TEXT)
			put_affiliation(node, x->key.text, lua_use(&x->value)->text);
	LUA_EACH(x, lua_get(t, "subscribers"))
		if (x->key.type == LUA_TEXT && lua_use(&x->value)->type != LUA_FALSE)
			put_subscription(node, x->key.text, "subscribed", NULL);
}

static void add_item(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *payload = store_item_elem(a, t, "");

	if (payload != NULL)
		put_item(a, lua_text(t, "key"), lua_text(t, "with"), store_item_ms(t), payload);
	else
		lua_skip(t);
}

/* user NULL: of the service. */
static void add_items(struct mk_arena *a, const char *node, const char *user)
{
	struct mk_elem *items = mk_elem_new(a, "items", NS_PUBSUB);

	mk_elem_set(items, "node", node);
	mk_portable_open(out, items);
	store_list(mk_arena_printf(a, "%s_%s", user != NULL ? "pep" : "pubsub", node), user, add_item, NULL);
	mk_portable_close(out);
}

static void add_personal_nodes(struct mk_arena *a, struct lua *t, void *arg)
{
	const char *const *user = arg;

	if (lua_first(t) == NULL)
		return;
	mk_portable_open(out, mk_elem_new(a, "pubsub", NS_PUBSUB "#owner"));
	LUA_EACH(x, t)
		if (x->key.type == LUA_TEXT)
			add_config(a, x->key.text, lua_use(&x->value), true);
	mk_portable_close(out);
	mk_portable_open(out, mk_elem_new(a, "pubsub", NS_PUBSUB));
	LUA_EACH(x, t)
		if (x->key.type == LUA_TEXT)
			add_items(a, x->key.text, *user);
	mk_portable_close(out);
}

void prosody_personal_nodes(const char *user)
{
	store_table("pep", user, add_personal_nodes, &user);
}

static void add_service_node(struct mk_arena *a, struct lua *t, void *arg)
{
	const char *const *node = arg;

	mk_portable_open(out, mk_elem_new(a, "pubsub", NS_PUBSUB "#owner"));
	add_config(a, *node, t, false);
	mk_portable_close(out);
	mk_portable_open(out, mk_elem_new(a, "pubsub", NS_PUBSUB));
	add_items(a, *node, NULL);
	mk_portable_close(out);
}

static void read_service_node(struct mk_arena *, const char *node)
{
	store_table("pubsub_nodes", node, add_service_node, &node);
}

bool prosody_pubsub_service(const char *domain)
{
	if (!store_has_user("pubsub_nodes", NULL))
		return false;
	out_host(domain);
	service_begin(domain);
	store_each_user("pubsub_nodes", read_service_node);
	service_end();
	return true;
}
