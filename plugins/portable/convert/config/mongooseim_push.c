/*
 * config/mongooseim_push.c - push notifications, client states and events of a mongooseim.toml
 */
#include <meerkat/url.h>
#include <string.h>

#include "mongooseim.h"
#include "base/ban.h"

#define RULES "mod_event_pusher_push_plugin_"

static struct node *rules_of(const struct node *modules)
{
	return peek(peek(peek(modules, "mod_event_pusher"), "push"), "rules");
}

/* The file does not name its version, but these options give it away. */
static bool is_since_6_9(const struct node *modules)
{
	return rules_of(modules) != NULL || peek(peek(modules, "mod_csi"), "buffer") != NULL ||
	       peek(peek(modules, "mod_push_service_mongoosepush"), "async_sender") != NULL;
}

void mongooseim_read_csi(struct host *h, struct node *module)
{
	struct node *csi = plugin(h, "csi"), *buffer = get(module, "buffer");

	take_options(csi, OPTIONS(RANGE("buffer_max", "max", AS_NUMBER, 0, 1000, "1000"),
		RANGE("buffer.max_size", "max", AS_NUMBER, 0, 1000, "1000")), module);
	if (peek(csi, "max") == NULL && !is_since_6_9(module->parent))
		note(CHANGED, "mod_csi buffers as it did up to 6.8; for a later version, set `max: 0` in the "
			"plugin csi, and `inactive: true` in push");
	set(csi, "max", buffer == NULL && is_since_6_9(module->parent) ? "0" : "20");
}

/* Our word for the value of a condition; NULL if it is unknown. */
static const char *condition_value(const struct node *n)
{
	static const struct { const char *key, *words; } known[] = { { "event", "msg unack_msg" },
		{ "type", "chat groupchat" }, { "body", "absent empty non_empty" },
		{ "hint", "store no_store" }, { "user_status", "online offline" },
		{ "client_state", "active inactive" } };
	const char *value = peek_text(n);

	if (is(n->key, "jingle"))
		return is(value, "true") ? "present" : is(value, "false") ? "absent" : NULL;
	for (size_t k = 0; k < COUNT(known); k++)
		if (is(n->key, known[k].key) && is_among(value, known[k].words))
			return value;
	return NULL;
}

/* Without a condition that we don't know, the rule would match too much. */
static void add_rule(struct node *push, const char *name, struct node *conditions, const char *action)
{
	bool is_known = is_among(action, "skip message jingle");
	struct node *rule;

	EACH(n, conditions)
		is_known &= condition_value(n) != NULL;
	if (!is_known) {
		note(SUPPLY, "%s in `rules` of the plugin push; it has an unknown condition or content",
			name);
		return;
	}
	rule = child(child(push, "rules", MAP), name, MAP);
	EACH(n, conditions)
		set(rule, n->key, condition_value(n));
	set(rule, "action", action);
	take(conditions);
}

/* Each alternative of a rule becomes a rule. */
static void take_rules(struct node *push, struct node *rules)
{
	int position = 0;

	EACH(rule, rules) {
		const char *action = text(get(rule, "action"));
		int alternative = 0;

		if (is(action, "push"))
			action = text(get(rule, "content"));
		position++;
		if (peek(rule, "conditions") == NULL)
			add_rule(push, format("rule-%d", position), NULL, action);
		EACH(conditions, get(rule, "conditions"))
			add_rule(push, format("rule-%d-%d", position, ++alternative), conditions, action);
	}
	if (peek(push, "rules") == NULL)
		add_rule(push, "nothing", NULL, "skip");
}

/* A module of the operator's own stays in the report. */
static void take_plugin_module(struct node *push, struct node *rules)
{
	const char *name = rules != NULL ? peek_text(rules) : RULES "defaults";
	const char *detached = is(name, RULES "defaults") ? "none" : "own";

	if (!is_among(name, RULES "defaults " RULES "enhanced " RULES "hints"))
		return;
	take(rules);
	set(push, "detached", detached);
	if (is(name, RULES "hints"))
		set(push, "calls", "hints");
	note(CHANGED, "the plugin push has `detached: %s`, so notifications wait for a broken session to "
		"expire, as with MongooseIM; `all` notifies every device at once", detached);
}

