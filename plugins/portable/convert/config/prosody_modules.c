/*
 * config/prosody_modules.c - modules and components of a prosody.cfg.lua
 *
 * Prosody's options stand beside the list of modules, so the readers get the section.
 */
#include <ctype.h>
#include <string.h>

#include "prosody.h"
#include "base/ban.h"

static void read_mam(struct host *h, struct node *section)
{
	struct node *mam = plugin(h, "mam"), *policy = prosody_option(section, "default_archive_policy");

	prosody_take_options(mam,
		OPTIONS(RANGE("archive_expires_after", "retention", AS_PERIOD, 60 * SECOND, ANY, "0"),
		RANGE("max_archive_query_results", "max_page", AS_NUMBER, 1, 1000, NULL)), section);
	if (flag(prosody_option(section, "mam_smart_enable"), false, true)) {
		set(mam, "default", "never");
		note(CLOSED, "mam_smart_enable: a query starts no archive, only the user's preferences do");
	}
	if (is(peek_text(policy), "roster") || is(peek_text(policy), "always"))
		set(mam, "default", text(policy));
	else if (!flag(policy, true, false))
		set(mam, "default", "never");
}

static struct group networks_of(struct node *section, const char *key, const char *older_key)
{
	struct node *list = prosody_option(section, prosody_option(section, key) != NULL ? key : older_key);
	struct group g = group_new(NOBODY);

	g.has_others = list != NULL && list->kind == UNKNOWN;
	EACH(n, list)
		group_add_network(&g, text(n));
	return g;
}

static struct rule registration_networks(struct node *section)
{
	struct rule r = rule_new("the allowlist or blocklist of registration");
	struct group g = networks_of(section, "registration_blocklist", "registration_blacklist");

	rule_add(&r, false, &g);
	if (flag(prosody_option(section, "allowlist_registration_only"), false, true) ||
	    flag(prosody_option(section, "whitelist_registration_only"), false, true))
		g = networks_of(section, "registration_allowlist", "registration_whitelist");
	else
		g = group_new(EVERYBODY);
	if (g.reach == NOBODY && prosody_option(section, "registration_allowlist") == NULL &&
	    prosody_option(section, "registration_whitelist") == NULL) {
		group_add_network(&g, "127.0.0.1");
		group_add_network(&g, "::1");
	}
	rule_add(&r, true, &g);
	return r;
}

/* Meerkat's message has no variables. */
static const char *without_variables(const struct host *h, const char *rest)
{
	const char *done = "";

	for (const char *at; (at = strchr(rest, '$')) != NULL;) {
		int before = (int)(at - rest), length = 1;
		const char *word;

		while (isalnum((unsigned char)at[length]))
			length++;
		word = format("%.*s", length, at);
		if (is(word, "$username") || is(word, "$ip") || is(word, "$source")) {
			note(CHANGED, "welcome_message: %s is left out, as `welcome` has no variables", word);
			before -= before > 0 && at[-1] == ' ';
			word = "";
		}
		done = format("%s%.*s%s", done, before, rest, is(word, "$host") ? h->name : word);
		rest = at + length;
	}
	return format("%s%s", done, rest);
}

static void take_welcome(struct host *h, const char *message)
{
	if (message != NULL)
		set(plugin(h, "register"), "welcome", without_variables(h, message));
	else
		note(SUPPLY, "a text as `welcome` of the plugin register; until then new users get none");
}

/* Returns false if the module also has patterns. */
static bool take_blocked_names(struct node *reg, struct node *section)
{
	struct node *users = prosody_option(section, "block_registrations_users");

	if (prosody_module(section, "block_registrations") == NULL)
		return true;
	EACH_VALUE(user, users)
		if (text(user) != NULL && bare_address(format("%s@example.org", user->text)) != NULL)
			include(child(reg, "reserved", LIST), user->text);
	if (users->kind == UNKNOWN || prosody_option(section, "block_registrations_matching") != NULL ||
	    prosody_option(section, "block_registrations_require") != NULL)
		return false;
	note(CHANGED, "block_registrations: look-alikes of the names in `reserved` can be registered");
	return prosody_take_module(section, "block_registrations");
}

