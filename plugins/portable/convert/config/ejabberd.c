/*
 * config/ejabberd.c - hosts, listeners, logins, federation and database of an ejabberd.yml
 */
#include <string.h>

#include "ejabberd.h"
#include "base/ban.h"

/* ---- listeners ------------------------------------------------------------------------------ */

void ejabberd_take_shaper(struct node *l, struct node *root, struct node *setting)
{
	const char *name = peek_text(setting), *by_rule = name != NULL ? ejabberd_limit(root, name) : NULL;
	struct node *shaper = peek(peek(root, "shaper"), by_rule != NULL ? by_rule : name);

	if (shaper == NULL && !is(by_rule != NULL ? by_rule : name, "none"))
		return;
	take(setting);
	if (peek_text(shaper) != NULL)
		listener_set_rate(l, number(shaper), 0);
	else
		listener_set_rate(l, number(get(shaper, "rate")), number(get(shaper, "burst_size")));
}

static void take_access(struct node *l, struct node *setting, enum reach reach)
{
	EACH_HOST(h) {
		struct rule r = ejabberd_rule(h->source, setting, EVERYBODY);

		take_listener_access(l, h, &r, reach);
	}
}

static struct node *listener_of(struct node *n, const char *kind, const char *tls)
{
	struct node *ip = get(n, "ip");
	const char *address = ip != NULL ? text_or(ip, "?")
		: flag(get(n, "inet6"), false, false) ? NULL : "0.0.0.0";
	struct node *l = listener_add(kind, text(get(n, "port")), address,
		flag(get(n, "tls"), false, true) ? "direct" : tls);

	take(get(n, "module"));
	if (flag(get(n, "use_proxy_protocol"), false, true))
		listener_behind_proxy(l);
	listener_take_stanza_size(l, get(n, "max_stanza_size"));
	take_options(l, OPTIONS(RANGE("backlog", "backlog", AS_NUMBER, 1, 65535, NULL)), n);
	return l;
}

static bool is_direct(const struct node *l) { return is(peek_text(peek(l, "tls")), "direct"); }

static void take_c2s(struct node *root, struct node *n)
{
	bool is_optional = flag(get(n, "starttls"), false, true),
		is_required = flag(get(n, "starttls_required"), false, true);
	struct node *l = listener_of(n, "c2s",
		is_required ? "starttls" : is_optional ? "starttls-optional" : "none");

	if (!is_required && !is_direct(l))
		listener_allow_plain(l);
	if (flag(get(n, "tls_verify"), false, true))
		listener_demand_certificate(l, text_or(get(n, "cafile"), peek_text(get(root, "c2s_cafile"))));
	ejabberd_take_shaper(l, root, get(n, "shaper"));
	take_access(l, get(n, "access"), LOCAL_USERS);
}

static void take_s2s(struct node *root, struct node *n)
{
	const char *mode = text_or(get(root, "s2s_use_starttls"), "false");
	bool is_required = !is_among(mode, "false optional true");
	struct node *l = listener_of(n, "s2s", is_required ? "starttls" : "starttls-optional");
	struct node *s2s = plugin(NULL, "s2s");
	bool has_dialback = !is(mode, "required_trusted") && !flag(get(n, "tls_verify"), false, true);

	EACH_HOST(h)
		has_dialback &= take(peek(peek(h->source, "modules"), "mod_s2s_dialback"));
	set(s2s, "require", !has_dialback ? "certificate" : is_required ? "dialback" : "none");
	if (!has_dialback)
		note(CHANGED, "s2s: other servers need a valid certificate, as with an ejabberd that has no "
			"mod_s2s_dialback or verifies them; `require: dialback` takes others, too");
	set_file(s2s, "trusted", text_or(get(root, "s2s_cafile"), peek_text(get(root, "ca_file"))));
	take(get(root, "ca_file"));
	ejabberd_take_shaper(l, root, get(n, "shaper"));
}

