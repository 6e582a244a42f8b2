/*
 * config/mongooseim_modules.c - the section `modules` of a mongooseim.toml
 */
#include <meerkat/url.h>
#include <string.h>
#include <strings.h>

#include "mongooseim.h"
#include "base/ban.h"

/* The options of the host type, among which the module stands. */
static struct node *options_of(const struct node *module) { return module->parent->parent; }

static struct rule rule_of(struct node *module, const char *key, enum reach absent)
{
	return mongooseim_rule(options_of(module), get(module, key), absent);
}

/* The settings of a plugin with an address of its own; NULL if that is another host's. */
static struct node *service(struct host *h, struct node *module, const char *name)
{
	if (!is_service_of(h, peek_text(get(module, "host"))))
		return NULL;
	set_service_address(h, plugin(h, name), text(get(module, "host")));
	take_options(plugin(h, name), OPTIONS(OPTION("name", "name", AS_TEXT)), module);
	return plugin(h, name);
}

/* Returns whether a web service checks the passwords of rooms. */
static bool take_password_service(struct host *h, struct node *muc, struct node *module)
{
	const char *pool = text_or(get(module, "http_auth_pool"), "none"), *url;
	struct mk_url parts;

	if (is(pool, "none"))
		return false;
	url = mongooseim_pool_url(options_of(module), pool);
	if (url == NULL || mk_url_parse(url, &parts) < 0) {
		shut(muc, "http_auth_pool; supply an https:// address as `password_url`");
		return false;
	}
	set(muc, "password_url", format("%scheck_password", url));
	plugin(h, "http-client");
	return true;
}

static void take_room_times(struct node *muc, struct node *module)
{
	struct node *interval = peek(module, "min_message_interval");
	int64_t asleep = 90 * SECOND, stopped;

	if (is(peek_text(interval), "0"))
		take(get(module, "min_message_interval"));
	else
		take_options(muc, OPTIONS(RANGE("min_message_interval", "min_slow_mode", AS_SECONDS, SECOND,
			DAY, NULL)), module);
	if (peek(muc, "min_slow_mode") != NULL)
		note(CHANGED, "mod_muc.min_message_interval: an early message is refused instead of delayed; "
			"a room's admins and owners, and messages without a body, are exempt");
	/* A room first hibernates, and is stopped some time later, if rooms are checked at all. */
	if (number(get(module, "hibernated_room_check_interval")) < 0 ||
	    (stopped = number(get(module, "hibernated_room_timeout"))) < 0)
		return;
	if (peek(module, "hibernate_timeout") != NULL)
		asleep = number(get(module, "hibernate_timeout"));
	if (asleep >= 0)
		set(muc, "idle_owner", format("%llds", (long long)asleep / SECOND + stopped / SECOND + 1));
}

static void take_room_affiliations(struct node *muc, struct node *all)
{
	EACH(entry, all) {
		const char *user = peek_text(get(entry, "user")), *server = peek_text(get(entry, "server")),
			*affiliation = peek_text(get(entry, "affiliation")), *address;

		if (user == NULL || server == NULL || !is_among(affiliation, "owner admin member outcast") ||
		    (address = bare_address(format("%s@%s", user, server))) == NULL)
			continue;
		take(entry);
		include(child(muc, format("new_%ss", affiliation), LIST), address);
		if (!is(text_or(get(entry, "resource"), ""), ""))
			note(CHANGED, "mod_muc.default_room.affiliations hold for all resources of a user");
	}
}