static void read_register(struct host *h, struct node *section)
{
	struct node *reg = plugin(h, "register");
	struct rule names = rule_for("allow_registration", EVERYBODY), networks;
	const char *guard = prosody_module(section,
		"register_dnsbl captcha_registration register_redirect firewall");
	bool has_invites = prosody_module(section, "invites_register") != NULL;
	bool is_allowed = flag(prosody_option(section, "allow_registration"), false, false);

	if (!take_blocked_names(reg, section))
		guard = "block_registrations";
	prosody_take_module(section, "register_limits");
	if (prosody_take_module(section, "welcome"))
		take_welcome(h, text(prosody_option(section, "welcome_message")));
	/* The module register loads it if registration is allowed. */
	if (prosody_take_module(section, "watchregistrations") ||
	    (is_allowed && prosody_module(section, "register") != NULL)) {
		struct rule admins = prosody_admins(section);
		struct node *watchers = prosody_option(section, "registration_watchers");

		EACH(n, watchers != NULL ? watchers : admins.allowed.users)
			include(child(reg, "watchers", LIST), bare_address(text(n)));
	}
	if (!is_allowed ||
	    (has_invites && flag(prosody_option(section, "registration_invite_only"), true, true)))
		return;
	if (guard != NULL) {
		note(CLOSED, "registration: the checks of the module %s are not converted", guard);
		return;
	}
	prosody_take_options(reg,
		OPTIONS(RANGE("registration_throttle_period", "period", AS_SECONDS, SECOND, 30 * DAY, NULL),
			RANGE("min_seconds_between_registrations", "period", AS_SECONDS, SECOND, 30 * DAY,
			NULL),
			RANGE("registration_throttle_max", "per_address", AS_NUMBER, 1, 1000000, NULL)),
			section);
	if (peek(reg, "period") != NULL)
		set(reg, "per_address", "1");
	networks = registration_networks(section);
	take_registration(reg, &names, &networks);
}

static void read_invites(struct host *h, struct node *section)
{
	struct node *invite = plugins_enable(h, "invite adhoc register");
	struct rule admins = prosody_admins(section);

	prosody_take_options(invite,
		OPTIONS(RANGE("invite_expiry", "keep", AS_SECONDS, SECOND, 3650 * DAY, NULL)),
		section);
	if (!prosody_take_module(section, "invites_register"))
		return;
	take_admins(invite, "operators", &admins);
	if (flag(prosody_option(section, "allow_user_invites"), false, false))
		set(invite, "accounts", "true");
}

/* Prosody's files hold 10,000 items for each user, and its databases any number. */
static void read_offline(struct host *h, struct node *section)
{
	bool has_database = is(peek_text(prosody_option(section, "storage")), "sql");

	set(plugin(h, "offline"), "max_messages", has_database ? "1000000" : "10000");
}

static void read_groups(struct host *h, struct node *section)
{
	plugins_enable(h, "groups");
	if (prosody_option(section, "groups_file") != NULL)
		note(CHANGED, "groups_file: groups are data here; give the file to `meerkatctl import` with "
			"--groups");
}

static void read_contacts(struct host *h, struct node *section)
{
	EACH(field, prosody_option(section, "contact_info"))
		take_contacts(h, field->key, field);
}

static void read_disco(struct host *h, struct node *section)
{
	EACH(item, prosody_option(section, "disco_items")) {
		const char *address = item->first != NULL ? bare_address(text(item->first)) : NULL;
		const char *name = address != NULL ? text(item->first->next) : NULL;

		if (address != NULL)
			include(child(plugin(h, "disco"), "items", LIST),
				name != NULL ? format("%s %s", address, name) : address);
	}
}

static void read_external_services(struct host *h, struct node *section)
{
	EACH(n, prosody_option(section, "external_services")) {
		struct node *ours, *secret = peek(n, "secret");
		bool has_common_secret = is(peek_text(secret), "true");

		if (has_common_secret)
			remove_node(secret);
		ours = take_external_service(h, n);
		if (ours != NULL && has_common_secret)
			set(ours, "secret", text(prosody_option(section, "external_service_secret")));
	}
}