static void take_service(struct node *root, struct node *n)
{
	struct node *l = listener_of(n, "component", "none"), *password = get(n, "password");
	struct node *hosts = ejabberd_entries(get(n, "hosts"));

	if (get(n, "host") != NULL)
		add_view(hosts, NULL, get(n, "host"));
	EACH(host, hosts)
		add_component(host->key != NULL ? host->key : text(host),
			get(host, "password") != NULL ? get(host, "password") : password);
	if (is_empty(hosts))
		add_component(NULL, password);
	if (flag(get(n, "tls_verify"), false, true))
		listener_demand_certificate(l, text(get(n, "cafile")));
	ejabberd_take_shaper(l, root, get(n, get(n, "shaper_rule") != NULL ? "shaper_rule" : "shaper"));
	take_access(l, get(n, "access"), EVERYBODY);
}

static struct node *first_c2s(struct node *root)
{
	EACH(n, get(root, "listen"))
		if (is(peek_text(peek(n, "module")), "ejabberd_c2s"))
			return n;
	return NULL;
}

/* Returns whether any host has files that everybody may read. */
static bool take_file_server(const char *path)
{
	bool serves = false;

	EACH_HOST(h) {
		struct node *module = get(get(h->source, "modules"), "mod_http_fileserver");
		struct node *users = get(module, "must_authenticate_with");
		const char *folder = text_or(get(module, "docroot"), "");

		if (take(users) && (users->kind == TEXT || !is_empty(users))) {
			note(CLOSED, "mod_http_fileserver: the plugin static has no must_authenticate_with");
		} else if (path != NULL && *folder != '\0') {
			set(add_site(result.hosts->next != NULL ? h->name : NULL, path, folder,
				get(module, "directory_indices")), "index", "");
			serves = true;
		}
	}
	return serves;
}

/* ejabberd orders certificates for the domains that have none. Returns whether there is such a domain. */
static bool take_acme(void)
{
	struct node *exclude = add(NULL, NULL, LIST), *options, *acme;
	bool is_wanted = false;

	EACH_HOST(h) {
		if (strchr(h->name, '.') == NULL)
			continue;
		if (has_own_certificate(h))
			include(exclude, h->name);
		else
			is_wanted = true;
	}
	if (!is_wanted)
		return false;
	options = ejabberd_entries(get(result.hosts->source, "acme"));
	if (!flag(get(options, "auto"), false, false) || text(get(options, "ca_url")) == NULL)
		return false;
	acme = plugin(NULL, "acme");
	set(acme, "directory", text(get(options, "ca_url")));
	set(acme, "challenge", "http-01");
	EACH_VALUE(n, get(options, "contact"))
		if (peek_text(n) != NULL && strncmp(n->text, "mailto:", 7) == 0 &&
		    set(acme, "email", n->text + 7))
			take(n);
	if (!is_empty(exclude) && peek(acme, "exclude") == NULL)
		add_copy(acme, "exclude", exclude);
	note(CHANGED, "acme: Meerkat orders new certificates with an account of its own, and so agrees to "
		"the CA's terms. Port 80 must still lead to the listener with the route acme");
	return true;
}

static void take_http(struct node *root, struct node *n)
{
	struct node *l = listener_of(n, "http", "none");

	if (flag(get(n, "http_bind"), false, false))
		listener_serve_clients(l, "bosh", NULL);
	EACH(handler, ejabberd_entries(get(n, "request_handlers"))) {
		const char *module = peek_text(handler);

		if (is_among(module, "ejabberd_http_ws"))
			listener_serve_clients(l, "websocket", handler->key);
		else if (is_among(module, "mod_bosh mod_http_bind"))
			listener_serve_clients(l, "bosh", handler->key);
		else if (is_among(module, "mod_http_upload"))
			listener_route(l, "upload");
		else if (is_among(module, "mod_invites") && is_direct(l))
			listener_route(l, "invite");
		else if (is_among(module, "mod_host_meta"))
			listener_route(l, "host-meta");
		else if (is_among(module, "ejabberd_acme") && !is_direct(l) && take_acme())
			listener_route(l, "acme");
		else if (is_among(module, "mod_conversejs"))
			listener_serve_clients(l, "webchat", handler->key);
		else if (is_among(module, "mod_http_fileserver") && take_file_server(handler->key))
			listener_route(l, "static");
		else
			continue;
		take(handler);
	}
	if (flag(get(n, "tls_verify"), false, true))
		listener_demand_certificate(l, text(get(n, "cafile")));
	if (!contains(peek(l, "routes"), "bosh") && !contains(peek(l, "routes"), "websocket"))
		return;
	if (!is_direct(l))
		listener_allow_plain(l);
	/* Web clients have the access rule of the first listener for clients. */
	take_access(l, get(first_c2s(root), "access"), LOCAL_USERS);
}

