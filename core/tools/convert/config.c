/*
 * convert/config.c - a meerkat.yml from an ejabberd.yml or a mongooseim.toml
 *
 * What has no counterpart is named at the end, and on standard error. Passwords are taken over.
 */
#include "tools/convert/convert.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"
#include "conf/yaml.h"
#include "base/ban.h"

/* A module of theirs. settings: "THEIRS=OURS ..."; behind ':' a time; "THEIRS=+PLUGIN" enables one. */
static const struct module { const char *theirs, *ours, *settings; } modules[] = {
	{ "mod_adhoc", "adhoc", "" },
	{ "mod_amp", "amp", "" },
	{ "mod_announce", "announce", "" },
	{ "mod_auth_token", "auth-token", "" },
	{ "mod_avatar", "avatar", "" },
	{ "mod_blocking", "blocking", "" },
	{ "mod_bosh", "bosh", "max_inactivity=inactivity: inactivity=inactivity: max_wait=max_wait: "
		"max_pause=max_pause:" },
	{ "mod_caps", "caps", "" },
	{ "mod_carboncopy", "carbons", "" },
	{ "mod_client_state", "csi", "" },
	{ "mod_csi", "csi", "" },
	{ "mod_disco", "disco", "" },
	{ "mod_domain_isolation", "isolation", "" },
	{ "mod_fast_auth_token", "fast", "" },
	{ "mod_http_upload", "upload", "host=host name=name max_size=max_size max_file_size=max_size" },
	{ "mod_inbox", "inbox", "" },
	{ "mod_last", "last", "" },
	{ "mod_mam", "mam", "max_result_limit=max_page default_result_limit=page full_text_search=search" },
	{ "mod_muc", "muc", "host=host name=name max_users=max_users history_size=history" },
	{ "mod_muc_light", "muc-light", "host=host equal_occupants=equal_occupants blocking=blocking "
		"all_can_configure=all_can_configure all_can_invite=all_can_invite "
		"max_occupants=max_occupants rooms_per_user=rooms_per_user rooms_per_page=rooms_per_page "
		"rooms_in_rosters=rooms_in_rosters" },
	{ "mod_offline", "offline", "" },
	{ "mod_ping", "ping", "send_pings=send_pings ping_interval=interval: ping_ack_timeout=timeout: "
		"ping_req_timeout=timeout: timeout_action=timeout_action" },
	{ "mod_presence", "presence", "" },
	{ "mod_privacy", "blocking", "" },
	{ "mod_private", "private", "" },
	{ "mod_pubsub", "pubsub", "host=host name=name" },
	{ "mod_push", "push", "" },
	{ "mod_register", "register", "" },
	{ "mod_roster", "roster", "versioning=versioning" },
	{ "mod_s2s_dialback", "s2s", "" },
	{ "mod_sic", "sic", "" },
	{ "mod_smart_markers", "markers", "" },
	{ "mod_stream_management", "sm", "resume_timeout=resume_timeout: ack_freq=request_every "
		"buffer_max=max_unacked" },
	{ "mod_stream_mgmt", "sm", "resume_timeout=resume_timeout: max_resume_timeout=resume_timeout: "
		"ack_timeout=ack_timeout: max_ack_queue=max_unacked" },
	{ "mod_time", "time", "" },
	{ "mod_vcard", "vcard", "search=+search" },
	{ "mod_vcard_xupdate", "vcard", "" },
	{ "mod_version", "version", "show_os=show_os os_info=show_os" },
};
/* How they store and remember it is theirs. */
static const char silent[] = " backend db_type ram_db_type use_cache cache_size cache_life_time cache_missed "
	"cache iqdisc assume_mam_usage no_stanzaid_element ";
/* What explains itself. */
static const char *const hints[][2] = {
	{ "mod_admin_extra", "meerkatctl has such commands" },
	{ "mod_muc_admin", "meerkatctl has such commands" },
	{ "mod_configure", "the plugin admin, with its administrators" },
	{ "mod_extdisco", "the plugin extdisco, with the servers for calls" },
	{ "mod_stun_disco", "the plugin extdisco, with the servers for calls" },
	{ "mod_fail2ban", "limits has wrong_passwords and auth_attempts" },
	{ "mod_external_filter", "the plugin filter, with the address of the service" },
	{ "mod_shared_roster_ldap", "the plugin shared-roster, with the directory" },
	{ "mod_http_api", "the plugin http-api, or meerkatctl" },
	{ "mod_event_pusher", "the plugins push, for its section push, and events for the others" },
	{ "mod_push_service_mongoosepush", "the plugin app-push, with the ids of your apps" },
	{ "mod_push_keepalive", "sm keeps the sessions of phones" },
};