static void add_turn(struct host *h, struct node *section, const char *prefix)
{
	static const char *const types[] = { "stun", "turn" };
	const char *host = text_or(prosody_option(section, format("%s_host", prefix)), h->name),
		*port = text_or(prosody_option(section, format("%s_port", prefix)), "3478"),
		*secret = text(prosody_option(section, format("%s_secret", prefix)));

	if (secret == NULL)
		note(SUPPLY, "the `secret` of the TURN server %s, in the plugin extdisco", host);
	for (size_t k = 0; k < COUNT(types); k++) {
		struct node *service = add(NULL, prefix, MAP);

		set(service, "type", types[k]);
		set(service, "host", host);
		set(service, "port", port);
		set(service, "transport", "udp");
		set(service, "secret", is(types[k], "turn") ? secret : NULL);
		take_external_service(h, service);
	}
}

static void read_turn(struct host *h, struct node *section) { add_turn(h, section, "turn_external"); }

static void read_older_turn(struct host *h, struct node *section) { add_turn(h, section, "turncredentials"); }

static void read_strangers(struct host *h, struct node *)
{
	set(plugin(h, "antispam"), "messages", "hold");
	note(CHANGED, "block_strangers: the plugin antispam holds the messages of strangers");
}

static void take_file_share(struct host *h, struct node *upload, struct node *section)
{
	enum { THEIR_SIZE = 10 << 20, FILES_PER_DAY = 10 };
	struct node *access = prosody_option(section, "http_file_share_access");

	prosody_take_options(upload,
		OPTIONS(RANGE("http_file_share_size_limit", "max_size", AS_NUMBER, 1, ANY / FILES_PER_DAY,
			NULL),
		RANGE("http_file_share_expires_after", "keep", AS_SECONDS, SECOND, ANY, "0"),
		RANGE("http_file_share_daily_quota", "per_day", AS_NUMBER, 1, ANY, "0"),
		OPTION("http_file_share_allowed_file_types", "types", AS_LIST)), section);
	set(upload, "max_size", format("%d", THEIR_SIZE));
	set(upload, "per_day", format("%lld", FILES_PER_DAY * (long long)number(peek(upload, "max_size"))));
	/* A time that can't be evaluated must not delete files. */
	set(upload, "keep", "0");
	if (access != NULL && contains(access, h->name))
		take(access);
	else if (access != NULL && (!is_empty(access) || access->kind == UNKNOWN))
		shut(upload, "http_file_share_access does not let all users in");
}

static void read_upload(struct host *h, struct node *section)
{
	struct node *upload = plugin(h, "upload"), *paths = prosody_option(section, "http_paths");

	if (is(peek_text(peek(section, "component_module")), "http_file_share") ||
	    prosody_module(section, "http_file_share") != NULL) {
		take_file_share(h, upload, section);
		keep_old_path(upload, text(get(paths, "file_share")));
	} else {
		prosody_take_options(upload,
			OPTIONS(RANGE("http_upload_file_size_limit", "max_size", AS_NUMBER, 1, ANY, NULL),
			RANGE("http_upload_expire_after", "keep", AS_SECONDS, SECOND, ANY, "0"),
			RANGE("http_upload_quota", "quota", AS_NUMBER, 1, ANY, "0")), section);
		set(upload, "max_size", "1MB");
		set(upload, "keep", "0");
		keep_old_path(upload, text(get(paths, "upload")));
	}
	set_upload_url(upload, text(prosody_option(section, "http_external_url")));
	if (section != h->source && peek(upload, "url") == NULL)
		note(CHANGED, "upload: links to new files name the domain, not the component; see `url`");
}

static void read_files(struct host *h, struct node *section)
{
	const char *folder = text_or(prosody_option(section, "http_files_dir"), "");
	const char *guard = prosody_module(section, "http_authentication");

	if (guard != NULL)
		note(CLOSED, "http_files of %s: Meerkat has no module %s", h->name, guard);
	else if (*folder == '\0')
		note(LEFT, "http_files of %s: it has no http_files_dir", h->name);
	else
		add_site(text_or(prosody_option(section, "http_host"), h->name),
			text_or(get(prosody_option(section, "http_paths"), "files"), "/files"), folder,
			prosody_option(section, "http_index_files"));
}

static void read_conversejs(struct host *, struct node *section)
{
	add_webchat();
	if (peek(result.plugins, "bosh") == NULL && prosody_module(section, "websocket") == NULL)
		note(SUPPLY, "the plugin websocket, for the web client");
}