static void take_listeners(struct node *root)
{
	EACH(n, get(root, "listen")) {
		const char *module = peek_text(peek(n, "module"));

		if (is(module, "ejabberd_c2s"))
			take_c2s(root, n);
		else if (is(module, "ejabberd_s2s_in"))
			take_s2s(root, n);
		else if (is(module, "ejabberd_service"))
			take_service(root, n);
		else if (is(module, "ejabberd_http"))
			take_http(root, n);
		else if (module != NULL && take(n))
			note(LEFT, "%s: %s", path_of(n), module);
	}
}

/* ---- each host -------------------------------------------------------------------------------- */

static void take_certificates(struct host *h, struct node *options)
{
	static const char *const single[] = { "domain_certfile", "c2s_certfile", "s2s_certfile" };
	struct node *patterns = ejabberd_entries(get(options, "certfiles")), *files = add(NULL, NULL, LIST);

	for (size_t k = 0; k < COUNT(single); k++)
		include(patterns, text(get(options, single[k])));
	EACH(n, get(options, "listen"))
		if (peek(n, "certfile") != NULL)
			include(patterns, text(get(n, "certfile")));
	EACH(pattern, patterns) {
		const char *path = file_path(text(pattern));
		struct node *found = path != NULL ? files_matching(path) : NULL;

		if (path != NULL && is_empty(found))
			note(SUPPLY, "certificates: no file matches %s", path);
		EACH(file, found)
			include(files, file->text);
	}
	choose_certificate(h, files);
}

/* A module's own option, or else the host's. module may be NULL. */
static struct node *inherited(struct node *options, struct node *module, const char *key)
{
	return get(peek(module, key) != NULL ? module : options, key);
}

static struct directory directory_of(struct node *options, struct node *module)
{
	struct directory d = { .servers = add(NULL, NULL, LIST), .names = add(NULL, NULL, MAP) };
	const char *encrypt = text(inherited(options, module, "ldap_encrypt"));

	EACH_VALUE(server, inherited(options, module, "ldap_servers"))
		include(d.servers, text(server));
	EACH_VALUE(server, inherited(options, module, "ldap_backups"))
		include(d.servers, text(server));
	d.port = text(inherited(options, module, "ldap_port"));
	d.dn = text(inherited(options, module, "ldap_rootdn"));
	d.password = text(inherited(options, module, "ldap_password"));
	d.base = text(inherited(options, module, "ldap_base"));
	d.filter = text(inherited(options, module, "ldap_filter"));
	d.ca_file = text(inherited(options, module, "ldap_tls_cacertfile"));
	d.is_ldaps = is(encrypt, "tls");
	d.uses_starttls = is(encrypt, "starttls");
	d.verifies = !is_among(text_or(inherited(options, module, "ldap_tls_verify"), "false"), "false soft");
	return d;
}

void ejabberd_read_shared_roster(struct host *h, struct node *module)
{
	struct directory d = directory_of(h->source, module);

	d.filter = text(get(module, "ldap_filter"));   /* the host's is for logins */
	take_shared_roster(h, module, "ldap_", &d);
}

static void take_uids(struct directory *d, struct node *uids)
{
	EACH(uid, ejabberd_entries(uids))
		set(d->names, uid->key != NULL ? uid->key : text_or(uid, "uid"),
			uid->key != NULL ? text_or(uid, "%u") : "%u");
	if (is_empty(d->names))
		set(d->names, "uid", "%u");
}

void ejabberd_read_profiles(struct host *h, struct node *module)
{
	struct directory d = directory_of(h->source, module);
	struct node *map = get(module, "ldap_vcard_map"), *to;

	take_uids(&d, inherited(h->source, module, "ldap_uids"));
	if ((to = add_profiles(h, &d)) == NULL)
		return;
	take(get(module, "db_type"));
	EACH(field, ejabberd_entries(map))
		EACH(pattern, ejabberd_entries(field))
			take_profile_field(to, field->key, pattern->key, pattern);
	profiles_finish(to, map != NULL);
}

