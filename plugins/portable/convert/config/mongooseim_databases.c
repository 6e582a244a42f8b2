/*
 * config/mongooseim_databases.c - the outgoing pools of a mongooseim.toml as storage backends
 */
#include <string.h>

#include "mongooseim.h"
#include "base/ban.h"

struct database { const char *theirs, *pool, *ours, *advice; };
static const struct database cassandra = { "cassandra", "cassandra", "cassandra",
		"`meerkatctl import cassandra://HOST/KEYSPACE` brings the archives" },
	elasticsearch = { "elasticsearch", "elastic", "opensearch",
		"Meerkat needs OpenSearch, or Elasticsearch "
		"from 7.10 on; `meerkatctl import elasticsearch://HOST` brings the archives" },
	riak = { "riak", "riak", "riak",
		"create and activate the bucket type meerkat; `meerkatctl import riak://HOST` brings the "
		"data" },
	redis = { "redis", "redis", "sessions-redis",
		"the members of the sets are JSON; see the plugin sessions-redis" };

/* The modules whose data can stay in Riak, and our settings in the section `storage`. */
static const char *const riak_features[][2] = { { "mod_roster", "roster" }, { "mod_vcard", "vcard" },
	{ "mod_private", "private" }, { "mod_privacy", "privacy" }, { "mod_blocking", "privacy" },
	{ "mod_offline", "offline" } };

struct node *mongooseim_pool(struct node *options, const char *type, const char *tag)
{
	return peek(peek(peek(peek(options, "outgoing_pools"), type), tag), "connection");
}

const char *mongooseim_pool_url(struct node *options, const char *tag)
{
	struct node *pool = mongooseim_pool(options, "http", tag);
	const char *host = text(get(pool, "host"));

	return host != NULL ? format("%s%s", host, text_or(get(pool, "path_prefix"), "/")) : NULL;
}

static void take_tls(struct node *to, struct node *tls)
{
	bool verifies = mongooseim_verifies(tls, true);

	set(to, "tls", verifies ? "verify" : "require");
	if (verifies)
		set_file(to, "root_certificate", text(get(tls, "cacertfile")));
	set_file(to, "certificate", text(get(tls, "certfile")));
	set_file(to, "private_key", text(get(tls, "keyfile")));
}

/* Older versions have ip_address in the place of host. */
static void take_servers(struct node *to, struct node *servers)
{
	const char *all = NULL;

	EACH(s, servers) {
		const char *host = text_or(get(s, get(s, "host") != NULL ? "host" : "ip_address"),
			"localhost");
		const char *port = text(get(s, "port"));

		if (strchr(host, ':') != NULL)
			host = format("[%s]", host);
		if (port != NULL)
			host = format("%s:%s", host, port);
		all = all != NULL ? format("%s, %s", all, host) : host;
	}
	set(to, "host", all);
}

static void take_pool(struct node *to, const struct database *d, struct node *options)
{
	struct node *pool = mongooseim_pool(options, d->pool, "default");
	const struct option *login = OPTIONS(OPTION("username", "user", AS_TEXT),
		OPTION("user", "user", AS_TEXT),
		OPTION("password", "password", AS_TEXT));

	take_servers(to, get(pool, "servers"));
	take_options(to, OPTIONS(OPTION("host", "host", AS_TEXT), OPTION("address", "host", AS_TEXT),
		RANGE("port", "port", AS_NUMBER, 1, 65535, NULL)), pool);
	if (d == &cassandra)
		set(to, "keyspace", text_or(get(pool, "keyspace"), "mongooseim"));
	if (d == &redis)
		set(to, "database", text(get(pool, "database")));
	take_options(to, login, pool);
	take_options(to, login, get(pool, "credentials"));
	take_options(to, login, get(pool, "auth.plain"));
	if (d == &riak)
		set_file(to, "root_certificate", text(get(pool, "cacertfile")));
	/* Riak takes TLS and a login only together, so its client goes by the login. */
	if (get(pool, d == &riak ? "credentials" : "tls") != NULL)
		take_tls(to, get(pool, "tls"));
	else
		set(to, "tls", "disable");
	note(SUPPLY, "%s: %s", d->theirs, d->advice);
}

static void store_in(const char *feature, const struct database *d, struct node *options)
{
	struct node *backends;

	if (!set(result.storage, feature, d->ours))
		note(CHANGED, "all host types keep their %s in one backend, not in %s", feature, d->theirs);
	backends = child(result.storage, "backends", MAP);
	if (peek(backends, d->ours) == NULL)
		take_pool(add(backends, d->ours, MAP), d, options);
}