/* Without proxy65_acl, the proxy is for the users of all hosts. */
static void read_proxy65(struct host *h, struct node *section)
{
	struct node *acl = prosody_option(section, "proxy65_acl"), *allowed = add(NULL, NULL, LIST), *proxy;

	EACH_VALUE(n, acl)
		include(allowed, bare_address(text(n)));
	EACH_HOST(other)
		if (acl == NULL)
			include(allowed, other->name);
	proxy = add_proxy(h, allowed);
	if (proxy == NULL)
		return;
	prosody_take_options(proxy, OPTIONS(OPTION("proxy65_address", "address", AS_TEXT)), section);
	if (section == h->source)
		set(proxy, "address", h->name);
}

static const struct module modules[] = {
	{ "adhoc", .ours = "adhoc" },
	{ "announce", .ours = "announce" },
	{ "block_strangers", .read = read_strangers },
	{ "blocklist blocking privacy privacy_lists", .ours = "blocking" },
	{ "bookmarks bookmarks2", .ours = "bookmarks private pubsub caps" },
	{ "bosh", .ours = "bosh http",
		OPTIONS(RANGE("bosh_max_inactivity", "inactivity", AS_SECONDS, SECOND, HOUR, NULL),
		RANGE("bosh_max_wait", "max_wait", AS_SECONDS, SECOND, HOUR, NULL)) },
	{ "carbons", .ours = "carbons" },
	{ "cloud_notify", .ours = "push", OPTIONS(OPTION("push_notification_with_body", "body", AS_FLAG),
		OPTION("push_notification_with_sender", "sender", AS_FLAG),
		RANGE("push_max_devices", "max_devices", AS_NUMBER, 1, 500, NULL),
		RANGE("push_max_errors", "max_errors", AS_NUMBER, 1, 1000, NULL)) },
	{ "conversejs", .read = read_conversejs },
	{ "csi csi_simple csi_battery_saver throttle_presence filter_chatstates", .ours = "csi" },
	{ "disco", .read = read_disco },
	{ "external_services", .read = read_external_services },
	{ "http_files", .read = read_files },
	{ "groups groups_internal", .read = read_groups },
	{ "http_upload http_file_share", .read = read_upload },
	{ "invites invites_adhoc invites_register", .read = read_invites },
	{ "lastactivity", .ours = "last" },
	{ "mam", .read = read_mam },
	{ "offline", .read = read_offline },
	{ "pep pep_simple pep_plus", .ours = "pubsub caps" },
	{ "ping", .ours = "ping" },
	{ "private", .ours = "private" },
	{ "proxy65", .read = read_proxy65 },
	{ "register register_ibr user_account_management", .read = read_register },
	{ "roster", .ours = "roster" },
	{ "sasl2_fast", .ours = "fast" },
	{ "server_contact_info", .read = read_contacts },
	{ "smacks", .ours = "sm",
		OPTIONS(RANGE("smacks_hibernation_time", "resume_timeout", AS_SECONDS, 0, DAY, NULL),
			RANGE("smacks_max_queue_size", "max_unacked", AS_NUMBER, 1, 1000000, NULL)) },
	{ "time", .ours = "time" },
	{ "turn_external", .read = read_turn },
	{ "turncredentials", .read = read_older_turn },
	{ "vcard", .ours = "vcard" },
	{ "vcard4", .ours = "vcard4 vcard pubsub caps" },
	{ "vcard_legacy pep_vcard_avatar", .ours = "avatar vcard pubsub caps" },
	{ "version", .ours = "version", OPTIONS(OPTION("hide_os_type", "show_os", AS_OPPOSITE)) },
	{ "websocket", .ours = "websocket" },
};

/* After the modules, since invitations need the plugin register, too. */
static void finish_register(struct host *h, struct node *section)
{
	static const struct option expiry =
		RANGE(NULL, "reserve_removed", AS_SECONDS, 0, 36500 * DAY, "36500d");
	struct node *reg = peek(h->plugins, "register");

	if (reg == NULL)
		return;
	if (prosody_module(section, "register user_account_management") == NULL) {
		set(reg, "password_change", "false");
		set(reg, "removal", "false");
	}
	if (!prosody_take_module(section, "tombstones"))
		return;
	take_option(reg, &expiry, prosody_option(section, "user_tombstone_expiry"));
}

