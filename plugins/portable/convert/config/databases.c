/*
 * config/databases.c - the old server's SQL server as the storage backend of the result
 *
 * Meerkat's tables never share a namespace with the old ones, some of which have the same names.
 */
#include "result.h"
#include "base/ban.h"

static const char *backend_of(const char *driver)
{
	return is_among(driver, "pgsql postgresql") ? "pgsql" : is_among(driver, "mysql") ? "mysql" : NULL;
}

bool sql_is_wanted(const char *driver)
{
	return backend_of(driver) != NULL && peek(result.storage, "default") == NULL;
}

void set_sql(const struct sql *s)
{
	const char *name = backend_of(s->driver), *host = s->host != NULL ? s->host : "localhost";
	struct node *backend;

	set(result.storage, "default", name);
	backend = child(child(result.storage, "backends", MAP), name, MAP);
	set(backend, "host", host);
	set(backend, "port", s->port);
	set(backend, "user", s->user);
	if (!is(s->password, ""))
		set(backend, "password", s->password);
	if (is(name, "pgsql")) {
		set(backend, "database", s->database);
		set(backend, "schema", "meerkat");
		set(backend, "sslmode", !s->has_tls || s->is_tls_optional ? "prefer"
			: s->verifies ? "verify-full" : "require");
		note(SUPPLY, "PostgreSQL at %s, where the role may create the schema meerkat; the start "
			"waits for it. `meerkatctl import postgresql://...` brings the data", host);
	} else {
		set(backend, "database", "meerkat");
		set(backend, "tls", !s->has_tls ? "disable" : s->verifies ? "verify" : "require");
		note(SUPPLY, "an empty database meerkat in MySQL at %s, for the same user as %s; the start "
			"waits for it. `meerkatctl import mysql://...` brings the data", host,
			s->database != NULL ? s->database : "the old one");
	}
	if (s->has_tls && s->verifies)
		set_file(backend, "root_certificate", s->ca_file);
	if (s->has_tls && s->certificate != NULL) {
		set_file(backend, "certificate", s->certificate);
		set_file(backend, "private_key", s->key != NULL ? s->key : s->certificate);
	}
}