/* MongooseIM can choose one backend for the archives of users and another for those of rooms. */
static void take_archive_backend(struct host *h, struct node *mam, struct node *options)
{
	const char *both = text_or(get(mam, "backend"), "rdbms");
	const char *of_rooms = text_or(get(mam, "muc.backend"), both);
	const char *theirs = text_or(get(mam, "pm.backend"), get(mam, "pm") != NULL ? both : of_rooms);

	if (get(mam, "muc") != NULL && !is(theirs, of_rooms))
		note(CHANGED, "mod_mam: the archives of rooms go where those of users are, not to %s",
			of_rooms);
	if (is(theirs, "cassandra")) {
		store_in("archive", &cassandra, options);
	} else if (is(theirs, "elasticsearch")) {
		store_in("archive", &elasticsearch, options);
		set(plugin(h, "mam"), "search", "true");
	} else if (!is(theirs, "rdbms")) {
		note(CHANGED, "mod_mam: archives go to the default backend, not to %s", theirs);
	}
}

static struct node *archive_module(struct node *options)
{
	struct node *mam = get(options, "modules.mod_mam");

	return mam != NULL ? mam : get(options, "modules.mod_mam_meta");
}

/* Whether accounts or other lasting data are there. */
static bool uses(struct node *options, const char *backend, const char *method)
{
	bool is_used = peek(peek(options, "auth"), method) != NULL ||
		contains(peek(peek(options, "auth"), "methods"), method);

	EACH(n, get(options, "modules"))
		is_used |= is(peek_text(peek(n, "backend")), backend) &&
			is_among(n->key, "mod_roster mod_vcard "
			"mod_private mod_privacy mod_blocking mod_offline mod_last mod_muc mod_muc_light "
			"mod_pubsub mod_pubsub_old mod_mam mod_mam_meta mod_inbox");
	return is_used;
}

static void take_sql(struct node *pool)
{
	struct node *tls = get(pool, "tls");
	struct sql s = { .driver = text(get(pool, "driver")), .host = text(get(pool, "host")),
		.port = text(get(pool, "port")), .database = text(get(pool, "database")),
		.user = text(get(pool, "username")), .password = text(get(pool, "password")),
		.has_tls = tls != NULL };

	s.verifies = mongooseim_verifies(tls, true);
	s.ca_file = s.verifies ? text(get(tls, "cacertfile")) : NULL;
	s.certificate = text(get(tls, "certfile"));
	s.key = s.certificate != NULL ? text(get(tls, "keyfile")) : NULL;
	if (tls != NULL && !flag(get(tls, "required"), true, true)) {
		s.is_tls_optional = !s.verifies;
		if (s.verifies)
			note(CHANGED, "the database's tls.required = false: TLS is required now, because "
				"its certificate is to be verified");
	}
	set_sql(&s);
}

static void take_default_backend(struct node *options)
{
	struct node *pool = mongooseim_pool(options, "rdbms", "default");
	bool has_archive = archive_module(options) != NULL;

	if (sql_is_wanted(peek_text(peek(pool, "driver"))) && (uses(options, "rdbms", "rdbms") ||
	    (has_archive && peek(result.storage, "archive") == NULL)))
		take_sql(pool);
	if (peek(result.storage, "default") != NULL || !uses(options, "mnesia", "internal"))
		return;
	set(result.storage, "default", "dqlite");
	note(CHANGED, "Mnesia: dqlite takes its place, and needs three nodes to survive the loss of one; "
		"`meerkatctl import FILE` reads what `mongooseimctl mnesia dump --path FILE` writes");
	if (has_archive) {
		set(child(child(result.storage, "backends", MAP), "dqlite", MAP), "max_size", "1GB");
		note(CHANGED, "mod_mam: dqlite keeps all data in memory; give large archives another "
			"backend");
	}
}

void mongooseim_take_databases(struct host *h, struct node *options)
{
	if (peek(peek(options, "auth"), "riak") != NULL ||
	    contains(peek(peek(options, "auth"), "methods"), "riak"))
		store_in("accounts", &riak, options);
	for (size_t k = 0; k < COUNT(riak_features); k++) {
		struct node *backend = peek(peek(peek(options, "modules"), riak_features[k][0]), "backend");

		if (is(peek_text(backend), "riak") && take(backend))
			store_in(riak_features[k][1], &riak, options);
	}
	if (archive_module(options) != NULL)
		take_archive_backend(h, archive_module(options), options);
	take_default_backend(options);
	EACH(n, get(options, "modules"))
		if (n->is_opened && is_among(peek_text(peek(n, "backend")), "rdbms mnesia cets"))
			take(get(n, "backend"));
	if (is(peek_text(get(options, "general.sm_backend")), "redis") &&
	    peek(result.plugins, redis.ours) == NULL) {
		take(get(options, "general.sm_backend"));
		take_pool(plugin(NULL, redis.ours), &redis, options);
	}
}