static void read_muc(struct host *h, struct node *module)
{
	struct node *muc = service(h, module, "muc"), *defaults = get(module, "default_room");
	struct rule admins, create, persistent, access;

	if (muc == NULL)
		return;
	take_options(muc, OPTIONS(RANGE("max_users", "max_users", AS_NUMBER, 1, 1000000, NULL),
		RANGE("history_size", "history", AS_NUMBER, 0, 10000, NULL),
		RANGE("history_size", "new_history", AS_NUMBER, 0, 10000, NULL),
		RANGE("max_room_name", "max_name", AS_NUMBER, 1, 4096, NULL),
		RANGE("max_room_desc", "max_desc", AS_NUMBER, 1, 65536, NULL)), module);
	take_room_times(muc, module);
	if (take_password_service(h, muc, module)) {
		if (flag(get(defaults, "password_protected"), false, true))
			set(muc, "is_protected", "true");
	} else if (flag(get(defaults, "password_protected"), false, true)) {
		set(muc, "is_members_only", "true");
		note(CLOSED, "new rooms are for members only, in place of a default password");
	}
	take_options(muc, OPTIONS(OPTION("persistent", "is_persistent", AS_FLAG),
		OPTION("public", "is_public", AS_FLAG), OPTION("members_only", "is_members_only", AS_FLAG),
		OPTION("moderated", "is_moderated", AS_FLAG), OPTION("anonymous", "shows_jids", AS_OPPOSITE),
		RANGE("max_users", "new_max_users", AS_NUMBER, 1, 1000000, NULL),
		OPTION("members_by_default", "strangers_speak", AS_FLAG),
		OPTION("allow_multiple_sessions", "several_clients", AS_FLAG),
		OPTION("allow_user_invites", "members_invite", AS_FLAG)), defaults);
	take_private_messages(muc, defaults);
	take_room_affiliations(muc, get(defaults, "affiliations"));
	if (peek(defaults, "allow_change_subj") != NULL)
		set(muc, "occupants_set_subject",
			flag(get(defaults, "allow_change_subj"), true, false) ? "yes" : "no");
	set(muc, "is_moderated", "true");
	set(muc, "strangers_speak", "true");
	set(muc, "several_clients", "false");
	set(muc, "keep_destroyed", "0");
	admins = rule_of(module, "access_admin", NOBODY);
	take_admins(muc, "admins", &admins);
	create = rule_of(module, "access_create", EVERYBODY);
	take_creators(muc, &create);
	persistent = rule_of(module, "access_persistent", EVERYBODY);
	if (rule_reach(&persistent) < rule_reach(&create))
		note(CHANGED, "%s: whoever owns a room can make it persistent", persistent.name);
	access = rule_of(module, "access", EVERYBODY);
	take_room_access(h, &access);
}

static void take_room_field(struct node *light, struct node *theirs)
{
	static const char *const types[][2] = { { "string_value", "text" }, { "integer_value", "integer" },
		{ "float_value", "number" }, { "boolean_value", "boolean" }, { "value", "text" },
		{ "enum_value", "text" } };
	const char *key = text_or(get(theirs, "internal_key"), peek_text(get(theirs, "field")));

	for (size_t k = 0; k < COUNT(types); k++)
		if (peek_text(get(theirs, types[k][0])) != NULL && peek_text(get(theirs, "field")) != NULL) {
			struct node *field = child(child(light, "fields", MAP), text(get(theirs, "field")),
				MAP);

			set(field, "type", types[k][1]);
			set(field, "default", text(get(theirs, types[k][0])));
			take_options(field, OPTIONS(OPTION("enum_values", "values", AS_LIST)), theirs);
			if (is(types[k][1], "boolean") &&
			    (is(key, "all_can_invite") || is(key, "all_can_configure")))
				set(field, "means", key);
		}
}

static void read_muc_light(struct host *h, struct node *module)
{
	struct node *light = service(h, module, "muc-light");

	if (light == NULL)
		return;
	take_options(light, OPTIONS(OPTION("equal_occupants", "equal_occupants", AS_FLAG),
		OPTION("blocking", "blocking", AS_FLAG),
		OPTION("all_can_configure", "all_can_configure", AS_FLAG),
		OPTION("all_can_invite", "all_can_invite", AS_FLAG),
		OPTION("rooms_in_rosters", "rooms_in_rosters", AS_FLAG),
		OPTION("allow_multiple_owners", "allow_multiple_owners", AS_FLAG),
		OPTION("promote_on_last_owner_leave", "promote_on_last_owner_leave", AS_FLAG),
		RANGE("max_occupants", "max_occupants", AS_NUMBER, 1, 4000, "4000"),
		RANGE("rooms_per_user", "rooms_per_user", AS_NUMBER, 1, 10000, "0"),
		RANGE("rooms_per_page", "rooms_per_page", AS_NUMBER, 1, 1000, "1000")), module);
	EACH(field, get(module, "config_schema"))
		take_room_field(light, field);
	set(light, "message_rate", "0");
}