void prosody_take_modules(struct host *h, struct node *section)
{
	for (const struct module *m = modules; m < modules + COUNT(modules); m++) {
		bool is_service = m->read == read_upload || m->read == read_proxy65;
		const struct node *component = is_service ? prosody_component(h, m->theirs) : NULL;
		struct node *settings;

		if (!prosody_take_module(section, m->theirs))
			continue;
		if (component != NULL) {
			note(CHANGED, "%s, with its settings, also replaces the module %s of %s",
				component->key, prosody_module(section, m->theirs), h->name);
			continue;
		}
		if (m->read != NULL) {
			m->read(h, section);
			continue;
		}
		settings = plugins_enable(h, m->ours);
		if (m->options != NULL)
			prosody_take_options(settings, m->options, section);
	}
	if (peek(h->plugins, "pubsub") != NULL)
		set(plugin(h, "pubsub"), "create", "admins");
	finish_register(h, section);
}

/* ---- components ------------------------------------------------------------------------------- */

/* That of rooms can only be the shorter one, and neither may delete what Prosody kept. "0": for ever. */
static void take_room_retention(struct node *mam, const char *of_rooms)
{
	const char *of_users = text_or(peek(mam, "retention"), "0");
	int64_t users = written_ms(of_users), rooms = written_ms(of_rooms);

	if (users == rooms)
		return;
	if (rooms != 0 && (users == 0 || rooms < users)) {
		set(mam, "room_retention", of_rooms);
		return;
	}
	note(CHANGED, "archives were kept %s for users and %s for rooms; the longer time now holds for both",
		of_users, rooms != 0 ? of_rooms : "for ever");
	remove_node(peek(mam, "retention"));
	set(mam, "retention", of_rooms);
}

static void take_room_archive(struct host *h, struct node *muc, struct node *section)
{
	if (!prosody_take_module(section, "muc_mam mam_muc")) {
		set(muc, "is_logged", "false");
		return;
	}
	if (flag(prosody_option(section, "muc_log_all_rooms"), false, false) && set(muc, "is_logged", "true"))
		note(CHANGED, "muc_log_all_rooms: the owner of a room can turn its archive off");
	prosody_take_options(muc, OPTIONS(OPTION("muc_log_by_default", "is_logged", AS_FLAG)), section);
	report_temporary_archives(muc);
	struct node *rooms = add(NULL, NULL, MAP);

	prosody_take_options(rooms,
		OPTIONS(RANGE("muc_log_expires_after", "retention", AS_PERIOD, 60 * SECOND, ANY, "0")),
		section);
	set(rooms, "retention", "0");
	if (peek(h->plugins, "mam") != NULL) {
		take_room_retention(plugin(h, "mam"), text_or(peek(rooms, "retention"), "0"));
		return;
	}
	set(plugin(h, "mam"), "default", "never");
	set(plugin(h, "mam"), "preferences", "false");
	set(plugin(h, "mam"), "retention", text(peek(rooms, "retention")));
}

