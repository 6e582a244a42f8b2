/*
 * config/prosody.c - hosts, logins, certificates and database of a prosody.cfg.lua
 *
 * Where versions differ, the defaults are those of Prosody 0.12.
 */
#include "prosody.h"

#include <string.h>
#include <unistd.h>

#include "base/ban.h"

/* The name of a section of this kind, or NULL. */
static const char *name_of(const struct node *n, const char *kind)
{
	size_t length = strlen(kind);

	return n->key != NULL && strncmp(n->key, kind, length) == 0 && n->key[length] == ' '
		? n->key + length + 1 : NULL;
}

static bool is_enabled(struct node *section) { return flag(get(section, "enabled"), true, false); }

const struct node *prosody_component(const struct host *h, const char *modules)
{
	EACH(n, h->source->parent)
		if (name_of(n, "Component") != NULL && is_service_of(h, name_of(n, "Component")) &&
		    is_among(peek_text(peek(n, "component_module")), modules) && is_enabled(n))
			return n;
	return NULL;
}

struct node *prosody_option(struct node *section, const char *key)
{
	struct node *own = get(section, key);

	return own != NULL ? own : get(section->parent, key);
}

void prosody_take_options(struct node *to, const struct option *all, struct node *section)
{
	for (const struct option *o = all; o->theirs != NULL; o++)
		take_option(to, o, prosody_option(section, o->theirs));
}

/* The report names the members of a list of modules by their keys. */
static void name_modules(struct node *section)
{
	struct node *disabled = prosody_option(section, "modules_disabled");

	EACH(n, disabled)
		text(n);
	EACH(n, get(section, "modules_enabled")) {
		n->key = n->key != NULL ? n->key : peek_text(n);
		if (n->key == NULL || contains(disabled, n->key))
			text(n);
		else if (is_enabled(section))
			add_view(result.modules, n->key, n);
	}
}

static const char *find_module(struct node *section, const char *names, bool takes)
{
	/* A file without saslauth is incomplete rather than closed. */
	static const char *const automatic[] = { "offline", "c2s", "s2s", "saslauth" };
	struct node *disabled = prosody_option(section, "modules_disabled");
	struct node *lists[] = { peek(section, "modules_enabled"),
		name_of(section, "Component") == NULL ? peek(section->parent, "modules_enabled") : NULL };
	const char *found = NULL;

	for (size_t k = 0; k < COUNT(lists); k++)
		EACH(n, lists[k])
			if (is_among(n->key, names) && !contains(disabled, n->key) && (!takes || take(n)))
				found = n->key;
	for (size_t k = 0; k < COUNT(automatic); k++)
		if (is_among(automatic[k], names) && !contains(disabled, automatic[k]))
			found = automatic[k];
	return is(found, "s2s") && disabled != NULL && disabled->kind == UNKNOWN ? NULL : found;
}

const char *prosody_module(struct node *section, const char *names)
{
	return find_module(section, names, false);
}

bool prosody_take_module(struct node *section, const char *names)
{
	return find_module(section, names, true) != NULL;
}

static void add_admins(struct group *g, struct node *list)
{
	EACH_VALUE(n, list)
		include(g->users, bare_address(text(n)));
}

struct rule prosody_admins(struct node *section)
{
	struct rule r = rule_new("admins");

	add_admins(&r.allowed, get(section->parent, "admins"));
	add_admins(&r.allowed, get(section, "admins"));
	return r;
}

/* ---- each host -------------------------------------------------------------------------------- */

static void take_administrators(struct host *h, struct node *section, bool has_adhoc_everywhere)
{
	struct rule global = prosody_admins(section->parent), here = prosody_admins(section);

	if (!prosody_take_module(section, "admin_adhoc")) {
		EACH(user, rule_users(&here))
			note(LEFT, "admins: %s does not administer %s, as admin_adhoc is off", user->text,
				h->name);
		return;
	}
	plugin(h, "adhoc");
	if (!has_adhoc_everywhere)
		global = rule_new("admins");
	take_server_admins(h, rule_users(&here), rule_users(&global));
}