static void take_hidden_ids(struct host *h, struct node *module)
{
	bool both = flag(get(module, "no_stanzaid_element"), false, false);
	bool chat = flag(get(module, "pm.no_stanzaid_element"), both, false);
	bool groupchat = flag(get(module, "muc.no_stanzaid_element"), both, false);

	if ((chat || groupchat) && peek(module->parent, "mod_stanzaid") == NULL)
		set(plugin(h, "stanza-id"), "hide", !chat ? "groupchat" : groupchat ? "all" : "chat");
}

static void read_mam(struct host *h, struct node *module)
{
	const struct option *options = OPTIONS(RANGE("max_result_limit", "max_page", AS_NUMBER, 1, 1000,
		NULL),
		RANGE("default_result_limit", "page", AS_NUMBER, 1, 500, NULL),
		OPTION("full_text_search", "search", AS_FLAG),
		OPTION("archive_chat_markers", "markers", AS_FLAG),
		OPTION("message_retraction", "retraction", AS_FLAG),
		OPTION("enforce_simple_queries", "counts", AS_OPPOSITE),
		OPTION("archive_groupchats", "groupchat", AS_FLAG));
	struct node *mam = plugin(h, "mam"), *pm = get(module, "pm"), *muc = get(module, "muc");

	take_options(mam, options, pm);
	take_options(mam, options, muc);
	take_options(mam, options, module);
	children(muc);
	take_hidden_ids(h, module);
	if (!is(peek_text(peek(module, "backend")), "cassandra"))
		set(mam, "search", "true");
	set(mam, "markers", "false");
	set(mam, "needs_body", "true");
	if (pm == NULL && muc != NULL) {
		set(mam, "default", "never");
		if (peek(muc, "user_prefs_store") == NULL && peek(module, "user_prefs_store") == NULL)
			set(mam, "preferences", "false");
		else
			note(CHANGED, "%s: users can switch on an archive of their own", module->key);
	}
}

/* The value for our setting, or NULL if the option or its value has no counterpart. */
static const char *node_default(const struct node *n)
{
	static const char *const choices[][2] = {
		{ "access_model", "open presence roster authorize whitelist" },
		{ "publish_model", "publishers subscribers open" },
		{ "notification_type", "headline normal" },
		{ "send_last_published_item", "never on_sub on_sub_and_presence" },
		{ "deliver_notifications deliver_payloads notify_config notify_delete notify_retract "
		  "persist_items presence_based_delivery purge_offline subscribe", "true false" } };
	const char *value = peek_text(n);

	for (size_t k = 0; k < COUNT(choices); k++)
		if (is_among(n->key, choices[k][0]))
			return is_among(value, choices[k][1]) ? value : NULL;
	if (value == NULL || !is_among(n->key, "max_items max_payload_size"))
		return NULL;
	return is(value, "infinity") ? "max" : value[strspn(value, "0123456789")] == '\0' ? value : NULL;
}

static void take_node_defaults(struct node *pubsub, const char *setting, struct node *module)
{
	EACH(n, get(module, "default_node_config"))
		if (node_default(n) != NULL && take(n))
			include(child(pubsub, setting, LIST), format("%s=%s", n->key, node_default(n)));
	if (flag(get(module, "item_publisher"), false, false))
		include(child(pubsub, setting, LIST), "itemreply=publisher");
}

/* PEP nodes of the older module keep one item. */
static void take_old_pep_defaults(struct node *pubsub)
{
	static const char *const defaults[] = { "max_items=1", "notify_delete=false",
		"max_payload_size=60000" };

	for (size_t k = 0; k < COUNT(defaults); k++)
		include(child(pubsub, "account_defaults", LIST), defaults[k]);
}

/* The first of the module's plugins is the type of new nodes. */
static void take_node_types(struct node *pubsub, struct node *module)
{
	bool is_first = true, has_both = peek(module->parent, "mod_pubsub") != NULL &&
		peek(module->parent, "mod_pubsub_old") != NULL;

	EACH(n, get(module, "plugins")) {
		if (is_first && is(peek_text(n), "hometree") && take(n))
			set(pubsub, "hometree", "true");
		if (is(peek_text(n), "push") && take(n))
			set(pubsub, "push_nodes", is_first ? "default" : "yes");
		is_first = false;
	}
	if (contains(peek(module, "plugins"), "pep")) {
		set(pubsub, "pep", "mod_pubsub_old");
		take_old_pep_defaults(pubsub);
		take_node_defaults(pubsub, "account_defaults", module);
	} else if (!has_both) {
		set(pubsub, "pep", "no");
	}
}