static struct mk_arena *arena;
static const struct mk_node *macros;   /* define_macro of an ejabberd.yml       */
static struct mk_buf notes, listeners, components, hosts, sources, storage, backends;
static struct plugin { const char *name; struct mk_buf settings; } plugins[64];
static const char *level = "info", *certificate, *key, *stanza;

static void note(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
static void note(const char *fmt, ...)
{
	size_t at = notes.n;
	va_list ap;

	MK_BUF_LIT(&notes, "#   ");
	va_start(ap, fmt);
	mk_buf_vprintf(&notes, fmt, ap);
	va_end(ap);
	for (; at < notes.n; at++)
		if ((unsigned char)notes.p[at] < ' ')
			notes.p[at] = ' ';
	mk_buf_addc(&notes, '\n');
}

/* ---- reading -------------------------------------------------------------------------------- */

static const struct mk_node *get(const struct mk_node *map, const char *key)
{
	const struct mk_node *n = mk_node_get(map, key), *macro;

	if (n == NULL || n->kind != MK_NODE_SCALAR || n->text == NULL)
		return n;
	macro = mk_node_get(macros, n->text);
	return macro != NULL ? macro : n;
}

/* The text of a value, or of the first in a list; "". */
static const char *text_of(const struct mk_node *n)
{
	if (n != NULL && n->kind == MK_NODE_LIST)
		n = n->first;
	return n != NULL && n->kind == MK_NODE_SCALAR && n->text != NULL ? n->text : "";
}

/* The first entry of a map, which has a key; or the first in a list. Others have none. */
static const struct mk_node *entries(const struct mk_node *n)
{
	return n != NULL && n->kind == MK_NODE_MAP ? n->first : NULL;
}

static const struct mk_node *members(const struct mk_node *n)
{
	return n != NULL && n->kind == MK_NODE_LIST ? n->first : NULL;
}

static const char *get_text(const struct mk_node *map, const char *key) { return text_of(get(map, key)); }

static bool is_true(const char *text)
{
	return strcmp(text, "true") == 0 || strcmp(text, "yes") == 0 || strcmp(text, "on") == 0;
}

/* "5 minutes", "300", "300s" as we write it; NULL: "infinity", and what else is no time. */
static const char *time_of(const char *text)
{
	size_t n = strspn(text, "0123456789");
	const char *unit = text + n + strspn(text + n, " ");

	if (n == 0 || (*unit != '\0' && strchr("smhd", *unit) == NULL))
		return NULL;
	if (strncmp(unit, "ms", 2) == 0 || strncmp(unit, "milli", 5) == 0)
		return mk_arena_printf(arena, "%.*sms", (int)n, text);
	return mk_arena_printf(arena, "%.*s%c", (int)n, text, *unit != '\0' ? *unit : 's');
}

/* ---- writing -------------------------------------------------------------------------------- */

/* A text as YAML, where nothing in it has a meaning. */
static void put(struct mk_buf *b, const char *text)
{
	size_t n = 0;

	while (isalnum((unsigned char)text[n]) || (n > 0 && text[n] != '\0' && strchr("@._-/",
		text[n]) != NULL) ||
	       (n == 0 && *text == '/'))
		n++;
	if (n > 0 && text[n] == '\0') {
		mk_buf_add(b, text, n);
		return;
	}
	mk_buf_addc(b, '"');
	for (; *text != '\0'; text++) {
		if (strchr("\"\\", *text) != NULL)
			mk_buf_addc(b, '\\');
		if (*text == '$' && text[1] == '{')
			mk_buf_addc(b, '$');
		if ((unsigned char)*text < ' ')
			mk_buf_printf(b, "\\x%02x", (unsigned)*text);
		else
			mk_buf_addc(b, *text);
	}
	mk_buf_addc(b, '"');
}

static void put_setting(struct mk_buf *b, const char *key, const char *text)
{
	mk_buf_printf(b, "%s%s: ", b->n > 0 ? ", " : "", key);
	put(b, text);
}

/* Enables a plugin; its settings so far. */
static struct mk_buf *plugin(const char *name)
{
	struct plugin *p = plugins;

	while (p->name != NULL && strcmp(p->name, name) != 0)
		p++;
	p->name = name;
	return &p->settings;
}

static void put_listener(const char *kind, const struct mk_node *n, const char *ip, const char *tls)
{
	const char *port = get_text(n, "port");

	mk_buf_printf(&listeners, "  - { kind: %s, port: ", kind);
	put(&listeners, *port != '\0' ? port : strcmp(kind, "s2s") == 0 ? "5269" : "5222");
	mk_buf_printf(&listeners, ", tls: %s", tls);
	if (*ip != '\0' && strcmp(ip, "::") != 0 && strcmp(ip, "0.0.0.0") != 0)
		put_setting(&listeners, "address", ip);
	MK_BUF_LIT(&listeners, " }\n");
}

/* ---- what both have ------------------------------------------------------------------------- */

/* OURS in "THEIRS=OURS ..."; NULL: there is none. */
static const char *ours(const char *settings, const char *theirs)
{
	size_t n = strlen(theirs);

	for (const char *s = settings; *s != '\0'; s += strcspn(s, " "), s += strspn(s, " "))
		if (strncmp(s, theirs, n) == 0 && s[n] == '=')
			return mk_arena_strndup(arena, s + n + 1, strcspn(s + n + 1, " "));
	return NULL;
}

static void take_setting(const struct module *m, const struct mk_node *s)
{
	const char *text = text_of(get(s->parent, s->key)), *to = ours(m->settings, s->key), *colon;

	if (strstr(silent, mk_arena_printf(arena, " %s ", s->key)) != NULL)
		return;
	if (to != NULL && *to == '+') {
		if (is_true(text))
			plugin(to + 1);
		return;
	}
	if (to != NULL && (colon = strchr(to, ':')) != NULL) {
		to = mk_arena_strndup(arena, to, (size_t)(colon - to));
		text = time_of(text);
	}
	struct mk_buf *b = plugin(m->ours);
	if (to == NULL || text == NULL || *text == '\0' || strcmp(text, "infinity") == 0 ||
	    strstr(mk_buf_z(b), mk_arena_printf(arena, "%s: ", to)) != NULL)
		note("%s: %s", m->theirs, s->key);
	else
		put_setting(b, to, text);
}

static void take_modules(const struct mk_node *all)
{
	for (const struct mk_node *n = entries(all); n != NULL; n = n->next) {
		const struct module *m = modules, *end = modules + sizeof modules / sizeof *modules;
		const char *hint = NULL;
		while (m < end && strcmp(m->theirs, n->key) != 0)
			m++;
		for (size_t k = 0; k < sizeof hints / sizeof *hints; k++)
			if (strcmp(hints[k][0], n->key) == 0)
				hint = hints[k][1];
		if (m == end) {
			note("%s%s%s", n->key, hint != NULL ? ": " : "", hint != NULL ? hint : "");
			continue;
		}
		plugin(m->ours);
		for (const struct mk_node *s = entries(n); s != NULL; s = s->next)
			take_setting(m, s);
		if (strcmp(m->ours, "register") == 0)
			note("mod_register: strangers can make accounts only with 'registration: yes'");
	}
}

static void take_source(const char *theirs)
{
	static const char own[] = " internal mnesia sql rdbms riak ";
	const char *source = strstr(own, mk_arena_printf(arena, " %s ", theirs)) != NULL ? "internal"
		: strcmp(theirs, "ldap") == 0 ? "ldap" : NULL;

	if (source == NULL)
		note("authentication by '%s'", theirs);
	else if (sources.n == 0 || strstr(mk_buf_z(&sources), source) == NULL)
		mk_buf_printf(&sources, "%s%s", sources.n > 0 ? ", " : "", source);
}

static void take_level(const char *text)
{
	static const char *const levels[][2] = { { "none", "error" }, { "emergency", "error" },
		{ "alert", "error" }, { "critical", "error" }, { "error", "error" }, { "warning", "warn" },
		{ "debug", "debug" }, { "all", "debug" }, { "0", "error" }, { "1", "error" },
			{ "2", "error" },
		{ "3", "warn" }, { "5", "debug" } };

	for (size_t k = 0; k < sizeof levels / sizeof *levels; k++)
		if (strcmp(levels[k][0], text) == 0)
			level = levels[k][1];
}

/* A file of certificates, if it is no key alone. One that is named like the domain is the best. */
static void take_certificate(const char *file, const char *host)
{
	if (strstr(file, "privkey") != NULL || strstr(file, ".key") != NULL || *file == '\0')
		return;
	if (strchr(file, '*') != NULL)
		note("certificates in %s: name them in 'domains'", file);
	else if (certificate == NULL || (strstr(certificate, host) == NULL && strstr(file, host) != NULL))
		certificate = file;
}

static void put_host(const char *host, const struct mk_node *files)
{
	if (files != NULL)
		certificate = NULL;
	for (const struct mk_node *f = members(files); f != NULL; f = f->next)
		take_certificate(text_of(f), host);
	MK_BUF_LIT(&hosts, "  ");
	put(&hosts, host);
	MK_BUF_LIT(&hosts, ": { type: people");
	if (certificate != NULL)
		put_setting(&hosts, "certificate", certificate);
	else
		note("%s has no certificate", host);
	if (certificate != NULL && key != NULL)
		put_setting(&hosts, "key", key);
	MK_BUF_LIT(&hosts, " }\n");
}

/* The rest of a section: what is not in known. */
static void note_others(const struct mk_node *map, const char *known, const char *where)
{
	for (const struct mk_node *n = entries(map); n != NULL; n = n->next)
		if (strstr(known, mk_arena_printf(arena, " %s ", n->key)) == NULL)
			note("%s%s", where, n->key);
}

static void take_ldap(const struct mk_node *servers, const char *port, bool is_tls, const char *dn,
	const char *password, const char *base)
{
	struct mk_buf *b = plugin("ldap");

	mk_buf_printf(b, "%sservers: [ ", b->n > 0 ? ", " : "");
	for (const struct mk_node *s = servers != NULL && servers->kind == MK_NODE_LIST
		? servers->first : servers;
	     s != NULL; s = s->next) {
		put(b, mk_arena_printf(arena, "%s://%s%s%s", is_tls ? "ldaps" : "ldap", text_of(s),
			*port != '\0' ? ":" : "", port));
		if (servers->kind != MK_NODE_LIST || s->next == NULL)
			break;
		MK_BUF_LIT(b, ", ");
	}
	MK_BUF_LIT(b, " ]");
	if (*dn != '\0')
		put_setting(b, "bind_dn", dn);
	if (*password != '\0')
		put_setting(b, "bind_password", password);
	if (*base != '\0')
		put_setting(b, "base", base);
	note("ldap: attributes and filters; see 'meerkatctl plugin settings ldap'");
}

/* ---- ejabberd --------------------------------------------------------------------------------- */

static void take_ejabberd_listener(const struct mk_node *n)
{
	const char *module = get_text(n, "module"), *ip = get_text(n, "ip"), *path;
	bool is_tls = is_true(get_text(n, "tls"));

	if (strcmp(module, "ejabberd_c2s") == 0) {
		put_listener("c2s", n, ip, is_tls ? "direct" : "starttls");
		if (!is_tls && !is_true(get_text(n, "starttls_required")))
			note("port %s: clients without TLS", get_text(n, "port"));
		if (*get_text(n, "max_stanza_size") != '\0')
			stanza = get_text(n, "max_stanza_size");
	} else if (strcmp(module, "ejabberd_s2s_in") == 0) {
		put_listener("s2s", n, ip, is_tls ? "direct" : "starttls");
		plugin("s2s");
	} else if (strcmp(module, "ejabberd_service") == 0) {
		const struct mk_node *all = get(n, "hosts");
		put_listener("component", n, ip, "none");
		for (const struct mk_node *h = entries(all); h != NULL; h = h->next) {
			mk_buf_printf(&components, "%s", components.n > 0 ? ", " : "");
			put(&components, h->key);
			MK_BUF_LIT(&components, ": { secret: ");
			put(&components, get_text(h, "password"));
			MK_BUF_LIT(&components, " }");
		}
		if (all == NULL)
			note("port %s: name the components and their secrets", get_text(n, "port"));
	} else if (strcmp(module, "ejabberd_http") == 0) {
		const struct mk_node *all = get(n, "request_handlers");
		put_listener("http", n, ip, is_tls ? "direct" : "none");
		for (const struct mk_node *h = entries(all); h != NULL; h = h->next) {
			const char *what = text_of(h);
			bool is_ws = strcmp(what, "ejabberd_http_ws") == 0;
			path = h->key;
			if (!is_ws && strcmp(what, "mod_bosh") != 0) {
				if (strcmp(what, "mod_http_upload") != 0)
					note("port %s: %s (%s)", get_text(n, "port"), path, what);
				continue;
			}
			struct mk_buf *b = plugin(is_ws ? "websocket" : "bosh");
			if (strstr(mk_buf_z(b), "path: ") == NULL)
				put_setting(b, "path", *path == '/' ? path : mk_arena_printf(arena,
					"/%s", path));
		}
	} else {
		note("port %s: %s", get_text(n, "port"), module);
	}
}

static void from_ejabberd(const struct mk_node *root)
{
	const struct mk_node *files, *n;
	struct mk_buf admins = { 0 };

	macros = mk_node_get(root, "define_macro");
	files = get(root, "certfiles");
	n = get(root, "hosts");
	if (n == NULL)
		fail("no 'hosts': this is no ejabberd.yml");
	for (n = members(n); n != NULL; n = n->next)
		put_host(text_of(n), files);
	take_level(get_text(root, "loglevel"));
	n = get(root, "auth_method");
	if (n != NULL && n->kind == MK_NODE_SCALAR)
		take_source(text_of(n));
	for (n = members(n); n != NULL; n = n->next)
		take_source(text_of(n));
	if (get(root, "ldap_servers") != NULL)
		take_ldap(get(root, "ldap_servers"), get_text(root, "ldap_port"),
			strcmp(get_text(root, "ldap_encrypt"), "tls") == 0, get_text(root, "ldap_rootdn"),
			get_text(root, "ldap_password"), get_text(root, "ldap_base"));
	n = get(root, "listen");
	for (n = members(n); n != NULL; n = n->next)
		take_ejabberd_listener(n);
	take_modules(get(root, "modules"));
	/* user: [ admin@example.org, { admin: example.org } ] */
	n = get(get(get(root, "acl"), "admin"), "user");
	for (n = n != NULL && n->kind == MK_NODE_LIST ? n->first : n; n != NULL; n = n->next) {
		const char *jid = entries(n) != NULL
			? mk_arena_printf(arena, "%s@%s", n->first->key, text_of(n->first)) : text_of(n);
		if (strchr(jid, '@') == NULL)
			continue;
		mk_buf_printf(&admins, "%s", admins.n > 0 ? ", " : "");
		put(&admins, jid);
	}
	if (admins.n > 0) {
		plugin("adhoc");
		mk_buf_printf(plugin("admin"), "administrators: [ %s ]", mk_buf_z(&admins));
	}
	mk_buf_free(&admins);
	note_others(root, " define_macro certfiles hosts loglevel auth_method "
		"auth_password_format listen modules "
		"ldap_servers ldap_port ldap_encrypt ldap_rootdn ldap_password ldap_base log_rotate_count "
		"log_rotate_size ", "");
}

/* ---- MongooseIM's databases ------------------------------------------------------------------- */

/* settings: "THEIRS=OURS ..." of a pool's connection. */
static struct database {
	const char *theirs, *pool, *ours, *settings, *advice;
	bool is_used;
} databases[] = {
	{ "cassandra", "cassandra", "cassandra", "keyspace=keyspace username=user password=password",
		"'meerkatctl import cassandra://HOST/KEYSPACE' brings the archives", false },
	{ "elasticsearch", "elastic", "opensearch", "host=host port=port",
		"Meerkat needs OpenSearch, or Elasticsearch from 7.10 on; "
		"'meerkatctl import elasticsearch://HOST' brings the archives", false },
	{ "riak", "riak", "riak", "address=host port=port user=user password=password "
		"cacertfile=root_certificate",
		"create and activate the bucket type meerkat; "
		"'meerkatctl import riak://HOST' brings the data", false },
	{ "redis", "redis", "sessions-redis", "host=host port=port database=database username=user "
		"password=password",
		"the members of the sets are JSON; see the plugin sessions-redis", false },
};
enum { CASSANDRA, ELASTICSEARCH, RIAK, REDIS, DATABASES };

/* The modules whose data we can keep in Riak, and our settings in the section `storage`. */
static const char riak_features[] = "mod_roster=roster mod_vcard=vcard mod_private=private "
	"mod_privacy=privacy mod_blocking=privacy mod_offline=offline";

static void take_pool_tls(struct mk_buf *b, const struct mk_node *tls, const char *where)
{
	bool verifies = strcmp(get_text(tls, "verify_mode"), "none") != 0;

	put_setting(b, "tls", verifies ? "verify" : "require");
	if (verifies && *get_text(tls, "cacertfile") != '\0')
		put_setting(b, "root_certificate", get_text(tls, "cacertfile"));
	if (*get_text(tls, "certfile") != '\0')
		put_setting(b, "certificate", get_text(tls, "certfile"));
	if (*get_text(tls, "keyfile") != '\0')
		put_setting(b, "private_key", get_text(tls, "keyfile"));
	note_others(tls, " verify_mode cacertfile certfile keyfile ",
		mk_arena_printf(arena, "%s.tls.", where));
}

/* Older versions have ip_address in the place of host. */
static void take_pool_servers(struct mk_buf *b, const struct mk_node *servers)
{
	const char *all = "";

	for (const struct mk_node *s = members(servers); s != NULL; s = s->next) {
		const char *host = get_text(s, get(s, "host") != NULL ? "host" : "ip_address");
		const char *port = get_text(s, "port");

		all = mk_arena_printf(arena, strchr(host, ':') != NULL ? "%s%s[%s]%s%s" : "%s%s%s%s%s", all,
			*all != '\0' ? ", " : "", host, *port != '\0' ? ":" : "", port);
	}
	if (*all != '\0')
		put_setting(b, "host", all);
}

/* A login stands in the connection itself, in `credentials`, or in `auth.plain`. */
static void take_pool_settings(struct mk_buf *b, const struct database *d, const struct mk_node *map,
	const char *where)
{
	for (const struct mk_node *s = entries(map); s != NULL; s = s->next) {
		const char *to = ours(d->settings, s->key);

		if (to != NULL && *text_of(s) != '\0')
			put_setting(b, to, text_of(s));
		else if (to == NULL && strcmp(s->key, "tls") != 0 && strcmp(s->key, "servers") != 0 &&
		         strcmp(s->key, "auth") != 0 && strcmp(s->key, "credentials") != 0)
			note("%s.%s", where, s->key);
	}
}

static void take_pool(struct mk_buf *b, struct database *d, const struct mk_node *root)
{
	const struct mk_node *pools = get(get(root, "outgoing_pools"), d->pool);
	const struct mk_node *c = get(get(pools, "default"), "connection");
	const char *where = mk_arena_printf(arena, "outgoing_pools.%s.default.connection", d->pool);

	d->is_used = true;
	take_pool_servers(b, get(c, "servers"));
	if (d == &databases[CASSANDRA] && get(c, "keyspace") == NULL)
		put_setting(b, "keyspace", "mongooseim");
	take_pool_settings(b, d, c, where);
	take_pool_settings(b, d, get(c, "credentials"), where);
	take_pool_settings(b, d, get(get(c, "auth"), "plain"), where);
	/* Riak takes TLS and a login only together, so its client goes by the login. */
	if (get(c, d == &databases[RIAK] ? "credentials" : "tls") != NULL)
		take_pool_tls(b, get(c, "tls"), where);
	else if (get(c, "tls") != NULL)
		note("%s.tls", where);
	note("%s: %s", d->theirs, d->advice);
}

static void map_feature(const char *feature, struct database *d, const struct mk_node *root)
{
	const char *line = mk_arena_printf(arena, "  %s: %s\n", feature, d->ours);
	struct mk_buf b = { 0 };

	if (strstr(mk_buf_z(&storage), line) == NULL)
		mk_buf_addz(&storage, line);
	if (d->is_used)
		return;
	take_pool(&b, d, root);
	mk_buf_printf(&backends, "    %s: { %s }\n", d->ours, mk_buf_z(&b));
	mk_buf_free(&b);
}

/* MongooseIM can choose one backend for the archives of users and another for those of rooms. */
static void take_archive_backend(const struct mk_node *mam, const struct mk_node *root)
{
	const char *both = get(mam, "backend") != NULL ? get_text(mam, "backend") : "rdbms";
	const struct mk_node *pm = get(mam, "pm"), *muc = get(mam, "muc");
	const char *of_rooms = get(muc, "backend") != NULL ? get_text(muc, "backend") : both;
	const char *theirs = get(pm, "backend") != NULL ? get_text(pm, "backend")
		: pm != NULL ? both : of_rooms;

	if (muc != NULL && strcmp(theirs, of_rooms) != 0)
		note("mod_mam: the archives of rooms go where those of users are, not to %s", of_rooms);
	if (strcmp(theirs, "cassandra") == 0) {
		map_feature("archive", &databases[CASSANDRA], root);
	} else if (strcmp(theirs, "elasticsearch") == 0) {
		map_feature("archive", &databases[ELASTICSEARCH], root);
		if (get(mam, "full_text_search") == NULL)
			put_setting(plugin("mam"), "search", "true");
	} else if (strcmp(theirs, "rdbms") != 0) {
		note("mod_mam: archives go to the default backend, not to %s", theirs);
	}
}

/* Whether accounts or other lasting data are in Mnesia. */
static bool uses_mnesia(const struct mk_node *root)
{
	static const char lasting[] = " mod_roster mod_vcard mod_private mod_privacy mod_blocking "
		"mod_offline mod_last mod_muc mod_muc_light mod_pubsub ";

	for (const struct mk_node *n = entries(get(root, "modules")); n != NULL; n = n->next)
		if (strstr(lasting, mk_arena_printf(arena, " %s ", n->key)) != NULL &&
		    strcmp(get_text(n, "backend"), "mnesia") == 0)
			return true;
	return get(get(root, "auth"), "internal") != NULL;
}

static void note_other_pools(const struct mk_node *pools)
{
	for (const struct mk_node *kind = entries(pools); kind != NULL; kind = kind->next) {
		bool is_used = strcmp(kind->key, "ldap") == 0;

		for (size_t k = 0; k < DATABASES; k++)
			is_used |= databases[k].is_used && strcmp(kind->key, databases[k].pool) == 0;
		note_others(kind, is_used ? " default " : "",
			mk_arena_printf(arena, "outgoing_pools.%s.", kind->key));
	}
}

static void take_databases(const struct mk_node *root)
{
	if (uses_mnesia(root)) {
		MK_BUF_LIT(&storage, "  default: dqlite\n");
		note("Mnesia: dqlite takes its place, and needs three nodes to survive the loss of one; "
			"'meerkatctl import FILE' reads what 'mongooseimctl mnesia dump FILE' writes");
	}
	if (uses_mnesia(root) && get(get(root, "modules"), "mod_mam") != NULL) {
		MK_BUF_LIT(&backends, "    dqlite: { max_size: 1GB }\n");
		note("mod_mam: dqlite keeps all data in memory; give large archives another backend");
	}
	if (get(get(root, "auth"), "riak") != NULL)
		map_feature("accounts", &databases[RIAK], root);
	for (const struct mk_node *n = entries(get(root, "modules")); n != NULL; n = n->next) {
		const char *theirs = get_text(n, "backend"), *feature = ours(riak_features, n->key);

		if (strcmp(n->key, "mod_mam") == 0)
			take_archive_backend(n, root);
		else if (strcmp(theirs, "riak") == 0 && feature != NULL)
			map_feature(feature, &databases[RIAK], root);
		else if (strstr("  mnesia cets rdbms ", mk_arena_printf(arena, " %s ", theirs)) == NULL)
			note("%s: backend %s", n->key, theirs);
	}
	if (strcmp(get_text(get(root, "general"), "sm_backend"), "redis") == 0)
		take_pool(plugin(databases[REDIS].ours), &databases[REDIS], root);
	note_other_pools(get(root, "outgoing_pools"));
}

/* ---- MongooseIM ------------------------------------------------------------------------------- */

static void take_mongooseim_listener(const char *kind, const struct mk_node *n)
{
	const struct mk_node *tls = get(n, "tls"), *handlers = get(n, "handlers");
	const char *mode = get_text(tls, "mode"), *ip = get_text(n, "ip_address");

	if (strcmp(kind, "c2s") == 0) {
		put_listener(kind, n, ip, strcmp(mode, "tls") == 0 ? "direct" : "starttls");
		take_certificate(get_text(tls, "certfile"), "");
		if (*get_text(tls, "keyfile") != '\0')
			key = get_text(tls, "keyfile");
		if (tls == NULL)
			note("port %s: clients without TLS", get_text(n, "port"));
		if (*get_text(n, "max_stanza_size") != '\0')
			stanza = get_text(n, "max_stanza_size");
	} else if (strcmp(kind, "s2s") == 0) {
		put_listener(kind, n, ip, "starttls");
		take_certificate(get_text(tls, "certfile"), "");
		plugin("s2s");
	} else if (strcmp(kind, "component") == 0 || strcmp(kind, "service") == 0) {
		put_listener("component", n, ip, "none");
		note("port %s: name the components and their secrets", get_text(n, "port"));
	} else if (strcmp(kind, "http") == 0) {
		bool is_used = false;
		for (const struct mk_node *h = entries(handlers); h != NULL; h = h->next) {
			bool is_ws = strcmp(h->key, "mongoose_websocket_handler") == 0;
			if (!is_ws && strcmp(h->key, "mongoose_bosh_handler") != 0) {
				note("port %s: %s", get_text(n, "port"), h->key);
				continue;
			}
			is_used = true;
			struct mk_buf *b = plugin(is_ws ? "websocket" : "bosh");
			const char *path = get_text(h->kind == MK_NODE_LIST ? h->first : h, "path");
			if (*path != '\0' && strstr(mk_buf_z(b), "path: ") == NULL)
				put_setting(b, "path", path);
		}
		if (is_used)
			put_listener(kind, n, ip, tls != NULL ? "direct" : "none");
	} else {
		note("port %s: %s", get_text(n, "port"), kind);
	}
}

static void from_mongooseim(const struct mk_node *root)
{
	const struct mk_node *general = get(root, "general"), *all = get(root, "listen"), *n,
		*ldap = get(get(get(get(root, "outgoing_pools"), "ldap"), "default"), "connection");

	if (get(general, "hosts") == NULL && get(general, "host_types") == NULL)
		fail("no 'hosts' in 'general': this is no mongooseim.toml");
	for (const struct mk_node *kind = entries(all); kind != NULL; kind = kind->next)
		for (n = members(kind); n != NULL; n = n->next)
			take_mongooseim_listener(kind->key, n);
	n = get(general, "hosts");
	for (n = members(n); n != NULL; n = n->next)
		put_host(text_of(n), NULL);
	take_level(get_text(general, "loglevel"));
	n = get(root, "auth");
	for (n = entries(n); n != NULL; n = n->next)
		if (n->kind == MK_NODE_MAP && strcmp(n->key, "password") != 0)
			take_source(n->key);
		else if (n->kind != MK_NODE_MAP && strcmp(n->key, "methods") != 0)
			note("auth.%s", n->key);
	if (ldap != NULL)
		take_ldap(get(ldap, "servers"), get_text(ldap, "port"), get(ldap, "tls") != NULL,
			get_text(ldap, get(ldap, "root_dn") != NULL ? "root_dn" : "rootdn"),
			get_text(ldap, "password"),
			get_text(get(get(root, "auth"), "ldap"), "base"));
	take_modules(get(root, "modules"));
	take_databases(root);
	note_others(general, " hosts loglevel default_server_domain sm_backend ", "general.");
	note_others(root, " general listen auth modules internal_databases services outgoing_pools ", "");
}

/* ---- all of it -------------------------------------------------------------------------------- */

static void print(const char *path)
{
	static const char *const always[] = { "disco", "presence", "roster", "message", "stanza-id" };
	struct mk_buf b = { 0 };
	const char *said = mk_buf_z(&notes);

	for (size_t k = 0; k < sizeof always / sizeof *always; k++)
		plugin(always[k]);
	if (components.n > 0)
		mk_buf_printf(plugin("component"), "components: { %s }", mk_buf_z(&components));
	MK_BUF_LIT(&b, "# Made of ");
	put(&b, path);
	mk_buf_printf(&b, ". 'meerkatd --check -c FILE' tells what is wrong with it.\nlog: { "
		"level: %s }\n", level);
	if (stanza != NULL && atol(stanza) >= 10000 && atol(stanza) <= 16 << 20)
		mk_buf_printf(&b, "limits: { stanza: %ld }\n", atol(stanza));
	if (storage.n > 0)
		mk_buf_printf(&b, "storage:\n%s", mk_buf_z(&storage));
	if (backends.n > 0)
		mk_buf_printf(&b, "  backends:\n%s", mk_buf_z(&backends));
	mk_buf_printf(&b, "host_types:\n  people:\n    auth: [ %s ]\n    plugins:\n",
		sources.n > 0 ? mk_buf_z(&sources) : "internal");
	for (struct plugin *p = plugins; p->name != NULL; p++)
		if (p->settings.n > 0)
			mk_buf_printf(&b, "      %s: { %s }\n", p->name, mk_buf_z(&p->settings));
		else
			mk_buf_printf(&b, "      %s:\n", p->name);
	mk_buf_printf(&b, "domains:\n%s", hosts.n > 0 ? mk_buf_z(&hosts) : "  # none is named\n");
	if (listeners.n > 0)
		mk_buf_printf(&b, "listeners:\n%s", mk_buf_z(&listeners));
	if (notes.n > 0)
		mk_buf_printf(&b, "\n# Has no counterpart here, or is yours to decide:\n%s", said);
	if (fwrite(b.p, 1, b.n, stdout) != b.n || fflush(stdout) != 0)
		fail("can't write: %s", strerror(errno));
	if (notes.n > 0)
		fprintf(stderr, "meerkat-convert: has no counterpart here, or is yours to decide:\n%s", said);
	mk_buf_free(&b);
}

/* Our YAML reader replaces ${NAME} by a variable of the environment; to ejabberd it is plain text. */
static struct mk_str escape_variables(const char *text)
{
	struct mk_buf b = { 0 };
	struct mk_str escaped;

	for (; *text != '\0'; text++) {
		if (*text == '$' && text[1] == '{')
			mk_buf_addc(&b, '$');
		mk_buf_addc(&b, *text);
	}
	escaped = mk_strz(mk_arena_strdup(arena, mk_buf_z(&b)));
	mk_buf_free(&b);
	return escaped;
}

void convert_config(const char *path)
{
	size_t n, len = strlen(path);
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char *text = fd >= 0 ? mk_file_text(fd, MK_YAML_FILE_MAX, &n) : NULL;
	struct mk_diag d = { 0 };
	struct mk_node *root;

	if (text == NULL)
		fail("%s: %s", path, mk_file_error(errno));
	close(fd);
	if (strlen(text) != n)
		fail("%s: this is no text", path);
	arena = mk_arena_new();
	if (len > 5 && strcmp(path + len - 5, ".toml") == 0) {
		from_mongooseim(toml_read(arena, path, text));
	} else {
		if (mk_yaml_parse(path, escape_variables(text), arena, &d, &root) < 0)
			fail("%s", mk_diag_text(&d));
		from_ejabberd(root);
	}
	print(path);
	free(text);
	mk_diag_fini(&d);
	for (struct plugin *p = plugins; p->name != NULL; p++)
		mk_buf_free(&p->settings);
	struct mk_buf *all[] = { &notes, &listeners, &components, &hosts, &sources, &storage, &backends };
	for (size_t k = 0; k < sizeof all / sizeof *all; k++)
		mk_buf_free(all[k]);
	mk_arena_free(&arena);
}