static void take_ldap(struct host *h, struct node *options)
{
	struct directory d;

	if (peek(options, "ldap_dn_filter") != NULL || peek(options, "ldap_local_filter") != NULL) {
		source_refuse(h, "ldap with ldap_dn_filter or ldap_local_filter");
		return;
	}
	d = directory_of(options, NULL);
	take_uids(&d, get(options, "ldap_uids"));
	source_ldap(h, &d);
}

static void take_logins(struct host *h, struct node *options)
{
	struct node *methods = get(options, "auth_method");
	const char *sessions = ejabberd_limit(options, "max_user_sessions");

	if (methods == NULL)
		source_add(h, "internal");
	EACH_VALUE(n, methods) {
		const char *method = text(n);

		if (is_among(method, "internal mnesia sql odbc riak")) {
			source_add(h, "internal");
		} else if (is(method, "ldap")) {
			take_ldap(h, options);
		} else if (is(method, "external")) {
			source_external(h, text(get(options, "extauth_program")));
		} else if (is(method, "pam")) {
			source_add(h, "pam");
			note(SUPPLY, "the service meerkat-pam, and your rules for PAM in /etc/pam.d/meerkat");
		} else if (is(method, "anonymous") &&
		           !is(text(get(options, "anonymous_protocol")), "login_anon")) {
			allow_anonymous(h, text(get(options, "anonymous_protocol")));
		} else {
			source_refuse(h, method);
		}
	}
	if (peek(h->plugins, "external") != NULL)
		take_options(plugin(h, "external"),
			OPTIONS(RANGE("extauth_pool_size", "instances", AS_NUMBER, 1, 64, NULL),
				RANGE("extauth_instances", "instances", AS_NUMBER, 1, 64, NULL)), options);
	if (is(peek_text(get(options, "auth_password_format")), "scram"))
		take(get(options, "auth_password_format"));
	EACH_VALUE(n, get(options, "disable_sasl_mechanisms"))
		mechanism_forbid(h, text(n));
	take_option(h->type, &(struct option)RANGE(NULL, "max_resources", AS_NUMBER, 1, 10000, "10000"),
		sessions != NULL ? add_text(NULL, "max_user_sessions", sessions) : NULL);
	if (is_among(peek_text(get(options, "resource_conflict")), "closeold acceptnew closenew"))
		set(h->type, "resource_conflict",
			is(text(get(options, "resource_conflict")), "closenew") ? "refuse"
			: "replace_oldest");
	if (sessions != NULL)
		set(h->type, "resource_conflict", "replace_oldest");
}

static bool has_web_admin(const struct node *n)
{
	for (const struct node *c = n != NULL ? n->first : NULL; c != NULL; c = c->next)
		if (is(peek_text(c), "ejabberd_web_admin") ||
		    (is(c->key, "web_admin") && is(peek_text(c), "true")) || has_web_admin(c))
			return true;
	return false;
}

/* The name of an ACL grants nothing. Only the rule `configure` does, for mod_configure and the web pages. */
static struct rule configure_rule(const struct host *h, struct node *options)
{
	if (ejabberd_named_rule(options, "configure") == NULL ||
	    (peek(peek(h->source, "modules"), "mod_configure") == NULL &&
	     !has_web_admin(peek(options, "listen"))))
		return rule_new("configure");
	return ejabberd_rule(options, add_text(NULL, "the access rule", "configure"), NOBODY);
}

struct node *ejabberd_administrators(const struct host *h)
{
	struct rule r = configure_rule(h, h->source);

	return rule_users(&r);
}

static void keep_common(struct node *users, const struct node *others)
{
	EACH(user, users)
		if (!contains(others, user->text))
			remove_node(user);
}

static const struct node *administrators_of_each_host(void)
{
	struct node *users = NULL;

	EACH_HOST(h) {
		const struct node *here = ejabberd_administrators(h);

		if (users == NULL)
			users = add_copy(NULL, NULL, here);
		keep_common(users, here);
	}
	return users;
}