static void take_ldap(struct host *h, struct node *section)
{
	struct directory d = { .servers = add(NULL, NULL, LIST), .verifies = true };
	const char *servers = text_or(prosody_option(section, "ldap_server"), "localhost");
	struct node *filter = prosody_option(section, "ldap_filter"), *ldap;

	for (size_t n; *servers != '\0'; servers += n + strspn(servers + n, " ")) {
		n = strcspn(servers, " ");
		if (n > 0)
			include(d.servers, format("%.*s", (int)n, servers));
	}
	d.dn = text(prosody_option(section, "ldap_rootdn"));
	d.password = text(prosody_option(section, "ldap_password"));
	d.base = text(prosody_option(section, "ldap_base"));
	d.uses_starttls = flag(prosody_option(section, "ldap_tls"), false, true) ||
		strncmp(d.servers->first != NULL ? d.servers->first->text : "", "ldaps:", 6) == 0;
	if (filter != NULL)
		d.filter = replaced(replaced(replaced(text_or(filter, "?"), "%s", "%u"), "$user", "%u"),
			"$host", "%d");
	ldap = source_ldap(h, &d);
	if (ldap != NULL && is_among(text(prosody_option(section, "ldap_scope")), "onelevel base"))
		set(ldap, "scope", "one");
}

static void take_logins(struct host *h, struct node *section)
{
	struct node *setting = prosody_option(section, "authentication");
	const char *method = setting != NULL ? text(setting) : "internal_hashed";

	if (!prosody_take_module(section, "c2s") || !prosody_take_module(section, "saslauth")) {
		note(CHANGED, "%s has disabled c2s or saslauth, so `mechanisms` lets nobody log in", h->name);
	} else if (flag(prosody_option(section, "anonymous_login"), false, false) ||
	           is(method, "anonymous")) {
		allow_anonymous(h, NULL);
	} else if (is_among(method, "internal_hashed internal_plain")) {
		source_add(h, "internal");
	} else if (is(method, "ldap")) {
		take_ldap(h, section);
	} else if (is(method, "pam")) {
		source_add(h, "pam");
		note(SUPPLY, "the service meerkat-pam, and your rules for PAM in /etc/pam.d/meerkat");
	} else if (is(method, "external")) {
		source_external(h, text(prosody_option(section, "external_auth_command")));
	} else {
		source_refuse(h, method);
	}
	if (peek(h->plugins, "external") != NULL) {
		prosody_take_options(plugin(h, "external"),
			OPTIONS(RANGE("external_auth_protocol", "protocol", AS_WORD, 0, 0,
			"ejabberd generic"),
				RANGE("external_auth_processes", "instances", AS_NUMBER, 1, 64, NULL),
				RANGE("external_auth_timeout", "timeout", AS_SECONDS, 100, 60 * SECOND,
				NULL)), section);
		set(plugin(h, "external"), "protocol", "generic");
	}
	EACH(n, prosody_option(section, "disable_sasl_mechanisms"))
		mechanism_forbid(h, text(n));
	prosody_take_module(section, "tls");
}

static void take_certificate(struct host *h, struct node *section)
{
	static const char *const layouts[][2] = { { "NAME.crt", "NAME.key" },
		{ "NAME/fullchain.pem", "NAME/privkey.pem" }, { "NAME.pem", "NAME.pem" } };
	const char *folder = file_path(text_or(prosody_option(section, "certificates"), "certs"));
	struct node *own = get(section, "ssl"), *global = get(section->parent, "ssl");

	set_certificate(h, text(get(own, "certificate")), text(get(own, "key")));
	set_certificate(h, text(get(section, "certificate")), NULL);
	/* Prosody also tries the names of the domains above. */
	for (const char *name = h->name; name != NULL; name = strchr(name, '.'), name += name != NULL)
		for (size_t k = 0; k < COUNT(layouts); k++) {
			const char *path = format("%s/%s", folder, replaced(layouts[k][0], "NAME", name));

			if (access(path, F_OK) == 0)
				set_certificate(h, path,
					format("%s/%s", folder, replaced(layouts[k][1], "NAME", name)));
		}
	if (is_empty(h->domain))
		set_certificate(h, text(get(global, "certificate")), text(get(global, "key")));
	if (is_empty(h->domain)) {
		struct node *files = files_matching(format("%s/*.*", folder));

		EACH(file, files_matching(format("%s/*/*.pem", folder)))
			include(files, file->text);
		choose_certificate(h, files);
	}
}

static void add_servers(struct rule *r, bool allows, struct node *list)
{
	struct group g = group_new(NOBODY);

	g.has_others = list != NULL && list->kind == UNKNOWN;
	EACH(n, list)
		group_add_server(&g, text(n));
	rule_add(r, allows, &g);
}