static void read_muc(struct host *h, struct node *section)
{
	struct node *muc = plugin(h, "muc"), *restriction = prosody_option(section, "restrict_room_creation");
	const char *guard = prosody_module(section,
		"muc_access_control muc_restrict_rooms token_verification muc_http_auth");
	struct rule admins = prosody_admins(section);

	if (!flag(prosody_option(section, "muc_tombstones"), true, true))
		set(muc, "keep_destroyed", "0");
	if (flag(prosody_option(section, "muc_room_default_change_subject"), false, false))
		set(muc, "occupants_set_subject", "yes");
	prosody_take_options(muc, OPTIONS(
		RANGE("max_history_messages", "history", AS_NUMBER, 0, 10000, "10000"),
		RANGE("muc_room_default_history_length", "new_history", AS_NUMBER, 0, 10000, NULL),
		OPTION("muc_room_locking", "is_locked", AS_FLAG),
		OPTION("muc_room_default_public", "is_public", AS_FLAG),
		OPTION("muc_room_default_persistent", "is_persistent", AS_FLAG),
		OPTION("muc_room_default_members_only", "is_members_only", AS_FLAG),
		OPTION("muc_room_default_moderated", "is_moderated", AS_FLAG),
		OPTION("muc_room_default_public_jids", "shows_jids", AS_FLAG),
		OPTION("muc_room_default_allow_member_invites", "members_invite", AS_FLAG),
		RANGE("muc_tombstone_expiry", "keep_destroyed", AS_SECONDS, 0, ANY, NULL)), section);
	set(muc, "is_public", "false");
	set(muc, "is_persistent", "false");
	if (flag(prosody_option(section, "component_admins_as_room_owners"), true, false))
		take_admins(muc, "admins", &admins);
	if (is(peek_text(restriction), "local") && take(restriction)) {
		set(muc, "create", "host_type");
		h->is_apart = true;
	} else if (is(peek_text(restriction), "admin") ? take(restriction) : flag(restriction, false, true)) {
		set(muc, "create", "admins");
	} else if (is(peek_text(restriction), "false")) {
		set(muc, "create", "anybody");
	}
	take_room_archive(h, muc, section);
	if (prosody_take_module(section, "muc_rtbl"))
		add_room_block_list(h, text(prosody_option(section, "muc_rtbl_jid")),
			text(prosody_option(section, "muc_rtbl_node")));
	prosody_take_module(section, "vcard_muc vcard muc_moderation");
	/* The only domain, without federation, has no other users than local ones. */
	if (guard == NULL && (peek(h->federation, "federate") == NULL || result.hosts->next != NULL))
		guard = prosody_module(section, "muc_local_only");
	if (guard != NULL)
		shut(muc, "Meerkat has no module %s", guard);
	if (prosody_module(section, "s2s") == NULL && peek(h->federation, "federate") == NULL)
		shut(muc, "the component did not federate, but its domain does");
}

static void read_pubsub(struct host *h, struct node *section)
{
	struct rule admins = prosody_admins(section);

	/* The modules that need nodes at accounts load pep. */
	if (prosody_module(h->source, "pep pep_simple pep_plus bookmarks bookmarks2 vcard4 vcard_legacy "
	    "pep_vcard_avatar") == NULL)
		set(plugin(h, "pubsub"), "pep", "no");
	take_admins(plugin(h, "pubsub"), "admins", &admins);
	set(plugin(h, "pubsub"), "create", "admins");
}

void prosody_take_component(const char *name, struct node *section)
{
	static const struct module components[] = { { "muc", "muc", .read = read_muc },
		{ "pubsub", "pubsub", .read = read_pubsub },
		{ "http_file_share http_upload", "upload", .read = read_upload } };
	struct node *module = peek(section, "component_module");
	const struct module *m = components;
	struct host *h = result.hosts;
	bool is_external = module == NULL || is(peek_text(module), "component");

	if ((is_external || is(peek_text(module), "pubsub")) && prosody_module(section, "s2s") == NULL &&
	    any_host_federates()) {
		note(CLOSED, "%s: it did not federate, but this server does", section->key);
		return;
	}
	if (is_external) {
		take(module);
		prosody_take_module(section, "privilege delegation");
		add_component(name, prosody_option(section, "component_secret"));
		return;
	}
	while (m < components + COUNT(components) && !is_among(peek_text(module), m->theirs))
		m++;
	while (!is_service_of(h, name))
		h = h->next;
	if (is(peek_text(module), "proxy65") && take(module)) {
		read_proxy65(h, section);
		if (peek(result.plugins, "proxy65") == NULL)
			return;
		set_service_address(h, plugin(h, "proxy65"), name);
		/* Without proxy65_address, Prosody sends clients to the component's name. */
		set(plugin(h, "proxy65"), "address", name);
		return;
	}
	if (m == components + COUNT(components) || peek(peek(h->plugins, m->ours), "host") != NULL ||
	    (!is(m->ours, "pubsub") && peek(h->plugins, m->ours) != NULL)) {
		note(LEFT, "%s (%s)%s", section->key, text_or(module, "?"),
			m < components + COUNT(components) ? ": a domain has one such service" : "");
		take(section);
		return;
	}
	take(module);
	set_service_address(h, plugin(h, m->ours), name);
	take_options(plugin(h, m->ours), OPTIONS(OPTION("name", "name", AS_TEXT)), section);
	m->read(h, section);
}