/* The whole server is administered by those who may do so globally and at each host. */
static void take_administrators(struct host *h, struct node *root, const struct node *at_each_host)
{
	struct rule global = configure_rule(h, root);
	struct node *everywhere = add(NULL, "admin", MAP), *here = ejabberd_administrators(h);
	struct node *users, *named = peek(peek(h->source, "acl"), "admin");

	take_admins(everywhere, "administrators", &global);
	users = peek(everywhere, "administrators");
	keep_common(users, at_each_host);
	take_server_admins(h, here, users);
	EACH(user, named != NULL ? ejabberd_acl(h->source, "admin").users : NULL)
		if (!contains(here, user->text))
			note(LEFT, "acl.admin: %s does not administer %s, as that needed the access rule "
				"`configure`, and mod_configure or ejabberd_web_admin", user->text, h->name);
}

static void take_s2s_policy(struct host *h, struct node *options)
{
	struct node *access = get(options, "s2s_access"), *policy = get(options, "s2s_default_policy");
	struct rule r = ejabberd_rule(options, access != NULL ? access : policy, EVERYBODY);

	take_federation(h, &r);
}

static bool uses_sql(struct node *options)
{
	bool uses = is_among(peek_text(peek(options, "default_db")), "sql odbc");

	for (struct node *m = children(peek(options, "modules")); m != NULL; m = m->next)
		uses |= is_among(peek_text(peek(m, "db_type")), "sql odbc");
	return uses || is_among(peek_text(peek(options, "auth_method")), "sql odbc") ||
	       contains(peek(options, "auth_method"), "sql") ||
	       contains(peek(options, "auth_method"), "odbc");
}

/* In old versions the options begin with odbc_. */
static struct node *sql_option(struct node *options, const char *name)
{
	struct node *n = get(options, format("sql_%s", name));

	return n != NULL ? n : get(options, format("odbc_%s", name));
}

static void take_database(struct node *options)
{
	struct sql s = { .driver = peek_text(sql_option(options, "type")) };

	if (is(s.driver, "sqlite") && uses_sql(options))
		note(SUPPLY, "the data in SQLite, which no dump has: `meerkatctl import %s DOMAIN`",
			text_or(sql_option(options, "database"), "ejabberd.db"));
	if (!sql_is_wanted(s.driver) || !uses_sql(options))
		return;
	take(sql_option(options, "type"));
	take(get(options, "default_db"));
	s.host = text(sql_option(options, "server"));
	s.port = number(sql_option(options, "port")) > 0 ? text(sql_option(options, "port")) : NULL;
	s.database = text_or(sql_option(options, "database"), "ejabberd");
	s.user = text_or(sql_option(options, "username"), "ejabberd");
	s.password = text(sql_option(options, "password"));
	s.has_tls = flag(sql_option(options, "ssl"), false, true);
	s.verifies = flag(sql_option(options, "ssl_verify"), false, true);
	s.ca_file = s.has_tls && s.verifies ? text(sql_option(options, "ssl_cafile")) : NULL;
	s.certificate = s.has_tls ? text(sql_option(options, "ssl_certfile")) : NULL;
	set_sql(&s);
}

void read_ejabberd(struct node *root, const char *file)
{
	ejabberd_expand(root, file);
	if (peek(root, "hosts") == NULL)
		refuse(file, 0, "no 'hosts' in it or in the files that it includes: this is no ejabberd.yml");
	EACH_VALUE(n, get(root, "hosts"))
		host_add(text(n), true);
	EACH_HOST(h) {
		h->source = ejabberd_options_of(root, h);
		add_ejabberd_defaults(h->source);
		take_certificates(h, h->source);
	}
	set_log_level(get(root, "loglevel"));
	take_listeners(root);
	const struct node *at_each_host = administrators_of_each_host();

	EACH_HOST(h) {
		struct node *options = h->source;

		take_logins(h, options);
		take_s2s_policy(h, options);
		ejabberd_take_modules(h, options);
		take_administrators(h, root, at_each_host);
		take_database(options);
		take_common_defaults(h);
	}
}