static void take_push(struct host *h, struct node *theirs)
{
	struct node *push = plugin(h, "push");

	set(push, "sender", "true");
	set(push, "body", "true");
	set(push, "when", "account");
	set(push, "inactive", is_since_6_9(theirs->parent->parent) ? "true" : "false");
	if (peek(theirs->parent->parent, "mod_inbox") != NULL)
		set(push, "count", "unread");
	if (peek(theirs, "rules") != NULL)
		take_rules(push, get(theirs, "rules"));
	else
		take_plugin_module(push, get(theirs, "plugin_module"));
	if (peek(theirs->parent->parent, "mod_inbox") != NULL)
		set(push, "muted", "true");
}

/* Meerkat has one address for events, and can't run a callback module. Other handlers stay in the report. */
static void take_http_handler(struct host *h, struct node *options, struct node *handler)
{
	const char *callback = peek_text(peek(handler, "callback_module")), *tag, *url, *path;
	struct node *events;
	struct mk_url parts;

	if (peek(h->plugins, "events") != NULL ||
	    (callback != NULL && !is(callback, "mod_event_pusher_http_defaults")))
		return;
	take(get(handler, "callback_module"));
	tag = text_or(get(handler, "pool_name"), "http_pool");
	url = mongooseim_pool_url(options, tag);
	if (url == NULL || mk_url_parse(url, &parts) < 0) {
		note(SUPPLY, "an https:// address as `url` of the plugin events, with `format: form`; until "
			"then the pool %s is told of no messages", tag);
		return;
	}
	path = text_or(get(handler, "path"), "");
	events = plugin(h, "events");
	set(events, "url", format("%s%s", url, path + (*path == '/')));
	set(events, "format", "form");
	set_file(events, "trusted", text(get(mongooseim_pool(options, "http", tag), "tls.cacertfile")));
}

void mongooseim_read_event_pusher(struct host *h, struct node *module)
{
	struct node *http = get(module, "http");

	if (get(module, "push") != NULL)
		take_push(h, get(module, "push"));
	/* Before version 5.1, http was the list of handlers. */
	EACH(handler, http != NULL && http->kind == LIST ? http : get(http, "handlers"))
		take_http_handler(h, module->parent->parent, handler);
}

static void add_push_host(struct node *settings, const char *host)
{
	if (host != NULL && (strstr(host, "@HOST@") != NULL || (host = bare_address(host)) != NULL))
		include(child(settings, "hosts", LIST), host);
}

/* The addresses that apps name: virtual ones, and PubSub services that have push nodes. */
static void take_push_hosts(struct node *settings, struct node *modules)
{
	EACH(host, get(modules, "mod_event_pusher.push.virtual_pubsub_hosts"))
		add_push_host(settings, text(host));
	EACH(module, modules) {
		if (!is_among(module->key, "mod_pubsub mod_pubsub_old"))
			continue;
		EACH(type, get(module, "plugins")) {
			if (!is(peek_text(type), "push") || !take(type))
				continue;
			add_push_host(settings, text_or(get(module, "host"), "pubsub.@HOST@"));
			note(CHANGED, "%s: push nodes take notifications only from their owners and "
				"publishers; `create` of pubsub says who can make one", module->key);
		}
	}
}

void mongooseim_read_mongoosepush(struct host *h, struct node *module)
{
	struct node *options = module->parent->parent, *settings, *app, *tls;
	const char *tag = text(get(module, "pool_name"));
	const char *url = tag != NULL ? mongooseim_pool_url(options, tag) : NULL;

	if (url == NULL || mk_url_check(url) != NULL) {
		note(SUPPLY, "`mongoosepush` of the plugin app-push; until then no app is notified (%s)",
			module->key);
		return;
	}
	settings = plugins_enable(h, "app-push push");
	app = child(child(settings, "mongoosepush", MAP), "apps", MAP);
	set(app, "url", url);
	set(app, "any_topic", "true");
	take_options(app, OPTIONS(RANGE("api_version", "api", AS_WORD, 0, 0, "v2 v3")), module);
	tls = get(mongooseim_pool(options, "http", tag), "tls");
	if (mongooseim_verifies(tls, true))
		set_file(app, "ca_file", text(get(tls, "cacertfile")));
	else
		set(app, "verify", "false");
	take_options(settings,
		OPTIONS(RANGE("max_http_connections", "max_requests", AS_NUMBER, 1, 1024, NULL)), module);
	if (take(get(module, "async_sender")))
		note(CHANGED, "%s.async_sender: each notification is sent at once, and no message waits "
			"for it", module->key);
	if (rules_of(module->parent) != NULL)
		set(settings, "calls", "jmi");
	take_push_hosts(settings, module->parent);
}