static void read_pubsub(struct host *h, struct node *module)
{
	struct node *pubsub = service(h, module, "pubsub");
	struct rule create = rule_of(module, "access_createnode", EVERYBODY);
	/* In the newest versions mod_pubsub has only personal nodes, and none of these options. */
	bool has_service = is(module->key, "mod_pubsub_old") || peek(module, "access_createnode") != NULL ||
		peek(module, "plugins") != NULL || peek(module, "host") != NULL;

	if (pubsub != NULL && has_service) {
		remove_node(peek(pubsub, "create"));
		take_creators(pubsub, &create);
		take_options(pubsub, OPTIONS(RANGE("max_subscriptions_node", "max_subscribers", AS_NUMBER,
			1, 1000000, "0")), module);
		take_node_defaults(pubsub, "node_defaults", module);
		take_node_types(pubsub, module);
	} else if (pubsub != NULL) {
		take_node_defaults(pubsub, "account_defaults", module);
		take_options(pubsub, OPTIONS(RANGE("max_items_per_node", "max_items", AS_NUMBER, 0, ANY,
			"1000000")), module);
	}
	set(plugins_enable(h, "pubsub caps"), "create", "admins");
	if (!has_service && peek(module->parent, "mod_pubsub_old") == NULL)
		note(CLOSED, "mod_pubsub counts as one for personal nodes, so the plugin pubsub has `create: "
			"admins`");
	EACH(n, get(module, "plugins"))
		if (is_among(peek_text(n), "flat pep"))
			take(n);
}

static void read_upload(struct host *h, struct node *module)
{
	struct node *upload = service(h, module, "upload"), *s3 = get(module, "s3");

	if (upload == NULL)
		return;
	take_options(upload, OPTIONS(RANGE("max_file_size", "max_size", AS_NUMBER, 1, ANY, "1TB")), module);
	set(upload, "max_size", "10MB");
	set(upload, "keep", "0");
	if (is_empty(peek(s3, "bucket_url")) || is_empty(peek(s3, "access_key_id")) ||
	    is_empty(peek(s3, "secret_access_key")))
		return;
	take_options(plugin(h, "s3"), OPTIONS(OPTION("bucket_url", "url", AS_TEXT),
		OPTION("region", "region", AS_TEXT), OPTION("access_key_id", "key", AS_TEXT),
		OPTION("secret_access_key", "secret", AS_TEXT), OPTION("add_acl", "public_acl", AS_FLAG)),
		s3);
	set(upload, "direct", "true");
	plugin(NULL, "http");
	take(get(module, "backend"));
	note(CHANGED, "upload: new files are below direct/ in the bucket, and go with their account; "
		"the key must also be allowed to list, get and delete");
}

/* The first entry that has the address decides. Without one, it may register. */
static struct rule registration_networks(struct node *list)
{
	struct rule r = rule_new("mod_register.ip_access");
	struct group all = group_new(EVERYBODY);

	EACH(entry, list) {
		const char *network = text(get(entry, "address"));
		bool allows = is(text(get(entry, "policy")), "allow");
		struct group g = group_new(!allows && is(network, "0.0.0.0/0") ? EVERYBODY : NOBODY);

		group_add_network(&g, network);
		rule_add(&r, allows, &g);
	}
	rule_add(&r, true, &all);
	return r;
}

static void read_register(struct host *h, struct node *module)
{
	struct node *reg = plugin(h, "register"),
		*timeout = get(options_of(module), "general.registration_timeout");
	struct rule names = rule_of(module, "access", EVERYBODY),
		networks = registration_networks(get(module, "ip_access"));

	take_options(reg, OPTIONS(RANGE("password_strength", "password_strength", AS_NUMBER, 0, 1000, NULL),
		OPTION("welcome_message.body", "welcome", AS_TEXT),
		OPTION("welcome_message.subject", "welcome_subject", AS_TEXT)), module);
	take_reserved_names(h, reg, &names);
	if (group_is_empty(&names.allowed))
		set(reg, "removal", "false");
	EACH(watcher, get(module, "registration_watchers"))
		include(child(reg, "watchers", LIST), bare_address(text(watcher)));
	if (is(peek_text(timeout), "infinity") && take(timeout)) {
		set(reg, "per_address", "0");
		set(reg, "total", "0");
	}
	take_option(reg, &(struct option)RANGE(NULL, "period", AS_SECONDS, SECOND, 30 * DAY, NULL), timeout);
	if (set(reg, "per_address", "1"))
		set(reg, "period", "10m");
	if (peek(peek(options_of(module), "auth"), "max_users_per_domain") != NULL &&
	    peek(peek(h->plugins, "internal"), "max_accounts") == NULL)
		note(CLOSED, "registration: auth.max_users_per_domain could not be taken over");
	else
		take_registration(reg, &names, &networks);
}

