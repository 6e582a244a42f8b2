/*
 * config/mongooseim.c - host types, logins and federation of a mongooseim.toml (versions 4 to 6.13)
 */
#include "mongooseim.h"

#include <stdlib.h>
#include <string.h>

#include "jid/prep.h"
#include "base/ban.h"

static void replace(struct node *map, struct node *n)
{
	remove_node(peek(map, n->key));
	add_view(map, n->key, n);
}

/* A section of a host type replaces the general one as a whole, or entry by entry. ACLs grow. */
static void override(struct node *options, struct node *section)
{
	struct node *general = peek(options, section->key);

	if (general == NULL || is_among(section->key, "auth modules s2s")) {
		replace(options, section);
		return;
	}
	EACH(entry, section) {
		struct node *acl = is(section->key, "acl") ? peek(general, entry->key) : NULL;

		if (acl == NULL)
			replace(general, entry);
		EACH(pattern, acl != NULL ? entry : NULL)
			add_view(acl, NULL, pattern);
	}
}

static struct node *options_of(struct node *root, const struct host *h)
{
	struct node *options = add(NULL, NULL, MAP);

	EACH(n, root)
		if (!is_among(n->key, "listen host_config"))
			add_view(options, n->key, n);
	EACH(section, get(root, "host_config")) {
		struct node *name = peek(section, peek(section, "host_type") != NULL ? "host_type" : "host");

		if (!host_is(h, peek_text(name)))
			continue;
		take(name);
		EACH(n, section)
			override(options, n);
	}
	return options;
}

/* ---- logins --------------------------------------------------------------------------------- */

static struct directory directory_of(struct node *options, struct node *section)
{
	const char *tag = text_or(get(section, "pool_tag"), "default");
	struct node *pool = mongooseim_pool(options, "ldap", tag), *tls = get(pool, "tls");
	struct directory d = { .servers = add(NULL, NULL, LIST), .names = add(NULL, NULL, MAP) };

	EACH(server, get(pool, "servers"))
		include(d.servers, text(server));
	d.port = text(get(pool, "port"));
	d.dn = text(get(pool, get(pool, "root_dn") != NULL ? "root_dn" : "rootdn"));
	d.password = text(get(pool, "password"));
	d.base = text(get(section, "base"));
	d.filter = text(get(section, "filter"));
	d.is_ldaps = is(text_or(get(pool, "encrypt"), tls != NULL ? "tls" : "none"), "tls");
	d.verifies = mongooseim_verifies(tls, true);
	d.ca_file = text(get(tls, "cacertfile"));
	return d;
}

void mongooseim_read_shared_roster(struct host *h, struct node *module)
{
	const struct directory d = directory_of(h->source, module);

	take_shared_roster(h, module, "", &d);
}

static void take_uids(struct directory *d, struct node *section)
{
	EACH(uid, get(section, "uids"))
		set(d->names, text_or(get(uid, "attr"), "uid"), text_or(get(uid, "format"), "%u"));
	if (is_empty(d->names))
		set(d->names, "uid", "%u");
}

void mongooseim_read_profiles(struct host *h, struct node *module)
{
	struct node *section = get(module, "ldap"), *map = get(section, "vcard_map"), *to;
	struct directory d = directory_of(h->source, section);

	take_uids(&d, section);
	if ((to = add_profiles(h, &d)) == NULL)
		return;
	take(get(module, "backend"));
	EACH(field, map)
		take_profile_field(to, text(get(field, "vcard_field")), text(get(field, "ldap_pattern")),
			get(field, "ldap_field"));
	profiles_finish(to, map != NULL);
}

static void take_ldap(struct host *h, struct node *options, struct node *auth)
{
	struct directory d;

	if (peek(auth, "dn_filter") != NULL || peek(auth, "local_filter") != NULL) {
		source_refuse(h, "ldap with dn_filter or local_filter");
		return;
	}
	d = directory_of(options, auth);
	take_uids(&d, auth);
	source_ldap(h, &d);
}