static void take_s2s_policy(struct host *h, struct node *section)
{
	bool is_anonymous = peek(h->plugins, "anonymous") != NULL &&
		!flag(prosody_option(section, "allow_anonymous_s2s"), false, false);
	static const char *const hiding[] = { "darknet_only", "onions_only", "onions_tor_all" };
	struct rule r = rule_new("s2s_whitelist or s2s_blacklist");
	struct group all = group_new(EVERYBODY);

	if (!prosody_take_module(section, "s2s") || is_anonymous ||
	    flag(prosody_option(section, "disallow_s2s"), false, true)) {
		set(h->federation, "federate", "false");
		return;
	}
	for (size_t k = 0; k < COUNT(hiding); k++)
		if (flag(prosody_option(section, hiding[k]), false, true)) {
			set(h->federation, "federate", "false");
			note(CLOSED, "federation of %s: %s, but Meerkat would connect without Tor or I2P",
				h->name, hiding[k]);
			return;
		}
	if (prosody_take_module(section, "firewall")) {
		set(h->federation, "federate", "false");
		note(CLOSED, "federation of %s: scripts of the module firewall are not converted (see the "
			"plugin firewall). Its rules no longer hold "
			"among local users; see the plugins antispam, filter and isolation", h->name);
		return;
	}
	if (prosody_take_module(section, "s2s_blacklist s2s_blocklist")) {
		add_servers(&r, false, prosody_option(section, "s2s_blacklist"));
		add_servers(&r, false, prosody_option(section, "s2s_blocklist"));
	}
	if (prosody_take_module(section, "s2s_whitelist"))
		add_servers(&r, true, prosody_option(section, "s2s_whitelist"));
	else
		rule_add(&r, true, &all);
	take_federation(h, &r);
}

static void take_database(struct node *section)
{
	struct node *storage = prosody_option(section, "storage"), *sql = prosody_option(section, "sql");
	struct node *fallback = prosody_option(section, "default_storage");
	struct sql s = { .driver = peek_text(peek(sql, "driver")) };

	if (!is(peek_text(storage), "sql") && !contains(storage, "sql") && !is(peek_text(fallback), "sql"))
		return;
	if (s.driver == NULL)
		text(get(sql, "driver"));
	if (!sql_is_wanted(s.driver))
		return;
	take(storage);
	take(fallback);
	take(get(sql, "driver"));
	s.host = text(get(sql, "host"));
	s.port = text(get(sql, "port"));
	s.database = text(get(sql, "database"));
	s.user = text(get(sql, "username"));
	s.password = text(get(sql, "password"));
	set_sql(&s);
}

static void take_log(struct node *log)
{
	static const char *const levels[] = { "debug", "info", "warn", "error" };
	const struct node *first = log != NULL ? log->first : NULL;

	for (size_t k = 0; k < COUNT(levels); k++)
		for (const struct node *sink = first; sink != NULL; sink = sink->next)
			if ((is(sink->key, levels[k]) && !is(peek_text(sink), "/dev/null")) ||
			    is(peek_text(peek(peek(sink, "levels"), "min")), levels[k]))
				set(result.log, "level", levels[k]);
}

/* After the components, since the rooms' archive may set the retention. */
static void report_offline_retention(const struct host *h)
{
	const char *retention = text_or(peek(peek(h->plugins, "mam"), "retention"), "0");

	if (peek(h->plugins, "offline") != NULL && written_ms(retention) != 0)
		note(CHANGED, "undelivered messages were kept for ever; the retention of mam now deletes "
			"them after %s", retention);
}

void read_prosody(struct node *root)
{
	add_prosody_defaults(root);
	name_modules(root);
	EACH(n, root) {
		const char *name = name_of(n, "VirtualHost");
		struct host *h;

		if ((name != NULL || name_of(n, "Component") != NULL) && !is_enabled(n)) {
			take(n);
			note(LEFT, "%s, which is not enabled", n->key);
		} else if ((h = host_add(name, true)) != NULL) {
			h->source = n;
			name_modules(n);
		} else if (name_of(n, "Component") != NULL) {
			name_modules(n);
		}
	}
	take_log(get(root, "log"));
	bool has_adhoc_everywhere = true;

	EACH_HOST(h)
		has_adhoc_everywhere &= prosody_module(h->source, "admin_adhoc") != NULL;
	EACH_HOST(h) {
		struct node *section = h->source;

		take_logins(h, section);
		take_certificate(h, section);
		take_s2s_policy(h, section);
		prosody_take_modules(h, section);
		take_administrators(h, section, has_adhoc_everywhere);
		take_database(section);
	}
	EACH(n, root)
		if (name_of(n, "Component") != NULL && is_enabled(n) && result.hosts != NULL)
			prosody_take_component(name_of(n, "Component"), n);
	EACH_HOST(h) {
		prosody_take_privileges(h);
		report_offline_retention(h);
		take_common_defaults(h);
	}
	prosody_take_listeners(root);
}
