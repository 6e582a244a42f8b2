/*
 * config/ejabberd_modules.c - the section `modules` of an ejabberd.yml
 */
#include <string.h>

#include "ejabberd.h"
#include "base/ban.h"

/* The options of the host, among which the module stands. */
static struct node *options_of(const struct node *module) { return module->parent->parent; }

static struct rule rule_of(struct node *module, const char *key, enum reach absent)
{
	return ejabberd_rule(options_of(module), get(module, key), absent);
}

/* The settings of a plugin with an address of its own; NULL if that is another host's. */
static struct node *service(struct host *h, struct node *module, const char *name)
{
	struct node *hosts = get(module, "hosts"), *address = get(module, "host");

	EACH_VALUE(n, hosts)
		if (address == NULL && is_service_of(h, peek_text(n)))
			address = n;
	if (address == NULL ? !is_empty(hosts) : !is_service_of(h, peek_text(address)))
		return NULL;
	set_service_address(h, plugin(h, name), text(address));
	take_options(plugin(h, name), OPTIONS(OPTION("name", "name", AS_TEXT)), module);
	return plugin(h, name);
}

static void read_muc(struct host *h, struct node *module)
{
	struct node *muc = service(h, module, "muc"), *defaults;
	struct rule admins, create, persistent, access;

	if (muc == NULL)
		return;
	take_options(muc, OPTIONS(RANGE("max_users", "max_users", AS_NUMBER, 1, 1000000, NULL),
		RANGE("max_rooms_discoitems", "rooms_per_page", AS_NUMBER, 1, 5000, "5000"),
		RANGE("history_size", "history", AS_NUMBER, 0, 10000, NULL),
		RANGE("history_size", "new_history", AS_NUMBER, 0, 10000, NULL),
		RANGE("max_room_name", "max_name", AS_NUMBER, 1, 4096, "4096"),
		RANGE("max_room_desc", "max_desc", AS_NUMBER, 1, 65536, "65536"),
		RANGE("max_password", "max_password", AS_NUMBER, 1, 1024, "1024")), module);
	defaults = ejabberd_entries(get(module, "default_room_options"));
	if (flag(get(defaults, "password_protected"), false, true)) {
		set(muc, "is_members_only", "true");
		note(CLOSED, "new rooms are for members only, in place of a default password");
	}
	take_options(muc, OPTIONS(OPTION("persistent", "is_persistent", AS_FLAG),
		OPTION("public", "is_public", AS_FLAG), OPTION("members_only", "is_members_only", AS_FLAG),
		OPTION("moderated", "is_moderated", AS_FLAG), OPTION("anonymous", "shows_jids", AS_OPPOSITE),
		OPTION("members_by_default", "strangers_speak", AS_FLAG), OPTION("mam", "is_logged", AS_FLAG),
		RANGE("max_users", "new_max_users", AS_NUMBER, 1, 1000000, NULL),
		OPTION("allow_user_invites", "members_invite", AS_FLAG)), defaults);
	take_private_messages(muc, defaults);
	set(muc, "occupants_set_subject",
		flag(get(defaults, "allow_change_subj"), true, false) ? "yes" : "no");
	set(muc, "is_logged", "false");
	set(muc, "is_persistent", "false");
	set(muc, "is_public", "true");
	/* ejabberd has no options for these. */
	set(muc, "is_locked", "false");
	set(muc, "old_join", "true");
	set(muc, "keep_destroyed", "0");
	report_temporary_archives(muc);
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

static void read_block_list(struct host *h, struct node *module)
{
	add_room_block_list(h, text(get(module, "rtbl_server")), text(get(module, "rtbl_node")));
}

static void read_pubsub(struct host *h, struct node *module)
{
	struct node *pubsub = service(h, module, "pubsub"), *defaults;
	struct rule create = rule_of(module, "access_createnode", EVERYBODY);

	if (!contains(peek(module, "plugins"), "pep"))
		set(plugin(h, "pubsub"), "pep", "no");
	take_options(plugin(h, "pubsub"),
		OPTIONS(RANGE("max_items_node", "max_items", AS_NUMBER, 1, ANY, "1000000")), module);
	if (pubsub == NULL)
		return;
	if (contains(peek(module, "plugins"), "flat"))
		take_creators(pubsub, &create);
	EACH_VALUE(n, get(module, "plugins"))
		if (is_among(peek_text(n), "flat pep"))
			take(n);
	defaults = get(ejabberd_entries(get(module, "default_node_config")), "access_model");
	if (is_among(peek_text(defaults), "open presence authorize whitelist"))
		include(child(pubsub, "node_defaults", LIST), format("access_model=%s", text(defaults)));
}

/* The shaper rules give megabytes. The soft quota counts only without a hard one. */
static void take_quota(struct node *upload, struct node *module)
{
	static const char *const options[] = { "access_hard_quota", "access_soft_quota" };

	for (size_t k = 0; k < COUNT(options); k++) {
		const char *rule = text(get(module, options[k]));
		const char *limit = rule != NULL ? ejabberd_limit(options_of(module), rule) : NULL;
		int64_t megabytes = limit != NULL ? number(add_text(NULL, rule, limit)) : -1;

		if (megabytes > 0 && megabytes < ANY >> 20 &&
		    set(upload, "quota", format("%lldMB", (long long)megabytes)))
			note(CHANGED, "mod_http_upload_quota: at `quota`, Meerkat refuses new files, where "
				"ejabberd deleted old ones");
	}
}

static void read_upload(struct host *h, struct node *module)
{
	struct node *upload = service(h, module, "upload"),
		*quota = peek(module->parent, "mod_http_upload_quota");
	struct rule access;

	if (upload == NULL)
		return;
	take_options(upload, OPTIONS(RANGE("max_size", "max_size", AS_NUMBER, 1, ANY, "1TB")), module);
	take_options(upload, OPTIONS(RANGE("max_days", "keep", AS_DAYS, SECOND, ANY, "0")), quota);
	set(upload, "keep", "0");
	take_quota(upload, quota);
	if (peek(module, "external_secret") == NULL) {
		set_upload_url(upload, text(get(module, "put_url")));
		keep_old_path(upload, text_or(get(module, "get_url"), peek_text(get(module, "put_url"))));
	}
	note(CHANGED, "upload: `meerkatctl import SOURCE --uploads FOLDER` brings the files of %s",
		text_or(get(module, "docroot"), "ejabberd's docroot"));
	access = rule_of(module, "access", LOCAL_USERS);
	demand_reach(upload, &access, LOCAL_USERS);
}

static void read_mam(struct host *h, struct node *module)
{
	struct node *mam = plugin(h, "mam");

	take_options(mam, OPTIONS(RANGE("default", "default", AS_WORD, 0, 0, "always never roster")), module);
	set(mam, "default", "never");
}

/* Whether mod_register creates accounts for this module. */
static bool registers_for(struct node *mod_register, const char *name)
{
	const struct node *allowed = peek(mod_register, "allow_modules");

	return allowed == NULL || is(peek_text(allowed), "all") || contains(allowed, name);
}

static void read_register(struct host *h, struct node *module)
{
	struct node *reg = plugin(h, "register"), *timeout = get(options_of(module), "registration_timeout");
	struct rule names = rule_of(module, "access", EVERYBODY),
		networks = rule_of(module, "ip_access", EVERYBODY),
		removal = rule_of(module, "access_remove", EVERYBODY);

	take_options(reg, OPTIONS(RANGE("password_strength", "password_strength", AS_NUMBER, 0, 1000, NULL),
		OPTION("redirect_url", "redirect_url", AS_TEXT),
		OPTION("welcome_message.body", "welcome", AS_TEXT),
		OPTION("welcome_message.subject", "welcome_subject", AS_TEXT)), module);
	if (peek(reg, "welcome_subject") != NULL && peek(reg, "welcome") == NULL)
		note(SUPPLY, "a text as `welcome` of the plugin register; a subject alone is not sent");
	EACH_VALUE(watcher, get(module, "registration_watchers"))
		include(child(reg, "watchers", LIST), bare_address(text(watcher)));
	take_reserved_names(h, reg, &names);
	if (is_among(peek_text(timeout), "infinity 0")) {
		take(timeout);
	} else {
		take_option(reg, &(struct option)RANGE(NULL, "period", AS_SECONDS, SECOND, 30 * DAY, NULL),
			timeout);
		set(reg, "per_address", "1");
	}
	if (rule_reach(&removal) == NOBODY)
		set(reg, "removal", "false");
	if (flag(get(module, "captcha_protected"), false, true))
		note(CLOSED, "registration: mod_register.captcha_protected, since Meerkat has no CAPTCHA");
	else if (!registers_for(module, "mod_register"))
		note(CLOSED, "registration: mod_register.allow_modules leaves it to other modules");
	else
		take_registration(reg, &names, &networks);
}

/* An invited person's account is made by mod_register, under its rules. */
static bool invites_to_accounts(struct host *h, struct node *module)
{
	struct node *reg = peek(module->parent, "mod_register");
	struct rule names, networks;

	if (reg == NULL || !registers_for(reg, module->key))
		return false;
	names = rule_of(reg, "access", EVERYBODY);
	networks = rule_of(reg, "ip_access", EVERYBODY);
	take_reserved_names(h, plugin(h, "register"), &names);
	if (rule_reach(&names) != NOBODY && rule_reach(&networks) == EVERYBODY)
		return true;
	note(CLOSED, "invitations to accounts: mod_register allows only some names or networks; see "
		"`accounts` and `operators` of the plugin invite");
	return false;
}

static void take_landing_page(struct node *invite, struct node *page)
{
	if (is(peek_text(page), "none"))
		take(page);
	EACH(l, is(peek_text(page), "auto") ? result.listeners : NULL)
		if (!l->is_closed && contains(peek(l, "routes"), "invite") && take(page))
			set(invite, "page", format("https://@HOST@:%s/invite/", peek_text(peek(l, "port"))));
}

static void read_invites(struct host *h, struct node *module)
{
	struct node *invite = plugins_enable(h, "invite adhoc");
	struct rule inviters = rule_of(module, "access_create_account", NOBODY);
	struct rule admins = rule_new("acl.admin");
	const struct group admin = ejabberd_acl(options_of(module), "admin");
	const bool is_counted =
		!is_among(text_or(get(module, "max_invites"), "infinity"), "infinity unlimited");

	take_options(invite,
		OPTIONS(RANGE("token_expire_seconds", "keep", AS_SECONDS, SECOND, 3650 * DAY, NULL)), module);
	set(invite, "keep", "5d");
	take_landing_page(invite, get(module, "landing_page"));
	if (!invites_to_accounts(h, module))
		return;
	rule_add(&admins, true, &admin);
	take_admins(invite, "operators", &admins);
	if (is_counted && !group_is_empty(&inviters.allowed))
		note(CLOSED, "users' invitations to accounts: Meerkat limits only the open ones, unlike "
			"mod_invites.max_invites; see `accounts` and `per_user` of the plugin invite");
	else if (rule_reach(&inviters) >= LOCAL_USERS)
		set(invite, "accounts", "true");
	else
		take_admins(invite, "operators", &inviters);
}

static void read_offline(struct host *h, struct node *module)
{
	const char *rule = text(get(module, "access_max_user_messages"));
	const char *limit = ejabberd_limit(options_of(module), rule);

	take_option(plugin(h, "offline"), &(struct option)RANGE(NULL, "max_messages", AS_NUMBER, 1, 1000000,
		"1000000"), add_text(NULL, rule, limit != NULL ? limit : "infinity"));
	set(plugin(h, "offline"), "when_full", "resource-constraint");
}

static void read_announce(struct host *h, struct node *module)
{
	struct rule access = rule_of(module, "access", NOBODY);
	const struct node *administrators = ejabberd_administrators(h);

	plugin(h, "announce");
	EACH(user, rule_users(&access))
		if (!contains(administrators, user->text))
			note(CLOSED, "announcements by %s: only administrators can send them", user->text);
}

static void read_disco(struct host *h, struct node *module)
{
	struct node *disco = plugin(h, "disco");

	EACH_VALUE(domain, get(module, "extra_domains"))
		include(child(disco, "items", LIST), bare_address(text(domain)));
	EACH(info, get(module, "server_info"))
		if (take_contacts(h, peek_text(get(info, "name")), get(info, "urls"))) {
			take(get(info, "name"));
			take(get(info, "modules"));
		}
}

static void read_vcard(struct host *h, struct node *module)
{
	plugin(h, "vcard");
	if (is(peek_text(peek(module, "db_type")), "ldap"))
		ejabberd_read_profiles(h, module);
	if (flag(get(module, "search"), false, false) && service(h, module, "search") != NULL)
		take_options(plugin(h, "search"),
			OPTIONS(RANGE("matches", "matches", AS_NUMBER, 1, 1000, "1000")),
			module);
}

static void read_roster(struct host *h, struct node *module)
{
	struct rule access = rule_of(module, "access", EVERYBODY);

	take_options(plugin(h, "roster"), OPTIONS(OPTION("versioning", "versioning", AS_FLAG)), module);
	take_roster_access(h, &access);
}

static void read_strangers(struct host *h, struct node *module)
{
	if (flag(get(module, "drop"), true, true))
		set(plugin(h, "antispam"), "messages", "hold");
	take(get(module, "allow_local_users"));
	note(CHANGED, "mod_block_strangers: the plugin antispam holds the messages of strangers, also from "
		"the same domain");
}

static void read_stun_disco(struct host *h, struct node *module)
{
	const char *secret = peek_text(get(module, "secret"));

	EACH(n, get(module, "services")) {
		struct node *ours = take_external_service(h, n);
		bool is_turn = is_among(peek_text(peek(ours, "type")), "turn turns");

		if (ours == NULL || !flag(get(n, "restricted"), is_turn, true))
			continue;
		if (secret != NULL)
			set(ours, "secret", text(get(module, "secret")));
		else
			note(SUPPLY, "a TURN server at %s in place of ejabberd's own, and its `secret` in "
				"the plugin extdisco", peek_text(peek(ours, "host")));
	}
	if (peek(h->plugins, "extdisco") == NULL)
		note(LEFT, "mod_stun_disco: Meerkat has no STUN or TURN server; name yours in the plugin "
			"extdisco");
}

/* ejabberd counts all failures of an address. (names - 1) * failures + 1 must not exceed its limit. */
static void read_fail2ban(struct host *h, struct node *module)
{
	enum { THEIR_DEFAULT = 20, NAMES = 4, MAX = 1000000 };
	struct node *bans = plugin(h, "login-bans");
	int64_t limit = number(get(module, "c2s_max_auth_failures")), names, failures;
	struct rule exempt = rule_of(module, "access", NOBODY);
	struct node *allow = group_is_empty(&exempt.denied) ? exempt.allowed.networks : add(NULL, NULL, LIST);

	limit = limit < 1 ? THEIR_DEFAULT : limit < MAX ? limit : MAX;
	names = limit < NAMES ? limit : NAMES;
	failures = names > 1 ? (limit - 1) / (names - 1) : 1;
	if (peek(bans, "allow") == NULL)
		add_copy(bans, "allow", allow);
	if (!set(bans, "names", format("%lld", (long long)names)) ||
	    !set(bans, "failures", format("%lld", (long long)failures)) ||
	    !is_same(peek(bans, "allow"), allow))
		note(SUPPLY, "settings of login-bans that suit %s too: they hold for all domains", h->name);
	take_options(bans,
		OPTIONS(RANGE("c2s_auth_ban_lifetime", "duration", AS_SECONDS, SECOND, 365 * DAY, "365d"),
		RANGE("c2s_auth_ban_lifetime", "window", AS_SECONDS, SECOND, 30 * DAY, "30d")), module);
	set(bans, "duration", "1h");
	set(bans, "window", "1h");
	note(CHANGED, "mod_fail2ban: login-bans first bans single names at an address, and exempts only "
		"the networks in `allow` (docs/security/abuse.md)");
}

static void read_conversejs(struct host *h, struct node *module)
{
	struct node *webchat = add_webchat(), *domain = get(module, "default_domain");

	if (is(peek_text(domain), "@HOST@") ||
	    (host_is(h, peek_text(domain)) && set(webchat, "domain", h->name)))
		take(domain);
}

static void read_proxy65(struct host *h, struct node *module)
{
	struct rule access = rule_of(module, "access", EVERYBODY);
	struct node *allowed = add_copy(NULL, NULL, rule_users(&access)), *proxy, *l;
	const char *ip = text(get(module, "ip"));

	if (!is(text_or(get(module, "auth_type"), "anonymous"), "anonymous")) {
		note(CLOSED, "proxy65 of %s: Meerkat's proxy asks for no passwords (auth_type)", h->name);
		return;
	}
	if (rule_reach(&access) >= LOCAL_USERS)
		include(allowed, h->name);
	proxy = add_proxy(h, allowed);
	if (proxy == NULL)
		return;
	if (is_service_of(h, peek_text(peek(module, "host"))))
		set_service_address(h, proxy, text(get(module, "host")));
	take_options(proxy, OPTIONS(RANGE("max_connections", "max_transfers", AS_NUMBER, 1, 10000, "10000")),
		module);
	if (peek_text(peek(module, "hostname")) != NULL)
		set(proxy, "address", replaced(text(get(module, "hostname")), "@HOST@", h->name));
	else if (!is_among(ip, "0.0.0.0 ::"))
		set(proxy, "address", ip);
	/* Without `ip`, ejabberd listens at one address that it finds by DNS, or else on loopback. */
	l = listener_add("proxy65", text_or(get(module, "port"), "7777"), ip != NULL ? ip : "127.0.0.1",
		"none");
	if (ip == NULL)
		note(CLOSED, "%s: mod_proxy65 names no `ip`; set a public `address`", listener_name(l));
	ejabberd_take_shaper(l, options_of(module), get(module, "shaper"));
}

static const struct module modules[] = {
	{ "mod_adhoc", .ours = "adhoc", OPTIONS(OPTION("report_commands_node", "list_node", AS_FLAG)) },
	{ "mod_announce", .read = read_announce },
	{ "mod_auth_fast", .ours = "fast" },
	{ "mod_avatar", .ours = "avatar vcard pubsub" },
	{ "mod_blocking mod_privacy", .ours = "blocking" },
	{ "mod_block_strangers", .read = read_strangers },
	{ "mod_bosh mod_http_bind", .ours = "bosh http",
		OPTIONS(RANGE("max_inactivity", "inactivity", AS_SECONDS, SECOND, HOUR, NULL),
			RANGE("max_pause", "max_pause", AS_SECONDS, SECOND, HOUR, NULL)) },
	{ "mod_caps", .ours = "caps" },
	{ "mod_carboncopy", .ours = "carbons" },
	{ "mod_client_state", .ours = "csi", OPTIONS(OPTION("queue_presence", "presence", AS_FLAG),
		OPTION("queue_chat_states", "chat_states", AS_FLAG),
		OPTION("queue_pep", "events", AS_FLAG)) },
	{ "mod_configure", .ours = "adhoc" },
	{ "mod_conversejs", .read = read_conversejs },
	{ "mod_delegation", .read = ejabberd_read_delegations },
	{ "mod_disco", .read = read_disco },
	{ "mod_fail2ban", .read = read_fail2ban },
	{ "mod_http_upload", .read = read_upload },
	{ "mod_invites", .read = read_invites },
	{ "mod_last", .ours = "last" },
	{ "mod_mam", .read = read_mam },
	{ "mod_muc", .read = read_muc },
	{ "mod_muc_rtbl", .read = read_block_list },
	{ "mod_offline", .read = read_offline },
	{ "mod_ping", .ours = "ping", OPTIONS(OPTION("send_pings", "send_pings", AS_FLAG),
		RANGE("ping_interval", "interval", AS_SECONDS, SECOND, DAY, NULL),
		RANGE("ping_ack_timeout", "timeout", AS_SECONDS, SECOND, HOUR, NULL),
		RANGE("timeout_action", "timeout_action", AS_WORD, 0, 0, "none kill")) },
	{ "mod_private", .ours = "private" },
	{ "mod_privilege", .read = ejabberd_read_privileges },
	{ "mod_proxy65", .read = read_proxy65 },
	{ "mod_pubsub", .read = read_pubsub },
	{ "mod_push", .ours = "push", OPTIONS(OPTION("include_sender", "sender", AS_FLAG),
		OPTION("include_body", "body", AS_FLAG)) },
	{ "mod_push_keepalive", .ours = "sm",
		OPTIONS(RANGE("resume_timeout", "hibernate_timeout", AS_SECONDS, SECOND, 30 * DAY, NULL)) },
	{ "mod_register", .read = read_register },
	{ "mod_roster", .read = read_roster },
	{ "mod_shared_roster", .ours = "groups" },
	{ "mod_shared_roster_ldap", .read = ejabberd_read_shared_roster },
	{ "mod_sic", .ours = "sic" },
	{ "mod_stream_mgmt", .ours = "sm",
		OPTIONS(RANGE("resume_timeout", "resume_timeout", AS_SECONDS, 0, DAY, NULL),
			RANGE("ack_timeout", "ack_timeout", AS_SECONDS, SECOND, HOUR, "1h"),
			RANGE("max_ack_queue", "max_unacked", AS_NUMBER, 1, 1000000, "1000000")) },
	{ "mod_stun_disco", .read = read_stun_disco },
	{ "mod_time", .ours = "time" },
	{ "mod_vcard", .read = read_vcard },
	{ "mod_vcard_xupdate", .ours = "vcard" },
	{ "mod_version", .ours = "version", OPTIONS(OPTION("show_os", "show_os", AS_FLAG)) },
	{ 0 }
};

void ejabberd_take_modules(struct host *h, struct node *options)
{
	take_modules(h, modules, get(options, "modules"));
	/* Without mod_push_keepalive. */
	if (peek(h->plugins, "sm") != NULL)
		set(plugin(h, "sm"), "hibernate_timeout", "0");
	if (peek(h->plugins, "pubsub") == NULL)
		return;
	/* If it is there only for personal nodes. */
	set(plugin(h, "pubsub"), "create", "admins");
	/* In ejabberd these conversions are part of other modules. */
	if (peek(h->plugins, "private") != NULL && peek(plugin(h, "pubsub"), "pep") == NULL)
		plugin(h, "bookmarks");
}