static void read_offline(struct host *h, struct node *module)
{
	const char *rule = text_or(get(module, "access_max_user_messages"), "max_user_offline_messages");

	take_option(plugin(h, "offline"), &(struct option)RANGE(NULL, "max_messages", AS_NUMBER, 1, 1000000,
		"1000000"), mongooseim_limit(options_of(module), rule));
	set(plugin(h, "offline"), "max_messages", "1000000");
	set(plugin(h, "offline"), "when_full", "resource-constraint");
	set(plugin(h, "offline"), "groupchat",
		flag(get(module, "store_groupchat_messages"), false, false) ? "true" : "false");
}

static void read_offline_markers(struct host *h, struct node *)
{
	set(plugin(h, "offline"), "merge_markers", "true");
}

static void read_offline_stub(struct host *h, struct node *)
{
	set(plugin(h, "message"), "when_offline", "silence");
}

static void read_disco(struct host *h, struct node *module)
{
	EACH(domain, get(module, "extra_domains"))
		if (bare_address(text(domain)) != NULL)
			include(child(plugin(h, "disco"), "items", LIST), text(domain));
	EACH(info, get(module, "server_info"))
		if ((peek(info, "modules") == NULL || contains(peek(info, "modules"), "mod_disco")) &&
		    take_contacts(h, peek_text(peek(info, "name")), peek(info, "urls")))
			take(get(info, "name"));
}

static void read_vcard(struct host *h, struct node *module)
{
	set(plugin(h, "vcard"), "empty_if_missing", "false");
	if (is(peek_text(peek(module, "backend")), "ldap"))
		mongooseim_read_profiles(h, module);
	if (flag(get(module, "search"), true, false) && service(h, module, "search") != NULL)
		take_options(plugin(h, "search"),
			OPTIONS(RANGE("matches", "matches", AS_NUMBER, 1, 1000, "1000")),
			module);
}

static void read_extdisco(struct host *h, struct node *module)
{
	EACH(n, get(module, "service")) {
		take_options(plugin(h, "extdisco"),
			OPTIONS(RANGE("ttl", "valid", AS_SECONDS, 60 * SECOND, 30 * DAY, NULL)), n);
		take_external_service(h, n);
	}
	set(plugin(h, "extdisco"), "valid", "1h");
}

static void read_filter(struct host *h, struct node *module)
{
	const char *url = mongooseim_pool_url(options_of(module), text(get(module, "pool_tag")));

	if (url == NULL) {
		note(SUPPLY, "`url` of the plugin filter; until then no service checks messages (%s)",
			module->key);
		return;
	}
	set(plugin(h, "filter"), "url", url);
	set(plugin(h, "filter"), "away", "deliver");
	note(CHANGED, "%s: messages pass unchecked while the service is down, as before (`away: deliver`), "
		"but an answer that can't be used now refuses its message", module->key);
}

static void take_period(struct node *to, const char *name, struct node *period, int64_t min)
{
	if (period != NULL)
		take_option(to, &(struct option)RANGE(NULL, name, AS_SECONDS, min, 365 * DAY, NULL),
			add_text(NULL, path_of(period), format("%s %s", text_or(get(period, "value"), ""),
			text_or(get(period, "unit"), ""))));
}

static void read_tokens(struct host *h, struct node *module)
{
	struct node *tokens = plugin(h, "auth-token");

	EACH(period, get(module, "validity_period")) {
		const char *kind = period->key != NULL ? period->key : peek_text(peek(period, "token"));

		if (is(kind, "access") || is(kind, "refresh"))
			take_period(tokens, kind, period, SECOND);
	}
	EACH(key, get(module->parent, "mod_keystore.keys")) {
		const char *name = peek_text(peek(key, "name"));

		if (is_among(name, "token_secret provision_pre_shared") && take(key))
			set_file(tokens,
				is(name, "token_secret") ? "imported_key_file" : "provision_key_file",
				peek_text(peek(key, "path")));
	}
	if (peek(tokens, "imported_key_file") == NULL)
		note(CHANGED, "%s: the key token_secret is in no file, so its tokens end with the move, as "
			"with a restart of all nodes", module->key);
	if (peek(tokens, "provision_key_file") != NULL)
		note(CHANGED, "%s: a provision token does not bring back a removed account, so call "
			"registerUser first for such a name", module->key);
}