static void take_jwt(struct host *h, struct node *auth)
{
	const char *algorithm = peek_text(get(auth, "algorithm")),
		*file = peek_text(get(auth, "secret.file")),
		*value = peek_text(get(auth, "secret.value"));
	bool is_shared = is(algorithm, "HS256") || is(algorithm, "HS384") || is(algorithm, "HS512");
	struct node *jwt;

	if (algorithm == NULL || (file == NULL && (value == NULL || *value == '\0' || !is_shared))) {
		note(SUPPLY, "`secret` or `key_file` of the plugin jwt, and jwt in `auth`");
		source_refuse(h, "jwt");
		return;
	}
	jwt = source_add(h, "jwt");
	take_options(jwt, OPTIONS(OPTION("algorithm", "algorithm", AS_TEXT),
		OPTION("username_key", "username_key", AS_TEXT)), auth);
	take(get(auth, "secret"));
	set(jwt, "audience", "none");
	note(CHANGED, "jwt: with `audience: none`, a token that has the claim aud is refused. If yours have "
		"it, write its value there");
	note(CHANGED, "jwt: a login with a token gets no password and no other token, unless you write "
		"`lasting_credentials: yes`");
	include(child(jwt, "bare_name_domains", LIST), h->is_domain ? h->name : "*");
	if (!h->is_domain)
		note(CHANGED, "jwt: a token opens its name at each domain of '%s', as before. To keep them "
			"apart, issue tokens with whole addresses, and write `bare_name_domains: none`",
			h->name);
	if (!is_shared)
		set_file(jwt, "key_file", file);
	else if (file != NULL)
		set_file(add(jwt, "secret", MAP), "file", file);
	else
		set(jwt, "secret", value);
	if (is_shared && file == NULL && strlen(value) < strtoul(algorithm + 2, NULL, 10) / 8) {
		set(jwt, "unsafe_short_secret", "true");
		note(CHANGED, "jwt: the secret is so short that Meerkat calls it unsafe");
	}
}

static void take_http(struct host *h, struct node *options, struct node *auth)
{
	const char *url = mongooseim_pool_url(options, "auth");
	struct node *users;

	if (url == NULL) {
		note(SUPPLY, "`url` of the plugin http-users, and http-users in `auth`");
		source_refuse(h, "http");
		return;
	}
	users = source_add(h, "http-users");
	set(users, "url", url);
	set(users, "remember", "0");
	take_options(users, OPTIONS(OPTION("basic_auth", "basic_auth", AS_TEXT)), auth);
	if (is(text_or(get(options, "auth.password.format"), "scram"), "scram"))
		set(users, "passwords", "scram");
}

static void take_hashes(struct node *source, struct node *hashes)
{
	static const char *const by_default[] = { "SHA-1", "SHA-224", "SHA-256", "SHA-384", "SHA-512" };

	for (size_t k = 0; hashes == NULL && k < COUNT(by_default); k++)
		include(child(source, "hashes", LIST), by_default[k]);
	EACH(n, hashes)
		if (is_among(peek_text(n), "sha sha224 sha256 sha384 sha512") && take(n))
			include(child(source, "hashes", LIST),
				format("SHA-%s", n->text[3] != '\0' ? n->text + 3 : "1"));
}

static void take_method(struct host *h, struct node *options, const char *method)
{
	struct node *auth = method != NULL ? get(get(options, "auth"), method) : NULL;

	children(auth);
	if (is_among(method, "internal rdbms riak")) {
		source_add(h, "internal");
	} else if (is(method, "ldap")) {
		take_ldap(h, options, auth);
	} else if (is(method, "jwt")) {
		take_jwt(h, auth);
	} else if (is(method, "http")) {
		take_http(h, options, auth);
	} else if (is(method, "external")) {
		source_external(h, text(get(auth, "program")));
		if (peek(h->plugins, "external") != NULL)
			take_options(plugin(h, "external"),
				OPTIONS(RANGE("instances", "instances", AS_NUMBER, 1, 64, NULL)), auth);
	} else if (is(method, "pki") && peek(h->plugins, "certificates") != NULL) {
		set(source_add(h, "certificates"), "users", "everybody");
	} else if (is(method, "anonymous") && !is(text(get(auth, "protocol")), "login_anon")) {
		allow_anonymous(h, text(get(auth, "protocol")));
	} else {
		source_refuse(h, method);
	}
}

static void take_certificate_names(struct node *certificates, struct node *auth)
{
	EACH(n, get(auth, "sasl_external"))
		if (is_among(peek_text(n), "standard common_name") && is(text(n), "common_name"))
			set(certificates, "common_name", "true");
	take_options(certificates, OPTIONS(OPTION("prefix", "name_prefix", AS_TEXT),
		OPTION("suffix", "name_suffix", AS_TEXT)), get(auth, "sasl_external_common_name"));
}