static void read_fast_tokens(struct host *h, struct node *module)
{
	struct node *fast = plugin(h, "fast"), *theirs = add(NULL, NULL, MAP);
	int64_t age;

	take_period(fast, "lifetime", get(module, "validity_period.access"), 60 * SECOND);
	set(fast, "lifetime", "3d");
	take_period(theirs, "rest", get(module, "validity_period.rotate_before_expire"), 0);
	set(theirs, "rest", "6h");
	age = written_ms(peek_text(peek(fast, "lifetime"))) - written_ms(peek_text(peek(theirs, "rest")));
	set(fast, "rotation", format("%llds", (long long)(age > 0 ? age / SECOND : 0)));
}

/* The server does that without a plugin. */
static void read_built_in(struct host *, struct node *) {}

static const struct module modules[] = {
	{ "mod_adhoc", .ours = "adhoc", OPTIONS(OPTION("report_commands_node", "list_node", AS_FLAG)) },
	{ "mod_amp", .ours = "amp" },
	{ "mod_auth_token", .read = read_tokens },
	{ "mod_bind2 mod_sasl2", .read = read_built_in },
	{ "mod_blocking mod_privacy", .ours = "blocking" },
	{ "mod_bosh", .ours = "bosh http",
		OPTIONS(RANGE("inactivity", "inactivity", AS_SECONDS, SECOND, HOUR, "1h"),
		RANGE("max_wait", "max_wait", AS_SECONDS, SECOND, HOUR, "1h"),
		OPTION("server_acks", "always_ack", AS_FLAG), OPTION("host_types", "host_types", AS_LIST),
		RANGE("max_pause", "max_pause", AS_SECONDS, SECOND, HOUR, NULL)) },
	{ "mod_broadcast", .ours = "announce" },
	{ "mod_caps", .ours = "caps",
		OPTIONS(RANGE("iq_response_timeout", "timeout", AS_MILLISECONDS, 100, 300 * SECOND, NULL)) },
	{ "mod_carboncopy", .ours = "carbons" },
	{ "mod_csi", .read = mongooseim_read_csi },
	{ "mod_disco", .read = read_disco },
	{ "mod_domain_isolation", .ours = "isolation" },
	{ "mod_event_pusher", .read = mongooseim_read_event_pusher },
	{ "mod_extdisco", .read = read_extdisco },
	{ "mod_external_filter", .read = read_filter },
	{ "mod_fast_auth_token", .read = read_fast_tokens },
	{ "mod_filter", .read = mongooseim_read_filter_rules },
	{ "mod_http_upload", .read = read_upload },
	{ "mod_inbox", .ours = "inbox", OPTIONS(OPTION("reset_markers", "reset_markers", AS_LIST),
		OPTION("groupchat", "groupchat", AS_LIST), OPTION("boxes", "boxes", AS_LIST),
		OPTION("aff_changes", "aff_changes", AS_FLAG),
		OPTION("remove_on_kicked", "remove_on_kicked", AS_FLAG),
		RANGE("bin_ttl", "bin_ttl", AS_DAYS, 0, ANY, NULL),
		RANGE("bin_clean_after", "bin_clean_after", AS_MILLISECONDS, SECOND, ANY, NULL),
		RANGE("max_result_limit", "max_results", AS_NUMBER, 1, ANY, "0")) },
	{ "mod_last", .ours = "last" },
	{ "mod_mam mod_mam_meta", .read = read_mam },
	{ "mod_muc", .read = read_muc },
	{ "mod_muc_light", .read = read_muc_light },
	{ "mod_offline", .read = read_offline },
	{ "mod_offline_chatmarkers", .read = read_offline_markers },
	{ "mod_offline_stub", .read = read_offline_stub },
	{ "mod_ping", .ours = "ping", OPTIONS(OPTION("send_pings", "send_pings", AS_FLAG),
		RANGE("ping_interval", "interval", AS_SECONDS, SECOND, DAY, NULL),
		RANGE("ping_req_timeout", "timeout", AS_SECONDS, SECOND, HOUR, NULL),
		RANGE("timeout_action", "timeout_action", AS_WORD, 0, 0, "none kill")) },
	{ "mod_presence", .ours = "presence" },
	{ "mod_private", .ours = "private" },
	{ "mod_pubsub mod_pubsub_old", .read = read_pubsub },
	{ "mod_push_service_mongoosepush", .read = mongooseim_read_mongoosepush },
	{ "mod_register", .read = read_register },
	{ "mod_roster", .ours = "roster", OPTIONS(OPTION("versioning", "versioning", AS_FLAG)) },
	{ "mod_shared_roster_ldap", .read = mongooseim_read_shared_roster },
	{ "mod_sic", .ours = "sic" },
	{ "mod_smart_markers", .ours = "markers", OPTIONS(OPTION("keep_private", "keep_private", AS_FLAG)) },
	{ "mod_stanzaid", .ours = "stanza-id" },
	{ "mod_stream_management", .ours = "sm",
		OPTIONS(RANGE("resume_timeout", "resume_timeout", AS_SECONDS, 0, DAY, NULL),
			RANGE("ack_freq", "request_every", AS_NUMBER, 0, 1000, "0"),
			RANGE("buffer_max", "max_unacked", AS_NUMBER, 1, 1000000, "1000000")) },
	{ "mod_time", .ours = "time" },
	{ "mod_vcard", .read = read_vcard },
	{ "mod_version", .ours = "version", OPTIONS(OPTION("os_info", "show_os", AS_FLAG)) },
	{ 0 }
};

/* mod_mam archives the rooms of one service at most. */
static void take_room_archive(struct host *h, struct node *all, const char *module, const char *name,
	const char *default_host)
{
	struct node *mam = peek(all, peek(all, "mod_mam") != NULL ? "mod_mam" : "mod_mam_meta");
	const char *host = peek_text(peek(peek(all, module), "host"));

	if (mam == NULL || peek(h->plugins, name) == NULL)
		return;
	if (peek(mam, "muc") != NULL &&
	    strcasecmp(replaced(host != NULL ? host : default_host, "@HOST@", h->name),
		replaced(text_or(get(mam, "muc.host"), "conference.@HOST@"), "@HOST@", h->name)) == 0)
		return;
	set(plugin(h, name), "is_logged", "false");
	note(CHANGED, "%s: `is_logged` is off, since mod_mam.muc is not for this service", module);
}

/* Meerkat always has suspensions and rosters, so their modules only decide about categories of GraphQL. */
static void switch_off_category(const struct host *h, const char *category)
{
	struct node *graphql = peek(result.plugins, "graphql");

	if (graphql != NULL)
		include(child(child(child(graphql, "host_types", MAP), h->type_name, MAP), "not_loaded",
			LIST), category);
}

void mongooseim_take_modules(struct host *h, struct node *options)
{
	struct node *bosh = peek(peek(options, "services"), "service_bosh");

	take_modules(h, modules, get(options, "modules"));
	take_room_archive(h, get(options, "modules"), "mod_muc", "muc", "conference.@HOST@");
	take_room_archive(h, get(options, "modules"), "mod_muc_light", "muc-light", "muclight.@HOST@");
	if (peek(h->plugins, "mam") == NULL && get(options, "modules.mod_stanzaid") == NULL) {
		set(plugin(h, "stanza-id"), "hide", "all");
		note(CHANGED, "stanza-id: `hide` is on, as no module gave ids; remove it if you enable mam");
	}
	set(plugin(h, "presence"), "preapproval", "false");
	if (peek(h->plugins, "inbox") != NULL) {
		set(plugin(h, "inbox"), "count_all", "true");
		/* Only that backend moves a room to the bin. The other one deletes it. */
		if (!is(peek_text(get(options, "modules.mod_inbox.backend")), "rdbms_async"))
			include(child(h->type, "workarounds_off", LIST), "inbox.bin-rooms");
	}
	if (!take(get(options, "modules.mod_blocklist")))
		switch_off_category(h, "blocklist");
	if (get(options, "modules.mod_roster") == NULL)
		switch_off_category(h, "roster");
	/* Newer versions have it as a service. */
	if (bosh != NULL)
		take_modules(h, modules, add_view(add(NULL, NULL, MAP), "mod_bosh", bosh)->parent);
}