static void take_logins(struct host *h, struct node *options)
{
	struct node *auth = get(options, "auth"), *methods = get(auth, "methods");

	EACH(n, methods)
		take_method(h, options, text(n));
	EACH(n, methods == NULL ? auth : NULL)
		if (n->kind == MAP && !is(n->key, "password"))
			take_method(h, options, n->key);
	if (is_empty(peek(h->type, "auth")) && peek(h->plugins, "anonymous") == NULL)
		note(SUPPLY, "%s: a source of accounts in `auth`, and its mechanisms; nobody can log in",
			h->name);
	EACH(n, get(auth, "sasl_mechanisms"))
		mechanism_allow(h, text(n));
	if (peek(h->plugins, "certificates") != NULL)
		take_certificate_names(plugin(h, "certificates"), auth);
	if (is(peek_text(get(auth, "password.format")), "scram"))
		take(get(auth, "password.format"));
	if (peek(h->plugins, "internal") != NULL)
		take_options(plugin(h, "internal"),
			OPTIONS(RANGE("password.scram_iterations", "iterations", AS_NUMBER, 4096, 10000000,
			NULL),
				RANGE("max_users_per_domain", "max_accounts", AS_NUMBER, 1, 1000000000, "0"),
				RANGE("scram_iterations", "iterations", AS_NUMBER, 4096, 10000000, NULL)),
				auth);
	EACH(source, h->plugins)
		if (is_among(source->key, "internal http-users"))
			take_hashes(source, get(auth, "password.hash"));
	take_option(h->type, &(struct option)RANGE(NULL, "max_resources", AS_NUMBER, 1, 10000, "10000"),
		mongooseim_limit(options, "max_user_sessions"));
	set(h->type, "max_resources", "100");
	set(h->type, "resource_conflict", "replace_oldest");
}

/* ---- federation ------------------------------------------------------------------------------- */

static void take_addresses(struct node *list)
{
	EACH(entry, list) {
		const char *domain = bare_address(text(get(entry, "host"))),
			*ip = text(get(entry, "ip_address"));
		const char *port = text_or(get(entry, "port"), text_or(get(list->parent, "port"), "5269"));

		if (domain != NULL && ip != NULL)
			include(child(child(child(plugin(NULL, "s2s"), "domains", MAP), domain, MAP),
				"connect", LIST),
				format(strchr(ip, ':') != NULL ? "[%s]:%s" : "%s:%s", ip, port));
	}
}

static void take_s2s(struct host *h, struct node *s2s)
{
	struct rule r = rule_new("s2s.host_policy");
	struct group all = group_new(EVERYBODY);

	if (peek(result.plugins, "s2s") == NULL)
		return;
	EACH(entry, get(s2s, "host_policy")) {
		const char *domain = text(get(entry, "host"));
		bool allows = is(text(get(entry, "policy")), "allow");
		struct group g = group_new(NOBODY);

		group_add_server(&g, domain);
		rule_add(&r, allows, &g);
	}
	rule_add(&r, is(text_or(get(s2s, "default_policy"), "allow"), "allow"), &all);
	take_federation(h, &r);
	take_options(plugin(NULL, "s2s"), OPTIONS(OPTION("shared", "secret", AS_TEXT)), s2s);
	take_addresses(get(s2s, "address"));
	take_addresses(get(s2s, "outgoing.address"));
}

static void add_host(const char *name, bool is_domain)
{
	struct host *h = host_add(name, is_domain);

	if (h == NULL)
		return;
	h->type_name = h->name;
	set(h->type, "compatibility", "mongooseim");
	if (!is_domain)
		note(SUPPLY, "the domains of the host type '%s': `meerkatctl import` takes them from the "
			"database, and `meerkatctl domain add` adds others", name);
}

void read_mongooseim(struct node *root)
{
	if (get(root, "general.hosts") == NULL && get(root, "general.host_types") == NULL)
		refuse(root->file, 0, "no 'hosts' in 'general': this is no mongooseim.toml");
	mk_prep_decide_underscores(true);
	EACH(n, get(root, "general.hosts"))
		add_host(text(n), true);
	EACH(n, get(root, "general.host_types"))
		add_host(text(n), false);
	note(CHANGED, "`compatibility: mongooseim` gives MongooseIM's answers. As with MongooseIM, they "
		"reveal who has an account");
	EACH_HOST(h) {
		h->source = options_of(root, h);
		add_mongooseim_defaults(h->source);
	}
	set_log_level(get(root, "general.loglevel"));
	mongooseim_take_listeners(root);
	EACH_HOST(h) {
		struct node *options = h->source;

		take_logins(h, options);
		take_s2s(h, get(options, "s2s"));
		mongooseim_take_modules(h, options);
		mongooseim_take_databases(h, options);
		take_common_defaults(h);
	}
}
